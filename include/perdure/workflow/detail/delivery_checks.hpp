// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_DELIVERY_CHECKS_HPP
#define PERDURE_WORKFLOW_DETAIL_DELIVERY_CHECKS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/delivery_message.hpp>
#include <perdure/workflow/detail/end_watchers.hpp>
#include <perdure/workflow/detail/workflow_effects.hpp>
#include <perdure/workflow/detail/workflow_state.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The part of workflow_core that finds out whether signals and cancellations have come before the
 * end of their coroutine. Only a replay can tell. So a member that lacks the function asks the
 * others. If no member can replay the workflow, it is parked, and the call counts as in time.
 *
 * Invariants:
 *   1. each call gets one answer;
 *   2. a member's silence never counts as an answer.
 */
class delivery_checks {
public:
    delivery_checks(workflow_state const& state, workflow_effects& out, time_point const& now)
        : state_(state), out_(out), now_(now)
    {
        state.inbox = inbox_;
    }

    void set_group(std::uint32_t self, std::set<std::uint32_t>&& members)
    {
        self_ = self;
        members_ = std::move(members);
    }

    void add(std::string const& id, accepted_signal&& s) { calls_.emplace(id, call{std::move(s)}); }
    bool has_calls(std::string const& id) const { return calls_.contains(id); }

    /// `j` is null if the workflow has ended.
    void on_change(std::string const& id, workflow_journal const* j)
    {
        if (auto const at = replays_.find(id); at != replays_.end() && !at->second->is_of(j))
            replays_.erase(at);
    }
    /// Any journal may have changed unseen. Adds the workflows that need a check().
    void on_missed_changes(std::deque<std::string>& due)
    {
        forget_replays();
        for (auto& [id, c] : calls_) {
            if (c.asked.place != 0)
                c.answer = delivery::unknown;
            due.push_back(id);
        }
    }
    void forget_replays() { replays_.clear(); }

    /// Reads the messages of all members. Adds the workflows that need a check().
    void step(std::deque<std::string>& due)
    {
        for (auto const& [id, bytes] : std::exchange(*inbox_, {})) {
            auto const m = archive_command_codec<delivery_message>::decode(bytes);
            if (m && m->answer == delivery::undecided) {
                answer_question(id, *m);
            } else if (m && has_calls(id)) {
                read_answer(id, *m);
                due.push_back(id);
            }
        }
        if (now_ < next_deadline_)
            return;
        next_deadline_ = (time_point::max)();
        for (auto const& [id, c] : calls_)
            due.push_back(id);
    }
    time_point next_deadline() const noexcept { return next_deadline_; }

    /// Answers the calls for a workflow. `j` is null if it has ended, and `run` is null if this
    /// process does not run it.
    void check(std::string const& id, workflow_journal const* j, workflow_run const* run)
    {
        if (!has_calls(id))
            return;
        // A replay also gets past a step that has parked the run.
        auto const replayed = j && (!run || !run->parked().empty()) ? replay(id, *j) : nullptr;
        for (auto at = calls_.lower_bound(id); at != calls_.end() && at->first == id;) {
            auto& c = at->second;
            if (c.answer == delivery::undecided)
                c.answer = decide(id, c, replayed ? replayed.get() : run);
            if (c.answer == delivery::undecided) {
                ++at;
            } else {
                out_.signals.emplace_back(c.signal.number, c.answer);
                at = calls_.erase(at);
            }
        }
    }

private:
    /// A question is repeated, because its write may fail, or a member may be restarting.
    static constexpr std::chrono::seconds question_interval{1};
    static constexpr int questions_max = 10;

    struct question {
        std::uint64_t seed = 0;
        std::uint32_t place = 0; ///< 0: none was asked.
        bool has_ended = false;
        int count = 0;
        time_point repeat_at = (time_point::min)();
        std::set<std::uint32_t> unable{}; ///< The members that cannot replay the round.
    };
    struct call {
        accepted_signal signal;
        question asked{};
        delivery answer = delivery::undecided;
    };

    std::shared_ptr<workflow_run> replay(std::string const& id, workflow_journal const& j)
    {
        auto const kept = replays_.find(id);
        auto run = kept == replays_.end() ? state_.program().replayed(id, j) : kept->second;
        run->catch_up();
        if (!run->is_short())
            replays_[id] = run;
        return run;
    }

    delivery judge(workflow_run const& run, std::uint32_t place, bool is_cancellation,
                   bool has_ended) const
    {
        if (!run.parked().empty())
            return delivery::unknown;
        if (is_cancellation && run.was_cancelled())
            return delivery::in_time;
        // The next round may end before it receives this. One without a function never begins.
        if (is_cancellation && !has_ended && run.has_ended() && run.next() &&
            state_.program().new_journal(*run.next(), 0, 0))
            return delivery::undecided;
        return run.received() >= place ? delivery::in_time : delivery::too_late;
    }

    /// `run` is null if the workflow has ended.
    delivery decide(std::string const& id, call& c, workflow_run const* run)
    {
        auto const& s = c.signal;
        if (run && s.place_in(run->journal()) == 0)
            run = nullptr;
        std::shared_ptr<workflow_run> ended;
        if (auto const& last = *s.last; !run && last && s.place_in(*last) != 0) {
            ended = state_.program().replayed(id, *last);
            run = ended.get();
        }
        if (run) {
            auto const& j = run->journal();
            auto const own = judge(*run, s.place_in(j), s.is_cancellation, ended != nullptr);
            if (own != delivery::unknown)
                return own;
            bool const end_tells = ended && !s.is_cancellation && rules_of(j.format).has_extensions;
            if (self_ != 0 && !end_tells && !state_.program().function_of(j))
                return ask(id, c, j, ended != nullptr);
        }
        // Only the record of its end can tell.
        return !s.is_cancellation && state_.journals.has_missed(s.applied) ? delivery::too_late
                                                                           : delivery::in_time;
    }

    delivery ask(std::string const& id, call& c, workflow_journal const& j, bool has_ended)
    {
        auto& q = c.asked;
        if (q.place == 0 || q.seed != j.seed || q.has_ended != has_ended)
            q = {j.seed, c.signal.place_in(j), has_ended};
        if (!members_.empty() && std::ranges::includes(q.unable, members_))
            return delivery::in_time;
        if (now_ >= q.repeat_at) {
            if (q.count++ == questions_max)
                return delivery::unknown;
            q.repeat_at = after(now_, question_interval);
            delivery_message m{delivery::undecided, q.seed, q.place, c.signal.is_cancellation,
                               self_};
            if (has_ended)
                m.last.push_back(j);
            send(id, m);
        }
        next_deadline_ = (std::min)(next_deadline_, q.repeat_at);
        return delivery::undecided;
    }

    /// A round that is over gets no answer, because the asker sees that too, and asks again.
    void answer_question(std::string const& id, delivery_message const& q)
    {
        bool const has_ended = !q.last.empty();
        auto const* const j = has_ended ? &q.last.front() : journal_of(state_.journals, id);
        if (!j || j->seed != q.seed)
            return;
        auto const run = has_ended ? state_.program().replayed(id, *j) : replay(id, *j);
        if (auto const answer = judge(*run, q.place, q.is_cancellation, has_ended);
            answer != delivery::undecided)
            send(id, {answer, q.seed, q.place, q.is_cancellation, self_});
    }

    void read_answer(std::string const& id, delivery_message const& m)
    {
        for (auto [at, end] = calls_.equal_range(id); at != end; ++at) {
            auto& c = at->second;
            if (c.asked.seed != m.seed || c.asked.place != m.place)
                continue;
            if (m.answer == delivery::in_time || m.answer == delivery::too_late)
                c.answer = m.answer;
            else
                c.asked.unable.insert(m.sender);
        }
    }

    void send(std::string const& id, delivery_message const& m)
    {
        write_ticket t{.of = {.id = id, .epoch = delivery_message::epoch}};
        t.of.name = delivery_message::step_name;
        out_.write(workflow_command::kind::add, std::move(t),
                   {.result = archive_command_codec<delivery_message>::encode(m)});
    }

    workflow_state const& state_;
    workflow_effects& out_;
    time_point const& now_;
    std::uint32_t self_ = 0; ///< 0 on one machine.
    std::set<std::uint32_t> members_;
    std::shared_ptr<delivery_inbox> inbox_ = std::make_shared<delivery_inbox>();
    std::multimap<std::string, call> calls_;
    std::map<std::string, std::shared_ptr<workflow_run>> replays_; ///< Of long journals.
    time_point next_deadline_ = (time_point::max)();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

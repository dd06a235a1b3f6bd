// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_TASK_BOARD_HPP
#define PERDURE_WORKFLOW_DETAIL_TASK_BOARD_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/task_messages.hpp>
#include <perdure/workflow/work_pool_options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides which worker runs which task. A task is one attempt of a step, so the board never repeats
 * one that has failed. It only replaces a worker that is lost or has the wrong program, and copies a
 * slow task. A worker gets the oldest task that it can run.
 *
 * A worker holds a task under a lease, which ends when the worker reports or is lost. Leases of two
 * processes differ, because each starts with a random number.
 *
 * Invariants:
 *   1. each lease is the one that its worker holds;
 *   2. a task knows its leases, and has at most two;
 *   3. a once() task begins on one worker at most, and only after proceed();
 *   4. a task fails only when no worker runs it, and a stopped one gets no further lease;
 *   5. a worker may do none of the waiting tasks that it has passed.
 */
class task_board {
public:
    struct request {
        std::string key{};
        task_attempt call{};
        bool once = false;
        std::set<member_id> failed_on{}; ///< These workers get it only if no other one can.
        bool is_held = false;            ///< It waits for proceed(), as a once() task always does.
    };
    struct event {
        enum class kind : std::uint8_t {
            ready,    ///< A worker is reserved for a task that is held.
            requeued, ///< A once() task is held again, because its worker has not begun it.
            alive,    ///< A worker has got the task, or has sent a heartbeat.
            ended,    ///< The task has its outcome.
            returned, ///< No worker runs it any more.
        };
        kind what = kind::alive;
        std::uint64_t task = 0;
        workflow_outcome outcome{};
        member_id worker = 0; ///< For ended. 0: the board has given the task up.
    };

    task_board(work_pool_options const& o, std::uint64_t first_lease)
        : losses_max_(o.losses_max), last_lease_(first_lease)
    {
    }

    /// Returns the task's number.
    std::uint64_t add(request what)
    {
        auto const number = ++last_task_;
        waiting_[what.call.function].insert(number);
        bool const is_held = what.once || what.is_held;
        tasks_.emplace(number, task{.what = std::move(what), .is_held = is_held});
        return number;
    }

    /// Stops a task only if no worker has begun it, which may turn out later.
    void withdraw(std::uint64_t number)
    {
        auto const t = tasks_.find(number);
        if (t == tasks_.end())
            return;
        t->second.is_withdrawn = true;
        if (t->second.begun == 0)
            stop(number);
    }
    /// No further worker gets this task, and those that run it are told to stop.
    void stop(std::uint64_t number)
    {
        auto const t = tasks_.find(number);
        if (t == tasks_.end() || std::exchange(t->second.is_stopped, true))
            return;
        waiting_[t->second.what.call.function].erase(number);
        for (auto const id : std::set(t->second.leases))
            if (auto const& l = leases_.at(id); l.is_sent)
                stops_.emplace_back(l.worker, id);
            else
                take_back(workers_.at(l.worker));
        reconsider(t);
    }
    /// A held task may reach its worker.
    void proceed(std::uint64_t number)
    {
        if (auto const t = tasks_.find(number); t != tasks_.end()) {
            t->second.is_held = false;
            reconsider(t);
        }
    }

    /// A worker has connected, has ended its task, or leaves. Returns whether it leaves.
    bool hear(member_id who, worker_report r, time_point now)
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        if (r.functions.size() == 1 && r.functions.front() == alive_message) {
            if (auto const l = leases_.find(r.lease); l != leases_.end())
                events_.push_back({event::kind::alive, l->second.task});
            return false;
        }
        auto& w = workers_[who];
        bool const leaves = r.functions.empty() && !w.functions.empty();
        if (!w.functions.empty() && w.functions != r.functions)
            restart_searches();
        w.functions = std::move(r.functions);
        if (w.lease != 0 && w.lease == r.lease) // Else it reported before it got its task.
            end_lease(who, w, std::move(r.outcome), now);
        if (leaves) {
            if (auto const l = leases_.find(w.lease); l != leases_.end() && l->second.is_sent)
                --tasks_.at(l->second.task).begun; // It will not start this task.
            auto const t = take_back(w);
            workers_.erase(who);
            reconsider(t);
        }
        return leaves;
    }

    void lose(member_id who)
    {
        auto const w = workers_.find(who);
        if (w == workers_.end())
            return;
        bool const ran = w->second.lease != 0 && leases_.at(w->second.lease).is_sent;
        auto const t = take_back(w->second);
        workers_.erase(w);
        restart_searches();
        if (ran && t->second.what.once)
            end(t, failure("its worker was lost while it ran, and it is to be done once"));
        else if (ran && !t->second.has_ended && ++t->second.losses >= losses_max_ &&
                 t->second.leases.empty())
            end(t, failure(std::to_string(t->second.losses) + " workers were lost with it"));
        repeated_ += ran && !t->second.has_ended;
        reconsider(t);
    }

    /// Gives tasks to idle workers. `send(worker, worker_task)` returns an error if it sends nothing.
    template <class Send>
    void hand_out(time_point now, Send send)
    {
        std::erase_if(stops_, [&](auto const& s) {
            return !workers_.contains(s.first) ||
                   send(s.first, worker_task{s.second, {}, std::string(stop_message)}) !=
                       errc::overloaded;
        });
        std::vector<std::pair<member_id, error_code>> unsent;
        for (auto& [id, w] : workers_) {
            if (w.lease == 0 && !grant_lease(id, w, now))
                continue;
            auto& l = leases_.at(w.lease);
            auto& t = tasks_.at(l.task);
            if (l.is_sent || t.is_held)
                continue;
            if (auto const ec = send(id, message(w, t.what))) {
                unsent.emplace_back(id, ec);
            } else {
                l.is_sent = true;
                ++t.begun;
                events_.push_back({event::kind::alive, l.task});
            }
        }
        for (auto const& [id, ec] : unsent)
            not_sent(workers_.find(id), ec);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    std::vector<event> take_events() { return std::exchange(events_, {}); }

    /// The tasks that have no outcome yet.
    std::size_t tasks() const noexcept { return tasks_.size() - ended_; }
    std::size_t workers() const noexcept { return workers_.size(); }
    /// How many times a task went to another worker, because the first was lost or late.
    std::uint64_t repeated() const noexcept { return repeated_; }

    /// Whether some worker has this function.
    bool knows(std::string const& function) const
    {
        return std::any_of(workers_.begin(), workers_.end(),
                           [&](auto const& w) { return w.second.has(function); });
    }
    /// Whether the task waits for a worker.
    bool is_queued(std::uint64_t number) const
    {
        auto const t = tasks_.find(number);
        return t != tasks_.end() && (t->second.leases.empty() || t->second.is_held);
    }
    /// For people: why no worker can run the task; else empty.
    std::string obstacle(std::uint64_t number) const
    {
        auto const t = tasks_.find(number);
        if (t == tasks_.end())
            return {};
        auto const& function = t->second.what.call.function;
        std::string why = "no worker knows '" + function + "'";
        for (auto const& [id, w] : workers_)
            if (auto const misfit = t->second.misfits.find(id); misfit != t->second.misfits.end())
                why = "no worker can run '" + function + "': " + misfit->second;
            else if (w.has(function))
                return {};
        return why;
    }
    work_pool_status status() const
    {
        work_pool_status s{.workers = workers(), .tasks = tasks(), .repeated = repeated_};
        for (auto const& [function, some] : waiting_) {
            s.waiting += some.size();
            if (!some.empty() && !knows(function))
                s.unknown[function] = some.size();
        }
        return s;
    }

private:
    struct task {
        request what;
        bool is_held = false; ///< It waits for proceed().
        bool is_withdrawn = false, is_stopped = false, has_ended = false;
        std::set<std::uint64_t> leases{};
        std::uint32_t losses = 0;                   ///< Of workers that ran it.
        std::uint32_t begun = 0;                    ///< So many workers may have begun it.
        std::map<member_id, std::string> misfits{}; ///< Workers with the wrong program, and why.
    };
    struct worker {
        std::vector<std::string> functions;
        std::uint64_t lease = 0; ///< 0: it is idle.
        /// By function: its search of the queue resumes after this task. Otherwise a worker that
        /// fails all tasks would cost quadratic time.
        std::map<std::string, std::uint64_t> passed{};

        bool has(std::string_view function) const
        {
            return std::find(functions.begin(), functions.end(), function) != functions.end();
        }
    };
    struct lease {
        std::uint64_t task;
        member_id worker;
        time_point since;
        bool is_sent = false;
    };
    using task_map = std::map<std::uint64_t, task>;

    static workflow_outcome failure(std::string why)
    {
        return {.failed = true, .error = std::move(why)};
    }

    static worker_task message(worker const& w, request const& r)
    {
        return {w.lease, r.key, std::string(attempt_message),
                archive_command_codec<task_attempt>::encode(r.call)};
    }

    bool grant_lease(member_id id, worker& w, time_point now)
    {
        auto const number = next_for(id, w, now);
        if (number == 0)
            return false;
        auto& t = tasks_.at(number);
        BOOST_ASSERT(t.leases.size() < (t.what.once ? 1U : 2U) && !t.is_stopped);
        w.lease = ++last_lease_;
        t.leases.insert(w.lease);
        leases_.emplace(w.lease, lease{number, id, now});
        if (t.is_held)
            events_.push_back({event::kind::ready, number});
        return true;
    }

    void end_lease(member_id who, worker& w, workflow_outcome outcome, time_point now)
    {
        auto const took = now - leases_.at(w.lease).since;
        auto const t = take_back(w);
        auto const& what = t->second.what;
        auto const misfit = misfit_of(outcome, what.call.function);
        if (misfit == task_misfit::not_begun || (misfit == task_misfit::service && !what.once)) {
            t->second.begun -= misfit == task_misfit::not_begun ? 1U : 0U;
            t->second.misfits[who] = std::move(outcome.error);
            return reconsider(t);
        }
        if (outcome.failed) {
            t->second.what.failed_on.insert(who);
        } else {
            auto& usual = usual_[t->second.what.call.function];
            usual = usual == usual.zero() ? took : (7 * usual + took) / 8;
        }
        if (!outcome.failed || t->second.leases.empty()) // Else the other worker may succeed.
            end(t, std::move(outcome), who);
        if (t->second.has_ended && !t->second.leases.empty())
            stop(t->first);
        else
            reconsider(t);
    }

    /// Ends a worker's lease. Returns its task, or the end if it had none.
    task_map::iterator take_back(worker& w)
    {
        auto const l = leases_.extract(std::exchange(w.lease, 0));
        if (!l)
            return tasks_.end();
        auto const t = tasks_.find(l.mapped().task);
        t->second.leases.erase(l.key());
        return t;
    }

    /// An error that lasts is the task's. Others pass, or are the worker's, which reconnects.
    void not_sent(std::map<member_id, worker>::iterator w, error_code ec)
    {
        auto const t = take_back(w->second);
        if (ec != errc::overloaded && ec != errc::too_large) {
            workers_.erase(w);
            restart_searches();
        }
        if (ec == errc::too_large && t->second.leases.empty())
            end(t,
                failure("its argument of " + std::to_string(t->second.what.call.argument.size()) +
                        " bytes is too large for a message to a worker"));
        reconsider(t);
    }

    void end(task_map::iterator t, workflow_outcome outcome, member_id by = 0)
    {
        if (std::exchange(t->second.has_ended, true))
            return;
        ++ended_;
        events_.push_back({event::kind::ended, t->first, std::move(outcome), by});
    }

    /// A task without a lease waits again, or is over.
    void reconsider(task_map::iterator t)
    {
        if (t == tasks_.end() || !t->second.leases.empty())
            return;
        auto& one = t->second;
        if (!one.has_ended && !one.is_stopped && !(one.is_withdrawn && one.begun == 0)) {
            BOOST_ASSERT(!one.what.once || one.begun == 0);
            waiting_[one.what.call.function].insert(t->first);
            for (auto& [id, w] : workers_)
                if (auto const passed = w.passed.find(one.what.call.function);
                    passed != w.passed.end() && passed->second >= t->first && may_do(id, one))
                    passed->second = t->first - 1;
            if (one.what.once && !std::exchange(one.is_held, true))
                events_.push_back({event::kind::requeued, t->first});
            return;
        }
        end(t, failure("it was stopped"));
        events_.push_back({event::kind::returned, t->first});
        --ended_;
        tasks_.erase(t);
    }

    /// Workers may have left tasks for one that is gone.
    void restart_searches()
    {
        for (auto& [id, w] : workers_)
            w.passed.clear();
    }

    /// 0: nothing.
    std::uint64_t next_for(member_id id, worker& w, time_point now)
    {
        std::uint64_t oldest = 0;
        for (auto const& function : w.functions) {
            auto const& waiting = waiting_[function];
            auto& passed = w.passed[function];
            auto at = waiting.upper_bound(passed);
            PERDURE_COSTLY_ASSERT(at == waiting.begin() || !may_do(id, tasks_.at(*std::prev(at))));
            while (at != waiting.end() && !may_do(id, tasks_.at(*at)))
                passed = *at++;
            if (at != waiting.end() && (oldest == 0 || *at < oldest))
                oldest = *at;
        }
        if (oldest == 0)
            return straggler_for(id, w, now);
        waiting_[tasks_.at(oldest).what.call.function].erase(oldest);
        return oldest;
    }

    bool may_do(member_id id, task const& t) const
    {
        auto const is_untried = [&](auto const& other) {
            return !t.what.failed_on.contains(other.first) && !t.misfits.contains(other.first) &&
                   other.second.has(t.what.call.function);
        };
        return !t.misfits.contains(id) &&
               (!t.what.failed_on.contains(id) || std::ranges::none_of(workers_, is_untried));
    }

    /// A task that takes another worker much longer than usual.
    std::uint64_t straggler_for(member_id id, worker const& w, time_point now)
    {
        lease const* oldest = nullptr;
        for (auto const& [number, l] : leases_) {
            auto const& t = tasks_.at(l.task);
            if (t.leases.size() != 1 || t.is_stopped || t.what.once || t.is_held ||
                t.what.failed_on.contains(id) || t.misfits.contains(id))
                continue;
            auto const usual = usual_.find(t.what.call.function);
            bool const late = usual != usual_.end() && now - l.since > 3 * usual->second;
            if (late && (!oldest || l.since < oldest->since) && w.has(t.what.call.function))
                oldest = &l;
        }
        repeated_ += oldest != nullptr;
        return oldest ? oldest->task : 0;
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        for (auto const& [number, l] : leases_) {
            if (auto const w = workers_.find(l.worker);
                w == workers_.end() || w->second.lease != number)
                return 1;
            auto const t = tasks_.find(l.task);
            if (t == tasks_.end() || !t->second.leases.contains(number) ||
                t->second.leases.size() > 2)
                return 2;
            if (l.is_sent && t->second.is_held)
                return 3;
        }
        return 0;
    }

    std::uint32_t losses_max_;
    task_map tasks_;
    std::size_t ended_ = 0; ///< Tasks with an outcome, which a slower worker still runs.
    std::map<member_id, worker> workers_;
    std::map<std::uint64_t, lease> leases_;
    std::map<std::string, std::set<std::uint64_t>> waiting_; ///< Tasks, by function.
    std::map<std::string, std::chrono::nanoseconds> usual_;  ///< How long a function takes.
    std::vector<std::pair<member_id, std::uint64_t>> stops_; ///< Leases whose workers must be told.
    std::vector<event> events_;
    std::uint64_t last_task_ = 0, last_lease_, repeated_ = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_ATTEMPT_TABLE_HPP
#define PERDURE_WORKFLOW_DETAIL_ATTEMPT_TABLE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/workflow_effects.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Owns every attempt of this process, here or on a worker, until its function has returned.
 *
 * There is one way to stop an attempt, whatever the reason: stop() withdraws it if it is queued,
 * signals it if it runs, and sets the time after which it counts as failed.
 *
 * A once() attempt cannot run again. So its marker is in the journal before it starts, and it
 * outlives its epoch: it renews its marker, and writes its result in the name of the next epoch.
 *
 * Invariants:
 *   1. a once() attempt runs only after its marker was taken;
 *   2. an attempt has one outcome;
 *   3. each epoch counts its attempts;
 *   4. a retired epoch rests once: when its attempts have returned, or when its time is over.
 */
class attempt_table {
public:
    enum class marker : std::uint8_t { none, writing, written, erasing };
    /// As workflow_attempts::next: the once() step has not begun, despite its marker.
    static constexpr std::int64_t not_begun = (std::numeric_limits<std::int64_t>::min)();

    struct attempt {
        attempt(step_ref&& step, attempt_ptr const& a, prepared_event&& e, time_point now)
            : of(std::move(step)),
              key(a->info.key),
              type(a->work->type),
              handle(a),
              event(std::move(e)),
              began(now),
              is_local(!a->work->is_task),
              is_noted(a->is_noted)
        {
        }

        step_ref of;
        std::string key; ///< See step_info.
        std::uint64_t type;
        std::weak_ptr<step_attempt> handle;
        prepared_event event;
        time_point began;
        bool is_local;           ///< It is no task.
        attempt_ptr unstarted{}; ///< A local once() attempt, until its marker is written.
        marker once = marker::none;
        bool is_noted;         ///< See step_attempt.
        bool is_ready = false; ///< Its note is on its way, or it needs its marker again.
        bool is_stopped = false;
        bool is_abandoned = false; ///< Its step or its workflow has ended without it.
        bool has_outcome = false;
        bool has_returned = false;
        bool is_writing = false;
        std::optional<workflow_entry> result{}; ///< Of a once() attempt, until the journal has it.
    };

    attempt_table(workflow_journals const& journals, workflow_effects& out,
                  std::chrono::nanoseconds stop_timeout)
        : journals_(journals), out_(out), stop_timeout_(stop_timeout)
    {
    }

    attempt* find(attempt_key const& key)
    {
        auto const at = attempts_.find(key);
        return at == attempts_.end() ? nullptr : &at->second;
    }

    /// Returns the attempt's serial number.
    std::uint64_t start(step_ref&& of, attempt_ptr const& handle, prepared_event&& event,
                        time_point now)
    {
        ++counts_[of.epoch];
        attempt_key const key{of.id, ++last_serial_};
        auto& a =
            attempts_.try_emplace(key, std::move(of), handle, std::move(event), now).first->second;
        running_here_ += a.is_local;
        if (handle->work->once && !handle->work->is_task) {
            a.unstarted = handle;
            mark(key);
        } else {
            run(key, a, handle);
        }
        return last_serial_;
    }

    /// A once() attempt could run now.
    void mark(attempt_key const& key)
    {
        auto* const a = find(key);
        if (!a || a->is_stopped)
            return;
        a->is_ready = a->once == marker::erasing; // A second write could overtake that one.
        if (a->once != marker::none)
            return;
        a->once = marker::writing;
        out_.write(workflow_command::kind::attempt,
                   {.why = write_ticket::purpose::once_marker, .of = a->of, .attempt = key.serial});
    }

    /// Returns true if the attempt is over, because it will never run.
    bool on_marked(attempt_key const& key, bool is_taken, time_point now)
    {
        auto* const a = find(key);
        if (!a)
            return false;
        BOOST_ASSERT(a->once == marker::writing);
        a->once = is_taken ? marker::written : marker::none;
        if (!is_taken)
            stop(key, now);
        auto const unstarted = std::exchange(a->unstarted, nullptr);
        if (a->is_stopped)
            return unstarted != nullptr;
        if (unstarted)
            run(key, *a, unstarted);
        else
            call(workflow_call::kind::proceed, key, *a);
        return false;
    }

    /// The journal says that a noted task begins.
    void proceed(attempt_key const& key)
    {
        if (auto const* const a = find(key))
            call(workflow_call::kind::proceed, key, *a);
    }

    /// A once() step may run again, because this attempt or its worker has not begun it.
    void unmark(attempt_key const& key)
    {
        auto* const a = find(key);
        if (!a || a->has_outcome || a->once != marker::written || !is_awaited(*a))
            return;
        a->once = marker::erasing;
        out_.write(
                workflow_command::kind::attempt,
                {.why = write_ticket::purpose::once_unmarker, .of = a->of, .attempt = key.serial},
                {.time = not_begun})
            .epoch = journals_.epoch();
    }

    /// `continues`: the marker is erased, and the attempt's epoch still runs the workflows.
    void on_unmarked(attempt_key const& key, bool continues, time_point now)
    {
        auto* const a = find(key);
        if (!a)
            return;
        BOOST_ASSERT(a->once == marker::erasing);
        a->once = marker::none;
        if (!continues)
            stop(key, now);
        else if (a->is_ready)
            mark(key);
    }

    /// Ends the attempt only if it has not begun anywhere.
    void withdraw(attempt_key const& key, time_point now)
    {
        if (auto* const a = find(key); a && a->unstarted)
            stop(key, now);
        else if (a)
            call(workflow_call::kind::withdraw, key, *a);
    }

    void stop(attempt_key const& key, time_point now)
    {
        auto* const a = find(key);
        if (!a || a->has_returned || std::exchange(a->is_stopped, true))
            return;
        if (!a->unstarted)
            call(workflow_call::kind::stop, key, *a);
        if (!a->has_outcome)
            deadlines_.emplace(after(now, stop_timeout_), a->of.id, key);
    }

    /// Stops an attempt whose outcome nobody needs.
    void abandon(attempt_key const& key, time_point now)
    {
        if (auto* const a = find(key))
            a->is_abandoned = true;
        stop(key, now);
    }
    /// The same for all attempts of a workflow that do not belong to its journal, which may be null.
    void abandon_others(std::string const& id, workflow_journal const* j, time_point now)
    {
        for_each_of(id, [&](attempt_key const& key, attempt const& a) {
            if (!j || j->seed != a.of.seed)
                abandon(key, now);
        });
    }

    /// Writes an attempt's outcome as the result of its step.
    void record(attempt_key const& key, attempt& a, workflow_entry&& e)
    {
        e.type = a.type;
        write_ticket t{.why = write_ticket::purpose::result, .of = a.of};
        if (a.once == marker::written) {
            a.result = e;
            a.is_writing = true;
            t.attempt = key.serial;
            t.of.epoch = journals_.epoch();
        }
        out_.write(workflow_command::kind::add, std::move(t), std::move(e));
    }

    /// The result of a once() attempt was taken or refused. If neither is known, a later tick repeats it.
    void on_recorded(attempt_key const& key, bool is_known)
    {
        auto* const a = find(key);
        BOOST_ASSERT(a && a->is_writing);
        a->is_writing = false;
        if (is_known)
            record_again(key, *a);
    }

    /// The result of a once() attempt cannot be written.
    void drop_result(attempt_key const& key)
    {
        find(key)->result.reset();
        find(key)->is_writing = false;
        erase_if_over(attempts_.find(key));
    }

    void on_returned(attempt_key const& key)
    {
        if (auto const at = attempts_.find(key); at != attempts_.end()) {
            if (!std::exchange(at->second.has_returned, true))
                running_here_ -= at->second.is_local;
            erase_if_over(at);
        }
    }

    /// This process no longer runs the workflows of this epoch.
    void retire(std::uint64_t epoch, time_point now)
    {
        for (auto const* const at : in_order())
            if (auto const& [key, a] = *at; a.of.epoch == epoch && a.once == marker::none)
                stop(key, now);
        retired_[epoch] = {after(now, stop_timeout_), next_tick(now)};
    }
    /// From now on, the timeout also applies to once() attempts.
    void close(time_point now)
    {
        is_closing_ = true;
        for (auto& [epoch, r] : retired_)
            r.deadline = after(now, stop_timeout_);
    }
    bool has_attempts() const noexcept { return !attempts_.empty(); }
    bool is_drained() const noexcept { return retired_.empty(); }

    /// Forgets all attempts. Returns those that run, and adds the epochs that have not rested.
    std::vector<std::weak_ptr<step_attempt>> halt(std::vector<std::uint64_t>& epochs)
    {
        std::vector<std::weak_ptr<step_attempt>> running;
        for (auto const* const at : in_order())
            if (auto const& a = at->second; !a.has_returned && !a.unstarted)
                running.push_back(a.handle);
        std::exchange(attempts_, {}).clear(); // The destructors of steps may call the program.
        for (auto const& [epoch, r] : std::exchange(retired_, {}))
            epochs.push_back(epoch);
        counts_.clear();
        running_here_ = 0;
        deadlines_.clear();
        return running;
    }

    /// The next attempt that was told to stop, and whose time is over.
    std::optional<attempt_key> take_overdue(time_point now)
    {
        while (!deadlines_.empty()) {
            auto const& [deadline, id, key] = *deadlines_.begin();
            auto const* const a = find(key);
            bool const waits = a && !a->has_outcome;
            if (waits && deadline > now)
                break;
            auto const due = deadlines_.extract(deadlines_.begin());
            if (waits)
                return std::get<attempt_key>(due.value());
        }
        return std::nullopt;
    }

    /// Lets retired epochs rest.
    void step(time_point now)
    {
        for (auto at = retired_.begin(); at != retired_.end();)
            if (keeps_draining(at->first, at->second, now)) {
                ++at;
            } else {
                out_.write(workflow_command::kind::rest, {.of = {.epoch = at->first}});
                at = retired_.erase(at);
            }
    }

    time_point next_deadline() const
    {
        auto next =
            deadlines_.empty() ? (time_point::max)() : std::get<time_point>(*deadlines_.begin());
        for (auto const& [epoch, r] : retired_)
            next = (std::min)(next, r.tick);
        return next;
    }

    /// Whether an attempt of the step with this key has not returned.
    bool runs(std::string const& id, std::string const& key) const
    {
        bool is_running = false;
        for_each_of(id, [&](attempt_key const&, attempt const& a) {
            is_running = is_running || (a.key == key && !a.has_returned);
        });
        return is_running;
    }
    /// The number of attempts that have not returned, without tasks.
    std::size_t running_here() const noexcept { return running_here_; }
    /// The age of the oldest attempt that has not returned, or 0.
    std::chrono::nanoseconds oldest_age(time_point now) const
    {
        auto first = now;
        for (auto const& [key, a] : attempts_)
            if (!a.has_returned)
                first = (std::min)(first, a.began);
        return now - first;
    }
    /// The same for one workflow.
    std::chrono::nanoseconds oldest_age(std::string const& id, time_point now) const
    {
        auto first = now;
        for_each_of(id, [&](attempt_key const&, attempt const& a) {
            if (!a.has_returned)
                first = (std::min)(first, a.began);
        });
        return now - first;
    }
    /// The attempts of a workflow that still exist.
    std::vector<attempt_ptr> handles(std::string const& id) const
    {
        std::vector<attempt_ptr> all;
        for_each_of(id, [&](attempt_key const&, attempt const& a) {
            if (auto handle = a.handle.lock())
                all.push_back(std::move(handle));
        });
        return all;
    }

private:
    struct retired_epoch {
        time_point deadline, tick;
    };

    using attempt_map = std::map<attempt_key, attempt>;

    /// Calls f(key, attempt) for the attempts of a workflow, the oldest first.
    template <class F>
    void for_each_of(std::string const& id, F const& f) const
    {
        attempt_key const first{id, 0};
        for (auto at = attempts_.lower_bound(first);
             at != attempts_.end() && at->first.id_hash == first.id_hash; ++at)
            if (at->second.of.id == id)
                f(at->first, at->second);
    }

    /// All attempts by workflow id and age, so that hashes do not decide the order of effects.
    std::vector<attempt_map::value_type const*> in_order() const
    {
        std::vector<attempt_map::value_type const*> all;
        all.reserve(attempts_.size());
        for (auto const& a : attempts_)
            all.push_back(&a);
        std::sort(all.begin(), all.end(), [](auto const* a, auto const* b) {
            return std::tie(a->second.of.id, a->first) < std::tie(b->second.of.id, b->first);
        });
        return all;
    }

    time_point next_tick(time_point now) const { return after(now, stop_timeout_ / 4); }

    void call(workflow_call::kind what, attempt_key const& key, attempt const& a)
    {
        out_.calls.push_back({.what = what, .key = key, .attempt = a.handle});
    }

    void run(attempt_key const& key, attempt const& a, attempt_ptr const& handle)
    {
        BOOST_ASSERT(!handle->work->once || handle->work->is_task || a.once == marker::written);
        auto& start = out_.report(a.event, workflow_event_kind::step_started);
        start.what = workflow_call::kind::start;
        start.key = key;
        start.owned = handle;
    }

    /// Whether the journal still waits for the result of a once() attempt.
    bool is_awaited(attempt const& a) const
    {
        auto const* const j = journal_of(journals_, a.of.id);
        return j && j->seed == a.of.seed && j->attempts_of(a.of.name, a.of.number) != nullptr;
    }

    void record_again(attempt_key const& key, attempt& a)
    {
        if (is_awaited(a))
            return record(key, a, workflow_entry(*a.result));
        a.result.reset();
        erase_if_over(attempts_.find(key));
    }

    void erase_if_over(attempt_map::iterator at)
    {
        if (!at->second.has_returned || at->second.result)
            return;
        auto const count = counts_.find(at->second.of.epoch);
        BOOST_ASSERT(count != counts_.end() && count->second != 0);
        --count->second;
        attempts_.erase(at);
    }

    bool keeps_draining(std::uint64_t epoch, retired_epoch& r, time_point now)
    {
        if (counts_[epoch] == 0) {
            counts_.erase(epoch);
            return false;
        }
        if (now < r.tick)
            return true;
        r.tick = now < r.deadline ? (std::min)(next_tick(now), r.deadline) : next_tick(now);
        bool const is_late = now >= r.deadline;
        std::vector<attempt_key> once;
        for (auto const* const at : in_order())
            if (auto const& [key, a] = *at; a.of.epoch == epoch && a.once != marker::none)
                once.push_back(key);
        bool has_once = false;
        for (auto const& key : once)
            if (is_late && is_closing_)
                stop(key, now);
            else if (renew(key, now))
                has_once = true;
        return has_once || !is_late;
    }

    /// Tells the next epoch that a once() attempt still runs. Returns whether it does.
    bool renew(attempt_key const& key, time_point now)
    {
        auto& a = *find(key);
        if (a.once != marker::written || a.is_writing)
            return true;
        if (a.result) {
            record_again(key, a);
            return true;
        }
        if (a.has_outcome || a.handle.expired() || !is_awaited(a)) {
            stop(key, now);
            return false;
        }
        write_ticket t{.of = a.of};
        t.of.epoch = journals_.epoch();
        out_.write(workflow_command::kind::attempt, std::move(t));
        return true;
    }

    workflow_journals const& journals_;
    workflow_effects& out_;
    std::chrono::nanoseconds stop_timeout_;
    attempt_map attempts_;
    std::map<std::uint64_t, std::size_t> counts_; ///< Of attempts, by epoch.
    std::map<std::uint64_t, retired_epoch> retired_;
    /// Of stopped attempts, with the ids of their workflows.
    std::set<std::tuple<time_point, std::string, attempt_key>> deadlines_;
    std::uint64_t last_serial_ = 0;
    std::size_t running_here_ = 0;
    bool is_closing_ = false;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_TASK_BOARD_HPP
#define PERDURE_WORKFLOW_DETAIL_TASK_BOARD_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/journal.hpp>
#include <perdure/workflow/work_pool_options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// What a worker is to do.
struct worker_task {
    std::uint64_t lease = 0;
    std::string key{}; ///< See step_info.
    std::string function{};
    std::vector<std::byte> argument{};

    void serialize(auto& archive, unsigned) { archive& lease& key& function& argument; }
};

/// What a worker says: what it can do, and how its last task ended.
struct worker_report {
    std::vector<std::string> functions{}; ///< None any more: it leaves.
    std::uint64_t lease = 0;              ///< 0: it had none since it came.
    workflow_outcome outcome{};

    void serialize(auto& archive, unsigned) { archive& functions& lease& outcome; }
};

/* Which worker does what. Decides; who owns it talks to workers.
 *
 * A task is given under a lease, which ends when its worker reports or is lost; a result counts only under a lease that lasts. Leases of two processes
 * differ, since each begins with a number drawn by chance.
 *
 * Invariants:
 *   1. each lease is the one that its worker holds;
 *   2. a task counts its leases;
 *   3. a task has at most two leases, and gets none after it was withdrawn.
 */
class task_board {
public:
    using ended = std::function<void(workflow_outcome)>;

    task_board(work_pool_options const& o, std::uint64_t first_lease)
        : options_(o), last_lease_(first_lease)
    {
    }

    /// `f` is destroyed if the board is before the task has ended. @returns the task's number.
    std::uint64_t add(worker_task what, ended f)
    {
        auto const number = ++last_task_;
        waiting_[what.function].push_back(number);
        tasks_.emplace(number, task{.what = std::move(what), .ended = std::move(f)});
        return number;
    }

    /// No further worker gets this task. It ends when no worker runs it, which may be at once.
    void withdraw(std::uint64_t number)
    {
        auto const t = tasks_.find(number);
        if (t == tasks_.end())
            return;
        t->second.withdrawn = true;
        std::erase(waiting_[t->second.what.function], number);
        again(t);
    }

    /// A worker came, has ended its task, or leaves. @returns whether it leaves.
    bool hear(member_id who, worker_report r, time_point now)
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        auto& w = workers_[who];
        bool const leaves = r.functions.empty() && !w.functions.empty();
        w.functions = std::move(r.functions);
        if (w.lease == 0 || w.lease == r.lease) { // Else it reported before it got its task.
            w.lease = 0;
            end_lease(who, r.lease, std::move(r.outcome), now);
        }
        if (leaves) {
            auto const t = take_back(w); // It will not start this task.
            workers_.erase(who);
            if (t != tasks_.end())
                again(t);
        }
        return leaves;
    }

    void lose(member_id who)
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        auto const w = workers_.find(who);
        if (w == workers_.end())
            return;
        auto const t = take_back(w->second);
        workers_.erase(w);
        if (t == tasks_.end())
            return;
        ++repeated_;
        if (++t->second.losses >= options_.losses_max)
            return give_up(t, std::to_string(t->second.losses) + " workers were lost with it");
        again(t);
    }

    /// Calls send(worker, task) for each worker that has nothing to do, and something that it can. It returns an error if the worker does not hear of it.
    template <class Send>
    void hand_out(time_point now, Send send)
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        std::vector<std::pair<member_id, error_code>> unsent;
        for (auto& [id, w] : workers_) {
            if (w.lease != 0)
                continue;
            auto const number = next_for(id, w, now);
            if (number == 0)
                continue;
            auto& t = tasks_.at(number);
            BOOST_ASSERT(t.leases < 2);
            BOOST_ASSERT(!t.withdrawn);
            w.lease = t.what.lease = ++last_lease_;
            ++t.leases;
            leases_.emplace(w.lease, lease{number, id, now});
            if (auto const ec = send(id, t.what))
                unsent.emplace_back(id, ec);
        }
        for (auto const& [id, ec] : unsent)
            not_sent(workers_.find(id), ec);
    }

    std::size_t tasks() const noexcept { return tasks_.size(); }
    std::size_t workers() const noexcept { return workers_.size(); }
    /// How many times a task was given away once more.
    std::uint64_t repeated() const noexcept { return repeated_; }

    /// Whether some worker has this function.
    bool knows(std::string const& function) const
    {
        return std::any_of(workers_.begin(), workers_.end(), [&](auto const& w) {
            auto const& f = w.second.functions;
            return std::find(f.begin(), f.end(), function) != f.end();
        });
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
        worker_task what;
        task_board::ended ended;
        std::uint32_t leases = 0; ///< That last.
        std::uint32_t failures = 0;
        std::uint32_t losses = 0; ///< Of workers that had it.
        std::set<member_id> failed_on{};
        std::string error{};
        bool withdrawn = false;
    };
    struct worker {
        std::vector<std::string> functions;
        std::uint64_t lease = 0; ///< 0: it has nothing to do.
    };
    struct lease {
        std::uint64_t task;
        member_id worker;
        time_point since;
    };
    using task_map = std::map<std::uint64_t, task>;

    void end_lease(member_id who, std::uint64_t which, workflow_outcome outcome, time_point now)
    {
        auto const l = leases_.find(which);
        if (l == leases_.end())
            return; // It was taken for lost meanwhile.
        auto const [number, worker, since] = l->second;
        leases_.erase(l);
        auto const t = tasks_.find(number);
        if (t == tasks_.end())
            return; // Another one was faster.
        BOOST_ASSERT(t->second.leases != 0);
        --t->second.leases;
        if (!outcome.failed) {
            auto& usual = usual_[t->second.what.function];
            usual = usual == usual.zero() ? now - since : (7 * usual + (now - since)) / 8;
            return end(t, std::move(outcome));
        }
        t->second.failed_on.insert(who);
        t->second.error = std::move(outcome.error);
        if (++t->second.failures >= options_.failures_max)
            return give_up(t, "failed " + std::to_string(t->second.failures) +
                                  " times, at last: " + t->second.error);
        again(t);
    }

    /// The task that a worker had, without its lease; end: none that lasts.
    task_map::iterator take_back(worker& w)
    {
        auto const l = leases_.find(std::exchange(w.lease, 0));
        if (l == leases_.end())
            return tasks_.end();
        auto const t = tasks_.find(l->second.task);
        leases_.erase(l);
        if (t != tasks_.end())
            --t->second.leases;
        return t;
    }

    /// An error that lasts is the task's. Others pass, or are the worker's, which comes again.
    void not_sent(std::map<member_id, worker>::iterator w, error_code ec)
    {
        auto const t = take_back(w->second);
        if (ec != errc::overloaded && ec != errc::too_large)
            workers_.erase(w);
        if (t == tasks_.end())
            return;
        if (ec == errc::too_large)
            return give_up(t, "its argument of " + std::to_string(t->second.what.argument.size()) +
                                  " bytes is too large for a message to a worker");
        again(t);
    }

    void end(task_map::iterator t, workflow_outcome outcome)
    {
        auto const f = std::move(t->second.ended);
        tasks_.erase(t);
        f(std::move(outcome));
    }
    void give_up(task_map::iterator t, std::string why)
    {
        end(t, {.failed = true, .error = std::move(why)});
    }
    void again(task_map::iterator t)
    {
        if (t->second.leases != 0)
            return;
        if (t->second.withdrawn)
            return give_up(t, "it was stopped");
        waiting_[t->second.what.function].push_front(t->first);
    }

    /// 0: nothing.
    std::uint64_t next_for(member_id id, worker const& w, time_point now)
    {
        for (auto const& function : w.functions) {
            auto& waiting = waiting_[function];
            auto const at = std::find_if(waiting.begin(), waiting.end(), [&](auto number) {
                return may_do(id, tasks_.at(number));
            });
            if (at == waiting.end())
                continue;
            auto const number = *at;
            waiting.erase(at);
            return number;
        }
        return straggler_for(id, w, now);
    }

    /// Who failed gets it again only when nobody else is there.
    bool may_do(member_id id, task const& t) const
    {
        return !t.failed_on.contains(id) ||
               std::none_of(workers_.begin(), workers_.end(), [&](auto const& other) {
                   auto const& f = other.second.functions;
                   return !t.failed_on.contains(other.first) &&
                          std::find(f.begin(), f.end(), t.what.function) != f.end();
               });
    }

    /// A task that takes another worker much longer than usual: who is done first counts.
    std::uint64_t straggler_for(member_id id, worker const& w, time_point now)
    {
        lease const* oldest = nullptr;
        for (auto const& [number, l] : leases_) {
            auto const t = tasks_.find(l.task);
            if (t == tasks_.end() || t->second.leases != 1 || t->second.withdrawn ||
                t->second.failed_on.contains(id))
                continue;
            auto const& function = t->second.what.function;
            auto const usual = usual_.find(function);
            bool const late = usual != usual_.end() && now - l.since > 3 * usual->second;
            if (late && (!oldest || l.since < oldest->since) &&
                std::find(w.functions.begin(), w.functions.end(), function) != w.functions.end())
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
            if (auto const t = tasks_.find(l.task); t != tasks_.end() && t->second.leases == 0)
                return 2;
        }
        return 0;
    }

    work_pool_options options_;
    task_map tasks_;
    std::map<member_id, worker> workers_;
    std::map<std::uint64_t, lease> leases_;
    std::map<std::string, std::deque<std::uint64_t>> waiting_; ///< Tasks, by function.
    std::map<std::string, std::chrono::nanoseconds> usual_;    ///< How long a function takes.
    std::uint64_t last_task_ = 0, last_lease_, repeated_ = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_WATCH_BACKUP_HPP
#define PERDURE_BACKUP_DETAIL_WATCH_BACKUP_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>

#include <chrono>
#include <memory>
#include <string>
#include <vector>

namespace perdure::detail {

inline char const* backup_remedy(error_code const& cause)
{
    if (cause == errc::wrong_log)
        return "its storage holds another history, so check the prefix; raise "
               "backup_options::history only to take over, because that stops the backup "
               "of any state that still writes there";
    if (cause == errc::locked)
        return "another writer has its storage, so give a copy its own prefix; to replace that "
               "writer, stop it, and start once with take_over";
    if (cause == errc::wrong_key)
        return "give all its writers the same keys, or give a new key a new id";
    return "check the backup's storage";
}

/// Makes a backup's faults a problem of its state. @param every  see backup_options
template <class Runner>
void watch_backup(state_engine& state, std::weak_ptr<Runner> const& weak,
                  std::chrono::duration<double> every)
{
    state.host().add_problem_source([weak, every](std::vector<health_problem>& out) {
        auto const backup = weak.lock();
        if (!backup || backup->is_abandoned())
            return false;
        auto const s = backup->status();
        // A storage that hangs reports no error.
        if (backup->waits_for_lock())
            out.push_back(make_problem(
                problem_kind::backup_failed, "has a backup that is paused",
                "wait; it continues if that process is dead, or in its own history", s.cause));
        else if (s.cause || (s.age > std::chrono::minutes(1) && s.age > 10 * every))
            out.push_back(make_problem(problem_kind::backup_failed,
                                       s.cause ? "has a backup that fails"
                                               : "has a backup that lags far behind",
                                       backup_remedy(s.cause), s.cause));
        if (backup->is_shortened(s) && backup->has_gap())
            out.push_back(make_problem(problem_kind::backup_shortened,
                                       "has a backup with a gap, because the log could not keep "
                                       "the commands that it lacked",
                                       "add disk space, or end the storage's outages sooner"));
        else if (backup->is_shortened(s))
            out.push_back(
                make_problem(problem_kind::backup_shortened,
                             "has a backup that has dropped history before its time",
                             "raise backup_options::keep_bytes, add space, or lower keep_for"));
        if (auto const last = backup->last_fork(); last != 0)
            out.push_back(make_problem(
                problem_kind::backup_forked,
                "shares its backup with a copy of its directory, so a restore must name a history",
                "give the copy its own prefix, and then set backup_options::history to " +
                    std::to_string(std::uint64_t{last} + 1) + " in the original"));
        if (backup->is_unfenced())
            out.push_back(
                make_problem(problem_kind::backup_unfenced,
                             "has a backup in a store that ignores If-Match or If-None-Match",
                             "use another store, or stop each writer before the next one starts"));
        return true;
    });
}

} // namespace perdure::detail

#endif

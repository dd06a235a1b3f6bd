// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_SHARED_LOG_HPP
#define PERDURE_REPLICATED_SHARED_LOG_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_engine.hpp>
#include <perdure/wal/options.hpp>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/** One write-ahead log for several groups of a process, so that their commands share each sync.
 *
 *      auto const one_log = std::make_shared<perdure::shared_log>(perdure::wal_options{.directory = "log"});
 *      perdure::replicated<shard, change> first(io, {.directory = "0", .self = 1, .members = all, .group = "0", .log = one_log});
 *      perdure::replicated<shard, change> second(io, {.directory = "1", .self = 1, .members = all, .group = "1", .log = one_log});
 *
 *  A member that starts with an empty directory is bound to this log for good, and keeps only its
 *  snapshots in its directory. A directory that has its own log keeps it. Each member decides for
 *  itself, so the other members of its group may have their own logs.
 *
 *  Groups open and close independently, and the log is open while any of them is. It keeps the
 *  records of closed groups until you call forget(). It asks the members that hold most of it for
 *  snapshots, and moves the records of the others forward. So it stays below twice the encoded states
 *  plus 256 MiB, and twice the records of closed groups. At most two large and four small states are
 *  saved at a time.
 *
 *  The groups must have names and run on one executor. The log uses the World of the first group that opens, and each member's metrics count the writes of all. Format: docs/formats/shared_log.md.
 *
 *  @par Failures       A failed write stops all its members, until each is opened again. A bound
 *                      directory fails to open with errc::wrong_log if it gets no shared log or
 *                      another one, and with errc::locked if it or a copy of it is open.
 *  @par Thread safety  Distinct objects: safe. One object: use it and its groups on their executor.
 */
class shared_log {
public:
    /** Touches no file before its first group opens.
     *
     *  @tparam World   Never given. It keeps the engine out of programs that have no shared log.
     *  @param options  They replace `storage.log` of the members, which only get the log's events.
     *                  Not used: mode, verify_everything, retention, type, waits_for_space, and the
     *                  limits of records and waiting bytes. A member without its own keys takes those
     *                  of `packing`, so its snapshots and backups are encrypted too.
     *  @throws std::invalid_argument that names field, value and rule.
     */
    template <class World = detail::any_world>
    explicit shared_log(wal_options options)
        : state_{&detail::make_log_share<World>, std::move(options)}
    {
        validate(state_.options);
        if (state_.options.read_only)
            detail::throw_bad_value("wal_options::read_only", "true",
                                    "members write to a shared log");
    }

    /// The names of the groups whose records no open member uses, sorted. Empty while no member has
    /// the log open. Linear in the number of groups.
    std::vector<std::string> unused() const
    {
        auto const engine = state_.engine.lock();
        return engine ? engine->unused() : std::vector<std::string>();
    }

    /** Deletes the unused records of a group: those of a member that is closed for good, or of one
     *  that you have replaced with an empty directory. The records of open members stay.
     *
     *  A member that is opened afterwards has lost its log. If the process crashes before the next
     *  sync, unused() may list the group again. On a full disk it frees the segments before the
     *  oldest record that another group needs, because moving that record takes space.
     *
     *  @returns false, without effect, if unused() does not list the group.
     */
    bool forget(std::string const& group)
    {
        auto const engine = state_.engine.lock();
        return engine && engine->forget(group);
    }

private:
    template <class>
    friend class detail::log_share;
    friend std::shared_ptr<log_encryption const> encryption_of(shared_log const& log)
    {
        return log.state_.options.packing.encryption;
    }

    friend detail::shared_log_state& log_state_of(shared_log& log) noexcept { return log.state_; }

    detail::shared_log_state state_;
};

} // namespace perdure

// The file that constructs one compiles its engine.
#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/group/shared_log/log_share.hpp>
#include <perdure/replicated/options.hpp> // The engine reads them.
#endif

#endif

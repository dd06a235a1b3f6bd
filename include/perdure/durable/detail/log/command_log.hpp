// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_COMMAND_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_COMMAND_LOG_HPP

#include <perdure/detail/protocol_level.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/log_opener.hpp>
#include <perdure/durable/detail/log/log_owner.hpp>
#include <perdure/durable/detail/log/snapshot_sizes.hpp>
#include <perdure/durable/detail/skips/skip_decision.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

class command_reader;
class committed_log;
class durable_log;
template <class World>
class disk_log;

/// How new commands must be written and answered. Other machines may change these rules.
struct log_rules {
    session_options sessions{};    ///< The limits that new records state.
    bool allows_stamps = true;     ///< All copies are known to read a command_stamp.
    bool waits_for_others = false; ///< A commit needs other machines.
    bool returns_records = false;  ///< The state's own commands are decided with their bytes too.
    bool holds_commands = false;   ///< Commands may stay in memory until a snapshot covers them.
    protocol_level level = protocol_level::own; ///< The lowest of all copies.
};

/// A skip_record has no deadline, and is decided with its bytes and without a caller.
enum class proposal : std::uint8_t { command, skip };

/// The calls that only the log of a group has.
class member_log {
public:
    virtual void attach(member_state&) = 0;
    /// The schema versions in which to encode new commands, so that every member can read them
    /// during a rolling upgrade. Null means this program's own versions.
    virtual command_forms const* negotiated_versions() const = 0;
    /// Corrects the times of a new record by the clocks of the other members.
    virtual void correct_times(command_key&) = 0;
    virtual std::uint32_t self() const = 0;
    /// Marks this member's logged digests. It is not 0, and changes with the member's disk.
    virtual std::uint32_t author() const = 0;
    /// Whether a majority had other results, so that its state will be replaced.
    virtual bool is_outvoted() const = 0;
    /// See replicated_options::patience.
    virtual std::chrono::nanoseconds patience() const = 0;
    /// The members, for a command that has thrown on these.
    virtual skip_decision::group view_for(skip_decision::members const& throwers) const = 0;
    /// Whether this process had caught up before the entry was committed, so that it is no replay.
    virtual bool has_witnessed(position) const = 0;

    /// Starts a linearizable read. Returns its ticket for member_state::on_reads_confirmed.
    virtual std::uint64_t begin_read() = 0;
    /// Members compare the digests of each result and state, to detect a non-deterministic `apply`.
    /// Without a `result`, as after loading a snapshot, the comparison restarts at this position.
    virtual void compare(position, std::optional<std::uint64_t> result, std::uint64_t state) = 0;
    /// Compares embedded_database::data_hash. The first is that of an opened or replaced database.
    virtual void compare_data(position, std::uint64_t hash, bool is_first) = 0;
    /// The last entry on this member's own disk, or the largest position if nothing must wait. A
    /// quorum can commit an entry before this member has stored it, but a database must not get
    /// ahead of its own log. When the position grows, the log calls decided(), even without commands.
    virtual position last_local_position() const = 0;
    /// See durable_log::take_place. Once the state has a place, the log calls log_owner::save.
    virtual bool take_place(std::uint64_t state_bytes) = 0;
    /// The snapshot that has begun has failed, or was cancelled.
    virtual void snapshot_failed() = 0;
    /// The entries for a backup. Null unless the member takes part in its group.
    virtual committed_log* committed() noexcept = 0;

protected:
    ~member_log() = default;
};

/* The commit protocol under a state.
 *
 * A state must apply the same commands in the same order after every restart, and on every copy.
 * The log decides that order, and when a command is safe. So one state engine serves a single disk,
 * a primary and a group:
 *
 *     state_runner --propose(record)--> command_log --decided(batch)--> state_runner
 *
 *     disk_log    commits when the local disk has the record. On a primary, it also waits for the
 *                 standbys, through a log_copier.
 *     group_log   commits when a quorum of members has the record on disk (Multi-Paxos).
 *
 * Contract:
 *   1. If propose() reports an error, the command has no effect.
 *   2. decided() reports commands in log order, and none twice.
 *   3. All calls run on the state's executor. Once it is open, the log never calls its owner from
 *      inside a call by that owner, except for update_health().
 *   4. The owner runs user code, which may destroy the state and so call stop(). Check for that
 *      after each call to the owner.
 */
class command_log {
public:
    using done_function = shared_function<void(error_code)>;
    /// See durable_snapshots::kept.
    using kept_snapshots = std::optional<std::vector<std::uint64_t>>;

    virtual ~command_log() = default;

    /// Called once, before all functions that change the log.
    virtual std::unique_ptr<log_opener> open(log_opener::context) = 0;
    /// @param own  this process's options
    virtual log_rules rules(session_options const& own) const = 0;
    virtual void propose(std::span<std::byte const> record, proposal, error_code& ec) = 0;

    /// Starts a snapshot, and returns the log's metadata to store in it. Returns std::nullopt if no
    /// snapshot may start now. Otherwise snapshot_taken() or member_log::snapshot_failed follows.
    virtual std::optional<std::vector<std::byte>> begin_snapshot() = 0;
    /// The snapshot is safe, so the log may trim itself. A fuzzy snapshot is not consistent.
    virtual void snapshot_taken(position, bool is_consistent, kept_snapshots const&) = 0;
    /// Reads the committed commands again, for the snapshot that has begun.
    /// @param metadata  from the snapshot that ends before `from`; empty if there is none
    /// @param wake      the log calls it after command_reader::prepare has returned false
    virtual std::unique_ptr<command_reader> read_commands(position from,
                                                          std::vector<std::byte> const& metadata,
                                                          shared_function<void()> wake) = 0;
    /// Call it at the opening, and after each attempt at a snapshot.
    virtual void share_volume(snapshot_sizes const&) = 0;
    /// Gives up the records that only replace a snapshot, even if the state has just one. Calls
    /// `done`, unless it is empty, once their space is free. A log that stays full may never do that.
    virtual void trim_to(std::span<position const> kept, done_function const& done) = 0;

    /// Keeps close() from waiting without end. A disk_log stops waiting for disk space. A group_log
    /// refuses changes of members, and gives new commands at most two election timeouts.
    virtual void prepare_close() = 0;
    /// Also ends an opening that has failed. Precondition: no command is in flight.
    virtual void close(done_function) = 0;
    /// The program has destroyed the state, so the log must not call its owner again.
    virtual void stop() = 0;

    /// The records on this machine's disk. Precondition: stop() was not called.
    virtual durable_log& records() noexcept = 0;
    /// The problems of the log's disk and group.
    virtual health_findings health() = 0;
    /// Null unless this is the log of a group.
    virtual member_log* member() noexcept = 0;
    /// Null unless this is a disk_log.
    virtual disk_log<any_world>* disk() noexcept = 0;
};

/// Null unless this is the log of a member that takes part in its group.
inline committed_log* committed_entries(std::shared_ptr<command_log> const& log) noexcept
{
    return log && log->member() ? log->member()->committed() : nullptr;
}

} // namespace perdure::detail

#endif

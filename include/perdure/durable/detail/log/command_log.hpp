// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_COMMAND_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_COMMAND_LOG_HPP

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/snapshots/saving_status.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/any_world.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

class committed_log;
class log_witness;
struct durable_image;
template <class World>
class disk_log;

/// The state engine that owns a log. A log calls it on the loop, and never inside a call of its own,
/// except those of the opening.
class log_owner {
public:
    /// The records stay valid until this returns. Returns why the state applies no more commands.
    virtual error_code decided(std::span<decided_command const>) = 0;
    /// Calls `f` with the result of decided(), once the state has all earlier decisions.
    virtual void then(shared_function<void(error_code)> f) = 0;
    /// Reads up to this index may run, or fail with the error. Returns whether none of them waits.
    virtual bool confirmed(std::uint64_t read_index, error_code) = 0;
    /// The log decides nothing more. `detail` is for an event; if it is empty, there is none.
    virtual void stopped(error_code, std::string detail) = 0;
    /// The log could not remove the records that no snapshot needs.
    virtual void not_trimmed(error_code) = 0;
    /// The log has found its disk full.
    virtual void lacks_space() = 0;

    /// As state_engine::check_health, for a log that has just found its own problems. It calls no
    /// code of the program, so a log may call it at any time.
    virtual std::vector<health_problem> update_health(health_findings) const = 0;

    /// During replay(); see durable_progress. Returns false if the owner is gone.
    virtual bool progress(durable_progress::stage, position until) = 0;
    /// See applied_state::whole.
    virtual bool whole() const noexcept = 0;

    // -- for a log that other machines take part in

    /// Checks that this program can read a record. `ec` and `reason` say why not.
    virtual void examine(std::span<std::byte const> record, std::string& reason,
                         error_code& ec) = 0;
    /// Encodes the newest `count` commands again, in order, and proposes or fails each.
    virtual void propose_again(std::size_t count, shared_function<void()> const& before_each) = 0;
    /// Replaces the state with a snapshot that ends at this position.
    virtual void install(durable_image&&, position) = 0;
    virtual saving_status saving() const = 0;
    /// Another machine needs a snapshot, or it is this member's turn.
    /// @param may_be_ahead  the state may change meanwhile, if its type offers that. A database
    ///                      saves a checkpoint then, and otherwise a copy.
    virtual void save(bool may_be_ahead) = 0;
    /// A command had another result elsewhere.
    virtual void differs(position, std::string detail) = 0;
    /// The log could not read this entry for another machine.
    virtual void not_read(position, error_code) = 0;
    /// The last position whose command the state shows.
    virtual position shown() const noexcept = 0;

    // -- for the opening of a group

    /// Before start(): as decided(), for a command that would otherwise be applied just after the
    /// opening. An `apply` that throws is reported only then. Returns why the opening fails.
    virtual error_code apply_early(decided_command const&) = 0;
    /// Before start(): the entry at this position is no command.
    virtual void pass_over(position) = 0;
    /// After a restore: moves the state and its fencing tokens ahead to a position, and saves it.
    virtual void leap(position, std::vector<std::byte> resume,
                      shared_function<void(error_code)>) = 0;

protected:
    ~log_owner() = default;
};

/// Orders commands, keeps them, and reports which are committed. It is a disk, a disk with standbys,
/// or a group.
class command_log {
public:
    using done_function = shared_function<void(error_code)>;
    using kept_snapshots = std::optional<std::vector<std::uint64_t>>;

    virtual ~command_log() = default;

    // -- the steps of an opening, in order. The report stays valid until `done` is called.

    /// Takes the lock and scans the log. It changes no file.
    virtual void open(durable_report&, done_function) = 0;
    /// The lowest position in a snapshot's header from which this log can continue; 0 if unknown.
    virtual std::uint64_t oldest_usable_snapshot() const { return 0; }
    /// Reads the records from `next` on, and tells whether replay() would miss one. It applies none.
    virtual void find_gap(position /*next*/, shared_function<void(bool)> const& done)
    {
        done(false);
    }
    /// Continues from a state that holds all before `next`. `resume` comes from its snapshot.
    virtual void replay(log_owner&, durable_report&, position next,
                        std::vector<std::byte> const& resume, done_function) = 0;
    /// Compares itself with the stored manifest, and fills in its fields of the new one.
    virtual error_code identify(std::optional<manifest> const& stored, manifest&,
                                durable_report&) = 0;
    /// Repairs the files.
    virtual void begin_writing(durable_report&, done_function) = 0;
    /// Returns false if this log takes none: that of a group, or a log of the program's own.
    virtual bool set_witness(std::shared_ptr<log_witness> const&) { return false; }
    virtual void start(durable_report&, done_function done) { std::exchange(done, nullptr)({}); }

    // -- commands and reads

    /// The forms that all copies read; null: those of this program.
    virtual command_forms const* readers() const { return nullptr; }
    /// Whether all copies are known to read a command_stamp.
    virtual bool allows_stamps() const { return !readers() || readers()->stamps; }
    /// Whether commands may stay in memory until a snapshot covers them.
    virtual bool holds_commands_in_memory() const { return false; }
    /// Whether older commands normally leave memory without a snapshot, so that the log may be long.
    virtual bool reads_from_disk() const { return true; }
    /// The limits that new records state, given this process's options.
    virtual session_options sessions(session_options const& own) const { return own; }
    /// Corrects the times of a new record, if the log knows other clocks than this machine's.
    virtual void correct_times(command_key&) {}
    /// `ec` says why the command is refused. It then has no effect.
    virtual void propose(std::span<std::byte const> record, error_code& ec) = 0;
    /// Whether a commit needs other machines now.
    virtual bool waits_for_others() const = 0;
    /// The error for a committed command that the state does not apply because of `cause`.
    virtual error_code unapplied(error_code cause) const { return cause; }
    /// A read may run when confirmed() names this index. 0: it only waits for earlier commands.
    virtual std::uint64_t read_index() { return 0; }

    /// The digests of a command's result and of the state, which all copies must share.
    virtual void applied(position, std::uint64_t /*result*/, std::uint64_t /*state*/) {}
    /// The state has reached a position by a snapshot, or while it was not whole.
    virtual void arrived(position, std::uint64_t /*state*/) {}
    /// See embedded_database::data_hash. The first is that of an opened or replaced database.
    virtual void hashed(position, std::uint64_t /*hash*/, bool /*is_first*/) {}

    // -- snapshots

    /// The bytes that a snapshot of the present state must carry. Nothing forbids a snapshot now.
    virtual std::optional<std::vector<std::byte>> resume_point() = 0;
    /// The last snapshot is safe, so the log may trim itself.
    /// @param whole  see applied_state::whole
    /// @param kept   see durable_snapshots::kept
    virtual void snapshot_taken(position, bool whole, kept_snapshots const& kept) = 0;
    /// The last snapshot has failed, or was cancelled.
    virtual void snapshot_failed() {}
    /// A snapshot has found no space. Only a snapshot lets the log shrink, so the log gives way.
    virtual void make_room(kept_snapshots const&) {}

    // -- the end

    /// A close will follow, so the log stops waiting for things that may never happen.
    virtual void hurry() {}
    /// No command is in flight. It also ends an opening that has failed.
    virtual void close(done_function) = 0;
    /// The owner is gone.
    virtual void stop() = 0;

    /// Null for the log of a group.
    virtual disk_log<any_world>* disk() noexcept { return nullptr; }
    /// Null unless it is the log of a group's member that is open.
    virtual committed_log* committed() noexcept { return nullptr; }
    /// The log that snapshots name; zero if they name none.
    virtual wal_format::log_id id() const = 0;
    /// The log on this disk.
    virtual wal_format::log_id local_id() const { return id(); }
    /// Later decisions are still on their way to this disk. decided() follows when that changes.
    virtual position stored() const { return ~position(0); }
    virtual wal_counters counters() const = 0;
    virtual latency_histogram sync_times() const = 0;
    /// Whether it waits for space on this disk.
    virtual bool is_full() const = 0;
    /// The problems of its disk and its group.
    virtual health_findings health() = 0;
    /// Whether it takes no more records, although it has not called stopped().
    virtual bool has_failed() const { return false; }
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMAND_LOG_HPP
#define PERDURE_DURABLE_DETAIL_COMMAND_LOG_HPP

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/any_world.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

/* What a state engine stands on: a disk, a disk with standbys, or a group. */
namespace perdure::detail {

struct durable_image;
template <class World>
class disk_log;

/// What became of a command.
struct decided_command {
    position at = 0; ///< Its place, the same in all copies.
    /// Its bytes. Empty: it is applied as it was given here, or if it is not awaited, the place holds nothing to be applied.
    std::span<std::byte const> record{};
    bool awaited =
        false;       ///< It is the oldest that was proposed here and of which nothing was heard.
    error_code ec{}; ///< It is not applied, and this is why.
};

/// The state engine that owns a log. Called on the loop, and but for start() never inside a call of the log.
class log_owner {
public:
    /// In order. The records stay until this returns. @returns why the state takes no more; no error if it does.
    virtual error_code decided(std::span<decided_command const>) = 0;
    /// Calls `f` when the state has all that was decided before, with why it takes no more.
    virtual void then(std::function<void(error_code)> f) = 0;
    /// Questions up to this one may be answered, or never will be. @returns whether they were answered.
    virtual bool confirmed(std::uint64_t question, error_code) = 0;
    /// The log decides nothing any more, until it is opened anew. `detail` is for people; empty: they know why.
    virtual void stopped(error_code, std::string detail) = 0;

    /// While start() is under way; see durable_progress. @returns false if nobody waits for it any more.
    virtual bool progress(durable_progress::stage, position until) = 0;

    // -- for a log that others take part in

    /// Whether this program has such commands: `ec` and `reason` say why not.
    virtual void examine(std::span<std::byte const> record, std::string& reason,
                         error_code& ec) = 0;
    /// The state is another one from now on, as of this place.
    virtual void install(durable_image&&, position) = 0;
    /// Somebody needs a snapshot. @param may_be_ahead  the state may go on changing meanwhile, if its type offers that.
    virtual void save(bool may_be_ahead) = 0;
    /// A command came to another result elsewhere.
    virtual void differs(position, std::string detail) = 0;
    /// The last place whose commands the state shows.
    virtual position shown() const noexcept = 0;

protected:
    ~log_owner() = default;
};

/** Puts commands in order, keeps them, and says which count. */
class command_log {
public:
    using done_function = std::function<void(error_code)>;

    virtual ~command_log() = default;

    /// Fills in the report's part about the log.
    virtual void open(durable_report&, done_function) = 0;
    /** Goes on from a state that holds everything before `next`, and tells its owner what else this disk knows to count.
     *
     *  `resume` stood before the snapshot that was loaded. The report, which stays until `done` is called, gets what people may want to know.
     */
    virtual void start(log_owner&, durable_report&, position next,
                       std::vector<std::byte> const& resume, done_function) = 0;

    /// What all who get a command read; null: the same as this program.
    virtual command_forms const* readers() const { return nullptr; }
    /// `ec` says why it is not taken, and had no effect.
    virtual void propose(std::vector<std::byte> record, error_code& ec) = 0;
    /// Whether what is on this disk counts, so that the state may answer for itself.
    virtual bool decides_alone() const = 0;
    /// A question to the state. It may be answered when confirmed() names this number; 0: behind the commands that were given here before.
    virtual std::uint64_t ask() = 0;

    /// A command came to a result and a state with these digests, as it must have everywhere.
    virtual void applied(position, std::uint64_t /*result*/, std::uint64_t /*state*/) {}
    /// The state has come here in another way: by a snapshot, or while it was not whole.
    virtual void arrived(position, std::uint64_t /*state*/) {}

    /// What a snapshot of the state as it is now has to remember; nothing: there should be none now.
    virtual std::optional<std::vector<std::byte>> resume_point() = 0;
    /// The snapshot that was begun last is safe. @param whole  see applied_state::whole.
    virtual void snapshot_taken(position, bool whole) = 0;

    /// The owner is about to close it: it waits for nothing that may never come.
    virtual void hurry() {}
    /// Nothing is under way here.
    virtual void close(done_function) = 0;
    /// The owner is gone.
    virtual void stop() = 0;

    /// Null for the log of a group.
    virtual disk_log<any_world>* disk() noexcept { return nullptr; }
    /// Of what is on this disk.
    virtual wal_format::log_id id() const = 0;
    virtual wal_counters counters() const = 0;
    /// Whether it waits for space on this disk.
    virtual bool is_full() const = 0;
};

} // namespace perdure::detail

#endif

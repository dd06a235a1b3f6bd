// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_SOURCE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_SOURCE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace perdure::detail {

class command_log;
template <class World>
class disk_log;
class durable_snapshots;
struct manifest;

/// A snapshot that the state has loaded, or that has passed its trial.
struct proven_snapshot {
    std::uint64_t id = 0;  ///< 0: there is none.
    position at = 0;       ///< As in its header.
    position complete = 0; ///< It may hold effects of all records before this one. 0: it is exact.
    bool is_scheduled = false; ///< Nobody has asked for it.
    std::uint64_t bytes = 0;   ///< Of the encoded state.
};

/// Work that a state's close waits for, such as the last upload of a backup.
class close_listener {
public:
    /// Gets the event for the program, if the work has failed.
    using done_function = shared_function<void(std::optional<durable_event>)>;

    /// No command is in flight any more. A member still takes part in its group. It must only
    /// read the state.
    virtual void closing() = 0;
    /// The log stays open until `done`. Only a group's leader has handed over and closed its log
    /// by now, so that the group does not wait.
    virtual void finish_closing(done_function done) = 0;

protected:
    ~close_listener() = default;
};

/// A state as the source of its copies on other machines: standbys, backups and new groups.
class state_source {
public:
    /// Null once abandoned.
    virtual std::shared_ptr<command_log> const& log() const noexcept = 0;
    /// The log if it is this machine's own. Null for a member of a group, and once abandoned.
    virtual disk_log<any_world>* disk() const noexcept = 0;
    /// The manifest of the directory, with the mark of this opening. Valid once the state is open.
    virtual detail::manifest const& manifest() const noexcept = 0;
    /// A follower refuses commands with errc::read_only. Returns whether the state was one before.
    virtual bool follow(bool) = 0;
    /// Takes a snapshot, but fails with errc::overloaded while the state lags behind the log,
    /// because the snapshot would name the log's point. @param may_be_ahead  see log_owner::save
    virtual void group_snapshot(arriving<snapshot_info>&, bool may_be_ahead) = 0;
    /// If the state is open, its close takes no snapshot.
    virtual void skip_last_snapshot() = 0;
    virtual proven_snapshot newest_snapshot() const = 0;
    /// A stored snapshot is damaged, so the next one must not share its chunks.
    virtual void distrust_snapshots() = 0;
    /// Saves the state elsewhere than among its own snapshots. @param resume  see durable_image
    virtual void save_to(durable_snapshots&, std::vector<std::byte> resume,
                         shared_function<void(error_code, snapshot_info)> done) = 0;
    /// The free bytes that the disk needs until snapshots let the log shrink.
    virtual std::uint64_t space_needed() const = 0;
    /// Calls `f` after each batch of commands, until it returns false. `f` must only read the state.
    virtual void after_batches(shared_function<bool()> const& f) = 0;
    virtual void add_close_listener(std::weak_ptr<close_listener> const&) = 0;

protected:
    ~state_source() = default;
};

} // namespace perdure::detail

#endif

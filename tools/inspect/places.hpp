// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_PLACES_HPP
#define PERDURE_TOOLS_INSPECT_PLACES_HPP

#include "log_directory.hpp"
#include "snapshots.hpp"
#include <perdure/backup/detail/backup_draft.hpp>
#include <perdure/durable/detail/directory/epochs_file.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace inspect {

using perdure::detail::draft_layout;
using perdure::detail::log_extent;
using perdure::detail::manifest;
using perdure::detail::state_directory;
using draft = perdure::detail::backup_draft<files>;

/// Returns a path whose last part is the directory's own name, so that a suffix can follow it.
inline std::string named_path(std::string path)
{
    while (path.size() > 1 && path.ends_with('/'))
        path.pop_back();
    auto const name = std::filesystem::path(path).filename();
    if (name != "." && name != "..")
        return path;
    auto const whole = std::filesystem::weakly_canonical(path);
    return (whole.has_filename() ? whole : whole.parent_path()).string();
}

/// The parts of a directory that holds a log, a snapshot store, or a state.
struct places {
    std::optional<std::string> log;
    std::optional<std::string> snapshots;
    /// The state whose directory this is, or whose log.
    std::optional<state_directory> state;
    std::optional<manifest> identity;
    /// Of a member whose records are in a shared log. `log` is then that one, if it is known.
    std::optional<perdure::detail::log_binding> binding;

    log_directory open_log() const { return log_directory(*log); }

    /// Whether one of its parts is in this directory, or below it.
    bool lies_in(std::string const& directory) const
    {
        auto const real = [](std::string const& path) {
            return std::filesystem::weakly_canonical(std::filesystem::absolute(path)).string() +
                   '/';
        };
        for (auto const& part :
             {log.value_or(""), snapshots.value_or(""), state ? state->root() : std::string()})
            if (!part.empty() && real(part).starts_with(real(directory)))
                return true;
        return false;
    }

    /// Whether the state's manifest proves that the log has lost its newest segments. The manifest
    /// is read first, so this also holds for a log in use.
    bool lacks_end(perdure::detail::recovered_log const& found) const
    {
        auto const newest = found.readable.empty() ? 0 : found.readable.back().header.sequence;
        return state && identity && !found.error && identity->log == found.log &&
               identity->is_ahead_of(newest, found.last);
    }
};

/// Whether a crash has interrupted a copy into this directory.
inline bool is_unfinished(std::string const& directory)
{
    files fs;
    for (auto const layout : {draft_layout::state, draft_layout::log, draft_layout::snapshots})
        if (draft(fs, directory, layout).is_unfinished())
            return true;
    return false;
}

/// The parts of a sharded state's node: docs/formats/sharded.md.
struct node_places {
    std::vector<std::string> copies; ///< Empty if the directory is no node's.
    std::optional<std::string> shared_log;
    bool is_restoring = false;
};

inline node_places find_node(std::string const& directory)
{
    node_places node;
    error_code ec; // find_places() reports it.
    for (auto const& e : files().list(directory, ec)) {
        bool const is_shard = e.name.starts_with("shard-") && e.name.size() > 6 &&
                              e.name.find_first_not_of("0123456789", 6) == e.name.npos;
        if (e.is_directory && (is_shard || e.name == "map-group"))
            node.copies.push_back(directory + '/' + e.name);
        else if (e.is_directory && e.name == "shared-log")
            node.shared_log = directory + '/' + e.name;
        node.is_restoring = node.is_restoring || e.name == "restoring";
    }
    return node;
}

inline places find_places(std::string const& directory, error_code& ec)
{
    files fs;
    places p;
    state_directory const state(directory);
    bool log = false, snapshots = false;
    for (auto const& entry : fs.list(directory, ec)) {
        log = log || perdure::wal_format::segment_sequence(entry.name) ||
              entry.name == perdure::wal_format::lock_name;
        snapshots = snapshots || is_snapshot(entry);
        if (entry.is_directory && state.path(entry.name) == state.log())
            p.log = state.log();
        if (entry.is_directory && state.path(entry.name) == state.snapshots())
            p.snapshots = state.snapshots();
    }
    if (log)
        p.log = directory;
    if (snapshots)
        p.snapshots = directory;
    if (std::filesystem::path const path(directory); log && path.filename() == "log")
        p.state.emplace(path.has_parent_path() ? path.parent_path().string() : ".");
    else if (!log && !snapshots)
        p.state = state;
    // The directory above a log may be anything, so its errors do not count.
    if (error_code above; !ec && p.state)
        p.identity = p.state->read_identity(fs, log ? above : ec).manifest;
    if (!ec && !log && !snapshots)
        p.binding = perdure::detail::log_place::find(fs, directory, ec).binding;
    return p;
}

/** The entries that a group member's log has. Returns nothing for another log.
 *
 *  A member's snapshots count entries, and not records. The records themselves show a member whose
 *  directory has no manifest.
 */
inline std::optional<log_extent> entries_of(places const& at, perdure::wal_format::log_id const& id,
                                            log_directory& source, perdure::recovery_mode mode)
{
    if (at.identity && at.identity->log == id && at.identity->of != manifest::kind::member)
        return std::nullopt;
    perdure::detail::replicated_log entries;
    error_code foreign;
    auto const log = read_log(
        source, mode,
        [&](position, std::span<std::byte const> record, std::uint64_t) {
            if (!foreign) // An older snapshot will do if the records after it are still here.
                entries.replay(record, foreign, 0);
        },
        [&](perdure::position_range) { entries.replay_gap(); });
    if (log.error || foreign || entries.disk() == 0)
        return std::nullopt;
    return log_extent{entries.base() + 1, entries.length() + 1};
}

/// The positions that a snapshot may have if the log is to continue from it.
inline snapshot_range extent_of(perdure::position_range records, std::optional<log_extent> entries)
{
    // A member may get a snapshot from the leader that lies after its own entries.
    return entries ? snapshot_range{{entries->first, perdure::wal_format::position_limit}, true}
                   : snapshot_range{{records.first, records.last + 1}, false};
}

/** Copies a state's manifest, its list of commands and its epochs.
 *
 *  Call it after the log was copied, so that the manifest has the marks of all records. `next`
 *  follows the last of them.
 */
inline void copy_identity(state_directory const& from, state_directory const& to,
                          perdure::wal_format::log_id const& log, position next, error_code& ec)
{
    files fs;
    auto found = from.read_identity(fs, ec);
    auto const epochs = perdure::detail::epochs_file::forked(ec ? perdure::detail::epoch_history()
                                                                : from.read_epochs(fs, ec),
                                                             next, std::random_device()());
    if (!ec)
        to.copy_epochs(fs, epochs, ec);
    if (ec)
        return;
    if (!found.manifest || found.manifest->log != log) {
        if (auto const name = state_directory::commands_name; found.has_commands_file)
            copy_file(from.path(name), to.path(name), ec);
        return;
    }
    found.manifest->epochs = epochs;
    if (next <= found.manifest->end.durable) // It ends earlier on purpose.
        found.manifest->end = {};
    to.write_manifest(fs, *found.manifest, ec);
}

} // namespace inspect

#endif

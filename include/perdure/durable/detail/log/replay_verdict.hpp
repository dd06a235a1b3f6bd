// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_REPLAY_VERDICT_HPP
#define PERDURE_DURABLE_DETAIL_LOG_REPLAY_VERDICT_HPP

#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <cstdint>
#include <string>

namespace perdure::detail {

/// Whether a state may continue from its own log. Without an error, it may.
struct replay_verdict {
    error_code ec{};
    std::string detail{}; ///< For durable_report.
};

/// The facts that a verdict needs, besides the report of the log's scan.
struct replay_facts {
    position next = 1; ///< The first command that the loaded state lacks.
    log_extent log{};
    bool can_fetch = false;      ///< durable_options::lost_ranges is set.
    bool is_second_scan = false; ///< perdure has chosen salvage: a snapshot may cover the damage.
    bool has_lost_snapshots = false; ///< The directory has snapshots, but none has loaded.
};

/// The verdict on commands that neither a snapshot nor another copy has.
inline replay_verdict refusal_of_gap()
{
    return {errc::acknowledged_data_lost,
            "no snapshot has the lost commands, and a state skips none in any mode: "
            "restore a backup, or set durable_options::lost_ranges"};
}

/// Decides before the replay. The replay itself may find further gaps.
inline replay_verdict judge_scan(recovery_report const& found, replay_facts const& f)
{
    // Another copy can give lost records, but the log must not give their positions out anew.
    if (!reaches_end(f.next, {f.can_fetch ? 1 : f.log.first, f.log.next}))
        return {f.has_lost_snapshots ? errc::no_good_snapshot : errc::acknowledged_data_lost,
                "the state needs the log from position " + std::to_string(f.next) +
                    ", and it has " + counted(position_range{f.log.first, f.log.next - 1})};
    if (!found.uncertain.empty() && !f.can_fetch &&
        (f.is_second_scan || found.uncertain.last >= f.next))
        return {errc::acknowledged_data_lost,
                "damage hides where a segment ends, so commands that were cut off "
                "could count again: restore a backup"};
    if (f.is_second_scan && !found.lost.empty() && found.lost.back().last >= f.next)
        return refusal_of_gap();
    // The lost commands cannot be counted, so neither a snapshot nor lost_ranges can replace them.
    if (lacks_end(found))
        return {errc::acknowledged_data_lost,
                "the end of the log is lost, and a state skips no commands in any "
                "mode: restore a backup"};
    return {};
}

/// The end of perdure's own log, after its scan.
struct scanned_end {
    wal_format::log_id id{};
    bool is_new = false; ///< The scan has found no log.
    std::uint64_t newest_segment = 0;
    position last = 0;
};

/// Decides whether the manifest proves that the log in `directory`, or its end, is lost.
inline replay_verdict judge_manifest(manifest const& stored, scanned_end const& log,
                                     std::string const& directory)
{
    if (log.is_new)
        return {errc::acknowledged_data_lost,
                "the manifest names a log, but " + directory +
                    " has none: mount it, or remove the manifest to begin anew"};
    // perdure 0.3 may have replaced the log, and left the manifest.
    if (stored.log == log.id && stored.is_ahead_of(log.newest_segment, log.last))
        return {errc::acknowledged_data_lost,
                "the manifest says that position " + std::to_string(stored.end.durable) +
                    " was durable in " + wal_format::segment_name(stored.end.sequence) +
                    ", but the log ends before it: restore a backup, or remove the "
                    "manifest to give up the lost commands"};
    return {};
}

} // namespace perdure::detail

#endif

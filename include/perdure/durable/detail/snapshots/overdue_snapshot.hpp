// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_OVERDUE_SNAPSHOT_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_OVERDUE_SNAPSHOT_HPP

#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/nested_archive.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

/* The rules for a snapshot during an opening.
 *
 * Each run of a program begins a segment. A snapshot trims them, but a program that exits at once
 * cancels every snapshot. So an opening waits for a small one, if an earlier run has left it undone.
 * A service finishes its snapshots and must not get there, because its backup holds the log only
 * after the opening.
 */
namespace perdure::detail {

inline constexpr std::uint64_t overdue_snapshot_bytes_max = (1 << 20) - 1;

/// The segments that have no record before `next`.
inline std::uint64_t segments_from(std::span<chain_segment const> all, position next) noexcept
{
    std::uint64_t count = 0;
    for (auto const& segment : all)
        count += segment.positions.first >= next ? 1U : 0U;
    return count;
}

/// Runs may also end between their snapshot and its trim. A log that a backup holds looks the same,
/// so this takes many more runs. @param first  the log's first record
inline bool has_many_runs(manifest const& m, position first) noexcept
{
    constexpr std::size_t many = 32;
    return m.history.size() >= many && m.history[m.history.size() - many].first >= first;
}

/// Whether the program that saved `stored` may be unable to read `next`. Unlisted classes have version 0.
inline bool raises_version(class_versions const& stored, class_versions const& next)
{
    for (auto const& c : next) {
        bool is_known = false;
        for (auto const& s : stored)
            is_known = is_known || (s.name == c.name && s.version >= c.version);
        if (!is_known)
            return true;
    }
    return false;
}

/// Whether a snapshot of `image` is small, and keeps a rollback possible. Throws as the state's type.
/// @param stored  see durable_image::versions
template <class Image>
bool suits_opening(durable_codec const& codec, Image const& image, class_versions const& stored)
{
    nested_sink counter(nullptr);
    class_versions next;
    codec.encode(image, counter, &next);
    return counter.size() <= overdue_snapshot_bytes_max && !raises_version(stored, next);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_SCRUB_REPORT_HPP
#define PERDURE_WAL_SCRUB_REPORT_HPP

#include <perdure/wal/damage.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace perdure {

/// A segment that is not what was written.
struct scrub_damage {
    std::string segment;                  ///< The file's name.
    std::uint64_t offset = 0;             ///< Of the first group that cannot be believed.
    wal_damage reason = wal_damage::none; ///< The kind of the damage.
    position_range suspect;               ///< Its positions from there on; some may be intact.
    friend bool operator==(scrub_damage const&, scrub_damage const&) = default;
};

/// The result of a pass over a log.
struct scrub_report {
    std::uint64_t segments = 0;        ///< Verified, damaged ones included.
    std::uint64_t bytes = 0;           ///< Read.
    std::vector<scrub_damage> damages; ///< At most one a segment, in order.

    /// The positions to fetch from another copy.
    std::vector<position_range> suspect() const
    {
        std::vector<position_range> out;
        for (auto const& d : damages)
            if (!d.suspect.empty())
                out.push_back(d.suspect);
        return out;
    }
    friend bool operator==(scrub_report const&, scrub_report const&) = default;
};

/// On one line, for people.
inline std::string to_string(scrub_report const& r)
{
    auto out =
        detail::counted(r.segments, "segment") + ", " + detail::counted(r.bytes, "byte") + ": ";
    if (r.damages.empty())
        return out + "intact";
    for (auto const& d : r.damages)
        out += (&d == &r.damages.front() ? "" : "; ") + std::string(to_string(d.reason)) + " in " +
               d.segment + " at byte " + std::to_string(d.offset) + ", " +
               detail::counted(d.suspect);
    return out;
}

} // namespace perdure

#endif

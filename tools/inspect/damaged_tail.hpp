// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_DAMAGED_TAIL_HPP
#define PERDURE_TOOLS_INSPECT_DAMAGED_TAIL_HPP

#include "places.hpp"
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/group/log/damaged_tail.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

/* A repair, a cut or a copy leaves a log that looks whole. A group's member must still learn that
 * it has lost its last records, because it may have acknowledged them.
 */
namespace inspect {

/** The contents of the file `damaged-tail` for a member's log that is kept up to `last`. Nothing if
 *  that loses no records, or if it is no member's log.
 *
 *  Precondition: `at` has a log.
 */
inline std::optional<std::vector<std::byte>> lost_tail(places const& at,
                                                       perdure::recovery_mode mode, position last)
{
    if (at.identity && at.identity->of != manifest::kind::member)
        return std::nullopt;
    auto source = at.open_log();
    perdure::detail::replicated_log entries;
    auto note = perdure::detail::damaged_tail_note(0, 0);
    error_code foreign;
    bool drops_records = false;
    auto const log = read_log(
        source, mode,
        [&](position p, std::span<std::byte const> record, std::uint64_t) {
            drops_records = p > last;
            if (!foreign || at.identity) // The records of a restore may come first.
                entries.replay(record, foreign);
            if (!drops_records)
                note = perdure::detail::damaged_tail_note(entries.disk(), entries.boot());
        },
        [&](perdure::position_range) {
            drops_records = true;
            entries.replay_gap();
        });
    if (log.error || (!at.identity && (foreign || entries.disk() == 0)))
        return std::nullopt;
    if (drops_records || at.lacks_end(log) ||
        perdure::detail::examine_tail(log.report) != perdure::tail_damage::none)
        return note;
    return std::nullopt;
}

/// Writes that file, if it is needed. @param root  the member's directory, or that of its copy
inline void note_lost_tail(places const& at, perdure::recovery_mode mode, position last,
                           std::string const& root, error_code& ec)
{
    files fs;
    if (auto const note = lost_tail(at, mode, last); note && !ec)
        perdure::detail::write_small_file(fs, root, perdure::detail::damaged_tail_name, *note, ec);
}

} // namespace inspect

#endif

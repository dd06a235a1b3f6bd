// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_DAMAGED_TAIL_HPP
#define PERDURE_TOOLS_INSPECT_DAMAGED_TAIL_HPP

#include "places.hpp"
#include <perdure/replicated/group/detail/damaged_tail.hpp>
#include <perdure/replicated/log.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace inspect {

/** Writes the file `damaged-tail` if `at` is a member whose own log has a damaged end. A repair or
 *  a copy erases that end, so the member could not find it any more.
 *
 *  Precondition: `at` has a log and a state.
 *
 *  @param root  the member's directory, or that of its copy
 */
inline void note_damaged_tail(places const& at, perdure::recovery_mode mode,
                              std::string const& root, error_code& ec)
{
    if (at.identity && at.identity->of != manifest::kind::member)
        return;
    auto source = at.open_log();
    perdure::replicated_log entries;
    error_code foreign;
    bool ends_with_gap = false;
    auto const log = read_log(
        source, mode,
        [&](position, std::span<std::byte const> record, std::uint64_t) {
            ends_with_gap = false;
            if (!foreign)
                entries.replay(record, foreign);
        },
        [&](perdure::position_range) {
            ends_with_gap = true;
            entries.replay_gap();
        });
    if (log.error || foreign || entries.disk() == 0)
        return;
    bool const drops_gap = ends_with_gap && root != at.state->root(); // A copy ends with a record.
    files fs;
    perdure::detail::note_damaged_tail(fs, root, {*at.log, at.second}, log.report, entries.disk(),
                                       entries.boot(), drops_gap, ec);
}

} // namespace inspect

#endif

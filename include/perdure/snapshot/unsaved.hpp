// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_UNSAVED_HPP
#define PERDURE_SNAPSHOT_UNSAVED_HPP

#include <perdure/config.hpp>

namespace perdure {

/** Marks members that `serialize` leaves out on purpose: transient ones, such as caches and statistics.
 *
 *      void serialize(auto& archive, unsigned version)
 *      {
 *          archive& orders;
 *          perdure::unsaved(archive, cache, hits);
 *          if (version >= 1)
 *              archive& note;
 *          else
 *              perdure::unsaved(archive, note); // It may be dropped while version 0 is written.
 *      }
 *
 *  Without the mark, perdure refuses a command, and keeps a state's log, if such a member has a value. The mark changes no bytes, and
 *  works with any archive. If the class has separate functions, call it in `save`.
 */
template <class Archive, class... Members>
void unsaved([[maybe_unused]] Archive& archive, [[maybe_unused]] Members const&... members)
{
    if constexpr (requires { note_unsaved(archive, archive); })
        (..., note_unsaved(archive, members));
}

} // namespace perdure

#endif

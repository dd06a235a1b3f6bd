// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_UNSAVED_HPP
#define PERDURE_SNAPSHOT_UNSAVED_HPP

#include <perdure/config.hpp>

#include <boost/config.hpp>

namespace perdure {

namespace detail {

/// Whether the program marks any member of this type. It is complete before main() begins.
template <class T>
struct BOOST_SYMBOL_VISIBLE unsaved_type {
    static inline constinit bool is_marked = false;
    static inline bool const note = (is_marked = true);
};

} // namespace detail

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
    (..., static_cast<void>(&detail::unsaved_type<Members>::note));
    if constexpr (requires { note_unsaved(archive, archive); })
        (..., note_unsaved(archive, members));
}

} // namespace perdure

#endif

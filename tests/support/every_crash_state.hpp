// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_EVERY_CRASH_STATE_HPP
#define PERDURE_TESTS_SUPPORT_EVERY_CRASH_STATE_HPP

#include <perdure/simulation/detail/crash_states.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <set>
#include <stdexcept>

namespace test {

/** Calls `visit(disk const&)` once for each different state that a power cut at `t` can leave.
 *
 *  Exponential in what is not synced (two to the number of sectors of each torn page): for short
 *  programs.
 *
 *  @return the number of states.
 *  @throws std::length_error if more than `tries` ways of crashing have to be tried.
 */
template <std::invocable<perdure::simulation::disk const&> Visit>
std::size_t for_each_crash_state(perdure::simulation::disk const& before,
                                 perdure::simulation::duration t, Visit visit,
                                 std::size_t tries = 1'000'000)
{
    perdure::simulation::detail::every_crash choices;
    std::set<std::uint64_t> seen;
    do {
        if (tries-- == 0)
            throw std::length_error(
                "for_each_crash_state: there are too many ways to crash; sync more "
                "often, or crash at fewer times, or raise the limit");
        auto after = before;
        after.watch(nullptr);
        after.crash(t, choices);
        if (seen.insert(after.digest()).second)
            visit(static_cast<perdure::simulation::disk const&>(after));
    } while (choices.advance());
    return seen.size();
}

} // namespace test

#endif

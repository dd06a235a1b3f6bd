// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_FAULT_MIXES_HPP
#define PERDURE_TESTS_SUPPORT_FAULT_MIXES_HPP

#include <perdure/simulation/options.hpp>
#include <perdure/simulation/random.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <type_traits>

namespace test {

/** A bad network, everything else healthy.
 *
 *  Jepsen's packet faults: 50 ms of delay, and 20 % each of loss, duplication and corruption
 *  [jepsen-io/jepsen, net.clj].
 */
inline perdure::simulation::options lossy()
{
    perdure::simulation::options o;
    o.network.delay_min = std::chrono::milliseconds(40);
    o.network.delay_tail = std::chrono::milliseconds(10);
    o.network.loss = o.network.duplication = o.network.corruption = 0.2;
    return o;
}

inline double draw_field(perdure::simulation::random_stream& r, double low, double high)
{
    constexpr std::int64_t steps = 1'000'000;
    auto const a = static_cast<std::int64_t>(low * steps),
               b = static_cast<std::int64_t>(high * steps);
    return static_cast<double>(a <= b ? r.between(a, b) : r.between(b, a)) / steps;
}
inline perdure::simulation::duration draw_field(perdure::simulation::random_stream& r,
                                                perdure::simulation::duration low,
                                                perdure::simulation::duration high)
{
    // Whole microseconds, so that a report stays readable.
    auto const a = low.count() / 1000, b = high.count() / 1000;
    return std::chrono::microseconds(a <= b ? r.between(a, b) : r.between(b, a));
}
inline std::uint64_t draw_field(perdure::simulation::random_stream& r, std::uint64_t low,
                                std::uint64_t high)
{
    return low <= high ? low + r.below(high - low + 1) : high + r.below(low - high + 1);
}

/** Options drawn for one seed, each field evenly between its values in `from` and `to`.
 *
 *  A fault that never comes and one that comes all the time hide different bugs, and so do
 *  combinations; drawing everything anew per seed visits them all ("swarm testing" [Groce et al.,
 *  ISSTA 2012]). One field in four keeps its value from `from`, so that faults are also missing
 *  altogether. An interval that is 0 in `from` is either 0 or at least its value in `to`.
 */
inline perdure::simulation::options swarm(std::uint64_t seed,
                                          perdure::simulation::options const& from,
                                          perdure::simulation::options const& to)
{
    perdure::simulation::random_stream r(seed, "swarm");
    perdure::simulation::options drawn = from;
    perdure::simulation::detail::for_each_field(
        [&](std::string const& name, auto& value, auto const& low, auto const& high) {
            auto const stays = r.below(4) == 0;
            auto const result = draw_field(r, low, high);
            if (stays || low == high)
                return;
            value = result;
            if constexpr (std::is_same_v<std::remove_cvref_t<decltype(value)>,
                                         perdure::simulation::duration>)
                if (name.ends_with("_interval") && low == perdure::simulation::duration())
                    value = high + result;
        },
        drawn, from, to);
    return drawn;
}

} // namespace test

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_SUPPORT_EXPECT_CHEN_HPP
#define PERDURE_BENCHMARKS_SUPPORT_EXPECT_CHEN_HPP

#include <perdure/detector/chen.hpp>
#include <perdure/detector/configure.hpp>

namespace bench {

/// The quality that the formulas of configure.hpp predict for the model `chen` on that network.
/// @throws std::invalid_argument, naming the parameter that is out of range.
inline perdure::expected_quality expect_chen(perdure::chen_options const& options,
                                             perdure::heartbeat_network const& network)
{
    perdure::detail::require_network(network);
    perdure::chen const checked(options);
    perdure::detail::mistake_formulas const formulas(network, options.interval, options.margin);
    return {network.delay_mean + options.margin + options.interval, formulas.recurrence(),
            formulas.length()};
}

} // namespace bench

#endif

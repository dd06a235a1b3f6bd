// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_AVAILABILITY_CHAINS_HPP
#define PERDURE_TESTS_AVAILABILITY_CHAINS_HPP

#include <perdure/availability/markov/steady.hpp>

#include <utility>
#include <vector>

namespace perdure::tests {

/// A chain from a square of rates per second; the diagonal is ignored. Unlike explore(), it keeps
/// the order of the states, and those that the first does not reach.
inline availability::markov_chain chain_of(std::vector<std::vector<double>> const& rates)
{
    availability::markov_chain::assembler assembler;
    for (auto const& from : rates) {
        std::vector<std::pair<availability::chain_state, double>> row;
        row.reserve(from.size());
        for (double const per_second : from) {
            row.emplace_back(static_cast<availability::chain_state>(row.size()), per_second);
        }
        assembler.add_row(row);
    }
    return assembler.finish({});
}

/// The probability of each state in the long run.
inline std::vector<double> stationary(availability::markov_chain const& chain,
                                      availability::steady_options const& options = {})
{
    std::vector<double> result;
    for (availability::chain_state s = 0; s < chain.size(); ++s) {
        auto const in = availability::indicator(chain.size(), [s](auto i) { return i == s; });
        result.push_back(availability::long_run(chain, in, options).value);
    }
    return result;
}

} // namespace perdure::tests

#endif

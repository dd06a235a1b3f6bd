// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_TICKS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_TICKS_HPP

#include <bit>

// A tick is a share of the present election timeout. Each begins with a round of heartbeats.

namespace perdure::detail {

inline constexpr unsigned ticks_per_election_timeout = 4;
/// The most election timeouts that a member adds to its wait, while elections keep failing.
inline constexpr int election_backoff_max = 15;

/// Whether to resend after this many ticks without progress. The answer is yes after one election
/// timeout, two, four, and then every eight.
inline bool is_resend_due(unsigned stalled_ticks)
{
    return stalled_ticks >= ticks_per_election_timeout &&
           (std::has_single_bit(stalled_ticks) ||
            stalled_ticks % (8 * ticks_per_election_timeout) == 0);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_BURST_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_BURST_HPP

#include <cstddef>

// A burst overflows the queue of a slow link. TCP then delivers nothing for one or two of its own
// timeouts, of 200 ms and 400 ms, and no earlier round trip gives a warning. The entries for
// one follower may also keep another from hearing anything. So a leader announces each burst to its
// followers, ahead of all those entries. They send a heartbeat at once, so on a fast link their
// patience ends after one round trip.

namespace perdure::detail {

inline constexpr std::size_t burst_bytes = std::size_t{128} << 10;
/// During a burst, members and clients bear this many times the usual silence of their link.
inline constexpr int burst_patience = 4;

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_PROTOCOL_LEVEL_HPP
#define PERDURE_DETAIL_PROTOCOL_LEVEL_HPP

#include <cstdint>

namespace perdure::detail {

/// The release whose records and messages a process announces that it understands. Those of a new
/// release begin once all peers have announced it, so a service upgrades one process at a time.
/// A newer peer may announce a higher number.
enum class protocol_level : std::uint8_t {
    v0_7, ///< It announces nothing.
    v0_8,
    own = v0_8,
};

} // namespace perdure::detail

#endif

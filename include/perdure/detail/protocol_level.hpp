// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_PROTOCOL_LEVEL_HPP
#define PERDURE_DETAIL_PROTOCOL_LEVEL_HPP

#include <cstdint>

namespace perdure::detail {

/// The release whose records and messages a process announces that it understands. A newer peer may
/// announce a higher number, and writes its new records once all peers have announced that.
enum class protocol_level : std::uint8_t {
    v0_7, ///< No level is stated. Stored settings may have it.
    v0_8,
    v0_9,
    oldest_peer = v0_8, ///< A process with a lower level is refused.
    own = v0_9,
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_CHANNEL_PROGRESS_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_CHANNEL_PROGRESS_HPP

#include <cstdint>

namespace perdure::detail {

/// The bytes of one channel since its connection began. Both are 0 without a connection.
struct channel_progress {
    /// Read this after a send. That message is written once `written` reaches the same value.
    std::uint64_t queued = 0;
    std::uint64_t written = 0; ///< The bytes that the socket has accepted.
};

} // namespace perdure::detail

#endif

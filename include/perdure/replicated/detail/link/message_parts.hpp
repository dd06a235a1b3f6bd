// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_MESSAGE_PARTS_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_MESSAGE_PARTS_HPP

#include <cstddef>
#include <span>

namespace perdure::detail {

/// A message whose bytes lie in several places, so that its sender need not join them.
using message_parts = std::span<std::span<std::byte const> const>;

inline std::size_t total_size(message_parts parts) noexcept
{
    std::size_t size = 0;
    for (auto const part : parts)
        size += part.size();
    return size;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_FETCH_AHEAD_HPP
#define PERDURE_DETECTOR_DETAIL_FETCH_AHEAD_HPP

#include <cstddef>

namespace perdure::detail {

/// Prefetches memory that is about to be read and written. Any address is allowed.
inline void fetch_ahead([[maybe_unused]] void const* begin, [[maybe_unused]] std::size_t size = 1)
{
#if defined(__GNUC__)
    auto const* const bytes = static_cast<char const*>(begin);
    for (std::size_t at = 0; at < size; at += 64)
        __builtin_prefetch(bytes + at, 1);
    __builtin_prefetch(bytes + (size - 1), 1);
#endif
}

} // namespace perdure::detail

#endif

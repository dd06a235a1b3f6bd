// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_FETCH_AHEAD_HPP
#define PERDURE_DETECTOR_DETAIL_FETCH_AHEAD_HPP

#include <perdure/detail/prefetch.hpp>

#include <cstddef>

namespace perdure::detail {

/// Prefetches memory that is about to be read and written. Any address is allowed.
inline void fetch_ahead(void const* begin, std::size_t size = 1)
{
    auto const* const bytes = static_cast<char const*>(begin);
    for (std::size_t at = 0; at < size; at += 64)
        detail::prefetch_for_write(bytes + at);
    detail::prefetch_for_write(bytes + (size - 1));
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_PREFETCH_HPP
#define PERDURE_DETAIL_PREFETCH_HPP

#include <perdure/config.hpp>

// Hints that a cache line is needed soon. Any address is allowed.
// A plain `prefetch` would clash with that of Boost.Unordered, by argument-dependent lookup.
namespace perdure::detail {

#if defined(__GNUC__) || defined(__clang__)

// GCC sees no effect in a prefetch, and may drop a call that it has not inlined.
[[gnu::always_inline]] inline void prefetch_for_read(void const* address) noexcept
{
    __builtin_prefetch(address);
}
[[gnu::always_inline]] inline void prefetch_for_write(void const* address) noexcept
{
    __builtin_prefetch(address, 1);
}

#else

inline void prefetch_for_read(void const* /*address*/) noexcept {}
inline void prefetch_for_write(void const* /*address*/) noexcept {}

#endif

} // namespace perdure::detail

#endif

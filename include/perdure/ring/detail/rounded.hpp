// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_DETAIL_ROUNDED_HPP
#define PERDURE_RING_DETAIL_ROUNDED_HPP

namespace perdure::detail {

/** Returns `x`, but hides its origin from the optimiser.
 *
 *  Use it where floating point decides the owners of keys. The operations before and after it are
 *  then rounded separately, as IEEE 754 specifies. Otherwise -ffast-math may regroup them or
 *  multiply by a reciprocal, and another build would compute different owners.
 */
template <class Number>
Number rounded(Number x) noexcept
{
#if defined(__GNUC__) && defined(__SSE2__)
    __asm__ volatile("" : "+x"(x));
    return x;
#elif defined(__GNUC__) && defined(__aarch64__)
    __asm__ volatile("" : "+w"(x));
    return x;
#else
    Number volatile stored = x;
    return stored;
#endif
}

} // namespace perdure::detail

#endif

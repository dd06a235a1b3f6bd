// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_WARNING_CALL_HPP
#define PERDURE_WORLD_DETAIL_WARNING_CALL_HPP

/* Warnings about a program's calls, which appear even if perdure's are system headers.
 *
 * PERDURE_WARNS(text) marks a function whose calls print that text. GCC prints it only if the call is
 * inlined into the program's own code, so each function on the way needs PERDURE_WARNING_CALL.
 * A pragma around the call keeps -Werror from making it an error.
 */
#if defined(__clang__)
#define PERDURE_HAS_WARNING_CALLS 1
#define PERDURE_WARNS(text) [[gnu::noinline, gnu::warning(text)]]
#define PERDURE_WARNING_CALL [[gnu::always_inline]]
#elif defined(__GNUC__)
#define PERDURE_HAS_WARNING_CALLS 1
#define PERDURE_WARNS(text) [[gnu::noipa, gnu::warning(text)]]
#define PERDURE_WARNING_CALL [[gnu::always_inline]]
#else
#define PERDURE_HAS_WARNING_CALLS 0
#define PERDURE_WARNING_CALL
#endif

#endif

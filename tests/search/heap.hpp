// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_HEAP_HPP
#define PERDURE_TESTS_SEARCH_HEAP_HPP

#include <cstddef>
#include <cstdlib>

#ifdef __GLIBC__
#include <malloc.h>
#endif

namespace search {

/// The bytes that all simulated machines and their disks have allocated. 0 if that is unknown:
/// without glibc 2.33, or if a sanitizer replaces its allocator.
inline std::size_t heap_bytes()
{
#if defined(__GLIBC__) && __GLIBC_MINOR__ >= 33
    auto const heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
#else
    return 0;
#endif
}

} // namespace search

#endif

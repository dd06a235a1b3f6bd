// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_DEPTH_HPP
#define PERDURE_TESTS_SUPPORT_DEPTH_HPP

#include "support/sanitized.hpp"

#include <algorithm>
#include <cstdint>
#include <cstdlib>

/// Whether searches run at their full length. tests/full.sh asks for that with PERDURE_THOROUGH.
inline bool thorough()
{
    return std::getenv("PERDURE_THOROUGH") != nullptr;
}

/// Chooses a search's size. A sanitizer needs only a sample, because it checks the code and not the cases.
template <class T>
T by_depth(T full, T brief, T under_sanitizer)
{
    return thorough() ? full : sanitized ? under_sanitizer : brief;
}

/// The number of rounds of a search that has `full` rounds at its full length.
inline std::uint64_t rounds(std::uint64_t full)
{
    return by_depth(full, std::min(full, std::max<std::uint64_t>(full / 10, 4)),
                    std::max<std::uint64_t>(full / 100, 1));
}

#endif

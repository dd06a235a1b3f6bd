// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BYTES_HASH128_HPP
#define PERDURE_BYTES_HASH128_HPP

#include <perdure/config.hpp>

#include <compare>
#include <cstdint>

namespace perdure {

/// A 128-bit value, compared as a number: `high` first.
struct hash128 {
    std::uint64_t high{}; ///< The upper 64 bits.
    std::uint64_t low{};  ///< The lower 64 bits.
    friend constexpr auto operator<=>(hash128 const&, hash128 const&) = default;
};

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_SEEDS_HPP
#define PERDURE_TESTS_SUPPORT_SEEDS_HPP

#include "support/depth.hpp"

#include <cstdint>
#include <cstdlib>
#include <initializer_list>
#include <numeric>
#include <vector>

/// The seeds of a search: rounds(full) of them, from 1 on. PERDURE_SEED replays one seed, and PERDURE_SEEDS sets their number.
/// Without these variables, the later seeds that have `once_failed` follow.
inline std::vector<std::uint64_t>
searched_seeds(std::uint64_t full, std::initializer_list<std::uint64_t> once_failed = {})
{
    auto const number = [](char const* variable, std::uint64_t otherwise) -> std::uint64_t {
        auto const* const text = std::getenv(variable);
        return text ? std::strtoull(text, nullptr, 10) : otherwise;
    };
    std::vector<std::uint64_t> all(
        number("PERDURE_SEEDS", std::getenv("PERDURE_SEED") ? 1 : rounds(full)));
    std::iota(all.begin(), all.end(), number("PERDURE_SEED", 1));
    if (!std::getenv("PERDURE_SEED") && !std::getenv("PERDURE_SEEDS"))
        all.insert(all.end(), once_failed);
    return all;
}

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_FAILURE_HISTORY_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_FAILURE_HISTORY_HPP

#include <cstdint>

namespace perdure::detail {

// How often a state's process failed, over all its lives.
struct failure_history {
    std::uint64_t up_ns = 0;
    std::uint64_t failures = 0;
};

} // namespace perdure::detail

#endif

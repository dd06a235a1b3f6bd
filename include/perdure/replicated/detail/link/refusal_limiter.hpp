// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_REFUSAL_LIMITER_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_REFUSAL_LIMITER_HPP

#include <perdure/time.hpp>

#include <chrono>
#include <cstddef>
#include <set>
#include <string>
#include <utility>

namespace perdure::detail {

/// Limits the events about refused connections, because a refused process keeps reconnecting.
class refusal_limiter {
public:
    /// Whether to report a refusal. Each key is reported at most once a minute.
    bool allows(std::string key, time_point now)
    {
        if (now >= reset_at_) {
            reported_.clear();
            reset_at_ = now + std::chrono::minutes(1);
        }
        return reported_.size() < keys_max && reported_.insert(std::move(key)).second;
    }

private:
    static constexpr std::size_t keys_max = 64;

    std::set<std::string> reported_;
    time_point reset_at_{};
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_CONNECTION_POOL_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_CONNECTION_POOL_HPP

#include <perdure/world/detail/http_blocking.hpp>

#include <chrono>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The idle connections to one server. Its clients borrow one for each request, so they need only as
/// many as they have requests in flight. Thread-safe.
class connection_pool {
public:
    struct entry {
        blocking_http connection;
        std::chrono::steady_clock::time_point last_answer;
    };

    /// The one that was used last, because it is the most likely to be open.
    std::optional<entry> take()
    {
        std::lock_guard const lock(mutex_);
        if (idle_.empty())
            return std::nullopt;
        auto last = std::move(idle_.back());
        idle_.pop_back();
        return last;
    }
    void put(entry e)
    {
        std::lock_guard const lock(mutex_);
        idle_.push_back(std::move(e));
    }

private:
    std::mutex mutex_;
    std::vector<entry> idle_;
};

} // namespace perdure::detail

#endif

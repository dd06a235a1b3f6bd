// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_SHARED_BY_KEY_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_SHARED_BY_KEY_HPP

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

namespace perdure::detail {

/// Returns the living object that was made for this key, or else a new one of these arguments.
/// Clients with equal options share their costly parts that way. Any thread may call it.
template <class T, class... Args>
std::shared_ptr<T> shared_by_key(std::string key, Args const&... args)
{
    struct registry {
        std::mutex mutex;
        std::map<std::string, std::weak_ptr<T>> objects;
    };
    static auto* const all = new registry; // Global objects use it during exit.
    std::lock_guard const lock(all->mutex);
    if (auto const at = all->objects.find(key); at != all->objects.end())
        if (auto living = at->second.lock())
            return living;
    std::erase_if(all->objects, [](auto const& o) { return o.second.expired(); });
    auto made = std::make_shared<T>(args...);
    all->objects[std::move(key)] = made;
    return made;
}

} // namespace perdure::detail

#endif

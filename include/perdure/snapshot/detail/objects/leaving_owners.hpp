// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_LEAVING_OWNERS_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_LEAVING_OWNERS_HPP

#include <boost/config.hpp>

#include <cstdint>
#include <mutex>
#include <vector>

namespace perdure::detail {

/// The owners of catalogues that this process has destroyed, and whose locks another thread still
/// releases. An opening replaces them, so a program can open a storage again at once. Thread-safe.
class leaving_owners {
public:
    BOOST_SYMBOL_VISIBLE static leaving_owners& of_process()
    {
        static auto* const owners = new leaving_owners; // Global objects use it during exit.
        return *owners;
    }

    void add(std::uint64_t owner)
    {
        std::lock_guard const lock(mutex_);
        owners_.push_back(owner);
    }
    void remove(std::uint64_t owner)
    {
        std::lock_guard const lock(mutex_);
        std::erase(owners_, owner);
    }
    std::vector<std::uint64_t> all()
    {
        std::lock_guard const lock(mutex_);
        return owners_;
    }

private:
    std::mutex mutex_;
    std::vector<std::uint64_t> owners_;
};

} // namespace perdure::detail

#endif

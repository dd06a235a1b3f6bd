// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ADDRESS_MAP_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ADDRESS_MAP_HPP

#include <perdure/detail/prefetch.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A hash table whose keys are an address and the class of the object there.
 *
 * Objects are often saved in the order of their addresses. So neighbours in a page get neighbouring
 * buckets, and most lookups hit the cache. An insertion invalidates references to the values.
 */
template <class Value>
class address_map {
public:
    /// Null if the key is missing.
    Value* find(std::uintptr_t address, void const* type) noexcept
    {
        for (auto i = buckets_.empty() ? 0 : bucket_of(address); i != 0; i = nodes_[i - 1].next)
            if (node& n = nodes_[i - 1]; n.address == address && n.type == type)
                return &n.value;
        return nullptr;
    }

    /// Inserts `Value{}` if the key is missing.
    Value& at(std::uintptr_t address, void const* type)
    {
        if (auto* const known = find(address, type))
            return *known;
        if (2 * nodes_.size() == buckets_.size()) {
            buckets_ = std::vector<std::size_t>(nodes_.empty() ? 8 : 4 * buckets_.size());
            for (std::size_t i = 0; i != nodes_.size(); ++i)
                link(i);
        }
        nodes_.push_back({address, type, 0, Value{}});
        link(nodes_.size() - 1);
        return nodes_.back().value;
    }

    /// Prepares a lookup that comes after about 16 others: first its bucket, later its node.
    void announce(std::uintptr_t address) noexcept
    {
        auto const earlier =
            std::exchange(announced_[announcements_++ % announced_.size()], address);
        if (buckets_.empty())
            return;
        prefetch_for_read(&bucket_of(address));
        if (auto const first = bucket_of(earlier); first != 0) {
            prefetch_for_read(&nodes_[first - 1]);
            prefetch_for_read(&nodes_[first - 1] + 1); // It may span two cache lines.
        }
    }

private:
    struct node {
        std::uintptr_t address;
        void const* type;
        std::size_t next; ///< In its bucket, from 1. The last one has 0.
        Value value;
    };

    std::size_t& bucket_of(std::uintptr_t address) noexcept
    {
        auto const page = std::uint64_t{address >> 12} * 0x9e3779b97f4a7c15 >> 32;
        return buckets_[(static_cast<std::size_t>(page) + (address >> 3)) & (buckets_.size() - 1)];
    }
    void link(std::size_t i) noexcept
    {
        auto& first = bucket_of(nodes_[i].address);
        nodes_[i].next = first;
        first = i + 1;
    }

    std::vector<node> nodes_;
    std::vector<std::size_t> buckets_; ///< Their number is a power of two.
    std::array<std::uintptr_t, 8> announced_{};
    std::size_t announcements_ = 0;
};

} // namespace perdure::detail

#endif

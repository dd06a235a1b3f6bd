// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OBJECT_PLACES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OBJECT_PLACES_HPP

#include <perdure/snapshot/detail/archive/address_map.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

namespace perdure::detail {

/// A set of objects, by address and class. A long array takes one entry, and another object one bit.
class object_places {
public:
    /// Adds an array of `count` objects, each of `size` bytes.
    void add(std::uintptr_t first, std::size_t count, std::size_t size, void const* type)
    {
        if (count >= long_array) {
            arrays_[{number_of(type), first + count * size}] = {first, size};
            return;
        }
        for (; count != 0; --count, first += size)
            blocks_.at(block_of(first), type)[word_of(first)] |= bit_of(first);
    }

    bool contains(std::uintptr_t address, void const* type) noexcept
    {
        if (auto const* const bits = blocks_.find(block_of(address), type))
            if (((*bits)[word_of(address)] & bit_of(address)) != 0)
                return true;
        auto const next = arrays_.upper_bound({number_of(type), address});
        if (next == arrays_.end() || next->first.first != number_of(type))
            return false;
        auto const [first, size] = next->second;
        return first <= address && (address - first) % size == 0;
    }

private:
    static constexpr std::size_t long_array = 64;

    // A block has a bit for every eighth byte of 32 KiB. The seven bytes between have other blocks.
    static std::uintptr_t block_of(std::uintptr_t at) noexcept
    {
        return at & ~std::uintptr_t{0x7ff8};
    }
    static std::size_t word_of(std::uintptr_t at) noexcept { return at >> 9 & 63; }
    static std::uint64_t bit_of(std::uintptr_t at) noexcept
    {
        return std::uint64_t{1} << (at >> 3 & 63);
    }
    static std::uintptr_t number_of(void const* type) noexcept
    {
        return reinterpret_cast<std::uintptr_t>(type);
    }

    address_map<std::array<std::uint64_t, 64>> blocks_;
    /// From an array's class and end to its start and the size of its elements.
    std::map<std::pair<std::uintptr_t, std::uintptr_t>, std::pair<std::uintptr_t, std::size_t>>
        arrays_;
};

} // namespace perdure::detail

#endif

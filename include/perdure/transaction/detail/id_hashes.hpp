// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_ID_HASHES_HPP
#define PERDURE_TRANSACTION_DETAIL_ID_HASHES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/hash.hpp>

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Remembers old ids by their hashes, in constant time for each.
 *
 * It has two generations. When the young one is full, it replaces the old one. So it holds at least
 * the last `limit` ids, and at most twice as many.
 */
class id_hashes {
public:
    static constexpr std::size_t generations = 2;

    bool empty() const noexcept { return all_[0].size + all_[1].size == 0; }
    bool contains(std::string_view id) const
    {
        return !empty() && (all_[0].contains(hash(id)) || all_[1].contains(hash(id)));
    }
    void add(std::string_view id, std::uint64_t limit)
    {
        if (all_[0].size >= limit)
            all_[1] = std::exchange(all_[0], {});
        if (limit != 0)
            all_[0].add(hash(id));
    }

    /// Appends the hashes of a generation, in little-endian order. Generation 0 is the young one.
    void save(std::size_t generation, std::string& out) const
    {
        out.reserve(out.size() + 8 * all_[generation].size);
        for (auto const h : all_[generation].slots)
            for (int shift = 0; h != 0 && shift != 64; shift += 8)
                out.push_back(static_cast<char>(h >> shift));
    }
    void load(std::size_t generation, std::string_view bytes)
    {
        all_[generation].reserve(bytes.size() / 8);
        for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
            std::uint64_t h = 0;
            for (std::size_t i = 0; i != 8; ++i)
                h |= std::uint64_t(static_cast<unsigned char>(bytes[i])) << 8 * i;
            all_[generation].add(h | 1);
        }
    }

private:
    /// A hash table with linear probing. 0 marks a free slot, and a quarter of them stays free.
    struct table {
        std::vector<std::uint64_t> slots;
        std::size_t size = 0;

        std::size_t place(std::uint64_t h) const
        {
            auto at = static_cast<std::size_t>(h >> 1) & (slots.size() - 1);
            while (slots[at] != 0 && slots[at] != h)
                at = (at + 1) & (slots.size() - 1);
            return at;
        }
        bool contains(std::uint64_t h) const { return size != 0 && slots[place(h)] == h; }
        void reserve(std::size_t count)
        {
            auto const needed = count + count / 3 + 1;
            if (needed <= slots.size())
                return;
            for (auto const h :
                 std::exchange(slots, std::vector<std::uint64_t>(std::bit_ceil(needed))))
                if (h != 0)
                    slots[place(h)] = h;
        }
        void add(std::uint64_t h)
        {
            reserve(size + 1);
            if (std::exchange(slots[place(h)], h) == 0)
                ++size;
        }
    };

    static std::uint64_t hash(std::string_view id) { return xxh3_64(id.data(), id.size()) | 1; }

    std::array<table, generations> all_{};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_ZEROS_AHEAD_HPP
#define PERDURE_WAL_DETAIL_WRITE_ZEROS_AHEAD_HPP

#include <perdure/detail/direct_io.hpp>
#include <perdure/wal/detail/format/layout.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace perdure::detail {

/* Decides how many zeros follow a group of one segment, in the same write.
 *
 * A file system must record the first write to an allocated block, which makes that sync much dearer.
 * So small groups write zeros ahead, and the next ones only overwrite. Large groups gain less than
 * the zeros cost. The zeros are at most as many as the segment has bytes, and never lengthen its file.
 */
class zeros_ahead {
    static constexpr std::size_t block = direct_io::block, blocks_max = 60;
    using bytes = std::span<std::byte const>;

public:
    /// The parts of one write.
    struct parts {
        std::array<bytes, 2 + blocks_max> all;
        std::size_t count = 1;

        std::span<bytes const> used() const noexcept { return std::span(all).first(count); }
    };

    /// Adds no zeros.
    zeros_ahead() = default;
    /// For a segment with so many allocated bytes.
    explicit zeros_ahead(std::uint64_t allocated) : length_(allocated / block * block) {}

    /// Whether a write that ends at `end`, with a group of that size, is to get zeros.
    bool is_due(std::uint64_t end, std::size_t group_size) const noexcept
    {
        return end > zeroed_ && end < length_ && group_size <= small_group;
    }

    /// `written`, which ends at `end`, and the zeros that are due. These end with a whole block.
    parts after(bytes written, std::uint64_t end, std::size_t group_size) noexcept
    {
        parts out;
        out.all[0] = written;
        if (!is_due(end, group_size))
            return out;
        auto const blocks_end = (end + block - 1) / block * block;
        if (blocks_end != end)
            out.all[out.count++] =
                direct_io::zeros().first(static_cast<std::size_t>(blocks_end - end));
        auto const room = (std::min)(blocks_end - wal_format::page_bytes, length_ - blocks_end);
        auto const blocks =
            static_cast<std::size_t>(std::min<std::uint64_t>(room / block, blocks_max));
        std::fill_n(out.all.data() + out.count, blocks, direct_io::zeros());
        out.count += blocks;
        zeroed_ = blocks_end + blocks * block;
        return out;
    }

private:
    static constexpr std::size_t small_group = std::size_t{48} * 1024;

    std::uint64_t length_ = 0;
    std::uint64_t zeroed_ = 0;
};

} // namespace perdure::detail

#endif

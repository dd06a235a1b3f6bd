// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_DIRECT_WRITER_HPP
#define PERDURE_WAL_DETAIL_WRITE_DIRECT_WRITER_HPP

#include <perdure/detail/direct_io.hpp>
#include <perdure/wal/detail/format/group_builder.hpp>
#include <perdure/wal/detail/write/zeros_ahead.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

/** Appends groups to one segment with direct I/O, which writes only whole blocks.
 *
 *      | head_, group... | ...group... | ...group, zeros | zeros ahead |
 *      |<----------- in the group's own buffer --------->|
 *
 *  The first block of a write repeats the end of the group before. Those bytes come from memory,
 *  never from the file, so the owner must report every other write to the segment. Where they are
 *  unknown, as after an opening, groups go through the cache until one reaches a new block.
 *
 * Invariants:
 *   1. head_ has the bytes of the file from the start of end_'s block up to end_;
 *   2. no write reaches beyond length_, so the file's length never changes here.
 */
class direct_writer {
    static constexpr std::size_t block = direct_io::block;
    using bytes = std::span<std::byte const>;

public:
    /// Writes nothing.
    direct_writer() = default;
    /// For a segment with so many allocated bytes.
    explicit direct_writer(std::uint64_t allocated) : length_(allocated / block * block) {}

    /** Writes the last group of the segment, which the caller syncs next. Returns false, without an
     *  error, if the caller must write it through the cache; the file may have the group even
     *  then. After an error, call stop().
     */
    template <class File>
    bool write(File& file, std::uint64_t at, group_builder& group, zeros_ahead& zeros,
               error_code& ec)
    {
        ec = {};
        auto const end = at + group.size();
        // A direct write would first wait for the unsynced pages that it overlaps.
        if (end > length_ || has_unsynced_ || (at % block != 0 && at != end_))
            return false;
        auto const head = bytes(head_).first(static_cast<std::size_t>(at % block));
        auto const blocks_end = (end + block - 1) / block * block;
        auto const parts = zeros.after(group.as_blocks(head), blocks_end, group.size());

        // A disk without space for the zeros may still have it for the group. The error cannot be
        // that of an earlier write, because those are synced.
        if (!direct_io::write(file, at - head.size(), parts.used(), ec) || ec == errc::no_space) {
            if (ec)
                zeros = {};
            ec = {};
            stop();
            return false;
        }
        remember(at, group.bytes());
        return true;
    }

    /// These bytes were appended through the cache.
    void appended(std::uint64_t at, bytes written)
    {
        has_unsynced_ = true;
        if (length_ != 0)
            remember(at, written);
    }

    /// The first group of the segment will begin at `at`, and its link comes later.
    void leave_room_for_link(std::uint64_t at)
    {
        BOOST_ASSERT(at / block == wal_format::page_bytes / block);
        head_.assign(static_cast<std::size_t>(at % block), std::byte{});
        end_ = at;
    }
    /// The link was written through the cache.
    void linked(bytes link)
    {
        has_unsynced_ = true;
        if (length_ == 0 || end_ / block != wal_format::page_bytes / block)
            return;
        BOOST_ASSERT(link.size() <= head_.size());
        std::copy(link.begin(), link.end(), head_.begin());
    }

    /// Whether bytes were written through the cache since the last sync.
    bool has_unsynced() const noexcept { return has_unsynced_; }
    void synced() noexcept { has_unsynced_ = false; }

    /// The rest of the segment goes through the cache.
    void stop() noexcept { length_ = 0; }

private:
    static_assert(wal_format::page_bytes % block == 0);

    void remember(std::uint64_t at, bytes written)
    {
        auto const end = at + written.size();
        if (auto const in_last = static_cast<std::size_t>(end % block); in_last <= written.size()) {
            head_.clear();
            written = written.last(in_last);
        } else if (at != end_) {
            head_.clear();
            end_ = 0;
            return;
        }
        head_.insert(head_.end(), written.begin(), written.end());
        end_ = end;
    }

    std::vector<std::byte> head_;
    std::uint64_t end_ = 0;
    std::uint64_t length_ = 0;
    bool has_unsynced_ = false;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_SCANNED_GROUPS_HPP
#define PERDURE_WAL_DETAIL_READ_SCANNED_GROUPS_HPP

#include <perdure/wal/detail/format/segment_scanner.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The buffer of a head_scan. It keeps the groups that the scan has verified, so that a reader need
 * not read and verify them again.
 *
 * Invariant: the groups follow each other, and view the buffer. Unverified bytes follow them.
 */
class scanned_groups {
public:
    /// The groups that end at this offset or before it. Any other call may invalidate them.
    std::span<group_view const> until(std::uint64_t offset) const noexcept
    {
        auto const ends = [offset](group_view const& g) { return g.end() <= offset; };
        return {groups_.begin(), std::ranges::partition_point(groups_, ends)};
    }
    std::span<std::byte const> unverified() const noexcept
    {
        return {data_.get() + verified_, size_ - verified_};
    }

    /// Keeps only the groups between these offsets, because later bytes may have changed since.
    void keep(std::uint64_t begin, std::uint64_t end)
    {
        std::erase_if(groups_,
                      [&](group_view const& g) { return g.offset < begin || g.end() > end; });
        size_ = verified_ = groups_.empty() ? 0 : index_of(groups_.back()) + groups_.back().size();
        compact(0);
    }
    /// The unverified bytes begin with this group.
    void add(group_view const& group)
    {
        BOOST_ASSERT(index_of(group) == verified_);
        groups_.push_back(group);
        verified_ += group.size();
    }

    /// Room for more unverified bytes; call grow() with the number that were read into it. To make
    /// room it drops the groups before `wanted`, and all groups if the others exceed `kept_max` bytes.
    std::span<std::byte> room(std::size_t bytes, position wanted, std::size_t kept_max)
    {
        if (capacity_ - size_ < bytes) {
            std::erase_if(groups_, [wanted](group_view const& g) { return g.last < wanted; });
            if (verified_ - first_kept() > kept_max)
                groups_.clear();
            compact(bytes);
        }
        return {data_.get() + size_, bytes};
    }
    void grow(std::size_t bytes) noexcept { size_ += bytes; }

private:
    std::size_t index_of(group_view const& g) const noexcept
    {
        return static_cast<std::size_t>(g.frames.data() - data_.get());
    }
    std::size_t first_kept() const noexcept
    {
        return groups_.empty() ? verified_ : index_of(groups_.front());
    }

    // Moves the kept bytes to the front of a buffer that has room for `more`.
    void compact(std::size_t more)
    {
        auto const first = first_kept(), kept = size_ - first;
        auto const* const from = data_.get() + first;
        std::unique_ptr<std::byte[]> old;
        if (capacity_ - kept < more) {
            auto const bytes = 2 * kept + more;
            old = std::exchange(data_, std::make_unique_for_overwrite<std::byte[]>(bytes));
            capacity_ = bytes;
        }
        if (kept != 0 && from != data_.get())
            std::memmove(data_.get(), from, kept);
        for (auto& g : groups_)
            for (auto* const view : {&g.frames, &g.packed})
                *view = {data_.get() + (view->data() - from), view->size()};
        verified_ -= first;
        size_ = kept;
    }

    std::vector<group_view> groups_;
    std::unique_ptr<std::byte[]> data_;
    std::size_t capacity_ = 0;
    std::size_t size_ = 0;
    std::size_t verified_ = 0; // The index of the first unverified byte.
};

} // namespace perdure::detail

#endif

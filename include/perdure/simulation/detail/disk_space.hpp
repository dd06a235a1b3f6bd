// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_DISK_SPACE_HPP
#define PERDURE_SIMULATION_DETAIL_DISK_SPACE_HPP

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>

namespace perdure::simulation::detail {

/** The disk space of a file: its bytes that were written or allocated. Holes take nothing, so that
 *  growing a file by truncate() succeeds on a full disk, and the write after it does not.
 */
class disk_space {
public:
    std::uint64_t taken() const noexcept { return taken_; }

    /// How many of the `n` bytes at `offset` it can hold, from the first on, if there is room for
    /// `room` bytes more.
    std::uint64_t fitting(std::uint64_t offset, std::uint64_t n, std::uint64_t room) const
    {
        auto const end = offset + n;
        auto at = offset;
        auto i = first_behind(offset);
        while (at < end) {
            auto const hole_end = i == ranges_.end() ? end : std::clamp(i->first, at, end);
            if (hole_end - at > room)
                return at + room - offset;
            room -= hole_end - at;
            at = i == ranges_.end() ? end : std::clamp((i++)->second, hole_end, end);
        }
        return n;
    }
    void take(std::uint64_t offset, std::uint64_t n)
    {
        if (n == 0)
            return;
        auto begin = offset, end = offset + n;
        for (auto i = first_behind(begin); i != ranges_.end() && i->first <= end;) {
            begin = (std::min)(begin, i->first);
            end = (std::max)(end, i->second);
            taken_ -= i->second - i->first;
            i = ranges_.erase(i);
        }
        ranges_[begin] = end;
        taken_ += end - begin;
    }
    /// Frees the space after `size`.
    void cut(std::uint64_t size)
    {
        for (auto i = ranges_.lower_bound(size); i != ranges_.end(); i = ranges_.erase(i))
            taken_ -= i->second - i->first;
        if (ranges_.empty() || std::prev(ranges_.end())->second <= size)
            return;
        auto& end = std::prev(ranges_.end())->second;
        taken_ -= end - size;
        end = size;
    }

private:
    // The first range that ends at or after `offset`.
    std::map<std::uint64_t, std::uint64_t>::const_iterator first_behind(std::uint64_t offset) const
    {
        auto const i = ranges_.upper_bound(offset);
        return i != ranges_.begin() && std::prev(i)->second >= offset ? std::prev(i) : i;
    }

    std::map<std::uint64_t, std::uint64_t> ranges_; // begin and end; no two touch
    std::uint64_t taken_ = 0;
};

} // namespace perdure::simulation::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_TRIAL_CLEARANCE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_TRIAL_CLEARANCE_HPP

#include <cstdint>

namespace perdure::detail {

/* The values that a trial_watch would accept, as far as its last answers show. Asking the watch
 * takes several times as long as loading a number, so an archive asks this cache first.
 *
 * It has two ranges of addresses, because a load alternates between the heap and the stack.
 */
class trial_clearance {
public:
    /// @param offset  of the value in its archive; it must not be less than at the last add()
    bool covers(void const volatile* place, std::uint64_t offset) const noexcept
    {
        auto const address = reinterpret_cast<std::uintptr_t>(place);
        return offset < end_offset_ &&
               (address - newer_.begin < newer_.size || address - older_.begin < older_.size);
    }

    /// No static variable lies in these addresses, and the save has noted no place before `end_offset`.
    void add(std::uintptr_t begin, std::uintptr_t end, std::uint64_t end_offset) noexcept
    {
        if (begin != newer_.begin)
            older_ = newer_;
        newer_ = {begin, end - begin};
        end_offset_ = end_offset;
    }

private:
    struct range {
        std::uintptr_t begin = 0, size = 0;
    };
    range newer_, older_;
    std::uint64_t end_offset_ = 0;
};

} // namespace perdure::detail

#endif

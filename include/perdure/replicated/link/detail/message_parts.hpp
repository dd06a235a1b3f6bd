// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_MESSAGE_PARTS_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_MESSAGE_PARTS_HPP

#include <algorithm>
#include <cstddef>
#include <span>

namespace perdure::detail {

/// A message whose bytes lie in several places, so that its sender need not join them.
using message_parts = std::span<std::span<std::byte const> const>;

inline std::size_t total_size(message_parts parts) noexcept
{
    std::size_t size = 0;
    for (auto const part : parts)
        size += part.size();
    return size;
}

/// Copies a message piece by piece.
class parts_reader {
public:
    explicit parts_reader(message_parts parts) noexcept : rest_(parts) {}

    /// Precondition: so many bytes are left.
    void read(std::byte* to, std::size_t size) noexcept
    {
        while (size != 0) {
            if (part_.empty()) {
                part_ = rest_.front();
                rest_ = rest_.subspan(1);
            }
            auto const n = (std::min)(size, part_.size());
            to = std::copy_n(part_.data(), n, to);
            part_ = part_.subspan(n);
            size -= n;
        }
    }

private:
    std::span<std::byte const> part_; ///< The unread bytes of the part before `rest_`.
    message_parts rest_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_SENT_BYTES_HPP
#define PERDURE_BACKUP_DETAIL_SENT_BYTES_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

/// The header and the latest bytes of a file that is sent from its beginning. It reads like the
/// file, so a check sees the bytes that were sent, and not those of a second read.
class sent_bytes {
public:
    void append(std::span<std::byte const> piece)
    {
        auto const front =
            piece.first((std::min)(piece.size(), snapshot_format::header_size_max - front_.size()));
        front_.insert(front_.end(), front.begin(), front.end());
        latest_.insert(latest_.end(), piece.begin(), piece.end());
    }

    /// Keeps the header.
    void drop_before(std::uint64_t offset)
    {
        auto const until = std::clamp<std::uint64_t>(offset, start_, start_ + latest_.size());
        latest_.erase(latest_.begin(),
                      latest_.begin() + static_cast<std::ptrdiff_t>(until - start_));
        start_ = until;
    }

    /// Returns fewer bytes where some are dropped or not yet sent.
    std::size_t read_at(std::uint64_t offset, std::span<std::byte> out, error_code& ec) const
    {
        ec = {};
        auto const& kept = offset < start_ ? front_ : latest_;
        auto const skipped = static_cast<std::size_t>(
            (std::min<std::uint64_t>)(offset < start_ ? offset : offset - start_, kept.size()));
        auto const size = (std::min)(out.size(), kept.size() - skipped);
        std::copy_n(kept.data() + skipped, size, out.data());
        return size;
    }

private:
    std::vector<std::byte> front_, latest_;
    std::uint64_t start_ = 0; ///< The offset of the latest bytes.
};

} // namespace perdure::detail

#endif

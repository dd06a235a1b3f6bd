// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_LOG_CURSOR_HPP
#define PERDURE_WAL_DETAIL_READ_LOG_CURSOR_HPP

#include <perdure/wal/detail/read/earlier_damage.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Reads ranges of a log. A range that follows the previous one needs no seek.
class log_cursor {
public:
    explicit log_cursor(std::vector<chain_segment> chain, log_packing packing = {})
        : chain_(std::move(chain)), packing_(std::move(packing))
    {
    }

    std::vector<chain_segment> const& chain() const noexcept { return chain_; }

    /// Calls `f(position, bytes)` for the records of `wanted`, until it returns false. Returns the
    /// last result of `f`.
    template <class Source, class F>
    bool read(Source& source, position_range wanted, F&& f, error_code& ec)
    {
        ec = {};
        if (!reader_ || wanted.first < window_ ||
            segment_of(wanted.first) != segment_of(reader_->next_position())) {
            reader_.emplace(chain_, wanted.first, packing_);
            window_ = wanted.first;
        }
        for (bool more = true;;) {
            reader_->visit([&](position p, std::span<std::byte const> bytes) {
                if (more && wanted.contains(p))
                    more = f(p, bytes);
            });
            if (!more || reader_->next_position() > wanted.last)
                return more;
            window_ = reader_->next_position();
            if (!earlier_damage::advance(*reader_, source, ec)) {
                reader_.reset();
                return true;
            }
        }
    }

private:
    std::size_t segment_of(position p) const
    {
        return static_cast<std::size_t>(
            std::ranges::partition_point(chain_,
                                         [&](auto const& s) { return s.positions.last < p; }) -
            chain_.begin());
    }

    std::vector<chain_segment> chain_;
    log_packing packing_;
    std::optional<log_reader> reader_;
    position window_ = 0; ///< The first position that the reader currently holds.
};

} // namespace perdure::detail

#endif

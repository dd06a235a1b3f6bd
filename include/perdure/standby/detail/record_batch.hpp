// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_RECORD_BATCH_HPP
#define PERDURE_STANDBY_DETAIL_RECORD_BATCH_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Builds a message of the kind `records` in place, so that each record is copied once.
class record_batch {
public:
    /// @param room  the expected size(), to save reallocations
    explicit record_batch(position first, std::size_t room = 0) : first_(first), next_(first)
    {
        bytes_.reserve(header_bytes() + room);
        bytes_.resize(header_bytes());
    }

    /// The bytes that a record adds to size().
    static constexpr std::size_t size_of(std::size_t record) noexcept { return 4 + record; }

    /// Positions must rise.
    void add(position at, std::span<std::byte const> record)
    {
        if (at != next_)
            after_gap_ = at;
        next_ = at + 1;
        byte_writer(bytes_).sized_bytes(record);
        ++count_;
    }

    /// Adds the next `count` records, each of which follows its size already.
    void add_encoded(std::span<std::byte const> records, std::size_t count)
    {
        bytes_.insert(bytes_.end(), records.begin(), records.end());
        next_ += count;
        count_ += static_cast<std::uint32_t>(count);
    }

    position first() const noexcept { return first_; }
    position next() const noexcept { return next_; }
    std::size_t size() const { return bytes_.size() - header_bytes(); }
    /// The first record after the last gap, or 0. A batch with a gap cannot be sent.
    position after_gap() const noexcept { return after_gap_; }

    /// See standby_format::records for the arguments.
    std::vector<std::byte> message(std::uint64_t session, std::int64_t asked, position known) &&
    {
        std::ranges::copy(standby_format::encode(
                              standby_format::records{session, first_, asked, known, count_, {}}),
                          bytes_.begin());
        return std::move(bytes_);
    }

private:
    static std::size_t header_bytes()
    {
        static std::size_t const size = standby_format::encode(standby_format::records{}).size();
        return size;
    }

    position first_, next_, after_gap_ = 0;
    std::uint32_t count_ = 0;
    std::vector<std::byte> bytes_;
};

} // namespace perdure::detail

#endif

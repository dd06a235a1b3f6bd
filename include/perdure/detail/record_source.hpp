// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_RECORD_SOURCE_HPP
#define PERDURE_DETAIL_RECORD_SOURCE_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/streaming_copy.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

namespace perdure::detail {

/// Fills memory with one record.
class record_writer {
public:
    /// @param streams  Only a disk will read the record; see streaming_copy.
    explicit record_writer(std::byte* to, bool streams = false) noexcept
        : unchecked_(to), next_(to), streams_(streams)
    {
    }

    /// The place of the next bytes, which the caller fills before any other call.
    std::byte* claim(std::size_t size) noexcept { return std::exchange(next_, next_ + size); }
    void bytes(std::span<std::byte const> from) noexcept
    {
        if (streams_ && from.size() >= streamed_min) {
            crc_ = streaming_copy(from, next_, checksum());
            unchecked_ = next_ += from.size();
        } else {
            next_ = std::copy(from.begin(), from.end(), next_);
        }
    }

    /// The CRC-32C of the record so far.
    std::uint32_t checksum() const noexcept { return crc32c({unchecked_, next_}, crc_); }

private:
    static constexpr std::size_t streamed_min = 8192;

    std::uint32_t crc_ = 0; // Of the bytes before unchecked_.
    std::byte* unchecked_;
    std::byte* next_;
    bool streams_;
};

/// Records that are not encoded yet, so that a log can have them encoded into its own buffer.
class record_source {
public:
    /// The number of records.
    virtual std::size_t size() const = 0;
    virtual std::size_t bytes_of(std::size_t record) const = 0;
    /// Writes exactly bytes_of(record) bytes.
    virtual void encode(std::size_t record, record_writer& to) const = 0;

protected:
    record_source() = default;
    record_source(record_source const&) = default;
    record_source& operator=(record_source const&) = default;
    ~record_source() = default;
};

} // namespace perdure::detail

#endif

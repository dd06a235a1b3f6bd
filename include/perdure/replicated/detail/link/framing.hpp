// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_FRAMING_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_FRAMING_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/detail/link/message_parts.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

// Cuts messages into frames.

namespace perdure::detail {

/// The bytes of a message that are in no frame yet.
class unframed_message {
    using bytes = std::span<std::byte const>;

public:
    static constexpr std::size_t prefix_bytes = 4;

    explicit unframed_message(message_parts parts) noexcept : rest_(parts), left_(total_size(parts))
    {
        store_little(size_.data(), static_cast<std::uint32_t>(left_));
    }

    std::size_t left() const noexcept { return left_; }
    /// How many of them fit into a frame of this size.
    std::size_t fitting(std::size_t frame_bytes) const noexcept
    {
        auto const room = frame_bytes - peer_format::frame_header;
        return left_ <= room ? left_ : room - prefix(room).size();
    }

    /// The kind of a frame with the next `count` bytes.
    peer_format::kind kind(std::size_t count) const noexcept
    {
        using enum peer_format::kind;
        return is_begun_ ? more : count == left_ ? message : first;
    }
    /// The start of that frame's payload.
    bytes prefix(std::size_t count) const noexcept
    {
        return kind(count) == peer_format::kind::first ? bytes(size_) : bytes();
    }

    /// How many of the next `count` bytes lie in at most so many places.
    std::size_t within(std::size_t count, std::size_t places) const noexcept
    {
        std::size_t found = 0;
        auto ahead = *this;
        for (; places != 0 && found != count; --places)
            found += ahead.next(count - found).size();
        return found;
    }
    /// Calls `f(span)` for each place of the next `count` bytes.
    template <class F>
    void take(std::size_t count, F const& f)
    {
        is_begun_ = true;
        for (auto const end = left_ - count; left_ != end;)
            f(next(left_ - end));
    }

private:
    // At least one byte, and at most `most`.
    bytes next(std::size_t most) noexcept
    {
        for (; part_.empty(); rest_ = rest_.subspan(1))
            part_ = rest_.front();
        auto const some = part_.first((std::min)(most, part_.size()));
        part_ = part_.subspan(some.size());
        left_ -= some.size();
        return some;
    }

    bytes part_; // The unread bytes of the part before rest_.
    message_parts rest_;
    std::size_t left_;
    std::array<std::byte, prefix_bytes> size_{};
    bool is_begun_ = false;
};

/// The next frames of a message, for one gathering write. Only their headers are in this object.
class frames_in_place {
public:
    /// The most buffers that Asio passes to the system.
    static constexpr std::size_t spans_max = 64;

    struct frame_size {
        std::size_t whole;      ///< With header and prefix.
        std::size_t of_message; ///< Without them.
    };

    frames_in_place(unframed_message m, std::uint8_t channel, std::size_t frame_bytes) noexcept
    {
        for (; m.left() != 0 && span_count_ + 2 <= spans_max; ++frame_count_) {
            auto const count = m.within(m.fitting(frame_bytes - unframed_message::prefix_bytes),
                                        spans_max - span_count_ - 1);
            auto const kind = m.kind(count);
            auto const prefix = m.prefix(count);
            auto* const head = heads_[frame_count_].data();
            std::ranges::copy(prefix, head + peer_format::frame_header);
            auto const head_bytes = peer_format::frame_header + prefix.size();
            spans_[span_count_++] = {head, head_bytes};
            auto const payload = span_count_;
            m.take(count, [this](auto some) { spans_[span_count_++] = some; });
            peer_format::put_header(head, kind, channel, prefix.size(), spans().subspan(payload));
            sizes_[frame_count_] = {head_bytes + count, count};
        }
    }
    frames_in_place(frames_in_place const&) = delete;
    frames_in_place& operator=(frames_in_place const&) = delete;

    message_parts spans() const noexcept { return {spans_.data(), span_count_}; }
    std::span<frame_size const> sizes() const noexcept { return {sizes_.data(), frame_count_}; }

private:
    using head_memory =
        std::array<std::byte, peer_format::frame_header + unframed_message::prefix_bytes>;

    std::array<std::span<std::byte const>, spans_max> spans_{};
    std::array<head_memory, spans_max / 2> heads_{};
    std::array<frame_size, spans_max / 2> sizes_{};
    std::size_t span_count_ = 0, frame_count_ = 0;
};

} // namespace perdure::detail

#endif

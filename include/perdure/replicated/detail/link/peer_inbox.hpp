// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_INBOX_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_INBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <new>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Reassembles messages from the frames of one connection. It holds at most one partial message
/// for each channel.
///
/// Invariant: a partial message is incomplete, and within the limit. Its memory is at most four
/// times the bytes that have arrived, whatever length the peer has announced, unless it reuses the
/// memory of a complete message.
class peer_inbox {
public:
    explicit peer_inbox(std::uint32_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

    /** Takes the next frame.
     *
     *  @param message  is set if the frame completes a message, and is valid until the next call.
     *                  It refers to the frame or to this object.
     *  @returns        whether the frame completes a message.
     *  @par Errors     malformed: the parts do not fit together; too_large; overloaded: there is
     *                  no memory. The caller must then close the connection.
     */
    bool take(peer_format::frame const& f, std::span<std::byte const>& message, error_code& ec)
    {
        release();
        ec = {};
        auto const kind = static_cast<peer_format::kind>(f.kind);
        if (kind == peer_format::kind::heartbeat) // The connection is idle.
            spare_ = std::vector<std::byte>();
        if (kind == peer_format::kind::heartbeat || kind > peer_format::kind::more)
            return false;
        if (f.channel >= partials_.size()) {
            ec = errc::malformed;
            return false;
        }
        auto& partial = partials_[f.channel];
        BOOST_ASSERT(partial.size == 0 ? partial.bytes.empty()
                                       : partial.bytes.size() < partial.size);
        BOOST_ASSERT(partial.size <= message_bytes_max_);
        auto part = f.payload;
        if ((kind == peer_format::kind::more) != (partial.size != 0)) {
            ec = errc::malformed;
            return false;
        }
        if (kind == peer_format::kind::message) {
            message = part;
            if (part.size() > message_bytes_max_)
                ec = errc::too_large;
            return !ec;
        }
        if (kind == peer_format::kind::first) {
            byte_reader in(part);
            auto const size = in.u32();
            if (size == 0)
                ec = errc::malformed;
            else if (size > message_bytes_max_)
                ec = errc::too_large;
            if (ec)
                return false;
            part = in.bytes(in.remaining());
            partial.size = size;
            if (size <= spare_.capacity()) {
                partial.bytes.swap(spare_);
                held_ += partial.bytes.capacity();
            }
        }
        if (part.size() > partial.size - partial.bytes.size()) {
            ec = errc::malformed;
            return false;
        }
        if (!reserve(partial, partial.bytes.size() + part.size())) {
            ec = errc::overloaded;
            return false;
        }
        partial.bytes.insert(partial.bytes.end(), part.begin(), part.end());
        if (partial.bytes.size() != partial.size)
            return false;
        message = partial.bytes;
        delivered_ = &partial;
        return true;
    }

    /// Ends the message that take() has returned.
    void release() noexcept
    {
        if (!delivered_)
            return;
        held_ -= delivered_->bytes.capacity();
        if (auto& bytes = delivered_->bytes; bytes.capacity() <= spare_bytes_max) {
            bytes.clear();
            spare_.swap(bytes);
        }
        *std::exchange(delivered_, nullptr) = {};
    }
    /// Frees all messages. The connection must not take more frames.
    void clear() noexcept { *this = peer_inbox(message_bytes_max_); }
    /// The bytes of memory that the partial messages take.
    std::uint64_t held() const noexcept { return held_; }
    /// The beginning of the channel's incomplete message; empty if it has none.
    std::span<std::byte const> arriving(std::uint8_t channel) const noexcept
    {
        auto const& partial = partials_[channel];
        return std::span(partial.bytes).first(&partial == delivered_ ? 0 : partial.bytes.size());
    }

private:
    static constexpr std::size_t spare_bytes_max = std::size_t{1} << 20;

    struct partial_message {
        std::size_t size = 0; ///< The announced size; 0: the channel has no partial message.
        std::vector<std::byte> bytes;
    };

    // Capacities are the message's size divided by powers of 4, so growing copies at most a third.
    bool reserve(partial_message& partial, std::size_t needed)
    {
        auto const before = partial.bytes.capacity();
        if (needed <= before)
            return true;
        auto capacity = partial.size;
        while (capacity / 4 >= needed)
            capacity /= 4;
        try {
            partial.bytes.reserve(capacity);
        } catch (std::bad_alloc const&) {
            return false;
        }
        held_ += partial.bytes.capacity() - before;
        return true;
    }

    std::uint32_t message_bytes_max_;
    std::uint64_t held_ = 0;
    std::array<partial_message, peer_format::channels> partials_{};
    std::vector<std::byte> spare_; ///< Empty. It has the memory of the last long message.
    partial_message* delivered_ =
        nullptr; ///< The message that take() has returned, until release().
};

} // namespace perdure::detail

#endif

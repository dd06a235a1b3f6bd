// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_PEER_INBOX_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_PEER_INBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/link/detail/peer_format.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <new>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes messages of the frames of one connection. Holds the begun message of each channel, and nothing else.
///
/// Invariant: a begun message is incomplete, and within the limit. Its memory is at most four times
/// the bytes that have arrived, whatever length the peer has announced.
class peer_inbox {
public:
    explicit peer_inbox(std::uint32_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

    /** Takes the next frame.
     *
     *  @param message  is set if one is complete now; it views the frame or *this, until the next call.
     *  @returns        whether one is.
     *  @par Errors     malformed: the parts do not fit together; too_large; overloaded: there is no memory. Nothing was taken; the connection is at its end.
     */
    bool take(peer_format::frame const& f, std::span<std::byte const>& message, error_code& ec)
    {
        release();
        ec = {};
        auto const kind = static_cast<peer_format::kind>(f.kind);
        if (kind == peer_format::kind::beat || kind > peer_format::kind::more)
            return false;
        if (f.channel >= begun_.size()) {
            ec = errc::malformed;
            return false;
        }
        auto& large = begun_[f.channel];
        BOOST_ASSERT(large.size == 0 ? large.bytes.empty() : large.bytes.size() < large.size);
        BOOST_ASSERT(large.size <= message_bytes_max_);
        auto part = f.payload;
        if ((kind == peer_format::kind::more) != (large.size != 0)) {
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
            large.size = size;
        }
        if (part.size() > large.size - large.bytes.size()) {
            ec = errc::malformed;
            return false;
        }
        if (!make_room(large, large.bytes.size() + part.size())) {
            ec = errc::overloaded;
            return false;
        }
        large.bytes.insert(large.bytes.end(), part.begin(), part.end());
        if (large.bytes.size() != large.size)
            return false;
        message = large.bytes;
        read_ = &large;
        return true;
    }

    /// Frees the message that take() has returned.
    void release() noexcept
    {
        if (!read_)
            return;
        held_ -= read_->bytes.capacity();
        *std::exchange(read_, nullptr) = {};
    }
    /// Frees all messages. The connection must not take more frames.
    void clear() noexcept { *this = peer_inbox(message_bytes_max_); }
    /// The bytes of memory that the begun messages take.
    std::uint64_t held() const noexcept { return held_; }

private:
    struct begun {
        std::size_t size = 0; ///< When it is complete; 0 while there is none.
        std::vector<std::byte> bytes;
    };

    // The steps end at the message's size, so growing copies at most a third of it.
    bool make_room(begun& large, std::size_t needed)
    {
        auto const before = large.bytes.capacity();
        if (needed <= before)
            return true;
        auto room = large.size;
        while (room / 4 >= needed)
            room /= 4;
        try {
            large.bytes.reserve(room);
        } catch (std::bad_alloc const&) {
            return false;
        }
        held_ += large.bytes.capacity() - before;
        return true;
    }

    std::uint32_t message_bytes_max_;
    std::uint64_t held_ = 0;
    std::array<begun, peer_format::channels> begun_{};
    begun* read_ = nullptr; ///< Its message was handed out.
};

} // namespace perdure::detail

#endif

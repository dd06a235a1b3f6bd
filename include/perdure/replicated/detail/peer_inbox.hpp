// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_PEER_INBOX_HPP
#define PERDURE_REPLICATED_DETAIL_PEER_INBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/peer_format.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes messages of the frames of one connection. Holds the begun message of each channel, and nothing else.
///
/// Invariant: a begun message is incomplete, and within the limit.
class peer_inbox {
public:
    explicit peer_inbox(std::uint32_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

    /** Takes the next frame.
     *
     *  @param message  is set if one is complete now; it views the frame or *this, until the next call.
     *  @returns        whether one is.
     *  @par Errors     malformed: the parts do not fit together; too_large. Nothing was taken; the connection is at its end.
     */
    bool take(peer_format::frame const& f, std::span<std::byte const>& message, error_code& ec)
    {
        // A large message is not kept longer than its reader needs it.
        if (read_)
            *std::exchange(read_, nullptr) = {};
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
            large.bytes.reserve(size);
        }
        if (part.size() > large.size - large.bytes.size()) {
            ec = errc::malformed;
            return false;
        }
        large.bytes.insert(large.bytes.end(), part.begin(), part.end());
        if (large.bytes.size() != large.size)
            return false;
        message = large.bytes;
        read_ = &large;
        return true;
    }

private:
    struct begun {
        std::size_t size = 0; ///< When it is complete; 0 while there is none.
        std::vector<std::byte> bytes;
    };

    std::uint32_t message_bytes_max_;
    std::array<begun, peer_format::channels> begun_{};
    begun* read_ = nullptr; ///< Its message was handed out.
};

} // namespace perdure::detail

#endif

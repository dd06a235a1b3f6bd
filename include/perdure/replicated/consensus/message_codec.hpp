// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_MESSAGE_CODEC_HPP
#define PERDURE_REPLICATED_CONSENSUS_MESSAGE_CODEC_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/message.hpp>

#include <cstddef>
#include <span>
#include <vector>

namespace perdure {

/// Appends the message's bytes to `to`.
inline void encode_message(message const& m, std::vector<std::byte>& to)
{
    detail::encode_with_entries(m, m.entries, to);
}

/** Reads a message; its entries share the buffer.
 *
 *  Takes no more memory than the buffer's size warrants.
 *
 *  @param ec  success, unsupported_version or malformed; then the message is empty.
 */
inline message decode_message(shared_bytes const& bytes, error_code& ec)
{
    auto m = detail::decode_with_entries<message>(bytes, ec);
    if (!ec && (m.kind < message_kind::ask || m.kind > message_kind::hand_over || m.from == 0 ||
                m.disk == 0))
        ec = errc::malformed;
    if (ec)
        m = {};
    return m;
}

namespace detail {

/// As decode_message(), for a message that a replica receives before `bytes` end. The entries of an
/// accept go only to the log, which copies them. So they need no other copy.
inline message decode_received(std::span<std::byte const> bytes, error_code& ec)
{
    constexpr std::size_t kind_at = 4;
    bool const is_accept =
        bytes.size() > kind_at && static_cast<message_kind>(bytes[kind_at]) == message_kind::accept;
    return decode_message(
        is_accept ? shared_bytes_access::borrow(bytes) : shared_bytes::copy(bytes), ec);
}

} // namespace detail

} // namespace perdure

#endif

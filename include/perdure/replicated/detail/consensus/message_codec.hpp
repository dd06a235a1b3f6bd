// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_CODEC_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_CODEC_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

inline bool is_valid(message const& m) noexcept
{
    return m.kind >= message_kind::ask && m.kind <= message_kind::hand_over && m.from != 0 &&
           m.disk != 0;
}

/// Appends the message's bytes to `to`.
inline void encode_message(message const& m, std::vector<std::byte>& to)
{
    if (m.batch.count != 0)
        detail::append_with_entries(m, m.batch, to);
    else
        detail::append_with_entries(m, m.entries, to);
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
    if (!ec && !detail::is_valid(m))
        ec = errc::malformed;
    if (ec)
        m = {};
    return m;
}

/// As decode_message(), for a message that a replica receives before `bytes` end. The entries of an
/// accept go only to the log, which copies them. So they stay in `bytes`, as its batch.
inline message decode_received(std::span<std::byte const> bytes, error_code& ec)
{
    byte_reader in(bytes);
    std::size_t count = 0;
    auto m = decode_head<message>(in, count, ec);
    if (!ec && is_valid(m) && (count == 0 || m.kind == message_kind::accept))
        if (auto batch = entry_batch::checked(shared_bytes_access::borrow(in.bytes(in.remaining())),
                                              count)) {
            m.batch = std::move(*batch);
            return m;
        }
    return decode_message(shared_bytes::copy(bytes), ec);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_READ_LINK_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_READ_LINK_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/shared_reads.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/// A member whose reads are confirmed together with those of its process's other groups.
class read_listener {
public:
    /// Follows read_link::request_round(). It may call the program.
    virtual void begin_read_round() = 0;
    /// @returns nothing if the member does not respond. It must not call the link.
    virtual std::optional<read_response> read_requested(member_id from, read_request const&) = 0;
    /// It may call the program.
    virtual void read_responded(read_response const&) = 0;
    /// Follows request_round() within a heartbeat interval, because nothing repeats a lost request.
    virtual void check_reads() = 0;

protected:
    ~read_listener() = default;
};

/// That member's side of shared connections.
class read_link {
public:
    /// Calls read_listener::begin_read_round() in a later turn of the loop, for all groups at once.
    virtual void request_round() = 0;
    /// Inside that call: adds a request to the message for that member's process.
    virtual void add_request(member_id to, read_request const&) = 0;

protected:
    ~read_link() = default;
};

/// The read_requests or read_responses of several groups. Each is 4 bytes with the number that the
/// receiver has given the group, 2 bytes of size, and the fields.
namespace read_batch {

/// The responses to so many bytes of requests fit into a message that every member can receive.
inline constexpr std::size_t request_bytes_max = std::size_t{32} << 10;

[[gnu::flatten]] inline void append(std::vector<std::byte>& batch, std::uint32_t group,
                                    auto const& item)
{
    byte_writer out(batch);
    out.u32(group);
    put_fields(out, item);
}

template <class Item>
[[gnu::flatten]] Item read_item(byte_reader& in)
{
    return get_fields<Item>(in);
}

/// Calls `f(group, item)` for each item before the first malformed one.
template <class Item>
void for_each(std::span<std::byte const> batch, auto f)
{
    for (byte_reader in(batch); in.remaining() != 0;) {
        auto const group = in.u32();
        auto const item = read_item<Item>(in);
        if (!in.ok())
            return;
        f(group, item);
    }
}

} // namespace read_batch
} // namespace perdure::detail

#endif

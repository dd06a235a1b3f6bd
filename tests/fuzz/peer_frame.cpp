// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What a peer sends: whatever the bytes, reading them ends, takes no more memory than is allowed, and says the same for every
// way in which they arrive.
//
// Input: one byte of choices, then a greeting and frames. The same bytes also serve as a certificate's role.

#include "fuzz/fuzz.hpp"
#include <perdure/replicated/detail/link/peer_inbox.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>

#include <algorithm>
#include <string>
#include <vector>

using namespace perdure;
namespace format = perdure::detail::peer_format;

namespace {

constexpr std::uint32_t message_bytes_max = 1 << 16;

/// Makes the checksums right, so that more than they is tried.
void mend(std::span<std::byte> all)
{
    if (all.size() < format::greeting_start)
        return;
    std::size_t const greeting = load_little<std::uint16_t>(all.data() + 6);
    if (greeting < format::greeting_fixed + 4 || greeting > all.size())
        return;
    store_little(all.data() + greeting - 4, crc32c(all.first(greeting - 4)));
    for (all = all.subspan(greeting); all.size() >= format::frame_header;) {
        std::size_t const size = format::frame_header + load_little<std::uint16_t>(all.data() + 4);
        if (size > all.size())
            return;
        store_little(all.data(), crc32c(all.first(size).subspan(4)));
        all = all.subspan(size);
    }
}

/// Reads them as they arrive in pieces of so many bytes, and says what was read.
std::string read(std::span<std::byte const> all, std::size_t piece)
{
    std::string log;
    detail::peer_inbox inbox(message_bytes_max);
    std::size_t used = 0;
    bool greeted = false;
    for (std::size_t arrived = 0; arrived != all.size();) {
        arrived = std::min(all.size(), arrived + piece);
        for (error_code ec;;) {
            auto const unread = all.first(arrived).subspan(used);
            std::size_t n = 0;
            format::greeting g;
            format::frame f;
            n = greeted ? decode(unread, f, ec) : decode(unread, g, ec);
            fuzz::require(n <= unread.size() && (n == 0 || !ec), "what is read has come");
            if (n != 0 && !greeted) {
                fuzz::require(g.from != 0 && g.cluster.size() <= format::cluster_bytes_max,
                              "a greeting keeps its bounds");
                log += std::to_string(g.from) + std::string(g.cluster);
                greeted = true;
            } else if (n != 0) {
                std::span<std::byte const> message;
                if (inbox.take(f, message, ec)) {
                    fuzz::require(!ec && message.size() <= message_bytes_max,
                                  "a message keeps its bound");
                    log += ' ' + std::to_string(message.size()) + ':' +
                           std::to_string(crc32c(message));
                }
            }
            if (ec)
                return log + ' ' + ec.message();
            if (n == 0)
                break;
            used += n;
        }
    }
    return log;
}

/// Whatever follows a client's role, or stands beside it, gives no more rights.
void read_role(std::string const& text)
{
    using detail::peer_rights;
    auto const guest = detail::first_guest_id;
    fuzz::require(
        detail::rights_of({"perdure:client" + text}, guest, true) <= peer_rights::client &&
            detail::rights_of({text, "perdure:client"}, guest, true) <= peer_rights::client,
        "a client stays a client");
    fuzz::require((detail::rights_of({"perdure:member:" + text}, 3, false) != peer_rights::none) ==
                      (text == "3"),
                  "a member has one id");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    if (size == 0)
        return 0;
    auto const in = fuzz::bytes(data + 1, size - 1);
    std::vector<std::byte> all(in.begin(), in.end());
    read_role({data + 1, data + size});
    if (data[0] & 1)
        mend(all);
    auto const whole = read(all, all.size());
    fuzz::require(whole == read(all, 1 + (data[0] >> 1)), "pieces say the same");
    return 0;
}

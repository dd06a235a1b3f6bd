// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What primary and standby say, and the file with their epochs: whatever the bytes, they are refused, or mean something that can be written
// down and read again.
//
// Input: a message, or the file.

#include "fuzz/fuzz.hpp"
#include <perdure/standby/detail/message.hpp>

#include <span>
#include <vector>

using namespace perdure;
using namespace perdure::detail::standby_format;

namespace {

template <class Message>
void check(std::span<std::byte const> in)
{
    error_code ec;
    auto const m = decode<Message>(in, ec);
    if (ec)
        return;
    if constexpr (std::is_same_v<Message, records>)
        for_each_record(m, [](std::span<std::byte const>) {});
    auto const once = encode(m);
    auto const again = decode<Message>(once, ec);
    fuzz::require(!ec, "what was written is read");
    fuzz::require(encode(again) == once, "and means the same");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    if (size == 0)
        return 0;
    auto const in = fuzz::bytes(data, size);
    switch (static_cast<kind>(data[0])) {
    case kind::hello:
        check<hello>(in);
        break;
    case kind::welcome:
        check<welcome>(in);
        break;
    case kind::copy_ask:
        check<copy_ask>(in);
        break;
    case kind::copy_part:
        check<copy_part>(in);
        break;
    case kind::follow:
        check<follow>(in);
        break;
    case kind::records:
        check<records>(in);
        break;
    case kind::progress:
        check<progress>(in);
        break;
    case kind::refusal:
        check<refusal>(in);
        break;
    case kind::repair_ask:
        check<repair_ask>(in);
        break;
    case kind::repair_answer:
        check<repair_answer>(in);
        break;
    case kind::place_taken:
        check<place_taken>(in);
        break;
    default:
        error_code ec;
        auto const h = decode_file(in, ec);
        if (!ec)
            fuzz::require(decode_file(encode_file(h), ec) == h && !ec, "the file means the same");
    }
    return 0;
}

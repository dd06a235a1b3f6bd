// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/standby/detail/message.hpp>
#include <perdure/wal/detail/format/layout.hpp>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <span>
#include <string>
#include <vector>

using namespace perdure;
using namespace perdure::detail::standby_format;
using perdure::detail::epoch_history;

namespace {

epoch_history epochs()
{
    epoch_history h;
    h.begin({1, 1, 2, 1});
    h.begin({7, 2, 1, 258});
    return h;
}

/// Each shorter one, and one of another version, is refused.
template <class Message>
std::string whole(Message const& m)
{
    auto const bytes = encode(m);
    error_code ec;
    CHECK(encode(decode<Message>(bytes, ec)) == bytes);
    CHECK(!ec);
    std::size_t const fixed = 4 + load_little<std::uint16_t>(bytes.data() + 2);
    for (std::size_t n = 1; n != fixed; ++n) {
        decode<Message>(std::span(bytes).first(n), ec);
        CHECK(ec == errc::malformed);
    }
    auto later = bytes;
    later[1] = std::byte{2};
    decode<Message>(later, ec);
    CHECK(ec == errc::unsupported_version);
    // What a newer minor version adds behind the fields is skipped.
    later = bytes;
    later[2] = std::byte(fixed - 4 + 1);
    later.insert(later.begin() + static_cast<std::ptrdiff_t>(fixed), std::byte{9});
    CHECK(encode(decode<Message>(later, ec)) == bytes);
    CHECK(!ec);
    // To begin a corpus for the fuzzer anew.
    if (auto const* const to = std::getenv("PERDURE_CORPUS"))
        std::ofstream(std::filesystem::path(to) /
                          ("kind-" + std::to_string(std::to_integer<int>(bytes[0]))),
                      std::ios::binary)
            .write(reinterpret_cast<char const*>(bytes.data()),
                   static_cast<std::streamsize>(bytes.size()));
    return hex(bytes);
}

} // namespace

TEST_CASE("standby message: the bytes of version 1.3", "[standby][core][format]")
{
    std::string const history = "02000000"
                                "0100000000000000"
                                "01000000"
                                "02000000"
                                "0100000000000000"
                                "0700000000000000"
                                "02000000"
                                "01000000"
                                "0201000000000000";
    CHECK(whole(hello{1, {2, 3}, 4, epochs()}) == "01012000"
                                                  "0100000000000000"
                                                  "0200000000000000"
                                                  "0300000000000000"
                                                  "0400000000000000" +
                                                      history + "010102");
    auto old = encode(hello{});
    old.pop_back();
    error_code ec;
    CHECK(decode<hello>(old, ec).level == detail::protocol_level::v0_7);
    CHECK(whole(hello{.disk = 5}) == whole(hello{}) + "0500000000000000");
    CHECK(whole(place_taken{1}) == "0b0108000100000000000000");
    CHECK(whole(welcome{1, {2, 3}, 4, 5, 6, epochs()}) == "02013000"
                                                          "0100000000000000"
                                                          "0200000000000000"
                                                          "0300000000000000"
                                                          "0400000000000000"
                                                          "0500000000000000"
                                                          "0600000000000000" +
                                                              history);
    CHECK(whole(copy_ask{1, 2, 3}) == "03011400"
                                      "0100000000000000"
                                      "02000000"
                                      "0300000000000000");
    CHECK(whole(copy_ask{1, 2, 3, true}) == whole(copy_ask{1, 2, 3}) + "01");
    CHECK(whole(copy_part{1, 2, 3, 4, 5, 6, 7, 8, true, as_bytes("part")}) == "04013900"
                                                                              "0100000000000000"
                                                                              "02000000"
                                                                              "03000000"
                                                                              "0400000000000000"
                                                                              "0500000000000000"
                                                                              "0600000000000000"
                                                                              "0700000000000000"
                                                                              "0800000000000000"
                                                                              "01"
                                                                              "70617274");
    CHECK(whole(follow{1, 2, -1}) == "05011800"
                                     "0100000000000000"
                                     "0200000000000000"
                                     "ffffffffffffffff");
    std::vector<std::byte> two;
    byte_writer(two).sized_bytes(as_bytes("one"));
    byte_writer(two).sized_bytes(as_bytes(""));
    CHECK(whole(records{1, 2, 3, 4, 2, two}) == "06012400"
                                                "0100000000000000"
                                                "0200000000000000"
                                                "0300000000000000"
                                                "0400000000000000"
                                                "02000000"
                                                "030000006f6e65"
                                                "00000000");
    CHECK(whole(progress{1, 2, 3, 4}) == "07012000"
                                         "0100000000000000"
                                         "0200000000000000"
                                         "0300000000000000"
                                         "0400000000000000");
    CHECK(whole(refusal{1, 2, 3}) == "08011400"
                                     "0100000000000000"
                                     "0200000000000000"
                                     "03000000");
}

TEST_CASE("standby message: records that do not fill their bytes are none", "[standby][core]")
{
    std::vector<std::byte> bytes;
    byte_writer(bytes).sized_bytes(as_bytes("one"));
    std::string seen;
    auto const see = [&](std::span<std::byte const> r) { seen += as_text(r); };
    CHECK(for_each_record({.count = 1, .bytes = bytes}, see));
    CHECK(!for_each_record({.count = 2, .bytes = bytes}, see));
    CHECK(!for_each_record({.count = 0, .bytes = bytes}, see));
    CHECK(!for_each_record({.count = 1, .bytes = std::span(bytes).first(6)}, see));
    CHECK(!for_each_record({.count = 0xffffffff, .bytes = bytes}, see)); // Within a moment.
    CHECK(seen == "one");
}

TEST_CASE("standby message: each group of records fits into one append", "[standby][core]")
{
    constexpr std::size_t bytes_max = 4096;
    for (std::size_t second = 1990; second != 2100; ++second) {
        CAPTURE(second);
        std::vector<std::byte> bytes;
        for (auto const size : {std::size_t{2001}, second})
            byte_writer(bytes).sized_bytes(std::vector<std::byte>(size));
        std::size_t count = 0;
        auto const append = [&](std::vector<std::span<std::byte const>> const& group) {
            std::size_t framed = 0;
            for (auto const r : group)
                framed += wal_format::frame_bytes + wal_format::padded(r.size());
            REQUIRE(framed <= bytes_max);
            count += group.size();
        };
        REQUIRE(for_each_group({.count = 2, .bytes = bytes}, 0, bytes_max, append));
        REQUIRE(count == 2);
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/durable/detail/directory/manifest.hpp>

#include <cstddef>
#include <cstdint>
#include <random>
#include <span>
#include <vector>

namespace {

using perdure::errc;
using perdure::error_code;
using perdure::detail::manifest;
namespace manifest_format = perdure::detail::manifest_format;

manifest example()
{
    return {manifest::kind::alone, {1, 2}, "t", {{"1", {"x", "y"}}}, {{1, 5}, {9, 7}}};
}

manifest extended_example()
{
    auto m = example();
    m.end = {3, 10};
    return m;
}

manifest example_with_epochs()
{
    auto m = extended_example();
    m.epochs.begin({7, 2, 1, 258});
    return m;
}

/// Gives changed bytes a right checksum.
void seal(std::vector<std::byte>& bytes)
{
    bytes.resize(bytes.size() - 4);
    auto const sum = perdure::crc32c(bytes);
    perdure::byte_writer(bytes).u32(sum);
}

} // namespace

TEST_CASE("manifest: version 1.0 is read, even with a second directory", "[durable][format]")
{
    std::string const stored =
        "504552445552454d010000000101000000000000000200000000000000"
        "0100000074020000002f620600000031097809790a"
        "020000000100000000000000050000000000000009000000000000000700000000000000de740689";
    std::vector<std::byte> bytes;
    for (std::size_t i = 0; i != stored.size(); i += 2)
        bytes.push_back(static_cast<std::byte>(std::stoi(stored.substr(i, 2), nullptr, 16)));
    error_code ec;
    CHECK(manifest_format::decode(bytes, ec) == example());
    bytes = manifest_format::encode(example());
    CHECK(bytes.at(bytes.size() - 5) == std::byte{1});
}

TEST_CASE("manifest: two copies share a mark only up to their fork", "[durable]")
{
    auto kept = example();
    auto set_back = example();
    kept.fork({20, 11});
    set_back.fork({5, 13});
    CHECK(kept.mark_at(4) == set_back.mark_at(4));
    for (perdure::position const at : {5U, 9U, 20U})
        CHECK(kept.mark_at(at) != set_back.mark_at(at));
    CHECK(set_back.history.size() == 2);

    for (perdure::position at = 21; at != 21 + manifest::marks_max; ++at)
        kept.fork({at, at});
    CHECK(kept.history.size() == manifest::marks_max);
    CHECK(kept.mark_at(20) == 0);
}

TEST_CASE("manifest: version 1.1 appends the newest segment", "[durable][format]")
{
    auto const bytes = manifest_format::encode(extended_example());
    CHECK(hex(std::span(bytes).first(bytes.size() - 4)) ==
          "504552445552454d010001000101000000000000000200000000000000"
          "0100000074000000000600000031097809790a"
          "020000000100000000000000050000000000000009000000000000000700000000000000"
          "03000000000000000a0000000000000001");
    error_code ec;
    auto const m = manifest_format::decode(bytes, ec);
    CHECK(m == extended_example());
    CHECK(m.is_ahead_of(2, 9));
    CHECK(!m.is_ahead_of(1, 10)); // Converted.
    CHECK(!m.is_ahead_of(4, 5));  // Cut back.
}

TEST_CASE("manifest: version 1.2 appends the epochs", "[durable][format]")
{
    auto const bytes = manifest_format::encode(example_with_epochs());
    auto older = manifest_format::encode(extended_example());
    older[10] = std::byte{2};
    CHECK(hex(std::span(bytes).first(bytes.size() - 4)) ==
          hex(std::span(older).first(older.size() - 4)) +
              "01000000070000000000000002000000010000000201000000000000");
}

TEST_CASE("manifest: version 1.3 appends the class of the state", "[durable][format]")
{
    auto m = extended_example();
    m.owner = {"a", "b", 2};
    auto const bytes = manifest_format::encode(m);
    auto older = manifest_format::encode(extended_example());
    older[10] = std::byte{3};
    CHECK(hex(std::span(bytes).first(bytes.size() - 4)) ==
          hex(std::span(older).first(older.size() - 4)) + "00000000010000006101000000620200");
    error_code ec;
    CHECK(manifest_format::decode(bytes, ec) == m);
}

TEST_CASE("manifest: a class has the same name with every compiler", "[durable]")
{
    using perdure::detail::class_named, perdure::detail::state_class;
    for (auto const* const name :
         {"shop", "v2::shop", "(anonymous namespace)::shop", "struct `anonymous namespace'::shop",
          "class shop", "outer<a::b, 1>::shop",
          "main::{lambda(int)#1}::operator()(int) const::shop", "shop[abi:cxx11]"})
        CHECK(class_named(name, 1) == state_class{"shop", "", 1});
    for (auto const* const name : {"logged<v2::shop<int> >", "struct logged<struct shop,long>",
                                   "a::logged<(anonymous namespace)::shop, a::b>"})
        CHECK(class_named(name, 1) == state_class{"logged", "shop", 1});
    CHECK(class_named("main::$_0", 1) == state_class());
}

TEST_CASE("manifest: damage is noticed, and any bytes are safe to read", "[durable][format]")
{
    auto named = example_with_epochs();
    named.owner = {"a", "b", 2};
    auto const good = manifest_format::encode(named);
    error_code ec;
    for (std::size_t i = 0; i != good.size(); ++i) {
        auto bytes = good;
        bytes[i] ^= std::byte{1};
        manifest_format::decode(bytes, ec);
        CHECK(ec == (i < 8 ? errc::bad_magic : errc::checksum_mismatch));
        manifest_format::decode(std::span(good).first(i), ec);
        CHECK(ec);
    }
    for (unsigned seed = 0; seed != 5000; ++seed) {
        std::mt19937 random(seed);
        auto bytes = good;
        for (int i = 0; i != 2; ++i)
            bytes[8 + random() % (good.size() - 12)] = static_cast<std::byte>(random());
        seal(bytes);
        auto const read = manifest_format::decode(bytes, ec);
        if (!ec &&
            manifest_format::decode(manifest_format::encode(read), ec).history != read.history)
            FAIL("seed " << seed);
    }
}

TEST_CASE("manifest: a newer minor version is read, and a newer major one refused",
          "[durable][format]")
{
    auto named = example_with_epochs();
    named.owner = {"a", "b", 2};
    auto bytes = manifest_format::encode(named);
    bytes[10] = std::byte{4};
    bytes.resize(bytes.size() + 3);
    seal(bytes);
    error_code ec;
    CHECK(manifest_format::decode(bytes, ec) == named);
    bytes[8] = std::byte{2};
    seal(bytes);
    manifest_format::decode(bytes, ec);
    CHECK(ec == errc::unsupported_version);
}

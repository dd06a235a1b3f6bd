// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The notes in a database, its offer, and its part of a snapshot. The input is read as each of them.

#include "fuzz/fuzz.hpp"
#include <perdure/durable/detail/database/database_offer.hpp>
#include <perdure/snapshot/codec.hpp>

#include <algorithm>
#include <memory>

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    using namespace perdure;
    using namespace perdure::detail;
    auto const bytes = std::as_bytes(std::span(data, size));
    error_code ec;
    database_header header;
    translate_decode([&] { header = database_header::decode(as_text(bytes)); }, ec);
    fuzz::require(ec || std::ranges::equal(header.encode(), bytes), "a header means the same");

    translate_decode(
        [&] {
            for (auto const& [at, result] : noted_result::decode_all(as_text(bytes)))
                fuzz::require(result.bytes.size() < size, "a result lies in its note");
        },
        ec);

    translate_decode(
        [&] {
            std::span<std::byte const> rest = bytes;
            if (auto const listing = offer_listing::take_from(rest))
                fuzz::require(
                    std::ranges::equal(listing->encode(), bytes.first(size - rest.size())),
                    "a listing means the same");
        },
        ec);

    // With a database that is ahead, a copy is read, and is not unpacked.
    auto const loading = std::make_shared<database_loading>();
    loading->found = database_header{.applied = {~position(0), 0}};
    loading->may_replace = false;
    translate_decode(
        [&] {
            memory_source source(bytes);
            portable_iarchive archive(source);
            database_image(loading).load(archive, 1, false);
        },
        ec);
    return 0;
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A consumer's file and the text of a place: whatever they yield can be written and read again.
//
// Input: the text of a place. The same bytes are also one byte of choices, and the file's two entries.

#include "fuzz/fuzz.hpp"
#include <perdure/wal/detail/read/consumer_file.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    using perdure::detail::place_entry;
    if (auto const place = perdure::parse_reader_place(fuzz::text(data, size)))
        fuzz::require(to_string(*place) == fuzz::text(data, size), "a place has one text");
    if (size < 1 + 2 * place_entry::size)
        return 0;
    perdure::detail::place_file_bytes file{};
    for (std::size_t n = 0; n != 2; ++n) {
        auto const entry = std::span(file).subspan(n * place_entry::distance, place_entry::size);
        std::ranges::copy(fuzz::bytes(data + 1 + n * entry.size(), entry.size()), entry.begin());
        if ((data[0] >> n & 1) != 0)
            perdure::store_little(&entry[place_entry::checked],
                                  perdure::crc32c(entry.first(place_entry::checked)));
    }
    perdure::error_code ec;
    auto const found = perdure::detail::decode_places(file, ec);
    if (ec)
        return 0;
    fuzz::require(perdure::detail::is_later_commit(found.newer.number, found.older.number),
                  "the newer entry counts");
    fuzz::require(perdure::parse_reader_place(to_string(found.newer.place)) == found.newer.place,
                  "a stored place has a text");
    place_entry const next{found.newer.number + 1, {.last = size}};
    next.encode(std::span(file).subspan(static_cast<std::size_t>(next.offset())));
    auto const after = perdure::detail::decode_places(file, ec);
    fuzz::require(!ec && after.newer.place == next.place && after.older.place == found.newer.place,
                  "a commit replaces only the older entry");
    return 0;
}

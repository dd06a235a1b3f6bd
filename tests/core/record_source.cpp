// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/record_source.hpp>

#include <algorithm>
#include <cstddef>
#include <random>
#include <span>
#include <vector>

TEST_CASE("record writer: streamed parts give the same bytes and checksum, at any alignment",
          "[core]")
{
    for (unsigned seed = 0; seed != 200; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        std::vector<std::byte> record(random() % 40'000);
        std::ranges::generate(record, [&] { return static_cast<std::byte>(random()); });
        std::size_t const margin = 64 + seed % 64;
        std::vector<std::byte> memory(record.size() + 2 * margin), expected = memory;
        std::ranges::copy(record, &expected[margin]);

        perdure::detail::record_writer writer(&memory[margin], seed % 5 != 0);
        for (std::span<std::byte const> rest = record; !rest.empty();) {
            auto const part = rest.first(std::min<std::size_t>(rest.size(), random() % 20'000));
            if (random() % 4 == 0)
                std::ranges::copy(part, writer.claim(part.size()));
            else
                writer.bytes(part);
            rest = rest.subspan(part.size());
        }
        CHECK(bool(memory == expected));
        CHECK(writer.checksum() == perdure::detail::crc32c_software(record));
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/recent_hashes.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

using perdure::detail::recent_hashes;

namespace {

std::string saved(recent_hashes const& hashes, std::size_t generation)
{
    std::string bytes;
    hashes.save(generation, bytes);
    return bytes;
}

} // namespace

TEST_CASE("recent_hashes: a loaded copy forgets at the same moment as its original", "[core]")
{
    constexpr std::uint64_t limit = 10'000, odd = 0x9e3779b97f4a7c15;
    for (std::uint64_t const before : {100U, 4096U, 5000U, 12'000U, 17'000U}) {
        CAPTURE(before);
        recent_hashes original, copy;
        for (std::uint64_t i = 1; i <= before; ++i)
            original.add(i * odd, limit);
        for (std::size_t g = 0; g != recent_hashes::generations; ++g)
            copy.load(g, saved(original, g));

        int differences = 0;
        for (auto i = before + 1; i <= before + 3 * limit; ++i) {
            original.add(i * odd, limit);
            copy.add(i * odd, limit);
            for (auto const earlier : {std::uint64_t{1}, before, i / 2})
                differences += original.contains(earlier * odd) != copy.contains(earlier * odd);
        }
        CHECK(differences == 0);
        for (std::size_t g = 0; g != recent_hashes::generations; ++g)
            CHECK((saved(copy, g) == saved(original, g)));
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/replicated/quorum.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <functional>
#include <stdexcept>
#include <vector>

using namespace perdure;

namespace {

/// The subset of {1, 2, ...} whose bits are set.
member_set subset(unsigned bits)
{
    member_set s;
    for (member_id m = 1; bits; ++m, bits >>= 1)
        if (bits & 1)
            s.insert(m);
    return s;
}

} // namespace

TEST_CASE("ballot: the next one is higher by as little as possible, and nobody else's",
          "[replicated][core]")
{
    CHECK(ballot{}.next(1) == ballot{1, 1});
    CHECK(ballot{3, 2}.next(3) == ballot{3, 3});
    CHECK(ballot{3, 2}.next(2) == ballot{4, 2});
    CHECK(ballot{3, 2}.next(1) == ballot{4, 1});
    CHECK(!ballot{});
    CHECK(to_string(ballot{7, 2}) == "7.2");
}

TEST_CASE("quorum: a majority unless sizes are given; an answer counts once, a stranger never",
          "[replicated][core]")
{
    quorum_system const group({3, 1, 2});
    CHECK(group.sizes() == quorum_sizes{2, 2});
    CHECK(std::vector<member_id>(group.members().begin(), group.members().end()) ==
          std::vector<member_id>{1, 2, 3});

    member_set answers;
    CHECK(answers.insert(2));
    CHECK(!answers.insert(2));
    CHECK(answers.insert(7));
    CHECK(!group.enough_promises(answers));
    CHECK(!group.enough_acceptances(answers));
    CHECK(answers.insert(3));
    CHECK(group.enough_promises(answers));
    CHECK(group.enough_acceptances(answers));
    CHECK(quorum_system({1, 2, 3, 4}).sizes() == quorum_sizes{3, 3});
    CHECK(quorum_system({9}).sizes() == quorum_sizes{1, 1});
}

TEST_CASE("quorum: what can be made meets, and what need not meet cannot be made",
          "[replicated][core]")
{
    for (unsigned n = 1; n <= 5; ++n) {
        auto const all = subset((1U << n) - 1);
        std::vector<member_id> const members(all.begin(), all.end());
        for (std::size_t p = 1; p <= n + 1; ++p)
            for (std::size_t a = 1; a <= n + 1; ++a) {
                bool meet = p <= n && a <= n; // by trying all pairs of sets of these sizes
                for (unsigned x = 0; x < 1U << n; ++x)
                    for (unsigned y = 0; y < 1U << n; ++y)
                        if (static_cast<std::size_t>(std::popcount(x)) == p &&
                            static_cast<std::size_t>(std::popcount(y)) == a && !(x & y))
                            meet = false;
                CAPTURE(n, p, a);
                if (!meet) {
                    CHECK_THROWS_AS(quorum_system(members, {p, a}), std::invalid_argument);
                    continue;
                }
                quorum_system const q(members, {p, a});
                for (unsigned x = 0; x < 1U << n; ++x) {
                    auto const size = static_cast<std::size_t>(std::popcount(x));
                    CHECK(q.enough_promises(subset(x)) == (size >= p));
                    CHECK(q.enough_acceptances(subset(x)) == (size >= a));
                }
            }
    }
}

TEST_CASE("quorum: the value that enough members have reached is that of a sorted list",
          "[replicated][core]")
{
    for (int digits = 0; digits != 256; ++digits) {
        std::vector const others{digits & 3, digits >> 2 & 3, digits >> 4 & 3};
        auto sorted = others;
        sorted.insert(sorted.end(), {digits >> 6, 0});
        std::ranges::sort(sorted, std::greater{});
        for (std::size_t enough = 1; enough <= sorted.size(); ++enough)
            REQUIRE(detail::reached_by(enough, 0, digits >> 6, others, std::identity{}) ==
                    sorted[enough - 1]);
    }
}

TEST_CASE("quorum: a bad group says what is wrong with it", "[replicated][core]")
{
    auto const why = [](std::vector<member_id> const& members, quorum_sizes sizes = {}) {
        return test::thrown([&] { quorum_system(members, sizes); });
    };
    CHECK(why({1, 2, 3, 4, 5}, {.promises = 2, .acceptances = 2}) %
          "2 promises and 2 acceptances of 5 members");
    CHECK(why({1, 2, 1}) % "member 1 is named twice");
    CHECK(why({1, 0}) % "a member is 0");
    CHECK(why({}) % "no members");
}

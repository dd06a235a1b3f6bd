// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/replicated/detail/group/result_comparison.hpp>

#include <cstdint>
#include <random>

using namespace perdure;
using perdure::detail::result_comparison;
using perdure::detail::result_digest;

TEST_CASE("result comparison: two members find the first command that came to something else",
          "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed != 600; ++seed) {
        CAPTURE(seed);
        std::mt19937_64 random(seed);
        bool const in_state =
            seed % 2 == 0; // The results are the same, and only the states show it.
        std::uint64_t state = 1;
        auto const below = [&](std::uint64_t n) { return random() % n; };
        result_comparison a, b;
        auto const begins = below(50); // The second one, with a snapshot.
        b.begin(begins);
        log_index first = ~log_index(0); // Then they differ, and now and then later.
        log_index wrong = 0, at = 0;
        auto const take = [&](std::uint64_t count) {
            for (; count != 0; --count) {
                at += 1 + below(3); // Some entries are no commands.
                auto const result = below(5);
                state += 1 + result;
                a.applied(at, result, in_state ? state : 0);
                if (at <= begins)
                    continue;
                bool const differs = at >= first && (wrong == 0 || below(2) == 0);
                wrong = wrong == 0 && differs ? at : wrong;
                if (in_state)
                    b.applied(at, result, state + (wrong != 0));
                else
                    b.applied(at, result + differs);
            }
        };
        while (at <= begins)
            take(1);
        a.news(); // It begins before what is known to the second one.
        first = at + 1 + below(500);
        log_index found = 0;
        for (int round = 0; round != 200 && found == 0; ++round) {
            take(below(20));
            if (!a.has_news())
                continue;
            std::optional<result_digest> said = a.news();
            while (said) {
                auto const v = b.compare(1, *said);
                found = v.differs;
                said = v.ask && below(10) != 0 // Questions and answers may be lost.
                           ? a.digest(v.ask->after, v.ask->up_to)
                           : std::nullopt;
            }
            if (wrong == 0)
                REQUIRE(found == 0);
        }
        REQUIRE(wrong != 0);
        CHECK(found == wrong);
        CHECK(b.differing().at(1) == wrong);
        CHECK_FALSE(b.compare(1, *a.digest(begins, at)).ask);
    }
}

TEST_CASE("result comparison: programs whose states have other digests do not differ",
          "[replicated][core]")
{
    for (std::uint64_t const factor : {0, 7}) { // None, or another one.
        result_comparison a, b;
        for (log_index i = 1; i != 100; ++i) {
            a.applied(i, i, 1 + i);
            b.applied(i, i, factor * (1 + i));
            auto const v = b.compare(1, a.news());
            CHECK_FALSE(v.ask);
            CHECK(v.differs == 0);
        }
    }
}

TEST_CASE("result comparison: what is not known here is not judged", "[replicated][core]")
{
    result_comparison a;
    a.begin(10);
    a.applied(11, 1);
    a.applied(12, 2);
    CHECK_FALSE(a.digest(9, 12));
    CHECK_FALSE(a.digest(10, 13));
    REQUIRE(a.digest(10, 12));
    CHECK(a.compare(2, {9, 12, 0}).differs == 0);
    CHECK(a.compare(2, {11, 12, 0}).differs == 12);
    for (log_index i = 13; i != 200'000; ++i) {
        a.applied(i, i);
        if (a.has_much())
            a.news();
    }
    CHECK_FALSE(a.digest(10, 12)); // It was forgotten.
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The choice of one moment in the logs of all shards.

#include "support/catch.hpp"
#include <perdure/sharded/detail/consistent_cut.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <random>
#include <utility>
#include <vector>

namespace {

/// A shard's clocks after one record.
struct cut_step {
    std::uint64_t clock = 0;
    std::vector<std::uint64_t> heard{};
};
using cut_logs = std::vector<std::vector<cut_step>>;
using cut_ends = std::vector<perdure::position>;

/// The steps from `first` on. Step 0 is the state before the first record.
perdure::detail::clock_trace trace_of(std::vector<cut_step> const& log, std::size_t first,
                                      std::size_t end)
{
    perdure::detail::clock_trace t;
    for (auto at = first; at != end; ++at)
        REQUIRE(t.add(at, log[at].clock, log[at].heard));
    return t;
}

cut_ends cut_of(cut_logs const& logs)
{
    std::vector<perdure::detail::clock_trace> traces;
    for (auto const& log : logs)
        traces.push_back(trace_of(log, 0, log.size()));
    return perdure::detail::latest_cut(traces);
}

bool is_consistent(cut_logs const& logs, cut_ends const& ends)
{
    for (std::size_t j = 0; j != logs.size(); ++j) {
        auto const& heard = logs[j][ends[j] - 1].heard;
        for (std::size_t i = 0; i != heard.size(); ++i)
            if (heard[i] > logs[i][ends[i] - 1].clock)
                return false;
    }
    return true;
}

} // namespace

TEST_CASE("cut: a table")
{
    struct row {
        char const* name;
        cut_logs logs;
        cut_ends ends;
    };
    std::vector<row> const table{
        {"no messages", {{{0}, {1}, {2}}, {{0}}}, {3, 1}},
        {"a message that was sent", {{{0}, {1}}, {{0}, {1, {1}}}}, {2, 2}},
        {"a message in flight", {{{0}, {1}, {2}}, {{0}, {1, {1}}}}, {3, 2}},
        {"one that was not sent goes, with all after it",
         {{{0}, {1}}, {{0}, {1}, {2, {2}}, {3, {2}}}},
         {2, 2}},
        {"records that change nothing stay", {{{0}}, {{0}, {0}, {0}, {1, {1}}}}, {1, 3}},
        {"an acknowledgement of a receipt that is lost", {{{0}, {1}, {2, {0, 1}}}, {{0}}}, {2, 1}},
        {"a chain against the order of the shards",
         {{{0}, {1, {0, 1}}}, {{0}, {1, {0, 0, 5}}}, {{0}, {4}}},
         {1, 1, 2}},
        {"a clock that jumps", {{{0}, {1ULL << 40}}, {{0}, {1, {7}}}}, {2, 2}},
        {"even the first state is too late", {{{3}}, {{9, {4}}, {10, {4}}}}, {1, 0}},
    };
    for (auto const& r : table) {
        CAPTURE(r.name);
        CHECK(cut_of(r.logs) == r.ends);
    }
}

TEST_CASE("cut: a clock that falls is noticed")
{
    using heard = std::vector<std::uint64_t>;
    perdure::detail::clock_trace t;
    REQUIRE(t.add(1, 5, heard{0, 3}));
    CHECK(!auto(t).add(2, 4, heard{0, 3}));
    CHECK(!auto(t).add(2, 5, heard{0, 2}));
    CHECK(!auto(t).add(2, 5, heard{0}));
    CHECK(t.add(2, 5, heard{0, 3, 0}));
}

TEST_CASE("cut: it is the latest of all consistent ones, even from short traces")
{
    constexpr std::size_t shards = 3;
    int moved = 0, repeated = 0;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        CAPTURE(seed);
        std::mt19937_64 random(seed);
        cut_logs logs(shards, {{0, {0, 0, 0}}});
        for (int n = 0; n != 24; ++n) {
            auto& log = logs[random() % shards];
            auto next = log.back();
            auto const from = random() % shards;
            if (random() % 5 != 0) { // It gets a message of any age.
                auto const sent = logs[from][random() % logs[from].size()].clock;
                next.heard[from] =
                    std::max(next.heard[from], random() % 2 != 0 ? sent : logs[from].back().clock);
                next.clock += 1 + random() % 3;
            }
            log.push_back(std::move(next));
        }
        cut_ends whole;
        for (auto& log : logs) { // Each backup ends somewhere else.
            log.resize(1 + random() % log.size());
            whole.push_back(log.size());
        }

        cut_ends latest(shards);
        for (perdure::position a = 1; a <= whole[0]; ++a)
            for (perdure::position b = 1; b <= whole[1]; ++b)
                for (perdure::position c = 1; c <= whole[2]; ++c)
                    if (is_consistent(logs, {a, b, c}))
                        latest = {std::max(latest[0], a), std::max(latest[1], b),
                                  std::max(latest[2], c)};
        REQUIRE(is_consistent(logs, latest));
        REQUIRE(cut_of(logs) == latest);
        moved += latest != whole ? 1 : 0;

        std::array<perdure::detail::clock_trace, shards> traces;
        auto ends = whole;
        for (bool is_final = false; !std::exchange(is_final, true);) {
            for (std::size_t i = 0; i != shards; ++i)
                if (traces[i].empty() || ends[i] <= traces[i].first()) {
                    repeated += traces[i].empty() ? 0 : 1;
                    traces[i] = trace_of(logs[i], std::max<std::size_t>(ends[i], 2) - 2, ends[i]);
                    is_final = false;
                }
            ends = perdure::detail::latest_cut(traces);
        }
        REQUIRE(ends == latest);
    }
    CHECK(moved > 100);
    CHECK(repeated > 100);
}

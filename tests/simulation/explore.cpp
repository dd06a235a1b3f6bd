// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/simulation/explore.hpp>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace simulation = perdure::simulation;

namespace {

struct counters {
    int a = 0, b = 0;
};

std::string to_string(counters const& s)
{
    return std::to_string(s.a) + "/" + std::to_string(s.b);
}

auto const count = [](counters const& s, auto& emit) {
    if (s.a < 3)
        emit(counters{s.a + 1, s.b}, "a counts to ", s.a + 1);
    if (s.b < 3)
        emit(counters{s.a, s.b + 1}, "b counts after ", s);
};

auto const nothing_wrong = [](auto const&) { return std::string(); };

/// With something of every kind that a state may hold.
struct rich {
    std::string text{};
    std::vector<std::string> texts{};
    std::map<int, double> numbers{};
    std::optional<int> maybe{};
    std::pair<std::string, bool> both{};

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& text& texts& numbers& maybe& both;
    }
};

} // namespace

TEST_CASE("explore: meets every state once", "[simulation][core]")
{
    auto const found = simulation::explore(counters{}, count, nothing_wrong);
    CHECK(found.ok());
    CHECK(found.states == 16);
    CHECK(found.generated == 25); // 12 steps of each counter, and the first state
    CHECK(found.depth == 7);
    CHECK(to_string(found) == "nothing found in 16 states");
}

TEST_CASE("explore: shows a shortest way to what is wrong", "[simulation][core]")
{
    auto const ahead = [](counters const& s) {
        return std::string(s.a == 1 && s.b == 2 ? "b ran ahead" : "");
    };
    auto const found = simulation::explore(counters{}, count, ahead);
    CHECK(to_string(found) ==
          "b ran ahead\n  1. a counts to 1\n  2. b counts after 1/0\n  3. b counts after 1/1");
    auto const at_once = simulation::explore(counters{1, 2}, count, ahead);
    CHECK(to_string(at_once) == "b ran ahead");
}

TEST_CASE("explore: states differ in all that they hold", "[simulation][core]")
{
    std::vector<rich> const different{
        {},
        {.text = "ab"},
        {.texts = {"ab"}},
        {.texts = {"a", "b"}},
        {.texts = {"", "ab"}},
        {.numbers = {{1, 2.5}}},
        {.numbers = {{1, 2.25}}},
        {.numbers = {{2, 2.5}}},
        {.maybe = 0},
        {.maybe = 1},
        {.both = {"", true}},
        {.both = {"x", true}},
    };
    auto const found = simulation::explore(
        rich{},
        [&](rich const&, auto& emit) {
            for (auto const& s : different)
                emit(s, "");
        },
        nothing_wrong);
    CHECK(found.states == different.size());
}

TEST_CASE("explore: says when it did not see everything", "[simulation][core]")
{
    auto const endless = [](int s, auto& emit) { emit(s + 1, "one more"); };
    auto const found = simulation::explore(0, endless, nothing_wrong, {.states_max = 1000});
    CHECK(!found.ok());
    CHECK(found.failure.find("more than 1000 states") != std::string::npos);

    int calls = 0; // What can happen must depend on the state alone.
    auto const moody = [&](int s, auto& emit) { emit(s + ++calls, "whatever"); };
    auto const lost =
        simulation::explore(0, moody, [](int s) { return std::string(s > 5 ? "too much" : ""); });
    CHECK(lost.failure == "too much");
    REQUIRE(!lost.trace.empty());
    CHECK(lost.trace.back().find("did not repeat") != std::string::npos);
}

TEST_CASE("explore: members after `first` and `second` tell states apart", "[simulation]")
{
    struct three {
        int first = 0, second = 0, third = 0;
    };
    auto const next = [](three const& s, auto& emit) { emit(three{0, 0, (s.third + 1) % 5}); };
    CHECK(simulation::explore(three{}, next, nothing_wrong).states == 5);
}

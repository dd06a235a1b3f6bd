// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/depth.hpp"
#include <perdure/transaction/three_phase_commit.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using place = three_phase_answer::place;

namespace {

struct group {
    explicit group(std::vector<bool> const& willing, three_phase_rule r) : rule(r)
    {
        for (bool const w : willing)
            members.emplace_back(w);
    }
    three_phase_leader& lead()
    {
        return leaders.emplace_back(members.size(), static_cast<std::uint32_t>(leaders.size() + 1),
                                    rule);
    }
    /// Members answer a leader until it has decided, and hear the decision; those that are dead do not.
    std::optional<bool> run(three_phase_leader& l, std::vector<std::size_t> const& dead = {},
                            int steps = 100)
    {
        for (auto const d : dead)
            l.suspect(d);
        for (; steps > 0; --steps) {
            auto const m = static_cast<std::size_t>(steps) % members.size();
            if (std::ranges::count(dead, m) == 0)
                if (auto const a = members[m].handle(l.order()))
                    l.handle(m, *a);
        }
        return l.decision();
    }
    /// What is wrong; empty if nothing.
    std::string check(std::vector<bool> const& willing) const
    {
        bool committed = false, aborted = false;
        for (auto const& m : members) {
            committed = committed || m.at() == place::committed;
            aborted = aborted || m.at() == place::aborted;
        }
        if (committed && aborted)
            return "they disagree";
        return committed && std::ranges::count(willing, false) != 0 ? "one did not want it" : "";
    }

    three_phase_rule rule;
    std::vector<three_phase_member> members;
    std::vector<three_phase_leader> leaders;
};

/// Leaders come and go, and messages arrive late, again, in another order or never.
std::string search(std::uint32_t seed, three_phase_rule rule)
{
    std::mt19937 chance(seed);
    auto const one_of = [&](std::size_t n) { return chance() % n; };
    auto const late = [&](std::size_t sent) {
        return one_of(4) != 0 ? 0 : one_of(std::min<std::size_t>(sent, 8));
    };
    std::vector<bool> willing(1 + one_of(5), true);
    if (one_of(4) == 0)
        willing[one_of(willing.size())] = false;
    group g(willing, rule);
    g.lead();
    std::array<std::array<bool, 5>, 6> cut{}; // Leaders from members.
    std::vector<std::pair<std::size_t, three_phase_order>> orders;
    std::vector<std::pair<std::size_t, three_phase_answer>> answers;
    for (int step = 0; step != 200; ++step) {
        switch (one_of(20)) {
        case 0: // The network parts, and somebody takes over on the other side.
            if (g.leaders.size() == cut.size())
                break;
            g.lead();
            for (std::size_t m = 0; m != willing.size(); ++m) {
                auto const here = one_of(2) == 0;
                for (std::size_t l = 0; l != g.leaders.size(); ++l)
                    if ((l + 1 == g.leaders.size()) != here) {
                        g.leaders[l].suspect(m);
                        cut[l][m] = true;
                    }
            }
            break;
        default:
            auto const m = one_of(willing.size());
            auto const l = one_of(g.leaders.size());
            if (cut[l][m])
                break;
            orders.emplace_back(m, g.leaders[l].order());
            auto const& [to, order] = orders[orders.size() - 1 - late(orders.size())];
            if (auto const a = g.members[to].handle(order))
                answers.emplace_back(to, *a);
            if (answers.empty())
                break;
            auto const& [from, answer] = answers[answers.size() - 1 - late(answers.size())];
            g.leaders[answer.leader - 1].handle(from, answer);
        }
        if (auto wrong = g.check(willing); !wrong.empty())
            return wrong;
    }
    return "";
}

} // namespace

TEST_CASE("three-phase commit: all want it, or nobody gets it", "[transaction]")
{
    for (bool const willing : {true, false}) {
        group g({true, willing, true}, three_phase_rule::majority);
        CHECK(g.run(g.lead()) == willing);
        for (auto const& m : g.members)
            CHECK(m.at() == (willing ? place::committed : place::aborted));
    }
}

TEST_CASE(
    "three-phase commit: G15 the coordinator dies at any moment, and the others come to an end",
    "[transaction]")
{
    auto const rule = GENERATE(three_phase_rule::majority, three_phase_rule::the_living);
    int committed = 0;
    for (int steps = 0; steps != 12; ++steps) {
        group g({true, true, true}, rule);
        g.leaders.reserve(2);
        g.run(g.lead(), {}, steps); // Member 0 leads, and dies with its place.
        auto const before = g.members[0].at();
        auto const end = g.run(g.lead(), {0});
        REQUIRE(end.has_value());
        CHECK(g.check({true, true, true}).empty());
        if (before == place::committed)
            CHECK(*end);
        committed += *end;
    }
    CHECK(committed > 2);
    CHECK(committed < 12);
}

TEST_CASE("three-phase commit: G18 without a majority they wait, and go on when there is one again",
          "[transaction]")
{
    group g({true, true, true, true, true}, three_phase_rule::majority);
    g.leaders.reserve(3);
    g.run(g.lead(), {}, 7); // Some are ready to commit.
    CHECK(!g.run(g.lead(), {0, 1, 2}));
    CHECK(g.run(g.lead(), {0, 1}).has_value());
    CHECK(g.check({true, true, true, true, true}).empty());
}

TEST_CASE(
    "three-phase commit: G17 a coordinator that was only slow agrees with a majority, not with "
    "the living",
    "[transaction]")
{
    auto const rule = GENERATE(three_phase_rule::majority, three_phase_rule::the_living);
    group g({true, true, true}, rule);
    g.leaders.reserve(2);
    auto& slow = g.lead();
    for (std::size_t m = 0; m != 3; ++m)
        slow.handle(m, *g.members[m].handle(slow.order()));
    CHECK(g.run(g.lead(), {0}) == false); // Nobody has told the others that all are ready.
    slow.handle(0, *g.members[0].handle(slow.order()));
    slow.suspect(1);
    slow.suspect(2);
    CHECK(slow.decision().has_value() == (rule == three_phase_rule::the_living));
    g.members[0].handle(slow.order());
    CHECK(g.check({true, true, true}) ==
          (rule == three_phase_rule::the_living ? "they disagree" : ""));
}

TEST_CASE("three-phase commit: G16 majorities agree whatever the network does, the living do not",
          "[transaction]")
{
    auto const* const only = std::getenv("PERDURE_SEED");
    std::uint32_t const first = only ? static_cast<std::uint32_t>(std::atoll(only)) : 1;
    std::uint32_t const last = only ? first : by_depth(20'000u, 20'000u, 2'000u);
    int split = 0;
    for (auto seed = first; seed <= last; ++seed) {
        INFO("PERDURE_SEED=" << seed << " repeats this");
        REQUIRE(search(seed, three_phase_rule::majority).empty());
        split += search(seed, three_phase_rule::the_living) == "they disagree";
    }
    if (!only)
        CHECK(split > 50);
}

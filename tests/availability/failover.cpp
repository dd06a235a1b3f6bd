// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "availability/simulated_failover.hpp"
#include "availability/support.hpp"
#include <perdure/availability/failover.hpp>
#include <perdure/availability/markov/explore.hpp>
#include <perdure/availability/markov/steady.hpp>

#include <chrono>
#include <cstddef>
#include <stdexcept>
#include <vector>

using namespace perdure::availability;
using namespace perdure::tests;
using namespace std::chrono_literals;

namespace {

struct group_state {
    int up;
    int failover; ///< 0: none, 1: one that works, 2: one that has failed
    bool operator==(group_state const&) const = default;
};

/// The exact unavailability. A failover begins only if enough nodes remain.
double by_chain(int n, int needed, two_state node, failover_time time)
{
    auto const model = explore(group_state{n, 0}, [&](group_state s, auto const& next) {
        bool const fails_over = s.failover == 0 && s.up > needed;
        if (fails_over) {
            next({s.up - 1, 1}, (1 - time.failure_chance) * node.failures());
            next({s.up - 1, 2}, time.failure_chance * node.failures());
        }
        next({s.up - 1, s.failover}, (s.up - (fails_over ? 1 : 0)) * node.failures());
        next({s.up + 1, s.failover}, (n - s.up) * node.repairs());
        if (s.failover != 0)
            next({s.up, 0}, rate::per(s.failover == 1 ? time.usual : time.if_failed));
    });
    auto const down = model.where([&](group_state s) { return s.up < needed || s.failover != 0; });
    return long_run(model.chain, down).value;
}

} // namespace

TEST_CASE("failover: closed forms", "[availability]")
{
    constexpr two_state database(mtbf(days(90)), mttr(2h));
    auto const seconds_a_year = [](unavailability u) { return u.downtime(days(365)).count(); };
    CHECK_THAT(seconds_a_year(failover_pair(database, {0s})), WithinAbs(27, 0.5));
    CHECK_THAT(seconds_a_year(failover_pair(database, {60s})) / 60, WithinAbs(4.5, 0.05));
    CHECK_THAT(seconds_a_year(failover_pair(database, {60s, 0.05, 30min})) / 60,
               WithinAbs(10.4, 0.05));

    // Nodes are down 1 % of the time, and a leader of 99 h is followed by 1 h without one.
    constexpr two_state node(mtbf(99h), mttr(1h));
    CHECK_THAT(failover_pair(node, {1h}).value(), WithinRel(1 - 0.9999 * 0.99, 1e-12));
    CHECK_THAT(majority_with_election(3, node, {30min, 0.25, 150min}).value(),
               WithinRel(1 - (1 - 0.000298) * 0.99, 1e-12));
    CHECK(majority_with_election(5, node, {2s}) == leader_based(5, node, 2s).independent);
    static_assert(failover_pair(database, {60s}) > parallel({database, database}));
}

TEST_CASE("failover: the formulas are as close to the exact chain as they promise",
          "[availability]")
{
    for (two_state const node :
         {two_state(mtbf(days(90)), mttr(2h)), two_state(mtbf(100h), mttr(5h)),
          two_state(mtbf(days(30)), mttr(1min))}) {
        for (failover_time const time : {failover_time{2s}, {60s, 0.05, 30min}, {3h, 0.5, 9h}}) {
            double const u = node.steady_state().value();
            auto const check = [&](unavailability formula, double exact, double margin) {
                CAPTURE(u, time.usual.count());
                CHECK(formula >= exact * (1 - 1e-9));
                CHECK(formula <= exact * (1 + margin));
            };
            check(failover_pair(node, time), by_chain(2, 1, node, time), 2 * u);
            check(majority_with_election(3, node, time), by_chain(3, 2, node, time), 3.3 * u);
            check(majority_with_election(5, node, time), by_chain(5, 3, node, time), 5 * u);
        }
    }
}

TEST_CASE("failover: a simulation with fixed failover times agrees", "[availability]")
{
    two_state const node(mtbf(100h), mttr(1h));
    failover_time const time{1min, 0.05, 30min};
    auto const simulated = [](std::size_t n, std::ptrdiff_t needed) {
        constexpr double hours = 1e7;
        random_numbers random(1);
        simulated_failover group{std::vector<simulated_failover::node>(n, {100, 1}), needed,
                                 1. / 60, 0.05, 0.5};
        return group.downtime(hours, random) / hours;
    };
    CHECK_THAT(failover_pair(node, time).value(), WithinRel(simulated(2, 1), 0.03));
    CHECK_THAT(majority_with_election(3, node, time).value(), WithinRel(simulated(3, 2), 0.03));
}

TEST_CASE("failover: wrong arguments are named", "[availability]")
{
    two_state const node(mtbf(100h), mttr(1h));
    auto const refusal = [&](failover_time time) {
        return message_of<std::invalid_argument>([&] { (void)failover_pair(node, time); });
    };
    CHECK(refusal({-1s}).starts_with("usual is -1"));
    CHECK(refusal({1s, 5, 1h}).starts_with("failure_chance is 5"));
    CHECK(refusal({1s, 0.05}).starts_with("if_failed is 0"));
    CHECK_THROWS_AS(majority_with_election(0, node, {1s}), std::invalid_argument);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "availability/support.hpp"
#include <perdure/availability/quorum.hpp>

#include <cmath>
#include <vector>

using namespace perdure::availability;
using namespace std::chrono_literals;
using perdure::tests::WithinRel;

TEST_CASE("majority_of: closed forms, and what correlation does to them", "[availability]")
{
    CHECK_THAT(majority_of(3, unavailability(0.01)).independent.value(), WithinRel(2.98e-4, 1e-13));
    CHECK_THAT(majority_of(5, unavailability(0.01)).independent.value(),
               WithinRel(9.8506e-6, 1e-13));
    CHECK_THAT(majority_of(7, unavailability(1e-3)).independent.value(),
               WithinRel(3.491606998e-11, 1e-9));
    auto const five = majority_of(5, unavailability(0.01));
    // u = 0.01: the common cause alone is 1e-4 at 1 %, ten times the independent answer.
    double const own = 0.0099;
    double const rest = 10 * std::pow(own, 3) * std::pow(1 - own, 2) +
                        5 * std::pow(own, 4) * (1 - own) + std::pow(own, 5);
    CHECK_THAT(five.beta_1_percent.value(), WithinRel(1e-4 + rest * (1 - 1e-4), 1e-12));
    CHECK(five.beta_10_percent > 1e-3);
    // Seven nodes are hardly better than five then.
    auto const seven = majority_of(7, unavailability(0.01));
    CHECK(seven.beta_10_percent.value() > 0.99 * five.beta_10_percent.value());
    CHECK(seven.independent.value() < 0.05 * five.independent.value());
    // An even number of nodes is worse than one less.
    CHECK(majority_of(4, unavailability(0.01)).independent >
          majority_of(3, unavailability(0.01)).independent);
    CHECK(majority(1) == 1);
    CHECK(majority(4) == 3);
}

TEST_CASE("redundant_k_of_n: different units share the common cause of the best", "[availability]")
{
    std::vector<unavailability> const units = {unavailability(0.01), unavailability(0.02),
                                               unavailability(0.03)};
    auto const r = redundant_k_of_n(2, units);
    CHECK(r.independent == k_of_n(2, units));
    CHECK(r.beta_1_percent > r.independent);
    CHECK(r.beta_10_percent.value() > 1e-3);
    std::vector<unavailability> const same(3, unavailability(0.01));
    CHECK_THAT(
        redundant_k_of_n(2, same).beta_10_percent.value(),
        WithinRel(redundant_k_of_n(2, 3, unavailability(0.01)).beta_10_percent.value(), 1e-13));
}

TEST_CASE("redundant_k_of_n: a common cause does not improve the worse units", "[availability]")
{
    std::vector<unavailability> const units = {unavailability(0.01), unavailability(0.01),
                                               unavailability(1e-6)};
    auto const r = redundant_k_of_n(2, units);
    CHECK(r.beta_1_percent > r.independent);
    CHECK_THAT(r.beta_10_percent.value(), WithinRel(r.independent.value() + 1e-7, 1e-4));
}

TEST_CASE("leader_based: elections dominate where repair is fast", "[availability]")
{
    two_state const node(mtbf(720h), mttr(1min));
    auto const three = leader_based(3, node, 10s);
    double const electing = 10 / (720 * 3600 + 10.);
    CHECK_THAT(three.independent.value(),
               WithinRel(electing + (1 - electing) *
                                        majority_of(3, unavailability(node)).independent.value(),
                         1e-13));
    CHECK(three.independent.value() < 1.01 * electing);
    CHECK(leader_based(3, node, 0s).independent ==
          majority_of(3, unavailability(node)).independent);
    CHECK_THROWS_AS(leader_based(3, node, -1s), std::invalid_argument);
}

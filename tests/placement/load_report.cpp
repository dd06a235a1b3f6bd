// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "placement/support.hpp"
#include <perdure/placement/load_report.hpp>

#include <limits>

using namespace placement_test;
using Catch::Matchers::WithinAbs;
using Catch::Matchers::WithinRel;

TEST_CASE("measure_load: balance, zones, traffic", "[placement]")
{
    placement_rules rules;
    rules.at_most_per_zone = placement_rules::copies_max;
    rules.slots = 1024;
    auto nodes = cluster(8, 2);
    for (std::size_t i = 0; i != 8; i += 2)
        nodes[i].weight = 3; // zone-0
    placement_map map(rules, nodes);
    std::vector<double> traffic(1024, 1);
    traffic[77] = 1024;
    auto const report = measure_load(map, traffic);
    double most = 0, sum = 0;
    std::uint32_t zone = 0;
    for (auto i : map.indexes()) {
        auto const relative = map.copies_on(i) / map.node(i).weight * 16 / 3072;
        most = std::max(most, relative);
        sum += (relative - 1) * (relative - 1);
        if (map.node(i).zone == "zone-0")
            zone += map.copies_on(i);
    }
    CHECK_THAT(report.copies.peak_to_average, WithinRel(most, 1e-12));
    CHECK_THAT(report.copies.coefficient_of_variation, WithinRel(std::sqrt(sum / 8), 1e-12));
    CHECK(report.copies.idle == 0);
    REQUIRE(report.zones.size() == 2);
    CHECK_THAT(report.zones[0].nodes_share, WithinRel(0.75, 1e-12));
    CHECK_THAT(report.zones[0].copies_share, WithinRel(zone / 3072.0, 1e-12));
    CHECK(report.hottest_slot == 77);
    CHECK_THAT(report.hottest_share, WithinRel(1024 / 2047.0, 1e-12));
    CHECK(report.traffic.peak == map.primary(77));
    CHECK(report.text().find("hottest slot: 77") != std::string::npos);

    // Sizes: all bytes in one slot, so that all but its owners are idle.
    std::vector<std::uint64_t> sizes(1024, 0);
    sizes[5] = 100;
    auto const one = measure_load(map, {}, sizes);
    CHECK(one.copies.idle == 5);
    CHECK(one.primaries.idle == 7);
    CHECK(one.primaries.peak == map.primary(5));
    CHECK(one.text().find("traffic") == std::string::npos);

    CHECK(measure_load(placement_map()).copies.peak_to_average == 0);
    traffic[3] = -1;
    CHECK_THROWS_AS(measure_load(map, traffic), std::invalid_argument);
    traffic[3] = std::numeric_limits<double>::quiet_NaN();
    CHECK_THROWS_AS(measure_load(map, traffic), std::invalid_argument);
    traffic.pop_back();
    CHECK_THROWS_AS(measure_load(map, traffic), std::invalid_argument);
    sizes.pop_back();
    CHECK_THROWS_AS(measure_load(map, {}, sizes), std::invalid_argument);
}

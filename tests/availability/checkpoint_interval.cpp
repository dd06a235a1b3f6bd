// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "availability/support.hpp"
#include <perdure/availability/checkpoint_interval.hpp>

#include <boost/math/special_functions/lambert_w.hpp>
#include <boost/multiprecision/cpp_bin_float.hpp>

using namespace perdure::availability;
using namespace std::chrono_literals;
using perdure::tests::message_of;
using perdure::tests::random_numbers;
using perdure::tests::WithinRel;
using wide = boost::multiprecision::cpp_bin_float_50;

TEST_CASE("checkpoint intervals: Daly's three figures", "[availability]")
{
    // J. T. Daly, FGCS 22 (2006), figures 3 to 5: save 5 min, restart 10 min.
    struct row {
        duration mtbf_;
        double young, exact;
        double stretch, stretch_of_young;
    };
    row const rows[] = {
        {24h, 120, 116.6900733, 1.09576356491, 1.09579832755},
        {6h, 60, 56.714002, 1.22043281364, 1.22073878946},
        {15min, 12.24744871, 9.166502821, 5.00831828987, 5.14703886424}};
    for (auto const& r : rows) {
        CAPTURE(r.mtbf_.count());
        mtbf const m(r.mtbf_);
        auto const young = snapshot_interval(5min, m, 1);
        CHECK_THAT(young / minutes(1), WithinRel(r.young, 1e-9));
        CHECK_THAT(optimal_interval(5min, m) / minutes(1), WithinRel(r.exact, 1e-8));
        CHECK_THAT(expected_stretch(optimal_interval(5min, m), 5min, 10min, m),
                   WithinRel(r.stretch, 1e-11));
        CHECK_THAT(expected_stretch(young, 5min, 10min, m),
                   WithinRel(r.stretch_of_young, 1e-11));
    }
}

TEST_CASE("optimal_interval: solves the equation of Lambert's W to the last digits",
          "[availability]")
{
    random_numbers random(91);
    for (int i = 0; i < 200; ++i) {
        double const s = std::pow(10., 16 * random.uniform() - 14); // save / mtbf
        double const y = optimal_interval(duration(s), mtbf(duration(1))).count();
        // In 50 digits: the exact solution is near, by one Newton step from y.
        wide const exact =
            wide(y) - (-log1p(-wide(y)) - wide(y) - wide(s)) * (1 - wide(y)) / wide(y);
        CAPTURE(s, y);
        if (y < 0.999) {
            REQUIRE_THAT(y, WithinRel(static_cast<double>(exact), 1e-14));
        }
    }
    // Boost's W agrees where it has digits.
    CHECK_THAT(optimal_interval(1h, mtbf(1h)) / hours(1),
               WithinRel(1 + boost::math::lambert_w0(-std::exp(-2.)), 1e-14));
    CHECK_THAT(optimal_interval(100h, mtbf(1h)) / hours(1), WithinRel(1, 1e-14));
}

TEST_CASE("optimal_interval: is the minimum, and a flat one", "[availability]")
{
    for (auto m : {mtbf(24h), mtbf(6h), mtbf(15min)}) {
        auto const best = optimal_interval(5min, m);
        double const least = expected_stretch(best, 5min, 10min, m);
        for (double factor : {0.5, 0.7, 0.99, 1.01, 1.3, 2.}) {
            CHECK(expected_stretch(factor * best, 5min, 10min, m) > least);
        }
        // 30 % off costs 0.3 to 1.0 % at 24 h and 6 h, 2 to 4 % at 15 min; a factor of 2 off 2 to
        // 4 % and 14 to 19 %.
        bool const rare = m > mtbf(1h);
        for (double factor : {0.7, 1.3}) {
            double const cost = expected_stretch(factor * best, 5min, 10min, m) / least - 1;
            CHECK(cost > (rare ? 0.002 : 0.02));
            CHECK(cost < (rare ? 0.01 : 0.04));
        }
        for (double factor : {0.5, 2.}) {
            double const cost = expected_stretch(factor * best, 5min, 10min, m) / least - 1;
            CHECK(cost > (rare ? 0.015 : 0.13));
            CHECK(cost < (rare ? 0.045 : 0.2));
        }
    }
}

TEST_CASE("expected_stretch: agrees with a simulated run", "[availability]")
{
    random_numbers random(92);
    double const m = 60, interval = 20, save = 3, restart = 5; // minutes
    double t = 0;
    constexpr int rounds = 40000;
    auto const next = [&] { return -m * std::log1p(-random.uniform()); };
    for (int i = 0; i < rounds; ++i) {
        double failure = next();
        while (failure < interval + save) {
            t += failure;
            for (failure = next(); failure < restart; failure = next()) {
                t += failure;
            }
            t += restart;
            failure = next();
        }
        t += interval + save;
    }
    double const stretch =
        expected_stretch(minutes(interval), minutes(save), minutes(restart), mtbf(minutes(m)));
    CHECK_THAT(t / (rounds * interval), WithinRel(stretch, 0.01));
}

TEST_CASE("optimal_interval: carries the interval of the MTBF", "[availability]")
{
    estimate<mtbf> const measured{mtbf(24h), mtbf(12h), mtbf::infinite(), confidence::lower(0.9)};
    auto const e = optimal_interval(5min, measured);
    CHECK(e.value == optimal_interval(5min, mtbf(24h)));
    CHECK(e.lower == optimal_interval(5min, mtbf(12h)));
    CHECK(e.upper.count() == detail::infinity);
}

TEST_CASE("snapshot_interval: quick replay allows rare snapshots", "[availability]")
{
    CHECK_THAT(snapshot_interval(5min, mtbf(24h), 0.01) / snapshot_interval(5min, mtbf(24h), 1),
               WithinRel(10, 1e-14));
    CHECK_THROWS_AS(snapshot_interval(5min, mtbf(24h), 0), std::invalid_argument);
}

TEST_CASE("checkpoint intervals: refuse what has no optimum", "[availability]")
{
    CHECK(message_of<std::invalid_argument>([] {
              snapshot_interval(0s, mtbf(1h), 1);
          }).find("save is 0") == 0);
    CHECK_THROWS_AS(optimal_interval(1s, mtbf::infinite()), std::invalid_argument);
    CHECK_THROWS_AS(optimal_interval(1s, mtbf(0s)), std::invalid_argument);
    CHECK_THROWS_AS(expected_stretch(0s, 1s, 1s, mtbf(1h)), std::invalid_argument);
}

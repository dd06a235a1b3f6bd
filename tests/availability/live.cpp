// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "availability/support.hpp"
#include "support/depth.hpp"
#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>

#include <array>
#include <cmath>
#include <cstdio>
#include <string>
#include <vector>

using namespace perdure::availability;
using namespace std::chrono_literals;
using perdure::tests::message_of;
using perdure::tests::random_numbers;
using perdure::tests::WithinRel;

namespace {

auto const service = [](std::span<unavailability const> u) {
    return series({u[0], parallel(u.subspan(1))});
};
assumption const plan{two_state(mtbf(720h), mttr(10min)), 0.5};
std::vector<live_unit> const units = {{"switch", plan}, {"left", plan}, {"right", plan}};

auto at(std::chrono::steady_clock::duration t)
{
    return std::chrono::steady_clock::time_point(t);
}
auto const sure = confidence::two_sided(0.9);
auto const all_needed = [](std::span<unavailability const> u) { return series(u); };

} // namespace

TEST_CASE("live: begins with the plan and learns from events", "[availability]")
{
    live l(service, units, at(0s));
    double const u = plan.plan.steady_state().value();
    CHECK_THAT(l.value(at(0s)).value(), WithinRel(u + (1 - u) * u * u, 1e-13));
    CHECK(l.works_now());

    l.handle_down(1, at(100h));
    CHECK_FALSE(l.is_up(1));
    CHECK(l.works_now());
    l.handle_down(2, at(100h));
    CHECK_FALSE(l.works_now());
    l.handle_up(1, at(100h + 15min));
    l.handle_up(2, at(103h));
    CHECK(l.works_now());
    CHECK(l.seen(1, at(200h)) == evidence(1, 1, 199h + 45min, 15min));
    // Both fit the plan: (0.5 + 1) failures in (360 + 199.75) h, and as many repairs in (5 + 15) min.
    CHECK_THAT(l.posterior(1, at(200h)).value().value(),
               WithinRel((1 / 3.) / (1 / 3. + 360 + 199.75), 1e-13));
    live quiet(service, units, at(0s));
    CHECK(l.value(at(200h)) > quiet.value(at(200h)));
    // Time without failures speaks for it again.
    CHECK(l.value(at(5000h)) < l.value(at(200h)));
}

TEST_CASE("live: reports what it knows, how sure, and what breaks it", "[availability]")
{
    live l(service, units, at(0s));
    l.handle_down(1, at(100h));
    l.handle_up(1, at(101h));
    auto const r = l.report(at(200h), sure);
    CHECK(r.value == l.value(at(200h)));
    CHECK(r.believed.lower < r.believed.value);
    CHECK(r.believed.value < r.believed.upper);
    REQUIRE(r.units.size() == 3);
    CHECK(r.units[0].name == "switch");
    CHECK(r.units[0].between_failures.value.is_infinite());
    CHECK(r.units[0].measured.upper == 1);
    CHECK(r.units[0].believed.upper < 0.1);
    CHECK(r.units[1].seen.failures == 1);
    CHECK_THAT(r.units[1].to_repair.value.in(hours(1)), WithinRel(1, 1e-14));
    auto const data = estimate_unavailability(r.units[1].seen, ended::at_time, sure);
    CHECK(r.units[1].measured.upper == data.upper);
    CHECK(r.units[0].share > 0.9);
    REQUIRE(r.broken_by.size() == 2);
    CHECK(r.broken_by[0].parts == std::vector<std::size_t>{0});
    // The same again, and as text.
    CHECK(l.report(at(200h), sure).believed.upper == r.believed.upper);
    auto const text = to_text(r);
    CHECK(text.find("single point of failure: switch") != std::string::npos);
    CHECK(text.find("left") != std::string::npos);
}

TEST_CASE("live: corrects for its detector", "[availability]")
{
    live perfect(service, units, at(0s));
    live slow(service, units, at(0s), detector_quality{30min, {}, {}, {}});
    for (auto* l : {&perfect, &slow}) {
        l->handle_down(0, at(100h));
        l->handle_up(0, at(101h));
    }
    CHECK(slow.seen(0, at(200h)).down == 90min);
    CHECK(perfect.seen(0, at(200h)).down == 1h);
    CHECK(slow.value(at(200h)) > perfect.value(at(200h)));
    slow.handle_down(0, at(210h));
    slow.handle_false_alarm(0, at(211h));
    CHECK(slow.seen(0, at(220h)).failures == 1);
}

TEST_CASE("live: evidence survives restarts", "[availability]")
{
    live first(service, units, at(0s));
    first.handle_down(1, at(100h));
    first.handle_up(1, at(101h));
    first.handle_down(2, at(150h)); // still down when the program stops
    auto const saved = first.save(at(200h));

    // The next run counts time from anew; right has come back meanwhile.
    live second(service, units, at(0s));
    CHECK(second.load(saved).empty());
    for (std::size_t i = 0; i < 3; ++i) {
        CHECK(second.seen(i, at(0s)) == first.seen(i, at(200h)));
    }
    second.handle_down(1, at(50h));
    second.handle_up(1, at(51h));
    CHECK(second.seen(1, at(100h)) == evidence(2, 2, 298h, 2h));
    // A third run has the evidence of both.
    live third(service, units, at(0s));
    third.load(second.save(at(100h)));
    CHECK(third.seen(1, at(0s)) == evidence(2, 2, 298h, 2h));
    CHECK(third.value(at(0s)) == second.value(at(100h)));

    // Other units, or a damaged file.
    live other(service, {{"switch", plan}, {"middle", plan}, {"right", plan}}, at(0s));
    CHECK(other.load(saved) == std::vector<std::string>{"left"});
    CHECK(other.seen(1, at(0s)) == evidence());
    auto damaged = saved;
    damaged[40] ^= 1;
    live untouched(service, units, at(0s));
    CHECK_THROWS_AS(untouched.load(damaged), std::invalid_argument);
    CHECK(untouched.seen(1, at(0s)) == evidence());
}

TEST_CASE("live: comes to believe the truth", "[availability]")
{
    random_numbers random(181);
    auto const exponential = [&](double mean) { return -mean * std::log1p(-random.uniform()); };
    live l(service, units, at(0s));
    double const up[] = {500, 50, 80}, down[] = {0.2, 2, 1}; // the plan is far off
    for (std::size_t i = 0; i < 3; ++i) {
        for (double t = exponential(up[i]); t < 1e5;) {
            l.handle_down(
                i, at(std::chrono::duration_cast<std::chrono::steady_clock::duration>(hours(t))));
            t += exponential(down[i]);
            l.handle_up(
                i, at(std::chrono::duration_cast<std::chrono::steady_clock::duration>(hours(t))));
            t += exponential(up[i]);
        }
    }
    auto const u = [&](std::size_t i) { return down[i] / (up[i] + down[i]); };
    double const truth = u(0) + (1 - u(0)) * u(1) * u(2);
    auto const r = l.report(at(100000h), sure);
    CHECK_THAT(r.value.value(), WithinRel(truth, 0.1));
    CHECK(r.believed.lower < truth);
    CHECK(r.believed.upper > truth);
    CHECK(r.believed.upper.value() / r.believed.lower.value() < 1.3);
}

TEST_CASE("live: a plan gives way to a crash loop, whatever its weight", "[availability]")
{
    for (double const weight : {0.5, 100.}) {
        live l(all_needed, {{"a", {plan.plan, weight}}}, at(0s));
        for (auto t = 0min; t != 24h; ++t) {
            l.handle_down(0, at(t + 30s));
            l.handle_up(0, at(t + 60s));
        }
        auto const r = l.report(at(24h), sure, {100, 1});
        CHECK_THAT(r.value.value(), WithinRel(0.5, 1e-3));
        CHECK(r.believed.lower < 0.5);
        CHECK(r.believed.upper > 0.5);
        CHECK(l.measured(at(24h), 24h) == measured_window{12h, 12h});
    }
}

// PERDURE_THOROUGH=1 takes more runs, and prints the table of docs/availability/live.md.
TEST_CASE("live: its 90 % interval covers the truth, however wrong the plan is", "[availability]")
{
    bool const is_thorough = thorough();
    int const runs = by_depth(4000, 300, 300);
    random_numbers random(191);
    auto const exponential = [&](duration mean) { return -mean * std::log1p(-random.uniform()); };
    auto const coverage = [&](duration up, duration down, double failures) {
        using time_point = std::chrono::time_point<std::chrono::steady_clock, duration>;
        time_point const begin{}, end = begin + failures * (up + down);
        double const truth = down / (up + down);
        int covered = 0;
        for (int run = 0; run != runs; ++run) {
            live l(all_needed, {{"a", plan}}, begin);
            for (auto t = begin + exponential(up); t < end; t += exponential(up)) {
                l.handle_down(0, t);
                if (t += exponential(down); t < end)
                    l.handle_up(0, t);
            }
            auto const p = l.posterior(0, end);
            covered += p.quantile(0.05) < truth && p.quantile(0.95) > truth;
        }
        return 100. * covered / runs;
    };
    using factors = std::array<double, 2>; // of the plan's failure rate and repair rate
    for (auto const [failing, repairing] :
         std::vector<factors>{{1e-3, 1}, {1e-2, 1}, {0.1, 1}, {1, 1}, {10, 1}, {100, 1}, {1e3, 1},
                              {1, 1e-3}, {1, 0.1}, {1, 10}, {1, 1e3}}) {
        std::vector<double> row;
        for (double const failures : {0.3, 1., 3., 10., 30.}) {
            CAPTURE(failing, repairing, failures);
            if (failures < 3 && !is_thorough)
                continue;
            row.push_back(coverage(duration(720h) / failing, duration(10min) / repairing, failures));
            CHECK(row.back() >= (failures < 3 ? 0 : failures < 10 ? 74 : 83));
            CHECK(row.back() <= (failures < 10 ? 100 : 96));
        }
        if (is_thorough)
            std::printf("| %g | %g | %.0f | %.0f | %.0f | %.0f | %.0f |\n", failing, repairing,
                        row[0], row[1], row[2], row[3], row[4]);
    }
}

TEST_CASE("live: events at one instant leave its figures finite", "[availability]")
{
    live l(all_needed, {{"a", plan}}, at(0s));
    for (int i = 0; i != 1000; ++i) {
        l.handle_down(0, at(0s));
        l.handle_up(0, at(0s));
    }
    for (auto const later : {0ns, 1ns})
        CHECK_NOTHROW(l.report(at(later), sure, {4, 1}));
}

TEST_CASE("live: measures the share of a recent window", "[availability]")
{
    live l(service, units, at(0s));
    CHECK(l.measured(at(0s)).value() == 0);
    l.handle_down(1, at(10min)); // The other one serves.
    l.handle_down(2, at(20min));
    CHECK(l.measured(at(25min)) == measured_window{20min, 5min});
    l.handle_up(1, at(26min));
    CHECK(l.measured(at(1h)).value() == 0.1);
    CHECK(l.measured(at(83min)) == measured_window{57min, 3min});
    CHECK(l.measured(at(2h)) == measured_window{1h});
    CHECK(l.measured(at(2h), 24h) == measured_window{114min, 6min});
    CHECK_THROWS_AS(l.measured(at(2h), 0s), std::invalid_argument);

    // It forgets the oldest changes, and reports the shorter window.
    live flapping(all_needed, {{"a", plan}}, at(0s));
    for (auto t = 0s; t != 20'000s; t += 2s) {
        flapping.handle_down(0, at(t + 1s));
        flapping.handle_up(0, at(t + 2s));
    }
    CHECK(flapping.measured(at(20'000s), 24h) == measured_window{9000s, 9000s});

    // The model is not called before it has its units, nor with those of another time.
    live late(service, {}, at(0s));
    late.assign(units, at(1min));
    CHECK(late.measured(at(3min)) == measured_window{2min});
}

TEST_CASE("live: a leave is no failure, and hides none", "[availability]")
{
    live l(service, units, at(0s));
    l.handle_leave(1, at(10min));
    CHECK(l.state(1) == unit_state::left);
    l.handle_down(2, at(20min)); // Neither alone would stop the service.
    l.handle_up(2, at(21min));
    l.handle_leave(2, at(30min));
    CHECK_FALSE(l.works_now());
    l.handle_down(0, at(40min));
    l.handle_up(0, at(42min));
    l.handle_up(1, at(50min));
    CHECK(l.measured(at(1h)) == measured_window{39min, 3min, 18min});
    CHECK(l.seen(1, at(1h)) == evidence(0, 0, 20min, 0s));
    CHECK(to_text(l.report(at(1h), sure, {4, 1})).find("away for 40.0 min") != std::string::npos);

    // The next run hears neither of them, but knows which one had left.
    live next(service, units, at(0s));
    next.load(l.save(at(1h)));
    next.handle_unheard(1, at(5s));
    next.handle_unheard(2, at(5s));
    auto const r = next.report(at(1min), sure, {4, 1});
    CHECK(r.units[1].state == unit_state::down);
    CHECK(r.units[1].left == 40min);
    CHECK(r.units[2].state == unit_state::left);
    CHECK(r.units[2].left == 31min);
}

TEST_CASE("live: a slow start costs its time, and leaves the plan alone", "[availability]")
{
    live l(all_needed, {{"a", plan}}, at(0s));
    l.handle_unheard(0, at(5s));
    CHECK_FALSE(l.is_up(0));
    CHECK(l.value(at(240h)) > 0.3); // if it never comes
    l.handle_up(0, at(20s));
    CHECK(l.seen(0, at(1min)) == evidence(0, 0, 40s, 20s));
    CHECK_THAT(l.value(at(1min)).value(), WithinRel(plan.plan.steady_state().value(), 0.1));
}

TEST_CASE("live: its own node is unobserved, until an outage of it is known", "[availability]")
{
    live first(all_needed, {{"1", plan}}, at(0s));
    live l(all_needed, {{"1", plan}}, at(0s));
    l.load(first.save(at(9000h))); // as a release wrote it that did not know its own node
    l.set_observer(1);
    CHECK(l.state(0) == unit_state::unobserved);
    CHECK(l.works_now());
    CHECK(l.value(at(1000h)) == first.value(at(0s)));
    l.handle_down(0, at(1000h));
    l.handle_up(0, at(1001h));
    CHECK(l.state(0) == unit_state::up);
    CHECK(l.seen(0, at(1001h)) == evidence(1, 1, 10'000h, 1h));
}

TEST_CASE("what_changed: names the part that moved", "[availability]")
{
    live l(service, units, at(0s));
    auto const then = l.report(at(1000h), sure);
    l.handle_down(0, at(1100h));
    l.handle_up(0, at(1103h));
    auto const now = l.report(at(1200h), sure);
    auto const changes = what_changed(then, now);
    REQUIRE(changes.size() == 3);
    CHECK(changes[0].name == "switch");
    CHECK(changes[0].factor > 5);
    CHECK(changes[0].repair_factor > 5);
    CHECK(changes[0].nines < -0.5);
    CHECK_THAT(changes[0].nines, WithinRel(now.value.nines() - then.value.nines(), 0.01));
    CHECK(changes[1].factor < 1); // 200 h more without a failure
}

TEST_CASE("live: feeds what_if with what it has learnt", "[availability]")
{
    live l(service, units, at(0s));
    what_if trial(l.model(), l.units(at(100h)));
    CHECK_THAT(trial.before().value(), WithinRel(l.value(at(100h)).value(), 1e-13));
    CHECK(trial.duplicate(0).ranked()[0].nines_gained > 1);
}

TEST_CASE("live: refuses units that cannot be told apart or believed", "[availability]")
{
    auto const refused = [](std::vector<live_unit> of) {
        return message_of<std::invalid_argument>([&] { live(service, std::move(of), at(0s)); });
    };
    CHECK(refused({{"a", plan}, {"a", plan}}) == "the unit 'a' is named twice");
    CHECK_FALSE(refused({{"a b", plan}}).empty());
    CHECK_FALSE(refused({{"", plan}}).empty());
    CHECK_FALSE(refused({{"a", {two_state(rate{}, rate{}), 1}}}).empty());
    live l(service, units, at(0s));
    CHECK_THROWS_AS(l.handle_down(3, at(0s)), std::out_of_range);
    live ten(service, {{"a", plan, false}, {"b", plan}, {"c", plan}}, at(0s));
    CHECK_FALSE(ten.works_now());
}

TEST_CASE("live: reports continue while mistakes explain a failure away", "[availability]")
{
    std::chrono::steady_clock::time_point const begin{};
    live<> seen([](auto parts) { return series(parts); },
                {{"a", {two_state(mtbf(720h), mttr(10min))}}}, begin,
                {.mistakes = rate::per(80h), .mistake = 2s});
    seen.handle_down(0, begin + 1h);
    seen.handle_up(0, begin + 1h + 1s);
    for (auto left = 65536s; left != 0s; left /= 2) {
        CAPTURE(left.count());
        CHECK_NOTHROW(seen.report(begin + 80h - left, confidence::two_sided(0.9), {4, 1}));
    }
}

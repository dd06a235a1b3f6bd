// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* How soon is a crash known, and how often is a healthy peer suspected? Every model on the same traces.
 *
 *     benchmark_detector_quality [--smoke] [--svg directory]
 *
 * The traces are simulated, 10^7 heartbeats with each of 5 seeds:
 *   M1     every 1 s; 1 % lost; exponential delays of mean 20 ms. Has an exact solution to check all this by.
 *   M2     a wide-area network: every 100 ms; 135 ms and lognormal delays of mean 6.7 and deviation 13.7 ms;
 *          0.05 % lost one by one, 0.35 % in bursts of 28 on average.
 *   M3     a local network whose senders pause: every 100 ms; 0.2 ms and exponential delays of mean 0.1 ms;
 *          one in 10^5 lost; before one slot in 10^4 the sender pauses for 0.2 s or more (Pareto, exponent 1.5, at
 *          most 10 s).
 *   local  a local network that loses 1 %: delays as in M3, no pauses.
 *
 * The detection time is that of a crash right after a heartbeat was sent, the worst moment, on average over all
 * heartbeats. A mistake is a suspicion that a later heartbeat ends.
 *
 * Each model has one option that trades detection time for mistakes. It is set on a trace of another seed so that
 * the mean detection time is the wanted one; all other options have their defaults.
 */

#include "support/expect_chen.hpp"
#include "support/measure.hpp"
#include "support/summary.hpp"
#include <perdure/detector/bertier.hpp>
#include <perdure/detector/chen.hpp>
#include <perdure/detector/configure.hpp>
#include <perdure/detector/exponential.hpp>
#include <perdure/detector/fixed_timeout.hpp>
#include <perdure/detector/phi_accrual.hpp>
#include <perdure/detector/quality.hpp>
#include <perdure/detector/quality_svg.hpp>
#include <perdure/detector/replay.hpp>
#include <perdure/detector/two_window.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <functional>
#include <memory>
#include <queue>
#include <random>
#include <span>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using seconds = observed_quality::duration;

namespace {

// -- traces ------------------------------------------------------------------------------------

struct arrival {
    std::uint64_t sequence;
    time_point sent, at;
};

class draws {
public:
    explicit draws(std::uint64_t seed) : random_(seed) {}
    /// In (0, 1].
    double share() { return (static_cast<double>(random_() >> 11) + 1) * 0x1p-53; }
    bool one_in(double n) { return share() * n <= 1; }
    double exponential(double mean) { return -mean * std::log(share()); }
    double lognormal(double mean, double deviation)
    {
        double const variance = std::log1p(deviation * deviation / (mean * mean));
        return mean * std::exp(std::sqrt(variance) * normal_(random_) - variance / 2);
    }
    /// The least value is `from`.
    double pareto(double from, double exponent) { return from * std::pow(share(), -1 / exponent); }

private:
    std::mt19937_64 random_;
    std::normal_distribution<double> normal_;
};

struct scenario {
    char const* name;
    std::chrono::nanoseconds interval;
    double loss;        ///< Of single heartbeats.
    double burst_every; ///< Heartbeats until a burst of losses begins, on average; 0: never.
    double pause_every; ///< Slots until the sender pauses, on average; 0: never.
    std::function<double(draws&)> delay{}; ///< In seconds.
};

std::vector<scenario> scenarios()
{
    auto const local = [](draws& d) { return 0.0002 + d.exponential(0.0001); };
    return {{"M1", 1s, 0.01, 0, 0, [](draws& d) { return d.exponential(0.02); }},
            {"M2", 100ms, 0.0005, 28 / 0.0035, 0,
             [](draws& d) { return 0.135 + d.lognormal(0.0067, 0.0137); }},
            {"M3", 100ms, 1e-5, 0, 1e4, local},
            {"local", 100ms, 0.01, 0, 0, local}};
}

/// Gives the arrivals of a trace in their order, block by block.
template <class TakeBlock>
void simulate(scenario const& s, std::uint64_t seed, std::size_t heartbeats, TakeBlock take)
{
    constexpr std::size_t block_size = 4096;
    draws random(seed);
    auto const later = [](arrival const& a, arrival const& b) { return a.at > b.at; };
    std::priority_queue<arrival, std::vector<arrival>, decltype(later)> on_the_way(later);
    std::vector<arrival> block;
    time_point resumes{};
    bool in_burst = false;
    for (std::uint64_t i = 0; i != heartbeats; ++i) {
        auto const sent = time_point(1000s) + i * s.interval;
        while (!on_the_way.empty() && on_the_way.top().at <= sent) {
            block.push_back(on_the_way.top());
            on_the_way.pop();
        }
        if (block.size() >= block_size) {
            take(std::span<arrival const>(block));
            block.clear();
        }
        if (s.pause_every != 0 && sent >= resumes && random.one_in(s.pause_every))
            resumes = sent + std::chrono::duration_cast<std::chrono::nanoseconds>(
                                 seconds(std::min(10., random.pareto(0.2, 1.5))));
        if (s.burst_every != 0)
            in_burst = in_burst ? !random.one_in(28) : random.one_in(s.burst_every);
        if (sent < resumes || in_burst || random.share() <= s.loss)
            continue;
        auto const delay =
            std::chrono::duration_cast<std::chrono::nanoseconds>(seconds(s.delay(random)));
        on_the_way.push({i, sent, sent + delay});
    }
    for (; !on_the_way.empty(); on_the_way.pop())
        block.push_back(on_the_way.top());
    take(std::span<arrival const>(block));
}

// -- models ------------------------------------------------------------------------------------

/// A model with its options, judging a trace.
struct judge {
    virtual ~judge() = default;
    virtual void hear(std::span<arrival const>, std::chrono::nanoseconds interval) = 0;
    virtual observed_quality quality() const = 0;
};

template <class Estimator>
struct judge_by final : judge {
    explicit judge_by(typename Estimator::options_type const& o) : replay(o) {}
    void hear(std::span<arrival const> block, std::chrono::nanoseconds interval) override
    {
        for (auto const& a : block)
            replay.handle_heartbeat({a.sequence, a.at, interval, true}, a.sent);
    }
    observed_quality quality() const override { return replay.quality(); }
    perdure::detail::quality_replay<Estimator> replay;
};

using judge_maker = std::function<std::unique_ptr<judge>()>;

struct model {
    char const* name;
    char const* option; ///< The one that is varied.
    std::function<std::unique_ptr<judge>(double)> with;
    judge_maker by_default;
};

std::chrono::nanoseconds to_time(double s)
{
    return std::max(1ns, std::chrono::duration_cast<std::chrono::nanoseconds>(seconds(s)));
}

template <class Estimator, class Set>
model make_model(char const* name, char const* option, Set set)
{
    return {
        name, option,
        [set](double value) {
            typename Estimator::options_type o;
            set(o, value);
            return std::make_unique<judge_by<Estimator>>(o);
        },
        [] { return std::make_unique<judge_by<Estimator>>(typename Estimator::options_type()); }};
}

std::vector<model> models()
{
    return {make_model<fixed_timeout>("fixed_timeout", "timeout",
                                      [](auto& o, double v) { o.timeout = to_time(v); }),
            make_model<chen>("chen", "margin", [](auto& o, double v) { o.margin = to_time(v); }),
            make_model<two_window>("two_window", "margin",
                                   [](auto& o, double v) { o.margin = to_time(v); }),
            make_model<bertier>("bertier", "margin_min",
                                [](auto& o, double v) { o.margin_min = to_time(v); }),
            make_model<phi_accrual>("phi_accrual", "min_deviation, without a pause",
                                    [](auto& o, double v) {
                                        o.acceptable_pause = 0s;
                                        o.min_deviation = to_time(v);
                                    }),
            make_model<exponential>("exponential", "threshold",
                                    [](auto& o, double v) { o.threshold = std::max(v, 1e-9); })};
}

// -- measuring ---------------------------------------------------------------------------------

struct runs {
    observed_quality all{};
    std::vector<double> rates{}; ///< Mistakes an hour, of each seed.

    /// Of the mean rate, 95 % sure, by Student's distribution over the seeds.
    double upper_bound() const
    {
        static constexpr double student[] = {0, 6.314, 2.920, 2.353,
                                             2.132}; // one-sided, n - 1 degrees
        auto const n = static_cast<double>(rates.size());
        double mean = 0, squares = 0;
        for (double const r : rates)
            mean += r / n;
        for (double const r : rates)
            squares += (r - mean) * (r - mean);
        return rates.size() < 2
                   ? INFINITY
                   : mean + student[rates.size() - 1] * std::sqrt(squares / (n - 1) / n);
    }
};

class measurement {
public:
    explicit measurement(bool smoke)
        : heartbeats_(smoke ? 20'000 : 10'000'000), seeds_(smoke ? 2 : 5)
    {
    }

    /// All on the same traces.
    std::vector<runs> run(scenario const& s, std::vector<judge_maker> const& makers) const
    {
        std::vector<runs> results(makers.size());
        for (std::uint64_t seed = 1; seed <= seeds_; ++seed) {
            std::vector<std::unique_ptr<judge>> judges;
            judges.reserve(makers.size());
            for (auto const& make : makers)
                judges.push_back(make ? make() : nullptr);
            simulate(s, seed, heartbeats_, [&](std::span<arrival const> block) {
                for (auto const& j : judges)
                    if (j)
                        j->hear(block, s.interval);
            });
            for (std::size_t i = 0; i != judges.size(); ++i)
                if (judges[i]) {
                    results[i].all += judges[i]->quality();
                    results[i].rates.push_back(judges[i]->quality().mistakes_per_hour());
                }
        }
        return results;
    }

private:
    std::size_t heartbeats_;
    std::uint64_t seeds_;
};

/// Finds the options that give a wanted detection time, on a trace that is used for nothing else.
class tuning {
public:
    tuning(scenario const& s, bool smoke) : interval_(s.interval)
    {
        simulate(s, 1001, smoke ? 5'000 : 200'000, [this](std::span<arrival const> block) {
            trace_.insert(trace_.end(), block.begin(), block.end());
        });
    }

    /// Nothing if the model cannot be that quick.
    judge_maker find(model const& m, double detection) const
    {
        double low = 0, high = 100;
        if (detection_with(m, low) > detection)
            return {};
        for (int i = 0; i != 30; ++i) {
            double const middle = (low + high) / 2;
            (detection_with(m, middle) > detection ? high : low) = middle;
        }
        return [with = m.with, low] { return with(low); };
    }

private:
    double detection_with(model const& m, double value) const
    {
        auto const j = m.with(value);
        j->hear(trace_, interval_);
        return j->quality().detection_time().count();
    }

    std::chrono::nanoseconds interval_;
    std::vector<arrival> trace_;
};

/// How the models compare at the same mean detection times.
struct comparison {
    std::vector<double> detections; ///< In seconds.
    std::vector<runs> results;      ///< Of the first model all detection times, and so on.

    runs const& of(std::size_t model, std::size_t detection) const
    {
        return results[model * detections.size() + detection];
    }
    std::vector<quality_curve> curves() const
    {
        std::vector<quality_curve> all;
        for (auto const& m : models()) {
            quality_curve c{m.name, {}};
            for (std::size_t d = 0; d != detections.size(); ++d)
                c.points.push_back(of(all.size(), d).all);
            all.push_back(std::move(c));
        }
        return all;
    }
};

/// Prints mistakes an hour, models by detection times. `computed` is one more row.
comparison compare(measurement const& measure, scenario const& s, bool smoke,
                   std::vector<double> detections, std::vector<double> const& computed = {})
{
    tuning const tuned(s, smoke);
    auto const list = models();
    std::vector<judge_maker> makers;
    for (auto const& m : list)
        for (double const d : detections)
            makers.push_back(tuned.find(m, d));
    comparison result{std::move(detections), measure.run(s, makers)};
    std::printf("\n%s: mistakes an hour at a mean detection time of\n\n| model (what is varied) |",
                s.name);
    for (double const d : result.detections)
        std::printf(" %g s |", d);
    std::printf("\n|---|");
    for (std::size_t i = 0; i != result.detections.size(); ++i)
        std::printf("---|");
    for (std::size_t m = 0; m != list.size(); ++m) {
        std::printf("\n| `%s` (`%s`) |", list[m].name, list[m].option);
        for (std::size_t d = 0; d != result.detections.size(); ++d)
            if (auto const& q = result.of(m, d).all; q.failures != 0)
                std::printf(" %.3g |", q.mistakes_per_hour());
            else
                std::printf(" - |"); // It cannot be that quick.
    }
    if (!computed.empty())
        std::printf("\n| computed for `chen` |");
    for (double const c : computed)
        std::printf(" %.3g |", c);
    std::printf("\n");
    std::fflush(stdout);
    return result;
}

/// What the formulas say of `chen` with that mean detection time.
expected_quality computed(scenario const& s, double detection, double delay_min, double delay_tail)
{
    heartbeat_network n;
    n.loss = s.loss;
    n.delay_mean = to_time(delay_min + delay_tail);
    n.longer_than = [=](seconds d) {
        return std::exp(std::min(0., delay_min - d.count()) / delay_tail);
    };
    chen_options o;
    o.interval = s.interval;
    // A crash after a lost heartbeat is known an interval earlier; the formulas count the others.
    o.margin = to_time(detection) +
               std::chrono::duration_cast<std::chrono::nanoseconds>(s.loss * s.interval) -
               s.interval - n.delay_mean;
    return bench::expect_chen(o, n);
}

// -- the scenarios -----------------------------------------------------------------------------

void exact_solution(measurement const& measure, scenario const& s, bool smoke,
                    benchmark::summary& totals)
{
    std::vector<double> const detections{1.25, 1.5, 2.1, 2.5};
    std::vector<double> exact(detections.size());
    std::transform(detections.begin(), detections.end(), exact.begin(), [&](double d) {
        return 3600 / computed(s, d, 0, 0.02).mistake_recurrence.count();
    });
    auto const c = compare(measure, s, smoke, detections, exact);
    totals.add("M1, 1.25 s: `chen` differs from the exact solution by",
               100 * std::abs(c.of(1, 0).all.mistakes_per_hour() / exact[0] - 1), "%");
}

std::vector<quality_curve> wide_area(measurement const& measure, scenario const& s, bool smoke)
{
    auto const c = compare(measure, s, smoke, {0.3, 0.345, 0.4, 0.45, 0.6, 1, 2});
    std::printf(
        "\n| M2, at most 0.35 s | mean detection time | mistakes an hour | 95 %% sure: at most |\n"
        "|---|---|---|---|\n");
    for (std::size_t m = 0; m != models().size(); ++m) {
        auto const& r = c.of(m, 1);
        std::string const name = models()[m].name;
        std::printf("| `%s` | %.4f s | %.1f | %.1f |\n", name.c_str(),
                    r.all.detection_time().count(), r.all.mistakes_per_hour(), r.upper_bound());
    }
    return c.curves();
}

/// Every model as it comes, beside a fixed timeout with the same detection time.
void defaults_with_pauses(measurement const& measure, scenario const& s, benchmark::summary& totals)
{
    std::vector<judge_maker> as_they_come;
    for (auto const& m : models())
        as_they_come.push_back(m.by_default);
    auto const ours = measure.run(s, as_they_come);
    // A fixed timeout detects later by as much as it is longer.
    auto const beyond = ours[0].all.detection_time() - seconds(fixed_timeout_options().timeout);
    std::vector<judge_maker> as_quick;
    as_quick.reserve(ours.size());
    for (auto const& r : ours)
        as_quick.push_back(
            [with = models()[0].with, timeout = (r.all.detection_time() - beyond).count()] {
                return with(timeout);
            });
    auto const fixed = measure.run(s, as_quick);
    std::printf("\n| M3, defaults | mean detection time | mistakes an hour | of a fixed timeout as "
                "quick | ratio |\n"
                "|---|---|---|---|---|\n");
    for (std::size_t m = 0; m != ours.size(); ++m) {
        std::string const name = models()[m].name;
        double const rate = ours[m].all.mistakes_per_hour(),
                     other = fixed[m].all.mistakes_per_hour();
        double const ratio = rate == other ? 1 : rate / other;
        std::printf("| `%s` | %.4f s | %.3g | %.3g (%.4f s) | %.3f |\n", name.c_str(),
                    ours[m].all.detection_time().count(), rate, other,
                    fixed[m].all.detection_time().count(), ratio);
        if (m != 0)
            totals.add("M3: default `" + name + "`, mistakes beside a fixed timeout's", ratio, "");
    }
    std::fflush(stdout);
}

/// The detector as it comes on a local network: the claim, and the curve that it lies on.
std::vector<quality_curve> local_network(measurement const& measure, scenario const& s,
                                         benchmark::summary& totals)
{
    constexpr double hours_a_week = 7 * 24;
    auto const ours =
        measure
            .run(s,
                 {[] { return std::make_unique<judge_by<phi_accrual>>(phi_accrual_options()); }})[0]
            .all;
    auto const model = computed(s, ours.detection_time().count(), 0.0002, 0.0001);
    quality_curve curve{"computed, 1 % lost", {}};
    std::printf(
        "\n| local, 1 %% lost: mean detection time | mistakes a week, computed |\n|---|---|\n");
    for (double d = 0.15; d < 0.6; d += 0.05) {
        auto const e = computed(s, d, 0.0002, 0.0001);
        std::printf("| %.2f s | %.3g |\n", d, hours_a_week * 3600 / e.mistake_recurrence.count());
        observed_quality point;
        point.watched = e.mistake_recurrence;
        point.mistakes = 1;
        point.add_failure(seconds(d));
        curve.points.push_back(point);
    }
    auto const per_week = hours_a_week * 3600 / model.mistake_recurrence.count();
    std::printf("\nThe defaults there: a crash is known after %.4f s on average and %.4f s at "
                "most; %llu mistakes in %.1f "
                "weeks, %.2g a week computed.\n",
                ours.detection_time().count(), ours.detecting_max.count(),
                static_cast<unsigned long long>(ours.mistakes),
                ours.watched.count() / 3600 / hours_a_week, per_week);
    totals.add("local, defaults: a crash is known within", ours.detecting_max.count(), "s");
    totals.add("local, defaults: mistakes a week, computed", per_week, "");
    totals.add("local, defaults: mistakes a week, simulated",
               ours.mistakes_per_hour() * hours_a_week, "");
    return {curve};
}

} // namespace

int main(int argc, char** argv)
{
    bool const smoke = benchmark::settings::from(argc, argv).smoke;
    std::string directory;
    for (int i = 1; i + 1 < argc; ++i)
        if (std::strcmp(argv[i], "--svg") == 0)
            directory = argv[i + 1];
    auto const draw = [&](char const* file, char const* title,
                          std::vector<quality_curve> const& curves) {
        if (!directory.empty())
            std::ofstream(directory + "/" + file) << quality_svg(title, curves);
    };
    measurement const measure(smoke);
    benchmark::summary totals;
    auto const all = scenarios();
    exact_solution(measure, all[0], smoke, totals);
    draw("detector_wide_area.svg", "A wide-area network that loses heartbeats in bursts (M2)",
         wide_area(measure, all[1], smoke));
    auto pauses = compare(measure, all[2], smoke, {0.15, 0.2, 0.3, 0.5, 1}).curves();
    defaults_with_pauses(measure, all[2], totals);
    auto local = local_network(measure, all[3], totals);
    pauses[0].name = "senders pause (M3)"; // All models lie on one line there.
    local.push_back(pauses[0]);
    draw("detector_local.svg", "A local network, heartbeats every 100 ms", local);
    totals.print();
}

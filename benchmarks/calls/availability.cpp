// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The calls of docs/availability/index.md and live.md.

#include "table.hpp"
#include <perdure/availability.hpp>
#include <perdure/availability/open_psa.hpp>
#include <perdure/detector/follow_event.hpp>

#include <boost/math/special_functions/beta.hpp>
#include <boost/math/special_functions/gamma.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace calls {
namespace {

using namespace perdure::availability;
using namespace std::chrono_literals;

two_state part(std::size_t i)
{
    return {mtbf(days(40 + static_cast<double>(i % 23))),
            mttr(minutes(11 + static_cast<double>(i % 7)))};
}

// The least work with the numbers of a model.
double sum_of(auto const& all, auto number)
{
    double sum = 0;
    for (auto const& x : all)
        sum += number(x);
    return sum;
}
double sum_of(std::span<unavailability const> all)
{
    return sum_of(all, [](unavailability u) { return u.value(); });
}

void part_rows(table& t, std::size_t n)
{
    std::vector<unavailability> parts;
    std::vector<named_unit> units;
    for (std::size_t i = 0; i != n; ++i) {
        parts.push_back(part(i).steady_state());
        units.push_back({std::to_string(i), part(i)});
    }
    auto const& node = units[0].unit;
    auto const* const adding = "a loop over the parts";
    auto const* const one_power = "a `pow`";
    work const add = [&] { return sum_of(parts); };
    work const power = [&] { return std::pow(parts[0].value(), static_cast<double>(n) / 8); };

    t.row(
        "`series`", [&] { return series(parts); }, adding, add);
    t.row(
        "`parallel`", [&] { return parallel(parts); }, adding, add);
    t.row(
        "`k_of_n`, all but one", [&] { return k_of_n(n - 1, parts); }, adding, add);
    t.row(
        "`k_of_n`, any two", [&] { return k_of_n(2, parts); }, adding, add);
    t.row(
        "`redundant_k_of_n`, all but one", [&] { return redundant_k_of_n(n - 1, parts); }, adding,
        add);
    t.row(
        "`k_of_n` of equal parts, a majority", [&] { return k_of_n(majority(n), n, parts[0]); },
        one_power, power);
    t.row(
        "`majority_of`", [&] { return majority_of(n, parts[0]); }, one_power, power);
    t.row(
        "`majority_with_election`", [&] { return majority_with_election(n, node, {4s}); },
        one_power, power);
    t.row(
        "`leader_based`", [&] { return leader_based(n, node, 4s); }, one_power, power);
    t.row(
        "`failover_pair`",
        [&] {
            return failover_pair(node, {45s, 0.02, 20min});
        },
        "a division", [&] { return node.failures() / node.repairs(); });
    t.row(
        "`mttf_of_k_of_n`", [&] { return mttf_of_k_of_n(2, n, node.failures()); }, adding, add);
    t.row(
        "`to_text`", [&] { return to_text(parts[0]); }, "a `snprintf`",
        [&] {
            char text[32];
            std::snprintf(text, sizeof text, "%.3f", 100 * parts[0].value());
            return std::string(text);
        });

    auto const model = [](std::span<unavailability const> u) { return k_of_n(u.size() - 1, u); };
    auto const* const evaluating = "evaluate the model";
    work const evaluate = [&] { return model(parts); };
    t.row(
        "`what_if`, one change, `ranked`",
        [&] { return what_if(model, units).duplicate(0).ranked(); }, "evaluate the model twice",
        [&] {
            benchmark::keep(model(parts).value());
            return model(parts);
        });

    std::vector<live_unit> plans;
    plans.reserve(n);
    for (auto const& u : units)
        plans.push_back({u.name, {u.unit}});
    std::chrono::steady_clock::time_point now{};
    live<> seen(model, plans, now);
    std::size_t turn = 0;
    t.row(
        "`live`, `assign`", [&] { return live<>(model, plans, now); }, "copy the plans",
        [&] { return plans; });
    auto busy = seen; // Its number of events depends on the timing, so the later rows use `seen`.
    auto later = now;
    t.row(
        "`handle_down`, or `handle_up`",
        [&] {
            auto const i = turn / 2 % n;
            later += 7min;
            turn++ % 2 == 0 ? busy.handle_down(i, later) : busy.handle_up(i, later);
        },
        evaluating, evaluate);
    t.row(
        "`handle_leave`, or `handle_unheard`",
        [&] {
            later += 7min;
            turn++ % 2 == 0 ? busy.handle_leave(0, later) : busy.handle_unheard(0, later);
        },
        evaluating, evaluate);
    t.row(
        "`follow_event` for `live`",
        [&] {
            perdure::peer_event event{.node = turn / 2 % n,
                                      .at =
                                          perdure::time_point((later += 7min).time_since_epoch())};
            event.change = turn++ % 2 == 0 ? perdure::peer_change::down : perdure::peer_change::up;
            event.evidence.before = perdure::peer_status::suspect;
            return perdure::follow_event(busy, event);
        },
        evaluating, evaluate);
    for (std::size_t outage = 0; outage != 3 * n; ++outage) {
        seen.handle_down(outage % n, now += 9h);
        seen.handle_up(outage % n, now += 7min);
    }
    t.row(
        "`works_now`", [&] { return seen.works_now(); }, evaluating, evaluate);
    t.row(
        "`measured`", [&] { return seen.measured(now); }, evaluating, evaluate);
    t.row(
        "`value`", [&] { return seen.value(now); }, evaluating, evaluate);
    t.row(
        "`status`", [&] { return seen.status(now); }, evaluating, evaluate);

    auto const* const sampling =
        "for each of 1000 samples: a `log` and an `exp` for each part, and the model";
    work const sample = [&] {
        auto drawn = parts;
        double sum = 0;
        for (double s = 1; s <= 1000; ++s) {
            for (std::size_t i = 0; i != n; ++i)
                drawn[i] = unavailability(std::exp(0.9 * std::log(parts[i].value() * s / 1000)));
            sum += model(drawn).value();
        }
        return sum;
    };
    std::vector<unavailability_posterior> beliefs;
    for (std::size_t i = 0; i != n; ++i)
        beliefs.push_back(seen.posterior(i, now));
    t.row(
        "`report`", [&] { return seen.report(now, confidence::two_sided(0.9)); }, sampling, sample);
    t.row(
        "`propagate`",
        [&] {
            return propagate(model, std::span<unavailability_posterior const>(beliefs), {1000, 1});
        },
        sampling, sample);
    auto const text = seen.save(now);
    t.row(
        "`save`", [&] { return seen.save(now); }, "print two times for each part",
        [&] {
            return sum_of(parts, [](unavailability u) {
                char line[64];
                auto* const middle = std::to_chars(line, line + 32, u.value()).ptr;
                return static_cast<double>(std::to_chars(middle, line + 64, 1 - u.value()).ptr -
                                           line);
            });
        });
    t.row(
        "`load`", [&] { return seen.load(text); }, "parse two times for each part",
        [&] {
            return sum_of(parts, [](unavailability) {
                std::string_view const line = "2419200.25 840.5";
                double up = 0, down = 0;
                auto const* const end = line.data() + line.size();
                std::from_chars(std::from_chars(line.data(), end, up).ptr + 1, end, down);
                return up + down;
            });
        });
}

void tree_rows(table& t, std::size_t n)
{
    // A series of pairs, each of which needs one of its parts.
    std::vector<std::string> names;
    std::string gates, events;
    for (std::size_t i = 0; i != n; ++i) {
        names.push_back("pump-" + std::to_string(i));
        gates += std::string(i % 2 ? "" : "<and>") + "<basic-event name='" + names[i] + "'/>" +
                 (i % 2 ? "</and>" : "");
        events += "<define-basic-event name='" + names[i] +
                  "'><float value='0.0003'/></define-basic-event>";
    }
    auto const xml = "<opsa-mef><define-fault-tree name='plant'><define-gate name='top'><or>" +
                     gates + "</or></define-gate>" + events + "</define-fault-tree></opsa-mef>";
    auto const pairs = [&] {
        std::vector<decltype(component("", part(0)) | component("", part(0)))> all;
        all.reserve(n / 2);
        for (std::size_t i = 0; i != n; i += 2)
            all.push_back(component(names[i], part(i)) | component(names[i + 1], part(i + 1)));
        return all_of(all);
    };
    auto const plant = pairs();
    auto tree = fault_tree_of(plant);
    diagram const built(tree);
    std::vector<common_cause_group> const groups{
        {{names[0], names[1]}, beta_factor(2, 1e-4, 0.05)}};
    auto const* const copying = "copy the tree";
    auto const* const adding = "a loop over the parts";
    work const copy = [&] { return tree; };
    work const add = [&] {
        return sum_of(tree.events(), [](basic_event const& e) { return e.happens.yes; });
    };

    t.row(
        "an `expression`, `evaluate`", [&] { return pairs().evaluate(); }, "copy the names",
        [&] { return names; });
    t.row(
        "`fault_tree_of`", [&] { return fault_tree_of(plant); }, copying, copy);
    t.row(
        "`with_common_causes`", [&] { return with_common_causes(tree, groups); }, copying, copy);
    t.row(
        "`read_open_psa`", [&] { return read_open_psa(xml); }, "find the tags, copy the tree",
        [&] {
            benchmark::keep(std::ranges::count(xml, '<'));
            return tree;
        });
    t.row(
        "`diagram`", [&] { return diagram(tree); }, copying, copy);
    t.row(
        "`cut_sets::minimal`, `list`", [&] { return cut_sets::minimal(built).list(); }, copying,
        copy);
    t.row(
        "`evaluate` of a `diagram`", [&] { return built.evaluate(); }, adding, add);
    t.row(
        "`importances`", [&] { return importances(built); }, adding, add);
    t.row(
        "`mean_time_to_failure`", [&] { return mean_time_to_failure(built); },
        "an `exp` for each part, at 20 times",
        [&] {
            double sum = 0;
            for (double at = 1; at <= 20; ++at)
                sum += sum_of(tree.events(),
                              [&](basic_event const& e) { return std::exp(-e.failures * at); });
            return sum;
        });
}

void chain_rows(table& t, std::size_t n)
{
    // The state counts the broken machines of a pool with one repair crew.
    auto const next = [&](std::size_t broken, auto emit) {
        if (broken + 1 != n)
            emit(broken + 1, rate::per(hours(5)));
        if (broken != 0)
            emit(broken - 1, rate::per(hours(4.9)));
    };
    auto const pool = explore(std::size_t{0}, next);
    auto const down = pool.where([&](std::size_t broken) { return broken + 1 == n; });
    auto const start = started_in(pool.chain, 0);
    auto const sweep = [&] {
        std::vector<double> flow(n);
        for (std::size_t s = 0; s != n; ++s) {
            auto const out = pool.chain.from(static_cast<chain_state>(s));
            for (std::size_t k = 0; k != out.to.size(); ++k)
                flow[out.to[k]] += start[s] * out.per_second[k];
        }
        return flow;
    };
    auto const* const sweeping = "a loop over the transitions";
    t.row(
        "`explore`", [&] { return explore(std::size_t{0}, next); }, sweeping, sweep);
    t.row(
        "`long_run`", [&] { return long_run(pool.chain, down); }, sweeping, sweep);
    t.row(
        "`first_passage`, `mean`", [&] { return first_passage(pool.chain, down).mean(start); },
        sweeping, sweep);
    t.row(
        "`transient`, `at` a day", [&] { return transient(pool.chain).at(start, down, 24h); },
        "such a loop for each of the 10 expected jumps",
        [&] {
            for (int jump = 0; jump != 10; ++jump)
                benchmark::keep(sweep().data());
        });
}

void count_rows(table& t, std::size_t trials)
{
    namespace math = boost::math;
    using in_double = math::policies::policy<math::policies::promote_double<false>>;
    probability const p(0.004);
    auto const n = static_cast<double>(trials), mean = n * p.value();
    auto const k = static_cast<std::uint64_t>(mean + std::sqrt(mean));
    auto const faults = static_cast<double>(k);
    auto const sure = confidence::two_sided(0.95);
    faults_in_trials const counted(trials, p);
    two_state const service(mtbf(days(365) / mean), mttr(days(1) / mean));
    auto const binomial_tail = [&] {
        return math::ibeta(faults, n - faults + 1, p.value(), in_double());
    };
    auto const poisson_tail = [&] { return math::gamma_p(faults, mean, in_double()); };
    auto const twice = [](auto tail) {
        return [tail] {
            benchmark::keep(tail());
            return tail();
        };
    };
    auto const* const one = "a tail by Boost.Math, in `double`";
    auto const* const two = "such a tail for each bound";
    auto const* const formula = "a `log` and an `exp`";
    work const power = [&] { return std::exp(mean * std::log(1 - p.value() / n)); };

    t.row(
        "`faults_in_trials`, `at_least`", [&] { return counted.at_least(k); }, one, binomial_tail);
    t.row(
        "`run_of` three", [&] { return counted.run_of(3); },
        "Feller's formula: a `log` and an `exp`", power);
    t.row(
        "`trials_to_fault`, `quantile`", [&] { return trials_to_fault(k, p).quantile(0.9); }, one,
        binomial_tail);
    t.row(
        "`trials_to_show`", [&] { return trials_to_show(p, 0.9, k); }, one, binomial_tail);
    t.row(
        "`estimate_probability`", [&] { return estimate_probability(k, trials, sure); }, two,
        twice(binomial_tail));
    t.row(
        "`compare_probabilities`",
        [&] {
            return compare_probabilities({k, trials}, {k - 1, trials}, 0.95);
        },
        two, twice(binomial_tail));
    t.row(
        "`compare_rates`",
        [&] {
            return compare_rates({k, 900h}, {k - 1, 910h}, 0.95);
        },
        two, twice(binomial_tail));
    t.row(
        "`faults_in_time`, `at_least`",
        [&] { return faults_in_time(service.failures(), days(365)).at_least(k); }, one,
        poisson_tail);
    t.row(
        "`time_to_fault`, `quantile`",
        [&] { return time_to_fault(k, service.failures()).quantile(0.9); }, one, poisson_tail);
    t.row(
        "`estimate_mtbf`",
        [&] {
            return estimate_mtbf({faults, faults, 9000h, 3h}, ended::at_time, sure);
        },
        two, twice(poisson_tail));
    t.row(
        "`plan_acceptance`",
        [&] {
            return plan_acceptance(mtbf(900h), mtbf(900h * (1 + 2.5 / std::sqrt(mean))), 0.1, 0.1);
        },
        two, twice(poisson_tail));
    t.row(
        "`probability_of_missing`",
        [&] { return probability_of_missing(service, unavailability(0.003), days(365), {}); }, one,
        poisson_tail);
    t.row(
        "`promise`", [&] { return promise(service, days(365), 0.9); }, one, poisson_tail);

    mtbf const between(hours(n) * 2);
    duration const saving = 8s;
    risk_settings const risks{saving, saving, hours(n)};
    t.row(
        "`optimal_interval`", [&] { return optimal_interval(saving, between); }, formula, power);
    t.row(
        "`snapshot_interval`", [&] { return snapshot_interval(saving, between, 0.1); }, "a `sqrt`",
        [&] { return std::sqrt(n); });
    t.row(
        "`expected_stretch`", [&] { return expected_stretch(1h, saving, 40s, between); }, formula,
        power);
    t.row(
        "`at_risk_in_crash`, `at_risk_in_disk_loss`",
        [&] {
            return at_risk_in_crash(durability_class::flushed, risks, n).worst_bytes +
                   at_risk_in_disk_loss(durability_class::replicated, risks, n).worst_bytes;
        },
        "two multiplications",
        [&] { return risks.flush_interval.count() * n + risks.replication_lag.count() * n; });
}

void series_rows(table& t, std::size_t n)
{
    data_group const stripes{static_cast<unsigned>(n), static_cast<unsigned>(n - n / 4),
                             rate::per(days(900)), rate::per(9h)};
    auto const states = n / 4 + 1;
    std::vector<double> const matrix(states * states, 0.1);
    t.row(
        "`loss_within`, with a quarter of the pieces spare",
        [&] { return loss_within(stripes, days(3650)); }, "square the matrix of rates",
        [&] {
            std::vector<double> square(matrix.size());
            for (std::size_t i = 0; i != states; ++i)
                for (std::size_t k = 0; k != states; ++k)
                    for (std::size_t j = 0; j != states; ++j)
                        square[i * states + j] += matrix[i * states + k] * matrix[k * states + j];
            return square;
        });

    std::vector<duration> restarts(n);
    for (std::size_t i = 0; i != n; ++i)
        restarts[i] = duration(2 + static_cast<double>(i * 37 % 101) / 50);
    recovery_time const recovery({detection_phase(200ms, 1s), measured_phase("restart", restarts)});
    t.row(
        "`recovery_time`, `quantile`, with measured restarts",
        [&] { return recovery.quantile(0.99); }, "a loop over them",
        [&] { return sum_of(restarts, [](duration d) { return d.count(); }); });

    std::chrono::steady_clock::time_point now{};
    auto const window = minutes(5 * static_cast<double>(n));
    burn_monitor<> budget({{unavailability(0.002), days(28)}, {{window, 5min, 6, true}}}, now);
    std::vector<std::uint64_t> steps(5 * n);
    std::size_t turn = 0;
    t.row(
        "`burn_monitor`, `handle_requests`", [&] { budget.handle_requests(now += 10ms, 700, 1); },
        "find the step, add", [&] { return steps[++turn % steps.size()] += 700; });
    t.row(
        "`burn_monitor`, `states`, with five steps for each piece",
        [&] { return budget.states(now); }, "a loop over the steps",
        [&] { return sum_of(steps, [](std::uint64_t s) { return static_cast<double>(s); }); });
}

} // namespace

void time_availability(table& t)
{
    t.section("Availability: systems, and live availability", timed_by::processor, "parts", 4, 120,
              part_rows);
    t.section("Availability: block diagrams and fault trees", timed_by::processor, "parts", 6, 800,
              tree_rows);
    t.section("Availability: Markov chains", timed_by::processor, "states", 5, 700, chain_rows);
    t.section("Availability: counts, with a fault in 250 trials", timed_by::processor, "trials",
              750, 2'500'000, count_rows);
    t.section("Availability: data loss, recovery and error budgets", timed_by::processor, "pieces",
              8, 60, series_rows);
}

} // namespace calls

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Bernoulli models: each trial, such as a request or a heartbeat, fails independently with the
// same probability. The program estimates that probability from counts, and predicts faults with
// it. Then it tosses the same coin many times, to check each prediction.

#include <perdure/availability/bernoulli.hpp>
#include <perdure/availability/proportion.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <iostream>
#include <random>

using namespace std::chrono_literals;
using namespace perdure::availability;

constexpr std::uint64_t heartbeats = 600; // one minute, at ten a second
constexpr int samples = 10'000;           // simulated minutes

/// Counts of simulated minutes.
struct experiment {
    int with_a_loss = 0;
    int with_ten_losses = 0;
    int with_three_in_a_row = 0;
};

experiment toss(probability loss)
{
    std::mt19937_64 random(1);
    std::bernoulli_distribution is_lost(loss.value());
    experiment seen;
    for (int minute = 0; minute != samples; ++minute) {
        int losses = 0, run = 0, longest_run = 0;
        for (std::uint64_t i = 0; i != heartbeats; ++i) {
            run = is_lost(random) ? run + 1 : 0;
            losses += run > 0 ? 1 : 0;
            longest_run = std::max(longest_run, run);
        }
        seen.with_a_loss += losses >= 1 ? 1 : 0;
        seen.with_ten_losses += losses >= 10 ? 1 : 0;
        seen.with_three_in_a_row += longest_run >= 3 ? 1 : 0;
    }
    return seen;
}

/// Prints a prediction, and returns whether the experiment is within five standard deviations.
bool compare(char const* event, probability predicted, int seen)
{
    double const p = predicted.value();
    std::cout << "  " << event << ": predicted " << p << ", seen in " << seen << " of " << samples
              << " minutes\n";
    return std::abs(seen - (samples * p)) <= 5 * std::sqrt(samples * p * (1 - p)) + 1;
}

int main()
{
    // A link has lost 200 of 10 000 heartbeats.
    auto const measured = estimate_probability(200, 10'000, confidence::two_sided(0.95));
    probability const loss = measured.value;
    std::cout << "A heartbeat is lost with probability " << loss.value() << " ("
              << measured.lower.value() << " to " << measured.upper.value() << ")\n";

    faults_in_trials const minute(heartbeats, loss);
    auto const seen = toss(loss);
    std::cout << "A minute has " << minute.mean() << " losses on average\n";
    bool ok = compare("any loss", minute.at_least_one(), seen.with_a_loss);
    ok &= compare("ten or more", minute.at_least(10), seen.with_ten_losses);
    ok &= compare("three in a row", minute.run_of(3), seen.with_three_in_a_row);

    // A detector that gives up after three losses in a row is wrong about this often.
    std::cout << "A false alarm comes every " << mean_trials_to_run(3, loss) / heartbeats
              << " minutes\n";

    // The median wait for the first loss is the first n with 0.98^n <= 0.5.
    auto const median = trials_to_fault(1, loss).quantile(0.5);
    std::cout << "In half of all cases, one of the first " << median << " heartbeats is lost\n";
    ok &= median == 35;

    // Without trials to count, use a rate. It gives nearly the same result if faults are rare.
    auto const by_rate = faults_in_time(rate::per(1min, minute.mean()), 1min).at_least(10);
    ok &= compare("ten or more, from a rate", by_rate, seen.with_ten_losses);
    return ok ? 0 : 1;
}

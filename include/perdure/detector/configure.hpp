// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Computes the heartbeat interval and margin from the required quality and the network's behaviour.
 *
 * Heartbeat i is sent at i * interval and missed at tau_i = i * interval + delta, where delta is the
 * mean delay plus the margin. The peer is wrongly suspected at tau_i if it was trusted until then and
 * neither heartbeat i nor a later one has come. With
 *
 *     p_j(x) = loss + (1 - loss) Pr(delay > delta + x - j * interval)     i + j has not come at tau_i + x
 *     u(x)   = p_0(x) p_1(x) ... p_k(x),  k = ceil(delta / interval)      none of those sent has come
 *     q      = (1 - loss) Pr(delay < delta + interval)                    it was trusted until then
 *
 * the time from one mistake to the next is interval / (q u(0)), and a mistake lasts for the integral
 * of u over an interval, divided by q u(0) [Chen, Toueg, Aguilera: On the quality of service of failure
 * detectors, IEEE Transactions on Computers 51(5), 2002, theorem 5, for NFD-S; NFD-E comes close as its
 * window grows].
 */

#ifndef PERDURE_DETECTOR_CONFIGURE_HPP
#define PERDURE_DETECTOR_CONFIGURE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/chen.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/heartbeat_trace.hpp>
#include <perdure/detector/quality.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <limits>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// The loss and delay of heartbeats on a network. Losses and delays are assumed to be independent.
struct heartbeat_network {
    double loss = 0;                             ///< The share that never arrives, in [0, 1).
    std::chrono::nanoseconds delay_mean{0};      ///< The mean delay of those that arrive.
    std::chrono::nanoseconds delay_deviation{0}; ///< Standard deviation of the delay.
    /** The share of delays that are longer than this. Empty: only mean and deviation are known, and the
     *  worst delays that have them are assumed [Cantelli's inequality]. That is safe, and much too
     *  careful for most networks.
     */
    std::function<double(observed_quality::duration)> longer_than{};
};

/// The quality of service that you require of a detector.
struct wanted_quality {
    /// Every crash must be detected within this time.
    std::chrono::nanoseconds detection_time{std::chrono::milliseconds(500)};
    /// The minimum mean time between two mistakes about one peer.
    std::chrono::nanoseconds mistake_recurrence{std::chrono::hours(7 * 24)};
    /// The maximum mean duration of a mistake.
    std::chrono::nanoseconds mistake_duration{std::chrono::seconds(1)};
};

/// The computed quality of service of a detector with the model `chen`.
struct expected_quality {
    using duration = observed_quality::duration; ///< In seconds.

    duration detection_time{0}; ///< An upper bound.
    /// The mean time between mistakes; a lower bound if the distribution of delays is unknown.
    duration mistake_recurrence{0};
    /// The mean duration of a mistake; an upper bound if the distribution of delays is unknown.
    duration mistake_duration{0};
};

/// The result of configure_chen().
struct chen_configuration {
    /// The detector's options. Senders must use the same `interval`.
    chen_options options{};
    expected_quality expected{}; ///< The quality that these options achieve.
    /// The reason why no options achieve the required quality; empty if some do.
    std::string impossible{};

    /// Whether the options achieve the required quality.
    explicit operator bool() const { return impossible.empty(); }
};

namespace detail {

inline void require_network(heartbeat_network const& n)
{
    require_option(n.loss >= 0 && n.loss < 1, "heartbeat_network::loss", n.loss,
                   "at least 0 and below 1");
    require_duration_or_zero(n.delay_mean, "heartbeat_network::delay_mean");
    require_duration_or_zero(n.delay_deviation, "heartbeat_network::delay_deviation");
}

inline double share_longer_than(heartbeat_network const& n, observed_quality::duration d)
{
    if (d.count() < 0)
        return 1;
    if (n.longer_than)
        return n.longer_than(d);
    double const above = (d - observed_quality::duration(n.delay_mean)).count();
    double const deviation = observed_quality::duration(n.delay_deviation).count();
    if (above <= 0)
        return 1;
    return deviation * deviation / (deviation * deviation + above * above);
}

/// The formulas at the head of this file for one choice of interval and margin.
class mistake_formulas {
public:
    using duration = observed_quality::duration;

    mistake_formulas(heartbeat_network const& network, duration interval, duration margin)
        : network_(network),
          interval_(interval),
          delta_(duration(network.delay_mean) + margin),
          last_(static_cast<int>(std::ceil(delta_ / interval)))
    {
    }

    duration recurrence() const
    {
        // This formula needs an upper bound of q, but Cantelli's inequality gives a lower one.
        double const q = network_.longer_than ? trusted() : 1 - network_.loss;
        return interval_ / (q * none_came(duration(0)));
    }
    duration length() const
    {
        if (!network_.longer_than)
            return interval_ / trusted(); // u only falls.
        if (none_came(duration(0)) == 0)
            return duration(0); // There are no mistakes.
        // The newest heartbeat is sent in the middle of the interval; u has a step there.
        duration const step = last_ * interval_ - delta_;
        return (integral(duration(0), step) + integral(step, interval_)) /
               (trusted() * none_came(duration(0)));
    }

private:
    double trusted() const
    {
        return (1 - network_.loss) * (1 - share_longer_than(network_, delta_ + interval_));
    }
    // u(x)
    double none_came(duration x) const
    {
        double all = 1;
        for (int j = 0; j <= last_; ++j)
            all *= network_.loss +
                   (1 - network_.loss) * share_longer_than(network_, delta_ + x - j * interval_);
        return all;
    }
    // By Simpson's rule. Most of u may lie close to the lower end, so the points do as well.
    duration integral(duration from, duration to) const
    {
        constexpr int steps = 500;
        auto const at = [&](int i) {
            double const t = static_cast<double>(i) / steps;
            return none_came(from + (to - from) * (t * t * t)) * 3 * t * t;
        };
        double sum = at(0) + at(steps);
        for (int i = 1; i != steps; ++i)
            sum += (i % 2 == 1 ? 4 : 2) * at(i);
        return (to - from) * (sum / (3 * steps));
    }

    heartbeat_network const& network_;
    duration interval_;
    duration delta_;
    int last_;
};

} // namespace detail

/** Finds the longest heartbeat interval, and the margin, with which the model `chen` achieves the
 *  required quality.
 *
 *  The interval is found to 1 %, between 1 ms and an hour. If there is none, the result says why.
 *
 *  Throws std::invalid_argument, naming the parameter that is out of range.
 *  @par Algorithm  as the configurator of [Chen, Toueg, Aguilera, 2002, sections 4 and 5]: the
 *                  margin is the part of the detection time that the interval leaves. Unlike there,
 *                  the detection time includes the mean delay.
 */
inline chen_configuration configure_chen(wanted_quality const& wanted,
                                         heartbeat_network const& network)
{
    using std::chrono::microseconds;
    detail::require_duration(wanted.detection_time, "wanted_quality::detection_time");
    detail::require_duration(wanted.mistake_recurrence, "wanted_quality::mistake_recurrence");
    detail::require_duration(wanted.mistake_duration, "wanted_quality::mistake_duration");
    detail::require_network(network);
    auto const text = [](observed_quality::duration d) {
        char line[32];
        std::snprintf(line, sizeof line, "%.3g s", d.count());
        return std::string(line);
    };

    chen_configuration best;
    auto const room = wanted.detection_time - network.delay_mean;
    microseconds const shortest = std::chrono::milliseconds(1);
    if (room <= shortest) {
        best.impossible = "a heartbeat takes " + text(network.delay_mean) +
                          " on average, which leaves no time of " + text(wanted.detection_time);
        return best;
    }
    for (auto interval =
             (std::min)(std::chrono::duration_cast<microseconds>(room - microseconds(1)),
                        microseconds(std::chrono::hours(1)));
         interval >= shortest; interval -= interval / 100) {
        chen_options options;
        options.interval = interval;
        options.margin = room - interval;
        detail::mistake_formulas const formulas(network, options.interval, options.margin);
        auto const recurrence = formulas.recurrence();
        bool const rare = recurrence >= wanted.mistake_recurrence;
        if (!rare && recurrence <= best.expected.mistake_recurrence)
            continue;
        best.options = options;
        best.expected = {wanted.detection_time, recurrence, formulas.length()};
        if (rare && best.expected.mistake_duration <= wanted.mistake_duration)
            return best;
    }
    auto const& e = best.expected;
    best.impossible = "within " + text(wanted.detection_time) + ", the best is a mistake every " +
                      text(e.mistake_recurrence) + " that lasts " + text(e.mistake_duration) +
                      ", with a heartbeat every " + text(best.options.interval);
    return best;
}

/** Measures the loss rate and the variation of delays in a trace of heartbeats.
 *
 *  The mean delay cannot be known from arrivals and is left 0: detection times then lack it. A pause
 *  of a sender looks like loss, or like a long delay. Peers that promise no interval are left out.
 *  O(n log n).
 */
inline heartbeat_network measure_network(std::span<traced_heartbeat const> trace)
{
    struct boot {
        std::vector<std::uint64_t> sequences;
        traced_heartbeat last;
    };
    std::map<std::pair<node_id, boot_id>, boot> boots;
    double squares = 0, pairs = 0;
    for (auto const& h : trace) {
        if (h.said.interval.count() == 0)
            continue;
        auto& b = boots[{h.said.node, h.said.boot}];
        if (!b.sequences.empty() && h.said.sequence > b.last.said.sequence &&
            h.said.interval == b.last.said.interval) {
            // The difference of two delays, free of both clocks; its variance is twice theirs.
            auto const slots = static_cast<double>(h.said.sequence - b.last.said.sequence);
            observed_quality::duration const difference =
                h.at - b.last.at - slots * observed_quality::duration(h.said.interval);
            squares += difference.count() * difference.count();
            ++pairs;
        }
        b.sequences.push_back(h.said.sequence);
        b.last = h;
    }
    double sent = 0, received = 0;
    for (auto& [id, b] : boots) {
        auto& s = b.sequences;
        std::sort(s.begin(), s.end());
        sent += static_cast<double>(s.back() - s.front()) + 1;
        received += static_cast<double>(std::unique(s.begin(), s.end()) - s.begin());
    }
    heartbeat_network result;
    if (sent > 0)
        result.loss = 1 - received / sent;
    if (pairs > 0)
        result.delay_deviation = std::chrono::duration_cast<std::chrono::nanoseconds>(
            observed_quality::duration(std::sqrt(squares / pairs / 2)));
    return result;
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif

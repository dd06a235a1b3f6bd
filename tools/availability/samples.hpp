// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP
#define PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP

#include "incidents.hpp"
#include "time_spans.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

// Turns a monitor's samples into incidents, and into the times that it has watched.
namespace tool::detail {

struct sample {
    time_point at;
    std::optional<double> down; ///< The share of its time. Nothing if the check has no result.
    table_row const* row;       ///< For a series of Prometheus, its labels.
    bool planned = false;
};

/// A check stands for the time after it. A query such as avg_over_time() looks back.
enum class sample_side { after, before };

/// Sorts the samples, and keeps one for each moment.
/// @throws std::invalid_argument if two differ, because only the user knows whether one suffices
inline void order_samples(std::vector<sample>& samples, incident_table const& table,
                          std::size_t result_column)
{
    std::ranges::stable_sort(samples, {}, &sample::at);
    auto const clash = std::ranges::adjacent_find(
        samples, [](sample const& a, sample const& b) { return a.at == b.at && a.down != b.down; });
    if (clash != samples.end()) {
        auto const &a = *clash[0].row, &b = *clash[1].row;
        std::string remedy;
        for (std::size_t c = 0; c != table.columns.titles.size() && remedy.empty(); ++c)
            if (c != result_column && a.cell(c) != b.cell(c))
                remedy = "; choose one service, as with --only '" +
                         table.columns.titles[c].written + "=" + std::string(a.cell(c)) + "'";
        throw std::invalid_argument(
            a.line == 0 ? "two series have different values at one time" + remedy +
                              ", or combine them in the query: max(up) if one suffices, min(up) "
                              "if all are needed"
                        : "the lines " + std::to_string(a.line) + " and " + std::to_string(b.line) +
                              " have different results for one time" + remedy);
    }
    auto const repeated = std::ranges::unique(samples, {}, &sample::at);
    samples.erase(repeated.begin(), repeated.end());
}

/// The median distance. @throws std::invalid_argument if the rows may be changes instead of checks
inline std::chrono::milliseconds interval_of(std::vector<sample> const& samples)
{
    std::vector<std::chrono::milliseconds> gaps;
    bool repeats = false;
    for (std::size_t i = 1; i < samples.size(); ++i) {
        gaps.push_back(samples[i].at - samples[i - 1].at);
        repeats = repeats || samples[i].down == samples[i - 1].down;
    }
    std::ranges::sort(gaps);
    if (repeats) {
        auto const median = gaps[(gaps.size() - 1) / 2];
        auto const usual = std::ranges::count_if(
            gaps, [&](auto gap) { return 2 * gap >= median && 2 * gap <= 3 * median; });
        if (2 * static_cast<std::size_t>(usual) > gaps.size())
            return median;
    }
    throw std::invalid_argument(
        "the samples show no regular interval; name it, as with --interval 5min. If each row is a "
        "change that holds until the next one, name the longest such time, as with --interval "
        "365d");
}

/// A sample reaches to its neighbour, unless that is over 1.5 intervals away, so that one is missing.
inline time_span span_of(std::vector<sample> const& samples, std::size_t i, sample_side side,
                         std::chrono::milliseconds interval)
{
    auto const at = samples[i].at;
    auto const reach = [&](std::size_t neighbour) {
        auto const gap =
            neighbour < samples.size() ? std::chrono::abs(samples[neighbour].at - at) : interval;
        return 2 * gap <= 3 * interval ? gap : interval;
    };
    return side == sample_side::after ? time_span(at, at + reach(i + 1))
                                      : time_span(at - reach(i - 1), at);
}

/// @param samples  as order_samples() leaves them
inline incident_list list_of(std::vector<sample> const& samples, sample_side side,
                             std::optional<std::chrono::milliseconds> interval)
{
    incident_list list;
    list.samples = samples.size();
    list.interval = interval ? *interval : interval_of(samples);
    std::vector<time_span> watched;
    for (std::size_t i = 0; i != samples.size(); ++i) {
        auto const& s = samples[i];
        auto const [from, until] = span_of(samples, i, side, list.interval);
        if (s.down || s.planned)
            watched.emplace_back(from, until);
        double const share = s.planned ? 1 : s.down.value_or(0);
        if (share == 0)
            continue;
        // A mean does not show when in its step the service was down. The outage of the previous
        // step continues, and a new one is put at the end, where the next step can continue it.
        std::chrono::milliseconds const length(
            std::llround(share * static_cast<double>((until - from).count())));
        if (!list.incidents.empty() && list.incidents.back().end == from &&
            list.incidents.back().planned == s.planned)
            list.incidents.back().end = from + length;
        else
            list.incidents.push_back({s.row->line, until - length, until, s.planned});
    }
    list.watched = merged(std::move(watched));
    return list;
}

} // namespace tool::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP
#define PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP

#include "failure_rhythm.hpp"
#include "incidents.hpp"
#include "time_spans.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace tool::detail {

struct sample {
    time_point at;
    std::optional<double> down{}; ///< The share of its time. Nothing if the check has no result.
    std::size_t line = 0;
    bool planned = false;
};

/// A check stands for the time after it. A query such as avg_over_time() looks back.
enum class sample_side { after, before };

/** Turns the samples of one service into incidents and watched times, and keeps only the changes.
 *
 *  How long a sample counts depends on the distances between all of them. So measure() takes each
 *  sample first, and after start(), add() takes each again. They come by rising or by falling time.
 */
class timeline {
public:
    using length = std::chrono::milliseconds;

    void measure(sample const& s)
    {
        if (last_ && last_->at == s.at) {
            if (last_->down != s.down && obstacle.empty())
                obstacle = "the lines " + std::to_string(last_->line) + " and " +
                           std::to_string(s.line) +
                           " have different results for one time; if they are of two services, "
                           "name each in a column, and choose with --only";
            return;
        }
        if (last_) {
            auto const gap = std::chrono::abs(s.at - last_->at);
            ++gaps_[gap];
            if (both_failed(s))
                ++failure_gaps_[gap];
            repeats = repeats || s.down == last_->down;
            falls_ = s.at < last_->at;
        }
        if (s.down == 1.)
            rhythm.add(s.at, list_.samples);
        last_ = s;
        ++list_.samples;
    }

    [[nodiscard]] std::size_t samples() const { return list_.samples; }

    /// The median distance. Nothing if the samples may be changes instead of checks.
    [[nodiscard]] std::optional<length> pace() const
    {
        auto const median = median_of(gaps_);
        std::size_t usual = 0;
        for (auto const& [gap, count] : gaps_)
            usual += 2 * gap >= median && 2 * gap <= 3 * median ? count : 0;
        return repeats && 2 * usual >= samples() ? std::optional(median) : std::nullopt;
    }

    /// Whether the pace is no chance, as it often is among a few incidents.
    [[nodiscard]] bool is_steady() const { return samples() >= 100 && pace(); }

    /// Whether most samples are failures at a monitor's pace, as in a log without its good checks.
    [[nodiscard]] bool fails_steadily() const
    {
        return 2 * rhythm.steady >= std::max<std::size_t>(samples(), 1);
    }

    /// The longest unwatched gap through which a sample may as well have held, or 0. The second is
    /// the interval. @pre add() has taken all samples
    [[nodiscard]] std::pair<length, length> doubtful_gap() const
    {
        return {doubtful_gap_, list_.interval};
    }

    void start(std::optional<length> interval, sample_side side)
    {
        if (!interval && obstacle.empty())
            obstacle = "the samples show no regular interval; name it, as with --interval 5min. If "
                       "each row is a change that holds until the next one, name the longest such "
                       "time, as with --interval 365d";
        list_.interval = interval.value_or(length());
        failure_pace_ = std::max(list_.interval, median_of(failure_gaps_, 2));
        looks_back_ = side == sample_side::before;
        list_.watched.emplace();
        last_.reset();
    }

    void add(sample const& s)
    {
        if (!obstacle.empty() || (last_ && last_->at == s.at))
            return;
        if (last_)
            cover(looks_back_ == falls_ ? *last_ : s, step_to(s));
        else if (looks_back_ != falls_)
            cover(s, list_.interval);
        last_ = s;
    }

    incident_list finish()
    {
        if (last_ && looks_back_ == falls_)
            cover(*last_, list_.interval);
        list_.watched = merged(std::move(*list_.watched));
        return std::move(list_);
    }

    std::string obstacle; ///< why the samples give no result
    bool repeats = false; ///< Two samples in a row have the same result.
    failure_rhythm rhythm;

private:
    using histogram = std::map<length, std::size_t>;

    /// 0 if there are fewer distances than `least`.
    static length median_of(histogram const& gaps, std::size_t least = 1)
    {
        std::size_t all = 0, shorter = 0;
        for (auto const& entry : gaps)
            all += entry.second;
        for (auto const& [gap, count] : gaps)
            if (shorter += count; 2 * shorter >= all && all >= least)
                return gap;
        return {};
    }

    [[nodiscard]] bool both_failed(sample const& s) const
    {
        return s.down == 1. && last_->down == 1.;
    }

    /// A sample reaches to its neighbour, unless a check is missing between them. Failed checks
    /// have their own pace, because they wait for timeouts or back off.
    length reach_of(length gap, bool failed, bool both)
    {
        auto const before = std::exchange(last_failure_gap_, both ? gap : length());
        if (both && gap <= std::max(10 * failure_pace_, 2 * before))
            return gap;
        auto const usual = failed ? failure_pace_ : list_.interval;
        return 2 * gap <= 3 * usual ? gap : list_.interval;
    }

    /// Returns how much of the gap to `s` is watched, and notes if the rest may be watched too.
    length step_to(sample const& s)
    {
        auto const gap = std::chrono::abs(s.at - last_->at);
        bool const failed = (looks_back_ == falls_ ? last_->down : s.down) == 1.;
        auto const reach = reach_of(gap, failed, both_failed(s));
        auto const open = reach < gap ? gap : length();
        // A probe that hangs leaves the same gap as a monitor that stops. Between two failures, the
        // gaps between other failures decide, if there are any.
        if (reach < gap &&
            (both_failed(s) ? median_of(failure_gaps_, 2) == length() : failed && !looks_back_))
            doubtful_gap_ = std::max(doubtful_gap_, gap);
        if (8 * std::chrono::abs(gap - last_gap_) <= gap) // The pace may have changed.
            doubtful_gap_ = std::max({doubtful_gap_, open, last_open_gap_});
        last_gap_ = gap;
        last_open_gap_ = open;
        return reach;
    }

    void cover(sample const& s, length reach)
    {
        auto const from = looks_back_ ? s.at - reach : s.at, until = from + reach;
        if (!s.down)
            return;
        auto& watched = *list_.watched;
        if (watched.empty() || (watched.back().second != from && watched.back().first != until))
            watched.emplace_back(from, until);
        auto& joined = watched.back();
        joined = {std::min(joined.first, from), std::max(joined.second, until)};
        if (*s.down == 0 && !s.planned)
            return;
        // A mean does not show when in its step the service was down. The outage of the previous
        // step continues, and a new one is put at the end, where the next step can continue it.
        length const down(
            std::llround((s.planned ? 1 : *s.down) * static_cast<double>(reach.count())));
        auto& all = list_.incidents;
        bool const is_alike = !all.empty() && all.back().planned == s.planned;
        if (is_alike && all.back().end == from)
            all.back().end = from + down;
        else if (is_alike && all.back().begin == until)
            all.back() = {s.line, until - down, all.back().end, s.planned};
        else
            all.push_back({s.line, until - down, until, s.planned});
    }

    histogram gaps_, failure_gaps_;
    length failure_pace_{}, last_failure_gap_{}, last_gap_{}, last_open_gap_{}, doubtful_gap_{};
    bool falls_ = false, looks_back_ = false;
    std::optional<sample> last_;
    incident_list list_;
};

} // namespace tool::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP
#define PERDURE_TOOLS_AVAILABILITY_SAMPLES_HPP

#include "readings.hpp"
#include "time_spans.hpp"

#include <algorithm>
#include <bitset>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace tool::detail {

struct sample {
    time_point at;
    std::optional<double> down{};   ///< The least share of its time. Nothing without a result.
    double most = down.value_or(0); ///< the largest share that may be down
    std::size_t line = 0;
    bool planned = false;
    std::size_t losses = 0; ///< the places before it in the file where rows were lost
};

/// A check stands for the time after it. A query such as avg_over_time() looks back.
enum class sample_side { after, before };

/** Turns the samples of one service into incidents, watched times and gaps. It keeps only the changes.
 *
 *  How long a sample counts depends on the distances between all of them. So measure() takes each
 *  sample first, and after start(), add() takes each again. They come by rising or by falling time.
 */
class timeline {
public:
    using length = std::chrono::milliseconds;

    void measure(sample const& s)
    {
        if (last_ && last_->at == s.at)
            return;
        if (last_) {
            auto const distance = std::chrono::abs(s.at - last_->at);
            ++distances_[distance];
            if (s.down == 1. && last_->down == 1.)
                ++failure_distances_[distance];
            repeats = repeats || s.down == last_->down;
            falls_ = s.at < last_->at;
        }
        find_turns(s);
        last_ = s;
        ++list_.samples;
    }

    [[nodiscard]] std::size_t samples() const { return list_.samples; }

    /// The median distance. Nothing if the samples may be changes instead of checks.
    [[nodiscard]] std::optional<length> pace() const
    {
        auto const median = median_of(distances_);
        return repeats && 2 * count(distances_, median, 0.5, 1.5) >= samples()
                   ? std::optional(median)
                   : std::nullopt;
    }
    /// Whether the pace is no chance, as it often is among a few incidents.
    [[nodiscard]] bool is_steady() const { return samples() >= 100 && pace(); }
    /// Whether nearly all samples keep the pace, as those of one service do.
    [[nodiscard]] bool is_even() const
    {
        return 10 * count(distances_, median_of(distances_), 0.5, 1.5) >= 9 * samples();
    }
    /// Whether most samples are failures at a monitor's pace, as in a log without its good checks.
    [[nodiscard]] bool fails_steadily() const
    {
        auto const usual = median_of(failure_distances_);
        return usual <= round_max && 2 * count(failure_distances_, usual, 0.87, 1.13) >=
                                         std::max<std::size_t>(samples(), 4);
    }

    /// @throws std::invalid_argument without an interval
    void start(std::optional<length> interval, sample_side side, reading_options const& options)
    {
        if (!interval)
            throw std::invalid_argument(
                "the samples show no regular interval; name it, as with --interval 5min. If each "
                "row is a change that holds until the next one, name the longest such time, as "
                "with --interval 365d");
        list_.interval = *interval;
        // Jitter makes as many distances short as long, but a missed check makes none short.
        auto const early = count(distances_, *interval, 0, 0.49);
        bool const jitters = early >= 10 && 2 * early >= count(distances_, *interval, 1.51, 2);
        reach_max_ = jitters ? 2 * *interval - length(1) : 3 * *interval / 2;
        // Failed checks may have their own pace, because they wait for a timeout.
        auto const slower = median_of(failure_distances_);
        failure_reach_max_ = count(failure_distances_, slower, 0.8, 1.25) >= 5
                                 ? std::max(reach_max_, 5 * slower / 4)
                                 : reach_max_;
        looks_back_ = side == sample_side::before;
        services_ = options.services;
        if (options.gaps != gap_choice::unknown)
            bridge_max_ =
                10 * std::max(*interval,
                              count(failure_distances_, slower, 1, 1e9) > 1 ? slower : length());
        list_.watched.emplace();
        last_.reset();
    }

    void add(sample const& s)
    {
        if (last_ && last_->at == s.at)
            return join(*last_, s);
        if (last_)
            cover(*last_, looks_back_ == falls_ ? s : previous_);
        previous_ = std::exchange(last_, s);
    }

    incident_list finish()
    {
        if (last_)
            cover(*last_, looks_back_ == falls_ ? std::nullopt : previous_);
        list_.watched = merged(std::move(*list_.watched));
        list_.gaps = without(list_.extents, *list_.watched);
        add_incidents(list_, unclear_, {.unclear = true});
        return std::move(list_);
    }

    bool repeats = false; ///< Two samples in a row have the same result.
    std::vector<time_span>
        turns; ///< Failed and good checks take turns, as those of several services.

private:
    using histogram = std::map<length, std::size_t>;
    static constexpr std::chrono::minutes round_max{16}; ///< A longer one is rather a nightly job.
    static constexpr std::size_t recent_max = 256;

    /// The distances that lie between two multiples of `usual`.
    static std::size_t count(histogram const& distances, length usual, double from, double to)
    {
        std::size_t sum = 0;
        for (auto const& [distance, times] : distances)
            sum += distance >= from * usual && distance <= to * usual ? times : 0;
        return sum;
    }
    static length median_of(histogram const& distances)
    {
        std::size_t all = 0, shorter = 0;
        for (auto const& entry : distances)
            all += entry.second;
        for (auto const& [distance, times] : distances)
            if (shorter += times; 2 * shorter >= all)
                return distance;
        return {};
    }

    /// The results of the last rows repeat in five steady rounds, as chance does not make them.
    void find_turns(sample const& s)
    {
        failed_ = (failed_ << 1).set(0, s.down == 1.);
        if (failed_.none())
            return times_.clear();
        times_.push_front(s.at);
        times_.resize(std::min(times_.size(), recent_max));
        failed_in_a_row_ = failed_[0] ? failed_in_a_row_ + 1 : 0; // A round has a good check too.
        for (auto rows = failed_in_a_row_ + 1; failed_[0] && 4 * rows < times_.size(); ++rows) {
            auto const round = std::chrono::abs(s.at - times_[rows]);
            auto const [first, last] = std::minmax(s.at, times_[4 * rows]);
            if (((failed_ ^ failed_ >> rows) << (recent_max - 3 * rows - 1)).none() &&
                2 * std::chrono::abs(last - first - 4 * round) <= round &&
                (round <= round_max || rows <= 5))
                return extend(turns, {first, last + round});
        }
    }

    /// Different results for one time are those of several services.
    void join(sample& kept, sample const& s)
    {
        if (!kept.down || !s.down) {
            kept = kept.down ? kept : s;
            return;
        }
        if (kept.down != s.down && list_.questions.empty())
            list_.questions.push_back("the lines " + std::to_string(kept.line) + " and " +
                                      std::to_string(s.line) +
                                      " have different results for one time: say --services all "
                                      "or --services any, or choose with --only");
        bool const all = services_ == service_choice::all, any = services_ == service_choice::any;
        kept.down = all ? std::max(*kept.down, *s.down) : std::min(*kept.down, *s.down);
        kept.most = any ? std::min(kept.most, s.most) : std::max(kept.most, s.most);
        kept.planned = kept.planned && s.planned;
    }

    /// A sample reaches to its neighbour, unless a check is missing between them.
    length reach_of(sample const& s, std::optional<sample> const& neighbour)
    {
        if (!neighbour)
            return list_.interval;
        auto const distance = std::chrono::abs(s.at - neighbour->at);
        if (s.losses != neighbour->losses) // A change may be lost, however long a row may hold.
            return std::min({distance, list_.interval, pace().value_or(length())});
        bool const is_inside = bridge_max_ && s.down == 1. && neighbour->down == 1.;
        auto const before = std::exchange(last_inside_, is_inside ? distance : length());
        auto const most = is_inside ? std::max(*bridge_max_, 2 * before) // Checks may back off.
                          : s.down == 1. ? failure_reach_max_
                                         : reach_max_;
        return distance <= most ? distance : list_.interval;
    }

    void cover(sample const& s, std::optional<sample> const& neighbour)
    {
        auto const reach = reach_of(s, neighbour);
        auto const from = looks_back_ ? s.at - reach : s.at, until = from + reach;
        auto const part = [reach](double share) {
            return length(std::llround(share * static_cast<double>(reach.count())));
        };
        extend(list_.extents, {from, until}, true);
        if (!s.down)
            return;
        extend(*list_.watched, {from, until});
        if (s.most > *s.down && !s.planned)
            extend(unclear_, {until - part(s.most), until});
        if (*s.down == 0 && !s.planned)
            return;
        // A mean does not show when in its step the service was down. The outage of the previous
        // step continues, and a new one is put at the end, where the next step can continue it.
        auto const down = part(s.planned ? 1 : *s.down);
        auto& all = list_.incidents;
        bool const is_alike = !all.empty() && all.back().planned == s.planned;
        if (is_alike && all.back().end == from)
            all.back().end = from + down;
        else if (is_alike && all.back().begin == until)
            all.back() = {s.line, until - down, all.back().end, s.planned};
        else
            all.push_back({s.line, until - down, until, s.planned});
    }

    /// Adds a span, and joins it to the last one if they touch.
    static void extend(std::vector<time_span>& spans, time_span const& s, bool over_gaps = false)
    {
        if (spans.empty() ||
            (!over_gaps && (spans.back().second < s.first || spans.back().first > s.second)))
            spans.push_back(s);
        spans.back() = {std::min(spans.back().first, s.first),
                        std::max(spans.back().second, s.second)};
    }

    histogram distances_, failure_distances_;
    length reach_max_{}, failure_reach_max_{}, last_inside_{};
    std::optional<length> bridge_max_; ///< A flag for gaps takes none from inside an outage.
    bool falls_ = false, looks_back_ = false;
    service_choice services_{};
    std::optional<sample> last_, previous_;
    std::bitset<recent_max> failed_; ///< of the last samples, the latest first
    std::deque<time_point> times_;   ///< of these, since a failure
    std::size_t failed_in_a_row_ = 0;
    std::vector<time_span> unclear_;
    incident_list list_;
};

} // namespace tool::detail

#endif

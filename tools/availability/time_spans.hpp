// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_TIME_SPANS_HPP
#define PERDURE_TOOLS_AVAILABILITY_TIME_SPANS_HPP

#include "written_time.hpp"

#include <algorithm>
#include <chrono>
#include <vector>

namespace tool::detail {

/// Sorts spans, and joins those that touch.
inline std::vector<time_span> merged(std::vector<time_span> spans)
{
    if (!std::ranges::is_sorted(spans))
        std::ranges::sort(spans);
    std::vector<time_span> out;
    for (auto const& span : spans) {
        if (out.empty() || out.back().second < span.first)
            out.push_back(span);
        out.back().second = std::max(out.back().second, span.second);
    }
    return out;
}

inline std::chrono::milliseconds covered_by(std::vector<time_span> const& spans)
{
    std::chrono::milliseconds sum{};
    for (auto const& [from, until] : merged(spans))
        sum += until - from;
    return sum;
}

/// @param windows  as merged() returns them
inline bool is_within(time_span const& span, std::vector<time_span> const& windows)
{
    auto const window = std::ranges::lower_bound(windows, span.second, {}, &time_span::second);
    return window != windows.end() && window->first <= span.first;
}

/// The parts of `spans` outside `holes`. Both are as merged() returns them.
inline std::vector<time_span> without(std::vector<time_span> const& spans,
                                      std::vector<time_span> const& holes)
{
    std::vector<time_span> out;
    for (auto [from, until] : spans) {
        for (auto hole = std::ranges::upper_bound(holes, from, {}, &time_span::second);
             hole != holes.end() && hole->first < until; ++hole) {
            if (from < hole->first)
                out.emplace_back(from, hole->first);
            from = hole->second;
        }
        if (from < until)
            out.emplace_back(from, until);
    }
    return out;
}

inline std::vector<time_span> joined(std::vector<time_span> spans,
                                     std::vector<time_span> const& more)
{
    spans.insert(spans.end(), more.begin(), more.end());
    return merged(std::move(spans));
}

/// From the first span's start to the last one's end; none if there is none. @param spans  merged
inline std::vector<time_span> extent_of(std::vector<time_span> const& spans)
{
    return spans.empty() ? spans : std::vector{time_span(spans.front().first, spans.back().second)};
}

} // namespace tool::detail

#endif

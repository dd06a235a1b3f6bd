// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_READINGS_HPP
#define PERDURE_TOOLS_AVAILABILITY_READINGS_HPP

#include "incidents.hpp"
#include "time_spans.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The ways in which one file can be understood, and those that follow from several services.
namespace tool {

/// The whole is up if `any` service is, or only if `all` are. `one`: the rows are of one service.
enum class service_choice { unknown, any, all, one };

/// What the user has said about the file.
struct reading_options {
    date_order dates = date_order::unknown;
    column_names columns{};
    std::vector<row_filter> filters{};
    std::optional<std::chrono::milliseconds> interval{};
    service_choice services = service_choice::unknown;
};

struct reading {
    std::string flags{}; ///< These choose it. Each begins with a blank.
    incident_list list{};
    std::string obstacle{}; ///< If it is not empty, the reading may be right, but has no result.
};

namespace detail {

/// Returns " --only 'site=shop'", for a shell.
inline std::string flag(std::string_view option, std::string_view name, std::string_view value)
{
    auto text = " " + std::string(option) + " '";
    for (char const c : std::string(name) + "=" + std::string(value))
        text += c == '\'' ? std::string("'\\''") : std::string(1, c);
    return text + "'";
}

/// A choice that a reader has made without proof.
struct doubt {
    std::string flag, other_flag; ///< These confirm it, and choose the opposite.
    reading_options other;        ///< with `other_flag`
};

/// The doubt about timeline::doubtful_gap(), unless the user has said how long a sample counts.
inline std::vector<doubt>
doubts_of_gap(std::pair<std::chrono::milliseconds, std::chrono::milliseconds> gap,
              reading_options o)
{
    if (o.interval || gap.first.count() == 0)
        return {};
    auto const flag_of = [&o](std::chrono::milliseconds length) {
        auto const whole = std::chrono::ceil<std::chrono::seconds>(length);
        o.interval = whole;
        return " --interval " + std::to_string(whole.count()) + "s";
    };
    return {{flag_of(gap.second), flag_of(gap.first), o}};
}

/// Puts the opposite of each doubt before a reader's own readings. @param read  takes other options
inline std::vector<reading> with_opposites(std::vector<reading> own,
                                           std::vector<doubt> const& doubts, auto const& read)
{
    std::vector<reading> all;
    for (auto const& d : doubts) {
        for (auto& r : read(d.other))
            all.emplace_back(std::move(r)).flags += d.other_flag;
        for (auto& r : own)
            r.flags += d.flag;
    }
    std::ranges::move(own, std::back_inserter(all));
    return all;
}

inline std::vector<time_span> spans_of(incident_list const& list, bool planned = false)
{
    std::vector<time_span> spans;
    for (auto const& x : list.incidents)
        if (x.planned == planned)
            spans.emplace_back(x.begin, x.end.value());
    return merged(std::move(spans));
}

/// At each time, the services that are watched decide. One's maintenance hides no outage of another.
inline reading combined(std::vector<reading> const& services, service_choice needed)
{
    reading whole{needed == service_choice::any ? " --services any" : " --services all"};
    std::vector<time_span> down, up, planned, watched;
    auto const append = [](auto& to, auto const& more) {
        to.insert(to.end(), more.begin(), more.end());
    };
    for (auto const& [flags, list, obstacle] : services) {
        auto const outages = spans_of(list), windows = spans_of(list, true);
        append(down, outages);
        append(planned, windows);
        append(up, without(without(list.watched.value(), outages), windows));
        append(watched, *list.watched);
        whole.list.samples += list.samples;
        whole.list.interval = std::max(whole.list.interval, list.interval);
        whole.obstacle = whole.obstacle.empty() ? obstacle : whole.obstacle;
    }
    down = needed == service_choice::any ? without(merged(down), merged(up)) : merged(down);
    for (auto const& [from, until] : down)
        whole.list.incidents.push_back({0, from, until});
    for (auto const& [from, until] : without(merged(planned), down))
        whole.list.incidents.push_back({0, from, until, true});
    whole.list.watched = merged(watched);
    return whole;
}

/// Each service, and the two ways to combine them. Services that never differ are one.
inline std::vector<reading> readings_of(std::vector<reading> services, service_choice choice)
{
    if (services.size() == 1)
        return services;
    if (choice == service_choice::any || choice == service_choice::all)
        return {combined(services, choice)};
    auto any = combined(services, service_choice::any);
    auto all = combined(services, service_choice::all);
    auto const is_blind = [](reading const& r) {
        return !r.obstacle.empty() && r.list.watched->empty();
    };
    if (spans_of(any.list) == spans_of(all.list) && std::ranges::none_of(services, is_blind)) {
        all.obstacle = services.front().obstacle; // Unknown words of the others only confirm it.
        return {std::move(all)};
    }
    services.push_back(std::move(any));
    services.push_back(std::move(all));
    return services;
}

} // namespace detail

} // namespace tool

#endif

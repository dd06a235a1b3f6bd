// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_ASKED_TIME_HPP
#define PERDURE_TOOLS_INSPECT_ASKED_TIME_HPP

#include "../availability/written_time.hpp"

#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

namespace inspect {

/// A point in time, as a person or a program gives it on the command line.
struct asked_time {
    std::uint64_t unix_ms = 0;
    std::optional<std::uint64_t> number{}; ///< As it was given, if it was one.
};

/// Before this, in 1973, nobody wrote a log: a smaller time is in seconds, or by a clock that does not count from 1970.
inline constexpr std::uint64_t oldest_unix_ms = 100'000'000'000;

/// By this machine's clock; nothing for an hour that is left out or comes twice when clocks are changed.
inline std::optional<tool::time_point> by_local_clock(tool::time_point written)
{
    using namespace std::chrono;
    auto const day = floor<days>(written);
    year_month_day const date(day);
    hh_mm_ss const clock(floor<seconds>(written - day));
    std::optional<std::time_t> found;
    for (int const summer : {0, 1}) {
        std::tm t{};
        t.tm_year = static_cast<int>(date.year()) - 1900;
        t.tm_mon = static_cast<int>(static_cast<unsigned>(date.month())) - 1;
        t.tm_mday = static_cast<int>(static_cast<unsigned>(date.day()));
        t.tm_hour = static_cast<int>(clock.hours().count());
        t.tm_min = static_cast<int>(clock.minutes().count());
        t.tm_sec = static_cast<int>(clock.seconds().count());
        t.tm_isdst = summer;
        auto const at = std::mktime(&t);
        if (t.tm_isdst != summer)
            continue;
        if (found && *found != at)
            return {};
        found = at;
    }
    if (!found)
        return {};
    return tool::time_point(seconds(*found)) + (written - floor<seconds>(written));
}

/// As "date +%s.%N" and many programs write it after the seconds.
inline bool is_fraction(std::string_view text)
{
    return text.size() > 1 && text.front() == '.' &&
           text.find_first_not_of("0123456789", 1) == text.npos;
}

/// Nothing if the text is no time, or could be two.
inline std::optional<asked_time> read_asked_time(std::string_view text)
{
    std::uint64_t n = 0;
    auto const* const end = text.data() + text.size();
    auto const [after, failure] = std::from_chars(text.data(), end, n);
    std::string_view const rest(after, static_cast<std::size_t>(end - after));
    // As a Unix time, 20261222150405 would lie centuries ahead. Those of our time have 13, 16 or 19 digits.
    if (rest.empty() && text.starts_with("20") && text.size() >= 12 && text.size() % 3 != 1)
        return read_asked_time(std::string(text).insert(8, 1, 'T'));
    if (failure == std::errc{} && (rest.empty() || is_fraction(rest))) {
        // The size shows the unit: seconds, milli-, micro- or nanoseconds. Numbers too small for
        // any of these come from another clock.
        std::uint64_t ms = n;
        if (n >= oldest_unix_ms / 100 && n < oldest_unix_ms) {
            std::string thousandths(rest.substr(rest.empty() ? 0 : 1));
            thousandths.resize(3, '0');
            ms = n * 1000 + static_cast<std::uint64_t>(tool::detail::small_number(thousandths));
        }
        while (ms >= oldest_unix_ms * 1000)
            ms /= 1000;
        return asked_time{ms, n};
    }
    std::string written(text);
    if (after == text.data() + 8 && rest.size() > 4 && rest.front() == 'T') {
        // 20261222T150405Z, as it stands in names of files.
        for (auto const at : {std::size_t{4}, std::size_t{7}})
            written.insert(at, 1, '-');
        for (std::size_t at = 13; at + 1 < written.size() && tool::detail::is_digit(written[at]);
             at += 3)
            written.insert(at, 1, ':');
    }
    auto const t = tool::read_time(written, tool::date_order::unknown);
    if (!t || t->ambiguous)
        return {};
    auto const at = t->zoned ? t->at : by_local_clock(t->at);
    if (!at || at->time_since_epoch().count() < 0)
        return {};
    return asked_time{static_cast<std::uint64_t>(at->time_since_epoch().count())};
}

/// "2026-12-22T15:04:05.250Z"; by a clock that does not count from 1970, "1123 ms".
inline std::string time_text(std::uint64_t ms)
{
    if (ms < oldest_unix_ms)
        return std::to_string(ms) + " ms";
    auto const seconds = static_cast<std::time_t>(ms / 1000);
    std::tm t{};
    ::gmtime_r(&seconds, &t);
    std::array<char, 40> text{};
    std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%S.", &t);
    auto const rest = std::to_string(1000 + ms % 1000).substr(1);
    return text.data() + rest + 'Z';
}

} // namespace inspect

#endif

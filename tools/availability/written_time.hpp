// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_WRITTEN_TIME_HPP
#define PERDURE_TOOLS_AVAILABILITY_WRITTEN_TIME_HPP

#include "../common/plain_text.hpp"
#include "text_error.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

// Dates, times of day and lengths of time as people and spreadsheets write them.
namespace tool {

using time_point = std::chrono::sys_time<std::chrono::milliseconds>;
using time_span = std::pair<time_point, time_point>;

/// Whether the day or the month comes first in 03/04/2026.
enum class date_order { unknown, day_first, month_first };

/// A point of time as it is written.
struct written_time {
    time_point at;                 ///< in UTC if zoned, else by the clock of whoever wrote it
    bool zoned = false;            ///< it says its distance from UTC
    bool ambiguous = false;        ///< day and month may be the other way round
    bool only_day_first = false;   ///< it can only be read with the day first
    bool only_month_first = false; ///< it can only be read with the month first
    bool dotted = false;           ///< only its dots suggest that the day is first
    bool short_year = false;       ///< it is like 26/11/03, which may have the year first too
};

namespace detail {

inline bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}
inline bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           static_cast<unsigned char>(c) >= 0x80;
}
inline std::string lower(std::string_view text)
{
    std::string out(text);
    for (char& c : out) {
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    }
    return out;
}

/// Takes numbers, words and signs off the front of a text.
class time_scanner {
public:
    explicit time_scanner(std::string_view text) : rest_(text) {}

    void skip(std::string_view signs)
    {
        rest_.remove_prefix(std::min(rest_.find_first_not_of(signs), rest_.size()));
    }
    bool accept(char c)
    {
        bool const found = !rest_.empty() && rest_.front() == c;
        rest_.remove_prefix(found ? 1 : 0);
        return found;
    }
    /// The digits that come next; empty if none do.
    std::string_view digits() { return take(is_digit); }
    std::string word() { return lower(take(is_letter)); }
    [[nodiscard]] bool done() const { return rest_.empty(); }
    [[nodiscard]] std::string_view rest() const { return rest_; }

private:
    std::string_view take(bool (*good)(char))
    {
        std::string_view const taken(rest_.begin(), std::ranges::find_if_not(rest_, good));
        rest_.remove_prefix(taken.size());
        return taken;
    }
    std::string_view rest_;
};

/// A number of at most nine digits; -1 for anything else.
inline int small_number(std::string_view digits)
{
    int x = -1;
    if (digits.size() <= 9) {
        std::from_chars(digits.data(), digits.data() + digits.size(), x);
    }
    return x;
}

inline constexpr std::array<std::string_view, 12> month_names = {
    "January", "February", "March",     "April",   "May",      "June",
    "July",    "August",   "September", "October", "November", "December"};

inline int month_named(std::string_view word)
{
    for (std::size_t i = 0; i < month_names.size() && word.size() >= 3; ++i) {
        if (lower(month_names[i]).starts_with(word)) {
            return static_cast<int>(i) + 1;
        }
    }
    return 0;
}

/// Of the units in which downtime is written; 0 for another word.
inline double seconds_of_unit(std::string_view word)
{
    struct unit {
        std::string_view names;
        double seconds;
    };
    // In the languages of the titles that incidents.hpp knows.
    static constexpr unit units[] = {
        {" s sec secs second seconds sek sekunde sekunden seconde secondes segundo segundos ", 1},
        {" m min mins minute minutes minuten minuto minutos ", 60},
        {" h hr hrs hour hours std stunde stunden heure heures hora horas ", 3600},
        {" d day days tage tagen jour jours d\u00eda d\u00edas ", 86400}};
    for (auto const& u : units) {
        if (!word.empty() &&
            u.names.find(" " + std::string(word) + " ") != std::string_view::npos) {
            return u.seconds;
        }
    }
    return 0;
}

/// 14:05, 14:05:30.250, 2:05 pm; then nothing, Z, UTC, GMT, +01:00 or Go's +0100 CET.
inline bool read_clock(time_scanner& in, written_time& t)
{
    using namespace std::chrono;
    int hour = small_number(in.digits());
    if (!in.accept(':')) {
        return false;
    }
    auto const minute_digits = in.digits();
    int const minute = small_number(minute_digits);
    int second = 0;
    double fraction = 0;
    if (in.accept(':')) {
        second = small_number(in.digits());
        if (in.accept('.') || in.accept(',')) {
            auto const digits = in.digits();
            fraction = small_number(digits.substr(0, 9)) /
                       std::pow(10., static_cast<double>(std::min<std::size_t>(digits.size(), 9)));
        }
    }
    in.skip(" ");
    auto word = in.word();
    if (word == "am" || word == "pm") {
        if (hour < 1 || hour > 12) {
            return false;
        }
        hour = hour % 12 + (word == "pm" ? 12 : 0);
        in.skip(" ");
        word = in.word();
    }
    if (hour < 0 || hour > 23 || minute_digits.size() != 2 || minute > 59 || second < 0 ||
        second > 59 || fraction < 0) {
        return false;
    }
    t.at += hours(hour) + minutes(minute) + seconds(second) +
            milliseconds(std::lround(fraction * 1000));
    t.zoned = word == "z" || word == "utc" || word == "gmt";
    if (!word.empty() && !t.zoned) {
        return false;
    }
    if (bool const plus = in.accept('+'); plus || in.accept('-')) {
        auto const first = in.digits();
        int const number = small_number(first);
        in.accept(':');
        auto const second_part = in.digits();
        int const h = first.size() == 4 ? number / 100 : number;
        int const m = first.size() == 4     ? number % 100
                      : second_part.empty() ? 0
                                            : small_number(second_part);
        if (h < 0 || h > 14 || m > 59) {
            return false;
        }
        t.at -= (plus ? 1 : -1) * (hours(h) + minutes(m));
        t.zoned = true;
        if (first.size() == 4 && in.accept(' ')) { // Go names the zone, and may add " m=+0.25".
            in.skip("ABCDEFGHIJKLMNOPQRSTUVWXYZ+-0123456789");
            return in.done() || in.rest().starts_with(" m=");
        }
    }
    return in.done();
}

/// A shortcut for 2026-11-03T14:05:00.250Z, because programs write millions of rows in this form.
inline std::optional<written_time> read_iso_time(std::string_view text)
{
    using namespace std::chrono;
    if (text.size() < 19 || text[4] != '-' || text[7] != '-' ||
        (text[10] != 'T' && text[10] != ' ') || text[13] != ':' || text[16] != ':') {
        return {};
    }
    bool has_digits = true;
    auto const two = [&](std::size_t at) {
        has_digits = has_digits && is_digit(text[at]) && is_digit(text[at + 1]);
        return static_cast<unsigned>(10 * (text[at] - '0') + text[at + 1] - '0');
    };
    auto const date = year(static_cast<int>(100 * two(0) + two(2))) / month(two(5)) / day(two(8));
    unsigned const h = two(11), m = two(14), s = two(17);
    std::size_t at = 19;
    unsigned fraction = 0; // in tenths of a millisecond
    if (text.size() > 20 && text[19] == '.') {
        for (unsigned scale = 1000; ++at != text.size() && is_digit(text[at]); scale /= 10) {
            fraction += scale * static_cast<unsigned>(text[at] - '0');
        }
    }
    auto const zone = text.substr(at);
    if (!has_digits || !date.ok() || h > 23 || m > 59 || s > 59 || at == 20 ||
        !(zone.empty() || zone == "Z" || zone == "+00:00")) {
        return {};
    }
    return written_time{sys_days(date) + seconds(3600 * h + 60 * m + s) +
                            milliseconds((fraction + 5) / 10),
                        !zone.empty()};
}

/// The "E+01" at the front of a text, as spreadsheets write it after a number; else nothing.
inline std::string_view exponent_at(std::string_view text)
{
    time_scanner in(text);
    bool const found = (in.accept('E') || in.accept('e')) && (in.accept('+') || in.accept('-')) &&
                       !in.digits().empty();
    return text.substr(0, found ? text.size() - in.rest().size() : 0);
}

/// Since 1970, in seconds, or in their thousandths, millionths or billionths. These have 10, 13, 16
/// and 19 digits from 2001 on.
inline std::optional<written_time> read_unix_time(std::string_view text)
{
    time_scanner in(text);
    auto const whole = in.digits();
    auto const fraction = in.accept('.') ? in.digits() : std::string_view();
    if (!in.done() || whole.size() < 10 || whole.size() > 19 || whole.size() % 3 != 1) {
        return {};
    }
    auto const digits = std::string(whole).append(fraction).append("000");
    long long milliseconds = 0;
    std::from_chars(digits.data(), digits.data() + 13, milliseconds);
    return written_time{.at = time_point(std::chrono::milliseconds(milliseconds)), .zoned = true};
}

/// Takes a date off the front of the text.
inline std::optional<written_time> scan_day(time_scanner& in, date_order order)
{
    if (in.done()) {
        return {};
    }
    std::string_view part[3];
    int named = -1; // the part that is the month's name
    int month = 0;
    char separator = 0;
    for (int i = 0; i < 3; ++i) {
        in.skip(" ");
        part[i] = in.digits();
        if (part[i].empty()) {
            month = month_named(in.word());
            if (month == 0 || named >= 0) {
                return {};
            }
            named = i;
        }
        if (i < 2) {
            char const next = in.done() ? ' ' : in.rest().front();
            separator = i == 0 ? next : separator;
            in.skip(".,/- ");
        }
    }
    written_time t;
    int year = 0, day = 0;
    bool const year_first = named != 0 && part[0].size() == 4;
    if (named >= 0) {
        year = small_number(part[year_first ? 0 : 2]);
        day = small_number(part[year_first ? 2 : named == 0 ? 1 : 0]);
    } else if (year_first) {
        year = small_number(part[0]);
        month = small_number(part[1]);
        day = small_number(part[2]);
    } else {
        int const a = small_number(part[0]), b = small_number(part[1]);
        year = small_number(part[2]);
        // Dots are usually written where the day comes first; strokes are not.
        bool const either = a <= 12 && b <= 12 && a != b;
        t.only_day_first = separator != '.' && a > 12;
        t.only_month_first = b > 12;
        t.ambiguous = separator != '.' && either;
        t.dotted = separator == '.' && a != b && b <= 12;
        bool const month_first =
            order == date_order::unknown ? t.only_month_first : order == date_order::month_first;
        day = month_first ? b : a;
        month = month_first ? a : b;
    }
    auto const& year_digits = part[year_first ? 0 : 2];
    if (year_digits.size() == 2 && (separator != '-' || named >= 0)) {
        year += 2000;
        t.short_year = separator == '/' && named < 0 && !t.only_month_first;
    } else if (year_digits.size() != 4) {
        return {};
    }
    std::chrono::year_month_day const date{std::chrono::year(year),
                                           std::chrono::month(static_cast<unsigned>(month)),
                                           std::chrono::day(static_cast<unsigned>(day))};
    if (month < 1 || month > 12 || day < 1 || day > 31 || !date.ok()) {
        return {};
    }
    t.at = std::chrono::sys_days(date);
    return t;
}

} // namespace detail

/// A day without a time, in the forms of read_time(); nothing if the text is none.
inline std::optional<written_time> read_day(std::string_view text, date_order order)
{
    detail::time_scanner in(text);
    auto const t = detail::scan_day(in, order);
    return in.done() ? t : std::nullopt;
}

/** A day and a time of day: 2026-11-03 14:05, 2026-11-03T14:05:00Z, 3.11.2026 14:05,
 *  11/3/2026 2:05 PM, 3 Nov 2026 14:05, or the Unix time 1793714700.
 *  @return nothing if the text is none, or contradicts `order`
 */
inline std::optional<written_time> read_time(std::string_view text, date_order order)
{
    if (auto const t = detail::read_iso_time(text); t || text.empty()) {
        return t;
    }
    if (auto const t = detail::read_unix_time(text)) {
        return t;
    }
    detail::time_scanner in(text);
    auto t = detail::scan_day(in, order);
    in.skip(", ");
    if (in.accept('T') || in.accept('t')) {
        in.skip(" ");
    }
    return t && detail::read_clock(in, *t) ? t : std::nullopt;
}

/** A time of day alone, such as the end in a list that names the day of the start: the first such moment from `start` on.
 *  @return nothing if the text is none
 */
inline std::optional<written_time> read_clock_after(std::string_view text, time_point start)
{
    constexpr std::chrono::milliseconds day = std::chrono::days(1);
    written_time t;
    if (detail::time_scanner in(text); !detail::read_clock(in, t)) {
        return {};
    }
    // An end without seconds in the minute of the start is not a day later.
    time_point const from = std::ranges::count(text.substr(0, 6), ':') == 1
                                ? std::chrono::floor<std::chrono::minutes>(start)
                                : start;
    t.at = std::max(start, from + ((t.at - from) % day + day) % day);
    return t;
}

/** A length of time: 90 min, 1 h 30 min, "1 hrs, 30 mins", 1:30:00, or 1,5 where `unit` (its seconds) is known.
 *  @throws text_error if it is none, or could be two
 */
inline std::chrono::milliseconds read_length(std::string_view text, double unit, std::size_t line)
{
    using namespace detail;
    auto const refuse = [&](std::string const& why) {
        throw text_error(line, "the duration " + in_quotes(text) + " " + why);
    };
    double seconds = 0;
    if (text.find(':') != std::string_view::npos) {
        time_scanner in(text);
        int const h = small_number(in.digits());
        int const m = in.accept(':') ? small_number(in.digits()) : -1;
        int const s = in.accept(':') ? small_number(in.digits()) : -1;
        if (h < 0 || m < 0 || m > 59 || s < 0 || s > 59 || !in.done()) {
            refuse(
                "is no h:mm:ss; write 1:30:00 or 90 min, or name the end with --columns end=TITLE");
        }
        seconds = 3600. * h + 60. * m + s;
        return std::chrono::milliseconds(std::llround(seconds * 1000));
    }
    time_scanner in(text);
    bool any = false;
    for (in.skip(" "); !in.done(); in.skip(" "), any = true) {
        std::string number;
        std::size_t marks = 0;
        std::string_view after; // digits behind the last mark
        for (;;) {
            after = in.digits();
            number += after;
            auto const rest = in.rest();
            if (rest.size() < 2 || !is_digit(rest[1])) {
                break;
            }
            bool const thousands = (rest[0] == ' ' || rest[0] == '\'') && rest.size() > 3 &&
                                   is_digit(rest[2]) && is_digit(rest[3]);
            if (!thousands && rest[0] != '.' && rest[0] != ',') {
                break;
            }
            marks += thousands ? 0 : 1;
            number += thousands ? "" : ".";
            in.skip(rest.substr(0, 1));
        }
        auto const exponent = exponent_at(in.rest());
        number += exponent;
        in = time_scanner(in.rest().substr(exponent.size()));
        if (marks > 1 ||
            (marks == 1 && after.size() == 3 && !number.starts_with("0.") && exponent.empty())) {
            refuse("may have a mark for decimals or for thousands; write it without thousands, and "
                   "not with three decimals");
        }
        auto const value = number_in<double>(number);
        if (!value) {
            refuse("is none; write 90 min, 1 h 30 min or 1:30:00");
        }
        in.skip(" ");
        auto const word = in.word();
        if (!word.empty()) {
            in.accept('.'); // of an abbreviation
        }
        double const own = seconds_of_unit(word);
        if (own == 0 && !word.empty()) {
            refuse("has an unknown unit; allowed are s, min, h and d, or name the end with "
                   "--columns end=TITLE");
        }
        if (word.empty() && (unit == 0 || any || !in.done())) {
            refuse("has no unit; name it there, or with --columns seconds=TITLE, minutes=TITLE or "
                   "hours=TITLE");
        }
        seconds += *value * (own == 0 ? unit : own);
        in.skip(", ");
        if (in.rest().starts_with("and ")) {
            in.word();
        }
    }
    if (!any || !(seconds < 1e10)) {
        refuse("is none; write 90 min, 1 h 30 min or 1:30:00");
    }
    return std::chrono::milliseconds(std::llround(seconds * 1000));
}

namespace detail {

/// As read_length(), but returns nothing if the cell is no length.
inline std::optional<std::chrono::milliseconds> try_length(std::string_view cell, double unit)
{
    if (cell.empty() || !is_digit(cell.front())) {
        return {};
    }
    try {
        return read_length(cell, unit, 0);
    } catch (text_error const&) {
        return {};
    }
}

/// How far a written length may be off: one step of its last digit, and at least a minute.
inline std::chrono::milliseconds rounding_of(std::string_view cell, double unit)
{
    auto last = cell.find_last_of("0123456789") + 1;
    time_scanner after(cell.substr(last));
    after.skip(" ");
    double step = seconds_of_unit(after.word());
    step = step != 0 || cell.find(':') != std::string_view::npos ? step : unit;
    if (auto const e = cell.find_first_of("eE"); e < last && !exponent_at(cell.substr(e)).empty()) {
        int const power = small_number(exponent_at(cell.substr(e)).substr(2));
        step *= std::pow(10., cell[e + 1] == '-' ? -power : std::min(power, 9));
        last = e;
    }
    auto const mark = cell.substr(0, last).find_last_not_of("0123456789");
    if (mark != std::string_view::npos && (cell[mark] == '.' || cell[mark] == ',')) {
        step /= std::pow(10., static_cast<double>(last - mark - 1));
    }
    return std::chrono::milliseconds(std::llround(1000 * std::max(step, 60.)));
}

/// Whether an "m" that read_length() takes for minutes may be months. Lengths begin with their
/// largest unit, so only the first one can be.
inline bool may_have_months(std::string_view length, double unit)
{
    constexpr std::string_view number = "0123456789.,' ";
    time_scanner in(length);
    in.skip(number);
    bool const is_capital = in.rest().starts_with('M');
    if (in.word() != "m") {
        return false;
    }
    in.skip(number);
    if (in.done()) {
        return is_capital && unit != 60;
    }
    for (auto word = in.word(); !word.empty(); in.skip(number), word = in.word()) {
        if (seconds_of_unit(word) >= 60) {
            return true;
        }
    }
    return false;
}

} // namespace detail

} // namespace tool

#endif

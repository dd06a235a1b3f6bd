// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INCIDENT_COLUMNS_HPP
#define PERDURE_TOOLS_AVAILABILITY_INCIDENT_COLUMNS_HPP

#include "table_text.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The columns of an incident list by their titles, as incident trackers and people name them.
namespace tool {

/// The titles that the user has named. The tool finds the others itself.
struct column_names {
    std::string start{};
    std::string end{};
    std::string duration{};
    std::string start_day{};
    std::string end_day{};
    double unit = 0;      ///< Of `duration`, in seconds; 0: as its title or cells say.
    std::string result{}; ///< Of a table of checks, whose time is `start`.

    /// The user has said when incidents end, so no other column counts.
    [[nodiscard]] bool has_end() const { return !end.empty() || !duration.empty(); }
};

/// Adds "start=Opened,end=Fixed". @throws std::invalid_argument if the text has another form
inline void read_column_names(std::string_view text, column_names& names)
{
    auto const role_of = [](std::string_view rest) {
        return detail::trimmed(rest.substr(0, rest.find('=') == rest.npos ? 0 : rest.find('=')));
    };
    auto const place_of = [&names](std::string_view role) {
        std::string* place = detail::seconds_of_unit(role) != 0 ? &names.duration : nullptr;
        for (auto const& [known, title] : {std::pair{"start", &names.start},
                                           {"end", &names.end},
                                           {"duration", &names.duration},
                                           {"start-day", &names.start_day},
                                           {"end-day", &names.end_day},
                                           {"time", &names.start},
                                           {"result", &names.result}}) {
            place = role == known ? title : place;
        }
        return place;
    };
    while (!text.empty()) {
        auto const role = role_of(text);
        auto const equals = text.find('=');
        // A title may contain commas and equals signs, so only the next role ends it.
        auto comma = text.find(',', equals);
        while (comma != text.npos && place_of(role_of(text.substr(comma + 1))) == nullptr) {
            comma = text.find(',', comma + 1);
        }
        auto const title = detail::trimmed(text.substr(0, comma).substr(equals + 1));
        if (place_of(role) == nullptr || title.empty()) {
            throw std::invalid_argument(
                "--columns has '" + std::string(text) +
                "'; write start=TITLE,end=TITLE. Other roles are duration, "
                "seconds, minutes, hours, start-day and end-day, or time and result");
        }
        *place_of(role) = title;
        names.unit =
            detail::seconds_of_unit(role) != 0 ? detail::seconds_of_unit(role) : names.unit;
        text.remove_prefix(std::min(comma, text.size() - 1) + 1);
    }
}

namespace detail {

using word_list = std::initializer_list<std::string_view>;

/// A column's title, taken apart.
struct column_title {
    explicit column_title(std::string text) : written(std::move(text))
    {
        auto const all = in_words(written);
        auto const bracket = std::min(all.find_first_of("(["), all.size());
        auto rest = trimmed(std::string_view(all).substr(0, bracket));
        auto inside = std::string_view(all).substr(std::min(bracket + 1, all.size()));
        inside = trimmed(inside.substr(0, inside.find_first_of(")]")));
        drop_first(inside, {"in "});
        drop_first(rest, {"total ", "incident ", "outage "});
        name = rest;
        take_unit(rest, inside);
        drop_first(rest, {"downtime ", "impact ", "event ", "date ", "time ", "timestamp "});
        for (std::string_view const word : {" utc", " gmt", " ms", " unix", " epoch", " at", " on",
                                            " timestamp", " ts", " datetime", " time", " date"}) {
            rest.remove_suffix(rest.ends_with(word) ? word.size() : 0);
        }
        stem = rest;
    }

    [[nodiscard]] bool has_word(word_list words) const
    {
        return std::ranges::any_of(words, [padded = " " + name + " "](std::string_view word) {
            return padded.find(" " + std::string(word) + " ") != std::string::npos;
        });
    }

    /// Whether it names a form such as d:hh:mm or days:hours:minutes.
    [[nodiscard]] bool begins_with_days() const
    {
        auto const text = lower(written);
        return std::ranges::any_of(word_list{"d:h", "day:h", "days:h"}, [&](std::string_view form) {
            return text.find(form) != std::string::npos;
        });
    }

    std::string written;
    std::string name;         ///< In lower case, without brackets: "start at".
    std::string stem;         ///< Without the words that only say that it is a time: "start".
    std::string without_unit; ///< "duration" for "duration in minutes".
    double unit = 0;          ///< In seconds; 0 if it names none.

private:
    /// "start_at", "Start-At" and "startAt" become "start at".
    static std::string in_words(std::string_view text)
    {
        std::string out;
        for (char const c : text) {
            if (c >= 'A' && c <= 'Z' && !out.empty() && out.back() >= 'a' && out.back() <= 'z') {
                out += ' ';
            }
            bool const separates = c == '_' || c == ',' || c == '-' || c == '\n' || c == ' ';
            if (!separates || !out.ends_with(' ')) {
                out += separates ? ' ' : c;
            }
        }
        return lower(out);
    }
    static void drop_first(std::string_view& text, word_list words)
    {
        for (auto const word : words) {
            text.remove_prefix(text.starts_with(word) ? word.size() : 0);
        }
    }
    /// From "duration (min)", "duration_min", "duration in minutes" or "minutes of downtime".
    void take_unit(std::string_view rest, std::string_view in_brackets)
    {
        unit = seconds_of_unit(in_brackets.substr(0, in_brackets.find('.')));
        auto const last = rest.substr(rest.rfind(' ') + 1); // all of it if it is one word
        if (unit == 0 || (in_brackets == "s" && seconds_of_unit(last) != 0)) { // "minute(s)"
            auto const first = rest.substr(0, rest.find(' '));
            if (unit = seconds_of_unit(last); unit != 0 && last != rest) {
                rest = trimmed(rest.substr(0, rest.size() - last.size()));
            } else if (unit == 0 && first.size() > 2 && seconds_of_unit(first) != 0) {
                unit = seconds_of_unit(first);
                rest = trimmed(rest.substr(first.size()));
                drop_first(rest, {"of "});
            }
            rest.remove_suffix(rest.ends_with(" in") ? 3 : 0);
        }
        without_unit = rest;
    }
};

/// The roles of a row's columns, if that row has the titles.
class incident_columns {
public:
    static constexpr std::size_t none = static_cast<std::size_t>(-1);

    incident_columns(table_row const& row, column_names const& names)
    {
        for (auto const& cell : row.cells) {
            titles.emplace_back(std::string(cell));
        }
        name(begin, names.start);
        name(end, names.end);
        name(duration, names.duration);
        name(begin_day, names.start_day);
        name(end_day, names.end_day);
        guess_all(!names.has_end());
        if (names.start.empty()) {
            prefer_to_ticket(begin, {"start", "started", "begin"});
        }
        if (!names.has_end()) {
            prefer_to_ticket(end, {"end", "ended"});
        }
        if (duration != none) {
            unit = names.unit != 0 ? names.unit : titles[duration].unit;
        }
    }

    [[nodiscard]] bool complete() const
    {
        return !lacks_named_ && begin != none && (end != none || duration != none);
    }
    [[nodiscard]] bool is_used(std::size_t c) const
    {
        return c == begin || c == end || c == duration || c == begin_day || c == end_day;
    }
    /// Whether the title says that the column has the incident's length.
    [[nodiscard]] bool is_length(std::size_t c) const
    {
        auto const& title = titles[c].without_unit;
        return std::ranges::contains(lengths, title) || title == "hours" || title == "days" ||
               title == "seconds";
    }
    /// Whether the column may have the ticket's times instead of the outage's.
    [[nodiscard]] bool is_of_ticket(std::size_t c) const
    {
        return c != none && titles[c].has_word({"created", "opened", "resolved", "closed"});
    }

    /// Whether a title such as "Start (UTC)" gives the zone of times that lack one.
    [[nodiscard]] bool is_in_utc() const
    {
        auto title = lower(titles[begin].written);
        title.erase(title.find_last_not_of(" )]") + 1);
        return title.ends_with("utc") || title.ends_with("gmt");
    }
    [[nodiscard]] bool is_end(std::size_t c) const
    {
        return std::ranges::any_of(
            ends, [&](auto word) { return word != "to" && titles[c].has_word({word}); });
    }

    /// The used columns: pairs of a role, as --columns names it, and a title.
    [[nodiscard]] std::vector<std::pair<std::string, std::string>> roles() const
    {
        char const* length = "duration";
        for (auto const* word : {"seconds", "minutes", "hours", "days"}) {
            length = seconds_of_unit(word) == unit ? word : length;
        }
        std::vector<std::pair<std::string, std::string>> used;
        for (auto const& [role, c] : {std::pair{"start-day", begin_day},
                                      {"start", begin},
                                      {"end-day", end_day},
                                      {"end", end},
                                      {length, duration}}) {
            if (c != none) {
                used.emplace_back(role, titles[c].written);
            }
        }
        return used;
    }

    std::vector<column_title> titles;
    std::size_t begin = none;
    std::size_t end = none;
    std::size_t duration = none;
    std::size_t begin_day = none; ///< where the day stands apart from the time
    std::size_t end_day = none;
    double unit = 0; ///< of `duration`, in seconds; 0 if nothing names it

private:
    // In the order of preference.
    static constexpr std::string_view starts[] = {
        "start",      "started",   "started at", "start time", "begin",  "began",      "beginning",
        "begin time", "from",      "down since", "beginn",     "von",    "d\u00e9but", "inicio",
        "opened",     "opened at", "created",    "created at", "starts", "startzeit"};
    static constexpr std::string_view ends[] = {
        "end",      "ended",    "ended at",    "end time", "until", "to",
        "up again", "resolved", "resolved at", "restored", "ende",  "bis",
        "fin",      "closed",   "closed at",   "ends",     "close", "endzeit"};
    static constexpr std::string_view lengths[] = {
        "duration", "downtime",    "down",       "time down",     "length",   "minutes",
        "dauer",    "ausfallzeit", "dur\u00e9e", "duraci\u00f3n", "down time"};
    static constexpr std::string_view start_days[] = {
        "start date", "begin date", "start day", "startdatum", "from date",
        "date",       "day",        "datum",     "tag",        "fecha"};
    static constexpr std::string_view end_days[] = {"end date", "end day", "enddatum", "to date"};

    void name(std::size_t& role, std::string const& title)
    {
        for (std::size_t c = 0; c != titles.size() && role == none && !title.empty(); ++c) {
            role = lower(titles[c].written) == lower(title) ? c : none;
        }
        lacks_named_ = lacks_named_ || (!title.empty() && role == none);
    }

    void guess_all(bool with_end)
    {
        guess(begin, starts, &column_title::name);
        guess(begin_day, start_days, &column_title::name);
        guess(end_day, end_days, &column_title::name);
        guess(begin, word_list{"start", "started", "begin"}, &column_title::stem);
        if (begin == none) { // one column with all of it
            std::swap(begin, begin_day);
        }
        // Titles such as "created_on" may be about the ticket, so they come last.
        guess(begin, starts, &column_title::stem);
        guess(begin, word_list{"date time", "date/time", "datetime", "timestamp", "timestamp utc"},
              &column_title::name);
        if (!with_end) {
            return;
        }
        guess(end, ends, &column_title::name);
        guess(duration, lengths, &column_title::without_unit);
        guess(end, word_list{"end", "ended"}, &column_title::stem);
        if (end == none) {
            std::swap(end, end_day);
        }
        if (duration == none) {
            guess(end, ends, &column_title::stem);
        }
    }

    void prefer_to_ticket(std::size_t& role, word_list stems)
    {
        auto better = none;
        guess(better, stems, &column_title::stem);
        role = better != none && is_of_ticket(role) ? better : role;
    }

    /// Gives a free role the first free column with one of these titles.
    template <class Titles>
    void guess(std::size_t& role, Titles const& known, std::string column_title::*part)
    {
        for (auto const title : known) {
            for (std::size_t c = 0; c != titles.size() && role == none; ++c) {
                if (titles[c].*part == title && !is_used(c)) {
                    role = c;
                }
            }
        }
    }

    bool lacks_named_ = false;
};

} // namespace detail

} // namespace tool

#endif

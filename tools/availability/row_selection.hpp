// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_ROW_SELECTION_HPP
#define PERDURE_TOOLS_AVAILABILITY_ROW_SELECTION_HPP

#include "incident_columns.hpp"
#include "incident_table.hpp"
#include "table_text.hpp"
#include "text_error.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <cstddef>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Decides which rows of a table are downtime: by the user's filters, and by a status column.
namespace tool {

/// Matches the rows that have a value in one column. Case does not matter.
struct row_filter {
    enum class action { only, except, maintenance };

    action does = action::only;
    std::string title{};
    std::string value{}; ///< A `*` stands for any text.
};

/// Reads "Monitor=shop". @throws std::invalid_argument if the text has another form
inline row_filter read_filter(row_filter::action does, std::string_view text)
{
    auto const equals = text.find('=');
    auto const title = detail::trimmed(text.substr(0, equals));
    if (equals == std::string_view::npos || title.empty())
        throw std::invalid_argument("the filter is '" + std::string(text) + "'; write TITLE=VALUE");
    return {does, std::string(title), std::string(detail::trimmed(text.substr(equals + 1)))};
}

namespace detail {

inline bool matches_pattern(std::string_view text, std::string_view pattern)
{
    auto star = pattern.find('*');
    if (star == std::string_view::npos)
        return text == pattern;
    if (!text.starts_with(pattern.substr(0, star)))
        return false;
    for (; star != std::string_view::npos; star = pattern.find('*')) {
        auto const at = text.find(pattern.substr(0, star));
        if (at == std::string_view::npos)
            return false;
        text.remove_prefix(at + star);
        pattern.remove_prefix(star + 1);
    }
    return text.ends_with(pattern);
}

/// "Up (200)" and "Monitor is up" become "up".
inline std::string word_of(std::string_view cell)
{
    auto text = lower(trimmed(cell.substr(0, cell.find('('))));
    std::ranges::replace(text, '_', ' ');
    if (std::string_view const subject = "monitor is "; text.starts_with(subject))
        text.erase(0, subject.size());
    return text;
}
inline bool is_one_of(std::string_view cell, word_list words)
{
    return std::ranges::contains(words, word_of(cell));
}

inline word_list const up_words = {"up",          "uptime",    "ok",     "online",
                                   "operational", "available", "healthy"};
inline word_list const down_words = {"down",         "downtime",    "offline",   "outage",
                                     "major outage", "unavailable", "unhealthy", "critical",
                                     "fail",         "failed"};
/// These events concern the monitor, not the service.
inline word_list const monitor_words = {"started", "paused", "resumed"};

/// A column with such a word in its title may name the service of a row.
inline word_list const service_words = {"site", "service",  "monitor", "host", "instance", "target",
                                        "url",  "endpoint", "name",    "node", "server"};

inline bool says_up(std::string_view cell)
{
    return is_one_of(cell, up_words);
}
inline bool says_down(std::string_view cell)
{
    return is_one_of(cell, down_words);
}
inline bool says_unwatched(std::string_view cell)
{
    return is_one_of(cell, monitor_words);
}
inline bool is_missing(std::string_view cell)
{
    return cell.empty() ||
           is_one_of(cell, {"null", "none", "nan", "n/a", "#n/a", "undefined", "no data", "-"});
}
/// These are the stages of a ticket, so the row is an incident whichever it has.
inline bool says_ticket(std::string_view cell)
{
    return is_one_of(cell, {"new", "open", "triggered", "acknowledged", "investigating",
                            "identified", "monitoring", "ongoing", "in progress", "mitigated",
                            "resolved", "fixed", "closed", "postmortem", "offen", "behoben"});
}

inline bool is_status_title(column_title const& t)
{
    return is_one_of(t.name, {"status", "state", "event", "event type", "monitor status",
                              "service status", "service state", "component status"});
}
/// Under these titles, a digit is a status, and not an event's number.
inline bool may_have_codes(column_title const& t)
{
    return is_one_of(t.name, {"status", "state", "up", "is up"});
}
inline bool is_set(std::string_view cell)
{
    return is_one_of(cell, {"1", "true"});
}
inline bool is_clear(std::string_view cell)
{
    return is_one_of(cell, {"0", "false"});
}

/// Returns " --only 'site=shop'", for a shell.
inline std::string flag(std::string_view option, std::string_view name, std::string_view value)
{
    auto text = " " + std::string(option) + " '";
    for (char const c : std::string(name) + "=" + std::string(value))
        text += c == '\'' ? std::string("'\\''") : std::string(1, c);
    return text + "'";
}

enum class row_kind { down, unclear, maintenance, not_down, filtered };

class row_selection {
public:
    /// @throws std::invalid_argument if a filter names no column
    row_selection(incident_table const& table, std::vector<row_filter> const& filters)
        : table_(table)
    {
        for (auto const& f : filters)
            if (auto const& added = filters_.emplace_back(resolved(f)); f.does == action::only)
                unmatched_.push_back(added);
        for (auto const& row : table.rows)
            see(row);
        find_status();
        doubted_ = status_columns();
        if (std::ranges::any_of(doubted_, [this](auto c) { return has_filter(action::only, c); }))
            doubted_.clear();
        std::erase_if(doubted_, [this](auto c) { return c != status_ && is_all_downtime(c); });
    }

    /// For require_matches(), with a row that the table does not keep.
    void see(table_row const& row)
    {
        if (!unmatched_.empty())
            std::erase_if(unmatched_, [&](filter const& f) { return f(row); });
    }
    [[nodiscard]] bool has_unmatched_only(std::size_t c) const
    {
        return std::ranges::contains(unmatched_, c, &filter::column);
    }
    /** Refuses an --only that matches no row, because a misspelled value would meet every objective.
     *  @param is_safe  says of a column that no failure in it can pass for uptime
     */
    void require_matches(auto const& is_safe) const
    {
        for (auto const& f : unmatched_)
            if (!table_.rows.empty() && !is_safe(f.column))
                throw std::invalid_argument("--only finds no row with " + in_quotes(f.pattern) +
                                            " in the column " + in_quotes(title(f.column)) +
                                            ", which has values such as " +
                                            in_quotes(table_.rows.front().cell(f.column)));
    }

    /// Selects maintenance windows. A filter applies only if the table has its column.
    static row_selection of_windows(incident_table const& table,
                                    std::vector<row_filter> const& filters)
    {
        row_selection windows(table, {});
        windows.of_windows_ = true;
        for (auto const& f : filters)
            for (std::size_t c = 0; c != table.columns.titles.size(); ++c)
                if (lower(windows.title(c)) == lower(f.title))
                    windows.filters_.push_back({f.does, c, lower(f.value)});
        return windows;
    }

    /// @throws text_error if a row among windows may be none
    [[nodiscard]] row_kind kind_of(table_row const& row) const
    {
        if (is_filtered_by_other_than({}, row))
            return row_kind::filtered;
        if (of_windows_) {
            require_window(row);
            return row_kind::maintenance;
        }
        if (matches(action::maintenance, row))
            return row_kind::maintenance;
        auto const cell = row.cell(status_);
        if (is_log_ && !has_filter(action::only, status_) &&
            (says_up(cell) || says_unwatched(cell)))
            return row_kind::not_down;
        return std::ranges::any_of(doubted_, [&](auto c) { return is_unclear(c, row); })
                   ? row_kind::unclear
                   : row_kind::down;
    }
    /// Whether the cell may or may not mean downtime. @pre The row is not known to be up.
    [[nodiscard]] bool is_unclear(std::size_t c, table_row const& row) const
    {
        auto const cell = row.cell(c);
        if (!std::ranges::contains(doubted_, c))
            return false;
        if (c == status_)
            return is_log_ ? !says_down(cell) : says_up(cell);
        return !cell.empty() && !says_down(cell) && !says_ticket(cell);
    }

    /// The column whose words kind_of() understands, or else those with the title of a status.
    [[nodiscard]] std::vector<std::size_t> status_columns() const
    {
        if (understands_status())
            return {status_};
        std::vector<std::size_t> found;
        for (std::size_t c = 0; c != table_.columns.titles.size(); ++c) {
            auto const& t = table_.columns.titles[c];
            if (may_be_status(c) &&
                (is_status_title(t) || may_have_codes(t) || t.has_word({"status", "state"})))
                found.push_back(c);
        }
        return found;
    }
    [[nodiscard]] bool understands_status() const { return status_ != incident_columns::none; }
    [[nodiscard]] bool has_filter(row_filter::action does, std::size_t c) const
    {
        return any_filter([&](filter const& f) { return f.does == does && f.column == c; });
    }
    /// Whether a filter of this kind matches the row, in the column `c` or else in any.
    [[nodiscard]] bool matches(row_filter::action does, table_row const& row,
                               std::size_t c = incident_columns::none) const
    {
        return any_filter([&](filter const& f) {
            return f.does == does && (c == incident_columns::none || f.column == c) && f(row);
        });
    }
    [[nodiscard]] bool is_filtered_by(std::size_t c, table_row const& row) const
    {
        return any_filter([&](filter const& f) { return f.column == c && rejects(f, row); });
    }
    [[nodiscard]] bool is_filtered_by_other_than(std::vector<std::size_t> const& columns,
                                                 table_row const& row) const
    {
        return any_filter([&](filter const& f) {
            return std::ranges::count(columns, f.column) == 0 && rejects(f, row);
        });
    }

    [[nodiscard]] bool has_filter(std::size_t c) const
    {
        return any_filter([c](filter const& f) { return f.column == c; });
    }
    [[nodiscard]] bool uses(std::size_t c) const
    {
        return (c == status_ && !of_windows_) || has_filter(c);
    }

private:
    using action = row_filter::action;

    struct filter {
        action does;
        std::size_t column;
        std::string pattern;

        bool operator()(table_row const& row) const
        {
            return matches_pattern(lower(row.cell(column)), pattern);
        }
    };

    [[nodiscard]] bool any_filter(auto const& holds) const
    {
        return std::ranges::any_of(filters_, holds);
    }
    [[nodiscard]] std::string const& title(std::size_t c) const
    {
        return table_.columns.titles[c].written;
    }

    /// Refuses a row that would hide downtime although it is no window.
    void require_window(table_row const& row) const
    {
        for (std::size_t c = 0; c != table_.columns.titles.size(); ++c) {
            auto const cell = row.cell(c);
            if (is_one_of(cell, {"cancelled", "canceled", "postponed", "rejected", "abgesagt"}) ||
                (is_log_ && c == status_ && !says_down(cell)))
                throw text_error(
                    row.line,
                    in_quotes(cell) + " in the column " + in_quotes(title(c)) +
                        " may be no maintenance window; remove such rows, or that column");
        }
    }

    /// The wanted values of one column are alternatives.
    [[nodiscard]] bool rejects(filter const& f, table_row const& row) const
    {
        if (of_windows_ && row.cell(f.column).empty()) // The window concerns everything.
            return false;
        auto const wants = [&](filter const& other) {
            return other.does != action::except && other.column == f.column && other(row);
        };
        return f.does == action::only ? !any_filter(wants) : f.does == action::except && f(row);
    }

    /// A title may contain equals signs, so the titles decide where the value begins.
    [[nodiscard]] filter resolved(row_filter const& f) const
    {
        auto const text = lower(f.title + "=" + f.value);
        std::string all;
        for (std::size_t c = 0; c != table_.columns.titles.size(); ++c) {
            if (text.starts_with(lower(title(c)) + "="))
                return {f.does, c, text.substr(title(c).size() + 1)};
            all += (c == 0 ? "" : ", ") + in_quotes(title(c));
        }
        throw std::invalid_argument("the list has no column " + in_quotes(f.title) + ", only " +
                                    all);
    }

    [[nodiscard]] bool may_be_status(std::size_t c) const
    {
        return !table_.columns.is_used(c) &&
               !table_.columns.titles[c].has_word({"current", "now", "previous", "old"});
    }

    /// Looks at all rows, so that a filter does not change the meaning of the remaining ones.
    void find_status()
    {
        int best = 0;
        for (std::size_t c = 0; c != table_.columns.titles.size(); ++c) {
            auto const& t = table_.columns.titles[c];
            std::set<std::string> words; // One pass over a long table finds the few that matter.
            for (std::size_t r = 0; r != table_.rows.size() && may_be_status(c); ++r)
                if (auto word = word_of(table_.rows[r].cell(c));
                    std::ranges::contains(up_words, word) ||
                    std::ranges::contains(down_words, word) ||
                    std::ranges::contains(monitor_words, word) || word == "1" || word == "true")
                    words.insert(std::move(word));
            if (words.empty())
                continue;
            auto const has = [&](char const* word) { return words.contains(word); };
            auto const any = [&](auto const& says) { return std::ranges::any_of(words, says); };
            // A "backup status" or a "type" may be "ok" or "operational" during an outage.
            bool const is_titled = is_status_title(t);
            bool const has_up = (is_titled && any(says_up)) || has("up") ||
                                (has("online") && has("offline")) ||
                                (has("uptime") && has("downtime")) || (has("ok") && has("down"));
            // Unless a finished row is down, "OK" may as well mean that an incident is resolved.
            bool const has_down = std::ranges::any_of(table_.rows, [this, c](table_row const& row) {
                return says_down(row.cell(c)) &&
                       !(table_.end_of(row).empty() && row.cell(table_.columns.duration).empty());
            });
            bool const is_event = t.name == "event";
            bool const has_unwatched = is_event ? any(says_unwatched) : has("paused");
            bool const shows_down = has_up ? has_down : any(says_down);
            bool const is_log = (has_up && (has_down || is_event)) ||
                                (is_titled && shows_down && has_unwatched) || has_only_flags(c);
            if (int const rank = (has_up ? 2 : 0) + (is_log ? 1 : 0); rank > best) {
                best = rank;
                status_ = c;
                is_log_ = is_log;
            }
        }
    }

    /// After --except, the remaining values are the user's choice, unless they are opposites. Rows
    /// that all say the same are incidents, unless they may say "up".
    [[nodiscard]] bool is_all_downtime(std::size_t c) const
    {
        std::set<std::string> values;
        for (auto const& row : table_.rows)
            if (!is_filtered_by_other_than({}, row) && !matches(action::maintenance, row))
                values.insert(lower(row.cell(c)));
        auto const flags =
            std::ranges::any_of(values, is_set) + std::ranges::any_of(values, is_clear);
        return has_filter(action::except, c) ? flags != 2 : values.size() == 1 && flags == 0;
    }

    /// Monitors disagree on whether 1 is up or down, so both are unclear.
    [[nodiscard]] bool has_only_flags(std::size_t c) const
    {
        return may_have_codes(table_.columns.titles[c]) && table_.has_cell(c, is_set) &&
               table_.has_cell(c, is_clear) && !table_.has_cell(c, [&](std::string_view cell) {
                   return !is_set(cell) && !is_clear(cell);
               });
    }

    incident_table const& table_;
    std::vector<filter> filters_, unmatched_;
    std::size_t status_ = incident_columns::none;
    std::vector<std::size_t> doubted_; ///< status columns whose unknown words nobody has explained
    bool is_log_ = false;              ///< The table lists the times of being up too.
    bool of_windows_ = false;
};

} // namespace detail

} // namespace tool

#endif

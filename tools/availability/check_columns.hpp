// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_COLUMNS_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_COLUMNS_HPP

#include "check_layout.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <initializer_list>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Decides from the whole file what each column of a table of checks is.
namespace tool::detail {

/// Under these titles, 1 and true mean up. Under "status" or "result", monitors disagree.
inline bool has_flags_for_up(column_title const& t)
{
    auto text = t.written.substr(0, t.written.find('{'));
    std::ranges::replace_if(
        text, [](char c) { return c == '(' || c == ')' || c == '[' || c == ':'; }, ' ');
    column_title const words(text);
    return words.has_word({"up", "success", "ok", "available", "availability", "online"}) &&
           !words.has_word({"not"});
}

/// Such a result may be downtime. Under such a title, 1 does not mean that a service is up.
inline bool names_failure(std::string_view text)
{
    return says_down(text) || is_one_of(text, {"is down", "error", "errors", "failure", "failures",
                                               "timeout", "timed out"});
}
inline bool names_success(std::string_view text)
{
    return says_up(text) ||
           is_one_of(text, {"pass", "passed", "success", "successful", "succeeded", "good", "yes"});
}

/// Reads true, false, 0.75, "0,75" or 75 % as a number from 0 to 1.
inline std::optional<double> share_in(std::string_view cell)
{
    bool const is_percentage = cell.ends_with('%');
    std::string text(trimmed(cell.substr(0, cell.size() - (is_percentage ? 1 : 0))));
    std::ranges::replace(text, ',', '.');
    auto const number = number_in<double>(text);
    if (!number)
        return is_set(cell) ? 1. : is_clear(cell) ? std::optional(0.) : std::nullopt;
    double const share = *number / (is_percentage ? 100 : 1);
    // A mean of ones may be rounded to a little above 1.
    return share >= 0 && share <= 1 + 1e-9 ? std::optional(std::min(share, 1.)) : std::nullopt;
}

/// How many cells of a column are of each kind.
class column_values {
public:
    enum kind { missing, one, zero, fraction, code, number, up, ok, down, text, kinds };

    void add(std::string_view cell)
    {
        if (is_vocabulary() && cell != last_) { // Most rows repeat it, and free text stays text.
            last_ = cell;
            last_kind_ = kind_of(cell);
            if (last_kind_ == text)
                texts_.emplace(cell);
        }
        ++counts_[last_kind_];
        ++rows;
    }
    [[nodiscard]] std::size_t operator[](kind k) const { return counts_[k]; }

    /// Whether its unknown words are few, like "degraded" among results, and unlike messages.
    [[nodiscard]] bool is_vocabulary() const { return texts_.size() <= 4; }
    /// Whether it has cells of these kinds, and none of another.
    [[nodiscard]] bool has_only(std::initializer_list<kind> wanted) const
    {
        std::size_t found = 0;
        for (auto const k : wanted)
            found += counts_[k];
        return found != 0 && found + counts_[missing] == rows;
    }

    std::size_t rows = 0;

private:
    static kind kind_of(std::string_view cell)
    {
        auto const unit =
            cell.substr(std::min(cell.find_first_not_of("0123456789.,+-E "), cell.size()));
        bool const is_amount = unit.size() < cell.size() && is_digit(cell[0]) && unit.size() <= 3 &&
                               std::ranges::count(cell, '.') < 2 && !unit.starts_with(':');
        if (!is_amount && (is_missing(cell) || says_unwatched(cell)))
            return missing;
        if (auto const share = share_in(cell))
            return *share == 1 ? one : *share == 0 ? zero : fraction;
        if (is_amount)
            return cell.size() == 3 && is_number(cell) && cell[0] <= '5' ? code : number;
        // A message may be "OK" too.
        return says_up(cell) && word_of(cell) != "ok" ? up
               : names_success(cell)                  ? ok
               : names_failure(cell)                  ? down
                                                      : text;
    }

    std::array<std::size_t, kinds> counts_{};
    std::set<std::string> texts_;
    std::string last_;
    kind last_kind_ = missing;
};

/// A column beside the results, each of whose values could be a result too.
struct side_column {
    enum class form { results, failures, codes };

    /// The share of the check's time that is down, if this column has results.
    [[nodiscard]] double down_in(std::string_view cell) const
    {
        if (has == form::codes)
            return cell.starts_with('5') ? 1 : 0;
        if (auto const share = share_in(cell))
            return has == form::failures ? *share : 1 - *share;
        return names_success(cell) || (!has_gaps && (is_missing(cell) || says_unwatched(cell))) ? 0
                                                                                                : 1;
    }

    std::size_t place;
    form has = form::results;
    bool has_gaps = false; ///< Most checks fill it, so an empty cell may hide a failure.
};

struct check_columns {
    check_layout layout;
    std::vector<std::size_t> results{}; ///< at least one; several are services
    std::vector<side_column> sides{};
    std::vector<std::size_t> labels{}; ///< These may name the service of a row.
    bool has_ones_for_up = false;      ///< The results' titles are names, as Grafana exports them.
};

/// Under these words, 0 and 1 are amounts or settings.
inline word_list const amount_words = {"ms",        "seconds", "minutes",  "latency",    "duration",
                                       "rtt",       "time",    "response", "bytes",      "size",
                                       "count",     "code",    "id",       "attempts",   "retries",
                                       "redirects", "loss",    "cached",   "maintenance"};

inline bool counts_failures(column_title const& t)
{
    return names_failure(t.name) || t.has_word({"error", "errors", "failed", "failures"});
}

/// How surely a column has results. The surest columns of a table have them.
enum class certainty { none, some_words, shares, words, title };

inline certainty certainty_of(column_title const& t, column_values const& v)
{
    using enum column_values::kind;
    if (counts_failures(t) || std::ranges::contains(service_words, t.name))
        return certainty::none;
    if ((v[up] != 0 && v.is_vocabulary()) || (v[ok] != 0 && v.has_only({ok, down})) ||
        (has_flags_for_up(t) && v.has_only({one, zero, fraction, ok, down})))
        return certainty::words;
    // Response times are mostly fractions, and means of results are mostly 1.
    if (v.has_only({one, zero, fraction, down}) && !t.has_word(amount_words) &&
        (v[fraction] == 0 || v[one] > v[fraction]))
        return certainty::shares;
    return v[up] + v[ok] + v[down] != 0 ? certainty::some_words : certainty::none;
}

/// Returns nothing if no column has results.
inline std::optional<check_columns> columns_of(input const& in, check_layout const& layout,
                                               column_names const& names)
{
    using enum column_values::kind;
    auto const& titles = layout.table.columns.titles;
    bool const has_result = layout.result != incident_columns::none,
               is_named = !names.result.empty();
    std::vector<std::size_t> candidates;
    for (std::size_t c = 0; c != titles.size(); ++c)
        if (!layout.table.columns.is_used(c))
            candidates.push_back(c);
    std::vector<column_values> values(titles.size());
    if (candidates.size() > 1 || !has_result)
        layout.stream(in, [&](table_row const& row) {
            for (auto const c : candidates)
                values[c].add(row.is_lost ? std::string_view() : row.cell(c));
            return true;
        });

    std::vector<certainty> sure(titles.size());
    std::size_t flag_columns = 0, ones = 0, below_one = 0;
    for (auto const c : candidates) {
        auto const& v = values[c];
        sure[c] = certainty_of(titles[c], v);
        if (sure[c] >= certainty::shares && v[one] + v[zero] != 0) {
            ++flag_columns;
            ones += v[one];
            below_one += v[zero] + v[fraction];
        }
    }
    // One column of flags does not show whether 1 is up. One of two services may stay down.
    bool const is_wide = flag_columns > 1 && 2 * ones > below_one;
    bool const has_names =
        has_result ? is_named && sure[layout.result] == certainty::shares &&
                         !std::ranges::contains(result_titles, titles[layout.result].name)
                   : std::ranges::max(sure) == certainty::shares;
    for (auto const c : candidates)
        if (c == layout.result || (has_result && !is_named && sure[c] >= certainty::shares &&
                                   metric_of(titles[c]) == metric_of(titles[layout.result])))
            sure[c] = certainty::title;
    auto const surest = std::ranges::max(sure);
    if (surest == certainty::none || (surest == certainty::shares && flag_columns != 0 && !is_wide))
        return {};

    check_columns found{layout, {}, {}, {}, has_names && is_wide};
    for (auto const c : candidates) {
        auto const& t = titles[c];
        auto const& v = values[c];
        if (sure[c] == surest)
            found.results.push_back(c);
        else if (has_result && v.has_only({zero}) && values[layout.result][one] == 0)
            continue; // It never changes, and the results have another form.
        else if (sure[c] >= certainty::shares)
            found.sides.push_back({c, side_column::form::results, 2 * v[missing] < v.rows});
        else if (counts_failures(t) && v.has_only({one, zero}))
            found.sides.push_back({c, side_column::form::failures});
        else if (t.has_word({"code", "http", "status"}) && !t.has_word({"ms", "time"}) &&
                 v.has_only({code, zero, down}))
            found.sides.push_back({c, side_column::form::codes});
        else if (v[text] != 0 ||
                 (t.has_word(service_words) && v.has_only({one, zero, code, number})))
            found.labels.push_back(c);
    }
    if (is_named)
        found.sides.clear();
    return found;
}

} // namespace tool::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_TABLE_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_TABLE_HPP

#include "check_results.hpp"
#include "check_rows.hpp"
#include "interleaving.hpp"
#include "readings.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace tool::detail {

/** Reads a table in which each row is one check, with a time and results.
 *
 *  A survey measures the pace, and looks for a column that divides the rows into series. If it finds
 *  one, the next survey does the same within each series. A last pass collects the outages.
 */
class check_reader {
public:
    /// @throws std::invalid_argument if a row or a filter is wrong
    check_reader(input const& in, check_columns columns, reading_options const& options)
        : columns_(std::move(columns)),
          options_(options),
          selection_(columns_.layout.table, options.filters),
          rows_(in, columns_, selection_, options.dates)
    {
        // A filter on such a column selects rows, so the user knows what it is.
        std::erase_if(columns_.sides, [this](auto& s) { return selection_.has_filter(s.place); });
        if (options.services == service_choice::one)
            columns_.results.resize(1);
        if (!survey()) {
            rows_.sort();
            survey();
        }
        while (options.services != service_choice::one && divide())
            survey();
        if (is_combined() && take_sides_as_services())
            survey();
    }
    check_reader(check_reader const&) = delete;
    check_reader& operator=(check_reader const&) = delete;

    /// Whether the rows may be checks, although their titles fit a list of incidents too.
    /// @param has_short_lengths  as incidents, they would be as short as response times
    [[nodiscard]] bool fits(bool has_short_lengths) const
    {
        return std::ranges::any_of(series_, [&](auto const& entry) {
            auto const& t = entry.second.results.front();
            return results_.front().may_be_up ? t.repeats && (has_short_lengths || t.is_steady())
                                              : has_short_lengths && t.fails_steadily();
        });
    }

    /// Call it once. @throws std::invalid_argument if the rows have no results, or no interval
    incident_list read()
    {
        require_results();
        collect();
        std::map<std::string, incident_list> services;
        for (auto& [flags, s] : series_)
            for (std::size_t r = 0; r != results_.size(); ++r)
                services[flags + (results_.size() > 1 ? result_flag(results_[r].place) : "")] =
                    s.results[r].finish();
        bool const is_one = services.size() == 1;
        auto list = combined(std::move(services), options_.services);
        auto const& first = series_.begin()->second.results[0];
        if (is_one && first.repeats && options_.services != service_choice::one)
            add_turns(merged(first.turns), list);
        list.zoned = rows_.is_zoned();
        describe(list);
        return list;
    }

private:
    static constexpr std::size_t series_max = 20'000;

    struct series {
        std::vector<timeline> results;
        std::vector<interleaving> labels;
    };

    [[nodiscard]] std::vector<column_title> const& titles() const
    {
        return columns_.layout.table.columns.titles;
    }
    [[nodiscard]] bool is_combined() const
    {
        return options_.services == service_choice::any || options_.services == service_choice::all;
    }

    /// A number names the column if its title does not.
    [[nodiscard]] std::string result_flag(std::size_t c) const
    {
        auto const& title = titles()[c].written;
        bool const is_unique =
            !title.empty() && std::ranges::count(titles(), title, &column_title::written) == 1;
        return flag("--columns", "result", is_unique ? title : std::to_string(c + 1));
    }

    /// The user has said that there are several services. They are here, unless others are known.
    bool take_sides_as_services()
    {
        if (!keys_.empty() || columns_.results.size() > 1)
            return false;
        auto const is_service = [](side_column const& s) {
            return s.has == side_column::form::results;
        };
        for (auto const& s : columns_.sides)
            if (is_service(s))
                columns_.results.push_back(s.place);
        return std::erase_if(columns_.sides, is_service) != 0;
    }

    /// Each pass counts the values again, and knows better which filters have matched.
    void reset_results()
    {
        results_.clear();
        results_.reserve(columns_.results.size());
        for (auto const c : columns_.results)
            results_.emplace_back(
                c, titles()[c], selection_,
                columns_.has_ones_for_up ||
                    (!results_.empty() && has_flags_for_up(titles()[results_[0].place])));
    }

    series& series_of(table_row const& row)
    {
        if (keys_.empty() && !series_.empty())
            return series_.begin()->second;
        std::string flags;
        for (auto const c : keys_)
            flags += flag("--only", titles()[c].written, row.cell(c));
        auto const [found, is_new] = series_.try_emplace(flags);
        if (is_new && series_.size() * results_.size() > series_max)
            throw text_error(row.line, "the table has more than 20 000 services; choose some, as "
                                       "with" +
                                           flags);
        if (is_new)
            found->second = {std::vector<timeline>(results_.size()),
                             std::vector<interleaving>(columns_.labels.size())};
        return found->second;
    }

    /// Returns false if the checks are not in order of time.
    bool survey()
    {
        series_.clear();
        reset_results();
        bool rises = false, falls = false;
        std::optional<time_point> before;
        rows_.for_each([&](table_row const& row, time_point at) {
            rises = rises || at > before.value_or(at);
            falls = falls || at < before.value_or(at);
            before = at;
            auto& s = series_of(row);
            auto const first = results_[0].sample_of(row, at);
            for (std::size_t r = 0; r != results_.size(); ++r)
                s.results[r].measure(r == 0 ? first : results_[r].sample_of(row, at));
            for (std::size_t i = 0; i != s.labels.size(); ++i)
                s.labels[i].add(row.cell(columns_.labels[i]), first, 16 + 2000 / series_.size());
            return !(rises && falls);
        });
        return !(rises && falls);
    }

    /// Returns whether another column divides the series.
    bool divide()
    {
        long most = 0;
        std::size_t best = 0;
        for (std::size_t i = 0; i != columns_.labels.size(); ++i) {
            bool const is_name = titles()[columns_.labels[i]].has_word(service_words);
            long evidence = 0;
            for (auto const& [flags, s] : series_)
                evidence += s.labels[i].evidence(is_name, s.results[0].is_even());
            if (evidence > most) {
                most = evidence;
                best = columns_.labels[i];
            }
        }
        if (most != 0)
            keys_.push_back(best);
        return most != 0;
    }

    void require_results() const
    {
        selection_.require_matches(
            [this](std::size_t c) { return std::ranges::contains(columns_.results, c); });
        if (std::ranges::any_of(results_, &result_column::has_known))
            return;
        auto const& tally = results_[0].tally;
        throw std::invalid_argument(
            !tally.unclear.empty()
                ? question_about(tally)
                : "no check has a result in the column " + in_quotes(tally.title) +
                      (options_.filters.empty() ? "" : ", among those that the filters leave"));
    }

    void collect()
    {
        // A service that was added a moment ago has too few checks to show its own pace.
        std::optional<timeline::length> longest;
        for (auto const& [flags, s] : series_)
            if (auto const& t = s.results.front(); t.is_steady())
                longest = std::max(longest, t.pace());
        for (auto& [flags, s] : series_) {
            for (auto& t : s.results) {
                auto const pace = t.pace() || t.samples() > 2 ? t.pace() : longest;
                t.start(options_.interval ? options_.interval : pace, sample_side::after, options_);
            }
        }
        reset_results();
        rows_.for_each([this](table_row const& row, time_point at) {
            auto& s = series_of(row);
            for (std::size_t r = 0; r != results_.size(); ++r) {
                auto check = results_[r].sample_of(row, at);
                check.losses = rows_.losses_before(row);
                for (auto const& side : columns_.sides) {
                    if (double const down = side.down_in(row.cell(side.place)); down > check.most) {
                        check.most = down;
                        failed_side_ = side;
                    }
                }
                s.results[r].add(check);
            }
            return true;
        });
    }

    /// While failed and good checks take turns, some of the unnamed services are down, but not all.
    void add_turns(std::vector<time_span> const& turns, incident_list& list) const
    {
        if (options_.services == service_choice::any) {
            std::erase_if(list.incidents, [&](incident const& x) {
                return !x.planned && is_within({x.begin, x.end.value()}, turns);
            });
            return;
        }
        add_incidents(list, turns, {.unclear = !is_combined()});
        if (!turns.empty() && !is_combined())
            list.questions.emplace_back("failed and good checks take turns: say --services all if "
                                        "they are of several services, or --services one");
    }

    void describe(incident_list& list) const
    {
        auto const& columns = columns_.layout.table.columns;
        for (auto const& r : results_)
            list.statuses.push_back(r.tally);
        if (failed_side_) {
            bool const may_be_service = keys_.empty() && results_.size() == 1 &&
                                        failed_side_->has == side_column::form::results;
            list.questions.push_back(
                "the column " + in_quotes(titles()[failed_side_->place].written) +
                " may have results too: name the one that counts, as with" +
                result_flag(results_[0].place) + (may_be_service ? ", or say --services all" : ""));
        }
        for (std::size_t c = 0; c != titles().size(); ++c) {
            if (columns.is_used(c) || std::ranges::contains(columns_.results, c))
                list.columns.emplace_back(c == columns.begin_day ? "start-day"
                                          : c == columns.begin   ? "time"
                                                                 : "result",
                                          titles()[c].written);
            else if (!selection_.has_filter(c) && !std::ranges::contains(keys_, c))
                list.unused.push_back("the column " + in_quotes(titles()[c].written));
        }
    }

    check_columns columns_;
    reading_options const& options_;
    row_selection selection_;
    check_rows rows_;
    std::vector<result_column> results_;
    std::vector<std::size_t> keys_;          ///< the columns that divide the rows
    std::map<std::string, series> series_;   ///< by the flags that choose them
    std::optional<side_column> failed_side_; ///< It has a failure beside a good check.
};

} // namespace tool::detail

#endif

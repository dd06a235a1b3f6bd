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
#include <set>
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
    check_reader(input const& in, check_layout layout, reading_options const& options)
        : in_(in),
          layout_(std::move(layout)),
          options_(options),
          selection_(layout_.table, options.filters),
          rows_(in, layout_, selection_, options.dates)
    {
        choose_columns();
        if (!survey()) {
            rows_.sort();
            survey();
        }
        if (!series_.empty())
            mixture_ = series_.begin()->second.results.front();
        while (options.services != service_choice::one && divide())
            survey();
        collect();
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

    std::vector<reading> readings()
    {
        bool const has_columns = std::ranges::count(results_, true, &result_column::has_known) >
                                 (results_.front().has_known ? 1 : 0);
        auto const rivals = readings_of_other_columns();
        bool const names_result = has_columns || !rivals.empty();
        std::vector<reading> services;
        for (auto& [flags, s] : series_)
            for (std::size_t r = 0; r != results_.size(); ++r)
                if (r == 0 || results_[r].has_known)
                    services.push_back(
                        reading_of(flags + (names_result ? result_flag(results_[r].place) : ""),
                                   s.results[r], results_[r]));
        auto const turns =
            services.size() == 1 ? merged(mixture_.rhythm.turns) : std::vector<time_span>();
        bool const is_chosen =
            options_.services == service_choice::any || options_.services == service_choice::all;
        if (is_chosen)
            read_as_services(turns, services.front().list);
        auto const first = services.front();
        auto all = readings_of(std::move(services), options_.services);
        // Without the series, the rows may be one service that several probes check in turn.
        auto one = keys_.empty() ? first : reading_of(" --services one", mixture_, results_[0]);
        if (!is_chosen && (keys_.empty() ? has_columns && all.size() == 1 : !has_columns) &&
            10 * covered_by(*one.list.watched) > 9 * covered_by(*all.back().list.watched))
            all.push_back(std::move(one));
        for (auto& r : all)
            r.list.zoned = rows_.is_zoned();
        describe(all.back().list, is_chosen);
        all.insert(all.begin(), rivals.begin(), rivals.end());
        return with_opposites(std::move(all), doubts(!turns.empty()),
                              [this](reading_options const& other) {
                                  return check_reader(in_, layout_, other).readings();
                              });
    }

private:
    static constexpr std::size_t series_max = 20'000;

    struct series {
        std::vector<timeline> results;
        std::vector<interleaving> others;
    };

    [[nodiscard]] std::vector<column_title> const& titles() const
    {
        return layout_.table.columns.titles;
    }

    /// A column "certificate" may say "ok" all the time, while the one beside it says 503.
    [[nodiscard]] std::vector<reading> readings_of_other_columns() const
    {
        if (!options_.columns.result.empty() || options_.services != service_choice::unknown)
            return {};
        std::vector<reading> all;
        for (std::size_t i = 0; i != others_.size(); ++i) {
            bool const has_codes = titles()[others_[i]].has_word({"code", "http"}) &&
                                   !selection_.has_filter(results_[0].place);
            if (std::ranges::any_of(series_, [&](auto const& s) {
                    auto const& other = s.second.others[i];
                    return layout_.is_guessed ? other.may_be_result()
                                              : has_codes && other.has_server_error_while_up;
                }))
                all.push_back(
                    {result_flag(others_[i]),
                     {},
                     "this column changes between good checks, so it may have the results"});
        }
        return all;
    }

    /// While failed and good checks take turns, some of the unnamed services are down, but not all.
    void read_as_services(std::vector<time_span> const& turns, incident_list& list) const
    {
        std::erase_if(list.incidents, [&](incident const& x) {
            return !x.planned && is_within({x.begin, *x.end}, turns);
        });
        if (options_.services == service_choice::all)
            for (auto const& [from, until] : turns)
                list.incidents.push_back({0, from, until});
    }

    [[nodiscard]] std::vector<doubt> doubts(bool has_turns) const
    {
        auto all = doubts_of_gap(doubtful_gap_, options_);
        if (has_turns && options_.services == service_choice::unknown)
            all.emplace_back(doubt{" --services one", " --services all", options_}).other.services =
                service_choice::all;
        // One doubt has all words, because each doubt multiplies the readings.
        doubt words{{}, {}, options_};
        for (auto const& [title, word] : doubtful_words_) {
            words.flag += flag("--except", title, word);
            words.other_flag += flag("--only", title, word);
            words.other.filters.push_back({row_filter::action::only, title, word});
        }
        if (!doubtful_words_.empty())
            all.push_back(std::move(words));
        return all;
    }

    /// A number names the column if its title does not.
    [[nodiscard]] std::string result_flag(std::size_t c) const
    {
        auto const& title = titles()[c].written;
        bool const is_unique =
            !title.empty() && std::ranges::count(titles(), title, &column_title::written) == 1;
        return flag("--columns", "result", is_unique ? title : std::to_string(c + 1));
    }

    void choose_columns()
    {
        std::erase_if(layout_.results, [this, first = layout_.results.front()](std::size_t c) {
            return c != first && selection_.has_filter(c) && !layout_.is_wide &&
                   !layout_.has_ones_for_up && !has_flags_for_up(titles()[c]);
        });
        results_.reserve(layout_.results.size());
        for (std::size_t c : layout_.results)
            results_.emplace_back(
                c, titles()[c], selection_,
                layout_.has_ones_for_up ||
                    (layout_.is_wide && !results_.empty() && results_[0].is_one_up()));
        for (std::size_t c = 0; c != titles().size(); ++c) {
            auto const& t = titles()[c];
            // Numbers under such a title may repeat in turns, but name no service.
            bool const is_measured =
                (t.unit != 0 ||
                 t.has_word({"ms", "latency", "duration", "rtt", "time", "bytes", "size"})) &&
                !layout_.table.has_cell(
                    c, [](auto cell) { return !is_missing(cell) && !is_digit(cell.front()); });
            if (!is_measured && !layout_.table.columns.is_used(c) &&
                std::ranges::count(layout_.results, c) == 0)
                others_.push_back(c);
        }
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
                             std::vector<interleaving>(others_.size())};
        return found->second;
    }

    /// Returns false if the checks are not in order of time.
    bool survey()
    {
        series_.clear();
        bool rises = false, falls = false;
        std::optional<time_point> before;
        rows_.for_each([&](table_row const& row, time_point at) {
            rises = rises || at > before.value_or(at);
            falls = falls || at < before.value_or(at);
            before = at;
            auto& s = series_of(row);
            auto const first = results_[0].sample_of(row, at, false);
            for (std::size_t r = 0; r != results_.size(); ++r)
                s.results[r].measure(r == 0 ? first : results_[r].sample_of(row, at, false));
            for (std::size_t i = 0; i != others_.size(); ++i)
                s.others[i].add(row.cell(others_[i]), first, 16 + 2000 / series_.size());
            return !(rises && falls);
        });
        return !(rises && falls);
    }

    /// Returns whether another column divides the series.
    bool divide()
    {
        long most = 0;
        std::size_t best = 0;
        for (std::size_t i = 0; i != others_.size(); ++i) {
            bool const is_name =
                titles()[others_[i]].has_word({"site", "service", "monitor", "host", "instance",
                                               "target", "url", "endpoint", "name"});
            long evidence = 0;
            for (auto const& [flags, s] : series_)
                evidence += s.others[i].evidence(is_name);
            if (evidence > most) {
                most = evidence;
                best = others_[i];
            }
        }
        if (most != 0)
            keys_.push_back(best);
        return most != 0;
    }

    void collect()
    {
        // A service that was added a moment ago has too few checks to show its own pace.
        std::optional<timeline::length> longest;
        for (auto const& [flags, s] : series_)
            if (auto const& t = s.results.front(); t.is_steady())
                longest = std::max(longest, t.pace());
        auto const start = [&](timeline& t) {
            auto const pace = t.pace() || t.samples() > 2 ? t.pace() : longest;
            t.start(options_.interval ? options_.interval : pace, sample_side::after);
        };
        start(mixture_);
        for (auto& [flags, s] : series_)
            std::ranges::for_each(s.results, start);
        rows_.for_each([this](table_row const& row, time_point at) {
            auto& s = series_of(row);
            for (std::size_t r = 0; r != results_.size(); ++r)
                s.results[r].add(results_[r].sample_of(row, at, true));
            if (!keys_.empty())
                mixture_.add(results_[0].sample_of(row, at, false));
            return true;
        });
        for (auto const& [flags, s] : series_)
            for (auto const& t : s.results)
                doubtful_gap_ = std::max(doubtful_gap_, t.doubtful_gap());
        // An --only that names one kind of failure may have overlooked the others.
        for (auto const& r : results_)
            for (auto const& word : r.words_for_up())
                if (!r.is_up(word) && (names_failure(word) ||
                                       (is_clear(word) && has_flags_for_up(titles()[r.place]))))
                    doubtful_words_.emplace(r.tally.title, word);
        selection_.require_matches([this](std::size_t c) {
            auto const r = std::ranges::find(results_, c, &result_column::place);
            if (r == results_.end())
                return false;
            // The only word in a column may be the user's failure under another name.
            auto const words = r->words_for_up();
            bool const is_known =
                std::ranges::all_of(words, [&](auto const& w) { return r->is_up(w); });
            if (!is_known && words.size() == 1)
                doubtful_words_.emplace(r->tally.title, words.front());
            return is_known || words.size() == 1;
        });
        // Beside a column "up", one that is never below 1 counts something, such as attempts.
        for (auto& r : results_)
            if (layout_.is_wide && !r.has_outage && has_flags_for_up(titles()[results_[0].place]) &&
                !has_flags_for_up(titles()[r.place]))
                r.has_known = false;
        if (std::ranges::none_of(results_, &result_column::has_known) &&
            results_[0].obstacle.empty())
            throw std::invalid_argument(
                "no check has a result in the column " + in_quotes(results_[0].tally.title) +
                (options_.filters.empty() ? "" : ", among those that the filters leave"));
    }

    static reading reading_of(std::string flags, timeline& t, result_column const& column)
    {
        return {std::move(flags), t.finish(),
                column.obstacle.empty() ? t.obstacle : column.obstacle};
    }

    void describe(incident_list& list, bool with_all_results) const
    {
        auto const& columns = layout_.table.columns;
        for (auto const& r : results_)
            if (list.statuses.empty() || (with_all_results && r.has_known))
                list.statuses.push_back(r.tally);
        for (std::size_t c = 0; c != titles().size(); ++c) {
            auto const r = std::ranges::find(results_, c, &result_column::place);
            if (columns.is_used(c) || r == results_.begin())
                list.columns.emplace_back(c == columns.begin_day ? "start-day"
                                          : c == columns.begin   ? "time"
                                                                 : "result",
                                          titles()[c].written);
            else if (!selection_.has_filter(c) && std::ranges::count(keys_, c) == 0 &&
                     (r == results_.end() || !r->has_known))
                list.unused.push_back("the column " + in_quotes(titles()[c].written));
        }
    }

    input const& in_;
    check_layout layout_;
    reading_options const& options_;
    row_selection selection_;
    check_rows rows_;
    std::vector<result_column> results_;
    std::vector<std::size_t> others_, keys_; ///< columns that may divide the rows, and that do
    std::map<std::string, series> series_;   ///< by the flags that choose them
    std::pair<timeline::length, timeline::length> doubtful_gap_;
    std::set<std::pair<std::string, std::string>> doubtful_words_; ///< after their columns' titles
    timeline mixture_;                                             ///< of all rows
};

} // namespace tool::detail

#endif

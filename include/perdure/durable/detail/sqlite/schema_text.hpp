// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_SCHEMA_TEXT_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_SCHEMA_TEXT_HPP

#include <perdure/durable/detail/sqlite/words.hpp>

#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

inline bool is_date_function(std::string const& name) noexcept
{
    return is_among(name.c_str(),
                    {"date", "time", "datetime", "julianday", "unixepoch", "timediff", "strftime"});
}

inline bool describes_machine(char const* function) noexcept
{
    return is_among(function, {"total_changes", "sqlite_version", "sqlite_source_id",
                               "sqlite_compileoption_get", "sqlite_compileoption_used"});
}

/// The calls in one CREATE statement that matter to the guard.
struct schema_calls {
    std::set<std::string> local{};   ///< Their values differ between machines.
    std::set<std::string> stored{};  ///< Date functions in an index or a generated column.
    std::set<std::string> clocked{}; ///< Date functions that read the clock, in other places.

    schema_calls(std::string_view type, std::string_view sql)
    {
        for (words w(sql); !w.empty();)
            read(w, type == "table", type == "index", {});
        if (type == "view") // Queries may read the clock.
            clocked.clear();
    }

private:
    /// Reads up to the closing parenthesis. SQLite limits their depth.
    void read(words& w, bool is_table, bool is_stored, std::string const& function)
    {
        bool const is_date = is_date_function(function);
        int const time_at = function == "strftime" ? 1 : 0;
        int commas = 0;
        bool has_time = false, has_now = false;
        for (std::string last; !w.empty() && !w.skip(")");) {
            if (w.skip(",")) {
                ++commas;
                last.clear();
                continue;
            }
            has_time = has_time || commas >= time_at;
            if (!w.skip("(")) {
                last = w.take();
                has_now = has_now || last == "now";
                note_word(last, is_date);
                continue;
            }
            if (describes_machine(last.c_str()))
                local.insert(last + "()");
            if (is_stored && is_date_function(last))
                stored.insert(last);
            read(w, is_table, is_stored || (is_table && last == "as"), last);
            last.clear();
        }
        if (is_date && !is_stored && (has_now || !has_time))
            clocked.insert(function);
    }

    void note_word(std::string const& word, bool is_date)
    {
        if (is_date && (word == "localtime" || word == "utc"))
            local.insert('\'' + word + '\'');
    }
};

/// Each object of a schema, with a name such as "the index by_day".
using calls_by_object = std::vector<std::pair<std::string, schema_calls>>;

/// Names an object that gives 'now' to a date function, and one that stores that function's values.
/// Empty if there is no such pair.
inline std::string first_clock_conflict(calls_by_object const& all)
{
    for (auto const& [storing, its] : all)
        for (auto const& function : its.stored)
            for (auto const& [reading, calls] : all)
                if (calls.clocked.contains(function))
                    return function + "() of 'now' in " + reading + ", because " + storing +
                           " stores that function's values";
    return {};
}

} // namespace perdure::detail::sqlite

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_SCHEMA_TEXT_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_SCHEMA_TEXT_HPP

#include <perdure/durable/detail/sqlite/words.hpp>

#include <set>
#include <string>
#include <string_view>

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
    std::set<std::string> stamped{}; ///< They need a time or a seed.
    std::set<std::string> stored{};  ///< Date functions in an index or a generated column.

    schema_calls(std::string_view type, std::string_view sql)
    {
        for (words w(sql); !w.empty();)
            read(w, type == "table", type == "index", false);
    }

private:
    /// Reads up to the closing parenthesis. SQLite limits their depth.
    void read(words& w, bool is_table, bool is_stored, bool is_date)
    {
        for (std::string last; !w.empty() && !w.skip(")");) {
            if (!w.skip("(")) {
                last = w.take();
                note_word(last, is_date);
                continue;
            }
            if (describes_machine(last.c_str()))
                local.insert(last + "()");
            if (last == "random" || last == "randomblob")
                stamped.insert(last + "()");
            if (is_stored && is_date_function(last))
                stored.insert(last);
            read(w, is_table, is_stored || (is_table && last == "as"), is_date_function(last));
            last.clear();
        }
    }

    void note_word(std::string const& word, bool is_date)
    {
        if (is_date && (word == "localtime" || word == "utc"))
            local.insert('\'' + word + '\'');
        if (is_date && word == "now")
            stamped.insert("'now'");
        if (is_among(word.c_str(), {"current_date", "current_time", "current_timestamp"}))
            stamped.insert(word);
    }
};

} // namespace perdure::detail::sqlite

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_SQL_STATE_HPP
#define PERDURE_TESTS_RELEASED_DATA_SQL_STATE_HPP

#include "data.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/durable/sqlite.hpp>

#include <atomic>
#include <span>
#include <string>

/// A command is a script, and its result is a text of all rows.
struct sql_state : perdure::sqlite_state {
    static inline bool has_hash = false;      ///< For the states that are constructed next.
    static inline std::atomic<int> draws = 0; ///< How often this process has applied `draw`.

    /// Only a command with a stamp may run this. Its row has each type of value.
    static inline std::string const draw =
        "INSERT INTO drawn VALUES (random(), randomblob(70), julianday('now'), "
        "strftime('%Y-%m-%d %H:%M:%f', 'now'), NULL)";
    /// Changes nothing.
    static inline std::string const look = "SELECT 1";
    /// Gives each member another row, and all the same result.
    static inline std::string const diverge = "diverge";

    sql_state()
        : sqlite_state({.schema = "CREATE TABLE drawn (number, bytes, day, time, absent);"
                                  "CREATE TABLE own (member)",
                        .hash = has_hash ? perdure::sqlite_row_hash() : nullptr})
    {
    }

    std::string apply(std::string const& script)
    {
        if (script == diverge)
            execute("INSERT INTO own VALUES (?)", this_member().self);
        else
            execute_script(script);
        if (script == draw)
            ++draws;
        return text();
    }

    std::string text() const
    {
        std::string all;
        for (auto const& [row] : rows<std::string>(
                 "SELECT printf('%d %s %.8f %s', number, hex(bytes), day, time) FROM drawn "
                 "ORDER BY rowid"))
            all += row + '\n';
        return all;
    }
};

using durable_sql = perdure::durable<sql_state, std::string>;

/// Keeps the writer's rows for expect_rows().
inline void keep_rows(std::string const& directory, std::string const& rows)
{
    expect(!rows.empty(), "there are no rows");
    write_file(directory + "/rows", std::as_bytes(std::span(rows)));
}

inline void expect_rows(std::string const& directory, std::string const& rows)
{
    auto const kept = read_text(directory + "/rows");
    expect(rows == kept, "the rows are\n" + rows + "but the writer had\n" + kept);
}

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_PLANNER_STATISTICS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_PLANNER_STATISTICS_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/guard.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>

#include <cstdint>
#include <sqlite3.h>
#include <string_view>
#include <tuple>

namespace perdure::detail::sqlite {

/** Keeps the statistics in SQLite's memory equal to those that a restart would load.
 *
 *  They decide the query plan, and so the order in which rows draw random values. SQLite does not
 *  notice writes to sqlite_stat1, and keeps the numbers of an ANALYZE that was undone. A new table
 *  or index ignores the rows that already name it, and a dropped index leaves its estimates.
 *  ANALYZE sqlite_schema keeps some old numbers too, so this class reloads the whole schema.
 */
class planner_statistics {
public:
    explicit planner_statistics(guard& g) : guard_(g) {}

    void open(sqlite3* db) noexcept
    {
        db_ = db;
        is_uncommitted_ = false;
        guard_.may_have_other_statistics = true;
    }
    void close() noexcept { statements_.clear(); }

    /// A transaction has begun. If the last one was undone, SQLite may still have its schema.
    void on_begin()
    {
        if (is_uncommitted_)
            unload();
        is_uncommitted_ = false;
    }
    void on_commit() noexcept { is_uncommitted_ = false; }

    /// No statement is running, and virtual tables have written their changes.
    void refresh()
    {
        if (!guard_.may_have_other_statistics &&
            (!exist_ || number("PRAGMA schema_version") == version_))
            return;
        is_uncommitted_ = true;
        unload();
        exist_ = number("SELECT count(*) FROM sqlite_schema WHERE name = 'sqlite_stat1'") != 0;
        version_ = number("PRAGMA schema_version");
        guard_.may_have_other_statistics = false;
    }

private:
    /// All statements expire too, so the guard sees a kept ANALYZE again.
    void unload()
    {
        running_as const library(guard_, author::library);
        guard_.may_have_other_statistics = true;
        check(db_, sqlite3_exec(db_, "PRAGMA writable_schema = RESET", nullptr, nullptr, nullptr));
    }

    std::int64_t number(std::string_view sql)
    {
        running_as const library(guard_, author::library);
        return std::get<0>(statements_.run<std::int64_t>(db_, 1, sql).at(0));
    }

    guard& guard_;
    sqlite3* db_ = nullptr;
    statement_cache statements_;
    std::int64_t version_ = 0;    ///< Of the schema, at the last load.
    bool exist_ = false;          ///< Otherwise no change of the schema matters.
    bool is_uncommitted_ = false; ///< The last load was in the open transaction.
};

} // namespace perdure::detail::sqlite

#endif

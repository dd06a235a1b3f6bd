// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_UNDO_WATCH_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_UNDO_WATCH_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>

#include <sqlite3.h>

namespace perdure::detail::sqlite {

/* Proves that SQLite has kept all changes that the preupdate hook has reported for a command.
 *
 * No hook reports that a statement was undone, and `apply` may ignore its error. But SQLite does not
 * count the changes of such a statement, so its count then falls short of the hook's. The proof
 * also fails wherever equal counts could mislead:
 *   - a rollback to a savepoint leaves the count as it is;
 *   - the changes of triggers, and of SQL in a function, count even if the outer statement fails;
 *   - writes that are not reported here, as to a virtual table, could make up for the shortfall.
 */
class undo_watch {
public:
    bool may_miss_writes = false; ///< A prepared statement has changes that on_change() misses.

    void begin_command(sqlite3* db) noexcept
    {
        expected_changes_ = sqlite3_total_changes64(db);
        has_doubt_ = thread_errors::has_failure = false;
    }
    void on_change(bool is_in_trigger) noexcept
    {
        ++expected_changes_;
        has_doubt_ = has_doubt_ || is_in_trigger;
    }
    void on_rollback() noexcept { has_doubt_ = true; }

    bool has_doubt() const noexcept
    {
        return has_doubt_ || may_miss_writes || thread_errors::has_failure;
    }
    /// No statement is running.
    bool has_kept_all(sqlite3* db) const noexcept
    {
        return !has_doubt() && sqlite3_total_changes64(db) == expected_changes_;
    }

private:
    sqlite3_int64 expected_changes_ = 0;
    bool has_doubt_ = true;
};

} // namespace perdure::detail::sqlite

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_CAUGHT_ERRORS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_CAUGHT_ERRORS_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/guard.hpp>
#include <perdure/durable/detail/sqlite/statement_watch.hpp>
#include <perdure/durable/detail/sqlite/words.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <limits>
#include <sqlite3.h>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/* Fails a command that continues after an error, and would commit only its earlier writes. As in
 * PostgreSQL, a rollback to a savepoint from before the error makes up for it.
 *
 * The statements of sqlite_state report to this class. Errors of SQLite's own functions come from
 * its log and from a statement_watch. Their writes come from its count of changes, which misses
 * changes of the schema.
 */
class caught_errors final : error_listener, public statement_watch::listener {
public:
    explicit caught_errors(guard const& g) : guard_(g) {}
    caught_errors(caught_errors const&) = delete;
    caught_errors& operator=(caught_errors const&) = delete;
    ~caught_errors() { end_command(); }

    /// Without this call, a command keeps its writes.
    /// @param sees_undone  false for the commands of perdure 0.8, which knew only SQLite's log
    void begin_command(sqlite3* db, bool sees_undone) noexcept
    {
        db_ = db;
        sees_undone_ = sees_undone;
        counted_ = sqlite3_total_changes64(db);
        has_written_ = has_failed_ = false;
        had_written_.clear();
        statement_ = {};
        thread_errors::listener = this;
    }
    void stop_listening() noexcept
    {
        if (thread_errors::listener == this)
            thread_errors::listener = nullptr;
    }
    void end_command() noexcept
    {
        stop_listening();
        db_ = nullptr;
        error_ = SQLITE_OK;
    }

    /// Whether a statement of sqlite_state has thrown in the last watched command.
    bool has_failed() const noexcept { return has_failed_; }

    void check() const
    {
        if (error_ != SQLITE_OK)
            throw boost::system::system_error(
                explained(code_of(error_),
                          "apply has caught an SQL error after a write, so the command is undone; "
                          "call roll_back_command() or keep_writes() there"));
    }

    /// Returns `run()`, which runs one statement, and throws if that fails.
    auto watch(std::string_view sql, auto run)
    {
        if (!db_ || is_in_statement_)
            return run();
        note_writes();
        is_in_statement_ = true;
        try {
            auto result = run();
            is_in_statement_ = false;
            has_written_ = has_written_ || changes_schema(words(sql));
            return result;
        } catch (...) {
            is_in_statement_ = false;
            has_failed_ = true;
            if (db_) // SQLite counts the changes of triggers, although it has undone them.
                counted_ = sqlite3_total_changes64(db_);
            on_error(thread_errors::last);
            throw;
        }
    }

    // The command's own transactions and savepoints, by their depth: see command_scope.

    void on_savepoint()
    {
        if (!db_)
            return;
        note_writes();
        had_written_.push_back(has_written_);
        statement_ = {}; // Later statements lie deeper.
    }
    void on_release(std::size_t index)
    {
        had_written_.resize(index);
        depth_ = (std::min)(depth_, index);
    }
    void on_rollback(std::size_t index)
    {
        if (!db_)
            return;
        had_written_.resize(index + 1);
        has_written_ = had_written_.back();
        counted_ = sqlite3_total_changes64(db_);
        if (index < depth_)
            error_ = SQLITE_OK;
    }

private:
    static bool changes_schema(words w) noexcept
    {
        return w.skip("create") || w.skip("alter") || w.skip("drop");
    }

    /// Other codes are warnings, faults of the machine, or depend on which statements are prepared.
    static bool is_mistake(int result) noexcept
    {
        auto const kind = primary(result);
        return kind == SQLITE_ERROR || kind == SQLITE_CONSTRAINT || kind == SQLITE_MISMATCH ||
               kind == SQLITE_TOOBIG || kind == SQLITE_RANGE;
    }

    /// A virtual table's own statement may fail while the user's succeeds, as with OR IGNORE.
    bool is_in_virtual_table() const noexcept
    {
        int writers = 0;
        for (sqlite3_stmt* s = nullptr; (s = sqlite3_next_stmt(db_, s)) != nullptr;)
            writers += sqlite3_stmt_busy(s) && !sqlite3_stmt_readonly(s) && sqlite3_sql(s) ? 1 : 0;
        return writers > 1;
    }

    void note_writes() noexcept
    {
        auto const now = sqlite3_total_changes64(db_);
        has_written_ = std::exchange(counted_, now) != now || has_written_;
    }

    /// SQLite's log is not reentrant. These calls only read fields, and the connection has no mutex.
    void on_error(int result) noexcept override
    {
        if (!db_ || is_in_statement_ || error_ != SQLITE_OK || !is_mistake(result) ||
            is_in_virtual_table())
            return;
        note_writes();
        if (has_written_) {
            error_ = result;
            depth_ = had_written_.size();
        }
    }

    /// perdure runs the command's own savepoints, so these calls concern only its statements.
    bool watches_statement() const noexcept
    {
        return db_ && sees_undone_ && !is_in_statement_ && guard_.running == author::command;
    }

    void on_level(int depth) noexcept override
    {
        if (!watches_statement() || depth > statement_.depth)
            return;
        note_writes();
        statement_ = {depth, has_written_};
    }

    void on_undone(int depth) noexcept override
    {
        if (!watches_statement() || depth != statement_.depth || is_in_virtual_table())
            return;
        // SQLite counts the changes of triggers and cascades, although it has undone them.
        counted_ = sqlite3_total_changes64(db_);
        has_written_ = statement_.had_written;
        on_error(SQLITE_CONSTRAINT_FOREIGNKEY); // The log has reported any other error by now.
    }

    /// The outermost statement that SQLite may undo, or the last one.
    struct undoable_statement {
        int depth = (std::numeric_limits<int>::max)();
        bool had_written = false;
    };

    guard const& guard_;
    undoable_statement statement_;
    bool sees_undone_ = false;
    sqlite3* db_ = nullptr;     ///< Null unless a command is watched.
    sqlite3_int64 counted_ = 0; ///< has_written_ covers so many of the connection's changes.
    bool has_written_ = false;
    bool has_failed_ = false;
    bool is_in_statement_ = false;
    std::vector<bool> had_written_; ///< At each open savepoint.
    int error_ = SQLITE_OK;         ///< The first one after a write.
    std::size_t depth_ = 0;         ///< So many open savepoints are older than that error.
};

} // namespace perdure::detail::sqlite

#endif

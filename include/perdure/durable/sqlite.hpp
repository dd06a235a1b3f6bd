// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_SQLITE_HPP
#define PERDURE_DURABLE_SQLITE_HPP

#include <perdure/durable/detail/database/database_edge.hpp>
#include <perdure/durable/detail/sqlite/database.hpp>
#include <perdure/durable/sqlite_options.hpp>

#include <cstdint>
#include <optional>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure {

/// The value for sqlite_options::hash. A program that calls this needs a SQLite that was compiled
/// with `SQLITE_ENABLE_PREUPDATE_HOOK`, and must leave that hook and SQLite's sessions alone.
inline detail::sqlite::preupdate_calls const* sqlite_row_hash() noexcept
{
    static detail::sqlite::preupdate_calls const calls{
        &sqlite3_preupdate_hook, &sqlite3_preupdate_old, &sqlite3_preupdate_new,
        &sqlite3_preupdate_depth};
    return &calls;
}

/** The base of a state whose data is a SQLite database: see docs/databases.md.
 *
 *      struct accounts : perdure::sqlite_state {
 *          void apply(deposit const& d) { execute("UPDATE accounts SET n = n + ? WHERE id = ?", d.n, d.id); }
 *      };
 *
 *  execute(), value() and rows() take one statement, and keep up to 256 prepared. Arguments and
 *  columns are numbers, texts, vectors of `std::byte`, and optional ones for NULL.
 *
 *  A failed command makes SQLite repeat the earlier ones of its batch. The next 4096 commands avoid
 *  that with a savepoint each, which is slower. With virtual tables, all commands have one. Beyond
 *  64 KiB, a savepoint uses a temporary file, unless `on_open` sets `PRAGMA temp_store = MEMORY`.
 *
 *  Change an FTS5 option, such as `rank`, only as the last step of a command, because SQLite does
 *  not undo it in memory. With `sqlite3_hard_heap_limit64`, throw `std::bad_alloc` if your own call
 *  to bind or read a value runs out of memory. A query may see commands that you started after it.
 *
 *  @par Errors         These functions throw `boost::system::system_error` with a sqlite_error():
 *                      that of SQLite, `SQLITE_AUTH` for SQL that perdure refuses, `SQLITE_RANGE`
 *                      for a wrong number of arguments or columns, and `SQLITE_MISMATCH` for a
 *                      column that does not fit its type. Damage is errc::malformed, except for
 *                      `SQLITE_CORRUPT_VTAB`. The member then checks all virtual tables, and stops
 *                      if one is damaged, or is neither a full-text index nor an R*Tree.
 *  @par Thread safety  Use the database only in `apply` and in queries, which run one at a time.
 */
class sqlite_state {
public:
    /// Commands may have idempotency keys, and come from clients.
    static constexpr bool exactly_once = true;

    /// A new database has no tables.
    sqlite_state() : database_(sqlite_options()) {}
    /// Touches no file.
    /// @throws std::invalid_argument for an unknown sqlite_options::format.
    explicit sqlite_state(sqlite_options options) : database_(std::move(options)) {}

    /// The connection, for SQLite's own functions. It changes when a member installs a copy. Leave
    /// its authorizer and its commit, update and WAL hooks alone, and close your blob handles.
    /// perdure also takes the trace hook once a command uses `BEGIN`, a savepoint or a key pragma.
    /// `sqlite3_get_autocommit()` is 0 in a command, because perdure's own transaction is open.
    sqlite3* db() const { return database_.handle(); }

    /// Runs a statement. For INSERT, UPDATE and DELETE, it returns the number of changed rows.
    template <class... Arguments>
    std::int64_t execute(std::string_view sql, Arguments const&... arguments)
    {
        rows<>(sql, arguments...);
        return sqlite3_changes64(db());
    }

    /// Runs all statements of a text, such as a migration file, and throws at the first error. It
    /// ignores their rows, and skips `VACUUM`, which cannot run in a transaction.
    void execute_script(std::string const& sql) { database_.run_script(sql); }

    /** Rolls back the running command when `apply` returns, and still gives the caller its result.
     *
     *  All changes of the command are undone, even those after this call, and an open `BEGIN` ends.
     *  Until `apply` returns, its SQL still sees the changes. An idempotency key keeps the result.
     *
     *  The caller still gets an error if the command has run refused SQL, or has met `OR ROLLBACK` or
     *  `RAISE(ROLLBACK)`. Those undo other commands too, so a later read could differ between members.
     *
     *  @throws boost::system::system_error  with `SQLITE_MISUSE` outside `apply`.
     */
    void roll_back_command() { database_.roll_back_command(); }

    /** Lets the running command commit, although `apply` has caught an SQL error after a write.
     *
     *  Otherwise such a command fails with that error, unless `apply` calls roll_back_command(), or
     *  rolls back to a `BEGIN` or `SAVEPOINT` from before the error. If you write through db(),
     *  changes of the schema do not count as writes, and the triggers of a failed statement may.
     *
     *  @throws boost::system::system_error  with `SQLITE_MISUSE` outside `apply`.
     */
    void keep_writes() { database_.keep_writes(); }

    /// The only column of the first row. Empty if that is NULL, or there is no row.
    template <class T, class... Arguments>
    std::optional<T> value(std::string_view sql, Arguments const&... arguments) const
    {
        auto found = database_.run<std::optional<T>>(1, sql, arguments...);
        return found.empty() ? std::nullopt : std::get<0>(std::move(found.front()));
    }

    /// All rows, in memory.
    template <class... Columns, class... Arguments>
    std::vector<std::tuple<Columns...>> rows(std::string_view sql,
                                             Arguments const&... arguments) const
    {
        return database_.run<Columns...>(detail::sqlite::statement_cache::all_rows, sql,
                                         arguments...);
    }

    /// This header sets `SQLITE_CONFIG_LOG` before `main`, to notice faults that `apply` ignores. If
    /// you set your own log, it must pass each result code to this function. Any thread may call it.
    static void note_error(int result) noexcept { detail::sqlite::thread_errors::note(result); }

    /// For perdure: see database_state.
    embedded_database& database() noexcept { return database_; }

private:
    mutable detail::sqlite::database database_; // Queries prepare statements.
};

} // namespace perdure

#endif

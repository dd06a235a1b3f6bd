// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_STATEMENT_WATCH_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_STATEMENT_WATCH_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>

#include <new>
#include <sqlite3.h>

namespace perdure::detail::sqlite {

/** Reports the statements that SQLite undoes, even those whose error its log omits.
 *
 *  SQLite finds most violations of a foreign key only at the end of a statement, and then calls no
 *  hook. But a statement that may fail halfway runs in a savepoint, and SQLite reports all savepoints
 *  to the virtual tables that the transaction has written. So each transaction writes to this one,
 *  which stores nothing, and is not in the schema.
 */
class statement_watch {
public:
    class listener {
    public:
        /// A statement or a SAVEPOINT has begun, inside so many others.
        virtual void on_level(int depth) noexcept = 0;
        /// SQLite has undone all changes since that call.
        virtual void on_undone(int depth) noexcept = 0;

    protected:
        ~listener() = default;
    };

    /// The reports last from this statement to the end of its transaction.
    static constexpr char const* join_sql = "INSERT INTO perdure_watch VALUES (0)";

    /// The listener must outlive the connection's transactions.
    static void install(sqlite3* db, listener& to)
    {
        static sqlite3_module const methods = make_module();
        check(db, sqlite3_create_module(db, "perdure_watch", &methods, &to));
    }

private:
    struct table : sqlite3_vtab {
        listener* to;
    };

    static int connect(sqlite3* db, void* to, int, char const* const*, sqlite3_vtab** made,
                       char**) noexcept
    {
        if (int const result = sqlite3_declare_vtab(db, "CREATE TABLE x (unused)");
            result != SQLITE_OK)
            return result;
        *made = new (std::nothrow) table{{}, static_cast<listener*>(to)};
        return *made ? SQLITE_OK : SQLITE_NOMEM;
    }

    static sqlite3_module make_module() noexcept
    {
        sqlite3_module m{};
        m.iVersion = 2;
        m.xConnect = &connect;
        m.xBestIndex = [](sqlite3_vtab*, sqlite3_index_info*) { return SQLITE_ERROR; };
        m.xDisconnect = [](sqlite3_vtab* t) {
            delete static_cast<table*>(t);
            return SQLITE_OK;
        };
        m.xUpdate = [](sqlite3_vtab*, int, sqlite3_value**, sqlite3_int64* row) {
            *row = 0;
            return SQLITE_OK;
        };
        m.xBegin = [](sqlite3_vtab*) { return SQLITE_OK; };
        m.xSavepoint = [](sqlite3_vtab* t, int depth) {
            static_cast<table*>(t)->to->on_level(depth);
            return SQLITE_OK;
        };
        m.xRollbackTo = [](sqlite3_vtab* t, int depth) {
            static_cast<table*>(t)->to->on_undone(depth);
            return SQLITE_OK;
        };
        return m;
    }
};

} // namespace perdure::detail::sqlite

#endif

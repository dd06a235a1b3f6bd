// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_RETIRED_CONNECTIONS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_RETIRED_CONNECTIONS_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/optional_calls.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>

#include <array>
#include <sqlite3.h>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/** Connections that cannot close yet, because the program has kept statements of them.
 *
 *  Only the program may finalize those. sqlite3_close_v2 would wait for that, but would keep the
 *  lock and the files meanwhile. So such a connection gives up its files, and stays as an empty shell.
 *
 *  Invariants:
 *   1. a retired connection has no lock, and calls nothing of its state but the VFS;
 *   2. each of its statements fails, and leaves `stale` in thread_errors.
 */
class retired_connections {
public:
    /// A connection that has opened its database does not report this code.
    static constexpr int stale = SQLITE_NOTADB;

    bool empty() const noexcept { return all_.empty(); }

    /// Call it before each opening, because close() must not throw.
    void reserve() { all_.reserve(all_.size() + 1); }

    /// Undoes an open transaction, and releases all files.
    void close(connection db) noexcept
    {
        if (!try_close(db)) {
            retire(db.get());
            all_.push_back(std::move(db));
        }
        close_unused();
    }

private:
    static bool try_close(connection& db) noexcept
    {
        auto* const handle = db.release();
        if (sqlite3_close(handle) == SQLITE_BUSY)
            db.reset(handle);
        return !db;
    }

    void close_unused() noexcept
    {
        for (auto& db : all_)
            try_close(db);
        std::erase(all_, nullptr);
    }

    static void retire(sqlite3* db) noexcept
    {
        clear_progress_handler(db);
        sqlite3_trace_v2(db, 0, nullptr, nullptr);
        sqlite3_set_authorizer(db, nullptr, nullptr);
        for (sqlite3_stmt* s = nullptr; (s = sqlite3_next_stmt(db, s)) != nullptr;)
            sqlite3_reset(s);
        if (sqlite3_get_autocommit(db) == 0)
            sqlite3_exec(db, "ROLLBACK", nullptr, nullptr, nullptr);
        sqlite3_commit_hook(db, nullptr, nullptr); // Only now, because a reset could commit.
        sqlite3_update_hook(db, nullptr, nullptr);
        sqlite3_wal_hook(db, nullptr, nullptr);
        while (detach_one(db)) {
        }
        release_main_file(db);
        // If all that has failed, the final close must still leave the next connection's WAL alone.
        sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, static_cast<int*>(nullptr));
        sqlite3_set_authorizer(db, &refuse, nullptr); // SQLite then prepares all statements again.
    }

    static bool detach_one(sqlite3* db) noexcept
    {
        try {
            statement_cache own;
            auto const found =
                own.run<std::string>(db, 1, "SELECT name FROM pragma_database_list WHERE seq > 1");
            if (!found.empty())
                own.run<>(db, statement_cache::all_rows, "DETACH ?", std::get<0>(found.front()));
            return !found.empty();
        } catch (...) {
            return false;
        }
    }

    /// Bytes that are no database take its place. An empty database would fail statements with
    /// "no such table", which looks like a mistake of the command.
    static void release_main_file(sqlite3* db) noexcept
    {
        static std::array<unsigned char, 512> zeros{};
        constexpr sqlite3_int64 size = 512;
        auto* const deserialize = deserialize_call();
        if (deserialize && deserialize(db, "main", zeros.data(), size, size,
                                       SQLITE_DESERIALIZE_READONLY) == SQLITE_OK)
            return;
        // The file stays open, but without its WAL and its lock.
        sqlite3_exec(db,
                     "PRAGMA journal_mode = DELETE; PRAGMA locking_mode = NORMAL; "
                     "SELECT count(*) FROM sqlite_schema",
                     nullptr, nullptr, nullptr);
    }

    static int refuse(void*, int, char const*, char const*, char const*, char const*) noexcept
    {
        thread_errors::note(stale);
        return SQLITE_DENY;
    }

    std::vector<connection> all_;
};

} // namespace perdure::detail::sqlite

#endif

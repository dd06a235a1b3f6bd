// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_GUARD_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_GUARD_HPP

#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>

#include <array>
#include <cstdint>
#include <cstdio>
#include <initializer_list>
#include <limits>
#include <map>
#include <span>
#include <sqlite3.h>
#include <string>
#include <utility>

namespace perdure::detail::sqlite {

/// The author of the SQL that runs.
enum class author : std::uint8_t { query, command, library };

/// Refuses SQL that could leave members with different data, and keeps the first reason.
class guard {
public:
    author running = author::query;
    bool creates_virtual_table = false; ///< Since forget().
    bool may_have_virtual_tables = false;
    bool may_have_sequences = false; ///< A table may use AUTOINCREMENT.

    /// The guard must outlive the connection.
    void watch(sqlite3* db)
    {
        sqlite3_set_authorizer(db, &authorize, this);
        sqlite3_commit_hook(db, &on_commit, this);
        sqlite3_update_hook(db, &on_row, this);
        // The authorizer sees neither a function's arguments nor the defaults of columns.
        if (!originals_)
            originals_ = open_connection(":memory:", SQLITE_OPEN_READWRITE);
        for (auto const* name :
             {"random", "randomblob", "current_date", "current_time", "current_timestamp",
              "total_changes", "sqlite_version", "sqlite_source_id", "sqlite_compileoption_get",
              "sqlite_compileoption_used"})
            replace(db, name, no_time);
        for (auto const* name : {"date", "time", "datetime", "julianday", "unixepoch", "timediff"})
            replace(db, name, 0);
        replace(db, "strftime", 1);
    }

    bool has_refused() const noexcept { return reason_[0] != '\0'; }
    void forget() noexcept
    {
        reason_[0] = '\0';
        creates_virtual_table = false;
    }
    void throw_if_refused() const
    {
        if (has_refused())
            fail(SQLITE_AUTH, reason_.data());
    }

private:
    static constexpr int no_time = -1;

    struct replaced_function {
        guard* owner;
        char const* name;
        int time_at; ///< The first argument that is a time.
        std::map<int, statement> original_by_arity{};
    };

    static bool is_among(char const* name, std::initializer_list<char const*> names) noexcept
    {
        for (auto const* other : names)
            if (name && sqlite3_stricmp(name, other) == 0)
                return true;
        return false;
    }

    int refuse(char const* kind, char const* name, char const* why) noexcept
    {
        if (!has_refused())
            std::snprintf(reason_.data(), reason_.size(), "%s%.60s is refused, because %s", kind,
                          name, why);
        return SQLITE_DENY;
    }

    /// Commands and queries have the same rules here, because they share prepared statements.
    static int authorize(void* self, int action, char const* first, char const* second,
                         char const* schema, char const*) noexcept
    {
        auto& g = *static_cast<guard*>(self);
        if (g.running == author::library)
            return SQLITE_OK;
        if (action == SQLITE_CREATE_VTABLE)
            g.creates_virtual_table = g.may_have_virtual_tables = true;
        if (action == SQLITE_CREATE_TABLE && is_among(first, {"sqlite_sequence"}))
            g.may_have_sequences = true;
        if (is_among(first, {"sqlite_sequence"}) &&
            (action == SQLITE_INSERT || (action == SQLITE_UPDATE && is_among(second, {"seq"}))))
            return g.refuse("a value in ", first,
                            "the largest looks like a full disk; insert a row with that id");
        if (action == SQLITE_TRANSACTION || action == SQLITE_SAVEPOINT)
            return g.refuse("", action == SQLITE_SAVEPOINT ? "SAVEPOINT" : first,
                            "each command is a transaction; throw to roll it back");
        if (action == SQLITE_ATTACH)
            return g.refuse("", "ATTACH or VACUUM", "only one file is replicated");
        if (action == SQLITE_CREATE_TEMP_TRIGGER ||
            (action == SQLITE_INSERT && is_among(schema, {"temp"})))
            return g.refuse("", "TEMP", "a restart would lose it");
        // FTS and R*Tree ask for data_version and page_size.
        if (action == SQLITE_PRAGMA &&
            !is_among(first, {"user_version", "application_id", "table_info", "table_xinfo",
                              "table_list", "index_list", "index_info", "index_xinfo",
                              "foreign_key_list", "foreign_key_check", "integrity_check",
                              "quick_check", "data_version", "page_size"}))
            return g.refuse("PRAGMA ", first,
                            "it concerns only this member; use sqlite_options::on_open");
        if (action == SQLITE_PRAGMA ||
            !(is_among(first, {"perdure_notes"}) || is_among(second, {"perdure_notes"})))
            return SQLITE_OK;
        return action == SQLITE_ANALYZE
                   ? SQLITE_IGNORE
                   : g.refuse("the table ", "perdure_notes", "it belongs to perdure");
    }

    static int on_commit(void* self) noexcept
    {
        auto& g = *static_cast<guard*>(self);
        if (g.running == author::library)
            return SQLITE_OK;
        return g.refuse("", "a write in a query or after a rollback",
                        "it is not part of a command");
    }

    static void on_row(void* self, int action, char const*, char const* table,
                       sqlite3_int64 row) noexcept
    {
        if (row != (std::numeric_limits<sqlite3_int64>::max)() || action == SQLITE_DELETE)
            return;
        auto& g = *static_cast<guard*>(self);
        g.refuse("the rowid 2^63 - 1 in ", table, "SQLite would choose later ones at random");
    }

    void replace(sqlite3* db, char const* name, int time_at)
    {
        auto& f =
            functions_.try_emplace(name, replaced_function{this, name, time_at}).first->second;
        int const flags =
            SQLITE_UTF8 | SQLITE_INNOCUOUS | (time_at == no_time ? 0 : SQLITE_DETERMINISTIC);
        check(db, sqlite3_create_function(db, name, -1, flags, &f, &call, nullptr, nullptr));
    }

    static bool reads_clock_or_zone(std::span<sqlite3_value*> times) noexcept
    {
        for (auto* const& value : times) {
            int const type = sqlite3_value_type(value);
            if (type != SQLITE_TEXT && type != SQLITE_BLOB)
                continue;
            auto const* const text = reinterpret_cast<char const*>(sqlite3_value_text(value));
            if (is_among(text, {"now", "localtime", "utc"}) ||
                (&value == times.data() && is_among(text, {"subsec", "subsecond"})))
                return true;
        }
        return false;
    }

    static void call(sqlite3_context* context, int count, sqlite3_value** values) noexcept
    {
        auto& f = *static_cast<replaced_function*>(sqlite3_user_data(context));
        auto& g = *f.owner;
        if (g.running == author::command &&
            (f.time_at == no_time || count <= f.time_at ||
             reads_clock_or_zone({values + f.time_at, values + count}))) {
            g.refuse(f.name, f.time_at == no_time ? "()" : "() of 'now', 'localtime' or 'utc'",
                     "its value differs between members; put the value into the command");
            sqlite3_result_error(context, g.reason_.data(), -1);
            return;
        }
        if (is_among(f.name, {"total_changes"})) // The other connection would count its own.
            return sqlite3_result_int64(
                context, sqlite3_total_changes64(sqlite3_context_db_handle(context)));
        try {
            g.call_original(f, context, count, values);
        } catch (boost::system::system_error const&) {
            sqlite3_result_error(context, sqlite3_errmsg(g.originals_.get()), -1);
        } catch (...) {
            sqlite3_result_error_nomem(context);
        }
    }

    void call_original(replaced_function& f, sqlite3_context* context, int count,
                       sqlite3_value** values)
    {
        auto* const db = originals_.get();
        auto& s = f.original_by_arity[count];
        if (!s) {
            auto sql = std::string("SELECT \"") + f.name + "\"(";
            for (int i = 0; i != count; ++i)
                sql += i == 0 ? "?" : ", ?";
            s = prepare(db, sql + ')');
        }
        for (int i = 0; i != count; ++i)
            check(db, sqlite3_bind_value(s.get(), i + 1, values[i]));
        if (sqlite3_step(s.get()) == SQLITE_ROW)
            sqlite3_result_value(context, sqlite3_column_value(s.get(), 0));
        check(db, sqlite3_reset(s.get()));
    }

    std::array<char, 256> reason_{}; ///< No string, because SQLite's callbacks must not throw.
    connection originals_;           ///< It still has SQLite's own functions.
    std::map<std::string, replaced_function> functions_;
};

} // namespace perdure::detail::sqlite

#endif

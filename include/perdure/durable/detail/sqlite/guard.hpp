// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_GUARD_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_GUARD_HPP

#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/detail/commands/random_stream.hpp>
#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/row_hash.hpp>
#include <perdure/durable/detail/sqlite/schema_text.hpp>
#include <perdure/durable/detail/sqlite/set_clock.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>
#include <perdure/durable/detail/sqlite/words.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <initializer_list>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail::sqlite {

/// The author of the SQL that runs.
enum class author : std::uint8_t { query, command, library };

/// The rules for a command. A replay must refuse exactly what the first run did, so they never change.
enum class rules : std::uint8_t {
    unstamped, ///< Those of perdure 0.5.
    alone,     ///< With a command_scope.
    group,     ///< The same, and attached files are read-only.
};

/// Refuses SQL that could leave members with different data, and keeps the first reason.
class guard {
public:
    author running = author::query;
    row_hash* hash = nullptr;           ///< It must hear of changes of the schema.
    bool creates_virtual_table = false; ///< Since forget().
    bool may_have_virtual_tables = false;
    bool may_have_sequences = false; ///< A table may use AUTOINCREMENT.
    bool may_have_temporaries = false;
    bool may_have_other_statistics = false;                 ///< See planner_statistics.
    std::set<std::string, std::less<>> lasting_temporaries; ///< Those of sqlite_options::on_open.
    std::set<std::string, std::less<>> attached_shadows; ///< Tables with rowids under virtual ones.
    std::set<std::string_view> clock_readers; ///< The date functions that got 'now' since forget().
    std::array<char, 64> refused_pragma{}; ///< Its name, if it is the first reason since forget().
    /// See command_scope. It replaces the program's own trace only once a statement needs it.
    std::pair<int (*)(unsigned, void*, void*, void*), void*> trace{};

    static bool is_scoped_pragma(char const* name) noexcept
    {
        return is_among(name, {"foreign_keys", "defer_foreign_keys", "legacy_alter_table",
                               "recursive_triggers"});
    }

    /// The guard must outlive the connection.
    void watch(sqlite3* db)
    {
        db_ = db;
        check_again();
        sqlite3_commit_hook(db, &on_commit, this);
        sqlite3_update_hook(db, &on_row, this);
        // The authorizer sees neither a function's arguments nor the defaults of columns.
        if (!originals_)
            originals_ = open_connection(":memory:", SQLITE_OPEN_READWRITE,
                                         clock_.emplace(*sqlite3_vfs_find(nullptr)).name());
        for (auto const* name :
             {"random", "randomblob", "current_date", "current_time", "current_timestamp",
              "total_changes", "sqlite_version", "sqlite_source_id", "sqlite_compileoption_get",
              "sqlite_compileoption_used"})
            replace(db, name, no_time);
        for (auto const* name : {"date", "time", "datetime", "julianday", "unixepoch", "timediff"})
            replace(db, name, 0);
        replace(db, "strftime", 1);
    }

    /// SQLite prepares all statements again before they run, so the authorizer sees them.
    void check_again() noexcept { sqlite3_set_authorizer(db_, &authorize, this); }

    void begin_command(rules r, std::optional<command_stamp> const& stamp) noexcept
    {
        bool const may_read = stamp && stamp->has_rules_of_0_8();
        if (rules_ != r || may_read_pragmas_ != may_read || has_pragma_of_query_)
            check_again();
        rules_ = r;
        may_read_pragmas_ = may_read;
        has_pragma_of_query_ = false;
        if (needs_trace_)
            begin_trace();
        stamp_ = stamp;
        random_.reset();
        forget();
        running = author::command;
    }

    bool has_refused() const noexcept { return reason_[0] != '\0'; }
    void forget() noexcept
    {
        reason_[0] = refused_pragma[0] = '\0';
        creates_virtual_table = false;
        clock_readers.clear();
    }
    void throw_if_refused() const
    {
        if (has_refused())
            fail(SQLITE_AUTH, reason_.data());
    }

private:
    static constexpr int no_time = -1;
    static constexpr char const* needs_format = "it needs a command of sqlite_options::format 2, "
                                                "which begins once all members or standbys have it";

    struct replaced_function {
        guard* owner;
        char const* name;
        int time_at; ///< The first argument that is a time.
        std::map<int, statement> original_by_arity{};
    };

    int refuse(char const* kind, char const* name, char const* why) noexcept
    {
        if (!has_refused())
            std::snprintf(reason_.data(), reason_.size(), "%s%.60s is refused, because %s", kind,
                          name, why);
        return SQLITE_DENY;
    }

    void begin_trace() noexcept
    {
        needs_trace_ = true;
        sqlite3_trace_v2(db_, SQLITE_TRACE_STMT, trace.first, trace.second);
    }

    bool has_scope() const noexcept
    {
        return rules_ != rules::unstamped && running == author::command;
    }

    int refuse_without_scope(char const* kind, char const* name) noexcept
    {
        return refuse(kind, name,
                      running == author::command ? needs_format : "only commands may use it");
    }

    int leave_to_scope(char const* kind, char const* name) noexcept
    {
        if (!has_scope())
            return refuse_without_scope(kind, name);
        begin_trace();
        return SQLITE_IGNORE;
    }

    bool is_read_only(char const* schema) const noexcept
    {
        return rules_ == rules::group && schema && !is_among(schema, {"main", "temp"});
    }
    int refuse_attached(char const* schema) noexcept
    {
        return refuse("a write to the attached file ", schema, "no copy carries that file");
    }

    static int authorize(void* self, int action, char const* first, char const* second,
                         char const* schema, char const*) noexcept
    {
        auto& g = *static_cast<guard*>(self);
        if (g.running == author::library)
            return SQLITE_OK;
        if (g.hash)
            g.hash->on_prepare(action, first, second, schema);
        if (action == SQLITE_CREATE_VTABLE)
            g.creates_virtual_table = g.may_have_virtual_tables = true;
        if (action == SQLITE_CREATE_TABLE && is_among(first, {"sqlite_sequence"}))
            g.may_have_sequences = true;
        if (action == SQLITE_ANALYZE ||
            (action != SQLITE_READ && is_among(first, {"sqlite_stat1", "sqlite_stat4"})))
            g.may_have_other_statistics = true;
        if (action == SQLITE_TRANSACTION || action == SQLITE_SAVEPOINT)
            return g.leave_to_scope("", action == SQLITE_SAVEPOINT ? "SAVEPOINT" : first);
        if (action == SQLITE_ATTACH)
            return g.refuse("", "ATTACH or VACUUM", "only one file is replicated");
        if (action == SQLITE_PRAGMA)
            return g.authorize_pragma(first, second, schema);
        if (is_among(first, {"perdure_notes"}) || is_among(second, {"perdure_notes"}))
            return action == SQLITE_ANALYZE
                       ? SQLITE_IGNORE
                       : g.refuse("the table ", "perdure_notes", "it belongs to perdure");
        if (!g.has_scope() && is_among(first, {"sqlite_sequence"}) &&
            (action == SQLITE_INSERT || (action == SQLITE_UPDATE && is_among(second, {"seq"}))))
            return g.refuse_without_scope("a value in ", first);
        if (action == SQLITE_CREATE_TEMP_TRIGGER || is_among(schema, {"temp"}))
            return g.authorize_temporary(action, first);
        return g.is_read_only(schema) ? g.authorize_attached(action, first, schema) : SQLITE_OK;
    }

    /// For a pragma without a value.
    static bool only_reads(char const* pragma) noexcept
    {
        return !is_among(pragma,
                         {"optimize", "wal_checkpoint", "incremental_vacuum", "shrink_memory"});
    }
    /// Even between members with the same options.
    static bool always_differs(char const* pragma) noexcept
    {
        return is_among(pragma, {"page_count", "freelist_count", "database_list", "compile_options",
                                 "function_list", "module_list", "pragma_list"});
    }

    int authorize_pragma(char const* name, char const* value, char const* schema) noexcept
    {
        if (is_among(name, {"user_version", "application_id"}))
            return value && is_read_only(schema) ? refuse_attached(schema) : SQLITE_OK;
        // FTS and R*Tree ask for data_version and page_size.
        if (is_among(name, {"table_info", "table_xinfo", "table_list", "index_list", "index_info",
                            "index_xinfo", "foreign_key_list", "foreign_key_check",
                            "integrity_check", "quick_check", "data_version", "page_size"}))
            return SQLITE_OK;
        if (!value && is_among(name, {"encoding"})) // fts5vocab asks for it in newer versions.
            return SQLITE_OK;
        if (!value && only_reads(name) && running == author::query) {
            has_pragma_of_query_ = true;
            return SQLITE_OK;
        }
        if (!value && only_reads(name) && may_read_pragmas_ && !always_differs(name))
            return SQLITE_OK;
        if (is_scoped_pragma(name))
            return has_scope() && !value ? SQLITE_OK : leave_to_scope("PRAGMA ", name);
        // Migration files often tune the connection, which changes no row.
        if (has_scope() &&
            (is_among(name, {"optimize", "wal_checkpoint"}) ||
             (value && is_among(name, {"journal_mode", "synchronous", "cache_size", "temp_store",
                                       "busy_timeout", "mmap_size", "auto_vacuum"}))))
            return SQLITE_IGNORE;
        if (!has_refused())
            std::snprintf(refused_pragma.data(), refused_pragma.size(), "%s", name);
        return refuse("PRAGMA ", name, "it concerns only this member; use sqlite_options::on_open");
    }

    int authorize_temporary(int action, char const* name) noexcept
    {
        // SQLite's own tables cannot be dropped, and would hide those of the main file.
        if (action == SQLITE_CREATE_VTABLE ||
            ((action == SQLITE_CREATE_TEMP_TABLE || action == SQLITE_CREATE_TABLE) &&
             sqlite3_strnicmp(name, "sqlite_", 7) == 0))
            return refuse("the TEMP table ", name,
                          "it could outlast the command; use an ordinary table");
        if (action != SQLITE_CREATE_TEMP_TRIGGER && action != SQLITE_INSERT)
            return SQLITE_OK;
        if (!has_scope())
            return refuse_without_scope("", "TEMP");
        if (lasting_temporaries.contains(name))
            return refuse("a row in the TEMP table ", name, "a restart would lose it");
        may_have_temporaries = true;
        return SQLITE_OK;
    }

    int authorize_attached(int action, char const* table, char const* schema) noexcept
    {
        if (action != SQLITE_INSERT && action != SQLITE_UPDATE && action != SQLITE_DELETE)
            return SQLITE_OK;
        // An R*Tree prepares its writes even for a read. on_row() sees them if they run, and
        // SQLITE_IGNORE makes a DELETE report each row.
        if (attached_shadows.contains(table))
            return action == SQLITE_DELETE ? SQLITE_IGNORE : SQLITE_OK;
        return refuse_attached(schema);
    }

    static int on_commit(void* self) noexcept
    {
        auto& g = *static_cast<guard*>(self);
        if (g.running == author::library)
            return SQLITE_OK;
        return g.refuse("", "a write in a query or after a rollback",
                        "it is not part of a command");
    }

    static void on_row(void* self, int action, char const* schema, char const* table,
                       sqlite3_int64 row) noexcept
    {
        auto& g = *static_cast<guard*>(self);
        if (g.is_read_only(schema))
            g.refuse_attached(schema);
        if (row != (std::numeric_limits<sqlite3_int64>::max)() || action == SQLITE_DELETE)
            return;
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

    static bool has_word(std::span<sqlite3_value*> values,
                         std::initializer_list<char const*> any) noexcept
    {
        return std::ranges::any_of(values, [any](sqlite3_value* value) {
            int const type = sqlite3_value_type(value);
            return (type == SQLITE_TEXT || type == SQLITE_BLOB) &&
                   is_among(reinterpret_cast<char const*>(sqlite3_value_text(value)), any);
        });
    }

    int authorize_call(replaced_function const& f, int count, sqlite3_value** values) noexcept
    {
        constexpr auto differs =
            "its value differs between members; put the value into the command";
        auto const* const no_stamp =
            rules_ == rules::unstamped
                ? needs_format
                : "each member runs sqlite_options::schema by itself; use a command";
        if (f.time_at == no_time && describes_machine(f.name))
            return refuse(f.name, "()", differs);
        if (f.time_at == no_time || count <= f.time_at)
            return stamp_ ? SQLITE_OK : refuse(f.name, "()", no_stamp);
        std::span const times(values + f.time_at, values + count);
        if (has_word(times, {"localtime", "utc"}))
            return refuse(f.name, "() of 'localtime' or 'utc'", differs);
        if (!stamp_ &&
            (has_word(times, {"now"}) || has_word(times.first(1), {"subsec", "subsecond"})))
            return refuse(f.name, "() of 'now'", no_stamp);
        return SQLITE_OK;
    }

    void draw(std::span<std::byte> out) noexcept
    {
        (random_ ? *random_ : random_.emplace(stamp_->seed)).fill(out);
    }

    void draw_number(sqlite3_context* context) noexcept
    {
        std::array<std::byte, 8> bytes{};
        draw(bytes);
        auto const n = static_cast<sqlite3_int64>(load_little<std::uint64_t>(bytes.data()));
        // As in SQLite, abs(random()) never overflows.
        sqlite3_result_int64(context, n == (std::numeric_limits<sqlite3_int64>::min)() ? 0 : n);
    }

    void draw_blob(sqlite3_context* context, sqlite3_int64 wanted) noexcept
    {
        if (wanted > sqlite3_limit(db_, SQLITE_LIMIT_LENGTH, -1))
            return sqlite3_result_error_toobig(context);
        auto const size = static_cast<std::size_t>(wanted < 1 ? 1 : wanted);
        auto* const bytes = static_cast<std::byte*>(sqlite3_malloc64(size));
        if (!bytes)
            return sqlite3_result_error_nomem(context);
        draw({bytes, size});
        sqlite3_result_blob64(context, bytes, size, &sqlite3_free);
    }

    static void call(sqlite3_context* context, int count, sqlite3_value** values) noexcept
    {
        auto& f = *static_cast<replaced_function*>(sqlite3_user_data(context));
        auto& g = *f.owner;
        if (g.running == author::command) {
            if (g.authorize_call(f, count, values) != SQLITE_OK)
                return sqlite3_result_error(context, g.reason_.data(), -1);
            if (count == 0 && is_among(f.name, {"random"}))
                return g.draw_number(context);
            if (count == 1 && is_among(f.name, {"randomblob"}))
                return g.draw_blob(context, sqlite3_value_int64(values[0]));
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
        clock_->time =
            running == author::command && stamp_ ? std::optional(stamp_->time) : std::nullopt;
        clock_->was_read = false;
        if (sqlite3_step(s.get()) == SQLITE_ROW)
            sqlite3_result_value(context, sqlite3_column_value(s.get(), 0));
        check(db, sqlite3_reset(s.get()));
        if (clock_->was_read && f.time_at != no_time)
            clock_readers.insert(f.name);
    }

    sqlite3* db_ = nullptr;
    rules rules_ = rules::unstamped;   ///< Those under which the statements were prepared.
    bool may_read_pragmas_ = false;    ///< Likewise.
    bool has_pragma_of_query_ = false; ///< A command must not reuse its prepared statement.
    bool needs_trace_ = false;
    std::optional<command_stamp> stamp_;
    std::optional<random_stream> random_;
    std::optional<set_clock> clock_; ///< That of originals_.
    std::array<char, 256> reason_{}; ///< No string, because SQLite's callbacks must not throw.
    connection originals_;           ///< It still has SQLite's own functions.
    std::map<std::string, replaced_function> functions_;
};

class running_as {
public:
    running_as(guard& g, author a) : guard_(g), before_(std::exchange(g.running, a)) {}
    running_as(running_as const&) = delete;
    running_as& operator=(running_as const&) = delete;
    ~running_as() { guard_.running = before_; }

private:
    guard& guard_;
    author before_;
};

} // namespace perdure::detail::sqlite

#endif

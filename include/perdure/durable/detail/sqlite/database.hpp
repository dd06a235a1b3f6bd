// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_DATABASE_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_DATABASE_HPP

#include <perdure/durable/detail/commands/command_stamp.hpp>
#include <perdure/durable/detail/sqlite/caught_errors.hpp>
#include <perdure/durable/detail/sqlite/command_scope.hpp>
#include <perdure/durable/detail/sqlite/disk_watch.hpp>
#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/file_check.hpp>
#include <perdure/durable/detail/sqlite/guard.hpp>
#include <perdure/durable/detail/sqlite/planner_statistics.hpp>
#include <perdure/durable/detail/sqlite/retired_connections.hpp>
#include <perdure/durable/detail/sqlite/row_hash.hpp>
#include <perdure/durable/detail/sqlite/schema_text.hpp>
#include <perdure/durable/detail/sqlite/statement_watch.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>
#include <perdure/durable/embedded_database.hpp>
#include <perdure/durable/sqlite_options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <sqlite3.h>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/** SQLite in WAL mode, whose commits do not sync.
 *
 *  A savepoint copies each page that its command changes. So commands get one only after a recent
 *  failure. Without one, a failure undoes the whole transaction, and the engine repeats the rest.
 *
 *  Invariants:
 *  - Only a checkpoint writes to the main file, and none runs while a copy reads that file.
 *  - The connection holds an exclusive lock, so no other one writes, or delays a checkpoint.
 *  - A command sees nothing of its batch, because members form different batches.
 */
class database final : public embedded_database, public stamped_database {
public:
    explicit database(sqlite_options options) : options_(std::move(options)) {}
    database(database const&) = delete;
    database& operator=(database const&) = delete;
    ~database() override
    {
        release();             // The state that on_close refers to is gone.
        if (!retired_.empty()) // Its connection needs the VFS until the last statement ends.
            std::ignore = disk_.release();
    }

    sqlite3* handle() const
    {
        if (!db_)
            fail(SQLITE_MISUSE, "the database is not open; use it in apply and in queries");
        return db_.get();
    }

    /// Runs the SQL of a command or a query.
    template <class... Columns>
    std::vector<std::tuple<Columns...>> run(std::size_t rows_max, std::string_view sql,
                                            auto const&... arguments)
    {
        if (guard_.running != author::command)
            guard_.forget();
        refusal_source const source(*this, sql);
        try {
            return caught_.watch(
                sql, [&] { return users_.run<Columns...>(handle(), rows_max, sql, arguments...); });
        } catch (boost::system::system_error const&) {
            guard_.throw_if_refused(); // SQLite only reports "not authorized".
            if (guard_.running == author::command)
                refuse_missing_id();
            throw;
        }
    }

    /// Runs several statements.
    void run_script(std::string const& sql)
    {
        if (guard_.running != author::command)
            guard_.forget();
        if (sql.find('\0') != std::string::npos)
            fail(SQLITE_MISUSE, "the script has a zero byte; it must be text in UTF-8");
        refusal_source const source(*this, sql);
        for (std::string_view rest = sql; !rest.empty();)
            rest.remove_prefix(caught_.watch(rest, [&] { return run_first(rest.data()); }));
    }

    void roll_back_command()
    {
        if (guard_.running != author::command)
            fail(SQLITE_MISUSE, "roll_back_command() works only in apply");
        is_rolled_back_ = true;
    }
    void keep_writes()
    {
        if (guard_.running != author::command)
            fail(SQLITE_MISUSE, "keep_writes() works only in apply");
        caught_.end_command();
    }
    bool is_command_rolled_back() const noexcept override { return is_rolled_back_; }

    void set_stamp(std::optional<command_stamp> const& stamp) override { stamp_ = stamp; }
    command_outcome last_outcome() const noexcept override { return outcome_; }
    bool must_commit() const noexcept override { return must_commit_; }
    std::string take_doubtful_refusal() override { return std::exchange(doubtful_refusal_, {}); }
    std::vector<std::string> warnings() const override { return warnings_; }
    std::string const& refused_sql() const noexcept override { return refused_sql_; }

    void open(any_files const& files, std::string const& directory, bool is_new) override
    {
        if (!thread_errors::hears_log())
            fail(SQLITE_MISUSE, "perdure does not get SQLite's error log; set SQLITE_CONFIG_LOG to "
                                "a function that calls perdure::sqlite_state::note_error");
        if (sqlite3_threadsafe() == 0)
            fail(SQLITE_MISUSE,
                 "SQLite was compiled with SQLITE_THREADSAFE=0; perdure needs 1 or 2");
        path_ = std::filesystem::absolute(directory).string() + '/' + file_name;
        if (!is_new && !std::filesystem::exists(path_))
            fail(SQLITE_NOTADB, directory + " has files, but no " + file_name);
        // SQLite would let all users read the file. It gives the same mode to its other files, and
        // reports a failure below.
        if (error_code ignored; is_new)
            any_files(files).open(path_, open_mode::create_new, ignored);
        if (!disk_)
            disk_ = std::make_unique<disk_watch>();
        retired_.reserve();
        db_ = open_connection(path_, SQLITE_OPEN_READWRITE | (is_new ? SQLITE_OPEN_CREATE : 0),
                              disk_->name());
        running_as const library(guard_, author::library);
        script("PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = -32768; PRAGMA "
               "journal_size_limit = 67108864");
        script(options_.foreign_keys ? "PRAGMA foreign_keys = ON" : "PRAGMA foreign_keys = OFF");
        has_opened_ = true;
        if (options_.on_open)
            options_.on_open(db_.get());
        // After on_open, because a service's usual settings must not weaken these. SQLite then
        // prepares its statements again, so the guard sees them too.
        guard_.watch(db_.get());
        script("PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = NORMAL; PRAGMA "
               "checkpoint_fullfsync = ON; BEGIN EXCLUSIVE; ROLLBACK");
        sqlite3_wal_hook(db_.get(), &on_wal, &wal_pages_); // It replaces automatic checkpoints.
        refuse_page_limit();
        list_attached_shadows();
        statement_watch::install(db_.get(), caught_);
        scope_.open(db_.get());
        statistics_.open(db_.get());
        if (options_.hash)
            guard_.hash = &hash_.emplace(db_.get(), *options_.hash);
        read_own_notes();
        if (is_new)
            return create_schema();
        guard_.may_have_virtual_tables =
            !own<int>("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND rootpage = 0").empty();
        guard_.may_have_sequences = has_sequences();
        find_refused_sql();
        if (has_notes())
            return refuse_other_settings();
        refuse_damage();
        refuse_largest_rowids();
        refuse_used_up_sequences();
        refuse_orphans();
        refuse_external_fts4();
        list_refused_calls();
    }

    void close() noexcept override
    {
        if (std::exchange(has_opened_, false) && options_.on_close)
            options_.on_close();
        release();
    }

    std::map<std::uint64_t, std::string> notes() override
    {
        std::map<std::uint64_t, std::string> all;
        if (has_notes())
            for (auto& [key, bytes] : own<std::uint64_t, std::string>(
                     "SELECT key, bytes FROM perdure_notes WHERE key >= 0"))
                all.emplace(key, std::move(bytes));
        return all;
    }

    void begin() override
    {
        thread_errors::first_local = SQLITE_OK;
        reset_statements();
        adopt();
        disk_->forget();
        must_commit_ = false;
        own("BEGIN IMMEDIATE");
        own(statement_watch::join_sql);
        statistics_.on_begin();
        with_hash(&row_hash::on_begin);
    }

    void begin_command() override
    {
        // This comes first, because it makes a full-text index write the previous command's words.
        has_savepoint_ = savepoints_left_ != 0 || guard_.may_have_virtual_tables;
        if (has_savepoint_)
            run_kept(savepoint_, "SAVEPOINT command");
        sqlite3_set_last_insert_rowid(db_.get(), 0);
        if (sqlite3_changes(db_.get()) != 0) // Only a statement resets this count.
            run_kept(no_change_, "DELETE FROM perdure_notes WHERE 0");
        thread_errors::first_local = SQLITE_OK;
        thread_errors::suspects_index = thread_errors::has_missed_name = false;
        is_rolled_back_ = false;
        names_refused_pragma_.reset();
        if (stamp_ && stamp_->has_fresh_statistics())
            statistics_.refresh();
        with_hash(&row_hash::on_command);
        guard_.begin_command(!stamp_               ? rules::unstamped
                             : stamp_->is_in_group ? rules::group
                                                   : rules::alone,
                             stamp_);
        if (stamp_ && stamp_->has_rules_of_0_8())
            caught_.begin_command(db_.get(), stamp_->has_rules_of_0_9());
        changes_before_ = sqlite3_total_changes64(db_.get());
    }

    void check_command() override
    {
        finish_command();
        guard_.throw_if_refused();
        refuse_missing_id();
        if (thread_errors::suspects_index)
            fail(SQLITE_CORRUPT_VTAB, "a full-text index differs from its content; rebuild it");
        if (!is_in_transaction())
            fail(SQLITE_ABORT_ROLLBACK, "the command has met OR ROLLBACK or RAISE(ROLLBACK)");
        if (is_rolled_back_) // The other checks concern changes that will not stay.
            return;
        scope_.finish();
        if (scope_.has_changed_keys())
            refuse_orphans();
        refuse_stored_clock();
        if (guard_.creates_virtual_table)
            refuse_external_fts4();
        refuse_used_up_sequences();
        int violations = 0, most = 0;
        sqlite3_db_status(db_.get(), SQLITE_DBSTATUS_DEFERRED_FKS, &violations, &most, 0);
        if (violations != 0)
            fail(SQLITE_CONSTRAINT_FOREIGNKEY, "a deferred FOREIGN KEY constraint failed");
    }

    bool end_command(bool keep) override
    {
        finish_command();
        caught_.end_command();
        if (has_missed_id() && is_far_from_page_limit())
            thread_errors::first_local = SQLITE_OK;
        // Members that have installed no copy get another result, so this one must stop.
        if (thread_errors::first_local == retired_connections::stale && !retired_.empty())
            fail(SQLITE_MISUSE, "a command has used a statement of an earlier connection; finalize "
                                "kept statements in sqlite_options::on_close");
        if (thread_errors::first_local != SQLITE_OK)
            fail_locally(thread_errors::first_local);
        note_outcome(keep);
        note_doubtful_refusal();
        savepoints_left_ = keep ? (std::max)(savepoints_left_ - 1, 0) : savepoints_after_failure;
        must_commit_ = keep && scope_.has_changed_keys();
        scope_.end();
        if (!keep) // Another schema may get the same version.
            stored_calls_version_.reset();
        if (!keep && is_in_transaction())
            undo_command();
        if (thread_errors::suspects_index && !are_indexes_sound())
            fail_locally(thread_errors::first_local != SQLITE_OK ? thread_errors::first_local
                                                                 : SQLITE_CORRUPT);
        if (!keep && !is_in_transaction())
            return false;
        if (has_savepoint_)
            run_kept(release_, "RELEASE command");
        with_hash(&row_hash::settle);
        return true;
    }

    void put_note(std::uint64_t key, std::string_view bytes) override
    {
        own("REPLACE INTO perdure_notes VALUES (?, ?)", key, std::as_bytes(std::span(bytes)));
    }
    void erase_note(std::uint64_t key) override
    {
        own("DELETE FROM perdure_notes WHERE key = ?", key);
    }

    void commit() override
    {
        find_refused_sql();
        with_hash(&row_hash::store);
        own("COMMIT");
        statistics_.on_commit();
        if (wal_pages_ >= wal_pages_max && copy_.expired())
            sync();
    }

    /// A lack of memory or space is the query's result, because it could stop one member after another.
    void run_query(std::function<void()> const& query) override
    {
        thread_errors::first_local = SQLITE_OK;
        query();
        if (int const met = thread_errors::first_local;
            primary(met) == SQLITE_CORRUPT ||
            (primary(met) == SQLITE_IOERR && met != SQLITE_IOERR_NOMEM &&
             met != SQLITE_IOERR_GETTEMPPATH))
            fail_locally(met);
        if (std::exchange(is_query_interrupted_, false)) {
            // SQLite forgets an interruption only when a statement begins while no other is open.
            reset_statements();
            sqlite3_exec(db_.get(), "SELECT 1", nullptr, nullptr, nullptr);
        }
    }

    void interrupt_query() noexcept override
    {
        is_query_interrupted_ = true;
        sqlite3_interrupt(db_.get());
    }

    /// A progress handler counts steps or time, which differ between members.
    bool recover_from_interruption() override
    {
        caught_.stop_listening(); // Every exception comes here, on the command's thread.
        if (thread_errors::first_local != SQLITE_INTERRUPT)
            return false;
        scope_.remove_progress_handler();
        finish_command();
        caught_.end_command();
        thread_errors::first_local = SQLITE_OK;
        scope_.end();
        stored_calls_version_.reset();
        refused_sql_version_.reset();
        if (is_in_transaction())
            own("ROLLBACK");
        read_own_notes();
        return true;
    }

    std::uint64_t data_hash() const noexcept override { return hash_ ? hash_->value() : 0; }
    file_check copy_check() const override { return &check_pages; }

    void sync() override
    {
        if (!copy_.expired()) { // A checkpoint would change the file that the copy reads.
            auto& wal = file_of(db_.get(), SQLITE_FCNTL_JOURNAL_POINTER);
            return check_file(wal.pMethods->xSync(&wal, SQLITE_SYNC_FULL));
        }
        reset_statements();
        adopt();
        check(db_.get(), sqlite3_wal_checkpoint_v2(db_.get(), "main", SQLITE_CHECKPOINT_FULL,
                                                   nullptr, nullptr));
        wal_pages_ = 0;
    }

    /// VACUUM INTO would change rowids, and it and the backup API need a second file on the disk.
    frozen_copy freeze() override
    {
        // SQLite opens the file, because closing any other descriptor would drop its POSIX lock.
        std::shared_ptr<sqlite3> const reader = open_connection(path_, SQLITE_OPEN_READONLY);
        copy_ = reader;
        auto& file = file_of(reader.get(), SQLITE_FCNTL_FILE_POINTER);
        sqlite3_int64 size = 0;
        check_file(file.pMethods->xFileSize(&file, &size));
        auto const read = [reader, &file](std::uint64_t offset, std::span<std::byte> out) {
            read_file(file, offset, out);
        };
        return {frozen_file{file_name, static_cast<std::uint64_t>(size), read}};
    }

private:
    static constexpr char const* file_name = "state.sqlite";
    static constexpr int wal_pages_max = 4096;
    /// No transaction has more commands, so none is repeated twice for the lack of a savepoint.
    static constexpr int savepoints_after_failure = 4096;

    /// Notes whether the program's SQL names the pragma that is refused while it runs.
    struct refusal_source {
        refusal_source(database& d, std::string_view text) : owner(d), sql(text) {}
        refusal_source(refusal_source const&) = delete;
        refusal_source& operator=(refusal_source const&) = delete;
        ~refusal_source()
        {
            if (!had_refused && owner.guard_.has_refused())
                owner.names_refused_pragma_ = has_word(sql, owner.guard_.refused_pragma.data());
        }
        database& owner;
        std::string_view sql;
        bool had_refused = owner.guard_.has_refused();
    };

    static bool has_word(std::string_view sql, std::string_view word) noexcept
    {
        return !std::ranges::search(sql, word, [](char a, char b) {
                    return (a | 0x20) == (b | 0x20);
                }).empty();
    }

    /// The count of changes also reveals errors of SQLite's own functions that `apply` has ignored.
    void note_outcome(bool is_kept) noexcept
    {
        bool const has_rows = sqlite3_total_changes64(db_.get()) != changes_before_;
        outcome_ = {};
        if (stamp_ && stamp_->has_rules_of_0_8())
            outcome_ = {!is_kept || caught_.has_failed() ? command_effect::failed
                        : has_rows                       ? command_effect::rows
                                                         : command_effect::no_rows,
                        thread_errors::has_missed_name};
    }

    /// The rules refuse the program's own SQL alike in every replay. But SQLite's modules run pragmas
    /// too, and other ones in each version.
    void note_doubtful_refusal()
    {
        std::string_view const name = guard_.refused_pragma.data();
        if (name.empty() || names_refused_pragma_.value_or(!guard_.may_have_virtual_tables) ||
            !own<int>("SELECT 1 FROM sqlite_schema WHERE instr(lower(sql), 'pragma_' || lower(?))",
                      name)
                 .empty())
            return;
        doubtful_refusal_ = "may have succeeded with another version of SQLite, but " +
                            std::string(sqlite3_libversion()) + " runs the refused PRAGMA " +
                            std::string(name) + " for it; replay it with the version that wrote it";
    }

    template <class... Columns>
    std::vector<std::tuple<Columns...>> own(std::string_view sql, auto const&... arguments)
    {
        running_as const library(guard_, author::library);
        return own_.run<Columns...>(db_.get(), statement_cache::all_rows, sql, arguments...);
    }

    std::int64_t number(std::string_view sql) { return std::get<0>(own<std::int64_t>(sql).at(0)); }

    /// As own(), without the cache's lookup, for the statements that each command needs.
    void run_kept(statement& kept, char const* sql)
    {
        running_as const library(guard_, author::library);
        if (!kept)
            kept = prepare(db_.get(), sql);
        int const result = sqlite3_step(kept.get());
        sqlite3_reset(kept.get());
        if (result != SQLITE_DONE)
            check(db_.get(), result);
    }

    void script(char const* sql)
    {
        guard_.forget();
        int const result = sqlite3_exec(db_.get(), sql, nullptr, nullptr, nullptr);
        guard_.throw_if_refused();
        check(db_.get(), result);
    }

    /// Runs the first statement of a script, and returns its length.
    std::size_t run_first(char const* sql)
    {
        sqlite3_stmt* first = nullptr;
        char const* rest = nullptr;
        int result = sqlite3_prepare_v2(handle(), sql, -1, &first, &rest);
        statement const owned(first);
        if (first && !is_plain_vacuum(words(sqlite3_sql(first))))
            do
                result = sqlite3_step(first);
            while (result == SQLITE_ROW);
        guard_.throw_if_refused();
        if (guard_.running == author::command)
            refuse_missing_id();
        check(db_.get(), result == SQLITE_DONE ? SQLITE_OK : result);
        return static_cast<std::size_t>(rest - sql);
    }

    static bool is_plain_vacuum(words w) noexcept { return w.skip("vacuum") && w.empty(); }

    void create_schema()
    {
        begin();
        begin_command();
        // Each member runs the schema by itself, so it has no time and no seed.
        guard_.begin_command(rules::alone, std::nullopt);
        script(options_.schema.c_str());
        check_command();
        end_command(true);
        commit();
    }

    void with_hash(void (row_hash::*step)())
    {
        running_as const library(guard_, author::library);
        if (hash_)
            (*hash_.*step)();
    }

    void read_own_notes()
    {
        running_as const library(guard_, author::library);
        if (hash_)
            hash_->load(has_notes());
    }

    void list_attached_shadows()
    {
        if (own<int>("SELECT 1 FROM pragma_database_list WHERE seq > 1").empty())
            return;
        for (auto const& [name] : own<std::string>(
                 R"(SELECT name FROM pragma_table_list
                    WHERE schema NOT IN ('main', 'temp') AND type = 'shadow' AND NOT wr)"))
            guard_.attached_shadows.insert(name);
    }

    bool has_notes()
    {
        return !own<int>("SELECT 1 FROM sqlite_schema WHERE name = 'perdure_notes'").empty();
    }

    /// The settings of a connection that change the results of commands.
    std::string settings()
    {
        return "foreign_keys = " + std::to_string(number("PRAGMA foreign_keys")) +
               ", recursive_triggers = " + std::to_string(number("PRAGMA recursive_triggers"));
    }

    void refuse_other_settings()
    {
        auto const stored = own<std::string>("SELECT bytes FROM perdure_notes WHERE key = -1");
        if (!stored.empty() && std::get<0>(stored.front()) != settings())
            fail(SQLITE_MISUSE, path_ + " needs " + std::get<0>(stored.front()) +
                                    ", but the sqlite_options give " + settings() +
                                    "; a change would make members and replays differ");
    }

    void refuse_page_limit()
    {
        constexpr std::int64_t smallest_default = 1'073'741'823;
        if (number("PRAGMA max_page_count") < smallest_default)
            fail(SQLITE_MISUSE, "PRAGMA max_page_count is refused, because the limit looks like a "
                                "full disk, and would stop all members; count your data in apply");
    }

    void refuse_external_fts4()
    {
        auto const tables = own<std::string>(
            R"(SELECT name FROM sqlite_schema WHERE rootpage = 0 AND lower(sql) GLOB '*content=*'
               AND name || '_segdir' IN (SELECT name FROM sqlite_schema))");
        if (!tables.empty())
            fail(SQLITE_AUTH, "the FTS4 table " + std::get<0>(tables.front()) +
                                  " with content= is refused, because a stale index looks like "
                                  "damage, and would stop all members; use FTS5");
    }

    /// Copies would carry the damage, and one command would then stop all members.
    void refuse_damage()
    {
        bool const checks = number("PRAGMA ignore_check_constraints") == 0;
        script("PRAGMA ignore_check_constraints = ON"); // Such rows stop no member.
        auto const found = std::get<0>(own<std::string>("PRAGMA main.integrity_check(1)").at(0));
        if (checks)
            script("PRAGMA ignore_check_constraints = OFF");
        if (found != "ok")
            fail(SQLITE_CORRUPT, path_ + " fails PRAGMA integrity_check: " + found +
                                     "; repair it with REINDEX or .recover");
    }

    calls_by_object calls_in_schema()
    {
        calls_by_object all;
        for (auto const& [type, name, sql] : own<std::string, std::string, std::string>(
                 "SELECT type, name, sql FROM sqlite_schema WHERE sql IS NOT NULL"))
            all.emplace_back("the " + type + ' ' + name, schema_calls(type, sql));
        return all;
    }

    /// These are no reason to refuse the database, because commands may never reach them.
    void list_refused_calls()
    {
        for (auto& [object, calls] : calls_in_schema()) {
            for (auto const& call : calls.local)
                warnings_.push_back(object + " uses " + call + ", which is refused in commands");
            for (auto const& name : calls.stored)
                warnings_.push_back(stored_clock_refusal(object, name));
        }
    }

    static std::string stored_clock_refusal(std::string const& object, std::string const& function)
    {
        return function + "() of 'now' is refused in commands, because " + object +
               " stores that function's values; write CURRENT_TIMESTAMP for 'now'";
    }

    /// A row with the text 'now' would damage an index on date(column). SQLite's own functions
    /// refuse that, but those of the guard cannot tell who calls them.
    void refuse_stored_clock()
    {
        if (guard_.clock_readers.empty())
            return;
        if (auto const version = number("PRAGMA schema_version");
            stored_calls_version_ != version) {
            stored_calls_.clear();
            for (auto const& [object, calls] : calls_in_schema())
                for (auto const& name : calls.stored)
                    stored_calls_.emplace(name, object);
            stored_calls_version_ = version;
        }
        for (auto const& [name, object] : stored_calls_)
            if (guard_.clock_readers.contains(name))
                fail(SQLITE_AUTH, stored_clock_refusal(object, name));
    }

    /// Finds a default or a trigger that refuse_stored_clock() fails whenever it runs.
    void find_refused_sql()
    {
        auto const version = number("PRAGMA schema_version");
        if (refused_sql_version_ == version)
            return;
        refused_sql_ = first_clock_conflict(calls_in_schema());
        refused_sql_version_ = version;
    }

    /// The guard sees only the rows that commands write.
    void refuse_largest_rowids()
    {
        for (auto const& [name, quoted] : own<std::string, std::string>(
                 R"(SELECT name, printf('"%w"', name) FROM pragma_table_list
                    WHERE schema = 'main' AND type IN ('table', 'shadow') AND NOT wr)"))
            if (!own<int>("SELECT 1 FROM " + quoted + " WHERE _rowid_ = 9223372036854775807")
                     .empty())
                fail(SQLITE_AUTH,
                     "the rowid 2^63 - 1 in " + name +
                         " is refused, because SQLite would choose later ones at random");
    }

    bool has_sequences() const noexcept
    {
        return sqlite3_table_column_metadata(db_.get(), "main", "sqlite_sequence", nullptr, nullptr,
                                             nullptr, nullptr, nullptr, nullptr) != SQLITE_ERROR;
    }

    /// AUTOINCREMENT also counts the id of a row that OR IGNORE or an upsert does not insert.
    void refuse_used_up_sequences()
    {
        if (!guard_.may_have_sequences || !has_sequences())
            return;
        auto const tables =
            own<std::string>("SELECT name FROM sqlite_sequence WHERE seq = 9223372036854775807");
        if (!tables.empty())
            fail(SQLITE_AUTH, "the AUTOINCREMENT id 2^63 - 1 in " + std::get<0>(tables.front()) +
                                  " is refused, because the next one would look like a full disk");
    }

    /// The command has used up AUTOINCREMENT, and then needed an id. All members report SQLITE_FULL.
    bool has_missed_id() const noexcept
    {
        return thread_errors::first_local == SQLITE_FULL && guard_.may_have_sequences &&
               !disk_->was_full();
    }

    void refuse_missing_id() const
    {
        if (has_missed_id())
            fail(SQLITE_AUTH, "the AUTOINCREMENT id 2^63 - 1 is refused, because no id follows it");
    }

    /// That limit is the third cause of SQLITE_FULL, and members reach it at different commands.
    bool is_far_from_page_limit()
    {
        return number("PRAGMA page_count") < number("PRAGMA max_page_count") / 2;
    }

    /// Repairing an orphan can make SQLite's count of deferred violations negative. That would hide
    /// the violation of a later command, but only in the same batch.
    void refuse_orphans()
    {
        if (number("PRAGMA foreign_keys") == 0)
            return;
        auto const tables =
            own<std::string>("SELECT [table] FROM pragma_foreign_key_check LIMIT 1");
        if (!tables.empty())
            fail(
                SQLITE_CONSTRAINT_FOREIGNKEY,
                "the table " + std::get<0>(tables.front()) + " in " + path_ +
                    " violates a foreign key; repair the rows that PRAGMA foreign_key_check lists");
    }

    /// Not part of open(), which must not change a database that may be refused.
    void adopt()
    {
        if (is_adopted_)
            return;
        if (std::get<0>(own<std::string>("PRAGMA journal_mode = WAL").at(0)) != "wal")
            fail(SQLITE_CANTOPEN, path_ + " cannot use WAL mode");
        own("CREATE TABLE IF NOT EXISTS perdure_notes (key INTEGER PRIMARY KEY, bytes BLOB)");
        own("INSERT OR IGNORE INTO perdure_notes VALUES (-1, ?)", settings());
        is_adopted_ = true;
    }

    [[noreturn]] void fail_locally(int result) const
    {
        fail(result, "SQL has met a fault of this machine in " + path_);
    }

    /// FTS5 has one code for damage, and for external content that differs from the index on all
    /// members. Its own check ignores such content. The error names no table, so all must pass.
    bool are_indexes_sound()
    {
        auto const tables = own<std::string, std::string>(
            R"(SELECT name, printf('"%w"', name) FROM sqlite_schema
               WHERE type = 'table' AND rootpage = 0 AND sql NOT LIKE '%USING%fts5vocab%')");
        return guard_.may_have_virtual_tables &&
               std::all_of(tables.begin(), tables.end(), [this](auto const& t) {
                   return this->is_index_sound(std::get<0>(t), std::get<1>(t));
               });
    }

    /// False also for a module that has no check.
    bool is_index_sound(std::string const& name, std::string const& quoted)
    {
        auto const has_shadow = [&](char const* suffix) {
            return !own<int>("SELECT 1 FROM pragma_table_list(?) WHERE type = 'shadow'",
                             name + suffix)
                        .empty();
        };
        try {
            if (has_shadow("_node"))
                return !own<int>("SELECT 1 WHERE rtreecheck(?) = 'ok'", name).empty();
            if (!has_shadow("_idx") && !has_shadow("_segdir")) // FTS5, and FTS3 or FTS4.
                return false;
            own("INSERT INTO " + quoted + " (" + quoted + ") VALUES ('integrity-check')");
            return true;
        } catch (boost::system::system_error const&) {
            return false;
        }
    }

    bool is_in_transaction() const noexcept { return sqlite3_get_autocommit(db_.get()) == 0; }

    void undo_command()
    {
        if (!has_savepoint_) {
            own("ROLLBACK");
            return;
        }
        auto const schema = number("PRAGMA schema_version");
        own("ROLLBACK TO command");
        with_hash(&row_hash::on_rollback);
        // A full-text index that the command has created would still write its words.
        if (guard_.may_have_virtual_tables && number("PRAGMA schema_version") != schema)
            own("ROLLBACK");
    }

    void finish_command() noexcept
    {
        if (guard_.running != author::command)
            return;
        caught_.stop_listening(); // A rollback may have made up for the connection's last error.
        thread_errors::note(sqlite3_errcode(db_.get()));
        reset_statements();
        guard_.running = author::query;
    }

    /// A statement that the user has not stepped to its end would block savepoints and checkpoints.
    void reset_statements() noexcept
    {
        for (sqlite3_stmt* s = nullptr; (s = sqlite3_next_stmt(db_.get(), s)) != nullptr;)
            if (sqlite3_stmt_busy(s) && sqlite3_sql(s)) // Those without SQL belong to blob handles.
                sqlite3_reset(s);
    }

    void release() noexcept
    {
        caught_.end_command();
        guard_.hash = nullptr;
        hash_.reset();
        users_.clear();
        own_.clear();
        scope_.close();
        statistics_.close();
        refused_sql_version_.reset();
        stamp_.reset();
        stored_calls_version_.reset();
        warnings_.clear();
        savepoint_.reset();
        no_change_.reset();
        release_.reset();
        is_adopted_ = false;
        guard_.running = author::query;
        retired_.close(std::move(db_));
    }

    static int on_wal(void* wal_pages, sqlite3*, char const*, int pages) noexcept
    {
        *static_cast<int*>(wal_pages) = pages;
        return SQLITE_OK;
    }

    static void check_file(int result)
    {
        if (result != SQLITE_OK)
            fail(result, "cannot read or sync the database during a copy");
    }

    static sqlite3_file& file_of(sqlite3* db, int control)
    {
        sqlite3_file* file = nullptr;
        check_file(sqlite3_file_control(db, "main", control, static_cast<void*>(&file)));
        return *file;
    }

    static void read_file(sqlite3_file& file, std::uint64_t offset, std::span<std::byte> out)
    {
        constexpr std::size_t read_bytes_max = 65536; // SQLite's largest page.
        while (!out.empty()) {
            auto const size = (std::min)(read_bytes_max, out.size());
            check_file(file.pMethods->xRead(&file, out.data(), static_cast<int>(size),
                                            static_cast<sqlite3_int64>(offset)));
            offset += size;
            out = out.subspan(size);
        }
    }

    sqlite_options options_;
    std::string path_;
    guard guard_;
    std::unique_ptr<disk_watch> disk_; ///< From the first opening on.
    retired_connections retired_;
    connection db_;
    statement_cache users_;
    statement_cache own_; ///< Apart, because the guard checks a statement only when it is prepared.
    caught_errors caught_{guard_};
    command_scope scope_{guard_, caught_};
    planner_statistics statistics_{guard_};
    std::optional<row_hash> hash_;
    bool is_query_interrupted_ = false;
    std::optional<command_stamp> stamp_;
    bool must_commit_ = false;
    sqlite3_int64 changes_before_ = 0; ///< When the command began.
    command_outcome outcome_;
    std::map<std::string, std::string>
        stored_calls_; ///< For each function, an object that stores it.
    std::optional<std::int64_t> stored_calls_version_;
    std::optional<bool> names_refused_pragma_; ///< Empty for SQL that runs through db().
    std::string doubtful_refusal_;
    std::string refused_sql_;
    std::optional<std::int64_t> refused_sql_version_;
    std::vector<std::string> warnings_;
    statement savepoint_, no_change_, release_;
    std::weak_ptr<sqlite3> copy_;
    int wal_pages_ = 0;
    int savepoints_left_ = 0;
    bool has_savepoint_ = false;
    bool is_rolled_back_ = false;
    bool has_opened_ = false;
    bool is_adopted_ = false;
};

} // namespace perdure::detail::sqlite

#endif

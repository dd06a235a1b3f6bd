// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_COMMAND_SCOPE_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_COMMAND_SCOPE_HPP

#include <perdure/durable/detail/sqlite/caught_errors.hpp>
#include <perdure/durable/detail/sqlite/errors.hpp>
#include <perdure/durable/detail/sqlite/guard.hpp>
#include <perdure/durable/detail/sqlite/optional_calls.hpp>
#include <perdure/durable/detail/sqlite/statements.hpp>
#include <perdure/durable/detail/sqlite/words.hpp>

#include <cstddef>
#include <exception>
#include <map>
#include <optional>
#include <sqlite3.h>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail::sqlite {

/** The transactions, pragmas and temporary tables of one command, which all end with it.
 *
 *  A command already runs in a transaction. So the guard compiles BEGIN and its like to empty
 *  statements, and this class does their work with savepoints when SQLite's trace reports that they
 *  run. The authorizer alone would not do, because programs prepare ROLLBACK long before they need it.
 *
 *  A trace cannot fail its statement, so a mistake fails the command in finish().
 */
class command_scope {
public:
    command_scope(guard& g, caught_errors& caught) : guard_(g), caught_(caught) {}

    void open(sqlite3* db)
    {
        db_ = db;
        removed_handlers_ = 0;
        guard_.trace = {&on_statement, this};
        guard_.lasting_temporaries.clear();
        for (auto const& [type, name, quoted] : temporaries())
            guard_.lasting_temporaries.insert(name);
    }
    void close() noexcept
    {
        statements_.clear();
        forget();
    }

    /// If it comes back, `apply` sets it. Then each statement of a command removes it.
    void remove_progress_handler() noexcept
    {
        clear_progress_handler(db_);
        if (++removed_handlers_ > 1)
            sqlite3_trace_v2(db_, SQLITE_TRACE_STMT, &on_statement, this);
    }

    /// Whether SQLite's count of violations may be wrong for the rest of the transaction.
    bool has_changed_keys() const
    {
        return before_.contains("foreign_keys") || before_.contains("defer_foreign_keys");
    }

    /// `apply` has returned. Throws the command's error.
    void finish()
    {
        if (error_)
            std::rethrow_exception(error_);
        if (!levels_.empty())
            fail(SQLITE_ERROR,
                 "the command has ended inside its BEGIN or SAVEPOINT; add COMMIT or RELEASE");
        caught_.check();
        if (guard_.may_have_temporaries)
            drop_temporaries();
        restore_pragmas();
    }

    /// Follows each command. The caller's rollback removes the savepoints and tables of a failed one.
    void end()
    {
        restore_pragmas();
        if (std::exchange(guard_.may_have_temporaries, false))
            guard_.check_again();
        forget();
    }

private:
    using level = std::optional<std::string>; ///< A savepoint's name. Empty for BEGIN.

    template <class... Columns>
    std::vector<std::tuple<Columns...>> run(std::string const& sql)
    {
        running_as const library(guard_, author::library);
        return statements_.run<Columns...>(db_, statement_cache::all_rows, sql);
    }

    void forget() noexcept
    {
        levels_.clear();
        before_.clear();
        error_ = nullptr;
    }

    static int on_statement(unsigned, void* scope, void* running, void*) noexcept
    {
        auto& self = *static_cast<command_scope*>(scope);
        if (self.removed_handlers_ > 1 && self.guard_.running != author::query)
            clear_progress_handler(self.db_);
        auto const* const sql = sqlite3_sql(static_cast<sqlite3_stmt*>(running));
        if (self.guard_.running != author::command || self.error_ || !sql ||
            sqlite3_get_autocommit(self.db_) != 0)
            return 0;
        try {
            self.perform(words(sql));
        } catch (boost::system::system_error const&) {
            self.error_ = std::current_exception();
        } catch (...) {
            thread_errors::note(SQLITE_NOMEM);
        }
        return 0;
    }

    void perform(words w)
    {
        if (w.skip("begin")) {
            if (!levels_.empty())
                fail(SQLITE_ERROR, "cannot start a transaction within a transaction");
            open_level(std::nullopt);
        } else if (w.skip("savepoint")) {
            open_level(w.take());
        } else if (w.skip("commit") || w.skip("end")) {
            release_from(outermost("COMMIT"));
        } else if (w.skip("release")) {
            release_from(named(w));
        } else if (w.skip("rollback")) {
            roll_back(w);
        } else if (w.skip("pragma")) {
            change_pragma(w);
        }
    }

    // -- transactions

    std::size_t outermost(std::string const& verb) const
    {
        if (levels_.empty())
            fail(SQLITE_ERROR, verb + " needs a BEGIN in the same command");
        return 0;
    }

    std::size_t named(words& w) const
    {
        w.skip("savepoint");
        auto const name = w.take();
        for (auto i = levels_.size(); i-- != 0;)
            if (levels_[i] == name)
                return i;
        fail(SQLITE_ERROR, "no such savepoint: " + name);
    }

    void roll_back(words& w)
    {
        for (; !w.empty(); w.take())
            if (w.skip("to"))
                return roll_back_to(named(w));
        roll_back_to(outermost("ROLLBACK"));
        release_from(0);
    }

    void open_level(level name)
    {
        refuse_unfinished(false);
        if (levels_.empty())
            has_suspended_keys_ = false;
        run("SAVEPOINT level" + std::to_string(levels_.size()));
        levels_.push_back(std::move(name));
        caught_.on_savepoint();
    }

    void release_from(std::size_t index)
    {
        refuse_unfinished(false);
        run("RELEASE level" + std::to_string(index));
        levels_.resize(index);
        caught_.on_release(index);
    }

    void roll_back_to(std::size_t index)
    {
        refuse_unfinished(true);
        if (guard_.creates_virtual_table) // A full-text index would still write its words.
            fail(SQLITE_AUTH, "ROLLBACK after CREATE VIRTUAL TABLE is refused; throw to roll back");
        if (guard_.hash)
            guard_.hash->on_rollback();
        run("ROLLBACK TO level" + std::to_string(index));
        levels_.resize(index + 1);
        caught_.on_rollback(index);
    }

    /// For a write, SQLite would report SQLITE_BUSY, which stops a member. A rollback ends a read
    /// only if the batch has changed the schema.
    void refuse_unfinished(bool also_reads) const
    {
        for (sqlite3_stmt* s = nullptr; (s = sqlite3_next_stmt(db_, s)) != nullptr;)
            if (sqlite3_stmt_busy(s) &&
                (!sqlite3_stmt_readonly(s) ||
                 (also_reads && sqlite3_sql(s) && sqlite3_column_count(s) != 0)))
                fail(SQLITE_AUTH, "BEGIN, COMMIT or ROLLBACK is refused while a statement is in "
                                  "progress; reset it first");
    }

    // -- pragmas

    void change_pragma(words& w)
    {
        auto name = w.take();
        if (w.skip("."))
            name = w.take();
        if (!guard::is_scoped_pragma(name.c_str()) || !(w.skip("=") || w.skip("(")))
            return;
        auto const value = w.take();
        bool const is_on = is_among(value.c_str(), {"1", "on", "true", "yes"});
        if (!is_on && !is_among(value.c_str(), {"0", "off", "false", "no"}))
            fail(SQLITE_ERROR, "PRAGMA " + name + " takes ON or OFF, not " + value);
        if (pragma(name) == is_on)
            return;
        // SQLite ignores this pragma in a transaction, so a later DROP TABLE expects no cascade.
        // There, ON only ends an OFF of the same transaction.
        if (name == "foreign_keys" && !levels_.empty()) {
            if (is_on && !has_suspended_keys_)
                return;
            has_suspended_keys_ = true;
        }
        before_.try_emplace(name, !is_on);
        set_pragma(name, is_on);
    }

    bool pragma(std::string const& name) { return std::get<0>(run<bool>("PRAGMA " + name).at(0)); }

    void set_pragma(std::string const& name, bool is_on)
    {
        running_as const library(guard_, author::library);
        auto const sql = "PRAGMA " + name + (is_on ? " = ON" : " = OFF");
        if (name == "foreign_keys") // SQLite ignores this pragma in a transaction.
            check(db_, sqlite3_db_config(db_, SQLITE_DBCONFIG_ENABLE_FKEY, int{is_on},
                                         static_cast<int*>(nullptr)));
        else
            check(db_, sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, nullptr));
    }

    void restore_pragmas()
    {
        for (auto const& [name, was_on] : before_)
            set_pragma(name, was_on);
    }

    // -- temporary tables

    std::vector<std::tuple<std::string, std::string, std::string>> temporaries()
    {
        return run<std::string, std::string, std::string>(
            R"(SELECT type, name, printf('"%w"', name) FROM sqlite_temp_schema
               WHERE sql IS NOT NULL ORDER BY type = 'table')");
    }

    void drop_temporaries()
    {
        bool const checks_keys = pragma("foreign_keys");
        set_pragma("foreign_keys", false); // The tables may refer to each other.
        for (auto const& [type, name, quoted] : temporaries())
            if (!guard_.lasting_temporaries.contains(name))
                run("DROP " + type + " IF EXISTS temp." + quoted);
        set_pragma("foreign_keys", checks_keys);
    }

    guard& guard_;
    caught_errors& caught_;
    sqlite3* db_ = nullptr;
    statement_cache statements_;
    std::vector<level> levels_;
    std::map<std::string, bool> before_; ///< The pragmas that the command has changed.
    bool has_suspended_keys_ = false;    ///< Since the outermost level began.
    std::exception_ptr error_;
    std::size_t removed_handlers_ = 0;
};

} // namespace perdure::detail::sqlite

#endif

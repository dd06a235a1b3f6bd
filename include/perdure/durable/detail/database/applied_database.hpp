// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_APPLIED_DATABASE_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_APPLIED_DATABASE_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/database/command_effects.hpp>
#include <perdure/durable/detail/database/database_command.hpp>
#include <perdure/durable/detail/database/database_files.hpp>
#include <perdure/durable/detail/database/database_image.hpp>
#include <perdure/durable/detail/database/database_notes.hpp>
#include <perdure/durable/detail/database/query_switch.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/embedded_database.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The functions of a database_state that durable_types lacks.
struct database_types {
    embedded_database& (*database_of)(any_state&);
    void (*move_result)(any_command& from, any_command& to);
};

/// A record that this program cannot read.
struct unreadable_record : boost::system::system_error {
    using system_error::system_error;
};

/* The database that results from a log's records, with its clients' sessions. All functions block.
 * After an exception, only close() may follow.
 *
 * A replay begins at a snapshot, and the database is usually ahead of that. Until the replay has
 * reached it, records only rebuild the sessions, and prove that the database has the log's history.
 *
 * Invariants:
 *   1. a transaction has its commands, their results, and the header that names them;
 *   2. no command is applied before the chain of the records has met that of the header;
 *   3. a snapshot names only commands that the database has synced.
 */
class applied_database {
public:
    /// All that the loop needs to know of a record.
    struct outcome {
        bool is_new = false; ///< Otherwise the database had it before, and there is no result.
        error_code ec;
        std::exception_ptr thrown;
        std::uint64_t digest = 0;            ///< Of the result.
        std::unique_ptr<any_command> result; ///< If a caller waits for it.
        std::size_t noted_bytes = 0;         ///< The size of its result in the notes.
        std::size_t clients = 0;
        key_usage keys{};
        std::optional<std::uint64_t> client; ///< If sessions open late.
        bool is_refused = false;             ///< See refused_clients.
        command_effect effect = command_effect::unknown;
        logged_effects logged{}; ///< Those of earlier commands, in this record.
    };

    /// See member_log::compare_data.
    struct hashed {
        position at = 0;
        std::uint64_t hash = 0;
        bool is_first = false;
    };

    applied_database(durable_types const& types, database_types const& own,
                     session_options const& limits)
        : types_(types), state_(types, limits), database_(own.database_of(state_.value()))
    {
    }
    applied_database(applied_database const&) = delete;
    applied_database& operator=(applied_database const&) = delete;
    ~applied_database() { close(); }

    client_sessions const& sessions() const noexcept { return state_.sessions(); }
    stamped_database const* stamped() const noexcept { return command_.stamped(); }
    /// Whether it has commands that the log has not given yet.
    bool is_ahead() const noexcept { return chain_.last < header_.applied.last; }
    /// The commands that the log has given, and those that the database has.
    command_chain const& given() const noexcept { return chain_; }
    command_chain const& committed() const noexcept { return header_.applied; }
    bool is_transaction_full() const noexcept
    {
        // A replay that fails should leave the database as the right program needs it.
        std::size_t const stretch = effects_.first_doubtful() != 0 ? 16 : 1;
        return commands_ >= stretch * commands_max ||
               bytes_ + command_.results().size() >= stretch * bytes_max ||
               (commands_ != 0 && stamped() && stamped()->must_commit());
    }

    embedded_database::file_check const& copy_check() const noexcept { return copy_check_; }
    /// Those since the last call.
    std::vector<hashed> take_hashes() noexcept { return std::exchange(hashes_, {}); }

    /// Returns nothing if perdure has never used the database.
    std::optional<database_header> open(database_files& disk, bool is_new = false)
    {
        is_open_ = true;
        directory_ = disk.directory();
        database_.open(disk.files(), disk.directory(), is_new);
        notes_ = database_.notes();
        auto const stored = notes_.extract(database_header::key);
        header_ = stored ? database_header::decode(stored.mapped()) : database_header();
        note_keys_.clear();
        for (auto const& note : notes_)
            note_keys_.push_back(note.first);
        return stored ? std::optional(header_) : std::nullopt;
    }
    void close() noexcept
    {
        release_copy();
        if (std::exchange(is_open_, false))
            database_.close();
    }

    /// Makes the contents of an open database the state at the position of `origin`.
    database_header found(wal_format::log_id const& log, command_chain const& origin)
    {
        header_ = {log, origin, origin, 0};
        store_header();
        return header_;
    }

    /// Replaces the database with a copy. One without an id stands for the initial state.
    void replace(database_files& disk, database_files::unpacked const& copy,
                 command_chain const& commands, wal_format::log_id const& log, bool keeps_old)
    {
        BOOST_ASSERT(commands_ == 0);
        close();
        disk.begin_replacing(copy, keeps_old);
        try {
            open(disk, copy.id.empty());
            if (header_.applied != commands)
                throw_if(errc::malformed, "the copy has other commands than its snapshot names");
        } catch (boost::system::system_error const& e) {
            if (e.code() == condition::corruption)
                disk.remove_receipt(copy);
            throw;
        }
        header_.log = log;
        store_header();
        disk.end_replacing(copy);
    }

    /// The next record is the first after these commands.
    void resume(command_chain const& from, client_sessions sessions, wal_format::log_id const& log)
    {
        BOOST_ASSERT(header_.continues(from));
        header_.log = log;
        chain_ = from;
        results_.clear();
        results_end_ = 0;
        effects_ = {};
        notes_.erase(notes_.begin(), notes_.upper_bound(from.last));
        state_.load({.sessions = std::move(sessions)}, from.last + 1);
        note_hash(true);
    }

    /// Leaves a transaction open. @param is_checked  the effects must be those that the log shows
    outcome apply(decided_command const& c, bool is_replay, bool is_checked)
    {
        if (c.at <= chain_.last)
            throw_if(PERDURE_BROKEN_INVARIANT, "a record came twice");
        outcome out;
        out.is_new = !is_ahead();
        chain_.add(c.at, c.record);
        if (!out.is_new && (c.awaited || !header_.continues(chain_)))
            throw_if(errc::wrong_log, "it has other commands than the log; move it away, so that "
                                      "it is rebuilt or fetched");
        auto const stamp = stamp_of(c.record);
        if (stamp)
            out.logged = logged_effects::decode(stamp->earlier_effects(), c.at);
        if (auto const lost = effects_.compare(out.logged); lost != 0 && is_checked)
            refuse_effect(lost, "once succeeded, but has failed or changed no rows here");
        if (c.awaited)
            out.result.reset(types_.new_command());
        auto& command = c.awaited ? *out.result : *spare_;
        command.archives = &archives_;
        if (out.is_new) {
            if (commands_++ == 0)
                command_.despite_interruptions([this](bool) { database_.begin(); });
            bytes_ += c.record.size();
            command_.run(command, stamp);
        } else {
            auto const result = result_at(c.at);
            out.noted_bytes = result.bytes.size();
            command_.repeat(result);
        }
        auto const noted = command_.results().size();
        out.ec = apply_record(c, is_replay);
        auto sql = command_.sql_outcome();
        out.effect = sql.effect;
        sql.has_missed_name = sql.has_missed_name && is_replay;
        if (is_checked)
            effects_.on_applied(c.at, sql);
        if (out.is_new) {
            out.noted_bytes = command_.results().size() - noted;
            out.thrown = state_.thrown();
            out.digest = out.ec ? 0 : command.plain().digest();
        } else if (!is_ahead()) {
            results_.clear();
            notes_.clear();
        }
        describe_sessions(c, out);
        note_hash(!out.is_new);
        return out;
    }

    /// Call it at the end of the log, because no record shows the effects of the last commands.
    void check_last_commands() const
    {
        if (auto const at = effects_.first_doubtful(); at != 0)
            refuse_effect(at, "may once have succeeded, but needs a function, a collation or a "
                              "module that SQLite lacks here");
    }
    void end_replay() noexcept { effects_.end_replay(); }

    /// Changes the data outside the log, for a restore that then saves them. Call commit() first.
    void change(shared_function<void(any_state&)> const& f)
    {
        database_.begin();
        if (auto* const sql = command_.stamped())
            sql->set_stamp(std::nullopt);
        database_.begin_command();
        f(state_.value());
        database_.check_command();
        if (database_.is_command_rolled_back() || !database_.end_command(true))
            throw_if(errc::apply_threw, "the change of the database was rolled back");
        database_.commit();
    }

    /// Returns the code of the exception of `read`.
    error_code query(shared_function<void(any_state const&)> const& read, query_switch& stop)
    {
        if (is_ahead()) // Its history is not proven.
            return errc::unavailable;
        error_code thrown;
        database_.run_query([&] {
            if (!stop.begin(database_))
                return;
            try {
                read(state_.value());
            } catch (...) {
                thrown = code_of(std::current_exception(), errc::query_threw);
            }
            stop.end();
        });
        return thrown;
    }

    void commit()
    {
        // An offer usually ends on the loop, which must not wait while the database deletes files.
        if (frozen_.use_count() == 1)
            release_copy();
        if (commands_ == 0)
            return;
        if (!command_.results().empty())
            note_keys_.push_back(chain_.last);
        // More notes go than come, and no transaction pays for all.
        auto kept = note_keys_.begin();
        for (int i = 0; i != 4 && kept != note_keys_.end() && *kept <= saved_; ++i)
            header_.erased = *kept++;
        header_.applied = chain_;
        auto const header = header_.encode();
        command_.despite_interruptions([&](bool is_repeated) {
            // SQLite may report an interruption after it has committed.
            if (is_repeated && database_.notes()[database_header::key] == as_text(header))
                return;
            if (is_repeated)
                command_.repeat_transaction(state_.value());
            if (!command_.results().empty())
                database_.put_note(chain_.last, as_text(command_.results()));
            for (auto key = note_keys_.begin(); key != kept; ++key)
                database_.erase_note(*key);
            database_.put_note(database_header::key, as_text(header));
            database_.commit();
        });
        note_keys_.erase(note_keys_.begin(), kept);
        command_.on_committed();
        commands_ = bytes_ = 0;
    }

    /// Returns the commands that a snapshot may name, and that the log may then trim.
    command_chain sync()
    {
        commit();
        database_.sync();
        return chain_;
    }
    /// Directly after release_copy() and sync(). Its exception leaves this object usable.
    std::shared_ptr<frozen_database> freeze()
    {
        return frozen_ =
                   std::make_shared<frozen_database>(database_.freeze(), copy_check_, directory_);
    }
    void release_copy() noexcept
    {
        if (auto const f = std::exchange(frozen_, nullptr))
            f->release();
    }
    /// All snapshots have the results up to this position.
    void on_saved(position at) noexcept { saved_ = (std::max)(saved_, at); }

private:
    static constexpr std::size_t commands_max = 4096, bytes_max = 16 << 20;

    [[noreturn]] static void refuse_effect(position at, char const* what)
    {
        throw unreadable_record(errc::wrong_type,
                                "the SQL of command " + std::to_string(at) + ' ' + what +
                                    ". Use the SQLite, on_open and apply of its first run. To "
                                    "drop its changes, set accepts_changed_results");
    }

    void store_header()
    {
        database_.begin();
        database_.put_note(database_header::key, as_text(header_.encode()));
        database_.commit();
        database_.sync();
    }

    void note_hash(bool is_first)
    {
        if (auto const hash = database_.data_hash(); hash != 0 && !is_ahead())
            hashes_.push_back({chain_.last, hash, is_first});
    }

    noted_result result_at(position at)
    {
        if (at > results_end_)
            if (auto const note = notes_.lower_bound(at); note != notes_.end()) {
                results_end_ = note->first;
                results_ = noted_result::decode_all(note->second);
            }
        auto const known = results_.find(at);
        return known == results_.end() ? noted_result() : known->second;
    }

    /// Returns why the command has no result.
    error_code apply_record(decided_command const& c, bool is_replay)
    {
        error_code ec, refused;
        std::string reason;
        char const* unreadable = "";
        if (is_replay)
            ec = state_.replay(command_, c.at, c.record, reason, refused);
        else
            state_.apply_record(command_, c.at, c.record, ec, unreadable, refused);
        command_.rethrow_fault();
        if (state_.broken())
            std::rethrow_exception(state_.thrown());
        if (refused)
            throw unreadable_record(refused, "record " + std::to_string(c.at) + " of the log " +
                                                 reason + unreadable);
        auto* const sql = command_.stamped();
        if (auto const why = sql ? sql->take_doubtful_refusal() : ""; is_replay && !why.empty())
            throw unreadable_record(errc::unsupported_version,
                                    "record " + std::to_string(c.at) + " of the log " + why);
        return ec;
    }

    void describe_sessions(decided_command const& c, outcome& out)
    {
        out.clients = sessions().size();
        out.keys = sessions().keys().usage();
        if (auto const* const r = types_.opens_sessions_late ? decode_(c.record) : nullptr;
            r && r->from) {
            out.client = r->from->client;
            out.is_refused = sessions().refused().contains(r->from->client);
        }
    }

    durable_types types_;
    applied_state<durable_types> state_;
    embedded_database& database_;
    embedded_database::file_check copy_check_ = database_.copy_check();
    std::string directory_;
    std::vector<hashed> hashes_;
    bool is_open_ = false;
    std::shared_ptr<frozen_database> frozen_;

    database_header header_;         ///< As of the last commit.
    command_chain chain_;            ///< Of the records so far.
    std::deque<position> note_keys_; ///< Of the results in the database.
    position saved_ = 0;
    effect_check effects_;
    std::size_t commands_ = 0, bytes_ = 0; ///< In the open transaction.

    // While it is ahead.
    std::map<std::uint64_t, std::string> notes_;
    std::map<position, noted_result> results_; ///< Those of the note at results_end_.
    position results_end_ = 0;

    record_decoder decode_;
    command_archives archives_;
    std::unique_ptr<any_command> spare_{types_.new_command()};
    database_command command_{database_, types_.new_command};
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_RECOVERY_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_RECOVERY_HPP

#include <perdure/durable/detail/database/applied_database.hpp>
#include <perdure/durable/detail/database/database_image.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/wal/options.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace perdure::detail {

/* Decides whether an opening keeps the database that it finds, replaces it, or refuses it. All
 * functions block, and throw the reason for a refusal.
 *
 * Invariants:
 *   1. a database that perdure has never used is not replaced;
 *   2. a state without other copies replaces only a missing database;
 *   3. a database is moved aside only when its successor is needed, because the log may still refuse.
 */
class database_recovery {
public:
    /// An existing database counts as the record at this position. No log has that record, so
    /// standbys and backups need a copy, and no replay takes an empty database for the beginning.
    static constexpr position founded_at = 1;

    struct facts {
        wal_format::log_id log{};
        position log_start = 0; ///< See scanned_log::oldest_usable_snapshot.
        bool is_member = false;
        bool has_others = false; ///< A member or a standby can fetch a copy.
        bool is_unused = false;  ///< The log has had no record, and no opening has ended.
        std::uint64_t random = 0;
    };

    database_recovery(applied_database& database, std::shared_ptr<database_loading> loading)
        : database_(database), loading_(std::move(loading))
    {
    }

    /// Gives a directory its log, if it has nothing but the program's own database.
    void prepare_founding(state_directory const& in, wal_options options,
                          wal_format::log_id const& id, std::uint64_t salt)
    {
        error_code ec;
        if (in.has_log(disk().files(), ec) || ec == errc::acknowledged_data_lost)
            return;
        throw_if(ec, in.log());
        if (!disk().exists())
            return;
        bool const is_used = database_.open(disk()).has_value();
        database_.close();
        if (is_used)
            return;
        disk().sync_files(disk().directory());
        options.directory = in.log();
        write_log(
            disk().files(), options, id, founded_at + 1, salt, [](auto&&, error_code&) {}, ec);
        throw_if(ec, in.log());
    }

    void inspect(facts const& f)
    {
        facts_ = f;
        exists_ = disk().exists();
        loading_->may_replace = f.has_others || !exists_;
        if (!exists_)
            return;
        auto& found = loading_->found;
        try {
            found = database_.open(disk());
        } catch (boost::system::system_error const& e) {
            if (e.code() != condition::corruption || !f.has_others)
                throw;
            fault_ = "it is damaged";
            return;
        }
        if (!found && !f.has_others && f.is_unused && f.log_start == founded_at + 1)
            found = database_.found(f.log, {founded_at, f.random});
        if (!found)
            throw_if(errc::wrong_log, "perdure has never used it; move it away, or found a durable "
                                      "state from it in a new directory");
        fault_ = "it is older than the log reaches, or no snapshot fits it";
        // A new database is created before its log, whose id is not final until then.
        if (found->log == f.log || found->applied.last == 0)
            return;
        found.reset();
        fault_ = "it belongs to another log";
        if (!f.has_others)
            refuse(errc::wrong_log);
    }

    /// @param image  that of the snapshot which was loaded; null if none was
    /// @param next   the first position that the snapshot lacks
    /// @param undecoded  the number of snapshots that were sound, and were not loaded
    /// @returns the last position that the replay needs no record for.
    position resume(database_image const* image, client_sessions sessions, position next,
                    std::size_t undecoded)
    {
        auto const found = std::exchange(loading_->found, std::nullopt);
        if (loading_->failure)
            std::rethrow_exception(loading_->failure);
        if (!image && undecoded > loading_->unfit)
            throw_if(errc::cannot_decode, "the snapshots are those of a state without a database");
        database_image initial(nullptr);
        bool keeps = image && !image->copy;
        if (!image && found && found->continues(found->origin) &&
            (!facts_.is_member || found->origin.last == 0)) {
            keeps = true;
            initial.commands = found->origin;
            next = found->origin.last + 1;
        }
        if (next < facts_.log_start || !(keeps || loading_->may_replace))
            refuse(errc::acknowledged_data_lost);
        auto const& from = image ? *image : initial;
        // A failed replacement leaves its mark, which would delete the database of a returning disk.
        if (facts_.is_member && !exists_ && !facts_.is_unused)
            disk().check_writable();
        loading_->is_opening = false;
        if (!keeps)
            successor_ = from.copy.value_or(database_files::unpacked());
        commands_ = from.commands;
        sessions_ = std::move(sessions);
        if (keeps || !exists_)
            finish();
        return next - 1;
    }

    /// Call it before each use of the database.
    void finish()
    {
        auto sessions = std::exchange(sessions_, std::nullopt);
        if (!sessions)
            return;
        if (auto const copy = std::exchange(successor_, std::nullopt))
            database_.replace(disk(), *copy, commands_, facts_.log, exists_);
        database_.resume(commands_, std::move(*sessions), facts_.log);
    }
    bool is_finished() const noexcept { return !sessions_; }

private:
    database_files& disk() { return *loading_->files; }
    void refuse(errc why) const
    {
        throw_if(why, fault_ + "; put the right one back, or restore a backup");
    }

    applied_database& database_;
    std::shared_ptr<database_loading> loading_;
    facts facts_;
    bool exists_ = false;
    std::string fault_ = "it is missing"; ///< The reason if the database cannot be kept.

    // From resume() until finish().
    std::optional<database_files::unpacked> successor_;
    command_chain commands_;
    std::optional<client_sessions> sessions_;
};

} // namespace perdure::detail

#endif

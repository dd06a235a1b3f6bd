// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_STATE_DIRECTORY_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_STATE_DIRECTORY_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/directory_lock.hpp>
#include <perdure/durable/detail/commands/command_alternatives.hpp>
#include <perdure/durable/detail/commands/command_shapes.hpp>
#include <perdure/durable/detail/commands/skipped_commands.hpp>
#include <perdure/durable/detail/directory/epochs_file.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The files of a state. Functions that take `Files` block, so they run in file jobs.
 *
 *     manifest     the identity and the history of the data
 *     commands     from perdure 0.7 and older: overrules the manifest's list, until it is removed
 *     skipped      see skipped_commands
 *     shapes       see command_shapes
 *     log/         the log. Its lock is the lock of the whole directory
 *     snapshots/
 *     database/    see database_files
 *     epochs       a copy of the manifest's epochs: see epochs_file
 *     backups      the backups that have this history
 *     moved        async_found_group has given the state to a group, so it takes no commands
 *     copy/        a state that will replace this one. See finish_switch() for `ready` and `moving`
 *     aside/       records and snapshots that were cut off
 *
 * Invariants:
 *   1. the log and the snapshots are changed only under the lock, so the state is closed meanwhile;
 *   2. records are deleted only after they are put aside, or after their replacement is on disk.
 */
class state_directory {
public:
    static constexpr std::string_view manifest_name = "manifest";
    static constexpr std::string_view commands_name = "commands";
    static constexpr std::string_view moved_name = "moved";

    explicit state_directory(std::string root, bool has_database = false)
        : root_(std::move(root)), has_database_(has_database)
    {
    }

    std::string const& root() const noexcept { return root_; }
    std::string log() const { return root_ + "/log"; }
    std::string snapshots() const { return root_ + "/snapshots"; }
    std::string database() const { return root_ + "/database"; }
    std::string path(std::string_view name) const { return root_ + '/' + std::string(name); }

    /// The place for a newer copy.
    state_directory copy() const { return state_directory(root_ + "/copy"); }

    /// The options with this directory's path.
    wal_options log_options(wal_options o) const
    {
        o.directory = log();
        return o;
    }

    /// In bytes. The log and the snapshots may be on different volumes, and the fuller one counts.
    template <class Files>
    std::uint64_t free_space(Files& files) const
    {
        return (std::min)(files.free_space(log()), files.free_space(snapshots()));
    }

    /// The stored identity of a directory.
    struct identity {
        /// Nothing if perdure 0.3 or older wrote the directory, or if the file is damaged. It is
        /// stale if it names another log than the directory has.
        std::optional<detail::manifest> manifest;
        std::vector<listed_command> commands;
        bool has_commands_file = false;
        std::vector<std::byte> skipped{}; ///< The file of skipped_commands.
        bool has_moved = false;
        std::vector<std::byte> shapes{}; ///< The file of command_shapes.
    };

    /// @par Errors  those of reading, unsupported_version, and locked until finish_switch() has run.
    template <class Files>
    identity read_identity(Files& files, error_code& ec) const
    {
        if (is_switching(files, ec))
            ec = explained(errc::locked, "a new copy is half installed: open it as a standby");
        if (ec)
            return {};
        identity found;
        if (auto const bytes = read(files, manifest_name, ec)) {
            error_code damaged;
            found.manifest = manifest_format::decode(*bytes, damaged);
            if (damaged)
                found.manifest.reset();
            if (damaged == errc::unsupported_version)
                ec = damaged;
        }
        if (auto bytes = ec ? std::nullopt : read(files, skipped_commands::name, ec))
            found.skipped = std::move(*bytes);
        found.has_moved = !ec && exists(files, path(moved_name), ec);
        if (ec)
            return {};
        error_code dispensable;
        found.shapes = read_small_file(files, path(command_shapes::name), dispensable);
        // perdure 0.3 and older update only this file.
        auto const text = read(files, commands_name, ec);
        found.has_commands_file = text.has_value();
        if (text)
            found.commands = commands_in(as_text(*text));
        else if (found.manifest)
            found.commands = found.manifest->commands;
        if (found.manifest)
            found.manifest->commands = found.commands;
        return found;
    }

    /// After a crash, the file is the old one or the new one. `m` must have the commands of
    /// read_identity(), because it takes the place of the file `commands`.
    template <class Files>
    void write_manifest(Files& files, manifest const& m, error_code& ec) const
    {
        store(files, m, ec);
        if (!ec)
            remove_commands_file(files, ec);
    }

    /// Calls `change(manifest&)` and saves the result. A missing or damaged file stays as it is.
    /// Call it in a job of the log's World, because history_witness changes the manifest there.
    template <class Files, class Change>
    void update_manifest(Files& files, Change const& change, error_code& ec) const
    {
        auto const bytes = read(files, manifest_name, ec);
        if (!bytes)
            return;
        error_code damaged;
        auto const stored = manifest_format::decode(*bytes, damaged);
        auto changed = stored;
        change(changed);
        if (!damaged && changed != stored)
            store(files, changed, ec);
    }

    /// The manifest's epochs. The file `epochs` counts only if the manifest has none, or if it
    /// is no copy. Empty if the log has never had a primary.
    template <class Files>
    epoch_history read_epochs(Files& files, error_code& ec) const
    {
        error_code damaged;
        auto const bytes = read(files, manifest_name, ec);
        auto own = bytes ? manifest_format::decode(*bytes, damaged).epochs : epoch_history();
        auto const file = ec ? std::nullopt : read(files, epochs_file::name, ec);
        if (!file)
            return own;
        auto other = standby_format::decode_file(*file, ec);
        if (own.empty() || (ec ? ec != condition::corruption : !epochs_file::is_copy(*file)))
            return other;
        ec = {};
        return own;
    }

    /// The file must have these epochs before the manifest gets them, so that it is never older.
    template <class Files>
    void copy_epochs(Files& files, epoch_history const& epochs, error_code& ec) const
    {
        ec = {};
        if (epochs.empty())
            return;
        adopt_epochs_file(files, ec);
        if (!ec)
            write_small_file(files, root_, epochs_file::name, epochs_file::encode_copy(epochs), ec);
    }

    template <class Files>
    void store_epochs(Files& files, epoch_history const& epochs, error_code& ec) const
    {
        copy_epochs(files, epochs, ec);
        if (!ec)
            update_manifest(
                files, [&](manifest& m) { m.epochs = epochs; }, ec);
    }

    /// Adds the alternatives of another copy's commands that the manifest lacks, because the log
    /// will get such records.
    template <class Files>
    void add_commands(Files& files, std::vector<listed_command> const& others, error_code& ec) const
    {
        ec = {};
        if (others.empty())
            return;
        auto found = read_identity(files, ec);
        if (!ec && found.manifest && extend(found.manifest->commands, others))
            write_manifest(files, *found.manifest, ec);
    }

    /// Whether there is a log to open, even a damaged one. If not, the directory is new.
    /// @par Errors  acknowledged_data_lost: other files prove that it had a log.
    template <class Files>
    bool has_log(Files& files, error_code& ec) const
    {
        // The lock file has the log's identity, even if all segments are gone.
        for (auto const& e : files.list(log(), ec))
            if (e.name.ends_with(wal_format::segment_suffix) ||
                (e.name == wal_format::lock_name && e.size != 0))
                return true;
        if (ec && !is_missing(ec))
            return false;
        if (exists(files, path(manifest_name), ec) || (!ec && exists(files, path("epochs"), ec)) ||
            (!ec && !snapshot_files::snapshots_in(files, snapshots()).empty()))
            ec = missing_log();
        return false;
    }

    /// The last record that a snapshot covers. 0 if there is none.
    template <class Files>
    position last_in_snapshots(Files& files, error_code& ec) const
    {
        position next = 1;
        for (auto const& s : positioned_snapshots(files, ec))
            next = (std::max)(next, s.next);
        return next - 1;
    }

    // -- replacing the state with a copy

    /// Empties copy(). The state may be open.
    template <class Files>
    void begin_copy(Files& files, error_code& ec) const
    {
        ec = {};
        for (auto const& part : {copy().root(), copy().log(), copy().snapshots()}) {
            if (!ec)
                files.create_directories(part, ec);
            if (!ec)
                empty(files, part, ec);
        }
    }

    /// Frees the space of a copy that was given up. An error leaves the rest to begin_copy().
    template <class Files>
    void discard_copy(Files& files, error_code& ec) const
    {
        if (is_switching(files, ec) || ec)
            return;
        // The manifest goes first, because switch_to_copy() takes it for a whole copy.
        remove_files(
            files, copy().root(), [](std::string const& name) { return name == manifest_name; },
            ec);
        for (auto const& part : {copy().root(), copy().log(), copy().snapshots()})
            if (!ec || is_missing(ec))
                empty(files, part, ec);
    }

    /// Gives the copy its manifest. It keeps this directory's commands, unless `m` has more.
    template <class Files>
    void write_copy_manifest(Files& files, manifest m, error_code& ec) const
    {
        BOOST_ASSERT(m.history.empty());
        extend(m.commands, read_identity(files, ec).commands);
        if (!ec)
            copy().copy_epochs(files, m.epochs, ec);
        if (!ec)
            copy().write_manifest(files, m, ec);
    }

    /// Replaces the state with copy(), which must be complete and closed.
    /// @par Errors  locked, truncated, or the system's. Call finish_switch() before the directory is used again.
    template <class Files>
    void switch_to_copy(Files& files, error_code& ec) const
    {
        auto held = lock(files, ec);
        // Another process may have emptied the copy while the lock was free.
        if (!ec && !exists(files, copy().path(manifest_name), ec) && !ec)
            ec = errc::truncated;
        if (!ec) // finish_switch() recognises the log's disk by the lock file.
            files.sync_directory(log(), ec);
        if (!ec)
            write_small_file(files, copy().root(), "ready", {}, ec);
        if (!ec)
            continue_switch(files, held.file, ec);
    }

    template <class Files>
    bool is_switching(Files& files, error_code& ec) const
    {
        return exists(files, copy().path("ready"), ec) ||
               (!ec && exists(files, copy().path("moving"), ec));
    }

    /** Finishes a switch that a crash or an error has interrupted, if there is one.
     *
     *  The file `copy/ready` commits a switch, and the old files are then deleted. Renaming it to
     *  `copy/moving` records that they are gone, and the copy's files are then moved.
     */
    template <class Files>
    void finish_switch(Files& files, error_code& ec) const
    {
        if (!is_switching(files, ec))
            return;
        // The switch of perdure 0.3 and older removes the lock file, and its copy has no manifest.
        if (exists(files, copy().path(manifest_name), ec) && !exists(files, lock_path(), ec) && !ec)
            ec = missing_log();
        if (ec)
            return;
        auto held = lock(files, ec);
        if (!ec)
            continue_switch(files, held.file, ec);
    }

    // -- cutting back

    /// The result of cut_back().
    struct cut_result {
        position_range
            kept{};          ///< The records that were put aside. A snapshot there has the others.
        bool is_cut = false; ///< Otherwise the log is unchanged, and a copy must replace it.
    };

    /** Copies the end of the state's history to the directory `aside`, and then cuts it off.
     *
     *  @param is_fuzzy  a snapshot may hold effects of later records, up to the next snapshot
     *  @param salt      drawn at random
     */
    template <class Files>
    cut_result cut_back(Files& files, wal_options options, position_range end, bool is_fuzzy,
                        state_directory const& aside, std::uint64_t salt, error_code& ec) const
    {
        // The log's functions take the lock themselves.
        options = log_options(std::move(options));
        cut_result out;
        out.kept = copy_log_end(files, options, end.first, aside.log(), salt, ec);
        // Damaged records count as trimmed, as far as the newest snapshot has their effects.
        bool const is_damaged = ec == errc::acknowledged_data_lost;
        if (auto const covered = is_damaged ? last_in_snapshots(files, ec) : 0; is_damaged && !ec)
            out.kept = copy_log_end(files, options, (std::max)(end.first, covered + 1), aside.log(),
                                    salt + 20, ec);
        if (ec)
            return out;
        log_files<Files> locked(log(), options.packing);
        auto const front = open_to_cut(files, locked, options, salt + 5, ec).front;
        if (!ec)
            forget_backups(files, ec);
        auto const own = ec ? std::vector<directory_entry>() : database_entries(files, ec);
        if (!ec && (out.kept.first > end.first || out.kept.last < end.last)) {
            copy_newest_snapshot(files, aside, ec);
            copy_database(files, own, aside, ec);
        }
        if (!ec)
            copy_manifest(files, aside, ec);
        // A database cannot take commands back.
        bool const can_cut = !ec && !is_damaged && own.empty() &&
                             remove_snapshots_after(files, end.first, front, is_fuzzy, ec);
        locked.close_all();
        if (can_cut && !ec)
            cut_log(files, options, end.first - 1, "", salt + 10, ec);
        out.is_cut = can_cut && !ec;
        // The copy in `aside` may be older than the damage, so only the cut has met it.
        if (can_cut && ec == errc::acknowledged_data_lost)
            ec = {};
        return out;
    }

    /// Removes the files of a directory that is not in use, except evidence of damage.
    template <class Files>
    static void empty(Files& files, std::string const& directory, error_code& ec)
    {
        // The lock goes first, because a lock without segments means that a log was lost.
        remove_files(
            files, directory, [](std::string const& name) { return name == wal_format::lock_name; },
            ec);
        if (!ec)
            remove_files(
                files, directory, [](std::string const&) { return true; }, ec);
    }

private:
    struct positioned_snapshot {
        snapshot_files::snapshot_file file;
        position next; ///< The first record after it. 0: its header is damaged.
    };

    std::string lock_path() const { return log() + '/' + std::string(wal_format::lock_name); }

    error_code missing_log() const
    {
        return explained(errc::acknowledged_data_lost,
                         root_ + " has a state, but " + log() +
                             " has no log: mount it, or empty the state's directory to get a new "
                             "copy");
    }

    template <class Files>
    void store(Files& files, manifest const& m, error_code& ec) const
    {
        write_small_file(files, root_, std::string(manifest_name), manifest_format::encode(m), ec);
    }

    template <class Files>
    void remove_commands_file(Files& files, error_code& ec) const
    {
        if (exists(files, path(commands_name), ec))
            remove_files(
                files, root_, [](std::string const& name) { return name == commands_name; }, ec);
    }

    /// A file that is no copy overrules the manifest's epochs. They would count again as soon as a
    /// copy replaces that file, so they must be corrected first.
    template <class Files>
    void adopt_epochs_file(Files& files, error_code& ec) const
    {
        auto const file = read(files, epochs_file::name, ec);
        if (!file)
            return;
        error_code damaged;
        epoch_history const overruling = standby_format::decode_file(*file, damaged);
        if (damaged || epochs_file::is_copy(*file))
            return;
        auto const adopt = [&](manifest& m) {
            if (!m.epochs.empty())
                m.epochs = overruling;
        };
        update_manifest(files, adopt, ec);
    }

    /// Adds the entries and alternatives that only `more` has. Returns whether there were any.
    static bool extend(std::vector<listed_command>& commands,
                       std::vector<listed_command> const& more)
    {
        bool has_changed = false;
        for (auto const& other : more) {
            auto const own = std::ranges::find(commands, other.key, &listed_command::key);
            if (own == commands.end())
                commands.push_back(other);
            else if (own->names.size() < other.names.size())
                *own = other;
            else
                continue;
            has_changed = true;
        }
        return has_changed;
    }

    /// Returns whether the error only says that a file is missing, and then clears it.
    static bool is_missing(error_code& ec)
    {
        if (ec != boost::system::errc::no_such_file_or_directory)
            return false;
        ec = {};
        return true;
    }

    template <class Files>
    static bool exists(Files& files, std::string const& path, error_code& ec)
    {
        files.open(path, open_mode::read, ec);
        return !is_missing(ec) && !ec;
    }

    /// The directory is locked until the result is destroyed.
    template <class Files>
    auto lock(Files& files, error_code& ec) const
    {
        struct {
            typename Files::file file;
            directory_lock::held directory;
        } held;
        files.create_directories(log(), ec);
        if (!ec)
            held.file = files.open(lock_path(), open_mode::create, ec);
        if (!ec)
            held.file.lock(ec);
        if (!ec)
            held.directory = directory_lock::take(files, log(), directory_use::log, ec);
        return held;
    }

    /// Removes the files whose names are chosen, except evidence of damage.
    template <class Files>
    static void remove_files(Files& files, std::string const& directory,
                             bool (*is_chosen)(std::string const&), error_code& ec)
    {
        auto const entries = files.list(directory, ec);
        if (is_missing(ec))
            return;
        for (auto const& e : entries)
            if (!ec && !e.is_directory && e.name.find(".broken") == std::string::npos &&
                !e.name.ends_with(".corrupt") && is_chosen(e.name))
                files.remove(directory + '/' + e.name, ec);
        if (!ec)
            files.sync_directory(directory, ec);
    }

    /// `to` may be on another disk. A crash then leaves the source, so the move is repeated.
    template <class Files>
    static void move_file(Files& files, std::string const& from, std::string const& to,
                          directory_entry const& e, error_code& ec)
    {
        files.rename(from + '/' + e.name, to + '/' + e.name, rename_mode::replace, ec);
        if (ec != boost::system::errc::cross_device_link)
            return;
        if (auto source = files.open(from + '/' + e.name, open_mode::read, ec); !ec)
            snapshot_files::copy_file(files, source, e.size, to + '/' + e.name, ec);
        if (!ec)
            files.sync_directory(to, ec);
        if (!ec)
            files.remove(from + '/' + e.name, ec);
    }

    template <class Files>
    static void move_files(Files& files, std::string const& from, std::string const& to,
                           error_code& ec)
    {
        files.create_directories(to, ec);
        if (ec)
            return;
        // An earlier attempt may have emptied `from`, and some copying tools omit empty directories.
        auto const entries = files.list(from, ec);
        if (is_missing(ec))
            return;
        for (auto const& e : entries)
            if (!ec && !e.is_directory && e.name != "LOCK" && e.name != wal_format::lock_name &&
                e.name != "moving")
                move_file(files, from, to, e, ec);
        if (!ec)
            files.sync_directory(to, ec);
        if (!ec)
            files.sync_directory(from, ec);
    }

    /// The state gets another history than the one that its backups have.
    template <class Files>
    void forget_backups(Files& files, error_code& ec) const
    {
        remove_files(
            files, root_, [](std::string const& name) { return name == "backups"; }, ec);
    }

    template <class Files>
    void continue_switch(Files& files, typename Files::file& held, error_code& ec) const
    {
        auto const from = copy();
        // A killed process may have left a marker that a power cut would take back.
        files.sync_directory(from.root(), ec);
        if (!ec && exists(files, from.path("ready"), ec)) {
            remove_state(files, held, ec);
            if (!ec)
                files.rename(from.path("ready"), from.path("moving"), rename_mode::replace, ec);
            if (!ec)
                files.sync_directory(from.root(), ec);
        }
        if (ec || !exists(files, from.path("moving"), ec))
            return;
        move_files(files, from.log(), log(), ec);
        if (!ec)
            move_files(files, from.snapshots(), snapshots(), ec);
        if (!ec)
            move_files(files, from.root(), root_, ec);
        if (!ec)
            files.remove(from.path("moving"), ec);
        if (!ec)
            files.sync_directory(from.root(), ec);
    }

    /// Keeps `epochs`, so that its guard holds until the copy's file replaces it.
    template <class Files>
    void remove_state(Files& files, typename Files::file& held, error_code& ec) const
    {
        // The lock file must stay while it is held, but its notes are about the old log.
        held.truncate(0, ec);
        if (!ec)
            held.sync(sync_mode::all, ec);
        if (!ec)
            remove_files(
                files, root_,
                [](std::string const& name) { return name == "backups" || name == manifest_name; },
                ec);
        if (!ec)
            remove_files(
                files, log(), [](std::string const& name) { return name != wal_format::lock_name; },
                ec);
        if (!ec && exists(files, copy().path(manifest_name), ec))
            remove_commands_file(files, ec); // It would overrule that manifest.
        if (!ec)
            empty(files, snapshots(), ec);
        if (!ec && !database_entries(files, ec).empty())
            empty(files, database(), ec);
    }

    /// Oldest first.
    template <class Files>
    std::vector<positioned_snapshot> positioned_snapshots(Files& files, error_code& ec) const
    {
        ec = {};
        std::vector<positioned_snapshot> all;
        for (auto const& f : snapshot_files::snapshots_in(files, snapshots())) {
            if (f.pack || ec)
                continue;
            auto file = files.open(snapshots() + '/' + name_of(f), open_mode::read, ec);
            if (!ec)
                all.push_back({f, snapshot_files::header_of(file, ec).position});
        }
        return all;
    }

    /// Removes the snapshots that may have effects of the record `first` or of later ones. Does
    /// nothing and returns false if no state would remain. The log begins at `front`.
    template <class Files>
    bool remove_snapshots_after(Files& files, position first, position front, bool is_fuzzy,
                                error_code& ec) const
    {
        std::vector<positioned_snapshot> earlier, later;
        for (auto const& s : positioned_snapshots(files, ec))
            (s.next == 0 || s.next > first ? later : earlier).push_back(s);
        if (is_fuzzy && !earlier.empty()) {
            later.push_back(earlier.back());
            earlier.pop_back();
        }
        if (ec || front > (earlier.empty() ? 1 : earlier.back().next))
            return false;
        for (auto const& s : later)
            if (!ec)
                files.remove(snapshots() + '/' + name_of(s.file), ec);
        if (!ec && !later.empty())
            files.sync_directory(snapshots(), ec);
        return true;
    }

    /// Copies all packs too, because it may need them.
    template <class Files>
    void copy_newest_snapshot(Files& files, state_directory const& to, error_code& ec) const
    {
        using snapshot_files::snapshot_file;
        files.create_directories(to.snapshots(), ec);
        auto const all = snapshot_files::snapshots_in(files, snapshots());
        auto const newest =
            std::ranges::find(all.rbegin(), all.rend(), false, &snapshot_file::pack);
        for (auto const& f : all) {
            if (ec || !(f.pack || &f == &*newest))
                continue;
            auto source = files.open(snapshots() + '/' + name_of(f), open_mode::read, ec);
            if (!ec)
                snapshot_files::copy_file(files, source, f.size, to.snapshots() + '/' + name_of(f),
                                          ec);
        }
        if (!ec)
            files.sync_directory(to.snapshots(), ec);
    }

    /// Empty unless it is a database_state. Another program may keep its own files under that name.
    template <class Files>
    std::vector<directory_entry> database_entries(Files& files, error_code& ec) const
    {
        auto all = has_database_ ? files.list(database(), ec) : std::vector<directory_entry>();
        is_missing(ec);
        return all;
    }

    template <class Files>
    void copy_database(Files& files, std::vector<directory_entry> const& entries,
                       state_directory const& to, error_code& ec) const
    {
        if (ec || entries.empty())
            return;
        files.create_directories(to.database(), ec);
        if (!ec)
            empty(files, to.database(), ec);
        for (auto const& e : entries) {
            if (ec || e.is_directory)
                continue;
            if (auto source = files.open(database() + '/' + e.name, open_mode::read, ec); !ec)
                snapshot_files::copy_file(files, source, e.size, to.database() + '/' + e.name, ec);
        }
        if (!ec)
            files.sync_directory(to.database(), ec);
    }

    /// The manifest guards the meaning of the records that are put aside.
    template <class Files>
    void copy_manifest(Files& files, state_directory const& to, error_code& ec) const
    {
        auto found = read_identity(files, ec);
        if (ec || !found.manifest)
            return;
        found.manifest->end = {}; // The log is written anew there.
        files.create_directories(to.root(), ec);
        if (!ec)
            to.write_manifest(files, *found.manifest, ec);
    }

    /// Returns nothing if there is no such file.
    template <class Files>
    std::optional<std::vector<std::byte>> read(Files& files, std::string_view name,
                                               error_code& ec) const
    {
        auto bytes = read_small_file(files, path(name), ec);
        if (!ec)
            return bytes;
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        return std::nullopt;
    }

    std::string root_;
    bool has_database_;
};

} // namespace perdure::detail

#endif

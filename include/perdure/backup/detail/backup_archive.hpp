// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_ARCHIVE_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_ARCHIVE_HPP

#include <perdure/backup/detail/backup_contents.hpp>
#include <perdure/backup/detail/backup_core.hpp>
#include <perdure/backup/detail/backup_keys.hpp>
#include <perdure/backup/detail/backup_lock.hpp>
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_notes.hpp>
#include <perdure/backup/detail/backup_owner.hpp>
#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/backup/detail/backup_upload.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Stores the records and the proven snapshots that a state hands over, and keeps them for the
 * retention time. It does a backup's blocking I/O, one job at a time.
 *
 * Invariants:
 *   1. the storage has a manifest before the records and snapshots that it describes;
 *   2. a snapshot is sent only after all records whose effects it may hold;
 *   3. no fault of a snapshot, a merge or a removal stops the records;
 *   4. a state that is refused takes no lock, if the storage can be read without it;
 *   5. a history gets no records of a directory that lacks its last ones. That directory forks,
 *      because the history may be its copy's;
 *   6. only a history that has ended expires, and a fork ends none;
 *   7. a living holder loses the lock only to the writer of another history. They take turns then.
 */
class backup_archive {
public:
    /// The state whose backup this is.
    struct source {
        state_directory directory{""};
        std::shared_ptr<log_encryption const> keys{}; ///< The log's keys. Null if it has none.
        bool encrypts = false;
        bool is_member = false;    ///< Its manifest has the group's id in place of the log's.
        bool is_database = false;  ///< It makes copies only on request.
        bool is_read_only = false; ///< Another process may write in its directory.
        std::string host{};
        bool keeps_whole_log = false; ///< The program wants no regular snapshots.
        std::shared_ptr<snapshot_keys const> keys_of_snapshots{}; ///< Those of the log by default.
        bool lacks_last_records = false; ///< An earlier attempt has compared them with the log.
        bool has_lost_lock = false;      ///< Then `take_over` would take it from its successor.
        bool is_shard = false;           ///< Its directory lies in that of its node.
    };

    /// The state at the beginning of a job.
    struct moment {
        std::shared_ptr<manifest const> state;
        proven_snapshot snapshot{};
        std::uint64_t snapshot_ms = 0; ///< Its records were committed by then.
        std::uint64_t unix_ms = 0;
        std::uint64_t random = 0;
        time_point steady{};                ///< The same instant as `unix_ms`.
        std::optional<std::uint32_t> key{}; ///< For new snapshots.
        position committed = 0;             ///< The last record that a new snapshot would have.
    };

    struct inspection {
        backup_end end{};
        error_code waits{}; ///< As in claim_result. `end` is unknown then.
    };

    struct claim_result {
        /// The holder of the lock may be alive. A new archive must look again later.
        error_code waits{};
        /// The storage has changed before it was locked. A new archive must inspect it.
        bool has_changed = false;
        bool has_lease = false;
        std::uint32_t last_fork = 0;       ///< The highest history, if several have not ended.
        shared_function<void()> renewer{}; ///< See backup_storage.
    };

    backup_archive(std::shared_ptr<backup_storage> storage, std::shared_ptr<backup_lock> lock,
                   source from, backup_options const& o)
        : storage_(std::move(storage)),
          lock_(std::move(lock)),
          source_(std::move(from)),
          part_bytes_(o.part_bytes),
          keep_for_(o.keep_for),
          keep_bytes_(o.keep_bytes),
          history_(o.history)
    {
    }

    /** Reads the storage, and changes nothing there.
     *
     *  @param next  the log's next position
     *  @par Errors  wrong_log: the storage has another directory's backup, or another history.
     *               wrong_key: its writer has another key under the same id.
     */
    inspection inspect(any_files& files, moment const& now, position next, error_code& ec)
    {
        auto const& state = *now.state;
        granted_ = granted_history(files, ec);
        history_ = (std::max)(history_, granted_);
        if (!ec)
            list(ec);
        auto const objects = ec ? object_list() : find_history(files, listed_, state, ec);
        bool const was_waiting = lock_->is_waiting();
        if (ec)
            lock_->on_failure();
        else
            judge_lock(files, now, ec);
        if (was_waiting && verdict_ == verdict::refuse)
            ec = backup_lock::refusal();
        if (was_waiting && verdict_ == verdict::wait) // Such a look costs only one request.
            return {.waits = lock_->waiting()};
        if (!ec)
            stored_ = backup_reading::sound_manifest(*storage_, objects, ec);
        if (!ec)
            read_contents(objects, now.unix_ms, ec);
        if (ec)
            return {};
        auto const last = contents_.last();
        auto const ours = state.mark_at(last);
        auto const theirs = stored_ ? stored_->state.mark_at(last) : 0;
        // A mark that only the directory has proves a fork. If the directory lacks a mark, its disk
        // may have been too full to save it, so the records decide.
        bool const forked =
            ours != 0 && theirs != 0 &&
            std::ranges::count(stored_->state.history, ours, &history_mark::id) == 0;
        bool const differs = forked || last >= next ||
                             (stored_ && stored_->state.log != state.log) ||
                             (source_.lacks_last_records && last != 0);
        if (differs || (lock_->is_contested && last_fork_ == 0)) {
            if (may_fork(files, state, next, ec))
                fork();
            else if (!ec)
                ec = differs ? lacks_records() : backup_lock::refusal();
        }
        if (!ec)
            check_snapshot_key(now.key, ec);
        if (ec)
            return {};
        auto end = read_end(state.log, ours == 0 || ours != theirs, ec);
        end.history = history_;
        opened_at_ = seen_at_ = now.steady;
        seen_ms_ = time_of_end(end, now.unix_ms);
        return {.end = std::move(end)};
    }

    /** Adds the records of a shard that follow `end` in its cluster's journals. It stops at a run that
     *  it cannot read, because the log may still have those records.
     *
     *  @param next  as for inspect()
     *  @par Errors  wrong_log: a copy of this group has come further.
     */
    backup_end adopt(backup_end end, std::span<backup_run const> runs, moment const& now,
                     position next, error_code& ec) const
    {
        auto const group = now.state->log.high;
        if (std::ranges::any_of(runs, [&](auto const& r) {
                return r.history == history_ && r.group == group && r.records.last >= next;
            })) {
            ec = lacks_records();
            return {};
        }
        end.journaled = outgoing_part::from(end.next);
        error_code unread;
        for (auto const& piece : chain_of(runs, history_, group, {end.next, next - 1}))
            if (add_piece(end.journaled, piece, source_.keys.get(), unread); unread)
                break;
        auto copy = end.journaled;
        copy.seal(now.state->log, nullptr, 0, ec);
        auto const each = [&](position, std::uint64_t, std::span<std::byte const> record) {
            end.journaled_samples.push_back(crc32c(record));
        };
        backup_format::read(copy.bytes, each, ec);
        return end;
    }

    /// Ends an opening that has passed all checks.
    claim_result claim(any_files& files, moment const& now, error_code& ec)
    {
        if (verdict_ == verdict::wait)
            return {.waits = lock_->waiting()};
        if (!storage_->is_open() && !take_lock(files, ec)) {
            if (ec != errc::locked || last_fork_ == 0 || !storage_->puts_unlocked())
                return {.has_changed = true};
            // The fork must show at once, or a restore would take the holder's data unasked.
            owner_.claim(files, source_.directory, *storage_, now.random | 1, ec);
            return {.waits = errc::locked, .last_fork = last_fork_};
        }
        lock_->on_taken();
        if (source_.keys_of_snapshots)
            keys_.found(listed_);
        listed_ = {};
        owner_.claim(files, source_.directory, *storage_, now.random | 1, ec);
        lock_->is_contested = lock_->is_contested && ec;
        manifest_.owner = owner_.name();
        manifest_.encrypted = source_.encrypts;
        adopt_older_histories(now.unix_ms);
        if (ec || storage_->lock(ec).lease.count() == 0)
            return {.last_fork = last_fork_};
        return {.has_lease = true, .last_fork = last_fork_, .renewer = storage_->renewer()};
    }

    /// Lets go of the storage and of the state's files.
    void release()
    {
        upload_.reset();
        storage_.reset();
    }

    /// @param ec  why the manifest or the part was not stored
    backup_round::result run(any_files& files, backup_round const& round, moment const& now,
                             error_code& ec)
    {
        backup_round::result r;
        salt_ = now.random;
        note_holder(files);
        watch_clock(now);
        error_code unrenewed;
        if (round.renews && !has_changed_storage())
            storage_->renew(unrenewed);
        describe(files, *now.state, round.last, ec);
        manifest_.has_journal = manifest_.has_journal || round.has_journal;
        if (!ec)
            store_manifest(ec);
        if (!ec && round.part) {
            store_part(*round.part, ec);
            r.sent = !ec;
        }
        auto const last = r.sent ? round.part->positions.last : round.last;
        error_code unsent, unmerged;
        if (!ec) {
            if (!upload_ && now.snapshot.id != judged_)
                consider(files, now, last, unsent);
            r.more = upload_ && send_snapshot(last, unsent);
            r.more = tend_parts(unmerged) || r.more;
        }
        bool const lacks_space = is_full(ec) || is_full(unsent); // A merge can wait.
        if (!ec || lacks_space)
            r.more = retire(manifest_.clock.without_pauses(now.unix_ms, keep_for_), lacks_space) ||
                     r.more;
        if (!ec) {
            r.more = keys_.read_some(*storage_) || r.more;
            storage_->select(history_);
        }
        r.more = r.more && !unsent && !unmerged;
        for (auto const& fault : {contents_.removals().error(), contents_.unreadable(), refusal_,
                                  unmerged, unsent, unrenewed})
            if (fault && r.trouble != errc::locked)
                r.trouble = fault;
        PERDURE_COSTLY_ASSERT(contents_.check_invariants() == 0);
        r.restorable = restorable();
        r.needed_keys = keys_.needed();
        if (r.needed_keys && upload_ && upload_->snapshot.key)
            r.needed_keys->insert(*upload_->snapshot.key);
        r.lacks_snapshot =
            !ec &&
            (r.restorable.last < last || wants_copy(now, last) || is_snapshot_due(now, last)) &&
            !upload_ && now.snapshot.id == judged_;
        r.awaits_records = upload_ && last + 1 < upload_->snapshot.complete;
        r.distrusts = std::exchange(distrusts_, false);
        r.is_unfenced = storage_->is_unfenced();
        r.was_emptied = storage_->was_emptied();
        r.has_journal = stored_ && stored_->has_journal;
        r.has_renewed = has_changed_storage();
        if (error_code ignored; r.has_renewed)
            seen_lock_ = storage_->lock(ignored);
        r.bytes = bytes_;
        r.shortened = contents_.shortened();
        return r;
    }

private:
    using verdict = backup_lock::verdict;
    using object_list = std::vector<stored_object>;
    using stored_part = backup_contents::parts_type::value_type;

    /// Other errors must not cost history, because an outage would erase all of it.
    static bool is_full(error_code const& ec)
    {
#if defined(EDQUOT)
        if (ec == error_code(EDQUOT, boost::system::system_category()))
            return true;
#endif
        return ec == boost::system::errc::no_space_on_device;
    }

    restorable_range restorable() const
    {
        auto const all = contents_.ranges();
        if (all.empty())
            return {};
        // A restore ignores the records after a gap that the manifest names, and fails at any other.
        bool const ends_at_gap = manifest_.gap != 0 && all.back().last + 1 >= manifest_.gap;
        return all.back().last >= contents_.last() || (ends_at_gap && contents_.is_sound())
                   ? all.back()
                   : restorable_range();
    }

    // -- opening

    static error_code lacks_records()
    {
        return explained(errc::wrong_log,
                         "the backup has records that the directory has lost or replaced");
    }

    backup_notes notes(any_files& files) const
    {
        return {files, source_.directory.root(), source_.host};
    }

    /// A restored shard's founder may hand over before it has sent anything. So a restore grants the
    /// history to the whole node.
    std::uint32_t granted_history(any_files& files, error_code& ec) const
    {
        auto const own = notes(files).granted_history(ec);
        if (ec || !source_.is_shard)
            return own;
        std::string const& path = source_.directory.root();
        backup_notes of_node(files, path.substr(0, path.rfind('/')), source_.host);
        return (std::max)(own, of_node.granted_history(ec));
    }

    void list(error_code& ec)
    {
        bool const is_unlocked = storage_->lists_unlocked() && !storage_->is_open();
        listed_ = is_unlocked ? storage_->list(ec) : storage_->open(ec);
        if (is_unlocked && ec == boost::system::errc::permission_denied)
            ec = {}; // So may a new prefix answer.
        if (!ec)
            seen_lock_ = storage_->lock(ec);
    }

    /// Members must take the lock from each other anyway, so they have neither notes nor a lease.
    bool keeps_notes() const
    {
        return seen_lock_.own != 0 && !source_.is_member && !source_.is_read_only;
    }

    void judge_lock(any_files& files, moment const& now, error_code& ec)
    {
        if (storage_->is_open() || source_.is_read_only ||
            (seen_lock_.is_available && !source_.has_lost_lock))
            return;
        if (newest_ < granted_) // A restore has ended the holder's history.
            verdict_ = verdict::replace;
        else if (keeps_notes())
            verdict_ =
                lock_->judge(notes(files), seen_lock_, owner_.name(), now.steady, now.unix_ms, ec);
        if (verdict_ == verdict::contest)
            lock_->is_contested = true;
    }

    /// Returns whether the storage is locked now, and is still as it was inspected.
    bool take_lock(any_files& files, error_code& ec)
    {
        if (verdict_ == verdict::refuse)
            ec = backup_lock::refusal();
        else if (keeps_notes())
            backup_lock::before_taking(notes(files), owner_.name(), ec);
        if (ec)
            return false;
        if (keeps_notes())
            storage_->ask_for_lease(backup_lease::length);
        storage_->may_replace(verdict_ == verdict::ask ? 0 : seen_lock_.holder,
                              verdict_ == verdict::expired ? seen_lock_.revision : 0);
        note_holder(files);
        auto const objects = storage_->open(ec);
        if (error_code ignored;
            ec == errc::locked && keeps_notes() &&
            (verdict_ == verdict::expired || storage_->lock(ignored).holder != seen_lock_.holder)) {
            ec = {}; // The verdict was about another lock.
            return false;
        }
        return !ec && objects == listed_;
    }

    /// Since the last round, or the inspection.
    bool has_changed_storage() const
    {
        error_code ignored;
        return storage_->lock(ignored).revision != seen_lock_.revision;
    }

    /// A full disk must not stop the backup, so each round repeats a failed attempt.
    void note_holder(any_files& files)
    {
        if (is_noted_ || !keeps_notes())
            return;
        error_code ec;
        notes(files).add_holder(seen_lock_, ec);
        is_noted_ = !ec;
    }

    /// The oldest history whose owner is this group, or 0.
    std::uint32_t first_history_of(wal_format::log_id const& group) const
    {
        auto const owner = backup_names::group_owner(group);
        for (auto const& [history, objects] : older_)
            for (auto const& o : objects)
                if (o.name.starts_with(owner))
                    return history;
        return 0;
    }

    /// Checks that this state may write its history, and returns that history's objects.
    object_list find_history(any_files& files, object_list const& listed, manifest const& state,
                             error_code& ec)
    {
        older_ = backup_names::by_history(listed);
        newest_ = older_.empty() ? history_ : older_.rbegin()->first;
        // Only the first member of a restored group has the number. A group that also owns an
        // older history may have been replaced by a copy of itself.
        if (source_.is_member && newest_ > history_ && first_history_of(state.log) == newest_)
            history_ = newest_;
        auto const current = backup_names::current_histories(older_);
        if (current.size() > 1 && current.front() <= history_ && history_ <= newest_) {
            last_fork_ = newest_;
            choose_among(files, current);
        } else if (newest_ > history_) {
            ec = explained(errc::wrong_log, "the storage has history " + std::to_string(newest_) +
                                                ", but this state writes history " +
                                                std::to_string(history_) +
                                                "; see backup_options::history");
        } else if (newest_ < history_) {
            check_ancestor(newest_, state, ec);
        }
        storage_->select(history_);
        auto objects = std::move(older_[history_]);
        older_.erase(history_);
        if (!ec)
            owner_ = source_.is_member ? backup_owner(state.log, objects, ec)
                                       : backup_owner(files, source_.directory, objects, ec);
        return objects;
    }

    /// Takes the newest history whose owner the directory knows, and leaves the others alone.
    void choose_among(any_files& files, std::vector<std::uint32_t> const& current)
    {
        for (auto const history : current) {
            error_code foreign; // find_history() reports it.
            if (history > history_ &&
                !backup_owner(files, source_.directory, older_.at(history), foreign).name().empty())
                history_ = history;
        }
        for (auto const history : current)
            if (history != history_)
                older_.erase(history);
    }

    /// Whether the storage has records that an opening wrote after this directory was copied from it.
    bool is_stale_copy(manifest const& state, position next) const
    {
        auto const& marks = state.history;
        for (auto m = marks.begin(); m != marks.end(); ++m)
            if (auto const end = m + 1 == marks.end() ? next : (m + 1)->first;
                end <= contents_.last() && stored_->state.mark_at(end) == m->id)
                return true;
        return false;
    }

    /// Only if the other writer has a copy of this directory, and this one may be the original.
    bool may_fork(any_files& files, manifest const& state, position next, error_code& ec)
    {
        if (source_.is_member || source_.is_read_only || !stored_ ||
            stored_->state.log != state.log || verdict_ == verdict::refuse ||
            (verdict_ == verdict::ask && seen_lock_.holder != 0 && !storage_->is_open()) ||
            newest_ + 1 == 0 || is_stale_copy(state, next))
            return false;
        // A higher epoch proves that a standby has replaced this primary.
        auto const epochs = source_.directory.read_epochs(files, ec);
        return !ec && epochs.newest().number >= stored_->epochs.newest().number;
    }

    /// Continues as with an empty history after all others.
    void fork()
    {
        last_fork_ = history_ = newest_ + 1;
        storage_->select(history_);
        owner_.fork();
        contents_ = backup_contents(history_, {});
        manifest_ = {};
        stored_.reset();
        manifests_.clear();
        number_ = 0;
    }

    /// No restore could read a history that has two keys under one id.
    static error_code other_key(std::uint32_t id)
    {
        return explained(errc::wrong_key, "the backup was written with another key under the id " +
                                              std::to_string(id));
    }
    void check_snapshot_key(std::optional<std::uint32_t> key, error_code& ec)
    {
        if (!key || contents_.snapshots().empty() || contents_.snapshots().back().key != key)
            return;
        auto const& newest = contents_.snapshots().back();
        error_code unread; // contents_ reports it.
        auto object = storage_->find(newest.name, unread);
        auto const frame = unread ? snapshot_frame() : read_frame(object, newest.size, unread);
        if (!unread) [[maybe_unused]]
            chunk_cipher const cipher(frame.header, source_.keys_of_snapshots.get(), unread);
        if (unread == errc::wrong_key)
            ec = other_key(*key);
    }
    /// @param part  cannot be decrypted
    void check_key_id(stored_part const& part, error_code& ec)
    {
        stored_object const object{backup_format::name_of({part.first, part.second.last}),
                                   part.second.size};
        if (source_.encrypts && key_of(*storage_, object, ec) == source_.keys->key_id())
            ec = other_key(source_.keys->key_id());
    }

    /// A wrong prefix must not end the backup of another service. A restored group has a new identity.
    void check_ancestor(std::uint32_t history, manifest const& state, error_code& ec)
    {
        storage_->select(history);
        auto const m = backup_reading::sound_manifest(*storage_, older_.at(history), ec);
        if (m && (source_.is_member ? !m->state.type.empty() && m->state.type != state.type
                                    : m->state.log != state.log))
            ec = explained(errc::wrong_log, "a new history must continue the state that the "
                                            "storage has; give another state its own prefix");
    }

    /// Each of them ends where the next one begins.
    void adopt_older_histories(std::uint64_t now_ms)
    {
        std::vector<backup_manifest> all;
        for (auto const& [history, objects] : older_) {
            storage_->select(history);
            error_code unread; // Then that history can only go as a whole.
            all.push_back(backup_reading::sound_manifest(*storage_, objects, unread)
                              .value_or(backup_manifest()));
            if (backup_names::is_fork(objects)) // Its beginning has ended no history.
                all.back().began_ms = 0;
        }
        if (!all.empty() && manifest_.began_ms == 0) {
            manifest_.began_ms = now_ms;
            // Older histories age by this clock from now on, so it must know their pauses.
            std::vector<std::string> redundant;
            auto const parts = backup_format::parts_in(older_.rbegin()->second, redundant);
            manifest_.clock = all.back().clock;
            manifest_.clock.observe(parts.empty()
                                        ? all.back().began_ms
                                        : backup_reading::first_time(*storage_, *parts.rbegin()),
                                    now_ms);
        }
        all.push_back(manifest_);
        auto own = all.begin();
        for (auto const& [history, objects] : std::exchange(older_, {})) {
            auto const next =
                std::find_if(own + 1, all.end() - 1, [](auto const& m) { return m.began_ms != 0; });
            contents_.add_older_history(history, objects, own->snapshots, next->began_ms);
            ++own;
        }
        storage_->select(history_);
    }

    void read_contents(object_list const& objects, std::uint64_t now_ms, error_code& ec)
    {
        manifest_ = stored_.value_or(backup_manifest());
        contents_ =
            backup_reading::read_contents(*storage_, history_, objects, manifest_, now_ms, ec);
        for (auto const& s : contents_.snapshots())
            manifest_.snapshots[s.name] = s.at;
        if (auto const* const newest = backup_manifest::newest_in(objects))
            number_ = backup_manifest::number_of(newest->name);
        std::uint64_t series = 0;
        for (auto const& o : objects) {
            series = (std::max)(series, backup_names::number_of_series(o.name));
            auto const number = backup_manifest::number_of(o.name);
            if (number == 0 || o.put_aside)
                continue;
            if (stored_ && number != number_)
                contents_.give_up(o.name);
            else
                manifests_.push_back(o.name);
        }
        // A file that an earlier sender has begun is in its manifest.
        for (auto const& [name, at] : manifest_.snapshots)
            series = (std::max)(series, backup_names::number_of_series(name));
        if (source_.is_member)
            series_ = backup_names::series(series + 1);
    }

    /// With `samples`, the result has the checksums of the newest part's records.
    backup_end read_end(wal_format::log_id const& log, bool samples, error_code& ec)
    {
        backup_end end{.next = contents_.last() + 1, .first_sample = contents_.last() + 1};
        if (contents_.parts().empty())
            return end;
        auto const& newest = *contents_.parts().rbegin();
        end.unix_ms = backup_reading::first_time(*storage_, newest);
        if (!samples)
            return end;
        auto const part =
            backup_reading::confirming_damage([&] { return read_part(newest, ec); }, ec);
        if (ec == condition::corruption) { // A snapshot will replace it.
            ec = {};
        } else if (ec == errc::wrong_key) {
            check_key_id(newest, ec = {});
        } else if (!ec && part.log != log) {
            ec = errc::wrong_log;
        } else if (!ec) {
            end.first_sample = newest.first;
            auto const each = [&](position, std::uint64_t, std::span<std::byte const> record) {
                end.samples.push_back(crc32c(record));
            };
            backup_format::read(part.bytes, each, ec);
        }
        return end;
    }

    /// The last sender's clock. Older objects may have later times, if that clock was behind.
    std::uint64_t time_of_end(backup_end const& end, std::uint64_t now_ms) const
    {
        if (contents_.last() == 0)
            return manifest_.began_ms == 0 ? now_ms : manifest_.began_ms;
        auto const& all = contents_.snapshots();
        bool const ends_with_snapshot = !all.empty() && all.back().at > contents_.last() &&
                                        manifest_.facts.contains(all.back().name);
        return ends_with_snapshot ? all.back().unix_ms : end.unix_ms;
    }

    // -- the manifest

    void watch_clock(moment const& now)
    {
        auto const passed = (now.steady - seen_at_) / std::chrono::milliseconds(1);
        manifest_.clock.observe(seen_ms_ + static_cast<std::uint64_t>(passed), now.unix_ms);
        seen_at_ = now.steady;
        seen_ms_ = now.unix_ms;
    }

    /// A primary begins its epoch on an open state, so each round looks at the file.
    void describe(any_files& files, manifest const& state, position last, error_code& ec)
    {
        manifest_.state = state;
        auto epochs =
            source_.is_member ? epoch_history() : source_.directory.read_epochs(files, ec);
        if (!ec)
            manifest_.epochs = std::move(epochs);
        else if (ec == condition::corruption) // The stored ones are better than none.
            ec = {};
        if (manifest_.gap != 0 && contents_.is_whole(last))
            manifest_.gap = 0;
        else if (auto const end = contents_.last(); manifest_.gap == 0 && end != 0 && last > end)
            manifest_.gap = end + 1;
    }

    void store_manifest(error_code& ec)
    {
        if (stored_ == manifest_)
            return;
        std::erase_if(manifest_.snapshots, [&](auto const& s) {
            return !contents_.is_taken(s.first) && !(upload_ && upload_->snapshot.name == s.first);
        });
        std::erase_if(manifest_.facts,
                      [&](auto const& f) { return !manifest_.snapshots.contains(f.first); });
        // A failed attempt may have taken effect, so other bytes need another name.
        stored_.reset();
        if (auto bytes = manifest_.encode(); bytes != attempt_) {
            attempt_ = std::move(bytes);
            manifests_.push_back(backup_manifest::name_of(++number_));
        }
        storage_->put(manifests_.back(), attempt_, ec);
        if (ec)
            return;
        stored_ = manifest_;
        bytes_ += attempt_.size();
        for (auto const& name : std::exchange(manifests_, {manifests_.back()}))
            if (name != manifests_.back())
                contents_.give_up(name);
    }

    // -- parts

    void store_part(outgoing_part& p, error_code& ec)
    {
        p.seal(manifest_.state.log, source_.encrypts ? source_.keys.get() : nullptr, salt_, ec);
        if (!ec)
            storage_->put(backup_format::name_of(p.positions), p.bytes, ec);
        if (ec)
            return;
        contents_.part_stored(p.positions, p.bytes.size());
        note_key(p.positions, p.bytes);
        if (p.positions.first == 1)
            contents_.first_record_dated(
                load_little<std::uint64_t>(p.bytes.data() + backup_format::header_bytes + 4));
        bytes_ += p.bytes.size();
    }

    void note_key(position_range part, std::span<std::byte const> bytes)
    {
        keys_.stored(storage_->stored(backup_format::name_of(part)), backup_format::key_in(bytes));
    }

    backup_reading::plain_part read_part(stored_part const& part, error_code& ec)
    {
        auto plain = backup_reading::read_part(*storage_, part, source_.keys.get(), ec);
        contents_.part_read(part.first, ec);
        return plain;
    }

    /// Merges small parts, or reads one again that has failed. Returns whether it has merged some.
    bool tend_parts(error_code& ec)
    {
        error_code unread; // contents_ reports it.
        auto const parts = contents_.next_merge(part_bytes_);
        if (parts.empty()) {
            if (auto const* const suspect = contents_.next_probe())
                read_part(*suspect, unread);
            return false;
        }
        bool encrypted = source_.encrypts;
        std::vector<std::vector<std::byte>> all;
        for (auto const& part : parts) {
            auto plain = read_part(part, unread);
            if (unread)
                return false;
            encrypted = encrypted || plain.was_encrypted;
            all.push_back(std::move(plain.bytes));
        }
        auto bytes = backup_format::merged(all, ec);
        if (!ec && encrypted)
            backup_format::encrypt(bytes, *source_.keys, ~salt_, ec);
        if (ec)
            return false;
        position_range const range{parts.begin()->first, parts.rbegin()->second.last};
        storage_->put(backup_format::name_of(range), bytes, ec);
        contents_.merged(range, bytes.size(), ec);
        note_key(range, bytes);
        return !ec;
    }

    /// Applies the retention, and removes some objects. Returns whether it has.
    bool retire(std::uint64_t now_ms, bool lacks_space)
    {
        auto& removals = contents_.removals();
        contents_.expire(now_ms, keep_for_);
        contents_.limit(keep_bytes_);
        // The objects that were given up may free enough.
        if (lacks_space && removals.empty())
            contents_.shorten();
        contents_.collect_packs(upload_ ? upload_->snapshot.packs : std::set<std::string>());
        auto const names = removals.due();
        if (names.empty())
            return false;
        error_code ec;
        auto const gone = storage_->remove(names, ec);
        keys_.removed(std::span(names).first(gone));
        removals.done(gone, ec);
        return !ec;
    }

    // -- snapshots

    /// Begins to send the state's newest snapshot, if the storage gains enough by it.
    void consider(any_files& files, moment const& now, position last, error_code& ec)
    {
        auto u = std::make_unique<backup_upload>(files, source_.directory.snapshots(),
                                                 now.snapshot.id, series_, source_.is_member, ec);
        auto& s = u->snapshot;
        s.complete = (std::max)(s.at, now.snapshot.complete);
        s.unix_ms = now.snapshot_ms;
        if (ec == boost::system::errc::no_such_file_or_directory) { // A newer one has its place.
            ec = {};
        } else if (!ec && leads_to(s, last) && !reveals_state(s, now) &&
                   is_wanted(s,
                             now.snapshot.is_scheduled && contents_.is_whole(last) && !refusal_)) {
            // A stored pack that rots would spoil every later snapshot, but reading all is costly.
            bool const trusts =
                now.snapshot.is_scheduled && packs_read_at_ &&
                (now.steady - *packs_read_at_) / std::chrono::seconds(1) < keep_for_.count() / 4;
            if (!trusts) {
                contents_.distrust_packs();
                packs_read_at_ = now.steady;
            }
            u->prepare(files, *storage_, contents_, ec);
            if (!ec)
                upload_ = std::move(u);
        }
        if (ec && ec != condition::corruption && ec != errc::wrong_log &&
            ++attempts_ < attempts_max)
            return;
        attempts_ = 0;
        judged_ = now.snapshot.id;
        refuse(std::exchange(ec, {}));
    }

    void refuse(error_code const& why)
    {
        refusal_ = why;
        distrusts_ = why.failed();
    }

    /// A snapshot before a gap is of no use. After a restore, it even belongs to the lost group.
    bool leads_to(backup_contents::snapshot const& s, position last) const
    {
        return s.at != 0 && contents_.reach(s.at) >= last;
    }

    /// A state that has begun to encrypt may still have a plain snapshot. The backup asks for a new one
    /// if it needs one, which a read-only state cannot take.
    bool reveals_state(backup_contents::snapshot const& s, moment const& now) const
    {
        return now.key && !s.key && !source_.is_read_only;
    }

    /// An optional snapshot waits until the records outweigh it, or until retention needs it. Programs
    /// ask for others to retire old keys and commands, so those are sent at once.
    bool is_wanted(backup_contents::snapshot const& s, bool is_optional) const
    {
        if (contents_.snapshots().empty())
            return true;
        auto const& newest = contents_.snapshots().back();
        if (newest.unread)
            return s.at >= newest.at && s.name != newest.name;
        if (s.at <= newest.at || s.key != newest.key)
            return s.at >= newest.at && s.key != newest.key;
        auto const seconds = (s.unix_ms - (std::min)(s.unix_ms, newest.unix_ms)) / 1000;
        return !is_optional || std::cmp_greater_equal(seconds, keep_for_.count() / 4) ||
               contents_.bytes_from(newest.at) >= (std::min)(s.size, keep_bytes_ / 4);
    }

    /// A quiet state takes no snapshots by itself, so it would need its oldest objects for ever.
    bool is_snapshot_due(moment const& now, position last) const
    {
        // A snapshot at the start would make one that the program asks for fail as overloaded.
        constexpr std::chrono::seconds start(10), period_min(60);
        if (keep_for_.count() == 0 || source_.is_read_only || source_.keeps_whole_log ||
            now.steady - opened_at_ < start)
            return false;
        auto const& all = contents_.snapshots();
        auto const since = all.empty() ? contents_.first_record_ms() : all.back().unix_ms;
        return (std::min)(last, now.committed) >= (all.empty() ? 1 : all.back().at) &&
               now.unix_ms >= since &&
               std::cmp_greater_equal((now.unix_ms - since) / 1000,
                                      (std::max)(keep_for_ / 2, period_min).count());
    }

    /// Without new copies of a database, no record could expire, and restores would take ever longer.
    bool wants_copy(moment const& now, position last) const
    {
        if (!source_.is_database || contents_.snapshots().empty())
            return source_.is_database && last != 0;
        constexpr std::uint64_t bytes_min = 64 << 20;
        auto const& newest = contents_.snapshots().back();
        return is_wanted({.size = (std::max)(newest.size, bytes_min),
                          .at = last + 1,
                          .unix_ms = now.unix_ms,
                          .key = now.key ? now.key : newest.key},
                         true);
    }

    /// Returns false while the snapshot waits for records.
    bool send_snapshot(position last, error_code& ec)
    {
        auto const& s = upload_->snapshot;
        if (last + 1 < s.complete)
            return false;
        bool const lacks_records = contents_.reach(s.at) + 1 < s.complete;
        if (!lacks_records) {
            manifest_.snapshots[s.name] = s.at;
            manifest_.facts[s.name] = {s.complete, s.unix_ms, s.key && has_log_keys(),
                                       manifest_.gap != 0};
            store_manifest(ec);
            if (!ec)
                bytes_ += upload_->send(*storage_, contents_, part_bytes_, ec);
        }
        if (lacks_records || upload_->is_unreadable()) {
            if (proves_damage(ec))
                contents_.pack_damaged(upload_->failed_pack(), ec);
            contents_.give_up(upload_->current());
            refuse(ec);
            upload_.reset();
        } else if (upload_->is_done()) {
            keys_.stored(storage_->stored(s.name), s.key);
            contents_.space_snapshots(keep_for_);
            upload_.reset();
        }
        return true;
    }

    /// A directory that is not mounted lacks all objects, so a missing one proves nothing alone.
    bool proves_damage(error_code const& ec)
    {
        if (ec != boost::system::errc::no_such_file_or_directory)
            return ec == condition::corruption;
        error_code away;
        storage_->find(manifests_.back(), away);
        return !away;
    }

    bool has_log_keys() const
    {
        error_code ec;
        keys_of_log const keys(source_.keys);
        chunk_cipher const cipher(upload_->header(), source_.keys ? &keys : nullptr, ec);
        return !ec && cipher.encrypts();
    }

    static constexpr int attempts_max = 3;

    std::shared_ptr<backup_storage> storage_;
    std::shared_ptr<backup_lock> lock_;
    source source_;
    std::size_t part_bytes_;
    std::chrono::seconds keep_for_;
    std::uint64_t keep_bytes_;
    std::uint32_t history_;
    std::uint32_t newest_ = 0;    ///< The storage's history at the opening.
    std::uint32_t last_fork_ = 0; ///< See claim_result.
    std::uint32_t granted_ = 0;   ///< See backup_notes::granted_history.
    lock_state seen_lock_;        ///< At the opening, and then after each round.
    verdict verdict_ = verdict::ask;
    bool is_noted_ = false;                      ///< The directory has the own holder.
    object_list listed_;                         ///< During the opening.
    std::map<std::uint32_t, object_list> older_; ///< Other histories, during the opening.
    backup_owner owner_;
    backup_contents contents_;
    backup_keys keys_;
    std::uint64_t salt_ = 0, bytes_ = 0;
    time_point opened_at_{};
    time_point seen_at_{};      ///< Of the last job.
    std::uint64_t seen_ms_ = 0; ///< Its wall clock. At first, that of the storage's end.

    backup_manifest manifest_;              ///< As the storage should have it.
    std::optional<backup_manifest> stored_; ///< As the storage has it, if that is known.
    std::vector<std::string> manifests_;    ///< Those that may be in the storage, the oldest first.
    std::vector<std::byte> attempt_;        ///< The bytes that were last sent as a manifest.
    std::uint64_t number_ = 0;              ///< The number of the newest manifest.

    std::string series_; ///< Precedes the names of a member's files.
    std::unique_ptr<backup_upload> upload_;
    std::uint64_t judged_ = 0; ///< The id of the last snapshot that was taken or left out.
    int attempts_ = 0;         ///< To read the next one.
    error_code refusal_;       ///< Why that snapshot could not be sent.
    bool distrusts_ = false;
    std::optional<time_point> packs_read_at_; ///< When the stored packs were last distrusted.
};

} // namespace perdure::detail

#endif

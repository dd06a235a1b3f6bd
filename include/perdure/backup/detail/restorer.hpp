// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_RESTORER_HPP
#define PERDURE_BACKUP_DETAIL_RESTORER_HPP

#include <perdure/backup/detail/backup_draft.hpp>
#include <perdure/backup/detail/backup_keys.hpp>
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_notes.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/hash128.hpp>
#include <perdure/durable/detail/directory/epochs_file.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Fills a draft from the objects of a backup. Damage in one object does not make it copy the others again.
///
/// Of a group's backup it copies one snapshot. The member that opens the directory does the rest: see restored_log.
template <class Files>
class restorer {
public:
    /// @param passed  so many of the newest snapshots are left out if older ones do, because a running
    ///                backup replaces them too soon
    restorer(backup_storage& from, Files& files, backup_draft<Files>& draft, restore_point to,
             int passed)
        : from_(from), files_(files), draft_(draft), to_(std::move(to)), passed_(passed)
    {
    }

    /// Whether the backup has removed an object since the restore listed it.
    bool was_overtaken() const noexcept { return was_overtaken_; }

    /// Call it once, with a draft that was checked.
    /// @param founder  the member that may open a group's directory; 0: the one with the lowest id
    restored_backup run(std::uint64_t salt, std::uint32_t founder, error_code& ec)
    {
        if (founder != 0)
            byte_writer(end_record_).u32(founder);
        auto histories = backup_names::by_history(from_.list(ec));
        if (auto const current = backup_names::current_histories(histories);
            !ec && to_.history == 0 && current.size() > 1) {
            ec = explained(errc::wrong_log,
                           "copies of one directory have written the histories " +
                               std::to_string(current.front()) + " to " +
                               std::to_string(current.back()) +
                               "; name one with --history, or with restore_point::history");
            return {};
        }
        done_.history =
            to_.history != 0 || histories.empty() ? to_.history : histories.rbegin()->first;
        from_.select(done_.history);
        auto const& objects = histories[done_.history];
        if (!ec && backup_names::is_unfinished(objects))
            ec = explained(errc::no_snapshot, "perdure-ctl backup has not finished this backup");
        if (ec)
            return {};
        is_group_ = backup_names::is_of_group(objects);
        read_manifest(objects, ec);
        std::vector<std::string> redundant;
        parts_ = backup_format::parts_in(objects, redundant);
        std::ranges::sort(redundant);
        for (auto const& o : objects) {
            if (!o.put_aside && o.name.ends_with(".pack"))
                uncopied_packs_[o.name] = o.size;
            else if (std::ranges::binary_search(redundant, o.name))
                covered_.push_back(o);
        }
        drop_unconfirmed(objects);
        list_snapshots(objects, ec);
        auto const listed = parts_;
        find_records(ec);
        if (!ec)
            check_journal(listed, ec);
        if (!ec)
            draft_.begin(ec);
        copy_snapshots(ec);
        if (!ec && is_timed())
            check_time(listed);
        for (bool written = false; !ec && !written;) {
            find_beginning(ec);
            written = !ec && copy_log(salt++, ec);
        }
        for (auto const& [at, name] : whole_)
            done_.snapshots.push_back(at);
        if (!ec && manifest_)
            write_identity(salt, ec);
        if (!ec && to_.continues_backup)
            backup_notes::grant_history(files_, draft_.root(), histories.rbegin()->first + 1, ec);
        return std::move(done_);
    }

private:
    using log_parts = std::map<position, backup_format::log_part>;

    /// An object of the storage. It notes its errors, to tell them from those of the directory.
    struct source {
        backup_object object;
        std::string name;
        std::string* failed;

        std::size_t read_at(std::uint64_t offset, std::span<std::byte> bytes, error_code& ec)
        {
            auto const n = object.read_at(offset, bytes, ec);
            if (ec)
                *failed = name;
            return n;
        }
    };

    struct listed_snapshot {
        stored_object object;
        position at = 0;                         ///< 0: unknown.
        backup_manifest::snapshot_facts facts{}; ///< All zero if perdure 0.4 or older has sent it.
        bool is_readable = true;
    };

    /// Whether the error only means that the running backup has removed this object. It then updates
    /// `current_`.
    bool has_vanished(std::string const& name, error_code const& ec)
    {
        if (ec != boost::system::errc::no_such_file_or_directory && ec != errc::truncated &&
            ec != boost::system::errc::permission_denied) // S3's 404 for clients that may not list
            return false;
        error_code unlisted;
        current_ = backup_names::by_history(from_.list(unlisted))[done_.history];
        return !unlisted && std::ranges::count(current_, name, &stored_object::name) == 0;
    }

    source find(std::string const& name, error_code& ec)
    {
        source s{from_.find(name, ec), name, &failed_};
        if (ec)
            failed_ = name;
        return s;
    }

    /// Clears an error of the storage, for an object that is older than a verified snapshot. False for other errors.
    bool do_without(error_code& ec)
    {
        if (!ec || ec == errc::unsupported_version || failed_.empty())
            return false;
        failed_.clear();
        ec = {};
        return true;
    }

    /// Judges `ec` after an object was read. Damage is noted and cleared, and other errors stay.
    bool sound(std::string const& name, error_code& ec)
    {
        if (!ec)
            return true;
        if (has_vanished(name, ec)) {
            was_overtaken_ = true;
            failed_ = name;
            ec = explained(errc::unavailable, "the backup removes objects faster than the restore "
                                              "reads them; raise its keep_for or keep_bytes");
        } else if (ec == condition::corruption) {
            done_.damaged.push_back(name);
            damage_ = std::exchange(ec, {});
            failed_.clear();
        } else if (ec == errc::unsupported_version) {
            done_.unreadable.push_back(name);
        } else if (!failed_.empty()) {
            done_.unreadable.push_back(failed_);
        }
        return false;
    }

    bool is_timed() const noexcept { return to_.unix_ms != restore_point().unix_ms; }

    /// The backup has had this record, so a restore that wants it must reach it.
    void need(position at) { needed_ = (std::max)(needed_, (std::min)(at, to_.last)); }

    /// Notes the log that an object belongs to. All objects must agree.
    void identify(wal_format::log_id const& log, error_code& ec)
    {
        if (log_ != wal_format::log_id() && log_ != log)
            ec = errc::wrong_log;
        log_ = log;
    }

    /// perdure 0.3 and older write no manifest, so a restore can do without a damaged one.
    void read_manifest(std::vector<stored_object> const& objects, error_code& ec)
    {
        manifest_ = backup_reading::read_manifest(from_, objects, ec);
        if (ec) {
            auto const& name = backup_manifest::newest_in(objects)->name;
            failed_ = name;
            sound(name, ec);
        }
        if (!manifest_)
            return;
        log_ = manifest_->state.log;
        check_type(manifest_->state.type, ec);
        if (manifest_->encrypted && !to_.packing.encryption)
            ec = explained(errc::wrong_key, "the backup needs " + newest_key(objects) +
                                                ", but the restore has no keys");
    }

    /// For a message.
    std::string newest_key(std::vector<stored_object> const& objects) const
    {
        auto sorted = objects;
        std::ranges::sort(sorted, std::greater(), &stored_object::name);
        for (auto const& o : sorted) {
            error_code unread;
            if (auto const key = key_of(from_, o, unread))
                return "key " + std::to_string(*key);
            if (unread)
                break;
        }
        return "the keys of its log";
    }

    void write_identity(std::uint64_t salt, error_code& ec)
    {
        auto& m = manifest_->state;
        m.end = {}; // The log is written anew.
        m.epochs = epochs_file::forked(manifest_->epochs, done_.records.last + 1, salt);
        state_directory const to(draft_.root());
        to.copy_epochs(files_, m.epochs, ec);
        if (!ec)
            to.write_manifest(files_, m, ec);
    }

    /// Returns 0 if the manifest does not list the snapshot.
    position listed_position(std::string const& name) const
    {
        return manifest_ && manifest_->snapshots.contains(name) ? manifest_->snapshots.at(name) : 0;
    }

    backup_manifest::snapshot_facts facts_of(std::string const& name) const
    {
        return manifest_ && manifest_->facts.contains(name) ? manifest_->facts.at(name)
                                                            : backup_manifest::snapshot_facts();
    }

    /// Drops the records after a gap if the snapshot that leads to them has not arrived.
    void drop_unconfirmed(std::vector<stored_object> const& objects)
    {
        if (!manifest_ || manifest_->gap == 0)
            return;
        position newest = 0;
        for (auto const& o : objects)
            newest = (std::max)(newest, listed_position(o.name));
        while (!parts_.empty()) {
            auto const run = last_run();
            if (run->first <= (std::max)(manifest_->gap, newest))
                return;
            parts_.erase(run, parts_.end());
        }
    }

    /// The first of the newest parts that have no gap between them.
    log_parts::iterator last_run()
    {
        auto oldest = std::prev(parts_.end());
        while (oldest != parts_.begin() && std::prev(oldest)->second.last + 1 == oldest->first)
            --oldest;
        return oldest;
    }

    /// Reads a part into `part_`, or the one into which the running backup has merged it.
    void load(log_parts::value_type const& wanted, error_code& ec)
    {
        std::pair next(wanted.first, wanted.second);
        while (!part_.records.contains(wanted.first) ||
               !part_.records.contains(wanted.second.last)) {
            ec = {};
            part_ = backup_reading::read_part(from_, next, to_.packing.encryption.get(), ec);
            if (!has_vanished(backup_format::name_of({next.first, next.second.last}), ec))
                return;
            std::vector<std::string> redundant;
            auto const parts = backup_format::parts_in(current_, redundant);
            auto const after = parts.upper_bound(wanted.first);
            if (after == parts.begin() || std::prev(after)->second.last < wanted.second.last)
                return;
            next = *std::prev(after);
        }
    }

    /// Calls `f` for each record, or returns false. A damaged part gives way to those that it was merged from, if they are still there.
    template <class F>
    bool read_part(log_parts::iterator part, F const& f, error_code& ec)
    {
        position_range const range{part->first, part->second.last};
        auto const name = backup_format::name_of(range);
        load(*part, ec);
        if (ec) // An old part may have a key that was retired since.
            failed_ = name;
        else
            identify(part_.log, ec);
        auto const each = [&](position at, std::uint64_t ms, std::span<std::byte const> record) {
            if (range.contains(at))
                f(at, ms, record);
        };
        if (!ec)
            backup_format::read(part_.bytes, each, ec);
        if (sound(name, ec))
            return true;
        if (ec)
            return false;
        parts_.erase(part);
        std::vector<stored_object> inside;
        for (auto const& o : covered_)
            if (auto const r = backup_format::range_of(o.name).value_or(range);
                r != range && range.contains(r.first) && range.contains(r.last))
                inside.push_back(o);
        std::vector<std::string> redundant;
        parts_.merge(backup_format::parts_in(inside, redundant));
        return false;
    }

    /// Bisects a long history, and forgets the parts after the wanted time. Some stay, in case a
    /// clock went back.
    void drop_late_parts()
    {
        constexpr std::ptrdiff_t long_history = 128, spared = 16;
        auto late = std::ssize(parts_);
        if (late <= long_history)
            return;
        for (std::ptrdiff_t early = 0; late - early > 1;) {
            auto const middle = (early + late) / 2;
            auto const part = std::next(parts_.begin(), middle);
            error_code ec;
            load(*part, ec);
            if (ec)
                break;
            (part_.first_ms > to_.unix_ms && part->first > dated_ ? late : early) = middle;
        }
        if (late + spared < std::ssize(parts_))
            parts_.erase(std::next(parts_.begin(), late + spared), parts_.end());
    }

    /// Only the next record proves that a state still held at the wanted time, unless the backup ends there.
    void check_time(log_parts const& listed)
    {
        auto const next = done_.records.last + 1;
        auto const after = listed.upper_bound(next);
        bool const has_next = after != listed.begin() && std::prev(after)->second.last >= next;
        bool const has_later =
            after != listed.end() ||
            std::ranges::any_of(listed_snapshots_, [&](auto const& s) { return s.at > next; });
        if (!has_next && has_later && done_.unix_ms != to_.unix_ms)
            need(next);
        done_.next_is_undated = next == undated_ && next <= to_.last;
    }

    /// A shard's own storage proves only the states before its end, because a journal continues it.
    void check_journal(log_parts const& listed, error_code& ec)
    {
        if (!manifest_ || !manifest_->has_journal || from_.lists_journals())
            return;
        position end = listed.empty() ? 0 : listed.rbegin()->second.last;
        if (!listed_snapshots_.empty() && listed_snapshots_.front().at > end)
            end = listed_snapshots_.front().at - 1;
        done_.lacks_journal =
            to_.last > end && (!is_timed() || (std::max)(done_.records.last, dated_) >= end);
        if (done_.lacks_journal && !to_.accepts_lag)
            ec = explained(
                errc::acknowledged_data_lost,
                "a node's journal may have commands of this shard after entry " +
                    std::to_string(end) +
                    "; restore the cluster's whole prefix, with cluster/ and all node-*/. "
                    "To do without them, set restore_point::accepts_lag, or pass "
                    "--accept-lag to perdure-ctl");
    }

    /// Finds the last record that is wanted, and how far the parts reach back from there without a gap.
    void find_records(error_code& ec)
    {
        auto const each = [&](position at, std::uint64_t ms, auto) {
            if (at <= dated_)
                ms = (std::min)(ms, to_.unix_ms);
            if (at <= to_.last && ms <= to_.unix_ms) {
                done_.records.last = at;
                done_.unix_ms = ms;
            } else if (ms > to_.unix_ms && at <= needed_) {
                needed_ = 0; // The damage is after the wanted time.
            }
        };
        if (to_.must_reach_last && !is_timed())
            need(to_.last);
        if (!parts_.empty() && !is_timed())
            need(parts_.rbegin()->second.last);
        parts_.erase(parts_.upper_bound(to_.last), parts_.end());
        if (!ec && is_timed())
            drop_late_parts();
        while (!ec && !parts_.empty() && done_.records.empty()) {
            auto const newest = std::prev(parts_.end());
            auto const last = newest->second.last;
            if (!read_part(newest, each, ec)) {
                need(last);
                continue;
            }
            if (auto const next = (std::max)(newest->first, done_.records.last + 1);
                backup_format::is_undated(part_.bytes, next))
                undated_ = next;
            if (done_.records.empty())
                parts_.erase(newest);
        }
        if (!done_.records.empty())
            done_.records.first = last_run()->first;
    }

    /// Finds the positions of the snapshots: in the manifest, or else in their headers.
    void list_snapshots(std::vector<stored_object> const& objects, error_code& ec)
    {
        for (auto o = objects.rbegin(); !ec && o != objects.rend(); ++o) {
            if (!o->name.ends_with(".snap"))
                continue;
            listed_snapshot s{*o, listed_position(o->name), facts_of(o->name), !o->put_aside};
            if (s.is_readable && s.facts.complete == 0) {
                auto const header = read_header(*o, ec);
                s.at = ec ? s.at : header.position + (is_group_ ? 1 : 0);
                // If the newest snapshot's position is unknown, it may lie after all records.
                if (ec && s.at == 0 && listed_snapshots_.empty() && !is_timed())
                    need(to_.last);
                s.is_readable = sound(o->name, ec);
                if (!listed_snapshots_.empty())
                    do_without(ec);
            }
            if (is_timed() && s.facts.complete != 0 && s.facts.unix_ms <= to_.unix_ms)
                dated_ = (std::max)(dated_, s.facts.complete - 1);
            if (!is_timed() && s.at != 0)
                need((std::max)(s.at, s.facts.complete) - 1);
            auto const place =
                std::ranges::find_if(listed_snapshots_, [&](auto const& x) { return x.at < s.at; });
            listed_snapshots_.insert(place, std::move(s));
        }
    }

    /// Whether the snapshot and the records give a state that is not after the wanted one.
    bool fits(listed_snapshot const& s) const
    {
        auto const& records = done_.records;
        auto const latest = is_timed() ? (std::max)(records.last, dated_) : to_.last;
        return s.is_readable && s.at >= records.first && s.at - 1 <= (std::min)(latest, to_.last) &&
               (s.facts.complete <= s.at || s.facts.complete <= records.last + 1) &&
               (!is_timed() || latest != 0 ||
                (s.facts.complete != 0 && s.facts.unix_ms <= to_.unix_ms));
    }

    /// Copies the newest snapshots from which the records continue. A state keeps two.
    void copy_snapshots(error_code& ec)
    {
        bool const limited = is_timed() || to_.last != wal_format::position_limit;
        need(dated_);
        auto left =
            std::ranges::count_if(listed_snapshots_, [this](auto const& s) { return fits(s); });
        for (auto const& s : listed_snapshots_) {
            if (ec || !fits(s) || whole_.contains(s.at))
                continue;
            bool const has_records = !done_.records.empty() && s.at <= done_.records.last + 1;
            if (has_records && --left > 0 && passed_-- > 0)
                continue;
            // One that was taken in slices may hold effects of records after the last wanted one.
            if (limited && has_records && s.facts.complete == 0 && !reserve_)
                reserve_.emplace(s.at, s.object);
            else
                copy_snapshot(s.at, s.object, ec);
            if ((sound(s.object.name, ec) || copy_again(s, ec)) && !has_records &&
                s.facts.complete != 0)
                done_.unix_ms = s.facts.unix_ms;
            // Older ones are not tried after an error, because the whole storage may be away.
            if (!whole_.empty() && (do_without(ec) || is_group_ || whole_.size() == 2))
                break;
        }
        // The history before them stays in the backup.
        if (whole_.size() == (is_group_ ? 1U : 2U) || (was_overtaken_ && !whole_.empty()))
            while (parts_.contains(done_.records.first) &&
                   parts_.at(done_.records.first).last <
                       (std::min)(whole_.begin()->first, done_.records.last))
                done_.records.first = parts_.at(done_.records.first).last + 1;
    }

    /// Repeats the first snapshot after an error of the storage, and returns whether that has worked.
    /// If the error lasts, it is cleared once, so that older objects can take the snapshot's place.
    bool copy_again(listed_snapshot const& s, error_code& ec)
    {
        auto const clear = [&] {
            return !was_overtaken_ && ec != errc::wrong_key && do_without(ec);
        };
        if (!whole_.empty() || has_repeated_ || !clear())
            return false;
        has_repeated_ = true;
        copy_snapshot(s.at, s.object, ec);
        if (ec)
            done_.unreadable.pop_back(); // sound() judges it anew.
        if (sound(s.object.name, ec))
            return true;
        if (auto const cause = ec; clear())
            damage_ = cause;
        return false;
    }

    snapshot_header read_header(stored_object const& o, error_code& ec)
    {
        auto object = find(o.name, ec);
        auto header = ec ? snapshot_header() : snapshot_files::header_of(object, ec);
        if (!ec && header.position == 0) // Reports what is wrong with the header.
            header = read_frame(object, o.size, ec).header;
        return header;
    }

    /// Copies and verifies a snapshot that is of position `at`.
    void copy_snapshot(position at, stored_object const& o, error_code& ec)
    {
        if (auto series = backup_names::series_of(o.name); series != series_) {
            for (auto const& pack :
                 std::exchange(copied_packs_, {})) { // Other packs have their names.
                discard(pack.name, ec);
                uncopied_packs_[pack.name] = pack.size;
            }
            verified_.clear();
            series_ = std::move(series);
        }
        if (!ec)
            copy(o.name, o.size, ec);
        if (!ec)
            verify(o, ec);
        if (ec)
            return discard(o.name, ec);
        whole_[at] = o.name;
        if (done_.records.empty() || at > done_.records.last + 1)
            done_.records = {at, at - 1}; // The log ends before it, or there is none.
    }

    /// Copies the packs that a snapshot needs, and reads its chunks. Those that another snapshot shares are read once.
    void verify(stored_object const& o, error_code& ec)
    {
        auto snapshot = files_.open(path_of(o.name), open_mode::read, ec);
        decltype(snapshot) pack;
        std::pair<std::uint64_t, std::uint64_t> place{}; // Of the last chunk that is read.
        auto const file_of = [&](snapshot_chunk const& c) -> decltype(&pack) {
            if (c.pack == 0)
                return &snapshot;
            if (!verified_.emplace(c.pack, c.offset).second)
                return nullptr;
            if (std::exchange(place, {c.pack, c.offset}).first != c.pack)
                pack = open_pack(c.pack, ec);
            return &pack;
        };
        auto const frame = ec ? snapshot_frame() : read_frame(snapshot, o.size, ec);
        if (!ec)
            check_header(o.name, frame.header, ec);
        snapshot_files::verify_chunks(frame, file_of, ec);
        if (ec)
            verified_.erase(place);
    }

    /// Fails unless the program can load the snapshot, as far as `to_` describes the program.
    void check_header(std::string const& name, snapshot_header const& header, error_code& ec)
    {
        if (header.log_id != hash128{}) // One that names no log fits any.
            identify({header.log_id.high, header.log_id.low}, ec);
        if (!manifest_)
            check_type(header.type, ec);
        keys_of_log const of_log(to_.packing.encryption);
        auto const* keys = to_.keys_of_snapshots.get();
        if (!keys && to_.packing.encryption && facts_of(name).has_log_keys)
            keys = &of_log;
        if (!ec && keys) [[maybe_unused]]
            chunk_cipher const cipher(header, keys, ec);
        if (ec == errc::wrong_key)
            failed_ = name;
    }

    void check_type(std::string const& type, error_code& ec) const
    {
        if (!type.empty() && !to_.type.empty() && type != to_.type)
            ec = explained(errc::wrong_type,
                           "the backup holds '" + type + "', not '" + to_.type + "'");
    }

    auto open_pack(std::uint64_t id, error_code& ec)
    {
        auto const name = series_ + snapshot_files::name_of({id, true});
        if (auto const uncopied = uncopied_packs_.extract(name)) {
            copied_packs_.push_back({name, uncopied.mapped()});
            copy(name, uncopied.mapped(), ec);
            if (ec == condition::corruption && !has_vanished(name, ec))
                sound(name, ec);
            if (ec) // Another attempt must not take it for missing.
                uncopied_packs_[name] = uncopied.mapped();
        }
        decltype(files_.open(name, open_mode::read, ec)) pack;
        if (ec)
            return pack;
        pack = files_.open(path_of(name), open_mode::read, ec);
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = errc::truncated;
        return pack;
    }

    std::string path_of(std::string const& name) const
    {
        return snapshots_ + '/' + backup_names::local(name);
    }

    void copy(std::string const& name, std::uint64_t size, error_code& ec)
    {
        auto object = find(name, ec);
        if (!ec)
            snapshot_files::copy_file(files_, object, size, path_of(name), ec);
        if (ec)
            discard(name, ec);
    }

    /// Removes the copy of an object, if there is one. A failure to do so replaces `ec`.
    void discard(std::string const& name, error_code& ec)
    {
        error_code failed;
        files_.remove(path_of(name), failed);
        if (failed && failed != boost::system::errc::no_such_file_or_directory) {
            ec = failed;
            failed_.clear();
        }
    }

    /// Keeps the snapshots that the records reach back to. Fails if no state leads to the last wanted record.
    void find_beginning(error_code& ec)
    {
        auto const& records = done_.records;
        while (!ec && !whole_.empty() && whole_.begin()->first < records.first)
            discard(whole_.extract(whole_.begin()).mapped(), ec);
        auto const begins = [&] {
            return !whole_.empty() || (!records.empty() && records.first == 1);
        };
        if (!ec && !begins() && reserve_ && reserve_->first >= records.first) {
            copy_snapshot(reserve_->first, reserve_->second, ec);
            sound(reserve_->second.name, ec);
        }
        if (!ec && (!begins() || records.last < needed_))
            ec = damage_ ? damage_ : make_error_code(errc::no_snapshot);
    }

    /// Writes the log. If a part turns out to be damaged, returns false, and the records begin after it.
    bool copy_log(std::uint64_t salt, error_code& ec)
    {
        wal_options options;
        options.directory = draft_.log();
        options.type = manifest_ ? manifest_->state.type : std::string();
        options.packing = to_.packing;
        options.record_bytes_max = wal_format::record_bytes_limit; // The original limit is unknown.
        position gap = 0;
        write_log(
            files_, options, log_, done_.records.first, salt,
            [&](auto&& add, error_code& failed) {
                gap = add_records(add, failed);
                if (gap != 0)
                    failed = errc::truncated;
                else if (is_group_ && !failed)
                    add(std::span<std::byte const>(end_record_));
            },
            ec);
        if (!ec)
            check_log(options, ec);
        if (gap == 0)
            return true;
        ec = {};
        auto const after = parts_.upper_bound(gap);
        auto const end = done_.records.last + 1;
        done_.records.first = after == parts_.end() ? end : (std::min)(after->first, end);
        return false;
    }

    void check_log(wal_options const& options, error_code& ec)
    {
        read_back(files_, options, {done_.records.first, done_.records.last + (is_group_ ? 1 : 0)},
                  ec);
        if (ec == condition::corruption)
            ec = explained(errc::checksum_mismatch,
                           "the restored log in " + options.directory +
                               ", which does not read back; check that disk");
    }

    /// Returns the first record that is missing, or 0.
    template <class Add>
    position add_records(Add& add, error_code& ec)
    {
        auto const each = [&](position at, std::uint64_t ms, std::span<std::byte const> record) {
            if (at > done_.records.last)
                return;
            add(record);
            if (ms > to_.unix_ms && at > dated_ && done_.first_late == 0)
                done_.first_late = at;
        };
        for (auto next = done_.records.first; !ec && next <= done_.records.last;) {
            auto const part = parts_.find(next);
            if (part == parts_.end())
                return next;
            auto const last = part->second.last;
            if (read_part(part, each, ec)) {
                next = last + 1;
            } else if (!whole_.empty() && last < whole_.rbegin()->first && do_without(ec)) {
                // Only the parts that the newest snapshot needs are tried from here on.
                auto const start = whole_.rbegin()->first;
                while (!parts_.empty() && parts_.begin()->second.last < start)
                    parts_.erase(parts_.begin());
            }
        }
        return 0;
    }

    backup_storage& from_;
    Files& files_;
    backup_draft<Files>& draft_;
    std::string snapshots_ = draft_.snapshots();
    restore_point to_;
    int passed_;
    bool was_overtaken_ = false, has_repeated_ = false;
    restored_backup done_;
    std::optional<backup_manifest> manifest_;
    log_parts parts_;
    std::vector<stored_object> covered_;            ///< Parts that another one has whole.
    std::vector<stored_object> current_;            ///< The objects, as they were listed last.
    backup_reading::plain_part part_;               ///< The part that was read last.
    std::vector<listed_snapshot> listed_snapshots_; ///< The newest first.
    position undated_ = 0; ///< The oldest late record whose time is only a limit.
    position dated_ = 0;   ///< A snapshot proves that the records up to here are not too late.
    wal_format::log_id log_{};
    std::map<position, std::string> whole_; ///< The snapshots that were copied and verified.
    /// The newest snapshot before a restore point, which is copied only if nothing else will do.
    std::optional<std::pair<position, stored_object>> reserve_;
    std::map<std::string, std::uint64_t> uncopied_packs_;        ///< With their sizes.
    std::set<std::pair<std::uint64_t, std::uint64_t>> verified_; ///< Chunks, by pack and offset.
    bool is_group_ = false;
    std::vector<std::byte> end_record_{backup_end_tag}; ///< Of a group's log.
    std::string series_; ///< Of the snapshot that was copied last; see backup_names.
    std::vector<stored_object> copied_packs_;
    position needed_ = 0; ///< A restore that ends before this record has lost some to damage.
    std::string failed_;  ///< The object for which the storage has just reported an error.
    error_code damage_;
};

} // namespace perdure::detail

#endif

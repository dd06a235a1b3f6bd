// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_MIRROR_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_MIRROR_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/state_directory.hpp>
#include <perdure/snapshot/reader.hpp>
#include <perdure/standby/detail/backup_contents.hpp>
#include <perdure/standby/detail/backup_core.hpp>
#include <perdure/standby/detail/backup_engine.hpp>
#include <perdure/standby/detail/backup_manifest.hpp>
#include <perdure/standby/detail/backup_names.hpp>
#include <perdure/standby/detail/backup_owner.hpp>
#include <perdure/standby/detail/backup_part.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Does a backup's blocking I/O on the storage and the state's directory, one job at a time.
 *
 * Invariants:
 *   1. the storage has a manifest before the records and snapshots that it describes;
 *   2. one file is sent at a time.
 */
class backup_mirror {
public:
    /// The state whose backup this is.
    struct source {
        state_directory directory{""};
        std::shared_ptr<log_encryption const> keys{}; ///< The log's keys. Null if it has none.
        bool encrypts = false;
        bool is_member =
            false; ///< Of a group. Its manifest has the group's id in place of the log's.
    };

    backup_mirror(std::unique_ptr<backup_storage> storage, std::size_t part_bytes)
        : storage_(std::move(storage)), part_bytes_(part_bytes)
    {
    }

    /** Locks and reads the storage, and changes nothing.
     *
     *  @param next  the log's next position
     *  @par Errors  wrong_log: the storage has another directory's backup, or another history.
     */
    backup_end inspect(any_files& files, source from, manifest const& state, position next,
                       error_code& ec)
    {
        source_ = std::move(from);
        auto const objects = storage_->open(ec);
        if (!ec)
            owner_ = source_.is_member ? backup_owner(state.log, objects, ec)
                                       : backup_owner(files, source_.directory, objects, ec);
        if (!ec)
            read_manifest(objects, ec);
        if (!ec)
            read_contents(objects, ec);
        if (ec)
            return {};
        // A released version has added records without marks to a stale manifest's history.
        bool const is_current = stored_ && !stored_->is_stale(objects);
        if (!is_current)
            manifest_.gap = 0;
        auto const last = contents_.last();
        auto const ours = state.mark_at(last);
        auto const theirs = is_current ? stored_->state.mark_at(last) : 0;
        // A mark that only the directory has proves a fork. If the directory lacks a mark, its disk
        // may have been too full to save it, so the records decide.
        bool const forked =
            ours != 0 && theirs != 0 &&
            std::ranges::count(stored_->state.history, ours, &history_mark::id) == 0;
        if (forked || last >= next || (stored_ && stored_->state.log != state.log)) {
            ec = explained(errc::wrong_log,
                           "the backup has records that the directory has lost or replaced");
            return {};
        }
        return read_end(state.log, ours == 0 || ours != theirs, ec);
    }

    /// Ends an opening that has passed all checks. Records will follow from `first` on.
    void claim(any_files& files, position first, std::uint64_t random, error_code& ec)
    {
        owner_.claim(files, source_.directory, *storage_, random, ec);
        manifest_.owner = owner_.name();
        manifest_.encrypted = source_.encrypts;
        if (auto const last = contents_.last(); last != 0 && first > last + 1 && manifest_.gap == 0)
            manifest_.gap = last + 1;
        if (source_.is_member)
            begin_series(first);
    }

    /// Unlocks the storage.
    void release() { storage_.reset(); }

    /// @param random  salts what the round encrypts
    backup_round::result run(any_files& files, backup_round const& round, manifest const& state,
                             std::uint64_t random, error_code& ec)
    {
        backup_round::result r;
        salt_ = random;
        describe(files, state, round.last, ec);
        if (!ec)
            store_manifest(ec);
        if (!ec && round.part) {
            store_part(*round.part, ec);
            r.sent = !ec;
        }
        auto const last = r.sent ? round.part->positions.last : round.last;
        if (!ec)
            r.more = step(files, last, round.end, ec);
        if (ec) // The storage may be full. Back ends report that with different errors.
            make_room(files);
        PERDURE_COSTLY_ASSERT(contents_.check_invariants() == 0);
        r.whole = contents_.is_whole(last);
        r.lacks_snapshot = source_.is_member && !r.whole && offered(files).empty();
        r.bytes = bytes_;
        r.unsent = contents_.unsent();
        r.unreadable = contents_.unreadable();
        return r;
    }

private:
    using local_files = std::vector<standby_disk::snapshot_file>;
    using stored_part = backup_contents::parts_type::value_type;

    // -- opening

    /// Reads the first bytes of an object, and calls `check(bytes)`, which may set `ec`. A second
    /// read must confirm damage, because one odd answer is no proof.
    template <class Check>
    void read_object(std::string const& name, std::uint64_t size, Check check, error_code& ec)
    {
        for (int attempt = 0; attempt == 0 || (attempt == 1 && ec == condition::corruption);
             ++attempt) {
            std::vector<std::byte> bytes(static_cast<std::size_t>(size));
            bytes.resize(storage_->read(name, bytes, ec));
            if (!ec)
                check(bytes);
        }
    }

    /// A damaged manifest counts as missing, and is replaced.
    void read_manifest(std::vector<stored_object> const& objects, error_code& ec)
    {
        auto const* const newest = backup_manifest::newest_in(objects);
        if (!newest)
            return;
        number_ = backup_manifest::number_of(newest->name);
        if (newest->put_aside)
            return;
        read_object(
            newest->name, (std::min)(newest->size, backup_manifest::bytes_max),
            [&](auto const& bytes) { manifest_ = backup_manifest::decode(bytes, ec); }, ec);
        if (!ec)
            stored_ = manifest_;
        else if (ec == condition::corruption)
            ec = {};
    }

    void read_contents(std::vector<stored_object> const& objects, error_code& ec)
    {
        std::map<std::string, backup_contents::file> all;
        for (auto const& o : objects) {
            if (o.name.ends_with(".snap") || o.name.ends_with(".pack"))
                all[o.name] = {o.size, 0, o.put_aside};
            if (ec || o.put_aside || !o.name.ends_with(".snap"))
                continue;
            auto const decode = [&](auto const& front) {
                std::size_t size = 0;
                auto const header = snapshot_format::decode_header(front, size, ec);
                if (!ec)
                    all[o.name].at = manifest_.snapshots[o.name] = next_after(header);
            };
            read_object(o.name, snapshot_format::header_size_max, decode, ec);
            if (ec == condition::corruption || ec == errc::unsupported_version)
                ec = {};
        }
        contents_ = backup_contents(objects, std::move(all));
        for (auto const& o : objects)
            if (auto const number = backup_manifest::number_of(o.name); number == 0 || o.put_aside)
                continue;
            else if (stored_ && number != number_)
                contents_.replaced(o.name);
            else
                manifests_.push_back(o.name);
    }

    /// With `samples`, the result has the checksums of the newest part's records.
    backup_end read_end(wal_format::log_id const& log, bool samples, error_code& ec)
    {
        if (contents_.parts().empty())
            return {};
        auto const& [first, part] = *contents_.parts().rbegin();
        backup_end end{part.last + 1};
        auto const look = [&](std::vector<std::byte>& bytes) {
            byte_reader front(bytes);
            front.skip(backup_format::header_bytes + 4);
            end.unix_ms = front.u64();
            if (!samples)
                return;
            auto const each = [&](position, std::uint64_t, std::span<std::byte const> record) {
                end.samples.push_back(crc32c(record));
            };
            backup_format::decrypt(bytes, source_.keys.get(), ec);
            if (!ec && backup_format::read(bytes, each, ec) != log && !ec)
                ec = errc::wrong_log;
        };
        read_object(backup_format::name_of({first, part.last}),
                    samples ? part.size : backup_format::front_bytes, look, ec);
        if (ec == condition::corruption || ec == errc::wrong_key) // The next snapshot replaces it.
            ec = {};
        if (end.samples.size() != part.last + 1 - first)
            end.samples.clear();
        return end;
    }

    /// The first position that a snapshot lacks. 0 if its header is damaged.
    position next_after(snapshot_header const& h) const
    {
        return h.position + (source_.is_member && h.position != 0 ? 1 : 0);
    }

    /// This member's snapshots replace those of earlier senders. So they must be newer, and the
    /// stored records must reach back to them.
    void begin_series(position first)
    {
        for (auto const& [from, part] : contents_.parts() | std::views::reverse)
            if (part.last + 1 == first)
                first = from;
        oldest_offered_ = first;
        std::uint64_t newest = 0;
        for (auto const& [name, f] : contents_.files()) {
            oldest_offered_ = (std::max)(oldest_offered_, f.at + 1);
            newest = (std::max)(newest, backup_names::number_of_series(name));
        }
        // A file that an earlier sender has begun is in its manifest.
        for (auto const& [name, at] : manifest_.snapshots)
            newest = (std::max)(newest, backup_names::number_of_series(name));
        series_ = backup_names::series(newest + 1);
    }

    // -- the manifest

    /// A primary begins its epoch on an open state, so each round looks at the file.
    void describe(any_files& files, manifest const& state, position last, error_code& ec)
    {
        manifest_.state = state;
        auto epochs = standby_disk::read_epochs(files, source_.directory.root(), ec);
        if (!ec)
            manifest_.epochs = std::move(epochs);
        else if (ec == condition::corruption) // The stored ones are better than none.
            ec = {};
        if (manifest_.gap != 0 && contents_.is_whole(last))
            manifest_.gap = 0;
    }

    void store_manifest(error_code& ec)
    {
        if (stored_ == manifest_)
            return;
        std::erase_if(manifest_.snapshots, [&](auto const& s) {
            return s.first != sending_ && !contents_.files().contains(s.first);
        });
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
        for (auto& name : std::exchange(manifests_, {manifests_.back()}))
            if (name != manifests_.back())
                contents_.replaced(std::move(name));
    }

    // -- parts

    void store_part(outgoing_part& p, error_code& ec)
    {
        auto const count = static_cast<std::uint32_t>(p.positions.count());
        if (!std::exchange(p.is_finished, true))
            backup_format::finish(p.bytes, manifest_.state.log, p.positions.first,
                                  {count, p.unix_ms});
        if (source_.encrypts && !backup_format::is_encrypted(p.bytes))
            backup_format::encrypt(p.bytes, *source_.keys, salt_, ec);
        if (!ec)
            storage_->put(backup_format::name_of(p.positions), p.bytes, ec);
        if (ec)
            return;
        contents_.part_stored(p.positions, p.bytes.size());
        bytes_ += p.bytes.size();
    }

    /// Reads, verifies and decrypts a part. Sets `encrypted` if it was.
    std::vector<std::byte> read_part(stored_part const& part, bool& encrypted, error_code& ec)
    {
        auto const name = backup_format::name_of({part.first, part.second.last});
        std::vector<std::byte> bytes(static_cast<std::size_t>(part.second.size));
        if (storage_->read(name, bytes, ec) != bytes.size() && !ec)
            ec = errc::truncated;
        encrypted = encrypted || backup_format::is_encrypted(bytes);
        if (!ec)
            backup_format::decrypt(bytes, source_.keys.get(), ec);
        if (!ec)
            backup_format::read(
                bytes, [](auto&&...) {}, ec);
        contents_.part_read(part.first, ec);
        return bytes;
    }

    void merge_parts(backup_contents::parts_type const& parts, error_code& ec)
    {
        bool encrypted = source_.encrypts;
        std::vector<std::vector<std::byte>> all;
        for (auto const& part : parts)
            if (!ec)
                all.push_back(read_part(part, encrypted, ec));
        auto bytes = ec ? std::vector<std::byte>() : backup_format::merged(all, ec);
        if (!ec && encrypted)
            backup_format::encrypt(bytes, *source_.keys, ~salt_, ec);
        if (ec)
            return;
        position_range const range{parts.begin()->first, parts.rbegin()->second.last};
        storage_->put(backup_format::name_of(range), bytes, ec);
        contents_.merged(range, bytes.size(), ec);
    }

    // -- other work

    std::string stored_name(standby_disk::snapshot_file const& f) const
    {
        return series_ + standby_disk::name_of(f);
    }
    std::string path_of(standby_disk::snapshot_file const& f) const
    {
        return source_.directory.snapshots() + '/' + standby_disk::name_of(f);
    }

    /// The directory's snapshots and packs that the storage should have.
    local_files offered(any_files& files)
    {
        auto here = standby_disk::snapshots_in(files, source_.directory.snapshots());
        if (!source_.is_member)
            return here;
        std::map<std::uint64_t, position> known;
        std::erase_if(here, [&](auto const& f) {
            if (f.pack)
                return false;
            auto& at = known[f.id] = positions_[f.id];
            if (error_code ec; at == 0)
                if (auto file = files.open(path_of(f), open_mode::read, ec); !ec)
                    at = next_after(standby_disk::header_of(file, ec));
            return at < oldest_offered_;
        });
        positions_ = std::move(known);
        if (std::ranges::all_of(here, &standby_disk::snapshot_file::pack))
            here.clear();
        return here;
    }

    std::vector<std::string> names_of(local_files const& here) const
    {
        std::vector<std::string> names;
        for (auto const& f : here)
            names.push_back(stored_name(f));
        return names;
    }

    /// Sends a piece of a file, or takes the next action. False if there was nothing to do.
    bool step(any_files& files, position last, position end, error_code& ec)
    {
        using enum backup_contents::action::kind;
        if (!sending_.empty()) {
            send_piece(ec);
            return true;
        }
        auto const here = offered(files);
        auto const next = contents_.next(names_of(here), last, end, part_bytes_);
        bool encrypted = false;
        if (next.what == send || next.what == compare)
            take_file(files, here, next.name, next.what == send, ec);
        else if (next.what == remove)
            remove_object(next.name, ec);
        else if (next.what == merge)
            merge_parts(next.parts, ec);
        else if (next.what == probe)
            read_part(*next.parts.begin(), encrypted, ec);
        return next.what != none;
    }

    void remove_object(std::string const& name, error_code& ec)
    {
        storage_->remove(name, ec);
        contents_.removed(name, ec);
    }

    void make_room(any_files& files)
    {
        auto const here = offered(files);
        error_code ec;
        for (auto const& name : contents_.removable(names_of(here)))
            if (!ec)
                remove_object(name, ec);
    }

    // -- snapshots

    /// Begins to send a file of the directory, or compares it with the stored one.
    void take_file(any_files& files, local_files const& here, std::string const& name, bool sends,
                   error_code& ec)
    {
        auto const f = *std::ranges::find(here, backup_names::local(name), standby_disk::name_of);
        file_ = files.open(path_of(f), open_mode::read, ec);
        if (ec == boost::system::errc::no_such_file_or_directory) {
            ec = {}; // A newer one has taken its place.
            return;
        }
        local_ = {f.size, ec || f.pack ? 0 : next_after(standby_disk::header_of(file_, ec))};
        if (!ec && !sends)
            compare_file(f, name);
        if (!ec && sends)
            begin_file(files, here, f, ec);
        if (sending_.empty())
            file_ = {};
    }

    /// A directory that went back gives the same names to other snapshots.
    void compare_file(standby_disk::snapshot_file const& f, std::string const& name)
    {
        auto stored = contents_.files().at(name);
        stored.is_ours = stored.size == local_.size &&
                         (stored.at == local_.at || stored.at == 0 || local_.at == 0);
        contents_.file_stored(name, stored);
        if (stored.is_ours)
            return;
        contents_.file_refused(name, errc::wrong_log);
        contents_.file_refused(stored_name({f.id, true}), errc::wrong_log);
    }

    void begin_file(any_files& files, local_files const& here, standby_disk::snapshot_file const& f,
                    error_code& ec)
    {
        auto const name = stored_name(f);
        verify(files, f, here, ec);
        if (ec == condition::corruption || ec == errc::wrong_log)
            return contents_.file_refused(name, std::exchange(ec, {}));
        if (ec)
            return;
        BOOST_ASSERT(sending_.empty());
        sending_ = name;
        sent_ = 0;
        if (!f.pack)
            manifest_.snapshots[name] = local_.at;
        store_manifest(ec);
        if (!ec)
            storage_->begin_file(name, ec);
        if (ec)
            sending_.clear();
        else
            send_piece(ec);
    }

    /** Reads the chunks in `file_`, because the storage gives up older snapshots and records for them.
     *
     *  Chunks in other files are not read. The storage may have a sound copy of a pack that has
     *  rotted here since.
     */
    void verify(any_files& files, standby_disk::snapshot_file const& f, local_files const& here,
                error_code& ec)
    {
        std::set<std::uint64_t> offsets; // Several snapshots name the same chunks of a pack.
        auto const file_of = [&](snapshot_chunk const& c) -> any_files::file* {
            if (c.pack == (f.pack ? f.id : 0))
                return offsets.insert(c.offset).second ? &file_ : nullptr;
            if (!f.pack)
                ec = contents_.refusal_of(stored_name({c.pack, true}));
            return nullptr;
        };
        for (auto const& s : here) {
            if (ec || s.pack || (!f.pack && s.id != f.id))
                continue;
            error_code unreadable;
            auto snapshot = files.open(path_of(s), open_mode::read, unreadable);
            auto const frame =
                unreadable ? snapshot_frame() : read_frame(snapshot, s.size, unreadable);
            if (!f.pack) // A pack is not to blame for a snapshot.
                ec = unreadable;
            standby_disk::verify_chunks(frame, file_of, ec);
        }
    }

    /// After an error, the file is sent again from its beginning.
    void send_piece(error_code& ec)
    {
        BOOST_ASSERT(sent_ <= local_.size);
        std::vector<std::byte> piece(
            static_cast<std::size_t>((std::min<std::uint64_t>)(part_bytes_, local_.size - sent_)));
        if (file_.read_at(sent_, piece, ec) != piece.size() && !ec)
            ec = errc::truncated;
        if (!ec && !piece.empty())
            storage_->append_to_file(piece, ec);
        sent_ += piece.size();
        bytes_ += piece.size();
        if (!ec && sent_ != local_.size)
            return;
        if (!ec)
            storage_->end_file(ec);
        if (!ec)
            contents_.file_stored(sending_, local_);
        sending_.clear();
        file_ = {};
    }

    std::unique_ptr<backup_storage> storage_;
    std::size_t part_bytes_;
    source source_;
    backup_owner owner_;
    backup_contents contents_;
    std::uint64_t salt_ = 0, bytes_ = 0;

    backup_manifest manifest_;              ///< As the storage should have it.
    std::optional<backup_manifest> stored_; ///< As the storage has it, if that is known.
    std::vector<std::string> manifests_;    ///< Those that may be in the storage, the oldest first.
    std::vector<std::byte> attempt_;        ///< The bytes that were last sent as a manifest.
    std::uint64_t number_ = 0;              ///< The number of the newest manifest.

    std::string series_;                          ///< Precedes the names of a member's files.
    position oldest_offered_ = 0;                 ///< A member's older snapshots are not sent.
    std::map<std::uint64_t, position> positions_; ///< Of a member's snapshots, by id.

    std::string sending_; ///< The name of the file that is being sent. Empty: none.
    any_files::file file_;
    backup_contents::file local_; ///< The size and position of `file_`.
    std::uint64_t sent_ = 0;
};

} // namespace perdure::detail

#endif

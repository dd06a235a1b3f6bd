// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_MIRROR_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_MIRROR_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/snapshot/reader.hpp>
#include <perdure/standby/detail/backup_engine.hpp>
#include <perdure/standby/detail/backup_part.hpp>
#include <perdure/standby/detail/standby_disk.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <array>
#include <iterator>
#include <map>
#include <memory>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* What a backup has, and how it becomes what the state's directory has: all snapshots that are there, and the log from the oldest of
 * them on. Used by one job after the other.
 *
 * Invariants:
 *   1. one file is sent at a time, and the storage does not have it yet;
 *   2. a part goes only after a snapshot or a merged part has taken its place.
 */
class backup_mirror {
public:
    explicit backup_mirror(std::unique_ptr<backup_storage> storage) : storage_(std::move(storage))
    {
    }

    /// What is there when a backup goes on.
    struct found {
        position next = 0;         ///< Behind the last record; 0: there is none.
        std::uint64_t unix_ms = 0; ///< When that was sent.
    };

    /// @param state  the directory of the state, which is open
    /// @param fresh  drawn at random, not 0. @par Errors wrong_log: it is not of this directory's history.
    found open(any_files& files, std::string const& state, std::uint64_t fresh, error_code& ec)
    {
        state_ = state;
        directory_ = state + "/snapshots";
        auto const objects = storage_->open(ec);
        if (!ec)
            own(files, objects, fresh, ec);
        if (ec)
            return {};
        parts_ = backup_format::parts_in(objects, redundant_);
        for (auto const& o : objects)
            if (o.name.ends_with(".snap") || o.name.ends_with(".pack"))
                files_[o.name] = o.put_aside ? 0 : position_of(o.name, ec);
        if (ec || parts_.empty())
            return {};
        auto const& [first, newest] = *parts_.rbegin();
        std::array<std::byte, backup_format::header_bytes + backup_format::group_bytes> front{};
        storage_->read(backup_format::name_of({first, newest.last}), front, ec);
        byte_reader r(front);
        r.skip(backup_format::header_bytes + 4);
        return {newest.last + 1, r.u64()};
    }

    void put(position_range r, std::span<std::byte const> bytes, error_code& ec)
    {
        BOOST_ASSERT(r.first != 0 && r.first <= r.last);
        storage_->put(backup_format::name_of(r), bytes, ec);
        if (ec)
            return;
        parts_[r.first] = {r.last, bytes.size()};
        bytes_ += bytes.size();
    }

    /** Sends a part of a snapshot that is missing, or removes what is not needed any more. False if there was nothing to do.
     *
     *  Small steps, so that records need not wait for a large snapshot. A snapshot may hold effects of records up to the log's `end` as of
     *  when it is first seen here, so those come first.
     */
    bool step(any_files& files, std::size_t bytes_max, position last, position end, error_code& ec)
    {
        ec = {};
        if (!sending_.empty())
            return send(bytes_max, ec), true;
        if (!redundant_.empty())
            return forget({}, ec);
        auto const here = standby_disk::snapshots_in(files, directory_);
        bool waits = false;
        damage_ = {};
        for (auto const& f : here) { // The oldest first: a pack comes before what needs it.
            auto const name = standby_disk::name_of(f);
            if (files_.contains(name))
                continue;
            if (auto const known = damaged_.find(name); known != damaged_.end()) {
                damage_ = known->second;
                continue;
            }
            auto const [seen, is_new] = seen_.emplace(name, 0);
            if (!is_new && seen->second == 0) // `end` is of after it was seen.
                seen->second = end;
            if (is_new || last < seen->second) {
                waits = true;
                continue;
            }
            file_ = files.open(directory_ + '/' + name, open_mode::read, ec);
            if (ec == boost::system::errc::no_such_file_or_directory) {
                ec = {}; // A newer one took its place meanwhile.
                waits = true;
                continue;
            }
            if (!ec)
                verify(files, f, here, ec);
            if (ec == condition::corruption)
                damaged_[name] = std::exchange(ec, {});
            if (damaged_.contains(name))
                return true;
            if (!ec)
                storage_->begin_file(name, ec);
            if (!ec) {
                BOOST_ASSERT(sending_.empty());
                sending_ = name;
                sent_ = 0;
                size_ = f.size;
                send(bytes_max, ec);
            }
            return true;
        }
        // What is there is needed until what takes its place is there too.
        if (waits)
            return last >= end;
        return forget(here, ec) || merge(bytes_max, ec);
    }

    /// Removes all that it safely can, without waiting for the snapshots that are still to be sent.
    void make_room(any_files& files)
    {
        auto const here = standby_disk::snapshots_in(files, directory_);
        error_code ec;
        while (!ec && forget(here, ec)) {
        }
    }

    /// Whether a state can be restored that has all records up to `last`.
    bool whole(position last) const
    {
        position from = last + 1;
        for (auto const& [first, part] : parts_ | std::views::reverse) {
            if (part.last + 1 != from || damaged_parts_.contains(first))
                break;
            from = first;
        }
        return from == 1 || std::ranges::any_of(files_, [&](auto const& f) {
                   return f.second != 0 && f.second >= from;
               });
    }
    std::uint64_t bytes() const { return bytes_; }
    /// Why a file of the directory is not sent. Older snapshots and records stay in the storage while that one is there.
    error_code damage() const { return damage_; }
    /// Why a part in the storage cannot be read. It stays there until snapshots have taken its place.
    error_code stored_damage() const
    {
        return damaged_parts_.empty() ? error_code() : damaged_parts_.begin()->second;
    }

private:
    static constexpr std::size_t known_bytes = 4096;

    /** A storage belongs to the history of one directory: both have a number that is drawn anew at each opening. So a directory that was restored, copied or
     *  cut, or another machine's, finds a number that it does not know.
     */
    void own(any_files& files, std::vector<stored_object> const& objects, std::uint64_t fresh,
             error_code& ec)
    {
        std::vector<std::byte> known(known_bytes);
        auto file = files.open(state_ + "/backups", open_mode::read, ec);
        known.resize(ec ? 0 : file.read_at(0, known, ec));
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        std::string numbers(as_text(known));
        std::vector<std::string> before;
        bool empty = true;
        for (auto const& o : objects) {
            if (!o.name.starts_with("owner-"))
                empty = false;
            else if (numbers.find(o.name + '\n') != numbers.npos)
                before.push_back(o.name);
        }
        if (!ec && before.empty() && !empty)
            ec = errc::wrong_log;
        if (ec)
            return;
        auto const now = "owner-" + std::to_string(fresh);
        // Each of both has the new number before the other one forgets the old one.
        if (numbers.size() > known_bytes / 2) // Of storages that were given up.
            numbers.erase(0, numbers.find('\n') + 1);
        numbers += now + '\n';
        remember(files, numbers, ec);
        if (!ec)
            storage_->put(now, as_bytes(now), ec);
        for (auto const& o : objects)
            if (!ec && o.name.starts_with("owner-"))
                storage_->remove(o.name, ec);
        for (auto const& name : before)
            if (auto const at = numbers.find(name + '\n'); at != numbers.npos)
                numbers.erase(at, name.size() + 1);
        if (!ec && !before.empty())
            remember(files, numbers, ec);
    }
    void remember(any_files& files, std::string const& numbers, error_code& ec)
    {
        auto const bytes = as_bytes(numbers);
        write_small_file(files, state_, "backups", bytes, ec);
    }

    /// Of a snapshot; 0: of a pack.
    position position_of(std::string const& name, error_code& ec)
    {
        if (ec || !name.ends_with(".snap"))
            return 0;
        std::vector<std::byte> front(snapshot_format::header_size_max);
        front.resize(storage_->read(name, front, ec));
        std::size_t size = 0;
        error_code unreadable;
        return snapshot_format::decode_header(front, size, unreadable).position;
    }

    /** Reads the chunks that are in `file_`, because the storage gives up older snapshots and records for them.
     *
     *  Chunks in other files are not read: the storage may have a sound copy of a pack that has rotted here since.
     */
    void verify(any_files& files, standby_disk::snapshot_file const& f,
                std::vector<standby_disk::snapshot_file> const& here, error_code& ec)
    {
        std::set<std::uint64_t> offsets; // Several snapshots name the same chunks of a pack.
        auto const file_of = [&](snapshot_chunk const& c) -> any_files::file* {
            if (c.pack == (f.pack ? f.id : 0))
                return offsets.insert(c.offset).second ? &file_ : nullptr;
            auto const pack = damaged_.find(standby_disk::name_of({c.pack, true}));
            if (!f.pack && pack != damaged_.end())
                ec = pack->second;
            return nullptr;
        };
        for (auto const& s : here) {
            if (ec || s.pack || (!f.pack && s.id != f.id))
                continue;
            error_code unreadable;
            auto snapshot = files.open(directory_ + '/' + standby_disk::name_of(s), open_mode::read,
                                       unreadable);
            auto const frame =
                unreadable ? snapshot_frame() : read_frame(snapshot, s.size, unreadable);
            if (!f.pack) // A pack is not to blame for that.
                ec = unreadable;
            standby_disk::verify_chunks(frame, file_of, ec);
        }
    }

    void send(std::size_t bytes_max, error_code& ec)
    {
        BOOST_ASSERT(sent_ <= size_);
        PERDURE_COSTLY_ASSERT(!files_.contains(sending_));
        std::vector<std::byte> part(
            static_cast<std::size_t>((std::min<std::uint64_t>)(bytes_max, size_ - sent_)));
        if (file_.read_at(sent_, part, ec) != part.size() && !ec)
            ec = errc::truncated;
        if (!ec && !part.empty())
            storage_->append_to_file(part, ec);
        sent_ += part.size();
        bytes_ += part.size();
        if (!ec && sent_ == size_) {
            storage_->end_file(ec);
            if (!ec)
                seen_.erase(sending_);
            if (!ec)
                files_[sending_] =
                    sending_.ends_with(".snap") ? standby_disk::header_of(file_, ec).position : 0;
            sending_.clear();
        }
        if (ec)
            sending_.clear(); // From its beginning, next time.
    }

    /** Takes one step to remove what the directory no longer has. False if there was nothing to do.
     *
     *  The newest snapshot in the storage always stays, with its packs and the records after it.
     */
    bool forget(std::vector<standby_disk::snapshot_file> const& here, error_code& ec)
    {
        if (!redundant_.empty()) {
            storage_->remove(redundant_.back(), ec);
            if (!ec)
                redundant_.pop_back();
            return true;
        }
        std::set<std::string> wanted;
        for (auto const& f : here)
            wanted.insert(standby_disk::name_of(f));
        std::string newest;
        position oldest = wal_format::position_limit;
        for (auto const& [name, at] : files_)
            if (at != 0) {
                newest = name;
                oldest = (std::min)(oldest, at);
            }
        if (newest.empty() || wanted.empty() ||
            std::ranges::any_of(damaged_, [&](auto const& d) { return wanted.contains(d.first); }))
            return false;
        // Packs go last. Only the directory shows which of them a snapshot needs.
        for (bool const pack : {false, true})
            for (auto const& [name, at] : files_)
                if (name.ends_with(".pack") == pack && !wanted.contains(name) &&
                    (pack ? wanted.contains(newest) : name != newest)) {
                    storage_->remove(name, ec);
                    if (!ec)
                        files_.erase(files_.find(name));
                    return true;
                }
        if (parts_.empty() || parts_.begin()->second.last >= oldest)
            return false;
        PERDURE_COSTLY_ASSERT(files_.contains(newest));
        drop(parts_.begin());
        return true;
    }

    using log_parts = std::map<position, backup_format::log_part>;

    log_parts::iterator drop(log_parts::iterator at)
    {
        BOOST_ASSERT(at != parts_.end());
        redundant_.push_back(backup_format::name_of({at->first, at->second.last}));
        damaged_parts_.erase(at->first);
        return parts_.erase(at);
    }

    /// Reads and verifies a part. If that fails twice in a row because of the part itself, it counts as damaged.
    std::vector<std::byte> read(log_parts::const_iterator at, error_code& ec)
    {
        auto const name = backup_format::name_of({at->first, at->second.last});
        std::vector<std::byte> bytes(static_cast<std::size_t>(at->second.size));
        if (storage_->read(name, bytes, ec) != bytes.size() && !ec)
            ec = errc::truncated;
        if (!ec)
            backup_format::read(
                bytes, [](auto&&...) {}, ec);
        bool const bad = ec == condition::corruption || ec == errc::unsupported_version ||
                         ec == boost::system::errc::no_such_file_or_directory;
        if (bad && std::exchange(suspect_, name) == name)
            damaged_parts_[at->first] = ec;
        else if (!ec && suspect_ == name)
            suspect_.clear();
        return bytes;
    }

    /// Makes one of several small parts, where a state that changes little leaves many.
    bool merge(std::size_t bytes_max, error_code& ec)
    {
        constexpr std::size_t together = 16;
        if (ec || parts_.size() < 2 * together)
            return false;
        // The smallest that follow one another: so each record is sent a few times at most.
        auto best = parts_.end();
        std::uint64_t least = bytes_max + 1;
        for (auto from = parts_.begin(); from != std::prev(parts_.end(), together); ++from) {
            std::uint64_t size = 0;
            auto at = from;
            for (std::size_t i = 0; i != together; ++i, ++at) {
                bool const gap = i != 0 && std::prev(at)->second.last + 1 != at->first;
                size += gap || damaged_parts_.contains(at->first) ? least : at->second.size;
            }
            if (size < least) {
                least = size;
                best = from;
            }
        }
        if (best == parts_.end())
            return false;
        std::vector<std::vector<std::byte>> all;
        position_range range{best->first, 0};
        auto const end = std::next(best, together);
        for (auto at = best; at != end && !ec; ++at) {
            BOOST_ASSERT(at == best || at->first == range.last + 1);
            all.push_back(read(at, ec));
            range.last = at->second.last;
        }
        auto const bytes = ec ? std::vector<std::byte>() : backup_format::merged(all, ec);
        if (!ec) {
            storage_->put(backup_format::name_of(range), bytes, ec);
            if (ec) // It may be there all the same, and would lie across other parts.
                redundant_.push_back(backup_format::name_of(range));
        }
        if (ec)
            return true;
        for (auto at = best; at != end;)
            at = drop(at);
        parts_[range.first] = {range.last, bytes.size()};
        return true;
    }

    std::unique_ptr<backup_storage> storage_;
    std::string state_, directory_;                ///< Of the state, and of its snapshots.
    log_parts parts_;                              ///< By their first positions.
    std::vector<std::string> redundant_;           ///< Parts that are not needed any more.
    std::map<position, error_code> damaged_parts_; ///< Those of `parts_` that are never merged.
    std::string suspect_;                          ///< The part that was last found bad.
    std::map<std::string, position>
        files_; ///< Of snapshots, which are of that position, and packs: 0.
    std::map<std::string, position> seen_; ///< Those that are not there: what has to be before.
    std::string sending_;                  ///< One of them, which is being sent; empty: none.
    std::map<std::string, error_code> damaged_; ///< Others of them, which are never sent.
    error_code damage_;
    any_files::file file_;
    std::uint64_t sent_ = 0, size_ = 0, bytes_ = 0;
};

} // namespace perdure::detail

#endif

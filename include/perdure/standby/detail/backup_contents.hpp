// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_CONTENTS_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_CONTENTS_HPP

#include <perdure/durable/detail/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/detail/backup_part.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Knows the objects of a backup, and decides which to send, merge and remove. It does no I/O.
 *
 * The goal: all snapshots that the state's directory has, and the log from the oldest of them on.
 *
 * Invariants:
 *   1. parts do not overlap;
 *   2. a part is removed only after a snapshot or a merged part has taken its place;
 *   3. the newest snapshot stays, with its packs and the records after it;
 *   4. a snapshot is sent only after all records whose effects it may hold;
 *   5. an object that fails is tried again last, so it blocks no other work.
 */
class backup_contents {
public:
    using parts_type = std::map<position, backup_format::log_part>;

    /// A snapshot, or a pack of chunks that snapshots share.
    struct file {
        std::uint64_t size = 0;
        position at = 0;     ///< The snapshot's position. 0: a pack, or the header is damaged.
        bool is_ours = true; ///< False until it was compared with the directory's file of its name.
    };

    struct action {
        enum class kind : std::uint8_t {
            none,
            look_again, ///< Ask again at once, with the log's present end.
            send,       ///< Send the directory's file `name`.
            compare,    ///< Compare the directory's file `name` with the stored one.
            remove,     ///< Remove the object `name`.
            merge,      ///< Read `parts`, and store them as one.
            probe,      ///< Read the part in `parts`, which has failed before.
        };
        kind what = kind::none;
        std::string name{};
        parts_type parts{};
    };

    backup_contents() = default;
    backup_contents(std::vector<stored_object> const& objects, std::map<std::string, file> files)
        : files_(std::move(files))
    {
        parts_ = backup_format::parts_in(objects, redundant_);
    }

    parts_type const& parts() const noexcept { return parts_; }
    std::map<std::string, file> const& files() const noexcept { return files_; }

    /// The last position that a part or a snapshot has.
    position last() const
    {
        position end = parts_.empty() ? 0 : parts_.rbegin()->second.last;
        for (auto const& [name, f] : files_)
            if (f.at != 0)
                end = (std::max)(end, f.at - 1);
        return end;
    }

    /// Whether a state can be restored that has all records up to `last`.
    bool is_whole(position last) const
    {
        position from = last + 1;
        for (auto const& [first, part] : parts_ | std::views::reverse) {
            if (part.last + 1 != from || is_damaged(first))
                break;
            from = first;
        }
        log_extent const log{from, last + 1};
        // A snapshot after `last` needs no records.
        return reaches_end(1, log) || std::ranges::any_of(files_, [&](auto const& f) {
                   return reaches_end((std::min)(f.second.at, log.next), log);
               });
    }

    /// Why a file of the directory is not sent. Older snapshots and records stay while it is there.
    error_code unsent() const noexcept { return unsent_; }
    /// Why a part cannot be read. It stays until snapshots have taken its place.
    error_code unreadable() const
    {
        return suspects_.empty() ? error_code() : suspects_.begin()->second.cause;
    }

    /** The next action. Actions are small, so that records need not wait for them.
     *
     *  @param here  the names of the directory's snapshots and packs, the oldest first
     *  @param last  the last record that was sent
     *  @param end   the log's last record, as of some time after the previous call
     */
    action next(std::vector<std::string> const& here, position last, position end,
                std::size_t bytes_max)
    {
        using enum action::kind;
        if (!redundant_.empty())
            return {remove, redundant_.back()};
        std::set<std::string> const wanted(here.begin(), here.end());
        std::erase_if(seen_, [&](auto const& s) { return !wanted.contains(s.first); });
        std::erase_if(refused_, [&](auto const& r) { return !wanted.contains(r.first); });
        unsent_ = refused_.empty() ? error_code() : refused_.begin()->second;
        bool waits = false;
        for (auto const& name : here) { // A pack comes before the snapshots that need it.
            if (refused_.contains(name))
                continue;
            if (auto const stored = files_.find(name); stored != files_.end()) {
                if (!stored->second.is_ours)
                    return {compare, name};
                continue;
            }
            auto const [seen, is_new] = seen_.try_emplace(name);
            if (!is_new && !seen->second)
                seen->second = end;
            if (!is_new && last >= *seen->second)
                return {send, name};
            waits = true;
        }
        if (waits)
            return {last >= end ? look_again : none};
        if (give_up_one(wanted))
            return {remove, redundant_.back()};
        if (auto small = smallest_run(bytes_max); !small.empty())
            return {merge, {}, std::move(small)};
        return retry();
    }

    /// For a storage that may be full: all that can go before the missing snapshots are sent.
    std::vector<std::string> removable(std::vector<std::string> const& here)
    {
        std::set<std::string> const wanted(here.begin(), here.end());
        while (give_up_one(wanted)) {
        }
        auto all = redundant_;
        all.insert(all.end(), postponed_.begin(), postponed_.end());
        return all;
    }

    // -- the results of actions

    void part_stored(position_range r, std::uint64_t size)
    {
        BOOST_ASSERT(r.first != 0 && !r.empty());
        parts_[r.first] = {r.last, size};
    }
    void file_stored(std::string const& name, file f) { files_[name] = f; }
    /// The directory's file is damaged, or is not the one that the storage has under its name.
    void file_refused(std::string const& name, error_code why) { refused_[name] = why; }
    error_code refusal_of(std::string const& name) const
    {
        auto const at = refused_.find(name);
        return at == refused_.end() ? error_code() : at->second;
    }
    /// Another object has taken the place of this one.
    void replaced(std::string name) { redundant_.push_back(std::move(name)); }

    void removed(std::string const& name, error_code const& ec)
    {
        std::erase(redundant_, name);
        if (std::erase(postponed_, name) != 0 && !ec)
            pause_ = 0;
        if (ec)
            postponed_.push_back(name);
        else
            doubtful_.erase(name);
    }

    void part_read(position first, error_code const& ec)
    {
        if (!ec) {
            if (suspects_.erase(first) != 0)
                pause_ = 0;
            return;
        }
        auto const [at, is_new] = suspects_.try_emplace(first);
        auto& s = at->second;
        // Other errors say nothing about the part, because the whole storage may be away.
        if (ec == condition::corruption || ec == errc::unsupported_version ||
            ec == boost::system::errc::no_such_file_or_directory)
            s.is_damaged = s.is_damaged || s.cause == ec;
        s.cause = ec;
        if (is_new)
            pause_ = idle_ = 0;
    }

    /// `ec` is the result of storing the merged part.
    void merged(position_range r, std::uint64_t size, error_code const& ec)
    {
        if (ec) { // The part may be there all the same, and would overlap the next merged one.
            doubtful_[redundant_.emplace_back(backup_format::name_of(r))] = r;
            return;
        }
        for (auto at = parts_.find(r.first); at != parts_.end() && at->first <= r.last;)
            at = give_up(at);
        part_stored(r, size);
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        position before = 0;
        for (auto const& [first, part] : parts_)
            if (first <= std::exchange(before, part.last))
                return 1;
        for (auto const& name : redundant_)
            if (auto const r = backup_format::range_of(name))
                if (auto const p = parts_.find(r->first);
                    p != parts_.end() && p->second.last == r->last)
                    return 2;
        return 0;
    }

private:
    static constexpr std::size_t merged_together = 16;
    static constexpr unsigned pause_max = 64;

    /// A part whose last read has failed. It is not merged until it was read again.
    struct suspect {
        error_code cause{};
        bool is_damaged = false; ///< Two reads in a row found the same fault in the part itself.
    };

    bool is_damaged(position first) const
    {
        auto const at = suspects_.find(first);
        return at != suspects_.end() && at->second.is_damaged;
    }

    parts_type::iterator give_up(parts_type::iterator part)
    {
        redundant_.push_back(backup_format::name_of({part->first, part->second.last}));
        suspects_.erase(part->first);
        return parts_.erase(part);
    }

    /// Gives up one object that the directory no longer needs. False if there is none.
    bool give_up_one(std::set<std::string> const& wanted)
    {
        std::string newest;
        position oldest = wal_format::position_limit;
        for (auto const& [name, f] : files_)
            if (f.at != 0) {
                newest = name;
                oldest = (std::min)(oldest, f.at);
            }
        if (newest.empty() || wanted.empty() ||
            std::ranges::any_of(refused_, [&](auto const& r) { return wanted.contains(r.first); }))
            return false;
        // Packs go last. Only the directory shows which of them a snapshot needs.
        bool const knows_packs = wanted.contains(newest) && files_.at(newest).is_ours;
        for (bool const pack : {false, true})
            for (auto at = files_.begin(); at != files_.end(); ++at)
                if (auto const& name = at->first; name.ends_with(".pack") == pack &&
                                                  !wanted.contains(name) &&
                                                  (pack ? knows_packs : name != newest)) {
                    redundant_.push_back(name);
                    files_.erase(at);
                    return true;
                }
        if (parts_.empty() || parts_.begin()->second.last >= oldest)
            return false;
        give_up(parts_.begin());
        return true;
    }

    bool may_merge(position first) const
    {
        return !suspects_.contains(first) && std::ranges::none_of(doubtful_, [&](auto const& d) {
            return d.second.contains(first);
        });
    }

    /// A state that changes little leaves many small parts. The smallest are merged first, so that
    /// each record is sent a few times at most.
    parts_type smallest_run(std::size_t bytes_max) const
    {
        if (parts_.size() < 2 * merged_together)
            return {};
        auto best = parts_.end();
        std::uint64_t least = std::uint64_t{bytes_max} + 1;
        auto const last_start = std::prev(parts_.end(), merged_together);
        for (auto from = parts_.begin(); from != last_start; ++from) {
            std::uint64_t size = 0;
            auto at = from;
            for (std::size_t i = 0; i != merged_together && size < least; ++i, ++at) {
                bool const gap = i != 0 && std::prev(at)->second.last + 1 != at->first;
                size += gap || !may_merge(at->first) ? least : at->second.size;
            }
            if (size < least) {
                least = size;
                best = from;
            }
        }
        return best == parts_.end() ? parts_type()
                                    : parts_type(best, std::next(best, merged_together));
    }

    /// Tries the failed objects in turn. The pause doubles while none of them succeeds.
    action retry()
    {
        if ((suspects_.empty() && postponed_.empty()) || ++idle_ <= pause_)
            return {};
        idle_ = 0;
        pause_ = (std::min)(2 * pause_ + 1, pause_max);
        auto next = suspects_.upper_bound(probed_);
        if (next == suspects_.end()) {
            if (std::exchange(probed_, 0) != 0 || suspects_.empty())
                if (!postponed_.empty())
                    return {action::kind::remove, postponed_.front()};
            next = suspects_.begin();
        }
        probed_ = next->first;
        return {action::kind::probe, {}, {*parts_.find(probed_)}};
    }

    parts_type parts_;
    std::map<std::string, file> files_;
    std::vector<std::string> redundant_;             ///< Objects to remove.
    std::deque<std::string> postponed_;              ///< Objects whose removal has failed.
    std::map<std::string, position_range> doubtful_; ///< Merged parts that may have been stored.
    std::map<position, suspect> suspects_;           ///< By their first positions.
    position probed_ = 0;                            ///< The suspect that was read last.
    unsigned idle_ = 0, pause_ = 0;                  ///< In calls of next() without other work.
    /// The directory's files that the storage lacks, each with the last record that must precede it.
    std::map<std::string, std::optional<position>> seen_;
    std::map<std::string, error_code> refused_; ///< The directory's files that are never sent.
    error_code unsent_;
};

} // namespace perdure::detail

#endif

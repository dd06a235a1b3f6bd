// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_CONTENTS_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_CONTENTS_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_removals.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Knows the objects of a backup's history, and what can be restored from them. It decides which to
 * merge and which to give up, and does no I/O.
 *
 * Invariants:
 *   1. parts do not overlap, and snapshots are in the order of their positions;
 *   2. a part is given up only after a snapshot or a merged part has taken its place;
 *   3. the newest snapshot stays, with its packs and the records after it;
 *   4. only expire() and shorten() make a state unreachable.
 */
class backup_contents {
public:
    using parts_type = std::map<position, backup_format::log_part>;
    /// So many snapshots stay whatever they cost, and do not count for the limit.
    static constexpr std::size_t free_snapshots = 5;

    struct snapshot {
        std::string name{};
        std::uint64_t size = 0;
        position at = 0;           ///< The first record that it lacks.
        position complete = 0;     ///< A state needs all records before this one. At least `at`.
        std::uint64_t unix_ms = 0; ///< They were committed by then. 0: unknown.
        std::optional<std::uint32_t> key{};
        std::set<std::string> packs{};
        /// Its chunks in packs: the pack, the offset and the checksum. Only the newest keeps them.
        std::set<std::array<std::uint64_t, 3>> chunks{};
        /// Why it or a pack could not be read. It stays for its time, but no state relies on it.
        error_code unread{};
        bool has_damaged_pack = false;
    };

    backup_contents() = default;
    /// The snapshots among the objects count as unusable, until snapshot_found().
    backup_contents(std::uint32_t history, std::vector<stored_object> const& objects)
        : history_(history)
    {
        std::vector<std::string> redundant;
        parts_ = backup_format::parts_in(objects, redundant);
        for (auto const& name : redundant)
            give_up(name);
        for (auto const& o : objects)
            if (o.put_aside)
                aside_.insert(o.name);
            else if (o.name.ends_with(".pack"))
                packs_[o.name] = o.size;
            else if (o.name.ends_with(".snap"))
                unusable_.insert(o.name);
    }

    /// Call it for each older history, the oldest first.
    /// @param positions  of its snapshots. It is given up in steps, each of which ends at one
    /// @param ended_ms   when the next history took its place
    void add_older_history(std::uint32_t history, std::vector<stored_object> const& objects,
                           std::map<std::string, position> const& positions, std::uint64_t ended_ms)
    {
        constexpr auto end = ~position{0};
        std::map<position, older_history> steps{{end, {}}};
        for (auto const& o : objects)
            if (!o.put_aside && positions.contains(o.name))
                steps.try_emplace(positions.at(o.name));
        // Snapshots go first. Without its records, one would pass for the history's end.
        for (bool const snapshots : {true, false})
            for (auto const& o : objects) {
                if (o.put_aside || !is_ours(o.name) || o.name.ends_with(".snap") != snapshots)
                    continue;
                auto const records = backup_format::range_of(o.name);
                auto const at = records                      ? records->last
                                : positions.contains(o.name) ? positions.at(o.name)
                                                             : end;
                auto& step = steps.upper_bound((std::min)(at, end - 1))->second;
                step.names.push_back(backup_names::in_history(history, o.name));
                step.bytes += records ? o.size : 0;
                step.ended_ms = ended_ms;
            }
        for (auto& [at, step] : steps)
            if (!step.names.empty())
                older_.push_back(std::move(step));
    }

    parts_type const& parts() const noexcept { return parts_; }
    std::vector<snapshot> const& snapshots() const noexcept { return snapshots_; }
    std::map<std::string, std::uint64_t> const& packs() const noexcept { return packs_; }
    backup_removals& removals() noexcept { return removals_; }
    std::uint64_t shortened() const noexcept { return shortened_; }
    std::uint64_t first_record_ms() const noexcept { return first_record_ms_; }

    /// Whether the storage has a snapshot of this name, or an object that must not be used.
    bool is_taken(std::string const& name) const
    {
        return aside_.contains(name) || unusable_.contains(name) || is_given_up(name) ||
               std::ranges::count(snapshots_, name, &snapshot::name) != 0;
    }

    /// The last position that a part or a snapshot has.
    position last() const
    {
        return (std::max)(parts_.empty() ? 0 : parts_.rbegin()->second.last,
                          snapshots_.empty() ? 0 : snapshots_.back().at - 1);
    }

    /// The last of the records that follow without a gap from `from` on.
    position reach(position from) const
    {
        auto part = parts_.upper_bound(from);
        if (part != parts_.begin() && std::prev(part)->second.last >= from)
            --part;
        for (; part != parts_.end() && part->first <= from && !is_damaged(part->first); ++part)
            from = part->second.last + 1;
        return from - 1;
    }

    /// The states that can be restored, the oldest first. Their last times are not filled in.
    std::vector<restorable_range> ranges() const
    {
        std::vector<restorable_range> all;
        if (auto const end = reach(1); end != 0)
            all.push_back({history_, 1, end, first_record_ms_});
        for (auto const& s : snapshots_)
            if (!s.unread && (all.empty() || s.at - 1 > all.back().last))
                if (auto const end = reach(s.at); end + 1 >= s.complete)
                    all.push_back({history_, s.complete - 1, end, s.unix_ms});
        return all;
    }

    /// Whether a state can be restored that has all records up to `last`.
    bool is_whole(position last) const
    {
        auto const all = ranges();
        return last == 0 || (!all.empty() && all.back().last >= last);
    }

    /// Whether every object is sound, as far as is known.
    bool is_sound() const noexcept { return suspects_.empty() && unusable_.empty(); }

    /// Why a snapshot cannot be read, or a pack or a part that the newest state needs.
    error_code unreadable() const
    {
        for (auto const& s : snapshots_)
            if (s.unread && (!s.has_damaged_pack || snapshots_.back().unread))
                return s.unread;
        if (suspects_.empty())
            return {};
        auto const& [first, s] = *suspects_.rbegin();
        return snapshots_.empty() || parts_.at(first).last >= snapshots_.back().at ? s.cause
                                                                                   : error_code();
    }

    /// The size of the parts that have records from this position on.
    std::uint64_t bytes_from(position at) const
    {
        std::uint64_t bytes = 0;
        for (auto p = parts_.rbegin(); p != parts_.rend() && p->second.last >= at; ++p)
            bytes += p->second.size;
        return bytes;
    }

    // -- retention

    /// Gives up what no moment of the last `keep_for` needs. Two snapshots stay, in case of damage.
    void expire(std::uint64_t now_ms, std::chrono::seconds keep_for)
    {
        auto const is_old = [&](std::uint64_t ms) {
            return ms <= now_ms && std::cmp_greater_equal((now_ms - ms) / 1000, keep_for.count());
        };
        while (!older_.empty() && is_old(older_.front().ended_ms) && give_up_older_history()) {
        }
        for (auto s = next_beginning(); s + 1 < snapshots_.size() && is_old(snapshots_[s].unix_ms);
             s = next_beginning())
            begin_with(s);
    }

    /// Keeps a snapshot for each 24th of `keep_for`, if it costs under a tenth of the records since
    /// the last one. History then expires in small steps, and a restore reads few records.
    void space_snapshots(std::chrono::seconds keep_for)
    {
        auto const earns_place = [&](std::size_t i) {
            auto const &before = snapshots_[i - 1], &s = snapshots_[i];
            return s.unix_ms >= before.unix_ms &&
                   std::cmp_greater_equal((s.unix_ms - before.unix_ms) / 1000,
                                          keep_for.count() / 24) &&
                   10 * own_bytes(i) < bytes_from(before.at) - bytes_from(s.at);
        };
        while (give_up_spare_snapshot(earns_place)) {
        }
    }

    /// Shortens the history until it fits: see backup_options::keep_bytes.
    void limit(std::uint64_t bytes_max)
    {
        while (counted_bytes() > bytes_max && shorten()) {
        }
    }

    /// Gives up a spare snapshot, or else the oldest history before its time. False if only the
    /// newest state is left.
    bool shorten()
    {
        if (give_up_spare_snapshot([](std::size_t) { return false; }))
            return true;
        if (!give_up_older_history()) {
            auto const s = next_beginning();
            if (s == snapshots_.size())
                return false;
            begin_with(s);
        }
        ++shortened_;
        return true;
    }

    /// Gives up the packs that no stored snapshot needs, except those for one that is being sent.
    void collect_packs(std::set<std::string> needed)
    {
        if (!unusable_.empty()) // Their packs are unknown, and a newer program may read them.
            return;
        for (auto const& s : snapshots_)
            needed.insert(s.packs.begin(), s.packs.end());
        for (auto const& [name, size] : packs_)
            if (!needed.contains(name))
                give_up(name);
        std::erase_if(packs_, [&](auto const& p) { return !needed.contains(p.first); });
    }

    void give_up(std::string const& name)
    {
        removals_.add(backup_names::in_history(history_, name));
    }

    // -- parts

    /// The smallest run of parts that is worth merging. Empty if there is none.
    parts_type next_merge(std::size_t bytes_max)
    {
        if (doubtful_ && !is_given_up(backup_format::name_of(*doubtful_)))
            doubtful_.reset();
        if (doubtful_ || is_merged_ || parts_.size() < 2 * merged_together)
            return {};
        auto best = std::pair(parts_.end(), parts_.end());
        auto least = ~std::uint64_t{0};
        for (auto from = parts_.begin(); from != parts_.end(); ++from) {
            std::uint64_t size = 0, largest = 0;
            std::size_t count = 0;
            for (auto at = from; at != parts_.end() && size < least; ++at, ++count) {
                // Each merge quadruples a part or fills it, so a record is sent only a few times.
                bool const is_full = size + at->second.size > bytes_max;
                if ((count >= merged_together && largest <= size / 4) || (is_full && count >= 4) ||
                    count == 4 * merged_together) {
                    best = {from, at};
                    least = size;
                }
                if (is_full || suspects_.contains(at->first) ||
                    (at != from && std::prev(at)->second.last + 1 != at->first))
                    break;
                size += at->second.size;
                largest = (std::max)(largest, at->second.size);
            }
        }
        is_merged_ = best.first == parts_.end();
        return {best.first, best.second};
    }

    /// A part whose read has failed, and should be repeated now. The pause doubles while none succeeds.
    parts_type::value_type const* next_probe()
    {
        if (suspects_.empty() || ++idle_ <= pause_)
            return nullptr;
        idle_ = 0;
        pause_ = (std::min)(2 * pause_ + 1, pause_max);
        auto const next = suspects_.upper_bound(probed_);
        probed_ = (next == suspects_.end() ? suspects_.begin() : next)->first;
        return &*parts_.find(probed_);
    }

    // -- the results of I/O

    void first_record_dated(std::uint64_t unix_ms) noexcept { first_record_ms_ = unix_ms; }
    void part_stored(position_range r, std::uint64_t size)
    {
        BOOST_ASSERT(r.first != 0 && !r.empty());
        parts_[r.first] = {r.last, size};
        is_merged_ = false;
    }
    void pack_stored(std::string const& name, std::uint64_t size) { packs_[name] = size; }
    /// No state relies on the snapshots that need this pack any more.
    void pack_damaged(std::string const& name, error_code const& why)
    {
        for (auto& s : snapshots_)
            if (s.packs.contains(name)) {
                s.unread = why;
                s.has_damaged_pack = true;
            }
    }
    /// The next snapshot verifies all chunks that it shares with stored ones.
    void distrust_packs()
    {
        if (!snapshots_.empty())
            snapshots_.back().chunks.clear();
    }
    void snapshot_found(snapshot s)
    {
        BOOST_ASSERT(s.at != 0 && s.complete >= s.at);
        unusable_.erase(s.name);
        auto const place = std::ranges::upper_bound(snapshots_, s.at, {}, &snapshot::at);
        snapshots_.insert(place, std::move(s));
        for (std::size_t i = 0; i + 1 != snapshots_.size(); ++i)
            snapshots_[i].chunks.clear();
    }
    void snapshot_stored(snapshot s)
    {
        snapshot_found(std::move(s));
        for (auto const& name : std::exchange(unusable_, {}))
            give_up(name);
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
            doubtful_ = r;
            return give_up(backup_format::name_of(r));
        }
        for (auto at = parts_.find(r.first); at != parts_.end() && at->first <= r.last;)
            at = give_up_part(at);
        part_stored(r, size);
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        position before = 0;
        for (auto const& [first, part] : parts_)
            if (first <= std::exchange(before, part.last))
                return 1;
        if (!std::ranges::is_sorted(snapshots_, {}, &snapshot::at))
            return 1;
        for (auto const& s : snapshots_)
            for (auto const& pack : s.packs)
                if (!packs_.contains(pack))
                    return 3;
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

    struct older_history {
        std::vector<std::string> names; ///< As in the storage, in the order of their removal.
        std::uint64_t bytes = 0;        ///< Of its records.
        std::uint64_t ended_ms = 0;
    };

    /// A directory may hold other files too.
    static bool is_ours(std::string const& name)
    {
        return backup_format::range_of(name) ||
               backup_names::local(name).starts_with("snapshot-") ||
               name.starts_with("manifest-") || name.starts_with("owner-");
    }

    bool is_given_up(std::string const& name) const
    {
        return removals_.contains(backup_names::in_history(history_, name));
    }

    parts_type::iterator give_up_part(parts_type::iterator part)
    {
        give_up(backup_format::name_of({part->first, part->second.last}));
        suspects_.erase(part->first);
        return parts_.erase(part);
    }

    void give_up_snapshot(std::size_t index)
    {
        give_up(snapshots_[index].name);
        snapshots_.erase(snapshots_.begin() + static_cast<std::ptrdiff_t>(index));
    }

    /// Older histories stay until this one has a state.
    bool give_up_older_history()
    {
        if (older_.empty() || ranges().empty())
            return false;
        for (auto& name : older_.front().names)
            removals_.add(std::move(name));
        older_.erase(older_.begin());
        return true;
    }

    /// The oldest snapshot that makes older objects needless. The number of snapshots if none does.
    std::size_t next_beginning() const
    {
        for (std::size_t i = 0; i != snapshots_.size(); ++i)
            if (auto const& s = snapshots_[i];
                !s.unread && (i != 0 || (!parts_.empty() && parts_.begin()->second.last < s.at)) &&
                (s.complete == s.at || reach(s.at) + 1 >= s.complete))
                return i;
        return snapshots_.size();
    }

    void begin_with(std::size_t index)
    {
        for (; index != 0; --index)
            give_up_snapshot(0);
        while (!parts_.empty() && parts_.begin()->second.last < snapshots_.front().at)
            give_up_part(parts_.begin());
    }

    /// Gives up a snapshot that the one before it and the records replace. It takes the one whose
    /// neighbours are closest, so that the others spread over the history. The newest two stay.
    template <class Stays>
    bool give_up_spare_snapshot(Stays const& stays)
    {
        if (snapshots_.size() <= free_snapshots)
            return false;
        std::size_t best = 0;
        auto least = ~position{0};
        for (std::size_t i = 1; i + 2 < snapshots_.size(); ++i) {
            auto const& before = snapshots_[i - 1];
            auto const distance = snapshots_[i + 1].at - before.at;
            if (distance < least && !before.unread && !stays(i) &&
                reach(before.at) + 1 >= (std::max)(before.complete, snapshots_[i].at)) {
                best = i;
                least = distance;
            }
        }
        if (best != 0)
            give_up_snapshot(best);
        return best != 0;
    }

    /// The size of a snapshot, with the packs that the next one does not share.
    std::uint64_t own_bytes(std::size_t i) const
    {
        auto bytes = snapshots_[i].size;
        for (auto const& pack : snapshots_[i].packs)
            bytes += snapshots_[i + 1].packs.contains(pack) ? 0 : packs_.at(pack);
        return bytes;
    }

    std::uint64_t counted_bytes() const
    {
        auto bytes = bytes_from(1);
        for (auto const& older : older_)
            bytes += older.bytes;
        for (std::size_t i = 0; i + free_snapshots < snapshots_.size(); ++i)
            bytes += own_bytes(i);
        return bytes;
    }

    std::uint32_t history_ = 1;
    parts_type parts_;
    std::vector<snapshot> snapshots_;
    std::map<std::string, std::uint64_t> packs_; ///< With their sizes.
    std::set<std::string> unusable_;             ///< Snapshots that are damaged, or lack a pack.
    std::set<std::string> aside_;                ///< Objects that cannot be read or removed.
    std::vector<older_history> older_;
    backup_removals removals_;
    std::uint64_t first_record_ms_ = 0, shortened_ = 0;

    bool is_merged_ = false; ///< The parts have not changed since none were to merge.
    std::optional<position_range> doubtful_; ///< A merged part that may have been stored.
    std::map<position, suspect> suspects_;   ///< By their first positions.
    position probed_ = 0;                    ///< The suspect that was read last.
    unsigned idle_ = 0, pause_ = 0;          ///< In calls of next_probe().
};

} // namespace perdure::detail

#endif

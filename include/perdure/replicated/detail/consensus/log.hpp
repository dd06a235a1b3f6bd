// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_HPP

#include <perdure/detail/entry_memory.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>
#include <perdure/replicated/detail/consensus/entry_store.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

class lone_member;

class log_retention;
class planned_records;
class replica_core;

/** One member's copy of the replicated log, in memory and on its disk (etcd: `raftLog`).
 *
 *  Besides the entries it holds three facts: the highest promised ballot, the ballot at which the
 *  log was accepted as a whole, and the commit index, chosen(). Committed entries never change.
 *  A later ballot may replace the entries after them.
 *
 *  The disk has a log of records, each of which is a difference. planned_records takes the changes
 *  since the last records, and replay() reads them back. A later record overrides earlier ones. After
 *  a snapshot the log begins anew, and the entries that follow the snapshot are written again: at
 *  once, or in parts.
 *
 *  The log keeps a copy of each entry, in the form of messages and records. So its memory is what
 *  its limits count, and no entry keeps a message or a withdrawn command alive.
 *
 *  Invariants:
 *  1. accepted() <= promised().
 *  2. Committed entries are never truncated, so chosen() <= length().
 *  3. The log knows its last lost entry.
 *  4. The count of bytes is that of the entries.
 *
 *  @par Failures       Entries that the disk lost leave holes. The log never treats a hole as an
 *                      absent entry; see replay_gap().
 *  @par Complexity     amortised O(1) for each entry. Entries after base() are in memory.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class replicated_log {
public:
    /// The disk's id. A new one is drawn if the disk is empty or unreliable. 0 before begin().
    std::uint64_t disk() const { return disk_; }
    /// The number of times that a process has started with this disk.
    std::uint32_t boot() const { return boot_; }

    /// The highest promised ballot (Raft: term and vote). This member refuses all lower ones.
    ballot promised() const { return promised_; }
    /// The accepted ballot. The log holds all entries that its leader began with.
    ballot accepted() const { return accepted_; }
    /// The commit index: up to here the log is final.
    log_index chosen() const { return chosen_; }
    /// The compaction index: entries up to here are no longer in memory.
    log_index base() const { return base_; }
    /// The index of the last entry; 0: there is none.
    log_index length() const { return base_ + entries_.size(); }
    /// The index of the snapshot from which the disk's log continues.
    log_index snapshot() const { return snapshot_; }

    /// A view that is valid until the log changes. Precondition: base() < i <= length().
    detail::encoded_entry at(log_index i) const { return entries_[offset_of(i)]; }
    /// The ballot at which an entry was proposed. Precondition: base() <= i <= length().
    ballot proposed(log_index i) const { return i == base_ ? base_ballot_ : at(i).proposed(); }

    /// The entries from `first` to `last`. They end before a lost entry, or once they have `size`
    /// bytes.
    std::vector<log_entry> entries(log_index first, log_index last,
                                   std::size_t size = ~std::size_t(0)) const
    {
        return batch(first, last, size).decoded();
    }
    /// As entries(), without decoding them.
    detail::entry_batch batch(log_index first, log_index last, std::size_t size) const
    {
        last = (std::min)(last, length());
        if (first > last)
            return {};
        return entries_.batch(offset_of(first), static_cast<std::size_t>(last - first + 1), size);
    }
    /// Whether a change of members is in flight: the last entry is an uncommitted configuration.
    /// No entry may follow it yet.
    bool changes_members() const
    {
        return length() > chosen_ && at(length()).kind() == entry_kind::configuration;
    }

    /// Whether the uncommitted entries have no holes. Only then can a promise report all entries
    /// that this member accepted.
    bool tells_all() const { return last_lost_ <= chosen_; }
    /// Whether the log has no holes, which are entries that the disk lost.
    bool whole() const { return last_lost_ == 0; }

    /// The bytes that the entries take in memory; see replica_options::bytes_kept.
    std::size_t memory() const { return entries_.memory(); }
    /// Whether there are changes to write.
    bool changed() const { return changed_; }
    /// The next records have the entries from here on.
    log_index first_unwritten() const { return first_unwritten_; }

    // -- promising, accepting and committing

    /// Promises a ballot (Raft: votes). Precondition: it is higher than promised().
    void promise(ballot b)
    {
        BOOST_ASSERT(b > promised_);
        promised_ = b;
        changed_ = true;
    }

    /// Appends an entry that this member proposes as leader.
    void append(log_entry const& e)
    {
        push(e);
        changed_ = true;
    }

    /** Replaces the uncommitted entries with those that ballot `b` begins with, and accepts the log
     *  as a whole.
     *
     *  Equal entries stay, on the disk too. Preconditions: b >= promised(), first <= chosen() + 1.
     */
    void adopt(ballot b, log_index first, std::span<log_entry const> entries)
    {
        BOOST_ASSERT(b >= promised_ && first <= chosen_ + 1);
        store_entries(first, entries);
        truncate((std::max)(chosen_, first + entries.size() - 1));
        promised_ = accepted_ = b;
        changed_ = true;
    }

    /// Accepts the unchanged log at ballot `b`. Precondition: b >= promised().
    void adopt(ballot b)
    {
        BOOST_ASSERT(b >= promised_);
        promised_ = accepted_ = b;
        changed_ = true;
    }

    /// Adds entries from the accepted ballot's leader. @returns false, without effect, if earlier
    /// entries are missing. An accept passes `received` in place of `entries`.
    bool extend(log_index first, std::span<log_entry const> entries,
                detail::entry_batch const& received = {})
    {
        if (first > length() + 1)
            return false;
        store_entries(first, entries);
        if (first <= length()) { // The leader has resent some.
            store_entries(first, received.decoded());
        } else if (received.count != 0) {
            first_unwritten_ = (std::min)(first_unwritten_, first);
            changed_ = true;
            for (auto const& part : received.parts)
                entries_.append(part.view());
        }
        return true;
    }

    /// Advances the commit index to `i`, as far as this log has the entries. Precondition: they are
    /// the entries that the group committed.
    void choose(log_index i) { chosen_ = (std::max)(chosen_, (std::min)(i, length())); }

    /// Makes the next records store the commit index, even if nothing else changes.
    void keep_chosen() { changed_ = true; }

    /** Catches up with committed entries from any member. Local entries that contradict them were
     *  never committed, and are dropped with all later ones. The promise stays, so a ballot that
     *  was refused is still refused.
     *
     *  The call has no effect if there is a gap between chosen() and `first`, because the entries
     *  say nothing about the gap.
     *
     *  @returns false if local entries were dropped.
     */
    bool learn(log_index first, std::span<log_entry const> entries)
    {
        if (first > chosen_ + 1 || entries.empty())
            return true;
        bool const agreed = store_entries(first, entries);
        choose(first + entries.size() - 1);
        return agreed;
    }

    // -- snapshots

    /** Compacts the disk's log: continues it from a safe snapshot of the state as of entry `i`,
     *  which was proposed at `b`.
     *
     *  With a snapshot of another member, or one found when the process began, `i` may be anywhere.
     *  Later entries are kept, unless they are known to follow a different entry. Lost entries
     *  among them stay lost, because the snapshot does not cover them. An `i` before base() means
     *  that a later snapshot is gone. The entries in between are then lost, and must be fetched
     *  from other members.
     */
    void go_on_from(log_index i, ballot b)
    {
        if (i < base_) {
            entries_.push_front_lost(static_cast<std::size_t>(base_ - i));
            last_lost_ = (std::max)(last_lost_, base_);
            base_ = i;
            base_ballot_ = b;
        } else if (i > length() || (i > base_ && !is_lost(i) && proposed(i) != b)) {
            entries_.clear();
            last_lost_ = 0;
            chosen_ = base_ = i;
            base_ballot_ = b;
        } else { // Lost entries up to `i` are no longer needed.
            auto covered = (std::min)(i, last_lost_);
            while (covered > base_ && !is_lost(covered))
                --covered;
            drop_through(covered);
            if (base_ == i)
                base_ballot_ = b;
        }
        chosen_ = (std::max)(chosen_, i);
        BOOST_ASSERT(base_ <= i && i <= length()); // The snapshot and the log leave no gap.
        if (i != snapshot_ || b != snapshot_ballot_) {
            // A rewrite in parts that never finishes would never free the disk.
            rewrites_at_once_ = rewrites_at_once_ || i <= snapshot_ || rewritten_ < rewrite_until_;
            snapshot_ = i;
            snapshot_ballot_ = b;
            begins_anew_ = changed_ = true;
        }
    }

    /// Compacts the log in memory: drops entries that the snapshot covers, the oldest first, until
    /// the log takes at most `bytes` of memory; see replica_options::bytes_kept. Entries after
    /// `last` stay.
    void release(std::size_t bytes, log_index last = ~log_index(0))
    {
        drop_surplus(bytes, (std::min)(snapshot_, last));
    }

    /// Call it at regular intervals. The log keeps the memory of dropped entries for new ones, and
    /// these calls free it once few new ones come, or at once if `is_idle`.
    void shrink(bool is_idle = false) { entries_.shrink(is_idle); }
    /// The bytes that shrink(true) would free.
    std::size_t spare_memory() const noexcept { return entries_.spare_memory(); }

    // -- the disk

    /// Whether the next records begin the log anew.
    bool begins_anew() const { return begins_anew_; }
    /// Whether the log has begun anew, and some entries are still only in earlier records.
    bool rewrites() const { return !begins_anew_ && rewritten_ < rewrite_until_; }
    /// Makes the next records rewrite another part of those entries.
    void rewrite_more() { part_is_due_ = changed_ = true; }

    /** Reads back a record. Pass the records in their order.
     *
     *  @param ec     unsupported_version, malformed: the log is as before.
     *  @param state  the last entry of the snapshot that was loaded. The entries after it stay even
     *                if the log continues from a later snapshot, because that one is gone.
     */
    void replay(std::span<std::byte const> record, error_code& ec, log_index state = ~log_index(0))
    {
        auto const r = detail::decode_record(detail::shared_bytes_access::borrow(record), ec);
        // A new disk begins the log anew, even if the record that says so is lost.
        bool const begins = r.anew || (disk_ != 0 && r.disk != disk_);
        if (!ec && (r.length > (begins ? r.snapshot : length()) + r.entries.size() + omitted_max ||
                    (!begins && r.length < base_)))
            ec = errc::malformed;
        if (ec || (!begins && disk_ == 0)) // The beginning that it adds to was trimmed.
            return;
        if (begins)
            replay_beginning(r, state);
        // Such a record begins a write. The later records of that write have all remaining entries,
        // and the earlier ones at those indexes must not count as committed or accepted meanwhile.
        if (r.chosen != chosen_ || r.accepted != accepted_)
            mark_lost_after((std::max)(chosen_, r.first + r.entries.size() - 1));
        has_gap_ = false;
        disk_ = r.disk;
        boot_ = r.boot;
        promised_ = r.promised;
        accepted_ = r.accepted;
        chosen_ = r.chosen;
        truncate(r.length);
        while (length() + 1 < r.first)
            push_lost();
        for (auto const& e : r.entries) {
            auto const i = r.first + static_cast<log_index>(&e - r.entries.data());
            if (i > length()) {
                push(e);
            } else if (i > base_) {
                entries_.replace(offset_of(i), e);
            }
        }
        while (length() < r.length)
            push_lost();
        find_last_lost();
        if (r.anew)
            rewrite_until_ = r.first - 1;
        if (r.first <= rewritten_ + 1)
            rewritten_ = (std::max)(rewritten_, r.first + r.entries.size() - 1);
    }

    /** Reports that records between the last one and the next cannot be read.
     *
     *  Committed entries stay, and the others count as lost. The next record gives their number, and
     *  other members must supply their contents.
     */
    void replay_gap()
    {
        has_gap_ = true;
        mark_lost_after(chosen_);
    }

    /** Ends recovery after the last record, and counts a start of the process.
     *
     *  If records were lost at the end, the promises are unknown. Such a disk gets the new id
     *  `name`, as an empty one does. It keeps its committed entries, and has no vote until the
     *  group admits the new disk. Precondition: `name` is not 0.
     */
    void begin(std::uint64_t name)
    {
        BOOST_ASSERT(name != 0);
        if (has_gap_ || disk_ == 0) {
            auto kept = base_;
            while (kept < chosen_ && !is_lost(kept + 1))
                ++kept;
            chosen_ = kept;
            truncate(kept);
            disk_ = name;
            boot_ = 0;
            promised_ = accepted_ = {};
            has_gap_ = false;
            begins_anew_ = rewrites_at_once_ = true;
        }
        first_unwritten_ = length() + 1;
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        ++boot_;
        changed_ = true;
    }

    /// Raises boot() above `boot`, so that new commands reuse no numbers of earlier ones. This is
    /// necessary if the disk is an older copy of itself, for example.
    void begin_behind(std::uint32_t boot)
    {
        boot_ = (std::max)(boot_, boot + 1);
        changed_ = true;
    }

private:
    friend lone_member;
    friend detail::log_retention;
    friend detail::planned_records;
    friend detail::replica_core;

    // As begin(), but a log that has lost everything keeps entry 1 as lost. All members see from
    // its length that it has a history, even after a restart, and so found no group with it.
    void begin_with_history(std::uint64_t name)
    {
        bool const has_lost_end = has_gap_;
        begin(name);
        if (has_lost_end && length() == 0)
            push_lost();
    }

    // The next records begin the log anew from the same snapshot, if memory has the later entries.
    void rewrite()
    {
        if (base_ <= snapshot_ && !rewrites())
            begins_anew_ = changed_ = true;
    }

    // Before begin(): takes the end of another log, whose `entries` follow its commit index. The
    // committed entries in between become holes. Returns false if a record cannot count that many.
    bool replace_end(ballot accepted, log_index chosen, std::span<log_entry const> entries)
    {
        if (chosen + entries.size() > base_ + omitted_max)
            return false;
        truncate(chosen_);
        while (length() < chosen)
            push_lost();
        choose(chosen);
        store_entries(chosen + 1, entries);
        accepted_ = accepted;
        has_gap_ = false;
        begins_anew_ = rewrites_at_once_ = true;
        return true;
    }

    // As release(), but also drops entries after the snapshot, unless records must still get them.
    // Precondition: go_on_from() will get no index before `last`.
    void release_stored(std::size_t bytes, log_index last)
    {
        if (!begins_anew_ && !rewrites())
            drop_surplus(bytes, (std::min)(last, first_unwritten_ - 1));
    }
    // Whether go_on_from() and begin() would leave a replayed log as it is, and so need no entries.
    bool continues_from(log_index i, ballot b) const
    {
        return snapshot_ == i && snapshot_ballot_ == b && !begins_anew_ && !rewrites() && whole() &&
               !has_gap_;
    }
    void drop_surplus(std::size_t bytes, log_index last)
    {
        if (last > base_)
            drop_through(base_ + entries_.surplus(bytes, offset_of(last) + 1));
    }

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (accepted_ > promised_)
            return 1;
        if (chosen_ > length())
            return 2;
        if (last_lost_ != 0 &&
            (last_lost_ <= base_ || last_lost_ > length() || !is_lost(last_lost_)))
            return 3;
        constexpr std::size_t window = 8; // A long log must not make the check slow.
        std::size_t bytes = 0;
        for (auto i = length(); i > base_ && length() - i < window; --i) {
            if (i > last_lost_ && is_lost(i))
                return 3;
            bytes += at(i).bytes().size();
        }
        if (entries_.size() <= window ? bytes != entries_.bytes() : bytes > entries_.bytes())
            return 4;
        return 0;
    }

    std::size_t offset_of(log_index i) const
    {
        BOOST_ASSERT(i > base_ && i <= length());
        return static_cast<std::size_t>(i - base_ - 1);
    }
    bool is_lost(log_index i) const { return at(i).kind() == entry_kind::lost; }

    // See planned_records::take. `add` gets each record and its entries.
    template <class Add>
    bool plan_records(std::size_t size, std::size_t part, Add const& add)
    {
        log_record r{.disk = disk_,
                     .boot = boot_,
                     .promised = promised_,
                     .accepted = accepted_,
                     .chosen = chosen_,
                     .length = length(),
                     .first = (std::min)(first_unwritten_, length() + 1),
                     .anew = std::exchange(begins_anew_, false),
                     .snapshot = snapshot_,
                     .snapshot_ballot = snapshot_ballot_};
        if (r.anew) {
            if (std::exchange(rewrites_at_once_, false) || part == 0 || !needs_parts(r.first, part))
                r.first = snapshot_ + 1;
            rewritten_ = snapshot_;
            rewrite_until_ = r.first - 1;
            trim_is_due_ = true;
        }
        do
            add_record(r, length(), size, add);
        while (r.first <= length());
        if (std::exchange(part_is_due_, false))
            for (std::size_t bytes = 0; rewrites() && (part == 0 || bytes < part);) {
                r.first = rewritten_ + 1;
                bytes += add_record(r, rewrite_until_, size, add);
                rewritten_ = r.first - 1;
            }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        first_unwritten_ = length() + 1;
        changed_ = false;
        return !rewrites() && std::exchange(trim_is_due_, false);
    }

    // Adds one record that begins at r.first, and returns its size. Advances r.first to the next
    // entry that is not lost.
    template <class Add>
    std::size_t add_record(log_record& r, log_index last, std::size_t size, Add const& add) const
    {
        BOOST_ASSERT(r.accepted <= r.promised && r.chosen <= r.length); // Else replay() refuses it.
        BOOST_ASSERT(r.snapshot <= r.length);
        auto some = batch(r.first, last, size);
        auto const bytes = detail::encoded_size(r, some);
        auto const count = some.count;
        add(r, std::move(some));
        for (r.first += count; r.first <= last && is_lost(r.first);)
            ++r.first;
        r.anew = false;
        return bytes;
    }

    // Whether the entries between the snapshot and `end` exceed one part, and are few enough that
    // replay() accepts a record without them.
    bool needs_parts(log_index end, std::size_t part) const
    {
        std::size_t bytes = 0;
        for (auto i = snapshot_ + 1; i < end && bytes <= part; ++i)
            bytes += at(i).encoded().size();
        return bytes > part && length() - snapshot_ < omitted_max;
    }

    void replay_beginning(log_record const& r, log_index state)
    {
        bool const continues = r.disk == disk_ && r.snapshot >= snapshot_ && r.snapshot <= length();
        // Entries that the record leaves out follow in parts. Until the last part, the records
        // before it are not trimmed.
        bool const has_parts = continues && r.first > r.snapshot + 1;
        // An equal ballot proves that the earlier entries are those that the snapshot had.
        bool const replaces_snapshot = continues && r.snapshot > (std::max)(state, base_) &&
                                       !is_lost(r.snapshot) &&
                                       proposed(r.snapshot) == r.snapshot_ballot;
        if (has_parts || replaces_snapshot) {
            drop_through(replaces_snapshot ? state : r.snapshot);
        } else {
            *this = {};
            base_ = r.snapshot;
        }
        if (!has_parts) // The record and those that follow have all later entries.
            truncate(chosen_ = r.snapshot);
        if (base_ == r.snapshot)
            base_ballot_ = r.snapshot_ballot;
        snapshot_ = rewritten_ = r.snapshot;
        snapshot_ballot_ = r.snapshot_ballot;
        begins_anew_ = rewrites_at_once_ = false;
    }

    void push(log_entry const& e)
    {
        entries_.push_back(e);
        first_unwritten_ = (std::min)(first_unwritten_, length());
    }

    void push_lost()
    {
        entries_.push_back_lost();
        last_lost_ = length();
    }

    void mark_lost_after(log_index last)
    {
        for (auto i = (std::max)(last, base_) + 1; i <= length(); ++i) {
            entries_.mark_lost(offset_of(i));
            last_lost_ = i;
        }
    }

    // Drops the entries up to `last`, which a snapshot or the disk has.
    void drop_through(log_index last)
    {
        if (last <= base_)
            return;
        base_ballot_ = proposed(last);
        for (; base_ != last; ++base_)
            entries_.pop_front();
        if (last_lost_ <= base_)
            last_lost_ = 0;
    }

    // Drops all entries after `last`.
    void truncate(log_index last)
    {
        BOOST_ASSERT(last >= chosen_);
        while (length() > last)
            entries_.pop_back();
        first_unwritten_ = (std::min)(first_unwritten_, length() + 1);
        rewrite_until_ = (std::min)(rewrite_until_, length());
        changed_ = true;
        find_last_lost();
    }

    void find_last_lost()
    {
        last_lost_ = (std::min)(last_lost_, length());
        while (last_lost_ > base_ && !is_lost(last_lost_))
            --last_lost_;
        if (last_lost_ <= base_)
            last_lost_ = 0;
    }

    // Stores entries at their indexes, and keeps equal ones. Returns false if a local entry was
    // dropped.
    bool store_entries(log_index first, std::span<log_entry const> entries)
    {
        bool agreed = true;
        for (auto const& e : entries)
            agreed = store(first++, e) && agreed;
        return agreed;
    }

    bool store(log_index i, log_entry const& e)
    {
        if (i <= base_)
            return true;
        bool const replaces = i <= length();
        if (replaces && is_lost(i)) {
            entries_.replace(offset_of(i), e);
            first_unwritten_ = (std::min)(first_unwritten_, i);
            changed_ = true;
            find_last_lost();
            // Ballots never decrease along the log, so a successor with a lower one is stale.
            if (i < length() && i >= chosen_ && !is_lost(i + 1) && proposed(i + 1) < e.proposed)
                truncate(i);
            return true;
        }
        if (replaces) {
            if (i <= chosen_ || proposed(i) == e.proposed)
                return true;
            truncate(i - 1);
        }
        BOOST_ASSERT(i == length() + 1);
        push(e);
        changed_ = true;
        return !replaces;
    }

    // The most entries that a record may count without containing them.
    static constexpr log_index omitted_max = 1U << 24;

    std::uint64_t disk_ = 0;
    std::uint32_t boot_ = 0;
    ballot promised_;
    ballot accepted_;
    log_index chosen_ = 0;
    log_index base_ = 0;
    ballot base_ballot_;
    detail::entry_store entries_;
    log_index last_lost_ = 0; // the last entry that is lost, or 0
    log_index snapshot_ = 0;
    ballot snapshot_ballot_;
    log_index first_unwritten_ = 1; // entries from here on are not in records yet
    bool changed_ = false;
    bool begins_anew_ = true;
    // The records before the next beginning may lack entries that follow the snapshot.
    bool rewrites_at_once_ = true;
    // The entries between these two are only in records before the last beginning.
    log_index rewritten_ = 0;
    log_index rewrite_until_ = 0;
    bool part_is_due_ = false;
    bool trim_is_due_ =
        false;             // this process wrote the last beginning, and has not trimmed before it
    bool has_gap_ = false; // records were lost after the last one
};

} // namespace perdure::detail

#endif

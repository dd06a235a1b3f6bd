// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_LOG_HPP
#define PERDURE_REPLICATED_CONSENSUS_LOG_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/log_record.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <utility>
#include <vector>

namespace perdure {

/** One member's copy of the replicated log, in memory and on its disk.
 *
 *  Besides the entries it holds three facts: the highest promised ballot, the ballot at which the
 *  log was accepted as a whole, and the commit index, chosen(). Chosen entries never change. A
 *  later ballot may replace the entries after them.
 *
 *  The disk has a log of records, each of which is a difference. take_records() returns the changes
 *  since its last call, and replay() reads them back. A later record overrides earlier ones. After
 *  a snapshot the log begins anew, and the entries that follow the snapshot are written again: at
 *  once, or in parts.
 *
 *  Invariants:
 *  1. accepted() <= promised().
 *  2. Chosen entries are never cut off, so chosen() <= length().
 *  3. The log knows its last lost entry.
 *  4. The count of bytes is that of the entries.
 *
 *  @par Failures       Entries that the disk lost are known to have been there, and are never taken
 *                      for absent: replay_gap().
 *  @par Complexity     amortised O(1) an entry; memory for what is held.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class replicated_log {
public:
    /// The disk's id. A new one is drawn if the disk is empty or unreliable. 0 before begin().
    std::uint64_t disk() const { return disk_; }
    /// The number of times that a process has started with this disk.
    std::uint32_t boot() const { return boot_; }

    ballot promised() const
    {
        return promised_;
    } ///< The highest promised ballot. This member refuses all lower ones.
    ballot accepted() const
    {
        return accepted_;
    } ///< The accepted ballot. The log holds all entries that its leader began with.
    log_index chosen() const { return chosen_; } ///< The commit index: up to here the log is final.
    log_index base() const { return base_; }     ///< Entries up to here are not held any more.
    /// The index of the last entry; 0: there is none.
    log_index length() const { return base_ + entries_.size(); }
    log_index snapshot() const
    {
        return snapshot_;
    } ///< The index of the snapshot from which the disk's log continues.

    /// Precondition: base() < i <= length().
    log_entry const& operator[](log_index i) const
    {
        BOOST_ASSERT(i > base_ && i <= length());
        return entries_[static_cast<std::size_t>(i - base_ - 1)];
    }
    /// The ballot at which an entry was proposed. Precondition: base() <= i <= length().
    ballot proposed(log_index i) const { return i == base_ ? base_ballot_ : (*this)[i].proposed; }

    /// The entries from `first` to `last`. They end before a lost entry, or once they have `size`
    /// bytes.
    std::vector<log_entry> entries(log_index first, log_index last,
                                   std::size_t size = ~std::size_t(0)) const
    {
        std::vector<log_entry> some;
        for (std::size_t taken = 0;
             first <= last && taken < size && (*this)[first].kind != entry_kind::lost; ++first) {
            some.push_back((*this)[first]);
            taken += detail::entry_overhead + some.back().bytes.size();
        }
        return some;
    }
    /// The last entry is a configuration that is not chosen yet: nothing may follow it.
    bool changes_members() const
    {
        return length() > chosen_ && entries_.back().kind == entry_kind::configuration;
    }

    /// Whether no entry after chosen() is lost. Only then can a promise report all entries that
    /// this member accepted.
    bool tells_all() const { return lost_ <= chosen_; }
    /// Whether no entry is lost.
    bool whole() const { return lost_ == 0; }

    /// Whether there are changes to write.
    bool changed() const { return changed_; }

    // -- as a member of Paxos

    /// Precondition: the ballot is higher than any promised.
    void promise(ballot b)
    {
        BOOST_ASSERT(b > promised_);
        promised_ = b;
        changed_ = true;
    }

    /// Appends an entry that this member proposes as leader.
    void append(log_entry e)
    {
        push(std::move(e));
        changed_ = true;
    }

    /** Replaces the entries that are not chosen with those that ballot `b` begins with, and accepts
     *  the log as a whole.
     *
     *  Equal entries stay, on the disk too. Preconditions: b >= promised(), first <= chosen() + 1.
     */
    void adopt(ballot b, log_index first, std::span<log_entry const> entries)
    {
        BOOST_ASSERT(b >= promised_ && first <= chosen_ + 1);
        place(first, entries);
        cut((std::max)(chosen_, first + entries.size() - 1));
        promised_ = accepted_ = b;
        changed_ = true;
    }

    /// Ballot `b` begins with the log as it is here. Precondition: b >= promised().
    void adopt(ballot b)
    {
        BOOST_ASSERT(b >= promised_);
        promised_ = accepted_ = b;
        changed_ = true;
    }

    /// Adds entries from the accepted ballot's leader. @returns false, without effect, if earlier
    /// entries are missing.
    bool extend(log_index first, std::span<log_entry const> entries)
    {
        if (first > length() + 1)
            return false;
        place(first, entries);
        return true;
    }

    /// Marks the entries up to `i` as chosen, as far as this log has them. Precondition: they are
    /// the entries that were chosen.
    void choose(log_index i) { chosen_ = (std::max)(chosen_, (std::min)(i, length())); }

    /// Makes the next records store the commit index, even if nothing else changes.
    void keep_chosen() { changed_ = true; }

    /** Catches up with chosen entries from any member. Local entries that contradict them were
     *  never chosen, and are dropped with all later ones. The promise stays, so a ballot that was
     *  refused is still refused.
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
        bool const agreed = place(first, entries);
        choose(first + entries.size() - 1);
        return agreed;
    }

    // -- snapshots

    /** Continues the disk's log from a safe snapshot of the state as of entry `i`, which was
     *  proposed at `b`.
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
            entries_.insert(entries_.begin(), static_cast<std::size_t>(base_ - i),
                            {.proposed = {}, .kind = entry_kind::lost, .from = {}, .bytes = {}});
            lost_ = (std::max)(lost_, base_);
            base_ = i;
            base_ballot_ = b;
        } else if (i > length() ||
                   (i > chosen_ && (*this)[i].kind != entry_kind::lost && proposed(i) != b)) {
            entries_.clear();
            bytes_ = 0;
            lost_ = 0;
            base_ = i;
            base_ballot_ = b;
        } else { // Lost entries up to `i` are no longer needed.
            auto covered = i;
            while (covered > base_ && (*this)[covered].kind != entry_kind::lost)
                --covered;
            while (base_ < covered)
                give_up_first();
            if (base_ == i)
                base_ballot_ = b;
        }
        chosen_ = (std::max)(chosen_, i);
        BOOST_ASSERT(base_ <= i && i <= length()); // The snapshot and the log leave no gap.
        if (i != snapshot_ || b != snapshot_ballot_) {
            // A rewrite in parts that never finishes would never free the disk.
            at_once_ = at_once_ || i <= snapshot_ || rewritten_ < rewrite_until_;
            snapshot_ = i;
            snapshot_ballot_ = b;
            anew_ = changed_ = true;
        }
    }

    /// Drops entries that the snapshot covers, the oldest first, until at most `bytes` of commands
    /// are held. Entries after `last` stay.
    void release(std::size_t bytes, log_index last = ~log_index(0))
    {
        while (bytes_ > bytes && base_ < (std::min)(snapshot_, last))
            give_up_first();
    }

    // -- the disk

    /** Appends records to `to` that describe the changes since the last call, none much longer than
     *  `size`.
     *
     *  They must be written together or not at all.
     *
     *  @param part  how many bytes of stored entries one call writes again; 0 for all. See
     *               rewrites().
     *  @returns     whether the log may be trimmed before its last new beginning, once these
     *               records are on the disk. Without `part`, these records are that beginning.
     */
    bool take_records(std::size_t size, std::vector<std::vector<std::byte>>& to,
                      std::size_t part = 0)
    {
        log_record r{.disk = disk_,
                     .boot = boot_,
                     .promised = promised_,
                     .accepted = accepted_,
                     .chosen = chosen_,
                     .length = length(),
                     .first = (std::min)(unsaved_, length() + 1),
                     .anew = std::exchange(anew_, false),
                     .snapshot = snapshot_,
                     .snapshot_ballot = snapshot_ballot_};
        if (r.anew) {
            if (std::exchange(at_once_, false) || part == 0 || !in_parts(r.first, part))
                r.first = snapshot_ + 1;
            rewritten_ = snapshot_;
            rewrite_until_ = r.first - 1;
            trims_ = true;
        }
        do
            add_record(r, length(), size, to);
        while (r.first <= length());
        if (std::exchange(part_is_due_, false))
            for (std::size_t bytes = 0; rewrites() && (part == 0 || bytes < part);) {
                r.first = rewritten_ + 1;
                add_record(r, rewrite_until_, size, to);
                rewritten_ = r.first - 1;
                bytes += to.back().size();
            }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        unsaved_ = length() + 1;
        changed_ = false;
        return !rewrites() && std::exchange(trims_, false);
    }

    /// Whether the next records begin the log anew.
    bool begins_anew() const { return anew_; }
    /// Whether the log has begun anew, and some entries are still only in earlier records.
    bool rewrites() const { return !anew_ && rewritten_ < rewrite_until_; }
    /// Makes the next records rewrite another part of those entries.
    void rewrite_more() { part_is_due_ = changed_ = true; }

    /** Reads back a record from take_records(). Pass the records in their order.
     *
     *  @param ec  unsupported_version, malformed: the log is as before.
     */
    void replay(std::span<std::byte const> record, error_code& ec)
    {
        auto const r = decode_log_record(record, ec);
        if (!ec && r.length > (r.anew ? r.snapshot : length()) + r.entries.size() + unseen_max)
            ec = errc::malformed;
        if (ec || (!r.anew && disk_ == 0)) // The beginning that it adds to was trimmed.
            return;
        if (r.anew)
            replay_beginning(r);
        gap_ = false;
        disk_ = r.disk;
        boot_ = r.boot;
        promised_ = r.promised;
        accepted_ = r.accepted;
        chosen_ = r.chosen;
        cut(r.length);
        while (length() + 1 < r.first)
            push_lost();
        for (auto const& e : r.entries) {
            auto const i = r.first + static_cast<log_index>(&e - r.entries.data());
            if (i > length()) {
                push(e);
            } else if (i > base_) {
                bytes_ = bytes_ - entry(i).bytes.size() + e.bytes.size();
                entry(i) = e;
            }
        }
        while (length() < r.length)
            push_lost();
        find_lost();
        if (r.anew)
            rewrite_until_ = r.first - 1;
        if (r.first <= rewritten_ + 1)
            rewritten_ = (std::max)(rewritten_, r.first + r.entries.size() - 1);
    }

    /** Records between the last one and the next cannot be read.
     *
     *  Chosen entries stay, and the others count as lost. The next record gives their number, and
     *  other members must supply their contents.
     */
    void replay_gap()
    {
        gap_ = true;
        for (auto i = chosen_ + 1; i <= length(); ++i)
            lose(i);
    }

    /** After the last record: a process begins with this disk.
     *
     *  If records were lost at the end, the promises are unknown. Such a disk gets the new id
     *  `name`, as an empty one does. It keeps its chosen entries, and has no vote until the group
     *  admits the new disk. Precondition: `name` is not 0.
     */
    void begin(std::uint64_t name)
    {
        BOOST_ASSERT(name != 0);
        if (gap_ || disk_ == 0) {
            auto kept = base_;
            while (kept < chosen_ && (*this)[kept + 1].kind != entry_kind::lost)
                ++kept;
            chosen_ = kept;
            cut(kept);
            disk_ = name;
            boot_ = 0;
            promised_ = accepted_ = {};
            gap_ = false;
            anew_ = at_once_ = true;
        }
        unsaved_ = length() + 1;
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        ++boot_;
        changed_ = true;
    }

    /// Reports that the disk is an older copy of itself, and that processes have already started
    /// with it `boot` times.
    void begin_behind(std::uint32_t boot)
    {
        boot_ = (std::max)(boot_, boot + 1);
        changed_ = true;
    }

private:
    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (accepted_ > promised_)
            return 1;
        if (chosen_ > length())
            return 2;
        if (lost_ != 0 &&
            (lost_ <= base_ || lost_ > length() || (*this)[lost_].kind != entry_kind::lost))
            return 3;
        constexpr std::size_t window = 8; // A long log must not make the check slow.
        std::size_t bytes = 0;
        for (auto i = length(); i > base_ && length() - i < window; --i) {
            if (i > lost_ && (*this)[i].kind == entry_kind::lost)
                return 3;
            bytes += (*this)[i].bytes.size();
        }
        if (entries_.size() <= window ? bytes != bytes_ : bytes > bytes_)
            return 4;
        return 0;
    }

    // Adds one record that begins at r.first. Then advances r.first to the next entry that is not
    // lost.
    void add_record(log_record& r, log_index last, std::size_t size,
                    std::vector<std::vector<std::byte>>& to) const
    {
        BOOST_ASSERT(r.accepted <= r.promised && r.chosen <= r.length); // Else replay() refuses it.
        BOOST_ASSERT(r.snapshot <= r.length);
        r.entries = entries(r.first, last, size);
        to.push_back(encode_log_record(r));
        for (r.first += r.entries.size();
             r.first <= last && (*this)[r.first].kind == entry_kind::lost;)
            ++r.first;
        r.anew = false;
    }

    // Whether the entries between the snapshot and `end` exceed one part, and are few enough that
    // replay() accepts a record without them.
    bool in_parts(log_index end, std::size_t part) const
    {
        std::size_t bytes = 0;
        for (auto i = snapshot_ + 1; i < end && bytes <= part; ++i)
            bytes += detail::entry_overhead + (*this)[i].bytes.size();
        return bytes > part && length() - snapshot_ < unseen_max;
    }

    void replay_beginning(log_record const& r)
    {
        // Entries that it leaves out follow in parts. Until the last part, the records before it are not trimmed.
        if (r.first > r.snapshot + 1 && r.disk == disk_ && r.snapshot >= base_ &&
            r.snapshot <= length()) {
            while (base_ < r.snapshot)
                give_up_first();
        } else {
            *this = {};
        }
        base_ = snapshot_ = rewritten_ = r.snapshot;
        base_ballot_ = snapshot_ballot_ = r.snapshot_ballot;
        anew_ = at_once_ = false;
    }

    void push(log_entry e)
    {
        bytes_ += e.bytes.size();
        entries_.push_back(std::move(e));
        unsaved_ = (std::min)(unsaved_, length());
    }

    void push_lost()
    {
        entries_.emplace_back().kind = entry_kind::lost;
        lost_ = length();
    }

    log_entry& entry(log_index i) { return entries_[static_cast<std::size_t>(i - base_ - 1)]; }

    void lose(log_index i)
    {
        bytes_ -= entry(i).bytes.size();
        entry(i) = {.proposed = {}, .kind = entry_kind::lost, .from = {}, .bytes = {}};
        lost_ = (std::max)(lost_, i);
    }

    // Drops the oldest entry, which a snapshot covers.
    void give_up_first()
    {
        BOOST_ASSERT(!entries_.empty() && bytes_ >= entries_.front().bytes.size());
        base_ballot_ = entries_.front().proposed;
        bytes_ -= entries_.front().bytes.size();
        entries_.pop_front();
        if (lost_ <= ++base_)
            lost_ = 0;
    }

    // Drops all entries after `last`.
    void cut(log_index last)
    {
        BOOST_ASSERT(last >= chosen_);
        for (; length() > last; entries_.pop_back())
            bytes_ -= entries_.back().bytes.size();
        unsaved_ = (std::min)(unsaved_, length() + 1);
        rewrite_until_ = (std::min)(rewrite_until_, length());
        changed_ = true;
        find_lost();
    }

    void find_lost()
    {
        lost_ = (std::min)(lost_, length());
        while (lost_ > base_ && (*this)[lost_].kind != entry_kind::lost)
            --lost_;
        if (lost_ <= base_)
            lost_ = 0;
    }

    // Stores entries at their indexes, and keeps equal ones. Returns false if a local entry was
    // dropped.
    bool place(log_index first, std::span<log_entry const> entries)
    {
        bool agreed = true;
        for (auto i = first; i != first + entries.size(); ++i) {
            auto const& e = entries[static_cast<std::size_t>(i - first)];
            if (i <= base_)
                continue;
            if (i <= length()) {
                auto& own = entry(i);
                if (own.kind == entry_kind::lost) {
                    own = e;
                    bytes_ += e.bytes.size();
                    unsaved_ = (std::min)(unsaved_, i);
                    changed_ = true;
                    find_lost();
                    // Ballots never decrease along the log, so a successor with a lower one is
                    // stale.
                    if (i < length() && i >= chosen_ && (*this)[i + 1].kind != entry_kind::lost &&
                        (*this)[i + 1].proposed < e.proposed)
                        cut(i);
                    continue;
                }
                if (i <= chosen_ || own.proposed == e.proposed)
                    continue;
                cut(i - 1);
                agreed = false;
            }
            BOOST_ASSERT(i == length() + 1);
            push(e);
            changed_ = true;
        }
        return agreed;
    }

    // The most entries that a record may count without containing them.
    static constexpr log_index unseen_max = 1U << 24;

    std::uint64_t disk_ = 0;
    std::uint32_t boot_ = 0;
    ballot promised_;
    ballot accepted_;
    log_index chosen_ = 0;
    log_index base_ = 0;
    ballot base_ballot_;
    std::deque<log_entry> entries_;
    std::size_t bytes_ = 0; // of all entries
    log_index lost_ = 0;    // the last entry that is lost, or 0
    log_index snapshot_ = 0;
    ballot snapshot_ballot_;
    log_index unsaved_ = 1; // entries from here on are not in records yet
    bool changed_ = false;
    bool anew_ = true;
    bool at_once_ =
        true; // the records before the next beginning may lack entries that follow the snapshot
    log_index rewritten_ = 0,
              rewrite_until_ =
                  0; // entries between them are only in records before the last beginning
    bool part_is_due_ = false;
    bool trims_ =
        false;         // the last beginning was made here, and has not freed the records before it
    bool gap_ = false; // records were lost after the last one
};

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_OLDER_ENTRIES_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_OLDER_ENTRIES_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/log/entry_positions.hpp>
#include <perdure/replicated/detail/group/log/entry_scan.hpp>
#include <perdure/replicated/detail/group/log/log_beginnings.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Committed entries on their way to one reader, which is a member or a backup.
struct entry_stream {
    log_index first = 0;
    std::deque<log_entry> entries{};
    bool wants_more = false; ///< The reader waits for the disk.
    bool is_reading = false;
    std::shared_ptr<entry_scan> scan{};
    shared_function<void()> wake{};  ///< The runner calls it after each read, unless it is empty.
    log_index first_at_snapshot = 0; ///< Of a backup: `first` at the member's last snapshot.
    unsigned snapshots_behind = 0;   ///< The backup has been reading the disk for so many.
    bool is_stalled = false;         ///< The log's trim no longer waits for the backup.

    log_index end() const noexcept { return first + entries.size(); }
};

/* Reads the entries that a replica has dropped from memory, for members that lag and for backups.
 *
 * If the disk cannot supply them, the replica names a snapshot that may not exist yet, and the other
 * member's fetch makes this one save its state. After a shortage of descriptors or memory, the read
 * is repeated a tick later instead.
 *
 * The disk keeps the entries that a backup lacks, unless it reads none from one snapshot to the next,
 * or has not caught up after several. It also keeps those after a snapshot that a member fetches from
 * here. Under load, that member would otherwise need the next snapshot as soon as it has this one.
 *
 * Invariant: each reader has at most one read in flight.
 */
class older_entries {
public:
    older_entries(replica_core& r, entry_positions const& positions,
                  log_beginnings const& beginnings)
        : replica_(r), positions_(positions), beginnings_(beginnings)
    {
    }

    /// The runner can read the log. Without this call, entries stay until a snapshot covers them.
    void enable()
    {
        is_enabled_ = true;
        limit_dropping(0);
    }

    log_index first() const { return replica_.first_readable(); }
    bool is_only_on_disk(log_index i) const { return i >= first() && i <= replica_.log().base(); }
    /// Whether step() must repeat a read, or a trim waits for a reader.
    bool is_busy() const noexcept
    {
        return retry_at_.has_value() || holds_log_ || !fetches_.empty();
    }

    /// Lowers `last` to the entry after which readers need the disk's entries.
    log_index needed(log_index last)
    {
        holds_log_ = false;
        for (auto const& weak : backups_)
            if (auto const s = weak.lock();
                s && !s->is_stalled && s->end() <= last && is_enabled_ && s->end() >= first()) {
                last = s->end() - 1;
                holds_log_ = true;
            }
        for (auto const& f : fetches_)
            last = (std::min)(last, f.reached);
        return last;
    }
    /// A member asks for a part of a snapshot at this entry or a later one.
    void on_fetch(member_id by, log_index reaching, time_point now)
    {
        if (!is_enabled_)
            return;
        auto f = std::ranges::find(fetches_, by, &fetch::member);
        if (f == fetches_.end())
            f = fetches_.insert(f, fetch());
        if (f->member != by || f->snapshot != reaching)
            *f = {.member = by, .snapshot = reaching, .reached = reaching};
        f->advanced_at = now;
    }
    void on_snapshot()
    {
        for (auto& f : fetches_) // The entries may take four times as long as the snapshot did.
            f.snapshots_left += f.reached == f.snapshot ? 4 : -1;
        for (auto const& weak : backups_)
            if (auto const s = weak.lock()) {
                s->snapshots_behind = is_only_on_disk(s->end()) ? s->snapshots_behind + 1 : 0;
                s->is_stalled = std::exchange(s->first_at_snapshot, s->first) == s->first ||
                                s->snapshots_behind > snapshots_behind_max;
            }
    }

    /// Begins a stream for a backup. The replica keeps the entries that it lacks, as for a member.
    std::shared_ptr<entry_stream> follow(log_index from, shared_function<void()> wake)
    {
        auto made = new_shared<entry_stream>();
        made->first = from;
        made->wake = std::move(wake);
        backups_.push_back(made);
        return made;
    }

    /// Call it before each step of the replica.
    /// @param last  The replica must keep the entries after this one.
    void limit_dropping(log_index last)
    {
        if (!is_enabled_)
            return;
        auto const& log = replica_.log();
        for (auto const& weak : backups_)
            if (auto const s = weak.lock();
                s && s->end() > log.base() && log.memory() <= replica_.options().bytes_waiting_max)
                last = (std::min)(last, (std::max)(s->end() - 1, replica_.overdue_until()));
        auto const oldest = (std::min)(beginnings_.oldest(), log.snapshot());
        replica_.set_readable({(std::max)(oldest, unreadable_), last});
    }

    /// Whether step() has a reader or a pause to look after.
    bool has_work(std::vector<entry_read> const& wanted) const
    {
        return !wanted.empty() || !members_.empty() || !backups_.empty() || !fetches_.empty() ||
               has_met_shortage_ || retry_at_;
    }
    /// Call it after each step of the replica, with its disk_requests::reads.
    void step(std::vector<entry_read> const& wanted, time_point now, group_effects& out)
    {
        if (std::exchange(has_met_shortage_, false))
            retry_at_ = now + replica_.options().election_timeout / ticks_per_election_timeout;
        else if (retry_at_ && now >= *retry_at_)
            retry_at_.reset();
        follow_fetches(now);
        for (auto const& r : wanted) {
            auto& s = members_[r.member];
            s.first = r.first;
            read(s, out);
        }
        members_.erase_if([this](auto const& m) {
            return !m.second.is_reading && !replica_.streams_to(m.first);
        });
        backups_.erase_if([](auto const& weak) { return weak.expired(); });
        for (auto const& weak : backups_)
            if (auto const s = weak.lock(); s->wants_more)
                read(*s, out);
    }

    struct read_outcome {
        shared_function<void()> wake{}; ///< See entry_stream::wake.
        log_index failed = 0;           ///< An entry that cannot be read, if that is news; else 0.
    };
    /// One of group_effects::reads has ended. @param front  the log's first record
    read_outcome on_read(entry_scan& scan, error_code ec, position front)
    {
        auto const [s, member] = stream_of(scan);
        if (!s)
            return {};
        BOOST_ASSERT(s->is_reading);
        s->is_reading = false;
        auto i = scan.next - scan.found.size();
        if (member != 0) {
            s->first = (std::max)(s->first, scan.next);
            replica_.entries_read({member, i}, std::exchange(scan.found, {}));
        }
        for (auto& e : std::exchange(scan.found, {}))
            if (i++ == s->end()) // Else the reader has moved on.
                s->entries.push_back(std::move(e));
        s->wants_more = s->wants_more && s->entries.empty();
        if (ec)
            s->scan = nullptr;
        bool has_failed = false;
        if (is_shortage(ec)) {
            has_met_shortage_ = true;
            has_failed = !is_short_;
        } else if (ec && scan.from >= front && is_only_on_disk(s->end())) { // Else it met a trim.
            unreadable_ = replica_.log().base();
            limit_dropping(0); // The reader must learn that before the next step.
            has_failed = true;
        }
        is_short_ = is_shortage(ec);
        return {s->wake, has_failed ? s->end() : 0};
    }

private:
    static constexpr unsigned snapshots_behind_max = 8;

    struct fetch {
        member_id member = 0;
        log_index snapshot = 0;
        log_index reached = 0; ///< The member needs the entries after this one.
        time_point advanced_at{};
        int snapshots_left = snapshots_behind_max;
    };

    /// Forgets the members that have caught up, are silent, or do not advance.
    void follow_fetches(time_point now)
    {
        auto const timeout = replica_.longest_timeout();
        for (auto f = fetches_.begin(); f != fetches_.end();) {
            auto const* const r = replica_.others().find(f->member);
            if (r && r->chosen > f->reached) {
                f->reached = r->chosen;
                f->advanced_at = now;
            }
            // A large snapshot takes long to load, and its transfer outlasts a lost connection.
            bool const lasts = r && r->chosen < (std::max)(f->snapshot, replica_.log().base()) &&
                               r->asked >= now - 100 * timeout &&
                               f->advanced_at >= now - 200 * timeout && f->snapshots_left > 0;
            f = lasts ? f + 1 : fetches_.erase(f);
        }
    }

    void read(entry_stream& s, group_effects& out)
    {
        if (s.is_reading || retry_at_ || !is_only_on_disk(s.end()))
            return;
        if (!s.scan || !s.scan->can_find(s.end()))
            s.scan = new_shared<entry_scan>(entry_scan{
                .disk = replica_.log().disk(), .from = positions_.find(s.end()), .next = s.end()});
        s.scan->committed = replica_.dropped_ballots();
        s.is_reading = true;
        out.reads.push_back(s.scan);
    }

    /// The stream, which may be null, and its member; 0 for a backup.
    std::pair<entry_stream*, member_id> stream_of(entry_scan const& scan)
    {
        for (auto& [id, s] : members_)
            if (s.scan.get() == &scan)
                return {&s, id};
        for (auto const& weak : backups_)
            if (auto const s = weak.lock(); s && s->scan.get() == &scan)
                return {s.get(), 0};
        return {};
    }

    replica_core& replica_;
    entry_positions const& positions_;
    log_beginnings const& beginnings_;
    std::vector<fetch> fetches_;
    bool is_enabled_ = false;
    bool holds_log_ = false;        ///< For a backup.
    bool is_short_ = false;         ///< The last read has met a shortage.
    log_index unreadable_ = 0;      ///< A read has failed, so the entries up to here count as gone.
    bool has_met_shortage_ = false; ///< Since the last step.
    std::optional<time_point> retry_at_; ///< After a shortage, no read begins before this time.
    id_map<member_id, entry_stream> members_; ///< The replica holds their entries.
    fifo<std::weak_ptr<entry_stream>> backups_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_OLDER_ENTRIES_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_OLDER_ENTRIES_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/detail/replica_access.hpp>
#include <perdure/replicated/consensus/detail/ticks.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/entry_positions.hpp>
#include <perdure/replicated/group/detail/entry_scan.hpp>
#include <perdure/replicated/group/detail/group_effects.hpp>
#include <perdure/replicated/group/detail/log_beginnings.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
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

/* Serves the entries that a replica has dropped from memory before a snapshot covered them. They
 * come from the member's log on disk, and go to members that lag and to backups.
 *
 * A replica answers a request for such entries by naming a snapshot that does not exist yet. This
 * class sends the entries instead. If the disk cannot supply them, that answer leaves after all, and
 * the other member's fetch makes this one save its state. After a shortage of descriptors or memory,
 * it reads again a tick later instead.
 *
 * A member asks for more after each message, which acknowledges it. Each acknowledgement allows one
 * more message in flight, up to `messages_under_way`, so a distant member overtakes the load too.
 * Its stream continues with the entries in memory. The replica would send only one message for each
 * round trip, so under load it would drop them before the member has them.
 *
 * The disk keeps the entries that a backup lacks, unless it reads none from one snapshot to the next,
 * or has not caught up after several.
 *
 * Invariant: each reader has at most one read in flight.
 */
class older_entries {
public:
    older_entries(replica& r, entry_positions const& positions, log_beginnings const& beginnings)
        : replica_(r), positions_(positions), beginnings_(beginnings)
    {
    }

    /// The runner can read the log. Without this call, entries stay until a snapshot covers them.
    void enable() noexcept { is_enabled_ = true; }

    /// The first entry that is in memory, or can be read from the disk.
    log_index first() const
    {
        auto const& log = replica_.log();
        auto const known = replica_access::dropped_ballots(replica_).first(log);
        return (std::min)(log.base(), (std::max)({oldest(), known, unreadable_})) + 1;
    }
    bool is_only_on_disk(log_index i) const { return i >= first() && i <= replica_.log().base(); }
    /// Whether step() still has something to end or to repeat, or a trim waits for a backup.
    bool is_busy() const noexcept
    {
        return !members_.empty() || retry_at_.has_value() || holds_log_;
    }

    /// Lowers `last` to the entry after which backups need the disk's entries.
    log_index needed(log_index last)
    {
        holds_log_ = false;
        for (auto const& weak : backups_)
            if (auto const s = weak.lock();
                s && !s->is_stalled && s->end() <= last && is_enabled_ && s->end() >= first()) {
                last = s->end() - 1;
                holds_log_ = true;
            }
        return last;
    }
    void on_snapshot()
    {
        constexpr unsigned snapshots_behind_max = 8;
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
        auto made = std::make_shared<entry_stream>();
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
                s && s->end() > log.base() && log.memory() <= options().bytes_waiting_max)
                last = (std::min)(last, s->end() - 1);
        replica_access::drop_stored_until(replica_, last, oldest());
    }

    /// Call it after each step of the replica, whose messages it changes.
    void step(time_point now, group_effects& out)
    {
        replica_access::withhold_answers(replica_, [&](member_id to, log_index first) {
            if (!is_only_on_disk(first) && !continues_in_memory(to, first))
                return false;
            on_request(to, first, now);
            return true;
        });
        if (std::exchange(has_met_shortage_, false))
            retry_at_ = now + tick();
        else if (retry_at_ && now >= *retry_at_)
            retry_at_.reset();
        for (auto& m : members_) {
            send(m);
            m.stream.wants_more = m.next == m.stream.end() && m.next <= m.last;
            read(m.stream, out);
        }
        std::erase_if(members_, [&](lagging_member const& m) {
            return !m.stream.is_reading && now - m.asked_at > 2 * options().election_timeout;
        });
        std::erase_if(backups_, [](auto const& weak) { return weak.expired(); });
        for (auto const& weak : backups_)
            read(*weak.lock(), out);
    }

    struct read_outcome {
        shared_function<void()> wake{}; ///< See entry_stream::wake.
        log_index failed = 0;           ///< An entry that cannot be read, if that is news; else 0.
    };
    /// One of group_effects::reads has ended. @param front  the log's first record
    read_outcome on_read(entry_scan& scan, error_code ec, position front)
    {
        auto* const s = stream_of(scan);
        if (!s)
            return {};
        BOOST_ASSERT(s->is_reading);
        s->is_reading = false;
        auto i = scan.next - scan.found.size();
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
            has_failed = true;
        }
        is_short_ = is_shortage(ec);
        return {s->wake, has_failed ? s->end() : 0};
    }

private:
    struct lagging_member {
        member_id id = 0;
        entry_stream stream{};              ///< From the first entry that is not acknowledged.
        log_index next = 0;                 ///< The next entry to send.
        log_index last = 0;                 ///< The applied index at its last request.
        std::vector<log_index> in_flight{}; ///< The last entry of each message.
        std::size_t window = 1;             ///< The most messages in flight.
        time_point asked_at{};
    };

    replica_options const& options() const { return replica_access::options(replica_); }
    log_index oldest() const { return (std::min)(beginnings_.oldest(), replica_.log().snapshot()); }
    std::chrono::nanoseconds tick() const
    {
        return options().election_timeout / ticks_per_election_timeout;
    }

    bool continues_in_memory(member_id id, log_index first) const
    {
        auto const m = std::ranges::find(members_, id, &lagging_member::id);
        return m != members_.end() && first >= m->stream.first && first > replica_.log().base() &&
               first <= replica_.point().index;
    }

    void on_request(member_id from, log_index first, time_point now)
    {
        auto m = std::ranges::find(members_, from, &lagging_member::id);
        if (m == members_.end()) {
            m = members_.insert(m, {.id = from});
        } else if (first > m->stream.first) {
            m->window = std::min<std::size_t>(m->window + 1, options().messages_under_way);
        } else if (first < m->stream.first || now - m->asked_at < tick()) {
            return; // It is outdated. If it is not, the member repeats it until the stream ends.
        } else {    // A message was lost.
            m->next = first;
            m->in_flight.clear();
            m->window = 1;
        }
        auto& s = m->stream;
        auto const received = static_cast<std::ptrdiff_t>((std::min)(first, s.end()) - s.first);
        s.entries.erase(s.entries.begin(), s.entries.begin() + received);
        s.first = first;
        std::erase_if(m->in_flight, [first](log_index last) { return last < first; });
        m->next = (std::max)(m->next, first);
        m->last = replica_.point().index;
        m->asked_at = now;
    }

    void send(lagging_member& m)
    {
        auto const& log = replica_.log();
        while (m.next <= m.last && m.in_flight.size() < m.window) {
            if (m.next == m.stream.end() && m.next > log.base())
                for (auto& e : log.entries(m.next, m.last, options().message_bytes))
                    m.stream.entries.push_back(std::move(e));
            auto const end = (std::min)(m.stream.end(), m.last + 1);
            if (m.next == end)
                return; // It waits for the disk.
            std::vector<log_entry> some;
            auto const first = m.next;
            for (std::size_t bytes = 0; m.next < end && bytes < options().message_bytes; ++m.next) {
                some.push_back(m.stream.entries[static_cast<std::size_t>(m.next - m.stream.first)]);
                bytes += entry_overhead + some.back().bytes.size();
            }
            replica_access::answer(replica_, m.id, first, std::move(some));
            m.in_flight.push_back(m.next - 1);
        }
    }

    void read(entry_stream& s, group_effects& out)
    {
        if (s.is_reading || !s.wants_more || retry_at_ || !is_only_on_disk(s.end()))
            return;
        if (!s.scan || !s.scan->can_find(s.end()))
            s.scan = std::make_shared<entry_scan>(entry_scan{
                .disk = replica_.log().disk(), .from = positions_.find(s.end()), .next = s.end()});
        s.scan->committed = replica_access::dropped_ballots(replica_);
        s.is_reading = true;
        out.reads.push_back(s.scan);
    }

    entry_stream* stream_of(entry_scan const& scan)
    {
        for (auto& m : members_)
            if (m.stream.scan.get() == &scan)
                return &m.stream;
        for (auto const& weak : backups_)
            if (auto const s = weak.lock(); s && s->scan.get() == &scan)
                return s.get();
        return nullptr;
    }

    replica& replica_;
    entry_positions const& positions_;
    log_beginnings const& beginnings_;
    bool is_enabled_ = false;
    bool holds_log_ = false;        ///< For a backup.
    bool is_short_ = false;         ///< The last read has met a shortage.
    log_index unreadable_ = 0;      ///< A read has failed, so the entries up to here count as gone.
    bool has_met_shortage_ = false; ///< Since the last step.
    std::optional<time_point> retry_at_; ///< After a shortage, no read begins before this time.
    std::vector<lagging_member> members_;
    std::vector<std::weak_ptr<entry_stream>> backups_;
};

} // namespace perdure::detail

#endif

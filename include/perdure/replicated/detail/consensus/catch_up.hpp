// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_CATCH_UP_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_CATCH_UP_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/following.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Notices that a member applies nothing although others are ahead, and requests their committed
 * entries. Any member can serve them, so catching up needs no leader.
 *
 * `group` is the group from which the member may catch up; 0: none yet.
 */
class catch_up {
public:
    void on_heartbeat(member_view const& me, message const& m, std::uint64_t group)
    {
        if (m.group == group && m.chosen > me.applied.index && !me.heartbeats.find(m.from))
            unknown_peer_ = m.from;
    }

    /// The sender of a snapshot keeps the entries after it, which the others may have dropped. So
    /// their snapshots are declined while that member supplies entries, even while it reconnects.
    void on_response(member_view const& me, message const& m, following& follower,
                     replicated_log& log, outbox& out, time_point now)
    {
        // A second stream would bring the same entries, over the same link. The leader's takes
        // over, because only that one can end with a sync.
        if (m.from == log.promised().member && !m.entries.empty())
            streamer_ = m.from;
        if (m.from == streamer_ && m.entries.empty())
            streamed_ticks_ = 0;
        if (streamed_ticks_ != 0 && m.from != streamer_ && !m.entries.empty())
            return;
        auto const* const source = source_ticks_ != 0 ? me.heartbeats.find(source_) : nullptr;
        if (source && m.from != source_ && m.snapshot != 0 && may_supply(me, *source, now))
            return follower.ask(source_, me.applied.index, log, out);
        if (source && m.from == source_)
            source_ticks_ = m.snapshot > me.applied.index ? 0 : source_patience;
        auto const chosen = log.chosen();
        follower.learned(m, me.applied.index, log, out);
        if (log.chosen() > chosen && me.connections.is_connected(m.from)) {
            streamer_ = m.from;
            streamed_ticks_ = m.chosen > log.chosen() ? ticks_per_election_timeout : 0;
            if (streamed_ticks_ != 0) {
                source_ = m.from;
                source_ticks_ = source_patience;
            }
        }
        if (out.next().fetch != 0)
            source_ = out.next().fetch_from;
    }
    /// The leader's connection has delivered new entries, so the next ones are likely on their way.
    void on_appended() { supplied_ticks_ = ticks_per_election_timeout; }
    void on_disconnected(member_id id)
    {
        if (id == streamer_)
            streamed_ticks_ = 0;
    }
    void on_installed() { source_ticks_ = source_patience; }
    /// The other members that are ahead take turns as the source. Otherwise the first offer would
    /// win again, and a leader that cannot read its snapshot makes one at each tick.
    void on_fetch_failed(member_view const& me, time_point now)
    {
        auto const* const failed = me.heartbeats.find(source_);
        auto const& reports = me.heartbeats.reports();
        for (std::size_t i = 0; failed && i != reports.size(); ++i) {
            auto const& r = reports[++next_source_ % reports.size()];
            if (&r != failed && r.group == failed->group && r.chosen > me.applied.index &&
                r.diverged == 0 && me.is_active(r, now)) {
                source_ = r.id;
                source_ticks_ = source_patience;
                return;
            }
        }
    }

    void tick(member_view const& me, std::uint64_t group, following& follower, outbox& out,
              time_point now)
    {
        if (source_ticks_ != 0 && !me.connections.is_arriving(source_))
            --source_ticks_;
        if (supplied_ticks_ != 0)
            --supplied_ticks_;
        if (streamed_ticks_ != 0 && !me.connections.is_arriving(streamer_))
            --streamed_ticks_;
        auto const applied = me.applied.index;
        if (applied != applied_at_tick_ || follower.is_fetching())
            fruitless_ticks_ = 0;
        if (std::exchange(applied_at_tick_, applied) != applied || me.role.leading() ||
            group == 0 || me.is_stalled || !held_request_.empty())
            return;
        // Another source would only send the same entries. Accepts fill no holes, though.
        if (me.log.whole() && (supplied_ticks_ != 0 || me.is_receiving(now)))
            return;
        if (streamed_ticks_ != 0)
            return follower.ask(streamer_, applied, me.log, out);
        follower.stuck(applied, me.heartbeats, me.log, out, group);
        // All members that this one knows may have been replaced. Those that still run may be ahead
        // and supply nothing, because they were removed before this one was added.
        bool const is_behind = me.is_behind_active_member(now);
        fruitless_ticks_ = is_behind ? fruitless_ticks_ + 1 : 0;
        if (auto const peer = std::exchange(unknown_peer_, 0);
            peer != 0 && (!is_behind || fruitless_ticks_ > source_patience))
            follower.ask(peer, applied, me.log, out);
    }

    void set_backlogged(bool yes) { is_backlogged_ = yes; }
    /// A request acknowledges entries that are only in memory. So during a backlog the newest one
    /// waits, and the sender's window limits what arrives. Dropped responses would idle the disk.
    void pace_requests(std::vector<outgoing_message>& messages)
    {
        if (!is_backlogged_) {
            messages.insert(messages.begin(), held_request_.begin(), held_request_.end());
            held_request_.clear();
            return;
        }
        auto const is_request = [](auto const& m) { return m.message.kind == message_kind::learn; };
        for (auto const& m : messages)
            if (is_request(m))
                held_request_.assign(1, m);
        std::erase_if(messages, is_request);
    }

private:
    static constexpr unsigned source_patience = 4 * ticks_per_election_timeout;

    // A new connection takes several round trips, and a second snapshot takes much longer.
    static bool may_supply(member_view const& me, member_report const& r, time_point now)
    {
        return me.is_active(r, now) || (me.connections.any() && r.reachable && !r.is_stalled);
    }

    member_id source_ = 0; // of the last snapshot or stream, or of the next if a fetch has failed
    unsigned source_ticks_ = 0;   // for so long it is preferred
    std::size_t next_source_ = 0; // selects it after a failure
    unsigned supplied_ticks_ = 0; // for so long it relies on the leader
    member_id streamer_ = 0;      // has sent the last committed entries
    unsigned streamed_ticks_ = 0; // for so long it relies on that member for the rest
    log_index applied_at_tick_ = 0;
    unsigned fruitless_ticks_ = 0; // for so long it has asked known members in vain
    member_id unknown_peer_ = 0;   // sends heartbeats and is ahead, but is not in the configuration
    bool is_backlogged_ = false;
    std::vector<outgoing_message> held_request_; // at most one
};

/// A member waits for committed entries from `first` on, which only the disk has (etcd: `Storage`).
struct entry_read {
    member_id member = 0;
    log_index first = 0;
};

/* Sends committed entries to members that lag by more than the log's memory.
 *
 * A member asks for more after each message, which acknowledges it. Each acknowledgement allows one
 * more message in flight, up to `messages_under_way`, so a distant member overtakes the load too.
 * Its stream continues with the entries in memory. With only one message for each round trip, the
 * log would drop them under load before the member has them.
 */
class catch_up_streams {
public:
    bool empty() const { return streams_.empty(); }
    bool has(member_id id) const { return streams_.contains(id); }

    /// Precondition: `first` is readable. @returns false if the request needs no stream.
    bool on_request(member_view const& me, member_id from, log_index first, time_point now)
    {
        auto const tick = me.timeout_of(from) / ticks_per_election_timeout;
        if (first > me.log.base() &&
            (!has(from) || first < streams_[from].first || first > me.applied.index))
            return false;
        auto& s = streams_[from];
        if (first > s.first) {
            s.window = std::min<std::size_t>(s.window + 1, me.options.messages_under_way);
        } else if (first < s.first || now - s.asked_at < tick || me.is_sending(from, first)) {
            return true; // It is outdated. If it is not, the member repeats it until the stream ends.
        } else {         // A message was lost.
            s.in_flight.clear();
            s.window = 1;
        }
        auto const received = static_cast<std::ptrdiff_t>((std::min)(first, s.end()) - s.first);
        s.entries.erase(s.entries.begin(), s.entries.begin() + received);
        std::erase_if(s.in_flight, [first](log_index last) { return last < first; });
        s.first = first;
        s.last = me.applied.index;
        s.asked_at = now;
        return true;
    }

    /// The messages in flight are lost. The member's next request says where to continue.
    void on_reconnected(member_id id)
    {
        if (auto const s = streams_.find(id); s != streams_.end()) {
            s->second.in_flight.clear();
            s->second.window = 0;
        }
    }

    void on_read(entry_read r, std::vector<log_entry>&& entries)
    {
        if (auto const s = streams_.find(r.member); s != streams_.end())
            for (auto& e : entries)
                if (r.first++ == s->second.end()) // Else the member has moved on.
                    s->second.entries.push_back(std::move(e));
    }

    void step(member_view const& me, log_index first_readable, outbox& out,
              std::vector<entry_read>& reads, time_point now)
    {
        for (auto at = streams_.begin(); at != streams_.end();) {
            auto& [id, s] = *at++;
            send(me, id, s, out);
            auto const i = s.next();
            if (i == s.end() && i >= first_readable && i <= (std::min)(s.last, me.log.base()))
                reads.push_back({id, i});
            else if (now - s.asked_at > 2 * me.timeout_of(id) && !me.is_sending(id, s.first))
                streams_.erase(std::prev(at));
        }
    }

private:
    struct stream {
        log_index first = 0;                ///< The first entry that is not acknowledged.
        std::deque<log_entry> entries{};    ///< From there on.
        log_index last = 0;                 ///< The applied index at the last request.
        std::vector<log_index> in_flight{}; ///< The last entry of each message.
        std::size_t window = 0;             ///< The most messages in flight.
        time_point asked_at{};

        log_index end() const { return first + entries.size(); }
        log_index next() const { return in_flight.empty() ? first : in_flight.back() + 1; }
    };

    static void send(member_view const& me, member_id to, stream& s, outbox& out)
    {
        auto const size = me.options.message_bytes;
        for (auto i = s.next(); i <= s.last && s.in_flight.size() < s.window;) {
            if (i == s.end() && i > me.log.base())
                for (auto& e : me.log.entries(i, s.last, size))
                    s.entries.push_back(std::move(e));
            auto const end = (std::min)(s.end(), s.last + 1);
            if (i == end)
                return; // It waits for the disk.
            auto m = out.make(message_kind::learned, me.log);
            m.first = i;
            for (std::size_t bytes = 0; i < end && bytes < size; ++i) {
                m.entries.push_back(s.entries[static_cast<std::size_t>(i - s.first)]);
                bytes += entry_overhead + m.entries.back().bytes.size();
            }
            out.send(to, std::move(m));
            s.in_flight.push_back(i - 1);
        }
    }

    id_map<member_id, stream> streams_;
};

} // namespace perdure::detail

#endif

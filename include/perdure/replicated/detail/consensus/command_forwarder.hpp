// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_COMMAND_FORWARDER_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_COMMAND_FORWARDER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/command_queue.hpp>
#include <perdure/replicated/detail/consensus/leadership.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Forwards this member's commands to the leader, and resends them until they are applied (Raft:
 * proposal forwarding). If the leader is not reachable, another member relays them.
 *
 * The group recognizes a resent command by its disk, boot and number; see log_point::take.
 *
 * Invariant: a command leaves only with a boot that is on disk, and that no earlier process used.
 */
class command_forwarder {
public:
    /// Whether the member has applied every entry that was committed when its process started.
    bool has_caught_up() const { return has_caught_up_; }

    /// Decides whether commands may be sent now. Begins a new boot where the old one is used up.
    bool prepare_to_send(member_view const& me, command_queue& commands, replicated_log& log,
                         outbox& out, time_point now)
    {
        if (!has_caught_up_) {
            has_caught_up_ = is_up_to_date(me, now);
            if (!has_caught_up_)
                return false;
            // The disk may be an older copy of itself, such as a backup. New commands would then
            // reuse the numbers of earlier ones, and be dropped as duplicates.
            auto const& senders = me.applied.applied;
            auto const own = std::ranges::find(senders, log.disk(), &applied_commands::disk);
            if (own != senders.end() && own->boot >= log.boot()) {
                log.begin_behind(own->boot);
                out.be_silent();
                return false;
            }
        }
        // The group ignores copies of the dropped commands once it has applied one of a later boot.
        if (commands.drop_expired())
            log.begin_behind(log.boot());
        return out.stored_boot() == log.boot();
    }

    /// The member that gets the commands: this one, the leader, or a relay; 0: nobody. If it or the
    /// leader has changed, all commands in flight are sent again.
    member_id route(member_view const& me, command_queue& commands, time_point now)
    {
        // In the log of a leader without a quorum, a command's outcome would be unknown.
        if (me.role.leading() && !me.election_timer.led(now))
            return 0;
        auto const to = me.role.leading() ? me.options.self : leader_or_relay(me, now);
        // If the same leader returns, its connection has lost nothing meanwhile.
        if (to == 0 && me.connections.is_connected(last_route_.second))
            return 0;
        if (std::pair const next(me.election_timer.leader(), to);
            std::exchange(last_route_, next) != next)
            resend(commands);
        return to;
    }

    /// Sends as many commands as may be in flight.
    static void send(member_view const& me, member_id to, command_queue& commands, leadership& role,
                     outbox& out)
    {
        auto const& o = me.options;
        while (!commands.empty()) {
            auto m = out.make(message_kind::submit, me.log);
            commands.take(o.message_bytes, o.commands_under_way, o.bytes_under_way, me.log.disk(),
                          me.log.boot(), m.entries);
            if (m.entries.empty())
                return;
            BOOST_ASSERT(commands.under_way() >= m.entries.size());
            BOOST_ASSERT(to != o.self || role.leading());
            if (to == o.self)
                role.take(std::move(m.entries));
            else
                out.send(to, std::move(m));
        }
    }

    /// The messages in flight to that member are lost with their connection.
    void on_reconnected(member_id id, command_queue& commands)
    {
        if (id == last_route_.second)
            resend(commands);
    }
    /// A full send queue has dropped commands. A copy would not fit now either.
    void on_dropped() { was_dropped_ = true; }

    /// Call it at each tick. Resends commands that make no progress after one election timeout,
    /// two, four, and then every eight. The time on their way to the leader and back does not count.
    void tick(member_view const& me, command_queue& commands, time_point now)
    {
        if (std::exchange(applied_at_tick_, commands.last_applied()) != commands.last_applied() ||
            commands.under_way() == 0) {
            stalled_ticks_ = 0;
            expected_by_.reset();
            return;
        }
        if (me.is_sending(last_route_.second, message_kind::submit))
            return;
        if (was_dropped_)
            return resend(commands);
        if (is_resend_due(stalled_ticks_ + 1) && may_be_in_log(me, now))
            return;
        if (is_resend_due(++stalled_ticks_)) {
            resend(commands);
            ++relay_; // The previous relay does not reach the leader either.
        }
    }

private:
    void resend(command_queue& commands)
    {
        commands.rewind();
        expected_by_.reset();
        was_dropped_ = false;
    }

    // Whether the commands may be among the receiver's entries that this member has not applied.
    bool may_be_in_log(member_view const& me, time_point now)
    {
        auto const* const r = me.heartbeats.find(last_route_.second);
        if (!r || !me.is_active(*r, now) || !me.connections.is_connected(r->id))
            return false;
        expected_by_ = (std::min)(expected_by_.value_or(r->length), r->length);
        return me.applied.index < *expected_by_;
    }

    static bool is_up_to_date(member_view const& me, time_point now)
    {
        if (me.role.leading())
            return me.role.settled(me.log) && me.applied.index == me.log.chosen();
        auto const leader = me.leader(now);
        if (leader == 0 || leader == me.options.self)
            return false; // Nobody takes commands now.
        if (auto const* const r = me.heartbeats.find(leader); r && me.is_active(*r, now))
            return r->asked >= me.started_at && me.applied.index >= r->chosen;
        // Only others reach the leader, if anybody does.
        return now >= me.started_at + me.options.election_timeout && me.has_group() &&
               !me.is_behind_active_member(now);
    }

    member_id leader_or_relay(member_view const& me, time_point now)
    {
        auto const leader = me.leader(now);
        if (leader == me.options.self)
            return 0;
        auto const* const direct = me.heartbeats.find(leader);
        if (!direct || me.is_active(*direct, now))
            return leader;
        auto const& reports = me.heartbeats.reports();
        for (std::size_t i = 0; i != reports.size(); ++i, ++relay_)
            if (auto const& r = reports[relay_ % reports.size()]; me.is_active(r, now))
                return r.id;
        return leader;
    }

    bool has_caught_up_ = false;
    std::pair<ballot, member_id> last_route_{}; // the leader, and the member that got the commands
    std::size_t relay_ = 0;                     // selects the relay among the other members
    std::uint64_t applied_at_tick_ = 0;
    unsigned stalled_ticks_ = 0;           // since a command of this member was applied
    std::optional<log_index> expected_by_; // the receiver's last index when a resend became due
    bool was_dropped_ = false;
};

} // namespace perdure::detail

#endif

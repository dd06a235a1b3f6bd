// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_PENDING_REQUESTS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_PENDING_REQUESTS_HPP

#include <perdure/detail/entry_memory.hpp>
#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

namespace perdure::detail {

/* The commands and linearizable reads that this member's program waits for, each until its deadline.
 *
 * Invariants:
 * 1. Requests wait in the order of their tickets, and none is passed over.
 * 2. The state gets only committed entries, each once and in order.
 */
class pending_requests {
public:
    explicit pending_requests(replica_core& r) : replica_(r) {}

    /// @param expires  The command has an idempotency key, or is a client's first. A copy that came
    ///                 after the group has forgotten it would take effect again.
    void add_command(std::uint64_t ticket, time_point deadline, bool expires = false)
    {
        BOOST_ASSERT(ticket > (commands_.empty() ? 0 : commands_.back().ticket));
        auto& c = commands_.emplace_back();
        c.ticket = ticket;
        c.deadline = deadline;
        c.expires = expires;
    }
    void add_read(std::uint64_t ticket, time_point deadline)
    {
        BOOST_ASSERT(ticket > (reads_.empty() ? 0 : reads_.back().ticket));
        reads_.push_back({ticket, deadline});
    }

    /// Holds the place of a command that must be encoded again. It has the replica's limits.
    void defer_command(std::size_t bytes, time_point deadline, replica_options const& o,
                       error_code& ec)
    {
        BOOST_ASSERT(commands_.empty());
        if (bytes > o.command_bytes_max)
            ec = errc::too_large;
        else if (deferred_bytes_ + bytes > o.bytes_waiting_max)
            ec = overloaded_by(command_limit::waiting_bytes);
        if (ec)
            return;
        deferred_.push_back({bytes, deadline});
        deferred_bytes_ += bytes;
    }
    std::size_t deferred() const noexcept { return deferred_.size(); }
    /// The memory of this member's commands that are not applied yet, deferred or not.
    std::size_t command_memory() const
    {
        auto const& queued = replica_.commands();
        return queued.bytes() + deferred_bytes_ +
               (queued.size() + deferred_.size()) * memory_per_waiting_command;
    }
    /// Removes the oldest deferred command. @returns its deadline.
    time_point take_deferred()
    {
        auto const oldest = deferred_.front();
        deferred_.pop_front();
        deferred_bytes_ -= oldest.bytes;
        return oldest.deadline;
    }

    /// Whether a command has timed out although there was a leader, and is still in flight.
    bool is_overdue() const
    {
        return has_timed_out_ && replica_.commands().size() > commands_.size();
    }
    /// The deadline of the oldest command; the maximum if there is none.
    time_point oldest_deadline() const
    {
        return commands_.empty() ? (time_point::max)() : commands_.front().deadline;
    }

    /// The earliest of all deadlines and `until`.
    time_point next_deadline(time_point until) const
    {
        if (!commands_.empty())
            until = (std::min)(until, commands_.front().deadline);
        if (!deferred_.empty())
            until = (std::min)(until, deferred_.front().deadline);
        if (!reads_.empty())
            until = (std::min)(until, reads_.front().deadline);
        return until;
    }

    /// @returns broken_invariant if the state must not get these effects.
    error_code check(replica_effects const& todo) const
    {
        auto last = delivered_;
        for (auto const& c : todo.commands) {
            if (c.index <= last)
                return PERDURE_BROKEN_INVARIANT;
            last = c.index;
        }
        if (last > replica_.point().index || replica_.point().index > replica_.log().chosen())
            return PERDURE_BROKEN_INVARIANT;
        return {};
    }

    /// Reports the commands and reads that the replica has committed, ended or confirmed in a step.
    void decide(replica_effects const& todo, group_effects& out)
    {
        auto ended = todo.ended.begin();
        // Commands that ended without being applied here keep their place in the order of
        // submission.
        auto const end_before = [&](std::uint64_t ticket) {
            for (; ended != todo.ended.end() && ended->ticket < ticket; ++ended)
                if (take_awaited(ended->ticket))
                    reject(ended->took_effect ? errc::result_forgotten : errc::unavailable, out);
        };
        for (auto const& c : todo.commands) {
            if (c.ticket != 0)
                end_before(c.ticket);
            auto& d =
                out.decided.emplace_back(); // In place: copying a temporary stalls the processor.
            d.at = c.index;
            d.record = c.bytes;
            d.awaited = c.ticket != 0 && take_awaited(c.ticket);
            d.is_own = c.ticket != 0;
            d.origin = {static_cast<std::uint32_t>(c.disk), c.boot};
        }
        end_before(~std::uint64_t(0));
        bool const is_probe = todo.members_changed && repeats_members() && todo.commands.empty();
        // Not all entries are commands that take effect.
        if (auto const at = replica_.point().index; at != delivered_) {
            delivered_ = at;
            if (!is_probe)
                last_change_ = at;
            if (todo.commands.empty() || todo.commands.back().index != at)
                out.decided.push_back({at, {}, false, {}});
        }
        if (has_reads(todo.reads))
            out.confirmed_reads = todo.reads;
    }
    /// A snapshot has brought the state to the replica's point.
    void on_snapshot_loaded() noexcept { last_change_ = delivered_ = replica_.point().index; }
    /// See committed_log::last_change.
    log_index last_change() const noexcept { return last_change_; }

    /// @param ends_all  even those whose deadline has not come
    void end_overdue(time_point now, group_effects& out, bool ends_all = false)
    {
        auto const due = ends_all ? (time_point::max)() : now;
        for (; !commands_.empty() && commands_.front().deadline <= due; commands_.pop_front()) {
            auto const& c = commands_.front();
            bool const unsent = replica_.withdraw(c.ticket);
            if (!unsent && c.expires)
                replica_.expire(c.ticket);
            if (!unsent)
                has_timed_out_ = !ends_all && replica_.leader(now) != 0;
            reject(unsent ? errc::unavailable : errc::timed_out, out);
        }
        for (; !deferred_.empty() && deferred_.front().deadline <= due; take_deferred())
            reject(errc::unavailable, out);
        for (; !reads_.empty() && reads_.front().deadline <= due; reads_.pop_front())
            out.overdue_reads = reads_.front().ticket;
    }
    void end_all_commands(group_effects& out)
    {
        for (; !commands_.empty(); commands_.pop_front())
            reject(errc::timed_out, out);
        for (; !deferred_.empty(); take_deferred())
            reject(errc::timed_out, out);
    }
    bool has_reads(std::uint64_t up_to) const
    {
        return !reads_.empty() && reads_.front().ticket <= up_to;
    }
    void end_reads(std::uint64_t up_to)
    {
        while (has_reads(up_to))
            reads_.pop_front();
    }

private:
    struct request {
        std::uint64_t ticket;
        time_point deadline;
        bool expires = false;
    };

    struct deferred_command {
        std::size_t bytes;
        time_point deadline;
    };

    /// Whether only the index of the configuration has changed since the last call.
    bool repeats_members()
    {
        members_.index = replica_.members().index;
        return std::exchange(members_, replica_.members()) == replica_.members();
    }

    /// Ends the oldest local command without a result.
    void reject(errc why, group_effects& out) const
    {
        error_code ec = why;
        if (why == errc::unavailable && replica_.is_outsider())
            ec = explained(ec, "this member, which the group has removed or not added yet; send "
                               "commands to one of its members");
        out.decided.push_back({0, {}, true, ec});
    }

    /// Removes a local command, and returns whether its caller still waits.
    bool take_awaited(std::uint64_t ticket)
    {
        BOOST_ASSERT(commands_.empty() || commands_.front().ticket >= ticket);
        if (commands_.empty() || commands_.front().ticket != ticket)
            return false;
        commands_.pop_front();
        return true;
    }

    replica_core& replica_;
    std::deque<request> commands_, reads_;
    fifo<deferred_command> deferred_;
    std::size_t deferred_bytes_ = 0;
    bool has_timed_out_ = false; ///< The last command that timed out had a leader.
    configuration members_;
    log_index last_change_ = 0;
    log_index delivered_ = 0; ///< The last entry that was reported to the state.
};

} // namespace perdure::detail

#endif

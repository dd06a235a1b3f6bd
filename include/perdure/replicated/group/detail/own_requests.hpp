// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_OWN_REQUESTS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_OWN_REQUESTS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/detail/replica_access.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <vector>

namespace perdure::detail {

/* The commands and linearizable reads (questions) that this member's program waits for, each until
 * its deadline.
 *
 * The lists that functions return are for log_owner::decided, and stay valid until the next one is made.
 *
 * Invariants:
 * 1. Requests wait in the order of their tickets, and none is passed over.
 * 2. The owner gets only chosen entries, each once and in order.
 */
class own_requests {
public:
    explicit own_requests(replica& r) : replica_(r) {}

    /// @param expires  The command has an idempotency key. A copy that came after the group has
    ///                 forgotten that key would take effect again.
    void add_command(std::uint64_t ticket, time_point deadline, bool expires = false)
    {
        BOOST_ASSERT(ticket > (commands_.empty() ? 0 : commands_.back().ticket));
        commands_.push_back({ticket, deadline, expires});
    }
    void add_question(std::uint64_t ticket, time_point deadline)
    {
        BOOST_ASSERT(ticket > (questions_.empty() ? 0 : questions_.back().ticket));
        questions_.push_back({ticket, deadline});
    }

    /// The commands up to this one are overdue from now on.
    void give_up_commands(std::uint64_t up_to)
    {
        for (auto c = commands_.begin(); c != commands_.end() && c->ticket <= up_to; ++c)
            c->deadline = (time_point::min)();
    }

    /// The earliest of all deadlines and `until`.
    time_point next_deadline(time_point until) const
    {
        if (!commands_.empty())
            until = (std::min)(until, commands_.front().deadline);
        if (!questions_.empty())
            until = (std::min)(until, questions_.front().deadline);
        return until;
    }

    /// @returns broken_invariant if these effects must not be handed over as decided.
    error_code check(replica_effects const& todo) const
    {
        auto last = passed_;
        for (auto const& c : todo.commands) {
            if (c.index <= last)
                return PERDURE_BROKEN_INVARIANT;
            last = c.index;
        }
        if (last > replica_.point().index || replica_.point().index > replica_.log().chosen())
            return PERDURE_BROKEN_INVARIANT;
        return {};
    }

    /// The commands that the replica has committed or ended in one step.
    std::vector<decided_command>& decide(replica_effects const& todo)
    {
        decided_.clear();
        auto ended = todo.ended.begin();
        // Commands that ended without being applied here keep their place in the order of
        // submission.
        auto const end_before = [&](std::uint64_t ticket) {
            for (; ended != todo.ended.end() && ended->ticket < ticket; ++ended)
                if (take_awaited(ended->ticket))
                    end_command(ended->took_effect ? errc::result_forgotten : errc::unavailable);
        };
        for (auto const& c : todo.commands) {
            if (c.ticket != 0)
                end_before(c.ticket);
            decided_.push_back({c.index, c.bytes, c.ticket != 0 && take_awaited(c.ticket), {}});
        }
        end_before(~std::uint64_t(0));
        // Not all entries are commands that take effect.
        if (auto const at = replica_.point().index; at != passed_) {
            passed_ = at;
            if (todo.commands.empty() || todo.commands.back().index != at)
                decided_.push_back({at, {}, false, {}});
        }
        return decided_;
    }
    /// A snapshot has brought the state to this entry.
    void skip_to(log_index at) noexcept
    {
        BOOST_ASSERT(at == replica_.point().index);
        passed_ = at;
    }

    std::vector<decided_command>& end_overdue_commands(time_point now)
    {
        decided_.clear();
        for (; !commands_.empty() && commands_.front().deadline <= now; commands_.pop_front()) {
            auto const& c = commands_.front();
            bool const unsent = c.expires ? replica_access::expire(replica_, c.ticket)
                                          : replica_.withdraw(c.ticket);
            end_command(unsent ? errc::unavailable : errc::timed_out);
        }
        return decided_;
    }
    std::vector<decided_command>& end_all_commands()
    {
        decided_.clear();
        for (; !commands_.empty(); commands_.pop_front())
            end_command(errc::timed_out);
        return decided_;
    }

    bool has_questions(std::uint64_t up_to) const
    {
        return !questions_.empty() && questions_.front().ticket <= up_to;
    }
    void end_questions(std::uint64_t up_to)
    {
        while (has_questions(up_to))
            questions_.pop_front();
    }
    /// @returns the ticket of the last of them, or 0.
    std::uint64_t end_overdue_questions(time_point now)
    {
        std::uint64_t last = 0;
        for (; !questions_.empty() && questions_.front().deadline <= now; questions_.pop_front())
            last = questions_.front().ticket;
        return last;
    }

private:
    struct waiting {
        std::uint64_t ticket;
        time_point deadline;
        bool expires = false;
    };

    /// Ends the oldest local command without a result.
    void end_command(errc why) { decided_.push_back({0, {}, true, why}); }

    /// Removes a local command, and returns whether its caller still waits.
    bool take_awaited(std::uint64_t ticket)
    {
        BOOST_ASSERT(commands_.empty() || commands_.front().ticket >= ticket);
        if (commands_.empty() || commands_.front().ticket != ticket)
            return false;
        commands_.pop_front();
        return true;
    }

    replica& replica_;
    std::deque<waiting> commands_, questions_;
    std::vector<decided_command> decided_;
    log_index passed_ = 0; ///< The last entry that was reported to the owner.
};

} // namespace perdure::detail

#endif

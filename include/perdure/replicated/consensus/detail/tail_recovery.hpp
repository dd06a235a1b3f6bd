// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_TAIL_RECOVERY_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_TAIL_RECOVERY_HPP

#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/message_bodies.hpp>
#include <perdure/replicated/consensus/detail/ticks.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

namespace perdure::detail {

/* Decides how a member continues that has dropped a damaged tail of its log.
 *
 * The member may have acknowledged a promise or entries that it no longer has. So it takes no part
 * until one of two things is known:
 *
 * - A leader has a quorum without it. It then continues as a new disk, which the group admits as it
 *   does after the loss of a disk. That cannot be undone, and the member's configuration may be
 *   outdated, so counting the intact voters is no proof.
 * - All voters are up, and the intact ones are too few or elect nobody. It then keeps its vote,
 *   because the group would otherwise stop for good. It lets an intact voter campaign first.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
 */
class tail_recovery {
public:
    enum class verdict : std::uint8_t { wait, new_disk, keep_vote };

    /// @param members  the newest configuration in this member's log.
    tail_recovery(configuration members, member_id self, std::chrono::nanoseconds timeout,
                  time_point now)
        : members_(std::move(members)), self_(self), timeout_(timeout), started_(now)
    {
    }

    /// Under overload the others have a longer election timeout. All waits then grow with it.
    void raise_timeout(std::chrono::nanoseconds timeout)
    {
        timeout_ = (std::max)(timeout_, timeout);
    }
    /// How long a member that keeps its vote lets the intact voters campaign first.
    std::chrono::nanoseconds head_start() const
    {
        return intact_voters() == 0 ? std::chrono::nanoseconds(0)
                                    : (10 + election_backoff_max) * timeout_;
    }

    /// Handles a heartbeat or a heartbeat response.
    void hear(message const& m, time_point now)
    {
        bool const is_heartbeat = m.kind == message_kind::ask;
        if ((!is_heartbeat && m.kind != message_kind::answer) ||
            (m.group != 0 && m.group != members_.group))
            return;
        bool const waits_too = is_heartbeat && heartbeat_request::of(m).has_damaged_tail;
        is_intact_[m.from] = !waits_too && members_.find(m.from, m.disk) != nullptr;
        highest_ = (std::max)(highest_, m.attempt);
        if (silent_voters().empty())
            all_heard_ = (std::min)(all_heard_, now);
        if (is_heartbeat)
            return;
        // A change of members that was in flight at the start commits within two timeouts.
        auto const response = heartbeat_response::of(m);
        if (response.is_settled_leader && response.heartbeat_sent_at <= now &&
            response.heartbeat_sent_at >= started_ + 2 * timeout_ &&
            response.since_quorum_contact <= timeout_)
            has_leader_ = true;
    }

    verdict decide(time_point now) const
    {
        auto const [promises, acceptances] =
            quorum_system(members_.voters(), members_.sizes).sizes();
        bool const are_enough = intact_voters() >= (std::max)(promises, acceptances);
        if (has_leader_ && (promises <= acceptances || are_enough))
            return verdict::new_disk;
        auto const for_elections = (20 + 2 * election_backoff_max) * timeout_;
        if (!silent_voters().empty() || (are_enough && now - for_elections < all_heard_))
            return verdict::wait;
        return verdict::keep_vote;
    }

    /// The number of the other voters that take part, with the disks that the group knows.
    std::size_t intact_voters() const
    {
        return count_voters(members_, [this](member_id id) {
            auto const heard = is_intact_.find(id);
            return heard != is_intact_.end() && heard->second;
        });
    }
    /// The ids of the voters that have sent nothing, as text.
    std::string silent_voters() const
    {
        std::string ids;
        for (auto const id : members_.voters())
            if (id != self_ && !is_intact_.contains(id))
                ids += (ids.empty() ? "" : ", ") + std::to_string(id);
        return ids;
    }
    configuration const& members() const noexcept { return members_; }
    /// The highest ballot that another member has promised.
    ballot highest() const noexcept { return highest_; }

private:
    configuration members_;
    member_id self_;
    std::chrono::nanoseconds timeout_;
    time_point started_;
    time_point all_heard_ = (time_point::max)();
    bool has_leader_ = false;             ///< A leader has reached a quorum without this member.
    std::map<member_id, bool> is_intact_; ///< For each member that was heard.
    ballot highest_{};
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_TAIL_RECOVERY_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_TAIL_RECOVERY_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/message_bodies.hpp>
#include <perdure/replicated/consensus/detail/ticks.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The last configuration up to entry `last`, in a log that is applied up to `applied`.
inline configuration last_configuration(replicated_log const& log, log_point const& applied,
                                        log_index last)
{
    error_code ignored;
    for (auto i = last; i > (std::max)(log.base(), applied.index); --i)
        if (log.at(i).kind() == entry_kind::configuration)
            return decode_configuration(log.at(i).bytes(), ignored);
    return applied.members;
}

/// Adds the sender's newest configuration to a heartbeat or a response, for tail_recovery.
inline message with_configuration(message m, configuration const& newest)
{
    if (newest.index != 0)
        m.entries.push_back({.proposed = {},
                             .kind = entry_kind::configuration,
                             .from = {},
                             .bytes = shared_bytes(encode(newest))});
    return m;
}

inline bool is_sole_voter(configuration const& list, member_id id)
{
    return list.voters() == std::vector{id};
}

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
 * The tail may have had changes of members, so "all voters" are those of the member's own list and
 * of the lists that the others report. A quorum of the old voters has stored each change, so one of
 * them reports it. That fails for a member that was the only voter, which could also lead again on
 * its own. It keeps its vote only if it has lost one write, and no list has another voter. One write
 * cannot both add a member and give it a vote.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
 */
class tail_recovery {
public:
    enum class verdict : std::uint8_t { wait, new_disk, keep_vote };

    /// The state of this member's disk.
    struct finding {
        configuration newest{};    ///< The last one in its log.
        configuration committed{}; ///< The last one that it knows to be committed.
        bool is_one_write = false; ///< The tail cannot have had more than one write.

        /// Either list may be the one in force.
        bool was_sole_voter(member_id self) const
        {
            return is_sole_voter(newest, self) || is_sole_voter(committed, self);
        }
    };

    tail_recovery(finding own, member_id self, std::chrono::nanoseconds timeout, time_point now)
        : own_(std::move(own)), self_(self), timeout_(timeout), started_(now)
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
        return intact_voters(newest()) == 0 ? std::chrono::nanoseconds(0)
                                            : (10 + election_backoff_max) * timeout_;
    }

    /// Handles a heartbeat or a heartbeat response.
    void hear(message const& m, time_point now)
    {
        bool const is_heartbeat = m.kind == message_kind::ask;
        if ((!is_heartbeat && m.kind != message_kind::answer) ||
            (m.group != 0 && m.group != members().group))
            return;
        highest_ = (std::max)(highest_, m.attempt);
        // An ordinary heartbeat has no list, so its sender counts as silent until it responds.
        if (is_heartbeat && !heartbeat_request::of(m).has_damaged_tail)
            return;
        auto& report = reports_[m.from] = {.disk = m.disk, .takes_part = !is_heartbeat};
        // perdure 0.3 and older send no list.
        if (error_code ignored; !m.entries.empty())
            report.newest = decode_configuration(m.entries.front().bytes.view(), ignored);
        all_heard_ = silent_members().empty() ? (std::min)(all_heard_, now) : (time_point::max)();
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
            quorum_system(newest().voters(), newest().sizes).sizes();
        auto const has_quorum = [this](configuration const* list) {
            return intact_voters(*list) >= larger_quorum(*list);
        };
        if (has_leader_ && (promises <= acceptances || has_quorum(&newest())))
            return verdict::new_disk;
        auto const for_elections = (20 + 2 * election_backoff_max) * timeout_;
        if (needs_leader() || !silent_members().empty() ||
            (std::ranges::any_of(lists(), has_quorum) && now - for_elections < all_heard_))
            return verdict::wait;
        return verdict::keep_vote;
    }

    /// Whether it must not keep its vote, because it would lead alone in a group that may have grown.
    bool needs_leader() const
    {
        return own_.was_sole_voter(self_) && (!own_.is_one_write || knows_other_voter());
    }
    bool knows_other_voter() const
    {
        return !std::ranges::all_of(lists(),
                                    [this](auto* list) { return is_sole_voter(*list, self_); });
    }
    /// The ids of the members that it must hear and has not heard, as text.
    std::string silent_members() const
    {
        // Only the learner of a sole voter can report that it has got its vote.
        auto const learner = own_.was_sole_voter(self_) ? member_role::joining : member_role::voter;
        std::set<member_id> silent;
        for (auto const* const list : lists())
            for (auto const& m : list->members)
                if ((m.role == member_role::voter || m.role == learner) && m.id != self_ &&
                    !reports_.contains(m.id))
                    silent.insert(m.id);
        std::string ids;
        for (auto const id : silent)
            ids += (ids.empty() ? "" : ", ") + std::to_string(id);
        return ids;
    }
    /// The last configuration in this member's log.
    configuration const& members() const noexcept { return own_.newest; }
    /// The last one in the log of any member that it has heard.
    configuration const& newest() const
    {
        return *(std::ranges::max)(lists(), {}, &configuration::index);
    }
    /// The highest ballot that another member has promised.
    ballot highest() const noexcept { return highest_; }

private:
    struct member_state {
        std::uint64_t disk = 0;
        bool takes_part = false;
        configuration newest{};
    };

    // Any of these may be in force, because a member's last one may never be committed. A member that
    // was removed long ago has no say.
    std::vector<configuration const*> lists() const
    {
        std::vector all{&members()};
        for (auto const& [id, r] : reports_)
            if (r.newest.index > (members().find(id) ? 0 : members().index))
                all.push_back(&r.newest);
        return all;
    }
    // The number of the other voters that take part, with the disks that the list names.
    std::size_t intact_voters(configuration const& list) const
    {
        return count_voters(list, [&](member_id id) {
            auto const r = reports_.find(id);
            return r != reports_.end() && r->second.takes_part && list.find(id, r->second.disk);
        });
    }

    finding own_;
    member_id self_;
    std::chrono::nanoseconds timeout_;
    time_point started_;
    time_point all_heard_ = (time_point::max)();
    bool has_leader_ = false; ///< A leader has reached a quorum without this member.
    std::map<member_id, member_state> reports_; ///< Of each member that was heard.
    ballot highest_{};
};

} // namespace perdure::detail

#endif

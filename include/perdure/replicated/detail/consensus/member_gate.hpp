// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_GATE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_GATE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>

#include <algorithm>
#include <utility>

namespace perdure::detail {

/* Decides who may read a member's log and state: the ids in its newest committed configuration.
 *
 * A log that has an entry after a removal also has that removal as committed, so a member that lags
 * has nothing to reveal. The applied configuration would not do, because a hole or a long replay
 * holds it back. Disks do not count, because an empty replacement must catch up.
 *
 * Heartbeats pass in both directions. A member that was away needs those of a leader that it does
 * not know, and an outsider learns from the responses that it is not listed.
 */
class member_gate {
public:
    /// Call it in each step, after the commit index has moved.
    void update(replicated_log const& log, log_point const& applied)
    {
        if (applied.members.index > members_.index)
            members_ = applied.members;
        for (scanned_ = (std::max)(scanned_, applied.index); scanned_ < log.chosen();) {
            auto const e = log.at(++scanned_);
            if (e.kind() != entry_kind::configuration)
                continue;
            error_code ec;
            if (auto next = decode_configuration(e.bytes(), ec); !ec)
                members_ = std::move(next);
        }
    }

    /// Its index is 0 if the log shows none.
    configuration const& members() const { return members_; }
    bool admits(member_id id) const { return members_.find(id) != nullptr; }
    /// Whether the message would give entries or a snapshot to an outsider.
    bool blocks(outgoing_message const& sent) const
    {
        return reveals_log(sent.message) && !admits(sent.to);
    }

private:
    // Heartbeat responses carry only configurations. Forwarded commands are not in the log yet, and
    // go to the leader that the members name.
    static bool reveals_log(message const& m)
    {
        if (m.kind == message_kind::learned)
            return !divergence_notice::is(m);
        return entry_count(m) != 0 && m.kind != message_kind::answer &&
               m.kind != message_kind::submit;
    }

    configuration members_;
    log_index scanned_ = 0; // the last entry that update() has seen
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_MEMBERSHIP_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_MEMBERSHIP_HPP

#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/membership.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_elections.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_heartbeats.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A replica's changes of members. The leader proposes each as a configuration entry, and a member
/// follows that entry once it has applied it.
class replica_membership {
public:
    /// Whether the applied configuration lists this member with its present disk.
    bool is_member() const { return is_member_; }

    // -- the first configuration

    void bootstrap_with(std::vector<std::byte> settings) { first_settings_ = std::move(settings); }

    /// Writes the first configuration as entry 1. A member with a history never does that.
    void bootstrap_if_due(replica_state& s, time_point now) const
    {
        if (s.me().has_group() || s.log.length() != 0 || s.options.joins != 0 ||
            !s.discovery.may_found(s.heartbeats, now))
            return;
        auto const first = founded({.group = 0,
                                    .index = 0,
                                    .sizes = s.options.sizes,
                                    .members = s.options.members,
                                    .settings = first_settings_},
                                   s.options.self, s.log.disk(), s.heartbeats,
                                   now - s.options.election_timeout / 2);
        if (first.index == 0)
            return;
        log_entry const e{.proposed = {},
                          .kind = entry_kind::configuration,
                          .from = {},
                          .bytes = shared_bytes(encode(first))};
        s.log.learn(1, {&e, 1});
        s.outbox.be_silent();
    }

    // -- proposing a change

    static change_outcome add(replica_state& s, member_id id, std::string address, time_point now,
                              member_role role)
    {
        if (id == 0 || address.size() > 255 || !is_known_role(role))
            return change_outcome::refused;
        auto next = with_member(s.applied.members, id, std::move(address), role);
        auto promoted = next;
        promoted.find(id)->role = role;
        if (s.role.settled(s.log) && !may_follow(next, promoted))
            return change_outcome::refused;
        for (auto& m : promoted.members) // Others may be waiting for their votes, too.
            if (m.role == member_role::joining)
                m.role = member_role::voter;
        if (s.role.settled(s.log) && role == member_role::voter && !may_follow(promoted, promoted))
            return change_outcome::refused;
        return propose_configuration(s, std::move(next), now);
    }

    static change_outcome propose_configuration(replica_state& s, configuration next,
                                                time_point now, bool may_be_equal = false)
    {
        if (!s.role.settled(s.log))
            return change_outcome::not_leading;
        // A change may be committed and not yet applied (etcd: `pendingConfIndex`).
        if (s.log.changes_members() || has_unapplied_configuration(s))
            return change_outcome::under_way;
        if ((next == s.applied.members && !may_be_equal) || !may_follow(s.applied.members, next))
            return change_outcome::refused;
        if (!s.me().reaches_quorum(next, now))
            return change_outcome::out_of_touch;
        BOOST_ASSERT(s.log.accepted() == s.role.attempt());
        next.index = s.log.length() + 1;
        s.log.append({.proposed = s.role.attempt(),
                      .kind = entry_kind::configuration,
                      .from = {},
                      .bytes = shared_bytes(encode(next))});
        return change_outcome::begun;
    }

    /// Gives a learner its vote, or admits a member's new disk.
    void promote_learners(replica_state& s, replica_heartbeats const& ticks, time_point now)
    {
        auto const caught_up_at =
            (std::max)(recent_commit_indexes_.front(), s.applied.members.index);
        if (ticks.is_tick_for(s, s.longest_timeout())) {
            std::shift_left(recent_commit_indexes_.begin(), recent_commit_indexes_.end(), 1);
            recent_commit_indexes_.back() = s.log.chosen();
        }
        if (!s.role.settled(s.log))
            return;
        for (auto& next : due_promotions(s.applied.members, s.role, caught_up_at, s.heartbeats, now,
                                         s.longest_timeout()))
            if (propose_configuration(s, std::move(next), now) == change_outcome::begun)
                return;
    }

    // -- applying a change

    /// A change of members takes effect here, when this member applies its entry (etcd:
    /// `ApplyConfChange`) or a snapshot that has it. Quorums are those of `next` from now on.
    void apply_configuration(replica_state& s, configuration next)
    {
        s.applied.members = std::move(next);
        std::vector<member_id> peers;
        for (auto const& m : s.me().has_group() ? s.applied.members.members : s.options.members)
            if (m.id != s.options.self)
                peers.push_back(m.id);
        s.heartbeats.watch(peers);
        s.connections.on_members_changed(s.heartbeats);
        s.outbox.next().members_changed = true;
        if (!s.me().has_group())
            return;
        s.outbox.join(s.applied.members.group);
        s.quorum.emplace(s.applied.members.voters(), s.applied.members.sizes);
        s.reads.restart();
        s.delay.hurry();
        if (!s.me().is_follower())
            s.role.follow(s.applied.members, s.options.self);
        bool const is_member = s.applied.members.find(s.options.self, s.log.disk()) != nullptr;
        was_just_removed_ |= std::exchange(is_member_, is_member) && !is_member;
    }

    /// Handles this member's removal. Commands that were never sent have no effect. The outcome of
    /// the others is unknown, because the member may have been added again, and they may follow that
    /// entry in the log.
    void leave_if_removed(replica_state& s, time_point now)
    {
        if (!std::exchange(was_just_removed_, false))
            return;
        while (s.commands.under_way() == 0 && !s.commands.empty())
            s.outbox.next().ended.push_back({s.commands.drop(), false});
        replica_elections::resign(s, now);
    }

private:
    static bool has_unapplied_configuration(replica_state const& s)
    {
        for (auto i = s.log.chosen(); i > s.applied.index; --i)
            if (s.log.at(i).kind() == entry_kind::configuration)
                return true;
        return false;
    }

    bool is_member_ = false;
    bool was_just_removed_ = false;                     // in this step
    std::array<log_index, 16> recent_commit_indexes_{}; // oldest first, of four timeouts
    std::vector<std::byte> first_settings_;             // of a group that this member bootstraps
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_COPY_RULES_HPP
#define PERDURE_SHARDED_DETAIL_COPY_RULES_HPP

#include <perdure/durable/health.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/group/membership/change_request.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <tuple>

// The decisions of a node about one of its copies: from the copy's own status, and the map.

namespace perdure::detail {

/// Whether the group can rely on this copy.
inline bool is_good_copy(member_status const& m) noexcept
{
    return m.role == member_role::voter && m.caught_up && m.differs == 0;
}

/// Null if the status does not list it.
inline member_status const* member_of(replicated_status const& s, member_id id)
{
    auto const at = std::ranges::find(s.members, id, &member_status::id);
    return at == s.members.end() ? nullptr : &*at;
}

inline group_facts facts_of(replicated_status const& s, log_index configuration)
{
    group_facts facts{s.identity, configuration};
    for (auto const& m : s.members) {
        (m.role == member_role::voter ? facts.voters : facts.learners).push_back(m.id);
        if (m.role == member_role::voter && !is_good_copy(m))
            facts.lagging.push_back(m.id);
    }
    return facts;
}

/** The leader's next step towards the wanted members; nothing if it must wait, or is there.
 *
 *  It adds before it removes, and gives up a good copy only when all wanted ones are good. It judges
 *  by its own view, so an outdated map can cause a needless move, but never costs a copy.
 */
inline std::optional<change_request> next_change(replicated_status const& s, mapped_group const& g,
                                                 shard_map const& map)
{
    using kind = change_request::kind;
    if (s.leader != s.self || s.identity != g.identity)
        return std::nullopt;
    member_status const* heir = nullptr;
    std::size_t good = 0, voters = 0;
    for (auto const id : g.wanted) {
        auto const* const m = member_of(s, id);
        auto const& address = map.node(id)->address;
        if (!m) // A request for a voter would last until it has caught up, and delay a close.
            return change_request{kind::add, id, member_role::joining, address};
        if (m->address != address || m->role == member_role::observer)
            return change_request{.what = kind::add, .who = id, .address = address};
        voters += m->role == member_role::voter;
        good += is_good_copy(*m);
        if (is_good_copy(*m) && (!heir || id == g.successor || (heir->late && !m->late)))
            heir = m;
    }
    for (auto const& m : s.members) {
        if (has_node(g.wanted, m.id))
            continue;
        bool const keeps_majority = voters == g.wanted.size() && 2 * good >= s.members.size();
        if (m.role != member_role::voter || good == g.wanted.size() ||
            (!is_good_copy(m) && keeps_majority))
            return m.id == s.self && heir ? change_request{.what = kind::hand_over, .who = heir->id}
                                          : change_request{.what = kind::remove, .who = m.id};
    }
    if (heir && heir->id == g.successor && heir->id != s.self && !heir->late)
        return change_request{.what = kind::hand_over, .who = heir->id};
    return std::nullopt;
}

/// A leader that the planner does not hear can move nothing, so it hands over to a voter that can.
inline std::optional<change_request> hand_over_if_unheard(replicated_status const& s,
                                                          shard_map const& map)
{
    auto const is_heard = [&map](member_id id) { return map.node(id) && !map.node(id)->is_silent; };
    if (s.leader == s.self && !is_heard(s.self))
        for (auto const& m : s.members)
            if (is_good_copy(m) && !m.late && is_heard(m.id))
                return change_request{.what = change_request::kind::hand_over, .who = m.id};
    return std::nullopt;
}

/// A leader that cannot reach a wanted member, although that runs, can complete no move. So the good
/// copies lead in turn, and the wanted ones first.
inline std::optional<change_request>
hand_over_if_cut_off(replicated_status const& s, mapped_group const& g, shard_map const& map)
{
    auto const is_cut_off = [&](member_status const& m) {
        return !m.reachable && has_node(g.wanted, m.id) && !map.node(m.id)->is_silent;
    };
    if (s.leader != s.self || g.is_settled() || std::ranges::none_of(s.members, is_cut_off))
        return std::nullopt;
    auto const& next = *std::ranges::min_element(s.members, {}, [&](member_status const& m) {
        return std::tuple(m.id == s.self || !is_good_copy(m), !has_node(g.wanted, m.id),
                          m.id < s.self, m.id);
    });
    if (next.id == s.self || !is_good_copy(next))
        return std::nullopt;
    return change_request{.what = change_request::kind::hand_over, .who = next.id};
}

/// Whether this node's calls should go to its own copy. One that is about to leave takes none, so
/// that no call is in flight there when it is removed.
inline bool serves_calls(replicated_status const& s, mapped_group const& g)
{
    auto const* const self = member_of(s, s.self);
    auto const refuses = [](health_problem const& p) {
        return p.kind == problem_kind::stopped || p.kind == problem_kind::outvoted ||
               p.kind == problem_kind::database_stalled;
    };
    return g.identity != 0 && s.identity == g.identity && has_node(g.wanted, s.self) && self &&
           is_good_copy(*self) && std::ranges::none_of(s.problems, refuses);
}

/// Whether the group's leader has reported a committed configuration without this node, and the
/// copy knows of no later one. Only then may the copy be deleted.
inline bool is_removed(replicated_status const& s, log_index configuration, mapped_group const& g)
{
    return g.leader != 0 && !g.involves(s.self) && g.configuration >= configuration &&
           (s.identity == 0 || s.identity == g.identity);
}

} // namespace perdure::detail

#endif

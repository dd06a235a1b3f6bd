// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_METRICS_HPP
#define PERDURE_REPLICATED_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <chrono>
#include <limits>
#include <optional>
#include <string>

namespace perdure {

namespace detail {

/// Adds the metrics of a group, its log and its commands, unless another of its states has added
/// them. `e` is a replicated_engine.
void collect_group(metric_set& m, auto const& e, std::string const& given)
{
    if (!m.first_time(e.group.get()))
        return;
    e.group->start_own_calls();
    auto const name = name_or_directory(given, e.group->options().directory);
    collect_state(m, *e.state, name);

    metric_set::labels const l{{"name", name}};
    auto const s = e.group->status();
    m.gauge("perdure_group_has_leader", "1 if this member knows a leader.", s.leader != 0, l);
    m.gauge("perdure_group_is_leader", "1 if this member leads.",
            s.leader != 0 && s.leader == s.self, l);
    m.counter("perdure_group_elections_total",
              "Elections whose winner this member has followed or been.",
              e.group->leaders().elections(), l);
    using seconds = std::chrono::duration<double>;
    m.gauge("perdure_group_election_timeout_seconds", "This member's present election timeout.",
            seconds(s.election_timeout).count(), l);
    m.gauge("perdure_group_chosen_index", "The last entry that is known to be final.", s.chosen, l);
    m.gauge("perdure_group_applied_index", "The last entry that this member has applied.",
            s.applied, l);
    m.gauge("perdure_group_disk_full", "1 if this member waits for disk space.", s.no_space, l);
    auto const& security = e.group->options().network.security;
    auto const expires = security ? security->expires() : std::nullopt;
    m.gauge("perdure_group_certificate_expiry_timestamp_seconds",
            "When the first certificate in this member's chain expires; +Inf without TLS.",
            expires ? static_cast<double>(expires->time_since_epoch().count())
                    : std::numeric_limits<double>::infinity(),
            l);
    for (auto const& member : s.members) {
        metric_set::labels const of{{"name", name}, {"member", std::to_string(member.id)}};
        m.gauge("perdure_group_member_reachable",
                "1 if the member answered within an election timeout.", member.reachable, of);
        m.gauge("perdure_group_member_round_trip_seconds",
                "The time of the member's recent responses to heartbeats.",
                seconds(member.round_trip).count(), of);
        m.gauge("perdure_group_member_lag_entries", "Final entries that the member lacks.",
                member.lag, of);
        m.gauge("perdure_group_member_diverged",
                "1 if a command had another result there than here.", member.differs != 0, of);
        m.gauge("perdure_group_member_outdated",
                "1 if the member cannot read this program's newest commands.", member.older, of);
    }
}

} // namespace detail

/// Adds the metrics of a replicated state or a coordination: its group, commands and log. If
/// several states share a group, only the first call adds them.
template <class... Parameters>
void collect_metrics(metric_set& m, basic_replicated<Parameters...> const& state,
                     std::string const& name)
{
    detail::collect_group(m, group_of(state), name);
}

} // namespace perdure

#endif

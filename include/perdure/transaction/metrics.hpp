// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_METRICS_HPP
#define PERDURE_TRANSACTION_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/world/metrics.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

namespace perdure {

namespace detail {

struct transaction_access {
    /// The state_engine of a coordinator's decisions.
    static auto const& decisions(auto const& coordinator)
    {
        return *coordinator.inside()->store().engine();
    }
    /// The basic_durable or basic_replicated of a participant.
    static auto const& store(auto const& participant) { return participant.store_; }
};

/// @param coordinator  basic_transactions
void collect_coordinator(metric_set& m, auto const& coordinator, std::string const& name)
{
    auto const c = coordinator.counters();
    auto const ended = [&](char const* outcome, std::uint64_t count) {
        m.counter("perdure_transactions_ended_total", "Transactions that ended here, by outcome.",
                  count, {{"name", name}, {"outcome", outcome}});
    };
    ended("committed", c.committed);
    ended("aborted", c.aborted);
    ended("unknown", c.unknown);
    m.counter("perdure_transactions_contradicted_total",
              "Prepared changes that an operator had decided otherwise.", c.contradicted,
              {{"name", name}});
    m.gauge("perdure_transactions_running", "Transactions that are under way.", c.running,
            {{"name", name}});
    m.gauge("perdure_transactions_unacknowledged",
            "Commits that a participant has not confirmed yet.", coordinator.untold().size(),
            {{"name", name}});
}

/// @param participant  state_in_transactions
void collect_participant(metric_set& m, auto const& participant, std::string const& name)
{
    std::size_t waiting = 0, forced = 0, contradicted = 0;
    for (auto const& [key, change] : participant.in_doubt()) {
        using is = decltype(change.is);
        if (change.is != is::made)
            ++(change.is == is::open           ? waiting
               : change.is == is::contradicted ? contradicted
                                               : forced);
    }
    auto const in_doubt = [&](char const* state, std::size_t count) {
        m.gauge("perdure_transactions_in_doubt", "A participant's prepared changes, by state.",
                count, {{"name", name}, {"state", state}});
    };
    in_doubt("waiting", waiting);
    in_doubt("forced", forced);
    in_doubt("contradicted", contradicted);
}

} // namespace detail

/// Adds the outcomes of a coordinator's transactions, and the metrics of its log; see write_metrics. Pass its participants separately.
template <class World>
void collect_metrics(metric_set& m, basic_transactions<World> const& coordinator,
                     std::string const& given)
{
    auto const& decisions = detail::transaction_access::decisions(coordinator);
    auto const name = detail::name_or_directory(given, decisions.options().directory);
    detail::collect_state(m, decisions, name);
    detail::collect_coordinator(m, coordinator, name);
}

/// The same with the metrics of its group.
template <class World>
void collect_metrics(metric_set& m, basic_replicated_transactions<World> const& coordinator,
                     std::string const& given)
{
    auto const e = group_of(coordinator.group());
    auto const name = detail::name_or_directory(given, e.group->options().directory);
    detail::collect_group(m, e, name);
    detail::collect_coordinator(m, coordinator, name);
}

/// Adds a participant's changes that are in doubt, and the metrics of its state; see write_metrics.
template <class... Parameters>
void collect_metrics(metric_set& m, basic_transactional<Parameters...> const& participant,
                     std::string const& given)
{
    auto const& e = detail::engine_of_durable(detail::transaction_access::store(participant));
    auto const name = detail::name_or_directory(given, e.options().directory);
    detail::collect_state(m, e, name);
    detail::collect_participant(m, participant, name);
}

/// The same with the metrics of its group.
template <class... Parameters>
void collect_metrics(metric_set& m,
                     basic_replicated_transactional<Parameters...> const& participant,
                     std::string const& given)
{
    auto const e = group_of(detail::transaction_access::store(participant));
    auto const name = detail::name_or_directory(given, e.group->options().directory);
    detail::collect_group(m, e, name);
    detail::collect_participant(m, participant, name);
}

} // namespace perdure

#endif

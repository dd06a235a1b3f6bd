// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_OUTBOX_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_OUTBOX_HPP

#include <perdure/detector/detail/member_table.hpp>
#include <perdure/detector/detail/observer_message.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes the messages of an observer_core. A reference to one is valid until the next is made.
class observer_outbox {
public:
    using messages = std::vector<std::pair<node_address, observer_message>>;

    observer_outbox(member_table const& table, cluster_id cluster)
        : table_(&table),
          cluster_(cluster),
          random_(mix_id(table.self().node) + table.self().version.boot)
    {
    }

    messages take() { return std::exchange(messages_, {}); }
    /// Follows from the node's id and boot, so equal inputs give equal outputs.
    std::uint64_t random() { return random_ = mix_id(random_); }

    observer_message& send(observer_kind kind, node_address const& to)
    {
        auto const& own = table_->self();
        observer_message m{kind,        cluster_,         own.node, own.version,
                           ++sequence_, table_->digest(), own.at};
        return messages_.emplace_back(to, std::move(m)).second;
    }

    /// Facts go out in bursts of about this size, so that they fit into the receiver's socket.
    static constexpr std::size_t burst_bytes = 8 * observer_message::fact_bytes_max;

    /// Sends the facts in as many messages as they need, and returns the last. Precondition: there is a fact.
    observer_message& tell(observer_kind kind, node_address const& to,
                           std::span<node_fact const> facts)
    {
        auto* m = &send(kind, to);
        std::size_t bytes = 0;
        for (auto f : facts) {
            if (f.state != fact_state::up)
                f.description.clear();
            bytes += f.size();
            if (bytes > observer_message::fact_bytes_max) {
                m = &send(kind, to);
                bytes = f.size();
            }
            m->facts.push_back(std::move(f));
        }
        return *m;
    }
    void tell(node_address const& to, node_fact const& news)
    {
        tell(observer_kind::news, to, {&news, 1});
    }

    /// Sends this node's fact, and the record of the receiver, if any, so that it can refute a verdict.
    void introduce(observer_kind kind, node_address const& to, std::optional<node_fact> record)
    {
        auto& m = tell(kind, to, {&table_->self(), 1});
        if (record)
            m.facts.push_back(std::move(*record));
    }
    void probe(node_fact const& f)
    {
        introduce(observer_kind::probe, f.at, node_fact{f.node, f.version, f.state, f.at});
    }

private:
    member_table const* table_;
    cluster_id cluster_;
    std::uint64_t random_;
    std::uint64_t sequence_ = 0;
    messages messages_;
};

} // namespace perdure::detail

#endif

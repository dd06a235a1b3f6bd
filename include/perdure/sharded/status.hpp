// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_STATUS_HPP
#define PERDURE_SHARDED_STATUS_HPP

#include <perdure/durable/health.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/sharded/node.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <ostream>
#include <vector>

namespace perdure {

/// The state of one node of a sharded state.
struct sharded_node_status : sharded_node {
    bool reachable = false; ///< It has reported within the last three seconds.
    bool draining = false;  ///< Its copies move away, and then it leaves the list.
    bool lost = false; ///< It was away for sharded_options::replace_after, and is being replaced.
    /// Each of its shards, and the map, keeps a working majority without it. A failure of the last
    /// seconds may not count yet, so `perdure-ctl can-stop` waits for that long.
    bool can_stop = false;
    std::uint32_t copies = 0; ///< The shards in which it votes.
    std::uint32_t leads = 0;  ///< The shards that it leads.
    /// The kinds of problems that it has with its own copies. Its own status has the details.
    std::vector<problem_kind> problems{};
};

/// The state of one shard. The lists have node ids in ascending order.
struct shard_status {
    member_id leader = 0;             ///< 0: none is known, so its calls wait.
    std::vector<member_id> voters{};  ///< The nodes that have a copy with a vote.
    std::vector<member_id> lagging{}; ///< The voters that do not answer, or have not caught up.
    std::vector<member_id> wanted{};  ///< The voters after the present move; else as `voters`.
    /// All its running copies have the problem `stopped`, so its calls fail.
    bool stopped = false;
};

/// One node's view of a sharded state. It follows the facts within a few seconds. While the map is not
/// `current`, a node counts as reachable, and a shard as led, only if this node or a keeper hears it.
struct sharded_status {
    member_id self = 0; ///< The reporting node; 0: a client.
    /// The random number that identifies the cluster, for sharded_options::joins; 0: no map yet.
    std::uint64_t identity = 0;
    bool current = false; ///< The map was confirmed within the last three seconds.
    std::vector<sharded_node_status> nodes{}; ///< In the order of their ids.
    std::vector<shard_status> shards{};       ///< By their numbers. Empty until there is a map.
    std::uint32_t moves = 0;                  ///< The shards that are moving now.
    /// The shards that are not founded yet, are moving, or wait for a move. The group of the map
    /// counts as one. 0: all copies are where they belong.
    std::uint32_t misplaced = 0;
    /// The faults that this node knows of, with causes and remedies.
    std::vector<health_problem> problems{};
    /// For a readiness probe: this node is in the map, has voted and caught up in its copies since
    /// it opened, has no failed disk, and is not closing. Neither another node's absence nor a move
    /// clears it. A client is ready once it has a map.
    bool ready = false;
    /// As replicated_status::unproved_peers, for the processes that this one talks to about the map.
    /// `perdure-ctl status` shows those of all nodes.
    std::vector<peer_link_status> unproved_peers{};
    /// The age of the oldest command that the backup of any shard lacks. Unset if no node has a backup.
    /// For other nodes' shards it is up to a fifth too low, and 0 below backup_options::every plus 10 s.
    std::optional<std::chrono::nanoseconds> backup_age{};
};

/// The result of basic_sharded::async_recover, as numbers of shards in ascending order.
struct recovered_shards {
    /// They had lost their majority, and continue from one copy. They may lack their last commands.
    std::vector<std::uint32_t> continued{};
    /// They have no copy left, and stay down until a node brings one back.
    std::vector<std::uint32_t> missing{};
};

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, sharded_status const& s)
{
    out << s.shards.size() << " shards, " << s.moves << " moving, " << s.misplaced << " misplaced";
    for (auto const& n : s.nodes)
        out << "; node " << n.id << " has " << n.copies << " and leads " << n.leads
            << (n.reachable ? "" : ", silent") << (n.draining ? ", draining" : "");
    for (auto const& p : s.problems)
        out << "; " << p;
    detail::print_unproved(out, s.unproved_peers);
    return out;
}

} // namespace perdure

#endif

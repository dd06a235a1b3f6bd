// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_OPTIONS_HPP
#define PERDURE_SHARDED_OPTIONS_HPP

#include <perdure/durable/options.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/memory_budget.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/sharded/node.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

class any_coordination;

/// Options of one node of a sharded state.
struct sharded_options {
    /// This node's data directory. Only one object at a time can open it. Empty for a client.
    std::string directory{};
    /// This node's id, which must be in `nodes`. 0 makes a client, which has no disk and no port.
    member_id self = 0;
    /** The first nodes, which all have the same list. A later node lists itself and some others.
     *
     *  After the founding, the map names the nodes, their zones and their weights. This list then
     *  says where to fetch the map, and which other address to try for a node. If this node's own
     *  address changes here, the map follows, unless an operator has given the node another one.
     */
    std::vector<sharded_node> nodes{};
    /// The number of shards, from 1 to 8192. Only a restore changes it, so a node of a cluster with
    /// another number does not open, unless this has its default.
    /// Too high: idle traffic, memory and the requests of a backup grow.
    /// Too low: the nodes' shares are uneven, and each snapshot and move is large.
    std::uint32_t shards = 64;
    /// The copies of each shard, from 1 to 5. With fewer nodes, each node has one. Only the
    /// founding uses it.
    /// Too high: the data takes more memory and disk, and each command more nodes.
    /// Too low: with fewer than 3, a shard stops when one of its nodes does.
    std::uint32_t copies = 3;
    /// The cluster name, of at most 200 bytes. It begins the names of the groups, and the keys in
    /// `coordination`. Nodes with different names do not talk to each other.
    std::string name{};
    std::string listen{}; ///< As replicated_options::listen.
    /// The timeout of a call. One that first waits for the map may take twice as long.
    /// Too high: callers wait long in an outage.
    /// Too low: calls fail during an election, and commands have an unknown outcome.
    std::chrono::nanoseconds patience = std::chrono::seconds(10);

    /// As replicated_options::consensus, for each shard.
    replica_options consensus{};
    /// As replicated_options::network. All shards share these connections.
    peer_link_options network{};
    /// As replicated_options::storage, for each shard. `log` is the log that they share, and
    /// `on_health` gets the changes of the node's problems.
    durable_options storage{};
    /// The limit for the commands of all shards in memory. Older commands come from the disk.
    /// Empty: 256 MiB, but at most a 32nd of the space that the log has.
    std::shared_ptr<memory_budget> memory{};
    /// The sharded_status::identity of an existing cluster. With an empty directory, this node then
    /// never founds or joins another. The problem `unsafe_founder` says when a node needs it.
    std::uint64_t joins = 0;
    /// If true, every process that has the secret may change the nodes, as `perdure-ctl` does.
    /// Otherwise only nodes may. It also admits that tool to the group of each shard.
    bool remote_admin = false;
    /// Where the map lives, such as a perdure::etcd. Null: in a group of up to five nodes. All nodes
    /// must choose alike. It must run on the node's executor, and be open before the node opens.
    any_coordination const* coordination = nullptr;

    /// The copies of a node are replaced after it has been silent for this long, or has had a failed
    /// disk or a stopped copy. At least a second. The time does not run while a third of the nodes are away.
    /// Too high: shards lack a copy for longer.
    /// Too low: a reboot moves all of a node's data away and back.
    std::chrono::nanoseconds replace_after = std::chrono::minutes(5);
    /// The most copies that one node sends and receives concurrently; at least 1. A copy below 8 MiB
    /// counts as that fraction of one, but at least as a 32nd.
    /// Too high: moves take more of the network and the disk from calls.
    /// Too low: a lost node is replaced slowly.
    std::uint32_t moves_max = 2;
    /// The bytes a second that one node sends and receives for moves, on average; at least 1024. Each
    /// copy travels at full speed, and the next one waits. A database counts as 16 MiB.
    /// Too high: moves take more of the network and the disk from calls.
    /// Too low: a lost node is replaced slowly.
    std::uint64_t move_bytes_per_second = std::uint64_t{64} << 20;

    /** The most bytes of calls that wait for their answers, apart from the commands at this node's own
     *  copies, which `memory` limits. Each counts 512 bytes more than its encoded size. More calls are
     *  refused with errc::overloaded. One of several shards gets at most half, so that a dead one leaves
     *  room for the others.
     *
     *  Too high: an outage takes more memory. Too low: bursts are refused.
     */
    std::size_t bytes_waiting_max = std::size_t{256} << 20;
    /// If true, a node that the cluster does not have adds itself, with its entry in `nodes`. A
    /// drained one stays out until its next start, and then returns without its old copies.
    bool adds_itself = false;

    /** The threads that apply the commands of this node's shards, from 1 to 256. With 1, the node's
     *  executor does that itself. With more, the copies are divided among that many threads beside
     *  it, so `apply` must not share unguarded data with other shards or with your handlers.
     *  Queries, consensus, the network and the log stay on the executor. A restart may change it.
     *  It has no effect on a client, or on a database_state, which always applies beside the executor.
     *
     *  Too high: the threads take cores from the executor. Too low: a slow `apply` limits the node.
     */
    std::uint32_t threads = 1;
};

} // namespace perdure

#endif

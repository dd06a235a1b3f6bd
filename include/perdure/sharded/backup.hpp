// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_BACKUP_HPP
#define PERDURE_SHARDED_BACKUP_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/fwd.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>

namespace perdure {

/// A function that returns the back end for one part of a cluster's backup, such as an object_backend
/// with `take_over`. Its argument, like "shard-7-of-64/" or "cluster/", belongs after the prefix of
/// the whole backup.
template <class Connect>
concept shard_storage = std::invocable<Connect&, std::string const&> &&
                        snapshot_backend<std::invoke_result_t<Connect&, std::string const&>>;

/** Continuously copies all shards of a sharded state to one storage. Construct one on each node, and
 *  keep it. It needs no opening.
 *
 *      perdure::sharded_backup copy(io, meters, [s3](std::string const& shard) {
 *          return perdure::object_backend(perdure::s3_client(s3), {.prefix = "meters/" + shard, .take_over = true});
 *      });
 *
 *  A node stores the new commands of all shards that it leads as one object in each interval, which is
 *  `every`, or at most a minute. An idle node stores a small one each minute, which says up to when its
 *  shards are complete. About every ten minutes, a shard moves its commands to its own storage, which
 *  has the basic_backup of a group. `keep_for` and `keep_bytes` apply to each shard. Until then, the
 *  node holds up to four times `part_bytes` of commands in memory, in two copies.
 *
 *  A back end other than object_backend and directory_backend gets one object for each busy shard.
 *
 *  The node's problems list the errors, and sharded_status::backup_age covers all nodes. A node that
 *  leads shards without a backup, while another node has one, lists `backup_failed`.
 *
 *  @par Thread safety  Construct, use and destroy it on the node's executor.
 */
template <class World>
class basic_sharded_backup {
public:
    /// A node has one backup, so this one replaces an earlier one.
    /// @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source, class State, class Command, class Codec,
              shard_storage Connect>
    basic_sharded_backup(Source&& source, basic_sharded<State, Command, World, Codec> const& node,
                         Connect connect, backup_options options = {})
        : backups_(detail::make_shard_backups(detail::erase_source<World>(source),
                                              detail::connector_of(std::move(connect)), options))
    {
        engine_of(node)->observe(backups_);
    }

    /// The progress of each copy on this node, by shard. Only those that it leads have a position.
    std::map<std::uint32_t, backup_status> status() const { return backups_->status(); }

private:
    std::shared_ptr<detail::shard_backups> backups_;
};

/** Prepares a node's directory, so that a new cluster is founded from a basic_sharded_backup. Blocks.
 *
 *  Call it on each first node with that node's options, and then open them as usual. The nodes may
 *  differ from the old ones, but for other `shards` you need sharded/reshard.hpp. Each node restores its
 *  share, with restore_backup(). The founding waits until all have done so. After a failure or a crash, repeat it.
 *
 *  It first checks how far all shards have come. An idle shard does not lag. A backup of perdure 0.8
 *  lacks the data for this check, and passes it.
 *
 *  @param source    as for the constructor of basic_sharded
 *  @param to        the point in time, and the keys of an encrypted backup. Positions differ by shard.
 *  @param progress  is called with the number and the result of each shard that this node has restored
 *  @throws std::invalid_argument naming field, value and rule. boost::system::system_error, which
 *          names the shard: the errors of restore_backup(), file_exists if a node has used the
 *          directory, and acknowledged_data_lost: see restore_point::accepts_lag.
 */
template <class World = system_world, world_source<World> Source, shard_storage Connect>
restored_shards
restore_shards(Source&& source, sharded_options const& options, Connect connect,
               restore_point const& to = {},
               std::function<void(std::uint32_t, restored_backup const&)> const& progress = {})
{
    return detail::restore_node(detail::erase_source<World>(source), options,
                                detail::connector_of(std::ref(connect)), to, progress);
}

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/backup/backup.hpp>
#include <perdure/sharded/detail/node_backup.hpp>
#include <perdure/sharded/detail/restore_node.hpp>
#endif

#endif

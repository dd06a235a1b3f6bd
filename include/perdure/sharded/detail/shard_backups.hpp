// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_BACKUPS_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_BACKUPS_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/// Connects to the storage of the shard with this backup_name.
using shard_connector = std::function<std::unique_ptr<backup_storage>(std::string const&)>;

template <class Connect>
shard_connector connector_of(Connect connect)
{
    return [connect = std::move(connect)](std::string const& name) mutable {
        return std::make_unique<backup_storage_of<decltype(connect(name))>>(connect(name));
    };
}

/// The work of restore_shards().
template <class World>
void restore_node(World const&, sharded_options const&, shard_connector const&,
                  restore_point const&);

/// It has the number of shards, so that a restore with another number finds nothing.
inline std::string backup_name(std::uint32_t shard, std::uint32_t shards)
{
    return name_of_group(shard) + "-of-" + std::to_string(shards) + '/';
}

/// Gives each copy of a node the backup of a group's member.
struct shard_backups final : copy_observer {
    explicit shard_backups(any_world w) : world(std::move(w)) {}

    void on_copy(std::uint32_t shard, std::uint32_t shards,
                 std::shared_ptr<state_engine> const& state) override
    {
        all.erase(shard);
        if (!state)
            return;
        storage_factory storage = [connect = connect, name = backup_name(shard, shards)] {
            return connect(name);
        };
        auto own = options;
        auto const& made = all[shard] = make_backup_engine(world, state, storage, own);
        made->open(make_waiting<>([](error_code) {}, made->executor())); // The copy lists errors.
    }

    any_world world;
    shard_connector connect;
    backup_options options;
    std::map<std::uint32_t, owned_engine<backup_engine>> all;
};

} // namespace perdure::detail

#endif

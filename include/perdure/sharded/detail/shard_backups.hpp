// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_BACKUPS_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_BACKUPS_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/options.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/// Connects to one storage of a cluster's backup, such as that with a shard's backup_name.
using shard_connector = std::function<std::unique_ptr<backup_storage>(std::string const&)>;

template <class Connect>
shard_connector connector_of(Connect connect)
{
    return [connect = std::move(connect)](std::string const& name) mutable {
        return std::make_unique<backup_storage_of<decltype(connect(name))>>(connect(name));
    };
}

/// Gets each shard that a node has restored.
using restore_progress = std::function<void(std::uint32_t, restored_backup const&)>;

struct share_builder;

/// The work of restore_shards(). Only the one that has the program's types passes a builder.
template <class World>
restored_shards restore_node(World const&, sharded_options const&, shard_connector const&,
                             restore_point const&, restore_progress const&,
                             share_builder const* = nullptr);

/// The engine of basic_sharded_backup.
class shard_backups : public copy_observer {
public:
    virtual ~shard_backups() = default;
    virtual std::map<std::uint32_t, backup_status> status() const = 0;
};

/// Takes the options. @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<shard_backups> make_shard_backups(World const&, shard_connector, backup_options&);

} // namespace perdure::detail

#endif

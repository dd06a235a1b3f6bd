// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_BACKUP_HPP
#define PERDURE_SHARDED_BACKUP_HPP

#include <perdure/backup/backup.hpp>
#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/system/system_error.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>

namespace perdure {

/// A function that returns the back end for one shard's backup, such as an object_backend with
/// `take_over`. Its argument, like "shard-7-of-64/", belongs after the prefix of the whole backup.
template <class Connect>
concept shard_storage = std::invocable<Connect&, std::string const&> &&
                        snapshot_backend<std::invoke_result_t<Connect&, std::string const&>>;

namespace detail {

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
    std::function<std::unique_ptr<backup_storage>(std::string const&)> connect;
    backup_options options;
    std::map<std::uint32_t, owned_engine<backup_engine>> all;
};

} // namespace detail

/** Continuously copies all shards of a sharded state to one storage. Construct one on each node, and
 *  keep it. It needs no opening.
 *
 *      perdure::sharded_backup copy(io, meters, [s3](std::string const& shard) {
 *          return perdure::object_backend(perdure::s3_client(s3), {.prefix = "meters/" + shard, .take_over = true});
 *      });
 *
 *  Each shard has the basic_backup of a group, which its leader sends. The options, and the cost,
 *  apply to each shard. The node's problems list the errors.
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
        : backups_(std::make_shared<detail::shard_backups>(detail::erase_source<World>(source)))
    {
        backups_->options = detail::checked(std::move(options));
        backups_->connect = [connect = std::move(connect)](std::string const& name) mutable {
            return std::make_unique<detail::backup_storage_of<decltype(connect(name))>>(
                connect(name));
        };
        engine_of(node)->observe(backups_);
    }

    /// The progress of each copy on this node, by shard. Only those that it leads have a position.
    std::map<std::uint32_t, backup_status> status() const
    {
        std::map<std::uint32_t, backup_status> all;
        for (auto const& [shard, backup] : backups_->all)
            all[shard] = backup->status();
        return all;
    }

private:
    std::shared_ptr<detail::shard_backups> backups_;
};

/** Prepares a node's directory, so that a new cluster is founded from a basic_sharded_backup. Blocks.
 *
 *  Call it on each first node with that node's options, and then open them as usual. The nodes may
 *  differ from the old ones, but `shards` must not. Each node restores its share, with
 *  restore_backup(). The founding waits until all have done so. After a failure or a crash, repeat it.
 *
 *  @param source  as for the constructor of basic_sharded
 *  @param to      the point in time, and the keys of an encrypted backup. Positions differ by shard.
 *  @throws std::invalid_argument naming field, value and rule. boost::system::system_error, which
 *          names the shard: the errors of restore_backup(), and file_exists if a node has used the directory.
 */
template <class World = system_world, world_source<World> Source, shard_storage Connect>
void restore_shards(Source&& source, sharded_options const& options, Connect connect,
                    restore_point const& to = {})
{
    using detail::node_directory;
    detail::validate(options);
    detail::option_check{"sharded_options::"}(options.self != 0 && options.joins == 0, "joins",
                                              options.joins,
                                              "a restore founds a new cluster on a node's disk");
    auto const world = detail::erase_source<World>(source);
    auto files = world.blocking_files();
    auto const check = [](error_code ec, std::string const& what) {
        if (ec)
            throw boost::system::system_error(ec, what);
    };
    error_code ec;
    auto const found = node_directory::open(files, options.directory, options.self, ec);
    bool const was_begun = found.is_restoring || found.is_restored;
    if (found.map || (!found.copies.empty() && !was_begun))
        ec = make_error_code(boost::system::errc::file_exists);
    auto const restoring = found.path + '/' + node_directory::restoring_mark;
    if (!ec)
        detail::write_small_file(files, found.path, node_directory::restoring_mark, {}, ec);
    for (auto const n : found.copies) // The earlier attempt may have had other nodes or times.
        if (!ec)
            node_directory::remove(files, found.path, detail::name_of_group(n), world.entropy(),
                                   ec);
    check(ec, "restoring into " + options.directory);

    auto const first = detail::first_map(options);
    for (std::uint32_t n = 0; n != options.shards; ++n) {
        if (first.shards[n].wanted.front() != options.self)
            continue;
        auto const name = detail::backup_name(n, options.shards);
        auto storage = connect(name);
        restore_backup(storage, found.path + '/' + detail::name_of_group(n), to, world.entropy(),
                       ec, files);
        check(ec, "restoring " + name + ", whose name must have the backup's number of shards");
    }
    files.rename(restoring, found.path + '/' + node_directory::restored_mark, rename_mode::replace,
                 ec);
    if (!ec)
        files.sync_directory(found.path, ec);
    check(ec, "restoring into " + options.directory);
}

} // namespace perdure

#endif

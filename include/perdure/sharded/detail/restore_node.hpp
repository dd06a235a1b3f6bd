// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP
#define PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP

#include <perdure/backup/restore_backup.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/system_error.hpp>

#include <cstdint>
#include <string>

namespace perdure::detail {

template <class World>
void restore_node(World const& world, sharded_options const& options,
                  shard_connector const& connect, restore_point const& to)
{
    validate(options);
    option_check{"sharded_options::"}(options.self != 0 && options.joins == 0, "joins",
                                      options.joins,
                                      "a restore founds a new cluster on a node's disk");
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
        write_small_file(files, found.path, node_directory::restoring_mark, {}, ec);
    for (auto const n : found.copies) // The earlier attempt may have had other nodes or times.
        if (!ec)
            node_directory::remove(files, found.path, name_of_group(n), world.entropy(), ec);
    check(ec, "restoring into " + options.directory);

    auto const first = first_map(options);
    for (std::uint32_t n = 0; n != options.shards; ++n) {
        if (first.shards[n].wanted.front() != options.self)
            continue;
        auto const name = backup_name(n, options.shards);
        auto const storage = connect(name);
        restore_directory(*storage, found.path + '/' + name_of_group(n), to, world.entropy(), ec,
                          files);
        check(ec, "restoring " + name + ", whose name must have the backup's number of shards");
    }
    files.rename(restoring, found.path + '/' + node_directory::restored_mark, rename_mode::replace,
                 ec);
    if (!ec)
        files.sync_directory(found.path, ec);
    check(ec, "restoring into " + options.directory);
}

} // namespace perdure::detail

#endif

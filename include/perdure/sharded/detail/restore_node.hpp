// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP
#define PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP

#include <perdure/backup/detail/backup_notes.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_survey.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/restored_share.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace perdure::detail {

inline std::string restoring_text(std::uint32_t shard, std::uint32_t shards)
{
    return "restoring " + backup_name(shard, shards) +
           ", whose name must have the backup's number of shards";
}

/// @param flaw  completes "the backup of shard 3"
[[noreturn]] inline void refuse_lag(std::vector<std::uint32_t> const& shards,
                                    std::string const& flaw)
{
    throw boost::system::system_error(
        errc::acknowledged_data_lost,
        "the backup of shard " + list_text(shards) + ' ' + flaw +
            "; to restore what it has, set restore_point::accepts_lag, or pass --accept-lag");
}

inline std::string outdated_text(backup_survey const& survey)
{
    return "shard " + list_text(survey.outdated()) + " has not begun history " +
           std::to_string(survey.newest_history()) +
           "; name an older one with restore_point::history, or with --history";
}

/// Every node judges all shards, so that none restores a time that another one refuses.
inline restored_shards judge_backup(backup_survey const& survey, std::uint32_t shards,
                                    restore_point const& to)
{
    for (auto const& f : survey.faults())
        if (f.is_outage || !to.accepts_lag)
            throw boost::system::system_error(f.cause, "reading the backup in " + f.storage);
    if (to.history == 0 && !survey.outdated().empty())
        throw boost::system::system_error(errc::no_snapshot, outdated_text(survey));
    restored_shards done{(std::min)(survey.complete_ms(), to.unix_ms), survey.lagging(to.unix_ms)};
    if (to.accepts_lag)
        return done;
    for (std::uint32_t n = 0; n != survey.shards().size(); ++n)
        if (survey.shards()[n].end.last == 0)
            throw boost::system::system_error(errc::no_snapshot, restoring_text(n, shards));
    if (!done.lagging.empty())
        refuse_lag(done.lagging,
                   std::string(to.unix_ms == restore_point().unix_ms
                                   ? "lags the others by over two minutes, or has lost its end"
                                   : "has not reached the wanted time") +
                       ". All shards reach the time " + std::to_string(done.complete_unix_ms) +
                       ", in milliseconds since 1970");
    return done;
}

template <class World>
restored_shards restore_node(World const& world, sharded_options const& options,
                             shard_connector const& connect, restore_point const& to,
                             restore_progress const& progress)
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
    auto const share = share_of(first_map(options), options.self);
    if (!ec)
        write_small_file(files, found.path, node_directory::restoring_mark, encode_share(share),
                         ec);
    for (auto const n : found.copies) // The earlier attempt may have had other nodes or times.
        if (!ec)
            node_directory::remove(files, found.path, name_of_group(n), world.entropy(), ec);
    check(ec, "restoring into " + options.directory);

    // While one client lives, the next ones reuse its connection and its credentials.
    auto const first_client = connect(backup_index::storage_name);
    backup_survey survey(connect);
    if (!survey.counts().empty() || to.continues_backup)
        survey.read_shards(options.shards, to,
                           [&share](auto n) { return std::ranges::binary_search(share, n); });
    auto done = judge_backup(survey, options.shards, to);
    for (auto const n : share) {
        backup_storage_of<backup_overlay> storage(survey.storage_of(n, options.shards, to.packing));
        auto const path = found.path + '/' + name_of_group(n);
        auto const& shard = done.share[n] =
            restore_directory(storage, path, to, world.entropy(), ec, files, options.self);
        check(ec, shard.lacks_journal ? "restoring " + backup_name(n, options.shards)
                                      : restoring_text(n, options.shards));
        // A leader without a backup notes no times, so the wanted one may lie among its commands.
        if (shard.next_is_undated && done.complete_unix_ms != 0) {
            if (!to.accepts_lag)
                refuse_lag({n}, "does not know which of its commands came before the wanted time");
            insert_node(done.lagging, n);
        }
        if (shard.lacks_journal)
            insert_node(done.lagging, n);
        if (progress)
            progress(n, shard);
    }
    // All shards continue in one history, even if an earlier cluster has begun it only in some.
    if (to.continues_backup)
        backup_notes::grant_history(files, found.path, survey.newest_history() + 1, ec);
    else // This may be a drill that repeats a recovery's restore.
        backup_notes::revoke_history(files, found.path, ec);
    if (!ec)
        files.rename(restoring, found.path + '/' + node_directory::restored_mark,
                     rename_mode::replace, ec);
    if (!ec)
        files.sync_directory(found.path, ec);
    check(ec, "restoring into " + options.directory);
    return done;
}

} // namespace perdure::detail

#endif

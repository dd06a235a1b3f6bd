// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP
#define PERDURE_SHARDED_DETAIL_RESTORE_NODE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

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
#include <perdure/sharded/detail/share_builder.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace perdure::detail {

inline std::string restoring_text(std::uint32_t shard, std::uint32_t shards)
{
    return "restoring " + backup_name(shard, shards) +
           ", whose name must have the backup's number of shards; to restore onto another, name it "
           "with restore_point::shards, and see docs/sharded.md#change-the-number-of-shards";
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

/// The backup that a restore reads.
struct old_backup {
    std::uint32_t shards = 1;
    bool is_cluster = true; ///< Otherwise it is that of a durable state or a group.
};

[[noreturn]] inline void refuse_shards(std::string const& why)
{
    throw boost::system::system_error(asio::error::invalid_argument, why);
}

/// A builder could take any backup in the prefix, so it must not guess: one may be a drill's.
inline old_backup find_backup(backup_survey const& survey, shard_connector const& connect,
                              std::uint32_t shards, restore_point const& to,
                              share_builder const& builder)
{
    auto const counts = survey.counts();
    error_code ec;
    if (!builder.build) { // The index does not list a cluster of perdure 0.8.
        bool const is_other = counts.size() == 1 && !counts.contains(shards) &&
                              objects_of(*connect(backup_name(0, shards)), ec).empty() && !ec;
        return {is_other ? *counts.begin() : shards};
    }
    if (to.shards > 1 || counts.contains(to.shards))
        return {to.shards};
    auto const histories = backup_names::by_history(objects_of(*connect(""), ec));
    if (ec)
        throw boost::system::system_error(ec, "reading the backup's prefix");
    bool const has_state = std::ranges::any_of(
        histories, [](auto const& h) { return backup_names::any_starts_with(h.second, "owner-"); });
    if (to.shards == 1)
        return {1, !has_state};
    if (counts.size() + (has_state ? 1 : 0) > 1)
        refuse_shards("the prefix has backups with " + std::string(has_state ? "1, " : "") +
                      list_text({counts.begin(), counts.end()}) +
                      " shards; name one with restore_point::shards");
    return has_state ? old_backup{1, false} : old_backup{counts.empty() ? shards : *counts.begin()};
}

inline void check_resharding(old_backup const& old, std::uint32_t shards, restore_point const& to,
                             share_builder const& builder)
{
    auto const refuse = [&](char const* why) {
        refuse_shards("restoring a backup of " + std::to_string(old.shards) +
                      (old.shards == 1 ? " shard onto " : " shards onto ") +
                      std::to_string(shards) + ": " + why);
    };
    if (!builder.adopts && shards % old.shards != 0)
        refuse("sharded_options::shards must be the backup's number, or a multiple of it");
    if (!builder.adopts && !builder.splits && shards != old.shards)
        refuse(
            "the state needs `void keep_shard(perdure::shard_keys const& keys)`, which drops the "
            "data of each key for which `keys.contains(key)` is false. The program then calls "
            "restore_shards(node, storage) of <perdure/sharded/reshard.hpp>");
    if (to.continues_backup && (!old.is_cluster || shards != old.shards))
        refuse("other shards cannot continue that backup; give theirs a new prefix, and leave "
               "restore_point::continues_backup off");
}

template <class World>
restored_shards restore_node(World const& world, sharded_options const& options,
                             shard_connector const& connect, restore_point const& to,
                             restore_progress const& progress, share_builder const* given)
{
    auto const builder = given ? *given : share_builder();
    validate(options);
    option_check{"sharded_options::"}(options.self != 0 && options.joins == 0, "joins",
                                      options.joins,
                                      "a restore founds a new cluster on a node's disk");
    option_check{"restore_point::"}(to.shards <= shards_max, "shards", to.shards, "at most 8192");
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
    auto const remove_fetched = [&] {
        node_directory::remove(files, found.path, node_directory::fetched_name, world.entropy(),
                               ec);
        check(ec, "restoring into " + options.directory);
    };
    remove_fetched();

    // While one client lives, the next ones reuse its connection and its credentials.
    auto const first_client = connect(backup_index::storage_name);
    backup_survey survey(connect);
    auto const old = find_backup(survey, connect, options.shards, to, builder);
    bool const replays = builder.adopts || !old.is_cluster || old.shards != options.shards;
    if (replays)
        check_resharding(old, options.shards, to, builder);
    std::set<std::uint32_t> sources;
    for (auto const n : share)
        sources.insert(n % old.shards);
    restored_shards done;
    if (old.is_cluster) {
        if (!survey.counts().empty() || to.continues_backup)
            survey.read_shards(old.shards, to,
                               [&](auto n) { return builder.adopts || sources.contains(n); });
        done = judge_backup(survey, old.shards, to);
    }

    auto const fetch = [&](std::uint32_t n, restore_point const& point, std::string const& path) {
        auto const storage = old.is_cluster ? std::make_unique<backup_storage_of<backup_overlay>>(
                                                  survey.storage_of(n, old.shards, to.packing))
                                            : connect("");
        auto shard =
            restore_directory(*storage, path, point, world.entropy(), ec, files, options.self);
        check(ec, old.is_cluster && !shard.lacks_journal ? restoring_text(n, old.shards)
                                                         : "restoring the state's backup");
        if (shard.lacks_journal)
            insert_node(done.lagging, n);
        // A leader without a backup notes no times, so the wanted one may lie among its commands.
        if (shard.next_is_undated && old.is_cluster && done.complete_unix_ms != 0) {
            if (!to.accepts_lag)
                refuse_lag({n}, "does not know which of its commands came before the wanted time");
            insert_node(done.lagging, n);
        }
        if (!old.is_cluster)
            done.complete_unix_ms = shard.unix_ms;
        return shard;
    };
    auto const report = [&](std::uint32_t n, restored_backup const& shard) {
        done.share[n] = shard;
        if (progress)
            progress(n, shard);
    };
    if (replays) {
        share_order order{old.shards, share, found.path,
                          found.path + '/' + node_directory::fetched_name};
        order.fetch = [&](std::uint32_t n, restore_point const& point) {
            remove_fetched();
            return fetch(n, point, order.fetched);
        };
        order.report = report;
        order.ends_at = [&done](std::uint64_t unix_ms) {
            done.complete_unix_ms = (std::min)(done.complete_unix_ms, unix_ms);
        };
        auto const cut = builder.build(order);
        remove_fetched();
        write_small_file(files, found.path, node_directory::restoring_mark,
                         encode_share(share, cut), ec);
        check(ec, "restoring into " + options.directory);
    } else {
        for (auto const n : share)
            report(n, fetch(n, to, found.path + '/' + name_of_group(n)));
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

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_MAKE_DURABLE_ENGINE_HPP
#define PERDURE_DURABLE_DETAIL_MAKE_DURABLE_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/detail/commands/written_versions.hpp>
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/detail/log/watch_disk.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/durable/detail/snapshots/usual_snapshots.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_runner.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

template <class World>
std::shared_ptr<state_engine> make_durable_engine(World const& world, durable_options& given,
                                                  durable_types const& types)
{
    auto options = checked(std::move(given));
    durable_codec codec{types, options.archive};
    codec.types.opens_sessions_late = true;
    codec.types.key_secret = draw_key_secret(world);
    hold_versions(codec.types, options);
    auto const database = types.database ? types.database(world, options, codec.types) : nullptr;
    auto const trials = try_snapshots(options, codec, world.blocking_files());
    auto const watcher = watch_disk(options, world);
    auto records = options.log;
    records.directory = state_directory(options.directory).log();
    if (options.lost_ranges) {
        // A cleanly closed log is not read on opening, so its losses would be found too late.
        records.mode = recovery_mode::salvage;
        records.verify_everything = true;
    }
    auto const make_records = [world](wal_options o) {
        return std::make_unique<durable_wal<any_world>>(world, std::move(o));
    };
    auto const log = new_shared<disk_log<World>>(
        world, disk_parts{make_records, std::move(records), options.lost_ranges});
    auto const snapshots = [world, codec](durable_options const& o) {
        return std::unique_ptr<durable_snapshots>(new usual_snapshots<durable_codec>(
            make_snapshot_engine(world, state_directory(o.directory).snapshots(), o.snapshots),
            codec));
    };
    std::shared_ptr<state_engine> state =
        make_state_engine(world, std::move(options), codec, log, snapshots, trials, database);
    *watcher = state;
    return state;
}

} // namespace perdure::detail

#endif

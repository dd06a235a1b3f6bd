// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_MAKE_DURABLE_ENGINE_HPP
#define PERDURE_DURABLE_DETAIL_MAKE_DURABLE_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/commands/written_versions.hpp>
#include <perdure/durable/detail/durable_parts.hpp>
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
class usual_parts final : public durable_parts {
public:
    explicit usual_parts(World const& world) : world_(world) {}

    std::unique_ptr<durable_log> make_log(wal_options options) override
    {
        return std::unique_ptr<durable_log>(
            new durable_log_of<basic_wal<World>>(world_, std::move(options)));
    }
    std::unique_ptr<durable_snapshots>
    make_snapshots(std::string directory, snapshot_options options, durable_codec codec) override
    {
        return std::unique_ptr<durable_snapshots>(new usual_snapshots<durable_codec>(
            make_snapshot_engine(world_, std::move(directory), std::move(options)),
            std::move(codec)));
    }

private:
    World world_;
};

template <class World>
std::shared_ptr<state_engine> make_durable_engine(World const& world, durable_options& given,
                                                  durable_types const& types,
                                                  durable_parts* given_parts)
{
    std::shared_ptr<durable_parts> parts(given_parts);
    if (!parts)
        parts = new_shared<usual_parts<World>>(world);
    auto options = checked(std::move(given));
    durable_codec codec{types, options.archive};
    codec.types.opens_sessions_late = true;
    hold_versions(codec.types, options.written_versions);
    auto const database = types.database ? types.database(world, options, codec.types) : nullptr;
    auto const trials = try_snapshots(options, codec, world.blocking_files());
    auto const watcher = watch_disk(options);
    auto records = options.log;
    records.directory = state_directory(options.directory).log();
    if (options.lost_ranges) {
        // A cleanly closed log is not read on opening, so its losses would be found too late.
        records.mode = recovery_mode::salvage;
        records.verify_everything = true;
    }
    auto const log = new_shared<disk_log<World>>(
        world, disk_parts{[parts](wal_options o) { return parts->make_log(std::move(o)); },
                          std::move(records), options.lost_ranges});
    auto const snapshots = [parts, codec](durable_options const& o) {
        return parts->make_snapshots(state_directory(o.directory).snapshots(), o.snapshots, codec);
    };
    std::shared_ptr<state_engine> state =
        make_state_engine(world, std::move(options), codec, log, snapshots, trials, database);
    *watcher = state;
    return state;
}

} // namespace perdure::detail

#endif

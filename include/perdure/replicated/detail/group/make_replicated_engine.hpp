// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MAKE_REPLICATED_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MAKE_REPLICATED_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/wait_for_space.hpp>
#include <perdure/durable/detail/log/watch_disk.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/replicated/detail/group/group_log.hpp>
#include <perdure/replicated/detail/group/ignored_options.hpp>
#include <perdure/replicated/detail/group/named_state.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/durable/detail/state_runner.hpp>
#endif

#include <map>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

template <class World>
replicated_engine make_replicated_engine(World const& world, replicated_options& given,
                                         durable_types const& types)
{
    auto const unchecked = std::move(given);
    auto options = checked(unchecked);
    // Later groups on shared connections have the address and the security of the first.
    if (!options.connections || !link_options_of(*options.connections)) {
        bool const is_listed = options.listen.empty();
        require_security(world.get_executor(),
                         is_listed ? "replicated_options::members: this member's address"
                                   : "replicated_options::listen",
                         is_listed ? listed(options, options.self)->address : options.listen,
                         ".network.security", options.network.security);
    }
    ignored_options ignored(unchecked, options);
    auto& storage = options.storage;
    // A member fetches lost records from the others, and must not skip commands that they applied.
    storage.lost_ranges = nullptr;
    storage.skip_commands.clear();
    storage.on_progress = nullptr;
    wait_for_space(storage, "the log of this member");
    auto const watcher = watch_disk(storage, world);
    durable_codec codec{types, storage.archive, snapshot_layout::of_member()};
    codec.types.key_secret = draw_key_secret(world);
    hold_versions(codec.types, storage);
    codec.types.beside = new_shared<std::map<std::string, durable_types>>();
    auto const database = types.database ? types.database(world, storage, codec.types) : nullptr;
    auto const trials = try_snapshots(storage, codec, world.blocking_files());
    auto const member = new_shared<group_runner<World>>(world, options, codec);
    auto const state = make_state_engine(
        world, storage, codec, new_shared<group_log<World>>(member, std::move(ignored)),
        [member](durable_options const&) { return member->make_snapshots(); }, trials, database);
    *watcher = state;
    return {state, member->serve(state, database)};
}

} // namespace perdure::detail

#endif

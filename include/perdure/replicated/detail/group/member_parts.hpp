// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBER_PARTS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBER_PARTS_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/replicated/detail/group/group_core.hpp>
#include <perdure/replicated/detail/group/log/group_replay.hpp>
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/detail/group/shared_log/log_share.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/// The options of the log on a member's disk.
inline wal_options member_log_options(replicated_options const& o)
{
    auto result = for_members(o.storage.log);
    result.directory = state_directory(o.directory).log();
    return result;
}

/// The objects that a member's group_runner shares with its group_log and its group_operations.
template <class World>
struct member_parts {
    member_parts(World w, replicated_options o, durable_codec c, peer_listener& listener)
        : world(std::move(w)),
          options(std::move(o)),
          codec(std::move(c)),
          log(own_log()),
          peers(make_group_peers(world, options, listener))
    {
        // Health and metrics must watch the certificates that shared connections really use.
        options.network.security = peers->options().security;
        if (options.log)
            log_share<World>::check(options);
    }

    std::unique_ptr<durable_log> own_log() const
    {
        auto made = std::make_unique<durable_wal<World>>(world, member_log_options(options));
        made->note_rarely();
        return made;
    }

    /// Leases must expire while the machine is suspended.
    time_point now() const { return world.now_with_suspend(); }
    bool disk_is_full() const { return log && log->is_full(); }
    void announce_identity()
    {
        auto const own = core.identity() != 0 ? core.identity() : options.joins;
        peers->set_identity(stand_in != 0 ? stand_in : own);
    }

    World world;
    replicated_options options;
    durable_codec codec;
    std::unique_ptr<durable_log> log; ///< Null once the owner is gone.
    std::shared_ptr<peer_engine> peers;
    group_core core{options, world.entropy()};
    group_replay replay{core.recovering_replica()};
    /// replica_core::as_of() when the state last had all entries that the replica had given out.
    time_point state_as_of = (time_point::min)();
    member_state* owner = nullptr; ///< From the opening on, and null again once it is gone.
    std::uint64_t stand_in = 0;    ///< The identity that it shows while it is held; else 0.
    std::uint64_t alone_as = 0;    ///< See replicated_group::continue_alone; else 0.
};

} // namespace perdure::detail

#endif

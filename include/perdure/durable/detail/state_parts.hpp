// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_PARTS_HPP
#define PERDURE_DURABLE_DETAIL_STATE_PARTS_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_snapshots.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/manifest.hpp>
#include <perdure/durable/detail/snapshot_trials.hpp>
#include <perdure/durable/options.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/// The objects that a state consists of. state_opening fills them, and state_runner runs them.
/// `Types` is durable_types, so that merely including this header costs nothing.
template <class Types>
struct state_parts {
    using snapshot_factory =
        std::function<std::unique_ptr<durable_snapshots>(durable_options const&)>;

    /// @param t  see try_snapshots
    state_parts(durable_options o, durable_codec c, std::shared_ptr<command_log> l,
                snapshot_factory f, std::shared_ptr<snapshot_trials> t)
        : options(std::move(o)),
          codec(std::move(c)),
          log(std::move(l)),
          make_snapshots(std::move(f)),
          trials(std::move(t)),
          snapshots(make_snapshots(options)), // This checks their options.
          state(codec.types, options.sessions)
    {
    }

    /// An object that a record of another caller can be decoded into.
    any_command& command_for(std::span<std::byte const> record)
    {
        return spare_commands(codec.types, record);
    }

    durable_options options;
    durable_codec codec;
    std::shared_ptr<command_log> log; ///< Null once the owner is gone.
    snapshot_factory make_snapshots;
    std::shared_ptr<snapshot_trials> trials;
    std::unique_ptr<durable_snapshots> snapshots; ///< Null once they may not be used.
    applied_state<Types> state;
    other_commands<Types> spare_commands;
    detail::manifest manifest;
};

} // namespace perdure::detail

#endif

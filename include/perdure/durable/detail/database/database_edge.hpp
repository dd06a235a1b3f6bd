// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_EDGE_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_EDGE_HPP

// States that live in an embedded database: see database_state and embedded_database.

#include <perdure/durable/detail/database/database_runner.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/embedded_database.hpp>
#include <perdure/durable/state_machine.hpp>

#include <cstdint>
#include <memory>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/// The edge of a database_state. Only a program that includes this header compiles its engine.
template <class State, class Command, class Codec>
struct database_edge {
    static_assert(
        !requires(State const& s) { s.state_digest(); },
        "a database_state has no state_digest, because the digests of commands that it applied "
        "before a restart are unknown; members compare results");
    static_assert(
        !requires { typename State::previous_version; },
        "a database_state has no previous_version; change its schema with a command");

    /// Snapshots never see it: see database_image.
    struct live_state final : typed_state<State> {
        using typed_state<State>::typed_state;
        void load(portable_iarchive&, std::uint16_t, bool) override {}
        void take(any_state&) override {}
    };

    static embedded_database& database_of(any_state& s)
    {
        return static_cast<live_state&>(s).value.database();
    }
    static std::shared_ptr<database_driver>
    make_driver(any_world const& world, durable_options& options, durable_types& types)
    {
        return std::make_shared<database_runner>(world, options, types,
                                                 database_types{&database_of, types.move_result});
    }

    template <class Factory>
    static void describe(durable_types& t, [[maybe_unused]] Factory make)
    {
        t.database = &make_driver;
        if constexpr (std::is_null_pointer_v<Factory>)
            t.new_state = [](state_use) -> any_state* { return new live_state; };
        else
            t.new_state = [make = std::move(make)](state_use use) -> any_state* {
                return new live_state(make, use);
            };
    }
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_OPTIONS_HPP
#define PERDURE_ENTITIES_OPTIONS_HPP

#include <perdure/config.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace perdure {

/// The options of entities, beside those of the state that they run on.
struct entity_options {
    /// How many messages a shard keeps for one other shard, and how many events for one consumer. At
    /// least 1. While so many wait, a call that would add to them fails with errc::overloaded. Messages
    /// and timers are never refused. The limit is part of the state, and a shard's leader sets it.
    /// Too high: a shard or consumer that is away costs more memory.
    /// Too low: bursts are refused, and so are calls during an election.
    std::uint32_t waiting_max = 10'000;
};

/// One page of keys: see basic_entities::async_list.
struct key_page {
    std::string prefix{};               ///< All keys begin with it.
    std::optional<std::string> after{}; ///< The last key of the page before.
    std::uint32_t size = 100;           ///< The most keys.
};

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_RESHARD_HPP
#define PERDURE_SHARDED_RESHARD_HPP

#include <perdure/backup/restore_options.hpp>
#include <perdure/durable/detail/state_of.hpp>
#include <perdure/durable/shard_keys.hpp>
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/detail/resharder.hpp>
#include <perdure/sharded/sharded.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <ranges>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>

namespace perdure {

/** A state that can be restored onto a multiple of its shards (resharding).
 *
 *      void keep_shard(perdure::shard_keys const& keys)
 *      {
 *          std::erase_if(totals, [&](auto const& t) { return !keys.contains(t.first); });
 *      }
 *
 *  Each new shard begins as a copy of the old one that had its keys, and this function drops the data
 *  of the others. Give `contains` the same values that you route by. In a database_state, the function
 *  runs like a command.
 */
template <class State>
concept splitting_state = requires(State& s, shard_keys const& keys) { s.keep_shard(keys); };

/** A state in memory whose shards send each other messages. It is restored as of one moment of the
 *  whole cluster (a consistent cut), onto any number of shards.
 *
 *  | member | meaning |
 *  |---|---|
 *  | `logical_clock()` | rises with each command that changes the state |
 *  | `heard_clocks()[i]` | the highest clock of shard `i` on which the state depends, by a message or an acknowledgement. It never falls. Missing elements are 0 |
 *  | `adopt(old, old_keys, keys)` | takes the data of `keys` from an old shard. It is called on a new state, once for each old shard, in their order |
 *  | `adopted(keys)` | follows the last `adopt`. The heard clocks must then be those of the new cluster, which are usually all 0 |
 *
 *  Each node finds the cut by itself, so all members must be deterministic. A node refuses to open a
 *  directory that `perdure-ctl` or the other restore_shards() has restored for such a state.
 */
template <class State>
concept messaging_state = requires(State& s, State const& old, shard_keys const& keys) {
    {
        old.logical_clock()
    } -> std::convertible_to<std::uint64_t>;
    {
        old.heard_clocks()
    } -> std::convertible_to<std::span<std::uint64_t const>>;
    s.adopt(old, keys, keys);
    s.adopted(keys);
};

namespace detail {

template <class State>
shard_hooks shard_hooks_of()
{
    using typed = typed_state<State>;
    shard_hooks h;
    if constexpr (requires { &State::keeps_key; })
        h.keeps_key = [](std::string_view key, shard_keys const& keys) -> bool {
            return State::keeps_key(key, keys);
        };
    if constexpr (messaging_state<State>) {
        using heard = decltype(std::declval<State const&>().heard_clocks());
        static_assert(std::ranges::borrowed_range<heard>,
                      "heard_clocks must return a span or a reference");
        h.logical_clock = [](any_state const& s) -> std::uint64_t {
            return static_cast<typed const&>(s).value.logical_clock();
        };
        h.heard_clocks = [](any_state const& s) -> std::span<std::uint64_t const> {
            return static_cast<typed const&>(s).value.heard_clocks();
        };
        h.adopt = [](any_state& s, any_state const& old, shard_keys const& old_keys,
                     shard_keys const& keys) {
            static_cast<typed&>(s).value.adopt(static_cast<typed const&>(old).value, old_keys,
                                               keys);
        };
        h.adopted = [](any_state& s, shard_keys const& keys) {
            static_cast<typed&>(s).value.adopted(keys);
        };
    } else if constexpr (splitting_state<State>) {
        h.keep_shard = [](any_state& s, shard_keys const& keys) {
            static_cast<typed&>(s).value.keep_shard(keys);
        };
    }
    return h;
}

} // namespace detail

/** Prepares a node's directory from a backup with any number of shards, or from that of a `durable` or
 *  a `replicated` state, which counts as one shard. Blocks.
 *
 *      perdure::sharded<usage, record> meters(io, options);
 *      perdure::restore_shards(meters, storage);
 *      co_await meters.async_open();
 *
 *  It works like the other restore_shards(), but replays the backup where that is needed: for another
 *  number of shards, and always for a messaging_state. Other states need a multiple of the backup's
 *  shards, and must be a splitting_state. A state_factory is asked for trial states.
 *
 *  A new shard gets the idempotency keys of each old shard that shared routing keys with it. To take
 *  fewer, give the state `static bool keeps_key(std::string_view, perdure::shard_keys const&)`.
 *
 *  @param node      is not open yet
 *  @param connect   gets "" for the backup of a state that is not sharded
 *  @param to        takes the node's keys and `type`, unless it has its own
 *  @param progress  gets each new shard `n` of this node, with the result of old shard `n % old shards`
 *  @throws          as the other restore_shards(), and the exceptions of the state's members.
 *                   boost::system::system_error with invalid_argument: the state cannot go onto this
 *                   number of shards, or the prefix has several backups, and `to.shards` names none.
 *                   std::logic_error: the clocks break the rules of messaging_state.
 *  @par Memory      one old shard, which the disk has too. For a messaging_state, also the node's share
 *                   and the backup's journals; each node then reads the whole backup twice.
 */
template <class State, class Command, class World, class Codec, shard_storage Connect>
restored_shards
restore_shards(basic_sharded<State, Command, World, Codec> const& node, Connect connect,
               restore_point to = {},
               std::function<void(std::uint32_t, restored_backup const&)> const& progress = {})
{
    static_assert(
        messaging_state<State> || !requires(State const& s) { s.heard_clocks(); },
        "a state with heard_clocks needs all members of messaging_state");
    static_assert(!messaging_state<State> || !database_state<State>,
                  "a messaging_state must be in memory");
    using offline =
        std::conditional_t<database_state<State>,
                           detail::offline_database<detail::database_edge<State, Command, Codec>>,
                           detail::offline_memory>;
    auto const& engine = *engine_of(node);
    auto const& options = engine.options();
    if (!to.packing.encryption)
        to.packing.encryption = options.storage.log.packing.encryption;
    if (to.type.empty())
        to.type = options.storage.type;
    auto const hooks = detail::shard_hooks_of<State>();
    auto const build = [&](detail::share_order const& order) -> std::uint64_t {
        detail::resharder<offline> r(engine.world(), options, engine.types(), hooks, to, order);
        if constexpr (messaging_state<State>)
            return r.adopt();
        else
            return r.split(), 0;
    };
    detail::share_builder const builder{splitting_state<State>, messaging_state<State>, build};
    return detail::restore_node(engine.world(), options, detail::connector_of(std::ref(connect)),
                                to, progress, &builder);
}

} // namespace perdure

#endif

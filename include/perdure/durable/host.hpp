// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_HOST_HPP
#define PERDURE_DURABLE_HOST_HPP

#include <perdure/durable/shard_keys.hpp>
#include <perdure/wal/position.hpp>

#include <chrono>
#include <concepts>
#include <cstdint>

namespace perdure {

/// The purpose of an object that a state_factory makes.
enum class state_use : std::uint8_t {
    /// The object that `state()` returns. It is made once, in the constructor. A standby makes
    /// another one whenever it replaces its copy.
    live,
    /// It loads a snapshot, and then replaces the contents of the live state, unless loading fails.
    /// After a snapshot in slices, it first applies the commands that this may hold in part. After
    /// a failed opening, an empty one replaces the recovered contents. After `apply` has thrown, it
    /// first replays all commands since the snapshot.
    incoming,
    /// It tests a snapshot, rehearses commands, or makes a snapshot for `snapshots_by_replay`, and
    /// is then discarded. It must have no effect outside itself.
    trial
};

/** A function that constructs a state, so that the state can refer to the objects of its host.
 *
 *      perdure::durable<shop, order> s(io, options, [&](perdure::state_use) { return shop{prices}; });
 *
 *  It returns the state before the first command, with the same contents each time. The state needs
 *  no default constructor and no assignment, so it may have references as members.
 *
 *  An incoming state is moved into the place of the live one, and that move must not throw. A state
 *  can instead have `void install(State&& incoming)`, which takes the contents and must not throw.
 *  Then the live object stays, and need not be movable. A state with a `previous_version` needs
 *  `upgrade_from`: see has_previous_version.
 *
 *  @par Errors         An exception for the live state leaves the constructor. For a snapshot, it
 *                      has the effect of a `serialize` that throws.
 *  @par Thread safety  Incoming, trial and replaced states are made, loaded and destroyed on other
 *                      threads, concurrently with the loop. `apply` and `install` run on the
 *                      executor, except on a trial state. The host's objects must outlive the
 *                      execution context.
 */
template <class F, class State>
concept state_factory = requires(F const& make, state_use use) {
    {
        make(use)
    } -> std::same_as<State>;
};

/// The time that `State::stamp_time` gets: see state_machine.
using command_time = std::chrono::sys_time<std::chrono::milliseconds>;

/// The context of a command. A state receives it if it has `apply(command, apply_info)`.
struct apply_info {
    /// The command's log index. It is the same on all members and in every replay, so the state may
    /// keep it. Positions rise, and may have gaps.
    position at = 0;
    /// The state is opening, is rebuilt, or is a trial state, so another object may have applied the
    /// command. That differs between members: the state and the result must not depend on it. A member
    /// may also repeat its last commands after the opening, so only `at` tells whether you have seen one.
    bool is_replay = false;
    std::uint8_t version =
        1;             ///< The version of `apply` that it was given for: see apply_version_of.
    shard_keys keys{}; ///< The state's shard. Outside a sharded state, it is shard 0 of 1.
};

} // namespace perdure

#endif

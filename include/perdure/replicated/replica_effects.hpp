// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REPLICA_EFFECTS_HPP
#define PERDURE_REPLICATED_REPLICA_EFFECTS_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/entry.hpp>
#include <perdure/replicated/message.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure {

/// A message and whom it is for.
struct outgoing_message {
    /// Whom it is for.
    member_id to = 0;
    perdure::message message{};
};

/// A command to be applied to the state.
struct chosen_command {
    /// Its place in the log, the same on every member.
    log_index index = 0;
    std::uint64_t ticket = 0; ///< Of replica::execute(), if this member gave the command; else 0.
    /// As they were given to replica::execute().
    std::span<std::byte const> bytes{};
};

/// A command of this member that it will not see applied.
struct ended_command {
    /// That replica::execute() gave.
    std::uint64_t ticket = 0;
    /// It took effect, and its result is in a snapshot at best. Else it had none and will have none.
    bool took_effect = false;
};

/** What a replica wants done, in this order where it matters.
 *
 *  Views are valid until the next call of a function of the replica that is not const.
 */
struct replica_effects {
    /// To be appended to this member's log as one group. When they are on disk: replica::stored(on_disk(change)).
    std::vector<std::vector<std::byte>> records{};
    /// The number of `records`, for on_disk.
    std::uint64_t change = 0;
    /// Once `records` are on disk, the log may be trimmed before the record with which it began anew last. Without
    /// replica_options::rewrite_bytes, that is the first of them.
    bool trim = false;

    /// To be sent. Any of them may be lost.
    std::vector<outgoing_message> messages{};

    /// To be applied, in this order.
    std::vector<chosen_command> commands{};
    /// Commands of this member whose results it will not see.
    std::vector<ended_command> ended{};
    /// With `commands` applied, reads up to this ticket may be answered from the state.
    std::uint64_t reads = 0;
    /// The members are others than before: see replica::members().
    bool members_changed = false;

    /// If it is not 0: the snapshot at `fetch` is to be fetched from `fetch_from`, for replica::install().
    log_index fetch = 0;
    /// Who has it.
    member_id fetch_from = 0;

    /// replica::step() is to be called then, whatever happens before.
    time_point deadline{};
    /// With the first of `records` the log begins anew: see `trim`.
    bool begins_anew = false;
};

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_EFFECTS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_EFFECTS_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

/// The outcome of a request to change the members.
enum class change_outcome : std::uint8_t {
    /// The change takes effect once it is committed. replica_effects::members_changed reports that.
    begun,
    /// Only a leader that has committed its inherited entries can change members. No effect.
    not_leading,
    under_way, ///< Another change is still in flight. No effect.
    /// The group already has this configuration, or the old and new quorums need not intersect. No
    /// effect.
    refused,
    out_of_touch ///< Too few voters of the new configuration are reachable. No effect.
};

/// A message and its recipient.
struct outgoing_message {
    /// The recipient.
    member_id to = 0;
    detail::message message{}; ///< The message to send.
};

/// A committed command, which the driver applies to the state.
struct chosen_command {
    /// Its index in the log, the same on every member.
    log_index index = 0;
    /// The ticket from replica_core::execute(), if this member submitted the command; else 0.
    std::uint64_t ticket = 0;
    /// The bytes that were given to replica_core::execute().
    std::span<std::byte const> bytes{};
    /// The process that submitted it: see command_source.
    std::uint64_t disk = 0;
    std::uint32_t boot = 0; ///< See `disk`.
};

/// A command of this member that ends without a result, because this member will not apply it.
struct ended_command {
    /// The ticket from replica_core::execute().
    std::uint64_t ticket = 0;
    /// True: it took effect, and its result is at best in a snapshot. False: it had no effect and
    /// will have none.
    bool took_effect = false;
};

/** The actions that a replica asks of its driver (etcd: `Ready`). Carry them out in the order of
 *  the fields.
 *
 *  Views are valid until the next call of a function of the replica that is not const.
 */
struct replica_effects {
    /// The change number of the step's records. When they are on disk, call
    /// replica_core::stored(on_disk(change)).
    std::uint64_t change = 0;
    /// Once they are on disk, you may trim the log before the last record that began it anew.
    /// Without replica_options::rewrite_bytes, that is the first of them.
    bool trim = false;

    /// Messages to send. Any of them may be lost.
    std::vector<outgoing_message> messages{};

    /// Committed commands to apply, in this order.
    std::vector<chosen_command> commands{};
    /// Commands of this member whose results it will not see.
    std::vector<ended_command> ended{};
    /// The last confirmed read. After applying `commands`, answer the reads up to this ticket.
    std::uint64_t reads = 0;
    /// The configuration has changed: see replica_core::members() and known_members().
    bool members_changed = false;

    /// If it is not 0, fetch the snapshot at this index from `fetch_from`, and then call
    /// replica_core::install().
    log_index fetch = 0;
    /// The member that has that snapshot.
    member_id fetch_from = 0;

    /// Call replica_core::step() at this time, even if nothing happens before.
    time_point deadline{};
    /// With the first of the step's records the log begins anew: see `trim`.
    bool begins_anew = false;
};

} // namespace perdure::detail

#endif

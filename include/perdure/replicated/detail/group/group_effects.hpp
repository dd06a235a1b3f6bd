// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_EFFECTS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_EFFECTS_HPP

#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>
#include <perdure/replicated/detail/link/process_heartbeats.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

struct entry_scan;

/// The actions that a group_core asks of its runner, in the order in which they must happen. Views
/// are valid until the next step.
struct group_effects {
    /// An encoded group_message for the channel of heartbeats.
    struct control_message {
        member_id to = 0;
        std::vector<std::byte> bytes{};
        bool is_urgent = false; ///< It must leave before later messages to any peer.
    };
    /// The outcome of group_core::change().
    struct change_result {
        std::uint64_t number = 0;
        error_code ec{};
    };
    /// The first command that had another result on another member.
    struct difference {
        log_index at = 0;
        member_id member = 0;
        std::string text{}; ///< It follows the member's name.
    };
    struct failure {
        error_code ec{};
        std::string detail{}; ///< For an event. If it is empty, there is none.
        bool lingers = false; ///< The last messages should arrive before the connections end.
    };

    // -- the network. It comes first, so that other disks begin to work before this one.

    std::vector<control_message> control;
    std::span<outgoing_message const> consensus;
    std::optional<idle_point> idle; ///< See peer_engine::set_idle.

    // -- the disk

    position trim = 0; ///< Remove the records up to this one; 0: none.
    /// Append these as one group, and call group_core::on_written().
    planned_records records;
    /// Read the next records into each of these, and call older_entries::on_read().
    std::vector<std::shared_ptr<entry_scan>> reads;
    /// Write the file majority_verdict::file_name, or remove it if these bytes are empty.
    std::optional<std::vector<std::byte>> verdict_file;

    // -- other members

    bool members_changed = false;
    log_index fetch = 0; ///< Fetch a snapshot that reaches this entry; 0: none.
    member_id fetch_from = 0;
    /// Unless a fetch is in flight, fetch a snapshot from this member that reaches this entry.
    std::optional<std::pair<member_id, log_index>> refetch;

    // -- the program

    std::vector<change_result> changes;
    std::vector<difference> differences;
    std::vector<decided_command> decided;
    std::uint64_t overdue_reads = 0; ///< Reads up to this ticket fail; 0: none.
    /// Reads up to this ticket may run; 0: none. Call group_core::on_reads_done() once they have.
    std::uint64_t confirmed_reads = 0;

    // -- the end

    std::optional<failure> failed; ///< The member has stopped.
    bool closes = false;           ///< Close the connections and the log.

    /// The time of the next step, if no input comes before.
    time_point deadline = (time_point::max)();

    /// Keeps the memory of the lists.
    void clear()
    {
        control.clear();
        consensus = {};
        idle.reset();
        records.clear();
        reads.clear();
        verdict_file.reset();
        refetch.reset();
        changes.clear();
        differences.clear();
        decided.clear();
        failed.reset();
        trim = fetch = overdue_reads = confirmed_reads = 0;
        members_changed = closes = false;
        deadline = (time_point::max)();
    }
};

} // namespace perdure::detail

#endif

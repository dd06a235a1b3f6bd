// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_PRIMARY_EFFECTS_HPP
#define PERDURE_STANDBY_DETAIL_PRIMARY_EFFECTS_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace perdure::detail {

/// A standby in one of its sessions. primary_core ignores results of sessions that have ended.
struct standby_session_id {
    member_id member = 0;
    std::uint64_t session = 0;
};

/// The work that one step of a primary_core asks for.
struct primary_effects {
    /// Decides how a message travels.
    enum class traffic : std::uint8_t {
        heartbeat, ///< Dropped if the link has no room.
        welcome,
        records,
        copy_part, ///< This one and the next use another channel, so that heartbeats pass them.
        repair_answer,
        keepalive, ///< A heartbeat on that other channel, so that it passes long records.
    };
    /// Answer with on_sent(), unless it is a heartbeat or a keepalive.
    struct message {
        standby_session_id to;
        traffic kind;
        std::vector<std::byte> bytes;
    };
    /// Answer with on_read() or on_read_failed().
    struct log_read {
        standby_session_id to;
        position from;
        bool needs_reader; ///< Otherwise the last reader continues.
    };
    /// Answer with on_copy_part(), or not at all.
    struct snapshot_read {
        standby_session_id to;
        standby_format::copy_ask part;
        bool needs_snapshot; ///< Otherwise the copy continues with the same files.
    };
    /// Answer with on_repair_answer(), or not at all.
    struct repair_question {
        standby_session_id to;
        std::vector<std::byte> bytes;
    };
    /// Gives a standby's place to this disk, if it is free. Answer with on_claimed().
    struct claim {
        member_id standby;
        std::uint64_t disk; ///< 0: only look.
    };
    /// The state may apply and acknowledge the next `count` records. With an error it never will.
    struct commit {
        error_code ec;
        position first;
        std::size_t count;
    };

    std::vector<message> messages;
    std::vector<log_read> log_reads;
    std::vector<snapshot_read> snapshot_reads;
    std::vector<repair_question> repairs;
    std::vector<claim> claims;
    std::vector<commit> commits;
    time_point deadline = (time_point::max)(); ///< Of the next step.

    void clear() noexcept
    {
        messages.clear();
        log_reads.clear();
        snapshot_reads.clear();
        repairs.clear();
        claims.clear();
        commits.clear();
    }
};

} // namespace perdure::detail

#endif

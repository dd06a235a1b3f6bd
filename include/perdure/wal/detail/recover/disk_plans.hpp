// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_DISK_PLANS_HPP
#define PERDURE_WAL_DETAIL_RECOVER_DISK_PLANS_HPP

#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/format/group_builder.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/read/consumer_look.hpp>
#include <perdure/wal/detail/recover/segment_sizes.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

// What the disk's side of a log is told to do, and what it says then.
namespace perdure::detail {

/// What opening a log needs to draw at random beforehand.
struct opening_entropy {
    wal_format::log_id log;
    std::uint64_t salt = 0;
};

/// A log as it is once opened.
struct opened_log {
    recovery_report report;
    std::vector<chain_segment> chain; ///< The last one takes the appends.
    wal_format::log_id log;
    position front = 1;
    std::uint64_t sequence_max = 0;
    /// What a segment to write to would take of the disk, if the log has none; see log_files::begin().
    std::uint64_t lacks = 0;
    log_mark proven; ///< Then, in the last of the chain: up to there it is proven to be on disk.
    error_code shortage = errc::no_space; ///< Then: why the segment could not be made.
    position last = 0;                    ///< The last position, once the log has its segment.
    consumer_look look;
};

using footer_bytes = std::array<std::byte, wal_format::frame_bytes + wal_format::footer_bytes>;

enum class job_outcome : std::uint8_t {
    written,
    begun,          ///< The log has got its segment: see group_plan::begins.
    short_of_space, ///< Or of descriptors or memory. The log has all that it had before.
    failed,         ///< An unknown part of the group was written.
};

/// The result of a group_job. The group comes back, with its memory.
struct write_result {
    job_outcome outcome = job_outcome::failed;
    error_code cause; ///< Of a shortage or a failure.
    group_builder group;
    std::uint64_t digest = 0; ///< Of the log, after the group.
    std::uint64_t size = 0;   ///< Of what was sealed, without the link.
    bool rotated = false;     ///< With any outcome: the segment is another one now.

    bool synced = false;              ///< Only if `written`.
    std::vector<chain_segment> chain; ///< Only if `begun`.
    struct shortage_details {
        bool lacks_next = false; ///< There was no space for the next segment.
        bool may_count = false;  ///< There was none to erase the group's seal either.
        /// Set if the next segment exceeds volume_share::next_max(), which is the value.
        std::optional<std::uint64_t> next_max;
        /// Set if group_plan::trimmed has left the log. An error has left some of its files.
        std::optional<error_code> removal;
    };
    shortage_details shortage; ///< Only if `short_of_space`.
    std::shared_ptr<consumer_look> look; ///< That of the plan, after the write.
};

/// What is to be written of a group, and where.
struct group_plan {
    group_builder group;
    group_builder link; ///< Empty unless the segment has none yet.
    std::optional<wal_format::segment_header> next;
    std::optional<volume_share> share; ///< Limits `next`.
    footer_bytes footer{};
    std::uint64_t at = 0;
    std::uint64_t used = 0;
    /** How groups are sealed. That is done off the loop, because it goes through all their frames if
     *  they were begun for another segment, or if records are packed. Then `group` stays as it is, and
     *  what is sealed and written is made of it.
     */
    struct sealing {
        wal_format::segment_header segment;
        std::uint64_t digest = 0; ///< Before the groups.
        position claimed = 0;     ///< As durable.
        position front = 1;
        std::uint64_t now_ms = 0;
        bool packs = false;
    };
    sealing seal;
    bool sync = false;
    bool is_idle_seal = false;
    bool notes_sync = true;   ///< The end note gets this group's own records.
    bool checks_name = false; ///< The group fails if its file was removed.
    bool is_in_a_run = false; ///< Synced groups follow each other without a pause.
    /// The log has no segment to write to, because there was no space when it was opened. It gets one, and the group comes back
    /// to be planned.
    bool begins = false;
    /// The segments to remove without a seal, if there is no space for this one.
    std::vector<std::uint64_t> trimmed;
    log_mark synced;  ///< In the segment in use: up to there it is on disk.
    log_mark written; ///< Up to there it was written.
    std::shared_ptr<consumer_look> look; ///< Null unless the retention may trim after this group.
};

/// How the end of a log is cut off, and what came of it.
struct cut_plan {
    std::vector<chain_segment> chain; ///< The log, before and after.
    position last = 0;                ///< Stays.
    position given = 0;               ///< The last one that was given out.
    position front = 1;
    wal_format::segment_header header; ///< Of the segment in which the log goes on.
    std::uint64_t now_ms = 0;
    bool failed = false; ///< With an error: it is not known whether the log was cut.
};

} // namespace perdure::detail

#endif

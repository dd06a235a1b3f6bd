// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_RECOVERED_LOG_HPP
#define PERDURE_WAL_DETAIL_RECOVER_RECOVERED_LOG_HPP

#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/wal/detail/format/found_records.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace perdure::detail {

/// What a recovery decided. Nothing has been changed yet; who applies it writes a new segment.
struct recovered_log {
    recovery_report report;              ///< What was found.
    error_code error;                    ///< Set if the log must not be opened.
    std::vector<chain_segment> chain;    ///< What stays in place, oldest first.
    wal_format::link next_link;          ///< What the new segment says about what came before.
    position front = 1;                  ///< The first position that is still wanted.
    position last = 0;                   ///< The last position once the new segment is written.
    wal_format::log_id log;              ///< Whose log it is; zeros if there is none yet.
    std::uint64_t sequence_max = 0;      ///< Over all files; the new segment's is higher.
    std::uint32_t record_bytes_max = 0;  ///< Over all segments; the new one allows as much.
    std::vector<std::uint64_t> obsolete; ///< To be removed, once the new segment is durable.
    /// Whether recovery_report::uncertain has any positions.
    bool uncertain = false;
    /// Stays in the chain up to a damage, and is to be copied first: what is behind is evidence.
    std::optional<std::uint64_t> damaged;
    std::vector<std::uint64_t> aside; ///< To be renamed and kept, likewise: they hold evidence.
    /// What can be read as long as there is no new segment: `chain`, and behind it what is to be written again.
    std::vector<chain_segment> readable;
    log_mark proven; ///< In the last of `readable`: up to there it is proven to be on disk.
};

/// What recovery does with a bad tail, and what it may use.
struct recovery_options {
    recovery_mode mode = recovery_mode::tail; ///< What becomes of a bad tail.
    /// Read every byte of the log, also what the chain of segments vouches for. The modes other
    /// than tail always do.
    bool verify_everything = false;
    /// Known from elsewhere; then a log without segments is one that was lost.
    std::optional<wal_format::log_id> log{};
    /// How packed records are read. A segment that it cannot read is refused.
    log_packing packing{};
    /// What the records are; a segment that says something else is refused. Empty: anything.
    std::string type{};
    /// With it, salvage fills in what the log lost. Outlives the recovery.
    found_records* found = nullptr;
    /// Segments that end before this position may be missing, because a trim has removed them on a
    /// full disk. The log's lock file has it.
    position removed_before = 0;
    /// Salvage takes the positions in recovery_report::uncertain for lost, and keeps none of their
    /// records.
    bool drops_uncertain = false;
    /// The log must reach at least this far. Its lock file has it.
    detail::end_note end{};
    /// Whether salvage lists the positions that only `end` proves as lost, so that no new record gets
    /// them. That is only a part of the loss. States and groups judge the damaged end as a whole.
    bool lists_noted_loss = true;
};

} // namespace perdure::detail

#endif

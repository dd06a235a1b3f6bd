// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_CONSUMER_STATUS_HPP
#define PERDURE_WAL_CONSUMER_STATUS_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace perdure {

/// A consumer for which a log keeps its records, even before the consumer's first start.
struct declared_consumer {
    /// As log_consumer_options::name.
    std::string name{};
    /// The most bytes that the log keeps for it, plus one segment. Beyond that, trims and the
    /// retention delete its records, and it gets position_out_of_range. Zero: no limit.
    /// Too high: a stuck consumer can fill the disk. Too low: a slow one loses records.
    std::uint64_t bytes_max = 0;
    /// It is stuck if records wait that long without a commit. Zero: time alone never makes it stuck.
    /// Too high: a stuck consumer is reported late. Too low: a slow one is reported as stuck.
    std::chrono::milliseconds stuck_after = std::chrono::minutes(5);
};

/// A consumer of a log, as its writer sees it.
struct consumer_status {
    std::string name{};            ///< As log_consumer_options::name.
    position committed = 0;        ///< The last position that it has committed.
    std::uint64_t lag_records = 0; ///< Durable positions after that.
    std::uint64_t lag_bytes = 0; ///< Their share of the log's files; an estimate within a segment.
    /// How long the oldest of them has waited, but no longer than the writer has known a consumer.
    std::chrono::milliseconds lag_time{0};
    /// Why its place is useless. position_out_of_range: its next records were deleted. With
    /// wrong_log, log_truncated, checksum_mismatch or the system's error, it holds all that it may need.
    error_code error{};
    /// It has passed declared_consumer::stuck_after, or it keeps more bytes from a trim than the disk
    /// has free, or its next records were deleted.
    bool is_stuck = false;
};

namespace detail {

inline constexpr char const* consumer_name_rule = "1 to 64 of a-z, 0-9, '_' and '-'";

/// Capitals are left out, because some file systems ignore them.
inline bool is_consumer_name(std::string_view name) noexcept
{
    return !name.empty() && name.size() <= 64 &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") == name.npos;
}

} // namespace detail

} // namespace perdure

#endif

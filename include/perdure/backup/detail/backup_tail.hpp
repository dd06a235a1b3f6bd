// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_TAIL_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_TAIL_HPP

#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/outgoing_part.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

/* The newest records of a shard, which its node's journal has before the shard's storage does.
 *
 *     the shard's storage:  | part       | part       |
 *     the node's journal:                             |run|run|run|
 *     the leader's memory:                            | held part   |
 */
namespace perdure::detail {

/// Some records of one shard in a journal.
struct backup_run {
    std::uint32_t shard = 0;
    std::uint32_t history = 0;
    std::uint64_t group = 0; ///< The identity of the shard's group.
    position_range records{};
    std::uint64_t size = 0;
    /// A part with these records. Null if the reader has not asked for this shard.
    std::shared_ptr<std::vector<std::byte> const> bytes{};

    friend bool operator==(backup_run const&, backup_run const&) = default;
};

/// A leader's contribution to the next object of its node's journal.
struct backup_tail {
    std::uint32_t history = 0;
    std::uint64_t group = 0;
    position stored = 0; ///< The last record in the shard's own storage.
    /// Once the journal has `fresh`, a restore reaches this record,
    position last = 0;
    std::uint64_t unix_ms = 0;                    ///< and has all commands from before this time.
    outgoing_part fresh{};                        ///< The held records that no earlier tail had.
    std::shared_ptr<log_encryption const> keys{}; ///< Null: they stay plain.
    std::size_t held_bytes = 0;
    time_point held_since{}; ///< When the first held record was committed.
};

/// Reads one shard's runs from the journals, and calls its argument with them in a later turn of the loop.
using run_source = std::function<void(std::function<void(error_code, std::vector<backup_run>)>)>;

/// The wanted records of a run. Runs may overlap each other and the stored parts, after a change of leader.
struct run_piece {
    backup_run const* run = nullptr;
    position_range records{};
};

/// The pieces that continue without a gap from `wanted.first` on.
/// @param runs  of one shard, sorted by their first records
inline std::vector<run_piece> chain_of(std::span<backup_run const> runs, std::uint32_t history,
                                       std::uint64_t group, position_range wanted)
{
    std::vector<run_piece> chain;
    for (auto const& r : runs)
        if (!wanted.empty() && r.history == history && r.group == group &&
            r.records.contains(wanted.first)) {
            chain.push_back({&r, {wanted.first, (std::min)(r.records.last, wanted.last)}});
            wanted.first = r.records.last + 1;
        }
    return chain;
}

/// Adds the records of a loaded piece, which follows the part's last record. After an error, it has
/// added none.
inline void add_piece(outgoing_part& to, run_piece const& piece, log_encryption const* keys,
                      error_code& ec)
{
    auto plain = *piece.run->bytes;
    backup_format::decrypt(plain, keys, ec);
    position_range found{0, 0};
    auto const measure = [&](position at, auto&&...) {
        found = {found.first == 0 ? at : found.first, at};
    };
    auto const log = ec ? wal_format::log_id() : backup_format::read(plain, measure, ec);
    if (!ec && (found != piece.run->records || log.high != piece.run->group))
        ec = errc::malformed;
    if (ec)
        return;
    bool is_undated = true; // Such records come first.
    std::uint64_t group_ms = 0;
    auto const each = [&](position at, std::uint64_t ms, std::span<std::byte const> record) {
        if (is_undated && (at == found.first || ms != group_ms))
            is_undated = backup_format::is_undated(plain, at);
        group_ms = ms;
        if (piece.records.contains(at))
            to.add(record, ms, is_undated);
    };
    backup_format::read(plain, each, ec);
}

} // namespace perdure::detail

#endif

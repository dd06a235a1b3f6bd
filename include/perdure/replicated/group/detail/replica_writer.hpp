// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_REPLICA_WRITER_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_REPLICA_WRITER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/durable_log.hpp>
#include <perdure/durable/detail/state_directory.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/on_disk.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/options.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <vector>

namespace perdure::detail {

/// The options of the log on a member's disk.
inline wal_options member_log_options(replicated_options const& o)
{
    auto result = o.storage.log;
    result.directory = state_directory(o.directory).log();
    // Salvage reports which records are lost, and the member fetches them from the others.
    result.mode = recovery_mode::salvage;
    result.verify_everything = true;
    // After a snapshot the log may be written anew in one group.
    result.waiting_bytes_max = wal_format::record_bytes_limit;
    // Other members may accept longer commands than this one.
    result.record_bytes_max = wal_format::record_bytes_limit;
    return result;
}

/// Writes the records of a replica to the log, and reports to the replica which of its changes are on disk.
///
/// Invariants:
/// 1. On one disk, the promise and the commit index only grow.
/// 2. The log is trimmed only after a new beginning, which follows a safe snapshot.
/// 3. Changes reach the disk whole and in order.
class replica_writer {
public:
    explicit replica_writer(replica& r) : replica_(r) {}

    /// Notes the replica's state as that of the disk. Call it once the log is replayed.
    void note_state()
    {
        auto const& log = replica_.log();
        disk_ = log.disk();
        promised_ = log.promised();
        chosen_ = log.chosen();
    }

    /// @param snapshot  the last entry of the newest safe snapshot.
    /// @returns broken_invariant if these effects must not be written.
    error_code check(replica_effects const& todo, log_index snapshot) const
    {
        auto const& log = replica_.log();
        if (log.disk() == disk_ && log.promised() < promised_)
            return PERDURE_BROKEN_INVARIANT;
        if (log.disk() == disk_ && log.chosen() < chosen_)
            return PERDURE_BROKEN_INVARIANT;
        if ((todo.begins_anew || todo.trim) && log.snapshot() > snapshot)
            return PERDURE_BROKEN_INVARIANT;
        return {};
    }

    error_code write(replica_effects const& todo, durable_log& log)
    {
        BOOST_ASSERT(changes_.empty() || changes_.back().number < todo.change);
        log_change c{todo.change, todo.begins_anew, todo.trim};
        auto const all = replica_.take_records();
        std::vector<std::span<std::byte const>> const records(all.begin(), all.end());
        c.records = records.size();
        BOOST_ASSERT(c.records != 0);
        for (auto const r : records)
            c.bytes += r.size();
        error_code ec;
        log.append(records, ec);
        if (!ec) {
            note_state();
            changes_.push_back(c);
            unwritten_ += c.bytes;
        }
        return ec;
    }

    /// These records are on disk. Trims what the replica no longer needs.
    error_code written(position first, std::size_t count, durable_log& log)
    {
        position needed = 0; // The first record to keep.
        std::uint64_t number = 0;
        for (; count != 0; changes_.pop_front()) {
            if (changes_.empty() || changes_.front().records > count)
                return PERDURE_BROKEN_INVARIANT; // A part of a change proves nothing.
            auto const& c = changes_.front();
            number = c.number;
            if (c.begins_anew)
                began_anew_ = first;
            if (c.trim)
                needed = began_anew_;
            first += c.records;
            count -= c.records;
            BOOST_ASSERT(unwritten_ >= c.bytes);
            unwritten_ -= c.bytes;
        }
        BOOST_ASSERT(!changes_.empty() || unwritten_ == 0);
        replica_.stored(on_disk(number));
        if (needed > 1)
            log.trim(needed - 1);
        return {};
    }

    std::size_t unwritten_bytes() const noexcept { return unwritten_; }

private:
    /// On its way to the disk; see replica_effects.
    struct log_change {
        std::uint64_t number = 0;
        bool begins_anew = false, trim = false;
        std::size_t records = 0, bytes = 0;
    };

    replica& replica_;
    // The values in the newest records.
    std::uint64_t disk_ = 0;
    ballot promised_{};
    log_index chosen_ = 0;

    position began_anew_ = 0; ///< The record at which the log last began anew.
    std::deque<log_change> changes_;
    std::size_t unwritten_ = 0; ///< The size of changes_ in bytes.
};

} // namespace perdure::detail

#endif

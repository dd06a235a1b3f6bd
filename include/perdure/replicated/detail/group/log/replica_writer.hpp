// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_REPLICA_WRITER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_REPLICA_WRITER_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/log/entry_positions.hpp>
#include <perdure/replicated/detail/group/log/log_beginnings.hpp>
#include <perdure/replicated/on_disk.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/* Follows a replica's records on their way to the disk, and reports to the replica which are there.
 *
 * Invariants:
 * 1. On one disk, the promise and the commit index only grow.
 * 2. The log is trimmed only after it has begun anew, which follows a safe snapshot.
 * 3. Writes reach the disk whole and in order.
 */
class replica_writer {
public:
    explicit replica_writer(replica_core& r) : replica_(r) {}

    entry_positions const& positions() const noexcept { return positions_; }
    /// The length of the log that is on disk.
    log_index stored_length() const
    {
        return in_flight_.empty() ? length_ : in_flight_.front().earlier_length;
    }
    log_beginnings const& beginnings() const noexcept { return beginnings_; }
    /// Call it after the replica has replayed this record.
    void note_record(position at, std::size_t bytes)
    {
        auto const& log = replica_.log();
        last_replayed_ = at;
        positions_.add(length_, at, bytes);
        if (log.snapshot() != snapshot_ || log.disk() != disk_)
            beginnings_.add(log.snapshot(), at);
        if (!log.rewrites())
            beginnings_.finish();
        note_state();
    }
    /// Notes the replica's state as that of the disk. Call it once the log is replayed.
    void note_state()
    {
        auto const& log = replica_.log();
        disk_ = log.disk();
        promised_ = log.promised();
        chosen_ = log.chosen();
        length_ = log.length();
        snapshot_ = log.snapshot();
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

    /// The records of the replica's last step go to the disk.
    void write(replica_effects const& todo, planned_records const& records)
    {
        BOOST_ASSERT(in_flight_.empty() || in_flight_.back().number < todo.change);
        pending_write w{todo.change,      length_,   replica_.log().snapshot(),
                        todo.begins_anew, todo.trim, records.size()};
        for (std::size_t i = 0; i != w.records; ++i)
            w.bytes += records.bytes_of(i);
        note_state();
        in_flight_.push_back(w);
        bytes_in_flight_ += w.bytes;
    }

    /// These records are on disk.
    error_code on_written(position first, std::size_t count)
    {
        std::uint64_t number = 0;
        for (; count != 0; in_flight_.pop_front()) {
            if (in_flight_.empty() || in_flight_.front().records > count)
                return PERDURE_BROKEN_INVARIANT; // A part of a write proves nothing.
            auto const& w = in_flight_.front();
            number = w.number;
            if (w.begins_anew)
                beginnings_.add(w.snapshot, first);
            if (w.trim)
                beginnings_.finish();
            positions_.add(w.earlier_length, first, w.bytes);
            first += w.records;
            count -= w.records;
            BOOST_ASSERT(bytes_in_flight_ >= w.bytes);
            bytes_in_flight_ -= w.bytes;
        }
        BOOST_ASSERT(!in_flight_.empty() || bytes_in_flight_ == 0);
        replica_.stored(on_disk(number));
        is_replay_durable_ = true;
        return {};
    }
    /// A full disk takes no write, so the log must say how far it is durable.
    void note_durable(position last) { is_replay_durable_ |= last >= last_replayed_; }

    /// Removes records from the disk, but none that the entries after `needed` depend on.
    void trim(log_index needed, group_effects& out)
    {
        // On a full disk, the records that the opening has found may not be durable yet.
        if (auto const first = is_replay_durable_ ? beginnings_.trim(needed) : 0) {
            out.trim = first - 1;
            positions_.trim(first);
        }
    }

    /// The size of the records that wait for the disk.
    std::size_t bytes_in_flight() const noexcept { return bytes_in_flight_; }

private:
    /// See replica_effects.
    struct pending_write {
        std::uint64_t number = 0;
        log_index earlier_length = 0; ///< Of the log before these records.
        log_index snapshot = 0;
        bool begins_anew = false, trim = false;
        std::size_t records = 0, bytes = 0;
    };

    replica_core& replica_;
    // The values in the newest records.
    std::uint64_t disk_ = 0;
    ballot promised_{};
    log_index chosen_ = 0;
    log_index length_ = 0;
    log_index snapshot_ = 0;

    entry_positions positions_;
    log_beginnings beginnings_;
    position last_replayed_ = 0;
    bool is_replay_durable_ = false;
    fifo<pending_write> in_flight_;
    std::size_t bytes_in_flight_ = 0;
};

} // namespace perdure::detail

#endif

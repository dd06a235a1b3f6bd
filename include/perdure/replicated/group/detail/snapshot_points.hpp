// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_SNAPSHOT_POINTS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_SNAPSHOT_POINTS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/replica.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The log positions of a member's snapshots, both its own and fetched ones. It decides from which
 * one the replica's log continues.
 *
 * That trims the disk's log, so it is postponed while a backup reads from there. The next snapshot
 * ends the wait, which limits the disk space and the memory that a stalled backup takes.
 *
 * Invariants:
 * 1. The newest snapshot only advances, and is never ahead of the state.
 * 2. The log continues from a snapshot that is safe.
 * 3. The replica has in memory the entries after each snapshot from which the log may yet continue.
 */
class snapshot_points {
public:
    explicit snapshot_points(replica& r) : replica_(r) {}

    /// The state was loaded, or has no snapshot, as of the replica's point.
    void on_loaded() { newest_ = replica_.point(); }
    /// The last entry of the newest snapshot that is safe here.
    log_index newest() const noexcept { return newest_.index; }
    /// The last entry of the snapshot that was begun last.
    log_index saving() const noexcept { return saving_.index; }

    /// The replica must keep the entries after this one in memory, because they are written again
    /// if the log continues from a snapshot at this entry.
    log_index next_beginning() const
    {
        auto const present = replica_.log().snapshot();
        for (auto const& p : older_)
            if (p.index > present)
                return p.index;
        if (newest_.index > present)
            return newest_.index;
        return is_saving_ ? saving_.index : ~log_index(0);
    }

    /// @returns the bytes that the snapshot must carry.
    std::vector<std::byte> begin_saving()
    {
        saving_ = replica_.point();
        is_saving_ = true;
        BOOST_ASSERT(saving_.index >= newest_.index);
        return encode(saving_);
    }

    void on_not_saved() noexcept { is_saving_ = false; }
    /// @param kept          the last entries of the snapshots that the store keeps
    /// @param is_disk_read  A backup needs entries that are only on the disk.
    /// @returns broken_invariant if the log does not continue from the new snapshot.
    error_code on_saved(std::span<log_index const> kept, bool is_disk_read)
    {
        is_saving_ = false;
        if (saving_.index < newest_.index)
            return {}; // A newer one was fetched meanwhile.
        BOOST_ASSERT(replica_.log().base() <= saving_.index);
        older_.push_back(std::exchange(newest_, saving_));
        // If the new snapshot rots, other voters have its entries. A lone member keeps them itself.
        bool const is_alone = replica_.members().voters().size() <= 1;
        auto const needed = first_needed(newest_.index, older_.back().index, kept,
                                         {replica_.log().snapshot(), replica_.point().index});
        if (!needed)
            return PERDURE_BROKEN_INVARIANT;
        while (older_.size() > 1 && older_[1].index <= *needed)
            older_.pop_front();
        bool const has_waited = std::exchange(postponed_, std::nullopt).has_value();
        if (!is_alone || older_.front().index <= *needed) {
            auto const& next = is_alone ? older_.front() : newest_;
            if (is_disk_read && !has_waited && next.index > replica_.log().snapshot())
                postponed_ = next;
            else
                replica_.snapshot_taken(next);
        }
        BOOST_ASSERT(replica_.log().snapshot() <= newest_.index);
        BOOST_ASSERT(replica_.log().base() <= next_beginning());
        return {};
    }

    /// The last entry of the snapshot that waits for a backup; 0: none.
    log_index postponed() const noexcept { return postponed_ ? postponed_->index : 0; }
    /// The log continues from that snapshot now.
    void end_postponement()
    {
        if (auto const next = std::exchange(postponed_, std::nullopt))
            replica_.snapshot_taken(*next);
    }

    /// A fetched snapshot is on disk, so the log may continue from it.
    /// @param resume  see begin_saving(); empty if the fetch has failed
    /// @returns its last entry if it must replace the state, else 0.
    log_index on_fetched(std::span<std::byte const> resume)
    {
        error_code ec;
        auto const point = decode_log_point(resume, ec);
        if (ec || point.index == 0) {
            replica_.fetch_failed();
            return 0;
        }
        if (!replica_.install(point))
            return 0;
        BOOST_ASSERT(point.index > newest_.index && replica_.log().snapshot() == point.index);
        newest_ = point;
        return point.index;
    }

    /// The entry that a snapshot for another member must reach. One from before a forced restart
    /// names another group, and is of no use: see lone_member.
    log_index lowest_to_send() const
    {
        return newest_.members.group != replica_.members().group ? newest_.index + 1 : 0;
    }

private:
    replica& replica_;
    log_point newest_{};
    std::deque<log_point>
        older_; ///< Earlier snapshots of this process that the store may still have.
    std::optional<log_point> postponed_;
    log_point saving_{};
    bool is_saving_ = false;
};

} // namespace perdure::detail

#endif

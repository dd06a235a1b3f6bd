// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_POINTS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_POINTS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The log positions of a member's snapshots, both its own and fetched ones. The log continues
 * from the newest one, and this class decides how far back its disk must reach.
 *
 * Invariants:
 * 1. The newest snapshot only advances, and is never ahead of the state.
 * 2. The log continues from a snapshot that is safe.
 * 3. The replica has in memory the entries after the snapshot that is being saved.
 */
class snapshot_points {
public:
    explicit snapshot_points(replica_core& r) : replica_(r) {}

    /// The state was loaded, or has no snapshot, as of the replica's point.
    void on_loaded()
    {
        newest_ = replica_.point();
        needed_ = is_alone() ? 0 : newest_.index;
    }
    /// The last entry of the newest snapshot that is safe here.
    log_index newest() const noexcept { return newest_.index; }
    /// The last entry of the snapshot that was begun last.
    log_index saving() const noexcept { return saving_.index; }

    /// The replica must keep the entries after this one in memory, because they are written again
    /// if the log continues from a snapshot at this entry.
    log_index next_beginning() const noexcept { return is_saving_ ? saving_.index : ~log_index(0); }
    /// The disk must keep the entries after this one.
    log_index needed() const noexcept { return needed_; }

    /// @returns the bytes that the snapshot must carry.
    std::vector<std::byte> begin_saving()
    {
        saving_ = replica_.point();
        is_saving_ = true;
        BOOST_ASSERT(saving_.index >= newest_.index);
        return encode(saving_);
    }

    void on_not_saved() noexcept { is_saving_ = false; }
    /// @param kept  the last entries of the snapshots that the store keeps
    /// @returns broken_invariant if the log does not continue from the new snapshot.
    error_code on_saved(std::span<log_index const> kept)
    {
        is_saving_ = false;
        if (saving_.index < newest_.index)
            return {}; // A newer one was fetched meanwhile.
        BOOST_ASSERT(replica_.log().base() <= saving_.index);
        auto const previous = std::exchange(newest_, saving_).index;
        auto const oldest =
            first_needed(newest_.index, previous, kept, {needed_, replica_.point().index});
        if (!oldest || replica_.log().snapshot() > newest_.index)
            return PERDURE_BROKEN_INVARIANT;
        needed_ = is_alone() ? *oldest : newest_.index;
        replica_.snapshot_taken(newest_);
        return {};
    }

    /// Gives up the entries before these snapshots. After a start, a lone voter keeps its whole log
    /// until the next snapshot, which may not fit.
    void trim_to(std::span<log_index const> kept)
    {
        needed_ =
            first_needed(newest_.index, newest_.index, kept, {needed_, replica_.point().index})
                .value_or(needed_);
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
        needed_ = point.index;
        return point.index;
    }

    /// A snapshot has arrived, but could not be stored or loaded. Each failure doubles the pause.
    void on_unusable(error_code ec, time_point now)
    {
        pause_ = fetch_error() ? (std::min)(2 * pause_ + 1, pause_max) : 0;
        fetch_error_ = ec;
        failed_at_ = replica_.point().index;
        retry_at_ = now + pause_ * replica_.options().election_timeout;
    }
    /// That cause, until the member advances.
    error_code fetch_error() const
    {
        return failed_at_ == replica_.point().index ? fetch_error_ : error_code();
    }
    void step(time_point now)
    {
        if (now < retry_at_)
            return;
        retry_at_ = (time_point::max)();
        replica_.fetch_failed();
    }

    /// The entry that a snapshot for another member must reach. One from before a forced restart
    /// names another group, and is of no use: see lone_member.
    log_index lowest_to_send() const
    {
        return newest_.members.group != replica_.members().group ? newest_.index + 1 : 0;
    }

private:
    static constexpr int pause_max = 16;

    /// If a snapshot rots, other voters have its entries. A lone voter keeps them on its own disk.
    bool is_alone() const { return replica_.members().voters().size() <= 1; }

    replica_core& replica_;
    log_point newest_{};
    log_index needed_ = 0;
    log_point saving_{};
    bool is_saving_ = false;
    error_code fetch_error_;
    log_index failed_at_ = 0; ///< The applied index at that error.
    int pause_ = 0;           ///< In election timeouts.
    time_point retry_at_ = (time_point::max)();
};

} // namespace perdure::detail

#endif

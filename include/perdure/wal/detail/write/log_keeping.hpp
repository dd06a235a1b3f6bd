// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_KEEPING_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_KEEPING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/write/log_holds.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace perdure::detail {

/* Which records of a log are there to be read: from the front, which trims move and holds keep, to
 * the end, which truncations cut.
 *
 * Invariants (check_invariants):
 *   1. the front only grows, and never passes the position that trims want;
 *   2. the front has passed no hold since the opening, and no gate.
 */
class log_keeping {
public:
    void open(position front) { front_ = wanted_ = opened_at_ = front; }

    /// The records before this position may be removed.
    position front() const noexcept { return front_; }
    /// The first position that can be read. Gates do not delay it, so a trim shows at once. It falls
    /// back only if a new consumer is found behind a gate.
    position first() const noexcept { return (std::max)(front_, holds_.limit(wanted_)); }
    /// Where trims would have the front.
    position wanted() const noexcept { return wanted_; }

    /// The records before `front` are not wanted any more.
    void trim(position front)
    {
        wanted_ = (std::max)(wanted_, front);
        front_ = (std::max)(front_, gates_.limit(holds_.limit(wanted_)));
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    log_holds::id hold(position from, std::string who)
    {
        BOOST_ASSERT(from >= front_);
        return holds_.add(from, std::move(who));
    }
    void move_hold(log_holds::id n, position from)
    {
        holds_.move(n, (std::max)(from, first()));
        trim(wanted_);
    }
    void release(log_holds::id n)
    {
        holds_.remove(n);
        trim(wanted_);
    }
    log_holds const& holds() const noexcept { return holds_; }

    /// Later trims do not move the front until open_gate(). Earlier ones do, or trims that overlap
    /// would never free a record.
    log_holds::id close_gate() { return gates_.add(wanted_, {}); }
    void open_gate(log_holds::id n)
    {
        gates_.remove(n);
        trim(wanted_);
    }

    /// How many segments of `chain` hold nothing that is wanted; the last one always stays.
    static std::size_t trimmed_segments(std::vector<chain_segment> const& chain, position front)
    {
        std::size_t n = 0;
        while (n + 1 < chain.size() && chain[n].positions.last < front)
            ++n;
        return n;
    }
    bool has_trimmed(std::vector<chain_segment> const& chain) const
    {
        return trimmed_segments(chain, front_) != 0;
    }

    /// Whether trims have released all records before `front`, and no hold needs one of them.
    bool may_remove_before(position front) const noexcept
    {
        return front <= (std::max)(opened_at_, holds_.limit(wanted_));
    }

    /// The positions behind `last` were given up.
    void cut(position last) { cuts_.push_back(last); }
    /// How many cuts there were.
    std::size_t cuts() const noexcept { return cuts_.size(); }
    /// The last position that no cut behind the first `known` ones reached.
    position last_uncut(std::size_t known) const noexcept
    {
        position p = static_cast<position>(-1);
        for (auto i = known; i < cuts_.size(); ++i)
            p = (std::min)(p, cuts_[i]);
        return p;
    }

private:
    // The number of the first invariant that does not hold, 0 if all do.
    int check_invariants() const
    {
        if (front_ > wanted_)
            return 1;
        return may_remove_before(front_) && gates_.limit(front_) == front_ ? 0 : 2;
    }

    position front_ = 1;
    position wanted_ = 1;
    position opened_at_ = 1; // A hold from before the opening may want older records.
    log_holds holds_, gates_;
    std::vector<position> cuts_;
};

} // namespace perdure::detail

#endif

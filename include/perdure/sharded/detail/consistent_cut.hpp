// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_CONSISTENT_CUT_HPP
#define PERDURE_SHARDED_DETAIL_CONSISTENT_CUT_HPP

#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <span>
#include <vector>

/* Finds one moment of a whole cluster in the logs of its shards. It needs no wall clock.
 *
 *     shard 0   --1---2---3---|             its backup ends at clock 3
 *                      \       \
 *     shard 1   ---1----2-------3---4--|    3 has a message that shard 0 sent at clock 4
 *                             ^ the cut
 *
 * A cut names a last record for each shard. It is consistent if no shard has heard a clock of another
 * one that lies after the cut. Clocks never fall, so the later halves of two consistent cuts form a
 * third, and there is one latest.
 */
namespace perdure::detail {

/// The clocks of one shard after each of its last records.
class clock_trace {
public:
    struct change {
        position at = 0;
        std::uint64_t clock = 0;
    };
    using changes = std::vector<change>; ///< Both fields rise.

    /// Notes the clocks after the next record. Returns false if one has fallen.
    [[nodiscard]] bool add(position at, std::uint64_t clock, std::span<std::uint64_t const> heard)
    {
        BOOST_ASSERT(own_.empty() || at > last_);
        last_ = at;
        if (own_.empty() || clock > own_.back().clock)
            own_.push_back({at, clock});
        bool is_sound = clock == own_.back().clock;
        newest_.resize((std::max)(newest_.size(), heard.size()));
        for (std::uint32_t i = 0; i != newest_.size(); ++i) {
            auto const now = i < heard.size() ? heard[i] : 0;
            is_sound = is_sound && now >= newest_[i];
            if (now > newest_[i])
                heard_[i].push_back({at, newest_[i] = now});
        }
        return is_sound;
    }

    bool empty() const noexcept { return own_.empty(); }
    position first() const noexcept { return own_.front().at; }
    position last() const noexcept { return last_; }
    /// The shard's own clock before this position. Up to first(), it is only an upper limit.
    std::uint64_t clock_before(position end) const
    {
        auto const later = std::ranges::lower_bound(own_, end, {}, &change::at);
        return (later == own_.begin() ? later : std::prev(later))->clock;
    }
    /// By the shard that was heard.
    std::map<std::uint32_t, changes> const& heard() const noexcept { return heard_; }

private:
    changes own_;
    std::map<std::uint32_t, changes> heard_;
    std::vector<std::uint64_t>
        newest_; ///< The last clocks in heard_, which add() compares quickly.
    position last_ = 0;
};

/** The latest consistent cut, as the first position that each shard leaves out.
 *
 *  If that is not above a trace's first(), the trace is too short, and all results are only upper
 *  limits. Replace it with one that ends before that position, and ask again.
 *
 *  @param traces  by shard. None is empty, or has heard of a shard that is not among them.
 */
inline std::vector<position> latest_cut(std::span<clock_trace const> traces)
{
    std::vector<position> ends;
    ends.reserve(traces.size());
    for (auto const& t : traces)
        ends.push_back(t.last() + 1);
    for (bool has_moved = true; has_moved;) {
        has_moved = false;
        for (std::size_t j = 0; j != traces.size(); ++j)
            for (auto const& [i, heard] : traces[j].heard()) {
                auto const early = std::ranges::upper_bound(heard, traces[i].clock_before(ends[i]),
                                                            {}, &clock_trace::change::clock);
                if (early != heard.end() && early->at < ends[j]) {
                    ends[j] = early->at;
                    has_moved = true;
                }
            }
    }
    return ends;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_COPY_SURVEY_HPP
#define PERDURE_SHARDED_DETAIL_COPY_SURVEY_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/sharded/detail/node_copies.hpp>
#include <perdure/sharded/detail/node_measurements.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The facts about a node's copies that change slowly, or need an interval.
class copy_survey {
public:
    /// Looks at the copies if that is due. @returns whether any has applied entries since the last look.
    bool step(std::map<group_number, shard_copy> const& copies, time_point now)
    {
        if (now < next_)
            return false;
        std::chrono::duration<double> const passed = now - std::exchange(last_, now);
        next_ = now + interval;
        auto const before = std::exchange(progress_, {});
        std::set<std::uint32_t> keys;
        bool has_worked = false;
        for (auto const& [n, c] : copies) {
            if (c.at != shard_copy::phase::open)
                continue;
            keys.merge(c.engine.state->host().needed_keys().value_or(std::set<std::uint32_t>()));
            auto& p = progress_[n] = {.applied = c.status.applied, .is_known = c.has_served};
            if (auto const old = before.find(n); old != before.end() && old->second.is_known &&
                                                 old->second.applied < p.applied &&
                                                 n != map_group) {
                p.rate = static_cast<double>(p.applied - old->second.applied) / passed.count();
                has_worked = true;
            }
        }
        needed_keys_.assign(keys.begin(), keys.end());
        return has_worked;
    }

    std::vector<std::uint32_t> const& needed_keys() const noexcept { return needed_keys_; }

    void measure(std::map<group_number, shard_copy> const& copies, node_measurements& m) const
    {
        for (auto const& [n, c] : copies) {
            if (n == map_group || c.at != shard_copy::phase::open)
                continue;
            auto const p = progress_.find(n);
            m.copies.push_back({n, p == progress_.end() ? 0 : p->second.rate,
                                c.engine.state->source().newest_snapshot().bytes});
            m.election_timeout = (std::max)(m.election_timeout, c.status.election_timeout);
            for (auto const& member : c.status.members) {
                m.round_trip = (std::max)(m.round_trip, member.round_trip);
                m.diverged += member.differs != 0;
                m.outdated += member.older;
            }
        }
    }

private:
    static constexpr std::chrono::seconds interval{5};

    struct progress {
        log_index applied = 0;
        bool is_known = false; ///< The copy had caught up, so its progress is that of its shard.
        double rate = 0;
    };

    std::map<group_number, progress> progress_;
    std::vector<std::uint32_t> needed_keys_;
    time_point last_{}, next_{};
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_PACE_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_PACE_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Decides when a node writes its journal, and when its shards send the records that they hold.
 *
 * An object costs two PUTs, whether it is the journal's or a shard's. So the shards send one at a
 * time, and the next five intervals are a quarter longer, which pays for that object and its merges.
 * Only a lack of memory makes them send faster.
 */
class backup_pace {
public:
    static constexpr std::chrono::seconds news_interval{10}, idle_interval{60};
    /// A shard sends its records once the oldest has this age.
    static constexpr std::chrono::minutes hold_time{10};
    /// So many times backup_options::part_bytes may be held in a node.
    static constexpr std::size_t held_parts_max = 4;

    struct plan {
        bool writes = false;
        bool looks_around = false; ///< It also checks the prefix's owner, and sweeps.
        bool inspects = false;     ///< The node leads nothing, so it only reads its journal.
        std::vector<std::uint32_t> senders{};
    };

    explicit backup_pace(backup_options const& o)
        : every_((std::min<std::chrono::nanoseconds>)(o.every, idle_interval)),
          held_bytes_max_(std::uint64_t{held_parts_max} * o.part_bytes)
    {
    }

    time_point next_turn() const noexcept { return next_turn_; }
    /// Whether writes have failed or hung for a minute.
    bool is_overdue(time_point now) const
    {
        return due_since_ && now - *due_since_ > idle_interval;
    }

    /// @param may_hold    as for the tails
    /// @param keeps_runs  the journal has runs, so it needs more writes even without a tail
    plan turn(time_point now, std::map<std::uint32_t, backup_tail> const& tails, bool may_hold,
              bool keeps_runs)
    {
        auto const step = (std::min<std::chrono::nanoseconds>)(every_, std::chrono::seconds(1));
        plan p{.senders = choose_senders(now, tails)};
        if (!p.senders.empty())
            paid_at_ = now + step * 25 / 4;
        next_turn_ = now + (may_hold ? every_ : step) + (now < paid_at_ ? step / 4 : step * 0);

        if (tails.empty() && !keeps_runs) {
            due_since_.reset();
            p.inspects = next_inspection_ && now >= *next_inspection_;
            if (p.inspects || !next_inspection_)
                next_inspection_ = now + idle_interval;
            return p;
        }
        bool has_runs = false, has_news = false;
        for (auto const& [shard, tail] : tails) {
            has_runs = has_runs || !tail.fresh.positions.empty();
            has_news = has_news || !written_.contains(shard) || written_.at(shard) != tail.last;
        }
        p.writes = has_runs || (now >= retry_at_ &&
                                (due_since_ || !written_at_ ||
                                 now - *written_at_ >= (has_news ? news_interval : idle_interval)));
        if (!p.writes)
            return p;
        p.looks_around = now >= next_look_;
        if (p.looks_around)
            next_look_ = now + idle_interval;
        written_.clear();
        for (auto const& [shard, tail] : tails)
            written_[shard] = tail.last;
        written_at_ = now;
        due_since_ = due_since_.value_or(now);
        return p;
    }

    void on_written() noexcept { due_since_.reset(); }
    /// New nodes take the index from each other, so their pauses differ.
    void on_failure(time_point now, std::uint64_t random) noexcept
    {
        retry_at_ = now + std::chrono::milliseconds(500 + random % 4000);
    }

private:
    std::vector<std::uint32_t>
    choose_senders(time_point now, std::map<std::uint32_t, backup_tail> const& tails) const
    {
        std::set<std::pair<std::size_t, std::uint32_t>, std::greater<>> by_size;
        std::set<std::pair<time_point, std::uint32_t>> by_age;
        std::uint64_t held = 0;
        for (auto const& [shard, tail] : tails)
            if (tail.held_bytes != 0) {
                by_size.emplace(tail.held_bytes, shard);
                by_age.emplace(tail.held_since, shard);
                held += tail.held_bytes;
            }
        std::vector<std::uint32_t> senders;
        for (auto next = by_size.begin(); held > held_bytes_max_; held -= next++->first)
            senders.push_back(next->second);
        if (senders.empty() && !by_age.empty() && now >= paid_at_ &&
            now - by_age.begin()->first >= hold_time)
            senders.push_back(by_age.begin()->second);
        return senders;
    }

    std::chrono::nanoseconds every_;
    std::uint64_t held_bytes_max_;
    time_point next_turn_ = (time_point::min)(), next_look_ = (time_point::min)();
    time_point retry_at_ = (time_point::min)();
    time_point paid_at_ = (time_point::min)();  ///< Until then, intervals are longer.
    std::map<std::uint32_t, position> written_; ///< The positions of the last watermarks.
    std::optional<time_point> written_at_, next_inspection_;
    std::optional<time_point> due_since_; ///< Unless the last write has succeeded.
};

} // namespace perdure::detail

#endif

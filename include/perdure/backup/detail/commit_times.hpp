// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_COMMIT_TIMES_HPP
#define PERDURE_BACKUP_DETAIL_COMMIT_TIMES_HPP

#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace perdure::detail {

/* When a state's records were committed, as this process saw it. Records themselves have no time.
 *
 * Records that commit within 10 ms share the last one's time, so no time is too early. A follower
 * cannot know which times it will need as a leader. So old runs are joined, never dropped.
 */
class commit_times {
public:
    static constexpr std::chrono::milliseconds resolution{10};

    struct run {
        position last = 0;
        std::uint64_t unix_ms = 0; ///< When `last` was committed.
        time_point began{};        ///< When its first record was.
    };

    /// The records up to `last` were committed at unknown times before now.
    void begin(position last, time_point now, std::uint64_t unix_ms)
    {
        runs_.assign(1, {last, unix_ms, now});
        last_undated_ = last;
    }
    /// The records up to here may have been committed long before this process sees that.
    void doubt(position last) noexcept { last_undated_ = (std::max)(last_undated_, last); }
    position last() const noexcept { return runs_.back().last; }
    bool is_undated(position at) const noexcept { return at <= last_undated_; }

    /// @param at  after last()
    void committed(position at, time_point now, std::uint64_t unix_ms)
    {
        if (auto& r = runs_.back(); runs_.size() > 1 && now - r.began < resolution) {
            r = {at, unix_ms, r.began};
            return;
        }
        if (runs_.size() >= runs_max)
            join_old_runs(now);
        runs_.push_back({at, unix_ms, now});
    }

    /// The run of a record, or the last run if the record is later.
    run const& of(position at) const
    {
        return *std::ranges::lower_bound(runs_, (std::min)(at, last()), {}, &run::last);
    }

private:
    static constexpr std::size_t runs_max = 32'768;

    /// A run may span 1/512 of its age. Fewer than 22,000 such runs cover a century.
    void join_old_runs(time_point now)
    {
        std::size_t kept = 1;
        for (std::size_t i = 2; i != runs_.size(); ++i) {
            auto const end = i + 1 == runs_.size() ? now : runs_[i + 1].began;
            if (auto& r = runs_[kept]; end - r.began <= (now - end) / 512)
                r = {runs_[i].last, runs_[i].unix_ms, r.began};
            else
                runs_[++kept] = runs_[i];
        }
        runs_.resize(kept + 1);
    }

    std::vector<run> runs_ = std::vector<run>(1);
    position last_undated_ = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_DETAIL_RECENT_STATES_HPP
#define PERDURE_AVAILABILITY_DETAIL_RECENT_STATES_HPP

#include <perdure/availability/live_status.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>

namespace perdure::availability::detail {

/// The latest periods in which the whole was up, down or left. Exact times let it answer for any window.
template <class TimePoint>
class recent_states {
public:
    /// Bounds the memory of a system that flaps. Five changes a second still leave an hour.
    static constexpr std::size_t periods_max = 18'000;

    explicit recent_states(TimePoint begin) : begin_(begin) {}

    TimePoint end() const { return periods_.empty() ? begin_ : periods_.back().end; }

    /// The whole had this state from end() until `now`, which must be later.
    void extend(TimePoint now, unit_state state)
    {
        if (!periods_.empty() && periods_.back().state == state)
            periods_.back().end = now;
        else
            periods_.push_back({now, state});
        if (periods_.size() > periods_max) {
            begin_ = periods_.front().end;
            periods_.pop_front();
        }
    }

    /// @param present  the state since end()
    measured_window within(duration window, TimePoint now, unit_state present) const
    {
        now = (std::max)(now, end());
        measured_window sums;
        duration counted{};
        auto const count_from = [&](TimePoint from, unit_state state) {
            auto const age = (std::min)(duration(now - from), window);
            if (state == unit_state::up)
                sums.up += age - counted;
            else if (state == unit_state::down)
                sums.down += age - counted;
            else if (state == unit_state::left)
                sums.left += age - counted;
            counted = age;
        };
        count_from(end(), present);
        for (auto i = periods_.size(); i != 0 && counted < window; --i)
            count_from(i == 1 ? begin_ : periods_[i - 2].end, periods_[i - 1].state);
        return sums;
    }

private:
    struct period {
        TimePoint end;
        unit_state state;
    };

    TimePoint begin_;
    std::deque<period> periods_;
};

} // namespace perdure::availability::detail

#endif

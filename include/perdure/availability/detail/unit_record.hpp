// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_DETAIL_UNIT_RECORD_HPP
#define PERDURE_AVAILABILITY_DETAIL_UNIT_RECORD_HPP

#include <perdure/availability/detail/evidence_text.hpp>
#include <perdure/availability/history.hpp>
#include <perdure/availability/live_status.hpp>

#include <algorithm>
#include <cstdint>

namespace perdure::availability::detail {

/* The evidence about one unit of `live`, over all runs.
 *
 * A recorder counts its failures and repairs. Two kinds of absence pause the recorder, because
 * neither begins with a failure or ends with a repair: the unit has left, or it has not appeared.
 * As events, the seconds of a slow start would contradict both rates of the plan.
 */
template <class TimePoint>
class unit_record {
public:
    unit_record(TimePoint begin, bool up) : recorder_(begin, up), since_(begin) {}

    /// Never `unobserved`.
    unit_state state() const
    {
        return absence_ == absence::left                        ? unit_state::left
               : absence_ == absence::none && recorder_.is_up() ? unit_state::up
                                                                : unit_state::down;
    }
    /// Whether an event of this run has shown its state.
    bool is_known() const { return is_known_; }

    void handle_down(TimePoint now)
    {
        if (absence_ != absence::missing)
            recording(now).handle_down(now);
    }
    void handle_up(TimePoint now) { recording(now).handle_up(now); }
    void handle_false_alarm(TimePoint now) { recording(now).handle_false_alarm(now); }
    void handle_leave(TimePoint now) { enter(absence::left, now); }
    void handle_unheard(TimePoint now)
    {
        if (!is_known_) // It was absent from the beginning, so the recorder's time is void.
            absence_ = had_left_ ? absence::left : absence::missing;
        else if (absence_ == absence::none)
            recorder_.handle_down(now);
        is_known_ = true;
    }

    history until(TimePoint now) const
    {
        return earlier_ + (absence_ == absence::none
                               ? recorder_.until(now)
                               : history{.down = time_in(absence::missing, now)});
    }
    duration time_left(TimePoint now) const { return earlier_left_ + time_in(absence::left, now); }
    bool has_left() const { return is_known_ ? absence_ == absence::left : had_left_; }

    void load(named_history const& saved)
    {
        earlier_ += saved.seen;
        earlier_left_ += saved.left;
        had_left_ = saved.has_left;
    }

private:
    enum class absence : std::uint8_t { none, missing, left };

    duration time_in(absence kind, TimePoint now) const
    {
        return absence_ == kind && now > since_ ? duration(now - since_) : duration{};
    }
    void enter(absence next, TimePoint now)
    {
        earlier_ = until(now);
        earlier_left_ = time_left(now);
        since_ = (std::max)(since_, now);
        recorder_ = recorder<TimePoint>(since_);
        absence_ = next;
        is_known_ = true;
    }
    recorder<TimePoint>& recording(TimePoint now)
    {
        if (absence_ != absence::none)
            enter(absence::none, now);
        is_known_ = true;
        return recorder_;
    }

    recorder<TimePoint> recorder_;
    TimePoint since_; // when absence_ began
    history earlier_; // before since_, and in earlier runs
    duration earlier_left_{};
    absence absence_ = absence::none;
    bool is_known_ = false;
    bool had_left_ = false; // at the end of the last run
};

} // namespace perdure::availability::detail

#endif

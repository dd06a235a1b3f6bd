// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_FETCH_PATIENCE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_FETCH_PATIENCE_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure::detail {

/* Decides when a member gives up the silent sender of a snapshot.
 *
 * Another member's file has other bytes, so a change of the sender costs all parts. The member
 * therefore waits for a timeout plus the time that those parts took. While it reaches no other
 * sender, it gains nothing by giving up, so only `timeouts_max` limits that wait.
 */
class fetch_patience {
public:
    /// The longest silence. A sender keeps its file for just as long.
    static constexpr int timeouts_max = 10;

    explicit fetch_patience(std::chrono::nanoseconds timeout) noexcept : timeout_(timeout) {}

    /// The member waits for the next part from now on.
    void wait(time_point now) noexcept
    {
        waits_since_ = has_choice_since_ = now;
        probe_after_ = timeout_ / 2;
    }
    /// A part has come, or more bytes of one.
    void on_progress(time_point now) noexcept
    {
        extra_ += now - waits_since_;
        wait(now);
    }
    /// A sender that was given up has answered after all. The next one may be just as slow.
    void on_late_part() noexcept { extra_ += timeout_; }
    void on_parts_gone() noexcept { extra_ = {}; }
    void on_no_other_sender(time_point now) noexcept { has_choice_since_ = now; }

    bool has_ended(time_point now) const noexcept
    {
        return now - has_choice_since_ >= timeout_ + extra_ ||
               now - waits_since_ >= timeouts_max * timeout_;
    }
    /// Whether a part_window::probe is due. Each one doubles the time.
    bool take_probe(time_point now) noexcept
    {
        if (now - waits_since_ < probe_after_)
            return false;
        probe_after_ = 2 * (now - waits_since_);
        return true;
    }

private:
    std::chrono::nanoseconds timeout_, extra_{}, probe_after_{};
    time_point waits_since_{}, has_choice_since_{};
};

} // namespace perdure::detail

#endif

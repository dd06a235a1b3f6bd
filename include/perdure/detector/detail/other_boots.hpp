// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OTHER_BOOTS_HPP
#define PERDURE_DETECTOR_DETAIL_OTHER_BOOTS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace perdure::detail {

/** Tracks a peer's boots other than the current one, and detects whether one of them is alive.
 *
 *  Boot ids may come from a clock that ran ahead, so a smaller one can be the later start. Unlike
 *  late or replayed messages, the heartbeats of a live boot continue: each is newer than all before
 *  it, and the sequence numbers keep pace with time.
 */
class other_boots {
public:
    /// Bounds the memory that a peer's messages can take. The boot that was added first is evicted
    /// first.
    static constexpr std::size_t boots_max = 16;

    bool contains(boot_id boot) const
    {
        return std::any_of(boots_.begin(), boots_.end(),
                           [&](entry const& e) { return e.boot == boot; });
    }

    /// `boot` was the present one until now, up to the sequence number `last`.
    void retire(boot_id boot, std::uint64_t last)
    {
        auto& e = at(boot);
        e.last = (std::max)(e.last, last);
        e.count = 0;
    }

    /// Whether heartbeats of h.boot, this one included, have come steadily for `long_enough`, all of them after `since`.
    bool steady(heartbeat const& h, time_point now, time_point since,
                std::chrono::nanoseconds long_enough)
    {
        bool const known = contains(h.boot);
        auto& e = at(h.boot);
        if (known && h.sequence <= e.last)
            return false; // A duplicate or an overtaken heartbeat proves nothing.
        e.last = h.sequence;
        if (h.leaving) {
            e.count = 0;
            return false;
        }
        // Late messages arrive singly after pauses, or in a burst. A sender that promises no
        // interval is trusted.
        std::chrono::nanoseconds const interval = h.interval;
        auto const begin = [&] {
            e.begin = now;
            e.first = h.sequence;
            e.count = 0;
        };
        if (e.count == 0 || e.begin < since ||
            (interval.count() != 0 && now - e.latest > (std::max)(long_enough / 2, 3 * interval)))
            begin();
        e.latest = now;
        auto const passed = now - e.begin;
        if (++e.count < 3 || passed < long_enough)
            return false;
        auto const slots =
            std::chrono::duration<double>(interval) * static_cast<double>(h.sequence - e.first);
        if (interval.count() == 0 || (slots >= passed * 0.5 && slots <= passed * 2.0))
            return true;
        begin();
        return false;
    }

private:
    struct entry {
        boot_id boot;
        std::uint64_t last = 0;  // the newest sequence number that was heard
        std::uint64_t first = 0; // where the present run of heartbeats began,
        time_point begin{};      // and when
        time_point latest{};
        std::uint32_t count = 0; // of its heartbeats
    };

    entry& at(boot_id boot)
    {
        auto const found = std::find_if(boots_.begin(), boots_.end(),
                                        [&](entry const& e) { return e.boot == boot; });
        if (found != boots_.end())
            return *found;
        if (boots_.size() == boots_max)
            boots_.erase(boots_.begin());
        return boots_.emplace_back(entry{boot});
    }

    std::vector<entry> boots_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

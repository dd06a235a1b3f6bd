// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_HEARING_PACE_HPP
#define PERDURE_DETECTOR_DETAIL_HEARING_PACE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace perdure::detail {

/* Makes heartbeats for a peer that the program reports with hear(), and knows their interval.
 *
 * Estimators learn no silence that ended a suspicion, because it may have been an outage. So they
 * would never adapt to a slow prober. Unless the program gave the interval, two such silences in a
 * row count as the interval if they have about the same length. A much shorter one disproves it.
 */
class hearing_pace {
public:
    static constexpr std::chrono::hours longest{1};

    hearing_pace() = default;
    explicit hearing_pace(std::chrono::microseconds given) : interval_(given), is_given_(true) {}

    /// Takes the evidence from just before the peer is heard.
    void learn(peer_evidence const& known)
    {
        if (is_given_)
            return;
        auto const gap = std::chrono::ceil<std::chrono::microseconds>(known.silence);
        bool const is_late = known.cause == peer_cause::silence;
        if (is_late && std::chrono::abs(gap - late_gap_) < gap / 4)
            interval_ = std::min<std::chrono::microseconds>(gap, longest);
        else if (gap < interval_ / 4)
            interval_ = {};
        late_gap_ = is_late ? gap : std::chrono::microseconds(0);
    }

    heartbeat next_heartbeat(node_id node, peer_evidence const& known) const
    {
        // Sequence numbers count slots, so failed checks must leave a gap.
        auto const slots = interval_.count() == 0 ? 1 : (known.silence + interval_ / 2) / interval_;
        heartbeat h;
        h.node = node;
        h.boot = known.boot == 0 ? 1 : known.boot;
        h.sequence =
            known.last_sequence + static_cast<std::uint64_t>(std::max<std::int64_t>(slots, 1));
        h.interval = interval_;
        return h;
    }

private:
    std::chrono::microseconds interval_{0}; // 0 while unknown
    std::chrono::microseconds late_gap_{0}; // the previous silence, if it ended a suspicion
    bool is_given_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

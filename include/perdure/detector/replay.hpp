// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_REPLAY_HPP
#define PERDURE_DETECTOR_REPLAY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/estimator.hpp>
#include <perdure/detector/heartbeat_trace.hpp>
#include <perdure/detector/quality.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <span>

namespace perdure {

namespace detail {

/** Measures how well a model would have judged one peer, from the heartbeats of one boot.
 *
 *  Every suspicion that a later heartbeat ends is a mistake, as it would be for a `monitor`. For
 *  the detection time a crash is imagined right after each sending slot, which is the worst moment:
 *  it lasts from there to the deadline that the heartbeats until then have left. No crash is
 *  imagined after the last slot.
 *
 *  @par Complexity     that of the estimator; memory O(1) beside it.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <estimator Estimator>
class quality_replay {
public:
    /// Throws the estimator's exception for a bad option.
    explicit quality_replay(typename Estimator::options_type const& options) : estimator_(options)
    {
    }

    /** The next heartbeat. Duplicates, and those overtaken by newer ones, are passed over.
     *  @param sent  when it was sent, by the observer's clock. If that is unknown, pass the time of
     *               arrival; detection times then lack the mean delay.
     */
    void handle_heartbeat(heartbeat_arrival const& a, time_point sent)
    {
        if (first_ && a.sequence <= sequence_)
            return;
        if (first_) {
            auto const deadline = *estimator_.deadline();
            imagine_crashes(deadline, a.sequence - sequence_, sent);
            if (!suspected_at_ && deadline <= a.at) {
                suspected_at_ = (std::max)(deadline, last_);
                ++quality_.mistakes;
            }
        } else {
            first_ = a.at;
        }
        estimator_.handle_heartbeat(a);
        last_ = a.at;
        sent_ = sent;
        sequence_ = a.sequence;
        // Some models ignore heartbeats that are too late. These end no suspicion.
        if (suspected_at_ && *estimator_.deadline() > a.at) {
            quality_.mistaken += a.at - *suspected_at_;
            suspected_at_.reset();
        }
    }

    /// The quality from the first heartbeat to the last.
    observed_quality quality() const
    {
        auto result = quality_;
        if (first_)
            result.watched = last_ - *first_;
        if (suspected_at_)
            result.mistaken += last_ - *suspected_at_;
        return result;
    }

private:
    // Imagines a crash after the last received heartbeat, and after each missing one up to the
    // current one.
    void imagine_crashes(time_point deadline, std::uint64_t slots, time_point sent)
    {
        using seconds = observed_quality::duration;
        seconds const longest = (std::max)(seconds(0), seconds(deadline - sent_));
        auto const all = static_cast<double>(slots);
        seconds const step = seconds(sent - sent_) / all;
        // Once the deadline has passed, a crash is known at once.
        auto const late = step > seconds(0) ? (std::min)(all, std::floor(longest / step) + 1) : all;
        quality_.failures += slots;
        quality_.detecting += late * (longest - step * (late - 1) / 2);
        quality_.detecting_max = (std::max)(quality_.detecting_max, longest);
    }

    Estimator estimator_;
    observed_quality quality_{};
    std::optional<time_point> first_{};
    std::optional<time_point> suspected_at_{};
    time_point last_{};
    time_point sent_{};
    std::uint64_t sequence_ = 0;
};

} // namespace detail

/** How well a model would have judged the peers of a trace, all together.
 *
 *  Each boot of a peer is judged separately; heartbeats of a boot that another has replaced are
 *  passed over. The sending times are unknown, so detection times lack the mean delay.
 *
 *  Throws the estimator's exception for a bad option.
 */
template <estimator Estimator>
observed_quality replay_heartbeats(std::span<traced_heartbeat const> trace,
                                   typename Estimator::options_type const& options)
{
    struct run {
        std::optional<detail::quality_replay<Estimator>> judged{};
        std::optional<std::uint64_t> left_in{}; // the sequence number with which it last left
        bool is_replaced = false;
    };
    observed_quality all;
    auto const finish = [&all](run& r) {
        if (r.judged)
            all += r.judged->quality();
        r.judged.reset();
    };
    // A later boot has a smaller id if the node's clock was set back, so each new id counts.
    std::map<node_id, std::map<boot_id, run>> peers;
    for (auto const& [said, at] : trace) {
        auto& boots = peers[said.node];
        auto const [found, is_new] = boots.try_emplace(said.boot);
        if (is_new && found != boots.begin())
            std::prev(found)->second.is_replaced = true;
        auto& r = found->second;
        if (r.is_replaced || said.sequence <= r.left_in)
            continue;
        if (!r.judged)
            r.judged.emplace(options);
        r.judged->handle_heartbeat({said.sequence, at, said.interval, true}, at);
        if (said.leaving) { // The silence until it comes back is no mistake.
            r.left_in = said.sequence;
            finish(r);
        }
    }
    for (auto& [node, boots] : peers)
        for (auto& [boot, r] : boots)
            finish(r);
    return all;
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif

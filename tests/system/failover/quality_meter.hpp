// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_FAILOVER_QUALITY_METER_HPP
#define PERDURE_TESTS_SYSTEM_FAILOVER_QUALITY_METER_HPP

#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/quality.hpp>
#include <perdure/time.hpp>

#include <map>
#include <optional>

namespace test {

using perdure::node_id, perdure::observed_quality, perdure::time_point;
using perdure::peer_cause, perdure::peer_change, perdure::peer_event;

/** Measures a detector's quality while it works: pass it every event that the detector gives.
 *
 *  Whether a suspicion was a mistake shows when the peer is heard again: as a new process, it had
 *  failed; as the same one, it had not. Until then the suspicion counts as neither. If you know
 *  better, because you stopped the peer or supervise it, call handle_failure().
 *
 *  The time of a failure is also unknown unless you report it. The meter uses the last heartbeat
 *  instead, so measured detection times are too long by up to a heartbeat's interval.
 *
 *  Events that replace unfetched ones (peer_event::skipped) hide the mistakes among those.
 *
 *  @par Complexity     O(log n) an event; memory O(n), for n peers ever up and not forgotten.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class quality_meter {
public:
    /// Takes an event. Pass the events of one detector, in their original order.
    void handle_event(peer_event const& e)
    {
        switch (e.change) {
        case peer_change::suspect:
        case peer_change::down:
            if (auto const found = peers_.find(e.node); found != peers_.end()) {
                if (e.evidence.cause == peer_cause::left)
                    found->second.leave(e.at);
                else
                    found->second.suspect(e.at, e.at - e.evidence.silence);
            }
            break;
        case peer_change::up:
        case peer_change::restarted:
            peers_[e.node].hear(e.at, e.at - e.evidence.silence,
                                e.change == peer_change::restarted);
            break;
        }
    }

    /// Reports that the peer failed at that time, regardless of the detector's view: it was killed,
    /// frozen, or cut off on purpose. The report holds until the detector hears the peer again. It
    /// has no effect if the peer is not up.
    void handle_failure(node_id node, time_point at)
    {
        if (auto const found = peers_.find(node); found != peers_.end())
            found->second.fail(at);
    }

    /// The quality for one peer until now; all 0 if it was never heard.
    observed_quality of(node_id node, time_point now) const
    {
        auto const found = peers_.find(node);
        return found == peers_.end() ? observed_quality() : found->second.until(now);
    }
    /// The quality for all peers until now, including those removed from the detector. O(n).
    observed_quality total(time_point now) const
    {
        observed_quality all;
        for (auto const& [node, p] : peers_)
            all += p.until(now);
        return all;
    }

    /// Drops the figures of a peer.
    void forget(node_id node) { peers_.erase(node); }

private:
    struct peer {
        void suspect(time_point at, time_point last_heard)
        {
            if (!alive_since || suspected_at)
                return; // It goes from suspect to down.
            suspected_at = at;
            heard_until = last_heard;
            if (failed_at)
                past.add_failure(at - *failed_at);
        }

        void hear(time_point at, time_point last_heard, bool restarted)
        {
            if (alive_since && (failed_at || restarted)) {
                auto const died = failed_at.value_or(suspected_at ? heard_until : last_heard);
                // A restart before any suspicion reveals the failure by itself.
                if (!failed_at || !suspected_at)
                    past.add_failure(suspected_at.value_or(at) - died);
                live_until(died);
            } else if (suspected_at) {
                add_mistake(at);
            }
            if (!alive_since)
                alive_since = at;
            suspected_at.reset();
            failed_at.reset();
        }

        void fail(time_point at)
        {
            if (!alive_since || failed_at)
                return;
            // The suspicion was a mistake until now, and the failure is detected at once.
            if (suspected_at) {
                add_mistake(at);
                past.add_failure({});
            }
            failed_at = at;
        }

        void leave(time_point at)
        {
            if (suspected_at && !failed_at)
                add_mistake(at);
            live_until(failed_at.value_or(at));
            suspected_at.reset();
            failed_at.reset();
        }

        observed_quality until(time_point now) const
        {
            auto all = past;
            if (alive_since)
                all.watched += failed_at.value_or(suspected_at ? heard_until : now) - *alive_since;
            return all;
        }

        void add_mistake(time_point end)
        {
            ++past.mistakes;
            past.mistaken += end - *suspected_at;
        }
        void live_until(time_point end)
        {
            if (alive_since)
                past.watched += end - *alive_since;
            alive_since.reset();
        }

        observed_quality past{};
        std::optional<time_point> alive_since{};
        std::optional<time_point> failed_at{}; // as reported by handle_failure()
        std::optional<time_point> suspected_at{};
        time_point heard_until{}; // before it was suspected
    };

    std::map<node_id, peer> peers_;
};

} // namespace test

#endif

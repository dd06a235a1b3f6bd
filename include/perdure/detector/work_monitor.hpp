// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_WORK_MONITOR_HPP
#define PERDURE_DETECTOR_WORK_MONITOR_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <ostream>
#include <stdexcept>

namespace perdure {

/// The state of the work on a node that is up.
enum class work_status : std::uint8_t {
    idle,    ///< No work is pending.
    working, ///< Work is pending, and the node makes progress.
    lagging, ///< The pending work would take longer than `lag_max` at the current rate.
    hung,    ///< Work is pending, but none was completed for `hung_after`.
};

/// Returns the name of the status.
constexpr char const* to_string(work_status s)
{
    constexpr char const* names[] = {"idle", "working", "lagging", "hung"};
    return names[static_cast<int>(s)];
}

/// The thresholds for hung and lagging nodes.
struct work_options {
    /// A node is hung after this long without progress.
    /// Too high: a hang is reported late. Too low: one long job counts as a hang.
    std::chrono::nanoseconds hung_after = std::chrono::seconds(10);
    /// A node is lagging if its pending work would take longer than this at the current rate.
    /// Too high: a backlog is reported late. Too low: a burst counts as lag.
    std::chrono::nanoseconds lag_max = std::chrono::seconds(30);
};

/// The current state of a node's work, and its evidence.
struct work_event {
    node_id node = 0;                       ///< The node that does the work.
    work_status status = work_status::idle; ///< The verdict.
    work_progress progress{};               ///< The progress that the node last reported.
    /// The time since work was last completed, or none was pending.
    std::chrono::nanoseconds stuck{};
    double rate = 0; ///< Recently completed work per second; 0 if unknown.

    /// "node 3 is hung: 17 wait, nothing was done for 12.1 s"
    friend std::ostream& operator<<(std::ostream& out, work_event const& e)
    {
        out << "node " << e.node << " is " << to_string(e.status) << ": " << e.progress.pending
            << " wait, ";
        auto const tenths = e.stuck.count() / 100'000'000;
        if (e.status == work_status::hung)
            return out << "nothing was done for " << static_cast<double>(tenths) / 10 << " s";
        return out << e.rate << " are done a second";
    }
};

/** Distinguishes nodes that make progress from those that only send heartbeats: hung, lagging,
 *  working, idle.
 *
 *  basic_heartbeats contains one: see its options `progress` and `on_work`. With a separate sender and detector, set the sender's option `progress`, and
 *  pass the heartbeats to a work_monitor:
 *
 *      perdure::work_monitor work;
 *      perdure::detector nodes(io, {.listener = {.keys = keys, .heard = [&](perdure::heartbeat const& h, perdure::time_point at) {
 *          if (auto const change = work.hear(h, at))
 *              std::cout << *change << '\n';          // node 3 is hung: 17 wait, nothing was done for 12.1 s
 *      }}});
 *
 *  It needs no timer, because the detector reports nodes that fall silent. Only heartbeats advance
 *  its time, so a pause of the listener does not count against a node.
 *
 *  If two processes have the same node id, it follows the one with the greater boot id while its heartbeats arrive.
 *
 *  @par Complexity     O(log n) a heartbeat.
 *  @par Determinism    equal inputs give equal outputs.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class work_monitor {
public:
    /// @throws std::invalid_argument naming the field and the rule.
    explicit work_monitor(work_options o = {}) : options_(o)
    {
        if (o.hung_after.count() <= 0)
            throw std::invalid_argument("work_options::hung_after is not positive");
        if (o.lag_max.count() <= 0)
            throw std::invalid_argument("work_options::lag_max is not positive");
    }

    /// @returns the sender's new state; nothing if its status is unchanged, or the heartbeat
    /// carries no progress.
    std::optional<work_event> hear(heartbeat const& h, time_point now)
    {
        if (!h.progress && !nodes_.contains(h.node))
            return std::nullopt;
        auto const [at, is_new] = nodes_.try_emplace(h.node);
        auto& n = at->second;
        // A smaller boot id is a later start only if the clock was set back. Then the greater one is silent.
        if (h.boot < n.heard.boot && now < n.heard.until)
            return std::nullopt;
        n.heard = {h.boot, now + 4 * h.interval};
        if (!h.progress) {
            n.is_outdated |= h.boot != n.boot;
            return std::nullopt;
        }
        auto const& p = *h.progress;
        if (h.boot == n.boot && h.sequence < n.sequence)
            return std::nullopt; // A newer heartbeat has overtaken it.
        auto const before = n.last.status;
        if (is_new || h.boot != n.boot || p.done < n.last.progress.done)
            n = {.heard = n.heard,
                 .boot = h.boot,
                 .moved = now,
                 .moved_in = h.sequence,
                 .last = {.node = h.node, .progress = p}};
        if (p.done > n.last.progress.done) {
            // Heartbeats that have waited arrive in a burst, so the sender's slots give the time.
            auto const seconds = h.interval.count() > 0
                                     ? std::chrono::duration<double>(h.interval).count() *
                                           static_cast<double>(h.sequence - n.moved_in)
                                     : std::chrono::duration<double>(now - n.moved).count();
            auto const rate = static_cast<double>(p.done - n.last.progress.done) / seconds;
            if (seconds > 0)
                n.last.rate = n.last.rate == 0 ? rate : (3 * n.last.rate + rate) / 4;
        }
        // Work that appears after missing heartbeats may have arrived just now.
        bool const may_be_new = n.last.progress.pending == 0 && h.sequence > n.sequence + 1;
        if (p.done > n.last.progress.done || p.pending == 0 || may_be_new) {
            n.moved = now;
            n.moved_in = h.sequence;
        }
        n.sequence = h.sequence;
        n.is_outdated = false;
        n.last.progress = p;
        n.last.stuck = now - n.moved;
        // Heartbeats wait while this process is paused. The sender's slots show their true age.
        if (h.interval.count() > 0 && h.sequence - n.moved_in < 1'000'000)
            n.last.stuck =
                (std::min<std::chrono::nanoseconds>)(n.last.stuck,
                                                     h.interval * static_cast<std::int64_t>(
                                                                      h.sequence - n.moved_in + 2));
        n.last.status = judge(n.last);
        return before == n.last.status ? std::nullopt : std::optional(n.last);
    }

    /// The state at the node's last heartbeat; nothing if it has reported no progress since it started.
    std::optional<work_event> status(node_id node) const
    {
        auto const at = nodes_.find(node);
        return at == nodes_.end() || at->second.is_outdated ? std::nullopt
                                                            : std::optional(at->second.last);
    }
    /// Drops a node that will not come back.
    void forget(node_id node) { nodes_.erase(node); }

private:
    struct heard_boot {
        boot_id boot = 0;
        time_point until{}; ///< After this, it counts as silent.
    };
    struct node {
        heard_boot heard{}; ///< Of the latest heartbeat that counted, with or without progress.
        boot_id boot = 0;
        std::uint64_t sequence = 0;
        time_point moved{};         ///< The last time that work was completed, or none was pending.
        std::uint64_t moved_in = 0; ///< The sequence number of that heartbeat.
        work_event last{};
        bool is_outdated = false; ///< Another boot was heard, which reported no progress.
    };

    work_status judge(work_event const& e) const
    {
        if (e.progress.pending == 0)
            return work_status::idle;
        if (e.stuck >= options_.hung_after)
            return work_status::hung;
        auto const limit = e.rate * std::chrono::duration<double>(options_.lag_max).count();
        bool const slow = e.rate != 0 && static_cast<double>(e.progress.pending) > limit;
        return slow ? work_status::lagging : work_status::working;
    }

    work_options options_;
    detail::id_map<node_id, node> nodes_;
};

/// The applied and the waiting commands of a durable or replicated state, or of the journals of workflows. See work_monitor.
template <class State>
    requires requires(State const& s) {
        s.applied();
        s.under_way();
    } || requires(State const& s) { engine_of(s); }
work_progress progress_of(State const& s)
{
    if constexpr (requires { engine_of(s); }) {
        auto const* const engine = engine_of(s);
        if (!engine)
            return {};
        auto const status = engine->status();
        return {.done = status.applied, .pending = status.under_way};
    } else {
        return {.done = s.applied(), .pending = s.under_way()};
    }
}

} // namespace perdure

#endif

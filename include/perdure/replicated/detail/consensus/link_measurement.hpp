// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_MEASUREMENT_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_MEASUREMENT_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Bytes without meaning. They must enter the connection just ahead of the step's heartbeat.
struct filler {
    member_id to = 0;
    std::size_t bytes = 0;
};

/* Measures whether a follower's links to a quorum are clearly faster than its slow leader's.
 *
 * A full link says nothing beside an idle one, so the follower loads its own links. In each round
 * it puts filler ahead of its heartbeats to the other voters. The round passes if a quorum responds
 * in half the time that the leader needs for as many bytes, and in half the leader's delay.
 *
 * The filler is sized so that the copies for any quorum add up to the leader's traffic with all its
 * followers. So equal links fail, in whichever order they carry those copies.
 *
 * Overload must not cause much more work. The leader's link gets no filler, a link has one at a
 * time, and a few failed rounds end the measurement. Success takes seconds, because a traffic shaper
 * lets a short burst pass at any rate.
 */
class link_measurement {
public:
    using duration = std::chrono::nanoseconds;

    /// A measurement that succeeds takes this long.
    static constexpr duration length = std::chrono::seconds(2);

    /// The traffic that a round must beat.
    struct leader_load {
        double bytes_per_second = 0; ///< With all its followers.
        bool has_backlog = false;
        duration delay{0}; ///< Of its responses or entries.
    };
    struct round {
        std::uint64_t heartbeat = 0; ///< The number of the heartbeats that follow the filler.
        std::span<member_id const> peers;
        std::size_t needed = 1; ///< So many of them form a quorum with this member; at least 1.
        duration longest{0};    ///< The longest round trip of a good link.
        std::size_t bytes_max = 0;
    };

    /// The mean time of a round, if the last measurement has succeeded.
    std::optional<duration> result() const { return result_; }
    bool is_running() const { return run_.has_value(); }
    bool is_due(time_point now) const { return now >= due_at_; }

    void on_response(member_id from, std::uint64_t heartbeat, time_point now)
    {
        auto const sent = std::ranges::find(unanswered_, from, &unanswered::to);
        if (sent == unanswered_.end() || heartbeat < sent->heartbeat)
            return;
        if (run_ && sent->heartbeat == run_->heartbeat && now - run_->sent_at <= run_->allowed &&
            run_->missing != 0 && --run_->missing == 0)
            run_->took = now - run_->sent_at;
        unanswered_.erase(sent);
    }

    /// Withdraws a success once the leader carries nearly as much as the filler did. While TCP
    /// starves a follower, its leader looks slower than it is. Such results must not add up to a quorum.
    void on_leader_rate(double bytes_per_second, time_point now)
    {
        if (result_ && advantage_kept * bytes_per_second > proven_rate_) {
            result_.reset();
            due_at_ = now;
        }
    }

    /// Judges the last round, if there is one. That may end the measurement.
    void end_round(time_point now)
    {
        if (!run_ || std::exchange(run_->heartbeat, 0) == 0)
            return;
        if (run_->missing == 0) {
            run_->credit = (std::min)(run_->credit + 1, credit_max);
            run_->total += run_->took;
            run_->total_bytes += run_->bytes;
            ++run_->passed;
        } else {
            run_->credit -= failure_cost;
        }
        if (run_->credit < 0) {
            end(std::nullopt, now + pause_);
            pause_ = (std::min)(2 * pause_, pause_max);
        } else if (run_->credit == credit_max && now >= run_->began_at + length) {
            proven_rate_ = run_->total_bytes /
                           (std::max)(std::chrono::duration<double>(run_->total).count(), 1e-9);
            end(run_->total / run_->passed, now + result_lasts);
        }
    }

    /// Also begins a measurement, if none is running.
    void begin_round(round const& r, leader_load const& leader, time_point now)
    {
        if (!run_)
            run_ = run{.began_at = now};
        auto const all = (std::max)(advantage * leader.bytes_per_second *
                                        std::chrono::duration<double>(r.longest).count(),
                                    leader.has_backlog ? backlog_bytes_min : 1.0);
        auto const each = all / static_cast<double>(r.needed);
        // Fewer bytes get less time.
        auto const share = (std::min)(static_cast<double>(r.bytes_max) / each, 1.0);
        run_->allowed = (std::min)(std::chrono::duration_cast<duration>(share * r.longest),
                                   leader.delay / advantage);
        run_->heartbeat = r.heartbeat;
        run_->sent_at = now;
        run_->bytes = share * all;
        run_->missing = r.needed;
        for (auto const id : r.peers)
            if (std::ranges::find(unanswered_, id, &unanswered::to) == unanswered_.end()) {
                unanswered_.push_back({id, r.heartbeat});
                fillers_.push_back({id, static_cast<std::size_t>(share * each)});
            }
    }

    std::vector<filler> take_fillers() { return std::exchange(fillers_, {}); }

private:
    static constexpr int advantage = 2;
    static constexpr double advantage_kept = 1.5; ///< Less, so that a result does not flicker.
    /// A very thin link delivers a frame only every few seconds, so its rate may look like 0.
    static constexpr double backlog_bytes_min = 8 << 10;
    /// A busy machine fails a round now and then. Four failures at the start end the measurement.
    static constexpr int failure_cost = 4, credit_max = 4 * failure_cost;
    static constexpr duration pause_max = std::chrono::seconds(4);
    /// A follower that the others never join measures only this rarely.
    static constexpr duration result_lasts = std::chrono::seconds(30);

    struct unanswered {
        member_id to = 0;
        std::uint64_t heartbeat = 0;
    };
    struct run {
        time_point began_at{};
        int credit = credit_max - failure_cost;
        std::int64_t passed = 0;
        duration total{0}; ///< Of the rounds that have passed.
        double total_bytes = 0;

        std::uint64_t heartbeat = 0; ///< Of the present round; 0: none.
        time_point sent_at{};
        double bytes = 0; ///< For a quorum.
        duration allowed{0}, took{0};
        std::size_t missing = 0; ///< The responses that the round still needs.
    };

    void end(std::optional<duration> result, time_point next)
    {
        result_ = result;
        due_at_ = next;
        run_.reset();
    }

    std::optional<run> run_;
    std::optional<duration> result_;
    double proven_rate_ = 0; ///< The bytes a second of that result's filler.
    time_point due_at_ = (time_point::min)();
    duration pause_ = std::chrono::seconds(1); ///< After the next failure.
    std::vector<unanswered> unanswered_;
    std::vector<filler> fillers_;
};

} // namespace perdure::detail

#endif

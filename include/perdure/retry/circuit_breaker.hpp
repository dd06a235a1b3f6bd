// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_CIRCUIT_BREAKER_HPP
#define PERDURE_RETRY_CIRCUIT_BREAKER_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace perdure {

/// The conditions under which a circuit breaker opens and closes.
struct circuit_breaker_options {
    /// The share of failed calls that opens the breaker; above 1 it never opens.
    /// Too high: a failing service keeps getting calls.
    /// Too low: a short run of failures stops all calls.
    double failures = 0.5;
    /// The minimum number of calls in the window. See circuit_breaker.
    /// Too high: with little traffic, the breaker never opens. Too low: a few failures open it.
    std::uint32_t calls = 20;
    /// Older calls are forgotten.
    /// Too high: old successes delay the opening. Too low: the window may never have enough calls.
    std::chrono::nanoseconds window = std::chrono::seconds(10);
    /// The time for which it stays open at first.
    /// Too high: calls are refused long after a brief outage.
    /// Too low: the service gets little rest.
    std::chrono::nanoseconds open_first = std::chrono::seconds(1);
    /// The limit of that time, which doubles whenever a probe fails.
    /// Too high: a recovery is noticed late. Too low: a dead service is probed often.
    std::chrono::nanoseconds open_longest = std::chrono::seconds(30);
    /// The number of trial calls after that time. All must succeed.
    /// Too high: a service with a few failures stays cut off.
    /// Too low: one lucky call brings the whole load back.
    std::uint32_t probes = 1;
    /// If probes take longer than this, another call may probe.
    /// Too high: a hanging probe keeps all calls out. Too low: slow probes pile up.
    std::chrono::nanoseconds probe_longest = std::chrono::seconds(10);
};

/** Stops calls to a service that has stopped answering, so that it can recover and callers know at once.
 *
 *      if (auto const permit = breaker.allow(now))
 *          call() ? breaker.succeeded(permit, now) : breaker.failed(permit, now, random);
 *
 *  It opens if the share `failures` of the window's calls failed, and none has succeeded lately:
 *  none of the last `calls`, or none since the window's first failure. So a service whose successes
 *  and failures alternate still gets its calls, and answers as many as it can.
 *
 *  "Last" counts by the start of the calls, because timeouts end after the successes around them,
 *  and refusals before. Running calls between the failures may still succeed, so the breaker waits
 *  for them, at most for a `window`.
 *
 *  Equal inputs give equal outputs. If a permitted call shows nothing about the service's health,
 *  return its permit with forget().
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class circuit_breaker {
public:
    /// Whether calls are made.
    enum class state : std::uint8_t {
        closed,    ///< All calls are made.
        open,      ///< No call is made.
        half_open, ///< A few calls probe whether the service has recovered.
    };

    /// The permission to make one call.
    struct permit {
        std::uint32_t period = 0; ///< 0 means that the call is refused.
        std::uint64_t number = 0; ///< Counts the calls in the order of their start.
        explicit operator bool() const noexcept { return period != 0; }
    };

    /// The breaker starts closed.
    explicit circuit_breaker(circuit_breaker_options const& o = {}) : o_(o), pause_(o.open_first) {}

    /// Asks for a permit to make a call now.
    permit allow(time_point now) noexcept
    {
        if (state_ == state::closed) [[likely]]
            return {period_, ++started_};
        return probe(now);
    }

    /// Reports that the service answered, even if it rejected the request as the caller's error.
    void succeeded(permit p, time_point now) noexcept
    {
        if (p.period != period_)
            return; // The permit predates the last change of state.
        if (state_ == state::closed) {
            ++bucket(now).good;
            if (p.number > row_.after)
                row_ = {.after = p.number};
        } else if (++good_ == o_.probes) {
            begin(state::closed);
            buckets_ = {};
            row_ = {.after = started_};
            pause_ = o_.open_first;
        }
    }

    /// @param random  64 drawn bits, so that callers do not come back together.
    void failed(permit p, time_point now, std::uint64_t random) noexcept
    {
        if (p.period != period_)
            return;
        if (state_ == state::half_open)
            return open(now, random, pause_ > o_.open_longest / 2 ? o_.open_longest : 2 * pause_);
        ++bucket(now).bad;
        if (p.number > row_.after)
            row_.add(p.number, now);
        std::uint32_t good = 0, bad = 0;
        for (auto const& b : buckets_) {
            good += b.good;
            bad += b.bad;
        }
        bool const still_answers = row_.failed < (std::min)(o_.calls, bad) || may_still_answer(now);
        if (good + bad >= o_.calls && bad >= o_.failures * (good + bad) && !still_answers)
            open(now, random, pause_);
    }

    /// Gives back the permit of a call that showed nothing about the service's health.
    void forget(permit p) noexcept
    {
        // Probes that took too long are not counted any more.
        if (p.period == period_ && state_ == state::half_open && out_ != 0)
            --out_;
        row_.forgotten += p.period == period_ && p.number > row_.after;
    }

    /// The current state.
    state now_is() const noexcept { return state_; }
    /// The time of the next probe; meaningless while the breaker is closed.
    time_point until() const noexcept { return until_; }

private:
    struct count {
        std::uint32_t good = 0, bad = 0;
    };
    static constexpr std::size_t buckets = 8;

    /// The calls that started after every call that has succeeded.
    struct row {
        std::uint64_t after = 0;           ///< The number of the last of those successes.
        std::uint64_t first = 0, last = 0; ///< The lowest and highest number of a failed call.
        std::uint64_t failed = 0, forgotten = 0;
        time_point since{}; ///< The time of the first failure.

        void add(std::uint64_t number, time_point now) noexcept
        {
            if (failed++ == 0) {
                first = number;
                since = now;
            }
            first = (std::min)(first, number);
            last = (std::max)(last, number);
        }
    };

    /// Whether one in `calls` of the calls between the failures is still running.
    bool may_still_answer(time_point now) const noexcept
    {
        auto const all = row_.last - row_.first + 1, ended = row_.failed + row_.forgotten;
        return all > ended && (all - ended) * o_.calls > row_.failed &&
               now - row_.since < o_.window;
    }

    void begin(state s) noexcept
    {
        state_ = s;
        period_ += period_ == 0xffffffff ? 2 : 1; // Never 0.
        good_ = out_ = 0;
    }

    void open(time_point now, std::uint64_t random, std::chrono::nanoseconds pause) noexcept
    {
        begin(state::open);
        pause_ = pause;
        auto const extra = static_cast<std::uint64_t>(pause.count() / 4 + 1);
        until_ = detail::after(detail::after(now, pause),
                               std::chrono::nanoseconds(static_cast<std::int64_t>(random % extra)));
    }

    permit probe(time_point now) noexcept
    {
        if (state_ == state::open && now >= until_)
            begin(state::half_open);
        if (state_ == state::open || (out_ == o_.probes && now < until_))
            return {};
        if (out_ == o_.probes)
            out_ = 0; // The earlier probes have timed out.
        ++out_;
        until_ = detail::after(now, o_.probe_longest);
        return {period_, ++started_};
    }

    count& bucket(time_point now) noexcept
    {
        if (now >= next_) [[unlikely]] {
            auto const width = o_.window / static_cast<int>(buckets);
            auto const passed = (now - next_) / (std::max)(width, std::chrono::nanoseconds(1)) + 1;
            for (auto i = std::min<std::int64_t>(passed, buckets); i != 0; --i)
                buckets_[at_ = (at_ + 1) % buckets] = {};
            next_ = detail::after(now, width);
        }
        return buckets_[at_];
    }

    circuit_breaker_options o_;
    state state_ = state::closed;
    std::uint32_t period_ = 1;  ///< Grows with each change of state.
    std::uint32_t out_ = 0;     ///< The number of probes allowed.
    std::uint32_t good_ = 0;    ///< The number of probes that succeeded.
    std::uint64_t started_ = 0; ///< The number of the last permit.
    row row_{};
    time_point until_{};
    std::chrono::nanoseconds pause_;
    std::array<count, buckets> buckets_{};
    std::size_t at_ = 0;
    time_point next_{}; ///< The start of the next bucket.
};

/// Returns the state as one word, for display.
constexpr std::string_view to_string(circuit_breaker::state s) noexcept
{
    return s == circuit_breaker::state::closed ? "closed"
           : s == circuit_breaker::state::open ? "open"
                                               : "trying";
}

} // namespace perdure

#endif

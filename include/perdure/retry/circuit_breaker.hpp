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

/// When a service is left in peace.
struct circuit_breaker_options {
    double failures = 0.5; ///< It needs this share of failed calls to open; above 1 it never does.
    std::uint32_t calls = 20; ///< It needs this many in the window. See circuit_breaker.
    std::chrono::nanoseconds window = std::chrono::seconds(10);    ///< Older calls are forgotten.
    std::chrono::nanoseconds open_first = std::chrono::seconds(1); ///< For so long, at first.
    /// It doubles each time that the service is still not well.
    std::chrono::nanoseconds open_longest = std::chrono::seconds(30);
    std::uint32_t probes = 1; ///< So many calls then try whether it is. All have to succeed.
    std::chrono::nanoseconds probe_longest =
        std::chrono::seconds(10); ///< Then another one may try.
};

/** Stops calls to a service that has stopped answering, so that it can recover and callers know at once.
 *
 *      if (auto const permit = breaker.allow(now))
 *          call() ? breaker.succeeded(permit, now) : breaker.failed(permit, now, random);
 *
 *  It opens if the share `failures` of the window's calls failed, and none has succeeded lately: none of the last `calls`, or none since the window's
 *  first failure. So a service whose successes and failures alternate still gets its calls, and answers what it can.
 *
 *  Equal inputs give equal outputs. Whoever got a permit and has nothing to say of the service gives it back by forget().
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class circuit_breaker {
public:
    /// Whether calls are made.
    enum class state : std::uint8_t {
        closed,    ///< All are.
        open,      ///< None is.
        half_open, ///< Some try whether the service is well.
    };

    /// To make one call.
    struct permit {
        std::uint32_t period = 0; ///< 0: it may not be made.
        explicit operator bool() const noexcept { return period != 0; }
    };

    /// Closed.
    explicit circuit_breaker(circuit_breaker_options const& o = {}) : o_(o), pause_(o.open_first) {}

    /// Asks for a permit to make a call now.
    permit allow(time_point now) noexcept
    {
        if (state_ == state::closed) [[likely]]
            return {period_};
        return probe(now);
    }

    /// The service answered, even if it was an error of the caller's.
    void succeeded(permit p, time_point now) noexcept
    {
        if (p.period != period_)
            return; // It was made before things changed.
        if (state_ == state::closed) {
            ++bucket(now).good;
            in_a_row_ = 0;
        } else if (++good_ == o_.probes) {
            begin(state::closed);
            buckets_ = {};
            in_a_row_ = 0;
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
        in_a_row_ += in_a_row_ < o_.calls;
        std::uint32_t good = 0, bad = 0;
        for (auto const& b : buckets_) {
            good += b.good;
            bad += b.bad;
        }
        bool const still_answers = in_a_row_ < (std::min)(o_.calls, bad);
        if (good + bad >= o_.calls && bad >= o_.failures * (good + bad) && !still_answers)
            open(now, random, pause_);
    }

    /// Nothing came of the call that says something of the service.
    void forget(permit p) noexcept
    {
        // Probes that took too long are not counted any more.
        if (p.period == period_ && state_ == state::half_open && out_ != 0)
            --out_;
    }

    /// How it stands.
    state now_is() const noexcept { return state_; }
    /// When it tries again; without a meaning while it is closed.
    time_point until() const noexcept { return until_; }

private:
    struct count {
        std::uint32_t good = 0, bad = 0;
    };
    static constexpr std::size_t buckets = 8;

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
            out_ = 0; // Those have taken too long.
        ++out_;
        until_ = detail::after(now, o_.probe_longest);
        return {period_};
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
    std::uint32_t period_ = 1;   ///< Grows with each change of state.
    std::uint32_t out_ = 0;      ///< Probes that were allowed,
    std::uint32_t good_ = 0;     ///< and succeeded.
    std::uint32_t in_a_row_ = 0; ///< Failures since the last success, up to `calls`.
    time_point until_{};
    std::chrono::nanoseconds pause_;
    std::array<count, buckets> buckets_{};
    std::size_t at_ = 0;
    time_point next_{}; ///< Then the next bucket begins.
};

/// In a word, for people.
constexpr std::string_view to_string(circuit_breaker::state s) noexcept
{
    return s == circuit_breaker::state::closed ? "closed"
           : s == circuit_breaker::state::open ? "open"
                                               : "trying";
}

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_SESSION_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_SESSION_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/* A standby's session with its primary, and its timeouts. Messages of other sessions are ignored.
 *
 * A new session drops the messages that are in flight. On a slow link it would drop each long
 * message, so silence alone does not end a session. A connection that has lasted has lost nothing,
 * and a primary that has forgotten the session says so with its heartbeats.
 */
class standby_session {
public:
    /// The answer that the standby waits for. It waits for none while it is busy with its files.
    enum class stage : std::uint8_t { busy, greeting, repairing, copying, following };

    explicit standby_session(std::chrono::nanoseconds silence_max) : silence_max_(silence_max) {}

    void seed(std::uint64_t random) noexcept { last_id_ = random | 1; }

    std::uint64_t id() const noexcept { return id_; }
    bool is(stage s) const noexcept { return stage_ == s; }
    void enter(stage s) noexcept { stage_ = s; }

    /// The session stays while its hello is unanswered, because a late answer is as good.
    void begin(time_point now) noexcept
    {
        if (stage_ != stage::greeting || id_ == 0)
            id_ = last_id_ += 2;
        stage_ = stage::greeting;
        hear(now);
    }
    void end() noexcept
    {
        id_ = 0;
        stage_ = stage::busy;
    }

    /// Restarts the timeout.
    void hear(time_point now) noexcept
    {
        heard_ = now;
        is_disowned_ = false;
    }
    /// The primary has sent a message that shows another session, or none.
    void disown() noexcept { is_disowned_ = true; }
    /// Reports when the present connection began. Nothing: there is none.
    void connected_since(std::optional<time_point> since) noexcept
    {
        connected_since_ = since.value_or((time_point::max)());
    }
    bool has_lost_connection(time_point since) const noexcept { return connected_since_ > since; }
    std::chrono::nanoseconds silence(time_point now) const noexcept { return now - heard_; }

    /// Whether the standby must send a hello now.
    bool has_timed_out(time_point now) noexcept
    {
        if (stage_ == stage::busy)
            return false;
        if (stage_ == stage::greeting)
            return silence(now) >= silence_max_ / 5;
        // A copy repeats its own requests, and the primary keeps its files only in this session.
        bool const may_have_lost = stage_ != stage::copying && has_lost_connection(heard_);
        if (silence(now) >= silence_max_ && (is_disowned_ || may_have_lost))
            return true;
        return stage_ == stage::repairing && is_overdue(heard_, now, std::chrono::hours(1));
    }

    /// Whether a request must be repeated. The primary does not answer what it cannot read, but the
    /// answer may also be slow. So the timeout doubles each time, up to `limit`.
    bool is_overdue(time_point asked, time_point now, std::chrono::nanoseconds limit) noexcept
    {
        if (now - asked < silence_max_)
            return false;
        if (has_lost_connection(asked))
            return true;
        if (now - asked < (std::min)(answer_timeout_, limit))
            return false;
        answer_timeout_ = (std::min)(2 * answer_timeout_, limit);
        return true;
    }
    void reset_backoff() noexcept { answer_timeout_ = silence_max_; }

private:
    std::chrono::nanoseconds silence_max_, answer_timeout_ = silence_max_;
    std::uint64_t id_ = 0, last_id_ = 1;
    stage stage_ = stage::busy;
    time_point heard_{}, connected_since_ = (time_point::max)();
    bool is_disowned_ = false;
};

} // namespace perdure::detail

#endif

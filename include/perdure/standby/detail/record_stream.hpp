// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_RECORD_STREAM_HPP
#define PERDURE_STANDBY_DETAIL_RECORD_STREAM_HPP

#include <perdure/standby/detail/message.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A standby's place in its primary's records, and the age of its state.
 *
 * The primary echoes the standby's clock, together with its own last position when it got that
 * value. That bounds the age, if the clock counts the time that the machine sleeps.
 *
 * Invariant: records are written in the order in which they came.
 */
class record_stream {
public:
    /// Returns the request for the records after `last`.
    standby_format::follow begin(position last, time_point now) noexcept
    {
        written_ = received_ = last;
        return resume(now);
    }
    /// Returns the request for the records after those that have come, written or not.
    standby_format::follow resume(time_point now) noexcept
    {
        asked_ = 0;
        return {0, next(), stamp(now)};
    }
    position next() const noexcept { return received_ + 1; }

    /// Whether records before this message were lost with a connection.
    bool has_gap(standby_format::records const& m) const noexcept
    {
        return m.first > received_ + 1;
    }

    /// Passes the new records to `write(first, records)`, in groups of at most `group_bytes`.
    /// Returns false if the message is malformed.
    template <class F>
    bool take(standby_format::records const& m, std::size_t group_bytes, F write)
    {
        if (asked_ == 0) { // The oldest echo stays, so that a lagging standby reaches one.
            asked_ = m.asked;
            known_ = m.known;
        }
        must_report_ = must_report_ || m.count == 0;
        return standby_format::for_each_group(
            m, received_, group_bytes, [&](std::vector<std::span<std::byte const>> group) {
                auto const first = std::exchange(received_, received_ + group.size()) + 1;
                write(first, std::move(group));
            });
    }

    void on_written(position last) noexcept
    {
        BOOST_ASSERT(written_ <= last && last <= received_);
        written_ = last;
        must_report_ = true;
    }
    void on_applied(position last) noexcept
    {
        if (asked_ != 0 && last >= known_)
            fresh_ = std::exchange(asked_, 0);
    }

    /// The state is closed, so its age says nothing about the next one.
    void forget_age() noexcept { asked_ = fresh_ = 0; }

    void report_soon() noexcept { must_report_ = true; }
    /// The message for the primary, if one is due.
    std::optional<standby_format::progress> take_report(position applied, time_point now) noexcept
    {
        if (!std::exchange(must_report_, false))
            return std::nullopt;
        return standby_format::progress{0, written_, applied, stamp(now)};
    }

    /// See standby_status::age.
    std::optional<std::chrono::nanoseconds> age(time_point now) const noexcept
    {
        if (fresh_ == 0)
            return std::nullopt;
        return std::chrono::nanoseconds(stamp(now) - fresh_);
    }

private:
    static std::int64_t stamp(time_point now) noexcept
    {
        return std::chrono::nanoseconds(now.time_since_epoch()).count();
    }

    position received_ = 0, written_ = 0;
    bool must_report_ = false;
    std::int64_t asked_ = 0; ///< The echo that is not applied yet, or 0.
    position known_ = 0;
    std::int64_t fresh_ = 0; ///< The state has all that the primary had at this time.
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_LIFE_CYCLE_HPP
#define PERDURE_DETAIL_LIFE_CYCLE_HPP

#include <perdure/error.hpp>

#include <boost/assert.hpp>

#include <cstdint>

namespace perdure::detail {

/* The life cycle of every object with async_open. A core may hold one, because it does no I/O.
 *
 *     initial -> opening -> open -> closing -> closed
 *                              \-> failed -/
 *
 * Invariants:
 *   1. a failed opening releases all that it took before its handler runs;
 *   2. a close during the opening waits for the opening, and the object then accepts no work;
 *   3. a failed object knows the cause, and refuses work with it until it is closed;
 *   4. a closed object stays closed.
 */
class life_cycle {
public:
    enum class phase : std::uint8_t { initial, opening, open, failed, closing, closed };

    phase current() const noexcept { return phase_; }
    bool is(phase p) const noexcept { return phase_ == p; }
    /// The first cause that fail() was given.
    error_code const& failure() const noexcept { return failure_; }
    /// Whether a close is under way, or waits for the opening.
    bool close_requested() const noexcept { return close_requested_; }

    /// Why the object accepts no work now. No error if it does.
    error_code refusal() const noexcept
    {
        if (phase_ == phase::open)
            return {};
        return failure_ && phase_ != phase::closed ? failure_ : error_code(errc::closed);
    }

    /// For async_open. Returns why the call is refused.
    [[nodiscard]] error_code begin_opening() noexcept
    {
        if (phase_ != phase::initial)
            return phase_ == phase::closed ? errc::closed : errc::already_open;
        phase_ = phase::opening;
        return {};
    }

    /// The opening has succeeded. The object is closing if a close has waited.
    void opened() noexcept
    {
        BOOST_ASSERT(phase_ == phase::opening);
        phase_ = close_requested_ ? phase::closing : failure_ ? phase::failed : phase::open;
    }

    /// The opening has failed, and holds nothing. The owner completes the closes that have waited.
    /// With `may_repeat`, the object accepts another async_open, unless a close has waited.
    void not_opened(bool may_repeat = false) noexcept
    {
        BOOST_ASSERT(phase_ == phase::opening);
        phase_ = may_repeat && !close_requested_ ? phase::initial : phase::closed;
        close_requested_ = false;
        failure_ = {};
    }

    /// The object has stopped for good. An opening or a close that is under way continues.
    void fail(error_code const& cause) noexcept
    {
        BOOST_ASSERT(cause);
        if (!failure_)
            failure_ = cause;
        if (phase_ == phase::open)
            phase_ = phase::failed;
    }

    /// For async_close. Returns errc::closed if there is nothing to close. Otherwise the caller
    /// waits for closed() or not_opened().
    [[nodiscard]] error_code begin_closing() noexcept
    {
        if (phase_ == phase::initial || phase_ == phase::closed)
            return errc::closed;
        close_requested_ = true;
        if (phase_ != phase::opening)
            phase_ = phase::closing;
        return {};
    }

    /// The close has ended, or the owner was destroyed in any phase.
    void closed() noexcept
    {
        phase_ = phase::closed;
        close_requested_ = false;
    }

private:
    phase phase_ = phase::initial;
    bool close_requested_ = false;
    error_code failure_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_CORE_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/standby/detail/standby_effects.hpp>
#include <perdure/standby/detail/standby_follower.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The life of a standby: it opens, follows a primary, and is promoted or closed.
 *
 * All times are of a clock that counts the time that the machine sleeps.
 *
 * Invariants:
 *   1. the follower's invariants hold;
 *   2. a promotion begins after the primary's last record is applied, and no other one follows;
 *   3. a promotion completes once its epoch is on disk, and that deposes all known epochs;
 *   4. a close and a failed opening complete once the state's files are released.
 */
class standby_core {
    using phase = life_cycle::phase;

public:
    /// See standby_options.
    struct settings {
        member_id self;
        std::chrono::nanoseconds patience;
        standby_follower::settings following;
    };

    explicit standby_core(settings s)
        : self_(s.self), patience_(s.patience), follower_(std::move(s.following))
    {
    }

    // -- calls of the program. An error refuses the call.

    [[nodiscard]] error_code open(std::string directory, std::uint64_t random, time_point now)
    {
        if (auto const ec = stopped_by_ ? error_code(errc::closed) : life_.begin_opening())
            return ec;
        patience_ends_ = after(now, patience_);
        follower(now).start(std::move(directory), random);
        return {};
    }

    /// @param number  0: one more than the highest that is known
    /// @param is_forced  the operator has chosen the number, and accepts that commands may be missing
    [[nodiscard]] error_code promote(std::uint64_t number, std::uint32_t random,
                                     bool is_forced = false)
    {
        if (!is_active() || role_ != role::standby)
            return errc::closed;
        if (!follower_.is_state_open())
            return errc::overloaded;
        if (follower_.was_turned_away() && !is_forced)
            return explained(errc::duplicate_member,
                             "this standby, which was turned away and may lack acknowledged "
                             "commands; promote the other one with its id, or pass an epoch");
        role_ = role::draining;
        own_epoch_ = {number, self_, random};
        follower_.pause();
        return {};
    }

    [[nodiscard]] error_code close()
    {
        if (auto const ec = life_.begin_closing())
            return ec;
        stop(errc::closed);
        return {};
    }

    /// The owner is gone, and carries out no more effects.
    void abandon(error_code why)
    {
        stop(why);
        life_.closed();
        is_releasing_ = true;
    }

    // -- results of effects

    /// The receiver of messages, and of most results.
    standby_follower& follower(time_point now) noexcept
    {
        follower_.advance(now);
        return follower_;
    }

    void on_own_epoch_stored(error_code ec, epoch_history stored, time_point now)
    {
        BOOST_ASSERT(role_ == role::storing_epoch);
        role_ = role::standby;
        if (ec)
            follower_.doubt_epochs();
        else
            follower_.on_promoted(std::move(stored));
        follower_.advance(now);
        if (!stopped_by_)
            end_promotion(ec);
    }

    void on_released(error_code ec)
    {
        BOOST_ASSERT(is_releasing_);
        if (life_.is(phase::opening)) {
            life_.not_opened();
            effects_.emplace_back(standby_effect::complete_opening{stopped_by_});
        }
        life_.closed();
        effects_.emplace_back(standby_effect::complete_closing{ec});
    }

    /// Returns the effects, which must be carried out in their order.
    std::vector<standby_effect::any> step(time_point now)
    {
        bool const is_tick = now >= deadline();
        follower_.advance(now);
        if (role_ == role::draining && !stopped_by_ && follower_.is_idle())
            begin_own_epoch();
        auto all = follower_.step();
        if (auto const ec = follower_.failure(); ec && !stopped_by_) {
            life_.fail(ec);
            if (life_.is(phase::opening))
                stop(ec);
        }
        if (follower_.has_caught_up())
            end_opening(true);
        else if (is_tick && now >= patience_ends_ && follower_.is_state_open())
            end_opening(false);
        if (stopped_by_ && !follower_.has_job() && role_ != role::storing_epoch &&
            !std::exchange(is_releasing_, true))
            effects_.emplace_back(standby_effect::release{});
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        for (auto& e : std::exchange(effects_, {}))
            all.push_back(std::move(e));
        return all;
    }
    /// The latest time for the next step.
    time_point deadline() const noexcept { return follower_.deadline(); }

    // -- status

    life_cycle const& life() const noexcept { return life_; }
    bool is_promoted() const noexcept { return role_ == role::primary; }
    /// Whether it was opened, and has not begun to close.
    bool is_active() const noexcept { return !life_.is(phase::initial) && !stopped_by_; }
    /// Whether it should follow a primary, and does not.
    bool lacks_primary(time_point now) const
    {
        return life_.is(phase::open) && role_ == role::standby && !follower_.is_following(now);
    }
    /// The error for callers that still wait when it closes.
    error_code const& stopped_by() const noexcept { return stopped_by_; }
    /// Whether the state is open, and has applied the primary's record at this position.
    bool has_reached(position at) const noexcept
    {
        return is_active() && follower_.is_state_open() && at <= follower_.last_shared();
    }
    epoch_history const& epochs() const noexcept { return follower_.epochs(); }

    standby_report report() const
    {
        auto out = follower_.report();
        out.caught_up = has_caught_up_;
        out.last = follower_.last();
        return out;
    }

    standby_status status(time_point now) const
    {
        auto out = follower_.status(now);
        out.promoted = role_ == role::primary && !stopped_by_;
        if (out.promoted)
            out.age.reset();
        if (stopped_by_) {
            out.last = 0;
            out.last_epoch = {};
        }
        return out;
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (follower_.check_invariants() != 0)
            return 1;
        if ((role_ == role::storing_epoch || role_ == role::primary) && !follower_.is_idle())
            return 2;
        if (role_ == role::primary && epochs().newest() != own_epoch_)
            return 3;
        return life_.is(phase::closed) && !is_releasing_ ? 4 : 0;
    }

private:
    enum class role : std::uint8_t { standby, draining, storing_epoch, primary };

    void end_opening(bool has_caught_up)
    {
        if (!life_.is(phase::opening) || stopped_by_)
            return;
        life_.opened();
        has_caught_up_ = has_caught_up;
        effects_.emplace_back(standby_effect::complete_opening{});
    }

    void begin_own_epoch()
    {
        auto all = epochs();
        if (own_epoch_.number == 0)
            own_epoch_.number = all.newest().number + 1;
        own_epoch_.first = follower_.last() + 1;
        if (follower_.broken_by())
            return end_promotion(follower_.broken_by());
        if (!own_epoch_.deposes(all.newest()))
            return end_promotion(errc::stale_epoch);
        bool const has_followed = all.newest().primary != self_;
        all.begin(own_epoch_);
        role_ = role::storing_epoch;
        effects_.emplace_back(standby_effect::store_own_epoch{std::move(all), has_followed});
    }

    void end_promotion(error_code ec)
    {
        role_ = ec ? role::standby : role::primary;
        if (ec) {
            follower_.resume();
        } else {
            effects_.emplace_back(standby_effect::disconnect{});
            end_opening(false);
        }
        effects_.emplace_back(standby_effect::complete_promotion{ec});
    }

    void stop(error_code why)
    {
        if (stopped_by_)
            return;
        stopped_by_ = why;
        follower_.stop();
        effects_.emplace_back(standby_effect::disconnect{});
        if (role_ == role::draining || role_ == role::storing_epoch)
            effects_.emplace_back(standby_effect::complete_promotion{why});
    }

    member_id self_;
    std::chrono::nanoseconds patience_;
    standby_follower follower_;
    life_cycle life_;
    role role_ = role::standby;
    primary_epoch own_epoch_;
    time_point patience_ends_{};
    bool has_caught_up_ = false;
    error_code stopped_by_; ///< It is closing, or its opening has failed.
    bool is_releasing_ = false;
    std::vector<standby_effect::any> effects_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_STATE_SKIPPER_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_STATE_SKIPPER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/durable/detail/skips/late_answers.hpp>
#include <perdure/durable/detail/skips/skip_decision.hpp>
#include <perdure/durable/detail/skips/state_rebuild.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/world/detail/alarm.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Takes back a command whose `apply` threw, and may have left the state half changed. This object
 * is a member of `Runner`.
 *
 *     throw -> the core holds the command -> its skip commits -> rebuild -> the command fails
 *                           |______________________|________________|____> the state stops
 *
 * The skip is a record of the log, so every copy and every replay obeys it. A copy that has applied
 * the command when it meets the skip is rebuilt too.
 *
 * Invariants:
 *   1. a command is skipped only after a skip record has committed; see skip_decision;
 *   2. its caller, and all later ones, get their answers only after that;
 *   3. no command, query or snapshot sees the state between the throw and the end of the rebuild;
 *   4. no state passes a skip with its command's effect; see applied_state.
 */
template <class Runner, class World>
class state_skipper {
public:
    state_skipper(Runner& runner, World& world, state_parts<durable_types>& parts, state_core& core)
        : runner_(runner), world_(world), parts_(parts), core_(core)
    {
    }

    bool is_active() const noexcept { return phase_ != phase::idle; }
    bool awaits_skip() const noexcept { return phase_ == phase::deciding; }

    /// Call it before the core gets the batch, so that a command with a skip is never applied.
    void look_ahead(std::span<decided_command const> batch)
    {
        for (auto const& c : batch)
            if (auto const r = skip_record_of(c.record))
                on_record(*r, c);
    }

    /// Call it before a skip_record is applied. Returns true if the core must hold that record.
    bool must_rebuild_before(skip_record const& r, position at)
    {
        auto const& state = parts_.state;
        if (state.has_skipped(r.at))
            return false;
        if ((r.what == step::request || r.what == step::vote) && parts_.member &&
            !state.will_skip(r.at))
            propose(step::objection, r.at);
        if (r.what != step::skip || at == held_ || r.at < runner_.saver_.base().next)
            return false;
        runner_.tell({durable_event_kind::differs,
                      r.at,
                      {},
                      "it threw on other copies, and is skipped; do all have the same program?",
                      {}});
        parts_.state.distrust();
        command_ = 0;
        thrown_ = nullptr;
        hold(at, phase::rebuilding);
        return true;
    }

    /// `apply` has broken the state. Returns true if the core must hold the command.
    /// @param own  the command, if its caller waits here
    bool on_thrown(decided_command const& c, any_command* own, std::exception_ptr const& thrown)
    {
        bool const is_own = c.awaited || c.is_own;
        if (is_active() || !parts_.state.may_skip() ||
            !(is_own || parts_.member || runner_.following_))
            return false;
        error_code ignored;
        command_ = own && c.record.empty()
                       ? rebuild_budget::identity_of(encode_command(
                             parts_.codec.types, *own, std::nullopt, 0, nullptr, ignored))
                       : rebuild_budget::identity_of(c.record);
        thrown_ = thrown;
        hold(c.at, phase::deciding);
        // The copy that decides may still be busy with the rebuild for an earlier command.
        decision_.begin({c.at, is_own, self(), since_, timeout + 4 * last_pause_});
        decision_.forget_before(c.at);
        callers_time_out_at_ = since_ + patience();
        return true;
    }

    /// The exception with which this command threw here; null if it was never applied.
    std::exception_ptr take_thrown(position at) noexcept
    {
        return at == held_ ? std::exchange(thrown_, nullptr) : nullptr;
    }

    /// Takes the caller of the command that has just been skipped, if rebuild_budget says so.
    bool delay_answer(waiting_operation& who)
    {
        auto at = parts_.rebuilds.spent_until();
        if (parts_.member)
            at = (std::min)(at, after(since_, patience()));
        if (at <= world_.now() || !core_.life().is(life_cycle::phase::open))
            return false;
        (late_ ? *late_ : late_.emplace(world_)).add(who, at);
        return true;
    }
    /// See late_answers::release.
    void release_answers(bool aborts = false)
    {
        if (late_)
            late_->release(aborts);
        late_.reset();
    }

    /// Another member's snapshot will replace the state, so it needs no rebuild.
    void on_installing()
    {
        if (!is_active())
            return;
        cancel();
        phase_ = phase::replacing;
        core_.drop_held(errc::timed_out);
    }

    /// Call it at the end of each step. Returns true if the core has new work.
    bool advance()
    {
        if (core_.halted())
            return end();
        if (phase_ == phase::replacing)
            return !parts_.state.broken() && parts_.state.whole() && end();
        if (phase_ == phase::deciding && parts_.state.will_skip(held_)) {
            phase_ = phase::rebuilding;
            core_.on_skip_committed();
        }
        if (phase_ == phase::deciding)
            return decide();
        // A snapshot in flight may replace the one from which the rebuild starts.
        if (!rebuild_ && !core_.is_saving() && world_.now() >= retry_at_)
            begin_rebuild();
        return false;
    }

    void cancel()
    {
        if (rebuild_)
            std::exchange(rebuild_, nullptr)->cancel();
        alarm_.reset();
    }

private:
    using step = skip_record::step;
    enum class phase : std::uint8_t { idle, deciding, rebuilding, replacing };

    static constexpr std::chrono::seconds timeout{30};
    static constexpr std::chrono::milliseconds tick{100};

    std::uint32_t self() const { return parts_.member ? parts_.member->self() : 0; }
    std::chrono::nanoseconds patience() const
    {
        return parts_.member ? parts_.member->patience() : std::chrono::nanoseconds();
    }

    void on_record(skip_record const& r, decided_command const& c)
    {
        if (c.ec) {
            not_logged_ = c.ec;
        } else if (r.what == step::skip) {
            parts_.state.forget_skips_before(runner_.saver_.base().next);
            parts_.state.add_skip(r.at);
        } else if (r.at >= parts_.state.reached()) {
            decision_.on_record(r, c.is_own, world_.now());
        }
    }

    void hold(position at, phase next)
    {
        held_ = at;
        phase_ = next;
        since_ = retry_at_ = world_.now();
        runner_.saver_.cancel_replay();
    }

    error_code propose(step what, position at)
    {
        error_code ec;
        parts_.log->propose_skip(skip_record{what, self(), at}.encode(), ec);
        return ec;
    }

    bool decide()
    {
        if (not_logged_)
            return stop("the log has not taken its skip: " + not_logged_.message());
        auto const now = world_.now();
        skip_decision::support support;
        if (parts_.member)
            support = parts_.member->support_of(decision_.throwers());
        auto const v = decision_.next(support, now);
        if (v.refusal)
            return stop(std::string("it is not skipped, because ") + v.refusal);
        if (v.record) {
            if (auto const ec = propose(*v.record, held_); !ec)
                decision_.on_proposed(*v.record);
            else if (ec != errc::overloaded)
                not_logged_ = ec;
        }
        if (parts_.member && now >= callers_time_out_at_) {
            if (core_.life().is(life_cycle::phase::closing))
                return stop("the member closes before its skip has committed");
            callers_time_out_at_ = now + patience();
            runner_.callers_.time_out();
        }
        if (parts_.member || runner_.following_ || v.record)
            wake_at(now + tick);
        if (runner_.following_ && core_.life().is(life_cycle::phase::closing))
            return stop("the standby closes before its skip has arrived");
        return false;
    }

    void wake_at(time_point at)
    {
        if (!alarm_)
            alarm_.emplace(world_);
        if (!alarm_->is_set())
            alarm_->set(at, runner_.guard([this] { runner_.run(); }));
    }

    void begin_rebuild()
    {
        alarm_.reset();
        rebuild_ = new_shared<state_rebuild<durable_types>>(
            world_, parts_, held_ - 1,
            runner_.guard([this](error_code ec, std::string const& why) { rebuilt(ec, why); }));
        rebuild_->start(runner_.saver_.base());
    }

    void rebuilt(error_code ec, std::string const& why)
    {
        auto const done = std::exchange(rebuild_, nullptr);
        auto const now = world_.now();
        if (ec == asio::error::operation_aborted || is_shortage(ec)) {
            if (!core_.life().is(life_cycle::phase::closing) && now < since_ + timeout)
                return wake_at(retry_at_ = now + tick);
        }
        if (ec) {
            stop("it is skipped, but the state cannot be rebuilt, so open it again: " + why + " (" +
                 ec.message() + ')');
        } else {
            parts_.state.replace(done->state());
            if (!thrown_) { // The results since the skipped command have changed.
                parts_.state.results().restart(held_ - 1);
                parts_.restart_comparison(held_ - 1);
            }
            runner_.saver_.on_rebuilt();
            last_pause_ = now - since_;
            parts_.rebuilds.charge(command_, since_, now);
            end();
        }
        runner_.run();
    }

    bool stop(std::string const& why)
    {
        auto const cause = thrown_ ? code_of(thrown_, errc::apply_threw) : errc::apply_threw;
        runner_.tell({durable_event_kind::stopped, held_, cause,
                      thrown_ ? text_of(thrown_) + "; " + why : why, thrown_});
        core_.fail(errc::apply_threw);
        return end();
    }

    bool end()
    {
        cancel();
        phase_ = phase::idle;
        core_.release_held();
        return true;
    }

    Runner& runner_;
    World& world_;
    state_parts<durable_types>& parts_;
    state_core& core_;

    phase phase_ = phase::idle;
    position held_ = 0;         ///< The last record that the core has held.
    std::exception_ptr thrown_; ///< By that record; null if it is a skip.
    std::uint32_t command_ = 0; ///< See rebuild_budget::identity_of.
    error_code not_logged_;
    skip_decision decision_;
    std::shared_ptr<state_rebuild<durable_types>> rebuild_;
    time_point since_{}, retry_at_{}, callers_time_out_at_{};
    std::chrono::nanoseconds last_pause_{};
    std::optional<alarm<World>> alarm_;
    std::optional<late_answers<World>> late_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

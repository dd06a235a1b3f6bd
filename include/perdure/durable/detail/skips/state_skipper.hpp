// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_STATE_SKIPPER_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_STATE_SKIPPER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/durable/detail/skips/late_answers.hpp>
#include <perdure/durable/detail/skips/marked_answers.hpp>
#include <perdure/durable/detail/skips/skip_decision.hpp>
#include <perdure/durable/detail/skips/state_rebuild.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Takes back a command whose `apply` threw, and may have left the state half changed. This object
 * is a member of `Runner`.
 *
 *     throw -> the core holds the command -+-> its skip commits --+-> the command fails
 *                                          '-> the state is rebuilt -'
 *
 * If no skip comes, a member waits for an operator. Any other state stops, and so does a member if
 * the others have applied the command.
 *
 * The skip is a record of the log, so every copy and every replay obeys it. A copy that has applied
 * the command when it meets the skip is rebuilt too.
 *
 * Invariants:
 *   1. a command is skipped only after a skip record has committed; see skip_decision;
 *   2. its caller, and all later ones, get their answers only after that;
 *   3. no command, query, snapshot or handler sees the state between the throw and the end of the rebuild;
 *   4. no state passes a skip with its command's effect; see applied_state.
 */
template <class Runner, class World>
class state_skipper {
public:
    state_skipper(Runner& runner, World& world, state_parts<durable_types>& parts, state_core& core,
                  marked_answers& answers)
        : runner_(runner), world_(world), parts_(parts), core_(core), answers_(answers)
    {
    }

    bool is_active() const noexcept { return phase_ != phase::idle; }
    bool awaits_skip() const noexcept { return phase_ == phase::deciding; }

    /// See skip_decision::is_claimed.
    bool is_claimed(position at) const { return decision_.is_claimed(at); }
    /// The log shows that no caller has the result of a command up to this one.
    void take_as_unanswered(position last) noexcept { unanswered_up_to_ = last; }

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
        if ((r.what == step::request || r.what == step::vote) && parts_.member &&
            !state.will_skip(r.at) && !state.sessions().skipped().contains(r.at))
            propose(step::objection, r.at);
        if (r.what != step::skip || state.has_skipped(r.at) || at == held_ ||
            r.at < runner_.saver_.base().next)
            return false;
        runner_.tell({durable_event_kind::differs,
                      r.at,
                      {},
                      "it threw on other copies, and is skipped; do all have the same program?",
                      {}});
        parts_.state.distrust();
        command_ = 0;
        thrown_ = nullptr;
        hold(at, phase::skipped);
        return true;
    }

    /// `apply` has broken the state. Returns true if the core must hold the command.
    /// @param own  the command, if its caller waits here
    bool on_thrown(decided_command const& c, any_command* own, std::exception_ptr const& thrown)
    {
        bool const is_own = c.awaited || c.is_own;
        bool const is_unanswered = is_own || c.at <= unanswered_up_to_;
        if (is_active() || !parts_.state.may_skip() ||
            !(is_unanswered || parts_.member || runner_.following_))
            return false;
        error_code ignored;
        command_ = own && c.record.empty()
                       ? rebuild_budget::identity_of(encode_command(
                             parts_.codec.types, *own, std::nullopt, 0, nullptr, ignored))
                       : rebuild_budget::identity_of(c.record);
        thrown_ = thrown;
        hold(c.at, phase::deciding);
        // The copy that decides may still be busy with the rebuild for an earlier command.
        decision_.begin({c.at, c.origin, is_unanswered, self(), since_, timeout + 4 * last_pause_});
        decision_.forget_before(c.at);
        callers_time_out_at_ = since_ + patience();
        if (parts_.member ? parts_.member->view_for({}).knows_claims : is_own) {
            answers_.begin(c.at);
            if (!is_own && parts_.member->has_witnessed(c.at))
                propose(step::witness, c.at);
        }
        return true;
    }

    /// Until when an answer may wait for its mark.
    time_point deadline() const
    {
        return parts_.member ? after(world_.now(), patience()) : (time_point::max)();
    }

    /// Logs the mark that is due, and fails the answers whose mark will not come in time.
    void log_mark()
    {
        if (auto const mark = answers_.due()) {
            auto const ec = propose(step::mark, *mark);
            if (ec != errc::overloaded)
                answers_.on_proposed();
            if (ec && ec != errc::overloaded)
                fail_answers(0, skip_record::all);
        }
        if (parts_.member && answers_.size() != 0)
            answers_.fail_if(
                errc::timed_out,
                [now = core_.halted() ? (time_point::max)() : world_.now()](
                    any_command const&, position, time_point by) { return by <= now; });
        if (answers_.due() || (parts_.member && answers_.size() != 0))
            wake_at(world_.now() + tick);
    }

    /// Returns false if the state stays half changed.
    bool rebuild_now()
    {
        if (rebuild_ && rebuild_->is_applying()) // The program's `apply` reads the state.
            return true;
        if (parts_.member || !is_active() || is_rebuilt_)
            return false;
        begin_rebuild(true);
        return is_rebuilt_;
    }

    /// These two as in state_host.
    error_code order(position at)
    {
        if (parts_.state.will_skip(at))
            return {};
        if (!awaits_skip() || at != held_)
            return explained(asio::error::invalid_argument,
                             "it does not wait at position " + std::to_string(at) +
                                 (awaits_skip() ? ", but at " + std::to_string(held_) : "") +
                                 "; perdure-ctl status shows where it has stopped");
        if (!parts_.member->view_for({}).knows_claims)
            return explained(asio::error::invalid_argument,
                             "a member may have an older perdure; upgrade and start all members");
        if (ordered_ != at && !propose(step::order, at))
            ordered_ = at;
        return explained(errc::unavailable, parts_.awaited_skip ? "it " + parts_.awaited_skip->text
                                                                : "the skip has not committed yet");
    }
    error_code confirm(position at)
    {
        auto const& all = parts_.state.unconfirmed_skips();
        if (all.empty() || all.begin()->first > at)
            return {};
        for (auto const& m : parts_.member->view_for({}).all)
            if (!m.is_connected) // Its own skip may still arrive; see client_sessions::last_skip.
                return explained(
                    asio::error::invalid_argument,
                    "member " + std::to_string(m.id) +
                        " is away, and may have begun these skips; start or remove it");
        // A position in the future must not confirm skips that the operator has not seen.
        auto const last = std::prev(all.upper_bound(at))->first;
        if (confirmed_ != last && !propose(step::confirm, last))
            confirmed_ = last;
        return explained(errc::unavailable, "the confirmation has not been applied yet");
    }

    /// The exception with which this command threw here; null if it was never applied.
    std::exception_ptr take_thrown(position at) noexcept
    {
        return at == held_ ? std::exchange(thrown_, nullptr) : nullptr;
    }

    /// Takes the caller of the command that has just been skipped, if rebuild_budget says so.
    bool delay_answer(waiting_operation& who)
    {
        auto at = error_due_;
        if (parts_.member)
            at = (std::min)(at, after(since_, patience()));
        if (at <= world_.now() || !core_.life().is(life_cycle::phase::open))
            return false;
        (late_ ? *late_ : late_.emplace(world_, parts_.gate)).add(who, at);
        return true;
    }
    /// See late_answers::release.
    void release_answers(bool aborts = false)
    {
        if (late_)
            late_->release(aborts);
        late_.reset();
    }

    /// Another member's snapshot will replace the state, so it needs no rebuild. That also holds if
    /// a command in the inbox throws later, because the log will never deliver its skip.
    void on_installing()
    {
        core_.supersede_inbox(errc::timed_out);
        if (is_active())
            await_snapshot();
    }
    /// Call it before the next command, which may throw too. Returns true if a replacement has ended.
    bool end_if_replaced()
    {
        return phase_ == phase::replacing && !parts_.state.broken() && parts_.state.whole() &&
               end();
    }

    /// Call it at the end of each step. Returns true if the core has new work.
    bool advance()
    {
        if (core_.halted())
            return end();
        if (core_.holds_superseded()) {
            await_snapshot();
            return true;
        }
        if (phase_ == phase::replacing)
            return end_if_replaced();
        if (phase_ == phase::deciding && parts_.state.will_skip(held_)) {
            phase_ = phase::skipped;
            core_.on_skip_committed();
        }
        if (phase_ == phase::deciding && decide())
            return true;
        if (phase_ == phase::skipped && is_rebuilt_) {
            // The handlers go first, because the next command may throw and hold them again.
            if (parts_.gate->holds_any()) {
                runner_.run_later();
                return false;
            }
            charge_pause();
            return end();
        }
        // A snapshot in flight may replace the one from which the rebuild starts.
        if (!is_rebuilt_ && !rebuild_ && !core_.is_saving() && world_.now() >= retry_at_)
            begin_rebuild(false);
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
    enum class phase : std::uint8_t { idle, deciding, skipped, replacing };

    static constexpr std::chrono::seconds timeout{30};
    static constexpr std::chrono::milliseconds tick{100};

    std::uint32_t self() const { return parts_.member ? parts_.member->self() : 0; }
    std::chrono::nanoseconds patience() const
    {
        return parts_.member ? parts_.member->patience() : std::chrono::nanoseconds();
    }

    void on_record(skip_record const& r, decided_command const& c)
    {
        if (c.ec && r.what == step::mark)
            return fail_answers(0, r.at);
        if (c.ec)
            return void(not_logged_ = c.ec);
        if (r.what == step::skip)
            parts_.state.forget_skips_before(runner_.saver_.base().next);
        parts_.state.look_ahead(r);
        if (r.what == step::mark && c.is_own)
            answers_.on_committed(r.at);
        if (r.what == step::skip || r.what == step::claim || r.what == step::order)
            fail_answers(r.at, r.at);
        if (parts_.member && (r.what == step::mark || r.at >= parts_.state.reached()))
            decision_.on_record(r, c, world_.now());
    }

    void fail_answers(position first, position last)
    {
        answers_.fail_if(errc::timed_out, [=](any_command const&, position at, time_point) {
            return first <= at && at <= last;
        });
    }

    void hold(position at, phase next)
    {
        held_ = at;
        phase_ = next;
        is_rebuilt_ = false;
        since_ = retry_at_ = world_.now();
        parts_.gate->shut();
        runner_.saver_.cancel_replay();
    }

    void await_snapshot()
    {
        cancel();
        phase_ = phase::replacing;
        parts_.awaited_skip.reset();
        parts_.state.distrust(); // Until the snapshot is loaded, even if it was rebuilt.
        core_.drop_held();
    }

    error_code propose(step what, position at)
    {
        bool const names_opening = what == step::mark && !parts_.member;
        auto const writer = names_opening ? mark_writer(parts_.manifest.mark_at(held_)) : self();
        error_code ec;
        parts_.log->propose(skip_record{what, writer, at}.encode(), proposal::skip, ec);
        return ec;
    }

    /// Returns true if the state has stopped.
    bool decide()
    {
        auto const now = world_.now();
        auto const v = decision_.next(parts_.member ? parts_.member->view_for(decision_.throwers())
                                                    : skip_decision::group(),
                                      now);
        if (v.is_final)
            return stop("it is not skipped, because " + v.obstacle);
        if (v.record && !not_logged_) {
            if (auto const ec = propose(*v.record, held_); !ec)
                decision_.on_proposed(*v.record);
            else if (ec != errc::overloaded)
                not_logged_ = ec;
        }
        if (not_logged_)
            return stop("the log has not taken its skip: " + not_logged_.message());
        if (!v.obstacle.empty())
            await_operator("it is not skipped, because " + v.obstacle);
        bool const closes = core_.life().is(life_cycle::phase::closing);
        if (parts_.member && closes && (now >= callers_time_out_at_ || parts_.awaited_skip))
            return stop("the member closes before its skip has committed");
        if (parts_.member && now >= callers_time_out_at_) {
            callers_time_out_at_ = now + patience();
            runner_.callers_.time_out();
        }
        if (runner_.following_ && closes)
            return stop("the standby closes before its skip has arrived");
        if (parts_.member || runner_.following_ || v.record)
            wake_at(now + tick);
        return false;
    }

    /// The member takes no commands, but still votes, because only the group can skip this one.
    void await_operator(std::string const& why)
    {
        auto const at = std::to_string(held_);
        bool const is_news = !parts_.awaited_skip;
        parts_.awaited_skip = make_problem(
            problem_kind::stopped,
            "has stopped at position " + at + ": " + text_of(thrown_) + "; " + why,
            "correct the program, or give the command up with `perdure-ctl skip " + at + '`',
            errc::apply_threw);
        if (!is_news)
            return;
        tell_stop(why);
        runner_.callers_.time_out();
    }

    void wake_at(time_point at)
    {
        if (!alarm_)
            alarm_.emplace(world_);
        if (!alarm_->rings_by(at))
            alarm_->set(at, runner_.guard([this] { runner_.run(); }));
    }

    void begin_rebuild(bool blocks)
    {
        if (rebuild_)
            rebuild_->cancel();
        auto const rebuild = rebuild_ = new_shared<state_rebuild<durable_types>>(
            world_, parts_, held_ - 1,
            runner_.guard([this, blocks](error_code ec, std::string const& why) {
                rebuilt(ec, why, blocks);
                blocks ? runner_.run_later() : runner_.run();
            }));
        rebuild->start(runner_.saver_.base(), blocks);
    }

    /// @param has_blocked  it has not waited for a snapshot in flight, so a failure proves nothing
    void rebuilt(error_code ec, std::string const& why, bool has_blocked)
    {
        auto const done = std::exchange(rebuild_, nullptr);
        auto const now = world_.now();
        if (ec && has_blocked)
            return;
        if (ec == asio::error::operation_aborted || is_shortage(ec)) {
            if (!core_.life().is(life_cycle::phase::closing) && now < since_ + timeout)
                return wake_at(retry_at_ = now + tick);
        }
        if (ec) {
            stop("the state cannot be rebuilt, so open it again: " + why + " (" + ec.message() +
                 ')');
            return;
        }
        parts_.state.replace(done->state());
        if (!thrown_) { // The results since the skipped command have changed.
            parts_.state.results().restart(held_ - 1);
            parts_.restart_comparison(held_ - 1);
        }
        runner_.saver_.on_rebuilt();
        is_rebuilt_ = true;
        rebuilt_at_ = now;
        parts_.gate->open();
    }

    /// This command's error waits for the earlier rebuilds, and the next one for this rebuild. A
    /// wait for a lost member or an operator is no fault of the caller.
    void charge_pause()
    {
        auto const now = world_.now();
        last_pause_ = (std::min)(now, rebuilt_at_ + skip_decision::grace) - since_;
        error_due_ = parts_.rebuilds.spent_until();
        parts_.rebuilds.charge(command_, now - last_pause_, now);
    }

    void tell_stop(std::string const& why)
    {
        auto const cause = thrown_ ? code_of(thrown_, errc::apply_threw) : errc::apply_threw;
        runner_.tell({durable_event_kind::stopped, held_, cause,
                      thrown_ ? text_of(thrown_) + "; " + why : why, thrown_});
    }

    bool stop(std::string const& why)
    {
        parts_.awaited_skip.reset();
        tell_stop(why);
        core_.fail(errc::apply_threw);
        return end();
    }

    bool end()
    {
        cancel();
        phase_ = phase::idle;
        parts_.awaited_skip.reset();
        parts_.gate->open();
        core_.release_held();
        return true;
    }

    Runner& runner_;
    World& world_;
    state_parts<durable_types>& parts_;
    state_core& core_;
    marked_answers& answers_;

    phase phase_ = phase::idle;
    position held_ = 0;         ///< The last record that the core has held.
    std::exception_ptr thrown_; ///< By that record; null if it is a skip.
    std::uint32_t command_ = 0; ///< See rebuild_budget::identity_of.
    bool is_rebuilt_ = false;
    position unanswered_up_to_ = 0;
    position ordered_ = 0, confirmed_ = 0; ///< The last ones that this process has proposed.
    error_code not_logged_;
    skip_decision decision_;
    std::shared_ptr<state_rebuild<durable_types>> rebuild_;
    time_point since_{}, retry_at_{}, rebuilt_at_{}, error_due_{}, callers_time_out_at_{};
    std::chrono::nanoseconds last_pause_{};
    std::optional<alarm<World>> alarm_;
    std::optional<late_answers<World>> late_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

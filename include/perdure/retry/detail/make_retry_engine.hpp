// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_MAKE_RETRY_ENGINE_HPP
#define PERDURE_RETRY_DETAIL_MAKE_RETRY_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/retry/detail/latency.hpp>
#include <perdure/retry/detail/rate_limit.hpp>
#include <perdure/retry/detail/retry_engine.hpp>
#include <perdure/retry/detail/time_needed.hpp>
#include <perdure/world/attachment.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/deadline_heap.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <exception>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs the calls of one service. All of them share a timer, which is set for the earliest deadline
 * of any call.
 *
 * A cancelled attempt gets a grace period to end, so that it may use objects that the program
 * destroys after the call. Some operations do not end, such as a look-up by the system's resolver:
 * their call continues without them.
 */
template <class World>
class retry_core final : public retry_engine,
                         public context_attachment,
                         public std::enable_shared_from_this<retry_core<World>> {
    using kind = retry_event_kind;
    /// The grace period of a cancelled attempt.
    static constexpr std::chrono::milliseconds grace_period{100};

public:
    retry_core(World world, retry_options options)
        : context_attachment(
              asio::query(asio::any_io_executor(world.get_executor()), asio::execution::context)),
          world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(std::move(options)),
          budget_(options_.budget),
          breaker_(options_.breaker),
          rate_(options_.per_second, options_.burst),
          latency_(options_.hedge_after),
          timer_(world_)
    {
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }

    void admit(retry_call& c) override { take_slot(c); }

    void begin(retry_call& c) override
    {
        now_ = world_.now();
        if (options_.deadline.count() != 0)
            c.options.deadline = (std::min)(c.options.deadline, after(now_, options_.deadline));
        c.options.idempotent |= options_.idempotent;
        budget_.called();
        queue(c, false);
        set_timer();
    }

    void ended(std::shared_ptr<retry_attempt> a, error_code ec) override
    {
        auto const self = this->shared_from_this(); // The handler may release this object.
        --running_;
        if (a->cancelled) // Asio may have posted something that refers to the signal in there.
            run_on(executor_, [a] {});
        conclude(*a, ec);
        next_in_queue();
        set_timer();
    }

    void cancel(std::uint32_t slot, std::uint64_t id) override
    {
        if (in_on_event_)
            return run_on(executor_,
                          [self = this->shared_from_this(), slot, id] { self->cancel(slot, id); });
        if (auto* const c = calls_[slot]; c && c->id == id)
            cancel(*c);
        set_timer();
    }

    void lost(retry_attempt& a) noexcept override
    {
        --running_;
        if (attached() && !waiting_.empty()) // Later, because a destructor has called this.
            run_on(executor_, [self = this->shared_from_this()] {
                self->next_in_queue();
                self->set_timer();
            });
        auto* const c = std::exchange(a.call, nullptr);
        if (!c)
            return;
        c->attempts[static_cast<std::size_t>(a.place)].reset();
        if (!runs(*c))
            destroy(*c);
    }

    void abandon() override
    {
        abandoned_ = true;
        if (in_on_event_)
            return run_on(executor_, [self = this->shared_from_this()] { self->abandon(); });
        options_.on_event = nullptr;
        if (!attached()) // detach() and lost() destroy the calls.
            return;
        for (std::size_t slot = 0; slot != calls_.size(); ++slot) // One call may end others.
            if (auto* const c = calls_[slot]; c && !c->cancelled)
                cancel(*c);
        set_timer();
    }

    retry_status status() const override
    {
        retry_status s{running_, 0, breaker_.now_is(), budget_.left()};
        for (auto const* const c : calls_)
            s.waiting += c && !runs(*c);
        return s;
    }
    retry_counters counters() const override { return counters_; }

private:
    void cancel(retry_call& c)
    {
        c.cancelled = true;
        if (runs(c))
            return stop_all(c);
        std::erase(waiting_, &c);
        end(c, asio::error::operation_aborted, false);
    }

    static bool runs(retry_call const& c) { return c.attempts[0] || c.attempts[1]; }

    // -- attempts

    bool has_capacity() const
    {
        return options_.running_max == 0 || running_ < options_.running_max;
    }

    /// Whether the breaker refuses all calls now. They must then not wait for a limit first.
    bool is_cut_off() const
    {
        return breaker_.now_is() == circuit_breaker::state::open && now_ < breaker_.until();
    }

    /// `again`: the call had an attempt before.
    void queue(retry_call& c, bool again)
    {
        if (has_capacity() || is_cut_off())
            return start(c, again);
        if (!again && waiting_.size() >= options_.waiting_max)
            return refuse(c, kind::too_much_under_way, errc::overloaded, again);
        c.queued = c.queued.value_or(now_);
        waiting_.push_back(&c);
        schedule(c);
    }

    void next_in_queue()
    {
        while (!waiting_.empty() && running_ < options_.running_max) {
            now_ = world_.now(); // An attempt that succeeds may not read the clock.
            auto& c = take_next();
            if (now_ < c.options.deadline && !is_cut_off() &&
                needed_.is_hopeless(time_left(c), now_))
                shed(c, true);
            else
                start(c, true);
        }
    }

    /// Takes the oldest waiting call that has enough time left, or else the one that has most.
    retry_call& take_next()
    {
        auto at = std::ranges::find_if(waiting_, [this](retry_call const* c) {
            return needed_.is_enough(time_left(*c), now_);
        });
        if (at == waiting_.end())
            at = std::ranges::max_element(waiting_, {},
                                          [](retry_call const* c) { return c->options.deadline; });
        auto& c = **at;
        waiting_.erase(at);
        return c;
    }

    std::chrono::duration<double> time_left(retry_call const& c) const
    {
        return std::chrono::duration<double>(c.options.deadline.time_since_epoch()) -
               now_.time_since_epoch();
    }

    /// Whether a call has time to wait for the rate. A few calls wait even if their time is tight,
    /// or turns would go unused.
    bool can_wait(retry_call const& c, std::chrono::duration<double> wait) const
    {
        auto const left = time_left(c) - wait;
        bool const few_wait = wait.count() * options_.per_second <= 4;
        return few_wait ? !needed_.is_hopeless(left, now_) : needed_.is_enough(left, now_);
    }

    /// Refuses a call because waiting leaves it too little time.
    void shed(retry_call& c, bool posted)
    {
        needed_.missed(now_);
        refuse(c, kind::too_much_under_way, errc::overloaded, posted);
    }

    /// `posted`: we are not inside the function that began the call.
    void start(retry_call& c, bool posted)
    {
        // The attempt would be cancelled at once, and would count against the service.
        if (now_ >= c.options.deadline)
            return refuse(c, kind::no_time, errc::timed_out, posted);
        if (options_.per_second != 0 && !is_cut_off()) {
            auto const wait = rate_.wait(now_);
            if (wait > options_.wait_longest || after(now_, wait) >= c.options.deadline)
                return refuse(c, kind::too_much_under_way, errc::overloaded, posted);
            c.waits_for_rate = wait.count() != 0;
            if (c.waits_for_rate && !can_wait(c, wait))
                return shed(c, posted);
            rate_.take(now_);
            if (c.waits_for_rate) {
                c.queued = c.queued.value_or(now_);
                return pause(c, wait);
            }
        }
        start_attempt(c, posted);
    }

    void start_attempt(retry_call& c, bool posted)
    {
        auto const permit = breaker_.allow(now_);
        if (!permit)
            return refuse(c, kind::circuit_open, errc::circuit_open, posted);
        auto const a = std::make_shared<retry_attempt>();
        a->call = &c;
        a->place = c.attempts[0] ? 1 : 0;
        a->engine = this->shared_from_this();
        a->permit = permit;
        a->begun = now_;
        a->until = options_.attempt_longest.count() == 0 ? (time_point::max)()
                                                         : after(now_, options_.attempt_longest);
        c.attempts[static_cast<std::size_t>(a->place)] = a;
        ++running_;
        ++counters_.attempts;
        counters_.retries += c.made != 0;
        ++c.made;
        c.pauses = false;
        auto const usual = latency_.value();
        c.hedges =
            options_.hedge_after != 0 && usual.count() != 0 && c.made == 1 && options_.attempts > 1;
        c.next = now_ + usual + std::chrono::nanoseconds(1);
        schedule(c);
        c.start(a);
    }

    /// An attempt has ended, or its call does not wait for it any more.
    void conclude(retry_attempt& a, error_code ec)
    {
        auto* const c = std::exchange(a.call, nullptr);
        if (!c)
            return;
        c->attempts[static_cast<std::size_t>(a.place)].reset();
        if (ec)
            failed(*c, a, a.late ? errc::timed_out : ec);
        else
            succeeded(*c, a);
    }

    /// The service has answered, with a result or a final error.
    void answered(retry_attempt const& a)
    {
        breaker_.succeeded(a.permit, now_);
        if (options_.running_max != 0 || options_.per_second != 0) // Otherwise no call waits.
            needed_.answered(a.begun, world_.now());
    }

    /// Counts a failure against the service, unless our own queue took some of the attempt's time.
    void unanswered(retry_call const& c, retry_attempt const& a)
    {
        bool const had_whole_time = options_.attempt_longest.count() != 0 &&
                                    after(a.begun, options_.attempt_longest) <= c.options.deadline;
        if (!c.queued || now_ < c.options.deadline || had_whole_time)
            return breaker_.failed(a.permit, now_, world_.entropy());
        breaker_.forget(a.permit);
        needed_.cut_short(*c.queued, a.begun, now_);
    }

    void succeeded(retry_call& c, retry_attempt const& a)
    {
        answered(a);
        if (options_.hedge_after != 0)
            latency_.add(world_.now() - a.begun);
        if (c.winner < 0) {
            c.winner = a.place;
            c.succeeded = true;
        }
        if (runs(c))
            return stop_all(c); // It ends when the other one has.
        finish(c);
    }

    void failed(retry_call& c, retry_attempt const& a, error_code ec)
    {
        now_ = world_.now();
        bool const unwanted = c.winner >= 0 || c.cancelled;
        auto const means = classify(ec);
        if (unwanted)
            breaker_.forget(a.permit);
        else if (means == verdict::final)
            answered(a);
        else
            unanswered(c, a);
        if (!unwanted) {
            c.cause = ec;
            c.last = a.place;
            c.late = a.late;
            c.asked = (std::max)(c.asked, a.asked);
        }
        if (!unwanted && means == verdict::unknown) {
            c.is_in_doubt = true;
            a.late ? c.fail(ec) : c.keep(a.place);
        }
        if (runs(c)) {
            if (means == verdict::final && !unwanted) {
                emit_event({kind::final, c.made, ec, {}});
                c.winner = a.place;
                stop_all(c);
            }
            return;
        }
        if (c.winner >= 0)
            return finish(c);
        if (c.cancelled)
            return end(c, asio::error::operation_aborted, true);
        again(c, means);
    }

    verdict classify(error_code ec) const
    try {
        return options_.judge && ec != errc::timed_out ? options_.judge(ec) : judge(ec);
    } catch (...) { // The user's predicate threw, so no retry is known to be safe.
        return verdict::final;
    }

    void again(retry_call& c, verdict means)
    {
        if (now_ >= c.options.deadline)
            return end(c, errc::timed_out, true);
        if (means == verdict::final)
            return give_up(c, kind::final);
        if (means == verdict::unknown && !c.options.idempotent)
            return give_up(c, kind::not_idempotent);
        if (c.made >= options_.attempts)
            return give_up(c, kind::attempts_used);
        // A call that was waiting for its hedge needs no backoff, unless the service is overloaded.
        auto const asked = std::exchange(c.asked, {});
        auto const wait =
            c.hedges && means != verdict::overload
                ? asked
                : backoff(options_.backoff, means, c.made + 1, world_.entropy(), asked);
        if (wait >= c.options.deadline - now_)
            return give_up(c, kind::no_time);
        if (!budget_.take(means, now_))
            return give_up(c, kind::budget_used);
        emit_event({kind::again, c.made, c.cause, wait});
        pause(c, wait);
    }

    void pause(retry_call& c, std::chrono::nanoseconds wait)
    {
        c.pauses = true;
        c.hedges = false;
        c.next = after(now_, wait);
        schedule(c);
    }

    void hedge(retry_call& c)
    {
        c.hedges = false;
        if (!has_capacity() || breaker_.now_is() != circuit_breaker::state::closed ||
            rate_.wait(now_).count() != 0 || !budget_.take(verdict::unknown, now_))
            return schedule(c);
        rate_.take(now_);
        emit_event({kind::hedged, c.made, {}, {}});
        start_attempt(c, true);
    }

    /// Marks the attempt as cancelled, and starts its grace period.
    void stop(retry_attempt& a)
    {
        if (!std::exchange(a.cancelled, true))
            a.until = now_ + grace_period;
    }
    void stop_all(retry_call& c)
    {
        c.ends = true;
        now_ = world_.now();
        auto const all = c.attempts; // The call may end meanwhile.
        for (auto const& a : all)
            if (a)
                stop(*a);
        schedule(c);
        for (auto const& a : all)
            if (a && a->call)
                a->stop.emit(asio::cancellation_type::all);
    }

    // -- ends

    /// Ends the call with the error of its last attempt, unless it is in doubt.
    void give_up(retry_call& c, retry_event_kind why)
    {
        emit_event({why, c.made, c.cause, {}});
        end_as_last(c);
    }

    void end_as_last(retry_call& c)
    {
        // We cancelled a late attempt, so its own error reports only that.
        if (c.late)
            return end(c, errc::timed_out, true);
        c.winner = c.last;
        finish(c);
    }

    void refuse(retry_call& c, retry_event_kind why, error_code ec, bool posted)
    {
        emit_event({why, c.made, c.cause, {}});
        if (c.made != 0 && c.cause)
            return end_as_last(c); // The last attempt's error is more informative.
        end(c, ec, posted);
    }

    void end(retry_call& c, error_code ec, bool posted)
    {
        c.fail(ec);
        complete(c, posted);
    }
    void finish(retry_call& c)
    {
        if (c.succeeded || !c.is_in_doubt)
            c.keep(c.winner);
        complete(c, true);
    }

    void complete(retry_call& c, bool posted)
    {
        ++(c.succeeded   ? counters_.succeeded
           : c.cancelled ? counters_.cancelled
           : c.made == 0 ? counters_.refused
                         : counters_.failed);
        free_slot(c);
        auto const keeps_us = std::move(c.engine);
        auto& o = c.operation();
        // An operation may end while it is cancelled, which a user's function does.
        // Calls that wait for a place come before one that this handler may begin.
        if (!posted || c.ends || !waiting_.empty())
            return post_waiter(o);
        waiting_list one;
        one.push_back(o);
        waiter_batch batch(std::move(one));
        batch();
    }

    void destroy(retry_call& c) noexcept
    {
        free_slot(c);
        auto const keeps_us = std::move(c.engine);
        c.operation().destroy();
    }

    // -- time

    /// Schedules the earliest deadline of this call.
    void schedule(retry_call const& c)
    {
        auto at = c.ends ? (time_point::max)() : c.options.deadline;
        if (!c.ends && (c.pauses || c.hedges))
            at = (std::min)(at, c.next);
        for (auto const& a : c.attempts)
            if (a)
                at = (std::min)(at, a->until);
        if (at == (time_point::max)())
            due_.erase(c.slot);
        else
            due_.set(c.slot, at);
    }

    void set_timer()
    {
        if (due_.empty() || timer_.rings_by(due_.top().at))
            return;
        // Cancelling the timer when a call ends would cost more than the call. So it is set at most
        // a second ahead, or a program would wait for it before exiting.
        auto const at = (std::min)(due_.top().at, world_.now() + std::chrono::seconds(1));
        timer_.set(at, [weak = this->weak_from_this()] {
            if (auto const self = weak.lock())
                self->on_timer();
        });
    }

    void on_timer()
    try {
        now_ = world_.now();
        while (!due_.empty() && due_.top().at <= now_) {
            auto& c = *calls_[due_.top().slot];
            bool const lasts = !c.ends;
            if (lasts && now_ >= c.options.deadline) {
                due_.erase(c.slot);
                expire(c);
            } else if (lasts && c.pauses && now_ >= c.next) {
                c.pauses = false;
                resume(c);
            } else if (lasts && c.hedges && now_ >= c.next) {
                hedge(c);
            } else {
                expire_attempts(c);
            }
        }
        set_timer();
    } catch (...) { // A handler threw. The loop may run again, and the other calls need the timer.
        set_timer();
        throw;
    }

    /// One at a time, since the call may end with it.
    void expire_attempts(retry_call& c)
    {
        auto const all = c.attempts;
        for (auto const& a : all) {
            if (!a || now_ < a->until)
                continue;
            if (a->cancelled)
                return conclude(*a, asio::error::operation_aborted);
            a->late = true;
            stop(*a);
            schedule(c);
            return a->stop.emit(asio::cancellation_type::all);
        }
        schedule(c);
    }

    /// Its pause is over. A call that has waited for the rate must not ask it again, or it would wait for ever.
    void resume(retry_call& c)
    {
        if (std::exchange(c.waits_for_rate, false) && has_capacity())
            return start_attempt(c, true);
        queue(c, true);
    }

    void expire(retry_call& c)
    {
        if (runs(c)) {
            for (auto const& a : c.attempts)
                if (a)
                    a->late = true;
            return stop_all(c);
        }
        if (std::erase(waiting_, &c) != 0)
            needed_.missed(now_);
        end(c, errc::timed_out, true);
    }

    // --

    /// Callers continue with their call, so cancellations by on_event take effect later.
    void emit_event(retry_event const& e)
    {
        if (!options_.on_event || abandoned_)
            return;
        struct restore {
            bool& flag;
            bool before;
            ~restore() { flag = before; }
        } const guard{in_on_event_, std::exchange(in_on_event_, true)};
        try {
            options_.on_event(e);
        } catch (...) { // From here, it would leave the call with neither an attempt nor an end.
            run_on(executor_,
                   [thrown = std::current_exception()] { std::rethrow_exception(thrown); });
        }
    }

    void take_slot(retry_call& c)
    {
        c.id = ++last_id_;
        if (free_.empty()) {
            c.slot = static_cast<std::uint32_t>(calls_.size());
            calls_.push_back(&c);
        } else {
            c.slot = free_.back();
            free_.pop_back();
            calls_[c.slot] = &c;
        }
    }
    void free_slot(retry_call& c)
    {
        due_.erase(c.slot);
        calls_[c.slot] = nullptr;
        free_.push_back(c.slot);
    }

    void detach() noexcept override
    {
        // Attempts that run go with the loop, see lost().
        auto const self = this->shared_from_this(); // A handler may own the program's object.
        waiting_.clear();
        for (std::size_t slot = 0; slot != calls_.size(); ++slot)
            if (auto* const c = calls_[slot]; c && !runs(*c))
                destroy(*c);
    }

    World world_;
    asio::any_io_executor executor_;
    retry_options options_;
    retry_budget budget_;
    circuit_breaker breaker_;
    rate_limit rate_;
    latency latency_;
    time_needed needed_;
    retry_counters counters_;

    time_point now_{}; ///< The last clock reading, which is recent enough for most uses.
    std::size_t running_ = 0;
    std::deque<retry_call*> waiting_; ///< Calls that wait because of running_max.
    std::vector<retry_call*> calls_;  ///< By slot.
    std::vector<std::uint32_t> free_;
    std::uint64_t last_id_ = 0;
    bool in_on_event_ = false; ///< on_event runs.
    bool abandoned_ = false;
    deadline_heap due_;
    alarm<World> timer_;
};

template <class World>
std::shared_ptr<retry_engine> make_retry_engine(World world, retry_options options)
{
    validate(options);
    return std::make_shared<retry_core<World>>(std::move(world), std::move(options));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_RUNNER_HPP
#define PERDURE_WORLD_DETAIL_RUNNER_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/entry_check.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <optional>
#include <utility>

namespace perdure::detail {

/* Runs a core: input -> run() -> the core's step -> I/O -> the program's code.
 *
 * `Self` has `bool step()`, which steps its core, starts the I/O of the effects, and returns whether
 * it wants another step at once. It also has `has_ended()`, see driver.
 *
 * The program's code may call the object again, or destroy it. That is safe, because steps never
 * nest and the runner keeps `Self` alive. An input that arrives during a step gets the next step.
 */
template <class Self, class World>
class runner : public driver<Self, World> {
protected:
    using driver<Self, World>::driver;

    /// For inputs whose data reaches the disk: see entry_check. This object must outlive the result.
    [[nodiscard]] entry_check::scope enter() noexcept { return entry_check::scope(entries_); }

    /// Call this after each input.
    void run()
    {
        auto const self = this->shared_from_this();
        auto const inside = enter();
        wants_step_ = true;
        if (running_)
            return;
        turn this_turn(*this);
        while (!self->has_ended() && (wants_step_ || !calls_.empty())) {
            if (std::exchange(wants_step_, false)) {
                if (self->step())
                    wants_step_ = true;
            } else {
                auto f = std::move(calls_.front());
                calls_.pop_front();
                f();
            }
        }
        calls_.clear();
        this_turn.finish();
    }

    /// Like run(), but in a later turn of the loop. Initiating functions must use this one, if their
    /// step could call the program.
    void run_later()
    {
        if (std::exchange(posted_, true))
            return;
        run_on(this->executor_, [weak = this->weak_from_this()] {
            if (auto const self = weak.lock()) {
                static_cast<runner&>(*self).posted_ = false;
                static_cast<runner&>(*self).run();
            }
        });
    }

    /// Whether the step of a run_later() is still to come.
    bool is_posted() const noexcept { return posted_; }

    /// Runs a step no later than `at`.
    void run_at(time_point at)
    {
        if (!alarm_)
            alarm_.emplace(this->world_);
        if (!alarm_->rings_by(at))
            alarm_->set(at, this->on_loop([this] { run(); }));
    }
    /// Whether the step of a run_at() is still to come.
    bool has_alarm() const noexcept { return alarm_ && alarm_->is_set(); }
    /// Cancels run_at(), so that its timer does not keep the loop running.
    void cancel_alarm()
    {
        if (alarm_)
            alarm_->cancel();
    }

    /// For step(): calls the program's code when the core has nothing left to do. Calls keep their
    /// order. They are dropped once the object has ended.
    void call_last(plain_function f) { calls_.push_back(std::move(f)); }

private:
    /// If the program's code throws, the remaining work continues in a later turn.
    class turn {
    public:
        explicit turn(runner& r) : runner_(r) { r.running_ = true; }
        turn(turn const&) = delete;
        turn& operator=(turn const&) = delete;
        ~turn()
        {
            runner_.running_ = false;
            if (!is_finished_)
                runner_.run_later();
        }
        void finish() noexcept { is_finished_ = true; }

    private:
        runner& runner_;
        bool is_finished_ = false;
    };

    entry_check entries_;
    fifo<plain_function> calls_;
    std::optional<alarm<World>> alarm_;
    bool running_ = false;
    bool wants_step_ = false;
    bool posted_ = false;
};

} // namespace perdure::detail

#endif

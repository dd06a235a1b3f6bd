// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_INNER_STATE_HPP
#define PERDURE_DURABLE_DETAIL_INNER_STATE_HPP

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/* The state that another engine keeps for itself, on one disk or in a group. Destroying it ends
 * its operations. Use it only on the executor.
 *
 * `State` is its any_state, and `Waiter` its waiting_command.
 */
template <class State, class Waiter>
class inner_state {
public:
    /// `owner` is a public object that abandons the engine. Without one, this object does that.
    inner_state(std::shared_ptr<state_engine> e, bool is_shared, std::shared_ptr<void> owner = {})
        : engine_(std::move(e)), owner_(std::move(owner)), is_shared_(is_shared)
    {
    }
    inner_state(inner_state const&) = delete;
    inner_state& operator=(inner_state const&) = delete;
    ~inner_state()
    {
        engine_->on_change(nullptr);
        if (!owner_)
            engine_->abandon();
    }

    /// Whether other members change it too, so that state() may lag.
    bool is_shared() const noexcept { return is_shared_; }
    std::shared_ptr<state_engine> const& engine() const noexcept { return engine_; }
    void* owner() const noexcept { return owner_.get(); }
    State const& state() const { return static_cast<State const&>(engine_->state()); }

    /// f(error_code, durable_report)
    template <class F>
    void open(F f)
    {
        engine_->open(make_arriving<durable_report>(std::move(f), engine_->executor()));
    }
    /// f(error_code, result). The Waiter takes its command from `source`.
    template <class Source, class F>
    void execute(Source source, F f)
    {
        auto& w = make_waiter<Waiter>(std::move(f), engine_->executor(), source);
        engine_->execute(w, w, nullptr);
    }
    /// f(error_code)
    template <class F>
    void close(F f)
    {
        engine_->close(make_arriving<>(std::move(f), engine_->executor()));
    }

private:
    std::shared_ptr<state_engine> engine_;
    std::shared_ptr<void> owner_;
    bool is_shared_;
};

} // namespace perdure::detail

#endif

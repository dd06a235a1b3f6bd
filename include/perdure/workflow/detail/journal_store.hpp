// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_JOURNAL_STORE_HPP
#define PERDURE_WORKFLOW_DETAIL_JOURNAL_STORE_HPP

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/group/detail/replicated_engine.hpp>
#include <perdure/workflow/detail/workflow_state.hpp>
#include <perdure/workflow/journal.hpp>
#include <perdure/workflow/options.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <functional>
#include <memory>
#include <utility>

namespace perdure::detail {

/// Of the state that holds the journals, unless the program names another.
inline constexpr char const* journal_type = "perdure workflows/1";

/* Journals that an engine keeps: that of a durable state, or of a replicated one. */
class journal_store {
public:
    explicit journal_store(std::shared_ptr<state_engine> e) : engine_(std::move(e)) {}
    journal_store(replicated_engine e, bool is_named_state)
        : engine_(std::move(e.state)), group_(std::move(e.group)), is_named_state_(is_named_state)
    {
    }
    journal_store(journal_store const&) = delete;
    journal_store& operator=(journal_store const&) = delete;
    ~journal_store()
    {
        engine_->on_change(nullptr);
        engine_->abandon();
    }

    /// Whether the process that opens the journals runs the workflows. If not, on_change() reports
    /// new entries, and runner_election decides.
    bool alone() const noexcept { return !group_; }
    void on_change(std::function<void(error_code)> f) { engine_->on_change(std::move(f)); }
    void when_current(std::function<void(error_code)> f) { engine_->when_current(std::move(f)); }
    replicated_status status() const { return group_->status(); }
    bool is_recent(member_id who) const { return group_->is_recent(who); }
    /// Whether the group continues without these journals.
    bool is_named_state() const noexcept { return is_named_state_; }

    state_engine const& engine() const noexcept { return *engine_; }
    replicated_engine group() const { return {engine_, group_}; }
    workflow_state const& state() const
    {
        return static_cast<workflow_state const&>(engine_->state());
    }

    /// f(error_code, workflow_report)
    template <class F>
    void open(F f)
    {
        engine_->open(make_arriving<durable_report>(
            [f](error_code ec, durable_report r) mutable {
                f(ec, workflow_report{.storage = std::move(r)});
            },
            engine_->executor()));
    }
    /// f(error_code, workflow_applied)
    template <class F>
    void execute(workflow_command&& c, F f)
    {
        using waiting =
            of_workflows<waiting_command<workflow_journals, workflow_command, workflow_codec>>;
        auto& w = make_waiter<waiting>(std::move(f), engine_->executor(), &c);
        w.program = &state().program();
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
    std::shared_ptr<replicated_group> group_; ///< Null if they are on one disk.
    bool is_named_state_ = false;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_DECISION_STORE_HPP
#define PERDURE_TRANSACTION_DETAIL_DECISION_STORE_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/inner_state.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/error.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <functional>
#include <utility>

namespace perdure::detail {

/// The type name of the state that holds the decisions, unless the program names another.
inline constexpr char const* decisions_type = "perdure transactions/1";

using decision_codec = archive_command_codec<commit_command>;

/// The decisions of transactions. Its handlers have one type each, which saves compile time.
class decision_store
    : public inner_state<state_of<commit_log>,
                         waiting_command<commit_log, commit_command, decision_codec>> {
public:
    using inner_state::inner_state;

    commit_log const& decisions() const { return state().value; }
    /// Whether this coordinator's own log takes no more. It must be open.
    bool has_failed() const { return !is_shared() && engine()->host().metrics().log.has_failed; }
    void write(commit_command c, std::function<void(error_code, commit_answer)> f)
    {
        execute(&c, std::move(f));
    }
    /// Waits until decisions() has all that is decided now.
    void catch_up(std::function<void(error_code)> f)
    {
        if (!is_shared())
            return f({});
        engine()->when_current([on = engine()->executor(), f = std::move(f)](error_code ec) {
            run_on(on, [f, ec] { f(ec); }); // The engine may be in the middle of a step.
        });
    }
};

} // namespace perdure::detail

#endif

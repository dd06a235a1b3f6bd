// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_LENDER_HPP
#define PERDURE_DURABLE_DETAIL_STATE_LENDER_HPP

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>

#include <exception>
#include <span>

namespace perdure::detail {

/* Lends a member's state in memory to another thread, for one run of decided commands at a time.
 *
 *     the effect `offer` -> lend() -> the thread applies them -> the effects `apply` -> the callers
 *
 * So the state has one owner at any moment, and needs no lock. Between two runs it belongs to the
 * loop, which queries, saves and rebuilds it as it does any other state.
 *
 * Only sharded implements this, so that other programs do not compile it. All calls run on the loop.
 */
class state_lender {
public:
    virtual ~state_lender() = default;

    /// Sends the batches that the core offers to the thread, unless the loop must apply the first.
    virtual void lend() = 0;
    /// Takes the state back now, if it is lent. It blocks until the command that is running has
    /// ended. The owner must step next.
    virtual void recall() = 0;
    /// The log reports this batch while the state is lent. Recalls the state if the loop needs it.
    virtual void before(std::span<decided_command const> batch) = 0;
    /// As state_storage::apply. It only reports the result if the thread has applied the command.
    virtual std::exception_ptr apply(decided_command const&, any_command* own) = 0;

    /// The core's backlog may have changed.
    virtual void on_step() = 0;
    /// Recalls the state, and leaves the thread.
    virtual void abandon() = 0;
};

} // namespace perdure::detail

#endif

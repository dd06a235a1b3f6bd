// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_START_QUEUE_HPP
#define PERDURE_WORLD_DETAIL_START_QUEUE_HPP

#include <perdure/world/detail/run_on.hpp>

namespace perdure::detail {

/* Takes calls from any thread to an engine's executor.
 *
 * A thread outside the executor cannot know whether the loop runs, so calls before run() are queued
 * too. They keep their meaning, because every later use of the object starts them first.
 *
 * Invariants:
 *   1. calls start in the order of their arrival, except that a call made by a starting call is
 *      part of that one;
 *   2. one thread at a time starts calls (checked in every build);
 *   3. each queued call has its own post, so calls keep their order with other work of the executor.
 */
class start_queue {
public:
    /// When a call may start.
    enum class turn : unsigned char {
        now,    ///< This thread is on the executor, and all earlier calls have started.
        nested, ///< Now too, inside another start.
        later,  ///< Give it to push().
        never   ///< The loop has ended.
    };

    /// Begins an initiating function, on any thread. leave() must follow.
    virtual turn enter() = 0;
    virtual void leave(turn) noexcept = 0;
    /// Queues a call whose turn is `later`. If the loop ends first, it is destroyed.
    virtual void push(plain_function) = 0;

    /// Runs `f` after the queued calls, and starts none of them here. It needs no enter(). `f` must
    /// not own an engine, because it stays in the queue if the loop has ended.
    virtual void send(plain_function f) = 0;

    // These two are for the executor, or for any one thread while the loop does not run.

    /// Starts calls up to the last one that this thread has queued.
    virtual void start_own() = 0;
    virtual void start_all() = 0;

protected:
    ~start_queue() = default;
};

} // namespace perdure::detail

#endif

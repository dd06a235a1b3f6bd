// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ENTRY_CHECK_HPP
#define PERDURE_WORLD_DETAIL_ENTRY_CHECK_HPP

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <thread>

namespace perdure::detail {

/* Detects two threads inside one object, as on a thread pool without a strand.
 *
 * It ends the process, in every build. The second thread can neither stop the object nor unwind
 * through it without another race, and stored data survives a crash but not a garbled record.
 */
class entry_check {
public:
    /// Marks this thread as inside for its lifetime. Scopes may nest.
    class scope {
    public:
        explicit scope(entry_check& check) noexcept : entered_(check.enter() ? &check : nullptr) {}
        scope(scope const&) = delete;
        scope& operator=(scope const&) = delete;
        ~scope()
        {
            if (entered_)
                entered_->leave();
        }

    private:
        entry_check* entered_;
    };

    /// Returns false if this thread is already inside. Otherwise leave() must follow.
    bool enter() noexcept
    {
        auto const self = std::this_thread::get_id();
        std::thread::id found;
        if (inside_.compare_exchange_strong(found, self, std::memory_order_relaxed))
            return true;
        if (found != self)
            end_process();
        return false;
    }
    void leave() noexcept { inside_.store({}, std::memory_order_relaxed); }
    bool is_inside() const noexcept
    {
        return inside_.load(std::memory_order_relaxed) == std::this_thread::get_id();
    }

private:
    [[noreturn]] static void end_process() noexcept
    {
        static_cast<void>(std::fputs(
            "perdure: two threads are inside one object. If several threads run its loop, "
            "construct it on a strand (asio::make_strand). Only async_ functions may be called "
            "from outside its executor. See docs/event_loop.md\n",
            stderr));
        std::abort();
    }

    /// Relaxed, so that the check hides no race from ThreadSanitizer.
    std::atomic<std::thread::id> inside_{};
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ENDING_STORES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ENDING_STORES_HPP

#include <boost/config.hpp>

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <set>

namespace perdure::detail {

/** The stores of this process that were destroyed while a file job still needed their lock.
 *
 *  A store that finds its back end locked waits for them, instead of failing with errc::locked.
 *  They have numbers and no names, because one place can have many names.
 *
 *  @par Thread safety  any thread.
 */
class ending_stores {
public:
    /// A store is ending while its ticket exists.
    class ticket {
    public:
        ticket()
        {
            std::lock_guard const lock(all().mutex_);
            all().ending_.insert(number_ = ++all().last_);
        }
        ticket(ticket const&) = delete;
        ticket& operator=(ticket const&) = delete;
        ~ticket()
        {
            std::lock_guard const lock(all().mutex_);
            all().ending_.erase(number_);
            all().changed_.notify_all();
        }

    private:
        std::uint64_t number_ = 0;
    };

    /// The number of the last store that is ending now; 0 if none is. Later ones must not be
    /// awaited, because their file jobs may be queued after the caller's.
    static std::uint64_t last()
    {
        std::lock_guard const lock(all().mutex_);
        return all().ending_.empty() ? 0 : *all().ending_.rbegin();
    }

    /// Waits until the stores up to `number` have ended, but not for a disk that hangs.
    static void wait(std::uint64_t number)
    {
        std::unique_lock lock(all().mutex_);
        all().changed_.wait_for(lock, std::chrono::minutes(1), [number] {
            return all().ending_.empty() || *all().ending_.begin() > number;
        });
    }

private:
    BOOST_SYMBOL_VISIBLE static ending_stores& all()
    {
        static auto& one = *new ending_stores; // Stores may outlive static objects.
        return one;
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    std::set<std::uint64_t> ending_;
    std::uint64_t last_ = 0;
};

} // namespace perdure::detail

#endif

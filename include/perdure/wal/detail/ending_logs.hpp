// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_ENDING_LOGS_HPP
#define PERDURE_WAL_DETAIL_ENDING_LOGS_HPP

#include <boost/config.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

namespace perdure::detail {

/** The directories of this process's logs that were destroyed while they still worked on the disk.
 *
 *  A blocking open of such a log waits for that work to end, instead of failing with errc::locked.
 *
 *  @par Thread safety  any thread.
 */
class ending_logs {
public:
    BOOST_SYMBOL_VISIBLE static ending_logs& instance()
    {
        static auto& all =
            *new ending_logs; // Logs may be destroyed at the very end of the program.
        return all;
    }

    void add(std::string const& directory)
    {
        std::lock_guard lock(mutex_);
        directories_.push_back(directory);
    }
    void remove(std::string const& directory)
    {
        {
            std::lock_guard lock(mutex_);
            directories_.erase(std::find(directories_.begin(), directories_.end(), directory));
            ++ended_;
        }
        changed_.notify_all();
    }
    /// How many have ended so far, in any directory.
    std::uint64_t ended()
    {
        std::lock_guard lock(mutex_);
        return ended_;
    }
    /// Returns when a log in that directory has ended, and at once if more than `before` have ended by now; false if none is
    /// ending there, or has not ended after `patience`.
    bool wait(std::string const& directory, std::uint64_t before, std::chrono::seconds patience)
    {
        std::unique_lock lock(mutex_);
        if (ended_ != before)
            return true;
        auto const count = [&] {
            return std::count(directories_.begin(), directories_.end(), directory);
        };
        auto const ending = count();
        return ending != 0 && changed_.wait_for(lock, patience, [&] { return count() < ending; });
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::vector<std::string> directories_;
    std::uint64_t ended_ = 0;
};

} // namespace perdure::detail

#endif

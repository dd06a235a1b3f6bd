// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_ENDING_OWNERS_HPP
#define PERDURE_DETAIL_ENDING_OWNERS_HPP

#include <perdure/detail/id_map.hpp>

#include <boost/config.hpp>

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

namespace perdure::detail {

/** The logs and stores of this process that were destroyed while a file job still needed their lock.
 *
 *  An opening that finds its place locked waits for them, instead of failing with errc::locked.
 *  A log's place is its directory. All stores share one, because a back end can have many names.
 *
 *  @par Thread safety  any thread.
 */
class ending_owners {
public:
    static constexpr std::string_view any_store{};

    /// An owner is ending while its ticket exists.
    class ticket {
    public:
        explicit ticket(std::string_view place)
        {
            std::lock_guard const lock(all().mutex_);
            number_ = ++all().last_;
            all().places_.try_emplace(number_, place);
        }
        ticket(ticket const&) = delete;
        ticket& operator=(ticket const&) = delete;
        ~ticket()
        {
            std::lock_guard const lock(all().mutex_);
            all().places_.erase(number_);
            all().changed_.notify_all();
        }

    private:
        std::uint64_t number_ = 0;
    };

    /// The number of the last owner that is ending there now; 0 if none is. Later ones must not be
    /// awaited, because their file jobs may be queued after the caller's.
    static std::uint64_t last(std::string_view place)
    {
        std::lock_guard const lock(all().mutex_);
        return all().last_up_to(all().last_, place);
    }

    /// Waits until the owners up to `number` have ended. Returns false if their disk hangs.
    static bool wait(std::string_view place, std::uint64_t number,
                     std::chrono::seconds timeout = std::chrono::minutes(1))
    {
        std::unique_lock lock(all().mutex_);
        return all().changed_.wait_for(lock, timeout,
                                       [&] { return all().last_up_to(number, place) == 0; });
    }

    BOOST_SYMBOL_VISIBLE static ending_owners& all()
    {
        static auto& one = *new ending_owners; // Owners may outlive static objects.
        return one;
    }

private:
    std::uint64_t last_up_to(std::uint64_t limit, std::string_view place) const
    {
        std::uint64_t found = 0;
        for (auto const& [number, its_place] : places_)
            if (number <= limit && its_place == place)
                found = number;
        return found;
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    id_map<std::uint64_t, std::string> places_;
    std::uint64_t last_ = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_TIMES_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_TIMES_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/latency_histogram.hpp>
#include <perdure/time.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace perdure::detail {

/* Measures the time from the submission of commands to their completion. They complete in order.
 *
 * Reading the clock for each command would be too slow. So commands that are submitted in a row share
 * the first one's reading: at most a third of those in flight, and only until the next batch ends.
 * Each is counted, and none as faster than it was.
 */
class command_times {
public:
    latency_histogram const& histogram() const noexcept { return histogram_; }

    void submitted(auto const& clock)
    {
        if (submitted_ == shared_until_) [[unlikely]]
            begin_run(clock.now());
        ++submitted_;
    }

    /// A batch has ended, and has left so many commands in flight.
    void completed(std::size_t in_flight, auto const& clock)
    {
        BOOST_ASSERT(in_flight <= submitted_ - completed_);
        shared_until_ = submitted_;
        if (auto const until = submitted_ - in_flight; until != completed_)
            count(until, clock.now());
    }

private:
    struct run {
        std::uint64_t first; ///< The number of commands before it.
        time_point began;
    };

    void begin_run(time_point now)
    {
        runs_.push_back({submitted_, now});
        shared_until_ = submitted_ + 1 + (submitted_ - completed_) / 2;
    }

    void count(std::uint64_t until, time_point now)
    {
        while (completed_ != until) {
            auto next = runs_.begin();
            ++next;
            auto const end = next == runs_.end() ? submitted_ : next->first;
            auto const reached = (std::min)(end, until);
            histogram_.add(now - runs_.front().began, reached - completed_);
            completed_ = reached;
            if (reached == end)
                runs_.pop_front();
        }
    }

    latency_histogram histogram_;
    fifo<run> runs_; ///< They hold the commands in flight.
    std::uint64_t submitted_ = 0, completed_ = 0;
    std::uint64_t shared_until_ = 0; ///< The first command that needs a new reading.
};

} // namespace perdure::detail

#endif

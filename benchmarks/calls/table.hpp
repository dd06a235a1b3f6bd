// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_CALLS_TABLE_HPP
#define PERDURE_BENCHMARKS_CALLS_TABLE_HPP

#include "support/measure.hpp"

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdio>
#include <functional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace calls {

/// A call or a floor. Its result is kept. Let it capture its inputs by reference, so that the compiler cannot know them.
struct work {
    template <std::invocable Call>
    work(Call call, std::function<void()> before_each = {})
        : repeat([call](std::size_t times) {
              while (times-- != 0) {
                  if constexpr (std::is_void_v<decltype(call())>) {
                      call();
                      benchmark::keep(&call);
                  } else {
                      auto const& result = call();
                      benchmark::keep(&result);
                  }
              }
          }),
          prepare(std::move(before_each))
    {
    }

    std::function<void(std::size_t)> repeat;
    std::function<void()> prepare; ///< Runs before each call, and is not timed.
};

/// Ends the run if a call has not done the work that its row names.
inline void expect(bool is_so, char const* what)
{
    if (!is_so)
        throw std::runtime_error(std::string("expected: ") + what);
}

enum class timed_by { processor, wall_clock };

/// Measures rows, and prints them as Markdown.
class table {
public:
    explicit table(bool smoke) : smoke_(smoke) {}

    /// Calls `add_rows` with each size, and prints a table. A smoke run tries only the small size.
    void section(char const* title, timed_by clock, char const* unit, std::size_t small,
                 std::size_t large, void (*add_rows)(table&, std::size_t))
    {
        clock_ = clock;
        rows_.clear();
        std::printf("\n### %s\n\n%s time.\n\n", title,
                    clock == timed_by::processor ? "Processor" : "Elapsed");
        for (auto const size : {small, large}) {
            if (smoke_ && size == large)
                return;
            input_ = std::to_string(size) + ' ' + unit;
            next_ = 0;
            add_rows(*this, size);
        }
        std::printf("| call | the floor's work | %zu %s | floor | ratio | %s | floor | ratio |\n"
                    "|---|---|--:|--:|--:|--:|--:|--:|\n",
                    small, unit, input_.c_str());
        for (auto const& line : rows_)
            std::puts(line.c_str());
        std::fflush(stdout);
    }

    /// Times a call and its floor in turns.
    [[gnu::noinline]] void row(char const* call, work const& ours, char const* floor_name,
                               work const& floor)
    {
        auto const begin = wall_ns();
        auto const our_batch = batch_of(ours), floor_batch = batch_of(floor);
        std::vector<double> our_turns, floor_turns;
        do {
            our_turns.push_back(each_ns(ours, our_batch));
            floor_turns.push_back(each_ns(floor, floor_batch));
        } while (!smoke_ && our_turns.size() != 9 &&
                 (our_turns.size() % 2 == 0 || wall_ns() - begin < 2e8));
        auto const time = benchmark::median(our_turns), least = benchmark::median(floor_turns);
        auto const cells =
            ' ' + duration(time) + " | " + duration(least) + " | " + figure(time / least) + " |";
        if (next_ == rows_.size())
            rows_.push_back(std::string("| ") + call + " | " + floor_name + " |");
        rows_[next_++] += cells;
        ratios_.push_back({time / least, call, input_ + " |" + cells});
    }

    /// Prints the calls with the largest ratios, each with its worse input.
    void print_worst(std::size_t count)
    {
        std::printf("\n### The worst ratios\n\n| call | input | time | floor | ratio |\n"
                    "|---|---|--:|--:|--:|\n");
        for (; count != 0 && !ratios_.empty(); --count) {
            auto const worst = *std::ranges::max_element(ratios_, {}, &ratio::value);
            std::printf("| %s | %s\n", worst.call.c_str(), worst.cells.c_str());
            std::erase_if(ratios_, [&](ratio const& r) { return r.call == worst.call; });
        }
    }

private:
    struct ratio {
        double value;
        std::string call, cells;
    };

    static double wall_ns()
    {
        auto const now = std::chrono::steady_clock::now().time_since_epoch();
        return std::chrono::duration<double, std::nano>(now).count();
    }
    double each_ns(work const& w, std::size_t times) const
    {
        auto const now = clock_ == timed_by::processor ? benchmark::thread_ns : wall_ns;
        if (w.prepare)
            w.prepare();
        auto const begin = now();
        w.repeat(times);
        return (now() - begin) / static_cast<double>(times);
    }
    // The number of calls that take long enough to hide the clock's cost.
    std::size_t batch_of(work const& w) const
    {
        std::size_t times = 1;
        if (smoke_ || w.prepare)
            return times;
        w.repeat(1); // The first call may fill caches.
        while (each_ns(w, times) * static_cast<double>(times) < 3e5)
            times *= 4;
        return times;
    }
    static std::string figure(double x)
    {
        char text[32];
        std::snprintf(text, sizeof text, "%.*f", x < 9.95 ? 1 : 0, x);
        return text;
    }
    static std::string duration(double ns)
    {
        return ns < 1e3   ? figure(ns) + " ns"
               : ns < 1e6 ? figure(ns / 1e3) + " µs"
                          : figure(ns / 1e6) + " ms";
    }

    bool smoke_;
    timed_by clock_ = timed_by::processor;
    std::string input_;
    std::vector<std::string> rows_; // of this section
    std::size_t next_ = 0;
    std::vector<ratio> ratios_;
};

void time_detector(table&);
void time_snapshot(table&);
void time_wal(table&);
void time_ring(table&);
void time_availability(table&);

} // namespace calls

#endif

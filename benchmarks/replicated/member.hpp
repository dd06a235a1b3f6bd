// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_REPLICATED_MEMBER_HPP
#define PERDURE_BENCHMARKS_REPLICATED_MEMBER_HPP

// What the members in C++ share. members.py describes their arguments, orders and answers.

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <iterator>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <vector>

namespace benchmark {

/// With the variable GROWS, each command has new random bytes, and the state keeps it as a row.
inline bool const state_grows = std::getenv("GROWS") != nullptr;

/// The rows of such a state.
struct table {
    std::map<std::uint64_t, std::string> rows;

    void put(std::string const& command)
    {
        std::uint64_t key = 0;
        std::memcpy(&key, command.data(), std::min(sizeof key, command.size()));
        rows[key] = command;
    }
    void serialize(auto& archive, unsigned) { archive& rows; }
};

struct member_arguments {
    explicit member_arguments(char** argv)
        : self(static_cast<unsigned>(std::stoul(argv[1]))),
          directory(argv[2]),
          groups(std::stoul(argv[3])),
          command(std::stoul(argv[4]), 'v'),
          ports{argv[5], argv[6], argv[7]}
    {
    }

    std::string const& next_command()
    {
        if (state_grows)
            for (std::size_t at = 0; at + sizeof(std::uint64_t) <= command.size();
                 at += sizeof(std::uint64_t)) {
                std::uint64_t const word = random();
                std::memcpy(command.data() + at, &word, sizeof word);
            }
        return command;
    }

    unsigned self;
    std::string directory;
    std::size_t groups;
    std::string command;
    std::array<std::string, 3> ports;
    std::mt19937_64 random{std::random_device()()};
};

/// Counts and times the commands of one order "run".
class load {
public:
    using clock = std::chrono::steady_clock;

    /// Reads the numbers of the order.
    explicit load(std::istream& order)
    {
        double seconds = 0;
        order >> in_flight_ >> seconds >> most_;
        begin_ = now_ = clock::now();
        end_ = begin_ + std::chrono::microseconds(static_cast<std::int64_t>(1e6 * seconds));
    }

    /// Counts one more command as given, unless enough are in flight or the run is over.
    bool give()
    {
        if (given_ - ended_ == in_flight_ || given_ == most_ || now_ >= end_)
            return false;
        ++given_;
        return true;
    }
    std::size_t given() const { return given_; }
    /// When the last command ended.
    clock::time_point now() const { return now_; }
    void ended(clock::time_point given_at, clock::time_point now)
    {
        longest_pause_ = std::max(longest_pause_, now - now_);
        now_ = now;
        // A high load needs only samples. A prime lets them cover all places of a batch.
        if (ended_++ % 17 == 0 || in_flight_ <= 64)
            latencies_.push_back(std::chrono::duration<double>(now - given_at).count());
    }
    bool none_in_flight() const { return ended_ == given_; }

    void answer()
    {
        std::cout << ended_ << ' ' << std::chrono::duration<double>(now_ - begin_).count() << ' '
                  << percentile(50) << ' ' << percentile(99) << ' '
                  << std::chrono::duration<double>(longest_pause_).count() << '\n'
                  << std::flush;
    }

private:
    double percentile(std::ptrdiff_t percent)
    {
        auto const at = latencies_.begin() + std::ssize(latencies_) * percent / 100;
        std::ranges::nth_element(latencies_, at);
        return *at;
    }

    std::size_t in_flight_ = 0, most_ = 0, given_ = 0, ended_ = 0;
    clock::time_point begin_, now_, end_;
    clock::duration longest_pause_{};
    std::vector<double> latencies_;
};

inline void answer_status(std::size_t with_leader, std::size_t led, std::size_t applied)
{
    std::cout << with_leader << ' ' << led << ' ' << applied << '\n' << std::flush;
}

inline void answer_rows(std::size_t rows)
{
    std::cout << rows << '\n' << std::flush;
}

/// Runs a `Member(io, arguments)`, and gives it the orders until the input ends.
template <class Member>
void run_member(char** argv)
{
    boost::asio::io_context io(1); // One thread runs it.
    auto const work = boost::asio::make_work_guard(io);
    Member self(io, member_arguments(argv));
    std::jthread const orders([&] {
        for (std::string line; std::getline(std::cin, line);)
            boost::asio::post(io, [&self, line] { self.obey(line); });
        std::_Exit(0);
    });
    io.run();
}

} // namespace benchmark

#endif

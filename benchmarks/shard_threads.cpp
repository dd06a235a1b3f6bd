// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The rate of a lone node, by sharded_options::threads and the time that `apply` takes.
 *
 * The node has 64 shards, default options and its files in memory. Its own loop keeps a number of
 * commands of 100 bytes in flight. `apply` does a fixed amount of arithmetic, so it takes longer if
 * it must share a core. The two nodes take turns, and a figure is the median of five turns.
 *
 *     benchmark_shard_threads [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <random>
#include <stdexcept>
#include <string>
#include <system_error>
#include <tuple>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;

[[gnu::noinline]] std::uint64_t stir(std::uint64_t value, std::uint64_t rounds)
{
    for (; rounds != 0; --rounds)
        value = (value ^ value >> 29) * 0x9e3779b97f4a7c15 + 1;
    return value;
}

struct work {
    std::uint64_t rounds = 0;
    std::string padding;
    void serialize(auto& archive, unsigned) { archive& rounds& padding; }
};

struct mixer {
    std::uint64_t value = 0;

    std::uint64_t apply(work const& w) { return value = stir(value, w.rounds); }
    std::uint64_t get() const { return value; }
    void serialize(auto& archive, unsigned) { archive& value; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&mixer::get};
};

struct directory {
    explicit directory(std::uint32_t number)
        : path((std::filesystem::exists("/dev/shm") ? "/dev/shm"
                                                    : std::filesystem::temp_directory_path()) /
               ("perdure-shard-threads-" + std::to_string(::getpid()) + '-' +
                std::to_string(number)))
    {
    }
    directory(directory const&) = delete;
    directory& operator=(directory const&) = delete;
    ~directory()
    {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }

    std::filesystem::path path;
};

class lone_node {
public:
    lone_node(std::uint32_t threads, std::uint32_t shards)
        : root_(threads),
          node_(io_, {.directory = root_.path.string(),
                      .self = 1,
                      .nodes = {{1, "127.0.0.1:0"}},
                      .shards = shards,
                      .threads = threads})
    {
        bool is_open = false;
        node_.async_open([&](error_code ec) {
            check(ec);
            is_open = true;
        });
        benchmark::run_until(io_, [&] { return is_open && node_.status().ready; });
    }

    /// Commands a second, from the first one's start until the last one's end.
    double take_turn(std::uint64_t rounds, int in_flight, std::chrono::milliseconds time)
    {
        auto const began = std::chrono::steady_clock::now();
        end_ = began + time;
        ended_ = 0;
        for (callers_ = 0; callers_ != in_flight; ++callers_)
            start(rounds);
        benchmark::run_until(io_, [this] { return callers_ == 0; });
        return ended_ /
               std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
    }

private:
    static void check(error_code const& ec)
    {
        if (ec)
            throw std::runtime_error("an operation fails: " + ec.message());
    }

    void start(std::uint64_t rounds)
    {
        node_[keys_()].async_execute(work{rounds, std::string(92, 'v')},
                                     [this, rounds](error_code ec, std::uint64_t) {
                                         check(ec);
                                         ++ended_;
                                         if (std::chrono::steady_clock::now() < end_)
                                             start(rounds);
                                         else
                                             --callers_;
                                     });
    }

    directory root_;
    asio::io_context io_{1};
    perdure::sharded<mixer, work> node_;
    std::minstd_rand keys_{std::random_device()()};
    std::chrono::steady_clock::time_point end_;
    double ended_ = 0;
    int callers_ = 0;
};

void measure_all(benchmark::settings const& s)
{
    auto const ns_a_round = benchmark::time_each(
        s, 1'000'000, [](std::uint64_t rounds) { benchmark::keep(stir(rounds, rounds)); });
    std::uint32_t const shards = s.smoke ? 2 : 64;
    lone_node one(1, shards), two(2, shards);
    auto const time = s.smoke ? 5ms : 300ms;
    one.take_turn(0, 256, time); // All shards have their routes afterwards.
    two.take_turn(0, 256, time);

    std::puts(
        "| `apply` takes | in flight | commands a second, one thread | two threads | ratio |\n"
        "|---|---|---|---|---|");
    for (auto const& [microseconds, in_flight] :
         {std::pair{20, 1024}, {20, 64}, {20, 1}, {200, 1024}, {0, 1024}}) {
        auto const rounds = static_cast<std::uint64_t>(1000 * microseconds / ns_a_round);
        std::vector<double> slow, fast, ratios;
        for (int turn = 0; turn != (s.smoke ? 1 : 5); ++turn) {
            slow.push_back(one.take_turn(rounds, s.smoke ? 4 : in_flight, time));
            fast.push_back(two.take_turn(rounds, s.smoke ? 4 : in_flight, time));
            ratios.push_back(fast.back() / slow.back());
        }
        std::printf("| %d µs | %d | %.0f | %.0f | %.2f |\n", microseconds, in_flight,
                    benchmark::median(slow), benchmark::median(fast), benchmark::median(ratios));
        std::fflush(stdout);
    }
}

} // namespace

int main(int argc, char** argv)
try {
    measure_all(benchmark::settings::from(argc, argv));
    return 0;
} catch (std::exception const& e) {
    std::fprintf(stderr, "benchmark_shard_threads: %s\n", e.what());
    return 1;
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The cost of idempotency keys: a small state takes 5 million commands without and with keys, in
 * turns. It has default options, so it takes snapshots meanwhile. A pause is the time for 256 answers.
 * Then it restarts without a close, a day later, so that the next command finds all keys expired.
 *
 *     benchmark_keys [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/durable/durable.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <malloc.h>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace {

struct change {
    std::string what;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};
struct shop {
    static constexpr bool exactly_once = true;
    std::map<std::string, int> stock;
    int apply(change const& c) { return stock[c.what] += c.count; }
    void serialize(auto& archive, unsigned) { archive& stock; }
};
using state = perdure::durable<shop, change>;

double seconds_of(clockid_t clock)
{
    timespec t{};
    ::clock_gettime(clock, &t);
    return static_cast<double>(t.tv_sec) + 1e-9 * static_cast<double>(t.tv_nsec);
}
double now()
{
    return seconds_of(CLOCK_MONOTONIC);
}
double heap_bytes()
{
#if defined(__GLIBC__)
    auto const heap = ::mallinfo2();
    return static_cast<double>(heap.uordblks + heap.hblkhd);
#else
    return 0;
#endif
}
void require(perdure::error_code const& ec)
{
    if (ec)
        throw boost::system::system_error(ec);
}

/// Keeps 256 commands in flight. Both kinds of commands pay for making the text of a key.
struct caller {
    state& target;
    bool has_keys;
    std::uint64_t next, end;
    double last_answer = now(), longest_pause = 0;

    void run(boost::asio::io_context& io)
    {
        for (int i = 0; i != 256; ++i)
            send();
        io.restart();
        io.run();
    }
    void send()
    {
        if (next == end)
            return;
        auto const n = next++;
        char key[36];
        auto const bits = n * 0x9e3779b97f4a7c15;
        for (unsigned i = 0; i != sizeof key; ++i)
            key[i] = "0123456789abcdef"[bits >> i % 16 * 4 & 15];
        benchmark::keep(+key);
        change command{"item-" + std::to_string(n % 100), 1};
        auto const answered = [this, n](perdure::error_code ec, int) {
            require(ec);
            if (n % 256 == 0) {
                auto const before = std::exchange(last_answer, now());
                longest_pause = std::max(longest_pause, last_answer - before);
            }
            send();
        };
        if (has_keys)
            target.async_execute_once(std::string_view(key, sizeof key), command, answered);
        else
            target.async_execute(command, answered);
    }
};

/// Prints one row.
void measure(bool has_keys, std::uint64_t commands)
{
    std::string directory = "benchmark_keys.XXXXXX";
    if (::mkdtemp(directory.data()) == nullptr)
        std::abort();
    boost::asio::io_context io;
    auto const open = [&io](state& s) {
        s.async_open([](perdure::error_code ec, perdure::durable_report const&) { require(ec); });
        io.restart();
        io.run();
    };
    auto const count = static_cast<double>(commands);
    {
        state s(io, {.directory = directory});
        open(s);
        auto const heap_before = heap_bytes();
        auto const began = now(), used = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
        caller c{s, has_keys, 0, commands};
        c.run(io);
        std::printf("| %s | %.2f | %.2f | %.1f | %.1f |", has_keys ? "with keys" : "plain",
                    1e6 * (now() - began) / count,
                    1e6 * (seconds_of(CLOCK_PROCESS_CPUTIME_ID) - used) / count,
                    1e3 * c.longest_pause, (heap_bytes() - heap_before) / count);
    }
    io.restart();
    io.run();
    {
        perdure::durable_options later{.directory = directory};
        later.wall_clock = [] {
            auto const t = std::chrono::system_clock::now() + std::chrono::hours(25);
            return std::chrono::nanoseconds(t.time_since_epoch()).count();
        };
        auto const began = now();
        state s(io, later);
        open(s);
        std::printf(" %.2f |", now() - began);
        caller c{s, has_keys, commands, commands + commands / 50};
        c.run(io);
        std::printf(" %.1f |\n", 1e3 * c.longest_pause);
        std::fflush(stdout);
    }
    io.restart();
    io.run();
    std::filesystem::remove_all(directory);
}

} // namespace

int main(int argc, char** argv)
{
    bool const smoke = benchmark::settings::from(argc, argv).smoke;
    std::puts(
        "| commands | elapsed µs each | processor µs each | longest pause, ms | bytes of heap "
        "each | restart, s | longest pause a day later, ms |\n|---|---|---|---|---|---|---|");
    for (bool const has_keys : {false, true, false, true})
        measure(has_keys, smoke ? 2'000 : 5'000'000);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_LARGE_STATE_WORKLOAD_HPP
#define PERDURE_BENCHMARKS_LARGE_STATE_WORKLOAD_HPP

#include <perdure/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <sys/resource.h>

// Every row writes its keys in a scattered order, and then overwrites them all.
namespace large_state {

inline constexpr std::uint64_t in_flight = 256;
inline constexpr std::size_t key_bytes = 15, value_bytes = 200;

inline std::uint64_t mix(std::uint64_t x)
{
    x = (x + 0x9e3779b97f4a7c15) * 0xbf58476d1ce4e5b9;
    x = (x ^ x >> 29) * 0x94d049bb133111eb;
    return x ^ x >> 32;
}
inline std::string key_of(std::uint64_t number)
{
    return std::to_string(mix(number) % 900'000'000'000'000 + 100'000'000'000'000);
}
/// It cannot be compressed.
inline std::string value_of(std::uint64_t write)
{
    std::string value(value_bytes, 0);
    for (std::size_t at = 0; at != value_bytes; at += 8) {
        auto const word = mix(write * value_bytes + at);
        std::memcpy(&value[at], &word, 8);
    }
    return value;
}

/// In seconds.
inline double now()
{
    using namespace std::chrono;
    return duration<double>(steady_clock::now().time_since_epoch()).count();
}

inline void require(bool holds, std::string const& otherwise)
{
    if (holds)
        return;
    std::fprintf(stderr, "%s\n", otherwise.c_str());
    std::_Exit(1);
}
inline void check(perdure::error_code ec)
{
    if (ec)
        require(false, ec.message());
}

inline rusage own_usage()
{
    rusage u{};
    ::getrusage(RUSAGE_SELF, &u);
    return u;
}
inline double processor_seconds(rusage const& u = own_usage())
{
    return static_cast<double>(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
           static_cast<double>(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

/// The figures of one row. They are 0 if it could not run.
struct figures {
    double rate = 0, processor_us = 0, longest_pause = 0, paused = 0, written = 0, peak_mb = 0;
};

class meter {
public:
    /// Call it after each acknowledgement.
    void completed()
    {
        auto const gap = now() - last_;
        longest_ = std::max(longest_, gap);
        paused_ += gap > 0.1 ? gap : 0;
        last_ += gap;
    }

    figures end(std::uint64_t writes, rusage const& u = own_usage()) const
    {
        auto const count = static_cast<double>(writes);
        return {.rate = count / (last_ - begun_),
                .processor_us = 1e6 * processor_seconds(u) / count,
                .longest_pause = longest_,
                .paused = paused_ / (last_ - begun_),
                .written =
                    512 * static_cast<double>(u.ru_oublock) / count / (key_bytes + value_bytes),
                .peak_mb = static_cast<double>(u.ru_maxrss) * 1024 / 1e6};
    }

private:
    double begun_ = now(), last_ = begun_, longest_ = 0, paused_ = 0;
};

} // namespace large_state

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_FUZZ_FUZZ_HPP
#define PERDURE_TESTS_FUZZ_FUZZ_HPP

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string_view>

/// Begins the entry of a fuzzer: libFuzzer calls it, or replay.cpp with the kept corpus.
#ifdef PERDURE_FUZZ_REPLAY
#define PERDURE_FUZZER(...)                                                                        \
    int fuzz_one(__VA_ARGS__);                                                                     \
    [[maybe_unused]] bool const is_registered = ::fuzz::add(__FILE__, fuzz_one);                   \
    int fuzz_one(__VA_ARGS__)
#else
extern "C" int LLVMFuzzerTestOneInput(std::uint8_t const* data, std::size_t size);
#define PERDURE_FUZZER(...) int LLVMFuzzerTestOneInput(__VA_ARGS__)
#endif

namespace fuzz {

using entry = int (*)(std::uint8_t const* data, std::size_t size);

/// Registers a fuzzer with replay.cpp, under the name of its source file.
bool add(char const* source, entry fuzzer);

/// Ends the program, so that the fuzzer keeps the input.
inline void require(bool holds, char const* what)
{
    if (holds)
        return;
    std::fprintf(stderr, "fuzz: violated: %s\n", what);
    std::abort();
}

inline std::span<std::byte const> bytes(std::uint8_t const* data, std::size_t size) noexcept
{
    return {reinterpret_cast<std::byte const*>(data), size};
}

inline std::string_view text(std::uint8_t const* data, std::size_t size) noexcept
{
    return {reinterpret_cast<char const*>(data), size};
}

} // namespace fuzz

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// For one_command.py: executes commands until all is warm, and then one more with gcov's counters at zero. Prints the turns of the loop
// that this one took.

#include <perdure/durable.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdlib>
#include <iostream>

// NOLINTBEGIN(clang-diagnostic-reserved-identifier): GCC's names
extern "C" void __gcov_reset();
extern "C" void __gcov_dump();
// NOLINTEND(clang-diagnostic-reserved-identifier)

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

int main(int argc, char** argv)
{
    if (argc != 2)
        return 2;
    boost::asio::io_context io;
    auto const work = boost::asio::make_work_guard(io);
    perdure::durable<counter, long> total(io, {.directory = argv[1]});
    bool answered = false;
    auto const answer = [&answered](perdure::error_code ec, auto const&) {
        if (ec)
            std::_Exit(1);
        answered = true;
    };
    // Includes what the engines still do after the answer.
    auto const run = [&] {
        std::size_t turns = 0;
        for (answered = false; !answered;)
            turns += io.run_one();
        return turns + io.poll();
    };

    total.async_open(answer);
    run();
    for (int i = 0; i != 20; ++i) {
        total.async_execute(1, answer);
        run();
    }
    __gcov_reset();
    total.async_execute(1, answer);
    auto const turns = run();
    __gcov_dump();
    std::cout << turns << std::endl;
    std::_Exit(0);
}

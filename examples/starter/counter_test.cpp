// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Checks that a restart restores the state, from a snapshot and from a command in the log.

#include "counter.hpp"
#include <perdure/durable.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <stdexcept>

namespace {

boost::asio::awaitable<void> test_restart(boost::asio::io_context& io)
{
    using durable_counter = perdure::durable<starter::counter, starter::add>;
    perdure::durable_options const options{.directory = "counter_test.state"};
    std::filesystem::remove_all(options.directory);

    durable_counter before(io, options);
    starter::add const two{.amount = 2};
    co_await before.async_open();
    co_await before.async_execute(two);
    co_await before.async_snapshot();
    co_await before.async_execute(two);
    starter::counter const expected = before.state();
    co_await before.async_close();
    if (expected.value != 4)
        throw std::runtime_error("the commands did not add up to 4");

    durable_counter after(io, options);
    co_await after.async_open();
    if (after.state() != expected)
        throw std::runtime_error("the restart changed the state: check apply and serialize");
    co_await after.async_close();
}

} // namespace

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, test_restart(io), [](std::exception_ptr const& error) {
        if (error)
            std::rethrow_exception(error);
    });
    try {
        io.run();
    } catch (std::exception const& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}

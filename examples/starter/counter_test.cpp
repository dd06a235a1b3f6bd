// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Checks that a restart restores the state, from a snapshot and from a command in the log. The data
// of the previous release must give the same state, which finds changes that perdure cannot notice.
//
//     counter_test --open previous_release     runs the test
//     counter_test --store previous_release    replaces the sample; do that at each release

#include "counter.hpp"
#include <perdure/durable.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <stdexcept>
#include <string>

namespace {

namespace fs = std::filesystem;
using boost::asio::awaitable;
using durable_counter = perdure::durable<starter::counter, starter::add>;

constexpr char const* directory = "counter_test.state";

perdure::durable_options options()
{
    perdure::durable_options o{.directory = directory};
    o.snapshot_every_bytes = 0; // A close takes no snapshot, so a command stays in the log.
    o.log.segment_bytes = 8192; // The sample stays small.
    o.log.owner = "sample";
    return o;
}

awaitable<void> write_state(boost::asio::io_context& io)
{
    durable_counter counter(io, options());
    co_await counter.async_open();
    co_await counter.async_execute(starter::add{.amount = 2});
    co_await counter.async_snapshot();
    co_await counter.async_execute(starter::add{.amount = 3});
    co_await counter.async_close();
}

awaitable<void> check_state(boost::asio::io_context& io, std::string whose)
{
    // Give each member another value, so that swapped members are found.
    starter::counter const expected{.value = 5};
    durable_counter counter(io, options());
    co_await counter.async_open();
    if (counter.state() != expected)
        throw std::runtime_error(whose + " data gives another state: check apply and serialize");
    co_await counter.async_close();
}

awaitable<void> test(boost::asio::io_context& io, bool stores, fs::path sample)
{
    fs::remove_all(directory);
    co_await write_state(io);
    if (stores) {
        if (fs::exists(sample / "manifest")) // Never another directory.
            fs::remove_all(sample);
        fs::copy(directory, sample, fs::copy_options::recursive);
    }
    co_await check_state(io, "this program's");

    fs::remove_all(directory);
    fs::copy(sample, directory, fs::copy_options::recursive); // An opening changes the files.
    co_await check_state(io, "the previous release's");
}

} // namespace

int main(int argc, char** argv)
{
    std::string const mode = argc == 3 ? argv[1] : "";
    if (mode != "--open" && mode != "--store") {
        std::cerr << "usage: counter_test --open|--store DIRECTORY\n";
        return 2;
    }
    boost::asio::io_context io;
    boost::asio::co_spawn(io, test(io, mode == "--store", argv[2]),
                          [](std::exception_ptr const& error) {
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

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log with commands for two versions of apply: plain ones, numbered ones, and some with a key.

#include "data.hpp"
#include "ledger.hpp"
#include "run.hpp"
#include <perdure/durable/durable.hpp>

#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

perdure::durable_options at(std::string const& directory)
{
    perdure::durable_options options;
    options.directory = directory;
    options.type = "ledger"; // Its two versions have other names here.
    return options;
}

// Books 1, 10 and 100 cents, and takes no snapshot.
template <class State>
asio::awaitable<void> book(asio::io_context& io, std::string directory, std::uint64_t version)
{
    perdure::durable<State, booking> books(io, at(directory));
    co_await books.async_open();
    auto const key = "order " + std::to_string(version);
    co_await books.async_execute("cash", 1U);
    co_await books.async_execute_once({version, 1}, "cash", 10U);
    co_await books.async_execute_once(key, "cash", 100U);
}

asio::awaitable<void> replay(asio::io_context& io, std::string directory)
{
    perdure::durable<doubling_ledger, booking> books(io, at(directory));
    auto const report = co_await books.async_open();
    expect(report.loaded.position == 0, "a snapshot hides the commands");
    auto const balance = books.state().balance("cash");
    expect(balance == 111 + 222, "the replay has booked " + std::to_string(balance));
    auto const numbered = co_await books.async_execute_once({2, 1}, "cash", 10U);
    auto const keyed = co_await books.async_execute_once("order 2", "cash", 100U);
    expect(numbered == 111 + 22 && keyed == balance, "a repeated command has another result");
}

// The first version of the program must not apply the commands of the second in its own way.
void expect_refusal(std::string const& directory)
{
    asio::io_context io;
    perdure::durable<ledger, booking> books(io, at(directory));
    perdure::error_code opened;
    books.async_open([&](perdure::error_code ec, perdure::durable_report const&) {
        opened = ec;
        io.stop();
    });
    io.run();
    expect(opened == perdure::errc::unsupported_version, "opening: " + opened.message());
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return book<ledger>(io, directory, 1); });
    run([&](asio::io_context& io) { return book<doubling_ledger>(io, directory, 2); });
}

void read(std::string const& directory)
{
    expect_refusal(directory);
    run([&](asio::io_context& io) { return replay(io, directory); });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Since 0.4.0.
// Without tombstones, a key whose command threw can be tried again, and 0.4.0 reads the state.

#include "data.hpp"
#include "run.hpp"
#include "wallet.hpp"

#include <string>

namespace asio = boost::asio;

namespace {

void turn_tombstones_off(auto& sessions)
{
    if constexpr (requires { sessions.tombstones; })
        sessions.tombstones = false;
}

asio::awaitable<void> pay(asio::io_context& io, std::string directory, bool again)
{
    perdure::durable_options options;
    options.directory = directory;
    turn_tombstones_off(options.sessions);
    durable_wallet state(io, options);
    co_await state.async_open();
    std::string const rent = "rent", wage = "wage";
    auto const paid = co_await try_once(state, rent, -30);
    expect(paid.failed() != again, "the rent ends with " + paid.message());
    co_await try_once(state, wage, 100);
    expect(state.state().cents == (again ? 70 : 100), "a command is lost or was done twice");
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return pay(io, directory, false); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return pay(io, directory, true); });
}

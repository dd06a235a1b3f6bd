// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Until 0.7.0.
// A key whose command threw in a state without tombstones can be tried again.

#include "data.hpp"
#include "run.hpp"
#include "wallet.hpp"

#include <string>

namespace asio = boost::asio;

namespace {

asio::awaitable<void> pay(asio::io_context& io, std::string directory)
{
    perdure::durable_options options;
    options.directory = directory;
    durable_wallet state(io, options);
    co_await state.async_open();
    std::string const rent = "rent", wage = "wage";
    auto const paid = co_await try_once(state, rent, -30);
    expect(!paid, "the rent ends with " + paid.message());
    co_await try_once(state, wage, 100);
    expect(state.state().cents == 70, "a command is lost or was done twice");
}

} // namespace

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return pay(io, directory); });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Tombstones of keys and of evicted clients, in a snapshot and in the log after it.

#include "data.hpp"
#include "run.hpp"
#include "wallet.hpp"

#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

// Each client evicts the one before. Only the reader's wallet could pay the rents.
asio::awaitable<void> pay(asio::io_context& io, std::string directory, bool again)
{
    perdure::durable_options options;
    options.directory = directory;
    options.sessions.clients = 1;
    durable_wallet state(io, options);
    auto const report = co_await state.async_open();
    expect((report.loaded.position != 0) == again, "no snapshot was loaded");
    for (std::uint64_t client = 1; client <= 4; ++client) {
        auto const rent = "rent " + std::to_string(client);
        auto const paid = co_await try_once(state, rent, -40);
        expect(paid == asio::error::access_denied, rent + " ends with " + paid.message());
        auto const first = co_await try_once(state, perdure::client_command{client, 1}, 10);
        expect(again && client != 4 ? first == perdure::errc::result_forgotten : !first,
               "a client's first command ends with " + first.message());
        if (!again && client == 2)
            co_await state.async_snapshot();
    }
    expect(state.state().cents == 40, "a command is lost or was done twice");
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

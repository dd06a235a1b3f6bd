// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Two groups share one port, and their clients share one connection to each member.

#include "ledger_members.hpp"
#include <perdure/replicated/shared_connections.hpp>

#include <cstdint>
#include <memory>
#include <string>

namespace asio = boost::asio;

namespace {

template <class Options>
Options sharing(Options options, std::string const& group,
                std::shared_ptr<perdure::shared_connections> const& connections)
{
    options.group = group;
    options.connections = connections;
    return options;
}

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, unsigned before)
{
    auto const port = std::make_shared<perdure::shared_connections>();
    ledger_group north(io, sharing(group_options(directory + "/north"), "north", port));
    ledger_group south(io, sharing(group_options(directory + "/south"), "south", port));
    co_await north.async_open();
    co_await south.async_open();
    auto const of_clients = std::make_shared<perdure::shared_connections>();
    ledger_client to_north(io, sharing(client_options(), "north", of_clients));
    ledger_client to_south(io, sharing(client_options(), "south", of_clients));

    // The south has twice as many rounds, so a message that reaches the wrong group shows.
    auto const account = own_account();
    for (unsigned leader = 1; leader <= members; ++leader) {
        std::uint64_t const round = before * members + leader;
        co_await let_lead(north, leader, directory, "north " + std::to_string(round));
        co_await let_lead(south, leader % members + 1, directory, "south " + std::to_string(round));
        co_await book_round(north, round);
        co_await book_round(south, 2 * round - 1);
        co_await book_round(to_south, 2 * round);
        auto const balance = co_await to_north.async_query(&ledger::balance, account);
        expect(balance == 2 * round, "a query returns " + std::to_string(balance));
    }
    auto const end = std::to_string(before) + " ends";
    co_await meet(directory, end.c_str(), {});
    co_await south.async_close();
    co_await north.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 0); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 1); });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Each process is a member and a client. Every member leads in turn, so each build serves the
// clients of the other one.

#include "ledger_members.hpp"

#include <array>
#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, unsigned before)
{
    ledger_group group(io, group_options(directory));
    ledger_group named(group, "named");
    co_await group.async_open();
    auto options = client_options();
    ledger_client client(io, options);
    options.state = "named";
    ledger_client client_of_named(io, options);
    std::array const clients{&client, &client_of_named};
    auto const account = own_account();
    for (unsigned leader = 1; leader <= members; ++leader) {
        std::uint64_t const round = before * members + leader;
        co_await let_lead(group, leader, directory, "round " + std::to_string(round));
        for (auto* const each : clients) {
            co_await book_round(*each, round);
            auto const balance = co_await each->async_query(&ledger::balance, account);
            expect(balance == 2 * round, "a query returns " + std::to_string(balance));
        }
    }
    auto const end = std::to_string(before) + " ends";
    co_await meet(directory, end.c_str(), {});
    co_await group.async_close();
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

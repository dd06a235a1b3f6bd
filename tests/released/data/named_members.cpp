// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// States with names share a group: a ledger, one with an apply_version, locks and workflows.

#include "ledger_members.hpp"
#include <perdure/replicated/coordination.hpp>
#include <perdure/workflow/replicated_workflows.hpp>

#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

perdure::workflow<std::string> greet(perdure::steps& run, std::string name)
{
    auto const greeting = co_await run.signal<std::string>("greeting");
    co_return greeting + name;
}

// A client's numbers count for each state alone.
template <class Books>
asio::awaitable<void> book_numbered(Books& books, std::uint64_t round, std::uint64_t each)
{
    auto const self = this_member().self;
    auto const account = "numbered " + own_account();
    for (auto n = round == 1 ? round : round - 1; n <= round; ++n) {
        auto const balance = co_await books.async_execute_once({self, n}, account, 1U);
        expect(balance == n * each, account + " has " + std::to_string(balance));
    }
}

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, unsigned before)
{
    auto options = group_options(directory);
    options.storage.snapshot_every_bytes = 2000;
    ledger_group first(io, options);
    ledger_group second(first, "second");
    perdure::replicated<doubling_ledger, booking> doubling(first, "doubling");
    perdure::coordination settings(first, "settings");
    perdure::replicated_workflows letters(first, "letters");
    letters.add("greet", 1, greet);
    co_await first.async_open();
    co_await letters.async_open();

    auto const account = own_account();
    for (unsigned leader = 1; leader <= members; ++leader) {
        std::uint64_t const round = before * members + leader;
        co_await let_lead(first, leader, directory, "round " + std::to_string(round));
        co_await book_round(first, round); // The states have the same keys.
        co_await book_round(second, round);
        co_await book_round(doubling, round, 2);
        co_await book_numbered(second, round, 1);
        co_await book_numbered(doubling, round, 2);
    }
    if (before == 0) {
        co_await settings.async_set(account, "open");
        co_await letters.async_start(account, greet, account);
    } else {
        auto const setting = co_await settings.async_get(account);
        expect(setting.value == "open", "a setting is '" + setting.value + "'");
        std::string const greeting = "dear ";
        co_await letters.async_signal(account, "greeting", greeting);
        auto const letter = co_await letters.async_result(account);
        expect(letter.get<std::string>() == greeting + account, "a workflow has another result");
    }
    auto const end = std::to_string(before) + " ends";
    co_await meet(directory, end.c_str(), {});
    auto const digest = co_await doubling.async_query(&doubling_ledger::state_digest);
    auto const has = std::to_string(digest);
    auto const state = std::to_string(before) + " state";
    for (auto const& member : first.status().members)
        expect(member.differs == 0, "member " + std::to_string(member.id) + " has other results");
    co_await meet(directory, state.c_str(), has);
    co_await first.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 0); });
}

void read(std::string const& directory)
{
    // A disk is lost: the others send a snapshot of all states.
    if (this_member().self == members)
        std::filesystem::remove_all(own_directory(directory));
    run([&](asio::io_context& io) { return work(io, directory, 1); });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Texts as idempotency keys, in a snapshot and in the log after it.

#include "data.hpp"
#include "ledger.hpp"
#include "run.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/slices.hpp>

#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

// A snapshot in slices has the keys twice: before the state and after it.
struct sliced_ledger : ledger {
    static constexpr bool replay_is_idempotent = true; // No command comes during a snapshot here.
    auto slices() const { return perdure::ordered_slices(accounts, 16); }
    void load_slices(perdure::portable_iarchive& archive)
    {
        perdure::load_slices_of(archive, accounts);
    }
};

constexpr std::uint64_t commands = 20;

// The last key is as long as a key may be.
std::string key(std::uint64_t n)
{
    return n == commands ? std::string(255, 'k') : "order " + std::to_string(n);
}

// The writer and the reader give the same commands, and get the same results.
template <class State>
asio::awaitable<void> book(asio::io_context& io, std::string directory, bool again)
{
    perdure::durable_options options;
    options.directory = directory;
    perdure::durable<State, booking> books(io, options);
    auto const report = co_await books.async_open();
    if (again) {
        expect(report.loaded.position != 0, "no snapshot was loaded");
        expect(books.state().balance("cash") == commands, "a command is lost");
    }
    for (std::uint64_t n = 1; n <= commands; ++n) {
        auto const once = key(n);
        auto const balance = co_await books.async_execute_once(once, "cash", 1U);
        expect(balance == n, once + " has another result");
        if (!again && n == commands / 2)
            co_await books.async_snapshot();
    }
    expect(books.state().balance("cash") == commands, "a command had effect twice");
}

void book_both(std::string const& directory, bool again)
{
    run([&](asio::io_context& io) { return book<ledger>(io, directory + "/whole", again); });
    run([&](asio::io_context& io) {
        return book<sliced_ledger>(io, directory + "/sliced", again);
    });
}

} // namespace

void write(std::string const& directory)
{
    book_both(directory, false);
}

void read(std::string const& directory)
{
    book_both(directory, true);
}

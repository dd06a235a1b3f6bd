// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An encrypted log's keys encrypt the snapshots of its checkpointer.

#include "data.hpp"
#include "encryption.hpp"
#include "ledger.hpp"
#include "run.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <cstdint>
#include <map>
#include <string>

namespace asio = boost::asio;

namespace {

using perdure::position;

constexpr position records = 30;

std::string account(position p)
{
    return "a secret account " + std::to_string(p);
}

/// Each record books its position. The last five come after the newest checkpoint.
asio::awaitable<void> book(asio::io_context& io, std::string directory, position before)
{
    perdure::wal log(
        io,
        {.directory = directory + "/log", .segment_bytes = 8192, .packing = encrypted_packing()});
    log.open();
    perdure::checkpointer<ledger> checkpoints(log, directory + "/snapshots");
    ledger books;
    position replayed = 0;
    checkpoints.recover(books, [&](position p, auto bytes) {
        books.accounts[std::string(perdure::as_text(bytes))] += p;
        ++replayed;
    });
    std::map<std::string, std::uint64_t> expected;
    for (position p = 1; p <= before; ++p)
        expected[account(p)] = p;
    expect(books.accounts == expected, "the state has other values");
    expect(before == 0 || replayed == 5, "the newest checkpoint was not loaded");

    for (auto p = before + 1; p <= before + records; ++p) {
        auto const name = account(p);
        co_await log.async_append(perdure::as_bytes(name));
        books.accounts[name] = p;
        if (p % 10 == 5)
            co_await checkpoints.async_save(books, p);
    }
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return book(io, directory, 0); });
}

void read(std::string const& directory)
{
    expect_hidden(directory, "a secret account");
    run([&](asio::io_context& io) { return book(io, directory, records); });
}

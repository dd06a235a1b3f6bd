// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Encrypted snapshots and backups with their manifests, and keys with fingerprints of commands.

#include "data.hpp"
#include "encryption.hpp"
#include "ledger.hpp"
#include "run.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/directory_backend.hpp>

#include <boost/system/system_error.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

struct comparing_ledger : ledger {
    static constexpr bool compares_commands = true;
};
using state = perdure::durable<comparing_ledger, booking>;

constexpr std::uint64_t commands = 20;
constexpr char const* account = "a secret account";

perdure::durable_options options(std::string const& directory)
{
    perdure::durable_options o;
    o.directory = directory;
    o.log.segment_bytes = 8192;
    o.log.packing = encrypted_packing();
    return o;
}

auto storage(std::string const& directory)
{
    return perdure::directory_backend(perdure::posix_files<>(), directory + "/storage");
}

// The keys are in a snapshot and in the log after it. Each refuses another command.
asio::awaitable<void> check_keys(state& books, std::uint64_t count)
{
    expect(books.state().balance(account) == count, "a command is lost");
    for (std::uint64_t n = 1; n <= count; ++n) {
        auto const key = std::to_string(n);
        auto const balance = co_await books.async_execute_once(key, account, 1U);
        expect(balance == n, "key " + key + " has another result");
        perdure::error_code refusal;
        try {
            co_await books.async_execute_once(key, account, 2U);
        } catch (boost::system::system_error const& e) {
            refusal = e.code();
        }
        expect(refusal == perdure::errc::key_reused, "key " + key + " has lost its fingerprint");
    }
}

asio::awaitable<void> book(asio::io_context& io, std::string directory, std::uint64_t before)
{
    state books(io, options(directory + "/state"));
    auto const report = co_await books.async_open();
    expect(before == 0 || report.loaded.position != 0, "no snapshot was loaded");
    co_await check_keys(books, before);
    perdure::backup_options how;
    how.every = std::chrono::milliseconds(1);
    perdure::backup copy(io, books, storage(directory), how);
    co_await copy.async_open();
    for (auto n = before + 1; n <= before + commands; ++n) {
        auto const key = std::to_string(n);
        co_await books.async_execute_once(key, account, 1U);
        if (n == before + commands / 2)
            co_await books.async_snapshot();
    }
    co_await copy.async_reach(books.applied());
}

asio::awaitable<void> restore(asio::io_context& io, std::string directory, std::uint64_t count)
{
    auto const to = directory + "/restored-" + std::to_string(count);
    auto from = storage(directory);
    perdure::error_code ec;
    perdure::restore_backup(from, to, {.packing = options(to).log.packing}, 1, ec);
    expect(!ec, "restoring: " + ec.message());
    expect(std::filesystem::exists(to + "/manifest"), "the backup's manifest is lost");
    state books(io, options(to));
    co_await books.async_open();
    co_await check_keys(books, count);
    co_await books.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return book(io, directory, 0); });
}

void read(std::string const& directory)
{
    expect_hidden(directory, account);
    run([&](asio::io_context& io) { return restore(io, directory, commands); });
    run([&](asio::io_context& io) { return book(io, directory, commands); });
    run([&](asio::io_context& io) { return restore(io, directory, 2 * commands); });
}

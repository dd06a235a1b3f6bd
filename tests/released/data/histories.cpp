// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A backup with two histories. Its manifests have facts about snapshots, and a pause.

#include "data.hpp"
#include "run.hpp"
#include "wallet.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/snapshot/directory_backend.hpp>

#include <chrono>
#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

constexpr std::uint64_t day_ms = 86'400'000;

auto storage(std::string const& directory)
{
    return perdure::directory_backend(perdure::posix_files<>(), directory + "/storage");
}

// Adds as many cents as the day's number, before and after a snapshot.
void save(std::string const& directory, std::uint32_t history, std::uint64_t day)
{
    run([&](asio::io_context& io) -> asio::awaitable<void> {
        durable_wallet state(io, {.directory = directory + "/state-" + std::to_string(history)});
        co_await state.async_open();
        perdure::backup copy(io, state, storage(directory),
                             {.every = std::chrono::milliseconds(1),
                              .unix_time_ms = [day] { return day * day_ms; },
                              .history = history});
        co_await copy.async_open();
        co_await state.async_execute(static_cast<long>(day));
        co_await state.async_snapshot();
        co_await state.async_execute(static_cast<long>(day));
        co_await copy.async_reach(state.applied());
    });
}

void restore(std::string const& directory, std::string const& name,
             perdure::restore_point const& point, long cents)
{
    auto from = storage(directory);
    perdure::error_code ec;
    perdure::restore_backup(from, directory + '/' + name, point, 1, ec);
    expect(!ec, "restoring " + name + ": " + ec.message());
    run([&](asio::io_context& io) -> asio::awaitable<void> {
        durable_wallet state(io, {.directory = directory + '/' + name});
        co_await state.async_open();
        expect(state.state().cents == cents, name + " has " + std::to_string(state.state().cents));
        co_await state.async_close();
    });
}

} // namespace

void write(std::string const& directory)
{
    save(directory, 1, 1);
    save(directory, 1, 2);
    restore(directory, "state-2", {.unix_ms = day_ms}, 2);
    save(directory, 2, 3);
    save(directory, 2, 10);
}

void read(std::string const& directory)
{
    restore(directory, "newest", {}, 28);
    save(directory, 2, 11); // History 1 would expire now if the pause counted.
    restore(directory, "continued", {}, 50);
    restore(directory, "older", {.history = 1}, 6);
    restore(directory, "first day", {.unix_ms = day_ms, .history = 1}, 2);
}

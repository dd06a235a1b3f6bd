// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include "run.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/directory_backend.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <variant>

namespace asio = boost::asio;

namespace {

struct deposit {
    std::string to;
    std::uint64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& to& cents; }
};
struct closing {
    std::string what;
    void serialize(auto& archive, unsigned) { archive& what; }
};
using command = std::variant<deposit, closing>;

struct accounts {
    std::map<std::string, std::uint64_t> cents;
    void apply(command const& any)
    {
        if (auto const* const d = std::get_if<deposit>(&any))
            cents[d->to] += d->cents;
        else
            cents.erase(std::get<closing>(any).what);
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

constexpr std::uint64_t commands = 300;

// What so many commands come to.
std::map<std::string, std::uint64_t> after(std::uint64_t n)
{
    std::map<std::string, std::uint64_t> cents;
    for (std::uint64_t i = 0; i != n; ++i)
        cents["account " + std::to_string(i % 7)] += i;
    return cents;
}

perdure::durable_options options(std::string const& directory)
{
    perdure::durable_options o;
    o.directory = directory;
    o.type = "accounts/1";
    o.log.segment_bytes = 8192;
    o.snapshot_every_bytes = 4000;
    return o;
}

auto storage(std::string const& directory)
{
    return perdure::directory_backend(perdure::posix_files<>(), directory + "/storage");
}

// Gives the commands from `first` on to a state that is backed up meanwhile.
asio::awaitable<void> give(asio::io_context& io, std::string directory, std::uint64_t first)
{
    perdure::durable<accounts, command> state(io, options(directory + "/state"));
    co_await state.async_open();
    perdure::backup_options how;
    how.every = std::chrono::milliseconds(1);
    how.part_bytes = 1000;
    perdure::backup copy(io, state, storage(directory), how);
    co_await copy.async_open();
    expect(state.state().cents == after(first), "the state has other values");
    for (auto i = first; i != first + commands; ++i) {
        auto const to = "account " + std::to_string(i % 7);
        co_await state.async_execute<deposit>(to, i);
    }
    std::string const passing = "account 7";
    co_await state.async_execute<deposit>(passing, 1U);
    co_await state.async_execute<closing>(passing);
    co_await copy.async_reach(state.applied());
}

asio::awaitable<void> check(asio::io_context& io, std::string directory, std::uint64_t n)
{
    perdure::durable<accounts, command> state(io, options(directory));
    co_await state.async_open();
    expect(state.state().cents == after(n), "what is restored has other values");
    co_await state.async_close();
}

void restore_and_check(std::string const& directory, std::string const& to, std::uint64_t n)
{
    auto from = storage(directory);
    perdure::error_code ec;
    perdure::restore_backup(from, to, {}, 1, ec);
    expect(!ec, "restoring: " + ec.message());
    run([&](asio::io_context& io) { return check(io, to, n); });
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return give(io, directory, 0); });
}

void read(std::string const& directory)
{
    restore_and_check(directory, directory + "/restored", commands);
    run([&](asio::io_context& io) { return give(io, directory, commands); });
    restore_and_check(directory, directory + "/restored-later", 2 * commands);
}

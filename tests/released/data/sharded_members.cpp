// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Sharded nodes that have crashed in the middle of a move, and their backup. All is encrypted.
// Each reader restores the backup into a new cluster, and then the old one finishes its moves.

#include "encryption.hpp"
#include "ledger_nodes.hpp"
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/detail/node_message.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <span>
#include <string>

namespace asio = boost::asio;

namespace {

constexpr std::uint64_t accounts_each = 60;

template <class Point>
constexpr bool reads_journals = requires(Point to) { to.accepts_lag; };

/// Node 3 begins without copies.
perdure::sharded_options options(std::string const& directory, unsigned first_port)
{
    auto o = node_options(directory, first_port);
    o.nodes.back().weight = 0.001;
    o.copies = 2;
    o.moves_max = 1;
    o.storage.log.packing = encrypted_packing();
    return o;
}

asio::awaitable<void> until(auto holds)
{
    while (!holds())
        co_await pause_for(std::chrono::milliseconds(2));
}

/// Books n cents to this process's account n, with a key. So a repetition changes nothing.
asio::awaitable<void> book(ledger_node& node, bool again)
{
    for (std::uint64_t n = 1; n <= accounts_each; ++n) {
        auto const account =
            "a secret account " + std::to_string(this_member().self) + '/' + std::to_string(n);
        auto const before = co_await node.async_query(account, &ledger::balance, account);
        auto const after =
            co_await node.async_execute_once(perdure::shard_key(account), account, account, n);
        expect(before == (again ? n : 0) && after == n,
               account + " has " + std::to_string(before) + ", then " + std::to_string(after));
    }
}

/// Only a shard's leader knows that its backup is complete, and notes that for the others.
bool is_backed_up(perdure::sharded_backup const& copy, std::string const& directory)
{
    auto const note = [&](std::uint32_t n) { return directory + "/copied-" + std::to_string(n); };
    for (auto const& [shard, status] : copy.status())
        if (status.last != 0 && status.age.count() == 0)
            write_file(note(shard), {});
    for (std::uint32_t n = 0; n != ledger_shards; ++n)
        if (!std::filesystem::exists(note(n)))
            return false;
    return true;
}

bool has_a_copy(std::string const& directory)
{
    for (std::uint32_t n = 0; n != ledger_shards; ++n)
        if (std::filesystem::exists(directory + "/shard-" + std::to_string(n) + "/manifest"))
            return true;
    return false;
}

/// Whether this node's file has a map in which a shard moves. Its status would not do: a node stores
/// its map a moment after it acts on it, and may get a newer one while it opens.
bool has_stored_move(std::string const& directory)
{
    constexpr std::size_t front = 16, checksum = 4; // See docs/formats/sharded.md.
    auto const file = read_file(own_directory(directory) + "/map");
    auto const map = perdure::detail::node_message::decode<perdure::detail::shard_map>(
        std::span(file).subspan(front, file.size() - front - checksum));
    return std::ranges::any_of(map.value().shards,
                               [](auto const& g) { return g.identity != 0 && !g.is_settled(); });
}

asio::awaitable<void> crash_in_a_move(asio::io_context& io, std::string directory)
{
    ledger_node node(io, options(directory, 7000));
    co_await node.async_open();
    co_await book(node, false);
    co_await meet(directory, "booked", {});
    perdure::sharded_backup const copy(io, node, backup_in(directory),
                                       {.every = std::chrono::milliseconds(1)});
    co_await until([&] { return is_backed_up(copy, directory); });

    // Node 3 crashes as soon as it has stored a move whose copy arrives, so the remaining moves cannot end.
    if (this_member().self == 3) {
        expect(!has_a_copy(own_directory(directory)), "node 3 has a copy from the start");
        co_await node.async_set_weight(3, 1000);
        co_await until(
            [&] { return has_a_copy(own_directory(directory)) && has_stored_move(directory); });
        expect(node.status().misplaced != 0, "the moves have ended too early");
        write_file(directory + "/cut", {});
    } else {
        co_await until([&] { return std::filesystem::exists(directory + "/cut"); });
    }
}

asio::awaitable<void> restore(asio::io_context& io, std::string directory)
{
    std::filesystem::create_directories(directory + "/restored");
    // The first nodes of a restored cluster need one release, so each process restores all shards.
    auto how = options(directory + "/restored", 7010);
    how.nodes = {{how.self, address_of(how.self, 7010)}};
    try {
        perdure::restore_shards(io, how, backup_in(directory), {.packing = encrypted_packing()});
    } catch (boost::system::system_error const& e) {
        // perdure 0.8 reads no journals, so it must refuse a backup that has them.
        if (reads_journals<perdure::restore_point> || e.code() != perdure::errc::wrong_type ||
            !std::filesystem::exists(directory + "/backup/cluster"))
            throw;
        co_return;
    }
    ledger_node node(io, how);
    co_await node.async_open();
    co_await book(node, true);
}

asio::awaitable<void> finish_moves(asio::io_context& io, std::string directory)
{
    co_await meet(directory, "restore compared", {});
    expect(this_member().self != 3 || has_stored_move(directory), "the stored map has no move");
    ledger_node node(io, options(directory, 7000));
    co_await node.async_open();
    co_await book(node, true);
    co_await until([&] {
        auto const status = node.status();
        return status.misplaced == 0 && status.nodes.at(2).copies == ledger_shards;
    });
    co_await book(node, true);
    co_await meet(directory, "moved", {});
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return crash_in_a_move(io, directory); });
}

void read(std::string const& directory)
{
    expect_hidden(own_directory(directory), "a secret account");
    expect_hidden(directory + "/backup", "a secret account");
    run([&](asio::io_context& io) { return restore(io, directory); });
    run([&](asio::io_context& io) { return finish_moves(io, directory); });
}

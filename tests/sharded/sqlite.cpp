// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Shards whose states live in SQLite, on real nodes that have a secret.

#include "local_nodes.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/secret.hpp>
#include <perdure/sharded/reshard.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

namespace {

struct visits : perdure::sqlite_state {
    visits() : sqlite_state({.schema = "CREATE TABLE visits (page TEXT CHECK (page != ''))"}) {}

    long apply(std::string const& page)
    {
        execute("INSERT INTO visits VALUES (?)", page);
        return count(page);
    }
    long count(std::string const& page) const
    {
        return value<long>("SELECT count(*) FROM visits WHERE page = ?", page).value();
    }
    long all() const { return value<long>("SELECT count(*) FROM visits").value(); }
    void keep_shard(perdure::shard_keys const& keys)
    {
        for (auto const& [page] : rows<std::string>("SELECT DISTINCT page FROM visits"))
            if (!keys.contains(page))
                execute("DELETE FROM visits WHERE page = ?", page);
    }
    static constexpr std::tuple queries{&visits::count, &visits::all};
};

} // namespace

TEST_CASE("sharded: SQLite states move with their rows and their idempotency keys")
{
    temporary_directory const directory;
    auto const secret = std::filesystem::path(directory.path()) / "secret";
    std::ofstream(secret) << "6f1c9e0b7a3d48f2a5c4e9d1b8f07263c1d2e3f4a5b60718293a4b5c6d7e8f90\n";
    std::filesystem::permissions(secret, std::filesystem::perms::owner_read);

    boost::asio::io_context io;
    sharded_tests::local_nodes<visits, std::string> nodes(io, 3);
    nodes.options.copies = GENERATE(1U, 3U);
    CAPTURE(nodes.options.copies);
    nodes.options.threads = nodes.options.copies; // It must make no difference.
    nodes.options.network.security = perdure::secret(secret.string());
    nodes.options.storage.snapshot_every_bytes = 1000; // So a move sends the files.
    nodes.options.consensus.bytes_kept = 500;
    for (perdure::member_id id = 1; id <= 4; ++id)
        nodes.start(id);

    constexpr int pages = 12, rounds = 20;
    auto const visit = [&nodes](perdure::member_id on, int n, int round) {
        auto const page = "page" + std::to_string(n);
        auto const [error, count] =
            nodes.run<long>(nodes[on][page].async_execute_once(page + std::to_string(round), page));
        REQUIRE(!error);
        CHECK(count == round);
    };
    for (int round = 1; round <= rounds; ++round)
        for (int n = 0; n != pages; ++n)
            visit(1 + round % 4, n, round);
    for (perdure::member_id id = 1; id <= 4; ++id) // The rule of the schema refuses it.
        CHECK(nodes.run<long>(nodes[id].async_execute("", std::string())).first);

    REQUIRE(!nodes.run(nodes[2].async_add_node(nodes.place(4))).first);
    REQUIRE(nodes[2].status().nodes.front().copies != 0);
    REQUIRE(!nodes.run(nodes[2].async_drain(1)).first);
    nodes.await([&nodes] {
        for (auto const& entry : std::filesystem::directory_iterator(nodes.directory(1)))
            if (entry.is_directory())
                return false;
        return true;
    });
    nodes.kill(1);
    REQUIRE(!nodes.run(nodes[4].async_close()).first);
    nodes.start(4);

    for (int n = 0; n != pages; ++n) {
        visit(4, n, rounds / 2); // A repetition.
        auto const page = "page" + std::to_string(n);
        for (perdure::member_id id = 2; id <= 4; ++id)
            CHECK(nodes.run<long>(nodes[id].async_query(page, &visits::count, page)).second ==
                  rounds);
    }
}

TEST_CASE("sharded: a SQLite state grows from one machine to two shards, and then to six")
{
    temporary_directory const directory;
    auto const storage_in = [&directory](std::string const& prefix) {
        return [root = directory.path() + prefix](std::string const& name) {
            return perdure::directory_backend(perdure::posix_files<>(), root + name);
        };
    };
    using cluster = sharded_tests::local_nodes<visits, std::string>;
    constexpr long pages = 12;
    auto const visit_all = [](cluster& nodes, auto const& state_of, int round) {
        for (int n = 0; n != pages; ++n) {
            auto const page = "page" + std::to_string(n);
            auto const [error, count] = nodes.run<long>(
                state_of(page).async_execute_once(page + '/' + std::to_string(round), page));
            REQUIRE(!error);
            CHECK(count == round);
        }
    };

    boost::asio::io_context io;
    {
        cluster none(io, 0);
        perdure::durable<visits, std::string> alone(io, {.directory = directory.path() + "/alone"});
        perdure::backup copy(io, alone, storage_in("/1/")(""));
        perdure::error_code opened = perdure::errc::closed;
        alone.async_open([&opened](perdure::error_code ec, auto const&) { opened = ec; });
        none.await([&opened] { return !opened; });
        REQUIRE(!none.run(copy.async_open()).first);
        visit_all(
            none, [&alone](auto const&) -> auto& { return alone; }, 1);
        REQUIRE(!none.run(copy.async_reach(alone.applied())).first);
    }
    int rounds = 1;
    std::string source = "/1/";
    for (auto const shards : {2U, 6U}) {
        cluster nodes(io, 3);
        nodes.options.shards = shards;
        auto const target = '/' + std::to_string(shards) + '/';
        std::vector<std::unique_ptr<perdure::sharded_backup>> copies;
        nodes.before_opening = [&](cluster::node& node) {
            perdure::restore_shards(node, storage_in(source));
            copies.push_back(
                std::make_unique<perdure::sharded_backup>(io, node, storage_in(target)));
        };
        for (perdure::member_id id = 1; id <= 3; ++id)
            nodes.start(id);
        auto const shard_of = [&nodes](std::string const& page) { return nodes[2][page]; };
        ++rounds;
        for (int round = 1; round <= rounds; ++round) // All but the last are repetitions.
            visit_all(nodes, shard_of, round);
        long all = 0;
        for (auto const& shard : nodes
                                     .run<std::vector<perdure::shard_result<long>>>(
                                         nodes[1].async_query_all(&visits::all))
                                     .second)
            all += shard.value;
        CHECK(all == rounds * pages);
        auto const end = std::chrono::steady_clock::now() + std::chrono::seconds(3);
        nodes.await([&] {
            return std::chrono::steady_clock::now() > end &&
                   std::ranges::all_of(std::array{1U, 2U, 3U}, [&nodes](auto id) {
                       return nodes[id].status().backup_age == std::chrono::seconds(0);
                   });
        });
        source = target;
    }
}

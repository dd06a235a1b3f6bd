// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

// Several groups on one port: each does what it does alone, whatever the others do.
using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// All numbers that it was given: one too many, or one of another group, shows.
struct numbers {
    std::vector<long> all;
    std::size_t apply(long const& n) { return all.push_back(n), all.size(); }
    void serialize(auto& archive, unsigned) { archive& all; }
};

constexpr std::size_t shards = 4;
using shard = basic_replicated<numbers, long, simulation::world>;

/// Three machines, each with a member of all groups.
class sharded {
public:
    explicit sharded(std::uint64_t seed) : machines(seed)
    {
        for (member_id id = 1; id <= 3; ++id)
            listed_.push_back({id, machines.address(name(id)).to_string() + ":7000"});
        for (member_id id = 1; id <= 3; ++id)
            machines.add(name(id), [this, id](simulation::world const& w) {
                auto p = std::make_shared<process>(process{w});
                processes_[id] = p;
                for (std::size_t s = 0; s != shards; ++s)
                    open(id, s);
                return p;
            });
        machines.run_for(2s);
    }

    static std::string name(member_id id) { return {static_cast<char>('a' + id - 1)}; }
    std::shared_ptr<shard>& at(member_id id, std::size_t s)
    {
        return processes_.at(id).lock()->groups[s];
    }

    replicated_options options(member_id id, std::size_t s)
    {
        replicated_options o{.directory = std::to_string(s),
                             .self = id,
                             .members = listed_,
                             .group = "shard " + std::to_string(s),
                             .patience = 5s,
                             .connections = processes_.at(id).lock()->port};
        o.storage.snapshot_every_bytes = 2000;
        o.consensus.bytes_kept = 500;
        o.network.on_event = [this, id](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::connected)
                connections.emplace(id, e.peer, machines.now());
        };
        return o;
    }
    simulation::world world_of(member_id id) { return processes_.at(id).lock()->world; }

    void open(member_id id, std::size_t s)
    {
        auto& g = at(id, s) = std::make_shared<shard>(world_of(id), options(id, s));
        g->async_open([this](error_code ec, replicated_report const& r) {
            if (ec && ec != asio::error::operation_aborted)
                complaints += ec.message() + ": " + r.detail + '\n';
        });
    }
    void close(member_id id, std::size_t s)
    {
        std::optional<error_code> closed;
        at(id, s)->async_close([&](error_code ec) { closed = ec; });
        REQUIRE(machines.run_until([&] { return closed.has_value(); }, 10s));
        CHECK(!*closed);
        at(id, s) = nullptr;
    }
    /// How many numbers the group has with this one; 0 if it failed.
    std::size_t add(member_id id, std::size_t s, long n = 0)
    {
        std::optional<std::size_t> count;
        at(id, s)->async_execute(n, [&](error_code ec, std::size_t c) { count = ec ? 0 : c; });
        REQUIRE(machines.run_until([&] { return count.has_value(); }, 20s));
        return *count;
    }

    /// Each counts at both its ends, however many groups hear of it.
    std::set<std::tuple<member_id, member_id, simulation::duration>> connections;
    std::string complaints;

private:
    struct process {
        simulation::world world;
        std::shared_ptr<shared_connections> port = std::make_shared<shared_connections>();
        std::array<std::shared_ptr<shard>, shards> groups{};
    };
    std::vector<member_address> listed_;
    std::map<member_id, std::weak_ptr<process>> processes_;

public:
    simulation::cluster machines;
};

} // namespace

TEST_CASE("shared connections: groups have one connection for two processes, and end alone",
          "[replicated][sim]")
{
    sharded c(1);
    for (std::size_t s = 0; s != shards; ++s)
        for (member_id id = 1; id <= 3; ++id)
            CHECK(c.add(id, s) == id);
    CHECK(c.connections.size() == 6);

    // A leader that is gone is replaced at once, though its process is still connected.
    auto const leader = c.at(1, 0)->status().leader, other = leader % 3 + 1;
    c.at(leader, 0) = nullptr;
    auto const before = c.machines.now();
    CHECK(c.add(other, 0) == 4);
    CHECK(c.machines.now() - before < 150ms); // Half the election timeout.
    CHECK(c.add(leader, 1) == 4);

    c.close(leader, 1);
    for (std::size_t count = 5; count != 200; ++count) // It will need a snapshot.
        REQUIRE(c.add(other, 1) == count);
    c.open(leader, 0);
    c.open(leader, 1);
    c.machines.run_for(1s);
    CHECK(c.add(leader, 0) == 5);
    CHECK(c.add(leader, 1) == 200);
    CHECK(c.connections.size() == 6);

    // The port closes with the last group, and opens with the next one.
    for (std::size_t s = 0; s != shards; ++s)
        c.close(leader, s);
    c.open(leader, 3);
    c.machines.run_for(2s);
    CHECK(c.add(leader, 3) == 4);
    CHECK(c.connections.size() == 10);
    CHECK(c.complaints.empty());
}

TEST_CASE("shared connections: a group that does not fit is refused by name", "[replicated][sim]")
{
    sharded c(1);
    auto const refusal = [&](auto change, char const* text) {
        auto o = c.options(1, 9);
        change(o);
        CHECK_THROWS_WITH(shard(c.world_of(1), o), Catch::Contains(text));
    };
    refusal([](replicated_options& o) { o.group.clear(); }, "group must name it");
    refusal([](replicated_options& o) { o.self = 2; }, "self must be 1");
    refusal([](replicated_options& o) { o.listen = "0.0.0.0:7001"; }, "listen must be");
    refusal([](replicated_options& o) { o.network.message_bytes_max = 1 << 29; },
            "message_bytes_max of the first group must be at least 536870912");

    auto o = c.options(1, 9);
    o.group = "shard 0";
    shard twin(c.world_of(1), o);
    std::optional<error_code> opened;
    twin.async_open([&](error_code ec, replicated_report const& r) {
        opened = ec;
        CHECK_THAT(r.detail, Catch::Contains("different names"));
    });
    c.machines.run_for(1s);
    CHECK(opened == error_code(asio::error::address_in_use));
    CHECK(c.add(1, 0) == 1);
}

TEST_CASE("shared connections: groups may outlive their loop", "[replicated][sim]")
{
    temporary_directory const directory;
    auto io = std::make_unique<asio::io_context>();
    auto const port = std::make_shared<shared_connections>();
    std::vector<replicated<numbers, long>> groups;
    int opened = 0;
    for (auto const* const name : {"a", "b"})
        groups
            .emplace_back(*io, replicated_options{.directory = directory / name,
                                                  .self = 1,
                                                  .members = {{1, "127.0.0.1:0"}},
                                                  .group = name,
                                                  .connections = port})
            .async_open([&](error_code ec, replicated_report const&) {
                CHECK(!ec);
                ++opened;
            });
    while (opened != 2)
        io->run_one();
    CHECK(!groups[0].address().empty());
    CHECK(groups[0].address() == groups[1].address());
    io.reset();
}

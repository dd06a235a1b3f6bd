// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The founding of a sharded state: from nothing, and from a backup.

#include "fleet.hpp"
#include <perdure/snapshot/memory_backend.hpp>

#include <map>
#include <memory>
#include <string>

namespace {

using namespace sharded_tests;

/// One object store, with a backup under each prefix.
struct bucket {
    std::map<std::string, std::shared_ptr<perdure::memory_objects>> prefixes;

    auto storage()
    {
        return [this](std::string const& shard) {
            auto& objects = prefixes[shard];
            if (!objects)
                objects = std::make_shared<perdure::memory_objects>();
            return perdure::memory_backend(objects);
        };
    }
};

/// Backs up 40 units in seven shards, which move meanwhile.
void back_up(bucket& to)
{
    fleet f(7);
    f.after_construction = [&to](world const& w, meters& node) {
        return std::make_shared<perdure::basic_sharded_backup<world>>(w, node, to.storage());
    };
    f.found(3);
    f.fill(1, 20);
    f.start(4);
    REQUIRE(!f.add(4));
    REQUIRE(!f.error_of(f[1].async_drain(2)));
    f.fill(4, 20);
    f.machines.run_for(40s);
    for (member_id const id : {1U, 3U, 4U})
        CHECK(f[id].problems().empty());
}

void restore(fleet& f, member_id id, bucket& from)
{
    f.before_construction = [&from](world const& w, perdure::sharded_options const& o) {
        perdure::restore_shards<world>(w, o, from.storage());
        return nullptr;
    };
    f.start(id);
    CHECK(!f.opening(id));
    f.before_construction = nullptr;
}

} // namespace

TEST_CASE("sharded: the founding waits for all first nodes, and calls wait for it")
{
    fleet f;
    f.list(3);
    f.start(1);
    f.start(2);
    CHECK(f.run<long>(f[1].async_execute("a", "a", 1)).first == errc::unavailable);
    CHECK_THAT(f.problem(1, problem_kind::no_leader), Catch::Contains("waits for node 3"));
    f.start(3);
    CHECK(f.run<long>(f[1].async_execute("a", "a", 1)) == std::pair(error_code(), 1L));
}

TEST_CASE("sharded: first nodes with different options found nothing")
{
    fleet f;
    f.before_construction = [](world const&, perdure::sharded_options& o) {
        o.shards += o.self == 2;
        return nullptr;
    };
    f.list(3);
    for (member_id id = 1; id <= 3; ++id)
        f.start(id);
    f.machines.run_for(20s);
    CHECK(f[1].status().identity == 0);
    CHECK_THAT(f.problem(1, problem_kind::no_leader), Catch::Contains("waits for node 2"));
}

TEST_CASE("sharded: a later start needs neither the number of shards nor that of copies")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.options.shards = 64;
    f.options.copies = 1;
    for (member_id id = 1; id <= 3; ++id)
        f.machines.restart(fleet::name(id));
    CHECK(f.run<long>(f[1].async_query("t7", &usage::total, "t7")).second == 1);
    CHECK(f.voters() == std::vector(8, std::vector<member_id>{1, 2, 3}));
}

TEST_CASE("sharded: first nodes that have all lost their disks found no second cluster")
{
    fleet f;
    f.found(3);
    for (member_id const id : {4U, 5U}) {
        f.start(id);
        REQUIRE(!f.add(id));
    }
    f.settle();
    auto const identity = f[1].status().identity;
    for (member_id id = 1; id <= 3; ++id) {
        f.machines.kill(fleet::name(id));
        f.machines.wipe(fleet::name(id));
    }
    f.machines.run_for(10s);
    for (member_id id = 1; id <= 3; ++id)
        f.machines.restart(fleet::name(id));
    f.machines.run_for(30s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(f[id].status().identity == identity);
        CHECK(!f.problem(id, problem_kind::no_leader).empty());
    }
}

TEST_CASE("sharded: a node refuses a directory that is not its own")
{
    fleet f;
    f.found(3);
    f.machines.run_for(2s);
    SECTION("another node's")
    {
        f.before_construction = [](world const&, perdure::sharded_options& o) {
            std::swap(o.nodes[0].id, o.nodes[1].id);
            o.self = 2;
            return nullptr;
        };
        f.machines.restart("node1");
        CHECK(f.opening(1) == errc::wrong_member);
    }
    SECTION("another cluster's")
    {
        f.options.joins = 12345;
        f.machines.restart("node1");
        CHECK(f.opening(1) == errc::wrong_cluster);
    }
    SECTION("that of a state without shards")
    {
        f.machines.disk("node1").put("data/manifest", std::vector<std::byte>(1));
        f.machines.restart("node1");
        CHECK(f.opening(1) == errc::wrong_type);
    }
    SECTION("that of another type")
    {
        f.options.storage.type = "usage/1";
        f.machines.restart("node1");
        CHECK(!f.opening(1));
        f.options.storage.type = "orders/1";
        f.machines.restart("node1");
        CHECK(f.opening(1) == errc::wrong_type);
        CHECK_THAT(f.opening(1).what(), Catch::Contains("shard-0"));
    }
    SECTION("but a damaged map is fetched again")
    {
        f.machines.disk("node1").flip("data/map", 20);
        f.machines.restart("node1");
        CHECK(!f.opening(1));
        CHECK(f.sum(1) == 0);
    }
}

TEST_CASE("sharded: a lone node reads a damaged map from its group")
{
    fleet f;
    f.found(1);
    f.fill(1);
    f.options.joins = f[1].status().identity;
    f.machines.kill("node1");
    f.machines.disk("node1").flip("data/map", 20);
    f.machines.restart("node1");
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a backup is restored onto another number of nodes")
{
    bucket b;
    back_up(b);
    auto const nodes = GENERATE(member_id{1}, member_id{5});
    fleet f(7, 2);
    f.list(nodes);
    for (member_id id = 1; id <= nodes; ++id)
        restore(f, id, b);
    f.settle();
    CHECK(f.sum(nodes) == 40);
    CHECK(f.run<long>(f[1].async_execute("t7", "t7", 1)).second == 3);
    for (member_id id = 1; id <= nodes; ++id)
        f.machines.restart(fleet::name(id));
    CHECK(f.sum(1) == 41);
}

TEST_CASE("sharded: an incomplete restore founds no empty shard")
{
    bucket b;
    back_up(b);
    fleet f(7, 2);
    f.list(3);
    SECTION("a node was forgotten")
    {
        f.start(1);
        restore(f, 2, b);
        restore(f, 3, b);
        f.machines.run_for(20s);
        CHECK(f[2].status().identity == 0);
    }
    SECTION("the number of shards is wrong, and then corrected")
    {
        f.options.shards = 6;
        f.before_construction = [&b](world const& w, perdure::sharded_options const& o) {
            CHECK_THROWS_WITH(perdure::restore_shards<world>(w, o, b.storage()),
                              Catch::Contains("a backup of 7 shards onto 6"));
            return nullptr;
        };
        f.start(1);
        CHECK(f.opening(1) == errc::acknowledged_data_lost);
        f.options.shards = 7;
        restore(f, 2, b);
        restore(f, 3, b);
        f.before_construction = [&b](world const& w, perdure::sharded_options const& o) {
            perdure::restore_shards<world>(w, o, b.storage());
            return nullptr;
        };
        f.machines.restart("node1");
        CHECK(f.sum(1) == 40);
    }
}

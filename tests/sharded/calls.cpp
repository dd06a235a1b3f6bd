// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Calls, problems and metrics of a sharded state whose nodes stay the same.

#include "fleet.hpp"
#include <perdure/metrics.hpp>
#include <perdure/replicated/coordination.hpp>

#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace sharded_tests;

struct payroll : usage {};

} // namespace

TEST_CASE("sharded: any node and any client takes any call")
{
    fleet f;
    f.found(5);
    f.start(0);
    for (member_id id = 0; id <= 5; ++id)
        f.fill(id);
    for (member_id id = 0; id <= 5; ++id) {
        CHECK(f.run<long>(f[id].async_query("t7", &usage::total, "t7")).second == 6);
        CHECK(f.sum(id) == 6L * 40);
        CHECK(f[id].problems().empty());
    }
    CHECK(f.directories(0).empty());

    // The manual promises this shard.
    auto const all =
        f.run<std::vector<perdure::shard_result<long>>>(f[0].async_query_all(&usage::total, "t7"));
    CHECK(all.second.at(perdure::hash_key("t7") % 8).value == 6);
    CHECK(f.run<long>(
               f[0].async_query(perdure::shard_key::of_shard(perdure::shard_key("t7").shard(8)),
                                &usage::total, "t7"))
              .second == 6);
}

TEST_CASE("sharded: a client of another service is refused")
{
    fleet f;
    f.found(3);
    f.machines.add("other", [](world const&) {});
    auto o = f.options_of(0);
    bool const names_service = GENERATE(false, true);
    o.storage.type = names_service ? "usage" : "";
    perdure::basic_sharded<payroll, record, world> client(f.machines.world_of("other"), o);
    REQUIRE(!f.error_of(client.async_open()));
    CHECK(f.run<long>(client.async_execute("a", "a", 5)).first ==
          (names_service ? error_code() : errc::wrong_type));
    CHECK(f.sum(1) == (names_service ? 5 : 0));
}

TEST_CASE("sharded: each form of a call, with and without a handler")
{
    fleet f;
    f.found(1);
    long sum = 0;
    auto const add = [&sum](error_code ec, long value) { sum += ec ? -1000 : value; };
    record const one{"a", 1};
    auto const shard = f[1]["a"];
    shard.async_execute(one, add);
    shard.async_execute("a", 1, add);
    shard.async_execute({"a", 1}, add);
    shard.async_execute_once("first", one, add);
    shard.async_execute_once(std::string("second"), "a", 1, add);
    shard.async_execute_once({7, 1}, one, add);
    f[1].async_execute("a", one, add);
    f[1].async_execute("a", "a", 1, add);
    f[1].async_execute_once(perdure::shard_key("a"), "third", "a", 1, add);
    f.await([&] { return sum == 45; });
    shard.async_query(&usage::total, "a", add);
    f[1].async_query("a", &usage::total, "a", add);
    f[1].async_query_all(&usage::sum,
                         [&](error_code ec, std::vector<perdure::shard_result<long>> const& all) {
                             add(ec, static_cast<long>(all.size()));
                         });
    f.await([&] { return sum == 45 + 9 + 9 + 8; });
    CHECK(f.run<long>(f[1].async_execute("a", one)).second == 10);
    CHECK(f.run<long>(shard.async_execute(one)).second == 11);
    CHECK(f.run<long>(shard.async_execute_once("third", one)).second == 9);
}

TEST_CASE("sharded: the errors of a group reach the caller on every node")
{
    fleet f;
    f.found(5);
    for (member_id id = 1; id <= 5; ++id) {
        CHECK(f.run<long>(f[id]["a"].async_execute_once("once", "a", 5)) ==
              std::pair(error_code(), 5L));
        CHECK(f.run<long>(f[id]["a"].async_execute_once("once", "a", 6)).first == errc::key_reused);
        CHECK(f.run<long>(f[id]["a"].async_execute_once("", "a", 6)).first ==
              boost::asio::error::invalid_argument);
        CHECK(f.run<long>(f[id]["b"].async_execute_once({7, 1}, "b", 2)).second == 2);
        CHECK(f.run<long>(f[id].async_execute("a", "a", -1)).first == errc::apply_threw);
    }
    CHECK(f.sum(1) == 7);
    CHECK(!f.error_of(f[1].async_close()));
    CHECK(f.run<long>(f[1].async_execute("a", "a", 1)).first == errc::closed);
    CHECK(f.run<long>(f[1].async_query("a", &usage::sum)).first == errc::closed);
    CHECK(f.error_of(f[1].async_drain(2)) == errc::closed);
    CHECK(f.error_of(f[1].async_open()) == errc::closed);
}

TEST_CASE("sharded: a shard without a majority is named, and the others continue")
{
    fleet f(16);
    f.options.replace_after = 5s;
    f.found(9);
    f.fill(1);
    auto const before = f.voters();
    auto const& victims = before[3];
    member_id left = 1;
    while (std::ranges::count(victims, left) != 0)
        ++left;
    for (auto const id : {victims[0], victims[1]}) {
        f.machines.crash(fleet::name(id));
        f.machines.wipe(fleet::name(id));
        f.machines.restart(fleet::name(id));
    }
    f.machines.run_for(30s);
    CHECK_THAT(f.problem(left, problem_kind::no_leader), Catch::Contains("3"));
    CHECK(f[left].status().shards[3].leader == 0);
    auto const [ec, all] =
        f.run<std::vector<perdure::shard_result<long>>>(f[left].async_query_all(&usage::sum));
    REQUIRE(!ec);
    for (std::size_t n = 0; n != all.size(); ++n) {
        bool const is_lost =
            std::ranges::count(before[n], victims[0]) + std::ranges::count(before[n], victims[1]) ==
            2;
        CHECK(all[n].error == (is_lost ? errc::unavailable : error_code()));
    }
}

TEST_CASE("sharded: calls continue while the map's store is away, even after a restart")
{
    fleet f;
    // The user's coordination opens only in the first life of each node.
    f.before_construction = [&f](world const& w, perdure::sharded_options& o) {
        perdure::replicated_options own{.directory = "store", .self = o.self};
        for (member_id id = 1; id <= 3; ++id)
            own.members.push_back({id, f.machines.address(fleet::name(id)).to_string() + ":7100"});
        auto const store = std::make_shared<perdure::basic_coordination<world>>(w, own);
        if (f.machines.incarnations(fleet::name(o.self)) == 1)
            store->async_open([](error_code, auto const&) {});
        o.coordination = store.get();
        return store;
    };
    f.found(3);
    CHECK(!f.directories(1).contains("map-group"));
    CHECK(!f.error_of(f[2].async_set_weight(3, 2)));
    f.fill(1);

    for (member_id id = 1; id <= 3; ++id)
        f.machines.restart(fleet::name(id));
    f.fill(2);
    f.machines.run_for(20s);
    CHECK(f.sum(3) == 80);
    CHECK(!f.problem(1, problem_kind::map_unavailable).empty());
    CHECK(f.problem(1, problem_kind::no_leader).empty());
    CHECK(f.error_of(f[2].async_set_weight(3, 1)) == errc::timed_out);
}

TEST_CASE("sharded: a slow opening does not delay the first elections")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.run_for(5s); // The nodes store their maps.
    for (member_id id = 1; id <= 3; ++id)
        f.machines.kill(fleet::name(id));
    f.machines.restart("node1");
    REQUIRE(!f.opening(1));
    for (int pause = 0; pause != 3; ++pause) { // As if it applied a long log.
        f.machines.freeze("node1");
        f.machines.run_for(600ms);
        f.machines.thaw("node1");
        f.machines.run_for(10ms);
    }
    auto const began = f.machines.now();
    f.machines.restart("node2");
    f.machines.restart("node3");
    CHECK(f.sum(1) == 40);
    CHECK((f.machines.now() - began) / 1ms < 1000);
}

TEST_CASE("sharded: the hook and the metrics show a silent node")
{
    fleet f;
    std::vector<perdure::health_event> events;
    f.before_construction = [&events](world const&, perdure::sharded_options& o) {
        if (o.self == 1)
            o.storage.on_health = [&events](auto const& e) { events.push_back(e); };
        return nullptr;
    };
    f.found(3);
    f.machines.run_for(5s);
    CHECK(f[1].status().nodes[1].can_stop);
    events.clear();
    f.machines.crash("node3");
    f.machines.run_for(20s);
    CHECK(std::ranges::any_of(events, [](auto const& e) {
        return e.problem.kind == problem_kind::member_unreachable && e.problem.member == 3;
    }));
    CHECK(!f[1].status().nodes[1].can_stop);
    CHECK(f[1].status().nodes[2].can_stop);

    std::ostringstream out;
    perdure::write_metrics(out, perdure::with_name("m", f[1]));
    for (auto const* const line :
         {"perdure_sharded_shards{name=\"m\"} 8\n", "perdure_sharded_copies{name=\"m\"} 8\n",
          "perdure_sharded_led_shards{name=\"m\"} 4\n",
          "perdure_sharded_lagging_copies{name=\"m\"} 8\n",
          "perdure_sharded_leaderless_shards{name=\"m\"} 0\n",
          "perdure_problems{name=\"m\",kind=\"member_unreachable\"} 1\n"}) {
        f.await([&] {
            out.str({});
            perdure::write_metrics(out, perdure::with_name("m", f[1]));
            return out.str().find(line) != std::string::npos;
        });
    }
}

TEST_CASE("sharded: wrong options are refused with their name")
{
    fleet f;
    f.list(3);
    f.machines.add("other", [](world const&) {});
    auto const refusal = [&](auto change) {
        auto o = f.options_of(1);
        change(o);
        try {
            meters const node(f.machines.world_of("other"), o);
        } catch (std::invalid_argument const& e) {
            return std::string(e.what());
        }
        return std::string();
    };
    CHECK(refusal([](auto&) {}).empty());
    CHECK_THAT(refusal([](auto& o) { o.shards = 0; }), Catch::Contains("shards"));
    CHECK_THAT(refusal([](auto& o) { o.copies = 6; }), Catch::Contains("copies"));
    CHECK_THAT(refusal([](auto& o) { o.self = 4; }), Catch::Contains("self"));
    CHECK_THAT(refusal([](auto& o) { o.self = 0; }), Catch::Contains("self"));
    CHECK_THAT(refusal([](auto& o) { o.directory = ""; }), Catch::Contains("directory"));
    CHECK_THAT(refusal([](auto& o) { o.nodes[1].id = 1; }), Catch::Contains("twice"));
    CHECK_THAT(refusal([](auto& o) { o.nodes[1].address = o.nodes[0].address; }),
               Catch::Contains("twice"));
    CHECK_THAT(refusal([](auto& o) { o.nodes[1].weight = 0; }), Catch::Contains("weight"));
    CHECK_THAT(refusal([](auto& o) { o.storage.sessions.clients = 0; }),
               Catch::Contains("clients"));
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The backup of a cluster as one thing: its age, and how far a restore may trust it.

#include "fleet.hpp"
#include "support/hex.hpp"
#include "support/local_objects.hpp"
#include <perdure/metrics.hpp>
#include <perdure/sharded/detail/backup_survey.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/system_error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace sharded_tests;
using perdure::restore_point;

constexpr std::uint32_t backed_shards = 6;

/// Three nodes that back up to one object store.
struct backed_fleet {
    explicit backed_fleet(std::set<member_id> without_backup = {},
                          std::chrono::nanoseconds every = 1s)
        : without(std::move(without_backup))
    {
        options.every = every;
        f.after_construction = [this](world const& w, meters& node) { return backup_of(w, node); };
        f.found(3);
        await_even_leaders();
    }

    std::uint64_t now() const
    {
        return 1'800'000'000'000 + static_cast<std::uint64_t>(f.machines.now() / 1ms);
    }
    std::function<perdure::object_backend<test::local_client>(std::string const&)> storage() const
    {
        return [to = store](std::string const& name) {
            return perdure::object_backend(test::local_client(to),
                                           {.prefix = name, .take_over = true});
        };
    }
    std::shared_ptr<void> backup_of(world const& w, meters& node) const
    {
        auto const self = node.status().self;
        if (without.contains(self))
            return nullptr;
        auto own = options;
        own.unix_time_ms = [this, self] { return now() + (ahead.contains(self) ? 3'600'000 : 0); };
        return std::make_shared<perdure::basic_sharded_backup<world>>(w, node, storage(), own);
    }

    void await_even_leaders()
    {
        f.settle();
        f.await([this] { return led_by(1).size() == 2 && led_by(3).size() == 2; });
    }
    std::vector<std::uint32_t> led_by(member_id id)
    {
        std::vector<std::uint32_t> led;
        auto const all = f[1].status().shards;
        for (std::uint32_t n = 0; n != all.size(); ++n)
            if (all[n].leader == id)
                led.push_back(n);
        return led;
    }
    void restart(member_id id)
    {
        f.machines.restart(fleet::name(id));
        f.machines.run_for(5s);
        await_even_leaders();
    }
    void add_to(std::uint32_t shard)
    {
        REQUIRE(
            !f.run<long>(f[1].async_execute(perdure::shard_key::of_shard(shard), "t", 1)).first);
    }
    void add_to_all()
    {
        for (std::uint32_t n = 0; n != backed_shards; ++n)
            add_to(n);
    }

    std::shared_ptr<test::object_store> store = std::make_shared<test::object_store>();
    std::set<member_id> without;
    std::set<member_id> ahead; ///< Their clocks, by an hour.
    perdure::backup_options options;
    fleet f{backed_shards};
};

/// A new cluster from that store.
struct restored_fleet {
    explicit restored_fleet(backed_fleet const& from, restore_point const& to = {},
                            member_id nodes = 1, bool backs_up = false)
    {
        f.before_construction = [&](world const& w, perdure::sharded_options const& o) {
            try {
                done[o.self] = perdure::restore_shards<world>(
                    w, o, from.storage(), to,
                    [this](std::uint32_t n, auto const&) { reported.insert(n); });
            } catch (boost::system::system_error const& e) {
                refusal = e.what();
            }
            return nullptr;
        };
        if (backs_up)
            f.after_construction = [&from](world const& w, meters& node) {
                return from.backup_of(w, node);
            };
        f.list(nodes);
        for (member_id id = 1; id <= nodes; ++id) {
            f.start(id);
            auto const opened = f.opening(id);
            CHECK(opened.failed() == !refusal.empty());
        }
        f.before_construction = nullptr;
    }
    long sum()
    {
        CAPTURE(refusal);
        REQUIRE(refusal.empty());
        return f.sum(1);
    }

    std::map<member_id, perdure::restored_shards> done;
    std::multiset<std::uint32_t> reported;
    std::string refusal;
    fleet f{backed_shards, 2};
};

} // namespace

TEST_CASE("sharded backup: a node that has lost its backup shows, and stops a restore")
{
    backed_fleet b;
    b.f.start(0);
    b.add_to_all();
    b.f.machines.run_for(15s);
    for (member_id id = 0; id <= 3; ++id) {
        CHECK(b.f[id].status().backup_age == 0s);
        CHECK(b.f[id].problems().empty());
    }
    auto const before = b.now() - 12'000;
    b.without = {3};
    b.restart(3);
    b.add_to_all();
    b.f.machines.run_for(200s);

    auto const lost = b.led_by(3);
    auto const list = "shard " + perdure::detail::list_text(lost);
    CHECK_THAT(b.f.problem(3, problem_kind::backup_failed),
               Catch::Contains("leads " + list + " without a backup"));
    CHECK(b.f[0].status().nodes.at(2).problems == std::vector{problem_kind::backup_failed});
    for (member_id id = 0; id <= 3; ++id) {
        CHECK(b.f[id].status().backup_age > 160s);
        CHECK(b.f[id].status().backup_age < 240s);
    }
    std::ostringstream metrics;
    perdure::write_metrics(metrics, perdure::with_name("m", b.f[1]));
    CHECK_THAT(metrics.str(), Catch::Contains("perdure_backup_age_seconds{name=\"m\"} 192\n"));

    CHECK_THAT(restored_fleet(b).refusal, Catch::Contains(list + " lags"));
    CHECK_THAT(restored_fleet(b, {.unix_ms = b.now() - 100'000}).refusal,
               Catch::Contains(list + " has not reached"));
    CHECK(restored_fleet(b, {.unix_ms = before - 2'000}).sum() == 6);
    restored_fleet accepted(b, {.accepts_lag = true});
    CHECK(accepted.sum() == 10);
    CHECK(accepted.done[1].lagging == lost);
    CHECK(accepted.done[1].complete_unix_ms < b.now() - 200'000);

    b.without = {};
    b.restart(3);
    b.f.machines.run_for(15s);
    CHECK(b.f[1].status().backup_age == 0s);
    CHECK(b.f[1].status().nodes.at(2).problems.empty());
    CHECK(restored_fleet(b).sum() == 12);
}

TEST_CASE("sharded backup: commands without times stop a restore to a time among them")
{
    backed_fleet b({1, 2, 3});
    b.f.machines.run_for(20s);
    CHECK(!b.f[1].status().backup_age);
    CHECK(b.f[1].problems().empty());
    auto const restart_all = [&b](std::set<member_id> without) {
        b.without = std::move(without);
        for (member_id id = 1; id <= 3; ++id)
            b.f.machines.restart(fleet::name(id));
        b.f.machines.run_for(30s);
    };
    restart_all({});
    restart_all({1, 2, 3});
    b.add_to_all();
    auto const wanted = b.now();
    b.add_to_all();
    b.f.machines.run_for(1s);
    restart_all({});
    CHECK_THAT(restored_fleet(b, {.unix_ms = wanted}).refusal, Catch::Contains("does not know"));
    CHECK(restored_fleet(b, {.unix_ms = wanted, .accepts_lag = true}).done[1].lagging.size() == 6);
    CHECK(restored_fleet(b).sum() == 12);
}

TEST_CASE("sharded backup: a restart of all nodes gives no command a wrong time")
{
    bool const was_sent = GENERATE(false, true);
    backed_fleet b({}, was_sent ? 1s : 10min);
    b.f.machines.run_for(20s);
    b.add_to_all(); // Only a later command would store in the logs that these are committed.
    b.f.machines.run_for(2s);
    auto const before = b.now();
    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.kill(fleet::name(id));
    b.f.machines.run_for(1min);
    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.restart(fleet::name(id));
    b.add_to_all();
    b.f.machines.run_for(2s);
    for (member_id id = 1; id <= 3; ++id)
        b.restart(id);
    b.f.machines.run_for(11min);
    if (was_sent)
        CHECK(restored_fleet(b, {.unix_ms = before}).sum() == 6);
    else
        CHECK_THAT(restored_fleet(b, {.unix_ms = before}).refusal,
                   Catch::Contains("does not know"));
    CHECK(restored_fleet(b, {.unix_ms = b.now() - 120'000}).sum() == 12);
}

TEST_CASE("sharded backup: a clock that was ahead does not spoil later restores")
{
    backed_fleet b;
    b.ahead = {3};
    SECTION("its node has gone, and the shards have changed")
    {
        b.f.machines.run_for(70s);
        b.f.machines.kill("node3");
        b.f.machines.run_for(10s);
        b.add_to_all();
    }
    SECTION("it was corrected, and its node leads fewer idle shards")
    {
        b.add_to_all();
        b.f.machines.kill("node2");
        b.f.machines.run_for(70s);
        REQUIRE(b.led_by(3).size() > 2);
        b.restart(2);
        b.ahead = {};
    }
    b.f.machines.run_for(70s);
    CHECK(restored_fleet(b).sum() == 6);
}

TEST_CASE("sharded backup: idle shards do not lag, wherever they move, and cost little")
{
    backed_fleet b;
    b.add_to(0);
    b.f.machines.run_for(3min);
    auto const writes = b.store->version;
    auto const objects = b.store->objects.size();
    b.f.machines.run_for(5min);
    CHECK(b.store->version - writes <=
          3ULL * 5 * 3); // The object, and two changes of its catalogue.
    CHECK(b.store->objects.size() == objects);

    b.f.start(4);
    REQUIRE(!b.f.add(4));
    REQUIRE(!b.f.error_of(b.f[1].async_drain(2)));
    b.f.machines.kill("node2");
    b.f.machines.run_for(3min);
    b.add_to(0);
    b.f.machines.run_for(2s);
    restored_fleet all(b);
    CHECK(all.sum() == 2);
    CHECK(all.done[1].complete_unix_ms > b.now() - 62'000);
    CHECK(all.done[1].lagging.empty());
    CHECK(all.reported == std::multiset<std::uint32_t>{0, 1, 2, 3, 4, 5});
    restored_fleet earlier(b, {.unix_ms = b.now() - 62'000});
    CHECK(earlier.sum() == 1);
    CHECK(earlier.done[1].complete_unix_ms == b.now() - 62'000);
    CHECK_THAT(restored_fleet(b, {.unix_ms = b.now()}).refusal, Catch::Contains("has not reached"));
}

TEST_CASE("sharded backup: each node restores its share, and refuses another one")
{
    backed_fleet b;
    b.add_to_all();
    b.f.machines.run_for(2s);
    restored_fleet r(b, {}, 2);
    CHECK(r.done[1].share.size() == 3);
    CHECK(r.done[2].share.size() == 3);
    CHECK(r.sum() == 6);

    fleet f(backed_shards, 3);
    f.list(3);
    auto const start = [&](member_id id, std::size_t nodes) {
        f.before_construction = [&](world const& w, perdure::sharded_options o) {
            o.nodes.resize(nodes);
            perdure::restore_shards<world>(w, o, b.storage());
            return nullptr;
        };
        f.start(id);
        auto const opened = f.opening(id);
        f.before_construction = nullptr;
        return opened;
    };
    SECTION("a share of other nodes")
    {
        CHECK(start(1, 1) == errc::wrong_member);
        CHECK(start(2, 2) == errc::wrong_member);
    }
    SECTION("all shards, as perdure 0.8 gave them to the first node")
    {
        CHECK(start(1, 1) == errc::wrong_member);
        f.machines.kill("node1");
        perdure::simulation::disk_files files(f.machines.disk("node1"));
        error_code ec;
        perdure::detail::write_small_file(files, "data", "restored", {}, ec);
        REQUIRE(!ec);
        f.machines.restart("node1");
        CHECK(f.opening(1) == errc::wrong_member);
    }
    SECTION("a founder that loses its copy founds no empty shard")
    {
        REQUIRE(!start(1, 3));
        REQUIRE(!start(2, 3));
        f.machines.kill("node2");
        auto& disk = f.machines.disk("node2");
        error_code ec;
        perdure::simulation::disk_files(disk).rename("data/shard-1", "lost",
                                                     perdure::rename_mode::replace, ec);
        REQUIRE(!ec);
        f.machines.restart("node2");
        CHECK(f.opening(2) == errc::wrong_member);
    }
}

// Each would take the other for the founder of some shards, and they would found those empty.
TEST_CASE("sharded backup: a restored node founds nothing with one of perdure 0.8")
{
    perdure::detail::shard_map first;
    first.is_restored = true;
    auto const of_0_8 = perdure::hash_key(perdure::detail::node_message::encode(first)) | 1U;
    CHECK(perdure::detail::founding_digest(first) != of_0_8);
}

TEST_CASE("sharded backup: a long interval is no lag")
{
    backed_fleet b({}, 10min);
    b.f.machines.run_for(1min);
    b.add_to(0);
    b.f.machines.run_for(5min);
    CHECK(b.f[b.f[1].status().shards.at(0).leader].status().backup_age > 298s);
    CHECK(restored_fleet(b).sum() == 0);
}

TEST_CASE("sharded backup: a restore notices what the storage lacks")
{
    backed_fleet b;
    b.add_to_all();
    b.f.machines.run_for(3min);
    auto const old = b.store->objects;
    b.add_to(4);
    b.f.machines.run_for(15s);
    auto const go_back = [&](std::string const& prefix, auto const& to) {
        std::erase_if(b.store->objects, [&](auto const& o) { return o.first.starts_with(prefix); });
        for (auto const& o : to)
            if (o.first.starts_with(prefix))
                b.store->objects.insert(o);
    };
    SECTION("the end of a shard")
    {
        go_back("shard-4-", old);
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("shard 4 lags"));
    }
    SECTION("sound watermarks")
    {
        for (auto& [key, object] : b.store->objects)
            if (key.starts_with("node-2-") && !key.ends_with("catalogue"))
                object.bytes.back() ^= std::byte{1};
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("node-2-in-"));
        CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == 7);
    }
    SECTION("but perdure 0.8 wrote no watermarks")
    {
        b.store->hides_missing = GENERATE(false, true);
        go_back("cluster/", decltype(old)());
        go_back("node-", decltype(old)());
        restored_fleet r(b, {.unix_ms = GENERATE(restore_point().unix_ms, ~std::uint64_t{1})});
        CHECK(r.sum() == 7);
        CHECK(r.done[1].complete_unix_ms == 0);
    }
}

TEST_CASE("sharded backup: a frozen leader claims nothing that its successor has committed")
{
    backed_fleet b({1, 2});
    auto const led = b.led_by(3);
    b.f.machines.run_for(70s);
    b.f.machines.freeze("node3");
    b.f.machines.run_for(5s);
    auto const replaced = b.now();
    b.add_to_all();
    b.f.machines.run_for(3min);
    b.f.machines.isolate("node3");
    b.f.machines.thaw("node3");
    b.f.machines.run_for(30s);
    auto const connect = perdure::detail::connector_of(b.storage());
    perdure::detail::backup_survey survey(connect);
    survey.read_shards(backed_shards, {});
    for (auto const n : led) {
        CHECK(survey.shards().at(n).reached_ms > replaced - 70'000);
        CHECK(survey.shards().at(n).reached_ms < replaced);
    }
}

TEST_CASE("sharded backup: a drill writes nothing, and a recovery keeps the old history")
{
    backed_fleet b;
    b.add_to_all();
    b.f.machines.run_for(5min);
    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.kill(fleet::name(id));
    auto const end = b.now();
    b.f.machines.run_for(1h);
    bool const continues = GENERATE(false, true);
    auto const writes = b.store->version;
    restored_fleet r(b, {.continues_backup = continues}, 3, true);
    r.f.fill(1, 1);
    r.f.machines.run_for(90s);
    CHECK((b.store->version != writes) == continues);
    CHECK(r.f.problem(1, problem_kind::backup_failed).empty() == continues);
    CHECK(restored_fleet(b).sum() == (continues ? 7 : 6));
    restored_fleet first(b, {.history = 1});
    CHECK(first.sum() == 6);
    CHECK(first.done[1].complete_unix_ms > end - 62'000);
    CHECK(first.done[1].complete_unix_ms < end);
}

TEST_CASE("sharded backup: all nodes see an outage of the storage, and watermarks resume")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.store->fail_at = b.store->calls + 1;
    b.store->fail_count = 1'000'000'000;
    b.add_to(b.led_by(3).front());
    b.f.machines.run_for(200s);
    CHECK(b.f[1].status().backup_age == 192s);
    CHECK(b.f[3].status().backup_age > 198s);
    CHECK_THAT(b.f.problem(1, problem_kind::backup_failed), Catch::Contains("how far"));
    b.store->fail_count = 0;
    b.f.machines.run_for(30s);
    for (member_id id = 1; id <= 3; ++id)
        CHECK(b.f[id].problems().empty());
    CHECK(restored_fleet(b, {.unix_ms = b.now() - 31'000}).sum() == 1);
}

TEST_CASE("sharded backup: watermarks keep their bytes")
{
    using perdure::detail::watermarks;
    watermarks const all{1000, {{7, {0x44, 9, 0x0102}}}};
    auto const bytes = all.encode();
    CHECK(hex(bytes).substr(0, 104) == "50455244424b570a01000000e8030000000000000100000007000000"
                                       "440000000000000009000000000000000201000000000000");
    error_code ec;
    CHECK(watermarks::decode(bytes, ec) == all);
    for (std::size_t size = 0; size != bytes.size(); ++size) {
        watermarks::decode(std::span(bytes).first(size), ec);
        CHECK(ec == perdure::condition::corruption);
    }
}

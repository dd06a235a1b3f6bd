// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The backup of a cluster as one thing: its requests, its age, and how far a restore may trust it.

#include "fleet.hpp"
#include "support/hex.hpp"
#include "support/local_objects.hpp"
#include <perdure/backup/detail/backup_core.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/metrics.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/sharded/detail/backup_pace.hpp>
#include <perdure/sharded/detail/backup_survey.hpp>
#include <perdure/sharded/detail/backup_sweeper.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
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

/// The backup of perdure 0.8: each shard sends its own objects, and reads no journal.
struct backup_of_0_8 final : perdure::detail::copy_observer {
    backup_of_0_8(world const& w, perdure::detail::shard_connector c, perdure::backup_options o)
        : jobs(perdure::detail::erase_source<world>(w)),
          connect(std::move(c)),
          options(std::move(o))
    {
    }
    void on_copy(std::uint32_t shard, std::uint32_t shards,
                 std::shared_ptr<perdure::detail::state_engine> const& state) override
    {
        using namespace perdure::detail;
        all.erase(shard);
        if (!state)
            return;
        storage_factory storage = [c = connect, name = backup_name(shard, shards)] {
            return c(name);
        };
        auto own = options;
        auto const& made = all[shard] = make_backup_engine(jobs, state, storage, own);
        made->open(make_waiting<>([](error_code) {}, made->executor()));
    }
    perdure::detail::node_backup_status step(member_id, perdure::detail::shard_map const&) override
    {
        return {};
    }

    perdure::detail::any_world jobs;
    perdure::detail::shard_connector connect;
    perdure::backup_options options;
    std::map<std::uint32_t, perdure::detail::owned_engine<perdure::detail::backup_engine>> all;
};

/// Today's backup on a node whose map shows a peer of perdure 0.8.
struct backup_among_0_8 final : perdure::detail::copy_observer {
    void on_copy(std::uint32_t shard, std::uint32_t shards,
                 std::shared_ptr<perdure::detail::state_engine> const& state) override
    {
        inner->on_copy(shard, shards, state);
    }
    perdure::detail::node_backup_status step(member_id self,
                                             perdure::detail::shard_map const& map) override
    {
        auto old = map;
        old.nodes.back().own_address.clear();
        return inner->step(self, old);
    }

    std::shared_ptr<perdure::detail::shard_backups> inner;
};

/// Three nodes that back up to one object store.
struct backed_fleet {
    explicit backed_fleet(std::set<member_id> without_backup = {},
                          std::chrono::nanoseconds every = 1s,
                          std::function<void(backed_fleet&)> const& prepare = {})
        : without(std::move(without_backup))
    {
        options.every = every;
        if (prepare)
            prepare(*this);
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
        if (!of_0_8.contains(self) && !has_peer_of_0_8)
            return std::make_shared<perdure::basic_sharded_backup<world>>(w, node, storage(), own);
        auto const connect = perdure::detail::connector_of(storage());
        std::shared_ptr<perdure::detail::copy_observer> made;
        if (of_0_8.contains(self)) {
            made = std::make_shared<backup_of_0_8>(w, connect, own);
        } else {
            auto const wrapper = std::make_shared<backup_among_0_8>();
            wrapper->inner = perdure::detail::make_shard_backups(
                perdure::detail::erase_source<world>(w), connect, own);
            made = wrapper;
        }
        engine_of(node)->observe(made);
        return made;
    }

    /// The keys in the store that begin so, without catalogues.
    std::size_t objects_in(std::string const& prefix) const
    {
        return static_cast<std::size_t>(std::ranges::count_if(store->objects, [&](auto const& o) {
            return o.first.starts_with(prefix) && !o.first.ends_with("catalogue");
        }));
    }
    /// The runs in all journals.
    std::size_t runs() const
    {
        using namespace perdure::detail;
        auto const connect = connector_of(storage());
        error_code ec;
        std::size_t count = 0;
        for (auto const& j : backup_index::of(connect("cluster/")->list(ec)).journals)
            for (auto const& [number, all] :
                 backup_journal::read(
                     *connect(j.storage_name()), [](auto) { return false; }, ec)
                     .objects)
                count += all.size();
        REQUIRE(!ec);
        return count;
    }
    /// Leaves the shards' own storages.
    void forget_journals() const
    {
        std::erase_if(store->objects, [](auto const& o) { return !o.first.starts_with("shard-"); });
    }
    void kill_all()
    {
        for (member_id id = 1; id <= 3; ++id)
            f.machines.kill(fleet::name(id));
    }

    void await_even_leaders()
    {
        f.settle();
        if (f.options.shards == backed_shards)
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
    std::set<member_id> of_0_8;
    bool has_peer_of_0_8 = false;
    perdure::backup_options options;
    fleet f{backed_shards};
};

/// A new cluster from that store.
struct restored_fleet {
    explicit restored_fleet(backed_fleet const& from, restore_point const& to = {},
                            member_id nodes = 1, bool backs_up = false)
    {
        f.options.shards = from.f.options.shards;
        f.options.storage = from.f.options.storage;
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
    CHECK(b.store->version - writes <= 3ULL * 5 * 2); // The object, and its catalogue.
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
    backed_fleet b({}, 10min, [](auto& old) { old.has_peer_of_0_8 = true; });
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
    b.f.machines.run_for(13min); // The shards' own storages get all records.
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
    SECTION("an object in the middle of a journal")
    {
        b.add_to(4);
        b.f.machines.run_for(70s);
        auto const prefix = "node-" + std::to_string(b.f[1].status().shards.at(4).leader);
        REQUIRE(b.objects_in(prefix) == 2);
        auto const oldest = std::ranges::min_element(b.store->objects, {}, [&](auto const& o) {
            return std::pair(!o.first.starts_with(prefix), o.second.version);
        });
        b.store->objects.erase(oldest);
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains(prefix));
        restored_fleet accepted(b, {.accepts_lag = true});
        CHECK(accepted.sum() == 7);
        CHECK(accepted.done[1].lagging == std::vector<std::uint32_t>{4});
    }
    SECTION("sound watermarks")
    {
        for (auto& [key, object] : b.store->objects)
            if (key.starts_with("node-2-") && !key.ends_with("catalogue"))
                object.bytes.back() ^= std::byte{1};
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("node-2-in-"));
        CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == 7);
    }
}

TEST_CASE("sharded backup: a restore needs no watermarks if perdure 0.8 wrote none")
{
    backed_fleet b({}, 1s, [](auto& own) { own.of_0_8 = {1, 2, 3}; });
    b.add_to_all();
    b.f.machines.run_for(5s);
    b.store->hides_missing = GENERATE(false, true);
    for (auto const unix_ms : {restore_point().unix_ms, ~std::uint64_t{1}}) {
        restored_fleet r(b, {.unix_ms = unix_ms});
        CHECK(r.sum() == 6);
        CHECK(r.done[1].complete_unix_ms == 0);
    }
}

TEST_CASE("sharded backup: a restore without the journals is refused, unless it ends before them")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.add_to_all();
    auto const early = b.now() + 1000;
    b.f.machines.run_for(2s);
    b.add_to_all();
    b.f.machines.run_for(11min); // The shards' own storages get these.
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.kill_all();
    CHECK(restored_fleet(b).sum() == 18);

    SECTION("one shard's prefix")
    {
        error_code ec;
        auto from = b.storage()("shard-2-of-6/");
        auto const restore = [&](restore_point const& to) {
            b.f.machines.wipe("node1");
            return perdure::restore_backup(
                from, "one", to, 1, ec,
                perdure::simulation::disk_files(b.f.machines.disk("node1")));
        };
        auto const end = perdure::list_backup(from, ec).at(0).last;
        for (auto const& to : {restore_point(), {.last = end + 1}, {.unix_ms = b.now()}}) {
            restore(to);
            CHECK(ec == errc::acknowledged_data_lost);
            CHECK_THAT(ec.what(), Catch::Contains("whole prefix"));
        }
        for (auto const& to : {restore_point{.last = end}, {.unix_ms = early}}) {
            CHECK(!restore(to).lacks_journal);
            CHECK(!ec);
        }
        auto const accepted = restore({.accepts_lag = true});
        CHECK((!ec && accepted.lacks_journal && accepted.records.last == end));
    }
    SECTION("a prefix without its index")
    {
        std::erase_if(b.store->objects,
                      [](auto const& o) { return o.first.starts_with("cluster/"); });
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("with cluster/"));
        CHECK(restored_fleet(b, {.unix_ms = early}).sum() == 6);
        restored_fleet accepted(b, {.accepts_lag = true});
        CHECK(accepted.sum() == 12);
        CHECK(accepted.done[1].lagging.size() == backed_shards);
    }
}

TEST_CASE("sharded backup: a shard holds no record before its manifest names the journal")
{
    using namespace perdure::detail;
    backup_core core({});
    commit_times times;
    times.begin(2, {}, 1);
    REQUIRE(!core.open());
    core.on_inspected({.next = 2, .first_sample = 2}, {1, 2});
    core.on_claimed(false);
    auto const round = [&core](bool is_stored) {
        auto const asked = core.step({}, 1).round;
        REQUIRE(asked);
        core.on_round({}, {.restorable = {1, 1, 1}, .has_journal = is_stored});
        return asked.value().has_journal;
    };
    CHECK(!round(false));
    core.allow_holding(true);
    bool const is_stored = GENERATE(false, true);
    CHECK(round(is_stored)); // It does not wait for the next interval.
    core.on_record(2, perdure::as_bytes("a"), times);
    CHECK((core.held() != nullptr) == is_stored);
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
    survey.read_shards(backed_shards, {}, [](auto) { return true; });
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
    for (member_id id = 1; id <= 3; ++id)
        CHECK(r.f.problem(id, problem_kind::backup_failed).empty() == continues);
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

TEST_CASE("sharded backup: 64 busy shards cost two PUTs a second for each node")
{
    backed_fleet b({}, 1s, [](auto& many) { many.f.options.shards = 64; });
    b.f.machines.run_for(15s);
    auto const puts = b.store->version;
    auto const began = b.f.machines.now();
    long sent = 0, succeeded = 0;
    std::size_t objects = 0;
    for (int second = 0; second != 30; ++second) {
        for (std::uint32_t n = 0; n != 64; ++n, ++sent)
            b.f[1].async_execute(perdure::shard_key::of_shard(n), "t", 1,
                                 [&succeeded](error_code ec, long) { succeeded += ec ? 0 : 1; });
        b.f.machines.run_for(1s);
        objects = std::max(objects, b.objects_in("node-"));
        for (member_id id = 1; id <= 3; ++id)
            CHECK(b.f[id].status().backup_age < 1500ms);
    }
    REQUIRE(succeeded == sent);
    REQUIRE(b.f.machines.now() - began == 30s);
    CHECK(b.store->version - puts <= 3ULL * 30 * 2);
    CHECK(objects <= 3UL * 5);
    b.f.machines.run_for(1100ms);
    b.kill_all();
    CHECK(restored_fleet(b).sum() == sent);
}

TEST_CASE("sharded backup: the pace stays at two PUTs a second while shards send what they hold")
{
    using perdure::detail::backup_pace, perdure::detail::backup_tail;
    std::uint32_t const shards = GENERATE(1U, 64U, 500U);
    backup_pace pace({});
    perdure::time_point now{};
    std::map<std::uint32_t, backup_tail> tails;
    for (std::uint32_t n = 0; n != shards; ++n)
        tails[n] = {.fresh = {.positions = {1, 1}}, .held_bytes = 100, .held_since = now};
    double puts = 0;
    std::set<std::uint32_t> senders;
    for (auto const end = now + (shards == 500 ? 65min : 30min); now < end;
         now = pace.next_turn()) {
        auto const plan = pace.turn(now, tails, true, false);
        REQUIRE(plan.writes);
        pace.on_written();
        puts += 2;
        for (auto const n : plan.senders) {
            puts += 2 + 3.0 / 16; // With its share of a merge.
            tails[n].held_since = now;
            senders.insert(n);
        }
    }
    CHECK(puts <= 2.0 * static_cast<double>(now.time_since_epoch() / 1s + 1));
    CHECK(senders.size() == shards);

    tails[0].held_bytes = 4 * perdure::backup_options().part_bytes + 1;
    CHECK(pace.turn(now, tails, true, false).senders == std::vector<std::uint32_t>{0});
}

TEST_CASE("sharded backup: a new leader continues after the journal, with its times and keys")
{
    bool const encrypts = GENERATE(false, true);
    backed_fleet b({}, 1s, [encrypts](auto& own) {
        if (encrypts)
            own.f.options.storage.log.packing.encryption =
                std::make_shared<perdure::aes_gcm_encryption>(1,
                                                              perdure::aes_gcm_encryption::key{});
    });
    auto const packing = b.f.options.storage.log.packing;
    b.add_to_all();
    b.f.machines.run_for(15s);
    REQUIRE(!b.f.run<long>(b.f[1].async_execute("a customer", "a customer", 1)).first);
    b.f.machines.run_for(2s);
    auto const between = b.now();
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.kill_all();
    REQUIRE(b.runs() >= 7);
    CHECK(std::ranges::any_of(b.store->objects, [](auto const& o) {
              return perdure::as_text(o.second.bytes).contains("a customer");
          }) == !encrypts);
    CHECK(restored_fleet(b, {.packing = packing}).sum() == 13);
    CHECK(restored_fleet(b, {.unix_ms = between, .packing = packing}).sum() == 7);
    if (encrypts)
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("key"));

    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.restart(fleet::name(id));
    b.f.machines.run_for(30s);
    b.kill_all();
    b.forget_journals();
    CHECK(restored_fleet(b, {.packing = packing, .accepts_lag = true}).sum() == 13);
    CHECK(restored_fleet(b, {.unix_ms = between, .packing = packing}).sum() == 7);
}

TEST_CASE("sharded backup: an idle shard and a drained node pin no objects")
{
    backed_fleet b;
    b.f.start(4);
    REQUIRE(!b.f.add(4));
    b.f.settle();
    b.add_to_all();
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    REQUIRE(b.runs() >= 6);
    REQUIRE(b.objects_in("node-2-") != 0);
    b.f.machines.kill("node2");
    REQUIRE(!b.f.error_of(b.f[1].async_drain(2)));
    for (int minute = 0; minute != 13; ++minute) {
        b.f.machines.run_for(1min);
        if (minute % 6 == 0)
            CHECK(restored_fleet(b).sum() == 12);
    }
    CHECK(b.runs() == 0);
    CHECK(b.objects_in("node-2-") == 0);
    CHECK(b.objects_in("node-") <= 3);
    CHECK(b.objects_in("cluster/") == 4); // The owner, and three journals.
}

TEST_CASE("sharded backup: a node that leads nothing any more pins no runs")
{
    backed_fleet b({}, 1s, [](auto& own) { own.f.options.shards = 1; });
    b.f.machines.run_for(15s);
    b.add_to(0);
    b.f.machines.run_for(2s);
    auto const leader = b.f[1].status().shards.at(0).leader;
    bool const restarts = GENERATE(false, true);
    b.f.machines.isolate(fleet::name(leader));
    b.f.machines.run_for(20s);
    REQUIRE(b.runs() != 0);
    if (restarts)
        b.f.machines.restart(fleet::name(leader));
    b.f.machines.heal();
    b.f.machines.run_for(4min);
    REQUIRE(b.f[1].status().shards.at(0).leader != leader);
    CHECK(b.runs() == 0);
    CHECK(restored_fleet(b).sum() == 1);
}

TEST_CASE("sharded backup: a drained node's journal stays while only it has the records")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    perdure::detail::backup_index::owner const owner{b.f[1].status().identity, backed_shards, 1};
    b.without = {1, 2};
    b.kill_all();
    auto const sweep = [&] { // As if node 3 were drained.
        using perdure::detail::any_world;
        auto const w = perdure::detail::erase_source<world>(b.f.machines.world_of("node1"));
        auto const sweeper = std::make_shared<perdure::detail::backup_sweeper<any_world>>(
            w, w, perdure::detail::connector_of(b.storage()), backed_shards);
        sweeper->sweep({owner, {1, 2}, {1, 2}});
        b.f.machines.run_for(1s);
        return b.objects_in("node-3-");
    };
    auto const restart_both = [&] {
        b.f.machines.restart("node1");
        b.f.machines.restart("node2");
        b.f.machines.run_for(20s);
    };
    restart_both();
    CHECK(sweep() != 0);
    CHECK(restored_fleet(b).sum() == 6);
    b.without = {};
    restart_both();
    CHECK(sweep() == 0);
    CHECK(restored_fleet(b).sum() == 6);
}

TEST_CASE("sharded backup: a leader of perdure 0.8 continues, and so does its successor")
{
    backed_fleet b({}, 1s, [](auto& own) {
        own.f.options.storage.snapshot_every_bytes = 2000;
        own.f.options.consensus.bytes_kept = 100;
        own.of_0_8 = {1, 2, 3};
    });
    long sum = 0;
    auto const work = [&] {
        for (int round = 0; round != 3; ++round) {
            b.f.fill(1, 20);
            b.f.machines.run_for(2s);
        }
        CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == (sum += 60));
    };
    work();
    for (bool const upgrades : {true, false})
        for (member_id id = 1; id <= 3; ++id) {
            if (upgrades)
                b.of_0_8.erase(id);
            else
                b.of_0_8.insert(id);
            b.restart(id);
            work();
            CHECK(b.f.problem(id, problem_kind::backup_failed).empty());
        }
    b.forget_journals(); // Only a real leader of 0.8 removes the mark: see tests/released.
    CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == sum);
}

TEST_CASE("sharded backup: the shards have all beside a node of perdure 0.8, and after a close")
{
    bool const is_mixed = GENERATE(true, false);
    backed_fleet b({}, 1s, [is_mixed](auto& own) { own.has_peer_of_0_8 = is_mixed; });
    for (int round = 0; round != 3; ++round) {
        b.f.machines.run_for(5s);
        b.add_to_all();
    }
    b.f.machines.run_for(2s);
    CHECK((b.runs() == 0) == is_mixed);
    for (member_id id = 1; id <= 3 && !is_mixed; ++id)
        REQUIRE(!b.f.error_of(b.f[id].async_close()));
    b.kill_all();
    b.forget_journals();
    CHECK(restored_fleet(b, {.accepts_lag = !is_mixed}).sum() == 18);
}

TEST_CASE("sharded backup: a recovery stops the old cluster, whose journals go with its history")
{
    backed_fleet b({}, 1s, [](auto& own) { own.options.keep_for = 5min; });
    b.add_to_all();
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    restored_fleet r(b, {.continues_backup = true}, 3, true);
    auto const run_both = [&](std::chrono::seconds time) {
        for (; time > 0s; time -= 10s) {
            b.f.machines.run_for(10s);
            r.f.machines.run_for(10s);
        }
    };
    run_both(80s);
    b.add_to_all();
    run_both(10s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK_THAT(b.f.problem(id, problem_kind::backup_failed),
                   Catch::Contains("another history"));
        CHECK(r.f.problem(id, problem_kind::backup_failed).empty());
    }
    CHECK(restored_fleet(b).sum() == 12);
    CHECK(restored_fleet(b, {.history = 1}).sum() == 12);

    b.kill_all();
    run_both(10min);
    CHECK(b.objects_in("node-") == 3);
    CHECK(b.objects_in("cluster/") == 4);
    CHECK(restored_fleet(b).sum() == 12);
}

TEST_CASE("sharded backup: shards that lost their majority continue in a higher history")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.f.machines.kill("node2");
    b.f.machines.kill("node3");
    b.f.machines.run_for(15s);
    REQUIRE(!b.f.run<perdure::recovered_shards>(b.f[1].async_recover({2, 3})).first);
    b.add_to_all();
    b.f.machines.run_for(15s);
    CHECK(!b.f.problem(1, problem_kind::backup_failed).empty());
    CHECK(restored_fleet(b).sum() == 6);

    b.options.history = 2;
    b.f.machines.restart("node1");
    b.f.machines.run_for(30s);
    b.add_to_all();
    b.f.machines.run_for(3min);
    CHECK(b.f.problem(1, problem_kind::backup_failed).empty());
    CHECK(restored_fleet(b).sum() == 18);
    CHECK(restored_fleet(b, {.history = 1}).sum() == 6);
}

TEST_CASE("sharded backup: a recovery during the founding leaves no restored shard empty")
{
    backed_fleet b;
    b.add_to_all();
    b.f.machines.run_for(2s);
    std::set<std::size_t> counts;
    for (auto const delay : {15ms, 100ms, 300ms, 900ms}) {
        CAPTURE(delay.count());
        restored_fleet r(b, {}, 3);
        auto& machines = r.f.machines;
        REQUIRE(machines.run_until(
            [&] { return std::ranges::count(machines.disk("node3").paths(), "data/map") != 0; },
            1min));
        machines.run_for(delay);
        for (member_id id = 1; id <= 3; ++id)
            machines.crash(fleet::name(id));
        machines.restart("node3");
        auto const [ec, shards] = r.f.run<perdure::recovered_shards>(r.f[3].async_recover({1, 2}));
        REQUIRE(!ec);
        CHECK(shards.continued.size() + shards.missing.size() == backed_shards);
        for (auto const n : shards.continued)
            CHECK(r.f.run<long>(r.f[3][perdure::shard_key::of_shard(n)].async_query(&usage::sum))
                      .second == 1);
        counts.insert(shards.continued.size());
    }
    CHECK(counts.contains(2)); // Its own share.
    CHECK(counts.contains(backed_shards));
}

TEST_CASE("sharded backup: a restore mixes no histories")
{
    backed_fleet b;
    b.add_to_all();
    b.f.machines.run_for(15s);
    b.kill_all();
    auto const before = b.store->objects;
    {
        restored_fleet r(b, {.continues_backup = true}, 1, true);
        r.f.machines.run_for(15s);
    }
    for (auto const& [key, object] : before) // That cluster has died before it wrote shard 2.
        if (key.starts_with("shard-2-"))
            b.store->objects[key] = object;
    CHECK_THAT(restored_fleet(b, {.accepts_lag = true}).refusal,
               Catch::Contains("shard 2 has not begun history 2"));
    restored_fleet again(b, {.history = 1, .continues_backup = true}, 3, true);
    again.f.machines.run_for(15s);
    restored_fleet last(b);
    CHECK(last.sum() == 6);
    for (auto const& [n, shard] : last.done[1].share)
        CHECK(shard.history == 3);
}

TEST_CASE("sharded backup: nodes that go back to older disks do not continue the journal")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    std::map<std::pair<member_id, std::string>, std::vector<std::byte>> image;
    for (member_id id = 1; id <= 3; ++id)
        for (auto& disk = b.f.machines.disk(fleet::name(id)); auto const& path : disk.paths())
            image[{id, path}] = disk.contents(path);
    for (int round = 0; round != 8; ++round)
        b.add_to_all();
    b.f.machines.run_for(2s);
    b.kill_all();
    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.wipe(fleet::name(id));
    for (auto const& [file, bytes] : image)
        b.f.machines.disk(fleet::name(file.first)).put(file.second, bytes);
    for (member_id id = 1; id <= 3; ++id)
        b.f.machines.restart(fleet::name(id));
    // The first refusal is for a log that is too short, and the second for other records.
    for (int const rounds : {0, 12}) {
        for (int round = 0; round != rounds; ++round)
            for (std::uint32_t n = 0; n != backed_shards; ++n)
                REQUIRE(
                    !b.f.run<long>(b.f[1].async_execute(perdure::shard_key::of_shard(n), "u", 5))
                         .first);
        b.f.machines.run_for(20s);
        CHECK_THAT(b.f.problem(b.f[1].status().shards.at(0).leader, problem_kind::backup_failed),
                   Catch::Contains("another history"));
        CHECK(restored_fleet(b).sum() == 48);
    }
}

TEST_CASE("sharded backup: an emptied storage begins again")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.store->objects.clear();
    b.add_to_all();
    b.f.machines.run_for(30s);
    CHECK(restored_fleet(b).sum() == 12);
}

TEST_CASE("sharded backup: a restore does not take unread journals for a lag, or for perdure 0.8")
{
    backed_fleet b;
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.kill_all();
    SECTION("the store fails for a moment")
    {
        b.store->before_read = [&store = *b.store](std::string const& key) {
            if (key.starts_with("node-2-"))
                store.fail_at = store.calls + 1;
        };
        CHECK_THAT(restored_fleet(b, {.accepts_lag = true}).refusal, Catch::Contains("node-2-"));
        b.store->before_read = nullptr;
        CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == 6);
    }
    SECTION("they were not copied, or the restore may not read them")
    {
        b.store->hides_missing = GENERATE(false, true);
        std::erase_if(b.store->objects, [](auto const& o) { return o.first.starts_with("node-"); });
        CHECK_THAT(restored_fleet(b).refusal, Catch::Contains("node-"));
        CHECK(restored_fleet(b, {.accepts_lag = true}).sum() == 0);
    }
}

TEST_CASE("sharded backup: a drained node's journal goes even if it is damaged")
{
    backed_fleet b;
    b.f.start(4);
    REQUIRE(!b.f.add(4));
    b.f.settle();
    b.f.machines.run_for(15s);
    b.add_to_all();
    b.f.machines.run_for(2s);
    b.f.machines.kill("node2");
    for (auto& [key, object] : b.store->objects)
        if (key.starts_with("node-2-") && !key.ends_with("catalogue"))
            object.bytes.front() ^= std::byte{1};
    REQUIRE(!b.f.error_of(b.f[1].async_drain(2)));
    b.f.machines.run_for(3min);
    CHECK(b.objects_in("node-2-") == 0);
    CHECK(restored_fleet(b).sum() == 6);
}

TEST_CASE("sharded backup: needed_keys has a new key as soon as a restore needs it")
{
    using perdure::aes_gcm_encryption;
    auto const keys = std::make_shared<aes_gcm_encryption>(1, aes_gcm_encryption::key{});
    backed_fleet b({1, 2, 3}, 1s,
                   [&keys](auto& own) { own.f.options.storage.log.packing.encryption = keys; });
    b.without = {};
    auto const copy = std::static_pointer_cast<perdure::basic_sharded_backup<world>>(
        b.backup_of(b.f.machines.world_of("node1"), b.f[1]));
    auto const shard = b.led_by(1).front();
    auto const needed_after_command = [&] {
        b.add_to(shard);
        b.f.machines.run_for(3s);
        return copy->status().at(shard).needed_keys;
    };
    b.f.machines.run_for(15s);
    CHECK(needed_after_command() == std::set<std::uint32_t>{1});
    keys->rotate(2, {std::byte{2}});
    CHECK(needed_after_command() == std::set<std::uint32_t>{1, 2});
    auto const objects = b.objects_in("shard-");
    needed_after_command();
    CHECK(b.objects_in("shard-") == objects); // The shard holds its records again.
}

TEST_CASE("sharded backup: a journal's head keeps its bytes")
{
    using perdure::detail::journal_head;
    journal_head const all{1000, {{7, {0x44, 9, 0x0102}}}, {{7, 1, 0x44, {8, 9}, 70}}};
    auto const bytes = all.encode();
    CHECK(hex(bytes).substr(0, 200) ==
          "50455244424b4a0a0100000068000000e803000000000000"
          "0100000007000000440000000000000009000000000000000201000000000000"
          "0100000007000000010000004400000000000000"
          "080000000000000009000000000000004600000000000000");
    error_code ec;
    CHECK(journal_head::decode(bytes, ec) == all);
    for (std::size_t size = 0; size != bytes.size(); ++size) {
        journal_head::decode(std::span(bytes).first(size), ec);
        CHECK(ec == perdure::condition::corruption);
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Restores that replay the backup: onto other numbers of shards, and as of one moment.

#include "fleet.hpp"
#include "support/local_objects.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/sharded/reshard.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace resharding {

using namespace sharded_tests;
using perdure::restore_point;
using perdure::shard_keys;

struct divisible : usage {
    void keep_shard(shard_keys const& keys)
    {
        std::erase_if(totals, [&](auto const& t) { return !keys.contains(t.first); });
    }
    void serialize(auto& archive, unsigned) { archive& totals; }
};

struct letter {
    std::uint32_t from = 0, to = 0; ///< Shards.
    std::uint64_t number = 0;       ///< From 1, for each pair of shards.
    std::uint64_t clock = 0;        ///< Of the shard that says this.
    std::string account{};
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& from& to& number& clock& account& cents; }
};
struct order {
    enum kind : std::uint8_t { deposit, pay, receive, acknowledge, crash };
    kind what = deposit;
    std::string account{};
    letter about{};
    void serialize(auto& archive, unsigned) { archive& what& account& about; }
};

/// Money is in an account, or in a letter that its shard has not received.
struct bank {
    std::map<std::string, long> accounts;
    std::vector<letter> outbox;
    std::map<std::uint32_t, std::uint64_t> sent, received;
    std::uint64_t clock = 0;
    std::vector<std::uint64_t> heard;

    std::uint64_t apply(order const& o, perdure::apply_info const& info)
    {
        auto l = o.about;
        ++clock;
        if (o.what == order::deposit) {
            accounts[o.account] += l.cents;
        } else if (o.what == order::pay) {
            accounts[o.account] -= l.cents;
            auto const to = info.keys.shard_of(l.account);
            outbox.push_back({info.keys.shard(), to, ++sent[to], clock, l.account, l.cents});
        } else if (o.what == order::receive) {
            hear(l.from, l.clock);
            if (l.number == received[l.from] + 1) {
                ++received[l.from];
                accounts[l.account] += l.cents;
            }
        } else if (o.what == order::acknowledge) {
            hear(l.to, l.clock);
            std::erase_if(outbox,
                          [&](auto const& x) { return x.to == l.to && x.number == l.number; });
        } else {
            accounts[o.account] += 1'000'000;
            throw std::runtime_error("half done");
        }
        return clock;
    }
    void hear(std::uint32_t shard, std::uint64_t its)
    {
        heard.resize(std::max<std::size_t>(heard.size(), shard + 1));
        heard[shard] = std::max(heard[shard], its);
    }
    long sum() const
    {
        long all = 0;
        for (auto const& [name, cents] : accounts)
            all += cents;
        return all;
    }
    long balance(std::string const& name) const
    {
        return accounts.contains(name) ? accounts.at(name) : 0;
    }
    std::vector<letter> letters() const { return outbox; }
    void serialize(auto& archive, unsigned)
    {
        archive& accounts& outbox& sent& received& clock& heard;
    }

    std::uint64_t logical_clock() const { return clock; }
    std::span<std::uint64_t const> heard_clocks() const { return heard; }
    /// Until adopted(), the outbox has the letters for this shard's accounts, and `received` has pairs.
    void adopt(bank const& old, shard_keys const& old_keys, shard_keys const& keys)
    {
        for (auto const& account : old.accounts)
            if (keys.contains(account.first))
                accounts.insert(account);
        for (auto const& l : old.outbox)
            if (keys.contains(l.account))
                outbox.push_back(l);
        for (auto const& [from, number] : old.received)
            received[from << 16 | old_keys.shard()] = number;
    }
    void adopted(shard_keys const&)
    {
        for (auto const& l : std::exchange(outbox, {}))
            if (l.number > received[l.from << 16 | l.to])
                accounts[l.account] += l.cents;
        received.clear();
    }
    /// An idempotency key is the name of its account.
    static bool keeps_key(std::string_view key, shard_keys const& keys)
    {
        return keys.contains(key);
    }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&bank::sum, &bank::balance, &bank::letters};
};

using objects = std::shared_ptr<test::object_store>;

auto storage_in(objects const& store)
{
    return [store](std::string const& name) {
        return perdure::object_backend(test::local_client(store),
                                       {.prefix = "x/" + name, .take_over = true});
    };
}

/// A cluster of three nodes, which may begin with a restore, and may have a backup.
template <class State, class Command>
struct cluster : basic_fleet<State, Command> {
    explicit cluster(std::uint32_t shards, std::uint64_t seed = 1)
        : basic_fleet<State, Command>(shards, seed)
    {
        this->after_construction = [this](world const& w, auto& node) -> std::shared_ptr<void> {
            auto const self = engine_of(node)->options().self;
            try {
                if (auto const point = std::exchange(points[self], std::nullopt))
                    done[self] = perdure::restore_shards(node, storage_in(source), *point);
            } catch (std::exception const& e) {
                refusal = e.what();
            }
            if (!backup)
                return nullptr;
            return std::make_shared<perdure::basic_sharded_backup<world>>(
                w, node, storage_in(backup),
                perdure::backup_options{.every = every[self - 1],
                                        .unix_time_ms = [this] { return now(); }});
        };
    }

    std::uint64_t now() const
    {
        return 1'800'000'000'000 + static_cast<std::uint64_t>(this->machines.now() / 1ms);
    }
    /// Returns why the restore was refused.
    std::string restore(objects from, restore_point const& to = {})
    {
        source = std::move(from);
        this->list(3);
        for (member_id id = 1; id <= 3 && refusal.empty(); ++id) {
            points.try_emplace(id, to);
            this->start(id);
            auto const opened = this->opening(id);
            CAPTURE(opened.what(), refusal);
            REQUIRE(opened.failed() == !refusal.empty());
        }
        return refusal;
    }
    void kill_all()
    {
        for (member_id id = 1; id <= 3; ++id)
            this->machines.kill(this->name(id));
    }

    objects source, backup;
    std::array<std::chrono::seconds, 3> every{1s, 1s, 1s};
    std::map<member_id, std::optional<restore_point>> points;
    std::map<member_id, perdure::restored_shards> done;
    std::string refusal;
};

constexpr long tenants = 30;
using meter_cluster = cluster<divisible, record>;

/// Gives tenant `n` so many units, once.
template <class Fleet>
void charge(Fleet& f, auto&& state_of, std::string const& request, long expected_times)
{
    for (long n = 0; n != tenants; ++n) {
        auto const [ec, total] = f.template run<long>(
            state_of(tenant(n)).async_execute_once(request + tenant(n), record{tenant(n), n + 1}));
        REQUIRE(!ec);
        CHECK(total == expected_times * (n + 1));
    }
}
template <class State>
void charge(cluster<State, record>& f, std::string const& request, long expected_times)
{
    charge(
        f, [&f](std::string const& key) { return f[2][key]; }, request, expected_times);
}
constexpr long units_a_charge = tenants * (tenants + 1) / 2;

template <class State>
objects back_up_two_charges(std::uint32_t shards, perdure::durable_options const& storage = {})
{
    cluster<State, record> f(shards);
    f.options.storage = storage;
    f.backup = std::make_shared<test::object_store>();
    f.found(3);
    charge(f, "a", 1);
    charge(f, "b", 2);
    f.machines.run_for(5s);
    return f.backup;
}

/// Each tenant is in its shard and in no other, and both requests are remembered.
void check_two_charges(meter_cluster& f)
{
    CHECK(f.sum(1) == 2 * units_a_charge);
    charge(f, "a", 1);
    charge(f, "b", 2);
    charge(f, "c", 3);
    CHECK(!f.directories(1).contains("old-shard"));
}

TEST_CASE("reshard: a state goes onto a multiple of its shards, with its idempotency keys")
{
    perdure::durable_options storage;
    if (GENERATE(false, true)) {
        storage.snapshot_every_bytes = 500;
        storage.encrypts_copies = true;
        storage.log.packing.encryption =
            std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
    }
    auto const first = back_up_two_charges<divisible>(2, storage);
    meter_cluster f(6, 2);
    f.options.storage = storage;
    f.backup = std::make_shared<test::object_store>();
    REQUIRE(f.restore(first).empty());
    CHECK(f.done[1].share.size() + f.done[2].share.size() + f.done[3].share.size() == 6);
    check_two_charges(f);

    f.machines.restart("node1");
    f.machines.run_for(10s);
    meter_cluster again(GENERATE(6U, 12U), 3);
    again.options.storage = storage;
    REQUIRE(again.restore(f.backup).empty());
    CHECK(again.sum(1) == 3 * units_a_charge);
    charge(again, "a", 1);
}

TEST_CASE("reshard: the backup of a durable state or of a group is one shard")
{
    auto const store = std::make_shared<test::object_store>();
    fleet old;
    perdure::durable_options storage{.directory = "data"};
    if (GENERATE(false, true))
        storage.snapshot_every_bytes = 700;
    auto const fill = [&]<class Kept>(std::type_identity<Kept>, auto const& options_of) {
        struct process {
            process(world const& w, decltype(options_of()) o) : state(w, std::move(o)) {}
            Kept state;
            std::optional<perdure::basic_backup<world>> copy;
        };
        process* p = nullptr;
        old.machines.add("old", [&](world const& w) {
            auto made = std::make_shared<process>(w, options_of());
            auto const connect = [&store] { return storage_in(store)(""); };
            if constexpr (requires { made->state.address(); })
                made->copy.emplace(w, made->state, connect);
            else
                made->copy.emplace(w, made->state, connect());
            p = made.get();
            return made;
        });
        old.await([&p] { return p != nullptr; });
        bool is_open = false;
        p->state.async_open([&](error_code ec, auto const&) { is_open = !ec; });
        old.await([&is_open] { return is_open; });
        REQUIRE(!old.error_of(p->copy->async_open()));
        charge(
            old, [p](auto const&) -> Kept& { return p->state; }, "a", 1);
        charge(
            old, [p](auto const&) -> Kept& { return p->state; }, "b", 2);
        old.machines.run_for(5s);
        old.machines.kill("old");
    };
    if (GENERATE(false, true))
        fill(std::type_identity<perdure::basic_durable<divisible, record, world>>(),
             [&] { return storage; });
    else
        fill(std::type_identity<perdure::basic_replicated<divisible, record, world>>(), [&] {
            return perdure::replicated_options{
                .directory = "data",
                .self = 1,
                .members = {{1, old.machines.address("old").to_string() + ":7000"}},
                .storage = {.snapshot_every_bytes = storage.snapshot_every_bytes}};
        });
    meter_cluster f(5);
    REQUIRE(f.restore(store).empty());
    check_two_charges(f);

    cluster<usage, record> other_class(1);
    CHECK_THAT(other_class.restore(store), Catch::Contains("divisible"));
}

TEST_CASE("reshard: a restore that would put keys into wrong shards is refused")
{
    auto const plain = back_up_two_charges<usage>(2);
    CHECK_THAT((cluster<usage, record>(4).restore(plain)),
               Catch::Contains("void keep_shard(perdure::shard_keys const& keys)"));
    cluster<usage, record> same(2);
    REQUIRE(same.restore(plain).empty());
    CHECK(same.sum(1) == 2 * units_a_charge);

    auto const store = back_up_two_charges<divisible>(2);
    CHECK_THAT(meter_cluster(3).restore(store), Catch::Contains("or a multiple of it"));
    CHECK_THAT(meter_cluster(1).restore(store), Catch::Contains("or a multiple of it"));
    CHECK_THAT(meter_cluster(4).restore(store, {.continues_backup = true}),
               Catch::Contains("a new prefix"));
}

TEST_CASE("reshard: a new cluster that writes to the old prefix does not mix with the old backup")
{
    auto const store = back_up_two_charges<divisible>(2);
    meter_cluster drill(4, 2);
    drill.backup = store;
    REQUIRE(drill.restore(store).empty());
    charge(drill, "c", 3);
    drill.machines.run_for(70s);
    drill.kill_all();

    CHECK_THAT(meter_cluster(8).restore(store), Catch::Contains("backups with 2, 4 shards"));
    for (auto const shards : {2U, 4U}) {
        meter_cluster f(8, 3);
        REQUIRE(f.restore(store, {.shards = shards}).empty());
        CHECK(f.sum(1) == (shards == 2 ? 2 : 3) * units_a_charge);
    }
}

struct bank_cluster : cluster<bank, order> {
    using cluster::cluster;
    static constexpr long all_cents = tenants * 100;

    std::pair<error_code, std::uint64_t> give(perdure::shard_key key, order const& o)
    {
        return run<std::uint64_t>((*this)[1][key].async_execute(o));
    }
    void deposit_once()
    {
        for (long n = 0; n != tenants; ++n)
            REQUIRE(!run<std::uint64_t>(
                         (*this)[1][tenant(n)].async_execute_once(
                             tenant(n), order{.account = tenant(n), .about = {.cents = 100}}))
                         .first);
    }
    /// Pays, and carries letters. Some arrive twice, because their acknowledgement is lost.
    void trade(std::uint64_t seed, int rounds)
    {
        using perdure::shard_key;
        std::mt19937_64 random(seed);
        auto const anybody = [&random] { return tenant(static_cast<long>(random() % tenants)); };
        for (int round = 0; round != rounds; ++round) {
            auto const payer = anybody();
            letter const payment{.account = anybody(),
                                 .cents = 1 + static_cast<long>(random() % 97)};
            REQUIRE(!give(payer, {order::pay, payer, payment}).first);
            auto const from =
                shard_key::of_shard(static_cast<std::uint32_t>(random() % options.shards));
            for (auto l :
                 run<std::vector<letter>>((*this)[1][from].async_query(&bank::letters)).second) {
                auto const [ec, clock] = give(shard_key::of_shard(l.to), {order::receive, {}, l});
                REQUIRE(!ec);
                l.clock = clock;
                if (random() % 4 != 0)
                    REQUIRE(!give(from, {order::acknowledge, {}, l}).first);
            }
            machines.run_for(150ms);
        }
    }
};

/// Three shards, whose leaders' backups lag by up to 1, 7 and 19 seconds.
struct lagging_bank : bank_cluster {
    explicit lagging_bank(std::uint64_t seed, std::uint64_t snapshot_every_bytes = 1 << 26)
        : bank_cluster(3, seed)
    {
        options.storage.snapshot_every_bytes = snapshot_every_bytes;
        backup = std::make_shared<test::object_store>();
        every = {1s, 7s, 19s};
        found(3);
        machines.run_for(20s);
        deposit_once();
        machines.run_for(20s);
        trade(seed, 200);
    }
};

TEST_CASE("reshard: a bank keeps its sum on any number of shards, although its backups lag")
{
    auto const [seed, shards, snapshot_bytes] =
        GENERATE(table<std::uint64_t, std::uint32_t, std::uint64_t>(
            {{1, 3, 1 << 26}, {2, 3, 1500}, {3, 2, 1500}, {4, 7, 1 << 26}, {5, 1, 1500}}));
    CAPTURE(seed);
    lagging_bank old(seed, snapshot_bytes);
    old.kill_all();

    bank_cluster f(shards, seed + 1);
    f.backup = std::make_shared<test::object_store>();
    REQUIRE(f.restore(old.backup).empty());
    CHECK(f.sum(1) == bank_cluster::all_cents);
    long changed = 0, routed = 0;
    for (long n = 0; n != tenants; ++n) {
        auto const cents =
            f.run<long>(f[1][tenant(n)].async_query(&bank::balance, tenant(n))).second;
        changed += cents != 100 ? 1 : 0;
        routed += cents;
    }
    CHECK(routed == bank_cluster::all_cents);
    CHECK(changed > tenants / 2);
    f.deposit_once();
    CHECK(f.sum(1) == bank_cluster::all_cents);

    // The new cluster's clocks and backup are its own.
    f.trade(seed, 40);
    f.kill_all();
    bank_cluster again(4, seed + 2);
    REQUIRE(again.restore(f.backup).empty());
    CHECK(again.sum(1) == bank_cluster::all_cents);
}

TEST_CASE("reshard: a bank goes back to a time, and leaves out a command that threw")
{
    lagging_bank old(6);
    CHECK(old.give("t1", {order::crash, "t1"}).first == errc::apply_threw);
    old.trade(7, 20);
    auto const time = old.now();
    old.trade(8, 20);
    REQUIRE(!old.give("t1", {order::deposit, "t1", {.cents = 5}}).first);
    old.machines.run_for(40s);

    bank_cluster early(3), late(3);
    REQUIRE(early.restore(old.backup, {.unix_ms = time}).empty());
    REQUIRE(late.restore(old.backup).empty());
    CHECK(early.sum(1) == bank_cluster::all_cents);
    CHECK(late.sum(1) == bank_cluster::all_cents + 5);
    CHECK(early.done[1].complete_unix_ms <= time);
    CHECK(early.done[1].complete_unix_ms > time - 2000);

    SECTION("nodes that have restored different moments found no cluster")
    {
        bank_cluster mixed(3);
        mixed.points[2] = restore_point{.unix_ms = time};
        REQUIRE(mixed.restore(old.backup).empty());
        mixed.machines.run_for(1min);
        CHECK(mixed[1].status().identity == 0);
        CHECK_THAT(mixed.problem(1, problem_kind::no_leader), Catch::Contains("the same moment"));
    }
    SECTION("a restore without a replay, as perdure-ctl makes it, does not open")
    {
        bank_cluster f(3);
        f.before_construction = [&old](world const& w, perdure::sharded_options const& o) {
            perdure::restore_shards<world>(w, o, storage_in(old.backup));
            return nullptr;
        };
        f.list(1);
        f.start(1);
        CHECK_THAT(f.opening(1).what(), Catch::Contains("restored one by one"));
        f.before_construction = nullptr;
        f.source = old.backup;
        f.points[1] = restore_point();
        f.machines.restart("node1");
        CHECK(f.sum(1) == bank_cluster::all_cents + 5);
    }
}

} // namespace resharding

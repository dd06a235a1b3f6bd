// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Entities on one disk, in a group and on shards, in the simulator.

#include "bank.hpp"
#include "sharded/fleet.hpp"
#include "support/catch.hpp"
#include <perdure/entities.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace entity_tests;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::member_id;
using perdure::problem_kind;
using perdure::simulation::world;
using batch = perdure::event_batch<std::string>;
using texts = std::vector<std::string>;

using on_disk = perdure::durable_entities<account, command, std::string, world>;
using in_group = perdure::replicated_entities<account, command, std::string, world>;
using on_shards = perdure::sharded_entities<account, command, std::string, world>;

std::int64_t unix_time(perdure::simulation::cluster const& machines)
{
    return (500'000h + machines.now()).count();
}

/// One machine for durable entities, and three for the others.
template <class Bank>
class service {
public:
    static constexpr member_id size = std::is_same_v<Bank, on_disk> ? 1 : 3;

    explicit service(perdure::entity_options const& own = {})
    {
        for (member_id id = 1; id <= size; ++id)
            machines.add(name(id), [this, id, own](world const& w) {
                auto made = std::make_shared<Bank>(w, options_of(id), own);
                made->async_open([](error_code ec, auto const&...) { CHECK(!ec); });
                banks_[id] = made;
                return made;
            });
        machines.run_for(10s);
    }

    static std::string name(member_id id) { return "node" + std::to_string(id); }
    Bank& on(member_id id) { return *banks_.at(id).lock(); }
    auto operator[](std::string const& key) { return on(size)[key]; }

    template <class Result = bool>
    std::pair<error_code, Result> run(auto operation)
    {
        auto const got = std::make_shared<std::optional<std::pair<error_code, Result>>>();
        std::move(operation)(
            [got](error_code ec, auto const&... r) { got->emplace(ec, Result(r...)); });
        REQUIRE(machines.run_until([&] { return got->has_value(); }, 10min));
        return got->value();
    }
    template <class Result = bool>
    Result get(auto operation)
    {
        auto [ec, result] = run<Result>(std::move(operation));
        INFO(ec.what());
        REQUIRE(!ec);
        return result;
    }
    std::vector<long> bookings(std::string const& key)
    {
        return get<std::vector<long>>((*this)[key].async_query(&account::bookings));
    }
    bool has_problem(problem_kind kind)
    {
        machines.run_for(3s);
        for (member_id id = 1; id <= size; ++id)
            if (machines.is_up(name(id)) &&
                std::ranges::contains(on(id).problems(), kind, &perdure::health_problem::kind))
                return true;
        return false;
    }
    void restart_all()
    {
        for (member_id id = 1; id <= size; ++id)
            machines.restart(name(id));
        machines.run_for(10s);
    }
    /// Passes the events of all machines to `f`, until they restart.
    void consume(std::function<void(batch const&)> const& f)
    {
        for (member_id id = 1; id <= size; ++id)
            receive(on(id), f);
    }
    perdure::command_time now() const
    {
        return perdure::command_time(std::chrono::milliseconds(unix_time(machines) / 1'000'000));
    }

    std::map<member_id, std::chrono::nanoseconds> clock_errors;

private:
    static void receive(Bank& bank, std::function<void(batch const&)> const& f)
    {
        bank.async_receive("press", [&bank, f](error_code ec, batch const& events) {
            if (ec)
                return;
            f(events);
            receive(bank, f);
        });
    }

    typename Bank::options_type options_of(member_id id)
    {
        perdure::durable_options storage;
        storage.wall_clock = [this, id] { return unix_time(machines) + clock_errors[id].count(); };
        storage.snapshot_every_bytes = 2000;
        typename Bank::options_type o;
        if constexpr (size == 1) {
            o = storage;
        } else {
            o.storage = storage;
            o.self = id;
            for (member_id n = 1; n <= size; ++n) {
                auto const address = machines.address(name(n)).to_string() + ":7000";
                if constexpr (std::is_same_v<Bank, in_group>)
                    o.members.push_back({n, address});
                else
                    o.nodes.push_back({n, address});
            }
        }
        if constexpr (std::is_same_v<Bank, on_shards>)
            o.shards = 5;
        o.directory = "data";
        return o;
    }

    std::map<member_id, std::weak_ptr<Bank>> banks_;

public:
    perdure::simulation::cluster machines{1};
};

#define ON_ALL_ENGINES(name) TEMPLATE_TEST_CASE("entities: " name, "", on_disk, in_group, on_shards)

ON_ALL_ENGINES("appear with their first command, and can be listed and erased")
{
    service<TestType> s;
    CHECK(s.template get<long>(s["ann"].async_query(&account::balance)) == 0);
    CHECK(!s.template get<std::optional<account>>(s["ann"].async_get()));
    CHECK(s.template get<texts>(s.on(1).async_list()).empty());

    for (std::string const key : {"user/3", "ann", "user/1", "user/2", "user/4", "user/5", "v", ""})
        s.get(s[key].template async_execute<deposit>(7));
    CHECK(s.template get<long>(s["ann"].async_query(&account::booking, 0)) == 7);
    CHECK(s.template run<long>(s["ann"].async_query(&account::booking, 1)).first ==
          errc::query_threw);
    auto const times = [](account const& a, int factor) { return factor * a.balance(); };
    CHECK(s.template get<long>(s["ann"].async_query(times, 3)) == 21);

    s.template get<perdure::command_time>(s["user/2"].async_execute(remind{"later", 1000, 5}));
    s.get(s["user/2"].async_execute(leave{}));
    s.machines.run_for(5s);
    s.restart_all();
    auto& bank = s.on(1);
    CHECK(s.template get<texts>(bank.async_list({.prefix = "user/", .size = 3})) ==
          texts{"user/1", "user/3", "user/4"});
    CHECK(s.template get<texts>(bank.async_list({"user/", "user/4", 3})) == texts{"user/5"});
    CHECK(s.template get<texts>(bank.async_list({.size = 2})) == texts{"", "ann"});
}

ON_ALL_ENGINES("messages arrive once and in order, and then all is idle")
{
    service<TestType> s;
    std::vector<long> expected(600);
    std::iota(expected.begin(), expected.end(), 1);
    for (std::string const to : {"bob", "cid", "dan"})
        s.template get<long>(s["ann"].async_execute(pay{to, 600}));
    s.machines.run_for(20ms);
    s.restart_all();
    for (std::string const to : {"bob", "cid", "dan"})
        CHECK(s.bookings(to) == expected);

    auto const logged = [&] {
        std::uint64_t sum = 0;
        if constexpr (std::is_same_v<TestType, on_shards>)
            engine_of(s.on(1))->for_each_copy([&](auto const& c) { sum += c.status().applied; });
        else
            sum = engine_of(s.on(1))->status().applied;
        return sum;
    };
    s.template get<perdure::command_time>(s["ann"].async_execute(remind{"far", 3'600'000, 1}));
    s.machines.run_for(5s);
    auto const before = logged();
    s.machines.run_for(5min);
    CHECK(logged() == before);
}

ON_ALL_ENGINES("timers fire on time, can be replaced and cancelled, and survive a restart")
{
    using perdure::command_time;
    service<TestType> s;
    auto const set_at = s.template get<command_time>(s["ann"].async_execute(remind{"a", 900, 1}));
    CHECK(s.now() - set_at < 100ms);
    s.template get<command_time>(s["ann"].async_execute(remind{"b", 1500, 2}));
    s.template get<command_time>(s["ann"].async_execute(remind{"c", 1500, 3}));
    s.template get<command_time>(s["ann"].async_execute(remind{"b", 60'000, 4}));
    s.template get<command_time>(s["ann"].async_execute(remind{"c"}));
    s.machines.run_for(3s);
    CHECK(s.bookings("ann") == std::vector<long>{1});
    auto const fired_at = s.template get<command_time>(s["ann"].async_query(&account::booked_at));
    CHECK(fired_at >= set_at + 900ms);
    CHECK(fired_at <= set_at + 905ms);
    s.restart_all();
    CHECK(s.bookings("ann") == std::vector<long>{1});
    s.machines.run_for(1min);
    CHECK(s.bookings("ann") == std::vector<long>{1, 4});
}

TEMPLATE_TEST_CASE("entities: one wrong clock of three fires no timer early", "", in_group,
                   on_shards)
{
    auto const wrong = GENERATE(1U, 2U, 3U);
    service<TestType> s;
    s.clock_errors[wrong] = GENERATE(30min, -30min);
    s.machines.run_for(1min); // The members are idle, so their readings of other clocks grow old.
    s.template get<perdure::command_time>(s.on(wrong)["ann"].async_execute(remind{"a", 60'000, 1}));
    s.machines.run_for(30s);
    s.get(s.on(wrong)["ann"].async_execute(deposit{5}));
    s.machines.run_for(20s);
    CHECK(s.bookings("ann") == std::vector<long>{5});
    s.machines.run_for(11s);
    CHECK(s.bookings("ann") == std::vector<long>{5, 1});
}

ON_ALL_ENGINES("events wait until they are acknowledged, and keep their ids")
{
    service<TestType> s;
    for (std::string const text : {"one", "two", "three"})
        s.get(s["ann"].async_execute(announce{text}));
    s.machines.run_for(1min);
    CHECK(s.has_problem(problem_kind::consumer_stuck));

    boost::asio::cancellation_signal stop;
    std::optional<error_code> cancelled;
    s.on(1).async_receive("other",
                          boost::asio::bind_cancellation_slot(
                              stop.slot(), [&](error_code ec, batch const&) { cancelled = ec; }));
    stop.emit(boost::asio::cancellation_type::total);

    std::set<std::string> ids;
    int batches = 0;
    s.consume([&](batch const& events) {
        ++batches;
        ids.insert(events.begin()->id);
    });
    s.machines.run_for(10s);
    CHECK(cancelled == boost::asio::error::operation_aborted);
    CHECK(batches > 1);
    CHECK(batches < 30); // The pauses grow.

    s.restart_all();
    texts seen;
    auto const take = [&](batch const& events) {
        for (auto const& e : events) {
            seen.push_back(e.key + ' ' + e.value);
            ids.insert(e.id);
        }
        events.acknowledge();
    };
    s.consume(take);
    CHECK(!s.has_problem(problem_kind::consumer_stuck));
    s.restart_all();
    s.consume(take);
    s.machines.run_for(10s);
    CHECK(seen == texts{"ann one", "ann two", "ann three"});
    CHECK(ids.size() == 3);

    auto closing = s.on(1).async_receive("press");
    s.get(s.on(1).async_close());
    auto const refusal = s.template run<batch>(std::move(closing)).first;
    CHECK(refusal == errc::closed);
}

ON_ALL_ENGINES("a command that throws does nothing, and a message that throws is a dead letter")
{
    using letters = std::vector<typename TestType::dead_letter_type>;
    service<TestType> s;
    s.get(s["bob"].async_execute(freeze{}));
    CHECK(s.run(s["bob"].async_execute(deposit{5})).first == errc::apply_threw);
    CHECK(!s.has_problem(problem_kind::dead_letters));
    s.template get<long>(s["ann"].async_execute(pay{"bob", 2}));
    CHECK(s.has_problem(problem_kind::dead_letters));
    s.restart_all();
    CHECK(s.has_problem(problem_kind::dead_letters));
    CHECK(s.template get<texts>(s.on(1).async_list()) == texts{"ann", "bob"});

    s.get(s["bob"].async_execute(freeze{false}));
    s.template get<long>(s["ann"].async_execute(pay{"bob", 1}));
    auto const all = s.template get<letters>(s.on(1).async_dead_letters());
    REQUIRE(all.size() == 2);
    CHECK(all[0].sender + ' ' + all[0].key + ": " + all[0].reason == "ann bob: bob is frozen");
    CHECK(s.get(s.on(1).async_drop(all[0])));
    CHECK(s.get(s.on(1).async_repeat(all[1])));
    CHECK(!s.get(s.on(1).async_repeat(all[1])));
    CHECK(!s.has_problem(problem_kind::dead_letters));
    CHECK(s.bookings("bob") == std::vector<long>{1, 2});
}

ON_ALL_ENGINES("idempotency keys belong to their entity, and do not keep an overload")
{
    service<TestType> s({.waiting_max = 2});
    for (int round = 0; round != 2; ++round) {
        for (int n = 0; n != 12; ++n) // Some share a shard.
            s.get(s[std::to_string(n)].async_execute_once("request", deposit{n}));
        s.machines.run_for(1s);
    }
    for (int n = 0; n != 12; ++n)
        CHECK(s.bookings(std::to_string(n)) == std::vector<long>{n});
    CHECK(s.run(s["1"].async_execute_once("request", deposit{9})).first == errc::key_reused);
    CHECK(s.run(s["1"].async_execute_once("", deposit{9})).first ==
          boost::asio::error::invalid_argument);

    s.get(s["ann"].async_execute(announce{"one"}));
    s.get(s["ann"].async_execute(announce{"two"}));
    for (member_id id = 1; id <= s.size; ++id) {
        auto const refused =
            s.run(s.on(id)["ann"].async_execute_once("k", announce{"three"})).first;
        CHECK(refused == errc::overloaded);
        CHECK_THAT(refused.what(), Catch::Contains("waiting_max"));
    }
    CHECK(s.template get<long>(s["ann"].async_execute(pay{"bob", 1})) ==
          -1); // Another destination.
    texts seen;
    s.consume([&](batch const& events) {
        for (auto const& e : events)
            seen.push_back(e.value);
        events.acknowledge();
    });
    s.machines.run_for(1s);
    s.get(s["ann"].async_execute_once("k", announce{"three"}));
    s.get(s["ann"].async_execute_once("k", announce{"three"}));
    s.machines.run_for(1s);
    CHECK(seen == texts{"one", "two", "three"});
}

#undef ON_ALL_ENGINES

using fleet = sharded_tests::basic_fleet<account, command, on_shards>;

/// A key of this shard.
std::string key_in(perdure::shard_keys const& shard)
{
    for (int n = 0;; ++n)
        if (auto key = "k" + std::to_string(n); shard.contains(key))
            return key;
}

TEST_CASE("entities: messages wait for a shard that is away, and calls from a client work")
{
    fleet f(6);
    f.options.copies = 1;
    f.options.threads = GENERATE(1U, 2U);
    f.options.patience = 2s;
    f.options.storage.wall_clock = [&f] { return unix_time(f.machines); };
    f.found(3);
    f.start(0);
    auto const voters = f.voters();
    auto const key_on = [&](member_id id) {
        auto const shard = std::ranges::find(voters, std::vector{id}) - voters.begin();
        return key_in({static_cast<std::uint32_t>(shard), 6});
    };
    auto const from = key_on(1), to = key_on(3);
    f.machines.crash(f.name(3));
    CHECK(!f.run<long>(f[0][from].async_execute(pay{to, 3})).first);
    f.await([&] { return !f.problem(1, problem_kind::messages_wait).empty(); });
    f.machines.restart(f.name(3));
    f.await([&] { return f.problem(1, problem_kind::messages_wait).empty(); });
    CHECK(f.run<std::vector<long>>(f[0][to].async_query(&account::bookings)).second ==
          std::vector<long>{1, 2, 3});
    CHECK(f.run<batch>(f[0].async_receive("press")).first == boost::asio::error::invalid_argument);
}

TEST_CASE("entities: a copy that fetches a snapshot has all of them")
{
    fleet f(1);
    f.options.copies = 1;
    f.options.storage.snapshot_every_bytes = 500;
    f.options.consensus.bytes_kept = 100;
    f.found(3);
    for (int n = 0; n != 100; ++n)
        REQUIRE(!f.error_of(f[1][std::to_string(n)].async_execute(deposit{n})));
    auto const holder = f.voters().at(0).at(0);
    auto& other = f[holder % 3 + 1];
    REQUIRE(!f.error_of(other.async_drain(holder)));
    CHECK(f.run<texts>(other.async_list()).second.size() == 100);
}

TEST_CASE("entities: a shard that continues from an older copy loses no new message")
{
    fleet f(2);
    f.options.storage.wall_clock = [&f] { return unix_time(f.machines); };
    f.options.copies = 3;
    f.found(5);
    auto const voters = f.voters();
    // Two copies of the first shard go, and the second shard keeps its majority.
    auto lost = voters[0];
    std::ranges::stable_partition(lost,
                                  [&](auto id) { return !std::ranges::contains(voters[1], id); });
    auto const heir = lost.back();
    lost.pop_back();
    REQUIRE(!std::ranges::contains(voters[1], lost.front()));
    auto const from = key_in({0, 2}), to = key_in({1, 2});

    f.machines.crash(f.name(heir));
    f.machines.run_for(5s);
    REQUIRE(!f.run<long>(f[lost[0]][from].async_execute(pay{to, 20})).first);
    f.machines.run_for(5s);
    for (auto const id : lost)
        f.machines.crash(f.name(id));
    f.machines.restart(f.name(heir));
    f.machines.run_for(20s);
    REQUIRE(!f.run<perdure::recovered_shards>(f[heir].async_recover(lost)).first);
    CHECK(f.run<long>(f[heir][from].async_execute(pay{to, 2})) == std::pair(error_code(), -3L));
    f.machines.run_for(5s);
    CHECK(f.run<long>(f[heir][to].async_query(&account::balance)).second == 210 + 3);
}

} // namespace

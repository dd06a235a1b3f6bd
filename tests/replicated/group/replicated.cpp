// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct counter {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

using member = basic_replicated<counter, long, simulation::world>;

simulation::options network()
{
    simulation::options o;
    o.network.delay_min = 100us;
    o.network.delay_tail = 2ms;
    o.disk.sync_tail = 1ms;
    return o;
}

struct outcome {
    std::optional<error_code> ec{};
    long value = 0;
};

// A group of simulated machines, asked from outside.
struct group : simulated_group<> {
    explicit group(std::uint64_t seed, member_id count = 3,
                   simulation::options const& o = network())
        : simulated_group(seed, o)
    {
        install(count, [this](simulation::world const& w, replicated_options given) {
            auto const id = given.self;
            given.group = "counters";
            given.patience = 5s;
            given.joins = joins;
            given.storage.snapshot_every_bytes = snapshot_every_bytes;
            if (message_bytes_max != 0)
                given.network.message_bytes_max = message_bytes_max;
            given.storage.on_event = [this](durable_event const& e) { events.push_back(e); };
            auto m = std::make_shared<member>(w, std::move(given));
            opened.erase(id);
            m->async_open([this, id](error_code ec, replicated_report const& r) {
                opened[id] = {ec, r};
            });
            return m;
        });
    }

    /// A member that is up, when it has opened.
    member& at(member_id id)
    {
        REQUIRE(machines.run_until([&] { return opened.contains(id); }, 10s));
        INFO(opened[id].second);
        REQUIRE(!opened[id].first);
        return *process_of<member>(id);
    }

    std::shared_ptr<outcome> execute(member_id at_, long by)
    {
        auto o = std::make_shared<outcome>();
        at(at_).async_execute(by, [o](error_code ec, long v) { *o = {ec, v}; });
        return o;
    }
    std::shared_ptr<outcome> query(member_id at_)
    {
        auto o = std::make_shared<outcome>();
        at(at_).async_query([](counter const& c) { return c.value; },
                            [o](error_code ec, long v) {
                                *o = {ec, v};
                            });
        return o;
    }
    bool done(std::shared_ptr<outcome> const& o, simulation::duration limit = 20s)
    {
        return machines.run_until([&] { return o->ec.has_value(); }, limit);
    }
    /// The result of a command that has to succeed.
    long add_at(member_id where, long by)
    {
        auto const o = execute(where, by);
        REQUIRE(done(o));
        INFO(at(where).status());
        REQUIRE(!*o->ec);
        return o->value;
    }
    long ask(member_id where)
    {
        auto const o = query(where);
        REQUIRE(done(o));
        INFO(at(where).status());
        REQUIRE(!*o->ec);
        return o->value;
    }
    std::uint64_t joins = 0;
    /// Starts another member, which the others take in.
    void grow(member_id by)
    {
        if (by % 2 == 0) { // One or two founders would be no majority.
            joins = at(1).status().identity;
            for (member_id id = 1; id != by; ++id) {
                opened.erase(id);
                machines.restart(name(id));
                at(id);
            }
            joins = 0;
        }
        listed.push_back(address_of(by));
        add_machine(by);
        REQUIRE(!error_of(at(1).async_add_member(listed.back(), member_role::voter)));
    }
    /// Its disk is replaced.
    void lose(member_id id)
    {
        machines.crash(name(id));
        machines.wipe(name(id));
        machines.restart(name(id));
    }
    member_id leader()
    {
        member_id found = 0;
        REQUIRE(machines.run_until(
            [&] {
                for (auto const& [id, ignored] : opened)
                    if (auto const m = process_of<member>(id); m && m->status().leader == id)
                        found = id;
                return found != 0;
            },
            10s));
        return found;
    }

    std::uint64_t snapshot_every_bytes = 64 << 20;
    std::uint32_t message_bytes_max = 0;
    std::map<member_id, std::pair<error_code, replicated_report>> opened;
    std::vector<durable_event> events;
};

} // namespace

TEST_CASE("replicated: commands from any member have one order, and queries see them",
          "[replicated][sim]")
{
    group g(1);
    CHECK(g.add_at(1, 5) == 5);
    CHECK(g.add_at(2, 6) == 11);
    CHECK(g.add_at(3, 7) == 18);
    for (member_id id = 1; id <= 3; ++id)
        CHECK(g.ask(id) == 18);
    auto const s = g.at(1).status();
    CHECK(s.leader != 0);
    CHECK(s.members.size() == 3);
}

TEST_CASE("replicated: the group survives the loss of its leader, and of all machines' power",
          "[replicated][sim]")
{
    group g(2);
    long sum = 0;
    for (int round = 0; round != 5; ++round) {
        CHECK(g.add_at(1, 1) == ++sum);
        auto const leader = g.leader();
        g.machines.crash(group::name(leader));
        member_id const other = leader % 3 + 1;
        CHECK(g.add_at(other, 1) == ++sum);
        g.machines.restart(group::name(leader));
        CHECK(g.ask(leader) == sum);
    }
    for (member_id id = 1; id <= 3; ++id)
        g.machines.crash(group::name(id));
    for (member_id id = 1; id <= 3; ++id)
        g.machines.restart(group::name(id));
    CHECK(g.ask(1) == sum);
    CHECK(g.events.empty());
}

TEST_CASE("replicated: without a majority a command says whether it may have had an effect",
          "[replicated][sim]")
{
    group g(3);
    CHECK(g.add_at(1, 1) == 1);
    auto const leader = g.leader();
    member_id const other = leader % 3 + 1, third = other % 3 + 1;
    g.machines.isolate(group::name(leader));
    auto const sent = g.execute(leader, 10); // It still leads, as far as it knows.
    REQUIRE(g.done(sent));
    CHECK(*sent->ec == errc::timed_out);
    auto const kept = g.execute(leader, 100);
    REQUIRE(g.done(kept));
    CHECK(*kept->ec == errc::unavailable);
    auto const asked = g.query(leader);
    REQUIRE(g.done(asked));
    CHECK(*asked->ec == errc::unavailable);
    CHECK(g.at(leader).status().leader == 0);
    CHECK(!g.at(leader).status().why_no_leader.empty());
    CHECK(g.add_at(other, 1) == 2);
    g.machines.heal();
    // It was on its way, and its member lives: it takes effect after all.
    CHECK(g.machines.run_until([&] { return g.at(third).state().value == 12; }, 10s));
    CHECK(g.ask(leader) == 12);
}

TEST_CASE("replicated: a machine with an empty disk takes the place of the one before",
          "[replicated][sim]")
{
    group g(4);
    g.snapshot_every_bytes = 2000;
    for (member_id id = 1; id <= 3; ++id)
        g.machines.restart(group::name(id));
    long sum = 0;
    for (int i = 0; i != 300; ++i)
        CHECK(g.add_at(1 + static_cast<member_id>(i) % 3, 1) == ++sum);
    g.machines.crash("c");
    g.machines.wipe("c");
    g.machines.restart("c");
    CHECK(g.ask(3) == sum);
    REQUIRE(g.machines.run_until(
        [&] {
            auto const s = g.at(1).status();
            return s.members[2].role == member_role::voter && s.members[2].lag == 0;
        },
        20s));
    g.machines.crash("b"); // So the new one is needed.
    CHECK(g.add_at(1, 1) == ++sum);
    CHECK(g.events.empty());
}

TEST_CASE("replicated: snapshot_every_bytes counts the memory of small commands",
          "[replicated][sim]")
{
    group g(4, 1);
    g.snapshot_every_bytes = 200'000; // 2500 commands have fewer bytes, and take more memory.
    auto const execute_and_restart = [&] {
        for (int i = 0; i != 1249; ++i)
            g.execute(1, 1);
        g.add_at(1, 1);
        g.machines.run_for(1s);
        g.machines.restart("a");
        return g.ask(1);
    };
    g.machines.restart("a");
    REQUIRE(g.ask(1) == 0);
    CHECK(execute_and_restart() == 1250);
    CHECK(g.opened[1].second.loaded == 0);
    CHECK(execute_and_restart() == 2500); // The replayed commands count too.
    CHECK(g.opened[1].second.loaded != 0);
}

TEST_CASE("replicated: members come and go, and one lets another lead", "[replicated][sim]")
{
    group g(5);
    CHECK(g.add_at(1, 1) == 1);
    g.listed.push_back(g.address_of(4));
    g.add_machine(4);

    CHECK(!g.error_of(g.at(2).async_add_member(g.listed.back(), member_role::voter)));
    CHECK(g.ask(4) == 1);
    for (member_id id = 4; id != 0; --id) {
        CHECK(!g.error_of(g.at(1).async_hand_over(id)));
        CHECK(g.at(1).status().leader == id);
    }
    CHECK(g.error_of(g.at(3).async_hand_over(9)) == asio::error::invalid_argument);
    CHECK(!g.error_of(g.at(2).async_remove_member(1)));
    CHECK(g.add_at(4, 1) == 2);
    CHECK(g.at(4).status().members.size() == 3);
}

TEST_CASE("replicated: a leader whose process is killed leaves hardly a pause", "[replicated][sim]")
{
    group g(3);
    for (long round = 1; round <= 10; ++round) {
        CHECK(g.add_at(1, 1) == 2 * round - 1);
        auto const leader = g.leader();
        g.machines.kill(group::name(leader));
        auto const before = g.machines.now();
        CHECK(g.add_at(leader % 3 + 1, 1) == 2 * round);
        CHECK(g.machines.now() - before < 100ms); // A third of the election timeout.
        g.machines.restart(group::name(leader));
        CHECK(g.ask(leader) == 2 * round);
        g.machines.run_for(1s);
    }
}

TEST_CASE("replicated: a member whose port is taken says so", "[replicated][sim]")
{
    group g(1, 1);
    CHECK(g.add_at(1, 1) == 1);
    member second(g.machines.world_of("a"), {.directory = "other", .self = 1, .members = g.listed});
    std::optional<std::string> detail;
    second.async_open([&](error_code ec, replicated_report const& r) {
        CHECK(ec == asio::error::address_in_use);
        detail = r.detail;
    });
    g.machines.run_for(1s);
    CHECK(detail == "listening at " + g.listed[0].address);
}

TEST_CASE("replicated: closing the leader leaves no pause", "[replicated][sim]")
{
    group g(6);
    CHECK(g.add_at(1, 1) == 1);
    auto const leader = g.leader();
    auto closed = std::make_shared<outcome>();
    g.at(leader).async_close([closed](error_code ec) { closed->ec = ec; });
    REQUIRE(g.done(closed));
    CHECK(!*closed->ec);
    auto const before = g.machines.now();
    CHECK(g.add_at(leader % 3 + 1, 1) == 2);
    CHECK(g.machines.now() - before < 300ms);
    g.machines.restart(group::name(leader));
    CHECK(g.ask(leader) == 2);
}

TEST_CASE("replicated: a member that closes under load saves all commands that it has applied",
          "[replicated][sim]")
{
    group g(GENERATE(1U, 2U, 3U));
    long count = 0;
    for (member_id id = 1; id <= 3; ++id) {
        auto const other = id % 3 + 1;
        g.add_at(id, 1);
        auto const closed = std::make_shared<outcome>();
        g.at(id).async_close([closed](error_code ec) { closed->ec = ec; });
        for (++count; !closed->ec; ++count)
            g.add_at(other, 1);
        CHECK(!*closed->ec);
        auto const applied = g.at(id).status().applied;
        g.opened.erase(id);
        g.machines.restart(group::name(id));
        CHECK(g.ask(id) == count);
        CHECK(g.opened[id].second.loaded == applied);
    }
}

TEST_CASE("replicated: another object can open the directory of a closed member",
          "[replicated][sim]")
{
    simulation::cluster machines(3);
    replicated_options const o{.directory = "state",
                               .self = 1,
                               .members = {{1, machines.address("a").to_string() + ":7000"}}};
    std::array<member*, 2> objects{};
    machines.add("a", [&](simulation::world const& w) {
        auto both = std::array{std::make_shared<member>(w, o), std::make_shared<member>(w, o)};
        objects = {both[0].get(), both[1].get()};
        return both;
    });
    machines.run_for(1ms);
    auto const wait = [&](auto operation) {
        std::optional<error_code> end;
        std::move(operation)([&](error_code ec, auto const&...) { end = ec; });
        REQUIRE(machines.run_until([&] { return end.has_value(); }, 10s));
        return *end;
    };
    for (auto* const m : objects) {
        REQUIRE(wait(m->async_open()) == error_code());
        REQUIRE(wait(m->async_execute(1)) == error_code());
        REQUIRE(wait(m->async_close()) == error_code());
    }
    CHECK(objects[1]->state().value == 2);
}

TEST_CASE("replicated: a member may be taken in before it is started", "[replicated][sim]")
{
    group g(7);
    CHECK(g.add_at(1, 1) == 1);
    g.listed.push_back(g.address_of(4));
    outcome taken_in;
    g.at(1).async_add_member(g.address_of(4), member_role::voter,
                             [&](error_code ec) { taken_in.ec = ec; });
    g.machines.run_for(2s);
    CHECK(!taken_in.ec);
    g.add_machine(4);
    REQUIRE(g.machines.run_until([&] { return taken_in.ec.has_value(); }, 10s));
    CHECK(!*taken_in.ec);
    CHECK(g.ask(4) == 1);
}

TEST_CASE("replicated: who leaves hears of it, even after a restart", "[replicated][sim]")
{
    group g(10, 4);
    CHECK(g.add_at(1, 1) == 1);
    CHECK(!g.error_of(g.at(4).async_remove_member(4)));
    CHECK(g.at(4).status().members.size() == 3);
    g.machines.crash("c");
    CHECK(!g.error_of(g.at(1).async_remove_member(3)));
    g.machines.restart("c");
    auto const& removed = g.at(3);
    CHECK(g.machines.run_until([&] { return removed.status().members.size() == 2; }, 10s));
    CHECK(g.add_at(1, 1) == 2);
    CHECK(g.at(1).status().members.size() == 2);
}

TEST_CASE("replicated: who has lost its disk founds no second group", "[replicated][sim]")
{
    group g(11, 1);
    auto const first = g.listed;
    CHECK(g.add_at(1, 100) == 100);
    g.grow(2);
    g.grow(3);
    g.listed = first; // Its options name itself alone, as on the first day.
    g.lose(1);
    auto const& replaced = g.at(1);
    CHECK(g.machines.run_until([&] { return replaced.state().value == 100; }, 20s));
    CHECK(g.add_at(1, 1) == 101);
    CHECK(g.ask(3) == 101);
}

TEST_CASE("replicated: a member with an empty disk joins although all others on its list have left",
          "[replicated][sim]")
{
    group g(12, 2);
    auto const first = g.listed;
    CHECK(g.add_at(1, 100) == 100);
    g.grow(3);
    g.grow(4);
    CHECK(!g.error_of(g.at(3).async_remove_member(1)));
    g.machines.crash("a");
    g.listed = first;
    g.lose(2);
    auto const& replaced = g.at(2);
    CHECK(g.machines.run_until([&] { return replaced.state().value == 100; }, 20s));
}

TEST_CASE("replicated: a change of members that has completed counts, whoever is lost next",
          "[replicated][sim]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        INFO("seed " << seed);
        group grown(seed, 2);
        CHECK(grown.add_at(1, 1) == 1);
        grown.grow(3);
        grown.machines.crash("a");
        CHECK(grown.add_at(2, 1) == 2);

        group shrunk(seed, 4);
        CHECK(shrunk.add_at(1, 1) == 1);
        REQUIRE(!shrunk.error_of(shrunk.at(1).async_hand_over(1)));
        REQUIRE(!shrunk.error_of(shrunk.at(1).async_remove_member(4)));
        shrunk.machines.crash("d");
        shrunk.machines.crash("a");
        CHECK(shrunk.add_at(2, 1) == 2);

        group pair(seed, 2);
        CHECK(pair.add_at(1, 1) == 1);
        REQUIRE(!pair.error_of(pair.at(1).async_remove_member(2)));
        pair.machines.crash("b");
        pair.machines.crash("a");
        pair.opened.clear();
        pair.machines.restart("a");
        CHECK(pair.add_at(1, 1) == 2);
    }
}

TEST_CASE("replicated: followers apply a lone command a millisecond after the leader",
          "[replicated][sim]")
{
    simulation::options o;
    o.network.delay_min = 100us;
    o.network.delay_tail = 1us;
    group g(1, 3, o);
    auto const leader = g.leader();
    for (long value = 1; value != 10; ++value) {
        REQUIRE(g.add_at(leader, 1) == value);
        g.machines.run_for(1200us);
        for (member_id id = 1; id <= 3; ++id)
            CHECK(g.at(id).state().value == value);
        g.machines.run_for(10ms);
    }
}

TEST_CASE("replicated: handing over delays commands by one round trip", "[replicated][sim]")
{
    simulation::options o; // A message takes a millisecond, and disks hardly any time.
    o.network.delay_min = 1ms;
    o.network.delay_tail = 1us;
    o.disk.write_min = o.disk.write_tail = o.disk.sync_min = o.disk.sync_tail = 1us;
    group g(1, 3, o);
    CHECK(g.add_at(1, 1) == 1);
    REQUIRE(!g.error_of(g.at(1).async_hand_over(1)));
    for (member_id at = 1; at <= 3; ++at) {
        auto const longest = [&] {
            simulation::duration most{};
            for (int i = 0; i != 20; ++i) {
                auto const from = g.machines.now();
                g.add_at(at, 1);
                most = std::max<simulation::duration>(most, g.machines.now() - from);
            }
            return most;
        };
        auto const before = longest();
        g.at(1).async_hand_over(2, [](error_code ec) { CHECK(!ec); });
        auto const delayed = longest();
        CHECK(g.leader() == 2);
        // Depending on the moment, the old leader's own commands take a second one.
        CHECK(delayed < std::max(before, longest()) + (at == 1 ? 4100us : 2100us));
        REQUIRE(!g.error_of(g.at(2).async_hand_over(1)));
        g.machines.run_for(1s);
    }
}

TEST_CASE("replicated: a group whose members have all moved finds itself", "[replicated][sim]")
{
    group g(13);
    CHECK(g.add_at(1, 1) == 1);
    for (member_id id = 1; id <= 3; ++id)
        g.machines.crash(group::name(id));
    for (auto& m : g.listed)
        m.address.back() = '1';
    for (member_id id = 1; id <= 3; ++id)
        g.machines.restart(group::name(id));
    CHECK(g.add_at(2, 1) == 2);
}

TEST_CASE("replicated: members whose disks are full for a while wait, and go on",
          "[replicated][sim]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        INFO("seed " << seed);
        auto o = network();
        o.disk.no_space = 0.05;
        group g(seed, 3, o);
        g.snapshot_every_bytes = 4096;
        for (member_id id = 1; id <= 3; ++id) {
            REQUIRE(g.machines.run_until([&] { return g.opened.contains(id); }, 10s));
            if (g.opened[id].first == errc::no_space) // Then the program is told.
                g.machines.restart(group::name(id--));
        }
        long sum = 0;
        for (int i = 0; i != 200; ++i) {
            auto const c = g.execute(static_cast<member_id>(1 + i % 3), 1);
            REQUIRE(g.done(c));
            INFO(g.process_of<member>(1)->status());
            REQUIRE(*c->ec == error_code());
            CHECK(c->value == ++sum);
        }
        CHECK(g.machines.counters()[simulation::event::disk_full] != 0);
        for (member_id id = 1; id <= 3; ++id)
            CHECK(g.ask(id) == sum);
    }
}

struct deposit {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct withdrawal : deposit {};
struct account {
    long cents = 0;
    long apply(auto const& command)
    {
        return std::visit([this](deposit const& d) { return cents += d.cents; }, command);
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

/// How a member opens whose program has these commands.
template <class... Commands>
replicated_report open_with(simulation::cluster& machines)
{
    using program = basic_replicated<account, std::variant<Commands...>, simulation::world>;
    program one(machines.world_of("a"), {.directory = "state", .self = 1, .members = {{1, ""}}});
    std::optional<replicated_report> opened;
    one.async_open([&](error_code ec, replicated_report r) {
        CHECK(bool(ec) == !r.detail.empty());
        opened = std::move(r);
    });
    REQUIRE(machines.run_until([&] { return opened.has_value(); }, 20s));
    return *opened;
}

TEST_CASE("replicated: a program that would read old commands as others is refused",
          "[replicated][sim]")
{
    simulation::cluster machines(17);
    machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    machines.run_for(1s);
    CHECK(open_with<deposit>(machines).detail.empty());
    CHECK(open_with<deposit, withdrawal>(machines).detail.empty());
    CHECK(open_with<withdrawal, deposit>(machines).detail.find("stands at another place") !=
          std::string::npos);
    CHECK(open_with<deposit, withdrawal>(machines).detail.empty());
}

TEST_CASE("replicated: the directory of a durable state is refused and stays as it is",
          "[replicated][sim]")
{
    using lone_state = basic_durable<counter, long, simulation::world>;
    simulation::cluster machines(9);
    bool grouped = false, done = false;
    long value = 0;
    machines.add("a", [&](simulation::world const& w) -> std::shared_ptr<void> {
        if (grouped) {
            auto m = std::make_shared<member>(
                w, replicated_options{
                       .directory = "state", .self = 1, .members = {{1, "10.0.0.1:7000"}}});
            m->async_open([&](error_code ec, replicated_report const& r) {
                CHECK(ec == errc::wrong_type);
                CHECK(r.detail.find("none of a replicated state") != std::string::npos);
                done = true;
            });
            return m;
        }
        auto s = std::make_shared<lone_state>(w, durable_options{.directory = "state"});
        s->async_open([&, s = s.get()](error_code opened, auto const&) {
            REQUIRE(!opened);
            s->async_execute(1, [&](error_code ec, long v) {
                CHECK(!ec);
                value = v;
                done = true;
            });
        });
        return s;
    });
    for (bool const next : {true, false, false}) {
        REQUIRE(machines.run_until([&] { return done; }, 10s));
        machines.crash("a");
        grouped = next;
        done = false;
        machines.restart("a");
    }
    REQUIRE(machines.run_until([&] { return done; }, 10s));
    CHECK(value == 3);
}

namespace {

/// Commands a second of so many groups on the same three machines, each with 32 under way.
std::size_t rate_of(std::size_t groups, bool apart)
{
    simulation::options o;
    o.network.delay_min = 100us;
    o.network.delay_tail = 100us;
    o.disk.sync_min = 2ms;
    o.disk.sync_tail = 100us;
    simulated_group<> three(1, o);
    auto& machines = three.machines;
    std::vector<std::weak_ptr<member>> given;
    std::size_t done = 0;
    std::function<void(std::size_t)> give = [&](std::size_t g) {
        if (auto const m = given[g].lock())
            m->async_execute(1, [&, g](error_code ec, long) {
                CHECK(!ec);
                ++done;
                give(g);
            });
    };
    three.install(3, [&](simulation::world const& w, replicated_options r) {
        auto all = std::make_shared<std::vector<std::shared_ptr<member>>>();
        for (std::size_t g = 0; g != groups; ++g) {
            r.directory = "group-" + std::to_string(g);
            r.members = three.addresses(3, 7000 + static_cast<int>(g));
            all->push_back(std::make_shared<member>(apart ? w.apart() : w, r));
            all->back()->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            if (r.self == 1)
                given.push_back(all->back());
        }
        return all;
    });
    machines.run_for(3s);
    for (std::size_t g = 0; g != groups; ++g)
        for (int i = 0; i != 32; ++i)
            give(g);
    auto const parts = by_depth(1u, 5u, 20u); // Of a second.
    machines.run_for(1000ms / parts);
    done = 0;
    machines.run_for(1000ms / parts);
    return done * parts;
}

} // namespace

TEST_CASE("replicated: 16 groups do at least 12 times the commands of one", "[replicated][sim]")
{
    auto const one = rate_of(1, true);
    CHECK(one > 1000);
    CHECK(rate_of(16, true) >= 12 * one);
    CHECK(rate_of(16, false) < 12 * one); // They wait for one another's disks.
}

namespace {

using single = basic_durable<counter, long, simulation::world>;

/// Machine `a`, with a durable state that becomes the first member of a group, and others that join it.
struct grown_group : simulated_group<> {
    explicit grown_group(std::uint64_t seed) : simulated_group(seed, network())
    {
        install(1,
                [this](simulation::world const& w,
                       replicated_options const& given) -> std::shared_ptr<void> {
                    if (founded || given.self != 1)
                        return start(w, given.self);
                    auto s = std::make_shared<single>(w, durable_options{.directory = "alone"});
                    s->async_open([](error_code ec, durable_report const&) { CHECK(!ec); });
                    return s;
                });
        machines.run_for(1s);
    }
    simulation::world world() { return machines.world_of("a"); }
    single& alone() const { return *process_of<single>(1); }
    member& at(member_id id) const { return *process_of<member>(id); }
    std::shared_ptr<member> start(simulation::world const& w, member_id id)
    {
        auto o = options(id);
        if (id != 1)
            o.members.push_back(address_of(1));
        else
            o.members = addresses(3);
        auto m = std::make_shared<member>(w, o);
        m->async_open([](error_code ec, replicated_report const& r) {
            INFO(r);
            CHECK(!ec);
        });
        return m;
    }
    void join(member_id id)
    {
        listed.push_back(address_of(id));
        add_machine(id);
        CHECK(!error_of(at(1).async_add_member(listed.back(), member_role::voter)));
    }
    replicated_options options(member_id self)
    {
        return {.directory = "shared", .self = self, .members = {address_of(self)}};
    }
    error_code found(std::string directory = "shared")
    {
        auto first = options(1);
        first.directory = std::move(directory);
        return error_of([&](auto done) { async_found_group(world(), alone(), first, done); });
    }
    /// The result of a client's command, which any member or the durable state may get.
    template <class Driver>
    std::pair<error_code, long> once(Driver& d, client_command from, long by)
    {
        return wait_for<long>(d.async_execute_once(from, by));
    }

    bool founded = false;
};

} // namespace

TEST_CASE("replicated: a durable state becomes the first member of a group", "[replicated][sim]")
{
    grown_group g(31);
    for (std::uint64_t i = 1; i <= 5; ++i)
        CHECK(g.once(g.alone(), {.client = 7, .sequence = i}, 10).second == long(10 * i));
    CHECK(g.found() == error_code());
    CHECK(g.once(g.alone(), {.client = 7, .sequence = 6}, 1).first == errc::read_only);
    CHECK(g.found() == boost::system::errc::file_exists);

    // A later founding that fails must not let the durable state continue beside the group.
    error_code ec;
    auto files = g.world().blocking_files();
    files.create_directories("other", ec);
    files.open("other/snapshots", open_mode::create_new, ec);
    REQUIRE(!ec);
    CHECK(g.found("other"));
    CHECK(g.once(g.alone(), {.client = 7, .sequence = 6}, 1).first == errc::read_only);

    // Neither must a restart. Only the operator can allow that.
    for (bool const is_allowed : {false, true}) {
        if (is_allowed)
            g.world().blocking_files().remove("alone/moved", ec);
        g.machines.kill("a");
        g.machines.restart("a");
        g.machines.run_for(1s);
        CHECK(g.found("other"));
        CHECK(g.once(g.alone(), {.client = 7, .sequence = 6}, 1).first ==
              (is_allowed ? error_code() : errc::read_only));
    }

    g.founded = true;
    g.machines.restart("a");
    g.machines.run_for(1s);
    // The group remembers the earlier commands, and nothing is lost.
    CHECK(g.once(g.at(1), {.client = 7, .sequence = 5}, 10) == std::pair(error_code(), 50L));
    CHECK(g.once(g.at(1), {.client = 7, .sequence = 6}, 1) == std::pair(error_code(), 51L));
    g.join(2);
    g.join(3);
    g.machines.run_for(5s);
    g.machines.crash("a");
    CHECK(g.once(g.at(2), {.client = 7, .sequence = 6}, 1) == std::pair(error_code(), 51L));
    CHECK(g.at(3).state().value == 51);
}

TEST_CASE("replicated: an interrupted founding never opens as another group", "[replicated][sim]")
{
    int refused = 0;
    bool has_ended = false;
    for (auto after = 0us; !has_ended; after += 250us) {
        CAPTURE(after.count());
        grown_group g(33);
        g.once(g.alone(), {.client = 7, .sequence = 1}, 10);
        async_found_group(g.world(), g.alone(), g.options(1),
                          [&](error_code ec) { has_ended = !ec; });
        g.machines.run_for(after);
        g.machines.crash("a");
        g.machines.restart("a");
        g.machines.run_for(1s);
        if (std::ranges::none_of(g.machines.disk("a").paths(), [](std::string const& path) {
                return path.find("shared/") != path.npos && !path.ends_with(".new");
            }))
            continue; // The crash has left no trace of the call.
        auto const open = [&g](member& m) {
            std::optional<error_code> result;
            m.async_open([&](error_code ec, replicated_report const&) { result = ec; });
            REQUIRE(g.machines.run_until([&] { return result.has_value(); }, 10s));
            return *result;
        };
        std::optional<member> first(std::in_place, g.world(), g.options(1));
        if (auto const ec = open(*first)) {
            CHECK(ec == asio::error::in_progress);
            ++refused;
            REQUIRE(!g.found());
            REQUIRE(!open(first.emplace(g.world(), g.options(1))));
        }
        CHECK(g.once(*first, {.client = 7, .sequence = 2}, 1) == std::pair(error_code(), 11L));
        CHECK(g.once(g.alone(), {.client = 7, .sequence = 2}, 1).first == errc::read_only);
    }
    CHECK(refused > 5);
}

TEST_CASE("replicated: a founded group knows its keys from its first command on",
          "[replicated][sim]")
{
    grown_group g(32);
    std::vector<std::pair<error_code, long>> results;
    auto const add = [&](auto& state) {
        state.async_execute_once(std::string("key"), 10,
                                 [&](error_code ec, long v) { results.emplace_back(ec, v); });
    };
    add(g.alone());
    g.machines.run_for(1s);
    REQUIRE(!g.found());
    member first(g.world(), g.options(1));
    first.async_open([&](error_code, replicated_report const&) { add(first); });
    g.machines.run_for(3s);
    CHECK(results == std::vector(2, std::pair(error_code(), 10L)));
}

namespace {

/// Each program has another rule for 7, and the first one throws at -1. `Hidden`: only a digest of
/// the state shows the rule.
template <int Program, bool Hidden>
struct ruled {
    long value = 0;
    long apply(long const& by)
    {
        value += by == 7 ? Program * by : by;
        if (by == -1 && Program == 1)
            throw std::domain_error("negative");
        return Hidden ? 0 : value;
    }
    std::uint64_t state_digest() const
        requires Hidden
    {
        return static_cast<std::uint64_t>(value) + 1;
    }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// Members 1 and 2 begin with the first program, and member 3 with another.
template <bool Hidden>
struct mixed_group : simulated_group<> {
    explicit mixed_group(std::map<member_id, int> given = {{1, 1}, {2, 1}, {3, 2}},
                         bool has_short_messages = false)
        : simulated_group(1, network()), programs(std::move(given))
    {
        install(3, [=, this](simulation::world const& w, replicated_options o) {
            if (has_short_messages)
                o.consensus.message_bytes = 100;
            auto const program = programs.at(o.self);
            return program == 1 ? start<1>(w, o) : program == 2 ? start<2>(w, o) : start<3>(w, o);
        });
        machines.run_for(3s);
    }

    template <int Program>
    std::shared_ptr<void> start(simulation::world const& w, replicated_options o)
    {
        using state = ruled<Program, Hidden>;
        auto const id = o.self;
        o.storage.accepts_changed_results = accepts_changed_results;
        o.storage.on_event = [this, id](durable_event const& e) { events[id].push_back(e); };
        auto m =
            std::make_shared<basic_replicated<state, long, simulation::world>>(w, std::move(o));
        m->async_open([this](error_code ec, replicated_report const& report) {
            CHECK(ec == opening_error);
            opening_detail = report.detail;
        });
        status[id] = [p = m.get()] { return p->status(); };
        execute[id] = [p = m.get()](long by) {
            p->async_execute(by, [by](error_code ec, long) { CHECK(ec.failed() == (by == -1)); });
        };
        query[id] = [this, p = m.get()] {
            auto const [ec, value] = wait_for<long>(
                [p](auto done) { p->async_query([](state const& s) { return s.value; }, done); });
            CHECK((!ec || ec == errc::unavailable));
            return ec ? refused : value;
        };
        lead[id] = [this, id, p = m.get()] { CHECK(!error_of(p->async_hand_over(id))); };
        return m;
    }
    void restart(member_id id, int program)
    {
        programs[id] = program;
        machines.crash(name(id));
        machines.restart(name(id));
        machines.run_for(200ms);
    }
    std::vector<long> answers() { return {query[1](), query[2](), query[3]()}; }

    static constexpr long refused = -1;
    std::map<member_id, int> programs;
    bool accepts_changed_results = false;
    error_code opening_error; ///< The expected one.
    std::string opening_detail;
    std::map<member_id, std::vector<durable_event>> events;
    std::map<member_id, std::function<replicated_status()>> status;
    std::map<member_id, std::function<void(long)>> execute;
    std::map<member_id, std::function<long()>> query;
    std::map<member_id, std::function<void()>> lead;
};

} // namespace

TEMPLATE_TEST_CASE("replicated: an outvoted member refuses until it has the majority's state",
                   "[replicated][sim]", std::false_type, std::true_type)
{
    long const equal = GENERATE(0, 100); // Commands before.
    CAPTURE(equal);
    mixed_group<TestType::value> g;
    g.lead[3]();
    for (long i = 0; i != equal; ++i)
        g.execute[1](1);
    g.machines.run_for(3s);
    CHECK(g.events.empty());
    auto const before = g.status[1]().applied;
    for (int i = 0; i != 100; ++i)
        g.execute[1](i == 41 ? 7 : 1);
    g.machines.run_for(3s);
    auto const first = before + 42;
    for (member_id id = 1; id <= 3; ++id) {
        CAPTURE(id);
        REQUIRE(!g.events[id].empty());
        CHECK(g.events[id].front().kind == durable_event_kind::differs);
        CHECK(g.events[id].front().at == first);
    }
    auto const said = g.status[1]();
    INFO(said << "\n" << g.status[3]());
    CHECK(said.members[1].differs == 0);
    CHECK(said.members[2].differs == first);
    CHECK((said.leader == 1 || said.leader == 2));
    auto total = equal + 106;
    CHECK(g.answers() == std::vector{total, total, g.refused});

    // It still votes. Without a quorum of others it fetches nothing, and the verdict stays.
    g.machines.crash("b");
    g.restart(3, 1);
    g.execute[1](1);
    g.machines.run_for(10s);
    CHECK(g.query[1]() == ++total);
    CHECK(g.query[3]() == g.refused);

    g.restart(2, 1);
    bool const is_busy = GENERATE(false, true);
    for (int i = 0; i != 1000; ++i) {
        if (is_busy)
            g.execute[1](7);
        g.machines.run_for(10ms);
    }
    total += is_busy ? 7000 : 0;
    CHECK(g.answers() == std::vector{total, total, total});
    for (member_id id = 1; id <= 3; ++id)
        CHECK(g.status[id]().problems.empty());
    g.restart(3, 1);
    CHECK(g.query[3]() == total);
}

TEST_CASE("replicated: an outvoted member opens although its own wrong results are in the log",
          "[replicated][sim]")
{
    mixed_group<false> g;
    // The third record has the wrong result's digest, and the fourth shows that it is committed.
    for (long const by : {1, 7, 1, 1}) {
        g.execute[3](by);
        g.machines.run_for(200ms);
    }
    auto const is_outvoted = [&] {
        return std::ranges::count(g.status[3]().problems, problem_kind::outvoted,
                                  &health_problem::kind) != 0;
    };
    REQUIRE(g.machines.run_until(is_outvoted, 2s));
    g.restart(3, 1);
    g.machines.run_for(10s);
    CHECK(g.answers() == std::vector<long>{10, 10, 10});
}

TEST_CASE("replicated: a replay with other results fails a member's opening", "[replicated][sim]")
{
    mixed_group<false> g({{1, 1}, {2, 1}, {3, 1}});
    for (long const by : {1, 7, 1, 1}) {
        g.execute[3](by);
        g.machines.run_for(200ms);
    }
    g.opening_error = errc::wrong_type;
    g.restart(3, 2);
    CHECK_THAT(g.opening_detail, Catch::Contains("apply_version"));
    g.opening_error = {};
    g.restart(3, 1);
    g.machines.run_for(2s);
    CHECK(g.answers() == std::vector<long>{10, 10, 10});
}

TEST_CASE("replicated: a corrected member that meets a skip late does not differ",
          "[replicated][sim]")
{
    mixed_group<false> g({{1, 1}, {2, 1}, {3, 1}}, true);
    g.machines.crash("c");
    for (int i = 0; i != 200; ++i) // They lie between the first one and its skip.
        g.execute[1](i == 0 ? -1 : 1);
    g.machines.run_for(5s);
    g.restart(3, 2);
    g.machines.run_for(5s);
    REQUIRE(!g.events[3].empty());
    CHECK_THAT(g.events[3].back().detail, Catch::Contains("is skipped"));
    CHECK(g.answers() == std::vector<long>{199, 199, 199});
    for (member_id id = 1; id <= 3; ++id)
        CHECK(g.status[id]().problems.empty());
}

TEST_CASE("replicated: a restart with the wrong program gives no wrong answer", "[replicated][sim]")
{
    mixed_group<false> g;
    g.execute[1](7);
    g.machines.run_for(2s);
    g.restart(1, 1); // One restart is no upgrade, so the cause is still there.
    g.machines.run_for(10s);
    REQUIRE(g.query[3]() == g.refused);
    g.restart(3, 2);
    for (int i = 0; i != 100; ++i) {
        g.execute[1](7);
        g.machines.run_for(100ms);
        REQUIRE(g.query[3]() == g.refused);
    }
}

TEST_CASE("replicated: all serve if no majority agrees", "[replicated][sim]")
{
    mixed_group<false> g({{1, 1}, {2, 2}, {3, 3}});
    g.execute[1](7);
    g.machines.run_for(15s);
    CHECK(g.answers() == std::vector<long>{7, 14, 21});
    CHECK(g.status[1]().problems.size() == 2);
}

TEST_CASE("replicated: an upgrade that changes results keeps a serving majority",
          "[replicated][sim]")
{
    mixed_group<false> g({{1, 1}, {2, 1}, {3, 1}});
    g.accepts_changed_results = true; // Its members are killed, so they replay with the new rule.
    for (member_id const id : {1U, 2U, 3U}) {
        CAPTURE(id);
        g.restart(id, 2);
        for (int i = 0; i != 10; ++i) {
            auto const answers = g.answers();
            CHECK(std::ranges::count(answers, g.refused) <= 1);
            g.execute[answers[0] == g.refused ? 2 : 1](7);
            g.machines.run_for(2s);
        }
    }
    auto const answers = g.answers();
    CHECK(answers[0] != g.refused);
    CHECK(answers == std::vector(3, answers[0]));
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands of a group that are close to, or beyond, the limits of messages, records and sessions.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// Counts what it was given.
struct letters {
    static constexpr bool exactly_once = true;
    std::size_t count = 0;
    std::size_t apply(std::string const& text) { return count += text.size(); }
    void serialize(auto& archive, unsigned) { archive& count; }
};

using letter_member = basic_replicated<letters, std::string, simulation::world>;

// Three members with large commands.
struct letter_group : simulated_group<> {
    letter_group(std::uint64_t seed, std::function<void(replicated_options&)> const& change)
        : simulated_group(seed)
    {
        install(3, [this, change](simulation::world const& w, replicated_options o) {
            o.storage.wall_clock = [this] { return machines.now().count(); };
            change(o);
            auto made = std::make_shared<letter_member>(w, std::move(o));
            made->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return made;
        });
        machines.run_for(3s);
    }
    letter_member& at(member_id id) const { return *process_of<letter_member>(id); }
    error_code execute(std::size_t size, member_id on = 1)
    {
        return error_of(at(on).async_execute(std::string(size, 'x')));
    }
    /// @param id  an idempotency key or a client_command
    error_code execute_once(auto const& id, member_id on)
    {
        return error_of(at(on).async_execute_once(id, std::string("x")));
    }
    void check_count(std::size_t expected)
    {
        machines.run_for(1s);
        for (auto const& m : listed)
            CHECK(at(m.id).state().count == expected);
    }
};

} // namespace

TEST_CASE("replicated: a command that no message can hold is refused, and stops nobody",
          "[replicated][sim]")
{
    letter_group g(14, [](replicated_options& o) { o.network.message_bytes_max = 1 << 20; });
    CHECK(!g.execute(1));
    CHECK(g.execute(1 << 20) == errc::too_large);
    // The largest that there may be, and many that together are more than one message takes.
    std::size_t const largest = (1 << 20) - detail::bytes_around_command - 4 - 8;
    CHECK(!g.execute(largest));
    CHECK(g.execute(largest + 1) == errc::too_large);
    int done = 0;
    for (int i = 0; i != 8; ++i)
        for (member_id id = 1; id <= 3; ++id)
            g.at(id).async_execute(std::string(largest - 1000, 'x'),
                                   [&](error_code ec, std::size_t) { done += !ec; });
    g.machines.run_for(50ms);
    g.machines.crash("b");
    g.machines.restart("b");
    CHECK(g.machines.run_until([&] { return done >= 16; }, 20s));
    CHECK(!g.execute(1));
}

TEST_CASE("replicated: a command that one member could not receive is refused by the others",
          "[replicated][sim]")
{
    bool is_small = true;
    letter_group g(19, [&is_small](replicated_options& o) {
        if (o.self != 3 || !is_small)
            return;
        o.consensus.command_bytes_max = o.consensus.bytes_under_way = 1000;
        o.network.message_bytes_max = 10'000;
    });
    CHECK(g.execute(400'000, 1) == errc::too_large);
    CHECK(!g.execute(1, 1));
    g.check_count(1);

    // A new disk finds the limit in the log.
    g.machines.crash("b");
    g.machines.wipe("b");
    g.machines.restart("b");
    g.machines.run_for(5s);
    g.machines.crash("c");
    CHECK(g.execute(400'000, 2) == errc::too_large);

    is_small = false;
    g.machines.restart("c");
    g.machines.run_for(3s);
    CHECK(!g.execute(400'000, 2));
    g.check_count(400'001);
}

TEST_CASE("replicated: a member with low session limits makes nobody forget a command",
          "[replicated][sim]")
{
    letter_group g(20, [](replicated_options& o) {
        o.patience = 1s;
        if (o.self == 3)
            o.storage.sessions = {.clients = 1, .keys_for = 1ms, .keys = 1};
    });
    CHECK(!g.execute_once(std::string("payment"), 1));
    CHECK(!g.execute_once(client_command{7, 1}, 1));
    g.machines.crash("a");
    g.machines.restart("c");
    g.machines.run_for(5s);
    CHECK(!g.execute_once(std::string("another"), 3));
    CHECK(!g.execute_once(client_command{8, 1}, 3));

    g.machines.restart("a");
    g.machines.run_for(1s);
    CHECK(!g.execute_once(std::string("payment"), 1));
    CHECK(!g.execute_once(client_command{7, 1}, 1));
    g.check_count(4);
}

TEST_CASE("replicated: members store a command that is longer than they would accept",
          "[replicated][sim]")
{
    letter_group g(17, [](replicated_options& o) {
        o.storage.log.record_bytes_max = 16384;
        if (o.self != 1)
            o.consensus.command_bytes_max = 1024;
    });
    CHECK(g.execute(1 << 20, 2) == errc::too_large);
    CHECK(!g.execute(1 << 20));
    CHECK(!g.execute(1, 2));
}

TEST_CASE("replicated: a member that lags catches up, however short messages are to be",
          "[replicated][sim]")
{
    letter_group g(18, [](replicated_options& o) {
        o.network.message_bytes_max = 65536;
        o.consensus.command_bytes_max = o.consensus.bytes_under_way = 16384;
    });
    g.machines.crash("c");
    for (int i = 0; i != 40; ++i)
        REQUIRE(!g.execute(10'000));
    g.machines.restart("c");
    g.machines.run_for(5s);
    CHECK(g.at(3).state().count == 400'000);
}

TEST_CASE("replicated: members who join a founder take the long commands that it accepts",
          "[replicated][sim]")
{
    simulated_group<> g(16);
    std::uint64_t identity = 0;
    g.install(1, [&identity](simulation::world const& w, replicated_options o) {
        o.joins = identity;
        o.network.message_bytes_max = o.storage.log.record_bytes_max = 16384;
        o.consensus.bytes_under_way = o.consensus.message_bytes = 1024;
        auto made = std::make_shared<letter_member>(w, std::move(o));
        made->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
        return made;
    });
    g.machines.run_for(3s);
    identity = g.process_of<letter_member>(1)->status().identity;
    g.machines.restart("a");
    g.machines.run_for(3s);
    auto& founder = *g.process_of<letter_member>(1);
    auto const long_command = [&] {
        return g.wait_for<std::size_t>(founder.async_execute(std::string(1 << 20, 'x')), 1min)
            .first;
    };
    REQUIRE(!long_command()); // The new member has to fetch this one.
    g.listed.push_back(g.address_of(2));
    g.add_machine(2);
    g.machines.run_for(3s);
    REQUIRE(!g.error_of(founder.async_add_member(g.listed.back(), member_role::voter)));
    REQUIRE(!long_command());
    g.machines.run_for(1s);
    CHECK(g.process_of<letter_member>(2)->state().count == 2 << 20);
}

TEST_CASE("replicated: long commands of several members find their way at once",
          "[replicated][sim]")
{
    letter_group g(15, [](replicated_options& o) {
        o.consensus.command_bytes_max = std::size_t{8} << 20;
        o.consensus.election_timeout = 10s; // Then it would be sent again.
    });
    g.machines.run_for(10s);
    CHECK(!g.execute(1));
    auto const begun = g.machines.now();
    int done = 0;
    for (int i = 0; i != 4; ++i) {
        for (member_id id = 1; id <= 3; ++id)
            g.at(id).async_execute(std::string(std::size_t{5} << 20, 'x'),
                                   [&](error_code ec, std::size_t) { done += !ec; });
        CHECK(g.machines.run_until([&] { return done == 3 * i + 3; }, 20s));
    }
    CHECK(g.machines.now() - begun < 5s);
}

TEST_CASE("replicated: a long log is written anew behind a snapshot", "[replicated][sim]")
{
    simulation::cluster machines(8);
    auto const address = machines.address("a").to_string() + ":7000";
    std::weak_ptr<letter_member> lone;
    bool done = false;
    machines.add("a", [&](simulation::world const& w) {
        replicated_options o{.directory = "state", .self = 1, .members = {{1, address}}};
        o.storage.snapshot_every_bytes =
            20'000'000; // More than a log takes in one group if nobody says so.
        auto m = std::make_shared<letter_member>(w, std::move(o));
        m->async_open([&](error_code ec, replicated_report const&) { done = !ec; });
        lone = m;
        return m;
    });
    REQUIRE(machines.run_until([&] { return done; }, 10s));
    for (std::size_t i = 1; i <= 50; ++i) {
        done = false;
        lone.lock()->async_execute(std::string(1'000'000, 'x'), [&](error_code ec, std::size_t n) {
            CHECK(!ec);
            CHECK(n == i * 1'000'000);
            done = true;
        });
        REQUIRE(machines.run_until([&] { return done; }, 10s));
        if (i % 7 != 0) // Now and then while it is written again.
            continue;
        done = false;
        machines.crash("a");
        machines.restart("a");
        REQUIRE(machines.run_until([&] { return done; }, 10s));
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The limits for calls that wait, on each route.

#include "fleet.hpp"
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace sharded_tests;
using perdure::shard_key;

constexpr std::size_t mib = std::size_t{1} << 20;

/// An argument that claims a MiB, so that the test needs no 256 of them.
struct large {
    using value_type = char;
    static std::size_t size() { return mib - 512; }
};

/// Counts calls, and how they end.
struct callers {
    long started = 0;
    std::map<error_code, long> ended;
    std::string refusal;

    auto next()
    {
        ++started;
        return [this](error_code ec, long) {
            ++ended[ec];
            if (ec == errc::overloaded)
                refusal = ec.what();
        };
    }
    long waiting() const
    {
        auto left = started;
        for (auto const& [ec, count] : ended)
            left -= count;
        return left;
    }

    /// Starts so many calls of this size.
    void burst(meters& node, std::uint32_t shard, bool queries, int count, std::size_t bytes)
    {
        std::string const text(bytes, 'x');
        auto const key = shard_key::of_shard(shard);
        for (int i = 0; i != count; ++i)
            if (queries)
                node[key].async_query(&usage::total, text, next());
            else
                node[key].async_execute(text, 1, next());
    }
};

} // namespace

TEST_CASE("waiting calls: dead shards leave room, in whichever order they fill")
{
    constexpr std::size_t limit = 64 * mib, shards = 64, size = 4096 - 512;
    auto const calls = std::make_shared<perdure::detail::waiting_calls>(limit);
    std::vector<perdure::detail::waiting_calls::ticket> held;
    auto const fill = [&](std::size_t shard) {
        auto const before = held.size();
        while (auto t = calls->admit(size, shard))
            held.push_back(std::move(t));
        return (held.size() - before) * 4096;
    };
    CHECK(fill(0) == limit);
    held.clear();
    calls->divide(shards);
    CHECK(fill(0) == limit / 2);
    CHECK(fill(1) > limit / 7);
    for (std::size_t shard = 2; shard != shards; ++shard)
        CHECK(fill(shard) >= limit / 4 / shards);
    CHECK(held.size() * 4096 <= limit);
    held.clear();
    CHECK(calls->admit(2 * limit, 5));
}

TEST_CASE("waiting calls: a node or a client without a majority refuses what exceeds its limit")
{
    member_id const on = GENERATE(0U, 3U);
    bool const queries = GENERATE(false, true);
    // At first, a node's own copy takes the calls. Later it knows that it has no leader.
    auto const pause = GENERATE(0s, 3s);
    CAPTURE(on, queries, pause.count());
    callers c;
    fleet f(1);
    f.options.bytes_waiting_max = mib;
    f.options.consensus.bytes_waiting_max = mib;
    f.found(3);
    f.start(0);
    f.fill(on, 1);
    f.machines.freeze("node1");
    f.machines.freeze("node2");
    f.machines.run_for(pause);
    c.burst(f[on], 0, queries, 100, 100'000);
    f.machines.run_for(100ms);
    CHECK(c.waiting() == 10);
    CHECK(c.ended[errc::overloaded] == 90);
    CHECK_THAT(c.refusal, Catch::Contains("bytes_waiting_max"));

    f.await([&] { return c.waiting() == 0; });
    f.machines.thaw("node1");
    f.machines.thaw("node2");
    f.machines.run_for(15s);
    c.ended[{}] = 0;
    c.burst(f[on], 0, queries, 10, 100'000); // The calls that have failed count no more.
    f.await([&] { return c.waiting() == 0; });
    CHECK(c.ended[{}] == 10);
}

TEST_CASE("waiting calls: those that were cancelled, or whose shard has moved, count no more")
{
    namespace asio = boost::asio;
    member_id const on = GENERATE(0U, 3U);
    CAPTURE(on);
    callers c;
    std::deque<asio::cancellation_signal> signals;
    fleet f(1);
    f.options.bytes_waiting_max = mib;
    f.found(3);
    f.start(0);
    f.start(4);
    f.fill(on, 1);
    auto const shard = f[on]["a"];
    std::string const text(20'000, 'x');
    auto const cancellable = [&] {
        return asio::bind_cancellation_slot(signals.emplace_back().slot(), c.next());
    };
    REQUIRE(!f.add(4));
    bool is_drained = false;
    f[1].async_drain(3, [&](error_code ec) { is_drained = !ec; });
    while (!is_drained || c.started < 200) {
        REQUIRE(c.started < 20'000);
        shard.async_query(&usage::total, text, cancellable());
        shard.async_execute(text, 1, cancellable());
        for (auto& signal : signals)
            signal.emit(asio::cancellation_type::terminal);
        shard.async_query(&usage::total, text, c.next());
        shard.async_execute(text, 1, c.next());
        f.machines.run_for(50ms);
    }
    f.machines.run_for(15s);
    CHECK(c.waiting() == 0);
    CHECK(c.ended[asio::error::operation_aborted] != 0);

    c.ended[{}] = 0;
    c.burst(f[on], 0, true, 10, 104'000); // They leave no room for one of the earlier calls.
    f.machines.run_for(5s);
    CHECK(c.ended[{}] == 10);
}

TEST_CASE("waiting calls: a shard and its operations outlive their keys, and their node")
{
    fleet f;
    f.found(3);
    f.machines.add("client", [](world const&) {});
    auto client = std::make_unique<meters>(f.machines.world_of("client"), f.options_of(0));
    REQUIRE(!f.error_of(client->async_open()));
    auto const text = [](char c) { return std::string(100, c); };
    auto const shard = (*client)[text('k')];
    auto once = (*client)[text('k')].async_execute_once(text('r'), text('k'), 5);
    auto query = (*client)[text('k')].async_query(&usage::total, text('k'));
    auto const first = f.run<long>(std::move(once));
    CHECK(first.second == 5);
    CHECK(f.run<long>(shard.async_execute_once(text('r'), text('k'), 5)).second == 5);
    auto const total = f.run<long>(std::move(query));
    CHECK(total.second == 5);
    client.reset();
    CHECK(f.run<long>(shard.async_execute("a", 1)).first == errc::closed);
    CHECK(f.run<long>(shard.async_query(&usage::sum)).first == errc::closed);
}

TEST_CASE("waiting calls: those that wait for the map count with their bytes")
{
    bool const queries = GENERATE(false, true);
    callers c;
    fleet f;
    f.options.bytes_waiting_max = mib;
    f.options.patience = 1min;
    f.list(3);
    f.start(0);
    for (std::uint32_t n = 0; n != 96; ++n)
        c.burst(f[0], n, queries, 1, 100'000);
    f.machines.run_for(100ms);
    CHECK(c.waiting() == 10);
    CHECK(c.ended[errc::overloaded] == 86);
    for (member_id id = 1; id <= 3; ++id)
        f.start(id);
    f.await([&] { return c.waiting() == 0; });
    CHECK(c.ended[{}] >= 8); // Each shard takes at least one.
    CHECK(c.ended[{}] + c.ended[errc::overloaded] == 96);
}

TEST_CASE("waiting calls: a dead shard does not use up the share of a healthy one")
{
    bool const is_client = GENERATE(false, true), queries = GENERATE(false, true);
    CAPTURE(is_client, queries);
    callers dead, healthy;
    fleet f(16);
    f.options.bytes_waiting_max = 4 * mib;
    f.before_construction = [](world const&, perdure::sharded_options& o) {
        o.memory = std::make_shared<perdure::memory_budget>(4 * mib);
        return nullptr;
    };
    f.found(5);
    f.start(0);
    auto const voters = f.voters();
    auto const has = [&](std::uint32_t shard, member_id id) {
        return std::ranges::count(voters[shard], id) != 0;
    };
    auto const survivor = voters[0][0];
    std::uint32_t other = 1;
    while (!has(other, survivor) || (has(other, voters[0][1]) && has(other, voters[0][2])))
        REQUIRE(++other != 16);
    auto& node = f[is_client ? 0 : survivor];
    f.fill(is_client ? 0 : survivor);
    f.machines.freeze(fleet::name(voters[0][1]));
    f.machines.freeze(fleet::name(voters[0][2]));

    dead.burst(node, 0, queries, 5000, 500);
    healthy.burst(node, other, queries, 15, 500);
    f.await([&] { return healthy.waiting() == 0; });
    CHECK(dead.ended[errc::overloaded] > 2500);
    CHECK(healthy.ended[{}] == 15);
}

TEST_CASE("waiting calls: a plain member and its client refuse what exceeds their limits")
{
    using member = perdure::basic_replicated<usage, record, world>;
    callers queries, remote_queries, commands;
    perdure::simulation::cluster machines(1);
    std::vector<perdure::member_address> members;
    for (member_id id = 1; id <= 2; ++id) { // The second one never starts.
        machines.add(fleet::name(id), [](world const&) {});
        members.push_back({id, machines.address(fleet::name(id)).to_string() + ":7000"});
    }
    member one(machines.world_of("node1"), {.directory = "data", .self = 1, .members = members});
    one.async_open([](error_code ec, auto const&) { CHECK(!ec); });
    perdure::basic_replicated_client<usage, record, world> client(
        machines.world_of("node2"), {.members = members, .bytes_waiting_max = 2 * mib});
    machines.run_for(1s);

    std::string const text(100'000, 'x');
    for (int round = 1; round != 3; ++round) {
        for (int i = 0; i != 300; ++i)
            one.async_query([](usage const& u, large) { return u.sum(); }, large(), queries.next());
        for (int i = 0; i != 30; ++i) {
            client.async_query(&usage::total, text, remote_queries.next());
            client.async_execute(text, 1, commands.next());
        }
        machines.run_for(100ms);
        CHECK(queries.waiting() == 256);
        CHECK(queries.ended[errc::overloaded] == 44L * round);
        CHECK(remote_queries.waiting() == 10);
        CHECK(commands.waiting() == 10);
        CHECK(commands.ended[errc::overloaded] == 20L * round);
        machines.run_for(15s);
    }
}

TEST_CASE("waiting calls: a healthy cluster takes a burst with the default limits")
{
    member_id const on = GENERATE(0U, 1U);
    callers c;
    fleet f(4);
    f.options.copies = 1;
    f.found(3);
    f.start(0);
    f.fill(on);
    auto const voters = f.voters();
    std::uint32_t remote = 0;
    while (voters.at(remote)[0] == 1)
        ++remote;
    // More bytes than a member takes, all for one shard.
    c.burst(f[on], remote, true, 80, mib);
    for (std::uint32_t n = 0; n != 4; ++n) {
        c.burst(f[on], n, false, 500, 10);
        c.burst(f[on], n, true, 500, 10);
    }
    f.await([&] { return c.waiting() == 0; });
    CHECK(c.ended[{}] == c.started);
}

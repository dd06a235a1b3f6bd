// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Groups with default timeouts on thin or long links.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/consensus/detail/transit.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <sstream>
#include <string>
#include <utility>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct byte_count {
    std::size_t count = 0;
    std::size_t apply(std::string const& text) { return count += text.size(); }
    void serialize(auto& archive, unsigned) { archive& count; }
};

class slow_group : public simulated_group<> {
public:
    using member = basic_replicated<byte_count, std::string, simulation::world>;

    slow_group(std::uint64_t rate, std::chrono::milliseconds round_trip, bool shares = false)
        : simulated_group(1, {.network = {.delay_min = round_trip / 2,
                                          .stream_window = 4 << 20,
                                          .bytes_per_second = rate}})
    {
        install(3, [shares](simulation::world const& w, replicated_options o) {
            o.patience = 2min;
            o.group = "slow";
            if (shares)
                o.connections = std::make_shared<shared_connections>();
            auto made = std::make_shared<member>(w, std::move(o));
            made->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return made;
        });
        machines.run_for(2s + 20 * round_trip);
        leader = at(1).status().leader;
        REQUIRE(leader != 0);
        follower = leader % 3 + 1;
        at(leader).async_leader_changed(leader, [this](error_code ec, member_id) {
            if (!ec)
                has_lost_leader = true;
        });
    }

    member& at(member_id id) const { return *process_of<member>(id); }
    void submit(member_id id, std::size_t count, std::size_t size)
    {
        for (std::size_t i = 0; i != count; ++i)
            at(id).async_execute(std::string(size, 'x'), [](error_code, std::size_t) {});
    }
    /// Runs until the living members have applied so many bytes. @returns the network's traffic.
    double traffic_until(std::size_t bytes)
    {
        std::uint64_t traffic = 0;
        machines.trace().listen([&](simulation::trace_record const& r) {
            traffic += r.event == simulation::event::bytes_delivered ? r.amount : 0;
        });
        for (member_id id = 1; id <= 3; ++id)
            CHECK(machines.run_until(
                [&] { return !machines.is_up(name(id)) || at(id).state().count == bytes; }, 1min));
        machines.run_for(3s); // Copies may still be on their way.
        machines.trace().listen({});
        return static_cast<double>(traffic);
    }
    /// The milliseconds that a command takes after the leader has frozen.
    auto failover()
    {
        auto const began = machines.now();
        machines.freeze(name(leader));
        CHECK(!error_of(at(follower).async_execute(std::string("x"))));
        return (machines.now() - began) / 1ms;
    }

    member_id leader = 0, follower = 0;
    bool has_lost_leader = false;
};

} // namespace

TEST_CASE("transit: only the response to a later heartbeat proves a delivery", "[replicated][core]")
{
    constexpr ballot attempt{1, 1};
    detail::transit t;
    message m{.kind = message_kind::accept, .attempt = attempt, .first = 10};
    m.entries.resize(3);
    t.on_queued(m, 100);
    CHECK(!t.carries(9, attempt));
    CHECK(!t.carries(13, attempt));
    CHECK(!t.carries(10, {2, 1}));
    t.on_written(99, 5); // Heartbeat 5 overtakes the last byte.
    t.on_written(100, 6);
    t.on_written(100, 7);
    t.on_response(5);
    CHECK(t.carries(12, attempt));
    t.on_response(6);
    CHECK(!t.carries(12, attempt));
}

TEST_CASE("slow links: a full link causes no election and no repetition", "[replicated][sim]")
{
    auto const [count, forwards, shares] =
        GENERATE(table<std::size_t, bool, bool>({{3, false, false},
                                                 {3, true, false},
                                                 {3, true, true},
                                                 {1000, false, true},
                                                 {1000, true, false}}));
    CAPTURE(count, forwards, shares);
    constexpr std::size_t bytes = 1'800'000;
    slow_group g(400'000, 2ms, shares);
    g.submit(forwards ? g.follower : g.leader, count, bytes / count);
    CHECK(g.traffic_until(bytes) / bytes < (forwards ? 3.3 : 2.3));
    CHECK(!g.has_lost_leader);

    g.machines.run_for(10s); // The timeout returns to the configured one.
    CHECK(!g.at(g.follower).status().members.at(g.leader - 1).late);
    CHECK(g.failover() < 600);
}

TEST_CASE("slow links: a group replaces its leader under load", "[replicated][sim]")
{
    constexpr std::size_t bytes = 1'800'000;
    slow_group g(400'000, 2ms);
    g.submit(g.follower, 3, bytes / 3);
    g.machines.run_for(GENERATE(1s, 5s));
    g.machines.kill(g.name(g.leader));
    CHECK(g.traffic_until(bytes) / bytes < 2.3);
}

TEST_CASE("slow links: a member catches up from one source", "[replicated][sim]")
{
    constexpr std::size_t bytes = 8'000'000;
    slow_group g(4'000'000, 60ms);
    g.machines.kill(g.name(g.follower));
    g.submit(g.leader, 80, bytes / 80);
    g.traffic_until(bytes);
    g.machines.restart(g.name(g.follower));
    g.machines.run_for(100ms);
    CHECK(g.traffic_until(bytes) / bytes < 1.3);
}

TEST_CASE("slow links: short pauses of a process do not delay a failover", "[replicated][sim]")
{
    slow_group g(10'000'000, 2ms);
    for (int i = 0; i != 10; ++i) {
        g.machines.freeze(g.name(g.leader));
        g.machines.run_for(70ms);
        g.machines.thaw(g.name(g.leader));
        g.machines.run_for(110ms);
    }
    CHECK(g.failover() < 470);
}

TEST_CASE("slow links: distant members keep their leader, and name the round trip",
          "[replicated][sim]")
{
    slow_group g(10'000'000, 500ms, GENERATE(false, true));
    g.submit(g.follower, 1, 10);
    g.machines.run_for(40s);
    CHECK(g.at(g.follower).state().count == 10);
    CHECK(!g.has_lost_leader);
    std::ostringstream status;
    status << g.at(g.leader).status();
    CHECK_THAT(status.str(), Catch::Contains("voter, round trip 500 ms"));
    CHECK(g.failover() < 8000);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/replicated/detail/link/process_heartbeats.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

// Several groups on one port: each does what it does alone, whatever the others do.
using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// All numbers that it was given: one too many, or one of another group, shows.
struct numbers {
    std::vector<long> all;
    std::size_t apply(long const& n) { return all.push_back(n), all.size(); }
    void serialize(auto& archive, unsigned) { archive& all; }
};

constexpr auto count_of = [](numbers const& n) { return n.all.size(); };

constexpr std::size_t shards = 4;
using shard = basic_replicated<numbers, long, simulation::world>;

/// Three machines, each with a member of all groups.
class many_groups : public simulated_group<> {
public:
    /// @param budget  the bytes of each process's memory_budget; 0: none
    explicit many_groups(std::uint64_t seed, std::size_t budget = 0) : simulated_group(seed)
    {
        install(3, [this, budget](simulation::world const&, replicated_options const& o) {
            auto p = std::make_shared<process>();
            set_process(o.self, p);
            if (budget != 0)
                p->memory = std::make_shared<memory_budget>(budget);
            for (std::size_t s = 0; s != shards; ++s)
                open(o.self, s);
            return p;
        });
        machines.run_for(2s);
    }

    std::shared_ptr<shard>& at(member_id id, std::size_t s)
    {
        return process_of<process>(id)->groups[s];
    }

    replicated_options options(member_id id, std::size_t s)
    {
        replicated_options o{.directory = std::to_string(s),
                             .self = id,
                             .members = listed,
                             .group = "shard " + std::to_string(s),
                             .patience = 5s,
                             .connections = process_of<process>(id)->port};
        o.memory = process_of<process>(id)->memory;
        if (!o.memory) {
            o.storage.snapshot_every_bytes = 2000;
            o.consensus.bytes_kept = 500;
        }
        o.storage.on_health = [this, id, s](health_event const& e) {
            if (e.kind == health_event_kind::problem)
                problems.emplace(id, s, e.problem.kind, e.problem.member);
            else if (e.kind == health_event_kind::problem_ended)
                problems.erase({id, s, e.problem.kind, e.problem.member});
        };
        o.network.on_event = [this, id](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::connected)
                connections.emplace(id, e.peer, machines.now());
        };
        return o;
    }
    std::size_t memory(member_id id) { return process_of<process>(id)->memory->used(); }
    simulation::world world_of(member_id id) { return machines.world_of(name(id)); }

    void open(member_id id, std::size_t s)
    {
        auto& g = at(id, s) = std::make_shared<shard>(world_of(id), options(id, s));
        g->async_open([this](error_code ec, replicated_report const& r) {
            if (ec && ec != asio::error::operation_aborted)
                complaints += ec.message() + ": " + r.detail + '\n';
        });
    }
    void close(member_id id, std::size_t s)
    {
        CHECK(!error_of(at(id, s)->async_close()));
        at(id, s) = nullptr;
    }
    /// How many numbers the group has with this one; 0 if it failed.
    std::size_t add(member_id id, std::size_t s, long n = 0)
    {
        auto const [ec, count] = wait_for<std::size_t>(at(id, s)->async_execute(n));
        return ec ? 0 : count;
    }

    /// How many numbers a linearizable read finds.
    std::pair<error_code, std::size_t> count(member_id id, std::size_t s)
    {
        return wait_for<std::size_t>(at(id, s)->async_query(count_of));
    }

    /// The leader that all these members name; 0 if there is none.
    member_id leader(std::size_t s, std::vector<member_id> const& ids = {1, 2, 3})
    {
        auto const named = at(ids[0], s)->status().leader;
        auto const agrees = [&](member_id id) { return at(id, s)->status().leader == named; };
        return std::ranges::all_of(ids, agrees) ? named : 0;
    }
    /// The handlers that all machines run in the next ten seconds.
    std::uint64_t work()
    {
        auto const before = machines.counters()[simulation::event::handler_ran];
        machines.run_for(10s);
        return machines.counters()[simulation::event::handler_ran] - before;
    }

    /// Each counts at both its ends, however many groups hear of it.
    std::set<std::tuple<member_id, member_id, simulation::duration>> connections;
    /// As the hooks have reported them: the member, its group, the kind and the other member.
    std::set<std::tuple<member_id, std::size_t, problem_kind, member_id>> problems;
    std::string complaints;

private:
    struct process {
        std::shared_ptr<shared_connections> port = std::make_shared<shared_connections>();
        std::shared_ptr<memory_budget> memory{};
        std::array<std::shared_ptr<shard>, shards> groups{};
    };
};

} // namespace

TEST_CASE("shared connections: groups have one connection for two processes, and end alone",
          "[replicated][sim]")
{
    many_groups c(1);
    for (std::size_t s = 0; s != shards; ++s)
        for (member_id id = 1; id <= 3; ++id)
            CHECK(c.add(id, s) == id);
    CHECK(c.connections.size() == 6);

    // A leader that is gone is replaced at once, though its process is still connected.
    auto const leader = c.at(1, 0)->status().leader, other = leader % 3 + 1;
    c.at(leader, 0) = nullptr;
    auto const before = c.machines.now();
    CHECK(c.add(other, 0) == 4);
    CHECK(c.machines.now() - before < 150ms); // Half the election timeout.
    CHECK(c.add(leader, 1) == 4);

    c.close(leader, 1);
    for (std::size_t count = 5; count != 200; ++count) // It will need a snapshot.
        REQUIRE(c.add(other, 1) == count);
    c.open(leader, 0);
    c.open(leader, 1);
    c.machines.run_for(1s);
    CHECK(c.add(leader, 0) == 5);
    CHECK(c.add(leader, 1) == 200);
    CHECK(c.connections.size() == 6);

    // The port closes with the last group, and opens with the next one.
    for (std::size_t s = 0; s != shards; ++s)
        c.close(leader, s);
    c.open(leader, 3);
    c.machines.run_for(2s);
    CHECK(c.add(leader, 3) == 4);
    CHECK(c.connections.size() == 10);
    CHECK(c.complaints.empty());
}

TEST_CASE("shared connections: keys outlast a stall of the connections that a group uses",
          "[replicated][sim]")
{
    many_groups c(1);
    auto first = c.options(1, 8), second = c.options(1, 9);
    first.connections = second.connections = std::make_shared<shared_connections>();
    first.network.silence_max = 60s;
    auto const with_own_limit = detail::checked(second).storage.sessions.keys_for;
    shard const unopened(c.world_of(1), first);
    CHECK(detail::checked(second).storage.sessions.keys_for - with_own_limit ==
          2 * (60s - second.network.silence_max));
}

TEST_CASE("shared connections: a group that does not fit is refused by name", "[replicated][sim]")
{
    many_groups c(1);
    auto const refusal = [&](auto change, char const* text) {
        auto o = c.options(1, 9);
        change(o);
        CHECK_THROWS_WITH(shard(c.world_of(1), o), Catch::Contains(text));
    };
    refusal([](replicated_options& o) { o.group.clear(); }, "group must name it");
    refusal([](replicated_options& o) { o.self = 2; }, "self must be 1");
    refusal([](replicated_options& o) { o.listen = "0.0.0.0:7001"; }, "listen must be");
    refusal([](replicated_options& o) { o.network.message_bytes_max = 1 << 29; },
            "message_bytes_max of the first group must be at least 536870912");

    auto o = c.options(1, 9);
    o.group = "shard 0";
    shard twin(c.world_of(1), o);
    std::optional<error_code> opened;
    twin.async_open([&](error_code ec, replicated_report const& r) {
        opened = ec;
        CHECK_THAT(r.detail, Catch::Contains("different names"));
    });
    c.machines.run_for(1s);
    CHECK(opened == error_code(asio::error::address_in_use));
    CHECK(c.add(1, 0) == 1);
}

TEST_CASE("shared connections: groups may outlive their loop", "[replicated][sim]")
{
    temporary_directory const directory;
    auto io = std::make_unique<asio::io_context>();
    auto const port = std::make_shared<shared_connections>();
    std::vector<replicated<numbers, long>> groups;
    int opened = 0;
    for (auto const* const name : {"a", "b"})
        groups
            .emplace_back(*io, replicated_options{.directory = directory / name,
                                                  .self = 1,
                                                  .members = {{1, "127.0.0.1:0"}},
                                                  .group = name,
                                                  .connections = port})
            .async_open([&](error_code ec, replicated_report const&) {
                CHECK(!ec);
                ++opened;
            });
    while (opened != 2)
        io->run_one();
    CHECK(!groups[0].address().empty());
    CHECK(groups[0].address() == groups[1].address());
    io.reset();
}

TEST_CASE("shared connections: idle groups cost no more than one, and keep their status",
          "[replicated][sim]")
{
    many_groups c(1);
    for (std::size_t s = 0; s != shards; ++s)
        REQUIRE(c.add(2, s) == 1);
    c.machines.run_for(3s);
    auto const of_all = c.work();
    for (member_id id = 1; id <= 3; ++id) {
        auto const status = c.at(id, 0)->status();
        CHECK(status.leader != 0);
        CHECK(status.age >= 0s);
        CHECK(status.age < 100ms);
        for (auto const& m : status.members)
            CHECK((m.reachable && m.caught_up && m.can_stop && m.lag == 0));
    }

    // A command after the rest needs no election, and no heartbeat interval.
    auto const leader = c.leader(1);
    auto const before = c.machines.now();
    CHECK(c.add(leader % 3 + 1, 1) == 2);
    CHECK(c.machines.now() - before < 30ms);
    c.machines.run_for(1s);
    CHECK(c.leader(1) == leader);

    for (std::size_t s = 1; s != shards; ++s)
        for (member_id id = 1; id <= 3; ++id)
            c.close(id, s);
    c.machines.run_for(3s);
    CHECK(of_all < c.work() * 11 / 10);
}

TEST_CASE("shared connections: idle groups replace a leader, and bring a member up to date",
          "[replicated][sim]")
{
    many_groups c(1);
    c.machines.run_for(3s);
    auto const healthy = c.work();
    auto const lost = c.leader(0);
    REQUIRE(lost != 0);
    std::vector<member_id> const others{lost % 3 + 1, (lost + 1) % 3 + 1};
    auto const name = many_groups::name(lost);
    auto const fault = GENERATE(as<std::string>(), "kill", "freeze", "isolate");
    CAPTURE(fault);
    if (fault == "kill")
        c.machines.kill(name);
    else if (fault == "freeze")
        c.machines.freeze(name);
    else
        c.machines.isolate(name);

    c.machines.run_for(fault == "kill" ? 100ms : 600ms); // status() wakes no group.
    for (std::size_t s = 0; s != shards; ++s) {
        CHECK(c.leader(s, others) != 0);
        CHECK(c.leader(s, others) != lost);
    }
    if (fault == "isolate")
        CHECK(c.at(lost, 0)->status().leader == 0);
    REQUIRE(c.add(others[0], 0) == 1);
    c.machines.run_for(5s);
    CHECK(!c.at(others[0], 0)->status().members[lost - 1].reachable);
    if (fault != "isolate") // Members without a quorum stay awake.
        CHECK(c.work() < healthy / 2);

    if (fault == "kill")
        c.machines.restart(name);
    else if (fault == "freeze")
        c.machines.thaw(name);
    c.machines.heal();
    c.machines.run_for(10s);
    CHECK(c.at(lost, 0)->state().all.size() == 1);
    CHECK(c.work() < healthy * 11 / 10);
    CHECK(c.complaints.empty());
}

TEST_CASE("shared connections: an idle member's hook gets its problems unasked",
          "[replicated][sim]")
{
    many_groups c(1);
    auto const leader = c.leader(0), lost = leader % 3 + 1;
    std::tuple const unreachable{leader, std::size_t{0}, problem_kind::member_unreachable, lost};
    REQUIRE(c.add(leader, 0) == 1);
    // The member is awake, has just looked for problems, or has slept for long.
    c.machines.run_for(GENERATE(0ms, 200ms, 300ms, 400ms, 600ms, 3000ms));
    REQUIRE(c.problems.empty());

    c.close(lost, 0);
    c.machines.run_for(1s);
    CHECK(c.problems.contains(unreachable));
    c.open(lost, 0);
    c.machines.run_for(3s);
    CHECK(c.problems.empty());
}

TEST_CASE("shared connections: one message to each peer confirms the reads of all groups",
          "[replicated][sim]")
{
    many_groups c(1);
    for (std::size_t s = 0; s != shards; ++s)
        REQUIRE(c.add(2, s) == 1);
    c.machines.run_for(3s);

    auto const bytes = std::make_shared<std::uint64_t>();
    c.machines.trace().listen([bytes](simulation::trace_record const& t) {
        *bytes += t.event == simulation::event::bytes_delivered ? t.amount : 0;
    });
    constexpr std::size_t rounds = 100;
    auto const traffic_of = [&](std::size_t groups) {
        *bytes = 0;
        for (std::size_t round = 0; round != rounds; ++round) {
            std::size_t answers = 0;
            for (std::size_t s = 0; s != 2 * groups; ++s)
                c.at(1, s / 2)->async_query(count_of, [&](error_code ec, std::size_t count) {
                    answers += !ec && count == 1 ? 1 : 0;
                });
            c.machines.run_for(15ms);
            REQUIRE(answers == 2 * groups);
        }
        return *bytes;
    };
    // Each further group adds only its request and its response for two peers, with no frame of
    // their own and no heartbeat. A few reads meet a heartbeat of their process, and wake their group.
    auto const of_one = traffic_of(1), of_all = traffic_of(shards);
    auto const each = (of_all - of_one) / rounds / (shards - 1) / 2;
    CHECK(each > 80); // They have 34 and 64 bytes.
    CHECK(each < 132);
}

TEST_CASE("shared connections: a read sees each acknowledged command, or fails in time",
          "[replicated][sim]")
{
    many_groups c(1);
    for (std::size_t count = 1; count != 19; ++count) {
        c.machines.run_for(count % 2 == 0 ? 0s : 2s); // The group is awake, or idle.
        REQUIRE(c.add(static_cast<member_id>(count % 3 + 1), 0) == count);
        auto const before = c.machines.now();
        CHECK(c.count(static_cast<member_id>(count / 3 % 3 + 1), 0).second == count);
        CHECK(c.machines.now() - before < 15ms); // It needs no regular heartbeat.
    }

    c.machines.run_for(3s);
    auto const leader = c.leader(0), other = leader % 3 + 1;
    auto const cut = GENERATE(true, false) ? leader : other % 3 + 1;
    REQUIRE(c.count(cut, 0).second == 18); // Its responses must not count for later reads.
    c.machines.isolate(many_groups::name(cut));
    auto const before = c.machines.now();
    CHECK(c.count(cut, 0).first == errc::unavailable);
    CHECK(c.machines.now() - before < 5100ms);

    REQUIRE(c.add(other, 0) == 19);
    c.machines.heal();
    CHECK(c.count(cut, 0).second == 19);
    CHECK(c.complaints.empty());
}

TEST_CASE("shared connections: a query may destroy the groups whose reads share its round",
          "[replicated][sim]")
{
    many_groups c(1);
    c.machines.run_for(3s);
    std::vector<error_code> outcomes;
    for (std::size_t s = 0; s != shards; ++s)
        c.at(1, s)->async_query(
            [&](numbers const&) {
                for (std::size_t other = 1; other != shards; ++other)
                    c.at(1, other) = nullptr;
                return true;
            },
            [&](error_code ec, bool) { outcomes.push_back(ec); });
    c.machines.run_for(1s);
    CHECK(std::ranges::count(outcomes, error_code()) == 1);
    CHECK(std::ranges::count(outcomes, error_code(asio::error::operation_aborted)) == 3);
    CHECK(c.add(1, 0) == 1);
}

TEST_CASE("shared connections: the age of an idle member bounds its staleness", "[replicated][sim]")
{
    auto const seed = GENERATE(1U, 2U);
    CAPTURE(seed);
    many_groups c(seed);
    std::mt19937 random(seed);
    auto const any_member = [&] { return static_cast<member_id>(random() % 3 + 1); };
    std::vector<std::pair<simulation::duration, std::size_t>> acknowledged; // The time and count.
    for (int round = 0; round != 25; ++round) {
        c.machines.heal();
        c.machines.run_for(2s);
        auto const cut = any_member(), caller = any_member();
        for (member_id id = 1; id <= 3; ++id)
            if (id != cut && random() % 2 == 0)
                c.machines.block(many_groups::name(id), many_groups::name(cut));
        c.at(caller, 0)->async_execute(0, [&](error_code ec, std::size_t count) {
            if (!ec)
                acknowledged.emplace_back(c.machines.now(), count);
        });
        for (int i = 0; i != 20; ++i) {
            c.machines.run_for(25ms);
            auto const& member = *c.at(cut, 0);
            if (!acknowledged.empty() &&
                acknowledged.back().first < c.machines.now() - member.status().age)
                REQUIRE(member.state().all.size() >= acknowledged.back().second);
        }
    }
    CHECK(acknowledged.size() > 15);
    c.machines.heal();
    c.machines.run_for(10s); // No handler outlives `acknowledged`.
}

TEST_CASE("shared connections: the timeout grows with a standing delay", "[replicated][core]")
{
    detail::process_heartbeats h;
    h.serve(1s);
    h.serve(400ms);
    REQUIRE(h.interval() == 100ms);
    time_point now{1h};
    auto const beat = [&](std::chrono::nanoseconds round_trip, std::chrono::nanoseconds late = 0s) {
        now += h.interval();
        h.on_response(2, now - round_trip, now);
        return h.tick(now, late);
    };

    for (int i = 0; i != 5; ++i)
        CHECK(beat(90ms).empty());
    CHECK(h.backoff() == 5 * 90ms); // A distant peer is no overload.
    h.on_response(2, now - 1s, now);
    beat(90ms);
    CHECK(h.backoff() == 5 * 90ms); // Nor is one late response.
    beat(190ms);
    CHECK(h.backoff() == 1s);
    beat(90ms);
    CHECK(h.backoff() == 950ms);
    beat(90ms, 1h);
    CHECK(h.backoff() == 4 * 950ms);
    h.on_heartbeat(1h);
    CHECK(h.backoff() == 16 * 400ms);
    for (auto const& [groups, times] : {std::pair(2048U, 16), {4096U, 32}, {100'000U, 64}}) {
        h.set_groups(groups);
        h.on_heartbeat(1h);
        CHECK(h.backoff() == times * 400ms);
    }
    h.set_groups(1);
    CHECK(h.backoff() == 16 * 400ms);

    for (int i = 0; i != 1000; ++i)
        beat(190ms);
    CHECK(h.backoff() == 5 * 190ms); // The route has become longer.
    for (int i = 0; i != 20; ++i)
        beat(70ms);
    CHECK(h.backoff() == 0s);
    CHECK(h.is_responsive(2));
    CHECK(h.tick(now + 100ms, 0s).empty());
    CHECK(h.tick(now + 200ms, 0s) == std::vector<member_id>{2});
    CHECK(h.tick(now + 300ms, 0s).empty());
    CHECK(!h.is_responsive(2));
}

TEST_CASE("memory budget: the logs of idle groups make room for an active one", "[replicated][sim]")
{
    constexpr std::size_t budget = 8000;
    many_groups c(1, budget);
    std::size_t peak = 0;
    for (std::size_t s = 0; s != shards; ++s) {
        for (std::size_t count = 1; count != 150; ++count) {
            REQUIRE(c.add(1, s) == count);
            c.machines.run_for(5ms);
            peak = std::max({peak, c.memory(1), c.memory(2), c.memory(3)});
        }
        c.machines.run_for(1s);
    }
    CHECK(peak > budget / 2);
    CHECK(peak <= budget);

    c.machines.crash("b"); // Its disk has the entries that it has dropped.
    c.machines.restart("b");
    c.machines.run_for(2s);
    for (std::size_t s = 0; s != shards; ++s) {
        CHECK(c.add(2, s) == 150);
        c.close(2, s);
    }
    CHECK(c.memory(2) == 0);
    CHECK(c.complaints.empty());
}

TEST_CASE("memory budget: a group that cannot commit does not block the others",
          "[replicated][sim]")
{
    CHECK_THROWS_WITH(memory_budget(4095), Catch::Contains("at least 4096"));
    constexpr std::size_t budget = 8000;
    many_groups c(1, budget);
    c.close(2, 0);
    c.close(3, 0);
    c.machines.run_for(1s);
    auto const before = c.memory(1);
    std::map<error_code, int> outcomes;
    for (int i = 0; i != 1000; ++i)
        c.at(1, 0)->async_execute(0, [&](error_code ec, std::size_t) { ++outcomes[ec]; });
    c.machines.run_for(1s);
    CHECK(c.memory(1) - before > budget / 4 - 600);
    CHECK(c.memory(1) - before <= budget / 4);
    CHECK(c.add(1, 1) == 1);
    c.machines.run_for(10s);
    CHECK(outcomes[errc::unavailable] == 3); // Each counts 512 bytes more than its size.
    CHECK(outcomes[errc::overloaded] + outcomes[errc::unavailable] == 1000);

    // Commands that wait for the group's settings are admitted once.
    c.close(1, 0);
    c.open(1, 0);
    c.machines.run_for(1s);
    auto const admitted = outcomes[errc::unavailable];
    outcomes.clear();
    for (int i = 0; i != 1000; ++i)
        c.at(1, 0)->async_execute(0, [&](error_code ec, std::size_t) { ++outcomes[ec]; });
    c.machines.run_for(100ms);
    c.open(2, 0);
    c.machines.run_for(10s);
    CHECK(outcomes[error_code()] == admitted);
}

TEST_CASE("shared_connections: each group watches the certificate that is in use")
{
    struct certificate final : stream_security {
        explicit certificate(std::string e) : error(std::move(e)) {}
        using streams = std::shared_ptr<perdure::detail::streams_inside const>;
        streams over(streams plain) const override { return plain; }
        std::string renewal_error() const override { return error; }
        std::string error;
    };
    simulation::cluster machines(1);
    std::vector<shard*> groups;
    auto const address = machines.address("a").to_string() + ":7000";
    machines.add("a", [&](simulation::world const& w) {
        auto all = std::make_shared<std::vector<std::unique_ptr<shard>>>();
        replicated_options o{.directory = {}, .self = 1, .members = {{1, address}}};
        o.connections = std::make_shared<shared_connections>();
        for (auto const* const name : {"first", "second", "none"}) {
            o.directory = o.group = name;
            o.network.security = o.group == "none" ? nullptr : std::make_shared<certificate>(name);
            groups.push_back(all->emplace_back(std::make_unique<shard>(w, o)).get());
            groups.back()->async_open([](error_code, replicated_report const&) {});
        }
        return all;
    });
    machines.run_for(10s);
    REQUIRE(groups.size() == 3);
    for (auto* const g : groups) {
        auto const problems = g->status().problems;
        REQUIRE(problems.size() == 1);
        CHECK_THAT(problems[0].text, Catch::Contains("(first)"));
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Groups with default timeouts on thin or long links.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/detail/consensus/catch_up.hpp>
#include <perdure/replicated/detail/consensus/link_measurement.hpp>
#include <perdure/replicated/detail/consensus/transit.hpp>
#include <perdure/replicated/detail/group/network/member_links.hpp>
#include <perdure/replicated/detail/group/network/tail_exchange.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <numeric>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::election;
using perdure::detail::encode_message;
using perdure::detail::following;
using perdure::detail::leadership;
using perdure::detail::log_point;
using perdure::detail::message;
using perdure::detail::message_kind;
using perdure::detail::outbox;
using perdure::detail::outgoing_message;
using perdure::detail::pulse;
using perdure::detail::replicated_log;
using perdure::detail::shared_bytes;

namespace {

struct byte_count {
    std::size_t count = 0;
    std::size_t apply(std::string const& text) { return count += text.size(); }
    void serialize(auto& archive, unsigned) { archive& count; }
    static constexpr bool exactly_once = true;
};

/// The peers and the core of a member_sender.
struct short_queue {
    detail::tail_exchange const* exchange = nullptr;
    int room = 0; ///< In messages.
    bool is_in_transit = false;

    error_code send_parts(member_id, std::uint8_t, detail::message_parts)
    {
        return room-- > 0 ? error_code() : error_code(errc::overloaded);
    }
    static detail::channel_progress progress(member_id, std::uint8_t) { return {}; }
    void on_queued(member_id, message const&, std::uint64_t) { is_in_transit = true; }
    static void on_dropped(member_id, message const&) {}
    detail::tail_exchange const& tails() const { return *exchange; }
};

class slow_group : public simulated_group<> {
public:
    using member = basic_replicated<byte_count, std::string, simulation::world>;

    slow_group(std::uint64_t rate, std::chrono::milliseconds round_trip, bool shares = false,
               std::size_t message_bytes = replicated_options().consensus.message_bytes)
        : simulated_group(1, {.network = {.delay_min = round_trip / 2,
                                          .stream_window = 4 << 20,
                                          .bytes_per_second = rate}})
    {
        install(3, [shares, message_bytes](simulation::world const& w, replicated_options o) {
            o.patience = 2min;
            o.consensus.message_bytes = message_bytes;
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
    /// @param of  counts only the connections of this member; 0: all
    double traffic_until(std::size_t bytes, member_id of = 0)
    {
        std::uint64_t traffic = 0;
        machines.trace().listen([&](simulation::trace_record const& r) {
            if (r.event == simulation::event::bytes_delivered &&
                (of == 0 || r.process == of || r.peer == of))
                traffic += r.amount;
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

/// A group on a fast network, in which single links become slow. Member 1 leads at first.
class uneven_group : public simulated_group<> {
public:
    using member = slow_group::member;
    struct results {
        int done = 0, failed = 0;
        simulation::duration slowest{};
    };

    explicit uneven_group(member_id voters = 3, simulation::duration lease = {},
                          std::uint64_t seed = 1)
        : simulated_group(seed, {.network = {.stream_window = 4 << 20}})
    {
        install(voters, [this, lease](simulation::world const& w, replicated_options o) {
            o.consensus.read_lease = lease;
            o.storage.on_health = [this, self = o.self](health_event const& e) { note(self, e); };
            auto made = std::make_shared<member>(w, std::move(o));
            made->async_open([](error_code ec, replicated_report const&) { CHECK(!ec); });
            return made;
        });
        machines.run_for(3s);
        let_lead(1);
    }

    member& at(member_id id) const { return *process_of<member>(id); }
    void let_lead(member_id id)
    {
        REQUIRE(!error_of(at(id).async_hand_over(id)));
        machines.run_for(1s);
        leaders = {id};
        problems.clear();
    }
    void limit(member_id id, std::uint64_t rate, simulation::duration delay = {})
    {
        simulation::detail::cluster_access::limit_link(machines, name(id), rate, delay);
    }
    /// From now on, the caller executes a command at regular intervals.
    void load(auto& caller, std::size_t bytes, simulation::duration interval)
    {
        if (!is_loading)
            return;
        caller.async_execute(std::string(bytes, 'x'),
                             [this, began = machines.now()](error_code ec, std::size_t) {
                                 ++(ec ? calls.failed : calls.done);
                                 calls.slowest = std::max(calls.slowest, machines.now() - began);
                             });
        machines.after(interval, [=, this, &caller] { load(caller, bytes, interval); });
    }
    results calls_within(simulation::duration time)
    {
        calls = {};
        machines.run_for(time);
        return calls;
    }
    /// The milliseconds that a command of member 2 takes after member 1 has frozen.
    auto failover()
    {
        auto const began = machines.now();
        machines.freeze(name(1));
        CHECK(!error_of(at(2).async_execute(std::string("x"))));
        return (machines.now() - began) / 1ms;
    }
    bool has_reported(problem_kind kind) const
    {
        return detail::find_problem(problems, kind) != nullptr;
    }

    bool is_loading = true;
    results calls;
    std::vector<member_id> leaders; ///< Those that a majority has followed.
    std::vector<health_problem> problems;

private:
    void note(member_id by, health_event const& e)
    {
        if (e.kind == health_event_kind::problem)
            problems.push_back(e.problem);
        views_.at(by) = e.leader;
        if (e.leader != 0 && 2 * std::ranges::count(views_, e.leader) > std::ssize(listed) &&
            (leaders.empty() || leaders.back() != e.leader))
            leaders.push_back(e.leader);
    }

    std::array<member_id, 6> views_{}; ///< The leader that each member knows.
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

TEST_CASE("transit: forwarded commands may delay the response to an earlier heartbeat",
          "[replicated][core]")
{
    detail::transit t;
    message m{.kind = message_kind::accept};
    m.batch.bytes = 20'000;
    t.on_heartbeat({});
    t.on_received(m, {});
    CHECK(t.swells_burst(m));
    t.on_queued(m, 1);
    CHECK(t.waits_behind_burst(false));
    CHECK(!t.waits_behind_burst(true));
}

TEST_CASE("link measurement: only links that are clearly faster for seconds succeed",
          "[replicated][core]")
{
    // The links carry the copies one after the other, which favours the first quorum most.
    struct row {
        char const* name;
        double leader, own; ///< In bytes a second.
        std::chrono::milliseconds distance;
        double burst; ///< The bytes that a traffic shaper lets pass at once.
        bool succeeds;
    };
    auto const r = GENERATE(row{"equal", 250e3, 250e3, 0ms, 0, false},
                            row{"slightly faster", 250e3, 450e3, 0ms, 0, false},
                            row{"much faster", 250e3, 2e6, 0ms, 0, true},
                            row{"equal behind a shaper", 250e3, 250e3, 0ms, 200e3, false},
                            row{"equal beyond the limit", 125e6, 125e6, 0ms, 0, false},
                            row{"faster beyond the limit", 25e6, 1e9, 0ms, 0, true},
                            row{"equal, and too thin for a rate", 0, 20e3, 0ms, 0, false},
                            row{"almost as late", 1e3, 1e9, 55ms, 0, false},
                            row{"much nearer", 1e3, 1e9, 20ms, 0, true});
    std::size_t const voters = GENERATE(3U, 5U, 7U);
    CAPTURE(r.name, voters);
    std::vector<member_id> peers(voters - 2);
    std::iota(peers.begin(), peers.end(), 2);

    detail::link_measurement m;
    time_point now{};
    std::uint64_t heartbeat = 0;
    auto burst = r.burst;
    do {
        m.begin_round({++heartbeat, peers, voters / 2, 60ms, 1 << 20}, {r.leader, true, 100ms},
                      now);
        auto arrival = now + r.distance;
        for (auto const& [to, bytes] : m.take_fillers()) {
            REQUIRE(bytes <= 1U << 20);
            auto const passes = std::min(burst, static_cast<double>(bytes));
            burst -= passes;
            arrival += 1ns * std::llround((static_cast<double>(bytes) - passes) * 1e9 / r.own);
            m.on_response(to, heartbeat - 1, now); // It has left before the filler.
            m.on_response(to, heartbeat, arrival);
        }
        m.end_round(now += 75ms);
    } while (m.is_running() && heartbeat != 100);
    CHECK(m.result().has_value() == r.succeeds);
    CHECK(now - time_point() < (r.succeeds || r.burst != 0 ? 2100ms : 400ms));
    CHECK(!m.is_due(now));

    m.on_leader_rate(1.3 * r.leader, now);
    CHECK(m.result().has_value() == r.succeeds);
    m.on_leader_rate(r.own, now); // The leader's link is as good after all.
    CHECK(!m.result());
    CHECK(m.is_due(now) == r.succeeds);
}

TEST_CASE(
    "tail exchange: a long message travels in parts, without the entries that its receiver has",
    "[replicated][core]")
{
    auto const encoded = [](message const& m) {
        std::vector<std::byte> bytes;
        encode_message(m, bytes);
        return bytes;
    };
    auto const body = [](std::vector<std::byte> const& m) { return std::span(m).subspan(1); };
    message whole{.kind = GENERATE(message_kind::sync, message_kind::promise),
                  .from = 1,
                  .disk = 1,
                  .attempt = {9, 1},
                  .first = 1};
    for (std::size_t i = 0; i != 6; ++i)
        whole.entries.push_back(
            {.proposed = {2 + i / 3, 1}, .bytes = shared_bytes(std::vector<std::byte>(100 + i))});
    replicated_log log;
    detail::tail_exchange sender(log, 100, 1000), receiver(log, 100, 1000);
    CHECK(sender.split(2, whole).empty()); // It has no report yet.
    auto const ask = [&] {
        sender.on_report(2, body(receiver.report(1)));
        return sender.split(2, whole);
    };

    std::size_t expected = 6;
    SECTION("the log has some, or all")
    {
        auto const held = GENERATE(0U, 2U, 4U, 6U);
        log.extend(1, std::span(whole.entries).first(held));
        expected = held == 6 ? 1 : 6 - held;
    }
    SECTION("the log has another leader's")
    {
        log.append({.proposed = {1, 3}});
    }
    SECTION("the connection is lost")
    {
        for (std::size_t i = 0; i != 4; ++i) {
            CHECK(!receiver.join(1, body(ask().front())));
            receiver.on_disconnected(1);
            receiver.drop_obsolete();
        }
        expected = 2;
    }
    SECTION("a part is lost")
    {
        auto const parts = ask();
        CHECK(!receiver.join(1, body(parts.front())));
        CHECK(!receiver.join(1, body(parts.back())));
    }
    SECTION("parts are repeated, reordered, or mixed with those of another log")
    {
        auto other = whole;
        other.attempt = {10, 1};
        for (auto& e : std::span(other.entries).subspan(2))
            e.proposed = {7, 3};
        std::array const sent{ask(), sender.split(2, other)};
        int joins = 0;
        for (std::size_t order = 0; order != 4096; ++order) { // Each bit keeps one part.
            for (std::size_t i = 0; i != 12; ++i) {
                if ((order >> i & 1) == 0)
                    continue;
                if (auto const m = receiver.join(1, body(sent[i % 2][i / 2]))) {
                    REQUIRE(encoded(*m) == encoded(i % 2 == 0 ? whole : other));
                    ++joins;
                }
            }
        }
        CHECK(joins != 0);
    }
    SECTION("the send queue takes only some parts")
    {
        ask();
        int const room = GENERATE(0, 3);
        short_queue queue{.exchange = &sender, .room = room};
        std::vector<outgoing_message> const all{{2, whole}};
        detail::member_sender<short_queue>(queue).send(all, queue);
        CHECK(queue.is_in_transit == (room != 0));
    }
    SECTION("the log differs from its report")
    {
        log.append({.proposed = {1, 3}});
        log.append(whole.entries[1]);
        for (auto const& part : ask())
            CHECK(!receiver.join(1, body(part)));
    }
    SECTION("parts are cut, or exceed the limit")
    {
        detail::tail_exchange small(log, 100, 800);
        for (auto const& part : ask()) {
            CHECK(!small.join(1, body(part)));
            for (std::size_t size = 0; size != body(part).size(); ++size)
                CHECK(!receiver.join(1, body(part).first(size)));
        }
    }
    auto const parts = ask();
    CHECK(parts.size() == expected);
    std::optional<message> joined;
    for (auto const& part : parts)
        CHECK(!std::exchange(joined, receiver.join(1, body(part))));
    CHECK(encoded(joined.value()) == encoded(whole));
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
    slow_group g(700'000, 2ms, shares);
    g.submit(forwards ? g.follower : g.leader, count, bytes / count);
    auto const traffic = g.traffic_until(bytes, g.leader) / bytes; // Followers exchange filler.
    CHECK(traffic > 2);
    CHECK(traffic < (forwards ? 3.3 : 2.3));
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

TEST_CASE("slow links: a new leader does not repeat entries that a follower has",
          "[replicated][sim]")
{
    constexpr std::size_t bytes = 1'800'000;
    slow_group g(100'000'000, 100ms);
    g.submit(g.leader, 3, bytes / 3);
    g.machines.run_for(98ms); // The entries have arrived, and no acknowledgement has.
    g.machines.kill(g.name(g.leader));
    CHECK(g.traffic_until(bytes) / bytes < 0.2);
}

TEST_CASE("slow links: a candidate waits for all parts of a long promise", "[replicated][sim]")
{
    constexpr std::size_t bytes = 3'600'000;
    slow_group g(500'000, 20ms, false, 1000);
    g.machines.kill(g.name(g.follower % 3 + 1));
    g.machines.kill(g.name(g.follower));
    g.submit(g.leader, 1200, bytes / 1200);
    g.machines.run_for(2s);
    g.machines.kill(g.name(g.leader));
    g.machines.restart(g.name(g.follower)); // It campaigns first, with the shorter log.
    g.machines.run_for(1s);
    g.machines.restart(g.name(g.leader));
    g.machines.run_for(10ms);
    CHECK(g.traffic_until(bytes) / bytes < 1.3);
    CHECK(g.at(g.follower).status().leader == g.follower);
}

TEST_CASE("slow links: a connection that stalls in a burst causes no election", "[replicated][sim]")
{
    slow_group g(1'000'000, 2ms);
    g.submit(g.leader, 1, 600'000);
    g.machines.run_for(150ms);
    g.machines.isolate(g.name(g.leader));
    g.machines.run_for(600ms);
    g.machines.heal();
    g.traffic_until(600'000);
    CHECK(!g.has_lost_leader);
}

TEST_CASE("slow links: a follower that hears nothing of a burst keeps the leader",
          "[replicated][sim]")
{
    slow_group g(250'000, 2ms);
    g.machines.run_for(GENERATE(0ms, 25ms, 50ms));
    g.submit(g.leader, 1, 100'000);
    g.machines.run_for(30ms); // The announcement has arrived, and no frame with entries has.
    g.machines.isolate(g.name(g.leader));
    g.machines.run_for(500ms); // TCP tries again after 600 ms, and next after more than 4 timeouts.
    g.machines.heal();
    g.traffic_until(100'000);
    CHECK(!g.has_lost_leader);
}

TEST_CASE("slow links: a burst's patience grows with the link's round trip", "[replicated][sim]")
{
    slow_group g(250'000, 200ms);
    g.submit(g.leader, 1, 100'000);
    g.machines.run_for(150ms);
    g.machines.isolate(g.name(g.leader));
    g.machines.run_for(1300ms);
    g.machines.heal();
    g.traffic_until(100'000);
    CHECK(!g.has_lost_leader);
}

TEST_CASE("slow links: one follower that gets a burst keeps the leader for all",
          "[replicated][sim]")
{
    uneven_group g(5);
    for (member_id id = 1; id <= 5; ++id)
        g.limit(id, 250'000);
    g.load(g.at(1), 200'000, 1min);
    g.machines.run_for(20ms); // The announcement has arrived.
    for (member_id id = 2; id <= 4; ++id)
        g.machines.block(g.name(1), g.name(id));
    g.machines.run_for(1350ms);
    g.machines.heal();
    CHECK(g.calls_within(8s).done == 1);
    CHECK(g.leaders.size() == 1);
}

TEST_CASE("slow links: a follower that is cut off from the leader waits behind its burst too",
          "[replicated][sim]")
{
    slow_group g(250'000, 2ms);
    g.machines.block(g.name(g.leader), g.name(g.follower));
    g.machines.run_for(1s);
    g.submit(g.leader, 1, 500'000);
    g.machines.run_for(5s);
    CHECK(!g.has_lost_leader);
}

TEST_CASE("slow links: a leader resumes while its followers still wait behind its burst",
          "[replicated][sim]")
{
    uneven_group g;
    g.limit(1, 0, 1ms);
    g.load(g.at(1), 50'000, 1min);
    g.machines.run_for(1ms); // The announcement has left, and no response to it has.
    g.machines.freeze(g.name(1));
    g.machines.run_for(450ms);
    g.machines.thaw(g.name(1));
    CHECK(g.calls_within(100ms).done == 1);
    g.machines.run_for(2s);
    CHECK(g.leaders.size() == 1);
}

TEST_CASE("slow links: a leader without a quorum holds back no follower that still hears it",
          "[replicated][sim]")
{
    // Only member 2 has a quorum.
    auto const lease = GENERATE(0ms, 250ms);
    CAPTURE(lease.count());
    uneven_group g(5, lease);
    for (member_id const a : {1U, 3U, 4U, 5U})
        for (member_id const b : {1U, 3U, 4U, 5U})
            if (a != b)
                g.machines.block(g.name(a), g.name(b));
    g.machines.run_for(1200ms);
    CHECK(g.at(2).status().leader == 2);
}

TEST_CASE("slow links: a leader without a quorum takes no commands", "[replicated][sim]")
{
    uneven_group g;
    g.machines.isolate(g.name(1));
    g.machines.run_for(500ms);
    CHECK(g.error_of(g.at(1).async_execute(std::string("x"))) == errc::unavailable);
}

TEST_CASE("slow links: a distant member keeps no frozen leader for the others", "[replicated][sim]")
{
    uneven_group g(5);
    for (member_id id = 1; id <= 5; ++id)
        g.limit(id, 0, id == 5 ? 300ms : 20ms);
    g.machines.run_for(10s);
    REQUIRE(g.leaders.size() == 1);
    CHECK(g.failover() < 1200);
}

TEST_CASE("slow links: a minority that a full link starves keeps the leader", "[replicated][sim]")
{
    uneven_group g(5);
    for (member_id id = 1; id <= 5; ++id)
        g.limit(id, 250'000);
    g.load(g.at(1), 400'000, 5s);
    g.machines.run_for(GENERATE(1s, 4s));
    member_id const starved = GENERATE(1U, 2U, 3U);
    CAPTURE(starved);
    for (member_id i = 0; i != starved; ++i)
        g.machines.block(g.name(1), g.name(2 + i));
    g.machines.run_for(15s);
    CHECK((g.leaders.size() == 1) == (starved < 3));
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

TEST_CASE("catch up: a member takes no other snapshot while its source reconnects",
          "[replicated][core]")
{
    replica_options const options{.self = 3};
    replicated_log log;
    log_point const applied{};
    std::optional<quorum_system> const quorum;
    pulse heartbeats;
    heartbeats.watch({1, 2});
    election const timer(300ms, 1);
    leadership const role{};
    detail::member_connections connections(300ms);
    connections.on_connected(1);
    connections.on_connected(2);
    detail::member_view const me{options, log,  applied, quorum, heartbeats,
                                 timer,   role, {},      false,  connections};
    detail::catch_up catching;
    following follower(1000);
    outbox out(3);

    message some{.kind = message_kind::learned, .from = 1, .chosen = 9, .first = 1};
    some.entries.resize(2);
    catching.on_response(me, some, follower, log, out, {});
    connections.on_disconnected(1);
    catching.on_disconnected(1);
    bool const is_reachable = GENERATE(true, false);
    heartbeats.reachable(1, is_reachable);
    message const offer{.kind = message_kind::learned, .from = 2, .snapshot = 9};
    catching.on_response(me, offer, follower, log, out, {});
    CHECK(out.next().fetch == (is_reachable ? 0U : 9U));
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

TEST_CASE("slow links: a leader whose link alone is bad is replaced", "[replicated][sim]")
{
    // The third link is full although its round trips stay short.
    auto const [rate, delay, bytes, lease] =
        GENERATE(table<std::uint64_t, simulation::duration, std::size_t, simulation::duration>(
            {{125'000, 0ms, 10'000, 0ms},
             {125'000, 0ms, 10'000, 250ms},
             {10'000'000, 0ms, 120'000, 0ms},
             {0, 40ms, 100, 0ms},
             {0, 40ms, 100, 250ms},
             {0, 250ms, 100, 0ms}}));
    bool const is_gradual = delay != 0ms && GENERATE(false, true);
    CAPTURE(rate, delay.count(), lease.count(), is_gradual);
    uneven_group g(3, lease);
    g.load(g.at(1 + (rate > 1'000'000 ? 0 : 1)), bytes, 20ms);
    g.machines.run_for(1s);
    for (int step = 1; is_gradual && step != 20; ++step) {
        g.limit(1, rate, delay * step / 20);
        g.machines.run_for(300ms);
    }
    g.limit(1, rate, delay);
    g.machines.run_for(9s);
    REQUIRE(g.leaders.size() == 2);
    if (rate > 1'000'000)
        return; // The callers are behind that link.
    CHECK(g.calls.failed == 0);
    auto const calls = g.calls_within(15s);
    CHECK(calls.done >= 749);
    CHECK(calls.slowest < 30ms);
    CHECK(g.leaders.size() == 2);
}

TEST_CASE("slow links: a client leaves a leader that was replaced for its link",
          "[replicated][sim]")
{
    uneven_group g;
    g.add_idle_machine("client");
    g.machines.run_for(1ms);
    basic_replicated_client<byte_count, std::string, simulation::world> c(
        g.machines.world_of("client"), {.members = g.listed});
    g.load(c, 10'000, 20ms);
    g.machines.run_for(1s);
    g.limit(1, GENERATE(125'000U, 20'000U));
    g.machines.run_for(7s);
    CHECK(g.calls.failed == 0);
    CHECK(g.calls_within(3s).slowest < 30ms);
    g.is_loading = false;
}

TEST_CASE("slow links: each bad leader in turn is replaced, and does not lead next",
          "[replicated][sim]")
{
    uneven_group g(5);
    g.load(g.at(1), 100, 20ms);
    g.let_lead(5);
    for (int i = 0; i != 4; ++i) {
        auto const bad = g.leaders.back();
        g.limit(bad, 0, 40ms);
        g.machines.run_for(8s);
        REQUIRE(g.leaders.back() != bad);
        g.limit(bad, 0); // A link that is thin only for sending would look as good.
        g.machines.run_for(8s);
    }
    auto const bad = g.leaders.rbegin()[1];
    g.is_loading = false;
    g.machines.kill(g.name(g.leaders.back()));
    g.machines.run_for(1s);
    CHECK(g.leaders.size() == 6);
    CHECK(g.leaders.back() != bad);
}

TEST_CASE("slow links: the member with the fastest links succeeds a slow leader",
          "[replicated][sim]")
{
    // Member 5 has the highest id. Its link is no better than the leader's, or only a little.
    auto const [rate, delay] = GENERATE(
        table<std::uint64_t, simulation::duration>({{150'000, 0ms}, {900'000, 0ms}, {0, 20ms}}));
    CAPTURE(rate, delay.count());
    uneven_group g(5);
    g.limit(1, 150'000);
    g.limit(5, rate, delay);
    g.load(g.at(2), 10'000, 200ms);
    g.machines.run_for(3s);
    REQUIRE(g.leaders.size() == 1); // No timeout has chosen the successor.
    g.machines.run_for(3s);
    REQUIRE(g.leaders.size() == 2);
    CHECK(g.leaders.back() != 5);
}

TEST_CASE("slow links: a slow successor of a lost or very thin leader does not stay",
          "[replicated][sim]")
{
    std::string const fault = GENERATE("thin", "frozen", "killed");
    auto const seed = GENERATE(1U, 2U, 5U); // In these, member 5's timeout expires first.
    CAPTURE(fault, seed);
    uneven_group g(5, {}, seed);
    g.load(g.at(2), 10'000, 50ms);
    g.machines.run_for(1030ms);
    g.limit(5, 190'000);
    if (fault == "thin")
        g.limit(1, 20'000);
    else if (fault == "frozen")
        g.machines.freeze(g.name(1));
    else
        g.machines.kill(g.name(1));
    CHECK(g.calls_within(8s).failed == 0);
    auto const calls = g.calls_within(3s);
    CHECK(calls.done >= 59);
    CHECK(calls.slowest < 30ms);
}

TEST_CASE("slow links: a slow successor gets time only for a measurement", "[replicated][sim]")
{
    // A short burst after a quiet time must not replace a leader, so the patience returns.
    bool const was_good = GENERATE(false, true);
    CAPTURE(was_good);
    uneven_group g(5);
    g.load(g.at(2), 100, 20ms);
    g.limit(1, 0, 40ms);
    g.limit(5, 0, 40ms);
    g.machines.run_for(3s);
    if (was_good) {
        g.limit(1, 0);
        g.machines.run_for(2s);
    }
    g.let_lead(5);
    g.machines.run_for(2s);
    CHECK(g.leaders.size() == (was_good ? 1U : 2U));
}

TEST_CASE("slow links: equally thin links delay no failover", "[replicated][sim]")
{
    auto const voters = GENERATE(3U, 5U);
    CAPTURE(voters);
    uneven_group g(voters);
    for (member_id id = 1; id <= voters; ++id)
        g.limit(id, 250'000);
    g.machines.run_for(1s);
    CHECK(g.failover() < 470);
}

TEST_CASE("slow links: a client keeps a connection that its burst may starve", "[replicated][sim]")
{
    auto const [bytes, silent, drops] = GENERATE(
        table<std::size_t, member_id, int>({{200'000, 1, 0}, {100, 1, 1}, {200'000, 3, 3}}));
    CAPTURE(bytes, silent);
    int dropped = 0;
    uneven_group g;
    g.add_idle_machine("client");
    g.machines.run_for(1ms);
    replicated_client_options o{.members = g.listed};
    o.patience = 10min;
    o.network.on_event = [&dropped](peer_link_event const& e) {
        dropped += e.kind == peer_link_event_kind::disconnected ? 1 : 0;
    };
    basic_replicated_client<byte_count, std::string, simulation::world> c(
        g.machines.world_of("client"), o);
    g.load(c, bytes, 500ms);
    g.machines.run_for(1s);
    for (member_id id = 1; id <= silent; ++id)
        g.machines.block(g.name(id), "client");
    g.machines.run_for(5s);
    CHECK(dropped == drops);
    g.machines.run_for(7s);
    CHECK(dropped == static_cast<int>(silent));
    g.is_loading = false;
}

TEST_CASE("slow links: a leader stays if no other would do better", "[replicated][sim]")
{
    uneven_group g;
    g.load(g.at(2), 10'000, 20ms);
    SECTION("it is merely distant")
    {
        g.limit(1, 0, 25ms);
    }
    SECTION("the quorum needs it")
    {
        g.machines.kill(g.name(3));
        g.limit(1, 0, 40ms);
    }
    SECTION("all are distant")
    {
        for (member_id id = 1; id <= 3; ++id)
            g.limit(id, 0, 20ms);
    }
    SECTION("the others are hardly nearer")
    {
        g.limit(1, 0, 20ms);
        g.limit(2, 0, 13ms);
        g.limit(3, 0, 13ms);
    }
    CHECK(g.calls_within(20s).failed == 0);
    CHECK(g.leaders.size() == 1);
}

TEST_CASE("slow links: equally thin links cause no election, and are named as the cause",
          "[replicated][sim]")
{
    uneven_group g;
    for (member_id id = 1; id <= 3; ++id)
        g.limit(id, 250'000);
    g.add_idle_machine("client");
    g.machines.run_for(1ms);
    basic_replicated_client<byte_count, std::string, simulation::world> c(
        g.machines.world_of("client"), {.members = g.listed});
    bool const uses_client = GENERATE(true, false);
    CAPTURE(uses_client);
    uses_client ? g.load(c, 10'000, 50ms) : g.load(g.at(1), 10'000, 50ms);
    g.machines.run_for(20s);
    auto const names_the_leader = [&](member_id id) {
        return std::ranges::any_of(g.at(id).status().problems, [&](health_problem const& p) {
            return p.kind == problem_kind::calls_time_out &&
                   p.text.find("link of member") != p.text.npos;
        });
    };
    auto const applied = [&g] {
        return std::max({g.at(1).state().count, g.at(2).state().count, g.at(3).state().count});
    };
    auto const before = applied();
    g.machines.run_for(30s);
    CHECK(applied() - before >
          std::size_t{30} * 100'000); // The leader can send 125 kB a second to each follower.
    CHECK(g.leaders.size() == 1);
    CHECK((names_the_leader(1) || names_the_leader(2) || names_the_leader(3)));

    g.is_loading = false;
    g.machines.run_for(1min);
    for (member_id id = 1; id <= 3; ++id)
        CHECK(g.at(id).status().problems.empty());
}

TEST_CASE("slow links: a slow member that no quorum needs delays no failover", "[replicated][sim]")
{
    bool const is_voter = GENERATE(false, true);
    bool const is_thin = GENERATE(false, true);
    CAPTURE(is_voter, is_thin);
    uneven_group g(is_voter ? 5 : 3);
    if (!is_voter) {
        g.listed.push_back(g.address_of(4));
        g.add_machine(4);
        REQUIRE(!g.error_of(
            g.at(1).async_add_member(4, g.listed.back().address, member_role::observer)));
    }
    is_thin ? g.limit(4, 125'000) : g.limit(4, 0, 250ms);
    g.load(g.at(2), 10'000, 50ms);
    g.machines.run_for(10s);
    auto const status = g.at(1).status();
    INFO(status);
    CHECK(status.election_timeout == 300ms);
    CHECK(status.problems.empty());
    CHECK(status.members.at(3).late);
    CHECK((is_thin || status.members.at(3).caught_up));
    CHECK(g.failover() < 470);
}

TEST_CASE("slow links: a new or steady load on good links delays no failover", "[replicated][sim]")
{
    uneven_group g;
    for (member_id const caller : {2U, GENERATE(1U, 3U)})
        g.load(g.at(caller), 10'000, 4ms);
    g.machines.run_for(GENERATE(15ms, 43ms, 71ms, 1000ms, 1025ms, 1050ms));
    CHECK(g.failover() < 470);
}

TEST_CASE("slow links: members that pause together blame the pause", "[replicated][sim]")
{
    uneven_group g;
    bool const is_one_lost = GENERATE(false, true);
    if (is_one_lost) {
        g.machines.isolate(g.name(3));
        g.machines.run_for(1s);
        g.problems.clear();
    }
    for (member_id id = 1; id <= 3; ++id)
        g.machines.freeze(g.name(id));
    g.machines.run_for(400ms);
    for (member_id id = 1; id <= 3; ++id)
        g.machines.thaw(g.name(id));
    CHECK((detail::find_problem(g.at(1).status().problems, problem_kind::member_unreachable, 3) !=
           nullptr) == is_one_lost);
    g.machines.run_for(1s);
    CHECK(g.has_reported(problem_kind::process_paused));
    for (auto const& p : g.problems) {
        INFO(p);
        CHECK((is_one_lost || p.kind == problem_kind::process_paused ||
               p.text == "knows no leader after its pause"));
    }
    CHECK(g.at(1).status().problems.size() == (is_one_lost ? 1U : 0U));
}

TEST_CASE("slow links: equally thin links recover from a passing overload", "[replicated][sim]")
{
    uneven_group g;
    for (member_id id = 1; id <= 3; ++id)
        g.limit(id, 250'000);
    g.add_idle_machine("client");
    g.machines.run_for(1ms);
    basic_replicated_client<byte_count, std::string, simulation::world> c(
        g.machines.world_of("client"), {.members = g.listed});
    for (int round = 0; round != 2; ++round) {
        for (auto const& [interval, length] : {std::pair(100ms, 30s), {55ms, 8s}}) {
            g.is_loading = true;
            g.load(c, 10'000, interval);
            g.machines.run_for(length);
            g.is_loading = false;
            g.machines.run_for(interval);
        }
    }
    CHECK(g.calls.failed == 0);
    CHECK(g.leaders.size() == 1);
}

TEST_CASE("slow links: a distant member gets its vote, and takes a handover", "[replicated][sim]")
{
    uneven_group g;
    g.listed.push_back(g.address_of(4));
    g.add_machine(4);
    bool const is_busy = GENERATE(true, false);
    g.limit(4, 0, is_busy ? 650ms : 400ms);
    g.load(g.at(1), 100, is_busy ? 50ms : 500ms);
    g.at(1).async_add_member(4, g.listed.back().address, [](error_code) {});
    g.machines.run_for(20s);
    CHECK(g.at(1).status().members.at(3).role == member_role::voter);
    CHECK(!g.error_of(g.at(1).async_hand_over(4)));
    CHECK(!g.has_reported(problem_kind::process_paused));
}

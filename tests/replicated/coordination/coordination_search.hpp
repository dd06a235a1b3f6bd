// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_COORDINATION_COORDINATION_SEARCH_HPP
#define PERDURE_TESTS_REPLICATED_COORDINATION_COORDINATION_SEARCH_HPP

#include "replicated/coordination/coordination_suite.hpp"
#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

/// The promises that must hold while machines stop, freeze and are cut off.
namespace coordination_suite {

/// Clients on simulated machines of their own: a, b and c. Behind them there may be others.
class machines_of_clients : public clients, public simulated_group<> {
public:
    explicit machines_of_clients(std::uint64_t seed, unsigned all = 3)
        : simulated_group(seed), count(all)
    {
    }

    bool run_until(std::function<bool()> reached, std::chrono::nanoseconds limit) override
    {
        return machines.run_until(std::move(reached), limit);
    }

    unsigned count;
};

/// The same, with servers on the machines from d on.
class machines_with_servers : public machines_of_clients, public servers {
public:
    using machines_of_clients::machines_of_clients;

    void act(unsigned server, action what) override
    {
        switch (what) {
        case action::kill:
            machines.crash(name(server));
            break;
        case action::restart:
            machines.restart(name(server));
            break;
        case action::freeze:
            machines.freeze(name(server));
            break;
        case action::thaw:
            machines.thaw(name(server));
            break;
        }
    }
};

inline void a_dead_holder_is_followed(machines_of_clients& g)
{
    auto const b = g.lock(2, "nightly");
    REQUIRE(g.ends(b));
    auto const c = g.lock(3, "nightly");
    g.run_for(5s);
    // The next one waits for the lease's time, and not much longer.
    auto const lost_at = g.machines.now();
    g.machines.crash("b");
    CHECK(!g.ends(c, 1300ms));
    REQUIRE(g.ends(c, 20s));
    CHECK(g.machines.now() - lost_at < 8s);
    CHECK(c->value.held());
}

inline void who_is_cut_off_knows_it_first(machines_of_clients& g)
{
    auto const a = g.lock(1, "primary");
    REQUIRE(g.ends(a));
    g.set(1, "services/a", "10.0.0.1", a->value);
    bool told = false;
    a->value.async_lost([&](error_code ec) { told = !ec; });
    auto const b = g.lock(2, "primary");
    g.machines.isolate("a");
    REQUIRE(g.run_until([&] { return b->ec.has_value(); }, 20s));
    CHECK(told);
    CHECK(!a->value.held());
    CHECK(b->value.epoch() > a->value.epoch());
    CHECK(g.get(2, "services/a").revision == 0);
    g.machines.heal();
    auto const refused = g.begin<std::uint64_t>(
        1, [&](any_coordination& m, auto done) { m.async_set("services/a", "x", a->value, done); });
    REQUIRE(g.ends(refused));
    CHECK(*refused->ec == errc::lease_expired);
}

/// Timers stand still while a machine sleeps, so held() must not depend on them.
inline void a_lease_ends_while_its_machine_sleeps(machines_of_clients& g)
{
    auto const a = g.lock(1, "primary");
    REQUIRE(g.ends(a));
    bool lost = false;
    a->value.async_lost([&](error_code ec) { lost = !ec; });
    auto const b = g.lock(2, "primary");
    g.machines.suspend("a");
    REQUIRE(g.ends(b, 20s));
    g.machines.resume("a");
    CHECK(b->value.held());
    CHECK(!a->value.held());
    CHECK(g.run_until([&] { return lost; }, 2s));
}

/// Each outage is longer than the timeout of a call, and much shorter than the lease.
inline void renewals_and_releases_outlast_outages(machines_of_clients& g)
{
    auto const a = g.lock(1, "long", 150s);
    REQUIRE(g.ends(a));
    g.run_for(45s);
    g.machines.isolate("a"); // Both regular renewals fall into this outage.
    g.run_for(70s);
    g.machines.heal();
    g.run_for(40s);
    CHECK(a->value.held());

    auto const b = g.lock(1, "longer", 1h);
    REQUIRE(g.ends(b));
    g.machines.isolate("a");
    g.run_for(5s);
    b->value = {};
    g.run_for(25s);
    g.machines.heal();
    auto const next = g.lock(2, "longer");
    CHECK(g.ends(next));
    CHECK(next->value.held());
}

/// A try-lock is a wait that its caller cancels. Each place in the queue would delay the next holder.
inline void cancelled_waits_do_not_pile_up(machines_of_clients& g)
{
    auto const a = g.lock(1, "job", 1h);
    REQUIRE(g.ends(a));
    auto const b = g.lock(2, "job", 1h);
    g.await_keys("job", 2);
    for (int i = 0; i != 40; ++i) {
        asio::cancellation_signal stop;
        auto const tried = g.begin<coordination_lease>(2, [&](any_coordination& m, auto done) {
            m.async_lock("job", 1h, asio::bind_cancellation_slot(stop.slot(), done));
        });
        g.run_for(100ms);
        stop.emit(asio::cancellation_type::terminal);
        REQUIRE(g.ends(tried));
    }
    auto const queue = g.watch(3, "job/", 0);
    REQUIRE(g.ends(queue));
    CHECK(queue->value.values.size() <= 8);
    a->value = {};
    REQUIRE(g.ends(b, g.soon));
    CHECK(b->value.held());
}

/// How often it was taken.
inline std::size_t a_lock_has_one_holder_whatever_happens(machines_of_clients& g,
                                                          std::uint64_t seed,
                                                          std::chrono::nanoseconds time = 500ms)
{
    std::size_t taken = 0;
    INFO("seed " << seed);
    simulation::random_stream draw(seed);
    std::map<unsigned, outcome_of<coordination_lease>> asked;
    std::map<unsigned, std::uint32_t> lives;
    std::uint64_t last_epoch = 0;
    auto const contend = [&](unsigned id) {
        auto& mine = asked[id];
        if (!g.machines.is_up(g.name(id)))
            return;
        auto const life = g.machines.incarnations(g.name(id));
        if (std::exchange(lives[id], life) != life)
            mine = nullptr; // Nobody answers any more.
        if (!mine || (mine->ec && (!mine->value.held() || draw.between(0, 20) == 0)))
            mine = g.lock(id, "one", time);
    };
    auto const check = [&] {
        int holders = 0;
        for (auto const& [id, mine] : asked)
            if (mine && mine->ec && mine->value.held()) {
                ++holders;
                auto const epoch = mine->value.epoch();
                taken += epoch > last_epoch;
                CHECK(epoch >= last_epoch);
                last_epoch = epoch;
            }
        CHECK(holders <= 1);
        return holders == 1;
    };
    for (int i = 0; i != 400; ++i) {
        auto const some = g.name(static_cast<unsigned>(draw.between(1, g.count)));
        bool const up = g.machines.is_up(some);
        switch (draw.between(0, 60)) {
        case 0:
            up ? g.machines.crash(some) : g.machines.restart(some);
            break;
        case 1:
            g.machines.isolate(some);
            break;
        case 2:
        case 3:
            up ? g.machines.freeze(some) : g.machines.restart(some);
            break;
        case 4:
        case 5:
            up ? g.machines.thaw(some) : g.machines.restart(some);
            break;
        case 6:
            g.machines.set_drift(some, static_cast<std::int64_t>(draw.between(0, 8000)) - 4000);
            break;
        case 7:
        case 8:
            g.machines.heal();
            break;
        default:
            break;
        }
        for (unsigned id = 1; id <= 3; ++id)
            contend(id);
        g.machines.run_for(20ms);
        check();
    }
    g.machines.heal();
    for (unsigned id = 1; id <= g.count; ++id)
        g.machines.restart(g.name(id));
    bool held = false;
    for (int i = 0; i != 2000 && !held; ++i) {
        for (unsigned id = 1; id <= 3; ++id)
            contend(id);
        g.machines.run_for(20ms);
        held = check();
    }
    CHECK(held);
    return taken;
}

} // namespace coordination_suite

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/coordination/coordination_search.hpp"
#include "replicated/coordination/coordination_suite.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/bytes/hash.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/simulation/random.hpp>
#include <perdure/snapshot/codec.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

using namespace perdure;
using namespace coordination_suite;

namespace {

using member = basic_coordination<simulation::world>;
using command = coordination_command;

struct group final : machines_with_servers {
    explicit group(std::uint64_t seed, bool short_log = false, std::size_t command_bytes_max = 0,
                   unsigned size = 3)
        : machines_with_servers(seed, size)
    {
        install(size, [this, short_log, command_bytes_max](simulation::world const& w,
                                                           replicated_options o) {
            o.directory = "shared";
            o.patience = 5s;
            if (command_bytes_max != 0)
                o.consensus.command_bytes_max = command_bytes_max;
            if (short_log) {
                o.storage.snapshot_every_bytes = 1000;
                o.consensus.bytes_kept = 0;
            }
            auto m = std::make_shared<member>(w, std::move(o));
            m->async_open(
                [this](error_code ec, replicated_report const&) { opened += !ec ? 1 : 0; });
            return m;
        });
        REQUIRE(machines.run_until([&] { return opened == static_cast<int>(size); }, 10s));
    }
    std::shared_ptr<member> member_at(member_id id) { return process_of<member>(id); }

    any_coordination& at(unsigned id) override { return *member_at(id); }
    void close(unsigned id, std::function<void(error_code)> done) override
    {
        member_at(id)->async_close(std::move(done));
    }

    /// Moves the lead to a member without a client first.
    unsigned leader() override
    {
        spare = spare == 4 ? 5 : 4;
        member_at(1)->async_hand_over(spare, [](error_code) {});
        REQUIRE(run_until([&] { return member_at(1)->status().leader == spare; }, 10s));
        return spare;
    }
    void compact(std::uint64_t revision) override
    {
        while (member_at(1)->state().changes_after(revision, [](std::string const&) {})) {
            for (int i = 0; i != 256; ++i)
                swap(1, "filler", command::any, "");
            set(1, "filler", "");
        }
    }

    unsigned spare = 0;
    int opened = 0;
};

} // namespace

TEST_CASE("coordination_state: values, leases and queues", "[replicated]")
{
    coordination_state s;
    auto const write = [&](std::string const& key, std::string const& value,
                           std::uint64_t seen = command::any, std::uint64_t lease = 0) {
        command c;
        c.key = key;
        c.value = value;
        c.seen = seen;
        c.lease = lease;
        return s.apply(c);
    };
    auto const on_leases = [&](command::kind what, std::map<std::uint64_t, std::uint64_t> leases) {
        command c;
        c.what = what;
        c.leases = std::move(leases);
        return s.apply(c);
    };
    auto const grant = [&](std::string const& queue) {
        command c;
        c.what = command::kind::grant;
        c.key = queue;
        c.ttl = 5;
        return s.apply(c).revision;
    };

    auto const first = write("a/x", "1").revision;
    CHECK(first != 0);
    CHECK(write("a/x", "2", 0).revision == 0); // There is one.
    CHECK(write("a/x", "2", first).revision > first);
    CHECK(write("a/x", "3", first).revision == 0); // It has changed since.
    CHECK(s.get("a/x").value == "2");
    CHECK(s.get("a/y").revision == 0);
    write("a/y", "");
    write("b", "");
    CHECK(s.list("a/").values.size() == 2);

    // Values that are bound to a lease end with it.
    auto const lease = grant("");
    CHECK(write("b", "bound", command::any, lease).revision != 0);
    CHECK(write("c", "not", command::any, lease + 100).ended.contains(lease + 100));
    CHECK(s.get("c").revision == 0);
    CHECK(on_leases(command::kind::renew, {{lease, 0}, {77, 0}}).ended.contains(77));
    on_leases(command::kind::expire, {{lease, 0}}); // It was renewed since.
    CHECK(s.get("b").value == "bound");
    auto const before = s.revision();
    on_leases(command::kind::expire, {{lease, 1}});
    CHECK(s.get("b").revision == 0);
    CHECK(s.leases().empty());
    std::vector<std::string> changed;
    CHECK(s.changes_after(before, [&](std::string const& key) { changed.push_back(key); }));
    CHECK(changed == std::vector<std::string>{"b"});

    auto const one = grant("lock"), two = grant("lock");
    CHECK(two > one);
    CHECK(s.first_in("lock").lease == one);
    on_leases(command::kind::end, {{one, 0}});
    CHECK(s.first_in("lock").lease == two);
    CHECK(s.first_in("loc").revision == 0);

    // Saving it changes nothing.
    memory_sink saved;
    portable_codec{}.encode(s, saved);
    CHECK(s.changes_after(before, [](std::string const&) {}));

    for (int i = 0; i != 5000; ++i)
        write("many", "");
    CHECK(!s.changes_after(before, [](std::string const&) { FAIL("not all are known"); }));
}

TEST_CASE("coordination_state: a queue has its own places only", "[replicated]")
{
    coordination_state s;
    auto const grant = [&](std::string const& queue) {
        command c;
        c.what = command::kind::grant;
        c.key = queue;
        return s.apply(c).revision;
    };
    auto const write = [&](std::string const& key, std::uint64_t lease = 0) {
        command c;
        c.key = key;
        c.lease = lease;
        return s.apply(c).revision;
    };
    auto const end = [&](std::uint64_t lease) {
        command c;
        c.what = command::kind::end;
        c.leases[lease] = 0;
        s.apply(c);
    };
    write("shards/0");
    write("shards/0000000000000001");
    auto const other = grant("shards/+"), bound = grant("");
    write("shards/00", bound);
    write("shards/0000000000000002", bound);
    CHECK(s.first_in("shards").revision == 0);
    CHECK(s.first_in("").revision == 0);
    auto const one = grant("shards"), two = grant("shards");
    CHECK(s.first_in("shards").lease == one);
    CHECK(s.first_in("shards/+").lease == other);

    // Also when it was stored meanwhile.
    memory_sink saved;
    portable_codec{}.encode(s, saved);
    coordination_state loaded;
    memory_source source(saved.bytes());
    portable_codec{}.decode(source, loaded);
    CHECK(loaded.first_in("shards").lease == one);

    write(coordination_state::queue_key("shards", two),
          one); // A value of the program, from now on.
    end(one);
    CHECK(s.first_in("shards").revision == 0);
}

namespace {

/// The digest of a state after many commands of all kinds, of which most conflict.
std::uint64_t digest_of_many_commands()
{
    coordination_state s;
    simulation::random_stream draw(7);
    memory_sink all;
    portable_oarchive out(all);
    for (int i = 0; i != 20'000; ++i) {
        command c;
        c.what = static_cast<command::kind>(draw.between(1, 6));
        auto const some = [&] { return s.revision() - (std::min)(s.revision(), draw.below(60)); };
        auto const queue = std::string(1, static_cast<char>('a' + draw.below(3)));
        bool const place = draw.chance(0.3);
        if (!draw.chance(0.2))
            c.key = place && c.what != command::kind::grant
                        ? coordination_state::queue_key(queue, some())
                        : queue + (draw.chance(0.5) ? "/0" : "");
        c.value = std::to_string(i);
        c.seen = draw.chance(0.7) ? command::any : some();
        c.lease = draw.chance(0.5) ? 0 : some();
        c.ttl = draw.below(100);
        for (auto n = draw.below(4); n != 0; --n)
            c.leases[some()] = draw.below(3);
        auto const r = s.apply(c);
        out << r.revision << r.ended;
    }
    out << s;
    out.flush();
    return xxh3_64(all.bytes().data(), all.bytes().size());
}

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

} // namespace

TEST_CASE("coordination_state: members with an older program come to the same", "[replicated]")
{
    // As it was when the first version was released.
    CHECK(digest_of_many_commands() == 17814552456774341207U);
}

TEST_CASE("coordination: does what every coordination does", "[replicated][sim]")
{
    std::uint64_t seed = 0;
    check([&] { return std::make_unique<group>(++seed); });
}

TEST_CASE("coordination: keeps its promises while servers fail", "[replicated][sim]")
{
    check_faults([] { return std::make_unique<group>(1, false, 0, 5); });
}

TEST_CASE("coordination: a member that lags does not go back behind what its caller saw elsewhere",
          "[replicated][sim]")
{
    group g(2);
    g.set(3, "settings/a", "old");
    g.machines.isolate("c");
    g.set(1, "settings/a", "newer");
    auto const seen = g.set(1, "settings/a", "newest");
    auto const ahead = g.watch(3, "settings/", seen);
    g.machines.heal();
    CHECK(!g.ends(ahead, 3s));
    CHECK(g.member_at(3)->state().revision() == seen);
    g.set(1, "settings/a", "last");
    REQUIRE(g.ends(ahead));
    CHECK(ahead->value.values[0].value == "last");
}

TEST_CASE("coordination: all who watch are told, and who has left is not", "[replicated][sim]")
{
    group g(5);
    auto const seen = g.set(1, "settings/a", "1");
    std::vector<outcome_of<coordinated_values>> all;
    for (int i = 0; i != 1000; ++i)
        all.push_back(g.watch(1, i % 2 == 0 ? "settings/" : "settings/a", seen));
    auto const others = g.watch(1, "other", seen);
    asio::cancellation_signal stop;
    std::optional<error_code> cancelled;
    g.at(1).async_watch(
        "settings/", seen,
        asio::bind_cancellation_slot(
            stop.slot(), [&](error_code ec, coordinated_values const&) { cancelled = ec; }));
    stop.emit(asio::cancellation_type::terminal);
    g.set(2, "settings/a", "2");
    for (auto const& one : all) {
        REQUIRE(g.ends(one));
        CHECK(one->value.values[0].value == "2");
    }
    CHECK(!others->ec);
    CHECK(cancelled == asio::error::operation_aborted);
}

TEST_CASE("coordination: a watcher hears of a change that arrives in a snapshot",
          "[replicated][sim]")
{
    group g(7, true);
    auto const watching = g.watch(3, "settings/", g.set(3, "settings/a", "1"));
    g.run_for(1s);
    g.machines.isolate("c");
    g.run_for(3s);
    g.set(1, "settings/a", "2");
    for (int i = 0; i != 50; ++i) {
        g.set(1, "other", std::string(200, 'x'));
        g.run_for(100ms);
    }
    CHECK(!watching->ec);
    g.machines.heal();
    REQUIRE(g.ends(watching));
    REQUIRE(watching->value.values.size() == 1);
    CHECK(watching->value.values[0].value == "2");
}

TEST_CASE("coordination: many leases are renewed, and those of a dead process expire",
          "[replicated][sim]")
{
    group g(6);
    std::vector<outcome_of<coordination_lease>> kept, lost;
    for (int i = 0; i != 200; ++i)
        for (auto* const all : {&kept, &lost}) {
            all->push_back(g.begin<coordination_lease>(
                all == &kept ? 1 : 2,
                [&](any_coordination& m, auto done) { m.async_lease(1s + i * 10ms, done); }));
            g.run_for(3ms);
        }
    g.run_for(10s);
    CHECK(g.member_at(3)->state().leases().size() == 400);
    g.machines.crash("b");
    g.run_for(20s);
    CHECK(g.member_at(3)->state().leases().size() == 200);
    for (auto const& one : kept)
        CHECK(one->value.held());
    kept.clear();
    g.run_for(1s);
    CHECK(g.member_at(3)->state().leases().empty());
}

TEST_CASE("coordination: more leases than fit into a command are renewed, and expire",
          "[replicated][sim]")
{
    group g(9, false, 1024);
    std::vector<outcome_of<coordination_lease>> all(600);
    for (std::size_t i = 0; i != all.size(); ++i)
        all[i] = g.lock(2, "shard " + std::to_string(i), 3s);
    g.run_for(10s);
    CHECK(std::ranges::all_of(all, [](auto const& one) { return one->value.held(); }));
    all.clear();
    g.run_for(1s);

    // After a restart, the leader counts for all of them from the same moment.
    all.resize(600);
    for (std::size_t i = 0; i != all.size(); ++i)
        all[i] = g.lock(2, "shard " + std::to_string(i), 3s);
    for (auto const& one : all)
        REQUIRE(g.ends(one));
    for (auto const* const machine : {"a", "b", "c"})
        g.machines.crash(machine);
    for (auto const* const machine : {"a", "b", "c"})
        g.machines.restart(machine);
    REQUIRE(g.machines.run_until([&] { return g.opened == 6; }, 10s));
    CHECK(g.ends(g.lock(1, "shard 0")));
}

TEST_CASE("coordination: a program of another type is refused, and what is there stays",
          "[replicated][sim]")
{
    using counting_member = basic_replicated<counter, long, simulation::world>;
    // The files of a program without a name for its type are read, too.
    using unnamed_member =
        basic_replicated<coordination_state, coordination_command, simulation::world>;
    simulation::cluster machines(8);
    replicated_options const options{
        .directory = "shared", .self = 1, .members = {{1, "10.0.0.1:7000"}}};
    std::function<std::shared_ptr<void>(simulation::world const&)> program;
    machines.add("a", [&](simulation::world const& w) { return program ? program(w) : nullptr; });
    auto const run = [&](auto made, auto use) {
        bool done = false;
        program = [&](simulation::world const& w) -> std::shared_ptr<void> {
            auto m = made(w);
            m->async_open([&, m = m.get()](error_code ec, replicated_report const& r) {
                use(*m, ec, r, [&] { done = true; });
            });
            return m;
        };
        machines.crash("a");
        machines.restart("a");
        REQUIRE(machines.run_until([&] { return done; }, 10s));
    };
    auto const make = [&]<class Member>(std::type_identity<Member>, std::string const& type = {}) {
        return [&options, type](simulation::world const& w) {
            auto o = options;
            o.storage.type = type;
            o.storage.snapshot_every_bytes = type.empty() ? 64 << 20 : 1;
            return std::make_shared<Member>(w, std::move(o));
        };
    };
    auto const refuses = [&](errc why) {
        return [why](auto&, error_code ec, replicated_report const& r, auto done) {
            INFO(r);
            CHECK(ec == why);
            done();
        };
    };
    run(make(std::type_identity<unnamed_member>()),
        [](auto& m, error_code ec, replicated_report const&, auto done) {
            CHECK(!ec);
            command c;
            c.key = "currency";
            c.value = "EUR";
            m.async_execute(c, [done](error_code failed, coordination_result const&) {
                CHECK(!failed);
                done();
            });
        });
    run(make(std::type_identity<counting_member>()), refuses(errc::wrong_type)); // By its class.
    for (int i = 0; i != 2; ++i)
        run(make(std::type_identity<member>()),
            [](auto& m, error_code ec, replicated_report const& r, auto done) {
                INFO(r);
                CHECK(!ec);
                m.async_get("currency", [done](error_code failed, coordinated_value const& v) {
                    CHECK(!failed);
                    CHECK(v.value == "EUR");
                    done();
                });
            });
    run(make(std::type_identity<counting_member>(), "counters/1"), refuses(errc::wrong_type));
    run(make(std::type_identity<counting_member>()), refuses(errc::cannot_decode));
}

TEST_CASE("coordination: a lock without a name is refused", "[replicated][sim]")
{
    group g(10);
    auto const unnamed = g.lock(1, "");
    REQUIRE(g.ends(unnamed));
    CHECK(*unnamed->ec == asio::error::invalid_argument);
    CHECK_THAT(unnamed->ec->what(), Catch::Contains("name of a lock"));
    CHECK(!unnamed->value.held());
    CHECK(!perdure::detail::check_lease_time(100ms));
    CHECK(perdure::detail::check_lease_time(99ms) == asio::error::invalid_argument);
    CHECK_THAT(perdure::detail::check_lease_time(25h).what(), Catch::Contains("100 ms to a day"));
}

TEST_CASE("coordination: whoever holds a lock stops, freezes or is cut off", "[replicated][sim]")
{
    group crashing(3), cutting(4), sleeping(5), returning(6);
    a_dead_holder_is_followed(crashing);
    who_is_cut_off_knows_it_first(cutting);
    a_lease_ends_while_its_machine_sleeps(sleeping);
    renewals_and_releases_outlast_outages(returning);
}

TEST_CASE("coordination: cancelled waits for a lock do not pile up", "[replicated][sim]")
{
    group g(11);
    cancelled_waits_do_not_pile_up(g);
}

TEST_CASE("coordination: a slow group gets few commands to expire many leases", "[replicated][sim]")
{
    group g(13);
    std::vector<coordination_lease> kept;
    for (auto ttl = 100ms; ttl != 130ms; ++ttl) // They expire at different times.
        kept.push_back(g.result<coordination_lease>(
            1, [ttl](any_coordination& m, auto done) { m.async_lease(ttl, done); }));
    auto const before = g.member_at(1)->status().applied;
    const_cast<simulation::disk_options&>(g.machines.options().disk).sync_min = 500ms;
    g.run_for(5s);
    CHECK(g.member_at(1)->state().leases().empty());
    CHECK(g.member_at(1)->status().applied - before <= 30); // The holder also renews.
}

TEST_CASE("coordination: a late renewal does not bring back a lost lock", "[replicated][sim]")
{
    group g(12);
    auto const lock = g.lock(1, "primary", 1500ms);
    REQUIRE(g.ends(lock));
    // The machine falls asleep when it has applied a renewal, and its handler is still queued.
    REQUIRE(g.run_until(
        [&] { return g.member_at(1)->state().leases().at(lock->value.epoch()).renewals == 1; },
        1s));
    g.machines.suspend("a");
    g.run_for(1100ms);
    g.machines.resume("a");
    REQUIRE(!lock->value.held());

    auto const again = g.lock(1, "primary"); // It would wait for its own process for ever.
    CHECK(!g.run_until([&] { return lock->value.held(); }, 1s));
    CHECK(g.ends(again));
    CHECK(again->value.held());
}

TEST_CASE("coordination: a dropped lock is free, and a dropped watch hides no change",
          "[replicated][sim]")
{
    group g(1);
    g.set(1, "x", "");
    bool const is_late = GENERATE(false, true); // The result is on its way when the timer wins.
    CAPTURE(is_late);
    asio::cancellation_signal of_lock, of_watch;
    int dropped = 0;
    auto const drop = [&](auto& signal) {
        return asio::bind_cancellation_slot(signal.slot(), [&](error_code ec, auto const&) {
            CHECK(!ec == is_late);
            ++dropped;
        });
    };
    std::optional<coordinated_values> seen;
    auto const watch = [&](std::uint64_t after) {
        seen.reset();
        g.at(1).async_watch("x", after, [&](error_code, coordinated_values const& v) { seen = v; });
        REQUIRE(g.run_until([&] { return seen.has_value(); }, 10s));
    };
    watch(0);
    g.at(1).async_lock("report", 60s, drop(of_lock));
    g.at(1).async_watch("x", seen->revision, drop(of_watch));
    if (!is_late) {
        of_lock.emit(asio::cancellation_type::total);
        of_watch.emit(asio::cancellation_type::total);
    }
    g.set(2, "x", "changed");
    REQUIRE(g.run_until([&] { return dropped == 2; }, 10s));

    watch(seen->revision);
    CHECK(seen->values.at(0).value == "changed");
    auto const second = g.lock(2, "report", 60s);
    REQUIRE(g.ends(second, 20s));
    CHECK(second->value.held());
}

TEST_CASE("coordination: a close during a lock request leaves the lock free", "[replicated][sim]")
{
    // The close may come at any event between the request and its result.
    for (int events = 0, is_granted = 0; is_granted == 0; ++events) {
        CAPTURE(events);
        group g(1);
        g.set(1, "x", "");
        auto const first = g.lock(1, "report", 60s);
        int left = events;
        g.run_until([&] { return left-- == 0; }, 10s);
        is_granted = first->ec ? 1 : 0;
        std::optional<error_code> closed;
        g.close(1, [&](error_code ec) { closed = ec; });
        REQUIRE(g.run_until([&] { return closed && first->ec; }, 10s));
        CHECK(!*closed);
        auto const second = g.lock(2, "report", 60s);
        REQUIRE(g.ends(second, 20s));
        CHECK(second->value.held());
    }
}

TEST_CASE("coordination: a named state ends a lease that is granted during a close",
          "[replicated][sim]")
{
    bool const closes_group = GENERATE(false, true);
    group g(1);
    auto const world = g.machines.world_of(g.name(1));
    for (int life = 0; life != 2; ++life) {
        member host(world, {.directory = "host", .self = 1, .members = {{1, ""}}});
        member locks(host, "locks");
        int done = 0;
        locks.async_open([&](error_code ec, replicated_report const&) { done += ec ? 0 : 1; });
        REQUIRE(g.run_until([&] { return done == 1; }, 10s));
        locks.async_get("")([&](error_code ec, auto const&) { done += ec ? 0 : 1; });
        REQUIRE(g.run_until([&] { return done == 2; }, 10s));
        CHECK((locks.state().revision() > 1) == (life == 1));
        CHECK(locks.state().leases().empty());

        locks.async_lock("report")([&](error_code ec, auto const&) { done += ec == errc::closed; });
        if (closes_group)
            host.async_close([&](error_code) { ++done; });
        else
            locks.async_close([&](error_code) { host.async_close([&](error_code) { ++done; }); });
        REQUIRE(g.run_until([&] { return done == 4; }, 10s));
    }
}

TEST_CASE("coordination: watches end if the opening fails", "[replicated][sim]")
{
    group g(1);
    member twin(g.machines.world_of(g.name(1)),
                {.directory = "shared", .self = 1, .members = g.listed});
    std::optional<error_code> opened;
    std::vector<error_code> ends;
    auto const watch = [&] {
        twin.async_watch("", 1)([&](error_code ec, auto const&) { ends.push_back(ec); });
    };
    twin.async_open([&](error_code ec, replicated_report const&) { opened = ec; });
    watch();
    REQUIRE(g.machines.run_until([&] { return opened.has_value(); }, 1min));
    REQUIRE(opened->failed()); // The directory is in use.
    watch();
    g.machines.run_for(1s);
    CHECK(ends == std::vector<error_code>(2, errc::closed));
}

TEST_CASE("coordination: whatever happens, a lock has one holder, and epochs grow",
          "[replicated][sim]")
{
    std::size_t taken = 0;
    auto const seeds = searched_seeds(100);
    for (auto const seed : seeds) {
        CAPTURE(seed);
        group g(seed);
        taken += a_lock_has_one_holder_whatever_happens(g, seed);
    }
    if (seeds.size() >= 10)
        CHECK(taken > 3 * seeds.size());
}

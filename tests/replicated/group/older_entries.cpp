// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Committed entries that a member has dropped from memory, and reads from its disk again.

#include "replicated/group/site.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/memory_budget.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace test::operation;

namespace {

/// A group that keeps few entries in memory, and takes no snapshots by itself.
struct forgetful_site : site {
    static constexpr std::size_t kept = 20'000;

    /// The budget only counts.
    explicit forgetful_site(member_id count, simulation::options const& o = {},
                            std::shared_ptr<memory_budget> const& budget = nullptr)
        : site(
              count,
              [budget](replicated_options& to) {
                  to.storage.snapshot_every_bytes = 0;
                  to.storage.log.segment_bytes = 1 << 20;
                  to.consensus.bytes_kept = kept;
                  to.consensus.bytes_waiting_max = 200'000;
                  to.consensus.message_bytes = to.consensus.rewrite_bytes = 1000;
                  to.memory = to.self == 1 ? budget : nullptr;
              },
              o)
    {
    }

    void write(member_id on, int commands, std::size_t size = 20'000)
    {
        for (int i = 0; i != commands; ++i)
            total = result(execute(on, size));
    }
    pending snapshot(member_id on)
    {
        return call([&](auto const& done) {
            (*this)[on].async_snapshot([done](error_code ec, auto const&) { done(ec); });
        });
    }
    bool catches_up(member_id id)
    {
        return machines.run_until([this, &m = (*this)[id]] { return m.state().count == total; },
                                  20s);
    }
    /// The most that a budget counts until this member has caught up.
    std::size_t peak_until_caught_up(member_id id, memory_budget const& budget)
    {
        std::size_t peak = 0;
        REQUIRE(machines.run_until(
            [&] {
                peak = (std::max)(peak, budget.used());
                return opened.contains(id) && owned(id)->state().count == total;
            },
            20s));
        return peak;
    }
    /// Flips a bit in its newest snapshots.
    void rot_snapshots(member_id id, std::size_t count)
    {
        auto& disk = machines.disk(name(id));
        auto paths = disk.paths();
        std::erase_if(paths, [](std::string const& p) { return !p.ends_with(".snap"); });
        std::ranges::sort(paths);
        REQUIRE(paths.size() >= count);
        for (; count != 0; --count, paths.pop_back())
            disk.flip(paths.back(), disk.contents(paths.back()).size() / 2);
    }
    bool has_snapshot(member_id id)
    {
        return std::ranges::any_of(machines.disk(name(id)).paths(),
                                   [](std::string const& p) { return p.ends_with(".snap"); });
    }

    long total = 0;
};

} // namespace

TEST_CASE("older entries: they leave memory without a snapshot, and come from the disk")
{
    auto const budget = std::make_shared<memory_budget>(std::size_t{1} << 30);
    forgetful_site s(3, {}, budget);
    s.crash(3);
    s.pass(1s);
    for (int i = 0; i != 10; ++i) {
        s.write(1, 8);
        s.pass(100ms);
        REQUIRE(budget->used() <= 2 * s.kept);
    }
    SECTION("from members that have run since") {}
    SECTION("from members that have restarted")
    {
        s.start(1);
        s.start(2);
        s.write(1, 2);
        s.pass(1s);
        CHECK(budget->used() <= 2 * s.kept);
    }
    s.start(3);
    REQUIRE(s.catches_up(3));
    s.pass(1s);
    CHECK(budget->used() <= 2 * s.kept);
    CHECK(!(s.has_snapshot(1) || s.has_snapshot(2) || s.has_snapshot(3)));
}

TEST_CASE("older entries: those that a later leader has replaced are not sent")
{
    forgetful_site s(5);
    s.crash(5);
    s.write(1, 5);
    s.machines.isolate(s.name(1));
    auto const replaced = s.execute(1, 7);
    s.pass(2s);
    s.write(2, 5);
    s.machines.heal();
    s.wait(replaced);
    s.pass(3s);
    s.write(2, 5);
    REQUIRE(s.catches_up(1));
    for (member_id const id : {2U, 3U, 4U})
        s.crash(id);
    s.pass(1s);
    s.start(5);
    CHECK(s.catches_up(5));
    CHECK(!(s.has_snapshot(1) || s.has_snapshot(5)));
}

TEST_CASE("older entries: a distant member overtakes the load, and then counts for the quorum")
{
    simulation::options o;
    o.network.delay_min = 10ms; // One message for each round trip would be a quarter of the load.
    // Without a rate, a simulated stream queues its writes for several delays.
    o.network.bytes_per_second = 125'000'000;
    forgetful_site s(3, o);
    s.crash(3);
    auto const load_until = [&](int commands, auto const& done) {
        for (; commands != 0 && !done(); --commands, s.pass(5ms))
            s.execute(1, 1000);
        return done();
    };
    // While the longer backlog is fetched, the others reach bytes_waiting_max and drop entries again.
    load_until(GENERATE(400, 1200), [] { return false; });
    s.start(3);
    REQUIRE(load_until(1500, [&] { return s[3].state().count + 30'000 > s[1].state().count; }));
    CHECK(load_until(200, [&] { return s.seen(1, 3).caught_up; }));
    CHECK(!s.has_snapshot(3));
    s.crash(2);
    auto const before = s.machines.now();
    s.write(1, 1);
    CHECK(s.machines.now() - before < 300ms);
}

TEST_CASE("older entries: a member overtakes the load, although both disks hold it up")
{
    // Each write is longer than the log's window for reading, and the backlog exceeds the memory.
    std::size_t const size = 100'000, in_flight = 16;
    simulation::options o;
    o.disk.sync_min = 20ms;
    site s(
        3,
        [&](replicated_options& to) {
            to.storage.snapshot_every_bytes = 0;
            to.consensus.bytes_kept = size;
            to.consensus.bytes_waiting_max = 2 * in_flight * size;
        },
        o);
    s.crash(3);
    std::vector<pending> calls;
    auto const load_until = [&](std::size_t commands, auto const& done) {
        for (; commands != 0 && !done(); s.pass(1ms)) {
            std::erase_if(calls, [](pending const& p) { return p->ec.has_value(); });
            for (; commands != 0 && calls.size() != in_flight; --commands)
                calls.push_back(s.execute(1, size));
        }
        return done();
    };
    load_until(5 * in_flight, [] { return false; });
    s.start(3);
    auto const lag_max = static_cast<long>(2 * in_flight * size);
    CHECK(load_until(15 * in_flight,
                     [&] { return s[3].state().count + lag_max > s[1].state().count; }));
}

TEST_CASE("older entries: a member gets a snapshot if the disk cannot supply them")
{
    simulation::options o;
    o.disk.read_min = 20ms; // A read is in flight most of the time.
    forgetful_site s(3, o);
    std::vector<durable_event> events;
    s.tune = [&, earlier = s.tune](replicated_options& to) {
        earlier(to);
        to.storage.on_event = [&](durable_event const& e) { events.push_back(e); };
    };
    s.start(1);
    s.pass(2s);
    s.crash(3);
    s.pass(1s);
    s.write(1, 100);
    auto const [segment, end] = s.log_end(1);
    s.write(1, 300);
    s.crash(2);
    auto& disk = s.machines.disk(s.name(1));
    auto const start_reading = [&] {
        s.start(3);
        REQUIRE(s.machines.run_until([&m = s[3]] { return m.state().count > 500'000; }, 10s));
    };
    std::size_t failures = 1;
    SECTION("they are damaged")
    {
        disk.flip(segment, end - 200);
        start_reading();
    }
    SECTION("they are unreadable")
    {
        disk.spoil(segment, end - 200);
        start_reading();
    }
    SECTION("a snapshot trims the log during a read")
    {
        start_reading();
        s.result(s.snapshot(1));
        failures = 0;
    }
    CHECK(s.catches_up(3));
    CHECK(s.has_snapshot(3));
    CHECK(events.size() == failures);
    for (auto const& e : events)
        CHECK((e.kind == durable_event_kind::read_failed && e.cause && e.at > 1));
    s.write(3, 1);
}

TEST_CASE("older entries: a member may close, or be destroyed, during a read")
{
    simulation::options o;
    o.disk.read_min = 20ms;
    forgetful_site s(3, o);
    s.crash(3);
    s.pass(1s);
    s.write(1, 60);
    s.crash(2);
    s.start(3);
    REQUIRE(s.machines.run_until([&m = s[3]] { return m.state().count != 0; }, 10s));
    for (long seen = 0; std::exchange(seen, s[3].state().count) != s[3].state().count;)
        s.pass(3ms); // Until it waits for the next read.
    if (GENERATE(true, false))
        s.result(site::call([&](auto done) { s[1].async_close(done); }));
    else
        s.destroy(1);
    s.pass(1s);
    CHECK(s[3].state().count < s.total);
    s.start(2);
    CHECK(s.catches_up(3));
    CHECK(!s.has_snapshot(3));
}

TEST_CASE("older entries: a restart applies them instead of keeping them")
{
    auto const budget = std::make_shared<memory_budget>(std::size_t{1} << 30);
    forgetful_site s(3, {}, budget);
    bool const has_snapshot = GENERATE(false, true);
    s.write(1, 10);
    if (has_snapshot)
        s.result(s.snapshot(1));
    s.write(1, 3);
    s.crash(3);
    s.write(1, 25);
    s.result(s.add(1, s.address_of(3)));
    s.write(2, 25);
    s.write(1, 2, 0); // Their records have the commit index.
    s.crash(1);
    s.crash(2);
    SECTION("they still reach a member that lags")
    {
        s.start(1);
        CHECK(s.peak_until_caught_up(1, *budget) <= 3 * s.kept);
        s.start(3);
        CHECK(s.catches_up(3));
        CHECK(!s.has_snapshot(3));
    }
    SECTION("a member that becomes a new disk writes them again")
    {
        s.damage_tail(1);
        for (member_id const id : {1U, 2U, 3U})
            s.start(id);
        s.write(2, 1);
        REQUIRE(s.catches_up(1));
        s.pass(3s);
        for (member_id const id : {1U, 2U, 3U})
            s.crash(id);
        s.start(1);
        CHECK(s.catches_up(1));
    }
}

TEST_CASE("older entries: a restart applies none that a later record of the same write replaces")
{
    forgetful_site s(3);
    s.tune = [earlier = s.tune](replicated_options& to) {
        earlier(to);
        if (to.self != 1) // Member 1 stores one message as several records.
            to.consensus.message_bytes = 100'000;
    };
    s.start(2);
    s.start(3);
    s.write(1, 1, 10);
    REQUIRE(s[1].status().leader == 1);
    s.machines.isolate(s.name(1));
    for (int i = 0; i != 8; ++i)
        s.execute(1, 20'000);
    s.pass(100ms);
    s.crash(1);
    s.machines.heal();
    s.write(2, 6, 900);
    for (int i = 0; i != 2; ++i) {
        s.start(1);
        CHECK(s.catches_up(1));
        s.pass(1s);
        CHECK(s[1].state().count == s.total);
    }
}

namespace {

/// Its `apply` throws at a command that begins with '!'. Unless it is strong, it has counted that one.
template <bool Strong>
struct picky_letters {
    static constexpr bool apply_is_strong = Strong;
    static inline bool is_corrected = false;
    long count = 0;
    void apply(std::string const& text)
    {
        bool const throws = text.starts_with('!') && !is_corrected;
        count += throws && Strong ? 0 : 1;
        if (throws)
            throw std::runtime_error("picky");
    }
    void serialize(auto& archive, unsigned) { archive& count; }
};

/// Writes 40 commands, and returns all that a program notices of a restart in which two of them throw.
template <bool Strong>
std::string restart_that_throws(std::size_t bytes_kept)
{
    using state = picky_letters<Strong>;
    using member = basic_replicated<state, std::string, simulation::world>;
    std::ostringstream seen;
    std::string opening;
    member* m = nullptr;
    simulation::cluster machines(1);
    state::is_corrected = true;
    machines.add("1", [&](simulation::world const& w) {
        replicated_options o{.directory = "state",
                             .self = 1,
                             .members = {{1, machines.address("1").to_string() + ":7000"}}};
        o.consensus.bytes_kept = bytes_kept;
        o.storage.snapshot_every_bytes = state::is_corrected || Strong ? 0 : 1;
        o.storage.on_event = [&](durable_event const& e) {
            seen << (e.kind == durable_event_kind::command_threw ? "threw"
                     : e.kind == durable_event_kind::stopped     ? "stopped"
                                                                 : "other")
                 << (e.cause == errc::apply_threw && e.exception ? " " : " without a cause ")
                 << e.detail.substr(0, e.detail.find(';')) << ", ";
        };
        auto made = std::make_shared<member>(w, std::move(o));
        m = made.get();
        m->async_open([&](error_code ec, replicated_report const& report) {
            opening = ec || !report.detail.empty() ? "refused, " : "open, ";
        });
        return made;
    });
    auto const execute = [&](char letter) {
        std::optional<error_code> ec;
        m->async_execute(std::string(1000, letter), [&](error_code result) { ec = result; });
        REQUIRE(machines.run_until([&] { return ec.has_value(); }, 30s));
        return *ec;
    };
    auto const restart = [&](bool is_corrected) {
        machines.crash("1");
        state::is_corrected = is_corrected;
        machines.restart("1");
        machines.run_for(5s);
        seen << std::exchange(opening, "");
    };
    machines.run_for(5s);
    for (int i = 0; i != 40; ++i)
        REQUIRE(!execute(i == 5 || i == 15 ? '!' : 'x'));
    seen.str("");
    restart(false);
    try { // It stops at an entry that has left its memory, and otherwise waits after a rebuild.
        seen << (m->state().count == 5 ? "no" : std::to_string(m->state().count)) << " more, ";
    } catch (boost::system::system_error const&) {
        seen << "no more, ";
    }
    seen << (execute('x') ? "takes no command, " : "takes a command, ");
    restart(true);
    seen << m->state().count << " applied";
    return seen.str();
}

} // namespace

TEST_CASE("older entries: an apply that throws at one of them does the same as at any other")
{
    std::size_t const bytes_kept = GENERATE(1U << 24, 10'000U);
    CHECK(restart_that_throws<true>(bytes_kept) ==
          "threw picky, threw picky, open, 38 more, takes a command, open, 41 applied");
    CHECK(restart_that_throws<false>(bytes_kept) ==
          "stopped picky, open, no more, takes no command, open, 40 applied");
}

TEST_CASE("older entries: a lone voter keeps them on its disk, in case its snapshot rots")
{
    auto const budget = std::make_shared<memory_budget>(std::size_t{1} << 30);
    forgetful_site s(1, {}, budget);
    auto const first_segment = s.log_end(1).first;
    auto const rounds = GENERATE(1, 6);
    bool const restarts = GENERATE(false, true);
    for (int i = 0; i != rounds; ++i) {
        s.write(1, 20);
        s.result(s.snapshot(1));
        s.write(1, 20);
        CHECK(budget->used() <= 3 * s.kept);
        if (restarts) {
            s.start(1);
            CHECK(s.peak_until_caught_up(1, *budget) <= 3 * s.kept);
        }
    }
    s.pass(1s);
    CHECK(s.machines.disk(s.name(1)).exists(first_segment) == (rounds == 1));
    s.crash(1);
    s.rot_snapshots(1, 1);
    for (int i = 0; i != 2; ++i) {
        s.start(1);
        CHECK(s.catches_up(1));
        s.write(1, 3);
    }
}

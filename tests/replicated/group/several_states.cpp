// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/coordination/coordination_search.hpp"
#include "replicated/coordination/coordination_suite.hpp"
#include "support/catch.hpp"
#include "support/local_objects.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/workflow/replicated_workflows.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

// Several states in one group: each does what it does alone, and none is ahead of the others or behind them after a crash.
using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::decode_object_catalogue;
using perdure::detail::encode_object_catalogue;

namespace {

using world = simulation::world;

struct total {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// Appends what it is given: a command too many or too few shows.
struct text {
    static constexpr bool exactly_once = true;
    std::string value;
    std::size_t apply(std::string const& more) { return (value += more).size(); }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// Which numbers it was given. Its snapshots are taken in slices, while commands go on.
struct sliced_numbers {
    static constexpr bool replay_is_idempotent = true;
    std::map<long, long> numbers;
    long apply(long const& number) { return numbers[number] = number; }
    void serialize(auto& archive, unsigned) { archive& numbers; }
    struct slices_type {
        ordered_slices<std::map<long, long>> some;
        bool operator()(portable_oarchive& ar)
        {
            ar << std::string(100'000, '.'); // Writing takes its time.
            return some(ar);
        }
    };
    slices_type slices() const { return {ordered_slices(numbers, 8)}; }
    void load_slices(portable_iarchive& ar)
    {
        while (true) {
            std::string padding;
            std::uint64_t count = 0;
            ar >> padding >> count;
            if (count == 0)
                return;
            for (std::pair<long, long> one; count != 0; --count) {
                ar >> one.first >> one.second;
                numbers.insert(one);
            }
        }
    }
};

long count_of(sliced_numbers const& s)
{
    return static_cast<long>(s.numbers.size());
}

int steps_done = 0;

int count_step()
{
    return ++steps_done;
}

workflow<int> order(steps& run, int what)
{
    co_await run("first", count_step);
    co_await run.sleep(1s);
    co_return what + 1;
}

/// Gives out the fencing token of its step.
workflow<std::uint64_t> fenced(steps& run)
{
    co_return co_await run("token", [](step_info const& step) { return step.epoch; });
}

/// What a process has: one group, and in it what its program knows.
template <class State>
struct program {
    program(world const& w, replicated_options o, bool newer) : first(w, std::move(o))
    {
        if (!newer)
            return;
        notes.emplace(first, "notes");
        locks.emplace(first, "locks");
        workflow_options how;
        how.wall_clock = [w] { return (w.now().time_since_epoch() + 1s).count(); };
        orders.emplace(*locks, "orders", std::move(how)); // Any of them stands for the group.
        orders->add("order", 1, order);
        orders->add("fenced", 1, fenced);
    }
    basic_replicated<State, long, world> first;
    std::optional<basic_replicated<text, std::string, world>> notes;
    std::optional<basic_coordination<world>> locks;
    std::optional<basic_replicated_workflows<world>> orders;
    std::optional<basic_backup<world>> copy;
};

template <class State>
class group : public coordination_suite::machines_of_clients {
public:
    using process = program<State>;

    explicit group(std::uint64_t seed, bool newer = true) : machines_of_clients(seed)
    {
        has_newer = {{1, newer}, {2, newer}, {3, newer}};
        install(3, [this](world const& w, replicated_options o) {
            auto const id = o.self;
            o.directory = "shop";
            o.patience = 5s;
            o.storage.snapshot_every_bytes = 3000;
            o.storage.slices.chunks_ahead = 1;
            o.storage.on_event = [this](durable_event const& e) {
                if (e.kind == durable_event_kind::stopped ||
                    e.kind == durable_event_kind::snapshot_failed ||
                    e.kind == durable_event_kind::backup_incomplete ||
                    e.kind == durable_event_kind::differs)
                    complaints += e.detail + '\n';
            };
            if (tune)
                tune(o);
            auto m = std::make_shared<process>(w, std::move(o), has_newer.at(id));
            m->first.async_open([this, id, w](error_code ec, replicated_report const& r) {
                if (!ec && on_open)
                    on_open(w, *process_at(id));
                if (ec && ec != asio::error::operation_aborted)
                    complaints += "not opened: " + r.detail + '\n';
            });
            if (m->orders)
                m->orders->async_open([](error_code, workflow_report const&) {});
            return m;
        });
        run_for(2s);
    }
    std::shared_ptr<process> process_at(member_id id) { return process_of<process>(id); }

    any_coordination& at(unsigned id) override { return *process_at(id)->locks; }
    void close(unsigned id, std::function<void(error_code)> done) override
    {
        process_at(id)->first.async_close(std::move(done));
    }

    std::optional<error_code> add(member_id id, long by)
    {
        return error_of(process_at(id)->first.async_execute(by));
    }
    std::optional<error_code> note(member_id id, std::string const& what)
    {
        return error_of(process_at(id)->notes->async_execute(what));
    }

    std::map<member_id, bool> has_newer;
    std::string complaints;
    /// From the next start of each member on.
    std::function<void(replicated_options&)> tune;
    std::function<void(world const&, process&)> on_open;
};

constexpr error_code no_error;

/// A group whose members send a continuous backup to an object store.
template <class State>
class backed_up_group : public group<State> {
public:
    using group<State>::machines, group<State>::name, group<State>::process_at,
        group<State>::run_for;

    explicit backed_up_group(std::uint64_t seed, std::chrono::milliseconds every = 200ms)
        : group<State>(seed)
    {
        this->tune = [this, seed](replicated_options& o) {
            o.storage.wall_clock = [this] {
                return std::chrono::nanoseconds(clock + machines.now()).count();
            };
            o.storage.snapshots.incremental.enabled = seed % 2 == 0;
            o.consensus.bytes_kept = 0;
            o.consensus.bytes_waiting_max = 5000;
            o.joins = joins;
        };
        this->on_open = [this, every](world const& w, program<State>& p) {
            p.copy.emplace(
                w, *p.locks,
                [s = store] { return object_backend(test::local_client(s), {.take_over = true}); },
                backup_options{.every = every, .unix_time_ms = [this] { return unix_ms(); }});
            p.copy->async_open([](error_code) {});
        };
        for (member_id id = 1; id <= 3; ++id)
            machines.restart(name(id));
        run_for(2s);
    }

    std::uint64_t unix_ms() const
    {
        return static_cast<std::uint64_t>((clock + machines.now()) / 1ms);
    }
    member_id leader()
    {
        member_id found = 0;
        REQUIRE(this->run_until(
            [&] {
                for (member_id id = 1; id <= 3; ++id)
                    if (auto const p = process_at(id);
                        p && p->copy && p->first.status().leader == id)
                        found = id;
                return found != 0;
            },
            20s));
        return found;
    }
    /// Waits until the backup has all that this member has applied.
    error_code reach(member_id id)
    {
        return this->error_of(
            process_at(id)->copy->async_reach(process_at(id)->first.status().applied));
    }

    /// All disks are lost, and one gets the backup. The members stay down, and will use a new store.
    void restore(std::shared_ptr<test::object_store> from, member_id on,
                 restore_point const& to = {})
    {
        for (member_id id = 1; id <= 3; ++id) {
            machines.crash(name(id));
            machines.wipe(name(id));
        }
        machines.heal();
        object_backend backend(test::local_client(std::move(from)), {.read_only = true});
        error_code ec;
        restore_backup(backend, "shop", to, 7, ec, simulation::disk_files(machines.disk(name(on))));
        REQUIRE(ec == no_error);
        store = std::make_shared<test::object_store>();
    }
    void start_all()
    {
        for (member_id id = 1; id <= 3; ++id)
            machines.restart(name(id));
        run_for(5s);
    }

    std::shared_ptr<test::object_store> store = std::make_shared<test::object_store>();
    std::chrono::seconds clock = 1'800'000'000s;
    std::uint64_t joins = 0;
};

} // namespace

TEST_CASE("replicated: several states share a group, and all come back", "[replicated][sim]")
{
    group<total> g(1);
    CHECK(g.add(1, 5) == no_error);
    CHECK(g.note(2, "a") == no_error);
    g.set(3, "settings/a", "on");
    steps_done = 0;
    std::optional<workflow_result> result;
    g.process_at(1)->orders->async_start("17", order, 41)([](error_code, bool) {});
    g.run_for(500ms);
    for (int i = 0; i != 200; ++i) // Snapshots are taken meanwhile.
        REQUIRE(g.note(1 + static_cast<member_id>(i % 3), std::string(50, 'b')) == no_error);
    for (member_id id = 1; id <= 3; ++id)
        g.machines.crash(g.name(id));
    for (member_id id = 1; id <= 3; ++id)
        g.machines.restart(g.name(id));
    g.run_for(2s);

    CHECK(g.add(2, 1) == no_error);
    CHECK(g.note(3, "c") == no_error);
    CHECK(g.get(1, "settings/a").value == "on");
    g.process_at(3)->orders->async_result("17", [&](error_code ec, workflow_result const& r) {
        CHECK(!ec);
        result = r;
    });
    REQUIRE(g.run_until([&] { return result.has_value(); }, 10s));
    CHECK(result->get<int>() == 42);
    CHECK(steps_done == 1);
    g.run_for(1s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(g.process_at(id)->first.state().value == 6);
        CHECK(g.process_at(id)->notes->state().value == "a" + std::string(10'000, 'b') + "c");
        CHECK(g.process_at(id)->first.status().members.size() == 3);
    }
    CHECK(g.complaints.empty());
}

TEST_CASE("replicated: coordination beside another state does all that it does alone",
          "[replicated][sim]")
{
    using namespace coordination_suite;
    auto const run = [](auto test) {
        group<total> g(1);
        test(g);
        CHECK(g.complaints.empty());
    };
    run([](auto& g) { values_are_changed_once(g); });
    run([](auto& g) { who_watches_misses_no_last_state(g); });
    run([](auto& g) { a_dead_holder_is_followed(g); });
    run([](auto& g) { // The leader has closed its locks, and keeps the group.
        g.process_at(1)->first.async_hand_over(1, [](error_code) {});
        g.run_for(1s);
        g.process_at(1)->locks->async_close([](error_code) {});
        a_dead_holder_is_followed(g);
        CHECK(g.process_at(3)->first.status().leader == 1);
    });
    run([](auto& g) { who_is_cut_off_knows_it_first(g); });
    std::size_t taken = 0;
    for (std::uint64_t seed = 1; seed != 6; ++seed) {
        group<total> g(seed);
        taken += a_lock_has_one_holder_whatever_happens(g, seed);
    }
    CHECK(taken > 20);
}

TEST_CASE("replicated: states are added while the group works", "[replicated][sim]")
{
    group<total> g(1, false);
    for (int i = 0; i != 300; ++i)
        REQUIRE(g.add(1, 1) == no_error);
    for (member_id id = 1; id <= 3; ++id) {
        g.has_newer[id] = true;
        g.machines.restart(g.name(id));
        g.run_for(3s);
        CHECK(g.add(1, 1) == no_error);
        // The others could not read it.
        CHECK(g.note(id, "x") == (id == 3 ? no_error : error_code(errc::unsupported_version)));
    }
    CHECK(g.note(1, "y") == no_error);
    g.run_for(1s);
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(g.process_at(id)->first.state().value == 303);
        CHECK(g.process_at(id)->notes->state().value == "xy");
    }
    CHECK(g.complaints.empty());

    // A downgraded member names the state that it lacks, and resumes with the newer program.
    g.has_newer[2] = false;
    g.machines.restart("b");
    g.run_for(3s);
    CHECK(g.note(1, "z") == no_error);
    g.run_for(1s);
    CHECK(!g.complaints.empty());
    INFO(g.complaints);
    CHECK(g.complaints.find("state") != std::string::npos);
    g.complaints.clear();
    g.has_newer[2] = true;
    g.machines.restart("b");
    g.run_for(3s);
    CHECK(g.process_at(2)->notes->state().value == "xyz");
    CHECK(g.complaints.empty());
}

TEST_CASE("replicated: a state beside another one ends alone", "[replicated][sim]")
{
    group<total> g(1);
    auto const m = g.process_at(1);
    std::vector<error_code> ended;
    auto const note = [&] {
        m->notes->async_execute("x", [&](error_code ec, std::size_t) { ended.push_back(ec); });
    };

    // Its object is destroyed while commands are under way: they may take effect, and the others go on.
    std::optional<error_code> others;
    note();
    m->first.async_execute(1, [&](error_code ec, long) { others = ec; });
    note();
    m->notes.reset();
    g.run_for(1s);
    CHECK(ended == std::vector<error_code>(2, asio::error::operation_aborted));
    CHECK(others == no_error);
    CHECK(g.process_at(2)->notes->state().value == "xx");

    // Closing it lets it finish, and refuses what comes then.
    std::optional<error_code> closed, late;
    g.process_at(2)->notes->async_execute("y", [&](error_code ec, std::size_t) { others = ec; });
    others.reset();
    g.process_at(2)->notes->async_close([&](error_code ec) {
        CHECK(others);
        closed = ec;
    });
    g.process_at(2)->notes->async_execute("z", [&](error_code ec, std::size_t) { late = ec; });
    g.run_for(1s);
    CHECK(others == no_error);
    CHECK(closed == no_error);
    CHECK(late == errc::closed);
    CHECK(g.add(2, 1) == no_error);

    // With the group, all end.
    g.process_at(3)->first.async_close([&](error_code ec) { closed = ec; });
    g.run_for(2s);
    CHECK(closed == no_error);
    CHECK(g.note(3, "a") == errc::closed);
}

TEST_CASE("replicated: when the first state ends, nobody waits for the others", "[replicated][sim]")
{
    bool const closes = GENERATE(true, false);
    CAPTURE(closes);
    simulation::cluster machines(1);
    machines.add("a", [](world const&) { return std::make_shared<int>(); });
    std::optional<basic_replicated<total, long, world>> first;
    first.emplace(machines.world_of("a"),
                  replicated_options{.directory = "x", .self = 1, .members = {{1, ""}}});
    basic_coordination<world> locks(*first, "locks");
    basic_replicated_workflows<world> orders(*first, "orders", {.wall_clock = [] { return 1; }});
    orders.add("order", 1, order);
    orders.async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
    machines.run_for(2s);
    orders.async_start("1", order, 1)([](error_code ec, bool) { CHECK(!ec); });
    machines.run_for(100ms);

    std::vector<error_code> ended;
    auto const note = [&](error_code ec, auto const&) { ended.push_back(ec); };
    orders.async_result("1", note);
    locks.async_watch("a", 100, note);
    machines.run_for(100ms);
    closes ? first->async_close([](error_code ec) { CHECK(!ec); }) : first.reset();
    machines.run_for(1s);
    orders.async_result("1", note);
    machines.run_for(1s);
    error_code const why = closes ? error_code(errc::closed) : asio::error::operation_aborted;
    CHECK(ended == std::vector<error_code>(3, why));
}

TEST_CASE("replicated: a member that lags knows the workflows of the others", "[replicated][sim]")
{
    group<total> g(1);
    g.machines.isolate("c");
    g.run_for(1s);
    g.process_at(1)->orders->async_start("1", order, 1)([](error_code ec, bool) { CHECK(!ec); });
    g.run_for(3s);
    std::map<std::string, error_code> ended;
    for (std::string const id : {"1", "none"})
        g.process_at(3)->orders->async_result(
            id, [&, id](error_code ec, workflow_result const&) { ended[id] = ec; });
    g.machines.heal();
    g.run_for(4s);
    CHECK(ended == decltype(ended){{"1", no_error}, {"none", errc::result_forgotten}});
}

TEST_CASE("replicated: the last member that closes does not wait for a majority",
          "[replicated][sim]")
{
    group<total> g(1);
    auto const leader = g.process_at(1)->first.status().leader;
    for (member_id const id : {leader % 3 + 1, (leader + 1) % 3 + 1, leader}) {
        bool closed = false;
        g.close(id, [&](error_code ec) { closed = !ec; });
        REQUIRE(g.run_until([&] { return closed; }, 1500ms));
    }
}

TEST_CASE("replicated: workflows may be destroyed while they write", "[replicated][sim]")
{
    for (int wait = 0; wait != 40; ++wait) {
        group<total> g(1);
        auto const m = g.process_at(g.process_at(1)->first.status().leader);
        m->orders->async_start("1", order, 1)([](error_code, bool) {});
        g.run_for(wait * 200us);
        m->orders.reset();
        CHECK(g.add(1, 1) == no_error);
    }
}

TEST_CASE("replicated: a client numbers its commands for each state", "[replicated][sim]")
{
    group<total> g(1);
    std::vector<long> results;
    auto const note = [&](error_code ec, auto result) {
        CHECK(!ec);
        results.push_back(static_cast<long>(result));
    };
    for (member_id id = 1; id <= 2; ++id) {
        g.process_at(id)->first.async_execute_once({7, 1}, 5L, note);
        g.process_at(id)->notes->async_execute_once({7, 1}, std::string("ab"), note);
        g.run_for(1s);
    }
    CHECK(results == std::vector<long>{5, 2, 5, 2});
}

TEST_CASE("replicated: a member can go back while a new state has had no command",
          "[replicated][sim]")
{
    group<total> g(1, false);
    for (bool const newer : {true, false}) {
        g.has_newer[1] = newer;
        g.machines.restart("a");
        g.run_for(2s);
        for (int i = 0; i != 300; ++i) // Snapshots are taken meanwhile.
            REQUIRE(g.add(1, 1) == no_error);
    }
    CHECK(g.process_at(1)->first.state().value == 600);
    CHECK(g.complaints.empty());
}

TEST_CASE("replicated: a new disk uses all states while another member is down",
          "[replicated][sim]")
{
    group<total> g(1);
    CHECK(g.note(1, "a") == no_error);
    g.machines.crash("c");
    g.machines.crash("b");
    g.machines.wipe("b");
    g.machines.restart("b");
    g.run_for(2s);
    g.machines.restart("b");
    g.run_for(2s);
    CHECK(g.note(2, "b") == errc::unavailable); // Not for want of the state, but of a majority.
}

TEST_CASE("replicated: a state that cannot stand beside another one is refused by name",
          "[replicated][sim]")
{
    group<total> g(1);
    auto& first = g.process_at(1)->first;
    using other = basic_replicated<text, std::string, world>;
    CHECK_THROWS_WITH(other(first, "late"), Catch::Contains("'late'") && Catch::Contains("before"));
    simulation::cluster machines(1);
    machines.add("a", [](world const& w) {
        auto one = std::make_shared<basic_replicated<total, long, world>>(
            w, replicated_options{.directory = "x", .self = 1, .members = {{1, "127.0.0.1:7000"}}});
        other const notes(*one, "notes");
        CHECK_THROWS_AS(other(*one, "notes"), std::invalid_argument);
        CHECK_THROWS_AS(other(*one, ""), std::invalid_argument);
        CHECK_THROWS_AS(other(*one, std::string(256, 'x')), std::invalid_argument);
        return one;
    });
    machines.run_for(1s);
}

TEST_CASE("backup of a group: it follows the leader, and has only committed commands",
          "[replicated][sim]")
{
    auto const seed = GENERATE(1U, 2U, 3U, 4U);
    INFO("seed " << seed);
    backed_up_group<sliced_numbers> g(seed);
    long count = 0;
    std::string notes;
    auto const work = [&](member_id on, int commands) {
        for (int i = 0; i != commands; ++i) {
            REQUIRE(g.add(on, ++count) == no_error);
            auto const more = std::to_string(count) + std::string(40, '.');
            REQUIRE(g.note(on, more) == no_error);
            notes += more;
        }
    };
    for (unsigned round = seed; round != seed + 4; ++round) {
        auto const old = g.leader();
        member_id const other = old % 3 + 1;
        work(old, 15);
        if (round % 4 == 0) {
            g.machines.crash(g.name(old));
        } else if (round % 4 == 1) {
            g.machines.freeze(g.name(old)); // It keeps the storage's lock.
        } else if (round % 4 == 2) {
            g.process_at(old)->first.async_hand_over(other, [](error_code) {});
        } else { // The storage fails for longer than the log keeps entries for it.
            g.store->fail_at = g.store->calls + 1;
            g.store->fail_count = 1'000'000;
            work(old, 150);
            g.run_for(2s);
            CHECK(g.process_at(old)->copy->status().age > 1s);
            CHECK(g.process_at(old)->copy->status().cause);
        }
        work(other, 15);
        g.store->fail_at = 0;
        if (round % 4 == 0)
            g.machines.restart(g.name(old));
        if (round % 4 == 1)
            g.machines.thaw(g.name(old));
        g.run_for(3s);
        CHECK(g.reach(g.leader()) == no_error);
        CHECK(g.reach(g.leader() % 3 + 1) == errc::unavailable);
    }
    // The leader still reaches the storage, but its last command is on no other disk.
    auto const last = g.leader();
    g.machines.isolate(g.name(last));
    g.process_at(last)->notes->async_execute("never committed", [](error_code, std::size_t) {});
    g.run_for(1s);

    g.restore(g.store, 1);
    g.start_all();
    for (member_id id = 1; id <= 3; ++id) {
        CHECK(count_of(g.process_at(id)->first.state()) == count);
        CHECK(g.process_at(id)->notes->state().value == notes);
        CHECK(g.process_at(1)->first.status().members.at(id - 1).role == member_role::voter);
    }
    CHECK(g.complaints.empty());
}

TEST_CASE("backup of a group: it has all commands after a stop in any order", "[replicated][sim]")
{
    auto const seed = GENERATE(1U, 2U);
    auto const leaders_turn = GENERATE(0U, 1U, 2U);
    auto const pause = GENERATE(0ms, 20ms, 3000ms);
    CAPTURE(seed, leaders_turn, pause.count());
    backed_up_group<total> g(seed, 1h);
    auto const leader = g.leader();
    REQUIRE(g.reach(leader) == no_error);
    long sum = 0;
    int closed = 0;
    for (unsigned turn = 0; turn != 3; ++turn) {
        member_id const id = (leader + 2 + turn - leaders_turn) % 3 + 1;
        if (turn == 0 || (turn == 1 && pause != 0ms))
            for (int i = 0; i != 3; ++i, ++sum)
                REQUIRE(g.add(id, 1) == no_error);
        g.close(id, [&](error_code ec) { closed += ec ? 0 : 1; });
        g.run_for(pause);
    }
    REQUIRE(g.run_until([&] { return closed == 3; }, 5s));
    g.restore(g.store, 1);
    g.start_all();
    CHECK(g.process_at(1)->first.state().value == sum);
    CHECK(g.complaints.empty());
}

TEST_CASE("backup of a group: a leader hands over before it waits for the storage",
          "[replicated][sim]")
{
    backed_up_group<total> g(1, 1h);
    auto const leader = g.leader();
    member_id const other = leader % 3 + 1;
    REQUIRE(g.reach(leader) == no_error);
    REQUIRE(g.add(leader, 1) == no_error);
    // Somebody holds the lock whenever a member has taken it.
    g.store->after_call = [&] {
        auto& stored = g.store->objects.at("catalogue");
        error_code ec;
        auto catalogue = decode_object_catalogue(stored.bytes, ec);
        catalogue.owner = 7;
        stored = {encode_object_catalogue(catalogue), ++g.store->version};
    };
    auto const began = g.machines.now();
    std::optional<error_code> closed;
    g.close(leader, [&](error_code ec) { closed = ec; });
    REQUIRE(g.run_until([&] { return g.process_at(other)->first.status().leader != leader; }, 5s));
    REQUIRE(g.add(other, 1) == no_error);
    CHECK(g.machines.now() - began < 300ms);
    REQUIRE(g.run_until([&] { return closed.has_value(); }, 5s));
    CHECK(g.machines.now() - began >= 4s);
    CHECK(closed == no_error);
    CHECK_THAT(g.complaints, Catch::Contains("it may lack the commands"));
    g.store->after_call = nullptr;
}

TEST_CASE("backup of a group: a new leader sends entries that have left its memory",
          "[replicated][sim]")
{
    backed_up_group<sliced_numbers> g(1);
    g.tune = [earlier = g.tune](replicated_options& o) {
        earlier(o);
        o.storage.snapshot_every_bytes = 0;
    };
    g.start_all();
    auto const old = g.leader();
    REQUIRE(g.add(old, 1) == no_error);
    REQUIRE(g.reach(old) == no_error);
    g.store->fail_at = g.store->calls + 1;
    g.store->fail_count = 1'000'000;
    restore_point middle;
    for (long i = 2; i <= 20; ++i) {
        REQUIRE(g.add(old, i) == no_error);
        if (i == 10)
            middle.last = g.process_at(old)->first.status().applied;
    }
    g.run_for(1s);
    g.machines.crash(g.name(old));
    g.store->fail_at = 0;
    g.run_for(3s);
    REQUIRE(g.reach(g.leader()) == no_error);
    g.restore(g.store, 1, middle); // No snapshot could replace these entries.
    g.start_all();
    CHECK(count_of(g.process_at(1)->first.state()) == 10);
}

TEST_CASE("backup of a group: a restore remembers keys, and no token goes back",
          "[replicated][sim]")
{
    backed_up_group<total> g(1);
    auto const once = [&g] {
        long result = 0;
        g.process_at(1)->first.async_execute_once("key", 5,
                                                  [&](error_code, long r) { result = r; });
        REQUIRE(g.run_until([&] { return result != 0; }, 10s));
        return result;
    };
    std::set<std::uint64_t> identities;
    std::array<std::uint64_t, 3> tokens{};
    auto const tokens_grow = [&](std::string const& id) {
        auto const before = tokens;
        tokens = {};
        auto const lock = g.lock(2, id);
        REQUIRE(g.ends(lock));
        tokens[0] = lock->value.epoch();
        g.process_at(1)->orders->async_start(id, fenced)([](error_code, bool) {});
        g.run_for(3s);
        g.process_at(1)->orders->async_result(id, [&](error_code ec, workflow_result const& r) {
            tokens[1] = ec ? 0 : r.get<std::uint64_t>();
        });
        REQUIRE(g.run_until([&] { return tokens[1] != 0; }, 60s));
        tokens[2] = g.process_at(1)->first.status().applied;
        for (std::size_t i = 0; i != tokens.size(); ++i)
            CHECK(tokens.at(i) > before.at(i));
        CHECK(identities.insert(g.process_at(1)->first.status().identity).second);
    };
    CHECK(once() == 5);
    REQUIRE(g.reach(g.leader()) == no_error);
    auto const early = g.unix_ms(); // The locks have had no command yet.
    g.run_for(1s);
    CHECK(g.add(2, 100) == no_error);
    tokens_grow("in the first group");
    REQUIRE(g.reach(g.leader()) == no_error);
    auto const first = g.store;

    g.restore(first, 1);
    g.start_all();
    CHECK(once() == 5);
    CHECK(g.process_at(3)->first.state().value == 105);
    tokens_grow("in the second group");

    g.restore(first, 1, {.unix_ms = early});
    g.start_all();
    CHECK(once() == 5);
    CHECK(g.process_at(3)->first.state().value == 5);
    tokens_grow("in the third group");
    CHECK(g.complaints.empty());

    g.store = first; // The new group must not continue the backup of the lost one.
    g.start_all();
    CHECK(g.process_at(g.leader())->copy->status().cause == errc::wrong_log);
}

TEST_CASE("backup of a group: a leader that differs from the others hands over",
          "[replicated][sim]")
{
    backed_up_group<total> g(1);
    auto const wrong = g.leader();
    REQUIRE(g.add(wrong, 1) == no_error);
    REQUIRE(g.reach(wrong) == no_error);
    const_cast<total&>(g.process_at(wrong)->first.state()).value += 1000;
    REQUIRE(g.add(wrong, 1) == no_error);
    g.run_for(5s);
    REQUIRE(g.leader() != wrong);
    CHECK(g.reach(g.leader()) == no_error);
}

TEST_CASE("backup of a group: a restored directory founds one group, or none", "[replicated][sim]")
{
    backed_up_group<total> g(1);
    for (int i = 0; i != 3; ++i)
        REQUIRE(g.add(1, 1) == no_error);
    REQUIRE(g.reach(g.leader()) == no_error);
    auto const store = g.store;
    auto const refusal = [&g](member_id id) {
        g.machines.restart(g.name(id));
        g.run_for(1s);
        return std::exchange(g.complaints, {});
    };
    using Catch::Contains;

    g.restore(store, 2);
    CHECK_THAT(refusal(2), Contains("lowest id"));
    g.restore(store, 1);
    g.joins = 17;
    CHECK_THAT(refusal(1), Contains("set it to 0"));
    g.joins = 0;
    g.clock = -1000s;
    CHECK_THAT(refusal(1), Contains("clock"));
    g.clock = 600s; // The indexes leap as if the lost group came from a restore ten minutes ago.
    CHECK(refusal(1).empty());
    CHECK(g.note(1, "it works alone") == no_error);

    g.machines.crash("a");
    for (auto const& path : g.machines.disk("a").paths())
        if (path.ends_with(".snap"))
            g.machines.disk("a").flip(path, 300);
    CHECK_THAT(refusal(1), Contains("snapshot that is lost"));

    // The power fails later and later, until the founding has finished before.
    bool was_founded = false;
    for (auto time = 0us; !was_founded; time += 1500us) {
        g.restore(store, 1);
        g.machines.restart("a");
        g.run_for(time);
        was_founded = g.process_at(1) && g.process_at(1)->first.status().leader == 1;
        g.machines.crash("a");
        REQUIRE(refusal(1).empty());
        REQUIRE(g.add(1, 1) == no_error);
        REQUIRE(g.process_at(1)->first.state().value == 4);
    }
}

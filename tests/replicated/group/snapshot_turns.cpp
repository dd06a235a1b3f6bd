// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/detail/group/snapshots/snapshot_turns.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::member_id;
using perdure::detail::snapshot_turns;
using perdure::simulation::world;
namespace wire = perdure::detail::group_message;
using verb = wire::snapshot_turn::verb;

/// Member 1 of two.
struct one_core {
    snapshot_turns::effects step(perdure::detail::saving_status state)
    {
        perdure::detail::member_report const other[] = {{.id = 2, .asked = now}};
        return turns.step({state, 100, false, other}, now);
    }
    void receive(verb what, perdure::log_index due_at = 0)
    {
        turns.receive(2, {what, due_at}, now);
    }

    snapshot_turns turns{1, 1s};
    perdure::time_point now;
};

struct tally {
    static constexpr bool exactly_once = true;
    static inline std::function<void()> on_save{};
    static inline int loads = 0;
    int count = 0;
    void apply(std::string const&) { ++count; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (Archive::is_saving::value)
            on_save();
        else
            ++loads;
        archive& count;
    }
};

/// A file job can delay its own end. Later jobs do not wait for it, as if it had its own thread.
struct delaying_world : world {
    /// A job sets it while it runs.
    static inline std::chrono::nanoseconds job_delay{0};

    template <class Job, class Handler>
    void async_file_job(Job job, Handler done) const
    {
        auto const delay = std::make_shared<std::chrono::nanoseconds>();
        world::async_file_job(
            [job = std::move(job), delay](files& lent, error_code& ec) mutable {
                job(lent, ec);
                *delay = std::exchange(job_delay, 0s);
            },
            [w = *this, done = std::move(done), delay](error_code ec) mutable {
                if (*delay == 0s)
                    return done(ec);
                auto const t = std::make_shared<timer>(w);
                t->expires_after(*delay);
                t->async_wait([t, ec, done = std::move(done)](error_code) mutable { done(ec); });
            });
    }
};

struct three_members : simulated_group<'1'> {
    using member = perdure::basic_replicated<tally, std::string, delaying_world>;

    explicit three_members(void (*adjust)(perdure::replicated_options&) = nullptr)
    {
        install(3, [adjust](world const& w, perdure::replicated_options o) {
            o.storage.snapshot_every_bytes = 4 << 20;
            o.consensus.election_timeout = 2s; // Encoding stalls a simulated disk.
            if (adjust)
                adjust(o);
            auto m = std::make_shared<member>(delaying_world{w}, o);
            m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
            return m;
        });
        add_idle_machine("client");
        machines.run_for(20s);
    }
    member& at(member_id id) const { return *process_of<member>(id); }
};

/// The first snapshot hangs while it is encoded.
struct hanging_tally {
    static inline std::atomic<bool> has_begun = false, may_end = false;
    int count = 0;
    void apply(std::string const&) { ++count; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (Archive::is_saving::value && !has_begun.exchange(true))
            while (!may_end)
                std::this_thread::sleep_for(10ms);
        archive& count;
    }
};

} // namespace

TEST_CASE("snapshot turns: a member waits for a busy one, but not for a silent one", "[replicated]")
{
    one_core c;
    for (int i = 0; i != 10; ++i, c.now += 500ms) {
        auto const todo = c.step({.is_due = true});
        CHECK(!todo.saves);
        REQUIRE(todo.messages.size() == 1);
        CHECK(perdure::as_text(encode(todo.messages[0].second)) ==
              std::string("\x11\x01\x64\0\0\0\0\0\0\0", 10));
        c.receive(verb::wait);
    }
    c.now += 1s;
    CHECK(c.step({.is_due = true}).saves);
}

TEST_CASE("snapshot turns: the earlier request goes first, and a turn is limited", "[replicated]")
{
    one_core c;
    c.step({.is_due = true});
    c.receive(verb::grant);
    c.receive(verb::request, 99);
    auto const yielded = c.step({.is_due = true});
    CHECK((!yielded.saves && yielded.messages.at(0).second.what == verb::grant));

    c.receive(verb::grant);
    c.receive(verb::request, 100);
    auto const begun = c.step({.is_due = true});
    CHECK((begun.saves && begun.messages.at(0).second.what == verb::wait));
    CHECK(c.step({.is_saving = true}).messages.empty());
    c.now += snapshot_turns::turn_max;
    CHECK((c.step({.is_saving = true}).messages.at(0).second.what == verb::grant));
}

TEST_CASE("snapshot turns: clients are served meanwhile, and a paused member reports its age",
          "[replicated][sim]")
{
    three_members g;
    std::vector<std::chrono::nanoseconds> saves, acknowledged;
    tally::on_save = [&] { // A second passes for the machine whose file job this is.
        saves.push_back(g.machines.now());
        error_code ignored;
        for (auto const* const name : {"1", "2", "3"})
            for (int i = 0; i != 1000; ++i)
                g.machines.world_of(name).blocking_files().sync_directory("none", ignored);
    };
    perdure::basic_replicated_client<tally, std::string, world> client(
        g.machines.world_of("client"), {.members = g.listed});
    std::chrono::nanoseconds longest_call{}, longest_lag{};
    for (int i = 0; i != 100; ++i) {
        std::optional<error_code> done;
        auto const from = g.machines.now();
        client.async_execute(std::string(i < 9 ? 500'000 : 1, 'x'),
                             [&](error_code ec) { done = ec; });
        REQUIRE(g.machines.run_until([&] { return done.has_value(); }, 20s));
        REQUIRE(!*done);
        acknowledged.push_back(g.machines.now());
        longest_call = (std::max)(longest_call, g.machines.now() - from);
        g.machines.run_for(70ms);
        for (member_id id = 1; id <= 3; ++id)
            if (auto const has = static_cast<std::size_t>(g.at(id).state().count);
                has < acknowledged.size()) {
                auto const lag = g.machines.now() - acknowledged[has];
                CHECK(g.at(id).status().age >= lag);
                longest_lag = (std::max)(longest_lag, lag);
            }
    }
    REQUIRE(saves.size() == 3);
    CHECK(saves[1] - saves[0] > 900ms);
    CHECK(saves[2] - saves[1] > 900ms);
    CHECK(longest_lag > 700ms);
    CHECK(longest_call < 400ms);
}

TEST_CASE("snapshot turns: a client does not repeat the slow calls that precede a turn",
          "[replicated][sim]")
{
    three_members g;
    int saves = 0, done = 0;
    tally::on_save = [&] { ++saves; };
    const_cast<perdure::simulation::options&>(g.machines.options()).network.bytes_per_second =
        3'000'000;
    perdure::basic_replicated_client<tally, std::string, world> client(
        g.machines.world_of("client"), {.members = g.listed});
    auto const before = g.at(1).status().chosen;
    for (int i = 0; i != 20; ++i)
        client.async_execute(std::string(500'000, 'x'), [&](error_code ec) { done += ec ? 0 : 1; });
    g.machines.run_for(15s);
    CHECK(done == 20);
    CHECK(saves >= 3);
    CHECK(g.at(1).status().chosen - before == 20);
}

TEST_CASE("snapshot turns: an idle member repeats a failed snapshot", "[replicated][sim]")
{
    three_members g;
    int attempts = 0;
    tally::on_save = [&] {
        if (++attempts < 3)
            throw std::runtime_error("not yet");
    };
    g.at(2).async_snapshot([](error_code ec, auto const&) { CHECK(ec); });
    g.machines.run_for(10s);
    CHECK(attempts == 2);
    g.machines.run_for(60s);
    CHECK(attempts == 3);
}

TEST_CASE("snapshot turns: a paused member fetches only one snapshot", "[replicated][sim]")
{
    tally::on_save = [] {};
    three_members g([](perdure::replicated_options& o) {
        o.storage.snapshot_every_bytes = 0;
        o.storage.log.segment_bytes = 256 << 10;
        o.consensus.bytes_kept = 0;
    });
    auto const leader = g.at(1).status().leader, paused = leader % 3 + 1, third = paused % 3 + 1;
    auto const write = [&](int count) {
        for (std::string const command(100'000, 'x'); count != 0; --count)
            REQUIRE(!g.error_of([&](auto done) { g.at(leader).async_execute(command, done); }));
        g.machines.run_for(100ms);
    };
    // The paused member misses entries that the others then trim. Returns the loads after that.
    auto const fall_behind = [&] {
        g.machines.isolate(g.name(paused));
        g.machines.run_for(10s);
        for (int i = 0; i != 4; ++i) {
            write(4);
            for (auto const id : {leader, third})
                REQUIRE(!g.error_of([&](auto done) { g.at(id).async_snapshot(done); }));
        }
        tally::loads = 0;
        g.machines.heal();
        g.machines.run_for(20s);
        return tally::loads;
    };

    write(45); // Only a large state is encoded beside the loop.
    tally::on_save = [] { delaying_world::job_delay = 100s; };
    g.at(paused).async_snapshot([](error_code, auto const&) {});
    g.machines.run_for(1s);
    tally::on_save = [] {};

    CHECK(fall_behind() == 1);
    CHECK(fall_behind() == 0);
    CHECK(g.at(paused).state().count == 45);
    g.machines.run_for(60s);
    CHECK(tally::loads != 0);
    CHECK(g.at(paused).state().count == g.at(leader).state().count);
}

TEST_CASE("snapshot turns: a member whose encoding hangs holds a limited backlog", "[replicated]")
{
    namespace ip = boost::asio::ip;
    temporary_directory directory;
    boost::asio::io_context io;
    std::vector<perdure::member_address> listed;
    {
        std::vector<ip::tcp::acceptor> taken;
        for (member_id id = 1; id <= 3; ++id) {
            taken.emplace_back(io, ip::tcp::endpoint(ip::address_v4::loopback(), 0));
            listed.push_back(
                {id, "127.0.0.1:" + std::to_string(taken.back().local_endpoint().port())});
        }
    }
    std::optional<perdure::replicated<hanging_tally, std::string>> members[3];
    struct ends_hanging {
        ~ends_hanging() { hanging_tally::may_end = true; }
    } const guard;
    hanging_tally::has_begun = hanging_tally::may_end = false;
    auto const run_until = [&](auto const& is_done) {
        for (auto const end = std::chrono::steady_clock::now() + 3min; !is_done();
             io.run_one_for(10ms))
            if (std::chrono::steady_clock::now() > end)
                FAIL("it takes too long");
    };
    int answers = 0;
    auto const answered = [&](error_code, auto const&...) { ++answers; };
    for (member_id id = 1; id <= 3; ++id) {
        perdure::replicated_options o{
            .directory = directory / std::to_string(id), .self = id, .members = listed};
        o.storage.snapshot_every_bytes = 0;
        members[id - 1].emplace(io, o).async_open(answered);
    }
    run_until([&] { return answers == 3 && members[0]->status().leader != 0; });
    auto const leader = static_cast<std::size_t>(members[0]->status().leader);
    auto &writer = *members[leader - 1], &paused = *members[leader % 3];
    auto const write_until = [&](int mebibytes) {
        for (int sent = answers; writer.state().count < 2 * mebibytes;) {
            writer.async_execute(std::string(1 << 19, 'x'), answered);
            run_until([&, wanted = ++sent] { return answers == wanted; });
        }
    };
    write_until(5);
    run_until([&] { return paused.state().count == writer.state().count; });
    paused.async_snapshot([](error_code, auto const&) {});
    run_until([] { return hanging_tally::has_begun.load(); });
    write_until(90);
    auto const own = paused.status().members.at(leader % 3);
    REQUIRE(own.id == paused.status().self);
    CHECK(own.length + 20 < writer.status().chosen); // It stops at 64 of 85 MiB.
    hanging_tally::may_end = true;
    run_until([&] { return paused.state().count >= 180; });
    answers = 0;
    for (auto& m : members)
        m->async_close(answered);
    run_until([&] { return answers == 3; });
}

TEST_CASE("snapshots: members free disks that their own logs have filled", "[replicated][sim]")
{
    auto const row = GENERATE(std::pair(1U, false), std::pair(3U, false), std::pair(1U, true));
    auto const count = row.first;
    bool const has_fixed_segments = row.second;
    tally::on_save = [] {};
    // A grown segment does not fit, long before any snapshot is due. Nor does a second
    // fixed one.
    simulated_group<> g(1, {.disk = {.capacity = has_fixed_segments ? 1'950'000U : 4'000'000U}});
    g.install(count, [has_fixed_segments](world const& w, perdure::replicated_options o) {
        if (has_fixed_segments)
            o.storage.log.segment_bytes = 1U << 20;
        auto m = std::make_shared<three_members::member>(delaying_world{w}, o);
        m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
        return m;
    });
    g.machines.run_for(2s);
    for (int i = 0; i != 150; ++i) {
        auto const m = g.process_of<three_members::member>(1);
        CAPTURE(count, has_fixed_segments, i);
        REQUIRE(!g.error_of(m->async_execute(std::string(50'000, 'c'))));
    }
    g.machines.run_for(2s);
    for (member_id id = 1; id <= count; ++id) {
        CHECK(g.process_of<three_members::member>(id)->state().count == 150);
        CHECK(g.process_of<three_members::member>(id)->problems().empty());
    }
}

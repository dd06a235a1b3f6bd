// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// sharded_options::threads on the real system. The search draws the option in the simulator.

#include "local_nodes.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/secret.hpp>
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/metrics.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::member_id;
using perdure::shard_key;

/// Lets a test watch and hold the commands of all states. Its atomics are relaxed, so that they hide
/// no race from ThreadSanitizer.
struct stage {
    static constexpr auto relaxed = std::memory_order_relaxed;
    static inline stage* current = nullptr;

    stage() { current = this; }
    stage(stage const&) = delete;
    stage& operator=(stage const&) = delete;
    ~stage() { current = nullptr; }

    void hold()
    {
        held.fetch_add(1, relaxed);
        auto const end = std::chrono::steady_clock::now() + 20s; // A failed test must not hang.
        while (!is_released.load(relaxed) && std::chrono::steady_clock::now() < end)
            std::this_thread::sleep_for(1ms);
        held.fetch_sub(1, relaxed);
    }

    std::thread::id const loop = std::this_thread::get_id();
    std::atomic<bool> is_released = false;
    std::atomic<int> held = 0, on_loop = 0, off_loop = 0, strays = 0;
};

struct act {
    enum class kind : std::uint8_t { adds, waits, dawdles, throws, strays };

    kind what = kind::adds;
    std::string padding{};
    void serialize(auto& archive, unsigned) { archive& what& padding; }
};

struct acts {
    long count = 0;

    long apply(act const& a)
    {
        auto& s = *stage::current;
        (std::this_thread::get_id() == s.loop ? s.on_loop : s.off_loop).fetch_add(1, s.relaxed);
        ++count;
        if (a.what == act::kind::waits)
            s.hold();
        if (a.what == act::kind::dawdles)
            std::this_thread::sleep_for(2ms);
        if (a.what == act::kind::strays && s.strays.fetch_add(1, s.relaxed) == 2)
            ++count; // Only on the third copy that gets here.
        if (a.what == act::kind::throws)
            throw std::domain_error("after a change");
        return count;
    }
    long get() const { return count; }
    std::uint64_t state_digest() const { return static_cast<std::uint64_t>(count); }
    void serialize(auto& archive, unsigned) { archive& count; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&acts::get};
};

using acting_node = perdure::sharded<acts, act>;

/// The outcome of a call, once it has one.
struct outcome {
    auto handler()
    {
        return [this](error_code ec, auto... result) {
            error = ec;
            value = (0L + ... + result);
        };
    }

    std::optional<error_code> error;
    long value = 0;
};

struct acting_nodes : stage, asio::io_context, sharded_tests::local_nodes<acts, act> {
    using local_nodes::run;

    acting_nodes(member_id count, std::uint32_t shards, std::uint32_t threads)
        : local_nodes(*this, count)
    {
        options.shards = shards;
        options.threads = threads;
        options.network.retry_max = 100ms; // Founders listen for so long.
        options.storage.on_health = [](perdure::health_event const&) {};
    }

    auto shard(std::uint32_t n, member_id on = 1) { return (*this)[on][shard_key::of_shard(n)]; }
    long value_of(auto operation)
    {
        auto const [error, value] = run<long>(std::move(operation));
        INFO(error.what());
        REQUIRE(!error);
        return value;
    }
    /// Waits until node 1 has all shards, and has nothing left to do for their founding.
    void settle()
    {
        await([this] {
            auto const s = (*this)[1].status();
            return s.ready && s.current && s.misplaced == 0;
        });
        for (std::uint32_t n = 0; n != options.shards; ++n)
            value_of(shard(n).async_query(&acts::get));
    }
};

} // namespace

TEST_CASE("sharded threads: by default, the node's executor applies all commands")
{
    acting_nodes nodes(1, 2, perdure::sharded_options().threads);
    nodes.start(1);
    CHECK(nodes.value_of(nodes.shard(0).async_execute(act())) == 1);
    CHECK(nodes.on_loop == 1);
    CHECK(nodes.off_loop == 0);

    nodes.options.threads = GENERATE(0U, 257U);
    CHECK_THROWS_WITH(nodes.start(1), Catch::Contains("sharded_options::threads"));
}

TEST_CASE("sharded threads: a slow command delays only the shards of its thread")
{
    acting_nodes nodes(1, 3, 3);
    nodes.start(1);
    nodes.settle();
    outcome first, second, cancelled, query, closed;
    asio::cancellation_signal cancel;
    nodes.shard(0).async_execute(act{act::kind::waits}, first.handler());
    nodes.shard(1).async_execute(act{act::kind::waits},
                                 asio::bind_cancellation_slot(cancel.slot(), cancelled.handler()));
    nodes.await([&] { return nodes.held == 2; });

    nodes.shard(0).async_execute(act(), second.handler());
    nodes.shard(1).async_query(&acts::get, query.handler());
    cancel.emit(asio::cancellation_type::terminal);
    CHECK(nodes.value_of(nodes.shard(2).async_execute(act())) == 1);
    CHECK(nodes.value_of(nodes.shard(2).async_query(&acts::get)) == 1);
    CHECK(nodes[1].status().ready);
    std::ostringstream metrics;
    perdure::write_metrics(metrics, perdure::with_name("n", nodes[1]));
    CHECK_THAT(metrics.str(), Catch::Contains("leaderless_shards{name=\"n\"} 0\n"));
    CHECK(cancelled.error == error_code(asio::error::operation_aborted));
    CHECK(nodes.on_loop == 0);

    nodes[1].async_close(closed.handler());
    nodes.run_for(100ms);
    CHECK(nodes.held == 2);
    CHECK(!(first.error || second.error || query.error || closed.error));
    nodes.is_released = true;
    nodes.await([&] { return closed.error.has_value(); });
    for (auto const& o : {first, second, query, closed})
        CHECK(o.error == error_code());
    CHECK(std::tuple(first.value, second.value, query.value) == std::tuple(1, 2, 1));

    nodes.options.threads = 1;
    nodes.start(1);
    CHECK(nodes.value_of(nodes.shard(0).async_query(&acts::get)) == 2);
    CHECK(nodes.value_of(nodes.shard(1).async_query(&acts::get)) == 1);
}

TEST_CASE("sharded threads: a command that hangs is a problem of the node")
{
    acting_nodes nodes(1, 1, 2);
    nodes.options.storage.log.stall_after = 50ms;
    nodes.start(1);
    nodes.settle();
    auto const is_listed = [&] {
        return std::ranges::any_of(nodes[1].problems(), [](auto const& p) {
            return p.kind == perdure::problem_kind::database_stalled && p.text.contains("shard-0");
        });
    };
    CHECK(!is_listed());
    outcome hung;
    nodes.shard(0).async_execute(act{act::kind::waits}, hung.handler());
    nodes.await(is_listed);
    nodes.is_released = true;
    nodes.await([&] { return hung.error && !is_listed(); });
    CHECK(hung.error == error_code());
}

TEST_CASE("sharded threads: the node and its loop may be destroyed while a command runs")
{
    bool const is_loop_first = GENERATE(false, true);
    stage s;
    temporary_directory const directory;
    auto io = std::make_unique<asio::io_context>();
    std::optional<acting_node> one(std::in_place, *io,
                                   perdure::sharded_options{.directory = directory.path(),
                                                            .self = 1,
                                                            .nodes = {{1, "127.0.0.1:0"}},
                                                            .shards = 3,
                                                            .threads = 2});
    outcome opened;
    one->async_open(opened.handler());
    while (!opened.error)
        io->run_one();
    std::vector<outcome> calls(6);
    for (std::uint32_t n = 0; n != calls.size(); ++n)
        (*one)[shard_key::of_shard(n % 3)].async_execute(act{act::kind::waits}, calls[n].handler());
    while (s.held != 2)
        io->run_for(5ms);

    std::jthread const releases([&s] {
        std::this_thread::sleep_for(100ms);
        s.is_released = true;
    });
    if (is_loop_first)
        io.reset();
    one.reset();
    CHECK(s.held == 0); // The states are gone, so no `apply` may be left.
    if (!is_loop_first)
        io->run();
    for (auto const& c : calls)
        CHECK(c.error == (is_loop_first ? std::optional<error_code>()
                                        : error_code(asio::error::operation_aborted)));
}

TEST_CASE("sharded threads: a shard that is never idle is still saved")
{
    acting_nodes nodes(1, 1, 2);
    nodes.options.storage.snapshot_every_bytes = 20'000;
    nodes.start(1);
    nodes.settle();
    auto const snapshots = [&] {
        std::set<std::filesystem::path> all;
        for (auto const& f :
             std::filesystem::directory_iterator(nodes.directory(1) / "shard-0" / "snapshots"))
            all.insert(f.path());
        return all;
    };
    auto const before = snapshots();
    // Commands come faster than the thread applies them, so some always wait.
    long sent = 0, answered = 0;
    while (sent != 1000 && snapshots() == before) {
        ++sent;
        nodes.shard(0).async_execute(act{act::kind::dawdles, std::string(100, 'x')},
                                     [&](error_code ec, long) { answered += ec ? 0 : 1; });
        nodes.run_for(1ms);
    }
    CHECK(sent < 1000);
    CHECK(nodes.off_loop != 0);
    nodes.await([&] { return answered == sent; });
}

TEST_CASE("sharded threads: the commands that wait for a thread are limited")
{
    acting_nodes nodes(1, 4, 2);
    nodes.options.storage.snapshot_every_bytes = 0;
    nodes.options.memory = std::make_shared<perdure::memory_budget>(std::size_t{256} << 20);
    nodes.start(1);
    nodes.settle();
    outcome slow;
    nodes.shard(0).async_execute(act{act::kind::waits}, slow.handler());
    nodes.await([&] { return nodes.held == 1; });

    // One other shard shares that thread, so only the loop can apply its commands.
    std::set<std::uint32_t> waiting{1, 2, 3};
    for (auto const n : std::set(waiting))
        nodes.shard(n).async_execute(act(), [&waiting, n](error_code, long) { waiting.erase(n); });
    nodes.await([&] { return waiting.size() <= 1; });
    nodes.run_for(100ms);
    REQUIRE(waiting.size() == 1);
    auto const neighbour = nodes.shard(*waiting.begin());

    int sent = 0, answered = 0;
    nodes.await([&] {
        if (answered == 0) {
            std::string const padding(++sent <= 40 ? 500'000 : 0, 'x');
            neighbour.async_execute(act{.padding = padding},
                                    [&](error_code ec, long) { answered += ec ? 0 : 1; });
            nodes.run_for(2ms);
        }
        return answered != 0;
    });
    CHECK(sent > 32);
    CHECK(nodes.held == 1);
    nodes.is_released = true;
    nodes.await([&] { return answered == sent && slow.error; });
}

TEST_CASE("sharded threads: a copy with another result is outvoted")
{
    acting_nodes nodes(3, 1, 2);
    for (member_id id = 1; id <= 3; ++id)
        nodes.start(id);
    nodes.settle();
    nodes.value_of(nodes.shard(0).async_execute(act()));
    nodes.await([&] { return nodes.on_loop + nodes.off_loop == 3; });

    int const on_loop = nodes.on_loop;
    bool const is_late = GENERATE(false, true);
    outcome slow, stray;
    if (is_late)
        nodes.shard(0).async_execute(act{act::kind::waits}, slow.handler());
    nodes.shard(0).async_execute(act{act::kind::strays}, stray.handler());
    if (is_late) // An idle group would fall asleep meanwhile.
        nodes.run_for(2s);
    nodes.is_released = true;
    nodes.await([&] { return stray.error && nodes.strays == 3; });
    CHECK(nodes.on_loop == on_loop);
    nodes.await([&] {
        for (member_id id = 1; id <= 3; ++id)
            for (auto const& p : nodes[id].problems())
                if (p.kind == perdure::problem_kind::outvoted)
                    return true;
        return false;
    });
}

TEST_CASE("sharded threads: a busy cluster skips, saves, moves, restarts and is restored")
{
    constexpr std::uint32_t shards = 4;
    temporary_directory const directory;
    std::ofstream(directory / "secret")
        << "6f1c9e0b7a3d48f2a5c4e9d1b8f07263c1d2e3f4a5b60718293a4b5c6d7e8f90\n";
    std::filesystem::permissions(directory / "secret", std::filesystem::perms::owner_read);
    auto const storage = [&](std::string const& part) {
        return perdure::directory_backend(perdure::posix_files<>(), directory / part);
    };

    acting_nodes nodes(3, shards, 2);
    nodes.options.network.security = perdure::secret(directory / "secret");
    nodes.options.storage.snapshot_every_bytes = 20'000;
    nodes.options.consensus.bytes_kept = 500; // So a move sends a snapshot.
    std::map<member_id, std::optional<perdure::sharded_backup>> backups;
    auto const start = [&](member_id id) {
        nodes.start(id);
        backups[id].emplace(nodes.get_executor(), nodes[id], storage,
                            perdure::backup_options{.every = 50ms});
    };
    for (member_id id = 1; id <= 4; ++id)
        start(id);
    nodes.settle();

    // Each caller repeats its command until it has a result, and then reads the shard.
    std::vector<std::multiset<long>> results(shards);
    long commands = 0, done = 0, callers = 0;
    bool is_calling = true;
    std::function<void(long)> call = [&](long number) {
        auto const n = static_cast<std::uint32_t>(number) % shards;
        auto const shard = nodes.shard(n, number % 3 == 0 ? 4 : 1);
        shard.async_execute_once(
            std::to_string(number), act(), [&, number, n, shard](error_code ec, long count) {
                if (ec)
                    return call(number);
                results[n].insert(count);
                shard.async_query(&acts::get, [&, count](error_code failed, long seen) {
                    CHECK((failed || seen >= count));
                    ++done;
                    is_calling ? call(++commands) : void(--callers);
                });
            });
    };
    auto const keep_calling = [&] { nodes.await([&, goal = done + 100] { return done >= goal; }); };
    for (; callers != 16; ++callers)
        call(++commands);

    keep_calling();
    CHECK(nodes.run<long>(nodes.shard(0).async_execute(act{act::kind::throws})).first ==
          errc::apply_threw);
    REQUIRE(!nodes.run(nodes[1].async_add_node(nodes.place(4))).first);
    nodes.options.threads = 3;
    backups.erase(2);
    start(2); // As after a crash.
    keep_calling();
    REQUIRE(!nodes.run(nodes[1].async_drain(3)).first);
    keep_calling();
    is_calling = false;
    nodes.await([&] { return callers == 0; });

    CHECK(nodes.off_loop > 100);
    for (std::uint32_t n = 0; n != shards; ++n) {
        auto const count = std::ssize(results[n]);
        CHECK(std::ssize(std::set(results[n].begin(), results[n].end())) == count);
        CHECK(*results[n].rbegin() == count);
        for (member_id const id : {1U, 2U, 4U})
            CHECK(nodes.value_of(nodes.shard(n, id).async_query(&acts::get)) == count);
    }
    for (auto const& p : nodes[1].problems())
        CHECK(p.kind != perdure::problem_kind::outvoted);

    for (member_id const id : {3U, 4U, 2U, 1U})
        REQUIRE(!nodes.run(nodes[id].async_close()).first);
    backups.clear();
    nodes.options.nodes = {nodes.place(1)};
    auto restored = nodes.options;
    restored.self = 1;
    restored.directory = nodes.directory(1).string();
    std::filesystem::remove_all(restored.directory);
    perdure::restore_shards(nodes.get_executor(), restored, storage, {.accepts_lag = true});
    nodes.start(1);
    for (std::uint32_t n = 0; n != shards; ++n)
        CHECK(nodes.value_of(nodes.shard(n).async_query(&acts::get)) == std::ssize(results[n]));
}

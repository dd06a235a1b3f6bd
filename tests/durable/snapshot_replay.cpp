// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Snapshots that a replay makes from the disk, and each reason to save the live state instead.

#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::durable_event_kind;
using perdure::durable_options;
using perdure::errc;
using perdure::error_code;
using perdure::state_use;
using perdure::simulation::disk;
using perdure::simulation::disk_files;
using disk_world = test::basic_disk_world<disk_files>;

/// What the objects of one state have done. Several threads use it.
struct doings {
    std::atomic<int> live_saves = 0, trial_loads = 0, replayed = 0, trial_objects = 0;
    std::function<void()> in_replay; ///< Runs in each `apply` of a trial object.
    std::uint64_t drift = 0;         ///< The live state adds it to each command.
};

struct diary {
    static constexpr bool snapshots_by_replay = true;
    static constexpr bool exactly_once = true;
    static constexpr bool apply_is_strong = true;

    diary(doings& d, state_use u) : seen(&d), use(u) { seen->trial_objects += is_trial(); }
    diary(diary const&) = delete;
    ~diary() { seen->trial_objects -= is_trial(); }
    void install(diary&& other) { text = std::move(other.text), count = other.count; }

    std::uint64_t apply(std::string const& more)
    {
        if (is_trial() && ++seen->replayed != 0 && seen->in_replay)
            seen->in_replay();
        if (more == "throws")
            throw std::domain_error(more);
        text += more;
        return count += 1 + (is_trial() ? 0 : seen->drift);
    }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        seen->live_saves += Archive::is_saving::value && !is_trial();
        seen->trial_loads += Archive::is_loading::value && is_trial();
        archive& text& count;
    }
    std::uint64_t state_digest() const { return count; }
    bool is_trial() const { return use == state_use::trial; }

    doings* seen;
    state_use use;
    std::string text;
    std::uint64_t count = 0;
};

struct sliced : diary {
    using diary::diary;
    auto slices() const
    {
        return [](perdure::portable_oarchive&) { return false; };
    }
};

struct undeclared : sliced {
    using sliced::sliced;
    static constexpr bool snapshots_by_replay = false;
};

durable_options small_log(std::string directory = "d")
{
    durable_options o{.directory = std::move(directory)};
    o.log.segment_bytes = 8192;
    o.log.idle_seal_after = {};
    o.trials.every = 0;
    return o;
}

/// One life of a process.
template <class World = disk_world, class State = diary>
struct process {
    process(durable_options o, auto&&... world_arguments)
    {
        o.on_event = [this](perdure::durable_event const& e) {
            if (e.kind != durable_event_kind::command_threw)
                events += std::string(to_string(e.kind)) + ": " + e.detail + '\n';
        };
        state.emplace(World(io, world_arguments...), std::move(o),
                      [this](state_use use) { return State(seen, use); });
        REQUIRE(!wait([&](auto done) { state->async_open(done); }));
    }

    void run_until(std::function<bool()> const& is_done)
    {
        auto const deadline = std::chrono::steady_clock::now() + 60s;
        for (io.restart(); !is_done(); io.restart()) {
            REQUIRE(std::chrono::steady_clock::now() < deadline);
            io.run_one_for(1ms);
        }
    }
    error_code wait(auto start)
    {
        std::optional<error_code> result;
        start([&result](error_code ec, auto const&...) { result = ec; });
        run_until([&] { return result.has_value(); });
        io.restart();
        io.poll(); // For the events.
        return *result;
    }
    void write(int count, std::size_t bytes = 500)
    {
        for (int i = 0; i != count; ++i)
            REQUIRE(!wait([&](auto done) { state->async_execute(std::string(bytes, '.'), done); }));
    }
    void begin_snapshot()
    {
        saved.reset();
        state->async_snapshot([this](error_code ec, perdure::snapshot_info const& info) {
            saved = ec ? 0 : info.position;
        });
    }
    /// Returns its position, or 0.
    perdure::position end_snapshot()
    {
        run_until([&] { return saved.has_value(); });
        return *saved;
    }
    /// The last snapshot has come from the live state for this reason.
    void check_fallback(std::string const& reason)
    {
        io.restart();
        io.poll();
        CAPTURE(events);
        CHECK(events.starts_with(to_string(durable_event_kind::replay_skipped)));
        CHECK(events.find(reason) != std::string::npos);
        CHECK(seen.live_saves.exchange(0) == 1);
        events.clear();
    }
    void check_replay()
    {
        write(1);
        begin_snapshot();
        CHECK(end_snapshot() == state->applied() + 1);
        CHECK(seen.live_saves == 0);
        CHECK(events.empty());
    }

    doings seen;
    std::string events;
    std::optional<perdure::position> saved;
    boost::asio::io_context io;
    std::optional<perdure::basic_durable<State, std::string, World>> state;
};

std::string last_path(disk const& d, std::string const& part, std::size_t skipped = 0)
{
    auto all = d.paths();
    std::erase_if(all, [&](auto const& path) { return path.find(part) == std::string::npos; });
    return all.at(all.size() - 1 - skipped);
}

} // namespace

TEST_CASE("snapshot replay: it has the state, the sessions and the keys of its position",
          "[durable]")
{
    disk d;
    std::int64_t now = 0;
    auto o = small_log();
    o.sessions.keys_for = 10ms;
    o.wall_clock = [&now] { return now; };
    auto const once = [](auto& p, auto const& id) {
        std::uint64_t result = 0;
        CHECK(!p.wait([&](auto done) {
            p.state->async_execute_once(id, "x", [&result, done](error_code ec, std::uint64_t n) {
                result = n;
                done(ec);
            });
        }));
        return result;
    };
    perdure::client_command const client{7, 1};
    {
        process p(o, disk_files(d), 1U);
        CHECK(once(p, std::string("expires")) == 1);
        p.check_replay();
        now = 1'000'000'000;
        CHECK(once(p, client) == 3);
        CHECK(once(p, std::string("stays")) == 4);
        CHECK(p.wait([&](auto done) { p.state->async_execute("throws", done); }) ==
              errc::apply_threw);
        p.write(40);
        p.check_replay();
        p.begin_snapshot();
        p.state->async_execute("later", [](error_code, std::uint64_t) {});
        CHECK(p.end_snapshot() == 47);
        CHECK(p.seen.replayed == 46);
        CHECK(p.seen.trial_objects == 0);
        p.run_until([&] { return !d.exists("d/log/wal-00000000000000000001.seg"); });
    }
    process p(o, disk_files(d), 2U);
    CHECK(p.state->state().count == 46);
    CHECK(once(p, client) == 3);
    CHECK(once(p, std::string("stays")) == 4);
    CHECK(once(p, std::string("expires")) == 47);
    p.check_replay();
}

TEST_CASE("snapshot replay: the live state is saved if the log does not lead to it", "[durable]")
{
    disk d;
    auto o = small_log();
    {
        process p(o, disk_files(d), 1U);
        p.write(30);
        p.check_replay();
        p.write(30);
    }
    std::string reason;
    std::uint64_t count = 61;
    SECTION("skipped commands")
    {
        o.skip_commands = {40};
        reason = "skipped";
        --count;
    }
    SECTION("lost ranges")
    {
        d.flip(last_path(d, ".seg", 2), 5000);
        o.lost_ranges = [](perdure::position_range lost, auto const& done) {
            auto const command =
                perdure::archive_command_codec<std::string>::encode(std::string(500, '.'));
            done({}, std::vector(lost.last - lost.first + 1,
                                 perdure::detail::encode_durable_record({.command = command})));
        };
        reason = "lost_ranges";
    }
    SECTION("a salvage")
    {
        d.flip("d/log/wal-00000000000000000002.seg", 5000);
        o.log.mode = perdure::recovery_mode::salvage;
        o.log.verify_everything = true;
        reason = "salvaged";
    }
    {
        process p(o, disk_files(d), 2U);
        p.check_fallback(reason);
        p.check_replay();
    }
    process p(small_log(), disk_files(d), 3U);
    CHECK(p.state->state().count == count + 1);
}

TEST_CASE("snapshot replay: the live state is saved if the replay fails", "[durable]")
{
    disk d;
    auto o = small_log();
    o.trials = {};
    process p(o, disk_files(d), 1U);
    p.write(60);
    p.check_replay();
    p.write(40);
    auto const set_free_memory = [&](std::string const& kilobytes) {
        disk_files files(d);
        error_code ec;
        files.create_directories("/proc", ec);
        perdure::detail::write_small_file(
            files, "/proc", "meminfo", perdure::as_bytes("MemAvailable: " + kilobytes + " kB"), ec);
    };
    std::string reason;
    int loads = p.seen.trial_loads + 2; // That of the replay, and the trial of the new snapshot.
    SECTION("a damaged snapshot")
    {
        d.flip(last_path(d, ".snap"), 9000);
        reason = "snapshot 1 cannot be loaded";
        --loads;
    }
    SECTION("a damaged log")
    {
        d.flip(last_path(d, ".seg", 2), 5000);
        reason = "the log cannot be read from position";
    }
    SECTION("another digest")
    {
        p.seen.drift = 1;
        p.write(1);
        p.seen.drift = 0;
        reason = "state_digest";
    }
    SECTION("too little memory for the load")
    {
        set_free_memory("20");
        reason = "too little memory";
        loads -= 2;
    }
    SECTION("too little memory for the commands")
    {
        set_free_memory("9000");
        p.seen.in_replay = [&] { set_free_memory("2000"); };
        reason = "too little memory";
    }
    SECTION("an allocation that fails")
    {
        p.seen.in_replay = [] { throw std::bad_alloc(); };
        reason = "too little memory";
    }
    p.begin_snapshot();
    CHECK(p.end_snapshot() == p.state->applied() + 1);
    p.check_fallback(reason);
    CHECK(p.seen.trial_loads == loads);
    CHECK(p.seen.trial_objects == 0);
    p.seen.in_replay = nullptr;
    set_free_memory("9000");
    p.check_replay();
}

TEST_CASE("snapshot replay: unused slices are reported", "[durable]")
{
    disk d;
    process<disk_world, sliced> first(small_log("first"), disk_files(d), 1U);
    CHECK(first.events.empty()); // It has followed the advice about its slices.
    process<disk_world, undeclared> second(small_log("second"), disk_files(d), 3U);
    CHECK(second.events.find("slices() are never used") != std::string::npos);
}

TEST_CASE("snapshot replay: nothing waits for a long one", "[durable]")
{
    temporary_directory directory;
    auto o = small_log(directory / "state");
    o.snapshot_every_bytes = 100'000;
    std::atomic<bool> may_continue = false;
    process<perdure::system_world> p(o);
    p.write(20);
    p.seen.in_replay = [&] {
        while (!may_continue)
            std::this_thread::sleep_for(1ms);
    };
    struct releases {
        std::atomic<bool>& flag;
        ~releases() { flag = true; }
    } const at_failure{may_continue};
    p.begin_snapshot();
    p.run_until([&] { return p.seen.replayed == 1; });
    p.write(5);
    CHECK(!p.saved);

    SECTION("commands")
    {
        may_continue = true;
        CHECK(p.end_snapshot() == 21);
        CHECK(p.seen.replayed == 20);
        p.check_replay();
    }
    SECTION("the trimming of the log")
    {
        p.write(5, 50'000);
        may_continue = true;
        CHECK(p.end_snapshot() == 31);
        p.check_fallback("fallen behind");
        CHECK(p.seen.replayed == 1);
    }
    SECTION("a close")
    {
        CHECK(!p.wait([&](auto done) {
            p.state->async_close(done);
            may_continue = true;
        }));
        CHECK(p.saved == 26U);
        p.check_fallback("a close");
        CHECK(p.seen.replayed == 1);
    }
    SECTION("the destructor, and the next opening")
    {
        p.state.reset();
        process<perdure::system_world> next(o);
        CHECK(next.state->state().count == 25);
        next.check_replay();
        may_continue = true;
        CHECK(p.end_snapshot() == 0);
        p.run_until([&] { return p.seen.trial_objects == 0; });
        CHECK(p.seen.replayed == 1);
    }
}

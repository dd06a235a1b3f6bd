// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The snapshots of large states: their schedule, their buffers, and the memory of their trials.

#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include <perdure/durable/detail/snapshot_schedule.hpp>
#include <perdure/durable/detail/snapshots/session_slices.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/detail/store/chunk_pipe.hpp>
#include <perdure/snapshot/detail/store/process_memory.hpp>
#include <perdure/wal/detail/recover/segment_sizes.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <new>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::detail::snapshot_schedule;
using perdure::simulation::disk;
using perdure::simulation::disk_files;

constexpr std::uint64_t mebibyte = 1 << 20;

/// The mebibytes of commands after which the next snapshot of a state of 1000 MiB is due.
std::uint64_t interval(snapshot_schedule s, std::uint64_t free = 100'000)
{
    s.measured(1000 * mebibyte);
    std::uint64_t logged = 0;
    for (; !s.due({}); ++logged) {
        s.logged(mebibyte);
        if (s.asks_for_space())
            s.has_space((free - logged) * mebibyte);
    }
    return logged;
}

void put_file(disk& d, std::string const& directory, std::string const& name,
              std::string const& text)
{
    disk_files files(d);
    error_code ec;
    files.create_directories(directory, ec);
    perdure::detail::write_small_file(files, directory, name, perdure::as_bytes(text), ec);
    REQUIRE(!ec);
}

struct book {
    static inline std::function<void(bool saves)> before{}, after{};
    std::string text;
    void apply(std::string const& more) { text += more; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (before)
            before(Archive::is_saving::value);
        archive& text;
        if (after)
            after(Archive::is_saving::value);
    }
};

} // namespace

TEST_CASE("large states: the interval grows only at its default, and while the disk has room",
          "[durable]")
{
    perdure::durable_options o;
    snapshot_schedule usual(o);
    CHECK(interval(usual) == 1000);
    CHECK(interval(usual, 1500) == 65);
    CHECK(interval(usual, 3000) == 256); // The log itself uses the room up.
    CHECK(interval(snapshot_schedule({.snapshot_every_bytes = 10 * mebibyte})) == 10);
}

TEST_CASE("large states: a snapshot is due before the log has used up its share of the volume",
          "[durable]")
{
    for (auto volume = 200 * mebibyte; volume != 2000 * mebibyte; volume += 50 * mebibyte) {
        snapshot_schedule s{perdure::durable_options()};
        std::uint64_t written = 0;
        while (!s.due({})) {
            s.logged(mebibyte / 16); // Tiny commands, one at a time.
            s.log_has_written(written += mebibyte);
            if (s.asks_for_space())
                s.has_space(volume - written);
        }
        auto const recent = written + volume / 16; // A trim frees only whole segments.
        CAPTURE(volume / mebibyte, written / mebibyte);
        CHECK(perdure::detail::volume_share{.recent = recent}.next_max(volume - recent) != 0);
    }
}

TEST_CASE("large states: a failed snapshot is due again after a backoff", "[durable]")
{
    snapshot_schedule s{perdure::durable_options()};
    perdure::time_point now;
    auto const delay_after = [&](std::chrono::seconds took, bool saved) {
        s.begun(now);
        s.ended(now += took, saved);
        int waited = 0;
        for (; waited != 1000 && !s.due(now); now += 1s)
            ++waited;
        return waited;
    };
    s.logged(5);
    for (int const expected : {5, 10, 20, 30, 30})
        CHECK(delay_after(0s, false) == expected);
    CHECK(s.next_bytes() == 5);
    CHECK(delay_after(7s, false) == 70);
    CHECK(delay_after(0s, true) == 1000);
    CHECK(delay_after(0s, false) == 5);
}

TEST_CASE("large states: a pipe keeps the order, holds few chunks, and stops at an error",
          "[durable]")
{
    bool const has_thread = GENERATE(false, true);
    int const fails_at = GENERATE(0, 11, 29, 30, 99);
    std::atomic<int> written = 0;
    bool is_in_order = true;
    perdure::detail::chunk_pipe pipe([&](std::span<std::byte const> chunk, error_code& ec) {
        is_in_order = is_in_order && chunk.back() == std::byte(written.load());
        if (written++ == fails_at)
            ec = errc::no_space;
    });
    int most_held = 0;
    std::string why;
    auto const ec = pipe.run(
        [&] {
            auto room = pipe.exchange(0);
            for (int i = 0; i <= 30; ++i) {
                most_held = (std::max)(most_held, i + 1 - written);
                std::memset(room.data(), i, room.size());
                room = pipe.exchange(i == 30 ? 5 : room.size());
            }
        },
        has_thread, why);
    CHECK(ec == (fails_at == 99 ? error_code() : errc::no_space));
    CHECK(written.load() == (std::min)(fails_at, 30) + 1);
    CHECK(is_in_order);
    CHECK(most_held <= 8);
}

TEST_CASE("large states: keys are saved in slices, as of their beginning", "[durable]")
{
    perdure::detail::client_sessions sessions;
    sessions.applied({7, 1}, 1, "result", {});
    for (int i = 0; i != 10; ++i)
        sessions.keys().add(std::to_string(i), 1, std::string(30'000, 'r'));
    if (GENERATE(false, true)) // These follow the keys.
        sessions.skipped() = {3, 5};
    perdure::memory_sink whole, sliced;
    perdure::portable_oarchive at_once(whole), ar(sliced);
    sessions.save(at_once);
    at_once.flush();

    perdure::detail::session_slices slices;
    slices.begin(ar, sessions);
    sessions.keys().add("later", 2, "");
    CHECK(ar.position() + slices.bytes() == at_once.position());
    for (std::uint64_t before = 0; slices.save_some(ar); before = ar.position())
        CHECK(ar.position() - before < 70'000);
    ar.flush();
    CHECK((whole.release() == sliced.release()));
}

TEST_CASE("large states: the lowest limit of memory counts", "[durable]")
{
    disk d;
    disk_files files(d);
    auto const available = [&] { return perdure::detail::process_memory(files).available(); };
    CHECK(available() == UINT64_MAX);
    put_file(d, "/proc", "meminfo", "MemTotal:  99 kB\nMemAvailable:   50 kB\n");
    CHECK(available() == 51'200);
    put_file(d, "/proc/self", "status", "VmSize:\t 10 kB\nRssAnon:\t  2 kB\n");
    put_file(
        d, "/proc/self", "limits",
        "Max data size   unlimited  unlimited  bytes\nMax address space  50240  90000  bytes\n");
    CHECK(available() == 40'000);
    CHECK(perdure::detail::process_memory(files).used() == 2048);

    put_file(d, "/proc/self", "cgroup", "4:memory:/not/mounted\n0::/pod/service\n");
    put_file(d, "/sys/fs/cgroup/pod/service", "memory.max", "max\n");
    put_file(d, "/sys/fs/cgroup/pod", "memory.max", "30000\n");
    put_file(d, "/sys/fs/cgroup/pod", "memory.current", "29000\n");
    put_file(d, "/sys/fs/cgroup/pod", "memory.stat", "inactive_file 200\nactive_file 30\n");
    CHECK(available() == 1230);
    put_file(d, "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "900\n");
    put_file(d, "/sys/fs/cgroup/memory", "memory.usage_in_bytes", "901\n");
    CHECK(available() == 0);
}

TEST_CASE("large states: a trial measures its memory, and stops before it runs out", "[durable]")
{
    // It takes memory on the simulated machine for each byte that it reads.
    struct swelling {
        disk& d;
        std::int64_t& left;
        std::int64_t factor;
        std::function<void()> at_end;

        void report() const
        {
            put_file(d, "/proc", "meminfo", "MemAvailable: " + std::to_string(left));
        }
        void decode(perdure::byte_source& source, perdure::detail::durable_image&) const
        {
            for (; source.rest() != 0; report())
                left -= factor * std::ssize(source.next());
            at_end();
        }
    };
    disk d;
    std::optional<perdure::detail::snapshot_trials> trials;
    bool has_history = false;
    auto const is_skipped = [&](std::int64_t factor, std::function<void()> const& at_end) {
        std::int64_t left = 100'000'000;
        swelling const codec{d, left, factor, at_end};
        codec.report();
        std::vector<std::byte> const encoded(100'000);
        perdure::memory_source source(encoded);
        if (!has_history)
            trials.emplace();
        trials->run(codec, source, disk_files(d));
        CHECK(left > 10'000'000);
        return !trials->take_skipped().empty();
    };
    auto const succeeds = [] {};
    auto const lacks_memory = [] { throw std::bad_alloc(); };
    auto const rejects = [] { throw std::runtime_error("no"); };

    put_file(d, "/proc/self", "status", "RssAnon: 900000 kB");
    CHECK(!is_skipped(700, succeeds)); // A large process may have a small state.
    CHECK(is_skipped(1100, succeeds));
    CHECK(is_skipped(9000, succeeds));
    CHECK(is_skipped(1, lacks_memory));
    CHECK_THROWS_AS(is_skipped(1, rejects), std::runtime_error);
    // A lack of memory does not lift a refusal, but a trial that succeeds does.
    has_history = true;
    CHECK_THROWS_AS(is_skipped(9000, succeeds), std::runtime_error);
    CHECK(!is_skipped(1, succeeds));
    CHECK(is_skipped(9000, succeeds));
    // With plenty of memory, a failed allocation is the fault of the type.
    put_file(d, "/proc/self", "status", "RssAnon: 9000 kB");
    CHECK_THROWS_AS(is_skipped(1, lacks_memory), std::bad_alloc);
}

TEST_CASE("large states: bytes flow to and from the file, and a trial needs memory", "[durable]")
{
    using world = test::basic_disk_world<disk_files>;
    disk d;
    boost::asio::io_context io;
    std::vector<perdure::durable_event_kind> events;
    perdure::durable_options o{.directory = "d"};
    o.log.idle_seal_after = {}; // This World has no clock that advances.
    o.on_event = [&](perdure::durable_event const& e) { events.push_back(e.kind); };
    auto const succeeds = [](error_code ec, auto const&...) { CHECK(!ec); };
    auto const run = [&] {
        io.restart();
        io.run();
    };
    auto const last_path = [&](char const* part) {
        std::string last;
        for (auto const& path : d.paths())
            if (path.find(part) != std::string::npos && path.ends_with(".snap"))
                last = (std::max)(last, path);
        return last;
    };
    std::string const text(4 * mebibyte + 100, 't');
    int loads = 0;
    book::after = [&](bool saves) {
        if (saves)
            CHECK(d.contents(last_path(".tmp")).size() > 4 * mebibyte);
        loads += !saves;
    };
    {
        perdure::basic_durable<book, std::string, world> state(world(io, disk_files(d), 1), o);
        state.async_open(succeeds);
        run();
        state.async_execute(text, succeeds);
        run();
        for (int const fits : {0, 1}) {
            put_file(d, "/proc", "meminfo",
                     fits ? "MemAvailable: 900000 kB" : "MemAvailable: 4000 kB");
            state.async_snapshot(succeeds);
            run();
            CHECK(loads == fits);
            CHECK((events == std::vector{perdure::durable_event_kind::trial_skipped}));
            auto const problems = state.problems();
            CHECK(std::ranges::count(problems, perdure::problem_kind::snapshot_unproven,
                                     &perdure::health_problem::kind) == 1 - fits);
        }
        state.async_close(succeeds);
        run();
    }
    // The newest snapshot is damaged only after its decoding has begun.
    book::after = nullptr;
    book::before = [&](bool) {
        if (std::exchange(loads, 0) != 0)
            d.flip(last_path("snapshot"), 3 * mebibyte);
    };
    perdure::basic_durable<book, std::string, world> state(world(io, disk_files(d), 2), o);
    perdure::durable_report report;
    state.async_open([&](error_code, perdure::durable_report const& r) { report = r; });
    run();
    book::before = nullptr;
    CHECK(report.loaded.id == 1);
    REQUIRE(report.snapshots.passed.size() == 1);
    CHECK(report.snapshots.passed[0].reason == errc::checksum_mismatch);
    CHECK((state.state().text == text));
}

TEST_CASE("large states: each snapshot is tried, unless trials are off or it is too large",
          "[durable]")
{
    using world = test::basic_disk_world<disk_files>;
    disk d;
    boost::asio::io_context io;
    perdure::durable_options o{.directory = "d", .trials = {.every = 0}}; // As in docs/state.md.
    o.log.idle_seal_after = {};
    static_assert(perdure::trial_options().bytes_max == UINT64_MAX); // Only memory limits a trial.
    bool const is_off = GENERATE(false, true);
    if (!is_off)
        o.trials = {};
    else if (GENERATE(false, true))
        o.trials = {.bytes_max = 10};
    int loads = 0;
    book::after = [&](bool saves) { loads += !saves; };
    perdure::basic_durable<book, std::string, world> state(world(io, disk_files(d), 1), o);
    error_code saved = errc::timed_out;
    state.async_open([&](error_code, auto const&) {
        state.async_snapshot([&](error_code, auto const&) {
            state.async_snapshot([&](error_code ec, auto const&) { saved = ec; });
        });
    });
    io.run();
    book::after = nullptr;
    CHECK(!saved);
    CHECK(loads == (is_off ? 0 : 2));
}

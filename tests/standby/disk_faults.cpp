// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "standby/journals.hpp"
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

using namespace standby_machines;

namespace {

// One segment of the log is gone, and a page of another one rots, while the machine is down.
void damage(journals& m, std::string const& name, std::size_t gone, std::size_t rotten)
{
    simulation::disk_files files(m.cluster.disk(name));
    error_code ec;
    std::vector<std::string> segments;
    for (auto const& entry : files.list("state/log", ec))
        if (wal_format::segment_sequence(entry.name))
            segments.push_back("state/log/" + entry.name);
    REQUIRE(segments.size() > std::max(gone, rotten) + 1);
    files.remove(segments[gone], ec);
    files.sync_directory("state/log", ec);
    auto file = files.open(segments[rotten], open_mode::read_write, ec);
    file.write_at(4096, std::vector<std::byte>(4096, std::byte{0x5a}), ec);
    file.sync(sync_mode::all, ec);
    REQUIRE(!ec);
}

// Both machines get 600 commands. Then the standby is down, with a damaged log.
void damage_standby_after_600(journals& m)
{
    m.storage.snapshot_every_bytes = 0;
    m.storage.log.segment_bytes = 16384;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    for (std::uint64_t i = 1; i <= 600; ++i)
        REQUIRE(!m.execute(0, i));
    m.cluster.crash("b");
    damage(m, "b", 4, 6);
}

struct heavy_journal : journal {
    static constexpr std::size_t ballast_bytes = 20'000'000;
    std::string ballast = std::string(ballast_bytes, 'w');
    void serialize(auto& archive, unsigned) { archive& values& ballast; }
};
struct padding_codec {
    static constexpr std::size_t bytes = 250'000;
    static std::vector<std::byte> encode(std::uint64_t value)
    {
        std::vector<std::byte> out(bytes);
        store_little(out.data(), value);
        return out;
    }
    static std::optional<std::uint64_t> decode(std::span<std::byte const> in)
    {
        return load_little<std::uint64_t>(in.data());
    }
};

} // namespace

TEST_CASE("standby: it follows a busy primary on three times its state plus 16 MiB",
          "[standby][sim]")
{
    constexpr auto capacity = 3 * (heavy_journal::ballast_bytes + 10'000) + (16U << 20);
    machines<heavy_journal, padding_codec> m(1, 2, {.disk = {.capacity = capacity}});
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    constexpr auto count = 2 * capacity / padding_codec::bytes;
    for (std::uint64_t n = 1; n <= count; ++n)
        for (auto const end = m.cluster.now() + 20s; auto const ec = m.execute(0, n, 20s);) {
            REQUIRE(ec == errc::no_space);
            REQUIRE(m.cluster.now() < end);
            m.cluster.run_for(50ms);
        }
    CHECK(m.wait([&] { return m.at(1)->state()->state().values == up_to(count); }));
}

TEST_CASE("standby: it waits for space on its disk, and follows again", "[standby][sim]")
{
    simulation::options small;
    small.disk.capacity = 300'000;
    journals m(16, 2, small);
    m.storage.log.segment_bytes = 8192;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    std::uint64_t given = 0, acknowledged = 0;
    auto const give = [&](int count) {
        while (count-- != 0)
            m.execute(0, ++given, [&](error_code ec) { acknowledged += !ec; });
    };
    for (int i = 0; i != 3; ++i) {
        CAPTURE(i);
        auto& disk = m.cluster.disk("b");
        disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken()));
        REQUIRE(m.wait([&] {
            give(10);
            return m.at(1)->copy->status().cause == errc::no_space;
        }));
        CHECK_THAT(metrics_of(*m.at(1)->copy),
                   Catch::Contains("perdure_standby_disk_full{name=\"state\"} 1\n"));
        error_code ec;
        simulation::disk_files(disk).remove("others", ec);
        give(10);
        CHECK(m.wait([&] { return acknowledged == given; }));
        CHECK(values(m, 1) == up_to(given));
        CHECK_THAT(metrics_of(*m.at(1)->copy),
                   Catch::Contains("perdure_standby_disk_full{name=\"state\"} 0\n"));
    }
}

TEST_CASE("standby: a metric shows that the primary's state waits for disk space", "[standby][sim]")
{
    simulation::options small;
    small.disk.capacity = 300'000;
    journals m(16, 2, small);
    m.storage.log.segment_bytes = 8192;
    m.storage.log.waits_for_space = true;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    auto& disk = m.cluster.disk("a");
    disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken()));
    int acknowledged = 0;
    for (std::uint64_t n = 1; n <= 2000; ++n)
        m.execute(0, n, [&](error_code ec) { acknowledged += !ec; });
    m.cluster.run_for(1s);
    CHECK_THAT(metrics_of(*m.at(0)->own),
               Catch::Contains("perdure_state_disk_full{name=\"state\"} 1\n"));
    error_code ec;
    simulation::disk_files(disk).remove("others", ec);
    CHECK(m.wait([&] { return acknowledged == 2000; }));
    CHECK_THAT(metrics_of(*m.at(0)->own),
               Catch::Contains("perdure_state_disk_full{name=\"state\"} 0\n"));
}

TEST_CASE("standby: it also waits for space if its primary begins a new life", "[standby][sim]")
{
    bool const restored = GENERATE(false, true); // Then it has commands to put aside.
    simulation::options small;
    small.disk.capacity = 300'000;
    for (std::size_t free = 0; free < 40'000; free += 4000) {
        CAPTURE(restored, free);
        journals m(16, 2, small);
        m.storage.log.segment_bytes = 8192;
        m.start();
        REQUIRE(m.opened(0));
        REQUIRE(m.opened(1));
        REQUIRE(!m.execute(0, 1));
        m.cluster.kill("a");
        if (restored) {
            auto const evening = m.cluster.disk("a");
            m.cluster.restart("a");
            REQUIRE(m.opened(0));
            REQUIRE(!m.execute(0, 99));
            m.cluster.kill("a");
            m.cluster.disk("a") = evening;
        }
        auto& disk = m.cluster.disk("b");
        disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken() - free));
        m.cluster.restart("a");
        m.cluster.run_for(5s);
        if (free == 0)
            CHECK(m.wait([&] { return m.at(1)->copy->status().cause == errc::no_space; }));
        error_code ec;
        simulation::disk_files(disk).remove("others", ec);
        REQUIRE(!m.execute(0, 2));
        CHECK(values(m, 1) == up_to(2));
        CHECK(m.at(1)->copy->status().aside.size() == (restored ? 1U : 0U));
    }
}

TEST_CASE("standby: a new one waits for space, wherever that ends", "[standby][sim]")
{
    simulation::options small;
    small.disk.capacity = 300'000;
    for (std::size_t free = 0; free < 60'000; free += 1000) {
        CAPTURE(free);
        journals m(18, 2, small);
        m.leading.wait_for = standbys::none;
        m.storage.log.segment_bytes = 8192;
        auto& disk = m.cluster.disk("b");
        disk.put("others", std::vector<std::byte>(small.disk.capacity - free));
        m.start();
        REQUIRE(m.opened(0));
        REQUIRE(!m.execute(0, 1));
        m.cluster.run_for(2s);
        error_code ec;
        simulation::disk_files(disk).remove("others", ec);
        CHECK(m.wait([&] { return m.at(1)->copy->status().last == 1; }));
        CHECK(values(m, 1) == up_to(1));
    }
}

TEST_CASE("standby: what a log has lost comes back from the primary, also to one that was primary",
          "[standby][sim]")
{
    journals m(9, 2);
    damage_standby_after_600(m);
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    INFO(m.at(1)->report);
    CHECK(m.at(1)->report.mended > 50);
    CHECK(m.at(1)->report.mended < 400);
    CHECK(m.at(1)->report.caught_up);
    CHECK(values(m, 1) == up_to(600));

    m.cluster.crash("a");
    damage(m, "a", 3, 1);
    m.promote(1, [](error_code ec) { REQUIRE(!ec); });
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    CHECK(m.at(0)->report.mended > 50);
    REQUIRE(!m.execute(1, 601));
    REQUIRE(m.wait([&] { return m.at(0)->copy->status().last == 601; }));
    CHECK(values(m, 0) == up_to(601));

    // Without the primary it waits, and says for what.
    m.cluster.crash("a");
    damage(m, "a", 0, 1);
    m.cluster.crash("b");
    m.cluster.restart("a");
    m.cluster.run_for(20s);
    CHECK(!m.at(0)->opened);
    CHECK(m.at(0)->copy->status().cause == condition::corruption);
    CHECK_THAT(m.at(0)->copy->status().detail,
               Catch::Contains("waiting for the primary, to mend the log"));
}

TEST_CASE("standby: it waits for space while it mends its log", "[standby][sim]")
{
    simulation::options small;
    small.disk.capacity = 500'000;
    for (std::size_t free = 0; free < 100'000; free += 10'000) {
        CAPTURE(free);
        journals m(9, 2, small);
        damage_standby_after_600(m);
        auto& disk = m.cluster.disk("b");
        disk.put("others", std::vector<std::byte>(small.disk.capacity - disk.taken() - free));
        m.cluster.restart("b");
        m.cluster.run_for(5s);
        CHECK_FALSE(m.at(1)->failed);
        if (free == 0)
            CHECK(m.wait([&] { return m.at(1)->copy->status().cause == errc::no_space; }));
        error_code ec;
        simulation::disk_files(disk).remove("others", ec);
        REQUIRE(m.opened(1));
        REQUIRE(!m.execute(0, 601));
        CHECK(values(m, 1) == up_to(601));
    }
}

TEST_CASE("standby: a damaged log that parts from the primary's is mended up to there, and the "
          "rest put aside",
          "[standby][sim]")
{
    journals m(10, 2);
    m.leading.wait_for = standbys::none;
    m.storage.snapshot_every_bytes = 0;
    m.storage.log.segment_bytes = 16384;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    for (std::uint64_t i = 1; i <= 400; ++i)
        REQUIRE(!m.execute(0, i));
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == 400; }));
    m.cluster.isolate("a");
    for (std::uint64_t i = 401; i <= 900; ++i)
        REQUIRE(!m.execute(0, i + 1000));
    m.promote(1, [](error_code ec) { REQUIRE(!ec); });
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    REQUIRE(!m.execute(1, 401));

    m.cluster.crash("a");
    damage(m, "a", 6, 1); // One is behind the parting, one before.
    m.cluster.heal();
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    auto const& report = m.at(0)->report;
    INFO(report);
    CHECK(report.mended > 10);
    CHECK(report.mended < 200);
    CHECK(values(m, 0) == up_to(401));
    REQUIRE(report.aside.size() == 1);
    CHECK(report.aside[0].positions == position_range{401, 900});

    basic_wal<simulation::world> aside(m.cluster.world_of("a"),
                                       {.directory = report.aside[0].directory + "/log"});
    std::optional<position> read;
    std::uint64_t records = 0;
    aside.async_open([&](error_code ec, recovery_report const&) {
        REQUIRE(!ec);
        aside.async_replay(
            401,
            [&](position at, std::span<std::byte const> bytes) {
                auto const record = detail::decode_durable_record(bytes);
                REQUIRE(record);
                CHECK(*archive_command_codec<std::uint64_t>::decode(record->command) == at + 1000);
                ++records;
            },
            [&](error_code failed, position next) {
                CHECK(!failed);
                read = next;
            });
    });
    REQUIRE(m.wait([&] { return read.has_value(); }));
    CHECK(*read == 901);
    CHECK(records > 300);
    CHECK(records < 500);
}

TEST_CASE("standby: it gets a copy if its snapshots are lost", "[standby][sim]")
{
    journals m(35, 2);
    m.start(); // The standby's log begins after the snapshot of its first copy.
    m.cluster.kill("b");
    REQUIRE(m.opened(0));
    m.at(0)->lead->wait_for(standbys::none);
    REQUIRE(!m.execute(0, 1));
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    m.cluster.crash("b");
    damage_snapshot(m.cluster.disk("b"), &directory_entry::size);
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    CHECK(values(m, 1) == up_to(1));
}

TEST_CASE("standby: it refuses to open while the disk of its log is not mounted", "[standby][sim]")
{
    std::string const mount = "state/log/";
    bool const has_manifest = GENERATE(true, false); // perdure 0.3 wrote none.
    CAPTURE(has_manifest);
    journals m(36, 2);
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("b");

    auto& disk = m.cluster.disk("b");
    auto const files = [&] {
        std::map<std::string, std::vector<std::byte>> all;
        for (auto const& path : disk.paths())
            all[path] = disk.contents(path);
        return all;
    };
    error_code ec;
    if (!has_manifest)
        simulation::disk_files(disk).remove("state/manifest", ec);
    auto const mounted = files();
    for (auto const& [path, bytes] : mounted)
        if (path.starts_with(mount))
            simulation::disk_files(disk).remove(path, ec);
    auto const unmounted = files();
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return m.at(1) && (m.at(1)->failed || m.at(1)->opened); }));
    CHECK(m.at(1)->failed == errc::acknowledged_data_lost);
    CHECK_THAT(m.at(1)->failed.what(), Catch::Contains("mount it"));
    CHECK((files() == unmounted));

    m.cluster.kill("b");
    for (auto const& [path, bytes] : mounted)
        if (path.starts_with(mount))
            disk.put(path, bytes);
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 2));
    CHECK(values(m, 1) == up_to(2));
}

TEST_CASE("standby: it follows again if its log has lost all segments", "[standby][sim]")
{
    journals m(37, 2);
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("b");
    error_code ec;
    for (auto const& path : m.cluster.disk("b").paths())
        if (path.ends_with(".seg"))
            simulation::disk_files(m.cluster.disk("b")).remove(path, ec);
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 2));
    CHECK(values(m, 1) == up_to(2));
}

TEST_CASE("standby: it refuses a log that may have a second directory", "[standby][sim]")
{
    journals m(36, 2);
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("b");
    auto& disk = m.cluster.disk("b");
    {
        simulation::disk_files files(disk);
        perdure::detail::log_lock<simulation::disk_files> lock;
        error_code ec;
        lock.take(files, "state/log", ec);
        auto notes = lock.read(ec);
        notes.second_token = 7;
        notes.uses_second = true;
        lock.write(notes, ec);
        REQUIRE(!ec);
    }
    auto const before = disk.paths();
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return m.at(1) && (m.at(1)->failed || m.at(1)->opened); }));
    CHECK_THAT(m.at(1)->failed.what(), Catch::Contains("perdure-inspect merge"));
    CHECK(disk.paths() == before);
}

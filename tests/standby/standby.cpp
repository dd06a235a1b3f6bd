// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "standby/journals.hpp"
#include "support/unsteady_link.hpp"
#include <perdure/replicated/peer_link.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace standby_machines;

namespace {

/// Of a program that may be too old for a command.
struct codec_of_program : archive_command_codec<std::uint64_t> {
    static inline std::uint64_t unknown = 0;
    static inline bool reads_back = false; ///< The primary knows the commands that it writes.
    static std::vector<std::byte> encode(std::uint64_t command)
    {
        reads_back = true;
        return archive_command_codec::encode(command);
    }
    static std::optional<std::uint64_t> decode(std::span<std::byte const> bytes)
    {
        auto const command = archive_command_codec::decode(bytes);
        return !std::exchange(reads_back, false) && command == unknown ? std::nullopt : command;
    }
};

} // namespace

TEST_CASE("standby: it has every command that was acknowledged, and takes over", "[standby][sim]")
{
    journals m(1, 2);
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    CHECK(m.at(1)->report.caught_up);
    for (std::uint64_t i = 1; i <= 20; ++i) {
        REQUIRE(!m.execute(0, i));
        REQUIRE(m.at(1)->copy->status().last >= i);
    }
    CHECK(m.execute(1, 99) == errc::read_only);
    CHECK(values(m, 1) == up_to(20));

    m.cluster.crash("a");
    std::optional<error_code> promoted;
    m.promote(1, [&](error_code ec) { promoted = ec; });
    REQUIRE(m.wait([&] { return promoted && m.at(1)->leads; }));
    CHECK(!*promoted);
    CHECK(m.at(1)->lead->status().epoch.number == 2);

    // The old primary comes back as a standby of the new one.
    std::optional<error_code> done;
    m.execute(1, 21, [&](error_code ec) { done = ec; });
    m.cluster.run_for(3s);
    CHECK(!done); // It waits for a standby.
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    REQUIRE(m.wait([&] { return done.has_value(); }));
    CHECK(!*done);
    CHECK(values(m, 0) == up_to(21));
    CHECK(m.at(0)->report.aside.empty());
}

TEST_CASE("standby: a deposed primary puts aside what the new one does not have, and follows it",
          "[standby][sim]")
{
    for (bool const snapshots : {false, true}) {
        CAPTURE(snapshots);
        journals m(2, 2);
        m.leading.wait_for = standbys::none;
        m.storage.snapshot_every_bytes = snapshots ? 400 : 0;
        m.start();
        REQUIRE(m.opened(0));
        REQUIRE(m.opened(1));
        for (std::uint64_t i = 1; i <= 30; ++i)
            REQUIRE(!m.execute(0, i));
        REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == 30; }));

        m.cluster.isolate("a");
        for (std::uint64_t i = 31; i <= 90; ++i)
            REQUIRE(!m.execute(0, i + 1000));
        m.promote(1, [](error_code ec) { REQUIRE(!ec); });
        REQUIRE(m.wait([&] { return m.at(1)->leads; }));
        for (std::uint64_t i = 31; i <= 40; ++i)
            REQUIRE(!m.execute(1, i));

        // It hears of the new one, and acknowledges nothing any more.
        m.cluster.heal();
        REQUIRE(m.wait([&] { return m.execute(0, 5000) == errc::deposed; }));
        m.cluster.restart("a");
        REQUIRE(m.opened(0));
        auto const& report = m.at(0)->report;
        INFO(report);
        CHECK(report.caught_up);
        REQUIRE(report.aside.size() == 1);
        CHECK(report.aside[0].positions.first == 31);
        CHECK(report.aside[0].positions.last >= 90);
        CHECK(values(m, 0) == up_to(40));

        if (snapshots) { // Some records were trimmed. The whole state of before can be opened.
            CHECK(report.aside[0].kept.first > 31);
            basic_durable<journal, std::uint64_t, simulation::world> before(
                m.cluster.world_of("a"), {.directory = report.aside[0].directory});
            std::optional<error_code> opened;
            before.async_open([&](error_code ec, durable_report const&) { opened = ec; });
            REQUIRE(m.wait([&] { return opened.has_value(); }));
            CHECK(!*opened);
            REQUIRE(before.state().values.size() == report.aside[0].positions.last);
            CHECK(before.state().values[30] == 1031);
        } else { // A log, as any other.
            basic_wal<simulation::world> aside(m.cluster.world_of("a"),
                                               {.directory = report.aside[0].directory + "/log"});
            std::optional<position> read;
            std::uint64_t first = 0;
            aside.async_open([&](error_code ec, recovery_report const&) {
                REQUIRE(!ec);
                aside.async_replay(
                    31,
                    [&](position at, std::span<std::byte const> bytes) {
                        auto const record = detail::decode_durable_record(bytes);
                        REQUIRE(record);
                        if (at == 31)
                            first = *archive_command_codec<std::uint64_t>::decode(record->command);
                    },
                    [&](error_code failed, position next) {
                        CHECK(!failed);
                        read = next;
                    });
            });
            REQUIRE(m.wait([&] { return read.has_value(); }));
            CHECK(*read == report.aside[0].positions.last + 1);
            CHECK(first == 1031);
        }

        // And it can take over again.
        REQUIRE(!m.execute(1, 41));
        REQUIRE(m.wait([&] { return m.at(0)->copy->status().last == 41; }));
        m.cluster.crash("b");
        m.promote(0, [](error_code ec) { REQUIRE(!ec); });
        REQUIRE(m.wait([&] { return m.at(0)->leads; }));
        REQUIRE(!m.execute(0, 42));
        m.cluster.restart("b");
        REQUIRE(m.opened(1));
        CHECK(values(m, 1) == up_to(42));
    }
}

TEST_CASE("standby: what commands wait for is what was said, and nothing else", "[standby][sim]")
{
    journals m(3, 3);
    m.start();
    for (unsigned i = 0; i != 3; ++i)
        REQUIRE(m.opened(i));
    m.cluster.isolate("b");
    CHECK(!m.execute(0, 1)); // One is enough.
    m.at(0)->lead->wait_for(standbys::all);
    std::optional<error_code> all, none;
    m.execute(0, 2, [&](error_code ec) { all = ec; });
    m.at(0)->lead->wait_for(standbys::none);
    m.execute(0, 3, [&](error_code ec) { none = ec; });
    m.cluster.run_for(30s);
    CHECK(!all);
    CHECK(!none); // In order.
    CHECK(values(m, 0) == up_to(1));
    m.cluster.heal();
    REQUIRE(m.wait([&] { return all && none; }));
    CHECK(!*all);
    CHECK(!*none);
    CHECK(values(m, 0) == up_to(3));
}

TEST_CASE("standby: a reboot costs no error", "[standby][sim]")
{
    journals m(4, 2);
    m.start();
    REQUIRE(m.opened(1));
    m.cluster.run_for(1min);
    m.cluster.crash("b");
    m.cluster.after(9s, [&m] { m.cluster.restart("b"); });
    int acknowledged = 0;
    for (std::uint64_t i = 1; i <= 150; ++i) {
        m.execute(0, i, [&](error_code ec) { acknowledged += !ec; });
        m.cluster.run_for(100ms);
    }
    CHECK(acknowledged == 150);
}

TEST_CASE("standby: an id belongs to one disk, until the operator replaces that", "[standby][sim]")
{
    journals m(4, 2);
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.kill("b");
    standby_options const o{.directory = "state",
                            .primary = m.cluster.address("a").to_string() + ":7000",
                            .cluster = "test"};
    std::optional<error_code> opened;
    m.cluster.add("second", [&](simulation::world const& w) {
        auto made = std::make_shared<journals::standby_type>(w, o);
        made->async_open([&](error_code ec, standby_report const&) { opened = ec; });
        return made;
    });
    REQUIRE(m.wait([&] { return opened.has_value(); }));
    CHECK(*opened == errc::duplicate_member);
    CHECK_THAT(opened->what(), Catch::Contains("delete the file standby-2"));
    m.cluster.restart("b");
    REQUIRE(!m.execute(0, 2));
    CHECK(values(m, 1) == up_to(2));

    m.cluster.kill("b");
    error_code ec;
    simulation::disk_files(m.cluster.disk("a")).remove("state/standby-2", ec);
    m.cluster.restart("second");
    REQUIRE(!m.execute(0, 3));
    // The first one meets either the other's connection, or the primary's answer.
    if (GENERATE(false, true))
        m.cluster.kill("second");
    m.cluster.restart("b");
    m.cluster.run_for(10s);
    m.cluster.kill("a");
    m.cluster.crash("b");
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    m.at(1)->copy->async_promote([&](error_code e, primary_epoch) { ec = e; });
    m.cluster.run_for(1s);
    CHECK(ec == errc::duplicate_member);
    m.promote(1, [&](error_code e) { ec = e; }); // With a number.
    m.cluster.run_for(1s);
    CHECK(!ec);
}

TEST_CASE("standby: it calls the replaced primary until that one has heard", "[standby][sim]")
{
    bool const restarts = GENERATE(false, true);
    journals m(4, 2);
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("a");
    m.at(1)->copy->async_promote([](error_code ec, primary_epoch) { CHECK(!ec); });
    m.cluster.run_for(1s);
    if (restarts) { // As a primary that knows no address of the old one.
        m.cluster.kill("b");
        m.primary = 1;
        m.primary_dials = false;
        m.cluster.restart("b");
        REQUIRE(m.opened(1));
        m.primary = 0;
    }
    m.cluster.run_for(1min);
    CHECK(m.cluster.disk("b").exists("state/replaced-primary"));
    m.cluster.restart("a");
    m.cluster.run_for(2s);
    error_code answer;
    m.at(0)->own->async_query([](journal const& j) { return j.values.size(); },
                              [&](error_code ec, std::size_t) { answer = ec; });
    m.cluster.run_for(1s);
    CHECK(answer == errc::deposed);
    CHECK(!m.cluster.disk("b").exists("state/replaced-primary"));
    m.cluster.crash("a");
    m.cluster.restart("a");
    m.cluster.run_for(1s);
    CHECK(m.at(0)->failed == errc::stale_epoch);
}

TEST_CASE("standby: its call leaves another state at the old address alone", "[standby][sim]")
{
    journals m(4, 2);
    m.primary_dials = false;
    m.start();
    REQUIRE(m.opened(1));
    m.cluster.crash("a");
    m.cluster.wipe("a");
    m.at(1)->copy->async_promote([](error_code ec, primary_epoch) { CHECK(!ec); });
    m.cluster.run_for(1s);
    m.cluster.restart("a");
    m.cluster.run_for(5s);
    CHECK(!m.at(0)->lead->status().refusal);
    CHECK(!m.cluster.disk("b").exists("state/replaced-primary"));
}

TEST_CASE("standby: new commands are refused once it has been away for 10 s", "[standby][sim]")
{
    journals m(4, 2);
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("b");
    std::optional<error_code> given;
    m.execute(0, 2, [&](error_code ec) { given = ec; });
    m.cluster.run_for(10s);
    CHECK(m.execute(0, 3) == errc::standby_away);
    CHECK(make_error_code(errc::standby_away) == condition::transient);
    CHECK(m.at(0)->lead->status().refusal == errc::standby_away);
    CHECK(!given);
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return given.has_value(); }));
    CHECK(!*given);
    CHECK(!m.execute(0, 3));
    CHECK(values(m, 1) == up_to(3));
}

TEST_CASE("standby: a primary whose lease has ended acknowledges nothing", "[standby][sim]")
{
    journals m(5, 2);
    // As a coordination grants it: until a time of the holder's clock.
    struct clock final : detail::lease_keeper {
        explicit clock(journals& of) : machines(of) {}
        time_point now() const override { return machines.cluster.world_of("a").now(); }
        void end(std::uint64_t) override {}
        journals& machines;
    };
    auto const keeper = std::make_shared<clock>(m);
    boost::asio::io_context unused;
    auto const lease = std::make_shared<detail::kept_lease>(unused.get_executor());
    lease->keeper = keeper;
    lease->id = 7;
    lease->expires_at = time_point::max();
    m.leading.lease = coordination_lease(lease);
    m.leading.wait_for = standbys::none;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    CHECK(m.at(0)->lead->status().epoch.number == 7);
    REQUIRE(!m.execute(0, 1));

    // It freezes with a command under way, and thaws when somebody else may be primary.
    lease->expires_at = keeper->now() + 100ms;
    std::optional<error_code> late;
    m.execute(0, 2, [&](error_code ec) { late = ec; });
    m.cluster.freeze("a");
    m.cluster.run_for(1s);
    m.cluster.thaw("a");
    REQUIRE(m.wait([&] { return late.has_value(); }));
    CHECK(*late == errc::deposed);
    CHECK(m.execute(0, 3) == errc::deposed);
    CHECK(values(m, 0) == up_to(1));

    // The next holder's epoch is its lease's; an older one cannot be primary any more.
    m.leading.lease = {};
    std::optional<error_code> old, next;
    lease->id = 6;
    m.at(1)->copy->async_promote(coordination_lease(lease),
                                 [&](error_code ec, primary_epoch) { old = ec; });
    REQUIRE(m.wait([&] { return old.has_value(); }));
    CHECK(*old == errc::stale_epoch);
    lease->id = 9;
    m.at(1)->copy->async_promote(coordination_lease(lease), [&](error_code ec, primary_epoch e) {
        next = ec;
        CHECK(e.number == 9);
    });
    REQUIRE(m.wait([&] { return next.has_value(); }));
    CHECK(!*next);
}

TEST_CASE("standby: a reader there knows how old it is, and finds its own write", "[standby][sim]")
{
    journals m(6, 2);
    m.leading.wait_for = standbys::none;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    auto const written = m.at(0)->own->applied();
    std::optional<error_code> reached;
    m.at(1)->copy->async_reach(written, [&](error_code ec) { reached = ec; });
    REQUIRE(m.wait([&] { return reached.has_value(); }));
    CHECK(!*reached);
    CHECK(values(m, 1) == up_to(1));

    m.cluster.run_for(1s);
    auto const& copy = *m.at(1)->copy;
    REQUIRE(copy.status().age);
    CHECK(*copy.status().age < 300ms);
    m.cluster.isolate("a");
    m.cluster.run_for(5s);
    CHECK(*copy.status().age > 5s);
    CHECK(!copy.status().following);
}

TEST_CASE("standby: one that was away for too long gets a copy while the primary works",
          "[standby][sim]")
{
    journals m(7, 2);
    m.leading.wait_for = standbys::none;
    m.storage.snapshot_every_bytes = 1000;
    m.storage.log.segment_bytes = 8192;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    for (std::uint64_t i = 1; i <= 10; ++i)
        REQUIRE(!m.execute(0, i));
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == 10; }));
    m.cluster.isolate("b");
    std::uint64_t next = 11;
    for (; next <= 1500; ++next)
        REQUIRE(!m.execute(0, next));
    m.cluster.heal();
    while (m.at(1)->copy->status().last < 1500 && next < 9000)
        REQUIRE(!m.execute(0, next++));
    INFO(m.at(1)->copy->status());
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == next - 1; }));
    CHECK(values(m, 1) == up_to(next - 1));
    CHECK(m.at(1)->copy->status().aside.empty());
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    CHECK(values(m, 1) == up_to(next - 1));
}

TEST_CASE("standby: one that comes back follows, however much was on its way to it",
          "[standby][sim]")
{
    simulation::options slow;
    slow.network.stream_window = 4096;
    slow.disk.read_min = 1ms; // It opens its state while the records of its last life come.
    journals m(14, 2, slow);
    m.leading.wait_for = standbys::none;
    m.leading.network.waiting_bytes_max = 4096;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == 1; }));
    m.cluster.crash("b");
    for (std::uint64_t i = 2; i <= 50'000; ++i)
        m.execute(0, i, [](error_code) {});
    REQUIRE(!m.execute(0, 50'001));
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return m.at(1) && m.at(1)->copy->status().last == 50'001; }, 5s));
}

TEST_CASE("standby: a new one gets a whole copy, whatever the primary's snapshot is like",
          "[standby][sim]")
{
    journals m(19, 2);
    m.leading.wait_for = standbys::none;
    m.storage.snapshots.incremental.enabled = GENERATE(false, true);
    m.start();
    m.cluster.kill("b");
    REQUIRE(m.opened(0));
    for (std::uint64_t i = 1; i != 5000; ++i)
        m.execute(0, i, [](error_code) {});
    REQUIRE(!m.execute(0, 5000));
    m.at(0)->own->async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
    m.cluster.run_for(1s);
    SECTION("damaged")
    {
        damage_snapshot(m.cluster.disk("a"), &directory_entry::size);
    }
    SECTION("longer than a message")
    {
        m.leading.network.message_bytes_max = m.following.network.message_bytes_max = 4096;
        m.cluster.restart("a");
    }
    m.cluster.restart("b");
    REQUIRE(m.opened(1));
    CHECK(values(m, 1) == up_to(5000));
}

TEST_CASE("standby: asking for a copy does not cost the primary its last sound snapshot",
          "[standby][sim]")
{
    journals m(19, 2);
    m.leading.wait_for = standbys::none;
    m.storage.snapshots.incremental.enabled = true;
    m.storage.log.segment_bytes = 8192;
    m.start();
    m.cluster.kill("b");
    REQUIRE(m.opened(0));
    for (std::uint64_t i = 1; i <= 10'000; ++i) {
        m.execute(0, i, [](error_code) {});
        if (i % 5000 != 0)
            continue;
        m.cluster.run_for(1s);
        m.at(0)->own->async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
        m.cluster.run_for(1s);
    }
    damage_snapshot(m.cluster.disk("a"), [](auto const& f) { return f.name.ends_with(".pack"); });
    m.cluster.restart("b");
    m.cluster.run_for(10s);
    CHECK(values(m, 1) == up_to(10'000));
    m.cluster.kill("a");
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    CHECK(values(m, 0) == up_to(10'000));
}

TEST_CASE("standby: it follows, whatever was lost with a connection when it began",
          "[standby][sim]")
{
    for (int step = 0; step != 150; ++step) {
        INFO("the connection breaks after " << 500 * step << " us");
        journals m(15, 2);
        m.leading.network.silence_max = m.following.network.silence_max = 50ms;
        m.start();
        REQUIRE(m.opened(0));
        REQUIRE(m.opened(1));
        m.cluster.restart("b");
        m.cluster.run_for(step * 500us);
        m.cluster.isolate("b");
        m.cluster.run_for(100ms);
        m.cluster.heal();
        REQUIRE(!m.execute(0, 1, 5s));
    }
}

TEST_CASE("standby: it has what its primary has after that was restored from a backup, also twice",
          "[standby][sim]")
{
    journals m(16, 2);
    m.leading.wait_for = standbys::none;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    for (std::uint64_t i = 1; i <= 10; ++i)
        REQUIRE(!m.execute(0, i));
    m.cluster.kill("a");
    auto const evening = m.cluster.disk("a");
    std::vector<std::string> aside;
    for (std::uint64_t life = 1; life <= 3; ++life) {
        CAPTURE(life);
        m.cluster.restart("a");
        REQUIRE(m.opened(0));
        for (std::uint64_t i = 11; i <= 20; ++i)
            REQUIRE(!m.execute(0, 1000 * life + i));
        REQUIRE(m.wait([&] { return values(m, 1) == values(m, 0); }));
        for (auto const& a : m.at(1)->copy->status().aside)
            aside.push_back(a.directory);
        m.cluster.restart("b");
        REQUIRE(m.opened(1));
        m.cluster.kill("a");
        m.cluster.disk("a") = evening;
    }
    // The commands of both lives that are gone are there, in two places.
    REQUIRE(aside.size() == 2);
    CHECK(aside[0] != aside[1]);
}

TEST_CASE("standby: a command that is given again is acknowledged when a standby has it",
          "[standby][sim]")
{
    journals m(17, 2);
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    m.cluster.crash("b");
    std::optional<error_code> first, again;
    m.execute(0, {7, 1}, 100, [&](error_code ec) { first = ec; });
    m.cluster.run_for(1s);
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    m.execute(0, {7, 1}, 100, [&](error_code ec) { again = ec; });
    m.cluster.run_for(10s);
    CHECK(!first);
    CHECK(!again);
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return again.has_value(); }));
    CHECK(!*again);
    CHECK(values(m, 0) == std::vector<std::uint64_t>{100});
    CHECK(values(m, 1) == values(m, 0));
}

TEST_CASE("standby: behind a command that its program does not know it applies nothing",
          "[standby][sim]")
{
    for (std::uint64_t seed = 20; seed != 30; ++seed) {
        CAPTURE(seed);
        machines<journal, codec_of_program> m(seed, 2);
        m.leading.wait_for = standbys::none;
        m.leading.refuse_after = 2s;
        m.storage.snapshot_every_bytes = 400;
        m.start();
        REQUIRE(m.opened(0));
        REQUIRE(m.opened(1));
        for (std::uint64_t i = 1; i <= 20; ++i)
            REQUIRE(!m.execute(0, i));
        REQUIRE(m.wait([&] { return m.at(1)->copy->status().last == 20; }));

        // Those behind it are on their way to the disk when it is refused.
        codec_of_program::unknown = 21;
        for (std::uint64_t i = 21; i <= 80; ++i) {
            m.execute(0, i, [](error_code) {});
            m.cluster.run_for(100us);
        }
        m.cluster.run_for(1s);
        CHECK(m.at(1)->copy->status().cause == errc::cannot_decode);
        CHECK(m.at(1)->state()->state().values == up_to(20));

        // It does not follow any more, even after somebody has tried to promote it.
        std::optional<error_code> promoted;
        m.promote(1, [&](error_code ec) { promoted = ec; });
        REQUIRE(m.wait([&] { return promoted.has_value(); }));
        CHECK(*promoted == errc::cannot_decode);
        m.cluster.run_for(3s);
        CHECK(m.at(1)->copy->status().cause == errc::cannot_decode);
        CHECK(!m.at(1)->copy->status().following);
        m.at(0)->lead->wait_for(standbys::one);
        CHECK(m.execute(0, 99) == errc::standby_away);

        codec_of_program::unknown = 0;
        m.cluster.restart("b");
        REQUIRE(m.opened(1));
        CHECK(m.at(1)->state()->state().values == up_to(80));
    }
}

TEST_CASE("standby: one that is gone for good does not keep the primary's log", "[standby][sim]")
{
    for (bool const copying : {false, true}) {
        CAPTURE(copying);
        journals m(18, 2);
        m.leading.wait_for = standbys::none;
        m.leading.kept_bytes_max = 100; // So that it reads for the standby from the disk.
        m.leading.sent_bytes_max = 1000;
        m.storage.snapshot_every_bytes = 1000;
        m.storage.log.segment_bytes = 8192;
        m.start();
        REQUIRE(m.opened(0));
        std::uint64_t next = 1;
        auto const give = [&](std::uint64_t count) {
            for (auto const end = next + count; next != end; ++next)
                REQUIRE(!m.execute(0, next));
        };
        if (copying) { // It has got a part of a snapshot, and asks for nothing more.
            m.cluster.crash("b");
            m.replace_disk(1);
            give(1000);
            m.cluster.restart("b");
            REQUIRE(m.wait([&] {
                error_code none;
                return !m.cluster.disk("b").list("state/copy/snapshots", none).empty();
            }));
        } else {
            REQUIRE(m.opened(1));
            give(10);
        }
        m.cluster.crash("b");
        m.cluster.run_for(5s); // The connection breaks.
        for (int i = 0; i != 4; ++i) {
            give(500);
            m.cluster.run_for(30s);
        }
        error_code ec;
        std::uint64_t log = 0;
        for (auto const& file : simulation::disk_files(m.cluster.disk("a")).list("state/log", ec))
            log += file.size;
        CHECK(log < 200'000); // All of it is three times that.

        m.cluster.restart("b"); // It gets a copy.
        REQUIRE(m.opened(1));
        REQUIRE(m.wait([&] { return values(m, 1) == up_to(next - 1); }));
    }
}

TEST_CASE("standby: another state's directory is refused, and options say what is wrong",
          "[standby][sim]")
{
    journals m(8, 2);
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    m.cluster.crash("a");
    m.cluster.wipe("a");
    m.cluster.restart("a"); // A new state.
    REQUIRE(m.opened(0));
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().cause == errc::wrong_log; }));
    CHECK(values(m, 1) == up_to(1));

    boost::asio::io_context io;
    using copy = standby<journal, std::uint64_t>;
    CHECK_THROWS_WITH(copy(io, {.primary = "a:1"}), Catch::Contains("directory is empty"));
    CHECK_THROWS_WITH(copy(io, {.directory = "x", .primary = "a:1", .self = 1}),
                      Catch::Contains("self is 1"));
    CHECK_THROWS_WITH(copy(io, {.directory = "x", .primary = "a"}), Catch::Contains("host:port"));
}

TEST_CASE("standby: a primary whose opening has failed can be replaced", "[standby][sim]")
{
    journals m(31, 1);
    m.cluster.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    m.cluster.run_for(1ms);
    auto const w = m.cluster.world_of("a");
    auto const result_of = [&](auto operation) {
        std::optional<error_code> result;
        std::move(operation)([&](error_code ec, auto const&) { result = ec; });
        REQUIRE(m.wait([&] { return result.has_value(); }));
        return *result;
    };
    journals::durable_type state(w, {.directory = "state"});
    REQUIRE(!result_of(state.async_open()));
    basic_peer_link<simulation::world> other(w, {.self = 9, .listen = "0.0.0.0:7000"});
    other.open();

    journals::primary_type first(w, state, {.listen = "0.0.0.0:7000"});
    CHECK(result_of(first.async_open()) == boost::asio::error::address_in_use);
    CHECK(!m.cluster.disk("a").exists("state/epochs"));
    CHECK(result_of(state.async_execute(1)) == errc::closed); // No standby would get it.

    journals::primary_type second(w, state, {.listen = "0.0.0.0:7001", .wait_for = standbys::none});
    CHECK(!result_of(second.async_open()));
    CHECK(!result_of(state.async_execute(1)));
    journals::primary_type third(w, state, {.listen = "0.0.0.0:7002"});
    CHECK(result_of(third.async_open()) == errc::already_open);
}

TEST_CASE("standby: an opening that fails or is closed holds nothing", "[standby][sim]")
{
    bool const fails = GENERATE(false, true);
    for (int step = 0; step != (fails ? 1 : 40); ++step) {
        CAPTURE(fails, step);
        journals m(32, 2);
        m.start();
        REQUIRE(m.opened(1));
        REQUIRE(!m.execute(0, 1));
        m.cluster.crash("a");
        if (fails) { // The primary has another log.
            m.cluster.wipe("a");
            m.cluster.restart("a");
        }
        m.cluster.restart("b");
        REQUIRE(m.wait([&] { return m.at(1) != nullptr; }));
        bool is_closed = false;
        if (!fails) {
            m.cluster.run_for(step * step * 100us);
            m.at(1)->copy->async_close([&](error_code) { is_closed = true; });
        }
        REQUIRE(m.wait([&] { return fails ? m.at(1)->failed.failed() : is_closed; }));
        CHECK(m.at(1)->failed == (fails ? errc::wrong_log : errc::closed));

        journals::durable_type next(m.cluster.world_of("b"), {.directory = "state"});
        std::optional<error_code> opened;
        next.async_open([&](error_code ec, durable_report const&) { opened = ec; });
        REQUIRE(m.wait([&] { return opened.has_value(); }));
        CHECK(!*opened);
        CHECK(next.state().values == up_to(1));
    }
}

TEST_CASE("standby: its copy has the guards of the primary's manifest", "[standby][sim]")
{
    journals m(33, 2);
    m.storage.type = "journal";
    // As if an older version of the command had been a variant.
    auto const older = as_bytes("9\tdeposit\twithdrawal\n");
    m.cluster.disk("a").put("state/commands", std::vector<std::byte>(older.begin(), older.end()));
    m.start();
    REQUIRE(m.opened(1));
    REQUIRE(!m.execute(0, 1));
    for (auto const* const name : {"a", "b"}) {
        auto& disk = m.cluster.disk(name);
        CHECK(as_text(disk.contents("state/manifest")).find(as_text(older)) != std::string::npos);
        CHECK(!disk.exists("state/commands")); // It would overrule a newer manifest.
    }

    m.cluster.crash("b");
    m.replace_disk(1);
    m.storage.type = "ledger";
    m.cluster.restart("b");
    REQUIRE(m.wait([&] { return m.at(1) && m.at(1)->failed; }));
    CHECK(m.at(1)->failed == errc::wrong_type);
    CHECK_THAT(m.at(1)->report.detail, Catch::Contains("'journal'"));
    CHECK(!m.cluster.disk("b").exists("state/copy"));
}

TEST_CASE("standby: its age counts the time that its machine sleeps", "[standby][sim]")
{
    journals m(34, 2);
    m.start();
    REQUIRE(m.opened(1));
    m.cluster.run_for(1s);
    m.cluster.suspend("b");
    m.cluster.run_for(60s);
    m.cluster.resume("b");
    CHECK(m.at(1)->copy->status().age.value() >= 60s);
    m.cluster.run_for(2s);
    CHECK(!m.execute(0, 1));
}

TEST_CASE("standby: a wait for changes outlasts a new copy and a promotion", "[standby][sim]")
{
    journals m(16, 2);
    m.leading.wait_for = standbys::none;
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    using change = std::optional<std::pair<error_code, position>>;
    auto const watch = [&](position since) {
        auto const got = std::make_shared<change>();
        m.at(1)->copy->async_changed(since,
                                     [got](error_code ec, position at) { got->emplace(ec, at); });
        m.cluster.run_for(1s);
        return got;
    };
    auto const result = [&](std::shared_ptr<change> const& got) {
        REQUIRE(m.wait([&] { return got->has_value(); }));
        REQUIRE(!(*got)->first);
        return (*got)->second;
    };
    auto const first = watch(0);
    CHECK(!*first);
    REQUIRE(!m.execute(0, 1));
    CHECK(result(first) == 1);

    // The primary is restored from a backup, and gives position 2 to another command.
    m.cluster.kill("a");
    auto const evening = m.cluster.disk("a");
    auto const continue_with = [&](std::uint64_t command) {
        m.cluster.kill("a");
        m.cluster.disk("a") = evening;
        m.cluster.restart("a");
        REQUIRE(m.opened(0));
        REQUIRE(!m.execute(0, command));
        REQUIRE(m.wait([&] { return values(m, 1) == values(m, 0); }));
    };
    continue_with(20);
    auto seen = result(watch(1));
    if (GENERATE(false, true)) {
        auto const waiting = watch(seen);
        continue_with(21);
        CHECK(result(waiting) > seen);
    } else {
        continue_with(21);
    }
    REQUIRE(m.at(1)->state()->applied() == 2);
    seen = result(watch(seen));

    auto const promoted = watch(seen);
    m.promote(1, [](error_code ec) { REQUIRE(!ec); });
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    CHECK(!*promoted);
    REQUIRE(!m.execute(1, 3));
    CHECK(result(promoted) > seen);

    auto const last = watch(result(promoted));
    m.at(1)->copy->async_close([](error_code) {});
    REQUIRE(m.wait([&] { return last->has_value(); }));
    CHECK((*last)->first == errc::closed);
}

TEST_CASE("standby: histograms show what the disk and the standby add to a command",
          "[standby][sim]")
{
    journals m(1, 2);
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    for (std::uint64_t i = 1; i <= 5; ++i)
        REQUIRE(!m.execute(0, i));
    m.cluster.freeze("b");
    m.execute(0, 6, [](error_code) {});
    m.cluster.run_for(300ms);
    m.cluster.thaw("b");
    m.cluster.run_for(1s);

    auto const text = metrics_of(*m.at(0)->own);
    auto const value = [&](std::string const& metric, std::string const& labels = "") {
        auto const series = "\nperdure_" + metric + "{name=\"state\"" + labels + "} ";
        REQUIRE_THAT(text, Catch::Contains(series));
        return std::stod(text.substr(text.find(series) + series.size()));
    };
    CHECK(value("state_command_duration_seconds_bucket", ",le=\"0.25\"") == 5);
    CHECK(value("state_command_duration_seconds_bucket", ",le=\"0.5\"") == 6);
    CHECK(value("state_command_duration_seconds_count") == 6);
    CHECK_THAT(value("state_command_duration_seconds_sum"), Catch::Matchers::WithinAbs(0.35, 0.05));
    CHECK(value("log_sync_duration_seconds_bucket", ",le=\"0.25\"") == value("log_syncs_total"));
    CHECK(value("log_sync_duration_seconds_count") >= 6);
    CHECK(value("log_sync_duration_seconds_sum") > 0);
}

TEST_CASE("standby: both sides list the problems of their certificates", "[standby][sim]")
{
    struct certificate final : stream_security {
        using streams = std::shared_ptr<detail::streams_inside const>;
        streams over(streams plain) const override { return plain; }
        std::optional<std::chrono::sys_seconds> expires() const override { return end; }
        std::string renewal_error() const override { return error; }

        std::chrono::sys_seconds end{7 * 24h + 10s};
        std::string error;
    };
    auto const files = std::make_shared<certificate>();
    int events = 0;
    journals m(1, 2);
    m.leading.network.security = m.following.network.security = files;
    m.storage.wall_clock = [&m] { return m.cluster.now().count(); };
    m.storage.on_health = [&events](health_event const&) { ++events; };
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    auto const both_list = [&m](problem_kind kind) {
        return std::ranges::all_of(std::vector{0U, 1U}, [&](unsigned i) {
            auto const all = m.at(i)->state()->problems();
            return all.size() == 1 && all[0].kind == kind;
        });
    };
    m.cluster.run_for(5s);
    CHECK(events == 0);
    m.cluster.run_for(10s);
    CHECK(events == 2);
    CHECK(both_list(problem_kind::certificate_expires));
    files->end += 24h;
    files->error = "no key";
    m.cluster.run_for(3s);
    CHECK(both_list(problem_kind::certificate_unusable));
    files->end = std::chrono::sys_seconds(1s);
    m.cluster.run_for(3s);
    CHECK(m.at(0)->state()->problems().at(0).text.starts_with("has an expired certificate"));
}

namespace {

/// A command adds so many bytes.
struct ballast {
    std::string bytes;
    std::uint64_t apply(std::uint64_t const& size) { return bytes.append(size, 'x').size(); }
    void serialize(auto& archive, unsigned) { archive& bytes; }
};
/// Its record is just as long.
struct ballast_codec {
    static std::vector<std::byte> encode(std::uint64_t size)
    {
        return std::vector<std::byte>(size, std::byte{1});
    }
    static std::optional<std::uint64_t> decode(std::span<std::byte const> b) { return b.size(); }
};

/// A primary with a snapshot of so many megabytes, and an empty standby that has just started.
struct new_standby : machines<ballast, ballast_codec> {
    static constexpr std::uint64_t megabyte = 1'000'000;

    new_standby(unsteady_link const& link, int megabytes) : machines(1, 2, link.options())
    {
        leading.wait_for = standbys::none;
        leading.kept_bytes_max = 100;
        storage.log.segment_bytes = 1 << 20;
        start();
        REQUIRE(opened(0));
        cluster.kill("b");
        replace_disk(1);
        grow(megabytes);
        cluster.restart("b");
        cluster.run_for(1ms);
    }
    /// Ends with a snapshot.
    void grow(int count, std::uint64_t size = megabyte)
    {
        for (int i = 0; i != count; ++i)
            REQUIRE(!execute(0, size));
        bool is_saved = false;
        at(0)->own->async_snapshot([&](error_code ec, snapshot_info const&) { is_saved = !ec; });
        REQUIRE(wait([&] { return is_saved; }));
    }
    bool has_all() const { return at(1)->copy->status().last == at(0)->own->applied(); }
};

} // namespace

TEST_CASE("standby: a copy outlasts its connections, and the primary's later snapshots",
          "[standby][sim]")
{
    // Neither the snapshot nor the records after it fit between two outages.
    unsteady_link const link{1'250'000, 60ms, 4s, 3s};
    new_standby m(link, 5);
    m.cluster.run_for(500ms);
    m.grow(50, m.megabyte / 10);
    m.grow(1, 1);
    CHECK(link.share(m.cluster, "b", 10 * m.megabyte, [&] { return m.has_all(); }) > 0.4);
    CHECK(m.at(1)->state()->state().bytes.size() == 10 * m.megabyte + 1);
    REQUIRE(m.opened(1));
    CHECK(m.at(1)->report.state.commands_replayed == 51); // It has kept the first snapshot.
}

TEST_CASE("standby: a long record on a slow link is sent once, and neither side is away",
          "[standby][sim]")
{
    unsteady_link const link{1'250'000, 60ms, 60s, 0s};
    new_standby m(link, 0);
    REQUIRE(m.opened(1));
    m.cluster.run_for(1s);
    REQUIRE(!m.execute(0, 3 * m.megabyte));
    bool was_away = false;
    auto const share = link.share(m.cluster, "b", 3 * m.megabyte, [&] {
        was_away = was_away || !m.at(1)->copy->status().following ||
                   !m.at(0)->lead->status().standbys.front().following;
        return m.has_all();
    });
    CHECK(share > 0.9);
    CHECK(!was_away);
}

TEST_CASE("standby: 100 Mbit/s and 60 ms, with a reset every 6 s", "[.transfer_rate]")
{
    unsteady_link const link{12'500'000, 60ms, 6s, 150ms};
    new_standby m(link, 160);
    CHECK(link.share(m.cluster, "b", 160 * m.megabyte, [&] { return m.has_all(); }) > 0.7);
}

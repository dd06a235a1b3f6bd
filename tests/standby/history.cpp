// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Copies that have other commands at the same positions, or cannot read some of theirs.

#include "standby/machines.hpp"
#include <perdure/durable/detail/directory/state_directory.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

using namespace standby_machines;

namespace {

using commands = std::vector<std::uint64_t>;

/// A primary and its standby, which both have the command 1.
struct two_copies : machines<journal> {
    static constexpr std::uint64_t capacity = 100'000;

    static simulation::options disks(bool are_small)
    {
        simulation::options o;
        if (are_small)
            o.disk.capacity = capacity;
        return o;
    }

    explicit two_copies(bool has_small_disks = false) : machines(1, 2, disks(has_small_disks))
    {
        storage.log.segment_bytes = 8192;
        storage.on_event = [this](durable_event const& e) {
            failed_reads += e.kind == durable_event_kind::read_failed ? 1 : 0;
        };
        start();
        REQUIRE(opened(0));
        REQUIRE(opened(1));
        REQUIRE(!execute(0, 1));
    }
    commands const& values(unsigned i) { return at(i)->state()->state().values; }
    void restart(unsigned i)
    {
        cluster.kill(name(i));
        cluster.restart(name(i));
        REQUIRE(opened(i));
    }
    /// Opens the standby's directory as a plain durable state.
    void open_alone()
    {
        auto options = storage;
        options.directory = "state";
        at(1)
            ->own.emplace(cluster.world_of("b"), options)
            .async_open([](error_code ec, durable_report const&) { REQUIRE(!ec); });
        cluster.run_for(1s);
    }
    /// The standby misses a record that the primary cannot read, so the primary sends a copy.
    void cause_copy()
    {
        cluster.run_for(1s);
        cluster.isolate("b");
        cluster.run_for(30s);
        at(0)->lead->wait_for(standbys::none);
        REQUIRE(!execute(0, 0x4847464544434241));
        auto& disk = cluster.disk("a");
        auto const segment = "state/log/" + wal_format::segment_name(1);
        disk.flip(segment, as_text(disk.contents(segment)).find("ABCDEFGH"));
        cluster.heal();
    }
    void close_standby()
    {
        at(1)->copy->async_close([](error_code) {});
        cluster.run_for(1s);
        at(1)->copy.reset();
    }
    void remove(unsigned i, std::string const& path)
    {
        error_code ec;
        simulation::disk_files(cluster.disk(name(i))).remove(path, ec);
        REQUIRE(!ec);
    }
    std::uint64_t newest_segment(unsigned i)
    {
        std::uint64_t newest = 0;
        error_code ec;
        for (auto const& e : simulation::disk_files(cluster.disk(name(i))).list("state/log", ec))
            newest = std::max(newest, wal_format::segment_sequence(e.name).value_or(0));
        return newest;
    }

    int failed_reads = 0;
};

} // namespace

TEST_CASE("history: commands that a standby took alone are put aside", "[standby][sim]")
{
    two_copies m(true);
    m.close_standby();
    auto& disk = m.cluster.disk("b");
    bool const is_full = GENERATE(false, true);
    m.remove(1, "state/log/" + wal_format::segment_name(m.newest_segment(1))); // The spare one.
    disk.put("others", std::vector<std::byte>(is_full ? two_copies::capacity - disk.taken() : 0));
    auto const epochs = disk.contents("state/epochs");
    m.open_alone();
    REQUIRE((disk.contents("state/epochs") == epochs) == is_full);
    CHECK(m.execute(0, 2, 1s) == errc::timed_out);
    m.remove(1, "others");
    REQUIRE(!m.execute(1, 7));
    m.restart(1);
    CHECK(m.values(1) == commands{1, 2});
    REQUIRE(m.at(1)->report.aside.size() == 1);
    CHECK(m.at(1)->report.aside.front().positions == position_range{2, 2});
}

TEST_CASE("history: hellos follow the manifest, whatever happens to the copy of its epochs",
          "[standby][sim]")
{
    std::string const fate = GENERATE("stale", "damaged", "missing", "alone");
    CAPTURE(fate);
    two_copies m;
    m.close_standby();
    auto& disk = m.cluster.disk("b");
    auto const before = disk.contents("state/epochs");
    m.open_alone();
    CHECK(m.execute(0, 2, 1s) == errc::timed_out);
    REQUIRE(!m.execute(1, 7));
    if (fate == "stale")
        disk.put("state/epochs", before);
    else if (fate == "damaged")
        disk.flip("state/epochs", 20);
    else
        m.remove(1, fate == "missing" ? "state/epochs" : "state/manifest");
    m.restart(1);
    CHECK(m.values(1) == commands{1, 2});
    REQUIRE(m.at(1)->report.aside.size() == 1);
    CHECK(m.at(1)->report.aside.front().positions == position_range{2, 2});
    CHECK(disk.contents("state/epochs") == m.cluster.disk("a").contents("state/epochs"));
}

TEST_CASE("history: the manifest takes over the epochs of a released version", "[standby][sim]")
{
    two_copies m;
    m.cluster.kill("a");
    m.close_standby();
    auto& disk = m.cluster.disk("b");
    error_code ec;
    auto epochs = detail::standby_format::decode_file(disk.contents("state/epochs"), ec);
    REQUIRE(!ec);
    auto const before = epochs;
    epochs.begin({7, 1, 5, 2});
    // A kill may leave the old epochs or the new ones, and the file is never the older one.
    perdure::detail::state_directory const in("state");
    auto storing = disk;
    simulation::disk_files killed(storing, [&](std::string_view) {
        auto left = storing;
        simulation::disk_files files(left);
        error_code ignored;
        auto const copy =
            detail::standby_format::decode_file(left.contents("state/epochs"), ignored);
        auto const counting = in.read_epochs(files, ignored);
        CHECK((counting == before || (counting == epochs && copy == epochs)));
    });
    in.store_epochs(killed, epochs, ec);
    REQUIRE(!ec);
    disk.put("state/epochs", detail::standby_format::encode_file(epochs));
    bool const was_interrupted = GENERATE(false, true);
    if (was_interrupted) { // An opening has written the copy, but not its manifest.
        simulation::disk_files files(disk);
        in.copy_epochs(files, epochs, ec);
        REQUIRE(!ec);
    }
    for (int starts = 0; starts != 2; ++starts) {
        m.restart(1);
        CHECK(m.at(1)->copy->status().epoch == epochs.newest());
        m.remove(1, "state/epochs");
    }
}

TEST_CASE("history: a restart of the primary acknowledges nothing", "[standby][sim]")
{
    two_copies m;
    m.cluster.isolate("b");
    CHECK(m.execute(0, 2, 1s) == errc::timed_out);
    m.restart(0);
    CHECK(m.at(0)->lead->status().settled <= 1);
    m.cluster.heal();
    CHECK(m.wait([&] { return m.at(0)->lead->status().settled == 2; }, 60s));
}

TEST_CASE("history: async_reach takes no other command for the wanted one", "[standby][sim]")
{
    std::optional<error_code> lost, own, reached;
    two_copies m;
    m.cluster.isolate("a");
    CHECK(m.execute(0, 7, 1s) == errc::timed_out);
    m.at(1)->copy->async_reach(2, [&](error_code ec) { lost = ec; });
    m.leading.wait_for = standbys::none;
    m.promote(1, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    m.at(1)->copy->async_reach(2, [&](error_code ec) { own = ec; });
    REQUIRE(!m.execute(1, 2));

    m.restart(0);
    CHECK((lost == error_code(errc::stale_epoch)));
    CHECK((own == error_code()));
    m.at(0)->copy->async_reach(2, [&](error_code ec) { reached = ec; });
    CHECK(!m.wait([&] { return reached.has_value(); }, 1s));
    m.cluster.heal();
    REQUIRE(m.wait([&] { return reached.has_value(); }, 60s));
    CHECK(m.values(0) == commands{1, 2});
}

TEST_CASE("history: a damaged record of the primary stops no standby", "[standby][sim]")
{
    constexpr std::uint64_t marked = 0x4847464544434241;
    two_copies m;
    bool const is_needed = GENERATE(false, true);
    m.cluster.run_for(1s);
    if (!is_needed)
        REQUIRE(!m.execute(0, marked));
    m.cluster.isolate("b");
    m.cluster.run_for(8s); // The connection breaks, and commands are not refused yet.
    m.at(0)->lead->wait_for(standbys::none);
    REQUIRE(!m.execute(0, is_needed ? marked : 2));
    auto& disk = m.cluster.disk("a");
    auto const path = "state/log/" + wal_format::segment_name(1);
    disk.flip(path, as_text(disk.contents(path)).find("ABCDEFGH"));
    m.at(0)->lead->wait_for(standbys::one);
    CHECK(m.execute(0, 3, 1s) == errc::timed_out);

    m.cluster.heal();
    bool has_false_age = false;
    REQUIRE(m.wait(
        [&] {
            has_false_age |= m.at(1)->copy->status().age && m.values(1).empty();
            return m.values(0).back() == 3;
        },
        60s));
    CHECK(!has_false_age);
    CHECK(m.values(1) == m.values(0));
    CHECK(m.failed_reads == (is_needed ? 1 : 0));
}

TEST_CASE("history: a damaged copy replaces nothing, and the standby gets another",
          "[standby][sim]")
{
    two_copies m;
    m.cause_copy();

    auto& disk = m.cluster.disk("b");
    std::string snapshot;
    REQUIRE(m.wait(
        [&] {
            error_code ec;
            for (auto const& e : simulation::disk_files(disk).list("state/copy/snapshots", ec))
                if (e.size != 0)
                    snapshot = "state/copy/snapshots/" + e.name;
            return !snapshot.empty();
        },
        60s));
    disk.flip(snapshot, disk.contents(snapshot).size() / 2);
    CHECK(m.wait([&] { return m.values(1) == m.values(0); }, 60s));
}

TEST_CASE("history: an unfinished copy does not keep its space", "[standby][sim]")
{
    two_copies m;
    m.cause_copy();
    auto const has_copy = [&] {
        return std::ranges::any_of(m.cluster.disk("b").paths(), [](std::string const& path) {
            return path.starts_with("state/copy/");
        });
    };
    REQUIRE(m.wait(has_copy, 60s));
    m.cluster.isolate("b");
    m.cluster.run_for(2ms); // This small copy has arrived whole, and takes some 20 ms to install.
    {
        // Another object on this directory deletes nothing.
        std::remove_reference_t<decltype(*m.at(1)->copy)> const unopened(
            m.cluster.world_of("b"), {.directory = "state", .primary = "10.0.0.1:7001", .self = 3});
    }
    m.cluster.run_for(2ms);
    REQUIRE(has_copy());
    m.cluster.crash("a");
    if (GENERATE(false, true))
        m.restart(1);
    else
        m.promote(1, [](error_code) {});
    m.cluster.run_for(1s);
    CHECK(!has_copy());
    CHECK(m.values(1) == commands{1});
}

TEST_CASE("history: a standby that has lost its newest files waits for its primary",
          "[standby][sim]")
{
    two_copies m;
    m.close_standby();
    m.restart(1);
    REQUIRE(!m.execute(0, 2));
    m.close_standby();
    for (int i = 0; i != 2; ++i)
        m.remove(1, "state/log/" + wal_format::segment_name(m.newest_segment(1)));
    m.remove(1, "state/log/wal-lock");
    m.cluster.isolate("a");
    m.cluster.kill("b");
    m.cluster.restart("b");
    CHECK(!m.opened(1)); // A promotion would lose the command 2.
    m.cluster.heal();
    REQUIRE(m.wait([&] { return m.at(1)->opened; }, 60s));
    CHECK(m.values(1) == commands{1, 2});
}

TEST_CASE("history: a primary writes tombstones, even while a standby is silent", "[standby][sim]")
{
    machines<journal> m(1, 3);
    m.storage.sessions.clients = 1;
    m.leading.wait_for = standbys::none;
    m.start();
    m.cluster.isolate("c");
    REQUIRE(m.opened(1));
    std::uint64_t client = 0;
    // The first command of an evicted client is refused only if it has left a tombstone.
    auto const leaves_tombstone = [&] {
        error_code last;
        client += 2;
        for (auto const id : {client, client + 1, client}) {
            m.execute(m.primary, {id, 1}, id, [&](error_code ec) { last = ec; });
            m.cluster.run_for(1s);
        }
        REQUIRE((!last || last == errc::result_forgotten));
        return last.failed();
    };
    CHECK(leaves_tombstone());
    m.cluster.kill("a");
    m.promote(1, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    CHECK(leaves_tombstone());
}

TEST_CASE("history: a segment that the primary has lost stops no standby", "[standby][sim]")
{
    bool const needs_repair = GENERATE(false, true);
    two_copies m;
    m.at(0)->lead->wait_for(needs_repair ? standbys::one : standbys::none);
    if (!needs_repair)
        m.close_standby();
    for (std::uint64_t i = 2; i <= 100; ++i)
        REQUIRE(!m.execute(0, i));
    m.cluster.kill("b");
    if (needs_repair)
        m.remove(1, "state/log/" + wal_format::segment_name(m.newest_segment(1) - 2));
    m.restart(0); // It forgets the records in its memory.
    auto const in_use = m.newest_segment(0) - 1;
    for (std::uint64_t n = 1; n + 2 < in_use; ++n)
        if (auto const path = "state/log/" + wal_format::segment_name(n);
            m.cluster.disk("a").exists(path))
            m.remove(0, path);
    m.cluster.restart("b");
    REQUIRE(!m.execute(0, 101, 60s));
    CHECK(m.values(1) == m.values(0));
    CHECK(m.failed_reads != 0);
}

TEST_CASE("history: the log's spare segment gives way to a snapshot", "[standby][sim]")
{
    two_copies m(true);
    m.cluster.run_for(1s);
    auto& disk = m.cluster.disk("a");
    disk.put("others", std::vector<std::byte>(two_copies::capacity - disk.taken()));
    for (bool const fits : {false, true}) {
        error_code result = errc::timed_out;
        m.at(0)->own->async_snapshot([&](error_code ec, snapshot_info const&) { result = ec; });
        m.cluster.run_for(200ms);
        REQUIRE(result.failed() != fits);
    }
    m.remove(0, "others");
    for (std::uint64_t i = 2; i <= 50; ++i)
        REQUIRE(!m.execute(0, i));
    m.restart(0);
    CHECK(m.values(0).size() == 50);
}

TEST_CASE("history: a standby of another log deposes no primary", "[standby][sim]")
{
    two_copies m;
    m.close_standby();
    m.cluster.kill("b");
    detail::epoch_history promoted;
    promoted.begin({7, 2, 5, 1});
    m.cluster.disk("b").put("state/epochs", detail::standby_format::encode_file(promoted));
    m.cluster.crash("a");
    m.cluster.wipe("a");
    m.leading.wait_for = standbys::none;
    m.cluster.restart("a");
    REQUIRE(m.opened(0));
    m.cluster.restart("b");
    m.cluster.run_for(5s);
    CHECK(m.at(1)->failed == errc::wrong_log);
    CHECK(!m.execute(0, 1));
}

TEST_CASE("history: a promotion that has failed deposes no primary later", "[standby][sim]")
{
    two_copies m;
    // The promotion writes the file `epochs`, and fails at the manifest.
    simulation::disk_files files(m.cluster.disk("b"));
    error_code ec;
    files.create_directories("state/manifest.new", ec);
    REQUIRE(!ec);
    std::optional<error_code> promoted;
    m.promote(1, [&](error_code failed) { promoted = failed; });
    REQUIRE(m.wait([&] { return promoted.has_value(); }));
    REQUIRE(*promoted);
    m.cluster.disk("b").remove_directory("state/manifest.new", {}, ec);
    REQUIRE(!ec);
    REQUIRE(!m.execute(0, 2));

    m.restart(1);
    CHECK(m.at(1)->copy->status().last_epoch.number == 1);
    CHECK(m.execute(0, 3) == error_code());
    CHECK(m.values(1) == commands{1, 2, 3});
}

TEST_CASE("history: a standby that stops for good ends async_reach, and lists the problem",
          "[standby][sim]")
{
    std::optional<error_code> before, after;
    two_copies m;
    m.at(1)->copy->async_reach(2, [&](error_code ec) { before = ec; });
    m.cluster.crash("a");
    m.cluster.wipe("a");
    m.cluster.restart("a");
    REQUIRE(m.wait([&] { return m.at(1)->copy->status().cause == errc::wrong_log; }));
    m.cluster.run_for(1s);
    CHECK((before == error_code(errc::wrong_log)));
    m.at(1)->copy->async_reach(2, [&](error_code ec) { after = ec; });
    m.cluster.run_for(1s);
    CHECK((after == error_code(errc::wrong_log)));
    auto const problems = m.at(1)->state()->problems();
    REQUIRE(problems.size() == 1);
    CHECK(problems[0].kind == problem_kind::stopped);
    CHECK(problems[0].cause == errc::wrong_log);
}

TEST_CASE("history: both sides list the problems of a pair", "[standby][sim]")
{
    two_copies m;
    int events = 0;
    m.storage.on_health = [&events](health_event const&) { ++events; };
    m.restart(0);
    m.restart(1);
    auto const later = [&](int changes) {
        events = 0;
        m.cluster.run_for(30s);
        CHECK(events >= changes); // Before anybody asks for the list.
        return kinds_of(m.at(0)->state()->problems()) + '/' +
               kinds_of(m.at(1)->state()->problems());
    };
    CHECK(later(0) == "/");
    m.cluster.isolate("b");
    CHECK(later(2) == "standby_away/primary_away");
    m.cluster.heal();
    CHECK(later(2) == "/");
    m.at(1)->copy->async_promote([](error_code ec, primary_epoch) { CHECK(!ec); });
    CHECK(later(1) == "primary_replaced/");
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state's directory: the decisions of an opening, the manifest, and the records that are kept.

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/detail/commands/skipped_commands.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/crash_search.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/world/faulty_calls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/string.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using perdure::durable_options;
using perdure::errc;
using perdure::error_code;
using perdure::recovery_mode;
using perdure::simulation::disk;
using perdure::simulation::disk_files;

struct entry {
    std::string text;
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& text;
        if (Archive::is_loading::value && text == "unreadable")
            throw std::invalid_argument(text);
    }
};

struct diary {
    static constexpr bool exactly_once = true;
    static constexpr bool apply_is_strong = true;
    int entries = 0;
    int apply(entry const& e)
    {
        return e.text == "throws" ? throw std::domain_error(e.text) : ++entries;
    }
    void serialize(auto& archive, unsigned) { archive& entries; }
};

durable_options options()
{
    durable_options o;
    o.directory = "d";
    o.log.segment_bytes = 8192;
    o.log.idle_seal_after = {};
    return o;
}

/// A close then leaves the commands in the log alone.
durable_options without_snapshots()
{
    auto o = options();
    o.snapshot_every_bytes = 0;
    return o;
}

/// From 1 to 3: the options with which a log accepts losses.
durable_options lenient(int kind)
{
    auto o = options();
    if (kind == 3)
        o.lost_ranges = [](perdure::position_range, auto const& done) { done(errc::closed, {}); };
    else if (kind != 0)
        o.log.mode = kind == 1 ? recovery_mode::point_in_time : recovery_mode::salvage;
    return o;
}

/// One life of a process.
struct process {
    using world = test::basic_disk_world<disk_files>;

    explicit process(disk_files const& files, durable_options const& o = options())
        : machine(io, files, ++lives), state(machine, o)
    {
    }
    explicit process(disk& d, durable_options const& o = options()) : process(disk_files(d), o) {}

    error_code wait(auto start)
    {
        error_code result = errc::timed_out;
        start([&result](error_code ec, auto const&...) { result = ec; });
        io.restart();
        io.poll();
        return result;
    }
    error_code open()
    {
        return wait([&](auto done) { state.async_open(done); });
    }
    error_code close()
    {
        return wait([&](auto done) { state.async_close(done); });
    }
    error_code snapshot()
    {
        return wait([&](auto done) { state.async_snapshot(done); });
    }
    error_code once(std::uint64_t sequence, std::string const& text)
    {
        return wait([&](auto done) {
            state.async_execute_once(perdure::client_command{7, sequence}, entry{text}, done);
        });
    }
    void write(int count)
    {
        for (int i = 0; i != count; ++i) {
            entry const e{"entry " + std::to_string(entries() + 1) + std::string(500, '.')};
            REQUIRE(!wait([&](auto done) { state.async_execute(e, done); }));
        }
    }
    int entries() const { return state.state().entries; }

    static inline std::uint64_t lives = 0;
    boost::asio::io_context io;
    world machine;
    perdure::basic_durable<diary, entry, world> state;
};

/// Leaves 30 entries and a snapshot of the first 20, as a killed process does.
void fill(disk& d)
{
    process p(d);
    REQUIRE(!p.open());
    p.write(20);
    REQUIRE(!p.snapshot());
    p.write(10);
}

std::vector<std::string> paths_with(disk const& d, std::string const& part)
{
    auto all = d.paths();
    std::erase_if(all, [&](auto const& path) { return path.find(part) == std::string::npos; });
    return all;
}
void remove_all(disk& d, std::string const& part)
{
    error_code ec;
    for (auto const& path : paths_with(d, part))
        disk_files(d).remove(path, ec);
}
void damage_entry(disk& d, int number)
{
    auto const wanted = "entry " + std::to_string(number) + '.';
    for (auto const& path : paths_with(d, ".seg"))
        if (auto const at = perdure::as_text(d.contents(path)).find(wanted);
            at != std::string::npos)
            return d.flip(path, at);
    FAIL("the log has no " << wanted);
}
auto image_of(disk const& d)
{
    std::map<std::string, std::vector<std::byte>> all;
    for (auto const& path : d.paths())
        all[path] = d.contents(path);
    return all;
}
perdure::detail::manifest manifest_on(disk const& d)
{
    error_code ec;
    auto m = perdure::detail::manifest_format::decode(d.contents("d/manifest"), ec);
    REQUIRE(!ec);
    return m;
}

} // namespace

TEST_CASE("opening: a refusal changes no file, and holds no lock", "[durable][sim]")
{
    disk d;
    fill(d);
    auto o = options();
    o.type = "diary"; // A log would take this name from a successful opening.
    auto expected = errc::acknowledged_data_lost;
    SECTION("a record after the snapshot is damaged")
    {
        o.log.mode =
            GENERATE(recovery_mode::tail, recovery_mode::point_in_time, recovery_mode::salvage);
        o.log.verify_everything = true;
        damage_entry(d, 25);
    }
    SECTION("the snapshot is damaged, and so is the log before it")
    {
        o.log.mode = recovery_mode::salvage;
        o.log.verify_everything = true;
        damage_entry(d, 5);
        d.flip(paths_with(d, ".snap").front(), 100);
    }
    SECTION("a standby's new copy is half installed")
    {
        d.put("d/copy/ready", std::span<std::byte const>());
        expected = errc::locked;
    }
    SECTION("a newer program has written the manifest")
    {
        auto bytes = d.contents("d/manifest");
        bytes[8] = std::byte{2};
        bytes.resize(bytes.size() - 4);
        auto const sum = perdure::crc32c(bytes);
        perdure::byte_writer(bytes).u32(sum);
        d.put("d/manifest", std::span<std::byte const>(bytes));
        expected = errc::unsupported_version;
    }
    auto const before = image_of(d);
    process first(d, o), second(d, o);
    CHECK(first.open() == expected);
    CHECK(second.open() == expected);
    CHECK(first.entries() == 0);
    CHECK((image_of(d) == before));
}

TEST_CASE("opening: damage that a snapshot covers costs nothing", "[durable][sim]")
{
    disk d;
    fill(d);
    auto o = options();
    o.log.mode = GENERATE(recovery_mode::tail, recovery_mode::point_in_time);
    o.log.verify_everything = GENERATE(false, true); // Otherwise only the replay finds it.
    damage_entry(d, GENERATE(3, 20));
    for (int const entries : {30, 31}) {
        process p(d, o);
        REQUIRE(!p.open());
        CHECK(p.entries() == entries);
        p.write(1);
    }
}

TEST_CASE("opening: damage behind the last command of a segment is no passing error",
          "[durable][sim]")
{
    int const lives = GENERATE(1, 2);
    int refusals = 0;
    for (std::size_t from_end = 1; from_end < 300; from_end += 7) {
        INFO("byte " << from_end << " from the end");
        disk d;
        auto o = without_snapshots();
        o.log.idle_seal_after = std::chrono::milliseconds(1); // A group without commands.
        for (int life = 0; life != lives; ++life) {
            process p(d, life == 0 ? o : options());
            REQUIRE(!p.open());
            p.write(1);
            if (life != 0)
                continue;
            p.machine.advance(o.log.idle_seal_after);
            p.wait([](auto) {});
            REQUIRE(!p.close());
        }
        auto const first = paths_with(d, ".seg").front();
        d.flip(first, perdure::as_text(d.contents(first)).find_last_not_of('\0') + 1 - from_end);
        if (auto const ec = process(d).open()) {
            CHECK(ec == perdure::condition::corruption);
            refusals += ec.what().find("damaged after position 1;") != std::string::npos;
        }
        CHECK(!process(d, lenient(2)).open());
    }
    CHECK(refusals != 0);
}

TEST_CASE("opening: a last command that cannot be unpacked is no passing error", "[durable][sim]")
{
    disk d;
    auto o = options();
    o.log.packing.compression =
        perdure::group_compressor{.kind = perdure::wal_format::compression_kind::lz4,
                                  .bytes_min = 1,
                                  .compress =
                                      [](auto, auto out) {
                                          out[0] = {};
                                          return std::size_t{1};
                                      },
                                  .decompress = [](auto, auto) { return false; }};
    {
        process p(d, o);
        REQUIRE(!p.open());
        p.write(1);
    }
    CHECK(process(d, o).open() == errc::acknowledged_data_lost);
}

TEST_CASE("opening: a snapshot with interrupted loads serves if the log has lost its commands",
          "[durable][sim]")
{
    disk d;
    fill(d);
    {
        process p(d);
        REQUIRE(!p.open());
        REQUIRE(!p.snapshot());
        p.write(1);
    }
    auto const newest = paths_with(d, ".snap").back();
    error_code ec;
    for (auto const* const mark : {".attempt-1", ".attempt-2"})
        disk_files(d).open(newest.substr(0, newest.rfind('.')) + mark, perdure::open_mode::create,
                           ec);
    REQUIRE(!ec);
    bool const has_gap = GENERATE(false, true);
    if (has_gap)
        damage_entry(d, 22);
    auto o = lenient(GENERATE(0, 1, 2));
    o.log.verify_everything = GENERATE(false, true);
    process p(d, o);
    std::uint64_t replayed = 0;
    REQUIRE(!p.wait([&](auto done) {
        p.state.async_open([&, done](error_code failed, perdure::durable_report const& report) {
            replayed = report.commands_replayed;
            done(failed);
        });
    }));
    CHECK(p.entries() == 31);
    CHECK(replayed == (has_gap ? 1 : 11));
}

TEST_CASE("opening: damage brings back no commands that were cut off", "[durable][sim]")
{
    disk d;
    auto o = without_snapshots();
    o.log.verify_everything = true;
    auto const write = [&](int count) {
        process p(d, o);
        REQUIRE(!p.open());
        p.write(count);
        REQUIRE(!p.close());
    };
    write(4);
    disk_files files(d);
    auto log = o.log;
    log.directory = "d/log";
    error_code ec;
    REQUIRE(perdure::detail::cut_log(files, log, 2, "", 99, ec).count() == 2);
    auto const cut = paths_with(d, ".seg").back();
    write(4);
    std::map<perdure::position, std::vector<std::byte>> copy;
    {
        boost::asio::io_context io;
        log.read_only = true;
        perdure::basic_wal<process::world> reader(process::world(io, files, 1), log);
        reader.open();
        reader.replay([&](perdure::position at, std::span<std::byte const> record) {
            copy[at].assign(record.begin(), record.end());
        });
    }
    // Only this link excludes those commands, and its seal could stand in for it.
    d.flip(cut, perdure::wal_format::page_bytes + 40);
    d.flip(cut, perdure::wal_format::page_bytes + 140);
    auto const before = image_of(d);
    o.log.mode =
        GENERATE(recovery_mode::tail, recovery_mode::point_in_time, recovery_mode::salvage);
    CHECK(process(d, o).open() == errc::acknowledged_data_lost);
    CHECK((image_of(d) == before));

    { // A source that gives up, and destroys the state, must outlive its own call.
        boost::asio::io_context io;
        std::optional<decltype(process::state)> state;
        long destroyed_copies = -1;
        o.lost_ranges = [&, token = std::make_shared<int>()](perdure::position_range,
                                                             auto const& done) {
            std::weak_ptr const watched = token;
            auto& destroyed = destroyed_copies = watched.use_count();
            done(errc::closed, {});
            state.reset();
            destroyed -= watched.use_count();
        };
        state.emplace(process::world(io, files, 1), o);
        state->async_open([](error_code, auto const&) {});
        io.poll();
        CHECK(destroyed_copies == 0);
    }

    perdure::position_range asked;
    o.lost_ranges = [&](perdure::position_range range, auto const& done) {
        asked = range;
        std::vector<std::vector<std::byte>> records;
        for (auto at = range.first; at <= range.last; ++at)
            records.push_back(copy.at(at));
        done(error_code(), std::move(records));
    };
    // Until a snapshot has the fetched commands, each opening must fetch them again.
    auto const check = [&](disk& left) {
        bool const has_snapshot = std::ranges::any_of(left.paths(), [](auto const& path) {
            return path.starts_with("d/snapshots/snapshot-") && path.ends_with(".snap");
        });
        asked = {};
        process again(left, o);
        bool const is_whole = !again.open() && again.entries() == 6;
        return is_whole && (has_snapshot || asked == perdure::position_range{1, 4})
                   ? std::string()
                   : "it has asked for " + to_string(asked);
    };
    perdure::simulation::crash_search search(d, check, {2, 1, 1});
    process p(search.files(), o);
    REQUIRE(!p.open());
    CHECK(p.entries() == 6);
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
}

TEST_CASE("opening: a state whose log is gone does not begin anew", "[durable][sim]")
{
    disk d;
    fill(d);
    remove_all(d, "d/log/");
    remove_all(d, "d/snapshots/");
    auto const ec = process(d, lenient(GENERATE(0, 1, 2, 3))).open();
    CHECK(ec == errc::acknowledged_data_lost);
    CHECK(ec.what().find("remove the manifest") != std::string::npos);
    remove_all(d, "d/manifest");
    CHECK(!process(d).open());
}

TEST_CASE("opening: no option accepts a log without its end", "[durable][sim]")
{
    disk d;
    {
        process p(d, without_snapshots());
        REQUIRE(!p.open());
        p.write(4);
        REQUIRE(!p.close());
    }
    auto const o = lenient(GENERATE(1, 2, 3));
    auto const path = paths_with(d, ".seg").front();
    auto const bytes = d.contents(path);
    SECTION("the segment is cut short")
    {
        d.put(path, std::span(bytes).first(5000));
        auto const before = image_of(d);
        CHECK(process(d, o).open() == errc::acknowledged_data_lost);
        CHECK((image_of(d) == before));
    }
    SECTION("a damaged link or footer hides no command")
    {
        d.flip(path, GENERATE(false, true) ? bytes.size() - 20 : 4140);
        process p(d, o);
        REQUIRE(!p.open());
        CHECK(p.entries() == 4);
    }
}

TEST_CASE("opening: a state with a read-only log takes no snapshot", "[durable][sim]")
{
    disk d;
    fill(d);
    auto const before = paths_with(d, ".snap");
    auto o = options();
    o.log.read_only = true;
    o.skip_commands = {25}; // This asks for one.
    process p(d, o);
    REQUIRE(!p.open());
    CHECK(p.snapshot() == errc::read_only);
    CHECK(paths_with(d, ".snap") == before);
}

TEST_CASE("opening: skip_commands spares a later command at its position", "[durable][sim]")
{
    disk d;
    auto o = options();
    auto const entries_after = [&](int count) {
        remove_all(d, "d/snapshots/");
        process p(d, o);
        REQUIRE(!p.open());
        p.write(count);
        return p.entries();
    };
    CHECK(entries_after(3) == 3);
    o.skip_commands = {3};
    CHECK(entries_after(0) == 2);
    CHECK(entries_after(0) == 2);
    disk_files files(d);
    auto log = o.log;
    log.directory = "d/log";
    error_code ec;
    REQUIRE(perdure::detail::cut_log(files, log, 2, "", 99, ec).count() == 1);
    CHECK(entries_after(1) == 3);
    CHECK(entries_after(0) == 3);
}

TEST_CASE("opening: skip_commands spares the commands of a standby's new copy", "[durable]")
{
    using perdure::detail::skipped_commands;
    std::vector<perdure::position> const named{3};
    auto const before = skipped_commands::of(named, std::nullopt, {});
    perdure::detail::manifest m;
    auto const copied = skipped_commands::of(named, m, before.file);
    CHECK(copied.positions.empty());
    m.fork({5, 7});
    CHECK(skipped_commands::of(named, m, copied.file).positions.empty());
    CHECK(skipped_commands::of(named, m, before.file).positions == named);
}

TEST_CASE("opening: a close at any step ends closed, and releases the directory", "[durable][sim]")
{
    bool opened = false;
    for (int steps = 0; !opened; ++steps) {
        disk d;
        fill(d);
        process p(d);
        p.state.async_open([&](error_code, auto const&) { opened = true; });
        for (int i = 0; i != steps; ++i)
            p.io.poll_one();
        bool const was_open = opened;
        CHECK(!p.close());
        CHECK(opened);
        CHECK(p.once(1, "late") == errc::closed);
        CHECK(!process(d).open());
        opened = was_open;
    }
}

TEST_CASE("manifest: each opening adds a mark, and a stale manifest is rebuilt", "[durable][sim]")
{
    disk d, other;
    fill(d);
    auto const first = manifest_on(d);
    std::size_t marks = 1;
    SECTION("intact")
    {
        marks = 2;
    }
    SECTION("damaged")
    {
        d.flip("d/manifest", 20);
    }
    SECTION("of a log that a released version has replaced")
    {
        fill(other);
        auto const bytes = other.contents("d/manifest");
        d.put("d/manifest", std::span<std::byte const>(bytes));
    }
    REQUIRE(!process(d).open());
    auto const second = manifest_on(d);
    CHECK(second.log == first.log);
    CHECK(second.history.size() == marks);
    CHECK(second.mark_at(30) == (marks == 2 ? first.mark_at(30) : 0));
    CHECK(second.mark_at(31) != first.mark_at(31));
}

TEST_CASE("manifest: it proves the loss of the newest segments with the lock file",
          "[durable][sim]")
{
    disk d;
    auto const live = [&](int commands) {
        process p(d, without_snapshots());
        REQUIRE(!p.open());
        p.write(commands);
        REQUIRE(!p.close());
    };
    live(3);
    auto const older = paths_with(d, ".seg");
    int const lost = GENERATE(0, 1, 20);
    live(lost);
    live(0);
    for (auto const& path : paths_with(d, ".seg"))
        if (path > older.back())
            remove_all(d, path);
    remove_all(d, "d/log/wal-lock");
    for (int kind = 0; kind != 4 && lost != 0; ++kind)
        CHECK(process(d, lenient(kind)).open() == errc::acknowledged_data_lost);
    if (lost != 0)
        remove_all(d, "d/manifest");
    process p(d);
    REQUIRE(!p.open());
    CHECK(p.entries() == 3);
}

TEST_CASE("manifest: a directory gains one, wherever the power is cut", "[durable][sim]")
{
    disk d;
    fill(d);
    remove_all(d, "d/manifest");
    error_code ec;
    disk_files(d).sync_directory("d", ec);
    perdure::simulation::crash_search search(
        d,
        [](disk& left) {
            process p(left);
            auto const failed = p.open();
            return failed || p.entries() != 30 || manifest_on(left).mark_at(31) == 0
                       ? "it does not open whole: " + failed.message()
                       : std::string();
        },
        {8, 2, 1});
    CHECK(!process(search.files()).open());
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
    CHECK(search.report().cuts > 10);
}

TEST_CASE("directory: every kept snapshot can be used, whatever the log's retention",
          "[durable][sim]")
{
    disk d;
    auto o = options();
    o.snapshots.generations = 4;
    o.log.retention.records_max = 1;
    for (int life = 0; life != 6; ++life) {
        process p(d, o);
        REQUIRE(!p.open());
        p.write(10);
        REQUIRE(!p.snapshot());
    }
    CHECK(!d.exists("d/log/wal-00000000000000000001.seg"));
    auto const snapshots = paths_with(d, ".snap");
    REQUIRE(snapshots.size() == 4);
    for (auto const& path : std::span(snapshots).last(3))
        d.flip(path, d.size(path) / 2);
    process p(d, o);
    REQUIRE(!p.open());
    CHECK(p.entries() == 60);
}

TEST_CASE("durable: a command that cannot be read back is not logged", "[durable][sim]")
{
    disk d;
    {
        process p(d);
        REQUIRE(!p.open());
        CHECK(p.once(1, "unreadable") == errc::cannot_encode);
        CHECK(p.state.applied() == 0);
    }
    CHECK(!process(d).open());
}

TEST_CASE("durable: a client continues after first commands that throw", "[durable][sim]")
{
    disk d;
    bool const saves = GENERATE(false, true);
    for (std::uint64_t sequence = 1; sequence != 5; ++sequence) {
        process p(d);
        REQUIRE(!p.open());
        for (int repeat = 0; repeat != 2; ++repeat)
            CHECK(p.once(sequence, sequence < 3 ? "throws" : "fine") ==
                  (sequence < 3 ? errc::apply_threw : error_code()));
        CHECK(p.entries() == (std::max)(static_cast<int>(sequence) - 2, 0));
        if (saves)
            REQUIRE(!p.snapshot());
    }
}

TEST_CASE("durable: a trim that fails is reported, and the next snapshot repeats it", "[durable]")
{
    using world = perdure::basic_system_world<perdure::faulty_calls>;
    temporary_directory const d;
    auto o = options();
    o.directory = d / "state";
    std::vector<error_code> failures;
    o.on_event = [&](perdure::durable_event const& e) {
        if (e.kind == perdure::durable_event_kind::trim_failed)
            failures.push_back(e.cause);
    };
    auto const faults = std::make_shared<perdure::call_faults>();
    boost::asio::io_context io;
    perdure::basic_durable<diary, entry, world> state(world(io, perdure::faulty_calls({faults})),
                                                      o);
    auto const succeeds = [](error_code ec, auto const&...) { CHECK(!ec); };
    auto const write_and_save = [&] {
        for (int i = 0; i != 4; ++i) {
            state.async_execute(entry{std::string(5000, '.')}, succeeds);
            io.restart();
            io.run();
        }
        state.async_snapshot(succeeds);
        io.restart();
        io.run();
    };
    state.async_open(succeeds);
    io.run();
    write_and_save();
    auto const oldest = d / "state/log/wal-00000000000000000001.seg";

    faults->fail(perdure::system_call::unlink, EIO, 1, perdure::call_faults::for_ever);
    write_and_save();
    REQUIRE(failures.size() == 1);
    CHECK(failures.front() == boost::system::errc::io_error);
    CHECK(state.snapshot_error() == boost::system::errc::io_error);
    CHECK(std::filesystem::exists(oldest));

    faults->clear();
    write_and_save();
    CHECK(failures.size() == 1);
    CHECK(!state.snapshot_error());
    CHECK(!std::filesystem::exists(oldest));
}

TEST_CASE("durable: pointers to the state's members survive a restart", "[durable]")
{
    disk d;
    for (int life = 0; life != 2; ++life) {
        boost::asio::io_context io;
        perdure::basic_durable<test::kiosk, int, process::world> state(
            process::world(io, disk_files(d), ++process::lives), options());
        auto const done = [](error_code ec, auto const&...) { CHECK(!ec); };
        auto const run = [&] {
            io.restart();
            io.run();
        };
        state.async_open(done);
        run();
        if (life == 0) {
            state.async_execute(5, done);
            run();
            state.async_snapshot(done);
            run();
        }
        CHECK(state.state().has(5));
        state.async_close(done);
        run();
    }
}

TEST_CASE("durable: the log replaces a snapshot that the disk cannot read", "[durable]")
{
    bool const loses_both = GENERATE(false, true);
    disk d;
    {
        process p(d);
        REQUIRE(!p.open());
        for (int i = 0; i != 2; ++i) {
            p.write(20);
            REQUIRE(!p.snapshot());
        }
        REQUIRE(!p.close());
    }
    auto const snapshots = paths_with(d, ".snap");
    d.spoil(snapshots.at(1), 0);
    if (loses_both)
        d.spoil(snapshots.at(0), 0);
    process p(d);
    auto const ec = p.open();
    if (loses_both) {
        CHECK(ec == boost::system::errc::io_error);
    } else {
        CHECK(!ec);
        CHECK(p.entries() == 40);
    }
    CHECK(paths_with(d, ".corrupt").size() == (loses_both ? 0U : 1U));
}

TEST_CASE("durable: a whole log replaces the only snapshot if the disk cannot read it", "[durable]")
{
    disk d;
    fill(d);
    d.spoil(paths_with(d, ".snap").at(0), 0);
    process p(d);
    CHECK(!p.open());
    CHECK(p.entries() == 30);
}

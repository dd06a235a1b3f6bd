// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log_tailer on the files of a log that is written, cut, trimmed and damaged. kill_soak.cpp has real processes.

#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include <perdure/wal.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::durability;
using perdure::errc;
using perdure::error_code;
using perdure::position;
using positions = std::vector<position>;

positions from_to(position first, position last)
{
    positions all;
    for (; first <= last; ++first)
        all.push_back(first);
    return all;
}

/// Counts the bytes that are read, and allows nothing else.
struct reading_files : simulation::disk_files {
    struct file : disk_files::file {
        std::size_t read_at(std::uint64_t at, std::span<std::byte> to, error_code& ec)
        {
            auto const n = disk_files::file::read_at(at, to, ec);
            *count += n;
            return n;
        }
        void lock(error_code&) { FAIL("a tailer takes a lock"); }
        std::uint64_t* count = nullptr;
    };
    file open(std::string const& path, perdure::open_mode mode, error_code& ec)
    {
        if (mode != perdure::open_mode::read)
            FAIL("a tailer opens a file for writing");
        return {disk_files::open(path, mode, ec), count};
    }
    std::uint64_t* count = nullptr;
};

struct tailed_log {
    using reading_world = test::basic_disk_world<reading_files>;

    tailed_log() { open(); }

    void open()
    {
        log.reset();
        run();
        log.emplace(world, options);
        log->async_open([](error_code ec, auto const&) { REQUIRE(!ec); });
        run();
    }
    void close()
    {
        log->async_close([](error_code ec) { REQUIRE(!ec); });
        run();
    }
    void run()
    {
        io.restart();
        io.poll();
    }
    void append(int count, durability how = durability::disk)
    {
        for (int i = 0; i != count; ++i)
            log->async_append(std::to_string(log->next_position()) + std::string(1000, filler), how,
                              [](error_code ec, position) { REQUIRE(!ec); });
        run();
    }
    /// Each record in its own group, and then the idle seal.
    void append_singly(int count)
    {
        for (int i = 0; i != count; ++i)
            append(1);
        idle();
    }
    void idle()
    {
        world.advance(100ms);
        run();
    }
    void truncate(position last)
    {
        log->async_truncate(last, [](error_code ec) { REQUIRE(!ec); });
        run();
    }

    void tail(std::optional<position> from = {}, std::string type = {})
    {
        tailer.reset();
        run();
        tailer.emplace(reader, perdure::log_tailer_options{
                                   .directory = "log", .from = from, .type = std::move(type)});
    }
    /// All that the tailer passes now, until it waits or reports `error`.
    positions read()
    {
        positions seen;
        for (error = {}; !error;) {
            if (!std::exchange(is_waiting, true))
                tailer->async_next([this](error_code ec) {
                    is_waiting = false;
                    error = ec;
                });
            reader.advance(10ms);
            run();
            if (is_waiting)
                break;
            tailer->visit([&](position at, std::span<std::byte const> record) {
                CHECK(std::stoull(std::string(perdure::as_text(record))) == at);
                seen.push_back(at);
            });
        }
        return seen;
    }
    bool says(std::string const& text) const { return error.what().find(text) != text.npos; }

    simulation::disk disk;
    std::uint64_t bytes_read = 0;
    char filler = '.';
    error_code error;
    bool is_waiting = false;
    asio::io_context io;
    test::disk_world world{io, simulation::disk_files(disk)};
    reading_world reader{io, reading_files{simulation::disk_files(disk), &bytes_read}};
    perdure::wal_options options{.directory = "log", .segment_bytes = 16384, .type = "orders"};
    std::optional<perdure::basic_wal<test::disk_world>> log;
    std::optional<perdure::basic_log_tailer<reading_world>> tailer;
};

} // namespace

TEST_CASE("tailer: passes a record once the files prove that it is durable", "[wal][sim]")
{
    tailed_log t;
    t.tail();
    CHECK(t.read().empty());
    t.append(2, durability::os);
    t.append(1, durability::os);
    CHECK(t.read().empty());
    t.append(1);
    CHECK(t.read() == from_to(1, 4));

    // A power cut may lose the note. Then only a later seal proves a record.
    auto const old_note = t.disk.contents("log/wal-lock");
    t.append(1);
    t.append(1);
    t.disk.put("log/wal-lock", old_note);
    CHECK(t.read() == positions{5});
    t.open();
    CHECK(t.read() == positions{6});
    t.append(1);
    t.close();
    CHECK(t.read() == positions{7});
    t.open();
    t.append_singly(60);
    CHECK(t.read() == from_to(8, 67));
    CHECK(!t.error);

    auto const from = GENERATE(position{1}, 3, 7, 8, 40, 67, 68);
    t.tail(from);
    CHECK(t.read() == from_to(from, 67));
    CHECK(!t.error);
}

TEST_CASE("tailer: a group that is replaced before its proof is never passed", "[wal][sim]")
{
    tailed_log t;
    t.append_singly(2);
    t.tail();
    auto const path = "log/" + perdure::wal_format::segment_name(1);
    auto const before = t.disk.contents(path);
    t.append(3, durability::os);
    CHECK(t.read() == from_to(1, 2));

    // The system drops the unsynced bytes.
    t.log.reset();
    t.run();
    t.disk.put(path, before);
    CHECK(t.read().empty());
    t.open();
    t.append_singly(1);
    CHECK(t.read() == positions{3});
    CHECK(!t.error);
}

TEST_CASE("tailer: the tool's kind passes unsynced records, and notices their loss", "[wal][sim]")
{
    namespace detail = perdure::detail;
    tailed_log t;
    t.append_singly(2);
    auto const path = "log/" + perdure::wal_format::segment_name(1);
    auto const before = t.disk.contents(path);
    t.append(3, durability::os);

    detail::log_tail tail("log", {}, {}, 3, detail::tail_records::written);
    simulation::disk_files files(t.disk);
    error_code ec;
    CHECK(tail.advance(files, false, ec));
    CHECK(tail.next_position() == 6);
    CHECK(!tail.advance(files, false, ec));
    CHECK(!ec);
    t.disk.put(path, before);
    CHECK(!tail.advance(files, false, ec));
    CHECK(ec == errc::acknowledged_data_lost);
}

TEST_CASE("tailer: an idle log costs only a look", "[wal][sim]")
{
    tailed_log t;
    t.options.segment_bytes = 1 << 20;
    t.open();
    t.append_singly(100);
    std::string const ending = GENERATE("open", "closed", "torn");
    if (ending == "closed")
        t.close();
    if (ending == "torn") {
        t.append(100, durability::os);
        t.disk.flip("log/" + perdure::wal_format::segment_name(3), 210'000);
    }
    t.tail();
    CHECK(t.read() == from_to(1, 100));
    for (int looks = 0; looks != 5; ++looks)
        t.read();
    t.bytes_read = 0;
    for (int looks = 0; looks != 80; ++looks)
        REQUIRE(t.read().empty());
    CHECK(t.bytes_read > 0);
    CHECK(t.bytes_read / 80 < 1500);
    CHECK(!t.error);
}

TEST_CASE("tailer: reads the newest segment once", "[wal][sim]")
{
    tailed_log t;
    t.options.segment_bytes = 16 << 20;
    t.open();
    for (int i = 0; i != 60; ++i)
        t.append(100);
    t.tail();
    REQUIRE(t.read() == from_to(1, 6000));
    CHECK(t.bytes_read < t.log->counters().bytes * 6 / 5);

    // Each look also meets a group that is proven only by the next one.
    t.bytes_read = 0;
    auto const written = t.log->counters().bytes;
    for (position last = 6000; last != 9000; last += 300) {
        t.append(100, durability::os);
        REQUIRE(t.read().empty());
        t.append(200);
        REQUIRE(t.read() == from_to(last + 1, last + 300));
    }
    CHECK(t.bytes_read < (t.log->counters().bytes - written) * 3 / 2);

    t.bytes_read = 0;
    t.tailer.reset();
    t.run();
    t.is_waiting = false;
    t.tail(8000);
    REQUIRE(t.read() == from_to(8000, 9000));
    CHECK(t.bytes_read < t.log->counters().bytes * 6 / 5);
}

TEST_CASE("tailer: going back neither waits, nor reads the whole segment", "[wal][sim]")
{
    tailed_log t;
    t.options.segment_bytes = 16 << 20;
    t.open();
    for (int i = 0; i != 600; ++i)
        t.append(10);
    t.tail();
    auto const next = [&] {
        bool has_read = false;
        t.tailer->async_next([&](error_code ec) { has_read = !ec; });
        t.run();
        REQUIRE(has_read);
    };
    while (t.tailer->next_position() != 6001)
        next();
    t.bytes_read = 0;
    for (int i = 0; i != 100; ++i) {
        t.tailer->resume_at(6000);
        next();
        REQUIRE(t.tailer->records().size() == 1);
    }
    CHECK(t.bytes_read / 100 < 100'000);
}

TEST_CASE("tailer: only the records of a busy log gather", "[wal][sim]")
{
    tailed_log t;
    t.options.segment_bytes = 4 << 20;
    t.open();
    t.tail();
    int reads = 0;
    // Returns how many of the writes were not delivered by the next read, without a wait.
    auto const write = [&](int count, std::chrono::microseconds interval, bool waits) {
        int late = 0;
        for (int i = 0, asked = reads; i != count; ++i) {
            t.reader.advance(interval);
            t.append(1);
            if (asked == reads) {
                ++asked;
                t.tailer->async_next([&](error_code ec) { reads += !ec; });
                t.run();
            }
            late += asked != reads;
            if (asked != reads && (waits || i + 1 == count)) {
                t.reader.advance(10ms);
                t.run();
            }
        }
        CHECK(t.tailer->next_position() == t.log->next_position());
        return late;
    };
    CHECK(write(100, 2ms, false) == 0);
    CHECK(write(60, 250us, false) == 0);
    CHECK(write(1, 50ms, false) == 0);
    CHECK(write(200, 250us, true) == 3); // Each pause is useless, so a new streak must begin.

    write(1, 50ms, false);
    reads = 0;
    write(64 + 400, 250us, false);
    CHECK(reads >= 64 + 9);
    CHECK(reads <= 64 + 12);
    CHECK(write(3, 50ms, false) == 0);

    int late = 0; // A few slow syncs do not end a streak.
    for (int i = 0; i != 5; ++i)
        late += write(19, 250us, false) + write(1, 3ms, false);
    CHECK(late != 0);
}

TEST_CASE("tailer: names the positions that were trimmed, or never written", "[wal][sim]")
{
    tailed_log t;
    t.append_singly(5);
    t.tail();
    t.read();
    t.append_singly(55);
    t.log->async_trim(40, [](error_code) {});
    t.run();
    CHECK(t.read().empty());
    CHECK(t.error == errc::position_out_of_range);
    auto const first = t.tailer->first_position();
    CHECK((first > 25 && first <= 41));
    CHECK(t.says("positions 6 to " + std::to_string(first - 1) + " were trimmed"));
    t.tailer->resume_at(first);
    CHECK(t.read() == from_to(first, 60));

    t.tail(62);
    CHECK(t.read().empty());
    CHECK(t.error == errc::position_out_of_range);
    CHECK(t.says("next position is 61"));
}

TEST_CASE("tailer: reports a truncation of what it has passed, and only that", "[wal][sim]")
{
    tailed_log t;
    for (int group = 0; group != 10; ++group)
        t.append(4);
    t.idle();
    t.tail();
    REQUIRE(t.read() == from_to(1, 40));
    t.append(4);
    auto const last = GENERATE(position{0}, 6, 20, 39, 40, 42);
    CAPTURE(last);
    t.truncate(last);
    t.append_singly(30);
    auto const after = from_to(45, 74);
    auto const up_to_cut = [&](position first) {
        auto all = from_to(first, last);
        all.insert(all.end(), after.begin(), after.end());
        return all;
    };
    if (last < 40) {
        CHECK(t.read().empty());
        CHECK(t.error == errc::log_truncated);
        CHECK(t.says("positions " + std::to_string(last + 1) + " to 40"));
        REQUIRE(t.tailer->cut_at() == last);
        t.tailer->resume_at(last + 1);
    }
    CHECK(t.read() == up_to_cut(41));
    CHECK(!t.error);

    // The old file still has records that were cut off.
    t.tail();
    CHECK(t.read() == up_to_cut(1));
}

TEST_CASE("tailer: reports a deeper truncation that comes before any new record", "[wal][sim]")
{
    tailed_log t;
    for (int group = 0; group != 10; ++group)
        t.append(4);
    t.idle();
    t.tail();
    REQUIRE(t.read() == from_to(1, 40));
    auto const cuts = GENERATE(positions{30, 10}, positions{32, 31, 0});
    for (position const last : cuts) {
        t.truncate(last);
        CHECK(t.read().empty());
        CHECK(t.error == errc::log_truncated);
        REQUIRE(t.tailer->cut_at() == last);
        t.tailer->resume_at(last + 1);
        t.open(); // An opening cuts nothing.
        CHECK(t.read().empty());
        CHECK(!t.error);
    }
    t.append_singly(2);
    CHECK(t.read() == from_to(41, 42));
    CHECK(!t.error);
}

TEST_CASE("tailer: notices that a closed log was cut, and its positions were reused", "[wal][sim]")
{
    tailed_log t;
    t.append(8);
    t.close();
    t.tail();
    REQUIRE(t.read() == from_to(1, 8));
    simulation::disk_files files(t.disk);
    error_code ec;
    perdure::detail::cut_log(files, t.options, 5, "", 99, ec);
    REQUIRE(!ec);
    t.open();
    t.append_singly(6);
    CHECK(t.read().empty());
    CHECK(t.error == errc::log_truncated);
    CHECK(t.tailer->cut_at() == 5);
}

TEST_CASE("tailer: damage is an error, and not a wait", "[wal][sim]")
{
    tailed_log t;
    position const passed = 2;
    t.append_singly(GENERATE(5, 30));
    t.disk.flip("log/" + perdure::wal_format::segment_name(1), 7000);
    t.tail();
    CHECK(t.read() == from_to(1, passed));
    CHECK(t.error == errc::acknowledged_data_lost);
    CHECK(t.says("from position " + std::to_string(passed + 1) + " on"));
}

TEST_CASE("tailer: refuses another log, and wrong options", "[wal][sim]")
{
    tailed_log t;
    t.append_singly(2);
    t.tail({}, "invoices");
    t.read();
    CHECK(t.error == errc::wrong_type);

    t.tail({}, "orders");
    CHECK(t.read() == from_to(1, 2));
    t.close();
    error_code ec;
    for (auto const& path : t.disk.paths())
        simulation::disk_files(t.disk).remove(path, ec);
    t.open();
    t.append_singly(5);
    t.reader.advance(1s);
    CHECK(t.read().empty());
    CHECK(t.error == errc::wrong_log);

    using options = perdure::log_tailer_options;
    for (auto const& wrong : {options{}, options{.directory = "log", .from = 0},
                              options{.directory = "log", .poll_interval = 0ms}})
        CHECK_THROWS_AS(validate(wrong), std::invalid_argument);
}

TEST_CASE("tailer: a wait ends when it is cancelled, or the tailer is destroyed", "[wal][sim]")
{
    tailed_log t;
    t.tail();
    asio::cancellation_signal signal;
    t.tailer->async_next(
        asio::bind_cancellation_slot(signal.slot(), [&](error_code ec) { t.error = ec; }));
    t.run();
    if (GENERATE(false, true))
        signal.emit(asio::cancellation_type::total);
    else
        t.tailer.reset();
    t.run();
    CHECK(t.error == asio::error::operation_aborted);
}

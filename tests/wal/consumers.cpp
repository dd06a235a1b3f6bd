// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Named consumers on a simulated disk. tests/durable/consumer_kills.cpp has real processes.

#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include "support/race.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/simulation/crash_search.hpp>
#include <perdure/wal.hpp>
#include <perdure/wal/detail/write/log_keeping.hpp>
#include <perdure/wal/metrics.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace consumers_test {
namespace {

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::position;
using perdure::reader_place;
using consumer = perdure::basic_log_consumer<test::disk_world>;

/// A producer and one consumer, with blocking calls.
struct outbox {
    explicit outbox(simulation::disk_files files, std::uint64_t seed = 1)
        : world(io, std::move(files), seed)
    {
        options.on_event = [this](perdure::wal_event const& e) { events += to_string(e); };
    }

    /// If the operation waits, up to `patience` passes.
    error_code finish(auto start, std::chrono::milliseconds patience = {})
    {
        auto const result = std::make_shared<error_code>(errc::timed_out);
        start([result](error_code ec, auto&&...) { *result = ec; });
        io.restart();
        io.poll();
        if (*result == errc::timed_out && patience != 0ms) {
            world.advance(patience);
            io.restart();
            io.poll();
        }
        return *result;
    }
    void stop()
    {
        log.reset();
        reader.reset();
        finish([](auto const&) {});
    }
    error_code open()
    {
        log.reset();
        finish([](auto const&) {});
        log.emplace(world, options);
        return finish([&](auto done) { log->async_open(done); });
    }
    void close()
    {
        REQUIRE(!finish([&](auto done) { log->async_close(done); }));
    }
    void append(int count, char filler = '.')
    {
        for (int i = 0; i != count; ++i) {
            auto const record = std::to_string(log->next_position()) + std::string(bytes, filler);
            if (auto const ec = finish([&](auto done) { log->async_append(record, done); }))
                FAIL(ec.message());
        }
    }
    void trim_all()
    {
        REQUIRE(!finish([&](auto done) { log->async_trim(log->durable_position(), done); }));
    }
    perdure::consumer_status status()
    {
        trim_all(); // It looks at the consumers, and the timer for that follows the real clock.
        return log->consumers().at(0);
    }

    error_code join(std::optional<reader_place> const& after = {})
    {
        reader.reset();
        reader.emplace(world, perdure::log_consumer_options{"log", "mailer", after});
        return finish([&](auto done) { reader->async_open(done); });
    }
    error_code next()
    {
        // The records of a busy log gather for that long.
        return finish([&](auto done) { reader->async_next(done); }, 10ms);
    }
    /// Reads up to `last`, and returns the place after it.
    reader_place read(position last)
    {
        for (auto expected = reader->place().last;;) {
            auto const ec = next();
            INFO(ec.what());
            REQUIRE(!ec);
            for (auto const& record : reader->records()) {
                REQUIRE(record.at == ++expected);
                REQUIRE(std::stoull(std::string(perdure::as_text(record.bytes))) == record.at);
                if (record.at == last)
                    return record.place;
            }
        }
    }
    error_code commit(reader_place const& place)
    {
        return finish([&](auto done) { reader->async_commit(place, done); });
    }

    boost::asio::io_context io;
    test::disk_world world;
    perdure::wal_options options{.directory = "log", .segment_bytes = 8192};
    std::size_t bytes = 1000;
    std::string events;
    std::optional<perdure::basic_wal<test::disk_world>> log;
    std::optional<consumer> reader;
};

struct with_disk {
    simulation::disk disk;
};
struct queue : with_disk, outbox {
    queue() : outbox(simulation::disk_files(disk)) {}

    using copy = std::map<std::string, std::vector<std::byte>>;
    copy copy_log() const
    {
        copy all;
        for (auto const& path : disk.paths())
            if (path.starts_with("log/wal-"))
                all[path] = disk.contents(path);
        return all;
    }
    /// The consumers' files stay.
    void restore(copy const& all)
    {
        stop();
        error_code ec;
        for (auto const& file : copy_log())
            simulation::disk_files(disk).remove(file.first, ec);
        for (auto const& [path, contents] : all)
            disk.put(path, contents);
        REQUIRE(!open());
    }
};

/// Appends 60 records one by one, and waits for each beside a timer that wins at every possible moment.
/// `on_tick` runs when the timer has won. With `is_nested`, a second timer may drop the first race's result.
asio::awaitable<void> read_in_races(queue& q, auto& reader, bool is_nested,
                                    std::vector<position>& seen, auto on_tick)
{
    for (int round = 0; seen.size() < 60 && round != 1000; ++round) {
        if (q.log->next_position() <= 60) {
            auto const record = std::to_string(q.log->next_position());
            co_await q.log->async_append(record, asio::use_awaitable);
        }
        q.world.advance(10ms);
        auto inner = test::race(reader.async_next(asio::use_awaitable), is_nested ? 20 : round % 9);
        bool has_won = false;
        if (is_nested) {
            auto const first = co_await test::race(std::move(inner), round % 9);
            has_won = first.index() == 0;
        } else {
            auto const first = co_await std::move(inner);
            has_won = first.index() == 0;
        }
        if (has_won)
            reader.visit([&](position at, auto) { seen.push_back(at); });
        else
            on_tick();
    }
}

} // namespace

TEST_CASE("readers: a race with a timer loses no record", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    perdure::basic_log_tailer<test::disk_world> tailer(q.world, {.directory = "log"});
    perdure::basic_log_follower<test::disk_world> follower(*q.log, 1, "follower");
    std::string const kind = GENERATE("consumer", "tailer", "follower");
    bool const is_nested = GENERATE(false, true);
    CAPTURE(kind, is_nested);
    std::vector<position> seen, all(60);
    std::iota(all.begin(), all.end(), 1);
    int ticks = 0;
    // A program may commit or release whenever its timer wins.
    auto const on_tick = [&] {
        ++ticks;
        if (is_nested)
            return;
        if (kind == "follower") {
            follower.release_read();
            CHECK(follower.next_position() == seen.size() + 1);
            follower.visit([](position, auto) { FAIL("a cancelled wait shows a record"); });
        } else {
            auto const& reader = kind == "tailer" ? tailer : *q.reader;
            CHECK(reader.place().last == seen.size());
            CHECK(reader.next_position() == seen.size() + 1);
            CHECK(reader.records().empty());
        }
    };
    auto const has_ended = test::spawn_racer(
        q.io.get_executor(),
        kind == "follower"
            ? read_in_races(q, follower, is_nested, seen, on_tick)
            : read_in_races(q, kind == "tailer" ? tailer : *q.reader, is_nested, seen, on_tick));
    q.finish([](auto const&) {});
    CHECK(*has_ended);
    CHECK(seen == all);
    CHECK(ticks > 5);
}

TEST_CASE("consumer: a program that only skips or commits gets each batch once", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    std::string const use = GENERATE("nothing", "place", "next_position", "commit");
    CAPTURE(use);
    asio::cancellation_signal signal;
    auto const slot = use == "nothing" ? asio::cancellation_slot() : signal.slot();
    for (position last = 1; last != 4; ++last) {
        q.append(1);
        REQUIRE(!q.finish(
            [&](auto done) { q.reader->async_next(asio::bind_cancellation_slot(slot, done)); }));
        if (use == "place")
            CHECK(q.reader->place().last == last);
        if (use == "next_position")
            CHECK(q.reader->next_position() == last + 1);
        if (use == "commit") {
            REQUIRE(!q.finish([&](auto done) { q.reader->async_commit(done); }));
            CHECK(q.status().committed == last);
        }
    }
    CHECK(q.next() == errc::timed_out);
}

TEST_CASE("follower: records of a dropped wait end with a truncation, or a move", "[wal][sim]")
{
    queue q;
    q.bytes = 10;
    REQUIRE(!q.open());
    q.append(5);
    perdure::basic_log_follower<test::disk_world> follower(*q.log, 1, "follower");
    asio::cancellation_signal signal;
    auto const next = [&](auto done) {
        follower.async_next(asio::bind_cancellation_slot(signal.slot(), done));
    };
    REQUIRE(!q.finish(next));
    bool const is_cut = GENERATE(false, true);
    if (is_cut)
        REQUIRE(!q.finish([&](auto done) { q.log->async_truncate(2, done); }));
    else
        follower.resume_at(4);
    REQUIRE(!q.finish(next));
    std::vector<position> seen;
    follower.visit([&](position at, auto) { seen.push_back(at); });
    CHECK(seen == (is_cut ? std::vector<position>{1, 2} : std::vector<position>{4, 5}));
}

TEST_CASE("consumer: commits the place of `after`, once the log has confirmed it", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    q.append(20);
    REQUIRE(!q.join());
    auto const early = q.read(5);
    q.reader->resume_at(20);
    auto place = q.read(20);
    std::string const kind = GENERATE("true", "other log", "beyond", "moved", "committed");
    CAPTURE(kind);
    place.log.low += kind == "other log" ? 1U : 0U;
    place.last += kind == "beyond" ? 1U : 0U;
    REQUIRE(!q.join(place));
    CHECK(q.status().committed == 0);
    if (kind == "moved")
        q.reader->resume_at(3);
    if (kind == "committed")
        REQUIRE(!q.commit(early));
    auto const ec = q.next();
    CHECK((ec == errc::timed_out) == (kind == "true" || kind == "committed"));
    position const expected = kind == "true" ? 20 : kind == "committed" ? 5 : 0;
    CHECK(q.status().committed == expected);
    CHECK(q.log->first_position() == expected + 1);
}

TEST_CASE("readers: wait for the log's directory, and do not create it", "[wal][sim]")
{
    queue q;
    perdure::basic_log_tailer<test::disk_world> tailer(q.world, {.directory = "log"});
    q.reader.emplace(q.world, perdure::log_consumer_options{"log", "mailer"});
    asio::cancellation_signal signal;
    std::optional<error_code> opened, tailed;
    q.reader->async_open(
        asio::bind_cancellation_slot(signal.slot(), [&](error_code ec) { opened = ec; }));
    tailer.async_next([&](error_code ec) { tailed = ec; });
    auto const pause = [&] { q.finish([](auto const&) {}, 1s); };
    pause();
    REQUIRE((!opened && !tailed));
    CHECK(!q.disk.exists("log"));

    std::string const ending = GENERATE("opened", "cancelled", "destroyed");
    CAPTURE(ending);
    if (ending == "cancelled")
        signal.emit(asio::cancellation_type::total);
    if (ending == "destroyed")
        q.reader.reset();
    REQUIRE(!q.open());
    q.append(1);
    pause();
    REQUIRE(tailed == error_code());
    CHECK(tailer.records().size() == 1);
    REQUIRE(opened == (ending == "opened" ? error_code() : asio::error::operation_aborted));
    if (ending == "opened")
        CHECK(q.read(1).last == 1);
    else
        CHECK(!q.disk.exists("log/consumers/mailer.place"));
}

TEST_CASE("consumer: holds its records through restarts, and only those", "[wal][sim]")
{
    queue q;
    std::string const deleter = GENERATE("trim", "records", "age");
    std::uint64_t now_ms = 1;
    q.options.unix_time_ms = [&] { return now_ms; };
    q.options.retention = {deleter == "records" ? 1u : 0u, 0, deleter == "age" ? 1h : 0h};
    bool const is_declared = GENERATE(false, true);
    if (is_declared)
        q.options.consumers = {{"mailer"}};
    CAPTURE(deleter, is_declared);
    auto const churn = [&] {
        for (int i = 0; i != 20; ++i, now_ms += 3'600'000)
            q.append(1);
        if (deleter == "trim")
            q.trim_all();
    };
    REQUIRE(!q.open());
    if (!is_declared)
        REQUIRE(!q.join());
    churn();
    REQUIRE(q.log->first_position() == 1);
    REQUIRE(!q.join());
    REQUIRE(!q.commit(q.read(10)));
    q.read(20);

    q.stop();
    REQUIRE(!q.open());
    churn();
    CHECK(q.log->first_position() == 11);
    CHECK(q.log->holds() == std::vector<perdure::hold_info>{{"consumer mailer", 11}});
    REQUIRE(!q.join());
    CHECK(q.reader->place().last == 10);
    REQUIRE(!q.commit(q.read(40)));
    churn();
    CHECK(q.log->first_position() == 41);
    CHECK(q.copy_log().size() < 25);
    CHECK(q.events.empty());
}

TEST_CASE("consumer: a close waits for a trim that still looks for consumers", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    q.append(20);
    error_code trimmed = errc::timed_out;
    q.log->async_trim(20, [&](error_code ec) { trimmed = ec; });
    q.close();
    CHECK(!trimmed);
    CHECK(!q.disk.exists("log/" + perdure::wal_format::segment_name(1)));
}

TEST_CASE("consumer: a trim shows at once, and waits for no later trim", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    q.append(20);
    bool const has_consumer = GENERATE(false, true);
    if (has_consumer)
        REQUIRE(!q.join());
    // Each trim begins while the one before still looks for consumers.
    std::vector<position> firsts;
    for (position const up_to : {position{10}, position{15}, position{20}}) {
        q.log->async_trim(up_to, [&](error_code ec) {
            CHECK(!ec);
            firsts.push_back(q.log->first_position());
        });
        CHECK(q.log->first_position() == up_to + 1);
        CHECK(q.log->holds().empty());
    }
    q.finish([](auto const&) {});
    CHECK(firsts == std::vector<position>(3, has_consumer ? 1 : 21));
    CHECK(q.disk.exists("log/" + perdure::wal_format::segment_name(1)) == has_consumer);

    perdure::detail::log_keeping keeping;
    auto const earlier = keeping.close_gate();
    keeping.trim(11);
    keeping.close_gate();
    keeping.trim(21);
    CHECK(keeping.front() == 1);
    keeping.open_gate(earlier);
    CHECK(keeping.front() == 11);
}

TEST_CASE("consumer: a directory that goes away takes no commit, and keeps its holds", "[wal]")
{
    temporary_directory const d;
    boost::asio::io_context io;
    auto const finish = [&](auto start) {
        error_code result = errc::timed_out;
        start([&](error_code ec) { result = ec; });
        io.restart();
        io.run();
        return result;
    };
    perdure::wal_options options{.directory = d / "log"};
    if (GENERATE(false, true))
        options.consumers = {{"mailer"}};
    perdure::wal log(io, options);
    log.open();
    log.append("first");
    log.append("second");
    perdure::log_consumer reader(io, {.directory = d / "log", .name = "mailer"});
    auto const commit = [&](position last) {
        return finish([&](auto done) { reader.async_commit(reader_place{last}, done); });
    };
    auto const trim = [&] { return finish([&](auto done) { log.async_trim(2, done); }); };
    REQUIRE(!finish([&](auto done) { reader.async_open(done); }));
    REQUIRE(!commit(1));
    REQUIRE(!trim());

    std::filesystem::rename(d / "log", d / "moved");
    CHECK(!trim());
    CHECK(log.first_position() == 2);
    CHECK(!std::filesystem::exists(d / "log"));
    std::filesystem::copy(d / "moved", d / "copy", std::filesystem::copy_options::recursive);
    CHECK(commit(1) == boost::system::errc::no_such_file_or_directory);
    std::filesystem::rename(d / "copy", d / "log");
    CHECK_THAT(commit(1).what(), Catch::Contains("was removed or replaced"));
}

TEST_CASE("consumer: a destroyed reader needs no executor for blocking work", "[wal][asio]")
{
    temporary_directory const d;
    boost::asio::io_context io, blocking; // The second one could be destroyed before the reader.
    perdure::wal log(io, {.directory = d.path(), .idle_seal_after = 0ms});
    log.open();
    {
        perdure::log_tailer reader(perdure::system_world(io, blocking.get_executor()),
                                   {.directory = d.path()});
        reader.async_next([](error_code ec) { CHECK(!ec); });
        io.poll();
        REQUIRE(blocking.poll() == 1); // It finds nothing, and so begins to watch the log.
        log.append("first");
        while (reader.next_position() != 2) {
            io.run_one();
            blocking.restart();
            blocking.poll();
        }
        io.poll();
    }
    blocking.restart();
    CHECK(blocking.poll() == 0);
}

TEST_CASE("consumer: a commit takes no space, so it works on a full disk", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    q.append(5);
    REQUIRE(!q.join());
    auto const taken = q.disk.taken();
    auto most = taken;
    q.disk.watch([&](auto const&...) { most = std::max(most, q.disk.taken()); });
    for (position last = 1; last != 5; ++last) {
        q.reader->resume_at(last);
        REQUIRE(!q.commit(q.read(last)));
    }
    q.disk.watch({});
    CHECK(std::max(most, q.disk.taken()) == taken);
    CHECK(q.status().committed == 4);
}

TEST_CASE("consumer: a name has one owner, and bad input is refused", "[wal][sim]")
{
    queue q;
    q.reader.emplace(q.world, perdure::log_consumer_options{"log", "mailer"});
    CHECK(q.next() == errc::closed);
    CHECK(q.commit({}) == errc::closed);
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    CHECK(q.finish([&](auto done) { q.reader->async_open(done); }) == errc::already_open);
    consumer twin(q.world, {"log", "mailer"});
    CHECK(q.finish([&](auto done) { twin.async_open(done); }) == errc::locked);
    q.reader.reset();
    CHECK(!q.finish([&](auto done) { twin.async_open(done); }));

    for (auto const* const name : {"", "../a", "Mailer", "a.place"}) {
        CHECK_THROWS_AS(consumer(q.world, {"log", name}), std::invalid_argument);
        q.options.consumers = {{name}};
        CHECK_THROWS_AS(validate(q.options), std::invalid_argument);
    }
    q.options.consumers = {{"a"}, {"a"}};
    CHECK_THROWS_AS(validate(q.options), std::invalid_argument);
    CHECK(perdure::parse_reader_place("1.2.3.4.5.6.7") == reader_place{1, {2, 3}, {4, 5, 6, 7}});
    for (auto const* const text : {"", "100", "1.2.3.4.5.6", "1.2.3.4.5.6.7.8", "1.2.3.4.5.6.x"})
        CHECK(!perdure::parse_reader_place(text));
}

TEST_CASE("consumer: a place of another log or history is refused, and frees nothing", "[wal][sim]")
{
    queue q;
    q.bytes = GENERATE(std::size_t{10}, std::size_t{1000});
    // The copy lacks `lost` records. Those that replace them have the same bytes, if `filler` is '.'.
    auto const [kind, lost, filler] = GENERATE(
        std::tuple("new", 20, '.'), std::tuple("closed", 10, '.'), std::tuple("closed", 1, '.'),
        std::tuple("open", 10, '.'), std::tuple("open", 2, '.'), std::tuple("open", 1, '!'));
    std::string const copied = kind;
    auto const written = GENERATE(0, 30);
    CAPTURE(q.bytes, copied, lost, written);
    REQUIRE(!q.open());
    q.append(20 - lost);
    if (copied == "closed")
        q.close();
    auto const copy = copied == "new" ? queue::copy() : q.copy_log();
    if (copied == "closed")
        REQUIRE(!q.open());
    q.append(lost);
    REQUIRE(!q.join());
    auto const place = q.read(20);
    REQUIRE(!q.commit(place));

    q.restore(copy);
    q.append(written, filler);
    q.trim_all();
    auto const first_new = static_cast<position>(21 - lost);
    CHECK(q.log->first_position() <= first_new);
    REQUIRE(!q.join(GENERATE(false, true) ? perdure::parse_reader_place(to_string(place))
                                          : std::nullopt));
    for (int attempt = 0; attempt != 2; ++attempt) {
        auto const ec = q.next();
        CHECK((ec == errc::wrong_log || ec == errc::log_truncated));
        CHECK_THAT(ec.what(), Catch::Contains(copied == "new" ? "another log" : "restore"));
        CHECK_THAT(ec.what(), Catch::Contains("resume_at()"));
    }
    q.append(1);
    q.reader->resume_at(first_new);
    REQUIRE(!q.commit(q.read(q.log->durable_position())));
    CHECK(q.status().lag_records == 0);
}

TEST_CASE("consumer: its place outlasts openings, and truncations after it", "[wal][sim]")
{
    queue q;
    q.bytes = GENERATE(std::size_t{10}, std::size_t{1000});
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    for (position last = 1; last != 12; ++last) {
        q.append(1);
        REQUIRE(!q.commit(q.read(last)));
        for (auto n = last % 3; n != 0; --n)
            REQUIRE(!q.open()); // The first one writes the record again.
        CHECK(q.status().lag_records == 0);
        CHECK(!q.status().error);
        REQUIRE(!q.join());
    }
    q.append(3);
    auto const place = q.read(13);
    REQUIRE(!q.commit(place));
    auto const cut = GENERATE(position{12}, position{13});
    REQUIRE(!q.finish([&](auto done) { q.log->async_truncate(cut, done); }));
    q.append(1);
    REQUIRE(!q.join());
    if (cut == 12) {
        CHECK(q.next() == errc::log_truncated);
        CHECK(q.reader->cut_at() == 12);
    } else {
        REQUIRE(!q.next());
        CHECK(q.reader->records().at(0).at == 15);
    }
}

TEST_CASE("consumer: its lag is reported, and its hold has a cap", "[wal][sim]")
{
    queue q;
    q.options.consumers = {{.name = "mailer", .bytes_max = 40'000}};
    REQUIRE(!q.open());
    q.world.advance(1h); // An idle consumer is not stuck.
    q.append(10);
    CHECK(!q.status().is_stuck);
    q.world.advance(4min);
    REQUIRE(!q.join());
    REQUIRE(!q.commit(q.read(2)));
    CHECK(!q.status().is_stuck);
    q.world.advance(4min); // Neither is a slow one.
    auto status = q.status();
    CHECK(!status.is_stuck);
    CHECK(status.lag_records == 8);
    CHECK((status.lag_bytes > 8000 && status.lag_bytes < 11'000));
    CHECK(status.lag_time == 8min);
    q.world.advance(1min);
    CHECK(q.status().is_stuck);
    CHECK_THAT(q.events, Catch::Contains("stuck consumer 'mailer'"));
    std::ostringstream metrics;
    perdure::write_metrics(metrics, *q.log);
    CHECK_THAT(metrics.str(), Catch::Contains(R"(lag_seconds{name="log",consumer="mailer"} 540)"));
    REQUIRE(!q.commit(q.read(10)));
    CHECK(!q.status().is_stuck);

    q.append(100);
    q.trim_all();
    status = q.status();
    CHECK(status.error == errc::position_out_of_range);
    CHECK(status.is_stuck);
    CHECK((q.log->first_position() > 85 && q.log->first_position() < 100));
    REQUIRE(!q.join());
    CHECK(q.next() == errc::position_out_of_range);
}

TEST_CASE("consumer: a damaged place is an error, and holds the log", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    q.append(20);
    REQUIRE(!q.join());
    auto const early = q.read(1);
    REQUIRE(!q.commit(early));
    REQUIRE(!q.join());
    REQUIRE(!q.commit(q.read(20)));
    q.disk.flip("log/consumers/mailer.place", 4096 + 30);
    REQUIRE(!q.join());
    CHECK(q.reader->place() == early);
    q.disk.flip("log/consumers/mailer.place", 30);
    CHECK(q.join() == errc::checksum_mismatch);
    CHECK(q.status().error == errc::checksum_mismatch);
    CHECK(q.log->first_position() == 1);
}

TEST_CASE("consumer: a power cut loses neither a commit nor a record after it", "[wal][sim]")
{
    simulation::disk disk;
    position committed = 0, committing = 0, appended = 0;
    bool const is_declared = GENERATE(false, true);
    auto const check = [&](simulation::disk& left) -> std::string {
        outbox after(simulation::disk_files(left), 2);
        if (after.open() || after.join())
            return "the log or the consumer does not open";
        auto const last = after.reader->place().last;
        if (last < committed || last > committing)
            return "the place is " + std::to_string(last);
        after.append(1);
        after.read(after.log->durable_position());
        return after.log->durable_position() > appended ? "" : "a record is lost";
    };
    simulation::crash_search search(disk, check, {.tries_per_cut = 4, .drawn_per_cut = 2});
    outbox q(search.files());
    if (is_declared)
        q.options.consumers = {{"mailer"}};
    q.bytes = 2100;
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    while (appended != 3) {
        q.append(1);
        auto const place = q.read(++appended);
        committing = appended;
        REQUIRE(!q.commit(place));
        committed = appended;
        q.trim_all();
    }
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
    CHECK(q.log->first_position() == 4);
}

TEST_CASE("consumer: a writer makes a place durable before it relies on it", "[wal][sim]")
{
    queue q;
    REQUIRE(!q.open());
    REQUIRE(!q.join());
    q.append(20);
    // The consumer is killed between the write and the sync of its commit.
    perdure::detail::place_entry const entry{2, q.read(20)};
    q.reader.reset();
    std::vector<std::byte> bytes(entry.size);
    entry.encode(bytes);
    error_code ec;
    simulation::disk_files(q.disk)
        .open("log/consumers/mailer.place", perdure::open_mode::read_write, ec)
        .write_at(entry.offset(), bytes, ec);
    q.trim_all();
    REQUIRE(q.log->first_position() == 21);
    q.stop();
    auto const check = [](simulation::disk& left) -> std::string {
        outbox after(simulation::disk_files(left), 2);
        return !after.join() && after.reader->place().last == 20 ? "" : "the place is lost";
    };
    simulation::crash_search search(q.disk, check);
    search.cut();
    CHECK(search.report().failure.empty());
}

} // namespace consumers_test

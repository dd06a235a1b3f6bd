// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/disk_world.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/simulation/crash_search.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace {

using namespace perdure;
using simulation::disk;
using simulation::disk_files;

/// The positions of the records that were applied.
struct applied_positions {
    std::vector<position> all;
    bool refuses = false;
    bool saves_more = false; ///< Than a new object loads.

    void serialize(auto& archive, unsigned)
    {
        if (refuses)
            throw std::runtime_error("not now");
        archive& all;
        if (saves_more)
            archive& saves_more;
    }
};

/// One life of a process that keeps its state with a checkpointer.
struct service {
    using world = test::basic_disk_world<disk_files>;

    explicit service(disk_files files, std::uint32_t generations = 2,
                     std::string const& log_directory = "log", std::uint64_t seed = 1)
        : where(io, std::move(files), seed),
          log(std::in_place, where,
              wal_options{.directory = log_directory,
                          .segment_bytes = 8192,
                          .idle_seal_after = std::chrono::milliseconds(0)}),
          checkpoints(std::in_place, *log, "snapshots",
                      snapshot_options{.generations = generations})
    {
    }

    error_code recover()
    try {
        if (!log->is_open())
            log->open();
        report = checkpoints->recover(state, [&](position at, std::span<std::byte const>) {
            state.all.push_back(at);
            ++replayed;
        });
        return {};
    } catch (boost::system::system_error const& e) {
        return e.code();
    }

    /// Applies a record before it is durable. Records are long, so that trims remove segments.
    void begin_append(durability how)
    {
        state.all.push_back(log->next_position());
        log->async_append(std::string(900, 'x'), how, [](error_code, position) {});
    }
    void append(int count, durability how = durability::disk)
    {
        for (int i = 0; i != count; ++i) {
            begin_append(how);
            run();
        }
    }

    void begin_save(position last, std::optional<error_code>& result)
    {
        checkpoints->async_save(state, last, [&](error_code ec, snapshot_info const& info) {
            result = ec;
            saved = info;
        });
    }
    error_code save(position last)
    {
        std::optional<error_code> result;
        begin_save(last, result);
        CHECK(!result); // never inline
        run();
        return result.value();
    }
    /// Appends ten records, and takes a checkpoint. Returns the log's first position.
    position advance()
    {
        append(10);
        CHECK(!save(state.all.size()));
        return log->first_position();
    }

    void run()
    {
        io.restart();
        io.run();
    }
    void close()
    {
        log->async_close([](error_code ec) { CHECK(!ec); });
        run();
    }
    /// Whether the state has exactly the records from 1 to `last`.
    bool has(position last) const
    {
        for (std::size_t i = 0; i != state.all.size(); ++i)
            if (state.all[i] != i + 1)
                return false;
        return state.all.size() == last;
    }

    boost::asio::io_context io;
    world where;
    std::optional<basic_wal<world>> log;
    std::optional<checkpointer<applied_positions>> checkpoints;
    applied_positions state;
    snapshot_report report;
    snapshot_info saved;
    int replayed = 0;
};

std::string snapshot_path(std::uint64_t id)
{
    auto const digits = std::to_string(id);
    return "snapshots/snapshot-" + std::string(20 - digits.size(), '0') + digits + ".snap";
}

void damage_snapshot(disk& d, std::uint64_t id)
{
    error_code ec;
    auto file = disk_files(d).open(snapshot_path(id), open_mode::read_write, ec);
    REQUIRE(!ec);
    file.write_at(file.size(ec) / 2, std::as_bytes(std::span("damage")), ec);
    REQUIRE(!ec);
}

/// Leaves `count` checkpoints of ten records each, and three more records.
void leave_checkpoints(disk& d, int count, std::uint32_t generations = 2)
{
    service s(disk_files(d), generations);
    REQUIRE(!s.recover());
    for (int i = 0; i != count; ++i)
        s.advance();
    s.append(3);
    s.close();
}

TEST_CASE("checkpointer: recovery loads the newest snapshot, and replays the rest", "[durable]")
{
    disk d;
    int const count = GENERATE(0, 1, 4);
    leave_checkpoints(d, count);
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    CHECK(s.has(10 * count + 3));
    CHECK(s.replayed == 3);
    CHECK(s.recover() == errc::already_open);
}

TEST_CASE("checkpointer: the log is trimmed up to the oldest snapshot that is kept", "[durable]")
{
    disk d;
    SECTION("with two generations, and after a restart")
    {
        {
            service s{disk_files(d)};
            REQUIRE(!s.recover());
            CHECK(s.advance() == 1);
            CHECK(s.advance() == 11);
            CHECK(s.advance() == 21);
            CHECK(s.saved.position == 31);
            CHECK(s.saved.log_id == hash128{s.log->id().high, s.log->id().low});
            s.close();
        }
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        CHECK(s.advance() == 31);
    }
    SECTION("with three generations, and after a restart")
    {
        leave_checkpoints(d, 4, 3);
        service s(disk_files(d), 3);
        REQUIRE(!s.recover());
        CHECK(s.advance() == 21); // The snapshot at 31 is kept, but its position is unknown.
        CHECK(s.advance() == 41);
        CHECK(s.advance() == 54);
    }
}

TEST_CASE("checkpointer: nothing is lost while one kept snapshot is good", "[durable]")
{
    std::uint32_t const generations = GENERATE(2u, 3u);
    int const count = GENERATE(1, 2, 3, 5);
    disk d;
    leave_checkpoints(d, count, generations);
    position records = 10 * count + 3;
    // The second round damages the snapshot that was taken after a fallback.
    for (int const newest : {count, count + 1}) {
        for (int id = newest; id > 0 && id > count + 1 - static_cast<int>(generations); --id)
            if (newest == count || id == newest)
                damage_snapshot(d, id);
        service s(disk_files(d), generations);
        REQUIRE(!s.recover());
        CHECK(s.report.fell_back());
        CHECK(s.has(records));
        s.advance();
        records += 10;
        s.close();
    }
}

TEST_CASE("checkpointer: a gap between snapshot and log is an error", "[durable]")
{
    disk d;
    leave_checkpoints(d, 3);
    SECTION("all snapshots are damaged")
    {
        damage_snapshot(d, 2);
        damage_snapshot(d, 3);
        for (int start = 0; start != 2; ++start) {
            service s{disk_files(d)};
            CHECK(s.recover() == errc::acknowledged_data_lost);
            CHECK(s.has(0));
            CHECK(s.save(0) == errc::closed);
            s.close();
        }
        CHECK(service(disk_files(d), 2, "new log", 2).recover() == errc::acknowledged_data_lost);
    }
    SECTION("the snapshots are intact, but of another type")
    {
        service s{disk_files(d)};
        s.log->open();
        checkpointer<int> other(*s.log, "snapshots");
        int number = 0;
        CHECK_THROWS_WITH(other.recover(number, [](auto, auto) {}),
                          Catch::Contains(snapshot_path(3) + " is intact") &&
                              Catch::Contains(make_error_code(errc::cannot_decode).message()));
        CHECK(!s.recover());
    }
    SECTION("somebody has trimmed one record too many")
    {
        service s{disk_files(d)};
        s.log->open();
        s.log->async_trim(31, [](error_code ec) { CHECK(!ec); });
        s.run();
        CHECK(s.recover() == errc::acknowledged_data_lost);
        CHECK(s.has(0));
    }
    SECTION("the log is an old copy that ends before the snapshot")
    {
        service s(disk_files(d), 2, "old log"); // The same seed gives it the same id.
        s.log->open();
        s.append(29);
        CHECK(s.recover() == errc::acknowledged_data_lost);
    }
    SECTION("the log is another one")
    {
        service s(disk_files(d), 2, "other log", 2);
        s.log->open();
        s.append(40);
        CHECK(s.recover() == errc::wrong_log);
    }
}

TEST_CASE("checkpointer: a snapshot has the state of the call, and waits for the log", "[durable]")
{
    disk d;
    {
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        s.append(2, durability::os);
        REQUIRE(s.log->durable_position() < 2);
        std::optional<error_code> result;
        s.begin_save(2, result);
        s.begin_append(durability::os);
        s.run();
        CHECK(!result.value());
        CHECK(s.log->durable_position() >= 2);
        s.close();
    }
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    CHECK(s.has(3));
}

TEST_CASE("checkpointer: no power cut leaves a snapshot without its records", "[durable][sim]")
{
    disk d;
    position durable = 0;
    auto const check = [&](disk& left) -> std::string {
        service s(disk_files(left), 2, "log", 77);
        if (auto const ec = s.recover())
            return ec.message();
        position const last = s.log->next_position() - 1;
        return last >= durable && s.has(last) ? "" : "the state is not that of the log";
    };
    simulation::crash_search search(d, check, {by_depth(1000u, 10u, 1u), by_depth(50u, 3u, 2u), 1});
    service s(search.files());
    REQUIRE(!s.recover());
    for (int i = 0; i != 4; ++i) {
        s.append(3, durability::os);
        CHECK(!s.save(s.state.all.size()));
        durable = s.state.all.size();
    }
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
    CHECK(search.report().cuts > 40);
}

TEST_CASE("checkpointer: a checkpoint that is refused or fails trims nothing", "[durable]")
{
    disk d;
    service s{disk_files(d)};
    CHECK_THROWS_WITH(s.checkpoints->recover(s.state, [](auto, auto) {}),
                      Catch::Contains("open the log first"));
    REQUIRE(!s.recover());
    s.advance();
    s.append(1);
    CHECK(s.save(12) == errc::position_out_of_range);
    CHECK(s.save(9) == errc::position_out_of_range);
    s.state.refuses = true;
    CHECK(s.save(11) == errc::cannot_encode);
    CHECK(s.saved.detail == "not now");
    s.state.refuses = false;
    CHECK(s.log->first_position() == 1);

    std::optional<error_code> first, second;
    s.begin_save(11, first);
    s.begin_save(11, second);
    s.run();
    CHECK(!first.value());
    CHECK(second.value() == errc::overloaded);
}

TEST_CASE("checkpointer: a snapshot that cannot be written trims nothing", "[durable]")
{
    disk d;
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    s.advance();
    s.append(10);
    error_code ec;
    disk_files(d).open(snapshot_path(2), open_mode::create, ec); // Its name is taken.
    REQUIRE(!ec);
    CHECK(s.save(20));
    CHECK(s.log->first_position() == 1);
}

TEST_CASE("checkpointer: it and its log may be destroyed at any step", "[durable]")
{
    bool const log_first = GENERATE(false, true);
    for (int steps = 0;; ++steps) {
        disk d;
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        s.advance();
        s.append(1, durability::os);
        std::optional<error_code> result;
        s.begin_save(11, result);
        s.io.restart();
        for (int i = 0; i != steps; ++i)
            s.io.poll_one();
        if (result)
            break;
        log_first ? s.log.reset() : s.checkpoints.reset();
        s.run();
        REQUIRE(result);
        if (steps == 0)
            CHECK(*result == boost::asio::error::operation_aborted);
        if (log_first)
            CHECK(s.save(11) == errc::closed);
    }
}

TEST_CASE("checkpointer: cancelling ends the wait, and the checkpoint continues", "[durable]")
{
    disk d;
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    s.advance();
    boost::asio::cancellation_signal signal;
    error_code result;
    s.checkpoints->async_save(
        s.state, 10,
        boost::asio::bind_cancellation_slot(
            signal.slot(), [&](error_code ec, snapshot_info const&) { result = ec; }));
    signal.emit(boost::asio::cancellation_type::total);
    s.run();
    CHECK(result == boost::asio::error::operation_aborted);
    CHECK(s.log->first_position() == 11);
}

TEST_CASE("checkpointer: a loop that is destroyed first destroys the handler", "[durable]")
{
    temporary_directory directory;
    auto io = std::make_unique<boost::asio::io_context>();
    wal log(*io, {.directory = directory / "log"});
    checkpointer<applied_positions> checkpoints(log, directory / "snapshots");
    applied_positions state;
    log.open();
    checkpoints.recover(state, [](auto, auto) {});
    auto const calls = std::make_shared<int>(0);
    checkpoints.async_save(state, 0, [calls](error_code, snapshot_info const&) { ++*calls; });
    CHECK(calls.use_count() == 2);
    io.reset();
    CHECK(calls.use_count() == 1);
    CHECK(*calls == 0);
}

} // namespace

TEST_CASE("checkpointer: the log is not trimmed behind a snapshot that cannot be loaded",
          "[durable][sim]")
{
    disk d;
    {
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        s.state.saves_more = true;
        for (int i = 0; i != 2; ++i) {
            s.append(10);
            CHECK(s.save(s.state.all.size()) == errc::cannot_decode);
        }
        s.close();
    }
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    CHECK(s.has(20));
}

TEST_CASE("checkpointer: a deferred checkpoint saves the state as it was at the call",
          "[durable][sim]")
{
    disk d;
    {
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        s.append(10);
        auto checkpoint = s.checkpoints->async_save(s.state, 10);
        s.append(1);
        std::move(checkpoint)([](error_code ec, snapshot_info const&) { CHECK(!ec); });
        s.run();
        s.close();
    }
    service s{disk_files(d)};
    REQUIRE(!s.recover());
    CHECK(s.replayed == 1);
    CHECK(s.has(11));
}

TEST_CASE("checkpointer: a gap within the log, or at its end, is an error", "[durable][sim]")
{
    disk d;
    {
        service s{disk_files(d)};
        REQUIRE(!s.recover());
        s.append(5);
        s.log->async_truncate(3, [](error_code ec) { CHECK(!ec); });
        s.run();
        s.append(GENERATE(0, 1));
        s.close();
    }
    CHECK(service(disk_files(d)).recover() == errc::acknowledged_data_lost);
}

TEST_CASE("checkpointer: a log that trims itself is refused", "[durable]")
{
    boost::asio::io_context io;
    wal log(io, {.directory = "never opened", .retention = {.records_max = 10}});
    CHECK_THROWS_AS(checkpointer<applied_positions>(log, "snapshots"), std::invalid_argument);
}

TEST_CASE("checkpointer: pointers to the state's members survive a recovery", "[durable]")
{
    disk d;
    for (int life = 0; life != 2; ++life) {
        service s{disk_files(d)};
        s.log->open();
        checkpointer<test::kiosk> checkpoints(*s.log, "kiosk");
        test::kiosk kiosk;
        checkpoints.recover(kiosk, [](position, std::span<std::byte const>) {});
        if (life == 0) {
            s.append(1);
            kiosk.apply(5);
            checkpoints.async_save(kiosk, 1,
                                   [](error_code ec, snapshot_info const&) { CHECK(!ec); });
            s.run();
        }
        CHECK(kiosk.has(5));
    }
}

namespace {

/// A state that may have had contents before its log.
struct ledger {
    static inline int loads = 0;
    std::string names;
    std::int64_t total = 0;

    void serialize(auto& archive, unsigned)
    {
        loads += std::remove_reference_t<decltype(archive)>::is_loading::value ? 1 : 0;
        archive& names& total;
    }
};

/// The same after an upgrade that has made it shorter.
struct slim_ledger {
    std::string names;
    void serialize(auto& archive, unsigned) { archive& names; }
};

/// One life of a service whose records each add a name.
template <class State = ledger>
struct bookkeeper : service {
    explicit bookkeeper(disk& d, snapshot_options options = {}) : service(disk_files(d))
    {
        log->open();
        keeper.emplace(*log, "snapshots", std::move(options));
    }

    error_code recover()
    try {
        report = keeper->recover(book, [&](position, auto) { book.names += 'r'; });
        return {};
    } catch (boost::system::system_error const& e) {
        refusal = e.what();
        return e.code();
    }
    void add(int count)
    {
        append(count);
        book.names.append(static_cast<std::size_t>(count), 'r');
    }
    auto checkpoint() { return keeper->async_save(book, log->next_position() - 1); }
    template <class Deferred>
    error_code complete(Deferred&& operation)
    {
        std::optional<error_code> result;
        std::forward<Deferred>(operation)([&](error_code ec, snapshot_info const& info) {
            result = ec;
            saved = info;
        });
        run();
        return result.value();
    }
    error_code save() { return complete(checkpoint()); }

    std::optional<checkpointer<State>> keeper;
    State book;
    std::string refusal;
};

void remove_file(disk& d, std::string const& path)
{
    error_code ec;
    disk_files(d).remove(path, ec);
    REQUIRE(!ec);
}

std::string note_in(disk& d)
{
    error_code ec;
    for (auto const& entry : disk_files(d).list("snapshots", ec))
        if (entry.name.starts_with("first-checkpoint-"))
            return entry.name;
    return {};
}

void set_free_memory(disk& d, int mebibytes)
{
    disk_files files(d);
    error_code ec;
    files.create_directories("/proc", ec);
    auto const text = "MemAvailable: " + std::to_string(mebibytes * 1024) + " kB\n";
    detail::write_small_file(files, "/proc", "meminfo", as_bytes(text), ec);
    REQUIRE(!ec);
}

} // namespace

TEST_CASE("checkpointer: a whole log replaces the only snapshot only if it has the same data",
          "[durable][sim]")
{
    struct history {
        ledger imported;
        int records_before; ///< The checkpoint.
        bool is_lost;
    };
    auto const h =
        GENERATE(history{{}, 0, false}, history{{}, 3, false}, history{{"old", 0}, 0, true},
                 history{{"old", 0}, 3, true}, history{{"", 1000}, 0, true},
                 history{{"", 1000}, 3, false}); // It could be a count of reads.
    bool const is_deleted = GENERATE(false, true);
    bool const lacks_note = GENERATE(false, true); // As after a crash, or after version 0.6.0.
    CAPTURE(h.imported.names, h.imported.total, h.records_before, is_deleted, lacks_note);
    disk d;
    {
        bookkeeper s(d);
        REQUIRE(!s.recover());
        s.book = h.imported;
        s.add(h.records_before);
        REQUIRE(!s.save());
        s.add(5 - h.records_before);
        s.close();
    }
    if (lacks_note) {
        remove_file(d, "snapshots/" + note_in(d));
        REQUIRE(!bookkeeper(d).recover());
    }
    is_deleted ? remove_file(d, snapshot_path(1)) : damage_snapshot(d, 1);
    if (h.is_lost) {
        for (int start = 0; start != 2; ++start) { // The first one renames the snapshot.
            bookkeeper s(d);
            CHECK(s.recover() == errc::acknowledged_data_lost);
            CHECK_THAT(s.refusal, Catch::Contains("remove the file " + note_in(d)));
        }
        {
            bookkeeper importing_again(d);
            importing_again.book = h.imported;
            CHECK(!importing_again.recover());
        }
        remove_file(d, "snapshots/" + note_in(d));
    }
    bookkeeper s(d);
    CHECK(!s.recover());
    CHECK(s.book.names == "rrrrr");
}

TEST_CASE("checkpointer: a shorter type may replay the log, but not without the data before it",
          "[durable][sim]")
{
    int const records_before = GENERATE(0, 3);
    disk d;
    {
        bookkeeper s(d);
        REQUIRE(!s.recover());
        s.book.names = records_before == 0 ? "old" : "";
        s.add(records_before);
        REQUIRE(!s.save());
        s.add(1);
        s.close();
    }
    {
        bookkeeper<slim_ledger> stranger(d);
        CHECK(stranger.recover() == errc::wrong_type);
        CHECK_THAT(stranger.refusal, Catch::Contains("'ledger', not 'slim_ledger'"));
    }
    CHECK(bookkeeper<slim_ledger>(d, {.type = "slim_ledger"}).recover() ==
          (records_before == 0 ? errc::cannot_decode : error_code()));
    if (records_before == 0)
        return;
    damage_snapshot(d, 1);
    CHECK(bookkeeper<slim_ledger>(d).recover() == errc::acknowledged_data_lost);
    detail::versioned_class const raised("slim_ledger", 1, nullptr);
    CHECK(!bookkeeper<slim_ledger>(d).recover());
}

TEST_CASE("checkpointer: an old copy of the log does not replace the only snapshot",
          "[durable][sim]")
{
    disk d;
    leave_checkpoints(d, 1);
    damage_snapshot(d, 1);
    service s(disk_files(d), 2, "old log"); // The same seed gives it the same id.
    s.log->open();
    s.append(9);
    CHECK(s.recover() == errc::acknowledged_data_lost);
    CHECK_THROWS_WITH(s.checkpoints->recover(s.state, [](position, auto) {}),
                      Catch::Contains("remove the file " + note_in(d)));
    remove_file(d, "snapshots/" + note_in(d));
    CHECK(!s.recover());
}

TEST_CASE("checkpointer: a state that fits into memory only once is saved without a trial",
          "[durable][sim]")
{
    disk d;
    std::string names;
    for (int i = 0; names.size() < 5 << 20; ++i) // The first 4 MiB always stay in memory.
        names += std::to_string(i) + std::string(9973, 'x');
    bool const fits = GENERATE(false, true);
    set_free_memory(d, fits ? 100 : 4);
    {
        bookkeeper s(d);
        REQUIRE(!s.recover());
        s.book.names = names;
        ledger::loads = 0;
        auto const checkpoint = s.checkpoint();
        for (int copy = 0; copy != 2; ++copy) {
            CHECK(!s.complete(checkpoint));
            CHECK(s.saved.detail == (fits ? ""
                                          : "the trial load was skipped, because the process has 4 "
                                            "MiB left, which is too little for a second state; "
                                            "give it more memory"));
        }
        CHECK(ledger::loads == (fits ? 2 : 0));

        // Only the bytes that do not fit need the temporary file.
        error_code ec;
        disk_files(d).create_directories("snapshots/.tmp-0-checkpoint", ec);
        REQUIRE(!ec);
        CHECK(s.save().failed() == !fits);
        s.close();
    }
    bookkeeper s(d);
    REQUIRE(!s.recover());
    CHECK(!s.report.fell_back());
    CHECK((s.book.names == names));
}

namespace {

template <bool SavesLocal>
struct forgetful_ledger {
    std::string names;
    long next_id = 0;
    void serialize(auto& archive, unsigned)
    {
        archive& names;
        if (int format = 1; SavesLocal) // Its trial runs inside async_save.
            archive& format;
    }
};

} // namespace

TEST_CASE("checkpointer: a lack of memory lifts no refusal", "[durable][sim]")
{
    auto const check = []<bool SavesLocal>() {
        disk d;
        set_free_memory(d, 100);
        bookkeeper<forgetful_ledger<SavesLocal>> s(d);
        REQUIRE(!s.recover());
        s.book = {std::string(5 << 20, 'x'), 7};
        CHECK(s.save() == errc::cannot_decode);
        set_free_memory(d, 4);
        CHECK(s.save() == errc::cannot_decode);
        CHECK_THAT(s.saved.detail, Catch::Contains("'next_id'"));

        set_free_memory(d, 100);
        s.book.next_id = 0;
        CHECK(!s.save());
        set_free_memory(d, 4);
        CHECK(!s.save());
        CHECK_THAT(s.saved.detail, Catch::Contains("skipped"));
        s.close();
    };
    check.operator()<false>();
    check.operator()<true>();
}

TEST_CASE("checkpointer: without the trial, a checkpoint loads nothing", "[durable][sim]")
{
    disk d;
    bool const is_off = GENERATE(false, true);
    // The line of docs/five_components.md.
    snapshot_options const off{.trial_load = [](perdure::byte_source&) {}};
    bookkeeper s(d, is_off ? off : snapshot_options());
    REQUIRE(!s.recover());
    ledger::loads = 0;
    for (int i = 0; i != 3; ++i) {
        s.add(10);
        CHECK(!s.save());
    }
    CHECK(ledger::loads == (is_off ? 0 : 3));
    CHECK(s.log->first_position() == 21);
}

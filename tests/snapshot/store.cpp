// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include <perdure/snapshot/file.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/world/posix_calls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/core/demangle.hpp>

#include <atomic>
#include <cerrno>
#include <exception>
#include <fcntl.h>
#include <filesystem>
#include <memory>
#include <optional>
#include <sstream>
#include <system_error>
#include <thread>

namespace asio = boost::asio;
using perdure::condition;
using perdure::errc;
using perdure::error_code;
using perdure::snapshot_info;
using perdure::snapshot_store;
using namespace test;

namespace {

using state = std::map<std::string, int>;

error_code save(asio::io_context& io, snapshot_store& store, state const& s, std::uint64_t position)
{
    error_code result = errc::timed_out;
    store.async_save(s, position, [&](error_code ec, snapshot_info const&) { result = ec; });
    io.restart();
    io.run();
    return result;
}

void flip(std::string const& path, std::size_t at)
{
    auto b = read_file(path);
    b[at] ^= std::byte{1};
    write_file(path, b);
}

std::string file_of(int id)
{
    std::string const digits = std::to_string(id);
    return "snapshot-" + std::string(20 - digits.size(), '0') + digits + ".snap";
}

// A type whose decoding may fail.
struct moody {
    static inline bool refuse = false;
    static inline int refused = -1; // this value only
    int v = 0;
    template <class Archive>
    void serialize(Archive& ar, unsigned)
    {
        ar& v;
        if (Archive::is_loading::value && (refuse || v == refused))
            throw std::runtime_error("not today");
    }
};

// A directory in which nothing may be made or opened for writing.
struct unwritable : perdure::posix_calls {
    int refusal = 0;
    int open(char const* path, int flags, mode_t mode) const noexcept
    {
        return (flags & (O_CREAT | O_RDWR)) != 0 ? -refusal : posix_calls::open(path, flags, mode);
    }
};

} // namespace

TEST_CASE("snapshot_store: the newest state comes back with its position", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir / "state");
    error_code ec;
    CHECK(!store.load_newest<state>(ec).value);
    CHECK(ec == errc::no_snapshot);
    CHECK(!store.load_newest<state>().value);

    CHECK(!save(io, store, {{"a", 1}}, 10));
    CHECK(!save(io, store, {{"a", 2}}, 20));
    auto const loaded = store.load_newest<state>(ec);
    CHECK(!ec);
    CHECK(loaded.value == state{{"a", 2}});
    CHECK(loaded.info.id == 2);
    CHECK(loaded.info.position == 20);
    CHECK(!loaded.report.fell_back());
    CHECK(loaded.report.candidates == 2);
}

TEST_CASE("snapshot_store: as many generations stay as were asked for", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path(), {.generations = 3});
    for (int i = 1; i <= 6; ++i)
        CHECK(!save(io, store, {{"a", i}}, static_cast<std::uint64_t>(i)));
    error_code ec;
    CHECK(store.ids(ec) == std::vector<std::uint64_t>{4, 5, 6});
    CHECK(names_in(dir.path()) ==
          std::vector<std::string>{"LOCK", file_of(4), file_of(5), file_of(6)});
}

TEST_CASE("snapshot_store: a damaged snapshot is put aside, kept, and its id never used again",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    {
        snapshot_store store(io, dir.path());
        CHECK(!save(io, store, {{"a", 1}}, 10));
        CHECK(!save(io, store, {{"a", 2}}, 20));
    }
    flip(dir / file_of(2), 300);
    {
        snapshot_store store(io, dir.path());
        error_code ec;
        auto const loaded = store.load_newest<state>(ec);
        CHECK(!ec);
        CHECK(loaded.value == state{{"a", 1}});
        CHECK(loaded.info.position == 10);
        REQUIRE(loaded.report.passed.size() == 1);
        CHECK(loaded.report.fell_back());
        CHECK(loaded.report.passed[0].id == 2);
        CHECK(loaded.report.passed[0].reason == condition::corruption);
        CHECK(loaded.report.passed[0].put_aside);
        CHECK(names_in(dir.path()) ==
              std::vector<std::string>{"LOCK", file_of(1), file_of(2) + ".corrupt"});
        CHECK(!save(io, store, {{"a", 3}}, 30));
        CHECK(store.ids(ec) == std::vector<std::uint64_t>{1, 3});
    }
    // All bad: never a silent start from nothing, and not at the next start either.
    flip(dir / file_of(1), 10);
    flip(dir / file_of(3), 10);
    for (int start = 0; start < 2; ++start) {
        snapshot_store store(io, dir.path());
        error_code ec;
        auto const loaded = store.load_newest<state>(ec);
        CHECK(ec == errc::no_good_snapshot);
        CHECK(loaded.report.aside_before == (start == 0 ? 1 : 3));
    }
}

TEST_CASE(
    "snapshot_store: every truncation and every changed byte of the newest gives the older state",
    "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    {
        snapshot_store store(io, dir.path());
        CHECK(!save(io, store, {{"a", 1}}, 10));
        CHECK(!save(io, store, {{"a", 2}}, 20));
    }
    auto const good = read_file(dir / file_of(2));
    auto const falls_back = [&](std::span<std::byte const> damaged) {
        write_file(dir / file_of(2), damaged);
        std::filesystem::remove(dir / (file_of(2) + ".corrupt"));
        snapshot_store store(io, dir.path());
        error_code ec;
        auto const loaded = store.load_newest<state>(ec);
        return (!ec && loaded.value == state{{"a", 1}} && loaded.report.fell_back()) ||
               (ec == errc::unsupported_version && !loaded.value);
    };
    for (std::size_t n = 0; n < good.size(); ++n)
        if (!falls_back(std::span(good).first(n)))
            FAIL("truncated to " << n);
    for (std::size_t at = 0; at < good.size(); ++at) {
        auto changed = good;
        changed[at] ^= std::byte{0x55};
        if (!falls_back(changed))
            FAIL("byte " << at);
    }
}

TEST_CASE("snapshot_store: a snapshot that its type rejects stays, for the program that can read it",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    error_code ec;
    {
        snapshot_store store(io, dir.path());
        error_code done = errc::timed_out;
        for (int i = 1; i <= 2; ++i)
            store.async_save(moody{i}, 1, [&](error_code e, snapshot_info const&) { done = e; });
        io.run();
        CHECK(!done);
    }
    moody::refuse = true;
    {
        snapshot_store store(io, dir.path());
        auto const loaded = store.load_newest<moody>(ec);
        CHECK(ec == errc::no_good_snapshot);
        REQUIRE(loaded.report.passed.size() == 2);
        CHECK(loaded.report.passed[0].reason == errc::cannot_decode);
        CHECK(!loaded.report.passed[0].put_aside);
    }
    moody::refuse = false;
    {
        snapshot_store store(io, dir.path());
        auto const loaded = store.load_newest<moody>(ec);
        CHECK(!ec);
        CHECK(loaded.value->v == 2);
    }
    moody::refuse = true;
    for (int start = 1; start <= 4; ++start) {
        snapshot_store store(io, dir.path());
        auto const loaded = store.load_newest<moody>(ec);
        CHECK(ec == errc::no_good_snapshot);
        CHECK(!loaded.report.passed[0].put_aside);
    }
    moody::refuse = false;
    snapshot_store store(io, dir.path());
    CHECK(store.load_newest<moody>(ec).value->v == 2);
    CHECK(!ec);
}

TEST_CASE("snapshot_store: a snapshot that was passed over does not count as one that is kept",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    error_code ec;
    auto const save_moody = [&](snapshot_store& store, int v) {
        error_code result = errc::timed_out;
        store.async_save(moody{v}, 1, [&](error_code e, snapshot_info const&) { result = e; });
        io.restart();
        io.run();
        return result;
    };
    {
        snapshot_store store(io, dir.path());
        CHECK(!save_moody(store, 1));
        CHECK(!save_moody(store, 2));
    }
    moody::refused = 2;
    {
        snapshot_store store(io, dir.path());
        CHECK(store.load_newest<moody>(ec).value->v == 1);
        CHECK(!save_moody(store, 3));
        CHECK(store.ids(ec) == std::vector<std::uint64_t>{1, 2, 3});
    }
    flip(dir / file_of(3), 300);
    {
        // One rotten snapshot costs nothing but the way back to the one before.
        snapshot_store store(io, dir.path());
        auto const loaded = store.load_newest<moody>(ec);
        CHECK(!ec);
        REQUIRE(loaded.value);
        CHECK(loaded.value->v == 1);
        CHECK(loaded.report.passed.size() == 2);
        // It goes when it is older than all good ones that stay.
        CHECK(!save_moody(store, 4));
        CHECK(store.ids(ec) == std::vector<std::uint64_t>{1, 2, 4});
        CHECK(!save_moody(store, 5));
        CHECK(store.ids(ec) == std::vector<std::uint64_t>{4, 5});
    }
    // One that was passed over and is read after all counts again.
    moody::refused = 5;
    snapshot_store store(io, dir.path());
    CHECK(store.load_newest<moody>(ec).value->v == 4);
    moody::refused = -1;
    CHECK(store.load_newest<moody>(ec).value->v == 5);
    CHECK(!save_moody(store, 6));
    CHECK(store.ids(ec) == std::vector<std::uint64_t>{5, 6});
}

namespace {

struct stock_of_all_the_warehouses {
    int count = 7;
    void serialize(auto& archive, unsigned) { archive& count; }
};
struct debts : stock_of_all_the_warehouses {};
namespace moved {
struct stock_of_all_the_warehouses : debts {};
} // namespace moved

} // namespace

TEST_CASE("snapshot_store: without a type, another class's snapshot is refused", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    error_code ec;
    {
        snapshot_store store(io, dir.path());
        store.async_save(stock_of_all_the_warehouses{5}, [](error_code, snapshot_info const&) {});
        io.run();
        CHECK_THAT(store.load_newest<debts>(ec).info.detail, Catch::Contains(".type = \"debts\""));
        CHECK(ec == errc::wrong_type);
        CHECK(store.load_newest<moved::stock_of_all_the_warehouses>().value.value().count == 5);
    }
    snapshot_store renamed(io, dir.path(), {.type = "debts"});
    CHECK(renamed.load_newest<debts>().value.value().count == 5);
}

TEST_CASE("snapshot_store: by default, a value that cannot be loaded replaces no snapshot",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    bool const has_trials = GENERATE(true, false);
    perdure::snapshot_options options;
    if (!has_trials)
        options.trial_load = [](perdure::byte_source&) {};
    snapshot_store store(io, dir.path(), options);
    moody::refused = 2;
    for (int const last : {1, 2, 2}) {
        std::vector<moody> v(400'000); // Two chunks.
        v.back().v = last;
        store.async_save(v, [=](error_code ec, snapshot_info const& info) {
            bool const is_refused = has_trials && last == 2;
            CHECK(ec == (is_refused ? error_code(errc::cannot_decode) : error_code()));
            CHECK((info.detail.find("not today") != std::string::npos) == is_refused);
        });
        io.restart();
        io.run();
    }
    error_code ec;
    CHECK(store.load_newest<std::vector<moody>>(ec).value.has_value() == has_trials);
    moody::refused = -1;
}

namespace {

/// Its trial waits for the test, and then checks all its bytes.
struct slowly_tried {
    static inline std::atomic<bool> may_load = false, is_refused = false, was_intact = false;
    static constexpr std::size_t size = 3 << 20;
    std::string bytes;

    template <class Archive>
    void serialize(Archive& ar, unsigned)
    {
        if (Archive::is_loading::value)
            may_load.wait(false);
        ar& bytes;
        if (Archive::is_saving::value)
            return;
        was_intact = bytes == std::string(size, 'x');
        if (is_refused)
            throw std::runtime_error("not today");
    }
};

} // namespace

TEST_CASE("snapshot_store: chunks are written during their trial, and count only after it",
          "[snapshot][asio]")
{
    using namespace std::chrono_literals;
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    auto const expected = GENERATE(error_code(), error_code(errc::cannot_decode),
                                   error_code(asio::error::operation_aborted));
    slowly_tried::may_load = slowly_tried::was_intact = false;
    slowly_tried::is_refused = expected == errc::cannot_decode;
    auto const bytes_on_disk = [&] {
        std::uintmax_t sum = 0;
        for (auto const& file : std::filesystem::directory_iterator(dir.path()))
            sum += file.file_size();
        return sum;
    };

    std::optional<error_code> result;
    asio::cancellation_signal cancel;
    store.async_save(slowly_tried{std::string(slowly_tried::size, 'x')},
                     asio::bind_cancellation_slot(
                         cancel.slot(), [&](error_code ec, snapshot_info const&) { result = ec; }));
    for (int i = 0; i != 1000 && bytes_on_disk() < slowly_tried::size; ++i)
        io.run_for(10ms);
    io.run_for(30ms);
    CHECK(bytes_on_disk() >= slowly_tried::size);
    CHECK(!result);
    CHECK(!std::filesystem::exists(dir / file_of(1)));

    if (expected == asio::error::operation_aborted) {
        cancel.emit(asio::cancellation_type::terminal);
        io.run_for(30ms);
    }
    slowly_tried::may_load = true;
    slowly_tried::may_load.notify_all();
    io.run();
    CHECK(result == expected);
    CHECK(slowly_tried::was_intact);
    CHECK(std::filesystem::exists(dir / file_of(1)) == !expected);
    CHECK((bytes_on_disk() >= slowly_tried::size) == !expected);
}

TEST_CASE("snapshot_store: what a trial load cannot read back is not saved", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(
        io, dir.path(),
        {.generations = 2, .trial_load = perdure::trial_load_of<std::vector<moody>>()});
    error_code ec;
    snapshot_info info;
    auto const save_up_to = [&](int last) {
        std::vector<moody> v(400'000); // Two chunks.
        v.back().v = last;
        store.async_save(v, 1, [&](error_code e, snapshot_info i) {
            ec = e;
            info = std::move(i);
        });
        io.restart();
        io.run();
    };
    save_up_to(1);
    CHECK(!ec);
    CHECK(info.detail.empty());
    save_up_to(2);
    CHECK(!ec);
    moody::refused = 3;
    for (int i = 0; i != 3; ++i) {
        save_up_to(3);
        CHECK(ec == errc::cannot_decode);
        CHECK(info.id == 0);
        CHECK(info.detail ==
              "not today (in " + boost::core::demangle(typeid(moody).name()) + ", at byte 1600012)");
    }
    // The older ones stay, and nothing is left of the others.
    CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK", file_of(1), file_of(2)});
    auto const loaded = store.load_newest<std::vector<moody>>(ec);
    CHECK(!ec);
    CHECK(!loaded.report.fell_back());
    CHECK(loaded.value->back().v == 2);
    moody::refused = -1;
    save_up_to(3);
    CHECK(!ec);
    CHECK(info.id == 6);
}

TEST_CASE("snapshot_store: snapshots that wait for their trial do not replace good ones", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path(),
                         {.generations = 2, .trial_load = perdure::trial_load_of<moody>()});
    std::vector<error_code> results;
    auto const begin_save = [&](int v) {
        moody value;
        value.v = v;
        store.async_save(value, 1, [&](error_code e, snapshot_info const&) { results.push_back(e); });
    };
    auto const finish = [&] {
        results.clear();
        io.restart();
        io.run();
        return results;
    };
    begin_save(1);
    begin_save(2);
    CHECK(finish() == std::vector<error_code>(2));

    // The store publishes all three before it settles the first trial.
    moody::refused = 3;
    for (int i = 0; i != 3; ++i)
        begin_save(3);
    CHECK(finish() == std::vector<error_code>(3, make_error_code(errc::cannot_decode)));
    moody::refused = -1;
    CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK", file_of(1), file_of(2)});

    // Snapshots that pass their trials do replace them.
    for (int v = 4; v != 7; ++v)
        begin_save(v);
    CHECK(finish() == std::vector<error_code>(3));
    CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK", file_of(7), file_of(8)});
}

TEST_CASE("snapshot_store: an error of the type is told in words", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    struct link {
        std::vector<link> next;
        void serialize(perdure::portable_oarchive& ar, unsigned) { ar& next; }
        void serialize(perdure::portable_iarchive& ar, unsigned) { ar& next; }
    };
    link chain;
    for (int i = 0; i != 1000; ++i) {
        link outer;
        outer.next.push_back(std::move(chain));
        chain = std::move(outer);
    }
    int completed = 0;
    store.async_save(chain, [&](error_code ec, snapshot_info const& info) {
        CHECK(ec == errc::too_large);
        CHECK(ec == condition::corruption);
        CHECK(ec.message().find("archive_limits::depth_max") != std::string::npos);
        CHECK(info.detail.find("depth_max is 1000") != std::string::npos);
        CHECK(info.detail.find("link, at byte") != std::string::npos);
        ++completed;
    });
    io.run();
    CHECK(completed == 1);
}

#if defined(__linux__)
TEST_CASE("snapshot_store: removing the lock file admits no second writer", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store first(io, dir.path()), second(io, dir.path());
    REQUIRE(!save(io, first, {{"a", 1}}, 10));
    REQUIRE(std::filesystem::remove(dir / "LOCK"));
    CHECK(save(io, second, {{"b", 2}}, 20) == errc::locked);
}
#endif

TEST_CASE("snapshot_store: reading needs no right to write", "[snapshot][asio]")
{
    using world = perdure::basic_system_world<unwritable>;
    temporary_directory const dir;
    {
        asio::io_context io;
        snapshot_store store(io, dir.path());
        REQUIRE(!save(io, store, {{"a", 1}}, 10));
    }
    std::filesystem::remove(dir / "LOCK");
    int const refusal = GENERATE(EROFS, EACCES, ENOSPC);
    CAPTURE(refusal);
    asio::io_context io;
    perdure::basic_snapshot_store<world> store(world(io, unwritable{{}, refusal}), dir.path());
    error_code ec;
    auto const loaded = store.load_newest<state>(ec);
    CHECK(!ec);
    CHECK(loaded.value == state{{"a", 1}});
    store.async_save(state{}, 20, [&](error_code e, snapshot_info const&) { ec = e; });
    io.run();
    CHECK(ec);
    CHECK(ec != errc::cannot_encode);
    CHECK(names_in(dir.path()) == std::vector<std::string>{file_of(1)});
}

TEST_CASE("snapshot_store: a snapshot that ended two loads is put aside before it is touched",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    {
        snapshot_store store(io, dir.path());
        CHECK(!save(io, store, {{"a", 1}}, 10));
        CHECK(!save(io, store, {{"a", 2}}, 20));
    }
    // What two processes that crashed in serialize leave behind.
    write_file(dir / "snapshot-00000000000000000002.attempt-1", {});
    write_file(dir / "snapshot-00000000000000000002.attempt-2", {});
    snapshot_store store(io, dir.path());
    error_code ec;
    auto const loaded = store.load_newest<state>(ec);
    CHECK(loaded.value == state{{"a", 1}});
    REQUIRE(loaded.report.passed.size() == 1);
    CHECK(loaded.report.passed[0].crashed_before);
    CHECK(loaded.report.passed[0].put_aside);
    CHECK(names_in(dir.path()) ==
          std::vector<std::string>{"LOCK", file_of(1), file_of(2) + ".corrupt"});
}

TEST_CASE("snapshot_store: marks are counted one by one, and only those that are there are removed",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    std::string const stem = "snapshot-00000000000000000001";
    {
        snapshot_store store(io, dir.path());
        CHECK(!save(io, store, {{"a", 1}}, 10));
    }
    // As nobody leaves them: numbers with gaps, and names that are no marks.
    write_file(dir / (stem + ".attempt-4294967295"), {});
    write_file(dir / (stem + ".attempt-01"), {});
    write_file(dir / (stem + ".attempt-2x"), {});
    write_file(dir / (stem + ".attempt-"), {});
    {
        snapshot_store store(io, dir.path());
        error_code ec;
        auto const loaded = store.load_newest<state>(ec);
        CHECK(loaded.value == state{{"a", 1}});
        CHECK(!loaded.report.fell_back());
        CHECK(!std::filesystem::exists(dir / (stem + ".attempt-4294967295")));
    }
    write_file(dir / (stem + ".attempt-4000000000"), {});
    snapshot_store store(io, dir.path());
    for (int i = 2; i <= 3; ++i)
        CHECK(!save(io, store, {{"a", i}}, 10));
    CHECK(names_in(dir.path()) ==
          std::vector<std::string>{"LOCK", stem + ".attempt-", stem + ".attempt-01",
                                   stem + ".attempt-2x", file_of(2), file_of(3)});
}

TEST_CASE("snapshot_store: a stranger's name does not use up the ids", "[snapshot][asio]")
{
    for (std::string const stray :
         {"snapshot-18446744073709551614.bak", "snapshot-18446744073709551614.snap",
          "snapshot-18446744073709551615.pack", "snapshot-04611686018427387905.attempt-1",
          "snapshot-00000000000000000099.snap.bak", "snapshot-00000000000000000099"}) {
        CAPTURE(stray);
        temporary_directory const dir;
        asio::io_context io;
        write_file(dir / stray, {});
        for (int i = 1; i <= 3; ++i) {
            snapshot_store store(io, dir.path());
            CHECK(!save(io, store, {{"a", i}}, 10));
            CHECK(store.load_newest<state>().value == state{{"a", i}});
            CHECK(store.load_newest<state>().info.id == static_cast<std::uint64_t>(i));
        }
        CHECK(std::filesystem::exists(dir / stray));
    }
    // One with the last id is believed, and nothing is saved where it would not be found again.
    temporary_directory const dir;
    asio::io_context io;
    write_file(dir / "snapshot-04611686018427387904.snap.corrupt", {});
    snapshot_store store(io, dir.path());
    CHECK(save(io, store, {{"a", 1}}, 10) == errc::too_large);
}

TEST_CASE("snapshot_store: leftovers of killed saves are cleaned, and a directory has one store",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    write_file(dir / ".tmp-1-snapshot-00000000000000000001.snap", hex({1, 2, 3}));
    snapshot_store store(io, dir.path());
    CHECK(!save(io, store, {}, 1));
    CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK", file_of(1)});
    snapshot_store second(io, dir.path());
    CHECK(save(io, second, {}, 1) == errc::locked);
    error_code ec;
    static_cast<void>(second.load_newest<state>(ec));
    CHECK(ec == errc::locked);
}

TEST_CASE("snapshot_store: a snapshot of another type or log is refused and not passed over",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    {
        snapshot_store store(io, dir.path(), {.type = "mine", .log_id = {0, 5}});
        CHECK(!save(io, store, {{"a", 1}}, 10));
    }
    error_code ec;
    {
        snapshot_store store(io, dir.path(), {.type = "other"});
        CHECK(!store.load_newest<state>(ec).value);
        CHECK(ec == errc::wrong_type);
    }
    {
        snapshot_store store(io, dir.path(), {.type = "mine", .log_id = {0, 6}});
        static_cast<void>(store.load_newest<state>(ec));
        CHECK(ec == errc::wrong_log);
    }
    {
        snapshot_store store(io, dir.path(), {.type = "mine"});
        CHECK(store.load_newest<state>(ec).value);
        CHECK(!ec);
        CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK", file_of(1)});
        CHECK(!save(io, store, {{"b", 2}}, 20));
    }
    {
        // One that names no log is read, as from programs that did not say it.
        snapshot_store store(io, dir.path(), {.type = "mine", .log_id = {0, 6}});
        CHECK(store.load_newest<state>(ec).value == state{{"b", 2}});
        CHECK(!ec);
    }
    {
        snapshot_store store(io, dir.path());
        CHECK(!save(io, store, {{"c", 3}}, 30));
    }
    {
        // So is one that names no type.
        snapshot_store store(io, dir.path(), {.type = "mine"});
        CHECK(store.load_newest<state>(ec).value == state{{"c", 3}});
        CHECK(!ec);
    }
}

TEST_CASE("snapshot_store: bytes that the caller serialized are kept as they are",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    bytes big(3'000'000);
    for (std::size_t i = 0; i < big.size(); ++i)
        big[i] = static_cast<std::byte>(i * 7 / 3);
    error_code ec = errc::timed_out;
    snapshot_info saved;
    store.async_save_bytes(big, 5, [&](error_code e, snapshot_info info) {
        ec = e;
        saved = std::move(info);
    });
    io.run();
    CHECK(!ec);
    CHECK(saved.chunks == 3);
    auto const loaded = store.load_newest<bytes>(ec, perdure::bytes_codec{});
    CHECK(!ec);
    CHECK((loaded.value == big));
    CHECK(loaded.info == saved);
    static_cast<void>(store.load_newest<bytes>(ec));
    CHECK(ec == errc::wrong_type);
}

TEST_CASE("snapshot_store: the value is encoded at once, and may change afterwards",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    state s{{"a", 1}};
    store.async_save(s, 1, [](error_code ec, snapshot_info const&) { CHECK(!ec); });
    s["a"] = 2;
    io.run();
    CHECK(store.load_newest<state>().value == state{{"a", 1}});
}

TEST_CASE("snapshot_store: works with coroutines, futures and deferred operations",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    state const s{{"a", 1}};
    bool done = false;
    asio::co_spawn(
        io,
        [&]() -> asio::awaitable<void> {
            auto const info = co_await store.async_save(s, 1);
            CHECK(info.id == 1);
            auto const loaded = co_await store.async_load_newest<state>();
            CHECK(loaded.value == s);
            done = true;
        },
        [](std::exception_ptr e) {
            if (e)
                std::rethrow_exception(e);
        });
    io.run();
    CHECK(done);
    auto future = store.async_save(s, 2, asio::use_future);
    io.restart();
    io.run();
    CHECK(future.get().id == 2);
    auto operation = store.async_save(s, 3);
    io.restart();
    io.run();
    error_code ec;
    CHECK(store.ids(ec).back() == 2); // not yet started
    std::move(operation)([](error_code e, snapshot_info const& info) {
        CHECK(!e);
        CHECK(info.id == 3);
    });
    io.restart();
    io.run();
    CHECK(store.ids(ec).back() == 3);
}

TEST_CASE("snapshot_store: a cancelled save publishes nothing and leaves nothing",
          "[snapshot][asio]")
{
    for (auto type : {asio::cancellation_type::terminal, asio::cancellation_type::partial,
                      asio::cancellation_type::total}) {
        temporary_directory const dir;
        asio::io_context io;
        snapshot_store store(io, dir.path());
        asio::cancellation_signal signal;
        error_code result;
        store.async_save_bytes(
            bytes(5'000'000), 1,
            asio::bind_cancellation_slot(
                signal.slot(), [&](error_code ec, snapshot_info const&) { result = ec; }));
        io.run_one();
        signal.emit(type);
        io.run();
        CHECK(result == asio::error::operation_aborted);
        CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK"});
        error_code ec;
        CHECK(store.ids(ec).empty());
    }
}

TEST_CASE("snapshot_store: destroying the store ends its saves", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    error_code result;
    {
        snapshot_store store(io, dir.path());
        store.async_save_bytes(bytes(5'000'000), 1,
                               [&](error_code ec, snapshot_info const&) { result = ec; });
    }
    io.run();
    CHECK(result == asio::error::operation_aborted);
    CHECK(names_in(dir.path()) == std::vector<std::string>{"LOCK"});
}

TEST_CASE("snapshot_store: loop and store are destroyed in any order, at any step of a save",
          "[snapshot][asio]")
{
    for (int steps = 0; steps < 12; ++steps)
        for (bool loop_first : {false, true}) {
            temporary_directory const dir;
            auto io = std::make_unique<asio::io_context>();
            auto store = std::make_unique<snapshot_store>(*io, dir.path());
            auto const witness = std::make_shared<int>(0);
            store->async_save_bytes(bytes(5'000'000), 1,
                                    [witness](error_code, snapshot_info const&) {});
            for (int i = 0; i < steps; ++i)
                io->run_one();
            if (loop_first)
                io.reset();
            store.reset();
            io.reset();
            CHECK(witness.use_count() == 1);
        }
}

TEST_CASE("snapshot_store: a handler runs on its executor and never inline", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    asio::thread_pool other(1);
    snapshot_store store(io, dir.path());
    std::thread::id ran;
    bool inline_call = true;
    store.async_save(state{}, 1,
                     asio::bind_executor(other, [&](error_code ec, snapshot_info const&) {
                         CHECK(!ec);
                         CHECK(!inline_call);
                         ran = std::this_thread::get_id();
                     }));
    inline_call = false;
    io.run();
    other.join();
    CHECK(ran != std::thread::id());
    CHECK(ran != std::this_thread::get_id());
}

TEST_CASE("snapshot_store: saves from a strand of a loop with four threads", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::thread_pool pool(4);
    auto const strand = asio::make_strand(pool);
    auto store = std::make_unique<snapshot_store>(asio::any_io_executor(strand), dir.path());
    std::atomic<int> saved{0};
    for (int i = 0; i < 20; ++i)
        asio::post(strand, [&, i] {
            store->async_save(state{{"i", i}}, static_cast<std::uint64_t>(i),
                              [&](error_code ec, snapshot_info const&) {
                                  if (!ec)
                                      ++saved;
                              });
        });
    pool.join();
    CHECK(saved == 20);
    CHECK(store->load_newest<state>().value == state{{"i", 19}});
}

TEST_CASE("snapshot_store: bad options are named", "[snapshot][asio]")
{
    asio::io_context io;
    try {
        snapshot_store store(io, "x", {.generations = 1});
        FAIL("not refused");
    } catch (std::invalid_argument const& e) {
        CHECK(std::string(e.what()).find("generations is 1") != std::string::npos);
    }
}

TEST_CASE("snapshot_store: without a directory it is refused", "[snapshot][asio]")
{
    asio::io_context io;
    CHECK_THROWS_AS(snapshot_store(io, ""), std::invalid_argument);
}

namespace {

/// The store as a durable state uses it.
struct store_of_log {
    struct result {
        error_code ec;
        std::uint64_t id = 0;
        perdure::snapshot_report report;
    };
    using positions = std::vector<std::uint64_t>;

    temporary_directory const dir;
    asio::io_context io;
    std::shared_ptr<perdure::detail::snapshot_engine> engine;

    /// With snapshots 1 to 3, at positions 10 to 30.
    store_of_log()
    {
        snapshot_store store(io, dir.path(), {.generations = 3});
        for (int i = 1; i <= 3; ++i)
            REQUIRE(!save(io, store, {{"a", i}}, 10 * static_cast<std::uint64_t>(i)));
    }
    result run(std::shared_ptr<perdure::detail::snapshot_load> const& operation)
    {
        result r;
        operation->waiting.push(
            [&](error_code ec, snapshot_info const& info, perdure::snapshot_report const& report) {
                r = {ec, info.id, report};
            });
        operation->start();
        io.restart();
        io.run();
        return r;
    }
    result start(std::uint64_t log_start = 0)
    {
        engine = nullptr;
        engine = perdure::detail::make_snapshot_engine(
            perdure::detail::erase_source<perdure::system_world>(io), dir.path(),
            {.generations = 3});
        using loader = perdure::detail::value_loader<state, perdure::portable_codec>;
        return run(
            engine->load_for_log(std::make_shared<loader>(perdure::portable_codec{}), log_start));
    }
    void interrupt(int id, int times) const
    {
        for (int n = 1; n <= times; ++n)
            write_file(dir / (file_of(id).substr(0, 29) + ".attempt-" + std::to_string(n)), {});
    }
};

} // namespace

TEST_CASE("snapshots of a log: a load changes nothing until it is settled", "[snapshot][asio]")
{
    store_of_log s;
    flip(s.dir / file_of(3), 300);
    auto const before = names_in(s.dir.path());
    auto const loaded = s.start();
    CHECK(loaded.id == 2);
    CHECK(!loaded.report.passed.at(0).put_aside);
    CHECK(names_in(s.dir.path()) == before);
    CHECK(s.engine->kept() == store_of_log::positions{10, 20});

    CHECK(s.run(s.engine->settle()).report.passed.at(0).put_aside);
    CHECK(std::filesystem::exists(s.dir / (file_of(3) + ".corrupt")));

    state const value;
    perdure::portable_codec const codec;
    for (std::uint64_t const position : {40U, 50U}) {
        auto const saving = s.engine->save(perdure::detail::value_to_save(value, codec), nullptr);
        saving->waiting.push([](error_code ec, snapshot_info const&) { CHECK(!ec); });
        saving->start(position, codec.id(), codec.version());
        s.io.restart();
        s.io.run();
    }
    CHECK(s.engine->kept() == store_of_log::positions{20, 40, 50});

    // Closing cancels a save, and frees the directory although the object lives.
    auto const saving = s.engine->save(perdure::detail::value_to_save(value, codec), nullptr);
    saving->waiting.push([](error_code, snapshot_info const&) {});
    saving->start(60, codec.id(), codec.version());
    std::vector<std::uint64_t> ids;
    error_code ec;
    s.engine->close([&] { ids = snapshot_store(s.io, s.dir.path()).ids(ec); });
    s.io.restart();
    s.io.run();
    CHECK(ids == std::vector<std::uint64_t>{2, 4, 5});
}

TEST_CASE("snapshots of a log: interrupted loads cost no snapshot", "[snapshot][asio]")
{
    store_of_log s;
    s.interrupt(3, 2);
    SECTION("an older one is preferred, and the newer one stays")
    {
        CHECK(s.start().id == 2);
        auto const report = s.run(s.engine->settle()).report;
        CHECK(report.passed.at(0).crashed_before);
        CHECK(!report.passed.at(0).put_aside);
        CHECK(s.engine->kept() == store_of_log::positions{10, 20});
    }
    SECTION("unless the log does not reach it")
    {
        CHECK(s.start(21).id == 3);
    }
    SECTION("or the state cannot be recovered from it")
    {
        for (std::uint64_t const id : {2U, 2U, 1U, 1U, 3U})
            CHECK(s.start().id == id);
        CHECK(!s.run(s.engine->settle()).report.fell_back());
        CHECK(names_in(s.dir.path()).size() == 4); // No mark is left.
        CHECK(s.engine->kept() == store_of_log::positions{10, 20, 30});
    }
    SECTION("without a log too, if all were interrupted")
    {
        s.interrupt(2, 2);
        s.interrupt(1, 2);
        CHECK(snapshot_store(s.io, s.dir.path()).load_newest<state>().info.id == 3);
        CHECK(names_in(s.dir.path()).size() == 4);
    }
}

TEST_CASE("snapshot_store: a new store follows one that was destroyed at any step of a save",
          "[snapshot][asio]")
{
    for (bool const blocking : {false, true})
        for (int steps = 0; steps != 8; ++steps) {
            CAPTURE(blocking, steps);
            temporary_directory const dir;
            asio::io_context io;
            perdure::snapshot_options const options{.trial_load = perdure::trial_load_of<state>()};
            snapshot_store store(io, dir.path(), options);
            REQUIRE(!save(io, store, {{"a", 1}}, 10));
            store.async_save(state{{"a", 2}}, 20, [](error_code, snapshot_info const&) {});
            io.restart();
            for (int i = 0; i != steps; ++i)
                io.run_one();
            store = snapshot_store(io, dir.path(), options);
            if (blocking)
                CHECK(store.load_newest<state>().value);
            CHECK(!save(io, store, {{"a", 3}}, 30));
            CHECK(store.load_newest<state>().value == state{{"a", 3}});
            CHECK(names_in(dir.path()).size() == 3);
        }
}

TEST_CASE("snapshot_store: a type that is short of descriptors condemns no snapshot",
          "[snapshot][asio]")
{
    struct opens_files : perdure::portable_codec {
        static void decode(perdure::byte_source&, state&)
        {
            throw std::system_error(std::make_error_code(std::errc::too_many_files_open));
        }
    };
    store_of_log s;
    error_code ec;
    auto const loaded = snapshot_store(s.io, s.dir.path()).load_newest<state>(ec, opens_files{});
    CHECK(ec == boost::system::errc::too_many_files_open);
    CHECK(!loaded.report.fell_back());
}

TEST_CASE("snapshot_store: blocking loads keep pointers to the value's members", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    kiosk saved;
    saved.apply(5);
    store.async_save(saved, [](error_code ec, snapshot_info const&) { CHECK(!ec); });
    io.run();
    CHECK(store.load_newest<kiosk>().value.value().has(5));
    CHECK(perdure::load<kiosk>(dir / file_of(1)).has(5));
}

TEST_CASE("snapshot_store: a blocking call may follow a cancellation at once", "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    REQUIRE(!save(io, store, {{"a", 1}}, 1));
    asio::cancellation_signal signal;
    std::uint64_t loaded = 0;
    store.async_save_bytes(
        bytes(10), 2,
        asio::bind_cancellation_slot(signal.slot(), [&](error_code ec, snapshot_info const&) {
            CHECK(ec == asio::error::operation_aborted);
            loaded = store.load_newest<state>().info.id;
        }));
    signal.emit(asio::cancellation_type::terminal);
    io.restart();
    io.run();
    CHECK(loaded == 1);
}

TEST_CASE("snapshot_store: a snapshot that the program cannot read is named, with the reason",
          "[snapshot][asio]")
{
    temporary_directory const dir;
    asio::io_context io;
    auto const intact = dir / file_of(2) + " is intact, but this program cannot read it: ";
    error_code ec;
    {
        snapshot_store store(io, dir.path(), {.type = "names"});
        REQUIRE(!save(io, store, {}, 1));
        REQUIRE(!save(io, store, {}, 2));
        auto const expected = intact + "the archive ends within a value (in " +
                              boost::core::demangle(typeid(kiosk::till).name()) + ", at byte 8)";
        auto const loaded = store.load_newest<kiosk>(ec);
        CHECK(loaded.info.detail == expected);
        std::ostringstream printed;
        printed << loaded.report;
        CHECK_THAT(printed.str(), Catch::Contains(expected));
        CHECK_THROWS_WITH(store.load_newest<kiosk>(), Catch::Contains(expected));
        CHECK_THROWS_WITH(perdure::load<kiosk>(dir / file_of(2)), Catch::Contains(expected));
    }
    snapshot_store other(io, dir.path(), {.type = "sums"});
    other.async_load_newest<state>([&](error_code e, auto const&) { ec = e; });
    io.restart();
    io.run();
    CHECK_THAT(ec.what(), Catch::Contains(intact + "its type is 'names', not 'sums'"));
}

TEST_CASE("snapshot_store: a load decodes from the file, and notices damage even then",
          "[snapshot][asio]")
{
    // It damages the second chunk after it has got the first, and hides the exception.
    struct rotting : perdure::bytes_codec {
        std::string path;
        void decode(perdure::byte_source& source, bytes&) const
        try {
            source.next();
            if (source.rest() != 0)
                flip(path, (1 << 20) + 1000);
            source.next();
        } catch (std::exception const&) {
        }
    };
    temporary_directory const dir;
    asio::io_context io;
    snapshot_store store(io, dir.path());
    for (auto const size : {1U, (1U << 20) + 2000}) {
        store.async_save_bytes(bytes(size), 0, [](error_code e, auto const&) { CHECK(!e); });
        io.restart();
        io.run();
    }
    rotting const codec{{}, dir / file_of(2)};
    error_code ec;
    SECTION("a store")
    {
        auto const loaded = store.load_newest<bytes>(ec, codec);
        CHECK(loaded.info.id == 1);
        REQUIRE(loaded.report.passed.size() == 1);
        CHECK(loaded.report.passed[0].reason == errc::checksum_mismatch);
        CHECK(loaded.report.passed[0].put_aside);
        CHECK(loaded.report.passed[0].detail.empty());
    }
    SECTION("one file")
    {
        static_cast<void>(perdure::load<bytes>(codec.path, ec, {}, codec));
        CHECK(ec == errc::checksum_mismatch);
    }
}

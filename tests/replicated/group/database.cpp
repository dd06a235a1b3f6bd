// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// States in a database, mostly on real threads and files. tests/search/database.cpp has the power
// cuts.

#include "support/catch.hpp"
#include "support/hex.hpp"
#include "support/model_database.hpp"
#include "support/simulated_group.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/replicated/detail/clients/client_calls.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>
#include <thread>

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using database_model::insert;
using database_model::table;
using perdure::errc;
using perdure::error_code;
using rows = std::vector<std::uint64_t>;
using member = perdure::replicated<table, insert>;

struct database_fixture {
    temporary_directory directory;
    std::atomic<bool> has_fault = false;
    std::mutex brake;
    boost::asio::io_context io;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work{
        io.get_executor()};
    std::optional<perdure::durable<table, insert>> state;

    // Of the last operation.
    std::optional<error_code> result;
    perdure::durable_report report;
    std::uint64_t number = 0;
    rows found;

    void run_until(std::function<bool()> const& is_done)
    {
        for (auto const end = std::chrono::steady_clock::now() + 2min; !is_done();
             io.run_one_for(10ms))
            if (std::chrono::steady_clock::now() > end)
                FAIL("it takes too long");
    }
    auto done()
    {
        return [this](error_code ec, auto const&...) { result = ec; };
    }
    template <class T>
    auto into(T& place)
    {
        return [this, &place](error_code ec, T const& value) {
            result = ec;
            place = value;
        };
    }
    error_code wait()
    {
        run_until([this] { return result.has_value(); });
        return *std::exchange(result, std::nullopt);
    }

    auto factory()
    {
        return [this](perdure::state_use) {
            return table{[this](database_model::journal& data) {
                std::lock_guard const lock(brake);
                data.has_fault = has_fault;
            }};
        };
    }
    error_code open(std::string const& name = "a")
    {
        close();
        state.emplace(io, perdure::durable_options{.directory = directory / name}, factory());
        state->async_open(into(report));
        return wait();
    }
    void close()
    {
        if (state) {
            state->async_close(done());
            wait();
        }
    }
    error_code add(std::uint64_t row, insert::ending then = insert::succeeds)
    {
        insert const c{row, then};
        state->async_execute_once(std::to_string(row), c, into(number));
        return wait();
    }
    void add_and_trim(std::uint64_t first)
    {
        for (auto row = first; row != first + 3; ++row) {
            REQUIRE(!add(row));
            state->async_snapshot(done());
            REQUIRE(!wait());
        }
    }
    rows read(auto& from)
    {
        from.async_query(&table::rows, into(found));
        REQUIRE(!wait());
        return found;
    }
    void copy(std::string const& from, std::string const& to)
    {
        close();
        fs::remove_all(directory / to);
        fs::copy(directory / from, directory / to, fs::copy_options::recursive);
    }
    std::map<std::string, std::string> files() const
    {
        std::map<std::string, std::string> all;
        for (auto const& e : fs::recursive_directory_iterator(directory / "a"))
            if (std::ostringstream bytes;
                e.is_regular_file() && e.path().filename() != perdure::wal_format::lock_name) {
                bytes << std::ifstream(e.path(), std::ios::binary).rdbuf();
                all[e.path().string()] = bytes.str();
            }
        return all;
    }
};

/// Its query waits for the brake.
struct slow_table : table {
    static inline std::mutex brake;
    static inline std::atomic<int> reports = 0;
    int report() const
    {
        std::lock_guard const lock(brake);
        return ++reports;
    }
    static constexpr std::tuple queries{&slow_table::report};
};

/// A copy of one file, which has the bytes "ab".
auto frozen_ab(char const* name)
{
    auto const read = [](std::uint64_t offset, std::span<std::byte> out) {
        std::copy_n(perdure::as_bytes("ab").data() + offset, out.size(), out.data());
    };
    return std::make_shared<perdure::detail::frozen_database>(
        perdure::embedded_database::frozen_copy(1, {name, 2, read}));
}

/// Notes removals and syncs. Its listings are sorted, so they begin with the hidden files.
struct noting_files : perdure::posix_files<> {
    std::vector<std::string>* calls = nullptr;

    auto list(std::string const& path, error_code& ec)
    {
        auto all = posix_files::list(path, ec);
        std::ranges::sort(all, {}, &perdure::directory_entry::name);
        return all;
    }
    void remove(std::string const& path, error_code& ec)
    {
        calls->push_back("remove " + fs::path(path).filename().string());
        posix_files::remove(path, ec);
    }
    void sync_directory(std::string const& path, error_code& ec)
    {
        calls->push_back("sync " + fs::path(path).filename().string());
        posix_files::sync_directory(path, ec);
    }
};

/// A group whose member 1 has a command in its database that its log does not know as committed.
/// Member 3 lacks entries that only a copy can replace. All machines are down.
struct database_ahead : simulated_group<> {
    using simulated = perdure::basic_replicated<table, insert, perdure::simulation::world>;
    perdure::log_index last = 0; ///< The position of that command.

    database_ahead()
    {
        install(3, [](perdure::simulation::world const& w, perdure::replicated_options const& o) {
            auto const m = std::make_shared<simulated>(w, o);
            m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
            return m;
        });
        machines.run_for(3s);
        REQUIRE(!error_of([&](auto done) { at(1).async_hand_over(1, done); }));
        machines.kill(name(3));
        for (std::uint64_t row = 1; row != 6; ++row) {
            REQUIRE(!add(row));
            if (row == 3)
                REQUIRE(!error_of([&](auto done) { at(1).async_snapshot(done); }));
        }
        last = at(1).status().applied;
        machines.kill(name(1));
        machines.kill(name(2));
    }

    simulated& at(perdure::member_id id) const { return *process_of<simulated>(id); }
    error_code add(std::uint64_t row)
    {
        return error_of([&](auto done) { at(1).async_execute(insert{row}, done); });
    }
    void restart_without_member_2()
    {
        machines.restart(name(1));
        machines.restart(name(3));
        machines.run_for(10s);
        REQUIRE(at(1).status().leader == 1);
    }
};

} // namespace

TEST_CASE("database: a local fault is no result, and a restart applies only the missing commands")
{
    database_fixture f;
    REQUIRE(!f.open());
    f.add_and_trim(1);
    CHECK(!f.add(4));
    CHECK(f.add(5, insert::throws) == errc::apply_threw);
    insert const refused{6, insert::throws}, later{8};
    f.state->async_execute_once({9, 1}, refused, f.into(f.number));
    CHECK(f.wait() == errc::apply_threw);
    f.has_fault = true;
    CHECK(f.add(7) == errc::log_failed);
    CHECK(f.state->problems().at(0).text.find("a page cannot be read") != std::string::npos);
    f.has_fault = false;

    REQUIRE(!f.open());
    CHECK(f.report.commands_replayed == 1);
    for (std::uint64_t const row : {1U, 4U}) {
        CHECK(!f.add(row));
        CHECK(f.number == row);
    }
    CHECK(f.add(5, insert::throws) == errc::apply_threw);
    CHECK(f.add(5) == errc::key_reused);
    f.state->async_execute_once({9, 2}, later, f.into(f.number));
    CHECK(!f.wait());
    CHECK(f.read(*f.state) == rows{1, 2, 3, 4, 7, 8});

    f.add_and_trim(10);
    f.add_and_trim(20);
    f.state->async_query(
        [](table const& t) -> std::uint64_t { return t.data.stored_notes().size(); },
        f.into(f.number));
    CHECK(!f.wait());
    CHECK(f.number == 3); // The header, and the results since the older of two snapshots.
}

TEST_CASE("database: commands wait for no sync of the database, and a snapshot does")
{
    database_fixture f;
    REQUIRE(!f.open());
    auto const syncs = [&] {
        f.state->async_query([](table const& t) -> std::uint64_t { return t.data.sync_count; },
                             f.into(f.number));
        REQUIRE(!f.wait());
        return f.number;
    };
    auto const before = syncs();
    for (std::uint64_t row = 1; row != 10; ++row)
        REQUIRE(!f.add(row));
    CHECK(syncs() == before);
    f.state->async_snapshot(f.done());
    REQUIRE(!f.wait());
    CHECK(syncs() == before + 1);
}

TEST_CASE("database: a single state refuses one that does not fit, and changes nothing")
{
    database_fixture f;
    REQUIRE(!f.open("other"));
    REQUIRE(!f.add(1));
    REQUIRE(!f.open());
    REQUIRE(!f.add(1));
    f.copy("a", "old");
    REQUIRE(!f.open());
    f.add_and_trim(2);
    f.copy("a", "fork");
    REQUIRE(!f.open("fork"));
    REQUIRE(!f.add(50));
    REQUIRE(!f.open());
    REQUIRE(!f.add(5));
    f.copy("a", "right");
    f.copy("a", "ahead");
    REQUIRE(!f.open("ahead"));
    REQUIRE(!f.add(6));
    fs::create_directories(f.directory / "missing/database");
    database_model::create(perdure::detail::any_files(perdure::posix_files<>()),
                           f.directory / "unused/database", 1);

    for (std::string const name : {"missing", "old", "ahead", "other", "fork", "unused"}) {
        f.copy(name + "/database", "a/database");
        auto const before = f.files();
        auto const ec = f.open();
        INFO(name << ": " << ec.what());
        bool const is_own = name == "missing" || name == "old" || name == "ahead";
        CHECK(ec == (is_own ? errc::acknowledged_data_lost : errc::wrong_log));
        CHECK(ec.what().find("a/database") != std::string::npos);
        CHECK((f.files() == before));
    }
    f.copy("right/database", "a/database");
    REQUIRE(!f.open());
    CHECK(f.read(*f.state) == rows{1, 2, 3, 4, 5});
}

TEST_CASE("database: a member that fails to open leaves its database in place")
{
    database_fixture f;
    std::optional<member> alone;
    auto const open = [&](unsigned port) {
        perdure::replicated_options const o{.directory = f.directory / "a",
                                            .self = 1,
                                            .members = {{1, "127.0.0.1:" + std::to_string(port)}},
                                            .patience = 100s};
        alone.emplace(f.io, o).async_open(f.done());
        return f.wait();
    };
    REQUIRE(!open(0));
    for (insert c; c.row != 4; ++c.row) {
        alone->async_execute_once(std::to_string(c.row), c, f.into(f.number));
        REQUIRE(!f.wait());
        alone->async_snapshot(f.done());
        REQUIRE(!f.wait());
    }
    alone->async_close(f.done());
    REQUIRE(!f.wait());
    fs::remove_all(f.directory / "a/snapshots");
    auto const before = f.files().at(f.directory / "a/database/rows");
    boost::asio::ip::tcp::acceptor const taken(f.io, {boost::asio::ip::address_v4::loopback(), 0});
    CHECK(open(taken.local_endpoint().port()).failed());
    CHECK((f.files().at(f.directory / "a/database/rows") == before));
    REQUIRE(!open(0));
    f.run_until([&] { return fs::exists(f.directory / "a/database/aside/rows"); });
}

TEST_CASE("database: files that were put aside stay until a copy has replaced them")
{
    temporary_directory const work;
    perdure::detail::database_files disk(perdure::detail::any_files(perdure::posix_files<>()),
                                         work / "a", 5);
    auto const has = [&](char const* name) { return fs::exists(work / "a/database/" + name); };
    auto const add = [&](char const* name) { std::ofstream(work / "a/database/" + name) << 1; };
    auto const put_aside = [&](char const* name) {
        add(name);
        disk.begin_replacing({}, true);
        disk.end_replacing({});
        CHECK(!has(name));
    };

    // An error interrupts the move, and the next opening takes the database for missing.
    fs::create_directories(work / "a/database/aside/first");
    add("first");
    CHECK_THROWS(disk.begin_replacing({}, true));
    fs::remove(work / "a/database/aside/first");
    disk.begin_replacing({}, disk.exists());
    disk.end_replacing({});
    CHECK(has("aside/first"));

    put_aside("second");
    put_aside("third");
    CHECK((has("aside/first") && !has("aside/later/second") && has("aside/later/third")));

    auto copy = disk.begin_unpacking();
    disk.add_file(copy, "fetched");
    disk.begin_replacing(copy, false);
    disk.end_replacing(copy);
    CHECK(has("aside/first"));
    put_aside("fetched");
    put_aside("fourth");
    CHECK((!has("aside/first") && has("aside/fetched") && has("aside/later/fourth")));
}

TEST_CASE("database: files that were put aside count as replaced until all of them are gone")
{
    temporary_directory const work;
    std::vector<std::string> calls;
    perdure::detail::database_files disk(perdure::detail::any_files(noting_files{{}, &calls}),
                                         work / "a", 5);
    fs::create_directories(work / "a/database/aside");
    for (auto const* const name : {"new", "aside/.replaced", "aside/old"})
        std::ofstream(work / "a/database/" + name) << 1;
    disk.begin_replacing({}, true);
    std::vector<std::string> const in_order{"remove old", "sync aside", "remove .replaced"};
    CHECK(!std::ranges::search(calls, in_order).empty());
}

TEST_CASE("database: a group begins with an existing one, and a stuck member limits its backlog")
{
    database_fixture f;
    database_model::create(perdure::detail::any_files(perdure::posix_files<>()),
                           f.directory / "a/database", 7);
    REQUIRE(!f.open());
    perdure::replicated_options o{.directory = f.directory / "1",
                                  .self = 1,
                                  .members = {{1, "127.0.0.1:0"}},
                                  .patience = 100s};
    perdure::async_found_group(f.io, *f.state, o, f.done());
    REQUIRE(!f.wait());
    member first(f.io, o);
    first.async_open(f.done());
    REQUIRE(!f.wait());

    o.directory = f.directory / "2";
    o.self = 2;
    o.members = {{1, first.address()}, {2, "127.0.0.1:0"}};
    member second(f.io, o, f.factory());
    second.async_open(f.done());
    REQUIRE(!f.wait());
    first.async_add_member(2, second.address(), perdure::member_role::observer, f.done());
    REQUIRE(!f.wait());
    CHECK(f.read(second) == rows{7});

    perdure::replicated_client<table, insert> client(
        f.io, {.members = {{1, first.address()}}, .patience = 100s});
    client.async_query (&table::rows)(f.into(f.found));
    CHECK(!f.wait());
    CHECK(f.found == rows{7});

    // Both members have this loop, which would stand still if `apply` ran on it.
    std::unique_lock stuck(f.brake);
    insert const large{8, insert::succeeds, std::string(900'000, 'b')};
    auto const received = [&] { return second.status().members.at(1).length; };
    auto const before = received();
    for (std::uint64_t n = 1; n <= 90; ++n) {
        first.async_execute(large, f.into(f.number));
        REQUIRE(!f.wait());
        f.run_until([&] { return n > 75 || received() >= before + n; });
    }
    CHECK(received() < before + 85);
    second.async_execute(large, f.into(f.number));
    CHECK(f.wait() == errc::overloaded);
    stuck.unlock();
    CHECK(f.read(second).size() == 91);
}

TEST_CASE("database: a member reports a client's slow query, and skips a cancelled one")
{
    namespace message = perdure::detail::client_message;
    database_fixture f;
    perdure::replicated<slow_table, insert> only(f.io, {.directory = f.directory / "1",
                                                        .self = 1,
                                                        .members = {{1, "127.0.0.1:0"}},
                                                        .patience = 100s,
                                                        .network = {.silence_max = 100s}});
    only.async_open(f.done());
    REQUIRE(!f.wait());
    perdure::peer_link client(
        f.io, {.self = 9, .peers = {{1, only.address()}}, .silence_max = 100s, .guest = true});
    client.open();
    auto const send = [&](std::vector<std::byte> const& bytes) {
        f.run_until([&] { return !client.try_send(1, bytes); });
    };
    auto const query = [&](std::uint64_t number) {
        perdure::memory_sink arguments;
        perdure::portable_codec{}.encode(std::tuple<>(), arguments);
        send(message::encode(
            message::request{message::kind::query, number, {}, 0, arguments.bytes()}));
    };
    auto const cancel = [&](std::uint64_t number) {
        send(perdure::detail::encode_fields(message::kind::cancel, number));
    };
    perdure::peer_message m;
    auto const receive = [&](message::kind what) {
        f.run_until([&] {
            return client.try_receive(m) && m.bytes.front() == static_cast<std::byte>(what);
        });
        return std::span<std::byte const>(m.bytes).subspan(1);
    };
    auto const probe_until = [&](bool can_serve, rows const& running) {
        f.run_until([&] {
            send(message::encode(message::probe()));
            auto const r =
                message::decode_probe_response(receive(message::kind::probe_response)).value();
            return r.can_serve == can_serve && r.running == running &&
                   r.is_querying != running.empty();
        });
    };

    slow_table::reports = 0;
    std::unique_lock stuck(slow_table::brake);
    query(1);
    probe_until(true, {1});
    query(2);
    SECTION("a command waits behind it")
    {
        only.async_execute(insert{1}, f.done());
        probe_until(false, {1});
    }
    SECTION("it outlasts its cancellation") {}
    cancel(2);
    cancel(1);
    probe_until(false, {});
    stuck.unlock();
    query(3);
    CHECK(message::decode_answer(receive(message::kind::answer)).value().number == 3);
    CHECK(slow_table::reports == 2);
    probe_until(true, {});
}

TEST_CASE("database: a restarted leader sends a copy to the member that its next commit needs")
{
    database_ahead g;
    g.restart_without_member_2();
    REQUIRE(!g.add(6));
    auto const read = [&](auto done) { g.at(3).async_query(&table::rows, done); };
    CHECK(g.wait_for<rows>(read).second == rows{1, 2, 3, 4, 5, 6});
}

TEST_CASE("database: a backup's next copy waits while a member fetches one")
{
    using namespace perdure;
    database_ahead g;
    g.restart_without_member_2();
    auto const stored = std::make_shared<memory_objects>();
    backup_options how{.every = 100ms, .keep_for = 4s};
    how.unix_time_ms = [&] { return static_cast<std::uint64_t>(g.machines.now() / 1ms); };
    basic_backup<simulation::world> backup(
        g.machines.world_of("a"), g.at(1), [stored] { return memory_backend(stored); }, how);
    REQUIRE(!g.error_of([&](auto done) { backup.async_open(done); }));
    std::set<std::string> copies;
    std::uint64_t row = 10;
    auto const new_copies = [&](std::function<void()> const& each_second) {
        auto const before = copies.size();
        for (int i = 0; i != 6; ++i) {
            each_second();
            REQUIRE(!g.add(++row));
            g.machines.run_for(1s);
            for (auto const& object : stored->objects)
                if (object.first.find(".snap") != std::string::npos)
                    copies.insert(object.first);
        }
        return copies.size() - before;
    };
    g.add_idle_machine("reader");
    basic_peer_link<simulation::world> reader(g.machines.world_of("reader"),
                                              {.self = 2, .peers = {g.listed[0]}});
    reader.open();
    auto const fetch = [&] {
        CHECK(!reader.try_send(1, encode(detail::group_message::snapshot_ask{.reaching = 1})));
    };
    CHECK(new_copies([] {}) != 0);
    new_copies(fetch); // A copy may have begun.
    CHECK(new_copies(fetch) == 0);
    CHECK(new_copies([] {}) != 0);
}

TEST_CASE("database: one with other commands than the leader's log commits nothing")
{
    using perdure::detail::database_header;
    database_ahead g;
    database_model::journal data;
    data.open(
        perdure::detail::any_files(perdure::simulation::disk_files(g.machines.disk(g.name(1)))),
        "state/database", false);
    auto header = database_header::decode(data.notes().at(database_header::key));
    REQUIRE(header.applied.last == g.last);
    ++header.applied.hash;
    data.begin();
    data.put_note(database_header::key, perdure::as_text(header.encode()));
    data.commit();
    data.close();

    g.restart_without_member_2();
    CHECK(g.at(1).status().chosen == g.last - 1);
}

TEST_CASE(
    "database: other data is found at its command, outlasts restarts, and ends with a new copy")
{
    using simulated = database_ahead::simulated;
    bool is_faulty = true;
    std::string events;
    simulated_group<> g;
    g.install(3, [&](perdure::simulation::world const& w, perdure::replicated_options o) {
        o.storage.on_event = [&](perdure::durable_event const& e) { events += e.detail; };
        auto const spoil = [differs = is_faulty && o.self == 3](database_model::journal& data) {
            if (differs && data.rows.back() == 13)
                data.rows.back() = 99; // The result stays the same.
        };
        auto const m =
            std::make_shared<simulated>(w, o, [spoil](perdure::state_use) { return table{spoil}; });
        m->async_open([](error_code ec, auto const&) { CHECK(!ec); });
        return m;
    });
    auto const add = [&](std::uint64_t from, std::uint64_t to) {
        auto& first = *g.process_of<simulated>(1);
        for (auto row = from; row <= to; ++row)
            REQUIRE(!g.error_of([&](auto done) { first.async_execute(insert{row}, done); }));
        return first.status().applied;
    };
    auto const views = [&] {
        g.machines.run_for(10s);
        rows all;
        for (perdure::member_id id = 1; id != 4; ++id)
            for (auto const& m : g.process_of<simulated>(id)->status().members)
                all.push_back(m.differs);
        return all;
    };
    auto const third_since = [](std::uint64_t at) { return rows{0, 0, at, 0, 0, at, at, at, 0}; };
    CHECK(views() == third_since(0));
    auto const spoiled = add(1, 13);
    add(14, 40);
    CHECK(views() == third_since(spoiled));
    CHECK_THAT(events,
               Catch::Contains("member 3 has other data after command " + std::to_string(spoiled) +
                               ", and had the same after command " + std::to_string(spoiled - 1)));

    auto const read = [&](auto done) {
        g.process_of<simulated>(3)->async_query(&table::rows, done);
    };
    is_faulty = false;
    for (auto const* machine : {"a", "b", "c"}) {
        g.machines.kill(machine);
        g.machines.restart(machine);
    }
    g.machines.run_for(500ms);
    CHECK(g.wait_for<rows>(read).first == perdure::errc::unavailable);
    CHECK(views() == third_since(0));
    CHECK(g.wait_for<rows>(read).second.at(12) == 13);
}

TEST_CASE("database: a client for reports waits briefly for a follower, and asks it first")
{
    using perdure::detail::client_calls;
    client_calls calls({.prefers_followers = true}, 1);
    perdure::detail::member_probes probes(500ms);
    std::map<std::uint64_t, perdure::member_id> first_asked;
    perdure::time_point now{};
    auto const asked = [&](std::uint64_t call) {
        auto const send = [&](std::uint64_t number, perdure::member_id to, auto const&) {
            first_asked.emplace(number, to);
            return error_code();
        };
        calls.step(now, probes, send, [](auto&&...) {});
        return first_asked.contains(call) ? first_asked[call] : 0;
    };
    calls.welcomed(1, 1);
    auto const alone = calls.add(client_calls::kind::query, now);
    CHECK(asked(alone) == 0);
    now += 500ms;
    CHECK(asked(alone) == 1);
    auto const report = calls.add(client_calls::kind::query, now);
    CHECK(asked(report) == 0);
    calls.welcomed(2, 1);
    CHECK(asked(report) == 2);
    CHECK(asked(calls.add(client_calls::kind::command, now)) == 1);
}

TEST_CASE("database: one command or query that hangs is a problem until it ends")
{
    database_fixture f;
    bool const is_query = GENERATE(false, true);
    auto const kind = perdure::problem_kind::database_stalled;
    bool is_reported = false;
    perdure::replicated_options o{.directory = f.directory / "a",
                                  .self = 1,
                                  .members = {{1, "127.0.0.1:0"}},
                                  .patience = 100s};
    o.storage.log.stall_after = 20ms;
    o.storage.on_health = [&](perdure::health_event const& e) {
        if (e.problem.kind == kind)
            is_reported = e.kind == perdure::health_event_kind::problem;
    };
    auto const check = [&](auto& state) {
        state.async_open(f.done());
        REQUIRE(!f.wait());
        f.read(state);
        f.run_until([&] { return !is_reported; });
        std::unique_lock stuck(f.brake);
        insert const c{1};
        auto const slow = [&f](table const&) -> std::uint64_t {
            std::lock_guard const lock(f.brake);
            return 0;
        };
        if (is_query)
            state.async_query(slow, f.into(f.number));
        else
            state.async_execute(c, f.into(f.number));
        f.run_until([&] { return is_reported; });
        CHECK(perdure::detail::find_problem(state.problems(), kind) != nullptr);
        stuck.unlock();
        CHECK(!f.wait());
        f.run_until([&] { return !is_reported; });
    };
    member alone(f.io, o, f.factory());
    check(alone);
    alone.async_close(f.done());
    CHECK(!f.wait());
    o.storage.directory = f.directory / "b";
    perdure::durable<table, insert> single(f.io, o.storage, f.factory());
    check(single);
}

TEST_CASE("database: the destructor waits for one query, and not for those after it")
{
    database_fixture f;
    REQUIRE(!f.open());
    f.read(*f.state); // The opening's last job would split the queries.
    constexpr int count = 3000;
    std::atomic<int> begun = 0;
    auto const slow = [&begun](table const&) {
        std::this_thread::sleep_for(10ms);
        return ++begun;
    };
    int answers = 0;
    for (int i = 0; i != count; ++i)
        f.state->async_query(slow, [&answers](error_code, int) { ++answers; });
    f.run_until([&] { return begun > 1; }); // The first has a job to itself.
    f.state.reset();
    CHECK(begun < count);
    f.run_until([&] { return answers == count; });
}

TEST_CASE("database: combinations that cannot keep their promise are refused")
{
    boost::asio::io_context io;
    using single = perdure::durable<table, insert>;
    perdure::durable_options reading{.directory = "unused"}, fetching = reading;
    reading.log.read_only = true;
    fetching.lost_ranges = [](auto&&...) {};
    CHECK_THROWS_AS(single(io, reading), std::invalid_argument);
    CHECK_THROWS_AS(single(io, fetching), std::invalid_argument);
    member const first(io, {.directory = "unused", .self = 1, .members = {{1, "127.0.0.1:0"}}});
    CHECK_THROWS_AS(member(first, "second"), std::invalid_argument);
}

TEST_CASE("database: notes and copies have the documented bytes")
{
    using namespace perdure::detail;
    CHECK(hex(database_header{{1, 2}, {3, 4}, {5, 6}, 7}.encode()) ==
          "0101000000000000000200000000000000030000000000000004000000000000000500000000000000060000"
          "0000000000"
          "0700000000000000");
    std::vector<std::byte> note;
    noted_result{true, "ab"}.append_to(note, 9);
    CHECK(hex(note) == "090000000000000001020000006162");

    database_image image(nullptr);
    image.commands = {1, 2};
    auto const copy_of = [&](char const* name) {
        image.frozen = frozen_ab(name);
        perdure::memory_sink sink;
        perdure::portable_oarchive archive(sink);
        image.save(archive);
        archive.flush();
        return hex(sink.bytes());
    };
    auto const bytes = copy_of("f");
    INFO(bytes);
    CHECK(bytes.ends_with("504552445552454201000000000000000200000000000000016602000000616200"));
    CHECK_THROWS(copy_of("../f"));
}

TEST_CASE("database: an offer arrives in any parts, and an opening finishes its installation")
{
    using namespace perdure::detail;
    database_fixture f;
    auto const loading = std::make_shared<database_loading>();
    auto const restart = [&]() -> database_files& {
        return loading->files.emplace(perdure::detail::any_files(perdure::posix_files<>()),
                                      f.directory / "a", 5);
    };
    database_model::create(restart().files(), f.directory / "a/database", 1);
    database_offer offer(loading, frozen_ab("f"), {1, 2}, {std::byte{7}, std::byte{8}});
    std::vector<std::byte> bytes(100);
    bytes.resize(offer.read(0, bytes));
    CHECK(hex(bytes) == "000000001d00000001000000000000000200000000000000"
                        "0100000066020000000000000061620708");

    std::string checkpoint;
    auto const receive = [&](std::size_t size) {
        auto const to = std::make_shared<arriving_offer>(
            erase_source<perdure::system_world>(f.io), loading, [] {},
            [&](error_code ec, std::span<std::byte const> rest) {
                f.result = ec;
                checkpoint = hex(rest);
            });
        for (std::size_t i = 0; i != size; ++i) {
            to->add(std::span(bytes).subspan(i, 1), i + 1 == size);
            f.io.run_one_for(1ms);
        }
        return f.wait();
    };
    CHECK(receive(bytes.size() - 3) == errc::truncated);
    CHECK(!restart().has_incoming());
    loading->check = [](std::string const& path, auto const&) {
        if (fs::file_size(path) == 2)
            throw_if(errc::malformed, path);
    };
    CHECK(receive(bytes.size()) == errc::malformed);
    CHECK(!restart().has_incoming());
    loading->check = nullptr;
    REQUIRE(!receive(bytes.size()));
    CHECK(checkpoint == "0708");
    CHECK(!restart().find_received({1, 3}));
    database_files::unpacked copy;
    for (int interruptions = 0; interruptions != 3; ++interruptions) {
        auto& disk = restart();
        copy = disk.find_received({1, 2}).value();
        disk.begin_replacing(copy, false);
        CHECK(!disk.exists());
    }
    loading->files->end_replacing(copy);
    CHECK(f.files().at(f.directory / "a/database/f") == "ab");
    CHECK(!fs::exists(f.directory / "a/database/rows"));
    CHECK(!restart().find_received({1, 2}));

    fs::resize_file(f.directory / "a/database/f", 300 << 20);
    CHECK_THROWS(offer.read(0, bytes));
    CHECK(loading->has_outgrown_offer);
}

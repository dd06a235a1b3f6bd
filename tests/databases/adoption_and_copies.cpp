// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Real databases that a service already has, with groups, standbys and backups.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "support/thrown.hpp"
#include <perdure/backup.hpp>
#include <perdure/durable/rocksdb.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/standby.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/world/loop_thread.hpp>
#include <perdure/world/posix_files.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using boost::asio::use_future;

/// A text that commands append to. One type has both databases, so that the templates compile once.
struct text {
    static constexpr bool exactly_once = true;
    static inline bool is_in_sqlite = true;
    static inline char const* sql_of_module = ""; ///< It stands for that of a version of SQLite.
    static inline std::atomic<bool> has_extension = true; ///< For the next connection.
    static inline std::atomic<char const*> complaint = "bad";

    static void extend(sqlite3* db)
    {
        auto const create = [db](char const* name, auto run) {
            sqlite3_create_function(db, name, 0, SQLITE_UTF8, nullptr, run, nullptr, nullptr);
        };
        create("complain", [](sqlite3_context* c, int, sqlite3_value**) {
            sqlite3_result_error(c, complaint, -1);
        });
        if (!has_extension)
            return;
        create("one", [](sqlite3_context* c, int, sqlite3_value**) { sqlite3_result_int(c, 1); });
        sqlite3_create_collation(db, "equal", SQLITE_UTF8, nullptr,
                                 [](void*, int, void const*, int, void const*) { return 0; });
    }

    perdure::embedded_database& database()
    {
        return is_in_sqlite ? sql.database() : keys.database();
    }

    std::string apply(std::string const& more)
    {
        if (more == "module") {
            auto const run = [](sqlite3_context* c, int, sqlite3_value**) {
                sqlite3_exec(sqlite3_context_db_handle(c), sql_of_module, nullptr, nullptr,
                             nullptr);
            };
            sqlite3_create_function(sql.db(), "module", 0, SQLITE_UTF8, nullptr, run, nullptr,
                                    nullptr);
            sql.execute("SELECT module()");
        }
        if (more == "careless")
            sqlite3_exec(sql.db(), "UPDATE t SET v = 'half'; mistake", nullptr, nullptr, nullptr);
        if (more == "limited")
            sqlite3_progress_handler(
                sql.db(), 1, [](void*) { return 1; }, nullptr);
        if (is_in_sqlite && more.starts_with("token"))
            sql.execute("UPDATE t SET v = v || hex(randomblob(8)) || strftime('%Y%f')");
        else if (more.starts_with("SQL "))
            sql.execute_script(more.substr(4));
        else if (more.starts_with("RAW "))
            sqlite3_exec(sql.db(), more.c_str() + 4, nullptr, nullptr, nullptr);
        else if (is_in_sqlite)
            sql.execute("UPDATE t SET v = v || ?", more);
        else
            keys.batch().Put("v", read() + more);
        if (more.starts_with("undone"))
            sql.roll_back_command();
        if (more == "bad")
            throw std::runtime_error("refused");
        return read();
    }
    std::string read() const
    {
        return (is_in_sqlite ? sql.value<std::string>("SELECT v FROM t") : keys.get("v")).value();
    }

    perdure::sqlite_state sql{perdure::sqlite_options{.schema = "CREATE TABLE t AS SELECT 'a' AS v",
                                                      .on_open = &extend,
                                                      .hash = perdure::sqlite_row_hash()}};
    perdure::rocksdb_state keys;
};
using single = perdure::durable<text, std::string>;
using member = perdure::replicated<text, std::string>;

/// Makes a database with the text "a", without perdure. RocksDB has it only in its own log.
void create_database(std::string const& directory)
{
    fs::create_directories(directory);
    if (text::is_in_sqlite) {
        sqlite3* db = nullptr;
        sqlite3_open((directory + "/state.sqlite").c_str(), &db);
        sqlite3_exec(db,
                     "CREATE TABLE t AS SELECT 'a' AS v; CREATE VIEW w AS SELECT sqlite_version()",
                     nullptr, nullptr, nullptr);
        sqlite3_close(db);
        return;
    }
    rocksdb::Options options;
    options.create_if_missing = true;
    std::unique_ptr<rocksdb::DB> db;
#if ROCKSDB_MAJOR >= 10
    REQUIRE(rocksdb::DB::Open(options, directory, &db).ok());
#else
    rocksdb::DB* opened = nullptr;
    REQUIRE(rocksdb::DB::Open(options, directory, &opened).ok());
    db.reset(opened);
#endif
    REQUIRE(db->Put({}, "v", "a").ok());
}

struct service {
    explicit service(bool is_in_sqlite)
    {
        text::is_in_sqlite = is_in_sqlite;
        text::has_extension = true;
        create_database(work / "first/database");
    }
    service(service const&) = delete;
    service& operator=(service const&) = delete;
    ~service()
    {
        loop.join();
        while (!objects.empty())
            objects.pop_back();
    }

    template <class T, class... Arguments>
    T& open(Arguments&&... arguments)
    {
        auto const made =
            std::make_shared<T>(loop.get_executor(), std::forward<Arguments>(arguments)...);
        objects.push_back(made);
        made->async_open(use_future).get();
        return *made;
    }
    perdure::durable_options in(char const* name) const { return {.directory = work / name}; }

    temporary_directory work;
    std::atomic<std::uint64_t> unix_ms = 1'000'000;
    perdure::loop_thread loop;
    std::vector<std::shared_ptr<void>> objects;
};

std::string append(auto& state, std::string const& more)
{
    return state.async_execute_once(more.substr(0, 9), more, use_future).get();
}

bool soon(std::function<bool()> const& holds)
{
    for (int i = 0; i != 3000; ++i, std::this_thread::sleep_for(20ms))
        if (holds())
            return true;
    return false;
}

TEST_CASE("An existing database becomes a durable state, and then a group that grows")
{
    service s(GENERATE(true, false));
    auto& alone = s.open<single>(s.in("first"));
    std::vector<std::future<std::string>> batch;
    for (std::string const more : {"b", "c", "bad", "d"})
        batch.push_back(alone.async_execute_once(more, more, use_future));
    CHECK_THROWS(batch[2].get());
    CHECK(batch[3].get() == "abcd");

    perdure::replicated_options o{
        .directory = s.work / "1", .self = 1, .members = {{1, "127.0.0.1:0"}}, .patience = 100s};
    perdure::async_found_group(s.loop.get_executor(), alone, o, use_future).get();
    alone.async_close(use_future).get();
    o.members.push_back({2, ""});
    auto& first = s.open<member>(o);
    CHECK(append(first, "b") == "ab");
    std::string const large(900'000, 'e');
    first.async_execute(large, use_future).get();
    REQUIRE(soon([&] { // It displaces the copy that has founded the group.
        return !(test::thrown([&] { first.async_snapshot(use_future).get(); }) %
                 make_error_code(perdure::errc::overloaded).message());
    }));

    o.directory = s.work / "2";
    o.self = 2;
    o.members = {{1, first.address()}, {2, "127.0.0.1:0"}};
    auto& second = s.open<member>(o);
    first.async_add_member(2, second.address(), perdure::member_role::voter, use_future).get();
    CHECK(append(second, "c") == "abc");
    CHECK((second.async_query(&text::read, use_future).get() == "abcd" + large));
    auto const drawn = second.async_execute(std::string("token"), use_future).get();
    CHECK((first.async_query(&text::read, use_future).get() == drawn));
    if (text::is_in_sqlite) { // The main file changes again once the offer has ended.
        auto const size = [&] { return fs::file_size(s.work / "1/database/state.sqlite"); };
        auto const frozen = size();
        first.async_execute(large, use_future).get();
        CHECK(soon([&] {
            test::thrown const ignored([&] { first.async_snapshot(use_future).get(); });
            return size() > frozen;
        }));
    }
    second.async_close(use_future).get();
    for (auto const& file : fs::directory_iterator(s.work / "2/snapshots"))
        CHECK(file.file_size() < 10'000);
}

TEST_CASE("A standby gets a copy of an existing database, follows it, and takes over")
{
    service s(GENERATE(true, false));
    auto& first = s.open<single>(s.in("first"));
    append(first, "b");
    auto& primary = s.open<perdure::primary>(
        first, perdure::primary_options{.self = 1, .listen = "127.0.0.1:0", .standbys = {{2, ""}}});
    auto& second = s.open<perdure::standby<text, std::string>>(perdure::standby_options{
        .directory = s.work / "second", .primary = primary.address(), .primary_id = 1, .self = 2});
    second.async_reach(2, use_future).get();
    CHECK_THROWS(append(first, "bad"));
    append(first, "c");
    first.async_close(use_future).get();
    second.async_promote(use_future).get();
    CHECK(append(*second, "b") == "ab");
    CHECK(append(*second, "d") == "abcd");
    CHECK_NOTHROW(append(*second, "token"));
}

TEST_CASE("After an upgrade, a replay refuses the same SQL and draws the same values")
{
    service s(true);
    auto const command = perdure::archive_command_codec<std::string>::encode("token 1");
    auto const unstamped = perdure::detail::encode_durable_record({.command = command});
    perdure::posix_files<> files;
    perdure::error_code ec;
    perdure::detail::write_log(
        files, {.directory = s.work / "new/log"}, {1, 2}, 1, 7,
        [&](auto&& add, perdure::error_code&) { add(unstamped); }, ec);
    REQUIRE(!ec);

    auto o = s.in("new");
    o.wall_clock = [] { return std::int64_t{1'000'000'000'000'000'000}; };
    auto& upgraded = s.open<single>(o);
    std::vector<std::future<std::string>> batch; // The failure repeats the earlier ones.
    for (std::string const more : {"token", "token", "bad", "b"})
        batch.push_back(upgraded.async_execute(more, use_future));
    auto const drawn = batch[3].get();
    CHECK(drawn == batch[1].get() + 'b');
    CHECK(drawn.substr(17, 10) == "200140.000");
    CHECK(drawn.substr(1, 16) != drawn.substr(27, 16));
    upgraded.async_close(use_future).get();

    fs::remove_all(s.work / "new/database");
    CHECK(append(s.open<single>(s.in("new")), "c") == drawn + 'c');
}

TEST_CASE("A replay fails if another SQLite runs a refused pragma, and repeats other failures")
{
    service s(true);
    text::sql_of_module = "";
    auto& first = s.open<single>(s.in("new"));
    CHECK_THROWS(append(first, "SQL PRAGMA CACHE_SPILL = 0"));
    CHECK_THROWS_WITH(append(first, "careless"), Catch::Contains("keep_writes()"));
    CHECK(append(first, "module") == "amodule");
    first.async_close(use_future).get();

    fs::remove_all(s.work / "new/database");
    text::sql_of_module = "PRAGMA cache_spill = 0";
    CHECK_THROWS_WITH(s.open<single>(s.in("new")), Catch::Contains("another version of SQLite"));
    text::sql_of_module = "PRAGMA cache_spill";
    CHECK(append(s.open<single>(s.in("new")), "b") == "amoduleb");
}

TEST_CASE("A replay fails if SQL fails that once succeeded, and the right program then opens")
{
    auto const command = GENERATE(as<std::string>(), "SQL UPDATE t SET v = v || one()",
                                  "RAW UPDATE t SET v = v || one()",
                                  "SQL UPDATE t SET v = v || ('x' = v COLLATE equal)");
    int const later = GENERATE(0, 1, 9000); // The last command has no record of its effect.
    CAPTURE(command, later);
    service s(true);
    auto o = s.in("new");
    o.snapshot_every_bytes = 0;
    auto& first = s.open<single>(o);
    // In one batch with the command, so that the record of its effect comes late.
    boost::asio::post(s.loop.get_executor(), use_future([&] {
                          for (int i = 0; i < later; ++i)
                              first.async_execute(i == 0 ? command : std::string(),
                                                  boost::asio::detached);
                      }))
        .get();
    first.async_query(&text::read, use_future).get();
    first.async_execute(later == 0 ? command : std::string(), use_future).get();
    first.async_close(use_future).get();

    fs::remove_all(s.work / "new/database");
    text::has_extension = false;
    for (int attempt = 0; attempt != 2; ++attempt)
        CHECK_THROWS_WITH(s.open<single>(o), Catch::Contains("the SQL of command 1 "));
    text::has_extension = GENERATE(false, true);
    o.accepts_changed_results = !text::has_extension;
    CHECK(append(s.open<single>(o), "b") == (text::has_extension ? "a1b" : "ab"));
}

TEST_CASE("A replay repeats the failures of the first run, whatever their words")
{
    service s(true);
    for (std::string const expected : {"ab", "abb", "abbb"}) {
        auto& state = s.open<single>(s.in("new"));
        CHECK(state.async_execute(std::string("b"), use_future).get() == expected);
        CHECK_THROWS(state.async_execute(std::string("SQL SELECT complain()"), use_future).get());
        if (expected == "ab") // Only the next opening can log its effect.
            CHECK_THROWS(append(state, "SQL SELECT misspelled()"));
        state.async_close(use_future).get();
        text::complaint = expected == "ab" ? "bad" : "worse";
        if (expected != "ab")
            fs::remove_all(s.work / "new/database");
    }
}

TEST_CASE("A standby stops if SQL fails that has succeeded on its primary")
{
    std::atomic<bool> has_stopped = false;
    service s(true);
    auto& first = s.open<single>(s.in("first"));
    auto& primary = s.open<perdure::primary>(
        first, perdure::primary_options{.self = 1, .listen = "127.0.0.1:0", .standbys = {{2, ""}}});
    text::has_extension = false;
    perdure::standby_options o{
        .directory = s.work / "second", .primary = primary.address(), .primary_id = 1, .self = 2};
    o.storage.on_health = [&](perdure::health_event const& e) {
        if (e.problem.text.find("once succeeded") != std::string::npos)
            has_stopped = true;
    };
    s.open<perdure::standby<text, std::string>>(o);
    append(first, "b");
    append(first, "SQL UPDATE t SET v = v || one()");
    first.async_execute(std::string("c"), boost::asio::detached);
    CHECK(soon([&] { return has_stopped.load(); }));
}

TEST_CASE("A restored group does not drop its last commands for the lack of a function")
{
    int const later = GENERATE(0, 1);
    service s(true);
    auto const storage = [&] {
        return perdure::directory_backend(perdure::posix_files<>(), s.work / "backup");
    };
    perdure::replicated_options o{
        .directory = s.work / "1", .self = 1, .members = {{1, "127.0.0.1:0"}}, .patience = 100s};
    auto& first = s.open<member>(o);
    auto& backup = s.open<perdure::backup>(first, storage, perdure::backup_options{.every = 20ms});
    auto const reach = [&] {
        auto at = boost::asio::post(s.loop.get_executor(),
                                    use_future([&] { return first.status().applied; }));
        backup.async_reach(at.get(), use_future).get();
    };
    append(first, "b");
    REQUIRE(soon([&] { // A later copy of the database would have the command.
        reach();
        return std::any_of(fs::directory_iterator(s.work / "backup"), fs::directory_iterator(),
                           [](auto const& file) {
                               return file.path().filename().string().starts_with("series-");
                           });
    }));
    append(first, "SQL UPDATE t SET v = v || one()");
    if (later != 0)
        append(first, "SQL SELECT 1");
    reach();

    o.directory = s.work / "restored";
    auto from = storage();
    perdure::error_code ec;
    perdure::restore_backup(from, o.directory, {}, 1, ec);
    REQUIRE(!ec);
    text::has_extension = false;
    CHECK_THROWS_WITH(s.open<member>(o), Catch::Contains("the SQL of command"));
    text::has_extension = true;
    CHECK(append(s.open<member>(o), "c") == "ab1c");
}

TEST_CASE("A command that rolls back keeps its result, and leaves the rest of its batch")
{
    service s(true);
    auto const run_batch = [&] {
        auto& state = s.open<single>(s.in("new"));
        std::vector<std::future<std::string>> batch; // Only the first rollback lacks a savepoint.
        boost::asio::post(s.loop.get_executor(), use_future([&] {
                              for (std::string const more : {"b", "undone1", "c", "undone2", "d"})
                                  batch.push_back(state.async_execute_once(more, more, use_future));
                          }))
            .get();
        std::string results;
        for (auto& result : batch)
            results += result.get() + ' ';
        results += state.async_query(&text::read, use_future).get();
        state.async_close(use_future).get();
        return results;
    };
    auto const* const expected = "ab abundone1 abc abcundone2 abcd abcd";
    CHECK(run_batch() == expected);
    CHECK(run_batch() == expected); // From the notes.
    fs::remove_all(s.work / "new/database");
    CHECK(run_batch() == expected); // From the log.
}

TEST_CASE("New records plan with the statistics of a dump, without a restart")
{
    service s(true);
    auto& state = s.open<single>(s.in("new"));
    auto const run = [&](std::string const& sql) {
        return state.async_execute("SQL " + sql, use_future).get();
    };
    std::string const first_row = "UPDATE t SET v = (SELECT c FROM u WHERE a > 0 AND b > 0)";
    run("CREATE TABLE u (a, b, c); INSERT INTO u VALUES (1, 2, 'by a'), (2, 1, 'by b');"
        "CREATE INDEX ia ON u (a); CREATE INDEX ib ON u (b); ANALYZE sqlite_schema");
    for (std::string const index : {"a", "b"}) {
        run("DELETE FROM sqlite_stat1; INSERT INTO sqlite_stat1 SELECT 'u', name, '9000 1' || "
            "iif(name = 'i" +
            index + "', '', ' unordered') FROM pragma_index_list('u')");
        CHECK(run(first_row) == "by " + index);
    }
}

TEST_CASE("A migration whose index makes a default fail succeeds, and a problem names both")
{
    std::atomic<int> problems = 0;
    std::string listed;
    service s(true);
    auto o = s.in("new");
    o.on_health = [&](perdure::health_event const& e) {
        if (to_string(e.problem.kind) != "sql_refused")
            return;
        listed = e.problem.text;
        problems += e.kind == perdure::health_event_kind::problem ? 1 : -1;
    };
    auto& first = s.open<single>(o);
    append(first, "SQL CREATE TABLE d (v DEFAULT (strftime('%s', 'now')));"
                  "CREATE INDEX months ON d (strftime('%m', v, 'unixepoch'))");
    REQUIRE(soon([&] { return problems == 1; }));
    CHECK_THAT(listed, Catch::Contains("the table d") && Catch::Contains("the index months"));
    first.async_close(use_future).get();

    problems = 0;
    auto& again = s.open<single>(o);
    REQUIRE(soon([&] { return problems == 1; }));
    append(again, "SQL DROP INDEX months; INSERT INTO d DEFAULT VALUES");
    CHECK(soon([&] { return problems == 0; }));
}

TEST_CASE("Random values are unpredictable even in a World without entropy")
{
    struct plain_world : perdure::system_world {
        explicit plain_world(executor_type const& e) : perdure::system_world(e) {}
        void entropy() const = delete;
    };
    using state = perdure::basic_durable<text, std::string, plain_world>;
    service s(true);
    auto const first = append(s.open<state>(s.in("one")), "token");
    CHECK(first.substr(1, 16) != append(s.open<state>(s.in("two")), "token").substr(1, 16));
}

TEST_CASE("A primary writes stamps, even while its standby is silent")
{
    service s(true);
    auto& first = s.open<single>(s.in("first"));
    s.open<perdure::primary>(first, perdure::primary_options{.self = 1,
                                                             .listen = "127.0.0.1:0",
                                                             .wait_for = perdure::standbys::none});
    CHECK_NOTHROW(append(first, "token"));
}

TEST_CASE("A database is restored to a time, and a new key gives its backup a new copy")
{
    service s(GENERATE(true, false));
    using aes = perdure::aes_gcm_encryption;
    auto const keys = std::make_shared<aes>(1U, aes::key{std::byte{1}});
    auto o = s.in("first");
    o.log.packing.encryption = keys;
    o.accepts_plain_database = true;
    auto const storage = [&] {
        return perdure::directory_backend(perdure::posix_files<>(), s.work / "backup");
    };
    auto& first = s.open<single>(o);
    auto& backup = s.open<perdure::backup>(
        first, storage(),
        perdure::backup_options{.every = 20ms, .unix_time_ms = [&s] { return s.unix_ms.load(); }});
    perdure::position at = 1;
    auto const append_later = [&](char const* more) {
        s.unix_ms += 5000;
        append(first, more);
        backup.async_reach(++at, use_future).get();
    };
    o.directory = s.work / "restored";
    auto const restore = [&](std::uint64_t unix_ms) {
        fs::remove_all(o.directory);
        auto from = storage();
        perdure::error_code ec;
        auto const restored = perdure::restore_backup(
            from, o.directory, {.unix_ms = unix_ms, .packing = o.log.packing}, 1, ec);
        REQUIRE(!ec);
        return restored.snapshots;
    };

    append_later("b");
    append_later("c");
    auto const before_mistake = s.unix_ms + 1000;
    auto const copies = restore(before_mistake);
    keys->rotate(2, aes::key{std::byte{2}});
    append_later("mistake");
    CHECK(soon([&] { return restore(s.unix_ms) != copies; }));

    restore(before_mistake);
    auto& restored = s.open<single>(o);
    CHECK(append(restored, "b") == "ab");
    CHECK(append(restored, "d") == "abcd");
}

TEST_CASE("A query without end stops when its caller gives up, and commands continue")
{
    std::atomic<bool> has_begun = false;
    boost::asio::cancellation_signal give_up;
    service s(GENERATE(true, false));
    auto& state = s.open<single>(s.in("first"));
    auto const endless = [&has_begun](text const& t) {
        has_begun = true;
        while (!text::is_in_sqlite)
            t.read();
        return t.sql.value<int>(
            "WITH n AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n");
    };
    auto answer =
        state.async_query(endless, boost::asio::bind_cancellation_slot(give_up.slot(), use_future));
    REQUIRE(soon([&] { return has_begun.load(); }));
    boost::asio::post(s.loop.get_executor(),
                      [&] { give_up.emit(boost::asio::cancellation_type::terminal); });
    CHECK_THROWS(answer.get());
    state.async_snapshot(use_future).get();
    CHECK(append(state, "b") == "ab");
}

TEST_CASE("A progress handler decides no command, at whichever step it interrupts")
{
    std::atomic<int> steps_left = 0;
    service s(true);
    auto const limit = [&steps_left](text const& t) {
        sqlite3_progress_handler(
            t.sql.db(), 1,
            [](void* left) { return --*static_cast<std::atomic<int>*>(left) < 0 ? 1 : 0; },
            &steps_left);
        return true;
    };
    std::string expected = "a";
    for (int steps = 0; steps_left <= 0; ++steps) {
        CAPTURE(steps);
        auto& state = s.open<single>(s.in("first"));
        steps_left = steps;
        state.async_query(limit, use_future).get();
        auto first = state.async_execute(std::string("b"), use_future);
        REQUIRE(state.async_execute(std::string("c"), use_future).get() == expected + "bc");
        REQUIRE(first.get() == expected + "b");
        expected += "bc";
        state.async_close(use_future).get();
    }
    CHECK(expected.size() > 100);
    CHECK(append(s.open<single>(s.in("first")), "limited") == expected + "limited");
}

TEST_CASE("Large results of small commands cause a checkpoint, which lets their notes go")
{
    service s(true);
    auto o = s.in("first");
    o.snapshot_every_bytes = 64 << 10;
    auto& state = s.open<single>(o);
    append(state, std::string(4000, 'b'));
    for (int i = 0; i != 20; ++i)
        append(state, std::to_string(i));
    CHECK(soon(
        [&] { return fs::exists(s.work / "first/snapshots/snapshot-00000000000000000001.snap"); }));
}

} // namespace

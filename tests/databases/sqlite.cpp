// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "driven.hpp"
#include <perdure/durable/sqlite.hpp>

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace {

using Catch::Contains;
using test::thrown;

struct tables : test::driven<perdure::sqlite_state> {
    tables()
        : driven(perdure::sqlite_options{
              .schema = "CREATE TABLE t (id INTEGER PRIMARY KEY, v);"
                        "CREATE TABLE stamped (v, at DEFAULT CURRENT_TIMESTAMP);"
                        "CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED)",
              .foreign_keys = true})
    {
    }

    /// After a failure, commands get savepoints. So the tests need not repeat a batch.
    void create_and_begin()
    {
        driven::create_and_begin();
        raw_command("SELECT random()");
        base.begin();
    }

    /// As a careless `apply`, which ignores errors.
    void raw(std::string const& sql) { sqlite3_exec(db(), sql.c_str(), nullptr, nullptr, nullptr); }
    std::string raw_command(std::string const& sql)
    {
        return command([&] { raw(sql); });
    }
    std::string ids() const
    {
        return value<std::string>("SELECT group_concat(id) FROM t").value_or("");
    }
};

TEST_CASE("SQLite: a failed command is undone, and the rest of its batch commits with the notes")
{
    tables s;
    s.create_and_begin();
    CHECK(s.raw_command("INSERT INTO t VALUES (1, 0)") == "ok");
    CHECK_THAT(s.command([&] {
        s.execute("INSERT INTO t VALUES (2, 0)");
        s.execute("INSERT INTO t VALUES (1, 0)");
    }),
               Contains("UNIQUE constraint failed: t.id"));
    CHECK_THAT(s.raw_command("INSERT INTO t VALUES (3, 0); INSERT INTO child VALUES (9)"),
               Contains("FOREIGN KEY"));
    CHECK(s.raw_command("INSERT INTO child VALUES (4); INSERT INTO t VALUES (4, 0)") == "ok");
    s.base.put_note(0, std::string("a\0b", 3));
    s.base.put_note(1, "");
    s.base.put_note(2, "erased");
    s.base.erase_note(2);
    s.base.commit();

    s.base.begin();
    s.raw_command("DELETE FROM t WHERE id = 1");
    s.base.put_note(0, "not committed");
    s.base.close();
    s.open(false);
    CHECK(s.ids() == "1,4");
    CHECK(s.base.notes() ==
          std::map<std::uint64_t, std::string>{{0, std::string("a\0b", 3)}, {1, ""}});
}

TEST_CASE("SQLite: only the first failure in a long time costs the batch")
{
    tables s;
    s.open(true);
    s.base.begin();
    auto const ids_after_failure = [&](int successes) {
        for (int i = 0; i != successes; ++i)
            s.command([&] { s.execute("REPLACE INTO t VALUES (1, 0)"); });
        CHECK(s.raw_command("INSERT INTO t VALUES (2, 0); INSERT INTO child VALUES (9)") != "ok");
        CHECK(s.has_kept_batch == !s.ids().empty());
        return s.ids();
    };
    CHECK(ids_after_failure(1).empty());
    s.base.begin();
    CHECK(ids_after_failure(4095) == "1");
    CHECK(ids_after_failure(4096).empty());
}

TEST_CASE("SQLite: OR ROLLBACK reports the lost batch, and later statements do not commit")
{
    tables s;
    s.create_and_begin();
    s.raw_command("INSERT INTO t VALUES (1, 0)");
    CHECK(s.command([&] {
        s.raw("INSERT OR ROLLBACK INTO t VALUES (1, 0)");
        s.raw("INSERT INTO t VALUES (2, 0)");
    }) != "ok");
    CHECK(!s.has_kept_batch);
    CHECK(s.ids().empty());
}

TEST_CASE("SQLite: SQL that could split a group is refused by name, even if apply ignores that")
{
    tables s;
    s.create_and_begin();
    for (auto const& refused : std::vector<std::pair<std::string, std::string>>{
             {"SELECT RANDOM()", "random()"},
             {"SELECT randomblob(4)", "randomblob()"},
             {"SELECT total_changes()", "total_changes()"},
             {"SELECT date()", "date()"},
             {"SELECT strftime('%s')", "strftime()"},
             {"SELECT julianday('N' || 'ow')", "julianday()"},
             {"SELECT unixepoch(CAST('now' AS BLOB))", "unixepoch()"},
             {"SELECT datetime(0, 'unixepoch', 'localtime')", "datetime()"},
             {"INSERT INTO stamped (v) VALUES (1)", "current_timestamp()"},
             {"INSERT INTO t VALUES (9223372036854775807, 0)", "rowid"},
             {"BEGIN IMMEDIATE", "BEGIN"},
             {"COMMIT", "COMMIT"},
             {"ROLLBACK", "ROLLBACK"},
             {"RELEASE command", "SAVEPOINT"},
             {"ATTACH ':memory:' AS other", "ATTACH"},
             {"CREATE TEMP TABLE x (v)", "TEMP"},
             {"CREATE VIEW temp.x AS SELECT 1", "TEMP"},
             {"CREATE TRIGGER temp.x AFTER INSERT ON t BEGIN SELECT 1; END", "TEMP"},
             {"PRAGMA defer_foreign_keys = ON", "PRAGMA defer_foreign_keys"},
             {"SELECT * FROM pragma_page_count", "PRAGMA page_count"},
             {"SELECT count(*) FROM perdure_notes", "perdure_notes"},
             {"DROP TABLE PERDURE_NOTES", "perdure_notes"}}) {
        CAPTURE(refused.first);
        CHECK_THAT(s.raw_command("INSERT INTO t VALUES (1, 0);" + refused.first),
                   Contains(refused.second) && Contains("is refused"));
        CHECK_THAT(s.command([&] { s.execute(refused.first); }), Contains(refused.second));
        CHECK(s.has_kept_batch);
        CHECK(s.ids().empty());
    }
    CHECK_THAT(s.raw_command("CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT);"
                             "INSERT INTO counted VALUES (9223372036854775807), (NULL)"),
               Contains("rowid"));
    CHECK(s.raw_command("CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT);"
                        "INSERT INTO counted VALUES (5); ALTER TABLE counted RENAME TO c") == "ok");
    CHECK_THAT(s.raw_command("UPDATE sqlite_sequence SET seq = 9"), Contains("is refused"));
    CHECK_THAT(s.raw_command("CREATE VIRTUAL TABLE words USING FTS4 (v, CONTENT=t)"),
               Contains("use FTS5"));
}

TEST_CASE("SQLite: a row that is not inserted cannot use up AUTOINCREMENT")
{
    tables s;
    s.create_and_begin();
    auto const* const create = "CREATE TABLE c (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);"
                               "INSERT INTO c (v) VALUES (1);";
    CHECK(s.raw_command(std::string(create) + "SELECT random()") != "ok");
    CHECK(s.raw_command("SELECT 1") == "ok");
    CHECK(s.raw_command(create) == "ok");
    for (int const id : {2, 3}) {
        for (auto const* sql :
             {"INSERT OR IGNORE INTO c VALUES (9223372036854775807, 1)",
              "INSERT INTO c VALUES (9223372036854775807, 1) ON CONFLICT DO UPDATE SET v = 1"})
            CHECK_THAT(s.raw_command(sql), Contains("2^63 - 1 in c is refused"));
        CHECK(s.command([&] { s.execute("INSERT INTO c (v) VALUES (?)", id); }) == "ok");
        CHECK(s.value<int>("SELECT max(id) FROM c") == id);
        s.base.commit();
        s.base.close();
        s.open(false);
        s.base.begin();
    }
}

TEST_CASE("SQLite: a command that uses up AUTOINCREMENT and then needs an id only fails")
{
    tables s;
    s.create_and_begin();
    s.raw_command("CREATE TABLE c (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);"
                  "INSERT INTO c (v) VALUES (1)");
    s.base.commit();
    s.base.begin();
    auto const is_undone = [&](std::function<void()> const& apply) {
        CHECK_THAT(s.command(apply), Contains("id 2^63 - 1 is refused"));
        if (!s.has_kept_batch)
            s.base.begin();
        return s.value<int>("SELECT seq + (SELECT count(*) FROM c) FROM sqlite_sequence") == 2;
    };
    std::string const use_up = "INSERT OR IGNORE INTO c VALUES (9223372036854775807, 1)";
    CHECK(is_undone([&] { s.raw(use_up + "; INSERT INTO c (v) VALUES (2)"); }));
    CHECK(is_undone([&] { s.execute(use_up + ", (NULL, 2)"); }));
    CHECK(is_undone([&] {
        s.execute("INSERT INTO c VALUES (?, 1) ON CONFLICT DO UPDATE SET v = 1", INT64_MAX);
        s.execute("INSERT INTO c (v) VALUES (2)");
    }));
    CHECK(s.raw_command("INSERT INTO c (v) VALUES (2)") == "ok");

    // It hides no later fault.
    auto const then_lacks_memory = [&] {
        s.raw(use_up + ", (NULL, 3)");
        sqlite3_hard_heap_limit64(sqlite3_memory_used() + 1'000'000);
        s.raw("SELECT hex(zeroblob(9000000))");
        sqlite3_hard_heap_limit64(0);
    };
    CHECK(thrown([&] { s.command(then_lacks_memory); }) % "a fault of this machine");
}

TEST_CASE("SQLite: a lack of space is a fault of the machine, even with AUTOINCREMENT")
{
    test::driven<perdure::sqlite_state> s(perdure::sqlite_options{
        .schema = "CREATE TABLE c (id INTEGER PRIMARY KEY AUTOINCREMENT, v)",
        .on_open = [](sqlite3* db) {
            sqlite3_exec(db, "PRAGMA cache_size = 10", nullptr, nullptr, nullptr);
        }});
    s.create_and_begin();
    std::string sql = "INSERT INTO c (v) VALUES (zeroblob(3000000))";
    bool is_disk_full = true;
    SECTION("in the WAL") {}
    SECTION("in a temporary file")
    {
        sql = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 9000) "
              "SELECT zeroblob(1000), i FROM n ORDER BY -i";
    }
    SECTION("at the page limit")
    {
        is_disk_full = false;
        sqlite3_set_authorizer(s.db(), nullptr, nullptr);
        s.execute("PRAGMA max_page_count = 4");
    }
    auto* const files = sqlite3_vfs_find(nullptr);
    auto const no_space = +[](int, void const*, std::size_t, std::int64_t) -> std::ptrdiff_t {
        errno = ENOSPC;
        return -1;
    };
    auto const apply = [&] {
        if (is_disk_full)
            for (auto const* call : {"write", "pwrite", "pwrite64"})
                files->xSetSystemCall(files, call, reinterpret_cast<sqlite3_syscall_ptr>(no_space));
        sqlite3_exec(s.db(), sql.c_str(), nullptr, nullptr, nullptr);
        files->xSetSystemCall(files, nullptr, nullptr);
    };
    thrown const fault([&] { s.command(apply); });
    CHECK(fault % "a fault of this machine");
    CHECK(fault % "disk is full");
}

TEST_CASE("SQLite: an existing database must have rowids left")
{
    tables s;
    auto const old = perdure::detail::sqlite::open_connection(
        s / "state.sqlite", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
    auto const change = [&](char const* sql) {
        REQUIRE(sqlite3_exec(old.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK);
    };
    change("CREATE TABLE [a b] (id INTEGER PRIMARY KEY AUTOINCREMENT);"
           "CREATE TABLE keyed (id PRIMARY KEY) WITHOUT ROWID; CREATE VIEW v AS SELECT 1;"
           "INSERT INTO [a b] VALUES (9223372036854775807); DELETE FROM sqlite_sequence");
    for (auto const* next :
         {"DELETE FROM [a b]; INSERT INTO sqlite_sequence VALUES ('a b', 9223372036854775807)",
          "DELETE FROM sqlite_sequence"}) {
        CHECK(thrown([&] { s.open(false); }) % "2^63 - 1 in a b is refused");
        s.base.close();
        change(next);
    }
    s.open(false);
}

TEST_CASE("SQLite: settings that would split or stop a group are refused")
{
    std::string pragma;
    test::driven<perdure::sqlite_state> s(perdure::sqlite_options{.on_open = [&](sqlite3* db) {
        sqlite3_exec(db, ("PRAGMA " + pragma).c_str(), nullptr, nullptr, nullptr);
    }});
    s.open(true);
    for (auto const* name : {"foreign_keys", "recursive_triggers", "max_page_count"}) {
        s.base.close();
        pragma = std::string(name) + " = 1";
        CHECK(thrown([&] { s.open(false); }) % name);
    }
    s.base.close();
    pragma = "cache_size = 100";
    s.open(false);
}

TEST_CASE("SQLite: a failed command leaves nothing of the full-text index that it has created")
{
    tables s;
    s.create_and_begin();
    for (std::string const kind : {"fts4", "fts5"}) {
        CHECK_THAT(s.raw_command("CREATE VIRTUAL TABLE words USING " + kind +
                                 " (v); INSERT INTO words VALUES ('red'); SELECT random()"),
                   Contains("is refused"));
        if (!s.has_kept_batch)
            s.base.begin();
        CHECK(s.raw_command("REPLACE INTO t VALUES (1, 0)") == "ok");
    }
    s.base.commit();
    CHECK(s.ids() == "1");
}

TEST_CASE("SQLite: errors that quote their input leave room for the texts of others")
{
    tables s;
    s.open(true);
    for (int i = 0; i != 1100; ++i)
        thrown const ignored([&] { s.execute("SELECT c" + std::to_string(i)); });
    CHECK(thrown([&] { s.execute("SELECT unknown"); }) % "no such column: unknown");
    CHECK(thrown([&] { s.execute("PRAGMA cache_spill = 0"); }) % "cache_spill is refused");
}

TEST_CASE("SQLite: migrations, dates and virtual tables work")
{
    tables s;
    s.create_and_begin();
    for (auto const* sql :
         {"ALTER TABLE t ADD COLUMN w CHECK (w > 0)", "ALTER TABLE stamped RENAME TO old",
          "ALTER TABLE old DROP COLUMN at", "CREATE INDEX days ON t (date(v))",
          "INSERT INTO t (v) VALUES (date('2024-02-28', '+1 day'))", "ANALYZE",
          "PRAGMA user_version = 2", "CREATE VIRTUAL TABLE words USING fts5 (v)",
          "INSERT INTO words VALUES ('red apple')",
          "CREATE VIRTUAL TABLE boxes USING rtree (id, a, b)", "INSERT INTO boxes VALUES (1, 2, 3)",
          "SELECT * FROM boxes"}) {
        CAPTURE(sql);
        CHECK(s.command([&] { s.execute(sql); }) == "ok");
    }
    s.base.commit();
    CHECK(s.value<std::string>("SELECT v FROM t") == "2024-02-29");
    CHECK(s.value<int>("SELECT count(*) FROM words('apple'), boxes") == 1);
    s.base.sync();
}

TEST_CASE("SQLite: a command sees nothing of the one before it, which may leave a statement open")
{
    tables s;
    s.create_and_begin();
    auto const left =
        perdure::detail::sqlite::prepare(s.db(), "INSERT INTO t VALUES (7, 0) RETURNING id");
    CHECK(s.command([&] { sqlite3_step(left.get()); }) == "ok");
    s.raw_command("CREATE VIRTUAL TABLE words USING fts4 (v); INSERT INTO words VALUES ('late')");
    s.raw_command("INSERT INTO t VALUES (changes() + last_insert_rowid(), 0)");
    s.base.commit();
    s.base.close();
    s.open(false);
    CHECK(s.ids() == "0,7");
}

TEST_CASE("SQLite: statements that the program keeps are guarded too")
{
    sqlite3_stmt* kept = nullptr;
    test::driven<perdure::sqlite_state> s(perdure::sqlite_options{
        .on_open = [&](sqlite3* db) { sqlite3_prepare_v2(db, "ROLLBACK", -1, &kept, nullptr); },
        .on_close = [&] { sqlite3_finalize(std::exchange(kept, nullptr)); }});
    s.create_and_begin();
    CHECK_THAT(s.command([&] { sqlite3_step(kept); }), Contains("ROLLBACK is refused"));
    s.base.close();
    CHECK(!kept);
}

TEST_CASE("SQLite: a query may read the clock, and cannot write")
{
    tables s;
    s.open(true);
    CHECK(s.value<bool>(
              "SELECT date('now') > '2020' AND current_date > '2020' AND random() <> random()") ==
          true);
    CHECK(thrown([&] { s.value<int>("INSERT INTO t VALUES (1, 0) RETURNING id"); }) %
          "a write in a query");
    s.raw("INSERT INTO t VALUES (2, 0)");
    s.raw("PRAGMA user_version = 3");
    CHECK(s.ids().empty());
    CHECK(s.value<int>("PRAGMA user_version") == 0);
}

TEST_CASE("SQLite: a fault of the machine is no result, even if apply ignores it")
{
    test::driven<perdure::sqlite_state> s(
        perdure::sqlite_options{.schema = "CREATE TABLE t (v); INSERT INTO t VALUES (1)"});
    s.open(true);
    auto const ignoring = [&](char const* sql) {
        s.base.begin();
        return thrown([&] {
            s.command([&] {
                sqlite3_exec(s.db(), sql, nullptr, nullptr, nullptr);
                sqlite3_hard_heap_limit64(0);
                s.execute("SELECT 1"); // It clears the connection's error.
            });
        });
    };
    SECTION("disk")
    {
        sqlite3_set_authorizer(s.db(), nullptr, nullptr); // The limit stands in for the disk.
        s.execute("PRAGMA max_page_count = 50");
        CHECK(ignoring("INSERT INTO t VALUES (zeroblob(1000000))") % "disk is full");
    }
    SECTION("memory")
    {
        sqlite3_hard_heap_limit64(sqlite3_memory_used() + 1'000'000);
        CHECK(ignoring("SELECT hex(zeroblob(9000000))") % "out of memory");
    }
    SECTION("damage")
    {
        auto const page = *s.value<long>("SELECT rootpage FROM sqlite_schema WHERE name = 't'");
        s.base.close();
        std::fstream(s / "state.sqlite").seekp((page - 1) * 4096) << "damage";
        s.open(false);
        auto const query = [&] {
            sqlite3_exec(s.db(), "SELECT * FROM t", nullptr, nullptr, nullptr);
        };
        CHECK(thrown([&] { s.base.run_query(query); }) % "a fault of this machine");
        CHECK(ignoring("SELECT * FROM t") % "a fault of this machine");
    }
}

TEST_CASE("SQLite: an index that differs from its content fails a command, unless it is damaged")
{
    bool const commits_each = GENERATE(false, true);
    tables s;
    s.create_and_begin();
    auto const run = [&](char const* sql) {
        auto result = s.raw_command(sql);
        if (commits_each) {
            s.base.commit();
            s.base.begin();
        }
        return result;
    };
    run("CREATE VIRTUAL TABLE words USING fts5 (v, content = t);"
        "CREATE VIRTUAL TABLE terms USING fts5vocab (words, row);"
        "CREATE VIRTUAL TABLE [old words] USING fts4 (v);"
        "CREATE VIRTUAL TABLE boxes USING rtree (id, a, b); INSERT INTO boxes VALUES (1, 2, 3);"
        "INSERT INTO words (rowid, v) VALUES (1, 'red')");
    for (auto const* sql :
         {"INSERT INTO t VALUES (2, 'blue'); SELECT v FROM words('red')",
          "INSERT INTO t VALUES (2, 'not indexed'); DELETE FROM words WHERE rowid = 2"})
        CHECK_THAT(run(sql), Contains("differs from its content"));
    CHECK(s.command([&] { s.execute("SELECT v FROM words('red')"); }) != "ok");
    CHECK(s.ids().empty());
    CHECK(run("INSERT INTO t VALUES (3, 'red'); INSERT INTO words (words) VALUES ('rebuild')") ==
          "ok");
    CHECK(s.value<int>("SELECT rowid FROM words('red')") == 3);

    run(GENERATE(as<char const*>(), "DELETE FROM words_data WHERE id > 10",
                 "DELETE FROM boxes_node"));
    CHECK(thrown([&] { run("SELECT v FROM words('red'), boxes"); }) % "a fault of this machine");
}

TEST_CASE("SQLite: a copy keeps its contents while commands continue")
{
    tables s, other;
    s.create_and_begin();
    s.raw_command("INSERT INTO t VALUES (1, zeroblob(200000))");
    s.base.put_note(0, "first");
    s.base.commit();
    s.base.sync();
    auto copy = s.base.freeze();
    s.base.begin();
    s.raw_command("INSERT INTO t VALUES (2, zeroblob(17000000))"); // A checkpoint is due.
    s.base.put_note(0, "second");
    s.base.commit();
    s.base.sync();
    other.install(copy);
    CHECK(other.ids() == "1");
    CHECK(other.base.notes().at(0) == "first");
    CHECK(other.value<std::string>("PRAGMA integrity_check") == "ok");

    copy.clear();
    s.base.begin();
    s.base.commit();
    CHECK(std::filesystem::file_size(s / "state.sqlite") > 17'000'000);
}

TEST_CASE("SQLite: an existing database opens unchanged and locked, and other files are refused")
{
    tables s;
    auto const file = s / "state.sqlite";
    auto const from_outside = [&](char const* sql) {
        auto const db = perdure::detail::sqlite::open_connection(file, SQLITE_OPEN_READWRITE |
                                                                           SQLITE_OPEN_CREATE);
        return sqlite3_exec(db.get(), sql, nullptr, nullptr, nullptr);
    };
    auto const bytes = [&] {
        std::ifstream in(file, std::ios::binary);
        return std::string(std::istreambuf_iterator<char>(in), {});
    };
    CHECK(thrown([&] { s.open(false); }) % "no state.sqlite");
    REQUIRE(from_outside(
                "PRAGMA encoding = 'UTF-16'; CREATE TABLE t (id); INSERT INTO t VALUES ('old')") ==
            SQLITE_OK);
    auto const before = bytes();
    s.open(false);
    CHECK(s.base.notes().empty());
    CHECK(s.ids() == "old");
    CHECK(from_outside("DELETE FROM t") == SQLITE_BUSY);
    s.base.close();
    CHECK((bytes() == before));

    s.open(false);
    s.base.begin();
    CHECK_THAT(s.raw_command("SELECT random()"), Contains("is refused"));
    s.base.begin();
    s.base.put_note(0, "odd");
    s.base.commit();
    CHECK(s.base.notes().at(0) == "odd");
    s.base.close();

    std::fstream(file) << "another kind of file";
    CHECK(thrown([&] { s.open(false); }) % "not a database");
}

TEST_CASE("SQLite: an existing database must satisfy the foreign keys that are enforced")
{
    bool const enforces = GENERATE(false, true);
    test::driven<perdure::sqlite_state> s(perdure::sqlite_options{.foreign_keys = enforces});
    auto const old = perdure::detail::sqlite::open_connection(
        s / "state.sqlite", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
    auto const change = [&](char const* sql) {
        REQUIRE(sqlite3_exec(old.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK);
    };
    change("CREATE TABLE t (id INTEGER PRIMARY KEY);"
           "CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED);"
           "INSERT INTO child VALUES (1)");
    if (enforces) {
        CHECK(thrown([&] { s.open(false); }) % "the table child");
        s.base.close();
        change("INSERT INTO t VALUES (1)");
    }
    s.open(false);
    CHECK(s.value<int>("SELECT id FROM child") == 1);
}

TEST_CASE("SQLite: values keep their types, and mistakes are named")
{
    tables s;
    CHECK(thrown([&] { s.ids(); }) % "not open");
    s.open(true);
    using blob = std::vector<std::byte>;
    auto const rows = s.rows<bool, double, std::string, blob, std::optional<int>>(
        "SELECT ?, ?, ?, ?, ?; -- all kinds", true, 0.5, "", blob(), nullptr);
    CHECK((rows.at(0) == std::tuple(true, 0.5, "", blob(), std::nullopt)));
    CHECK(!s.value<std::string>("SELECT ?", static_cast<char const*>(nullptr)));
    CHECK(thrown([&] { s.execute("SELECT ?"); }) % "has 1 parameters, and the call has 0");
    CHECK(thrown([&] { s.value<int>("SELECT 1, 2"); }) % "has 2 columns");
    CHECK(thrown([&] { s.value<int>("SELECT ?", UINT64_MAX); }) % "argument 1 exceeds");
    CHECK(thrown([&] { s.rows<int>("SELECT NULL"); }) % "is NULL");
    for (auto const* sql : {"SELECT 1 << 40", "SELECT 1.5", "SELECT 'one'"})
        CHECK(thrown([&] { s.value<int>(sql); }) % "no integer");
    for (auto const* sql : {"", "SELECT 1; SELECT 2"})
        CHECK(thrown([&] { s.execute(sql); }) % "one statement");
}

/// Its commands have stamps. Those of `tables` follow the rules of perdure 0.5.
struct shop : test::driven<perdure::sqlite_state> {
    explicit shop(char const* on_open = "")
        : driven(perdure::sqlite_options{
              .schema = "BEGIN; CREATE TABLE t (id INTEGER PRIMARY KEY, v);"
                        "CREATE TABLE child (id REFERENCES t ON DELETE CASCADE); COMMIT",
              .foreign_keys = true,
              .on_open = [on_open](sqlite3* db) {
                  sqlite3_exec(db, on_open, nullptr, nullptr, nullptr);
              }})
    {
        create_and_begin();
        run("fail, so that commands get savepoints");
    }

    std::string run(std::string const& sql)
    {
        stamps.set_stamp(stamp);
        auto result = command([&] { execute_script(sql); });
        if (!has_kept_batch)
            base.begin();
        return result;
    }
    std::string all(std::string const& column, std::string const& table = "t") const
    {
        return value<std::string>("SELECT group_concat(" + column + ") FROM " + table).value_or("");
    }

    perdure::detail::stamped_database& stamps =
        dynamic_cast<perdure::detail::stamped_database&>(base);
    std::optional<perdure::detail::command_stamp> stamp{{.time = 1'000'000'000'250}};
};

TEST_CASE("SQLite: the clock and random values come from the stamp")
{
    shop s;
    // The random bytes are those of RFC 8439, A.1, for a key of zeros.
    for (auto const& row : std::vector<std::pair<std::string, std::string>>{
             {"CURRENT_TIMESTAMP", "2001-09-09 01:46:40"},
             {"date() || CURRENT_TIME", "2001-09-0901:46:40"},
             {"strftime('%s %f', 'NOW', '+1 second')", "1000000001 41.250"},
             {"hex(randomblob(3)) || hex(randomblob(-1))", "76B8E0AD"},
             {"hex(substr(randomblob(68), 61))", "B2EE65869F07E7BE"},
             {"printf('%x', random())", "903df1a0ade0b876"}}) {
        CHECK(s.run("CREATE TABLE d (v DEFAULT (" + row.first +
                    ")); INSERT INTO d DEFAULT VALUES") == "ok");
        CHECK(s.all("v", "d") == row.second);
        CHECK(s.run("CREATE TRIGGER g AFTER DELETE ON d BEGIN REPLACE INTO t VALUES (1, " +
                    row.first + "); END; DELETE FROM d; DROP TABLE d") == "ok");
        CHECK(s.all("v") == row.second);
    }
    s.stamp->seed[1] = std::byte{0xff};
    s.run("UPDATE t SET v = hex(substr(randomblob(132), 129))");
    CHECK(s.all("v") == "72D54DFB");
    CHECK(s.all("date() > '2020'") == "1");
}

TEST_CASE("SQLite: transactions and savepoints work inside a command")
{
    shop s;
    CHECK(s.run("\xef\xbb\xbf-- a file\r\nbegin immediate; INSERT INTO t VALUES (1, 0); END;"
                "BEGIN; INSERT INTO t VALUES (2, 0); ; /* to */ ROLLBACK TRANSACTION;"
                "SAVEPOINT command; INSERT INTO t VALUES (3, 0); SAVEPOINT [a\"b];"
                "DROP TABLE t; SAVEPOINT command; ROLLBACK TO SAVEPOINT \"A\"\"b\";"
                "EXPLAIN ROLLBACK; RELEASE command; VACUUM; PRAGMA journal_mode = OFF") == "ok");
    CHECK(s.all("id") == "1,3");

    // A kept statement acts each time that it runs, and not when it is prepared.
    perdure::detail::sqlite::statement kept;
    auto const undone = [&] {
        if (!kept)
            kept = perdure::detail::sqlite::prepare(s.db(), "ROLLBACK");
        s.execute("BEGIN");
        s.execute("DELETE FROM t");
        sqlite3_step(kept.get());
    };
    CHECK(s.command(undone) == "ok");
    CHECK(s.command(undone) == "ok");
    s.stamps.set_stamp(std::nullopt);
    CHECK_THAT(s.command(undone), Contains("BEGIN is refused"));
    s.stamps.set_stamp(s.stamp);
    CHECK(s.command(undone) == "ok");
    for (auto const* sql : {"SELECT * FROM t", "DELETE FROM t RETURNING id"})
        CHECK_THAT(s.command([&] {
            auto const unfinished = perdure::detail::sqlite::prepare(s.db(), sql);
            sqlite3_step(unfinished.get());
            undone();
        }),
                   Contains("in progress"));
    CHECK(s.all("id") == "1,3");
}

TEST_CASE("SQLite: a caught error after a write fails the command, unless it is rolled back")
{
    bool const is_raw = GENERATE(false, true);
    shop s;
    s.run(
        "INSERT INTO t VALUES (9, 0); CREATE VIRTUAL TABLE w USING fts4 (v);"
        "CREATE TABLE u (v UNIQUE); INSERT INTO u VALUES (0); CREATE TRIGGER g BEFORE INSERT ON u "
        "BEGIN INSERT INTO t VALUES (8, 0); END; INSERT INTO w (rowid, v) VALUES (1, 'a');"
        "CREATE TABLE kept (id REFERENCES t); INSERT INTO kept VALUES (9);"
        "INSERT INTO child VALUES (9)");
    s.base.commit();
    s.base.begin();
    // Returns the rows that stay, or "failed".
    auto const careless = [&](std::vector<std::string> const& steps) {
        s.stamps.set_stamp(s.stamp);
        auto const result = s.command([&] {
            for (auto const& step : steps) {
                auto const sql = step.size() == 1 ? "INSERT INTO t VALUES (" + step + ", 0)" : step;
                if (step == "keep")
                    s.keep_writes();
                else if (step == "undo")
                    s.roll_back_command();
                else if (is_raw)
                    sqlite3_exec(s.db(), sql.c_str(), nullptr, nullptr, nullptr);
                else
                    thrown([&] { s.execute(sql); });
            }
        });
        if (!s.has_kept_batch)
            s.base.begin();
        auto rows = s.all("id");
        s.run("DELETE FROM t WHERE id != 9");
        if (result == "ok")
            return rows;
        CHECK_THAT(result, Contains("roll_back_command() or keep_writes()"));
        CHECK(rows == "9");
        return std::string("failed");
    };
    CHECK(careless({"1", "9"}) == "1,9"); // An old record.
    s.stamp->ask_for_rules_of_0_8();
    // SQLite's log omits this error.
    std::string const orphans = "DELETE FROM t WHERE id = 9";
    CHECK(careless({"1", orphans}) == (is_raw ? "1,9" : "failed"));
    if (GENERATE(false, true)) {
        s.stamp->ask_for_rules_of_0_9();
        CHECK(careless({"1", orphans}) == "failed");
        CHECK(careless({"1", orphans, "2"}) == "failed");
        CHECK(careless({"1", orphans + " RETURNING id"}) == "failed");
        CHECK(careless({"1", "UPDATE t SET id = 7 WHERE id = 9"}) == "failed");
        CHECK(careless({"1", "INSERT INTO kept VALUES (1), (5)"}) == "failed");
        CHECK(careless({"DELETE FROM t WHERE id = 5", "BEGIN", "1", orphans, "COMMIT"}) ==
              "failed");
        CHECK(careless({orphans, orphans, "9", "1"}) == "1,9"); // Its cascade is no write.
        CHECK(careless({"1", orphans, "keep", "2"}) == "1,2,9");
        CHECK(careless({"1", "SAVEPOINT a", "2", orphans, "ROLLBACK TO a", "RELEASE a"}) == "1,9");
        CHECK(careless({"1", "2", "DELETE FROM t WHERE id = 2"}) == "1,9");
    }
    CHECK(careless({"1", "9"}) == "failed");
    CHECK(careless({"1", "mistake", "2"}) == "failed");
    CHECK(careless({"1", "SELECT abs(-9223372036854775807 - 1)"}) == "failed");
    CHECK(careless({"9", "1"}) == "1,9");
    CHECK(careless({"DELETE FROM t WHERE 0", "9", "1"}) == "1,9");
    CHECK(careless({"1", "9", "undo"}) == "9");
    CHECK(careless({"1", "9", "keep", "9", "2"}) == "1,2,9");
    CHECK(careless({"1", "INSERT OR IGNORE INTO w (rowid, v) VALUES (1, 'b')"}) == "1,9");
    CHECK(careless({"1", "SAVEPOINT a", "2", "9", "ROLLBACK TO a", "3", "RELEASE a"}) == "1,3,9");
    CHECK(careless({"BEGIN", "1", "9", "ROLLBACK", "9", "2"}) == "2,9");
    CHECK(careless({"BEGIN", "1", "9", "COMMIT"}) == "failed");
    CHECK(careless({"1", "9", "BEGIN", "ROLLBACK"}) == "failed");
    CHECK(careless({"BEGIN", "1", "9", "COMMIT", "BEGIN", "ROLLBACK"}) == "failed");
    CHECK(careless({"BEGIN", "1", "SAVEPOINT a", "9", "RELEASE a", "ROLLBACK"}) == "9");
    if (is_raw)
        return;
    CHECK(careless({"INSERT INTO u VALUES (0)", "9", "1"}) == "1,9");
    CHECK(careless({"CREATE TABLE half (v)", "9"}) == "failed");
    CHECK(thrown([&] { s.keep_writes(); }) % "only in apply");
}

TEST_CASE("SQLite: pragmas that only read are allowed, and old records refuse them as before")
{
    shop s;
    CHECK(s.run("CREATE VIRTUAL TABLE w USING fts5 (v); INSERT INTO w VALUES ('a b');"
                "CREATE VIRTUAL TABLE terms USING fts5vocab (w, row); PRAGMA encoding;"
                "INSERT INTO t (v) SELECT term FROM terms ORDER BY term") == "ok");
    CHECK(s.all("v") == "a,b");
    CHECK_THAT(s.run("PRAGMA auto_vacuum"), Contains("is refused"));
    s.stamp->ask_for_rules_of_0_8();
    CHECK(s.run("PRAGMA auto_vacuum") == "ok");
    for (auto const* sql : {"PRAGMA encoding = 'UTF-16'", "PRAGMA incremental_vacuum"})
        CHECK_THAT(s.run(sql), Contains("is refused"));
    for (auto const* sql : {"PRAGMA freelist_count", "SELECT * FROM pragma_page_count"}) {
        CHECK(s.value<long>(sql));
        CHECK_THAT(s.command([&] { s.execute(sql); }), Contains("is refused"));
    }
}

TEST_CASE("SQLite: a table is rebuilt with its children, and the command leaves only its rows")
{
    shop s("CREATE TEMP VIEW own AS SELECT 1");
    s.run("INSERT INTO t VALUES (1, 0); INSERT INTO child VALUES (1)");
    CHECK(!s.stamps.must_commit());
    for (int i = 0; i != 2; ++i) {
        CHECK(
            s.run(
                "PRAGMA main.foreign_keys('off'); BEGIN; CREATE TEMP TABLE old AS SELECT * FROM t;"
                "CREATE INDEX i ON old (v); DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY "
                "AUTOINCREMENT, v);"
                "INSERT INTO t SELECT * FROM old; UPDATE sqlite_sequence SET seq = 6; COMMIT;"
                "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM child; END") == "ok");
        CHECK(s.stamps.must_commit());
        CHECK(s.all("name", "sqlite_temp_schema") == "own");
    }
    CHECK(s.run("PRAGMA defer_foreign_keys = 1; INSERT INTO child VALUES (7); INSERT INTO t (v) "
                "VALUES (0)") == "ok");
    CHECK(s.all("id", "child") == "1,7");
    CHECK(s.run("DELETE FROM t WHERE id = 1") == "ok");
    CHECK(s.all("id", "child") == "7");
}

TEST_CASE("SQLite: a transaction that begins without foreign keys never cascades")
{
    shop s;
    s.run("INSERT INTO t VALUES (1, 0), (2, 0); INSERT INTO child VALUES (1), (2)");
    std::string const file = "PRAGMA foreign_keys = OFF; PRAGMA foreign_keys = ON;";
    CHECK(s.run("BEGIN;" + file + "DELETE FROM t WHERE id = 2; COMMIT") == "ok");
    CHECK(s.run("PRAGMA foreign_keys = OFF; BEGIN;" + file +
                "CREATE TABLE next (id INTEGER PRIMARY KEY); INSERT INTO next SELECT id FROM t;"
                "DROP TABLE t; ALTER TABLE next RENAME TO t; COMMIT") == "ok");
    CHECK(s.all("id", "child") == "1");
}

TEST_CASE("SQLite: the option schema has no clock, and its error says so")
{
    test::driven<perdure::sqlite_state> s(
        perdure::sqlite_options{.schema = "CREATE TABLE t AS SELECT CURRENT_TIMESTAMP"});
    CHECK(thrown([&] { s.open(true); }) % "use a command");
}

TEST_CASE("SQLite: a mistake undoes the whole migration, with its commits and pragmas")
{
    shop s("CREATE TEMP TABLE own (v)");
    for (auto const& row : std::vector<std::pair<std::string, std::string>>{
             {"BEGIN", "add COMMIT"},
             {"BEGIN; BEGIN", "within a transaction"},
             {"ROLLBACK", "needs a BEGIN"},
             {"RELEASE command", "no such savepoint"},
             {"PRAGMA foreign_keys = OFF; INSERT INTO child VALUES (9)", "the table child"},
             {"PRAGMA defer_foreign_keys = ON; INSERT INTO child VALUES (9)", "the table child"},
             {"PRAGMA foreign_keys = OFF; CREATE TEMP TABLE t (v); mistake", "syntax"},
             {"PRAGMA foreign_keys = maybe", "ON or OFF"},
             {"PRAGMA writable_schema = ON", "is refused"},
             {"INSERT INTO own VALUES (1)", "a restart would lose it"},
             {"CREATE TEMP TABLE c (id INTEGER PRIMARY KEY AUTOINCREMENT)", "outlast"},
             {"SELECT date('now', 'localtime')", "is refused"},
             {"SELECT sqlite_version()", "is refused"},
             {"SELECT randomblob(1 << 40)", "too big"},
             {"SELECT random(1)", "wrong number"},
             {std::string(1, '\0'), "zero byte"},
             {"CREATE INDEX days ON t (date(v)); UPDATE t SET v = 'now'", "the index days"},
             {"CREATE TABLE g (v, d AS (time(v)) STORED); INSERT INTO g VALUES ('now')",
              "the table g"},
             {"BEGIN; CREATE VIRTUAL TABLE w USING fts5 (v); ROLLBACK", "is refused"}}) {
        CAPTURE(row.first);
        CHECK_THAT(s.run("BEGIN; INSERT INTO t VALUES (1, 0); COMMIT;" + row.first),
                   Contains(row.second));
        CHECK(s.all("id").empty());
        CHECK_THAT(s.run("INSERT INTO child VALUES (9); DELETE FROM child"),
                   Contains("FOREIGN KEY"));
    }
}

TEST_CASE("SQLite: a default or a trigger is named exactly if an index makes it fail")
{
    bool const is_trigger = GENERATE(false, true);
    for (auto const& row :
         std::vector<std::pair<std::string, bool>>{{"strftime('%s', 'now')", true},
                                                   {"CAST(strftime('%s') AS INTEGER)", true},
                                                   {"strftime('%s', CURRENT_TIMESTAMP)", false},
                                                   {"strftime('%s', datetime('now'))", false},
                                                   {"date()", false}}) {
        auto const& value = row.first;
        bool const fails = row.second;
        CAPTURE(value);
        shop s;
        CHECK(s.run(is_trigger ? "CREATE TABLE d (v); CREATE TRIGGER g AFTER INSERT ON d BEGIN "
                                 "UPDATE d SET v = " +
                                     value + "; END"
                               : "CREATE TABLE d (v DEFAULT (" + value + "))") == "ok");
        CHECK(s.run("CREATE INDEX months ON t (strftime('%Y-%m', v));"
                    "CREATE VIEW today AS SELECT strftime('%d', 'now')") == "ok");
        CHECK((s.run("INSERT INTO d DEFAULT VALUES") != "ok") == fails);
        s.base.commit();
        if (fails)
            CHECK_THAT(s.stamps.refused_sql(),
                       Contains(is_trigger ? "the trigger g" : "the table d") &&
                           Contains("the index months"));
        else
            CHECK(s.stamps.refused_sql().empty());
    }
}

TEST_CASE("SQLite: only the new commands of a group cannot write to an attached file")
{
    shop s("ATTACH ':memory:' AS other; CREATE TABLE other.old (v);"
           "CREATE VIRTUAL TABLE other.a USING rtree (id, x, y)");
    auto const insert = [&] { s.execute("INSERT INTO old VALUES (1)"); };
    CHECK(s.command(insert) == "ok");
    s.stamp->is_in_group = true;
    for (auto const* sql :
         {"DELETE FROM old", "UPDATE old SET v = 2", "DROP TABLE old", "DELETE FROM a_node",
          "ALTER TABLE old ADD w", "CREATE TABLE other.more (v)", "PRAGMA other.user_version = 1"})
        CHECK_THAT(s.run(sql), Contains("attached file other"));
    CHECK_THAT(s.command(insert), Contains("attached file other"));
    CHECK(s.run("INSERT INTO t (v) SELECT v FROM old, a") == "ok");
    s.stamps.set_stamp(std::nullopt);
    CHECK(s.command(insert) == "ok");
    CHECK(s.all("v", "old") == "1,1");
}

TEST_CASE("SQLite: with auto_vacuum, the file shrinks")
{
    shop s("PRAGMA auto_vacuum = FULL");
    for (int const size : {900'000, 0}) {
        s.run("REPLACE INTO t VALUES (1, zeroblob(" + std::to_string(size) + "))");
        s.base.commit();
        s.base.sync();
        CHECK((std::filesystem::file_size(s / "state.sqlite") > 100'000) == (size != 0));
        s.base.begin();
    }
}

TEST_CASE("SQLite: adoption refuses damage, and names the calls that commands cannot make")
{
    tables s;
    auto const change = [&](char const* sql) {
        auto const old = perdure::detail::sqlite::open_connection(
            s / "state.sqlite", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
        REQUIRE(sqlite3_exec(old.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK);
    };
    change("CREATE TABLE t (zone DEFAULT 'utc', at DEFAULT (datetime('now', 'localtime')));"
           "CREATE INDEX i ON t (zone); INSERT INTO t DEFAULT VALUES; PRAGMA writable_schema = ON;"
           "UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t (at)' WHERE name = 'i'");
    CHECK(thrown([&] { s.open(false); }) % "missing from index i");
    s.base.close();
    change("REINDEX");
    s.open(false);
    CHECK(dynamic_cast<perdure::detail::stamped_database&>(s.base).warnings() ==
          std::vector<std::string>{"the table t uses 'localtime', which is refused in commands"});
}

TEST_CASE("SQLite: a program's own error log must pass errors on")
{
    auto const open_with = [](void (*log)(void*, int, char const*)) {
        sqlite3_shutdown();
        sqlite3_config(SQLITE_CONFIG_LOG, log, static_cast<void*>(nullptr));
        tables().open(true);
    };
    CHECK(thrown([&] { open_with([](void*, int, char const*) {}); }) % "note_error");
    open_with([](void*, int result, char const*) { perdure::sqlite_state::note_error(result); });
}

} // namespace

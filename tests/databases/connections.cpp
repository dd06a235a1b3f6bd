// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What a SQLite connection keeps in memory: the program's statements, and the planner's statistics.

#include "driven.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/database/command_effects.hpp>
#include <perdure/durable/sqlite.hpp>

#include <cstddef>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <sys/stat.h>
#include <utility>
#include <vector>

namespace {

using Catch::Contains;
using kept_statement = perdure::detail::sqlite::statement;

/// Its commands have the stamps of today's records.
struct connected : test::driven<perdure::sqlite_state> {
    explicit connected(perdure::sqlite_options options) : driven(std::move(options))
    {
        stamp.ask_for_fresh_statistics();
        create_and_begin();
    }

    std::string apply(std::function<void()> const& body)
    {
        stamps.set_stamp(stamp);
        auto result = command(body);
        if (!has_kept_batch)
            base.begin();
        return result;
    }
    std::string run(std::string const& sql)
    {
        return apply([&] { execute_script(sql); });
    }
    void commit()
    {
        base.commit();
        base.begin();
    }
    void restart()
    {
        base.commit();
        base.close();
        open(false);
        base.begin();
    }
    kept_statement keep(char const* sql) const
    {
        return perdure::detail::sqlite::prepare(db(), sql);
    }

    perdure::detail::stamped_database& stamps =
        dynamic_cast<perdure::detail::stamped_database&>(base);
    perdure::detail::command_stamp stamp;
};

TEST_CASE("SQLite: kept statements stay the program's, and never reach the next database")
{
    auto const* const sql =
        GENERATE(as<char const*>(), "INSERT INTO t VALUES (9)", "SELECT * FROM t", "SELECT 1",
                 "SELECT * FROM words('red')", "SELECT * FROM other.u");
    CAPTURE(sql);
    temporary_directory const beside;
    std::string const attach = "ATTACH '" + beside / "other" +
                               "' AS other; CREATE TABLE IF NOT EXISTS other.u AS SELECT 1";
    perdure::sqlite_options const options{
        .schema = "CREATE TABLE t AS SELECT 1 AS v; CREATE VIRTUAL TABLE words USING fts5 (v);"
                  "INSERT INTO words VALUES ('red')",
        .on_open = [&](sqlite3* db) {
            REQUIRE(sqlite3_exec(db, attach.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK);
        }};
    connected s(options), source({.schema = "CREATE TABLE t AS SELECT 5 AS v"});
    auto const sum = [&] { return s.value<int>("SELECT sum(v) FROM t"); };
    s.run("INSERT INTO t VALUES (2)");
    s.commit();
    auto kept = s.keep(sql);
    s.run("INSERT INTO t VALUES (100)");
    sqlite3_step(kept.get()); // Closing must end it, and the transaction.
    s.base.close();
    CHECK(!std::filesystem::exists(s / "state.sqlite-wal"));
    s.open(false);
    CHECK(sum() == 3);
    s.base.close();

    source.base.commit();
    source.base.sync();
    std::filesystem::remove(s / "state.sqlite");
    s.install(source.base.freeze());
    int result = SQLITE_OK;
    auto const step = [&] { result = sqlite3_step(kept.get()); };
    s.base.run_query(step);
    CHECK((result != SQLITE_ROW && result != SQLITE_DONE));
    s.base.begin();
    CHECK(s.run("INSERT INTO t VALUES (6)") == "ok");
    s.commit();
    CHECK(test::thrown([&] { s.apply(step); }) % "finalize kept statements");
    CHECK(sum() == 11);

    kept.reset();
    CHECK(std::filesystem::exists(s / "state.sqlite-wal"));
    s.base.close();
    s.open(false);
    CHECK(sum() == 11);
}

TEST_CASE("SQLite: other users cannot read its files")
{
    auto const before = ::umask(022);
    connected s({.schema = "CREATE TABLE t AS SELECT 1 AS v"});
    s.commit();
    ::umask(before);
    int count = 0;
    for (auto const& file : std::filesystem::directory_iterator(s.path())) {
        CAPTURE(file.path());
        CHECK(file.status().permissions() == std::filesystem::perms(0640));
        ++count;
    }
    CHECK(count >= 2); // The database and its log.
}

TEST_CASE("SQLite: an old connection closes after its last statement, which may outlive the state")
{
    int connections = 0;
    kept_statement kept;
    std::optional<connected> s;
    s.emplace(perdure::sqlite_options{.on_open = [&](sqlite3* db) {
        ++connections;
        sqlite3_create_function_v2(
            db, "counted", 0, SQLITE_UTF8, &connections,
            [](sqlite3_context*, int, sqlite3_value**) {}, nullptr, nullptr,
            [](void* count) { --*static_cast<int*>(count); });
        kept = perdure::detail::sqlite::prepare(db, "SELECT counted()");
    }});
    for (int i = 0; i != 5; ++i) {
        s->restart();
        CHECK(s->apply([&] { CHECK(sqlite3_step(kept.get()) == SQLITE_ROW); }) == "ok");
    }
    CHECK(connections == 2);
    s.reset();
    CHECK(sqlite3_step(kept.get()) == SQLITE_MISUSE);
    kept.reset();
    CHECK(connections == 0);
}

TEST_CASE("SQLite: a command that rolls back leaves nothing, and is no error")
{
    connected s({.schema = "CREATE TABLE t (id INTEGER PRIMARY KEY);"
                           "CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED)",
                 .foreign_keys = true,
                 .hash = perdure::sqlite_row_hash()});
    auto const empty = s.base.data_hash();
    auto const rolled_back = [&](std::string const& sql) {
        return s.apply([&] {
            sqlite3_exec(s.db(), ("INSERT INTO t VALUES (1);" + sql).c_str(), nullptr, nullptr,
                         nullptr);
            s.roll_back_command();
            s.execute("REPLACE INTO t VALUES (2)");
        });
    };
    for (auto const* sql :
         {"INSERT INTO t VALUES (1)", "BEGIN; mistake", "INSERT INTO child VALUES (9)",
          "PRAGMA foreign_keys = OFF; DROP TABLE child; CREATE TEMP TABLE t (id)"}) {
        CAPTURE(sql);
        CHECK(rolled_back(sql) == "ok");
        CHECK(s.value<int>("SELECT count(*) FROM t") == 0);
        CHECK(s.base.data_hash() == empty);
        CHECK_THAT(s.run("INSERT INTO child VALUES (9)"), Contains("FOREIGN KEY"));
    }
    CHECK_THAT(rolled_back("SELECT sqlite_version()"), Contains("is refused"));
    CHECK(rolled_back("INSERT OR ROLLBACK INTO t VALUES (1)") != "ok");
    CHECK(s.run("INSERT INTO t VALUES (3)") == "ok");
    CHECK(s.value<int>("SELECT sum(id) FROM t") == 3);
    CHECK(test::thrown([&] { s.roll_back_command(); }) % "only in apply");
}

/// Each of two indexes can serve its UPDATE, and gives the rows in another order.
struct token_table : connected {
    token_table()
        : connected({.schema = R"(
              CREATE TABLE users (id INTEGER PRIMARY KEY, team, is_active, token);
              WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300)
              INSERT INTO users SELECT i, i % 50, i % 2, NULL FROM n;
              CREATE INDEX by_team ON users (team);
              CREATE INDEX by_activity ON users (is_active); ANALYZE sqlite_schema)"})
    {
    }

    std::string draw()
    {
        CHECK(apply([&] {
                  execute("UPDATE users SET token = hex(randomblob(4)) "
                          "WHERE team IN (3, 7) AND is_active = 1");
              }) == "ok");
        return value<std::string>("SELECT token FROM users WHERE id = 7").value();
    }

    static constexpr auto dump =
        "INSERT INTO sqlite_stat1 VALUES "
        "('users', 'by_activity', '300 150'), ('users', 'by_team', '300 6')";
};

TEST_CASE("SQLite: a restart changes no random value, whatever has happened to the statistics")
{
    token_table s;
    auto const without = s.draw();
    bool has_statistics = false;
    SECTION("a dump fills them")
    {
        CHECK(s.run(token_table::dump) == "ok");
        has_statistics = true;
    }
    SECTION("a command removes them")
    {
        s.run(std::string(token_table::dump) + "; ANALYZE sqlite_schema");
        CHECK(s.draw() != without);
        CHECK(s.run(GENERATE(as<char const*>(), "DELETE FROM sqlite_stat1",
                             "DROP TABLE sqlite_stat1")) == "ok");
    }
    SECTION("they precede their indexes")
    {
        s.run(std::string("DROP INDEX by_team; DROP INDEX by_activity;") + token_table::dump);
        s.draw();
        CHECK(s.run("CREATE INDEX by_team ON users (team);"
                    "CREATE INDEX by_activity ON users (is_active)") == "ok");
        has_statistics = true;
    }
    SECTION("a command fails after ANALYZE")
    {
        CHECK(s.run("ANALYZE; mistake") != "ok");
    }
    SECTION("a later command undoes their batch")
    {
        s.run(token_table::dump);
        CHECK(s.run("mistake") != "ok");
        CHECK(!s.has_kept_batch);
    }
    SECTION("a query tries ANALYZE")
    {
        s.base.commit();
        CHECK(test::thrown([&] { s.execute("ANALYZE"); }) % "a write in a query");
        s.base.begin();
    }
    SECTION("a statement that fills them was prepared long ago")
    {
        auto const kept = s.keep(token_table::dump);
        s.draw();
        s.apply([&] { sqlite3_step(kept.get()); });
        has_statistics = true;
    }
    auto const drawn = s.draw();
    CHECK((drawn != without) == has_statistics);
    s.restart();
    CHECK(s.draw() == drawn);
}

TEST_CASE("SQLite: records of perdure 0.6 keep their plans, until the first newer one")
{
    token_table s;
    s.stamp = {};
    auto const without = s.draw();
    s.run(token_table::dump);
    s.commit();
    CHECK(s.draw() == without);
    s.stamp.ask_for_fresh_statistics();
    auto const drawn = s.draw();
    s.restart();
    CHECK(s.draw() == drawn);

    std::vector<std::byte> record;
    s.stamp.prepend_to(record);
    CHECK(perdure::as_text(record) == std::string("\x0f") + std::string(23, '\0') + "PLAN");

    CHECK(!s.stamp.has_rules_of_0_8());
    s.stamp.ask_for_rules_of_0_8();
    CHECK(perdure::as_text(s.stamp.seed) == std::string(8, '\0') + "\xff\xff\xff\xffPLAN");
    CHECK(!s.stamp.has_rules_of_0_9());

    // The third mark shares its bits with the effects.
    for (bool const is_marked : {false, true}) {
        perdure::detail::unlogged_effects unlogged;
        unlogged.on_applied(1, perdure::detail::command_effect::no_rows, {});
        s.stamp.show_earlier_effects(unlogged.take(1, is_marked).value().encode());
        CHECK(s.stamp.has_rules_of_0_9() == is_marked);
        std::vector<perdure::position> shown;
        perdure::detail::logged_effects::decode(s.stamp.earlier_effects(), 2)
            .for_each([&](perdure::position at, auto) { shown.push_back(at); });
        CHECK(shown == std::vector<perdure::position>{1});
    }
}

TEST_CASE("SQLite: statistics load in the middle of a batch, and only when they may have changed")
{
    connected s({.schema = "CREATE VIRTUAL TABLE five USING fts5 (v); CREATE VIRTUAL TABLE four "
                           "USING fts4 (v); CREATE VIRTUAL TABLE boxes USING rtree (id, a, b)"});
    std::string const add =
        "INSERT INTO five VALUES ('red'); INSERT INTO four VALUES ('red');"
        "INSERT INTO boxes VALUES (NULL, 1, 2); CREATE TABLE IF NOT EXISTS t (v);";
    CHECK(s.run(add + "ANALYZE") == "ok");
    CHECK(s.run("INSERT OR ROLLBACK INTO t (rowid) VALUES (1), (1)") != "ok");
    CHECK(s.run("CREATE TABLE t (v)") == "ok"); // The loaded schema was undone too.
    for (auto const* more : {"ANALYZE", "ANALYZE; mistake", "ANALYZE", ""})
        s.run(add + more);
    s.commit();
    CHECK(s.run("INSERT INTO five (five) VALUES ('integrity-check');"
                "INSERT INTO four (four) VALUES ('integrity-check')") == "ok");
    CHECK(s.value<int>("SELECT count(*) FROM five('red'), four, boxes WHERE four MATCH 'red'") ==
          27);

    auto const kept = s.keep("SELECT * FROM t");
    for (int i = 0; i != 3; ++i, s.commit())
        s.apply([&] {
            s.execute_script(add);
            sqlite3_step(kept.get());
        });
    CHECK(sqlite3_stmt_status(kept.get(), SQLITE_STMTSTATUS_REPREPARE, 0) == 0);
}

} // namespace

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The hash of a SQLite database's rows, and the check of its copies.

#include "driven.hpp"
#include "support/test_data.hpp"
#include <perdure/durable/sqlite.hpp>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <set>
#include <stdexcept>
#include <string>

namespace {

namespace sqlite = perdure::detail::sqlite;

struct hashed : test::driven<perdure::sqlite_state> {
    explicit hashed(std::string const& schema = {})
        : driven(perdure::sqlite_options{.schema = schema, .hash = perdure::sqlite_row_hash()})
    {
        create_and_begin();
    }

    /// Returns whether the SQL succeeds. Its errors do not fail the command.
    bool run(std::string const& sql, bool is_rejected = false)
    {
        int result = SQLITE_OK;
        dynamic_cast<perdure::detail::stamped_database&>(base).set_stamp(
            perdure::detail::command_stamp());
        CHECK(command([&] {
                  result = sqlite3_exec(db(), sql.c_str(), nullptr, nullptr, nullptr);
                  sqlite3_exec(db(), "SELECT 1", nullptr, nullptr, nullptr); // It hides the error.
                  if (is_rejected)
                      throw std::runtime_error("rejected");
              }) == (is_rejected ? "rejected" : "ok"));
        if (!has_kept_batch)
            base.begin();
        return result == SQLITE_OK;
    }

    /// Commits, and opens the database again after SQL that the hash does not see.
    std::uint64_t reopen(char const* from_outside)
    {
        base.commit();
        base.close();
        auto other = sqlite::open_connection(*this / "state.sqlite", SQLITE_OPEN_READWRITE);
        REQUIRE(sqlite3_exec(other.get(), from_outside, nullptr, nullptr, nullptr) == SQLITE_OK);
        other.reset();
        open(false);
        base.begin();
        return base.data_hash();
    }
    std::uint64_t read_all() { return reopen("DELETE FROM perdure_notes WHERE key = -9"); }
};

TEST_CASE("SQLite: the running hash is that of all rows, whatever the batches and the failures")
{
    hashed one_batch, reading, failing;
    std::ifstream script(std::string(test_data) + "/equal_rows.sql");
    for (std::string sql; std::getline(script, sql);) {
        CAPTURE(sql);
        auto const before = failing.base.data_hash();
        failing.run(sql + "\n; INSERT OR ROLLBACK INTO t (id) VALUES (77), (77)", true);
        failing.run(sql, true);
        REQUIRE(failing.base.data_hash() == before);
        for (auto* const s : {&one_batch, &reading, &failing})
            CHECK(s->run(sql) == !sql.ends_with("-- fails"));
        failing.base.commit();
        failing.base.begin();
        REQUIRE(one_batch.base.data_hash() == reading.read_all());
        REQUIRE(one_batch.base.data_hash() == failing.base.data_hash());
    }
    // All releases, and all versions of SQLite, must agree on this number.
    CHECK(one_batch.reopen("") == 0xa236062291b09a1dU);
}

TEST_CASE("SQLite: other rows give another hash, and other rowids do not")
{
    hashed s("CREATE TABLE t (a, b); CREATE TABLE u (a, b)");
    auto const hash_of = [&](std::string const& values) {
        CHECK(s.run("DELETE FROM t; DELETE FROM u; INSERT INTO " + values));
        return s.base.data_hash();
    };
    std::set<std::uint64_t> seen{s.base.data_hash(), hash_of("u VALUES (1, 2)")};
    for (std::string const values :
         {"(1, 2)", "(2, 1)", "(1, 2), (1, 2)", "(1, '2')", "(1, x'32')", "(1, 0.59)", "(1, 0.6)",
          "(1, NULL)", "(1, '')", "(1, 0)", "('a', 'bc')", "('ab', 'c')", "(1, 2), (3, 4)",
          "(1, 4), (3, 2)"})
        CHECK(seen.insert(hash_of("t VALUES " + values)).second);
    CHECK(hash_of("t VALUES (1, 2), (3, 4)") == hash_of("t VALUES (3, 4), (1, 2)"));
}

TEST_CASE("SQLite: the hash follows blob handles, and statements that were prepared long ago")
{
    hashed s("CREATE TABLE t (v); INSERT INTO t VALUES (x'00'); CREATE TABLE u AS SELECT 1 AS v");
    sqlite::statement drop;
    s.command([&] { drop = sqlite::prepare(s.db(), "DROP TABLE u"); });
    s.command([&] {
        sqlite3_step(drop.get());
        drop.reset();
        sqlite3_blob* blob = nullptr;
        sqlite3_blob_open(s.db(), "main", "t", "v", 1, 1, &blob);
        sqlite3_blob_write(blob, "a", 1, 0);
        sqlite3_blob_close(blob);
    });
    CHECK(s.base.data_hash() == hashed("CREATE TABLE t AS SELECT x'61' AS v").base.data_hash());
}

TEST_CASE("SQLite: the hash omits undone changes, even if SQLite counts them or logs no error")
{
    std::string const sql = GENERATE(
        "INSERT INTO child VALUES (7)", "INSERT INTO gate VALUES (7)",
        "CREATE TEMP TABLE other (v); INSERT INTO other VALUES (1); INSERT INTO child VALUES (7)",
        "INSERT INTO parent VALUES (writes()), (2)");
    CAPTURE(sql);
    hashed s(
        "CREATE TABLE parent (id PRIMARY KEY NOT NULL); CREATE TABLE child (id REFERENCES parent);"
        "CREATE TRIGGER late AFTER INSERT ON child BEGIN SELECT 1; END;"
        "CREATE TABLE gate (id); CREATE TRIGGER instead BEFORE INSERT ON gate BEGIN "
        "INSERT INTO child VALUES (new.id); SELECT RAISE(IGNORE); END");
    sqlite3_db_config(s.db(), SQLITE_DBCONFIG_ENABLE_FKEY, 1, static_cast<int*>(nullptr));
    sqlite3_create_function(
        s.db(), "writes", 0, SQLITE_UTF8, nullptr,
        [](sqlite3_context* c, int, sqlite3_value**) {
            sqlite3_exec(sqlite3_context_db_handle(c), "INSERT INTO parent VALUES (1)", nullptr,
                         nullptr, nullptr);
        },
        nullptr, nullptr);
    auto const before = s.base.data_hash();
    CHECK(!s.run(sql));
    CHECK(s.base.data_hash() == before);
    CHECK(s.read_all() == before);
}

TEST_CASE("SQLite: the hash of ordinary writes needs no SELECT")
{
    hashed s("CREATE TABLE t (v)");
    CHECK(s.run(
        "INSERT INTO t VALUES (1), ('b'); UPDATE t SET v = 3; DELETE FROM t WHERE rowid = 1"));
    for (sqlite3_stmt* kept = nullptr; (kept = sqlite3_next_stmt(s.db(), kept)) != nullptr;)
        CHECK(std::string(sqlite3_sql(kept)).find("main.`t`") == std::string::npos);
    CHECK(s.base.data_hash() == hashed("CREATE TABLE t AS SELECT 3 AS v").base.data_hash());
}

TEST_CASE("SQLite: an opening takes the stored hash, unless a program without it has written since")
{
    hashed s("CREATE TABLE t AS SELECT 1 AS v");
    auto const stored = s.base.data_hash();
    CHECK(s.reopen("UPDATE t SET v = 2") == stored);
    CHECK(s.reopen("REPLACE INTO perdure_notes VALUES (0, 'later')") ==
          hashed("CREATE TABLE t AS SELECT 2 AS v").base.data_hash());
}

TEST_CASE("SQLite: the check of a copy finds a damaged page, without the program's functions")
{
    test::driven<perdure::sqlite_state> s(perdure::sqlite_options{
        .schema = "CREATE TABLE t (k COLLATE own PRIMARY KEY CHECK (one()), g AS (one()) NOT NULL) "
                  "WITHOUT ROWID;"
                  "INSERT INTO t VALUES ('a'), ('bb')",
        .on_open = [](sqlite3* db) {
            sqlite3_create_collation(
                db, "own", SQLITE_UTF8, nullptr,
                [](void*, int a, void const*, int b, void const*) { return b - a; });
            sqlite3_create_function(
                db, "one", 0, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nullptr,
                [](sqlite3_context* c, int, sqlite3_value**) { sqlite3_result_int(c, 1); }, nullptr,
                nullptr);
        }});
    s.open(true);
    s.base.sync();
    auto const check = [&](std::string const& path) {
        s.base.copy_check()(path, [] { return false; });
    };
    check(s / "state.sqlite");
    auto const copy = s / "a?b#c%41";
    std::filesystem::copy_file(s / "state.sqlite", copy);
    auto const page = *s.value<long>("SELECT rootpage FROM sqlite_schema WHERE name = 't'");
    std::fstream(copy).seekp((page - 1) * 4096) << "damage";
    CHECK(test::thrown([&] { check(copy); }) % "SQLite finds damage");
}

TEST_CASE("SQLite: the check of a copy can be cancelled between two pages")
{
    test::driven<perdure::sqlite_state> s(
        perdure::sqlite_options{.schema = "CREATE TABLE t AS SELECT zeroblob(1000000) AS v"});
    s.open(true);
    s.base.sync();
    int asked = 0;
    auto const check = [&] {
        s.base.copy_check()(s / "state.sqlite", [&] { return ++asked > 20; });
    };
    CHECK(test::thrown(check) % "was cancelled");
    CHECK(asked < 30);
}

} // namespace

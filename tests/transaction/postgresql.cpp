// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Run by postgresql.sh, which has started a PostgreSQL; PERDURE_POSTGRESQL says how libpq reaches it:
 * directly, or through PgBouncer.
 */

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/transaction/postgresql.hpp>
#include <perdure/transaction/transactions.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>

#include <any>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <libpq-fe.h>
#include <limits>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
namespace asio = boost::asio;

namespace {

std::string where()
{
    return std::getenv("PERDURE_POSTGRESQL");
}

/// What an operator sees: the first field of the answer.
std::string ask(std::string const& statement)
{
    auto const direct = where() + " dbname=postgres port=" + std::getenv("PERDURE_POSTGRESQL_PORT");
    std::unique_ptr<PGconn, void (*)(PGconn*)> const pg(PQconnectdb(direct.c_str()), PQfinish);
    std::unique_ptr<PGresult, void (*)(PGresult*)> const r(PQexec(pg.get(), statement.c_str()),
                                                           PQclear);
    INFO(statement << ": " << PQresultErrorMessage(r.get()));
    REQUIRE((PQresultStatus(r.get()) == PGRES_TUPLES_OK ||
             PQresultStatus(r.get()) == PGRES_COMMAND_OK));
    return PQntuples(r.get()) == 0 ? "" : PQgetvalue(r.get(), 0, 0);
}

/// "kill" or "start".
void servers(std::string const& action)
{
    auto const command =
        '"' + std::string(std::getenv("PERDURE_POSTGRESQL_SCRIPT")) + "\" " + action;
    REQUIRE(std::system(command.c_str()) == 0);
}

/// Votes when the test says so.
struct slow_participant final : transaction_participant {
    void prepare(std::string const&, std::vector<std::any>,
                 std::function<void(error_code, vote)> voted) override
    {
        answer = std::move(voted);
    }
    void decide(std::string const&, bool, std::function<void(error_code, bool)> done) override
    {
        asio::post(io, [done] { done({}, true); });
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        asio::post(io, [told] { told({}, {}); });
    }
    explicit slow_participant(asio::io_context& c) : io(c) {}

    asio::io_context& io;
    std::function<void(error_code, vote)> answer{};
};

struct program {
    explicit program(postgresql_options o = {.connection = where()}, bool has_shop = false)
        : bank(io, [&] {
              o.on_refusal = [this](std::string const& why) { refusal = why; };
              return o;
          }())
    {
        ask("DROP TABLE IF EXISTS account; CREATE TABLE account (name text, cents bigint); "
            "INSERT INTO account VALUES ('ann', 100); GRANT ALL ON account TO tenant");
        money.add("bank", bank);
        money.add("slow", slow);
        if (has_shop)
            money.add("shop", shop);
        std::optional<error_code> opened;
        money.async_open()([&](error_code ec, auto const&) { opened = ec; });
        until([&] { return opened.has_value(); });
        REQUIRE(!*opened);
    }
    ~program() { CHECK(ask("SELECT count(*) FROM pg_prepared_xacts") == "0"); }

    void until(std::function<bool()> const& reached)
    {
        auto const end = std::chrono::steady_clock::now() + 60s;
        while (!reached()) {
            REQUIRE(std::chrono::steady_clock::now() < end);
            io.restart();
            io.run_one_for(5ms);
        }
    }
    void rest(std::chrono::milliseconds time)
    {
        auto const end = std::chrono::steady_clock::now() + time;
        until([&] { return std::chrono::steady_clock::now() >= end; });
    }
    template <class... Parts>
    std::shared_ptr<std::optional<transaction_result>> begin(Parts... parts)
    {
        auto result = std::make_shared<std::optional<transaction_result>>();
        money.async_commit("id " + std::to_string(++ids),
                           std::move(parts)...)([result](error_code ec, transaction_result r) {
            CHECK(!ec);
            *result = std::move(r);
        });
        return result;
    }
    template <class... Parts>
    transaction_result commit(Parts... parts)
    {
        auto const result = begin(std::move(parts)...);
        until([&] { return result->has_value(); });
        return **result;
    }
    template <class... Values>
    transaction_result change(std::string statement, Values const&... values)
    {
        return commit(bank.change(std::move(statement), values...));
    }

    transaction_report settle()
    {
        std::optional<transaction_report> report;
        money.async_settle()([&](error_code ec, transaction_report r) {
            CHECK(!ec);
            report = std::move(r);
        });
        until([&] { return report.has_value(); });
        return *report;
    }
    /// Begins a withdrawal, and waits for the database's vote. The other vote is missing.
    std::shared_ptr<std::optional<transaction_result>> promise()
    {
        auto result =
            begin(bank.change("UPDATE account SET cents = cents - 1"), transaction_part(slow, {}));
        until([&] { return ask("SELECT count(*) FROM pg_prepared_xacts") == "1"; });
        settle(); // With one connection, its answer follows the vote.
        return result;
    }

    asio::io_context io{};
    std::string refusal{};
    int ids = 0;
    postgresql_database bank;
    postgresql_database shop{io, {.connection = where() + " dbname=empty"}};
    slow_participant slow{io};
    temporary_directory directory{};
    transactions money{io, {.directory = directory.path(), .silence_max = 60s}};
};

} // namespace

TEST_CASE("postgresql: a change that finds nothing refuses the transaction")
{
    program p;
    CHECK(p.change("UPDATE account SET cents = 5 WHERE name = $1", "ann"));
    for (std::string const change :
         {"UPDATE account SET cents = 5 WHERE name = $1", "DELETE FROM account WHERE name = $1",
          "INSERT INTO account SELECT * FROM account WHERE name = $1"}) {
        CHECK(!p.change(change, "nobody"));
        CHECK(!p.change(change + " RETURNING cents", "nobody"));
        CHECK(p.refusal == "a statement found nothing to change");
    }
    CHECK(p.change("SELECT cents FROM account WHERE name = $1", "nobody"));
    CHECK(!p.change("COMMIT")); // So that nothing could be promised.
    CHECK(p.refusal == "a statement ended the transaction");
}

TEST_CASE("postgresql: a refusal names its cause")
{
    program p;
    auto const said = [](transaction_result const& r) {
        std::ostringstream out;
        out << r << " [" << r.sqlstate << ']';
        return out.str();
    };
    CHECK(said(p.change("DELETE FROM account WHERE false")) ==
          "aborted, since bank refused: a statement found nothing to change []");
    auto const mistyped = p.change("DELETE FROM acount");
    CHECK(said(mistyped) ==
          "aborted, since bank refused: relation \"acount\" does not exist [42P01]");
    CHECK(!mistyped.reason); // Programs retry if there is one.

    ask("BEGIN; UPDATE account SET cents = 0; PREPARE TRANSACTION 'obstacle'");
    auto const locked =
        p.commit(p.bank.change("SET LOCAL lock_timeout = 1"), p.bank.change("DELETE FROM account"));
    ask("ROLLBACK PREPARED 'obstacle'");
    CHECK(said(locked) ==
          "aborted, since bank refused: canceling statement due to lock timeout [55P03]");
    CHECK(locked.reason == errc::unavailable);
}

TEST_CASE("postgresql: transactions do not deadlock between databases")
{
    program p({.connection = where()}, true);
    auto const here = p.bank.change("UPDATE account SET cents = cents - 1");
    auto const there = p.shop.change("SELECT pg_advisory_xact_lock(1)");
    std::vector<std::shared_ptr<std::optional<transaction_result>>> results;
    while (results.size() != 40)
        results.push_back(results.size() % 2 == 0 ? p.begin(here, there) : p.begin(there, here));
    for (auto const& result : results)
        p.until([&] { return result->has_value(); });
    CHECK(p.refusal.empty());
    CHECK(ask("SELECT cents FROM account") == "60");
}

TEST_CASE("postgresql: callers wait for the server's 64 prepared transactions")
{
    program p({.connection = where()}, true), other;
    std::vector<std::shared_ptr<std::optional<transaction_result>>> results(50);
    std::vector<std::function<void(error_code, vote)>> votes;
    for (auto& result : results) {
        result = p.begin(p.bank.change("SELECT 1"), p.shop.change("SELECT 1"),
                         transaction_part(p.slow, {}));
        p.until([&] { return bool(p.slow.answer); });
        votes.push_back(std::exchange(p.slow.answer, nullptr));
    }
    p.until([&] {
        p.rest(20ms);
        return ask("SELECT count(*) FROM pg_prepared_xacts") == "64";
    });
    CHECK(ask("SELECT count(*) FROM pg_prepared_xacts WHERE database = 'empty'") == "32");
    // Another coordinator learns only from the server that the places are taken.
    auto const later = other.begin(other.bank.change("UPDATE account SET cents = cents - 1"));
    other.until([&] { return !other.refusal.empty(); });

    for (auto const& answer : votes)
        answer({}, vote::yes);
    for (auto const& result : results) {
        p.until([&] { return result->has_value(); });
        CHECK((*result)->committed);
    }
    CHECK(p.refusal.empty());
    other.until([&] { return later->has_value(); });
    CHECK(ask("SELECT cents FROM account") == "99");
}

TEST_CASE("postgresql: values arrive as they are, or are refused")
{
    program p;
    auto const arrives = [&](std::string const& type, auto const& value) {
        ask("DROP TABLE IF EXISTS kept; CREATE TABLE kept (value " + type + ")");
        CAPTURE(type, p.refusal);
        CHECK(p.change("INSERT INTO kept VALUES ($1)", value));
        return ask("SELECT coalesce(value::text, 'NULL') FROM kept");
    };
    for (double const d : {0.00000123, 1.0 / 3, 1e300, -5e-324})
        CHECK(std::strtod(arrives("float8", d).c_str(), nullptr) == d);
    CHECK(std::strtod(arrives("float8", 0.1F).c_str(), nullptr) == 0.1F);
    CHECK(arrives("float4", 0.1F) == "0.1");
    CHECK(arrives("numeric", -std::numeric_limits<double>::quiet_NaN()) == "NaN");
    CHECK(arrives("float8", -std::numeric_limits<double>::infinity()) == "-Infinity");
    CHECK(arrives("bigint", std::numeric_limits<std::int64_t>::min()) == "-9223372036854775808");
    CHECK(arrives("numeric", std::numeric_limits<std::uint64_t>::max()) == "18446744073709551615");
    CHECK(arrives("int", 5.0) == "5");
    CHECK(arrives("boolean", true) == "true");
    CHECK(arrives("text", 'c') == "c");
    CHECK(arrives("text", "it's \\n") == "it's \\n");
    CHECK(arrives("text", nullptr) == "NULL");
    CHECK(arrives("int", std::optional<int>()) == "NULL");
    CHECK(arrives("int", std::optional<int>(7)) == "7");

    using namespace std::string_literals;
    CHECK(!p.change("INSERT INTO account VALUES ($1, 0)", "bob\0by"s));
    CHECK(p.refusal.find("'INSERT INTO account VALUES ($1, 0)'") != std::string::npos);
    CHECK(!p.change("UPDATE account SET cents = 0 \0 WHERE name = 'nobody'"s));
    CHECK(ask("SELECT sum(cents) FROM account") == "100");
}

TEST_CASE("postgresql: what an operator decided otherwise is reported")
{
    program p({.connection = where(), .connections = 1});
    for (bool const decision : {true, false})
        for (std::string const by_hand : {"COMMIT", "ROLLBACK"}) {
            CAPTURE(decision, by_hand);
            auto const result = p.promise();
            ask(by_hand + " PREPARED '" + ask("SELECT gid FROM pg_prepared_xacts") + "'");
            CHECK(p.settle().contradicted.empty()); // Nothing is decided yet.
            std::exchange(p.slow.answer, nullptr)({}, decision ? vote::yes : vote::no);
            p.until([&] { return result->has_value(); });
            CHECK((*result)->committed == decision);
            CHECK((*result)->contradicted.size() == (decision != (by_hand == "COMMIT")));
        }
}

TEST_CASE("postgresql: a decision that was not heard in time is compared, too")
{
    program p;
    transaction_participant& bank = p.bank;
    auto const in_doubt = [&] {
        std::optional<std::vector<std::string>> told;
        bank.in_doubt([&](error_code ec, std::vector<std::string> keys) {
            CHECK(!ec);
            told = std::move(keys);
        });
        p.until([&] { return told.has_value(); });
        return *told;
    };
    for (std::string const by_hand : {"COMMIT", "ROLLBACK"}) {
        CAPTURE(by_hand);
        std::optional<vote> voted;
        auto const change = p.bank.change("UPDATE account SET cents = cents - 1");
        bank.prepare(by_hand, {change.change()}, [&](error_code, vote v) { voted = v; });
        p.until([&] { return voted.has_value(); });
        CHECK(voted == vote::yes);
        CHECK(in_doubt() == std::vector{by_hand});

        ask(by_hand + " PREPARED '" + ask("SELECT gid FROM pg_prepared_xacts") + "'");
        CHECK(in_doubt().size() == (by_hand == "ROLLBACK"));
        std::optional<bool> agreed;
        bank.decide(by_hand, true, [&](error_code ec, bool same) {
            CHECK(!ec);
            agreed = same;
        });
        p.until([&] { return agreed.has_value(); });
        CHECK(agreed == (by_hand == "COMMIT"));
    }
}

TEST_CASE("postgresql: a standby cannot report that nothing is in doubt")
{
    auto const silent = [](std::string const& connection) {
        program p({.connection = connection});
        return p.settle().silent.size();
    };
    CHECK(silent(where()) == 0);
    // perdure keeps the decisions that a silent participant may not know.
    CHECK(silent(std::getenv("PERDURE_POSTGRESQL_STANDBY")) == 1);
}

TEST_CASE("postgresql: no message quotes a part of the password")
{
    auto const message = [](std::string const& connection) {
        boost::asio::io_context io;
        auto const link = std::make_shared<detail::postgresql_connection>(io.get_executor());
        link->limit(10s);
        std::string why, all;
        boost::asio::co_spawn(io, link->open(connection, why),
                              [&](std::exception_ptr const&, error_code ec) {
                                  all = ec.what();
                                  link->close();
                              });
        io.run();
        return all + why;
    };
    using Catch::Contains;
    // None of them gets as far as a name lookup or a connection.
    for (auto const* const connection :
         {"password=open sesame", "password=open sesame=x", "password='open sesame",
          "postgres://ann:%sesame@127.0.0.1", "postgres://ann:sesame@[::1",
          "postgres://ann:sesame/x@127.0.0.1?hostaddr=127.0.0.1",
          "postgres://ann:open@x:sesame@127.0.0.1?hostaddr=127.0.0.1",
          "postgres://127.0.0.1?password=open&sesame", "mysql://ann:sesame@127.0.0.1",
          "hostaddr=postgres://ann:sesame@127.0.0.1"})
        CHECK_THAT(message(connection), Contains("password") && !Contains("sesame"));
    for (auto const* const connection : {"postgres://ann:ses%40me@127.0.0.1?sslmode=perhaps",
                                         "hostaddr=127.0.0.1 password='s@/ e' sslmode=perhaps"})
        CHECK_THAT(message(connection), Contains("perhaps"));
}

TEST_CASE("postgresql: another database under the same name is refused")
{
    program p;
    auto const silent = [&](std::string const& connection) {
        postgresql_database bank(p.io, {.connection = where() + connection});
        transactions money(p.io, {.directory = std::string(p.directory.path()) + "/other"});
        money.add("bank", bank);
        std::optional<transaction_report> report;
        money.async_open([&](error_code, transaction_report r) { report = std::move(r); });
        p.until([&] { return report.has_value(); });
        std::optional<error_code> closed;
        money.async_close([&](error_code ec) { closed = ec; });
        p.until([&] { return closed.has_value(); });
        CHECK(!*closed);
        return report->silent.empty() ? error_code() : report->silent.front().reason;
    };
    CHECK(silent("") == error_code());
    CHECK(silent(" dbname=empty") == errc::wrong_log);
    CHECK(silent(" user=teller") == error_code()); // It needs no special rights.
}

TEST_CASE("postgresql: sessions that ended at rest are replaced")
{
    program p;
    auto const pay = [&] { return p.begin(p.bank.change("INSERT INTO account VALUES ('x', 1)")); };
    for (int round = 0; round != 2; ++round) {
        auto const a = pay(), b = pay(), c = pay(); // On a connection each.
        p.until([&] { return a->has_value() && b->has_value() && c->has_value(); });
        CHECK((**a && **b && **c));
        ask("SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity "
            "WHERE pid <> pg_backend_pid() AND backend_type = 'client backend'");
        p.rest(300ms);
    }
    CHECK(p.change("UPDATE account SET cents = 0"));
}

TEST_CASE("postgresql: a silent host is left for the next one")
{
    asio::io_context silent; // The system takes connections, and nobody says a word.
    asio::ip::tcp::acceptor const door(silent, {asio::ip::address_v4::loopback(), 0});
    auto const port = std::string(std::getenv("PERDURE_POSTGRESQL_PORT"));
    auto const both = "hostaddr=127.0.0.1,127.0.0.1 user=postgres dbname=postgres port=" +
                      std::to_string(door.local_endpoint().port()) + ',' + port;
    for (std::string const limit : {"", " connect_timeout=2"}) {
        program p({.connection = both + limit, .silence_max = limit.empty() ? 4s : 8s});
        CAPTURE(limit, p.refusal);
        CHECK(p.change("UPDATE account SET cents = 0"));
    }
}

TEST_CASE("postgresql: changes that wait for a row leave a connection for its decision")
{
    for (std::size_t const connections : {2U, 3U}) {
        CAPTURE(connections);
        program p({.connection = where(),
                   .connections = connections,
                   .silence_max = std::chrono::nanoseconds::max()});
        std::vector<std::shared_ptr<std::optional<transaction_result>>> results(8);
        for (auto& result : results)
            result = p.begin(p.bank.change("UPDATE account SET cents = cents - 1"));
        for (auto const& result : results) {
            p.until([&] { return result->has_value(); });
            REQUIRE((*result)->committed);
            REQUIRE((*result)->late.empty());
        }
        CHECK(ask("SELECT cents FROM account") == "92");
    }
}

TEST_CASE("postgresql: both sides send at the same time")
{
    program p({.connection = where(), .silence_max = std::chrono::nanoseconds::max()});
    std::string large;
    large.resize(20'000'000, 'y');
    CHECK(p.commit(p.bank.change("SELECT repeat('x', 20000000)"),
                   p.bank.change("INSERT INTO account VALUES (left($1, 3), 0)", large)));
}

TEST_CASE("postgresql: a decision outlasts a crash of the servers")
{
    program p({.connection = where(), .connections = 1});
    for (bool const decision : {true, false})
        for (bool const by_hand : {false, true}) {
            CAPTURE(decision, by_hand);
            ask("UPDATE account SET cents = 100");
            auto const result = p.promise();
            servers("kill");
            std::exchange(p.slow.answer, nullptr)({}, decision ? vote::yes : vote::no);
            p.until([&] { return result->has_value(); });
            servers("start");
            CHECK((*result)->committed == decision);
            CHECK((*result)->late.size() == 1);
            if (by_hand) // The wrong way.
                ask((decision ? "ROLLBACK PREPARED '" : "COMMIT PREPARED '") +
                    ask("SELECT gid FROM pg_prepared_xacts") + "'");
            auto const report = p.settle();
            CAPTURE(report);
            CHECK(report.contradicted.size() == (by_hand ? 1U : 0U));
            CHECK(ask("SELECT cents FROM account") == (decision != by_hand ? "99" : "100"));
            REQUIRE(ask("SELECT count(*) FROM pg_prepared_xacts") == "0");
        }
}

TEST_CASE("postgresql: an older release's promise under an alias is never presumed aborted")
{
    program p;
    ask("BEGIN; UPDATE account SET cents = 1; PREPARE TRANSACTION 'ann@example@alias'");
    std::optional<std::vector<std::string>> keys;
    p.bank.in_doubt([&](error_code, std::vector<std::string> k) { keys = std::move(k); });
    p.until([&] { return keys.has_value(); });
    CHECK(*keys == std::vector<std::string>{"ann@example"});
    for (bool const commit : {false, true}) {
        std::optional<error_code> told;
        p.bank.decide("ann@example", commit, [&](error_code ec, bool) { told = ec; });
        p.until([&] { return told.has_value(); });
        CHECK(told->failed() == !commit);
    }
    CHECK(ask("SELECT cents FROM account") == "1");
}

TEST_CASE("postgresql: no statement harms later transactions")
{
    program p({.connection = where() + " user=teller client_encoding=LATIN1", .connections = 1});
    auto const run = [&](char const* statement, bool commits) {
        CAPTURE(statement);
        ask("UPDATE account SET cents = 100, name = ''");
        auto const result = p.commit(p.bank.change("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
                                     p.bank.change("UPDATE account SET cents = 1"),
                                     p.bank.change("SAVEPOINT s"), p.bank.change(statement));
        CAPTURE(result, p.refusal);
        CHECK(result.committed == commits);
        REQUIRE(result.late.empty());
        CHECK(p.change("UPDATE account SET name = $1 || current_user || "
                       "coalesce(current_setting('app.tenant', true), '')",
                       "\xe4 "));
        CHECK(ask("SELECT cents || ' ' || ascii(name) || substr(name, 2) || ' ' || "
                  "(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory') FROM account") ==
              (commits ? "1 228 teller 0" : "100 228 teller 0"));
    };
    for (auto const* const valid :
         {"", "SELECT FROM account FOR KEY SHARE", "SET LOCAL ROLE tenant", "SET ROLE tenant",
          "SET search_path = nowhere", "SET default_transaction_read_only = on",
          "SET client_encoding = 'UTF8'", "SELECT set_config('app.tenant', '7', false)",
          "SELECT pg_advisory_lock(1)", "COPY (SELECT generate_series(1, 20000)) TO STDOUT",
          "ROLLBACK TO s", "rollback work to savepoint s", "/* COMMIT */ SELECT 1"})
        run(valid, true);
    for (auto const* const refused :
         {"COMMIT", "; /* a /* b */ */ -- c\r\n\tEnd", "ROLLBACK AND CHAIN", "abort",
          "PREPARE TRANSACTION 'mine'", "SELECT 1; COMMIT", "DO 'BEGIN COMMIT; END'",
          "DO $$BEGIN PERFORM pg_advisory_lock(1); RAISE ''; END$$", "COPY account FROM STDIN",
          "LISTEN news", "SELECT pg_terminate_backend(pg_backend_pid())"})
        run(refused, false);
}

TEST_CASE("postgresql: the backlog of aborted transactions does not run")
{
    program p({.connection = where(), .connections = 2});
    ask("DROP SEQUENCE IF EXISTS runs; CREATE SEQUENCE runs"); // A rollback does not reset it.
    ask("BEGIN; UPDATE account SET cents = 0; PREPARE TRANSACTION 'obstacle'");
    auto const blocked = p.begin(p.bank.change("UPDATE account SET cents = 1"));
    std::vector<std::shared_ptr<std::optional<transaction_result>>> backlog(200);
    std::vector<std::function<void(error_code, vote)>> votes;
    for (auto& result : backlog) {
        result = p.begin(p.bank.change("SELECT nextval('runs')"), transaction_part(p.slow, {}));
        p.until([&] { return bool(p.slow.answer); });
        votes.push_back(std::exchange(p.slow.answer, nullptr));
    }
    for (auto const& answer : votes)
        answer(errc::timed_out, vote::no);
    for (auto const& result : backlog) {
        p.until([&] { return result->has_value(); });
        CHECK((*result)->aborted);
    }
    ask("ROLLBACK PREPARED 'obstacle'");
    p.until([&] { return blocked->has_value(); });
    CHECK(p.change("UPDATE account SET cents = nextval('runs')"));
    CHECK(ask("SELECT cents FROM account") == "1");
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* One process for databases/measure.py: benchmark_databases perdure|hashed|dqlite|bare|floor SELF DIRECTORY PORT...
 *
 * It reads orders from its input, and answers each with a line:
 *
 *   run AT_ONCE SECONDS MOST   small transactions; answers their number and the seconds
 *   fill AT_ONCE SECONDS MOST  the same with new rows of 16 000 bytes
 *   lead                       forms the group, and leads it
 *   add ADDRESS                adds member 4
 *   report SECONDS             starts a query that keeps a core busy, and answers at once
 *   sql TEXT                   executes the rest of the line; answers 1 if that succeeds
 *   differences                SQLite's version, and for each member the command since which it differs
 *   status                     processor seconds, SQLite's commits, small transactions, large rows
 */

#include "databases/dqlite_client.hpp"
#include "databases/floor_replication.hpp"
#include "replicated/member.hpp"
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/world/loop_thread.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <optional>
#include <string>
#include <thread>
#include <vector>

extern "C" {
#include <dqlite.h>
}

namespace {

using benchmark::load;
using boost::asio::use_future;

constexpr auto schema =
    "CREATE TABLE accounts (id INTEGER PRIMARY KEY, cents INTEGER); CREATE TABLE documents (body);"
    "WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 10000) INSERT INTO accounts SELECT "
    "i, 0 FROM n";
constexpr auto deposit = "UPDATE accounts SET cents = cents + 1 WHERE id = ?";

std::uint64_t next_account()
{
    static std::uint64_t account = 0;
    return account = (account + 7919) % 10'000;
}

double processor_seconds()
{
    return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

void require(bool holds, char const* what)
{
    if (holds)
        return;
    std::cerr << "failed: " << what << '\n';
    std::_Exit(1);
}

struct process {
    unsigned self;
    std::string directory;
    std::vector<std::string> ports;

    std::string address(unsigned id) const { return "127.0.0.1:" + ports.at(id - 1); }
};

/// The account of a change whose document is SQL.
constexpr std::uint64_t as_sql = ~std::uint64_t(0);

struct change {
    std::uint64_t account = 0;
    std::string document;
    void serialize(auto& archive, unsigned) { archive& account& document; }
};

struct accounts : perdure::sqlite_state {
    static inline bool is_hashed = false;
    accounts()
        : sqlite_state({.schema = schema, .hash = is_hashed ? perdure::sqlite_row_hash() : nullptr})
    {
    }

    std::int64_t apply(change const& c)
    {
        if (c.account == as_sql)
            return sqlite3_exec(db(), c.document.c_str(), nullptr, nullptr, nullptr);
        return c.document.empty() ? execute(deposit, c.account)
                                  : execute("INSERT INTO documents VALUES (?)", c.document);
    }

    bool report(double seconds) const
    {
        for (auto const end = load::clock::now() + std::chrono::duration<double>(seconds);
             load::clock::now() < end;)
            value<double>("SELECT avg(cents) FROM accounts");
        return true;
    }

    std::string counts() const
    {
        unsigned commits = 0;
        sqlite3_file_control(db(), "main", SQLITE_FCNTL_DATA_VERSION, &commits);
        return std::to_string(commits) + ' ' +
               *value<std::string>("SELECT sum(cents) FROM accounts") + ' ' +
               value<std::string>("SELECT max(rowid) FROM documents").value_or("0");
    }
};
using bank = perdure::replicated<accounts, change>;

void give(bank& group, load& commands, std::size_t bytes)
{
    while (commands.give())
        group.async_execute(
            change{next_account(), std::string(bytes, 'd')},
            [&group, &commands, bytes, at = commands.now()](perdure::error_code ec, std::int64_t) {
                if (ec)
                    require(false, ec.what().c_str());
                commands.ended(at, load::clock::now());
                give(group, commands, bytes);
            });
    if (commands.none_in_flight())
        commands.answer();
}

/// Returns false for another order.
bool obey_special(bank& group, std::string const& order)
{
    if (double seconds = 0; order == "report" && std::cin >> seconds) {
        group.async_query(&accounts::report, seconds)(
            [](perdure::error_code ec, bool) { require(!ec, "the report"); });
        std::cout << 0 << std::endl;
    } else if (change c{as_sql, {}}; order == "sql" && std::getline(std::cin, c.document)) {
        group.async_execute(c, [](perdure::error_code ec, std::int64_t result) {
            std::cout << (!ec && result == SQLITE_OK) << std::endl;
        });
    } else if (order == "differences") {
        boost::asio::post(group.get_executor(), [&group] {
            std::cout << sqlite3_libversion_number();
            for (auto const& m : group.status().members)
                std::cout << ' ' << m.differs;
            std::cout << std::endl;
        });
    } else {
        return false;
    }
    return true;
}

void serve_perdure(process const& p)
{
    perdure::replicated_options options{
        .directory = p.directory, .self = p.self, .patience = std::chrono::minutes(10)};
    for (unsigned id = 1; id <= p.ports.size(); ++id)
        options.members.push_back({id, p.address(id)});
    perdure::loop_thread loop;
    bank group(loop.get_executor(), options);
    group.async_open(use_future).get();
    std::optional<load> commands;
    for (std::string order; std::cin >> order;) {
        if (order == "run" || order == "fill") {
            boost::asio::post(loop.get_executor(),
                              [&, next = load(std::cin), bytes = order == "run" ? 0U : 16'000U] {
                                  give(group, commands.emplace(next), bytes);
                              });
            continue;
        }
        if (obey_special(group, order))
            continue;
        if (order == "add")
            group
                .async_add_member(4, *std::istream_iterator<std::string>(std::cin),
                                  perdure::member_role::voter, use_future)
                .get();
        auto const counts = group.async_query(&accounts::counts, use_future).get();
        if (order == "lead")
            group.async_hand_over(p.self, use_future).get();
        std::cout << processor_seconds() << ' ' << counts << std::endl;
    }
    loop.join();
}

/// Obeys "run" with one transaction for all the commands that may be in flight.
void run_batches(auto transact)
{
    load commands(std::cin);
    for (std::vector<std::uint64_t> batch;; batch.clear()) {
        while (commands.give())
            batch.push_back(next_account());
        if (batch.empty())
            return commands.answer();
        transact(batch);
        for (auto const begun = commands.now(), now = load::clock::now();
             !commands.none_in_flight();)
            commands.ended(begun, now);
    }
}

void serve_dqlite(process const& p)
{
    dqlite_node* node = nullptr;
    auto const address = p.address(p.self);
    require(dqlite_node_create(p.self, address.c_str(), p.directory.c_str(), &node) == 0 &&
                dqlite_node_set_bind_address(node, address.c_str()) == 0 &&
                dqlite_node_start(node) == 0,
            "starting dqlite");
    std::optional<benchmark::dqlite_client> client;
    for (std::string order; std::cin >> order;) {
        if (order == "run") {
            run_batches([&, statement = std::optional<std::uint64_t>()](auto const& batch) mutable {
                if (!statement) {
                    std::string sql = deposit;
                    for (std::size_t i = 1; i != batch.size(); ++i)
                        sql += " OR id = ?"; // SQLite turns these into IN.
                    statement = client->prepare(sql);
                }
                require(client->execute(*statement, batch) == batch.size(), "dqlite's update");
            });
            continue;
        }
        if (order == "lead") {
            client.emplace(static_cast<std::uint16_t>(std::stoul(p.ports[0])));
            client->script(schema);
            for (unsigned const id : {2U, 3U})
                client->add_voter(id, p.address(id));
        }
        std::cout << processor_seconds() << std::endl;
    }
}

/// SQLite with the same settings, and without perdure. Its commits do not sync.
/// @param is_replicated  each batch first goes through a floor_replication
void serve_bare(process const& p, bool is_replicated)
{
    namespace sqlite = perdure::detail::sqlite;
    auto const db = sqlite::open_connection(p.directory + "/bare.sqlite",
                                            SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
    for (auto const* sql : {"PRAGMA locking_mode = EXCLUSIVE", "PRAGMA journal_mode = WAL",
                            "PRAGMA synchronous = NORMAL", "PRAGMA cache_size = -32768",
                            "PRAGMA wal_autocheckpoint = 4096", schema})
        require(sqlite3_exec(db.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK, sql);
    auto const begin = sqlite::prepare(db.get(), "BEGIN"),
               update = sqlite::prepare(db.get(), deposit),
               commit = sqlite::prepare(db.get(), "COMMIT");
    auto const step = [](sqlite::statement const& s) {
        require(sqlite3_step(s.get()) == SQLITE_DONE, "a statement");
        sqlite3_reset(s.get());
    };
    std::optional<benchmark::floor_replication> log;
    if (is_replicated)
        log.emplace(p.directory, p.ports.at(p.self - 1));
    auto const transact = [&](auto const& batch) {
        if (log && p.self == 1)
            log->replicate(batch);
        step(begin);
        for (auto const account : batch) {
            sqlite3_bind_int64(update.get(), 1, static_cast<sqlite3_int64>(account));
            step(update);
        }
        step(commit);
    };
    if (log && p.self != 1) // It ends with the process, which is killed.
        std::thread([&] { log->follow(transact); }).detach();
    for (std::string order; std::cin >> order;) {
        if (log && order == "lead")
            log->lead({p.ports[1], p.ports[2]});
        if (order == "run")
            run_batches(transact);
        else
            std::cout << processor_seconds() << std::endl;
    }
    std::_Exit(0);
}

} // namespace

int main(int argc, char** argv)
{
    require(argc >= 4, "benchmarks/databases/measure.py starts this program");
    std::cin.tie(nullptr); // Another thread writes answers.
    std::string const kind = argv[1];
    process const p{static_cast<unsigned>(std::stoul(argv[2])), argv[3], {argv + 4, argv + argc}};
    accounts::is_hashed = kind == "hashed";
    if (kind == "perdure" || kind == "hashed")
        serve_perdure(p);
    else if (kind == "dqlite")
        serve_dqlite(p);
    else
        serve_bare(p, kind == "floor");
}

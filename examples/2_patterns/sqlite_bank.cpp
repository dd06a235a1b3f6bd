// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A bank in SQLite, on three processes. sqlite_bank.sh kills, wipes and restores them.

#include <perdure/backup.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <csignal>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <tuple>
#include <vector>

namespace asio = boost::asio;

//[ state
struct transfer {
    std::string from, to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& from& to& cents; }
};

struct accounts : perdure::sqlite_state {
    static constexpr auto schema = R"(
        CREATE TABLE accounts (name TEXT PRIMARY KEY, cents INTEGER CHECK (cents >= 0));
        CREATE TABLE transfers (payer REFERENCES accounts, payee REFERENCES accounts,
                                cents INTEGER CHECK (cents > 0));
        INSERT INTO accounts VALUES ('ann', 1000), ('bob', 1000))";

    accounts()
        : sqlite_state({.schema = schema, .foreign_keys = true, .hash = perdure::sqlite_row_hash()})
    {
    }

    // One transaction: a violated constraint throws, which undoes all three statements.
    perdure::position apply(transfer const& t, perdure::apply_info info)
    {
        execute("INSERT INTO transfers VALUES (?, ?, ?)", t.from, t.to, t.cents);
        execute("UPDATE accounts SET cents = cents + ? WHERE name = ?", t.cents, t.to);
        execute("UPDATE accounts SET cents = cents - ? WHERE name = ?", t.cents, t.from);
        return info.at;
    }

    long balance(std::string const& name) const
    {
        return value<long>("SELECT cents FROM accounts WHERE name = ?", name).value();
    }
    static constexpr std::tuple queries{&accounts::balance}; // for clients
};
//]

std::vector<perdure::member_address> const members{
    {1, "127.0.0.1:7141"}, {2, "127.0.0.1:7142"}, {3, "127.0.0.1:7143"}};

asio::awaitable<void> serve(asio::io_context& io, perdure::member_id self)
{
    asio::signal_set stop(io, SIGINT, SIGTERM);
    auto const directory = "bank-" + std::to_string(self);
    //[ member
    perdure::replicated<accounts, transfer> bank(
        io, {.directory = directory, .self = self, .members = members, .remote_admin = true});
    co_await bank.async_open();
    //]
    perdure::backup copy(
        io, bank, [] { return perdure::directory_backend(perdure::posix_files<>(), "backup"); });
    co_await copy.async_open();
    co_await stop.async_wait(asio::deferred);
    co_await bank.async_close();
}

asio::awaitable<void> obey(asio::io_context& io, std::vector<std::string> words)
{
    if (words.size() == 2 && words[0] == "serve")
        co_return co_await serve(io, static_cast<perdure::member_id>(std::stoul(words[1])));
    perdure::replicated_client<accounts, transfer> bank(io, {.members = members});
    if (words.size() == 5 && words[0] == "pay") {
        transfer const t{words[2], words[3], std::stol(words[4])};
        std::cout << co_await bank.async_execute_once(words[1], t) << '\n';
    } else if (words.size() == 2 && words[0] == "balance") {
        std::cout << co_await bank.async_query(&accounts::balance, words[1]) << '\n';
    } else {
        throw std::invalid_argument("usage: serve 1|2|3, pay KEY FROM TO CENTS, or balance NAME");
    }
}

int main(int argc, char** argv)
try {
    asio::io_context io;
    asio::co_spawn(io, obey(io, {argv + 1, argv + argc}), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

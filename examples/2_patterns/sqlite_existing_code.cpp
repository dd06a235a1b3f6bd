// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// C++ code that caches its prepared statements, and returns the reason for a rejected transfer.

#include <perdure/durable.hpp>
#include <perdure/durable/sqlite.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>

namespace asio = boost::asio;

// This part stands for code that you already have. It knows nothing of perdure.
struct violated_check : std::runtime_error {
    using runtime_error::runtime_error;
};

class statement_cache {
public:
    explicit statement_cache(sqlite3* db) : db_(db) {}

    void run(char const* sql, long cents, std::string const& name)
    {
        auto& kept = prepared_[sql];
        if (!kept) {
            sqlite3_stmt* made = nullptr;
            if (sqlite3_prepare_v2(db_, sql, -1, &made, nullptr) != SQLITE_OK)
                throw std::runtime_error(sqlite3_errmsg(db_));
            kept.reset(made);
        }
        sqlite3_bind_int64(kept.get(), 1, cents);
        sqlite3_bind_text(kept.get(), 2, name.c_str(), -1, SQLITE_STATIC);
        sqlite3_step(kept.get());
        if (sqlite3_reset(kept.get()) == SQLITE_OK)
            return;
        if (sqlite3_extended_errcode(db_) == SQLITE_CONSTRAINT_CHECK)
            throw violated_check(sqlite3_errmsg(db_));
        throw std::runtime_error(sqlite3_errmsg(db_));
    }

private:
    struct finalizer {
        void operator()(sqlite3_stmt* s) const { sqlite3_finalize(s); }
    };
    sqlite3* db_;
    std::map<std::string, std::unique_ptr<sqlite3_stmt, finalizer>> prepared_;
};

struct transfer {
    std::string from, to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& from& to& cents; }
};

constexpr auto schema = R"(
    CREATE TABLE accounts (name TEXT PRIMARY KEY, cents INTEGER CHECK (cents >= 0));
    INSERT INTO accounts VALUES ('ann', 1000), ('bob', 1000))";

struct accounts : perdure::sqlite_state {
    //[ cache
    std::optional<statement_cache> cache; // Your class, which prepares at the first use.

    accounts()
        : sqlite_state({.schema = schema,
                        .on_open = [this](sqlite3* db) { cache.emplace(db); },
                        .on_close = [this] { cache.reset(); }})
    {
    }
    //]

    //[ reason
    std::string apply(transfer const& t)
    try {
        cache->run("UPDATE accounts SET cents = cents + ? WHERE name = ?", t.cents, t.to);
        cache->run("UPDATE accounts SET cents = cents - ? WHERE name = ?", t.cents, t.from);
        return "paid";
    } catch (violated_check const&) {
        roll_back_command(); // Without this call, the caller gets the error.
        return t.from + " has too little";
    }
    //]

    long balance(std::string const& name) const
    {
        return value<long>("SELECT cents FROM accounts WHERE name = ?", name).value();
    }
};

asio::awaitable<void> pay(asio::io_context& io)
{
    std::string const ann = "ann", bob = "bob";
    // The second start repeats the keys, and gets the same answers.
    for (int start = 0; start != 2; ++start) {
        perdure::durable<accounts, transfer> bank(io, {.directory = "sqlite-accounts"});
        co_await bank.async_open();
        for (long const cents : {300, 5000, 200}) {
            auto const key = std::to_string(cents);
            transfer const t{ann, bob, cents};
            std::cout << cents << ": " << co_await bank.async_execute_once(key, t) << '\n';
        }
        std::cout << "bob has " << co_await bank.async_query(&accounts::balance, bob) << '\n';
        co_await bank.async_close();
    }
}

int main()
try {
    std::filesystem::remove_all("sqlite-accounts");
    asio::io_context io;
    asio::co_spawn(io, pay(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Protects a database and its callers while it hangs. Prints, with other numbers,
 *
 *   it is well: 150 of 150 requests answered, 150 queries came to it
 *   it hangs: 0 of 150 requests answered, 18 queries came to it
 *   it answers again: 150 of 150 requests answered, 150 queries came to it
 *   never more than 8 queries at once
 */

#include <perdure/retry/retry.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <string>

namespace asio = boost::asio;
using namespace std::chrono_literals;

perdure::retry_options const careful{
    .deadline = 200ms,                      // The page is due by then, with or without an answer.
    .attempt_longest = 50ms,                // Well above what a query takes.
    .idempotent = true,                     // These only read.
    .budget = {.share = 0.1, .reserve = 3}, // Retries add at most a tenth more queries.
    .breaker = {.calls = 10, .window = 200ms, .open_first = 200ms}, // A service: 20, 10 s, 1 s.
    .running_max = 8,                                               // The database's connections.
    .waiting_max = 20}; // Further calls fail at once with `overloaded`.

/// Stands in for the real database.
struct server {
    bool hangs = false;
    int queries = 0, running = 0, most = 0;
};

struct connection {
    explicit connection(server& s) : of(s) { s.most = std::max(s.most, ++s.running); }
    ~connection() { --of.running; }
    server& of;
};

asio::awaitable<void> pause(std::chrono::milliseconds d)
{
    asio::steady_timer t(co_await asio::this_coro::executor, d);
    co_await t.async_wait(asio::use_awaitable);
}

asio::awaitable<std::string> query(server* s, int customer)
{
    connection const c(*s);
    ++s->queries;
    co_await pause(s->hangs ? 1h : 1ms);
    co_return "customer " + std::to_string(customer);
}

asio::awaitable<void> request(perdure::retry* database, server* s, int customer, int* answered)
try {
    co_await database->async_call(query, s, customer);
    ++*answered;
} catch (boost::system::system_error const&) { // The page reports that it has no data.
}

asio::awaitable<void> serve(perdure::retry* database, server* s, std::string how)
{
    int answered = 0, before = s->queries;
    for (int i = 0; i != 150; ++i) {
        asio::co_spawn(database->get_executor(), request(database, s, i, &answered),
                       asio::detached);
        co_await pause(3ms);
    }
    co_await pause(200ms); // All have ended by then.
    std::cout << how << ": " << answered << " of 150 requests answered, " << s->queries - before
              << " queries came to it" << std::endl;
}

asio::awaitable<void> play(perdure::retry* database, server* s)
{
    co_await serve(database, s, "it is well");
    s->hangs = true;
    co_await serve(database, s, "it hangs");
    s->hangs = false;
    for (int answered = 0; answered == 0; co_await pause(10ms)) // The breaker tries now and then.
        co_await request(database, s, 0, &answered);
    co_await serve(database, s, "it answers again");
    std::cout << "never more than " << s->most << " queries at once\n";
}

int main()
{
    asio::io_context io;
    perdure::retry database(io, careful);
    server s;
    asio::co_spawn(io, play(&database, &s), asio::detached);
    io.run();
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A client pays through a bank that hangs up on two of three connections. Prints
 *
 *   attempt 1 failed (End of file): tries again after 31 ms
 *   attempt 2 failed (End of file): tries again after 74 ms
 *   paid 1999 cents, receipt 1
 *   the bank has booked 1 payment
 */

#include <perdure/retry/retry.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <map>
#include <string>

namespace asio = boost::asio;
using asio::ip::tcp;

/// Books each order once, however often it is sent, and answers with the receipt's number.
asio::awaitable<void> serve(tcp::acceptor& acceptor, std::map<std::string, int>& booked)
{
    for (int connection = 1;; ++connection) {
        tcp::socket client = co_await acceptor.async_accept(asio::use_awaitable);
        std::string order;
        co_await asio::async_read_until(client, asio::dynamic_buffer(order), '\n',
                                        asio::use_awaitable);
        booked.emplace(order, booked.size() + 1);
        if (connection % 3 != 0)
            continue; // The order is booked, but the client gets no answer.
        std::string const answer = std::to_string(booked[order]) + "\n";
        co_await asio::async_write(client, asio::buffer(answer), asio::use_awaitable);
    }
}

asio::awaitable<std::string> pay(tcp::endpoint bank, std::string order)
{
    tcp::socket socket(co_await asio::this_coro::executor);
    co_await socket.async_connect(bank, asio::use_awaitable);
    co_await asio::async_write(socket, asio::buffer(order), asio::use_awaitable);
    std::string receipt;
    co_await asio::async_read_until(socket, asio::dynamic_buffer(receipt), '\n',
                                    asio::use_awaitable);
    co_return receipt;
}

asio::awaitable<void> shop(asio::io_context& io, tcp::endpoint address)
{
    perdure::retry bank(
        io, {.deadline = std::chrono::seconds(2),
             .idempotent = true, // The bank recognises an order by its number.
             .on_event = [](perdure::retry_event const& e) { std::cout << e << '\n'; }});
    std::string const order = "order-17: 1999 cents\n";
    auto const receipt = co_await bank.async_call(pay, address, order);
    std::cout << "paid 1999 cents, receipt " << receipt;
    io.stop();
}

int main()
{
    asio::io_context io;
    tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
    std::map<std::string, int> booked;
    auto const rethrow = [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    };
    asio::co_spawn(io, serve(acceptor, booked), rethrow);
    asio::co_spawn(io, shop(io, acceptor.local_endpoint()), rethrow);
    io.run();
    std::cout << "the bank has booked " << booked.size() << " payment\n";
}

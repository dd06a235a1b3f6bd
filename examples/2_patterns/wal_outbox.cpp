// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A queue between two processes. Start them in any order, and kill either one at any time:
//
//     wal_outbox produce COUNT    appends orders to the log "outbox" until it has had COUNT
//     wal_outbox consume COUNT    prints them, until it has had the order COUNT
//
// A kill between printing and committing repeats those orders, so a real receiver should ignore
// numbers that it has seen.

#include <perdure/durable/typed_record.hpp>
#include <perdure/wal.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/serialization/string.hpp>

#include <charconv>
#include <exception>
#include <filesystem>
#include <iostream>
#include <string>
#include <string_view>

namespace asio = boost::asio;
using asio::use_awaitable;
using perdure::position;

namespace {

//[ order
struct order {
    position number = 0;
    std::string item;
    void serialize(auto& archive, unsigned) { archive& number& item; }
};
//]

asio::awaitable<void> produce(asio::io_context& io, position count)
{
    //[ produce
    perdure::wal outbox(io, {.directory = "outbox",
                             .retention = {.records_max = 1}, // Delete what has been consumed.
                             .consumers = {{.name = "mailer"}}});
    co_await outbox.async_open(use_awaitable);
    while (outbox.next_position() <= count) {
        auto const record = perdure::to_record(order{outbox.next_position(), "lamp"});
        co_await outbox.async_append(record, use_awaitable);
    }
    //]
    std::cout << "the outbox has had " << outbox.durable_position() << " orders\n";
    co_await outbox.async_close(use_awaitable);
}

asio::awaitable<void> consume(asio::io_context& io, position count)
{
    //[ consume
    perdure::log_consumer orders(io, {.directory = "outbox", .name = "mailer"});
    co_await orders.async_open(use_awaitable);
    while (orders.place().last < count) {
        co_await orders.async_next(use_awaitable);
        for (auto const& record : orders.records())
            std::cout << "order " << perdure::from_record<order>(record.bytes).number << std::endl;
        co_await orders.async_commit(use_awaitable);
    }
    //]
}

/// 0 if the text is no number.
position number_in(std::string_view text)
{
    position n = 0;
    auto const read = std::from_chars(text.data(), text.data() + text.size(), n);
    return read.ptr == text.data() + text.size() ? n : 0;
}

} // namespace

int main(int argc, char** argv)
{
    std::string const role = argc == 3 ? argv[1] : "";
    position const count = argc == 3 ? number_in(argv[2]) : 0;
    if ((role != "produce" && role != "consume") || count == 0) {
        std::cerr << "usage: wal_outbox produce|consume COUNT, with a COUNT from 1\n";
        return 2;
    }
    try {
        std::filesystem::create_directories("outbox"); // A consumer needs the directory.
        asio::io_context io;
        asio::co_spawn(io, role == "produce" ? produce(io, count) : consume(io, count),
                       [](std::exception_ptr const& e) {
                           if (e)
                               std::rethrow_exception(e);
                       });
        io.run();
    } catch (std::exception const& e) {
        std::cerr << e.what() << '\n';
        return 1;
    }
}

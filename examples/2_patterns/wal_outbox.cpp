// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A queue between two processes. Start them in any order, and kill either one at any time:
//
//     wal_outbox produce COUNT    appends orders to the log "outbox" until it has had COUNT
//     wal_outbox consume COUNT    prints them, and saves its position in the log "sent"
//
// Both end once COUNT orders are sent. A kill between printing and saving repeats those orders, so a
// real receiver should ignore positions that it has seen.

#include <perdure/wal.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <charconv>
#include <chrono>
#include <cstdint>
#include <exception>
#include <filesystem>
#include <iostream>
#include <span>
#include <string>
#include <string_view>

namespace asio = boost::asio;
using asio::use_awaitable;
using perdure::position;
using bytes = std::span<std::byte const>;

namespace {

/// 0 if the text is no number.
position number_in(std::string_view text)
{
    position n = 0;
    auto const read = std::from_chars(text.data(), text.data() + text.size(), n);
    return read.ptr == text.data() + text.size() ? n : 0;
}

std::uint64_t unix_time_ms()
{
    auto const now = std::chrono::system_clock::now().time_since_epoch();
    return static_cast<std::uint64_t>(now / std::chrono::milliseconds(1));
}

asio::awaitable<void> produce(asio::io_context& io, position count)
{
    //[ produce
    perdure::wal outbox(io, {.directory = "outbox",
                             .retention = {.age_max = std::chrono::days(7)},
                             .unix_time_ms = unix_time_ms});
    co_await outbox.async_open(use_awaitable);
    while (outbox.next_position() <= count) {
        auto const order = "order " + std::to_string(outbox.next_position());
        co_await outbox.async_append(order, use_awaitable);
    }
    //]

    // A service would run this beside its appends.
    perdure::log_tailer progress(io, {.directory = "sent"});
    for (position done = 0; done < count;) {
        auto const [ec] = co_await progress.async_next(asio::as_tuple(use_awaitable));
        if (ec == perdure::errc::position_out_of_range) // Only the newest record matters.
            progress.resume_at(progress.first_position());
        else if (ec)
            throw boost::system::system_error(ec);
        progress.visit([&](position, bytes record) { done = number_in(perdure::as_text(record)); });
        co_await outbox.async_trim(done, use_awaitable);
    }
    std::cout << "the outbox begins at " << outbox.first_position() << '\n';
    co_await outbox.async_close(use_awaitable);
}

asio::awaitable<void> consume(asio::io_context& io, position count)
{
    //[ consume
    perdure::wal sent(io, {.directory = "sent", .retention = {.records_max = 1}});
    co_await sent.async_open(use_awaitable);
    position done = 0;
    sent.replay([&](position, bytes record) { done = number_in(perdure::as_text(record)); });

    perdure::log_tailer outbox(io, {.directory = "outbox", .from = done + 1});
    while (done < count) {
        co_await outbox.async_next(use_awaitable);
        outbox.visit(
            [](position, bytes order) { std::cout << perdure::as_text(order) << std::endl; });
        done = outbox.next_position() - 1;
        auto const saved = std::to_string(done);
        co_await sent.async_append(saved, use_awaitable);
    }
    //]
    co_await sent.async_close(use_awaitable);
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
        for (auto const* const directory : {"outbox", "sent"}) // A tailer needs its directory.
            std::filesystem::create_directories(directory);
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

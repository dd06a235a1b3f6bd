// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The counter on one machine. Kill it, and its next start continues the count.

#include "counter.hpp"
#include <perdure/durable.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <memory>

namespace {

/// Cancels one operation after a time. Since Boost 1.86, asio::cancel_after does the same.
class time_limit {
public:
    time_limit(boost::asio::io_context& io, std::chrono::seconds time) : timer_(io, time)
    {
        timer_.async_wait([signal = signal_](boost::system::error_code ec) {
            if (!ec)
                signal->emit(boost::asio::cancellation_type::terminal);
        });
    }
    auto token() const
    {
        return boost::asio::bind_cancellation_slot(signal_->slot(), boost::asio::use_awaitable);
    }

private:
    std::shared_ptr<boost::asio::cancellation_signal> signal_ =
        std::make_shared<boost::asio::cancellation_signal>();
    boost::asio::steady_timer timer_;
};

boost::asio::awaitable<void> count(boost::asio::io_context& io)
{
    perdure::durable<starter::counter, starter::add> total(io, {.directory = "counter.state"});
    co_await total.async_open();
    while (true) {
        // If the disk stalls, the call throws after 10 s. The command may still take effect.
        time_limit const limit(io, std::chrono::seconds(10));
        long const value = co_await total.async_execute(starter::add{.amount = 1}, limit.token());
        std::cout << "count " << value << '\n' << std::flush; // on disk by now
        boost::asio::steady_timer pause(io, std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::deferred);
    }
}

} // namespace

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, count(io), [](std::exception_ptr const& error) {
        if (error)
            std::rethrow_exception(error);
    });
    try {
        io.run();
    } catch (std::exception const& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/world/detail/spawn_cancellable.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <optional>

namespace {

namespace asio = boost::asio;

asio::awaitable<void> sleep_long(asio::io_context& io, bool& has_begun)
{
    has_begun = true;
    asio::steady_timer timer(io, std::chrono::hours(1));
    co_await timer.async_wait(asio::use_awaitable);
}

} // namespace

TEST_CASE("spawn_cancellable: the handler gets a cancellation, even before the coroutine begins",
          "[world][asio]")
{
    bool const lets_it_begin = GENERATE(false, true);
    asio::io_context io;
    asio::cancellation_signal stop;
    bool has_begun = false;
    std::optional<std::exception_ptr> outcome;
    perdure::detail::spawn_cancellable(io.get_executor(), sleep_long(io, has_begun), stop.slot(),
                                       [&](std::exception_ptr const& e) { outcome = e; });
    if (lets_it_begin)
        io.poll();
    stop.emit(asio::cancellation_type::terminal);
    io.poll();
    CHECK(has_begun == lets_it_begin);
    CHECK(outcome.value_or(nullptr) != nullptr);
}

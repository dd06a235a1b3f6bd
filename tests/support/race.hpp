// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_RACE_HPP
#define PERDURE_TESTS_SUPPORT_RACE_HPP

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <exception>
#include <memory>
#include <utility>

// For tests of `wait || timer`, in which the timer wins at each possible moment.
namespace test {

/// A timer that counts turns of the loop.
inline boost::asio::awaitable<void> after_turns(int turns)
{
    auto const executor = co_await boost::asio::this_coro::executor;
    for (int i = 0; i <= turns; ++i)
        co_await boost::asio::post(executor, boost::asio::use_awaitable);
}

/// Returns `wait || after_turns(turns)`.
template <class T>
auto race(boost::asio::awaitable<T> wait, int turns)
{
    return boost::asio::experimental::awaitable_operators::operator||(std::move(wait),
                                                                      after_turns(turns));
}

/// Starts a coroutine, whose exception leaves the loop. The flag is set when it has ended.
inline std::shared_ptr<bool const> spawn_racer(boost::asio::any_io_executor const& executor,
                                               boost::asio::awaitable<void> body)
{
    auto has_ended = std::make_shared<bool>(false);
    boost::asio::co_spawn(executor, std::move(body), [has_ended](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        *has_ended = true;
    });
    return has_ended;
}

} // namespace test

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_WALLET_HPP
#define PERDURE_TESTS_RELEASED_DATA_WALLET_HPP

#include <perdure/durable/durable.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/error.hpp>
#include <boost/system/system_error.hpp>

/// A state whose `apply` throws instead of going below zero.
struct wallet {
    static constexpr bool exactly_once = true, apply_is_strong = true;
    long cents = 0;

    long apply(long by)
    {
        if (cents + by < 0)
            throw boost::system::system_error(boost::asio::error::access_denied);
        return cents += by;
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};
using durable_wallet = perdure::durable<wallet, long>;

/// Executes a command with a key or a client's number, and returns its error.
template <class Identity>
boost::asio::awaitable<perdure::error_code> try_once(durable_wallet& state, Identity once, long by)
{
    try {
        co_await state.async_execute_once(once, by);
    } catch (boost::system::system_error const& e) {
        co_return e.code();
    }
    co_return perdure::error_code();
}

#endif

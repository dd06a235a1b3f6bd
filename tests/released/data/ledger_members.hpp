// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_LEDGER_MEMBERS_HPP
#define PERDURE_TESTS_RELEASED_DATA_LEDGER_MEMBERS_HPP

#include "ledger.hpp"
#include "members.hpp"
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>

using ledger_group = perdure::replicated<ledger, booking>;
using ledger_client = perdure::replicated_client<ledger, booking>;

/// Each process books to its own account.
inline std::string own_account()
{
    return "account " + std::to_string(this_member().self);
}

/// Options for a client that knows only the next member, and learns of the others from it.
inline perdure::replicated_client_options client_options()
{
    auto const next = this_member().self % members + 1;
    perdure::replicated_client_options o;
    o.members = {{next, address_of(next)}};
    o.patience = std::chrono::seconds(30); // The machine may be busy.
    return o;
}

/// Completes when `leader` leads, and all members vote.
inline boost::asio::awaitable<void> let_lead(ledger_group& group, unsigned leader,
                                             std::string directory, std::string point)
{
    auto const is_ready = [](perdure::member_status const& m) {
        return m.reachable && m.role == perdure::member_role::voter;
    };
    auto const before = point + " before";
    co_await meet(directory, before.c_str(), {});
    if (leader == this_member().self) {
        boost::asio::steady_timer pause(co_await boost::asio::this_coro::executor);
        while (!std::ranges::all_of(group.status().members, is_ready)) {
            pause.expires_after(std::chrono::milliseconds(5));
            co_await pause.async_wait(boost::asio::use_awaitable);
        }
        co_await group.async_hand_over(leader);
    }
    co_await meet(directory, point.c_str(), {});
}

/// A round books `each` cents without a key and `each` with one. Rounds count from 1.
/// The keys of all earlier rounds must return their first results.
template <class Books>
boost::asio::awaitable<void> book_round(Books& books, std::uint64_t round, std::uint64_t each = 1)
{
    auto const account = own_account();
    auto const plain = co_await books.async_execute(account, 1U);
    expect(plain == (2 * round - 1) * each,
           "round " + std::to_string(round) + " finds " + std::to_string(plain) + " cents");
    for (std::uint64_t n = 1; n <= round; ++n) {
        auto const key = account + ", round " + std::to_string(n);
        auto const keyed = co_await books.async_execute_once(key, account, 1U);
        expect(keyed == 2 * n * each, key + " returns " + std::to_string(keyed));
    }
}

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "account.hpp"
#include "data.hpp"
#include "run.hpp"
#include <perdure/transaction.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <type_traits>

namespace asio = boost::asio;

namespace {

constexpr int done = 20;

// Each in its own directory; a group has one member.
template <class Options>
Options at(std::string const& directory)
{
    Options o;
    o.directory = directory;
    if constexpr (std::is_same_v<Options, perdure::replicated_options>) {
        o.self = 1;
        o.members = {{1, "127.0.0.1:0"}};
    }
    return o;
}

template <class Account, class Transactions, class StateOptions, class Options>
struct kind {
    // Leaves a transaction in doubt.
    static asio::awaitable<void> begin(asio::io_context& io, std::string directory)
    {
        Account a(io, at<StateOptions>(directory + "/a")),
            b(io, at<StateOptions>(directory + "/b"));
        Transactions money(io, at<Options>(directory + "/money"));
        money.add("a", a);
        money.add("b", b);
        co_await a.async_open();
        co_await b.async_open();
        co_await money.async_open();
        co_await a.async_change(100);
        for (int i = 0; i != done; ++i) {
            auto const id = "order " + std::to_string(i);
            auto const result = co_await money.async_commit(id, a.change(-1), b.change(1));
            expect(static_cast<bool>(result), id + " was refused");
        }
        money.async_commit("order in doubt", a.change(-10), b.change(10))(asio::detached);
        while (a.in_doubt().empty())
            co_await asio::post(io, asio::use_awaitable);
    }

    static asio::awaitable<void> end(asio::io_context& io, std::string directory)
    {
        Account a(io, at<StateOptions>(directory + "/a")),
            b(io, at<StateOptions>(directory + "/b"));
        Transactions money(io, at<Options>(directory + "/money"));
        money.add("a", a);
        money.add("b", b);
        co_await a.async_open();
        co_await b.async_open();
        co_await money.async_open();
        // Those that were committed are not done again, and the other one is.
        for (int i = 0; i <= done; ++i) {
            auto const id = i == done ? "order in doubt" : "order " + std::to_string(i);
            long const cents = i == done ? 10 : 1;
            auto const result = co_await money.async_commit(id, a.change(-cents), b.change(cents));
            expect(static_cast<bool>(result), id + " was refused");
        }
        expect(a.in_doubt().empty() && b.in_doubt().empty(), "a promise is left");
        expect(a.state().cents == 70 && b.state().cents == 30 && a.state().held == 0,
               "the accounts have " + std::to_string(a.state().cents) + " and " +
                   std::to_string(b.state().cents));
        auto const refused = co_await money.async_commit("too much", a.change(-71), b.change(71));
        expect(!refused, "more was paid than is there");
        co_await money.async_close();
    }
};

using on_disk = kind<perdure::transactional<bank_account, long>, perdure::transactions,
                     perdure::durable_options, perdure::transaction_options>;
using in_groups =
    kind<perdure::replicated_transactional<bank_account, long>, perdure::replicated_transactions,
         perdure::replicated_options, perdure::replicated_options>;

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return on_disk::begin(io, directory + "/disk"); });
    run([&](asio::io_context& io) { return in_groups::begin(io, directory + "/groups"); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return on_disk::end(io, directory + "/disk"); });
    run([&](asio::io_context& io) { return in_groups::end(io, directory + "/groups"); });
}

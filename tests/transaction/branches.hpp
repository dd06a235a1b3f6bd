// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_TRANSACTION_BRANCHES_HPP
#define PERDURE_TESTS_TRANSACTION_BRANCHES_HPP

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "transaction/bank.hpp"
#include <perdure/transaction/replicated_transactional.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

// Machines that keep two accounts together, and move money between them.
namespace transaction_test {

using shared_account = basic_replicated_transactional<account, long, world>;

/// A machine with its copies of the accounts. How transactions are decided is up to Money.
template <class Money>
struct branch {
    template <class... MoneyOptions>
    branch(world const& w, replicated_options const& for_a, replicated_options const& for_b,
           MoneyOptions const&... for_money)
        : a(w, for_a), b(w, for_b), money(w, for_money...)
    {
        money.add("a", a);
        money.add("b", b);
        a.async_open()([this](error_code ec, auto const&) {
            REQUIRE(!ec);
            b.async_open()([this](error_code ec_b, auto const&) {
                REQUIRE(!ec_b);
                money.async_open()([this](error_code ec_money, auto const&) { open = !ec_money; });
            });
        });
    }

    shared_account a, b;
    Money money;
    bool open = false;
};

template <class Money>
struct branches : simulated_group<> {
    /// Makes the branch on a machine.
    using maker = std::function<std::shared_ptr<branch<Money>>(branches&, world const&, member_id)>;

    branches(std::uint64_t seed, maker const& make, simulation::options const& conditions = {})
        : simulated_group(seed, conditions)
    {
        install(3, [this, make](world const& w, replicated_options const& o) {
            return make(*this, w, o.self);
        });
    }
    /// What a state that the machines keep together is told, with a port of its own.
    replicated_options group(member_id self, std::string const& directory, int port)
    {
        return {.directory = directory, .self = self, .members = addresses(3, port)};
    }
    std::shared_ptr<branch<Money>> at(member_id id) { return process_of<branch<Money>>(id); }
    template <class F>
    void until(F done)
    {
        REQUIRE(machines.run_until(done, 300s));
    }
    void until_open()
    {
        until([this] { return at(1)->open && at(2)->open && at(3)->open; });
    }
    /// Both accounts get something, outside of any transaction.
    void fill(long for_a, long for_b)
    {
        int filled = 0;
        at(1)->a.async_change(for_a)([&](error_code ec, bool made) { filled += !ec && made; });
        at(2)->b.async_change(for_b)([&](error_code ec, bool made) { filled += !ec && made; });
        until([&] { return filled == 2; });
    }
};

} // namespace transaction_test

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The operations of all parts that have optional arguments, or any number of them.

#include "support/ask_executor.hpp"
#include "support/catch.hpp"
#include "support/run_until_done.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/detector/check.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/retry/retry.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/transaction/transactional.hpp>
#include <perdure/transaction/transactions.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>

#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

struct purchase {
    int count = 0;
    int price = 1;
    void serialize(auto& archive, unsigned) { archive& count& price; }
};

struct till {
    int total = 0;
    int apply(purchase const& p) { return total += p.count * p.price; }
    int plus(int more) const { return total + more; }
    bool prepare(int by) { return by > 0; }
    void commit(int by) { total += by; }
    void abort(int) {}
    void serialize(auto& archive, unsigned) { archive& total; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&till::plus};
};

perdure::workflow<int> subtract(perdure::steps&, int a, int b)
{
    co_return a - b;
}
asio::awaitable<int> twice(int n)
{
    co_return 2 * n;
}
asio::awaitable<void> succeed()
{
    co_return;
}

} // namespace

TEST_CASE("every operation takes a completion token last")
{
    temporary_directory directory;
    asio::io_context io;
    run_until_done const token{io};

    perdure::replicated<till, purchase> group(io, {.directory = directory / "group",
                                                   .self = 1,
                                                   .members = {{1, "127.0.0.1:0"}},
                                                   .patience = 60s});
    perdure::coordination shared(group, "shared");
    perdure::workflows flows(io, {.directory = directory / "flows"});
    perdure::transactional<till, int> bank(io, {.directory = directory / "bank"});
    perdure::transactions money(io, {.directory = directory / "money"});
    perdure::snapshot_store store(io, directory / "store");
    perdure::retry retry(io, {});
    flows.add("subtract", 1, subtract);
    flows.keep<till, purchase>("till");
    money.add("bank", bank);
    static_cast<void>(group.async_open(token));
    static_cast<void>(flows.async_open(token));
    static_cast<void>(bank.async_open(token));
    static_cast<void>(money.async_open(token));
    perdure::replicated_client<till, purchase> client(io, {.members = {{1, group.address()}}});

    purchase const one{1, 1};
    perdure::member_address const self{1, group.address()};
    std::vector const parts{bank.change(8)};
    auto const no_slices = [](perdure::portable_oarchive&) { return false; };
    auto const is_voter_after = [&](bool is_done) {
        return is_done && group.status().members.at(0).role == perdure::member_role::voter;
    };
    auto const total_after = [&](auto const& result) { return result ? bank.state().total : -1; };

    // The rows run in this order, and build on each other.
    std::pair<char const*, bool> const rows[] = {
        {"execute", group.async_execute(2, 3, token) == 6},
        {"execute with a type", group.async_execute<purchase>(1, token) == 7},
        {"execute_once", group.async_execute_once("key", 1, 3, token) == 10},
        {"execute_once again", client.async_execute_once("key", 1, 3, token) == 10},
        {"query", group.async_query(&till::plus, 1, token) == 11},
        {"a client's query", client.async_query(&till::plus, 2, token) == 12},
        {"add_member", is_voter_after(group.async_add_member(1, self.address, token))},
        {"add_member, a variable", is_voter_after(group.async_add_member(self, token))},
        {"add_member, braces", is_voter_after(group.async_add_member({1, self.address}, token))},
        {"set", shared.async_set("k", "v", token) != 0},
        {"compare_and_swap", shared.async_compare_and_swap("k", 0, "w", token) == 0},
        {"watch", shared.async_watch("k", token).values.size() == 1},
        {"erase", shared.async_erase("k", token) != 0},
        {"lease", shared.async_lease(token).epoch() != 0},
        {"lock", shared.async_lock("lock", token).epoch() != 0},
        {"elect", shared.async_elect("office", "ann", token).epoch() != 0},
        {"start", flows.async_start("id", subtract, 5, 3, token)},
        {"its result", flows.async_result("id", token).get<int>() == 2},
        {"apply", flows.async_apply<till>(one, token) == 1},
        {"apply with a type", flows.async_apply<till, purchase>(one, token) == 2},
        {"apply with fields", flows.async_apply<till, purchase>(2, 3, token) == 8},
        {"a kept state's query", flows.async_query<till>(&till::plus, 1, token) == 9},
        {"the same without arguments", flows.async_query<till>(&till::total, token) == 8},
        {"change", total_after(bank.async_change(1, token)) == 1},
        {"commit",
         total_after(money.async_commit("a", bank.change(2), bank.change(4), token)) == 7},
        {"commit of a vector", total_after(money.async_commit("b", parts, token)) == 15},
        {"force", !bank.async_force("unknown", true, token)},
        {"forget", !bank.async_forget("unknown", token)},
        {"save_in_slices", store.async_save_in_slices(no_slices, 7, token).position == 7},
        {"call", retry.async_call(twice, 4, token) == 8},
        {"check", perdure::async_check(io, self.address, token).attempts != 0},
        {"check of a function", perdure::async_check(io, succeed, token).attempts != 0},
    };
    for (auto const& [name, is_right] : rows) {
        INFO(name);
        CHECK(is_right);
    }

    // A handler need not be copyable, and cancel_after finds the executor.
    int total = 0;
    group.async_execute(1, 1, [&, owned = std::make_unique<int>(100)](perdure::error_code, int n) {
        total = n + *owned;
    });
    auto future = group.async_execute(1, 1, asio::use_future);
    while (total == 0 || future.wait_for(0s) != std::future_status::ready)
        io.run_one_for(10ms);
    CHECK(total == 111);
    CHECK(future.get() == 12);
    CHECK(group.async_execute(1, 1, ask_executor()) == group.get_executor());

    // A value that the function takes stays its argument, even if it could be a token.
    auto const count = [](till const&, auto const&... values) { return int{sizeof...(values)}; };
    CHECK(group.async_query(count, 1, token)(token) == 2);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_TRANSACTION_BANK_HPP
#define PERDURE_TESTS_TRANSACTION_BANK_HPP

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/transaction.hpp>

#include <boost/asio/post.hpp>

#include <any>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

// What the tests of transactions share.
namespace transaction_test {

using namespace perdure;
using namespace std::chrono_literals;

using world = simulation::world;

/// An account that takes amounts, below 0 if money leaves.
struct account {
    static constexpr long malformed = 987'654'321; ///< Its prepare throws.
    long cents = 0, held = 0;

    bool prepare(long by)
    {
        if (by == malformed)
            throw std::domain_error("a malformed amount");
        return by >= 0 || (cents - held + by >= 0 && (held -= by, true));
    }
    void commit(long by) { abort(by), cents += by; }
    void abort(long by) { held += by < 0 ? by : 0; }
    void serialize(auto& archive, unsigned) { archive& cents& held; }
};

/// Another service, which outlives the process, and is silent when the test wants it.
struct elsewhere {
    vote votes = vote::yes;
    bool hears_prepare = true, answers_vote = true, hears_decision = true, answers_decision = true,
         answers_questions = true;
    std::set<std::string> promised;
    int made = 0, given_up = 0;
    bool agrees = true;         ///< Else an operator has decided otherwise.
    bool has_one_place = false; ///< It refuses while it holds a promise.
    bool decides_alone = false;
};

/// How a process talks to it.
class client_of_elsewhere final : public transaction_participant {
public:
    client_of_elsewhere(world w, elsewhere& there) : world_(std::move(w)), there_(there) {}

private:
    template <class... Results>
    void answer(bool comes, std::function<void(error_code, Results...)> const& f,
                Results const&... results)
    {
        if (comes)
            asio::post(world_.get_executor(), [=] { f({}, results...); });
    }
    bool decides_alone() const override { return there_.decides_alone; }
    void prepare(std::string const& key, std::vector<std::any>,
                 std::function<void(error_code, vote)> voted) override
    {
        if (there_.has_one_place && !there_.promised.empty())
            return answer(true, voted, vote::no);
        if (there_.hears_prepare && there_.votes == vote::yes)
            there_.promised.insert(key);
        answer(there_.hears_prepare && there_.answers_vote, voted, there_.votes);
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> done) override
    {
        if (there_.hears_decision && there_.promised.erase(key) != 0)
            ++(commit ? there_.made : there_.given_up);
        answer(there_.hears_decision && there_.answers_decision, done, there_.agrees);
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        std::vector<std::string> keys(there_.promised.begin(), there_.promised.end());
        keys.emplace_back("somebody else's");
        answer(there_.answers_questions, told, keys);
    }

    world world_;
    elsewhere& there_;
};

/// One process with two accounts and the transactions between them and with elsewhere.
struct teller {
    teller(world const& w, elsewhere& there, std::string const& directory_of_b,
           bool restored = false)
        : a(w, {.directory = "a"}),
          b(w.apart(), {.directory = directory_of_b}) /* so that both write at the same time */,
          far(w, there),
          money(w, {.directory = "transactions", .restored = restored})
    {
        money.add("a", a);
        money.add("b", b);
        money.add("far", far);
        a.async_open()([this](error_code ec, auto const&) {
            if (failed = ec; failed)
                return;
            b.async_open()([this](error_code ec_b, auto const&) {
                if (failed = ec_b; failed)
                    return;
                money.async_open()([this](error_code ec_money, transaction_report r) {
                    failed = ec_money;
                    report = std::move(r);
                    open = !failed;
                });
            });
        });
    }

    basic_transactional<account, long, world> a, b;
    client_of_elsewhere far;
    basic_transactions<world> money;
    transaction_report report;
    error_code failed; ///< Why it is not open.
    bool open = false;
};

/// A machine that runs it, and may lose its power.
struct bank {
    explicit bank(simulation::options const& o = {}, std::uint64_t seed = 1) : machines(seed, o)
    {
        machines.add("bank", [this](world const& w) {
            auto t = std::make_shared<teller>(w, there, directory_of_b, restored);
            now_ = t;
            here = w;
            return t;
        });
        open();
    }
    std::shared_ptr<teller> now() const { return now_.lock(); }
    void until(std::function<bool()> const& done) { REQUIRE(machines.run_until(done, 100s)); }
    void crash()
    {
        machines.crash("bank");
        machines.restart("bank");
        open();
    }
    /// Both accounts get something, outside of any transaction.
    void fill(long cents)
    {
        int done = 0;
        now()->a.async_change(cents)([&](error_code, bool made) { done += made; });
        now()->b.async_change(cents)([&](error_code, bool made) { done += made; });
        until([&] { return done == 2; });
    }
    transaction_report settle()
    {
        std::optional<transaction_report> report;
        now()->money.async_settle([&](error_code ec, transaction_report r) {
            CHECK(!ec);
            report = std::move(r);
        });
        until([&] { return report.has_value(); });
        return now()->report = *report;
    }
    transaction_result commit(std::string id, std::vector<transaction_part> parts)
    {
        std::optional<transaction_result> result;
        now()->money.async_commit(std::move(id),
                                  std::move(parts))([&](error_code ec, transaction_result r) {
            CHECK(!ec);
            result = std::move(r);
        });
        until([&] { return result.has_value(); });
        return *result;
    }

    elsewhere there;
    std::string directory_of_b = "b"; ///< At the next start.
    bool restored = false;            ///< Likewise.
    std::optional<world> here;
    simulation::cluster machines;

private:
    void open()
    {
        for (int tries = 0; until([this] { return now()->open || now()->failed; }), !now()->open;) {
            INFO(now()->failed.message());
            REQUIRE(machines.options().disk.sync_error > 0);
            REQUIRE(++tries != 20);
            machines.crash("bank");
            machines.restart("bank");
        }
    }

    std::weak_ptr<teller> now_;
};

} // namespace transaction_test

#endif

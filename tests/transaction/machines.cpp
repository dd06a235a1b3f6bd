// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "transaction/branches.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <random>
#include <string>

using namespace transaction_test;

namespace {

using city = branches<basic_transactions<world>>;

} // namespace

TEST_CASE("transactions over replicated states keep the sum, whichever machine is lost",
          "[transaction][sim]")
{
    auto const seeds = searched_seeds(20);
    int committed = 0, refused = 0;
    for (auto const seed : seeds) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh transaction/machines");
        std::mt19937_64 chance(seed);
        city all(seed, [](city& all, world const& w, member_id id) {
            return std::make_shared<branch<basic_transactions<world>>>(
                w, all.group(id, "a", 7000), all.group(id, "b", 7001),
                transaction_options{.directory = "transactions", .silence_max = 5s});
        });
        all.until_open();
        all.fill(50, 50);

        for (int round = 0; round != 12; ++round) {
            for (member_id id = 1; id <= 3; ++id)
                if (auto const b = all.at(id); b && b->open) {
                    long const cents = static_cast<long>(chance() % 60) - 30;
                    b->money.async_commit(std::to_string(round), b->a.change(-cents),
                                          b->b.change(cents))(
                        [&](error_code ec, transaction_result const& r) {
                            committed += !ec && r.committed;
                            refused += !ec && !r.committed && !r.reason;
                        });
                }
            all.machines.run_for(std::chrono::milliseconds(chance() % 40));
            if (chance() % 2 == 0) {
                auto const lost = all.name(static_cast<member_id>(1 + chance() % 3));
                all.machines.crash(lost);
                all.machines.run_for(std::chrono::milliseconds(chance() % 2000));
                all.machines.restart(lost);
            }
        }
        all.until_open();
        all.machines.run_for(20s); // What was under way ends.
        for (member_id id = 1; id <= 3; ++id) {
            bool settled = false;
            all.at(id)->money.async_settle([&](error_code ec, transaction_report const& r) {
                INFO(r);
                CHECK(!ec);
                CHECK(r.silent.empty());
                settled = true;
            });
            all.until([&] { return settled; });
        }
        all.machines.run_for(5s);
        for (member_id id = 1; id <= 3; ++id) {
            auto const b = all.at(id);
            CHECK(b->a.in_doubt().empty());
            CHECK(b->b.in_doubt().empty());
            CHECK(b->a.state().cents + b->b.state().cents == 100);
            CHECK(b->a.state().cents == all.at(1)->a.state().cents);
            CHECK(b->a.state().held + b->b.state().held == 0);
        }
    }
    if (seeds.size() >= 20) {
        CHECK(committed > 100);
        CHECK(refused > 0);
    }
}

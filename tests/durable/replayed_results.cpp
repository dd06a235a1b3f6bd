// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Digests of results, and the parts of a skip that tests/search/skips.cpp does not reach.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable.hpp>
#include <perdure/durable/detail/commands/result_sums.hpp>
#include <perdure/durable/detail/skips/rebuild_budget.hpp>
#include <perdure/durable/detail/skips/skip_decision.hpp>

#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <unordered_map>
#include <vector>

namespace {

using namespace perdure;
using namespace std::chrono_literals;
using detail::result_hash;
using detail::skip_record;

struct receipt {
    long balance = 0;
    std::vector<std::string> notes{};
    void serialize(auto& archive, unsigned) { archive& balance& BOOST_SERIALIZATION_NVP(notes); }
};

struct charging_account {
    static inline long fee = 0;
    long balance = 0;
    receipt apply(long amount)
    {
        if (amount < fee)
            throw std::domain_error("too little");
        return {balance += amount - fee};
    }
    void serialize(auto& archive, unsigned) { archive& balance; }
};

/// A machine whose process is killed after each life.
struct bank_machine : simulated_group<> {
    bank_machine()
    {
        charging_account::fee = 0;
        machines.add("a", [this](simulation::world const& w) {
            auto made = std::make_shared<state_type>(w, options);
            state = made.get();
            return made;
        });
    }

    error_code restart()
    {
        machines.kill("a");
        machines.restart("a");
        machines.run_for(1ms);
        error_code ec;
        std::tie(ec, report) =
            wait_for<durable_report>([&](auto done) { state->async_open(done); });
        return ec;
    }

    error_code pay(long amount)
    {
        return error_of([&](auto done) { state->async_execute(amount, done); });
    }

    using state_type = basic_durable<charging_account, long, simulation::world>;
    durable_options options{.directory = "state"};
    state_type* state = nullptr;
    durable_report report;
};

std::string hex_of(std::span<std::byte const> bytes)
{
    std::string text;
    for (auto const b : bytes)
        for (auto const shift : {4, 0})
            text += "0123456789abcdef"[std::to_integer<int>(b) >> shift & 15];
    return text;
}

} // namespace

TEST_CASE("replay: other results are refused, until the program accepts them", "[durable][sim]")
{
    bank_machine m;
    REQUIRE(!m.restart());
    for (int i = 0; i != 3; ++i)
        REQUIRE(!m.pay(500));
    REQUIRE(!m.restart());

    charging_account::fee = 3;
    CHECK(m.restart() == errc::wrong_type);
    CHECK_THAT(m.report.detail, Catch::Contains("commands 1 to 1") &&
                                    Catch::Contains("apply_version") &&
                                    Catch::Contains("accepts_changed_results"));
    m.options.accepts_changed_results = true;
    REQUIRE(!m.restart());
    m.machines.run_for(1s);
    m.options.accepts_changed_results = false;
    REQUIRE(!m.restart());
    CHECK(m.state->state().balance == 1491);
}

TEST_CASE("replay: a command that first throws there is not skipped", "[durable][sim]")
{
    bank_machine m;
    REQUIRE(!m.restart());
    REQUIRE(m.pay(-1) == errc::apply_threw);
    REQUIRE(!m.pay(2));
    REQUIRE(!m.pay(500));

    charging_account::fee = 3;
    CHECK(m.restart() == errc::apply_threw);
    CHECK(m.report.refused == 3);
    m.options.skip_commands = {3}; // The later results change with it.
    REQUIRE(!m.restart());
    CHECK(m.state->state().balance == 497);
}

TEST_CASE("replay: the hash of a result ignores orders and addresses", "[durable][format]")
{
    std::unordered_map<int, std::string> small{{1, "a"}, {2, "b"}, {30, "c"}}, large(1000);
    large.insert(small.begin(), small.end());
    CHECK(result_hash::of(small) == result_hash::of(large));
    large[2] = "B";
    CHECK(result_hash::of(small) != result_hash::of(large));
    CHECK(result_hash::of(receipt{1, {"a", "b"}}) == result_hash::of(receipt{1, {"b", "a"}}));
    CHECK(result_hash::of(receipt{1, {"a"}}) != result_hash::of(receipt{1, {"b"}}));
    CHECK(result_hash::of(std::optional<int>()) != result_hash::of(std::optional(0)));
    CHECK(result_hash::of(std::make_shared<int>(1)) == 0);
    CHECK(result_hash::of(0) == 0x9e3779b9e17d05ac); // Stored logs depend on it.
}

TEST_CASE("replay: the bytes of a digest and of a skip", "[durable][format]")
{
    std::vector<std::byte> record;
    detail::logged_digest{256, 258, 3, 4}.prepend_to(record);
    CHECK(hex_of(record) == "0f000000020100000000008002000000030000000400000000000000");
    CHECK(detail::stamp_of(record)); // So perdure 0.7 skips it.
    CHECK(hex_of(skip_record{skip_record::step::vote, 2, 258}.encode()) ==
          "1f000300020000000201000000000000");
}

TEST_CASE("skips: a group needs the member that took the command, a majority, and no objection")
{
    using step = skip_record::step;
    time_point const now{1h};
    bool const took_it = GENERATE(true, false);
    detail::skip_decision d;
    d.begin({.at = 7, .is_own = took_it, .self = 1, .since = now, .timeout = 30s});
    auto const first = took_it ? step::request : step::vote;
    CHECK(d.next({}, now).record == first);
    d.on_proposed(first);
    CHECK(!d.next({true, true}, now + 1h).record); // Its own record has not committed.
    d.on_record({first, 1, 7}, true, now);
    CHECK(!d.next({false, true}, now).record);
    CHECK(!d.next({true, false}, now).record);
    CHECK(d.next({true, false}, now + 1s).record.has_value() == took_it);
    CHECK((d.next({true, true, true}, now).refusal == nullptr) == took_it);
    CHECK((d.next({}, now + 30s).refusal == nullptr) == took_it);
    d.on_record({step::objection, 3, 7}, false, now);
    CHECK(d.next({true, true}, now).refusal != nullptr);
}

TEST_CASE("skips: a repeated bad request gets a tenth of the time, and others are never refused")
{
    auto const record = [](char const* text) {
        return detail::encode_durable_record({.command = as_bytes(std::string_view(text))});
    };
    auto const bad = record("bad"), good = record("good");
    detail::rebuild_budget budget;
    time_point const start{1h};
    std::chrono::milliseconds rebuilding{};
    for (auto now = start; now < start + 1000s; now += 100ms) {
        budget.advance(now);
        REQUIRE(!budget.refuses(good));
        if (budget.refuses(bad))
            continue;
        budget.charge(detail::rebuild_budget::identity_of(bad), now, now + 100ms);
        rebuilding += 100ms;
    }
    CHECK(rebuilding > 99s);
    CHECK(rebuilding < 102s);
}

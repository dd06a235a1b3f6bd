// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands that throw in a durable state: what a kill, a handler and state() make of them.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable.hpp>
#include <perdure/durable/detail/skips/skip_decision.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <vector>

namespace {

using namespace perdure;
using namespace std::chrono_literals;

/// Negative lines throw after they have changed it. It returns nothing, so its log has no digests.
struct fragile_list {
    static inline long hated = 0; ///< This line throws too, as if the host had changed.
    static inline std::function<void()> on_apply;
    std::vector<long> lines;

    void apply(long line)
    {
        if (on_apply)
            on_apply();
        lines.push_back(line);
        if (line < 0 || line == hated)
            throw std::domain_error("a bad line");
    }
    bool is_whole() const
    {
        return std::ranges::count_if(lines, [](long l) { return l < 0; }) == 0;
    }
    void serialize(auto& archive, unsigned) { archive& lines; }
};

struct list_machine : simulated_group<> {
    explicit list_machine(std::uint64_t seed = 1, simulation::options const& o = {})
        : simulated_group(seed, o)
    {
        fragile_list::hated = 0;
        machines.add("a", [this](simulation::world const& w) {
            auto made = std::make_shared<list>(w, durable_options{.directory = "state"});
            state = made.get();
            return made;
        });
        REQUIRE(!restart());
    }

    error_code restart(bool cuts_power = false)
    {
        cuts_power ? machines.crash("a") : machines.kill("a");
        machines.restart("a");
        machines.run_for(1ms);
        error_code ec;
        std::tie(ec, report) =
            wait_for<durable_report>([&](auto done) { state->async_open(done); });
        return ec;
    }
    error_code add(long line)
    {
        return error_of([&](auto done) { state->async_execute(line, done); });
    }
    /// A caller that sends one line after the other, of which every fifth is bad.
    void keep_calling()
    {
        auto const line = ++last % 5 == 0 ? -last : last;
        state->async_execute(line, [this, line](error_code ec) {
            if (!ec)
                acknowledged.push_back(line);
            if (ec == boost::asio::error::operation_aborted)
                return;
            keep_calling();
        });
    }

    using list = basic_durable<fragile_list, long, simulation::world>;
    list* state = nullptr;
    durable_report report;
    long last = 0;
    std::vector<long> acknowledged;
};

} // namespace

TEST_CASE("throwing: a state opens after a crash among commands that throw", "[durable][sim]")
{
    int rescued = 0;
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        CAPTURE(seed);
        list_machine m(seed);
        REQUIRE(m.add(-1) == errc::apply_threw);
        for (int caller = 0; caller != 8; ++caller)
            m.keep_calling();
        m.machines.run_for(seed * 1700us);
        REQUIRE(!m.restart(seed % 2 == 0));
        auto const lines = m.state->state().lines;
        REQUIRE(m.state->state().is_whole());
        for (auto const line : m.acknowledged)
            REQUIRE(std::ranges::count(lines, line) == 1);
        rescued += m.state->applied() > m.report.log.recovered.last
                       ? 1
                       : 0; // The opening has logged skips.
        REQUIRE(!m.restart());
        REQUIRE(m.state->state().lines == lines);
        REQUIRE(!m.add(1'000'000));
    }
    CHECK(rescued >= 20);
}

TEST_CASE("throwing: an acknowledged command that throws in a replay refuses the opening",
          "[durable][sim]")
{
    // The marks last for 64 commits, and must prove nothing about later ones, or another run's.
    long const count = GENERATE(1, 2, 62, 63, 64, 65, 66, 100);
    bool const restarts = GENERATE(false, true);
    CAPTURE(count, restarts);
    list_machine m;
    REQUIRE(m.add(-1) == errc::apply_threw);
    if (restarts)
        REQUIRE(!m.restart());
    for (long line = 1; line <= count; ++line)
        REQUIRE(!m.add(line));
    fragile_list::hated = count;
    CHECK(m.restart(true) == errc::apply_threw);
    fragile_list::hated = 0;
    REQUIRE(!m.restart());
    CHECK(std::ssize(m.state->state().lines) == count);
}

TEST_CASE("throwing: the marks end, and cost nothing before the first throw", "[durable][sim]")
{
    list_machine m;
    auto const records_of = [&m](long commands) {
        auto const before = m.state->applied();
        for (long line = 1; line <= commands; ++line)
            REQUIRE(!m.add(line));
        return m.state->applied() - before;
    };
    CHECK(records_of(10) == 10);
    REQUIRE(m.add(-1) == errc::apply_threw);
    CHECK(records_of(100) == 164);
    CHECK(records_of(10) == 10);
}

TEST_CASE("throwing: neither a handler nor state() sees a half changed state", "[durable][sim]")
{
    list_machine m;
    REQUIRE(!m.add(1));
    if (GENERATE(false, true))
        REQUIRE(!m.error_of([&](auto done) { m.state->async_snapshot(done); }));
    auto const& kept = m.state->state(); // A reference does not rebuild anything.
    std::vector<long> order;
    auto const handler = [&](long name) {
        return [&, name](error_code, auto&&...) { order.push_back(kept.is_whole() ? name : 0); };
    };
    m.state->async_execute(2L, handler(1));
    m.state->async_query(&fragile_list::is_whole, handler(2));
    m.state->async_execute(-3L, handler(3));
    m.state->async_execute(4L, handler(4));
    REQUIRE(m.machines.run_until([&] { return !kept.is_whole(); }, 1s));
    if (GENERATE(false, true))
        CHECK(m.state->state().lines == std::vector<long>{1, 2});
    m.machines.run_for(1s);
    CHECK(order == std::vector<long>{1, 2, 3, 4});
    CHECK(kept.lines == std::vector<long>{1, 2, 4});
}

TEST_CASE("throwing: handlers run between the rebuilds of many bad commands", "[durable][sim]")
{
    simulation::options slow_reads; // So each skip commits before its rebuild ends.
    slow_reads.disk.read_min = 10ms;
    list_machine m(1, slow_reads);
    REQUIRE(!m.add(1));
    REQUIRE(!m.error_of([&](auto done) { m.state->async_snapshot(done); }));
    auto const before = m.state->applied();
    std::vector<position> answered_at;
    for (long line = 0; line != 10; ++line)
        m.state->async_execute(
            -line - 1, [&](error_code) { answered_at.push_back(m.state->applied() - before); });
    REQUIRE(m.machines.run_until([&] { return answered_at.size() == 10; }, 1min));
    CHECK(answered_at[0] == 1);
    CHECK(answered_at[5] == 6);
}

TEST_CASE("throwing: a caller is aborted if apply destroys the state before its mark",
          "[durable][sim]")
{
    simulated_group<> g;
    std::optional<list_machine::list>* state = nullptr;
    g.machines.add("a", [&](simulation::world const& w) {
        auto made = std::make_shared<std::optional<list_machine::list>>();
        made->emplace(w, durable_options{.directory = "s"});
        state = made.get();
        return made;
    });
    g.machines.run_for(1ms);
    REQUIRE(!g.error_of([&](auto done) { (*state)->async_open(done); }));
    auto const add = [&](long line) {
        return g.error_of([&](auto done) { (*state)->async_execute(line, done); });
    };
    REQUIRE(add(-1) == errc::apply_threw);
    fragile_list::on_apply = [state] { state->reset(); };
    auto const ec = add(1);
    fragile_list::on_apply = nullptr;
    CHECK(ec == boost::asio::error::operation_aborted);
}

TEST_CASE("throwing: an error waits for the earlier rebuilds, not for its own", "[durable][sim]")
{
    simulation::options slow;
    slow.disk.sync_min = 2s;
    simulated_group<> g(1, slow);
    list_machine::list* state = nullptr;
    g.machines.add("a", [&](simulation::world const& w) {
        auto made = std::make_shared<list_machine::list>(w, durable_options{.directory = "s"});
        state = made.get();
        return made;
    });
    g.machines.run_for(1ms);
    REQUIRE(!g.wait_for<durable_report>([&](auto done) { state->async_open(done); }, 5min).first);
    auto const time_of = [&](long line) {
        auto const began = g.machines.now();
        g.wait_for<bool>([&](auto done) { state->async_execute(line, done); }, 5min);
        return g.machines.now() - began;
    };
    time_of(1);
    auto const good = time_of(2);
    time_of(-1); // It uses up the first second.
    CHECK(time_of(-2) < 3 * good);
    time_of(-3);
    CHECK(time_of(-4) > 3 * good);
}

TEST_CASE("throwing: a group's reasons for a skip", "[durable][core]")
{
    using detail::skip_decision;
    using enum detail::skip_record::step;
    struct logged {
        detail::skip_record::step what;
        std::uint32_t member;
        position at = 7;
        std::uint32_t boot = 1;
    };
    struct row {
        char const* name;
        std::vector<logged> before; ///< Member 1's own vote follows. Member 3 took the command.
        char const* expected;
        std::vector<logged> after{};
        std::uint32_t members = 3;
        bool is_taker_connected = false, knows_claims = true;
    };
    logged const second{vote, 2}, restarted{vote, 3, 7, 2}, promise{mark, 3, 6};
    auto const all = detail::skip_record::all;
    auto const r = GENERATE_COPY(values<row>({
        {"no majority", {promise}, "waits"},
        {"the taker is gone, and may have answered", {second}, "waits"},
        {"the taker has promised", {promise, second}, "claim"},
        {"and may still request", {promise, second}, "waits", {}, 3, true},
        {"and a member is old", {promise, second}, "waits", {}, 3, false, false},
        {"and has answered it since", {promise, {mark, 3, 7}, second}, "waits"},
        {"and has ended its marks", {promise, {mark, 3, all}, second}, "waits"},
        {"but in another run", {{mark, 3, 6, 2}, second}, "waits"},
        {"another member has passed it", {promise, {mark, 2, 8}, second}, "waits"},
        {"the first claim wins", {promise, second}, "skip", {{claim, 1}, {claim, 2}}},
        {"the second claim loses", {promise, second}, "waits", {{claim, 2}, {claim, 1}}},
        {"the requester writes", {{request, 3}, second}, "waits", {}, 3, true},
        {"unless it is away", {{request, 3}, second}, "claim"},
        {"so that another does", {{request, 3}, second}, "skip", {{claim, 1}}},
        {"an order claims first", {{request, 3}, second}, "claim", {{order, 1}}},
        {"the requester is removed", {{request, 3}, second}, "claim", {}, 2},
        {"a witness needs the taker", {{witness, 2}, second}, "waits"},
        {"even a removed one", {{witness, 2}, second}, "operator", {}, 2},
        {"a witness, and all voters", {{witness, 2}, second, restarted}, "claim"},
        {"only replays", {second, restarted}, "operator"},
        {"an order", {second, restarted}, "skip", {{order, 1}}},
        {"an old objection", {promise, {objection, 3}, second, restarted}, "operator"},
        {"and an order", {{objection, 3}, second, restarted}, "skip", {{order, 1}}},
        {"a new objection", {promise, second}, "stops", {{objection, 3}, {order, 1}}},
    }));
    CAPTURE(r.name);
    time_point const now{1h};
    skip_decision d;
    auto const log = [&](std::vector<logged> const& records, bool is_own = false) {
        for (auto const& l : records)
            d.on_record({l.what, l.member, l.at}, {.is_own = is_own, .origin = {l.member, l.boot}},
                        now);
    };
    d.begin({.at = 7, .taker = {3, 1}, .self = 1, .since = now, .timeout = 30s});
    log(r.before);
    REQUIRE(d.next({}, now).record == vote);
    d.on_proposed(vote);
    REQUIRE(!d.next({}, now + 1h).record); // Its own vote has not committed.
    log({{vote, 1}}, true);
    log(r.after);
    skip_decision::group g{.has_majority = d.throwers().size() >= 2,
                           .knows_claims = r.knows_claims};
    for (std::uint32_t id = 1; id <= r.members; ++id)
        g.all.push_back({id, id, true, id != 3 || r.is_taker_connected});
    d.next(g, now);
    auto const v = d.next(g, now + 2s);
    std::string const outcome = v.record == skip      ? "skip"
                                : v.record == claim   ? "claim"
                                : v.is_final          ? "stops"
                                : !v.obstacle.empty() ? "operator"
                                                      : "waits";
    CHECK(outcome == r.expected);
    CHECK((v.record || !d.next(g, now + 30s).obstacle.empty()));
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/detail/commands/command_times.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/durable/detail/state_core.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <random>
#include <span>
#include <string>
#include <vector>

namespace {

using perdure::errc;
using perdure::position;
using perdure::detail::decided_command;
using perdure::detail::state_core;
using effect = perdure::detail::state_effect::kind;

/// A runner that writes the effects down.
struct recorded_core : state_core {
    recorded_core()
    {
        REQUIRE(!life().begin_opening());
        on_opened(0, true);
    }

    void request_command(bool refused = false)
    {
        // The core never looks at a command.
        submit(
            {.command = reinterpret_cast<perdure::detail::any_command*>(this), .refused = refused});
    }
    /// The batch is gone when this returns, as that of a log is.
    std::string commit(std::size_t count)
    {
        std::vector<std::byte> const bytes{std::byte{7}};
        std::vector<decided_command> batch;
        while (batch.size() != count)
            batch.push_back({++committed, bytes, true});
        on_decided(batch);
        auto done = effects();
        keep_inbox();
        return done;
    }

    std::string effects()
    {
        static constexpr std::array names{"",      "apply",   "reject",  "drop",    "complete",
                                          "read",  "flushed", "barrier", "changed", "may_save",
                                          "yield", "close",   "offer"};
        std::string all;
        for (auto e = step(); e.what != effect::none; e = step()) {
            all += std::string(all.empty() ? "" : " ") + names.at(static_cast<std::size_t>(e.what));
            all += e.ec ? "!" : "";
            if (e.what == effect::apply) {
                REQUIRE(decision().record.front() == std::byte{7});
                on_progress(decision().at, true);
                if (decision().at == pauses_at)
                    pause();
                if (decision().at == fails_at)
                    fail(errc::apply_threw);
            }
            if (e.what == effect::offer && lends) {
                offered = 0;
                for_offered([this](auto const& batch) { return (offered += batch.size()) != 0; });
                lend();
            }
            if (e.what >= effect::apply && e.what <= effect::complete)
                REQUIRE(request().number == ++completed);
            reads_run += e.what == effect::read;
            REQUIRE(check_invariants() == 0);
        }
        return all;
    }

    position committed = 0, pauses_at = 0, fails_at = 0;
    std::uint64_t completed = 0, reads_run = 0;
    bool lends = false;
    std::size_t offered = 0; ///< The commands of the last offer.
};

} // namespace

TEST_CASE("state core: reads and refusals keep their place among commands", "[durable]")
{
    recorded_core c;
    CHECK(c.read(0));
    c.request_command();
    CHECK(!c.read(0));
    c.request_command();
    c.request_command(true);
    c.flush();
    CHECK(c.commit(2) == "apply read apply complete flushed changed may_save");
}

TEST_CASE("state core: a read with an index waits for it, and for a whole state", "[durable]")
{
    recorded_core c;
    CHECK(!c.read(1));
    CHECK(!c.read(2));
    CHECK(!c.read(3));
    c.on_progress(0, false);
    c.on_read_index(2, {});
    CHECK(c.effects().empty());
    c.on_read_index(1, errc::unavailable);
    CHECK(c.effects() == "read!");
    c.on_progress(0, true);
    CHECK(c.effects() == "read");
    CHECK(!c.has_reads_up_to(2));
    c.fail(errc::log_failed);
    CHECK(c.effects() == "read!");
}

TEST_CASE("state core: a pause keeps all inputs in order, and they drain a batch in each turn",
          "[durable]")
{
    recorded_core c;
    for (int i = 0; i != 4; ++i)
        c.request_command();
    c.pauses_at = 1;
    CHECK(c.commit(2) == "apply changed");
    c.on_barrier();
    CHECK(c.commit(2).empty());
    CHECK(!c.may_save());
    CHECK(c.backlog() == 3 * (1 + perdure::detail::memory_per_entry));
    c.resume();
    CHECK(c.effects() == "apply yield changed");
    c.on_turn();
    CHECK(c.effects() == "barrier apply apply changed may_save");
    CHECK(c.backlog() == 0);
}

TEST_CASE("state core: a read that waits behind a command that halts the state fails", "[durable]")
{
    recorded_core c;
    c.request_command();
    c.pause();
    CHECK(c.commit(1).empty());
    CHECK(!c.read(1));
    c.on_read_index(1, {});
    c.resume();
    c.halt(errc::unsupported_version);
    c.on_turn();
    CHECK(c.effects() == "drop! yield");
    c.on_turn();
    CHECK(c.effects() == "read!");
}

TEST_CASE("state core: nothing sees a lent state, and a run ends at a barrier", "[durable]")
{
    recorded_core c;
    c.begin_offers();
    c.lends = true;
    for (int i = 0; i != 5; ++i)
        c.request_command();
    CHECK(c.commit(1) == "offer");
    CHECK(c.commit(1).empty());
    CHECK(!c.read(1));
    c.on_read_index(1, {});
    CHECK(c.commit(2).empty());
    c.on_barrier();
    CHECK(c.commit(1).empty());
    CHECK(!c.may_save());

    c.on_returned(1);
    CHECK(c.effects() == "apply offer changed");
    CHECK(c.offered == 3);

    SECTION("the read waits for the whole run, which the state already has")
    {
        c.on_returned(3);
        CHECK(c.effects() == "apply apply apply read barrier offer changed");
        CHECK(c.offered == 1);
    }
    SECTION("after a recall, the loop applies the rest")
    {
        c.on_returned(2);
        c.hurry(true);
        CHECK(c.effects() == "apply apply apply read barrier apply changed may_save");
        CHECK(c.backlog() == 0);
    }
}

TEST_CASE("state core: nothing is applied or saved after a failure", "[durable]")
{
    recorded_core c;
    for (int i = 0; i != 3; ++i)
        c.request_command();
    c.fails_at = 1;
    CHECK(c.commit(2) == "apply drop!");
    c.on_barrier();
    CHECK(c.commit(1) == "barrier! drop!");
    CHECK(c.life().refusal() == errc::apply_threw);
    CHECK(!c.may_save());
}

TEST_CASE("state core: the log closes once, and only when nothing is in flight", "[durable]")
{
    for (unsigned seed = 0; seed != 300; ++seed) {
        INFO("seed " << seed);
        std::mt19937 random(seed);
        recorded_core c;
        std::uint64_t proposed = 0, reads = 0;
        std::string all;
        c.on_save_begun();
        c.pause();
        for (int i = 0; i != 20; ++i) {
            auto const choice = random() % 4;
            if (choice < 2) {
                c.request_command(choice == 1);
                proposed += choice == 0;
            } else if (choice == 2) {
                reads += !c.read(0);
            } else {
                all += c.commit(random() % (proposed - c.committed + 1));
            }
        }
        REQUIRE(!c.life().begin_closing());
        c.resume();
        all += c.commit(proposed - c.committed);
        for (int turn = 0; turn != 21; ++turn) {
            c.on_turn();
            all += c.effects();
        }
        CHECK(c.requests() == 0);
        CHECK(c.reads_run == reads);
        CHECK(all.find("close") == std::string::npos);
        c.on_save_ended();
        CHECK(c.effects() == "close");
        CHECK(c.effects().empty());
    }
}

TEST_CASE("recoverable: the log reaches back to every kept snapshot", "[durable]")
{
    using perdure::detail::first_needed;
    std::array<position, 3> const kept{10, 20, 30};
    CHECK(first_needed(30, 20, kept, {1, 40}) == position{10});
    CHECK(first_needed(30, 20, {}, {1, 40}) == position{20});
    CHECK(first_needed(10, 1, std::span(kept).first(1), {1, 40}) == position{1});
    CHECK(first_needed(30, 20, kept, {15, 40}) == position{15});
    CHECK(!first_needed(30, 20, kept, {1, 29}));
    CHECK(!first_needed(30, 20, kept, {31, 40}));
    CHECK(!first_needed(20, 30, kept, {1, 40}));
}

TEST_CASE("command_times: it counts each command with few readings of the clock", "[durable][core]")
{
    using namespace std::chrono_literals;
    struct counting_clock {
        perdure::time_point time{};
        mutable int readings = 0;
        perdure::time_point now() const
        {
            ++readings;
            return time;
        }
    } clock;
    perdure::detail::command_times times;
    perdure::detail::latency_histogram exact;
    std::deque<perdure::time_point> in_flight;
    auto const batch = [&](int submitted, int completed) {
        for (; submitted != 0; --submitted, clock.time += 10us) {
            times.submitted(clock);
            in_flight.push_back(clock.time);
        }
        for (clock.time += 1ms; completed != 0; --completed, in_flight.pop_front())
            exact.add(clock.time - in_flight.front());
        times.completed(in_flight.size(), clock);
    };

    batch(1, 1);
    batch(0, 0);
    CHECK(clock.readings == 2);
    CHECK(times.histogram().counts[4] == 1); // Above 1 ms.
    CHECK_THAT(times.histogram().seconds, Catch::Matchers::WithinRel(0.00101, 1e-9));
    for (int i = 0; i != 10; ++i) {
        batch(1000, 300);
        batch(7, 707);
        clock.time += 1h; // A later command must not share an earlier reading.
    }
    CHECK(clock.readings < 250);
    std::uint64_t counted = 0;
    for (auto const n : times.histogram().counts)
        counted += n;
    CHECK(counted == 10'071);
    CHECK(times.histogram().seconds >= exact.seconds);
    CHECK(times.histogram().seconds < 1.5 * exact.seconds);
}

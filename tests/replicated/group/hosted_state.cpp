// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "support/three_machines.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/standby/primary.hpp>
#include <perdure/standby/standby.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The objects that reach `apply`: states that a function constructs, and commands as they were logged.
using namespace perdure;

namespace {

struct host {
    std::vector<state_use> made;
    std::vector<apply_info> applied;
};

struct payment {
    long cents = 0;
    long unsaved_tip = 0;
    void serialize(auto& archive, unsigned)
    {
        archive& cents;
        perdure::unsaved(archive, unsaved_tip);
    }
};

/// It has no default constructor and no assignment.
struct till {
    static constexpr bool exactly_once = true;
    host& owner;
    state_use use;
    long sum = 0;
    position last = 0;

    long apply(payment const& p, apply_info info)
    {
        if (p.cents == -2)
            throw std::bad_alloc(); // It is never skipped.
        if (p.cents < 0)
            throw std::domain_error("no refunds");
        owner.applied.push_back(info);
        last = info.at;
        return sum += p.cents + p.unsaved_tip;
    }
    static std::string fingerprint(payment const& p) { return std::to_string(p.unsaved_tip); }
    void serialize(auto& archive, unsigned) { archive& sum& last; }
};

/// Its next version cannot even be moved.
struct pinned_till : till {
    struct version_1 {
        long sum = 0;
        position last = 0;
        void serialize(auto& archive, unsigned) { archive& sum& last; }
    };
    using previous_version = version_1;
    static constexpr int apply_version = 2;
    std::mutex mutex;

    pinned_till(host& h, state_use u) : till{h, u} {}
    void upgrade_from(previous_version&& old) { sum = 100 * old.sum; }
    void install(pinned_till&& incoming) { sum = incoming.sum; }
};

template <class State>
auto made_for(host& h)
{
    return [&h](state_use use) {
        h.made.push_back(use);
        return State{h, use};
    };
}

using durable_till = basic_durable<till, payment, simulation::world>;
using shared_till = basic_replicated<till, payment, simulation::world>;

struct view_codec {
    static std::vector<std::byte> encode(std::string_view text)
    {
        auto const bytes = as_bytes(text);
        return {bytes.begin(), bytes.end()};
    }
    static std::optional<std::string_view> decode(std::span<std::byte const> bytes)
    {
        return as_text(bytes);
    }
};
struct notes {
    std::string all;
    void apply(std::string_view text) { all += text; }
    void serialize(auto& archive, unsigned) { archive& all; }
};

} // namespace

TEST_CASE("hosted state: apply gets the command that a restart will see", "[durable][sim]")
{
    host h;
    three_machines m;
    for (long start = 0; start != 2; ++start) {
        durable_till t(m.world(), {.directory = "till", .snapshot_every_bytes = 0},
                       made_for<till>(h));
        m.run(t.async_open());
        CHECK(t.state().sum == 200 * start);
        CHECK(m.get<long>(t.async_execute_once("key", 100L, 15L)) == 100);
        CHECK(m.error_of(t.async_execute_once("key", 100L, 16L)) == errc::key_reused);
        CHECK(m.get<long>(t.async_execute(100L, 15L)) == 200 + 100 * start);
        m.run(t.async_close());
    }
}

TEST_CASE("hosted state: a decoded command may point into its bytes", "[durable][sim]")
{
    three_machines m;
    basic_durable<notes, std::string_view, simulation::world, view_codec> n(m.world(),
                                                                            {.directory = "notes"});
    m.run(n.async_open());
    n.async_execute(std::string_view("first"), [](error_code) {});
    m.run(n.async_execute(std::string_view("other")));
    CHECK(n.state().all == "firstother");
}

TEST_CASE("hosted state: a cancelled command outlives its caller's memory", "[replicated][sim]")
{
    three_machines m;
    // A new group waits for all its members, and then encodes the command again.
    using member = basic_replicated<notes, std::string_view, simulation::world, view_codec>;
    member one(m.world(1), m.member(1)), two(m.world(2), m.member(2)),
        three(m.world(3), m.member(3));
    m.run(one.async_open());
    std::string text = "first";
    asio::cancellation_signal signal;
    std::optional<error_code> outcome;
    one.async_execute(
        std::string_view(text),
        asio::bind_cancellation_slot(signal.slot(), [&](error_code ec) { outcome = ec; }));
    signal.emit(asio::cancellation_type::terminal);
    m.pass();
    REQUIRE(outcome == error_code(asio::error::operation_aborted));
    CHECK(one.state().all.empty());
    std::ranges::fill(text, '?');

    m.run(two.async_open());
    m.run(three.async_open());
    m.run(one.async_execute(std::string_view("other")));
    CHECK(one.state().all == "firstother");
}

TEST_CASE("hosted state: it keeps its host through snapshots and replays", "[durable][sim]")
{
    host before, h;
    three_machines m;
    durable_options const replays{.directory = "till", .snapshot_every_bytes = 0};
    durable_till first(m.world(), replays, made_for<till>(before));
    m.run(first.async_open());
    m.run(first.async_execute(1L));
    m.run(first.async_snapshot());
    m.run(first.async_execute(2L));
    m.run(first.async_close());
    CHECK(before.made == std::vector{state_use::live, state_use::trial});

    std::vector made{state_use::live, state_use::incoming};
    std::size_t applied = 2;
    SECTION("the incoming state takes the place of the live one")
    {
        durable_till t(m.world(), {.directory = "till"}, made_for<till>(h));
        m.run(t.async_open());
        CHECK(m.get<long>(t.async_execute(4L)) == 7);
        CHECK(m.error_of(t.async_execute(-1L)) == errc::apply_threw);
        CHECK(t.state().sum == 7); // A new state took a loaded one, and replayed both commands.
        made.insert(made.end(), 2, state_use::incoming);
        applied += 2;
        CHECK((h.applied.back().at == 3 && h.applied.back().is_replay));
        CHECK(m.error_of(t.async_execute(-2L)) == boost::system::errc::not_enough_memory);
        m.error_of(t.async_close());

        durable_till refused(m.world(), {.directory = "till"}, made_for<till>(before));
        CHECK(m.error_of(refused.async_open()) == boost::system::errc::not_enough_memory);
        CHECK(refused.state().sum == 0);
    }
    SECTION("the live state installs it, after an upgrade")
    {
        basic_durable<pinned_till, payment, simulation::world> t(m.world(), {.directory = "till"},
                                                                 made_for<pinned_till>(h));
        m.run(t.async_open());
        CHECK(m.get<long>(t.async_execute(4L)) == 106);
        CHECK(t.state().use == state_use::live);
        CHECK(h.applied.front().version == 1);
        CHECK(h.applied.back().version == 2);
    }
    CHECK(h.made == made);
    REQUIRE(h.applied.size() == applied);
    CHECK((h.applied[0].at == 2 && h.applied[0].is_replay));
    CHECK((h.applied[1].at == 3 && !h.applied[1].is_replay));
}

TEST_CASE("hosted state: a new member gets it, and sees the same positions", "[replicated][sim]")
{
    host hosts[3];
    three_machines m;
    durable_till alone(m.world(), {.directory = "till"}, made_for<till>(hosts[0]));
    m.run(alone.async_open());
    m.run(alone.async_execute(5L));
    auto founder = m.member(1), joiner = m.member(2);
    founder.members.resize(1);
    joiner.members.resize(2);
    m.run(async_found_group(m.world(), alone, founder));

    founder.members = joiner.members;
    shared_till one(m.world(1), founder, made_for<till>(hosts[1]));
    shared_till named_one(one, "named", made_for<till>(hosts[1]));
    shared_till two(m.world(2), joiner, made_for<till>(hosts[2]));
    shared_till named_two(two, "named", made_for<till>(hosts[2]));
    m.run(one.async_open());
    m.run(two.async_open());
    m.run(one.async_add_member(2, m.address(2)));
    CHECK(m.get<long>(two.async_execute(1L)) == 6);
    CHECK(m.get<long>(named_two.async_execute(1L)) == 1);
    m.pass();
    CHECK(std::ranges::count(hosts[2].made, state_use::live) == 2);
    CHECK(two.state().use == state_use::incoming);
    CHECK(hosts[2].applied.size() == 2);
    CHECK(one.state().last == two.state().last);
    CHECK(named_one.state().last == named_two.state().last);
    CHECK(named_one.state().last > one.state().last);
}

TEST_CASE("hosted state: a standby has its own host", "[standby][sim]")
{
    host here, there;
    three_machines m;
    durable_till t(m.world(), {.directory = "till"}, made_for<till>(here));
    m.run(t.async_open());
    basic_primary<simulation::world> lead(m.world(), t, {.listen = m.address(1)});
    m.run(lead.async_open());
    basic_standby<till, payment, simulation::world> copy(
        m.world(2), {.directory = "till", .primary = m.address(1)}, made_for<till>(there));
    m.run(copy.async_open());
    CHECK(m.get<long>(t.async_execute(100L, 15L)) == 100);
    m.run(copy.async_reach(t.applied()));
    CHECK(copy->state().sum == 100);
    CHECK(copy->state().last == t.applied());
    CHECK(&copy->state().owner == &there);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/running.hpp"

#include <cstdint>
#include <utility>
#include <vector>

using namespace test;
using namespace test::known_cases;

TEST_CASE("replica: every member reads what was acknowledged before (C1, C7)", "[replicated][core]")
{
    running g(3);
    for (std::uint64_t i = 4; i != 12; ++i)
        for (auto const& [id, n] : g.nodes()) {
            CHECK(g.works(id));
            CHECK(g.read_at(1 + id % 3) == g.value());
        }
}

TEST_CASE("replica: a new leader knows what was chosen before it answers (C2)",
          "[replicated][core]")
{
    running g(3);
    auto const old = g.leader();
    auto const before = g.value(), known = g.chosen();
    // What the old leader chose last, it tells nobody but its client.
    g.on_message = [&](member_id, detail::message const& m) {
        return m.from != old || m.chosen <= known || m.kind == detail::message_kind::answer;
    };
    CHECK(g.works(old));
    g.crash(old);
    auto const next = g.wait_for_leader();
    CHECK(g.core(next).lead().inherited() == g.chosen());
    CHECK(g.read_at(next) == before + 1);
}

TEST_CASE("replica: a leader that is cut off answers no reads, nor does anybody with it (C3)",
          "[replicated][core]")
{
    running g(5);
    auto const old = g.leader(), friend_of = g.follower();
    for (auto const& [id, n] : g.nodes())
        if (id != old && id != friend_of) {
            g.cut_both(id, old);
            g.cut_both(id, friend_of);
        }
    CHECK_FALSE(g.read_at(old));
    CHECK_FALSE(g.read_at(friend_of));
    CHECK(g.read_at(g.leader()));
}

TEST_CASE("replica: an answer confirms only the questions that were put before it (C4)",
          "[replicated][core]")
{
    running g(3);
    auto const old = g.leader();
    // The old leader's first question is answered; the answers come late, when another member leads.
    std::vector<std::pair<member_id, detail::message>> late;
    g.on_message = [&](member_id to, detail::message const& m) {
        if (to == old && m.kind == detail::message_kind::answer)
            late.emplace_back(to, m);
        return to != old;
    };
    g.read(old);
    g.run_for(5ms);
    g.isolate(old);
    CHECK(g.works(g.follower()));
    CHECK(g.works(g.follower(1)));
    bool answered = false;
    g.read(old, [&answered](auto) { answered = true; });
    g.run_for(1ms);
    REQUIRE_FALSE(late.empty());
    for (auto& [to, m] : late)
        g.core(to).receive(m, g.clock(g.at(to)));
    g.wake(g.at(old));
    g.run_for(1ms);
    CHECK_FALSE(answered);
}

TEST_CASE("replica: an answer to a question before the disk was lost confirms nothing (C4)",
          "[replicated][core]")
{
    running g(3);
    auto const id = g.follower();
    std::vector<detail::message> late;
    g.on_message = [&](member_id to, detail::message const& m) {
        if (to == id && m.kind == detail::message_kind::answer)
            late.push_back(m);
        return true;
    };
    g.run_for(100 * timeout); // More rounds than follow.
    REQUIRE_FALSE(late.empty());
    g.on_message = nullptr;
    g.wipe(id);
    g.start(id);
    REQUIRE(g.run(20 * timeout, [&] { return g.voter(id) && g.settled(); }));
    REQUIRE(g.works(id));
    g.isolate(id);
    bool answered = false;
    g.read(id, [&answered](auto) { answered = true; });
    g.run_for(1ms);
    for (auto& m : late)
        g.core(id).receive(std::move(m), g.clock(g.at(id)));
    g.wake(g.at(id));
    g.run_for(1ms);
    CHECK_FALSE(answered);
}

TEST_CASE("replica: with a lease the leader answers alone, for a bounded time, also after a pause "
          "(C5, C6)",
          "[replicated][core]")
{
    auto o = of(3);
    o.core.read_lease = 80ms;
    o.core.clock_drift = 0.2;
    running g(o);
    auto const leader = g.leader();
    g.run_for(2 * timeout);
    g.isolate(leader);
    CHECK(g.read_at(leader, 1ms));
    g.run_for(80ms);
    CHECK_FALSE(g.read_at(leader, timeout));
    g.heal();

    auto const next = g.wait_for_leader();
    REQUIRE(g.works(next));
    g.run_for(2 * timeout);
    auto const holder = g.leader();
    g.pause(holder, 10 * timeout);
    bool fresh = false;
    g.read(holder, [&](auto) {
        fresh = true;
    }); // Asked before it stopped, answered after: checked by the group.
    CHECK(g.works(g.follower()));
    CHECK(g.run(20 * timeout, [&] { return fresh; }));

    // It keeps everybody from promising as long, and no longer.
    auto wrong = o.core;
    wrong.self = 1;
    wrong.members = {{.id = 1, .disk = 0, .role = member_role::voter, .address = {}}};
    wrong.read_lease = 90ms;
    CHECK_THROWS_AS(detail::replica_core(wrong, 1, {}), std::invalid_argument);
}

TEST_CASE("replica: a state tells how old it may be", "[replicated][core]")
{
    running g(3);
    auto const id = g.follower();
    auto const age = [&] { return g.clock(g.at(id)) - g.core(id).as_of(); };
    g.run_for(timeout);
    CHECK(age() < timeout / 2);
    g.isolate(id);
    g.run_for(5 * timeout);
    CHECK(age() > 4 * timeout);
}

TEST_CASE("replica: leadership that was handed over long ago breaks no lease", "[replicated][core]")
{
    auto o = of(3);
    o.core.read_lease = 80ms;
    o.core.clock_drift = 0.2;
    running g(o);
    g.run_for(2 * timeout);
    // Of two that stand after the same leader, the one with the higher id has the higher ballot.
    auto const first = g.leader(), late = g.follower(1), next = g.follower(0);
    auto const hand = [&](member_id to) {
        CHECK(g.core(first).hand_over(to, g.clock(g.at(first))));
        g.wake(g.at(first));
    };
    hand(late);
    REQUIRE(g.run(timeout, [&] { return g.core(late).lead().preparing(); }));
    g.isolate(late);
    g.run_for(timeout / 2);
    hand(next);
    REQUIRE(g.run(timeout, [&] { return g.leader() == next; }));
    g.run_for(timeout);

    // The first one prepares still. Until the lease of the second one has ended nobody may help it.
    g.heal();
    g.isolate(next);
    g.works(late, timeout);
    g.read_at(next, 1ms); // It must not be outdated: the group checks that.
    g.heal();
    CHECK(g.works(late));
}

TEST_CASE("election: a late request of an earlier leader does not replace a lease",
          "[replicated][core]")
{
    perdure::detail::election e(timeout, 1);
    perdure::time_point const now{1h};
    perdure::ballot const earlier{1, 1}, present{2, 2};
    e.lease(present, now + 80ms);
    e.lease(earlier, now + 90ms);
    CHECK(e.free_at(earlier.member, {}) == now + 80ms);
    CHECK(e.free_at(present.member, {}) < now);
}

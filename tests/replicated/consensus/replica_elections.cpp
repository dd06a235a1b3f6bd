// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/running.hpp"
#include "support/depth.hpp"

#include <algorithm>
#include <cstdint>
#include <set>
#include <utility>
#include <vector>

using namespace test;
using namespace test::known_cases;

// -- elections

TEST_CASE("replica: a group of any size finds one leader and keeps it (B1, B3, B4, B5, B6)",
          "[replicated][core]")
{
    auto const members = GENERATE(1u, 2u, 3u, 4u, 5u, 7u);
    running g(members);
    auto const leader = g.leader();
    auto const attempt = g.core(leader).lead().attempt();
    CHECK(g.now() < 5 * timeout);
    g.run_for(20 * timeout);
    CHECK(g.leader() == leader);
    CHECK(g.core(leader).lead().attempt() == attempt);
    for (auto const& [id, n] : g.nodes())
        CHECK(n.core->leader(g.clock(n)) == leader);
}

TEST_CASE(
    "replica: it takes a quorum to lead, and one more to go on when members fail (B6, B23, B25)",
    "[replicated][core]")
{
    running g(5);
    auto const leader = g.leader();
    g.crash(g.follower());
    g.crash(g.follower(1));
    g.run_for(5 * timeout);
    CHECK(g.core(leader).lead().leading());
    CHECK(g.works(leader));

    // With the third gone it names no leader after one timeout, and steps down after four.
    for (auto const& [id, n] : g.nodes())
        if (id != leader && n.core) {
            g.crash(id);
            break;
        }
    g.run_for(timeout * 3 / 2);
    CHECK(g.core(leader).leader(g.clock(g.nodes().at(leader))) == 0);
    g.run_for(3 * timeout);
    CHECK_FALSE(g.core(leader).lead().leading());
    CHECK_FALSE(g.works(leader, 1s));
    for (auto const& [id, n] : g.nodes())
        g.start(id);
    CHECK(g.wait_for_leader() != 0);
}

TEST_CASE("replica: one who was cut off disturbs nobody when it comes back (B22, B28, B34)",
          "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader();
    auto const attempt = g.core(leader).lead().attempt();
    auto const lost = g.follower();
    g.isolate(lost);
    g.run_for(20 * timeout);
    CHECK(g.core(lost).log().promised() == attempt); // It did not even try.
    CHECK(g.works(leader));
    g.heal();
    g.run_for(10 * timeout);
    CHECK(g.core(leader).lead().attempt() == attempt);
    CHECK(g.settled()); // B34: without another command.
}

TEST_CASE("replica: one who was cut off for a moment replaces no leader (B28)",
          "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        INFO("seed " << seed);
        running g(3, seed);
        auto const attempt = g.core(g.leader()).lead().attempt();
        g.run_for(3 * timeout);
        g.isolate(g.follower());
        g.run_for(timeout + timeout * static_cast<int>(seed % 10) / 10);
        g.heal();
        g.run_for(5 * timeout);
        CHECK(g.core(g.leader()).lead().attempt() == attempt);
    }
}

TEST_CASE("replica: who waits how long is chance, so members rarely stand together (B9, B10)",
          "[replicated][core]")
{
    unsigned together = 0;
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        running g(5, seed);
        g.crash(g.leader());
        std::set<member_id> standing;
        g.run(1s, [&] {
            for (auto const& [id, n] : g.nodes())
                if (n.core && n.core->lead().preparing())
                    standing.insert(id);
            return g.leader() != 0;
        });
        together += standing.size() > 1;
    }
    CHECK(together <= 12);
}

TEST_CASE("replica: a promise that nobody made use of does not stop the group (B27)",
          "[replicated][core]")
{
    // One member stands, is heard by another one, and dies.
    running g(3);
    auto const leader = g.leader(), promiser = g.follower(0), dying = g.follower(1);
    detail::message m;
    m.kind = detail::message_kind::prepare;
    m.from = dying;
    m.disk = g.core(dying).log().disk();
    m.group = g.core(dying).members().group;
    m.attempt = g.core(leader).lead().attempt().next(dying).next(dying);
    g.crash(dying);
    g.core(promiser).receive(m, g.clock(g.at(promiser)));
    CHECK(g.gap(leader) < 4 * timeout);
    CHECK(g.core(leader).log().promised() > m.attempt);
}

TEST_CASE("replica: a promise is given once for a ballot, and none for a lower one (B2, B7, B8)",
          "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader(), voter = g.follower(0), other = g.follower(1);
    auto const highest = g.core(leader).lead().attempt();
    unsigned promises = 0;
    g.on_message = [&](member_id, detail::message const& m) {
        promises += m.kind == detail::message_kind::promise && m.from == voter;
        return true;
    };
    detail::message m;
    m.kind = detail::message_kind::prepare;
    m.from = other;
    m.disk = g.core(other).log().disk();
    m.attempt = {highest.round - 1, other};
    g.core(voter).receive(m, g.clock(g.at(voter)));
    g.wake(g.at(voter));
    g.run_for(10ms);
    CHECK(promises == 0);
    CHECK(g.core(voter).log().promised() == highest);
    m.attempt = highest.next(other);
    for (int i = 0; i != 2; ++i) { // The second may have got lost.
        g.core(voter).receive(m, g.clock(g.at(voter)));
        g.wake(g.at(voter));
        g.run_for(10ms);
    }
    CHECK(promises == 2);
    CHECK(g.core(voter).log().promised() == m.attempt);
}

// -- a leader whose process has ended

namespace {

/// Members hear at once when a process has ended.
group_options calling(unsigned members, std::uint64_t seed = 1)
{
    auto o = of(members, seed);
    o.calls = true;
    return o;
}

} // namespace

TEST_CASE("replica: a leader whose process has ended is replaced at once, by one member",
          "[replicated][core]")
{
    auto const members = GENERATE(3u, 4u, 5u, 7u);
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        INFO(members << " members, seed " << seed);
        running g(calling(members, seed));
        auto const before = g.elections;
        auto const client = g.follower();
        g.crash(g.leader());
        CHECK(g.gap(client) < timeout / 5);
        CHECK(g.elections == before + 1);
    }
}

TEST_CASE("replica: after a leader has ended, the longest log goes first", "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        running g(calling(3, seed));
        auto const old = g.leader();
        auto const ahead = g.follower(seed % 2), behind = g.follower(1 - seed % 2);
        g.cut(old, behind);
        g.gap(ahead);
        g.heal();
        g.crash(old);
        CHECK(g.gap(ahead) < timeout / 8);
        CHECK(g.leader() == ahead);
    }
}

TEST_CASE("replica: where the first in turn stands still, the next one leads", "[replicated][core]")
{
    running g(calling(5));
    auto const old = g.leader();
    auto const first = old == 5 ? 4u : 5u;
    g.on_message = [&](member_id, detail::message const& m) {
        if (m.from == first && m.kind == detail::message_kind::ask && m.accepted)
            g.pause(first, timeout);
        return true;
    };
    auto const client = old == 1 ? 2u : 1u;
    g.crash(old);
    CHECK(g.gap(client) < timeout / 2);
    CHECK(g.leader() != first);
}

TEST_CASE("replica: a leader stays while fewer than a majority miss it", "[replicated][core]")
{
    for (unsigned const missing : {1u, 2u, 3u}) {
        CAPTURE(missing);
        running g(calling(5));
        auto const old = g.leader();
        auto const attempt = g.core(old).lead().attempt();
        for (unsigned i = 0; i != missing; ++i) {
            g.cut_both(old, g.follower(i));
            g.reach(g.follower(i), old, false);
        }
        g.run_for(timeout / 2);
        CHECK((g.core(g.leader()).lead().attempt() == attempt) == (missing < 3));
        g.run_for(20 * timeout);
        CHECK((g.core(g.leader()).lead().attempt() == attempt) == (missing < 3));
    }
}

TEST_CASE("replica: connections that break replace no leader that lives", "[replicated][core]")
{
    // All break again and again. With `refused`, calls over one of them fail as if the other process had ended.
    auto const changes = [](std::uint64_t seed, bool refused) {
        running g(of(seed % 2 == 0 ? 3 : 5, seed));
        random_stream draw(seed, "connections");
        auto const before = g.elections;
        nanoseconds refused_until{0};
        for (int i = 0; i != 300; ++i) {
            auto const a = static_cast<member_id>(1 + draw.below(g.nodes().size()));
            auto const b = static_cast<member_id>(1 + draw.below(g.nodes().size()));
            auto const time = draw.exponential(10ms) + 1ms;
            if (a != b) {
                bool const fails = refused && g.now() >= refused_until;
                if (fails)
                    refused_until = g.now() + time;
                g.disconnect(a, b, time, fails);
            }
            g.run_for(draw.exponential(10ms));
        }
        CHECK(g.works(1));
        return g.elections - before;
    };
    std::uint64_t without = 0, with = 0;
    for (std::uint64_t seed = 1; seed <= rounds(100); ++seed) {
        without += changes(seed, false);
        with += changes(seed, true);
    }
    CHECK(with <= without);
}

TEST_CASE("replica: nobody replaces a leader that died before its lease ends", "[replicated][core]")
{
    auto o = calling(3);
    o.core.read_lease = 80ms;
    for (o.seed = 1; o.seed <= 20; ++o.seed) {
        running g(o);
        g.run_for(timeout);
        auto const client = g.follower();
        g.crash(g.leader());
        auto const gap = g.gap(client);
        CHECK(gap > 80ms - timeout / 4); // It was renewed with the last pulse.
        CHECK(gap < timeout);
    }
}

TEST_CASE(
    "replica: a hand-over delays commands by two writes and a round trip, and half a one where "
    "they go to the leader before (B29)",
    "[replicated][core]")
{
    auto o = of(3);
    o.delay_min = o.disk_min = 1ms;
    o.delay_tail = o.disk_tail = 0ms;
    for (int phase = 0; phase != 10; ++phase) {
        running g(o);
        auto const old = g.leader(), heir = g.follower(0), client = g.follower(1);
        auto const usual = g.gap(client);
        g.at(g.now() + usual * phase / 10, [&] {
            CHECK(g.core(old).hand_over(heir, g.clock(g.at(old))));
            g.wake(g.at(old));
        });
        nanoseconds longest{0};
        for (int i = 0; i != 5; ++i)
            longest = std::max(longest, g.gap(client));
        CHECK(g.leader() == heir);
        CHECK(longest <= usual + 3 * o.delay_min + 2 * o.disk_min + 100us);
    }
}

TEST_CASE("replica: who founded a group does not take back what it handed over",
          "[replicated][core]")
{
    group g(of(3));
    auto const founder = g.wait_for_leader();
    g.run_for(timeout);
    auto const heir = founder % 3 + 1;
    CHECK(g.core(founder).hand_over(heir, g.clock(g.at(founder))));
    g.wake(g.at(founder));
    g.run_for(5 * timeout);
    CHECK(g.leader() == heir);
}

// -- links that work in part

TEST_CASE("replica: a leader that can only send, or only receive, is replaced (F14)",
          "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        running g(3, seed);
        auto const old = g.leader();
        bool const sends = seed % 2 == 0;
        for (auto const& [id, n] : g.nodes())
            if (id != old)
                sends ? g.cut(id, old) : g.cut(old, id);
        auto const other = g.follower();
        CHECK(g.gap(other) < 4 * timeout);
        CHECK(g.leader() != old);
    }
}

TEST_CASE("replica: where only some links work the group goes on within four election timeouts, "
          "and keeps its leader "
          "(J1, J3, J4, J5, B27)",
          "[replicated][core]")
{
    using links = std::set<std::pair<unsigned, unsigned>>;
    struct shape {
        char const* name;
        unsigned members;
        links up;
        std::vector<unsigned> working; // members that can reach a quorum
    };
    std::vector<shape> const shapes{
        {"all but one reach only that one", 5, {{0, 1}, {0, 2}, {0, 3}, {0, 4}}, {0}},
        {"a chain", 3, {{0, 1}, {1, 2}}, {0, 1, 2}},
        {"a ring in which each sees another majority",
         5,
         {{0, 1}, {1, 2}, {2, 3}, {3, 4}, {4, 0}},
         {0, 1, 2, 3, 4}},
        {"a mesh of two triangles and a detour",
         5,
         {{0, 3}, {0, 1}, {0, 2}, {1, 2}, {1, 4}, {2, 4}, {3, 4}},
         {0, 1, 2, 4}},
    };
    for (auto const& s : shapes)
        for (std::uint64_t seed = 1; seed <= 10; ++seed) {
            INFO(s.name << ", seed " << seed);
            running g(s.members, seed);
            // The leader stands at any place of the shape.
            auto const place = [&](unsigned i) {
                return static_cast<member_id>(1 + (i + seed) % s.members);
            };
            for (unsigned a = 0; a != s.members; ++a)
                for (unsigned b = a + 1; b != s.members; ++b)
                    if (!s.up.contains({a, b}) && !s.up.contains({b, a}))
                        g.cut_both(place(a), place(b));
            g.run_for(1ms);
            CHECK(g.gap(place(s.working.front())) < 4 * timeout);
            g.run_for(4 * timeout);
            auto const attempt = g.core(g.leader()).lead().attempt();
            g.run_for(20 * timeout);
            CHECK(g.core(g.leader()).lead().attempt() == attempt);
            for (auto const i : s.working) // Also those that do not reach the leader.
                CHECK(g.works(place(i), 20 * timeout));
        }
}

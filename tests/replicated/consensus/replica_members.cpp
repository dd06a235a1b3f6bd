// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/running.hpp"

#include <cstdint>
#include <optional>

using namespace test;
using namespace test::known_cases;

TEST_CASE("replica: members are added, and vote when they have caught up; others are removed (D1, "
          "D2, D3, D10, E7)",
          "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader();
    auto& core = g.core(leader);
    auto const time = [&] { return g.clock(g.at(leader)); };
    CHECK(g.core(g.follower()).add(4, "m4", time()) == detail::change_outcome::not_leading);
    CHECK(core.add(4, "m4", time(), {}) ==
          detail::change_outcome::refused); // No member could decode it.
    CHECK(core.add(4, "m4", time()) == detail::change_outcome::begun);
    CHECK(core.add(5, "m5", time()) == detail::change_outcome::under_way);
    CHECK(g.run(1s, [&] { return g.member(4); }));
    CHECK(core.add(4, "m4", time()) == detail::change_outcome::refused);
    CHECK_FALSE(g.voter(4));
    CHECK(g.works(leader)); // It does not count while it is not there.
    g.add_node(4);
    CHECK(g.run(2s, [&] { return g.voter(4); }));
    CHECK(g.works(4));
    CHECK(g.run(1s, [&] { return g.settled(); }));

    CHECK(core.remove(77, time()) == detail::change_outcome::refused);
    CHECK(core.remove(g.follower(), time()) == detail::change_outcome::begun);
    CHECK(g.run(1s, [&] { return g.members().members.size() == 3; }));
    CHECK(core.add(6, "watches", time(), member_role::observer) == detail::change_outcome::begun);
    g.add_node(6);
    CHECK(g.run(1s, [&] { return g.member(6) && g.core(6).point().index == g.chosen(); }));
    CHECK(g.works(6));
    g.run_for(5 * timeout);
    CHECK_FALSE(g.voter(6));
}

TEST_CASE("replica: a leader that gave up its vote can have it back", "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader();
    for (auto const role : {member_role::observer, member_role::voter}) {
        CHECK(g.core(leader).add(leader, "here", g.clock(g.at(leader)), role) ==
              detail::change_outcome::begun);
        g.wake(g.at(leader));
        CHECK(g.run(timeout, [&] { return g.members().find(leader)->role == role; }));
        CHECK(g.leader() == leader);
    }
}

TEST_CASE(
    "replica: a leader that is removed hands over; a member that was removed learns it (D5, D8)",
    "[replicated][core]")
{
    running g(3);
    auto const old = g.leader();
    CHECK(g.core(old).remove(old, g.clock(g.at(old))) == detail::change_outcome::begun);
    CHECK(g.run(timeout, [&] { return g.leader() != old && g.leader() != 0; }));
    CHECK(g.works(g.leader()));
    CHECK(g.members().members.size() == 2);

    auto const absent = g.follower(0) == old ? g.follower(1) : g.follower(0);
    g.start(old);
    error_code ec;
    g.core(old).execute(as_bytes("12345678"), ec);
    CHECK(g.run(1s, [&] { return !g.core(old).members().find(old); }));
    auto const attempt = g.core(g.leader()).lead().attempt();
    g.run_for(10 * timeout);
    CHECK(g.core(g.leader()).lead().attempt() == attempt);
    CHECK(g.works(absent));
}

TEST_CASE(
    "replica: what a removed member is told of its commands is true, even if it was added again "
    "before it knew",
    "[replicated][core]")
{
    auto o = of(4);
    o.core.message_bytes = 1; // It learns one entry after the other.
    running g(o);
    auto const leader = g.leader(), away = g.follower();
    auto const time = [&] { return g.clock(g.at(leader)); };
    g.isolate(away);
    REQUIRE(g.works(leader));
    CHECK(g.core(leader).remove(away, time()) == detail::change_outcome::begun);
    REQUIRE(g.run(1s, [&] { return !g.member(away); }));
    CHECK(g.core(leader).add(away, "again", time()) == detail::change_outcome::begun);
    REQUIRE(g.run(1s, [&] { return g.member(away); }));
    // Its command is in the log before it learns any of that.
    g.on_message = [&](member_id to, detail::message const& m) {
        return to != away || m.kind == detail::message_kind::ask ||
               m.kind == detail::message_kind::answer;
    };
    g.heal();
    REQUIRE(g.run(1s, [&] { return g.members().find(away)->disk != 0; }));
    auto const before = g.value();
    std::optional<std::uint64_t> value;
    g.execute(away, [&](auto v) { value = v; });
    REQUIRE(g.run(1s, [&] { return g.value() > before; }));
    g.on_message = nullptr;
    CHECK(g.run(1s, [&] { return value.has_value(); }));
    CHECK(g.works(away));
}

TEST_CASE("replica: a member that could not get a vote with the group's quorums is refused at once",
          "[replicated][core]")
{
    auto o = of(5);
    o.core.sizes = {.promises = 4, .acceptances = 2};
    running g(o);
    auto const leader = g.leader();
    auto const add = [&](member_role role) {
        return g.core(leader).add(6, "m6", g.clock(g.at(leader)), role);
    };
    CHECK(add(member_role::voter) == detail::change_outcome::refused);
    CHECK(add(member_role::observer) == detail::change_outcome::begun);
}

TEST_CASE("replica: a change that would leave too few who answer is refused (D11)",
          "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader();
    auto const dead = g.follower(0), alive = g.follower(1);
    g.crash(dead);
    g.run_for(2 * timeout);
    auto const time = g.clock(g.at(leader));
    CHECK(g.core(leader).remove(alive, time) == detail::change_outcome::out_of_touch);
    CHECK(g.core(leader).remove(dead, time) == detail::change_outcome::begun);
    CHECK(g.works(alive));
    CHECK(g.run(1s, [&] { return g.members().members.size() == 2; }));
}

TEST_CASE("replica: two leaders cannot both change the members (D4, D9, D12, D13)",
          "[replicated][core]")
{
    // The first one's change reaches nobody. The second one's is chosen, and counts.
    running g(4);
    auto const first = g.leader();
    g.isolate(first);
    CHECK(g.core(first).add(5, "m5", g.clock(g.at(first))) == detail::change_outcome::begun);
    g.execute(first);
    g.run_for(2ms);
    CHECK(g.core(first).log().length() ==
          g.chosen() + 1); // Behind a change nothing is proposed before it is chosen.
    REQUIRE(g.run(1s, [&] { return g.leader() != first && g.leader() != 0; }));
    auto const second = g.leader();
    REQUIRE(g.works(second));
    CHECK(g.core(second).remove(first, g.clock(g.at(second))) == detail::change_outcome::begun);
    CHECK(g.works(second));
    g.heal();
    g.run_for(5 * timeout);
    CHECK(g.members().members.size() == 3);
    CHECK_FALSE(g.member(5));
}

TEST_CASE(
    "replica: a disk that was lost comes back as another member's, without a vote first (D14, F17)",
    "[replicated][core]")
{
    auto const members = GENERATE(3u, 5u);
    running g(members);
    auto const lost = GENERATE(0u, 1u) == 0 ? g.leader() : g.follower();
    auto const name = g.core(lost).log().disk();
    g.wipe(lost);
    g.start(lost);
    g.run_for(2ms);
    CHECK(g.core(lost).log().disk() != name);
    CHECK(g.run(20 * timeout, [&] { return g.members().find(lost)->disk != name; }));
    CHECK(g.run(20 * timeout, [&] { return g.voter(lost) && g.settled(); }));
    CHECK(g.works(lost));
}

TEST_CASE("replica: when too many disks are lost the group stands still, and invents nothing (F2, "
          "F8, F18)",
          "[replicated][core]")
{
    running g(3);
    auto const kept = g.leader();
    for (auto const& [id, n] : g.nodes())
        if (id != kept) {
            g.wipe(id);
            g.start(id);
        }
    for (auto const& [id, n] : g.nodes())
        CHECK_FALSE(g.works(id, 20 * timeout));
    CHECK(g.value() == 3);
}

TEST_CASE("replica: a group begins when all are there, and no sooner", "[replicated][core]")
{
    group g(of(3));
    g.crash(2);
    g.run_for(10 * timeout);
    CHECK(g.chosen() == 0);
    g.start(2);
    CHECK(g.works(2));
    CHECK(g.members().members.size() == 3);
}

TEST_CASE("replica: a learner that reaches the leader's memory gets its sync at once")
{
    detail::log_point point;
    point.index = 5;
    point.members = {
        .group = 7,
        .index = 1,
        .members = {{.id = 1, .disk = 7}, {.id = 2, .disk = 9, .role = member_role::joining}}};
    detail::replica_core leader({.self = 1, .members = {{.id = 1}}}, 7, detail::no_delays);
    time_point const now{std::chrono::hours(1)};
    auto const step = [&] {
        detail::disk_requests ignored;
        return leader.step(now, ignored).change;
    };
    leader.restore(point);
    leader.start(now);
    for (int i = 0; i != 5; ++i)
        if (auto const change = step(); change != 0)
            leader.stored(on_disk(change));
    REQUIRE(leader.lead().leading());
    for (log_index const has : {4U, 5U}) {
        leader.receive({.kind = detail::message_kind::learn,
                        .from = 2,
                        .disk = 9,
                        .group = 7,
                        .attempt = leader.log().promised(),
                        .length = has,
                        .chosen = has,
                        .first = has + 1},
                       now);
        step();
        CHECK(leader.lead().followers().at(0).synced == (has == 5));
    }
}

TEST_CASE("replica: a learner that cannot get its vote keeps no other one out",
          "[replicated][core]")
{
    running g(1);
    // Member 2 takes entries, but the leader soon hears no more heartbeat responses from it.
    g.on_message = [&g](member_id, detail::message const& m) {
        auto const* const known = g.core(1).members().find(2);
        if (m.from != 2 || !known || known->disk == 0)
            return true;
        return m.kind != detail::message_kind::answer &&
               g.core(1).others().find(2)->asked < g.clock(g.at(1)) - timeout;
    };
    for (member_id const id : {2U, 3U}) {
        REQUIRE(g.core(1).add(id, "new", g.clock(g.at(1))) == detail::change_outcome::begun);
        g.add_node(id);
        g.run_for(20 * timeout);
        CHECK(g.voter(id) == (id == 3));
    }
}

TEST_CASE("replica: a leader takes only commands through submit", "[replicated][core]")
{
    running g(3);
    auto const leader = g.leader(), sender = g.follower();
    auto smuggled = detail::without_member(g.members(), g.follower(1));
    smuggled.index = g.chosen() + 2;
    g.on_message = [&](member_id, detail::message& m) {
        if (m.kind == detail::message_kind::submit)
            m.entries.push_back({.kind = detail::entry_kind::configuration,
                                 .bytes = detail::shared_bytes(encode(smuggled))});
        return true;
    };
    CHECK_FALSE(g.works(sender, 5 * timeout));
    CHECK(g.core(leader).members().members.size() == 3);
    g.on_message = nullptr;
    CHECK(g.works(sender));
}

TEST_CASE("replica: a follower takes no entries from an outsider", "[replicated][core]")
{
    running g(3);
    g.run_for(timeout);
    auto& core = g.core(g.follower());
    auto const length = g.chosen();
    core.receive({.kind = detail::message_kind::learned,
                  .from = 9,
                  .disk = 9,
                  .group = g.members().group,
                  .chosen = length + 1,
                  .first = length + 1,
                  .entries = {{.proposed = core.log().accepted()}}},
                 g.clock(g.at(g.follower())));
    CHECK(core.log().length() == length);
}

TEST_CASE("replica: a member that was away catches up, although all that it knew are replaced",
          "[replicated][core]")
{
    running g(3);
    auto const away = g.follower();
    auto const change = [&](auto const& request) {
        REQUIRE(g.run(20 * timeout, [&] {
            auto const id = g.leader();
            return id != 0 &&
                   request(g.core(id), g.clock(g.at(id))) == detail::change_outcome::begun;
        }));
        g.run_for(10 * timeout);
    };
    g.crash(away);
    for (member_id const id : {4U, 5U}) {
        g.add_node(id);
        change([&](replica_core& leader, time_point now) { return leader.add(id, "new", now); });
    }
    // If the others miss its return, they are ahead of it, answer it, and give it nothing.
    bool const returns = GENERATE(false, true);
    for (member_id const id : {away, 1U, 2U, 3U})
        if (g.member(id) && (id != away || returns))
            change([&](replica_core& leader, time_point now) { return leader.remove(id, now); });
    if (returns)
        change([&](replica_core& leader, time_point now) { return leader.add(away, "back", now); });
    g.start(away);
    CHECK(g.run(20 * timeout, [&] { return g.core(away).point().index == g.chosen(); }));
    CHECK(g.works(away));
}

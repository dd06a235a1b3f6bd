// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Three-phase commit: three members finish a transaction although its coordinator is gone.
//
// Everything runs in one process, and a call stands for a message. The coordinator runs beside
// member 0. First it crashes, and a successor finishes its work. Then a partition cuts it off.
// The textbook rule now splits the decision, and the majority rule does not.

#include <perdure/transaction/three_phase_commit.hpp>

#include <array>
#include <cstddef>
#include <initializer_list>
#include <iostream>

using perdure::three_phase_leader;
using perdure::three_phase_rule;
using place = perdure::three_phase_member::place;
using group = std::array<perdure::three_phase_member, 3>;

/// Sends the leader's current order to the members that it can reach, and returns their answers.
void send(three_phase_leader& leader, group& members, std::initializer_list<std::size_t> reachable)
{
    auto const order = leader.order();
    for (auto const id : reachable)
        // A real member saves itself to disk before it sends the answer.
        if (auto const answer = members.at(id).handle(order))
            leader.handle(id, *answer);
}

/// Runs all three phases: ask, propose and decide. A leader without enough answers repeats one.
void finish(three_phase_leader& leader, group& members,
            std::initializer_list<std::size_t> reachable)
{
    for (int phase = 0; phase != 3; ++phase)
        send(leader, members, reachable);
}

/// Prints the members' states, and returns whether they are the expected ones.
bool show(char const* title, group const& members, std::array<place, 3> const& expected)
{
    bool as_expected = true;
    std::cout << title << ':';
    for (std::size_t id = 0; id != members.size(); ++id) {
        auto const at = members.at(id).at();
        std::cout << (at == place::committed ? " committed"
                      : at == place::aborted ? " aborted"
                                             : " undecided");
        as_expected = as_expected && at == expected.at(id);
    }
    std::cout << (as_expected ? "\n" : " (unexpected)\n");
    return as_expected;
}

/// The coordinator crashes while it proposes to commit. Two-phase commit would wait for it.
bool coordinator_crashes()
{
    group members;
    three_phase_leader coordinator(members.size(), 1);
    send(coordinator, members, {0, 1, 2}); // All vote yes.
    send(coordinator, members, {0, 1});    // The proposal does not reach member 2.

    three_phase_leader successor(members.size(), 2);
    successor.suspect(0);
    finish(successor, members, {1, 2});
    return show("after a crash", members, {place::to_commit, place::committed, place::committed});
}

/// All vote yes. Then the network parts, and each side believes that the other one has crashed.
group partition(three_phase_rule rule)
{
    group members;
    three_phase_leader coordinator(members.size(), 1, rule);
    send(coordinator, members, {0, 1, 2});

    coordinator.suspect(1);
    coordinator.suspect(2);
    finish(coordinator, members, {0});

    three_phase_leader successor(members.size(), 2, rule);
    successor.suspect(0);
    finish(successor, members, {1, 2});
    return members;
}

int main()
{
    bool ok = coordinator_crashes();

    ok &= show("partition, textbook rule", partition(three_phase_rule::the_living),
               {place::committed, place::aborted, place::aborted});

    group members = partition(three_phase_rule::majority);
    ok &= show("partition, majority rule", members,
               {place::to_commit, place::aborted, place::aborted});

    // When the network is whole again, any new leader learns the decision and passes it on.
    three_phase_leader third(members.size(), 3);
    finish(third, members, {0, 1, 2});
    ok &= show("after the partition", members, {place::aborted, place::aborted, place::aborted});
    return ok ? 0 : 1;
}

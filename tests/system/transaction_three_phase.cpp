// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Three-phase commit in every order in which its messages can arrive or be lost, while one that leads may be taken for dead and replaced. With the protocol's first rule
 * a network that is cut in two makes members disagree; with the rule of majorities nothing does. Prints, with more steps,
 *
 *   the living decide: one member has committed, and another one has aborted
 *     1. 1 asks member 0
 *     ...
 *   majorities decide: nothing found in 123456 states
 */

#include <perdure/simulation/explore.hpp>
#include <perdure/transaction/three_phase_commit.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <string>
#include <vector>

using perdure::three_phase_answer;
using perdure::three_phase_leader;
using perdure::three_phase_member;
using perdure::three_phase_rule;
using place = three_phase_answer::place;

constexpr std::size_t members = 3;
constexpr std::uint32_t leaders = 2; // The coordinator, and one that takes over.

struct state {
    std::array<three_phase_member, members> member;
    std::vector<three_phase_leader> leader;

    void serialize(auto& archive, unsigned) { archive& member& leader; }
};

perdure::simulation::explore_report explore(three_phase_rule rule)
{
    state begin;
    begin.leader.emplace_back(members, 1, rule);
    return perdure::simulation::explore(
        begin,
        [&](state const& s, auto& emit) {
            if (s.leader.size() != leaders) {
                auto next = s;
                next.leader.emplace_back(members, static_cast<std::uint32_t>(s.leader.size() + 1),
                                         rule);
                emit(std::move(next), "somebody takes over");
            }
            for (std::size_t l = 0; l != s.leader.size(); ++l)
                for (std::size_t m = 0; m != members; ++m) {
                    auto next = s;
                    auto const order = s.leader[l].order();
                    if (auto const answer = next.member[m].handle(order)) {
                        char const* const words[] = {" asks member ", " prepares member ",
                                                     " tells member "};
                        auto const* const does = words[static_cast<int>(order.what)];
                        emit(next, "leader ", l + 1, does, m, ", whose answer is lost");
                        next.leader[l].handle(m, *answer);
                        emit(std::move(next), "leader ", l + 1, does, m);
                    }
                    next = s;
                    next.leader[l].suspect(m);
                    emit(std::move(next), "leader ", l + 1, " takes member ", m, " for dead");
                }
        },
        [](state const& s) -> std::string {
            bool committed = false, aborted = false;
            for (auto const& m : s.member) {
                committed = committed || m.at() == place::committed;
                aborted = aborted || m.at() == place::aborted;
            }
            return committed && aborted ? "one member has committed, and another one has aborted"
                                        : "";
        });
}

int main()
{
    std::cout << "the living decide: " << explore(three_phase_rule::the_living) << '\n'
              << "majorities decide: " << explore(three_phase_rule::majority) << std::endl;
}

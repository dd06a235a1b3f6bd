// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/replicated/consensus/detail/tail_recovery.hpp>
#include <perdure/replicated/group/detail/damaged_tail.hpp>

#include <chrono>
#include <cstdint>

using namespace perdure;

TEST_CASE("damaged tail: a member waits for the voters of every list that it hears of")
{
    using namespace std::chrono_literals;
    using verdict = detail::tail_recovery::verdict;
    auto const list = [](member_id voters) {
        configuration c{.group = 7, .index = voters};
        for (member_id id = 1; id <= voters; ++id)
            c.members.push_back({.id = id, .disk = id, .role = member_role::voter});
        return c;
    };
    time_point const start{1h};
    detail::tail_recovery tail({.newest = list(2)}, 1, 100ms, start);
    auto const hear = [&](member_id id, member_id voters, time_point now) {
        message const m{.kind = message_kind::answer, .from = id, .disk = id, .group = 7};
        tail.hear(detail::with_configuration(m, list(voters)), now);
    };
    tail.hear({.kind = message_kind::ask, .from = 2, .disk = 2, .group = 7}, start);
    CHECK(tail.silent_members() == "2");
    hear(2, 3, start);
    CHECK(tail.silent_members() == "3");
    hear(3, 4, start);
    CHECK(tail.decide(start + 1h) == verdict::wait);
    hear(4, 4, start + 1h);
    CHECK(tail.decide(start + 1h) == verdict::wait);
    CHECK(tail.decide(start + 2h) == verdict::keep_vote);
}

TEST_CASE("damaged tail: a member keeps its vote only after the slowest election has failed")
{
    using namespace std::chrono_literals;
    using verdict = detail::tail_recovery::verdict;
    configuration members{.group = 7, .index = 1};
    for (member_id id = 1; id <= 3; ++id)
        members.members.push_back({.id = id, .disk = id, .role = member_role::voter});
    time_point const start{1h};
    detail::tail_recovery tail({.newest = members}, 3, 100ms, start);
    auto const timeout = GENERATE(100ms, 1600ms);
    tail.raise_timeout(timeout);
    tail.raise_timeout(100ms); // The overload has passed, but its election has not.
    for (member_id id = 1; id <= 2; ++id)
        tail.hear({.kind = message_kind::answer, .from = id, .disk = id, .group = 7}, start);

    auto const longest_wait = (2 + detail::election_backoff_max) * timeout;
    CHECK(tail.decide(start + 2 * longest_wait) == verdict::wait);
    CHECK(tail.decide(start + 4 * longest_wait) == verdict::keep_vote);
    CHECK(tail.head_start() > longest_wait);
}

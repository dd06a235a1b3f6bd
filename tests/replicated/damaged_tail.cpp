// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/replicated/consensus/detail/tail_recovery.hpp>
#include <perdure/replicated/group/detail/damaged_tail.hpp>

#include <cstdint>
#include <vector>

using namespace perdure;

namespace {

/// Member 1 has lost the end of its log. A member's configured disk has the member's id.
struct inquiry {
    explicit inquiry(configuration const& own) : tail(own, 1, 1) {}

    static configuration list(member_id voters, quorum_sizes sizes = {})
    {
        configuration c{.group = 7, .index = voters, .sizes = sizes};
        for (member_id id = 1; id <= voters; ++id)
            c.members.push_back({.id = id, .disk = id, .role = member_role::voter});
        return c;
    }
    /// The state of an intact member that has committed its whole log.
    static message intact(member_id id, configuration const& members, log_index length = 10)
    {
        return detail::with_configuration({.from = id,
                                           .disk = id,
                                           .group = 7,
                                           .attempt = {3, 1},
                                           .length = length,
                                           .chosen = length},
                                          members);
    }
    static message new_disk(member_id id) { return {.from = id, .disk = 99, .group = 7}; }

    /// These members respond, and then promise.
    message const* ask(std::vector<message> all)
    {
        for (auto const& m : all)
            tail.on_response(m, {});
        for (auto const attempt = tail.attempt(); auto& m : all) {
            m.attempt = attempt;
            tail.on_response(m, {});
            m.entries.clear();
            tail.on_promise(m);
        }
        return tail.proof();
    }

    detail::tail_recovery tail;
};

} // namespace

TEST_CASE("damaged tail: the proof needs all voters, and an intact disk in every quorum")
{
    for (member_id voters = 1; voters <= 6; ++voters)
        for (member_id lost = 1; lost <= voters; ++lost) {
            CAPTURE(voters, lost);
            auto const list = inquiry::list(voters);
            std::vector<message> others;
            for (member_id id = voters; id != 1; --id)
                others.push_back(id <= lost ? inquiry::new_disk(id)
                                            : inquiry::intact(id, list, 10 + id));
            inquiry all(list);
            auto const* const best = all.ask(others);
            REQUIRE((best != nullptr) == (2 * lost <= voters));
            if (!best)
                continue;
            CHECK(best->from == voters);
            others.pop_back();
            CHECK(!inquiry(list).ask(others));
        }
    for (auto const sizes : {quorum_sizes{3, 1}, quorum_sizes{1, 3}}) {
        auto const list = inquiry::list(3, sizes);
        CHECK(!inquiry(list).ask({inquiry::intact(2, list), inquiry::intact(3, list)}));
    }
}

TEST_CASE("damaged tail: the proof covers every configuration that may be in force")
{
    auto const two = inquiry::list(2), three = inquiry::list(3);
    auto const grown = GENERATE_COPY(inquiry::intact(2, three),
                                     detail::with_configuration(inquiry::intact(2, three, 2), two));
    inquiry first(two);
    CHECK(!first.ask({grown}));
    CHECK(first.tail.silent_voters().contains(3));
    CHECK(!inquiry(two).ask({grown, inquiry::new_disk(3)}));
    CHECK(inquiry(two).ask({grown, inquiry::intact(3, grown.chosen == 2 ? two : three, 3)}));
}

TEST_CASE("damaged tail: a member that may hide an entry is no witness")
{
    auto const two = inquiry::list(2);
    auto other = inquiry::intact(2, two);
    REQUIRE(inquiry(two).ask({other}));
    CHECK(!inquiry(two).ask({inquiry::intact(2, {})}));     // perdure 0.3, or a log with holes
    CHECK(!inquiry(two).ask({inquiry::intact(2, two, 1)})); // 0.4, during a change of members

    inquiry late(two); // A promise to the earlier process stops no leader.
    late.tail.on_response(other, {});
    other.entries.clear();
    late.tail.on_promise(other);
    CHECK(!late.tail.proof());
    CHECK(late.tail.attempt() > other.attempt);
}

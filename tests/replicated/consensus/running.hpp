// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_RUNNING_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_RUNNING_HPP

// Helpers for the tests replica_*.cpp, which try the known failures of replicated logs, case by
// case. tests/evidence/README.md names their sources.

#include "replicated/consensus/group.hpp"
#include "support/catch.hpp"

#include <cstdint>
#include <optional>
#include <utility>

namespace test::known_cases {

inline constexpr nanoseconds timeout = 100ms;

inline group_options of(unsigned members, std::uint64_t seed = 1)
{
    group_options o;
    o.members = members;
    o.seed = seed;
    o.core.election_timeout = timeout;
    return o;
}

/// A group that has a leader and has applied some commands.
struct running : group {
    explicit running(group_options o) : group(std::move(o))
    {
        REQUIRE(wait_for_leader() != 0);
        for (auto const& [id, n] : nodes())
            REQUIRE(works(id));
        REQUIRE(run(1s, [this] { return settled(); }));
    }
    explicit running(unsigned members, std::uint64_t seed = 1) : running(of(members, seed)) {}

    member_id follower(unsigned n = 0)
    {
        for (auto const& [id, x] : nodes())
            if (id != leader() && n-- == 0)
                return id;
        return 0;
    }
    /// How long until a command of this member is applied.
    nanoseconds gap(member_id id)
    {
        auto const begin = now();
        REQUIRE(works(id, 10s));
        return now() - begin;
    }
    std::optional<std::uint64_t> read_at(member_id id, nanoseconds most = 1s)
    {
        std::optional<std::uint64_t> value;
        read(id, [&value](auto v) { value = v; });
        if (!run(most, [&value] { return value.has_value(); }))
            at(id).reads.clear();
        return value;
    }
    bool member(member_id id) { return members().find(id) != nullptr; }
    bool voter(member_id id)
    {
        return member(id) && members().find(id)->role == member_role::voter;
    }
};

} // namespace test::known_cases

#endif

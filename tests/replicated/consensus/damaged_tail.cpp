// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/records.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/consensus/tail_recovery.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

using namespace perdure;
using perdure::detail::message;
using perdure::detail::message_kind;
using perdure::detail::replicated_log;
using perdure::detail::with_member;
using perdure::detail::without_member;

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
    /// The state of an intact member that has committed and stored `length` entries.
    static message intact(member_id id, configuration const& members, log_index length = 10,
                          configuration const& pending = {})
    {
        auto const m = detail::heartbeat_response{.stored_commit = length}.into({.from = id,
                                                                                 .disk = id,
                                                                                 .group = 7,
                                                                                 .attempt = {3, 1},
                                                                                 .length = length,
                                                                                 .chosen = length});
        return detail::with_configuration(
            detail::with_configuration(m, pending.index != 0 ? pending : members), members);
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
    auto const grown = GENERATE_COPY(inquiry::intact(2, three), inquiry::intact(2, two, 2, three));
    inquiry first(two);
    CHECK(!first.ask({grown}));
    CHECK(first.tail.awaited_members().contains(3));
    CHECK(!inquiry(two).ask({grown, inquiry::new_disk(3)}));
    CHECK(inquiry(two).ask({grown, inquiry::intact(3, grown.chosen == 2 ? two : three, 3)}));
}

TEST_CASE("damaged tail: a member that may hide an entry is no witness")
{
    auto const two = inquiry::list(2);
    auto other = inquiry::intact(2, two);
    REQUIRE(inquiry(two).ask({other}));
    CHECK(!inquiry(two).ask({inquiry::intact(2, {})})); // Its log has holes.

    auto partial = other; // A hole may follow its only configuration.
    partial.entries.pop_back();
    inquiry mixed(two);
    CHECK(!mixed.ask({partial}));
    CHECK(mixed.tail.awaited_members().contains(2));
    CHECK(mixed.ask({other}));

    inquiry late(two); // A promise to the earlier process stops no leader.
    late.tail.on_response(other, {});
    other.entries.clear();
    late.tail.on_promise(other);
    CHECK(!late.tail.proof());
    CHECK(late.tail.attempt() > other.attempt);
}

TEST_CASE("damaged tail: the proof waits until a former voter cannot use a forgotten promise")
{
    auto const before = inquiry::list(5);
    bool const observes = GENERATE(false, true);
    auto after =
        observes ? with_member(before, 5, {}, member_role::observer) : without_member(before, 5);
    after.index = 9;
    // Members 1, 4 and 5 are a quorum for member 5, which has not heard of the change.
    std::vector all{inquiry::intact(2, after), inquiry::intact(3, after),
                    observes ? inquiry::intact(4, after) : inquiry::intact(4, before, 8)};
    inquiry damaged(before);
    CHECK(!damaged.ask(all));
    member_id const awaited = observes ? 5 : 4;
    CHECK(damaged.tail.awaited_members() == std::set{awaited});

    auto caught_up = inquiry::intact(awaited, after);
    caught_up.attempt = {20, 5};
    damaged.tail.on_response(caught_up, {});
    all.pop_back();
    CHECK(damaged.ask(all));
    CHECK(damaged.tail.attempt() > caught_up.attempt);
}

TEST_CASE("damaged tail: a leader whose removal lies in a hole erases no entry")
{
    auto before = inquiry::list(3);
    before.index = 1;
    auto const after = inquiry::list(2);
    auto const entry_of = [](configuration const& c) {
        return detail::with_configuration({}, c).entries;
    };
    // As after a proof, member 1 knows that entry 2 is committed, and has yet to fetch it.
    detail::replica_core r({.self = 1, .members = before.members}, 1, detail::no_delays);
    replicated_log disk;
    disk.begin(1);
    auto const write = [&](bool is_lost) {
        std::vector<std::vector<std::byte>> records;
        test::take_records(disk, 1000, records);
        error_code ec;
        is_lost ? r.replay_gap() : r.replay(records.at(0), ec);
        REQUIRE(!ec);
    };
    disk.learn(1, entry_of(before));
    write(false);
    disk.learn(2, entry_of(after));
    write(true);
    disk.adopt({4, 2});
    disk.append({.proposed = {4, 2}, .from = {2, 1, 1}}); // Member 2 has acknowledged it.
    write(false);
    r.start({});
    auto const receive = [&r](message const& m) {
        detail::disk_requests ignored;
        r.stored(on_disk(r.step({}, ignored).change));
        r.receive(m, {});
    };
    receive({.kind = message_kind::sync,
             .from = 3,
             .disk = 3,
             .group = 7,
             .attempt = {9, 3},
             .length = 2,
             .chosen = 1,
             .first = 2,
             .entries = entry_of(after)});
    REQUIRE(r.members() == before);
    CHECK(r.log().length() == 3);
    CHECK(r.log().accepted() == ballot{4, 2});

    receive({.kind = message_kind::learned,
             .from = 2,
             .disk = 2,
             .group = 7,
             .first = 2,
             .entries = entry_of(after)});
    receive({.kind = message_kind::sync,
             .from = 2,
             .disk = 2,
             .group = 7,
             .attempt = {10, 2},
             .length = 3,
             .chosen = 3,
             .first = 3,
             .entries = disk.entries(3, 3)});
    CHECK(r.log().chosen() == 3);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/search.hpp"

#include "replicated/consensus/leader_search.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "support/tally.hpp"

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

using namespace test;

namespace {

/// Runs a search at each seed.
template <class Search>
coverage search_seeds(std::vector<std::uint64_t> const& seeds, char const* which, Search one)
{
    coverage sum;
    for (auto const seed : seeds) {
        INFO("replay: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh replicated/consensus/search -- " << which
             << "; PERDURE_TRACE=1 tells what happens, 2 every message, 3 what the leader knows");
        std::string found;
        try {
            one(seed, sum);
        } catch (violation const& v) {
            found = v.what();
        }
        CHECK_THAT(found, Catch::Equals(""));
    }
    tally({{"kills", sum.crashes}, {"acknowledged", sum.commands}});
    return sum;
}

} // namespace

TEST_CASE("replica: under all faults together members agree, every command counts once and reads "
          "are fresh; then they go on",
          "[replicated][core]")
{
    auto const seeds = searched_seeds(150);
    auto const sum = search_seeds(seeds, "*together*", [](std::uint64_t seed, coverage& to) {
        search(seed, planted::nothing).run(to);
    });
    if (auto const n = seeds.size(); n >= 100) { // The search has been where it should go.
        CHECK(sum.commands > 100 * n);
        CHECK(sum.reads > 50 * n);
        CHECK(sum.elections > 3 * n);
        CHECK(sum.wiped + sum.damaged > n / 2);
        CHECK(sum.fetched > n / 2);
        CHECK(sum.trims > 10 * n);
        CHECK(sum.disk_reads > n);
        CHECK(sum.delayed_commits > 10 * n);
        CHECK(sum.delayed_entries > 10 * n);
        CHECK(sum.changes > n / 2);
    }
}

TEST_CASE("replica: the same holds if leaders are cut off at the worst moments",
          "[replicated][core]")
{
    auto const seeds = searched_seeds(150, {208, 220, 781});
    auto const sum = search_seeds(
        seeds, "*worst*", [](std::uint64_t seed, coverage& to) { leader_search(seed).run(to); });
    if (auto const n = seeds.size(); n >= 100) {
        CHECK(sum.commands > 20 * n);
        CHECK(sum.reads > 20 * n);
        CHECK(sum.elections > 10 * n);
        CHECK(sum.wiped + sum.damaged > n / 2);
        CHECK(sum.fetched > n);
        CHECK(sum.changes > n / 2);
    }
}

TEST_CASE("replica: a new member that is interrupted while it knows only former members catches up",
          "[replicated][core]")
{
    group_options o;
    o.members = 1;
    o.core.message_bytes = 1; // One entry at a time.
    group g(o);
    auto const change = [&](auto wish, auto done) {
        auto const leader = g.wait_for_leader();
        REQUIRE(g.works(leader));
        REQUIRE(wish(g.core(leader), g.clock(g.at(leader))) == detail::change_outcome::begun);
        g.wake(g.at(leader));
        return g.run(10s, done);
    };
    auto const add = [&](member_id id) {
        g.add_node(id);
        return change([id](replica_core& r, time_point now) { return r.add(id, "new", now); },
                      [&g, id] {
                          auto const all = g.members();
                          return all.find(id) && all.find(id)->role == member_role::voter;
                      });
    };
    REQUIRE(add(2));
    REQUIRE(change([](replica_core& r, time_point now) { return r.remove(1, now); },
                   [&] { return g.leader() == 2; }));
    g.crash(1);

    // Member 3 learns that 1 is the only member, and the next entry is lost on its way.
    bool lost = false;
    g.on_message = [&](member_id to, detail::message const& m) {
        return to != 3 || m.kind != detail::message_kind::learned || m.first != 2 ||
               std::exchange(lost, true);
    };
    CHECK(add(3));
    CHECK(lost);
}

TEST_CASE("replica: a member is refused if it and those who wait cannot all get votes",
          "[replicated][core]")
{
    group_options o;
    o.members = 4;
    o.core.sizes = {.promises = 4, .acceptances = 2}; // For five voters at most.
    group g(o);
    auto const leader = g.wait_for_leader();
    REQUIRE(g.works(leader));
    REQUIRE(g.core(leader).add(5, "absent", g.clock(g.at(leader))) ==
            detail::change_outcome::begun);
    REQUIRE(g.works(leader));
    CHECK(g.core(leader).add(6, "new", g.clock(g.at(leader))) == detail::change_outcome::refused);
    CHECK(g.core(leader).add(6, "new", g.clock(g.at(leader)), member_role::observer) ==
          detail::change_outcome::begun);
}

TEST_CASE("replica: a member that restarts with a promise above the leader's accepts entries again",
          "[replicated][core]")
{
    group g(group_options{});
    auto const leader = g.wait_for_leader();
    REQUIRE(g.works(leader));
    member_id const other = leader % 3 + 1;
    g.run_for(100ms);

    // It promises a ballot of which nobody else hears, as a candidate does that is cut off.
    g.isolate(other);
    detail::message prepare;
    prepare.kind = detail::message_kind::prepare;
    prepare.from = other % 3 + 1;
    prepare.disk = g.core(prepare.from).log().disk();
    prepare.attempt = {9, prepare.from};
    g.core(other).receive(prepare, g.clock(g.at(other)));
    g.wake(g.at(other));
    g.run_for(50ms);
    g.crash(other);
    g.heal();
    g.start(other);
    REQUIRE(g.core(other).log().promised() == prepare.attempt);
    CHECK(g.run(5s, [&] { return g.core(other).log().accepted() > prepare.attempt; }));
}

namespace {

/// A group whose members stand only if they may.
struct directed : group {
    directed(planted mistake, unsigned members, std::uint64_t seed)
        : group(options(mistake, members, seed))
    {
        REQUIRE(wait_for_leader() != 0);
        REQUIRE(works(1));
        REQUIRE(run(1s, [this] { return settled(); }));
        on_message = [this](member_id to, detail::message const& m) {
            if (m.kind == detail::message_kind::prepare && m.from != candidate)
                return false;
            return !drop || !drop(to, m);
        };
        for (auto const& [id, n] : nodes())
            if (id != leader())
                others.push_back(id);
        old = candidate = leader();
    }
    static group_options options(planted mistake, unsigned members, std::uint64_t seed)
    {
        group_options o;
        o.seed = seed;
        o.members = members;
        o.mistake = mistake;
        o.core.election_timeout = 100ms;
        o.core.read_lease = mistake == planted::fast_clock ? 80ms : 0ms;
        return o;
    }
    void lead(member_id id)
    {
        candidate = id;
        REQUIRE(run(5s, [&] { return core(id).lead().leading(); }));
    }

    member_id candidate = 0, old = 0;
    std::vector<member_id> others;
    std::function<bool(member_id, detail::message const&)> drop;
};

// An entry is chosen by the leader and one other; that one's disk suffers; then it decides with the third, who knows nothing.
void lose_the_witness(planted mistake, std::uint64_t seed)
{
    directed g(mistake, 3, seed);
    auto const witness = g.others[0], late = g.others[1];
    g.isolate(late);
    REQUIRE(g.works(g.old));
    g.run_for(20ms);
    if (mistake == planted::lost_is_absent) {
        g.crash(witness);
        while (g.at(witness).records.size() > 2) // All but the first, which names the disk.
            g.at(witness).records.pop_back();
    } else {
        g.wipe(witness);
    }
    g.start(witness);
    g.heal();
    g.isolate(g.old);
    g.candidate = late;
    g.works(late, 2s);
    g.heal();
    g.run_for(2s);
}

// A member promises a new leader, forgets it, and accepts what the old one still has.
void forget_a_promise(planted mistake, std::uint64_t seed)
{
    directed g(mistake, 3, seed);
    auto const forgetful = g.others[0], next = g.others[1];
    g.run_for(10ms);
    g.cut_both(g.old, next);
    bool deaf = true;
    g.drop = [&](member_id to, detail::message const& m) {
        return to == forgetful &&
               (m.kind == detail::message_kind::accept || m.kind == detail::message_kind::sync) &&
               deaf;
    };
    g.execute(g.old);
    g.run_for(1ms);
    // As if the old leader had asked for it.
    detail::message m;
    m.kind = detail::message_kind::hand_over;
    m.from = g.old;
    m.disk = g.core(g.old).log().disk();
    m.attempt = g.core(g.old).lead().attempt();
    g.candidate = next;
    g.core(next).receive(m, g.clock(g.at(next)));
    g.wake(g.at(next));
    REQUIRE(g.run(50ms, [&] { return g.core(next).lead().leading(); }));
    g.crash(forgetful);
    g.start(forgetful);
    g.run_for(3ms);
    deaf = false;
    g.drop = [&](member_id to, detail::message const& x) {
        return to == forgetful && x.from == next && deaf;
    };
    deaf = true;
    g.execute(g.old);
    g.run_for(20ms);
    deaf = false;
    g.execute(next);
    g.run_for(2s);
}

// An entry of the first leader is on two of five disks, then on a third at a later ballot: that is not a quorum.
void count_at_two_ballots(planted mistake, std::uint64_t seed)
{
    directed g(mistake, 5, seed);
    auto const a = g.others[0], b = g.others[1], c = g.others[2], rival = g.others[3];
    g.isolate(rival);
    g.drop = [&](member_id to, detail::message const& m) {
        return !m.entries.empty() && to != a && m.kind == detail::message_kind::accept;
    };
    g.execute(g.old);
    g.run_for(10ms);

    // Another one leads the rest, and keeps its own entry for itself.
    g.heal();
    g.isolate(g.old);
    g.isolate(a);
    g.drop = [&](member_id, detail::message const& m) {
        return m.from == rival &&
               (m.kind == detail::message_kind::accept || m.kind == detail::message_kind::sync);
    };
    g.lead(rival);
    g.execute(rival);
    g.run_for(10ms);

    // The first one leads again, and reaches one more disk.
    g.heal();
    g.isolate(rival);
    g.drop = [&](member_id to, detail::message const& m) {
        return m.from == g.old &&
               (m.kind == detail::message_kind::accept || m.kind == detail::message_kind::sync) &&
               to != b;
    };
    g.lead(g.old);
    g.run_for(20ms);

    // And the other one, without the two.
    g.heal();
    g.drop = nullptr;
    g.isolate(g.old);
    g.isolate(b);
    g.lead(rival);
    g.works(c);
    g.heal();
    g.run_for(1s);
}

void slow_down_the_clock(planted mistake, std::uint64_t seed)
{
    directed g(mistake, 3, seed);
    if (mistake == planted::fast_clock) {
        auto& n = g.at(g.old);
        auto const before = g.clock(n);
        n.rate = 0.2;
        n.offset += before - g.clock(n);
    }
    g.run_for(200ms);
    g.isolate(g.old);
    g.candidate = g.others[0];
    g.works(g.others[0]);
    g.read(g.old);
    g.run_for(10ms);
}

template <class Scenario>
std::string violation_of(Scenario scenario)
{
    try {
        scenario();
        return "";
    } catch (violation const& v) {
        return v.what();
    }
}

} // namespace

TEST_CASE("replica: what implementations get wrong is found", "[replicated][core]")
{
    struct wrong {
        char const* name;
        planted mistake;
        void (*scenario)(planted, std::uint64_t); // null: the search finds it
        char const* finding;
    };
    auto const w = GENERATE(values<wrong>({
        {"a majority less one decides", planted::majority_less_one, nullptr,
         "two entries are chosen"},
        {"it replies before it wrote", planted::reply_before_disk, nullptr, ""},
        {"a stale promise counts", planted::stale_promise, nullptr, "two entries are chosen"},
        {"a ballot is used again after a restart", planted::reused_ballot, forget_a_promise,
         "two entries are chosen"},
        {"acceptances at an earlier ballot count", planted::old_ballot_counts, count_at_two_ballots,
         "two entries are chosen"},
        {"a leader reads before it knows what was chosen", planted::unsettled_read, nullptr, ""},
        {"an old answer confirms a read", planted::unconfirmed_read, nullptr, "a read returned"},
        {"an empty disk votes", planted::empty_disk_votes, lose_the_witness, "older than it says"},
        {"what a disk lost is taken for absent", planted::lost_is_absent, lose_the_witness,
         "older than it says"},
        {"commands that are sent again are new", planted::new_numbers, nullptr, "has two effects"},
        {"clocks differ by more than was said", planted::fast_clock, slow_down_the_clock,
         "a read returned"},
    }));
    INFO(w.name);
    bool found = false;
    if (w.scenario) { // A member that tries to lead meanwhile may save the group.
        for (std::uint64_t seed = 1; seed <= 5 && !found; ++seed) {
            CHECK(violation_of([&] { w.scenario(planted::nothing, seed); }).empty());
            found = violation_of([&] { w.scenario(w.mistake, seed); }).find(w.finding) !=
                    std::string::npos;
        }
        CHECK(found);
        return;
    }
    for (std::uint64_t seed = 1; seed <= 200 && !found; ++seed) {
        auto const what = violation_of([&] { search(seed, w.mistake).look_for_contradictions(); });
        found = !what.empty() && what.find(w.finding) != std::string::npos;
    }
    CHECK(found);
}

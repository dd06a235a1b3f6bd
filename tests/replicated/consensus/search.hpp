// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_SEARCH_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_SEARCH_HPP

#include "replicated/consensus/group.hpp"

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

/* Everything that may go wrong, drawn from a seed: first safety under all of it, then progress once it is over. */
namespace test {

/// What a search has been through, to see that it goes where it should.
struct coverage {
    std::uint64_t commands = 0, reads = 0, elections = 0, wiped = 0, damaged = 0, fetched = 0,
                  trims = 0, changes = 0, crashes = 0, disk_reads = 0, delayed_commits = 0,
                  delayed_entries = 0;

    void add(group const& g)
    {
        commands += g.command_count;
        reads += g.read_count;
        elections += g.elections;
        wiped += g.wiped;
        damaged += g.damaged;
        fetched += g.fetched;
        trims += g.trims;
        crashes += g.crashes;
        disk_reads += g.disk_reads;
        delayed_commits += g.delayed_commits;
        delayed_entries += g.delayed_entries;
    }
};

/// Most runs have the settings of a `replicated` state with its own log. The others have those of
/// one with a shared log, or of a public `replica`.
inline void draw_driver(group_options& o, random_stream& r)
{
    o.reads_disk = r.chance(0.7);
    if (!o.reads_disk && r.chance(0.5))
        o.delays = perdure::detail::no_delays;
    if (r.chance(0.3))
        o.read_failure = 0.1;
}

inline group_options draw_options(std::uint64_t seed, planted mistake)
{
    random_stream r(seed, "options");
    group_options o;
    o.seed = seed;
    o.mistake = mistake;
    o.members = r.chance(0.6) ? 3 : r.chance(0.7) ? 5 : 1 + static_cast<unsigned>(r.below(4));
    o.core.election_timeout = 100ms;
    if (r.chance(0.5) || mistake == planted::fast_clock) {
        o.core.read_lease = 70ms;
        o.core.clock_drift = 0.2;
        o.clock_drift = mistake == planted::fast_clock ? 1.8 : 0.18;
    }
    if (r.chance(0.5))
        o.loss = 0.01 * static_cast<double>(r.below(20));
    if (r.chance(0.5))
        o.duplication = 0.01 * static_cast<double>(r.below(30));
    if (r.chance(0.3))
        o.delay_tail = 5ms;
    if (r.chance(0.3))
        o.late = 0.02;
    if (r.chance(0.3))
        o.disk_tail = 10ms;
    if (r.chance(0.5))
        o.crash_on_send = 0.01;
    o.snapshot_every = r.chance(0.5) ? 20 : 200;
    o.long_segments = r.chance(0.5);
    o.core.bytes_kept = r.chance(0.5) ? 100 : 100'000;
    o.core.message_bytes = r.chance(0.5) ? 100 : 100'000;
    o.core.messages_under_way = r.chance(0.5) ? 2 : 32;
    o.core.commands_under_way = r.chance(0.5) ? 3 : 1000;
    o.calls = r.chance(0.5);
    if (r.chance(0.2))
        o.fetch_tail = 30ms;
    draw_driver(o, r);
    return o;
}

/// All faults are over: those who belong to the group agree, and serve, in bounded time.
inline void require_progress(group& g)
{
    g.heal();
    g.options().loss = g.options().crash_on_send = 0;
    g.options().delay_tail = 300us;
    g.options().disk_tail = 500us;
    for (auto const& [id, n] : g.nodes())
        g.start(id);
    auto const members_agree = [&g] {
        auto const all = g.members();
        return !all.members.empty() &&
               std::all_of(all.members.begin(), all.members.end(), [&](auto const& m) {
                   return m.role != member_role::joining && g.up(m.id) &&
                          g.core(m.id).point().index == g.chosen() &&
                          g.core(m.id).log().length() == g.chosen() &&
                          g.core(m.id).log().disk() == m.disk;
               });
    };
    if (!g.run(20s, members_agree))
        throw violation("the members do not come to agree once all faults are over");
    for (auto const& m : g.members().members) {
        // A member that has just replayed its own removal ends the first command without effect.
        bool const first = g.works(m.id);
        if (!first && !g.works(m.id))
            throw violation("member " + std::to_string(m.id) +
                            " serves no commands once all faults are over");
        bool read = false;
        g.read(m.id, [&read](auto) { read = true; });
        if (!g.run(5s, [&read] { return read; }))
            throw violation("member " + std::to_string(m.id) +
                            " serves no reads once all faults are over");
    }
}

class search {
public:
    search(std::uint64_t seed, planted mistake)
        : g(draw_options(seed, mistake)), random_(seed, "faults")
    {
        fault_every_ = random_.chance(0.5) ? 30ms : 300ms;
        changes_members_ = random_.chance(0.5);
        loses_disks_ = random_.chance(0.6);
        for (unsigned i = 0; i != 6; ++i)
            call(i);
        next_fault();
    }

    /// @throws violation
    void run(coverage& sum)
    {
        look_for_contradictions();
        over_ = true;
        require_progress(g);
        sum.add(g);
        sum.changes += changes_;
    }

    /// Only the first half. @throws violation
    void look_for_contradictions() { g.run_for(3s); }

private:
    member_id any()
    {
        auto at = g.nodes().begin();
        std::advance(at, static_cast<std::ptrdiff_t>(random_.below(g.nodes().size())));
        return at->first;
    }

    // A client that always has one call under way.
    void call(unsigned client)
    {
        if (over_)
            return;
        auto const id = any();
        auto const number = std::make_shared<std::uint64_t>(++calls_);
        auto next = [this, client, number](auto) {
            if (std::exchange(*number, 0) != 0)
                g.at(g.now() + random_.exponential(2ms) + 10us, [this, client] { call(client); });
        };
        if (random_.chance(0.6))
            g.execute(id, next);
        else
            g.read(id, next);
        g.at(g.now() + 500ms, [next] { next(0); }); // Clients lose patience.
    }

    void next_fault()
    {
        g.at(g.now() + random_.exponential(fault_every_) + 1us, [this] {
            if (over_)
                return;
            fault();
            next_fault();
        });
    }

    void fault()
    {
        auto const id = any(), other = any();
        auto const time = random_.exponential(100ms) + 1ms;
        auto const later = [&](auto what) { g.at(g.now() + time, what); };
        switch (random_.below(15)) {
        case 0:
        case 1:
            g.crash(id);
            later([this, id] { g.start(id); });
            break;
        case 2: // All at once, as when the power fails.
            for (auto const& [each, n] : g.nodes())
                g.crash(each);
            for (auto const& [each, n] : g.nodes())
                later([this, each = each] { g.start(each); });
            break;
        case 3:
            if (g.up(id))
                g.pause(id, time);
            break;
        case 4:
            g.cut(id, other);
            later([this, id, other] { g.cut(id, other, false); });
            break;
        case 5:
            g.isolate(id);
            later([this] { g.heal(); });
            break;
        case 6: // Nearly half of them, or only in one direction.
            for (auto const& [a, x] : g.nodes())
                for (auto const& [b, y] : g.nodes())
                    if (a < b && random_.chance(0.4))
                        g.cut_both(a, b);
            later([this] { g.heal(); });
            break;
        case 7:
        case 8:
            if (!loses_disks_ || !g.spares(id))
                break;
            if (random_.chance(0.5)) {
                g.wipe(id);
            } else {
                g.crash(id);
                g.damage(id, 1 + random_.below(5));
            }
            later([this, id] { g.start(id); });
            break;
        case 9: // To one that may be cut off before anybody hears of it.
            if (auto const l = g.leader(); l != 0 && g.core(l).hand_over(id, g.clock(g.at(l)))) {
                g.wake(g.at(l));
                if (random_.chance(0.5))
                    break;
                g.at(g.now() + random_.exponential(1ms), [this, id] { g.isolate(id); });
                // Then to another one, who is cut off when the first one is back.
                g.at(g.now() + random_.exponential(30ms), [this, other] {
                    if (auto const now = g.leader(); now != 0 && g.up(now)) {
                        g.core(now).hand_over(other, g.clock(g.at(now)));
                        g.wake(g.at(now));
                    }
                });
                later([this, other] {
                    g.heal();
                    if (!over_)
                        g.isolate(other);
                });
                g.at(g.now() + time + 100ms, [this] { g.heal(); });
            }
            break;
        case 10: // One is late and the log of another one suffers; then the only one that has everything is cut off.
            if (auto const l = g.leader(); loses_disks_ && l != 0 && id != l && other != l) {
                g.isolate(other);
                later([this, l, id] {
                    g.heal();
                    if (over_ || !g.spares(id))
                        return;
                    g.crash(id);
                    g.damage(id, 1 + random_.below(5));
                    g.isolate(l);
                    g.start(id);
                    g.at(g.now() + 400ms, [this] { g.heal(); });
                });
            }
            break;
        case 11:
        case 12: // Only a connection breaks; a call may fail as if the other process had ended.
            if (id != other)
                g.disconnect(id, other, time / 10, random_.chance(0.5));
            break;
        default:
            if (auto const l = g.leader(); l != 0 && changes_members_)
                change_members(g.core(l), g.clock(g.at(l)));
        }
    }

    void change_members(replica_core& leader, time_point now)
    {
        auto const n = leader.members().members.size();
        auto outcome = detail::change_outcome::refused;
        if (random_.chance(0.5) && n < 6) {
            auto const id = static_cast<member_id>(1 + random_.below(g.options().members + 3));
            auto const role = random_.chance(0.2) ? member_role::observer : member_role::voter;
            if (role == member_role::observer && !g.others_vote(id))
                return;
            outcome = leader.add(id, "new", now, role);
            if (!g.nodes().contains(id))
                g.add_node(id);
        } else if (n > 3) {
            // With the disk of another one lost, this one's may be needed, too.
            auto const id = leader.members().members[random_.below(n)].id;
            if (g.others_vote(id))
                outcome = leader.remove(id, now);
            if (outcome == detail::change_outcome::begun && random_.chance(0.5)) {
                // It is added again before it hears of that.
                g.isolate(id);
                g.at(g.now() + 20ms, [this, id] {
                    if (auto const l = g.leader(); l != 0)
                        g.core(l).add(id, "again", g.clock(g.at(l)));
                });
                g.at(g.now() + 30ms + random_.exponential(30ms), [this] { g.heal(); });
            }
        }
        changes_ += outcome == detail::change_outcome::begun;
    }

    group g;
    random_stream random_;
    nanoseconds fault_every_;
    bool changes_members_ = false;
    bool loses_disks_ = false;
    bool over_ = false;
    std::uint64_t calls_ = 0;
    std::uint64_t changes_ = 0;
};

} // namespace test

#endif

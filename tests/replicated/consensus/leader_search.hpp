// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_LEADER_SEARCH_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_LEADER_SEARCH_HPP

#include "replicated/consensus/search.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

/* Faults at random times rarely hit the few moments that matter. This search lets events of the protocol trigger them.
 *
 * A run is a series of terms. In each, a minority is cut off, usually with the last leader. The others elect a leader, which some of
 * them cannot hear. Clients send a few commands. The term ends at a drawn event, such as a commit, a snapshot or a kind of message.
 * At that moment members crash, lose records, and get old messages again.
 *
 * Each term may hide what the one before left broken. So in the end single faults follow, and the group must recover fully from each.
 */
namespace test {

class leader_search {
public:
    explicit leader_search(std::uint64_t seed) : g(options(seed)), random_(seed, "terms")
    {
        majorities_ = g.options().core.sizes.promises == 0;
        changes_members_ = !majorities_ || random_.chance(0.4);
        loses_disks_ = majorities_ && random_.chance(0.4);
        restarts_ = random_.chance(0.7);
        favourite_ = any_event();
        if (restarts_ && random_.chance(0.4))
            fatal_ =
                random_.chance(0.6) ? detail::message_kind::learned : detail::message_kind::sync;
        g.on_message = [this](member_id to, detail::message const& m) { return passes(to, m); };
    }

    /// @throws violation
    void run(coverage& sum)
    {
        g.wait_for_leader();
        g.run_for(100ms);
        for (int i = 0; i != 30; ++i)
            term();
        over_ = true;
        require_progress(g);
        require_progress_with_absent_heir();
        for (int i = 0; i != 3; ++i)
            single_fault();
        sum.add(g);
        sum.changes += changes_;
    }

private:
    /// What ends a term.
    enum class event : std::uint8_t { time, commit, snapshot, sync, accept, learned, hand_over };
    event any_event() { return static_cast<event>(random_.below(7)); }

    static group_options options(std::uint64_t seed)
    {
        random_stream r(seed, "options");
        group_options o;
        o.seed = seed;
        o.members = r.chance(0.75) ? 3 : 5;
        if (o.members == 5 && r.chance(0.3))
            o.core.sizes = {.promises = 4, .acceptances = 2};
        o.core.election_timeout = 100ms;
        if (r.chance(0.5))
            o.core.read_lease = 90ms;
        if (r.chance(0.5))
            o.disk_tail = 5ms;
        o.snapshot_every = r.chance(0.5) ? 2 + r.below(4) : 1000;
        o.core.bytes_kept = r.chance(0.7) ? 0 : 100'000;
        o.core.message_bytes = r.chance(0.5) ? 1 + r.below(100) : 100'000;
        o.long_segments = r.chance(0.5);
        draw_driver(o, r);
        return o;
    }

    member_id any() { return one_of(all()); }
    std::vector<member_id> all()
    {
        std::vector<member_id> ids;
        for (auto const& [id, n] : g.nodes())
            ids.push_back(id);
        return ids;
    }
    member_id one_of(std::vector<member_id> const& ids) { return ids[random_.below(ids.size())]; }

    void term()
    {
        auto const before = apart_;
        if (random_.chance(0.8))
            divide();
        std::vector<member_id> side, back;
        for (auto const id : all())
            if (!apart_.contains(id))
                (before.contains(id) ? back : side).push_back(id);
        side.insert(side.end(), back.begin(), back.end());
        if (side.empty())
            return;
        candidate_ = random_.chance(0.3)                    ? 0
                     : !back.empty() && random_.chance(0.5) ? one_of(back)
                                                            : one_of(side);
        deaf_.clear();
        if (auto const style = random_.below(4); style == 0)
            deaf_.insert(side.begin(), side.end());
        else if (style == 1)
            deaf_.insert(one_of(side));

        auto const last = random_.chance(0.5) ? favourite_ : any_event();
        struck_ = 0;
        if (last == event::learned) // Members catch up before there is a leader.
            await(detail::message_kind::learned, 1 + random_.below(3));
        member_id leader = 0;
        g.run(500ms, [&] {
            leader = g.leader();
            return struck_ != 0 || (leader != 0 && !apart_.contains(leader));
        });
        if (struck_ != 0)
            return end_term();
        countdown_ = 0;
        if (leader != 0 && changes_members_ && random_.chance(0.3))
            change_members(leader);
        if (random_.chance(0.3))
            g.run_for(random_.exponential(20ms));
        if (g.leader() != 0 && random_.chance(0.7))
            give_commands(g.leader());
        if (random_.chance(0.3))
            give_commands(any());
        wait_for(last, side);
        end_term();
    }

    // Cuts off so many voters that the others can just elect a leader, and some members without a vote.
    void divide()
    {
        auto const members = g.members();
        std::vector<member_id> voters;
        apart_.clear();
        for (auto const id : all())
            if (auto const* const m = members.find(id); m && m->role == member_role::voter)
                voters.push_back(id);
            else if (random_.chance(0.5))
                apart_.insert(id);
        std::size_t spare = voters.empty() ? 0 : majorities_ ? (voters.size() - 1) / 2 : 1;
        for (bool first = true; spare != 0 && random_.chance(0.9); --spare, first = false)
            apart_.insert(first && target_ != 0 && random_.chance(0.7) ? target_ : one_of(voters));
        g.heal();
        for (auto const a : apart_)
            for (auto const b : all())
                if (!apart_.contains(b))
                    g.cut_both(a, b);
    }

    void give_commands(member_id id)
    {
        auto when = g.now();
        for (auto n = 1 + random_.below(random_.chance(0.5) ? 2 : 10); n != 0; --n) {
            g.at(when, [this, id] { g.execute(id); });
            when += random_.exponential(200us);
        }
    }

    void wait_for(event e, std::vector<member_id> const& side)
    {
        switch (e) {
        case event::time:
            return g.run_for(random_.exponential(20ms));
        case event::commit: // The leader knows of it, and nobody else does.
            g.run(60ms, [this, chosen = g.chosen()] { return g.chosen() > chosen; });
            return;
        case event::snapshot: { // It is saved, and the log does not say so yet.
            auto const id = one_of(side);
            auto const saved = [&] { return g.at(id).saved ? g.at(id).saved->point.index : 0; };
            if (g.run(60ms, [&, old = saved()] { return saved() > old; }))
                struck_ = id;
            return;
        }
        case event::hand_over:
            g.run_for(30ms);
            await(detail::message_kind::hand_over, 1);
            for (int tries = 0; tries != 3; ++tries)
                if (auto const l = g.leader();
                    l != 0 && g.core(l).hand_over(one_of(side), g.clock(g.at(l))))
                    g.wake(g.at(l));
            break;
        default:
            await(e == event::sync     ? detail::message_kind::sync
                  : e == event::accept ? detail::message_kind::accept
                                       : detail::message_kind::learned,
                  1 + random_.below(3));
        }
        g.run(60ms, [this] { return struck_ != 0; });
        if (e == event::hand_over && struck_ != 0 && random_.chance(0.5)) { // It succeeds.
            g.run(20ms, [this] { return g.leader() == struck_; });
            g.read(struck_);
            g.run_for(5ms);
        }
    }
    void await(detail::message_kind kind, std::uint64_t count)
    {
        awaited_ = kind;
        countdown_ = count;
    }

    void end_term()
    {
        if (std::exchange(countdown_, 0) == 0 && struck_ != 0)
            g.run_for(2us); // It handles the message.
        require_chosen_on_disks();
        target_ = struck_ != 0 && random_.chance(0.7) ? struck_ : g.leader();
        auto const style = random_.below(4);
        for (auto const id : all())
            if (restarts_ && (style == 0 || (style == 1 && random_.chance(0.5)) ||
                              (id == struck_ && random_.chance(0.5))))
                restart(id);
        for (auto const id : all())
            g.read(id);
    }

    // What is chosen would survive a power cut of all machines, on a quorum.
    void require_chosen_on_disks()
    {
        if (loses_disks_ || changes_members_)
            return;
        auto const ids = all();
        auto const have = std::ranges::count_if(ids, [&](member_id id) {
            auto const& saved = g.at(id).saved;
            return g.chosen_part(g.kept(id)) == g.chosen() ||
                   (saved && saved->point.index == g.chosen());
        });
        if (g.chosen() > 1 && have <= std::ssize(ids) / 2)
            throw violation("entry " + std::to_string(g.chosen()) + " is chosen, and is on " +
                            std::to_string(have) + " of " + std::to_string(ids.size()) + " disks");
    }

    void restart(member_id id)
    {
        g.crash(id);
        auto const disk = g.kept(id);
        auto const had = g.chosen_part(disk);
        if (loses_disks_ && random_.chance(0.5) && g.spares(id)) {
            if (random_.chance(0.1))
                g.wipe(id);
            else
                g.damage(id, 1 + random_.below(2));
        }
        g.start(id);
        if (auto const& log = g.core(id).log(); log.disk() == disk.disk() && log.length() < had)
            throw violation("member " + std::to_string(id) + " keeps its vote, and has forgotten " +
                            "that it had the chosen entry " + std::to_string(had));
        // The network may deliver a message twice, and at any later time.
        for (auto const& m : delivered_[id])
            if (random_.chance(0.5))
                g.at(g.now() + random_.exponential(10ms), [this, id, m] {
                    if (!g.up(id))
                        return;
                    g.core(id).receive(m, g.clock(g.at(id)));
                    g.wake(g.at(id));
                });
    }

    void change_members(member_id leader)
    {
        g.run_for(30ms);
        auto const wish = [&](auto what) {
            if (!g.up(leader) ||
                what(g.core(leader), g.clock(g.at(leader))) != detail::change_outcome::begun)
                return false;
            ++changes_;
            g.wake(g.at(leader));
            g.run_for(60ms);
            return true;
        };
        auto const add = [&](member_id id, member_role role) {
            wish([=](replica_core& r, time_point now) { return r.add(id, "new", now, role); });
        };
        if (auto const fresh = static_cast<member_id>(g.options().members + 1);
            !g.nodes().contains(fresh)) {
            g.add_node(fresh);
            return add(fresh, random_.chance(0.5) ? member_role::observer : member_role::voter);
        }
        // A member is removed, and added again before it hears of that.
        auto const id = any();
        if (id == leader || !g.others_vote(id))
            return;
        deaf_ = {id};
        if (g.members().voters().size() > 2)
            wish([=](replica_core& r, time_point now) { return r.remove(id, now); });
        add(id, member_role::voter);
        g.execute(id);
    }

    // The leader changes. One member crashes as it sends a drawn kind of message, and nobody gets that.
    void single_fault()
    {
        require_full_recovery();
        auto const leader = g.leader();
        struck_ = 0;
        last_words_ = std::array{detail::message_kind::prepare, detail::message_kind::promise,
                                 detail::message_kind::sync,
                                 detail::message_kind::accepted}[random_.below(4)];
        if (random_.chance(0.3))
            g.isolate(leader);
        else if (g.core(leader).hand_over(any(), g.clock(g.at(leader))))
            g.wake(g.at(leader));
        if (g.run(200ms, [this] { return struck_ != 0; })) {
            g.crash(struck_);
            g.run_for(5ms);
        }
        last_words_.reset();
        require_full_recovery();
    }

    // A voter that only learns what others have committed serves its clients, but adds nothing to a quorum.
    void require_full_recovery()
    {
        require_progress(g);
        auto const voters = g.members().voters();
        auto const all_accept = [&] {
            auto const leader = g.leader();
            return leader != 0 && std::ranges::all_of(voters, [&](member_id id) {
                       return g.core(id).log().accepted() == g.core(leader).lead().attempt();
                   });
        };
        if (!g.run(5s, all_accept))
            throw violation("a voter accepts nothing from the leader once all faults are over");
    }

    bool passes(member_id to, detail::message const& m)
    {
        if (m.kind == last_words_ && (struck_ == 0 || struck_ == m.from)) {
            struck_ = m.from;
            return false;
        }
        if (over_ || m.kind == detail::message_kind::ask || m.kind == detail::message_kind::answer)
            return true;
        if (m.kind == detail::message_kind::prepare && candidate_ != 0 && m.from != candidate_)
            return false;
        if (deaf_.contains(to) &&
            (m.kind == detail::message_kind::sync || m.kind == detail::message_kind::accept ||
             m.kind == detail::message_kind::learned))
            return false;
        if (m.kind == awaited_ && countdown_ != 0 && --countdown_ == 0)
            struck_ = to;
        if (m.kind == fatal_ && random_.chance(0.3))
            g.at(g.now() + random_.exponential(1ms), [this, to] {
                if (!over_)
                    restart(to);
            });
        auto& last = delivered_[to];
        last.push_back(m);
        if (last.size() > 4)
            last.pop_front();
        return true;
    }

    // An operator keeps asking for a hand-over to a member that is down. That must not hold commands up.
    void require_progress_with_absent_heir()
    {
        g.run_for(200ms);
        auto const voters = g.members().voters();
        auto const leader = g.leader();
        if (leader == 0 || voters.size() < 3 || !majorities_)
            return;
        auto const heir = voters.front() == leader ? voters.back() : voters.front();
        g.crash(heir);
        g.run_for(200ms);
        auto const end = g.now() + 500ms;
        for (int i = 0; i != 10; ++i) {
            g.core(leader).hand_over(heir, g.clock(g.at(leader)));
            if (!g.works(leader) || g.now() > end)
                throw violation("commands wait for a hand-over to a member that is down");
        }
    }

    group g;
    random_stream random_;
    bool majorities_ = true, changes_members_ = false, loses_disks_ = false, over_ = false;
    bool restarts_ = true;
    event favourite_ = event::time;             ///< It ends half of the terms.
    std::optional<detail::message_kind> fatal_; ///< Members often crash soon after such a message.
    std::optional<detail::message_kind> last_words_; ///< The first member that sends it crashes.
    std::set<member_id> apart_;                      ///< They reach only each other.
    std::set<member_id> deaf_;                       ///< They get no entries.
    member_id candidate_ = 0;                        ///< Only this one gets promises; 0: anybody.
    member_id target_ = 0;                           ///< Likely to be cut off next.
    detail::message_kind awaited_ = detail::message_kind::sync;
    std::uint64_t countdown_ = 0; ///< So many more messages of that kind end the term.
    member_id struck_ = 0;        ///< The last victim.
    std::map<member_id, std::deque<detail::message>> delivered_;
    std::uint64_t changes_ = 0;
};

} // namespace test

#endif

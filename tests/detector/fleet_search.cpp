// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Draws joins, leaves, restarts, pauses, deployments, partitions, one-way links and new descriptions,
// with and without observers. While the faults last, dead nodes must go down and stay down. Once the
// faults end, every node's events must add up to the same view, and that view must stay.

#include "membership/simulated_fleet.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <sstream>
#include <string>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

class troubled_fleet : public bench::simulated_fleet {
public:
    troubled_fleet(bool has_observers, std::uint64_t seed)
        : simulated_fleet(has_observers, seed, network_of(seed, has_observers))
    {
        common.watches_closed_ports = random().chance(0.5);
        if (random().chance(0.3))
            common.join.forget_after = 20s;
        if (has_observers && random().chance(0.3))
            common.tolerated_pause = 300ms;
        // In a small fleet, nearly every node is a neighbour on some ring, which hides missed news.
        last_ = 2 + random().below(!has_observers ? 4 : random().chance(0.05) ? 40 : 14);
        on_event = [this, removes = has_observers && random().chance(0.2)](node_id viewer,
                                                                           peer_event const& e) {
            if (e.change == peer_change::down && removes &&
                (*this)[viewer].status(e.node) == peer_status::down)
                (*this)[viewer].remove_peer(e.node);
            // Without observers, a node that thaws believes the heartbeats that have waited for it.
            if (common.observers &&
                (e.change == peer_change::up || e.change == peer_change::restarted) &&
                is_long_dead(e.node) && !thawed_lately(viewer))
                ghosts << milliseconds() << " ms: " << viewer << " reports " << e << '\n';
        };
    }

    void disturb()
    {
        REQUIRE(form(last_));
        for (auto steps = 1 + random().below(12); steps != 0; --steps) {
            step();
            machines.run_for(random().between(0ms, random().chance(0.2) ? 12s : 1s));
        }
        if (random().chance(0.2))
            let_faults_last();
        machines.heal();
        while (!frozen_.empty())
            thaw(*frozen_.begin());
        if (!running.contains(1)) // Nodes that have forgotten each other need their seed.
            start(1);
    }

    std::string views()
    {
        std::ostringstream out;
        for (auto const viewer : running) {
            out << "node " << viewer << " sees";
            for (auto const id : (*this)[viewer].peers())
                out << ' ' << id << ':' << *(*this)[viewer].status(id);
            out << (sees(viewer, running) ? "\n" : ", and its events give a wrong view\n");
        }
        return out.str();
    }

    std::ostringstream story;
    std::ostringstream ghosts; ///< Dead nodes that stayed up, or came back.

private:
    // A node without observers judges alone, and heavy loss makes it wrong.
    static simulation::options network_of(std::uint64_t seed, bool has_observers)
    {
        simulation::options o;
        o.network.loss = seed % 3 == 0 ? 0 : seed % 3 == 1 || !has_observers ? 0.01 : 0.1;
        o.network.duplication = o.network.corruption = seed % 2 == 0 ? 0.01 : 0;
        o.network.delay_tail = seed % 5 == 0 ? 5ms : 100us;
        return o;
    }
    simulation::random_stream& random() { return machines.random(); }

    std::int64_t milliseconds() { return machines.now().count() / 1'000'000; }
    bool is_long_dead(node_id id)
    {
        return !running.contains(id) && machines.now() - died_at_.at(id) > 6s;
    }
    // Its program may only now get an event from before the pause.
    bool thawed_lately(node_id id)
    {
        return thawed_at_.contains(id) && machines.now() - thawed_at_[id] < 10ms;
    }
    void thaw(node_id id)
    {
        frozen_.erase(id);
        thawed_at_[id] = machines.now();
        machines.thaw(name(id));
    }

    void let_faults_last()
    {
        machines.run_for(10s);
        for (auto const viewer : running)
            for (auto const& [id, text] : (*this)[viewer].view)
                if (!frozen_.contains(viewer) && !running.contains(id))
                    ghosts << viewer << " keeps " << id << " up while the faults last\n";
    }

    void step()
    {
        auto const id = 1 + random().below(last_ + 1);
        story << milliseconds() << " ms: node " << id;
        if (frozen_.contains(id)) {
            story << " thaws\n";
            return thaw(id);
        }
        if (!running.contains(id)) {
            story << " starts\n";
            last_ = std::max(last_, id);
            return start(id);
        }
        died_at_[id] = machines.now(); // It counts only if the node is then no longer running.
        fault(id, random().below(11));
    }
    void fault(node_id id, std::uint64_t kind)
    {
        constexpr char const* words[] = {"is killed",
                                         "crashes",
                                         "leaves",
                                         "restarts",
                                         "freezes",
                                         "changes its data",
                                         "is split",
                                         "loses links",
                                         "misses a deployment",
                                         "dies beside a one-way link",
                                         "heals all links"};
        story << ' ' << words[kind] << '\n';
        switch (kind) {
        case 0:
            return kill(id);
        case 1:
            return crash(id);
        case 2:
            return leave(id);
        case 3:
            random().chance(0.5) ? kill(id) : crash(id); // A crash may set the clock back.
            common.description.data = "start " + std::to_string(++texts_);
            return start(id);
        case 4:
            frozen_.insert(id);
            return machines.freeze(name(id));
        case 5:
            return describe(id, std::string(random().below(500), '.') + std::to_string(++texts_));
        case 6:
            return split(some_with(id));
        case 7:
            for (bool const is_deaf = random().chance(0.5); auto const other : some_with(id))
                if (other != id)
                    machines.block(name(is_deaf ? other : id), name(is_deaf ? id : other));
            return;
        case 8:
            return deploy_without(id);
        case 9:
            random().chance(0.5) ? kill(id) : crash(id);
            block_one_way();
            if (random().chance(0.5))
                let_faults_last();
            return;
        default:
            return machines.heal();
        }
    }
    // Nodes with new ids replace others, whose addresses vanish with them.
    void deploy_without(node_id paused)
    {
        frozen_.insert(paused);
        machines.freeze(name(paused));
        machines.run_for(random().between(0ms, 2s));
        for (auto const id : some_with(paused)) {
            if (id == 1 || frozen_.contains(id))
                continue;
            story << "  " << last_ + 1 << " replaces " << id << '\n';
            if (random().chance(0.9))
                (*this)[id].leave();
            machines.run_for(1ms);
            crash(id);
            died_at_[id] = machines.now();
            machines.run_for(random().between(0ms, 200ms));
            start(++last_);
        }
        machines.run_for(random().between(0ms, 8s));
        thaw(paused);
    }
    void block_one_way()
    {
        auto const any = [this] {
            auto const place = random().below(running.size());
            return *std::next(running.begin(), static_cast<std::ptrdiff_t>(place));
        };
        if (running.empty())
            return;
        auto const from = any();
        if (auto const to = any(); from != to) {
            story << "  " << from << " cannot send to " << to << '\n';
            machines.block(name(from), name(to));
        }
    }
    std::set<node_id> some_with(node_id id)
    {
        std::set<node_id> some{id};
        double const share = static_cast<double>(random().below(3)) / 2;
        for (auto const other : running)
            if (random().chance(share))
                some.insert(other);
        return some;
    }

    std::set<node_id> frozen_;
    std::map<node_id, std::chrono::nanoseconds> died_at_, thawed_at_;
    node_id last_ = 0;
    int texts_ = 0;
};

} // namespace

TEST_CASE("fleet: all views agree once the faults end", "[detector][sim]")
{
    bool const has_observers = GENERATE(true, false);
    for (auto const seed : searched_seeds(200, {331, 765, 101029})) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/fleet_search");
        CAPTURE(has_observers);
        troubled_fleet f(has_observers, seed);
        f.disturb();
        INFO(f.story.str());
        f.machines.run_for(10s);
        INFO(f.views());
        REQUIRE(f.until_agreed(0s));
        INFO(f.ghosts.str());
        REQUIRE(f.ghosts.str().empty());

        std::ostringstream changes;
        f.on_event = [&](node_id viewer, peer_event const& e) {
            // Without observers, a few lost heartbeats cause a suspicion.
            if (has_observers || e.change == peer_change::down)
                changes << viewer << ": " << e << '\n';
        };
        f.machines.run_for(3s);
        REQUIRE(changes.str().empty());
        for (auto const viewer : f.running)
            for (auto const id : f[viewer].peers())
                REQUIRE((f[viewer].status(id) == peer_status::down) != f.running.contains(id));
    }
}

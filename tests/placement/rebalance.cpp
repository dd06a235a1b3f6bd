// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A cluster follows "Changing nodes" of docs/placement.md, while nodes join, drain, fail and return
// during moves. The model's disks are the truth against which maps and plans are checked.

#include "placement/support.hpp"
#include "support/seeds.hpp"
#include <perdure/placement/movement_queue.hpp>
#include <perdure/placement/placement_codec.hpp>
#include <perdure/placement/placement_diff.hpp>
#include <perdure/placement/replica_inventory.hpp>

#include <algorithm>
#include <memory>
#include <set>
#include <stdexcept>
#include <utility>

using namespace placement_test;
using perdure::movement_queue;
using perdure::replica_inventory;

namespace {

class model {
public:
    /// Without an inventory, the cluster uses plan_movement and unpin.
    model(std::uint64_t seed, bool with_inventory)
        : random_(seed), with_inventory_(with_inventory), map_(first_map()), inventory_(map_)
    {
        for (std::uint32_t s = 0; s != slots; ++s)
            for (auto const& name : names(map_, s))
                disks_[s].insert(name);
        plan(map_);
    }

    void run()
    {
        for (int changes = 0; changes != 12; ++changes) {
            change();
            for (auto n = random_.below(12); n != 0; --n)
                end_a_move(random_.below(5) != 0);
            clean_up();
        }
        finish_moves();
        bad_slots_ = 0;
        finish_moves();
        REQUIRE(queue_->finished());
    }

private:
    static constexpr std::uint32_t slots = 16;

    struct running_move {
        std::shared_ptr<movement_queue> queue;
        std::size_t number;
        std::uint32_t slot;
        std::string from, to;
    };

    placement_map first_map()
    {
        auto rules = random_rules(random_);
        rules.slots = slots;
        if (rules.copies > 1 && random_.below(5) == 0)
            rules.scatter_width = 6;
        return placement_map(rules, cluster(2 + random_.below(7), 3, 2));
    }

    std::string any_node() { return map_.node(map_.indexes()[random_.below(map_.size())]).name; }
    node_state state_of(std::string const& name) const
    {
        return map_.contains(name) ? map_.node(map_.index_of(name)).state : node_state::down;
    }
    bool readable(std::uint32_t s, std::string const& name) const
    {
        return disks_[s].contains(name) && state_of(name) != node_state::down;
    }
    std::size_t readable_copies(std::uint32_t s) const
    {
        std::size_t count = 0;
        for (auto const& name : disks_[s])
            count += readable(s, name);
        return count;
    }
    bool served(std::uint32_t s) const
    {
        return !map_.owners(s).empty() && readable(s, map_.node(map_.primary(s)).name);
    }

    /// The wanted owners, from a map that never held a slot.
    placement_map target() const
    {
        placement_map map(map_.rules(), map_.spec().nodes);
        if (!pinned_to_.empty())
            map.pin(pinned_slot_, {pinned_to_});
        return map;
    }

    void change()
    {
        auto const before = map_;
        std::set<std::string> changed;
        for (auto n = 1 + random_.below(3); n != 0; --n)
            if (auto const name = any_node(); changed.insert(name).second)
                change_one(name, before);
        map_.hold(before);
        if (random_.below(3) == 0) // The publisher restarts.
            map_ = placement_map(
                perdure::decode_placement(encode_placement(map_.spec())).spec.value());
        plan(before);
        hand_over();
    }

    void change_one(std::string const& name, placement_map const& before)
    {
        auto const choice = random_.below(10);
        bool const idle = before.contains(name) && before.copies_on(before.index_of(name)) == 0;
        if (state_of(name) != node_state::up && idle && choice < 5 && name != pinned_to_) {
            wipe(name);
            map_.leave(name);
        } else if (state_of(name) == node_state::down) {
            if (idle && choice < 8)
                wipe(name);
            map_.set_state(name, node_state::up);
        } else if (choice < 3) {
            map_.join(
                {.name = "new-" + std::to_string(++joined_),
                 .zone = "zone-" + std::to_string(random_.below(4)),
                 .state = with_inventory_ && choice == 0 ? node_state::joining : node_state::up});
        } else if (choice < 5) {
            map_.set_state(name, node_state::draining);
        } else if (choice < 7) {
            map_.set_state(name, node_state::down);
        } else if (choice == 7) {
            map_.set_state(name, node_state::up);
            map_.set_weight(name, 1 + random_.below(4));
        } else if (choice == 8) {
            auto rules = map_.rules();
            rules.copies = 2 + random_.below(4);
            map_.set_rules(rules);
        } else {
            pinned_to_ = name;
            map_.pin(pinned_slot_, {name});
        }
    }

    void wipe(std::string const& name)
    {
        for (auto& nodes : disks_)
            nodes.erase(name);
        inventory_.remove_node(name);
        std::erase_if(running_, [&](auto const& move) { return move.to == name; });
    }

    void plan(placement_map const& before)
    {
        if (queue_)
            queue_->abandon();
        queue_ = std::make_shared<movement_queue>(
            with_inventory_ ? plan_repair(map_, inventory_).missing : plan_movement(before, map_));
        auto const& made = queue_->plan();
        open_.assign(slots, 0);
        for (auto const& move : made.moves) {
            REQUIRE(readable(move.slot, made.nodes[move.from].name));
            ++open_[move.slot];
        }
        for (auto const& move : made.lost) {
            REQUIRE_FALSE((with_inventory_ ? readable_copies(move.slot) != 0 : served(move.slot)));
            ++open_[move.slot];
        }
    }

    void end_a_move(bool network_works)
    {
        while (auto const i = queue_->start()) {
            auto const& move = queue_->plan().moves[*i];
            auto const& nodes = queue_->plan().nodes;
            running_.push_back({queue_, *i, move.slot, nodes[move.from].name, nodes[move.to].name});
            inventory_.begin(move.slot, nodes[move.to].name);
        }
        if (running_.empty())
            return;
        auto const at = running_.begin() + random_.below(running_.size());
        auto const move = std::move(*at);
        running_.erase(at);
        bool const ok = network_works && move.slot >= bad_slots_ &&
                        readable(move.slot, move.from) && state_of(move.to) != node_state::down;
        move.queue->finish(move.number, ok);
        if (ok) {
            disks_[move.slot].insert(move.to);
            inventory_.add(move.slot, move.to);
            open_[move.slot] -= move.queue == queue_;
            hand_over();
        } else if (!disks_[move.slot].contains(move.to)) {
            inventory_.remove(move.slot, move.to);
            if (with_inventory_ && move.queue != queue_)
                plan(map_);
        }
    }

    /// No serving owner lacks its data.
    void hand_over()
    {
        if (with_inventory_)
            update_owners(map_, inventory_);
        for (std::uint32_t s = 0; s != slots; ++s) {
            if (!with_inventory_ && map_.held(s) && open_[s] == 0)
                map_.unpin(s);
            if (map_.owners(s).empty() ||
                (with_inventory_ && readable_copies(s) != 0 && !served(s)))
                FAIL("no node serves slot " << s);
            for (auto o : map_.owners(s))
                if (!disks_[s].contains(map_.node(o).name))
                    FAIL(map_.node(o).name << " serves slot " << s << " without its data");
        }
    }

    /// No plan drops a needed copy.
    void clean_up()
    {
        auto const wanted = target();
        auto const needed = copies_without_drains();
        for (auto const& copy : plan_repair(map_, inventory_).surplus) {
            if (!with_inventory_ && still_a_source(copy))
                continue;
            CAPTURE(copy.slot, copy.node);
            inventory_.remove(copy.slot, copy.node);
            disks_[copy.slot].erase(copy.node);
            REQUIRE(readable_copies(copy.slot) >= needed);
            for (auto const& name : names(wanted, copy.slot))
                REQUIRE(readable(copy.slot, name));
        }
        hand_over();
    }

    /// plan_movement does not know the copies of abandoned plans, so it may make them again.
    bool still_a_source(perdure::surplus_copy const& copy) const
    {
        auto const& latest = queue_->plan();
        for (auto const& move : latest.moves)
            if (move.slot == copy.slot && latest.nodes[move.from].name == copy.node)
                return open_[copy.slot] != 0;
        return false;
    }

    std::size_t copies_without_drains() const
    {
        auto nodes = map_.spec().nodes;
        for (auto& node : nodes)
            if (node.state == node_state::draining)
                node.state = node_state::up;
        return placement_map(map_.rules(), nodes).limits().copies;
    }

    /// Moves that can finish do, and leave exactly the wanted copies.
    void finish_moves()
    {
        if (!pinned_to_.empty() && state_of(pinned_to_) == node_state::down) {
            auto const before = map_;
            map_.set_state(pinned_to_, node_state::up);
            map_.hold(before);
            plan(before);
            hand_over();
        }
        for (int n = 0; n != 600; ++n)
            end_a_move(true);
        clean_up();
        auto const wanted = target();
        bool const replaced = wanted.limits().copies == copies_without_drains();
        for (auto s = bad_slots_; s != slots; ++s) {
            CAPTURE(s);
            if (!served(s))
                continue;
            for (auto const& name : names(wanted, s))
                REQUIRE(readable(s, name));
            if (replaced)
                REQUIRE(names(map_, s) == names(wanted, s));
            if (replaced && !wanted.pinned(s))
                REQUIRE(readable_copies(s) == wanted.limits().copies);
        }
    }

    generator random_;
    bool with_inventory_;
    placement_map map_;
    replica_inventory inventory_;
    std::set<std::string> disks_[slots]; // the nodes that have each slot
    std::shared_ptr<movement_queue> queue_;
    std::vector<running_move> running_;
    std::vector<int> open_; // unfinished and lost moves of the latest plan, by slot
    std::uint32_t bad_slots_ = random_.below(4); // Copies of the first slots always fail.
    std::uint32_t pinned_slot_ = random_.below(slots);
    std::string pinned_to_;
    int joined_ = 0;
};

placement_map small_map(std::size_t nodes)
{
    return placement_map({.slots = 16}, cluster(nodes));
}

} // namespace

TEST_CASE("rebalance: nodes join, drain and fail during moves", "[placement]")
{
    for (auto const seed : searched_seeds(400, {410, 96006777}))
        for (bool const with_inventory : {true, false}) {
            INFO("PERDURE_SEED=" << seed << " tests/run.sh placement/rebalance");
            CAPTURE(with_inventory);
            model(seed, with_inventory).run();
        }
}

TEST_CASE("rebalance: draining nodes serve until they have replacements", "[placement]")
{
    auto map = small_map(3);
    replica_inventory inventory(map);
    for (auto const& node : cluster(3)) {
        auto const before = map;
        map.set_state(node.name, node_state::draining);
        CHECK(plan_repair(map, inventory).surplus.empty());
        map.hold(before);
        CHECK_FALSE(update_owners(map, inventory));
        CHECK(map.fingerprint() == before.fingerprint());
    }
    CHECK_FALSE(map.unpin(0));
}

TEST_CASE("rebalance: a damaged copy does not serve until it is repaired", "[placement]")
{
    auto map = small_map(5);
    replica_inventory inventory(map);
    auto const owners = names(map, 0);
    inventory.remove(0, owners[0]);
    CHECK(update_owners(map, inventory));
    CHECK(names(map, 0) == std::vector{owners[1], owners[2]});
    CHECK(plan_repair(map, inventory).missing.moves.size() == 1);
    inventory.add(0, owners[0]);
    CHECK(update_owners(map, inventory));
    CHECK(names(map, 0) == owners);
    CHECK(map.epoch() == 2);
}

TEST_CASE("rebalance: a last owner that returns as joining gets its copies again", "[placement]")
{
    auto dark = small_map(2);
    dark.set_state("node-0", node_state::down);
    dark.set_state("node-1", node_state::down);
    dark.hold(small_map(2));
    auto map = dark;
    map.set_state("node-0", node_state::joining);
    map.set_state("node-1", node_state::up);
    map.hold(dark);
    CHECK(map.copies_on(map.index_of("node-0")) == 0);
    auto const plan = plan_movement(dark, map);
    CHECK(plan.moves.size() == 16);
    CHECK(plan.minimum == 16);
    CHECK(plan.copies_wanted == 32);
}

TEST_CASE("rebalance: a last owner that returns with an empty disk does not serve", "[placement]")
{
    auto map = small_map(2);
    replica_inventory inventory(map);
    inventory.remove_node("node-0");
    for (auto const state : {node_state::down, node_state::up}) {
        auto const before = map;
        map.set_state("node-0", state);
        map.set_state("node-1", state);
        map.hold(before);
        CHECK(update_owners(map, inventory) == (state == node_state::up));
    }
    CHECK(map.copies_on(map.index_of("node-0")) == 0);
    CHECK(plan_repair(map, inventory).missing.moves.size() == 16);
}

TEST_CASE("rebalance: a slot may have any number of copies", "[placement]")
{
    auto const map = small_map(40);
    replica_inventory inventory(16);
    for (std::uint32_t s = 0; s != 16; ++s)
        for (auto i : map.indexes())
            inventory.add(s, map.node(i).name);
    auto const plan = plan_repair(map, inventory);
    CHECK(plan.missing.empty());
    CHECK(plan.surplus.size() == std::size_t{16} * 37);
}

TEST_CASE("rebalance: only an inventory without a seed leads to another seed", "[placement]")
{
    auto const before = small_map(4);
    replica_inventory inventory(before);
    placement_map other({.slots = 16, .seed = 1}, cluster(4));
    CHECK_THROWS_AS(plan_movement(before, other), std::invalid_argument);
    CHECK_THROWS_AS(other.hold(before), std::invalid_argument);
    CHECK_THROWS_AS(plan_repair(other, inventory), std::invalid_argument);
    CHECK_THROWS_AS(update_owners(other, inventory), std::invalid_argument);
    auto held = small_map(5);
    held.hold(before);
    CHECK_THROWS_AS(held.set_rules(other.rules()), std::invalid_argument);

    replica_inventory reported(16);
    for (std::uint32_t s = 0; s != 16; ++s)
        for (auto const& name : names(before, s))
            reported.add(s, name);
    CHECK(update_owners(other, reported));
    auto const plan = plan_repair(other, reported).missing;
    for (auto const& move : plan.moves)
        reported.add(move.slot, plan.nodes[move.to].name);
    CHECK(update_owners(other, reported));
    CHECK(other.held_count() == 0);
}

TEST_CASE("rebalance: a new node with the name of one that left has no copies", "[placement]")
{
    auto map = small_map(4);
    replica_inventory inventory(map);
    auto const replaced = map.node(map.index_of("node-0"));
    auto const copies = map.copies_on(map.index_of("node-0"));
    auto const take_first_step = [&](auto change) {
        auto const before = map;
        change();
        map.hold(before);
        update_owners(map, inventory);
    };
    take_first_step([&] { map.set_state("node-0", node_state::down); });
    auto const repair = plan_repair(map, inventory).missing;
    for (auto const& move : repair.moves)
        inventory.add(move.slot, repair.nodes[move.to].name);
    take_first_step([&] { map.leave("node-0"); });
    take_first_step([&] { map.join(replaced); });
    CHECK(map.copies_on(map.index_of("node-0")) == 0);
    auto const plan = plan_repair(map, inventory);
    CHECK(plan.missing.moves.size() == copies);
    CHECK(plan.surplus.empty());
}

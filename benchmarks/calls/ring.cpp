// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The calls of docs/ring/index.md. The floors keep a ring as a plain array of slots.

#include "table.hpp"
#include <perdure/detector/follow_event.hpp>
#include <perdure/ring.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace calls {
namespace {

using perdure::hash_key;
using perdure::hash_ring;

// Stands for a detector, whose calls have their own rows.
struct one_peer {
    perdure::peer_status status(perdure::node_id) const { return now; }
    one_peer const& description(perdure::node_id) const { return *this; }

    std::string data;
    perdure::peer_status now = perdure::peer_status::up;
};

void ring_rows(table& t, std::size_t count)
{
    std::vector<perdure::weighted_node<std::string>> nodes;
    std::vector<perdure::weighted_node<perdure::node_id>> ids;
    std::vector<std::uint64_t> seeds;
    perdure::fleet_ring fleet;
    for (std::size_t i = 0; i != count; ++i) {
        nodes.push_back({"thumbnails-" + std::to_string(i) + ".eu-north.example:9042", 1});
        seeds.push_back(hash_key(nodes[i].node));
        ids.push_back({seeds[i], 1});
        fleet.set(i, nodes[i].node);
    }
    std::vector<std::string> keys(1024);
    for (std::size_t i = 0; i != keys.size(); ++i)
        keys[i] = "/albums/" + std::to_string(i * 7919) + "/covers/640x480.avif";
    std::size_t turn = 0;
    auto const key = [&]() -> std::string const& { return keys[++turn % 1024]; };
    auto const& member = nodes[count / 2].node;
    auto const build = [&] {
        hash_ring all;
        all.add_all(nodes);
        return all;
    };
    auto ring = build();

    std::vector<std::uint32_t> slots(count * 100);
    auto const slot = [&](std::uint64_t hash) -> std::uint32_t& {
        return slots[(hash >> 32) * slots.size() >> 32];
    };
    auto const place = [&](std::size_t node) {
        for (std::uint32_t r = 0; r != 100; ++r)
            slot(hash_key(r, seeds[node])) = static_cast<std::uint32_t>(node);
    };
    auto const* const finding = "hash the key, read a slot";
    auto const* const changing = "hash and store 200 points";
    work const find = [&] { return slot(hash_key(key())); };
    work const change = [&] {
        place(++turn % count);
        place(++turn % count);
    };

    t.row("`add_all`", build, "hash and store each point", [&] {
        for (std::size_t n = 0; n != count; ++n)
            place(n);
    });
    t.row(
        "`node_for`", [&] { return &ring.node_for(key()); }, finding, find);
    t.row(
        "`nodes_for` three", [&] { return ring.nodes_for(key(), 3); },
        "the same, and copy three names",
        [&] {
            auto const n = slot(hash_key(key())) / 2;
            std::vector<std::string> names;
            names.reserve(3);
            for (std::size_t i = 0; i != 3; ++i)
                names.push_back(nodes[n + i].node);
            return names;
        });
    t.row(
        "`remove`, `add`",
        [&] {
            expect(ring.remove(member), "a member");
            return ring.add(member);
        },
        changing, change);
    t.row(
        "`set_weight` to 2 and back",
        [&] { return ring.set_weight(member, 2) && ring.set_weight(member, 1); }, changing, change);
    t.row(
        "a copy", [&] { return ring; }, "copy a word for each node", [&] { return seeds; });

    auto drained = ring;
    drained.remove(member);
    auto const same_seeds = seeds;
    auto const* const comparing = "compare a word for each node, look up 100 points";
    work const compare = [&] {
        std::vector<perdure::moved_range> ranges(seeds == same_seeds ? 100 : 0);
        for (std::uint32_t r = 0; r != ranges.size(); ++r) {
            auto const point = hash_key(r, seeds[count / 2]);
            ranges[r] = {point, point, r, slot(point)};
        }
        return ranges;
    };
    t.row(
        "`moved_ranges` for one node less", [&] { return perdure::moved_ranges(ring, drained); },
        comparing, compare);
    auto const points = ring.points();
    t.row(
        "`key_shares`", [&] { return perdure::key_shares(ring); }, "a loop over the sorted points",
        [&] {
            std::vector<double> shares(count);
            auto before = points.back().hash;
            for (auto const& p : points)
                shares[p.node] +=
                    static_cast<double>((p.hash - std::exchange(before, p.hash)) >> 1);
            return shares;
        });

    perdure::failover_ring servers(ring);
    for (std::size_t n = 0; n < count; n += 10)
        servers.mark_down(nodes[n].node);
    t.row(
        "`owner_of`, with a tenth of the nodes down", [&] { return servers.owner_of(key()); },
        "hash the key, read a slot, copy a name",
        [&] { return nodes[slot(hash_key(key()))].node; });
    t.row(
        "`node_for`, with a tenth of the nodes down", [&] { return &servers.node_for(key()); },
        finding, find);
    t.row(
        "`mark_down`, `mark_up`",
        [&] { return servers.mark_down(nodes[1].node) && servers.mark_up(nodes[1].node); },
        "hash the name and flip a bit, twice",
        [&] {
            slot(hash_key(nodes[1].node)) ^= 1;
            benchmark::keep(&slots);
            slot(hash_key(nodes[1].node)) ^= 1;
        });
    t.row(
        "`assign`", [&] { servers.assign(ring); }, "copy a word for each node",
        [&] { return seeds; });
    perdure::bounded_loads loads(ring);
    t.row(
        "`acquire`, `release` of `bounded_loads`", [&] { loads.release(loads.acquire(key())); },
        finding, find);
    t.row(
        "`node_for` of a `fleet_ring`", [&] { return &fleet.node_for(key()); }, finding, find);
    t.row(
        "`remove`, `set` of a `fleet_ring`",
        [&] { return fleet.remove(count / 2) && fleet.set(count / 2, member); }, changing, change);

    one_peer peers{member};
    t.row(
        "`follow_event` for a `fleet_ring`, down and up",
        [&] {
            perdure::peer_event const event{.node = count / 2};
            peers.now = perdure::peer_status::down;
            expect(perdure::follow_event(fleet, peers, event), "a node less");
            peers.now = perdure::peer_status::up;
            return perdure::follow_event(fleet, peers, event);
        },
        changing, change);

    perdure::basic_hash_ring<perdure::node_id> by_id;
    by_id.add_all(ids);
    perdure::failover_ring followers(by_id);
    perdure::published shared(followers);
    decltype(shared)::reader reader(shared);
    perdure::peer_event const down_and_up[] = {
        {.node = seeds[1], .change = perdure::peer_change::down},
        {.node = seeds[1], .change = perdure::peer_change::up}};
    std::vector<std::uint8_t> marks(count / 8 + 1);
    t.row(
        "`get` of a `published` ring, `node_for`", [&] { return reader.get().node_for(key()); },
        finding, find);
    t.row(
        "`follow_event` for a `failover_ring`",
        [&] { return perdure::follow_event(followers, down_and_up[++turn % 2]); },
        "hash the id, flip a bit", [&] { return marks[hash_key(seeds[1]) % marks.size()] ^= 1; });
    t.row(
        "`follow_event` for a `published` ring",
        [&] { return perdure::follow_event(shared, down_and_up[++turn % 2]); },
        "copy a bit for each node", [&] { return marks; });
}

} // namespace

void time_ring(table& t)
{
    t.section("Hash ring", timed_by::processor, "nodes", 7, 3000, ring_rows);
}

} // namespace calls

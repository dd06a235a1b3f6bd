// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of a sharded state: docs/sharded.md.

#include "counters.hpp"
#include "recipe.hpp"
#include <perdure/sharded/sharded.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace month::sharded {

using perdure::member_id;

/// Three nodes with three shards, and a client that the callers share.
class three_nodes : public counting_recipe {
    using node = perdure::basic_sharded<counters, std::string, world>;

    /// Gives counting_recipe the calls of a state without keys.
    struct routed {
        node* to = nullptr;

        void async_execute(std::string const& command, result_handler done) const
        {
            to->async_execute(command.front(), command, std::move(done));
        }
        void async_execute_once(std::string const& key, std::string const& command,
                                result_handler done) const
        {
            to->async_execute_once(command.front(), key, command, std::move(done));
        }
    };

public:
    using counting_recipe::counting_recipe;

    void start() override
    {
        for (member_id id = 1; id <= 3; ++id)
            listed_.push_back({id, machines_.address(name(id)).to_string() + ":7001"});
        for (member_id id = 0; id <= 3; ++id)
            machines_.add(name(id), [this, id](world const& w) { return run(w, id); });
        if (is_away_)
            machines_.kill(name(3));
    }
    bool is_ready() override
    {
        for (member_id id = 0; id <= 3; ++id)
            if (!is_open(id) || std::ranges::count(nodes_[id]->status().nodes, true,
                                                   &perdure::sharded_node_status::can_stop) != 3)
                return false;
        return true;
    }
    void call(request r, reply done) override
    {
        if (client_.to == nullptr)
            return done(perdure::errc::closed);
        count(client_, r, std::move(done));
    }
    void check() override
    {
        complete("a query", [&](completion const& done) {
            client_.to->async_query_all(
                &counters::all,
                [this, done](error_code ec, std::vector<perdure::shard_result<counts>> const& all) {
                    counts sums(keys_max);
                    for (auto const& shard : all) {
                        ec = ec ? ec : shard.error;
                        std::ranges::transform(shard.value, sums, sums.begin(), std::plus());
                    }
                    if (!ec)
                        compare("the shards", sums);
                    done(ec);
                });
        });
    }
    std::string problems() override
    {
        std::string all;
        for (member_id id = 1; id <= 3; ++id)
            if (auto const own = is_open(id) ? describe(nodes_[id]->problems()) : ""; !own.empty())
                all += name(id) + ": " + own;
        return all;
    }
    void restart() override
    {
        for (member_id id = 1; id <= 3; ++id) {
            cell_.await("can_stop", [&] { return is_ready(); });
            complete("closing", [&](completion const& done) { nodes_[id]->async_close(done); });
            machines_.restart(name(id));
        }
    }
    void kill() override { machines_.restart(name(1 + kills_++ % 3)); }
    void set_away(bool is_away) override
    {
        is_away_ = is_away;
        for (auto const id : cell_.given.members_away)
            if (id <= listed_.size())
                is_away ? machines_.crash(name(id)) : machines_.restart(name(id));
    }
    unsigned leader() override { return 1; } // Each node leads a shard.

private:
    static std::string name(member_id id)
    {
        return id == 0 ? "client" : "node " + std::to_string(id);
    }
    bool is_open(member_id id) { return machines_.is_up(name(id)) && nodes_[id] != nullptr; }

    std::shared_ptr<void> run(world const& w, member_id id)
    {
        perdure::sharded_options o{.directory = id == 0 ? "" : "data",
                                   .self = id,
                                   .nodes = listed_,
                                   .shards = 3,
                                   .storage = cell_.storage()};
        o.consensus.bytes_kept = cell_.given.cycle_bytes() / 4; // As with the defaults.
        if (cell_.given.is_tight()) // The node must choose sizes that fit.
            o.storage.log.segment_bytes = perdure::wal_options::segments_that_grow;
        auto made = std::make_shared<node>(w, o);
        nodes_[id] = nullptr;
        made->async_open(when_open([this, id, n = made.get()] {
            nodes_[id] = n;
            client_.to = nodes_[0];
        }));
        return made;
    }

    std::vector<perdure::sharded_node> listed_;
    std::map<member_id, node*> nodes_;
    routed client_;
    bool is_away_ = false;
    member_id kills_ = 0;
};

bool const has_row =
    add_row({.name = "sharded",
             .make = make<three_nodes>,
             .day = 10s,
             .hour = 1min,
             .minute = 200ms,
             .snapshots_min = 2, // Each shard gets a third of the calls.
             // Shards keep digests as a group does, and the map keeps those of the planner's lease.
             .cached_per_call = 2 * 3 * 29,
             .volume_cycles = 48,
             .noise_cycles = 9, // Each copy has its own cycle.
             .cause = "member_unreachable",
             .cause_at_start = "a founding waits for node 3",
             .has_group = true,
             .serves_in_outage = true,
             .hides_faults = true,
             .in_ci = "kill outage",
             .left_out = {{"deployment", "each shard is upgraded as the group is"}}});

} // namespace month::sharded

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of a sharded state: docs/sharded.md.

#include "cluster.hpp"
#include "counters.hpp"
#include "recipe.hpp"
#include <perdure/sharded/sharded.hpp>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace month::sharded {

using node = perdure::basic_sharded<counters, std::string, world>;

struct routed {
    node* to = nullptr;

    void async_execute(std::string const& command, auto done) const
    {
        to->async_execute(command.front(), command, std::move(done));
    }
    void async_execute_once(std::string const& key, std::string const& command, auto done) const
    {
        to->async_execute_once(command.front(), key, command, std::move(done));
    }
};

class three_nodes : public cluster_recipe<node, routed> {
public:
    using cluster_recipe::cluster_recipe;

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

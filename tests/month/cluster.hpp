// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_CLUSTER_HPP
#define PERDURE_TESTS_MONTH_CLUSTER_HPP

#include "month/counters.hpp"
#include <perdure/sharded/sharded.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace month {

/// Three nodes with three shards, and a client that the callers share.
/// @tparam Routed  gives counting_recipe the calls of a state without keys
template <class Node, class Routed>
class cluster_recipe : public counting_recipe {
public:
    using counting_recipe::counting_recipe;

    void start() override
    {
        for (perdure::member_id id = 1; id <= 3; ++id)
            listed_.push_back({id, machines_.address(name(id)).to_string() + ":7001"});
        for (perdure::member_id id = 0; id <= 3; ++id)
            machines_.add(name(id), [this, id](world const& w) { return run(w, id); });
        if (is_away_)
            machines_.kill(name(3));
    }
    bool is_ready() override
    {
        for (perdure::member_id id = 0; id <= 3; ++id)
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
    std::string problems() override
    {
        std::string all;
        for (perdure::member_id id = 1; id <= 3; ++id)
            if (auto const own = is_open(id) ? describe(nodes_[id]->problems()) : ""; !own.empty())
                all += name(id) + ": " + own;
        return all;
    }
    void restart() override
    {
        for (perdure::member_id id = 1; id <= 3; ++id) {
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

protected:
    /// A node has opened. The client does not count.
    virtual void on_open(Node&) {}

    Routed client_;

private:
    static std::string name(perdure::member_id id)
    {
        return id == 0 ? "client" : "node " + std::to_string(id);
    }
    bool is_open(perdure::member_id id)
    {
        return machines_.is_up(name(id)) && nodes_[id] != nullptr;
    }

    std::shared_ptr<void> run(world const& w, perdure::member_id id)
    {
        perdure::sharded_options o{.directory = id == 0 ? "" : "data",
                                   .self = id,
                                   .nodes = listed_,
                                   .shards = 3,
                                   .storage = cell_.storage()};
        o.consensus.bytes_kept = cell_.given.cycle_bytes() / 4; // As with the defaults.
        if (cell_.given.is_tight()) // The node must choose sizes that fit.
            o.storage.log.segment_bytes = perdure::wal_options::segments_that_grow;
        auto made = std::make_shared<Node>(w, o);
        nodes_[id] = nullptr;
        made->async_open(when_open([this, id, n = made.get()] {
            nodes_[id] = n;
            client_.to = nodes_[0];
            if (id != 0)
                on_open(*n);
        }));
        return made;
    }

    std::vector<perdure::sharded_node> listed_;
    std::map<perdure::member_id, Node*> nodes_;
    bool is_away_ = false;
    perdure::member_id kills_ = 0;
};

} // namespace month

#endif

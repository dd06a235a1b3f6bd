// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SHARDED_FLEET_HPP
#define PERDURE_TESTS_SHARDED_FLEET_HPP

#include "support/catch.hpp"
#include <perdure/sharded.hpp>
#include <perdure/simulation.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace sharded_tests {

using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::member_id;
using perdure::problem_kind;
using perdure::simulation::world;

struct record {
    std::string tenant;
    long units = 0;
    void serialize(auto& archive, unsigned) { archive& tenant& units; }
};

struct usage {
    std::map<std::string, long> totals;

    long apply(record const& r)
    {
        if (r.units < 0)
            throw std::invalid_argument("negative units");
        return totals[r.tenant] += r.units;
    }
    long total(std::string const& tenant) const
    {
        return totals.contains(tenant) ? totals.at(tenant) : 0;
    }
    long sum() const
    {
        long all = 0;
        for (auto const& [tenant, units] : totals)
            all += units;
        return all;
    }
    void serialize(auto& archive, unsigned) { archive& totals; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&usage::total, &usage::sum};
};

using meters = perdure::basic_sharded<usage, record, world>;

inline std::string tenant(long n)
{
    return "t" + std::to_string(n);
}

/// Simulated nodes of one sharded state. Machine 0 is a client.
template <class State, class Command, class Node = perdure::basic_sharded<State, Command, world>>
class basic_fleet {
    using meters = Node;

    struct process {
        std::shared_ptr<void> before; ///< Outlives the node.
        std::optional<meters> node;
        std::shared_ptr<void> after;
        std::optional<error_code> opened;
    };

public:
    using hook = std::function<std::shared_ptr<void>(world const&, perdure::sharded_options&)>;

    explicit basic_fleet(std::uint32_t shards = 8, std::uint64_t seed = 1,
                         perdure::simulation::options const& surroundings = {})
        : machines(seed, surroundings)
    {
        options.shards = shards;
    }

    static std::string name(member_id id) { return "node" + std::to_string(id); }
    perdure::sharded_node place(member_id id)
    {
        return {id, machines.address(name(id)).to_string() + ":7000",
                zones == 0 ? "" : "zone" + std::to_string(id % zones)};
    }
    perdure::sharded_options options_of(member_id id)
    {
        auto o = options;
        o.self = id;
        o.directory = id == 0 ? "" : "data";
        if (id != 0 && std::ranges::count(o.nodes, id, &perdure::sharded_node::id) == 0)
            o.nodes.push_back(place(id));
        return o;
    }

    void list(member_id count)
    {
        for (member_id id = 1; id <= count; ++id)
            options.nodes.push_back(place(id));
    }
    /// Starts the nodes 1 to `count`, and waits until they have founded all shards.
    void found(member_id count)
    {
        list(count);
        for (member_id id = 1; id <= count; ++id)
            start(id);
        settle();
    }
    /// Adds a machine, which lists the first nodes and itself.
    void start(member_id id)
    {
        machines.add(name(id), [this, id](world const& w) {
            auto p = std::make_shared<process>();
            auto o = options_of(id);
            if (before_construction)
                p->before = before_construction(w, o);
            p->node.emplace(w, o);
            if (after_construction)
                p->after = after_construction(w, *p->node);
            p->node->async_open([&opened = p->opened](error_code ec) { opened = ec; });
            processes_[id] = p;
            return p;
        });
    }
    error_code opening(member_id id)
    {
        await([&] { return !processes_[id].expired() && processes_[id].lock()->opened; });
        return processes_[id].lock()->opened.value_or(error_code());
    }
    meters& operator[](member_id id)
    {
        static_cast<void>(opening(id));
        return processes_[id].lock()->node.value();
    }

    void await(std::function<bool()> const& is_reached, perdure::simulation::duration limit = 2min)
    {
        auto const end = machines.now() + limit;
        while (!is_reached() && machines.now() < end)
            machines.run_for(20ms);
        require(is_reached());
    }
    /// Waits until this node sees all copies in their places, and all shards led.
    void settle(member_id at = 1, perdure::simulation::duration limit = 5min)
    {
        auto& node = (*this)[at];
        await(
            [&] {
                auto const s = node.status();
                return s.current && s.misplaced == 0 &&
                       std::ranges::all_of(s.shards, [](auto const& g) {
                           return g.leader != 0 && g.lagging.empty();
                       });
            },
            limit);
    }

    /// Runs a deferred operation.
    template <class Result = bool>
    std::pair<error_code, Result> run(auto operation)
    {
        auto const got = std::make_shared<std::optional<std::pair<error_code, Result>>>();
        std::move(operation)(
            [got](error_code ec, auto const&... r) { got->emplace(ec, Result(r...)); });
        require(machines.run_until([&] { return got->has_value(); }, 10min));
        return got->value();
    }
    error_code error_of(auto operation) { return run(std::move(operation)).first; }
    error_code add(member_id id, member_id on = 1)
    {
        auto const node = place(id);
        return error_of((*this)[on].async_add_node(node));
    }

    /// Gives each of so many tenants one more unit.
    void fill(member_id on, long tenants = 40)
    {
        for (long n = 0; n != tenants; ++n)
            REQUIRE(!run<long>((*this)[on].async_execute(tenant(n), tenant(n), 1)).first);
    }
    /// The units of all shards.
    long sum(member_id on)
    {
        auto const [ec, all] =
            run<std::vector<perdure::shard_result<long>>>((*this)[on].async_query_all(&State::sum));
        REQUIRE(!ec);
        long total = 0;
        for (auto const& one : all) {
            REQUIRE(!one.error);
            total += one.value;
        }
        return total;
    }

    std::vector<std::vector<member_id>> voters(member_id on = 1)
    {
        std::vector<std::vector<member_id>> all;
        for (auto const& g : (*this)[on].status().shards)
            all.push_back(g.voters);
        return all;
    }
    /// The text of a node's problem of this kind; empty if it has none.
    std::string problem(member_id on, problem_kind kind)
    {
        for (auto const& p : (*this)[on].problems())
            if (p.kind == kind)
                return p.text + "; " + p.remedy;
        return {};
    }
    /// The directories in a node's own that have files.
    std::set<std::string> directories(member_id id)
    {
        std::set<std::string> all;
        for (auto const& path : machines.disk(name(id)).paths())
            if (auto const end = path.find('/', 5); path.starts_with("data/") && end != path.npos)
                all.insert(path.substr(5, end - 5));
        return all;
    }

    perdure::sharded_options options;
    member_id zones = 0;
    hook before_construction;
    std::function<std::shared_ptr<void>(world const&, meters&)> after_construction;

private:
    /// A failure shows the status of each node.
    void require(bool is_reached)
    {
        for (auto const& [id, weak] : processes_)
            if (auto const p = weak.lock(); p && !is_reached)
                UNSCOPED_INFO(name(id) << ": " << p->node.value().status());
        REQUIRE(is_reached);
    }

    std::map<member_id, std::weak_ptr<process>> processes_;

public:
    perdure::simulation::cluster machines;
};

using fleet = basic_fleet<usage, record>;

/// Callers that execute one command after the other, on nodes that stay up.
class load {
public:
    load(fleet& f, std::vector<member_id> const& nodes) : fleet_(f)
    {
        for (auto const id : nodes)
            call(id, f[id]);
    }

    /// Waits for the calls in flight.
    void stop()
    {
        has_stopped_ = true;
        fleet_.await([this] { return started_ == succeeded + static_cast<long>(errors.size()); });
    }

    long succeeded = 0;
    std::vector<error_code> errors;
    perdure::simulation::duration longest{};

private:
    void call(member_id id, meters& node)
    {
        if (has_stopped_)
            return;
        auto const key = tenant(started_++ % 97);
        node.async_execute(key, key, 1,
                           [this, id, &node, began = fleet_.machines.now()](error_code ec, long) {
                               if (ec)
                                   errors.push_back(ec);
                               else
                                   ++succeeded;
                               longest = std::max(longest, fleet_.machines.now() - began);
                               fleet_.machines.after(10ms, [this, id, &node] { call(id, node); });
                           });
    }

    fleet& fleet_;
    long started_ = 0;
    bool has_stopped_ = false;
};

} // namespace sharded_tests

#endif

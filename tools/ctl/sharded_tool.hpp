// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_SHARDED_TOOL_HPP
#define PERDURE_TOOLS_CTL_SHARDED_TOOL_HPP

#include "arguments.hpp"
#include "overview.hpp"
#include "session.hpp"
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_link.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/sharded/status.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <iostream>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace ctl {

/// What `status` and `health` print of a sharded state.
class sharded_overview {
public:
    sharded_overview(perdure::detail::shard_map const& map, bool is_current)
        : status_(perdure::detail::status_of(map, is_current))
    {
        using perdure::detail::list_text, perdure::detail::node_name;
        std::vector<std::uint32_t> leaderless, lagging;
        for (std::uint32_t n = 0; n != status_.shards.size(); ++n)
            if (status_.shards[n].leader == 0)
                leaderless.push_back(n);
            else if (!status_.shards[n].lagging.empty())
                lagging.push_back(n);
        is_down_ = !leaderless.empty();
        std::vector<perdure::health_problem> found;
        perdure::detail::add_map_problems(map, leaderless, found);
        for (auto const& p : found)
            problems_.push_back("the cluster " + perdure::detail::problem_line(p));
        if (!lagging.empty())
            problems_.push_back("a copy is away or behind in shard " + list_text(lagging));
        if (!is_current)
            problems_.push_back("no node confirms the map, so all this may be old; check node " +
                                list_text(map.keepers.wanted) + ", and the map's store");
        for (auto const& n : status_.nodes)
            for (auto const kind : n.problems)
                (is_note(kind) ? notes_ : problems_)
                    .push_back(node_name(n.id) + " reports " + std::string(to_string(kind)) +
                               "; its own output has the details");
    }

    exit_code health() const
    {
        return is_down_ ? exit_code::no_leader : problems_.empty() ? exit_code::yes : exit_code::no;
    }

    std::string text(bool with_nodes) const
    {
        std::ostringstream out;
        out << health_word() << ": cluster " << status_.identity << " has " << status_.shards.size()
            << " shards; " << status_.moves << " are moving, and " << status_.misplaced
            << " are not in place\n";
        if (with_nodes) {
            out << table();
            if (status_.backup_age)
                out << (*status_.backup_age == 0s
                            ? "backup: keeps up"
                            : "backup: " + std::to_string(*status_.backup_age / 1s) + " s behind")
                    << '\n';
            for (std::uint32_t n = 0; n != status_.shards.size(); ++n)
                if (auto const& g = status_.shards[n]; !g.voters.empty() && g.voters != g.wanted)
                    out << "move: shard " << n << " from node "
                        << perdure::detail::list_text(g.voters) << " to node "
                        << perdure::detail::list_text(g.wanted) << '\n';
        }
        for (auto const& p : problems_)
            out << "problem: " << p << '\n';
        for (auto const& n : notes_)
            out << "note: " << n << '\n';
        return printable(out.str());
    }

    std::string json(bool with_nodes) const
    {
        auto const array = [](auto const& all) {
            return boost::json::array(all.begin(), all.end());
        };
        boost::json::object out{{"health", health_word()},        {"identity", status_.identity},
                                {"current", status_.current},     {"moves", status_.moves},
                                {"misplaced", status_.misplaced}, {"problems", array(problems_)},
                                {"notes", array(notes_)}};
        if (status_.backup_age)
            out["backup_age_seconds"] = *status_.backup_age / 1s;
        if (!with_nodes)
            return json_line(out) + '\n';
        boost::json::array nodes, shards;
        for (auto const& n : status_.nodes)
            nodes.push_back({{"id", n.id},
                             {"address", n.address},
                             {"zone", n.zone},
                             {"weight", n.weight},
                             {"reachable", n.reachable},
                             {"draining", n.draining},
                             {"lost", n.lost},
                             {"can_stop", n.can_stop},
                             {"copies", n.copies},
                             {"leads", n.leads}});
        for (auto const& g : status_.shards)
            shards.push_back({{"leader", g.leader},
                              {"voters", array(g.voters)},
                              {"lagging", array(g.lagging)},
                              {"wanted", array(g.wanted)}});
        out.insert({{"nodes", nodes}, {"shards", shards}});
        return json_line(out) + '\n';
    }

private:
    char const* health_word() const
    {
        return is_down_ ? "down" : problems_.empty() ? "healthy" : "unwell";
    }
    static std::string state_of(perdure::sharded_node_status const& n)
    {
        std::string const state = n.lost ? "lost" : n.reachable ? "up" : "silent";
        return n.draining ? state + ",draining" : state;
    }
    std::string table() const
    {
        std::vector<std::vector<std::string>> rows{
            {"NODE", "ADDRESS", "ZONE", "WEIGHT", "STATE", "COPIES", "LEADS", "CAN-STOP"}};
        for (auto const& n : status_.nodes) {
            std::ostringstream weight;
            weight << n.weight;
            rows.push_back({std::to_string(n.id), n.address, n.zone.empty() ? "-" : n.zone,
                            weight.str(), state_of(n), std::to_string(n.copies),
                            std::to_string(n.leads), n.can_stop ? "yes" : "no"});
        }
        return table_text(std::move(rows));
    }

    perdure::sharded_status status_;
    bool is_down_ = false;
    std::vector<std::string> problems_;
    std::vector<std::string> notes_; ///< They do not make the cluster unwell.
};

/// The commands for a sharded state. The tool follows the map as a client does.
class sharded_tool final : perdure::detail::node_listener {
public:
    sharded_tool(arguments const& a, session& s, shared_port const& found)
        : arguments_(a),
          session_(s),
          found_(found),
          deadline_(clock::now() + a.timeout),
          options_(options_of(a, s, found)),
          link_(s.world(), options_, ids_of(found), *this)
    {
    }
    sharded_tool(sharded_tool const&) = delete;
    sharded_tool& operator=(sharded_tool const&) = delete;
    ~sharded_tool() = default;

    /// @throws failure
    exit_code run()
    {
        using kind = perdure::detail::node_request::kind;
        auto const& name = arguments_.command;
        if (name != "status" && name != "health" && name != "can-stop" &&
            !name.starts_with("node "))
            throw failure(found_);
        fetch_map();
        if (name == "can-stop")
            return succeed(arguments_, can_stop());
        if (name == "node add")
            return succeed(arguments_,
                           change(kind::add) + " is in the cluster, and gets its copies");
        if (name == "node weight")
            return succeed(arguments_, change(kind::set_weight) + " has the new weight");
        if (name == "node drain") {
            auto const* const result = link_.map()->node(arguments_.id)
                                           ? " has no copies, so you can stop it"
                                           : " is not in the cluster, so nothing has changed";
            return succeed(arguments_, change(kind::drain) + result);
        }
        for (std::string shown;; run_until([] { return false; }, clock::now() + 1s)) {
            sharded_overview const o(*link_.map(), link_.is_current());
            auto const now = arguments_.json ? o.json(name == "status") : o.text(name == "status");
            if (std::exchange(shown, now) != now)
                std::cout << now << (arguments_.watch && !arguments_.json ? "\n" : "")
                          << std::flush;
            if (!arguments_.watch)
                return name == "health" ? o.health() : exit_code::yes;
            if (!std::cout)
                return exit_code::error;
        }
    }

private:
    static perdure::sharded_options options_of(arguments const& a, session const& s,
                                               shared_port const& found)
    {
        perdure::sharded_options o{.name = a.cluster, .patience = a.timeout};
        for (auto const& p : found.processes)
            o.nodes.push_back({p.id, p.address});
        o.network.security = s.security();
        o.network.retry_max = 250ms;
        return o;
    }
    static perdure::detail::node_ids ids_of(shared_port const& found)
    {
        perdure::detail::node_ids ids;
        for (auto const& p : found.processes)
            perdure::detail::insert_node(ids, p.id);
        return ids;
    }

    bool run_until(std::function<bool()> const& is_done, clock::time_point deadline)
    {
        for (link_.step({}); !is_done(); link_.step({})) {
            if (clock::now() >= deadline)
                return false;
            session_.pause(20ms);
        }
        return true;
    }

    /// Without a planner, the map of any node must do.
    void fetch_map()
    {
        if (auto const ec = link_.open())
            throw failure(exit_code::error, ec.what());
        run_until([this] { return link_.is_current(); }, (std::min)(deadline_, clock::now() + 3s));
        if (link_.map())
            return;
        if (std::ranges::count(link_.peers().status(), true,
                               &perdure::peer_link_status::connected) == 0)
            throw failure(found_);
        throw failure(arguments_.command == "health" ? exit_code::no_leader : exit_code::error,
                      "these nodes have no map yet; start all first nodes, and read their output");
    }

    /// The map may lack a failure of the last seconds, so its answer must last for longer.
    std::string can_stop()
    {
        auto const name = perdure::detail::node_name(arguments_.id);
        if (!link_.map()->node(arguments_.id))
            throw failure(exit_code::no,
                          "the cluster has no " + name + "; perdure-ctl status lists the nodes");
        auto const is_needed = [this] {
            return !link_.is_current() ||
                   perdure::detail::needed_nodes(*link_.map()).contains(arguments_.id);
        };
        while (run_until(is_needed, clock::now() + perdure::detail::report_lifetime + 1s))
            if (!arguments_.wait || !run_until(std::not_fn(is_needed), deadline_))
                throw failure(exit_code::no,
                              "no: a shard or the map may have no majority without " + name +
                                  "; see perdure-ctl status");
        return "yes: all shards keep working without " + name;
    }

    /// @returns the node's name.
    std::string change(perdure::detail::node_request::kind what)
    {
        auto const outcome = std::make_shared<std::optional<perdure::error_code>>();
        link_.change(
            {what, {arguments_.id, arguments_.address, arguments_.zone, arguments_.weight}},
            perdure::detail::make_waiting<>([outcome](perdure::error_code ec) { *outcome = ec; },
                                            session_.world().get_executor()));
        run_until([&] { return outcome->has_value(); }, deadline_);
        auto const ec = outcome->value_or(perdure::errc::timed_out);
        if (ec == perdure::errc::timed_out)
            throw failure(
                exit_code::timed_out,
                "the change is not complete after " + std::to_string(arguments_.timeout.count()) +
                    " s; see perdure-ctl status. It may still complete, and repeating it is safe");
        if (ec)
            throw failure(exit_code::no,
                          "the cluster refuses " + perdure::detail::explanation_of(ec));
        return perdure::detail::node_name(arguments_.id);
    }

    arguments const& arguments_;
    session& session_;
    shared_port const& found_;
    clock::time_point deadline_;
    perdure::sharded_options options_;
    perdure::detail::node_link<perdure::detail::any_world> link_;
};

} // namespace ctl

#endif

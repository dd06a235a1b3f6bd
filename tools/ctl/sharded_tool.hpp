// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_SHARDED_TOOL_HPP
#define PERDURE_TOOLS_CTL_SHARDED_TOOL_HPP

#include "arguments.hpp"
#include "overview.hpp"
#include "session.hpp"
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_link.hpp>
#include <perdure/sharded/detail/node_roll.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/sharded/status.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace ctl {

template <class T>
boost::json::array array(std::vector<T> const& all)
{
    return boost::json::array(all.begin(), all.end());
}

/// What `status` and `health` print of a sharded state.
class sharded_overview {
public:
    explicit sharded_overview(perdure::detail::node_link<perdure::detail::any_world> const& link)
        : tool_(link.peers().options().self)
    {
        using perdure::detail::list_text, perdure::detail::node_name;
        bool const is_current = link.is_current();
        auto const map = is_current ? *link.map() : link.map_as_heard();
        status_ = perdure::detail::status_of(map, is_current);
        is_even_ = map.placement == perdure::detail::placement_version::even;
        for (auto const* const view : link.views())
            for (auto const& n : view->nodes)
                if (n.details.release != 0)
                    details_[n.id] = n.details;
        std::vector<std::uint32_t> leaderless, lagging;
        for (std::uint32_t n = 0; n != status_.shards.size(); ++n)
            if (status_.shards[n].leader == 0)
                leaderless.push_back(n);
            else if (!status_.shards[n].lagging.empty())
                lagging.push_back(n);
        is_down_ = !leaderless.empty() || !map.stopped.empty();
        std::vector<perdure::health_problem> found;
        perdure::detail::add_map_problems(map, leaderless, found);
        for (auto const& p : found)
            problems_.push_back("the cluster " + perdure::detail::problem_line(p));
        if (!lagging.empty())
            problems_.push_back("a copy is away or behind in shard " + list_text(lagging));
        if (!is_current)
            problems_.push_back("no node confirms the map, so no shard moves; check node " +
                                list_text(map.keepers.wanted) + ", and the map's store");
        for (auto const& n : status_.nodes)
            if (auto const own = details_.find(n.id); own != details_.end())
                examine(n.id, own->second);
            else
                for (auto const kind : n.problems)
                    (is_note(kind) ? notes_ : problems_)
                        .push_back(node_name(n.id) + " reports " + std::string(to_string(kind)) +
                                   "; its own output has the details");
        add_notes(map);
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

    /// The identity is a string, because many readers of JSON round numbers of 64 bits.
    std::string json(bool with_nodes) const
    {
        boost::json::object out{
            {"health", health_word()},        {"identity", std::to_string(status_.identity)},
            {"current", status_.current},     {"moves", status_.moves},
            {"misplaced", status_.misplaced}, {"problems", array(problems_)},
            {"notes", array(notes_)}};
        if (status_.backup_age)
            out["backup_age_seconds"] = *status_.backup_age / 1s;
        if (!with_nodes)
            return json_line(out) + '\n';
        boost::json::array nodes, shards;
        for (auto const& n : status_.nodes)
            nodes.emplace_back(json_of(n));
        for (auto const& g : status_.shards)
            shards.push_back({{"leader", g.leader},
                              {"voters", array(g.voters)},
                              {"lagging", array(g.lagging)},
                              {"wanted", array(g.wanted)},
                              {"stopped", g.stopped}});
        out.insert(
            {{"placement", is_even_ ? "even" : "hashed"}, {"nodes", nodes}, {"shards", shards}});
        return json_line(out) + '\n';
    }

private:
    using node_details = perdure::detail::node_details;

    void examine(member_id id, node_details& own)
    {
        using perdure::detail::node_name;
        for (auto const& p : own.problems)
            (is_note(p.kind) ? notes_ : problems_).push_back(node_name(id) + ' ' + p.line);
        if (own.needed_keys.size() > 1) // Only during a rotation is there a key to drop.
            notes_.push_back(node_name(id) + " still needs the keys " +
                             perdure::detail::list_text(own.needed_keys) +
                             ", and a backup may need older ones");
        // This tool is gone in a moment.
        std::erase_if(own.unproved, [this](auto const& p) { return p.id == tool_; });
        std::string unproved;
        for (auto const& p : own.unproved)
            if (p.id == id)
                notes_.push_back(node_name(id) + " does not use the new secret yet");
            else
                unproved += (unproved.empty() ? "" : ", ") + (p.id < perdure::detail::first_guest_id
                                                                  ? node_name(p.id)
                                                                  : "a client at " + p.address);
        if (!unproved.empty())
            notes_.push_back(node_name(id) + " has no proof of the new secret from " + unproved);
    }
    void add_notes(perdure::detail::shard_map const& map)
    {
        using perdure::detail::node_name;
        perdure::detail::node_ids older;
        for (auto const& [id, own] : details_)
            for (auto const other : own.older)
                perdure::detail::insert_node(older, other);
        for (auto const id : older)
            notes_.push_back(node_name(id) + " runs an older program");
        for (auto const& n : map.nodes)
            if (!n.own_address.empty() && n.own_address != n.address)
                notes_.push_back(node_name(n.id) + " lists itself at " + n.own_address +
                                 ", but the map keeps " + n.address +
                                 "; if the others cannot reach that, use `node add`");
        if (!is_even_ && details_.size() == map.nodes.size())
            notes_.emplace_back("the copies are placed as by perdure 0.8.0; `node rebalance` "
                                "spreads them evenly");
    }

    boost::json::object json_of(perdure::sharded_node_status const& n) const
    {
        boost::json::object out{
            {"id", n.id},         {"address", n.address},     {"zone", n.zone},
            {"weight", n.weight}, {"reachable", n.reachable}, {"draining", n.draining},
            {"lost", n.lost},     {"can_stop", n.can_stop},   {"copies", n.copies},
            {"leads", n.leads}};
        auto const found = details_.find(n.id);
        if (found == details_.end())
            return out;
        auto const& own = found->second;
        boost::json::array problems, peers;
        for (auto const& p : own.problems)
            problems.push_back({{"kind", std::string(to_string(p.kind))}, {"text", p.line}});
        for (auto const& p : own.unproved)
            peers.push_back({{"id", p.id}, {"address", p.address}, {"connected", p.is_connected}});
        out.insert({{"ready", own.is_ready},
                    {"perdure", release_text(own.release)},
                    {"apply_version", own.apply_version},
                    {"certificate_expires", own.certificate_expires},
                    {"problems", problems},
                    {"unproved_peers", peers},
                    {"needed_keys", array(own.needed_keys)}});
        return out;
    }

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
        std::vector<std::vector<std::string>> rows{{"NODE", "ADDRESS", "ZONE", "WEIGHT", "STATE",
                                                    "COPIES", "LEADS", "CAN-STOP", "READY",
                                                    "PERDURE", "APPLY-VERSION"}};
        for (auto const& n : status_.nodes) {
            std::ostringstream weight;
            weight << n.weight;
            rows.push_back({std::to_string(n.id), n.address, n.zone.empty() ? "-" : n.zone,
                            weight.str(), state_of(n), std::to_string(n.copies),
                            std::to_string(n.leads), n.can_stop ? "yes" : "no"});
            if (auto const own = details_.find(n.id); own != details_.end())
                rows.back().insert(rows.back().end(), {own->second.is_ready ? "yes" : "no",
                                                       release_text(own->second.release),
                                                       std::to_string(own->second.apply_version)});
        }
        return table_text(std::move(rows));
    }

    member_id tool_;
    perdure::sharded_status status_;
    std::map<member_id, node_details> details_; ///< Of the nodes that a keeper hears.
    bool is_down_ = false, is_even_ = false;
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

    /// @param on_shard  runs the command on the group that its arguments name
    /// @throws failure
    exit_code run(void (&on_shard)(arguments const&))
    {
        using kind = perdure::detail::node_request::kind;
        auto const& name = arguments_.command;
        if (name != "status" && name != "health" && name != "can-stop" && name != "snapshot" &&
            name != "skipped" && name != "recover" && !name.starts_with("node "))
            throw failure(found_);
        fetch_map();
        if (name == "snapshot" || name == "skipped")
            return run_on_all(on_shard);
        if (name == "node rebalance") {
            change(kind::rebalance);
            return succeed(arguments_, "the placement is even, and the copies follow");
        }
        if (name == "recover")
            return recover();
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
        // A keeper sends its view before its confirmation, but the one that knows most may be later.
        run_until([] { return false; }, clock::now() + 50ms);
        for (std::string shown;; run_until([] { return false; }, clock::now() + 1s)) {
            sharded_overview const o(link_);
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
        perdure::detail::node_report const r{.wants = perdure::detail::wanted_view::details};
        for (link_.step(r); !is_done(); link_.step(r)) {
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

    /// One shard after the other. One that fails does not keep the others from their turn.
    exit_code run_on_all(void (&on_shard)(arguments const&))
    {
        namespace detail = perdure::detail;
        auto const map = link_.map();
        auto const id = arguments_.id;
        if (id != 0)
            require_node();
        std::size_t done = 0;
        std::string failures;
        auto worst = exit_code::yes;
        for (detail::group_number n = 0; n != map->shards.size(); ++n) {
            auto const& voters = map->shards[n].voters;
            if (id != 0 && !detail::has_node(voters, id))
                continue;
            auto a = arguments_;
            a.group = detail::name_within(options_, detail::name_of_group(n));
            a.at.clear();
            for (auto const& m : detail::as_listed(detail::addresses_of(voters, *map), options_))
                a.at.push_back(m.address);
            try {
                on_shard(a);
                ++done;
            } catch (failure const& f) {
                worst = (std::max)(worst, f.code);
                failures += (failures.empty() ? "" : "\n") + a.group + ": " + f.what();
            }
        }
        if (worst != exit_code::yes)
            throw failure(worst, failures);
        return arguments_.command == "skipped"
                   ? exit_code::yes
                   : succeed(arguments_, std::to_string(done) + " shards have taken snapshots");
    }

    void require_node() const
    {
        if (!link_.map()->node(arguments_.id))
            throw failure(exit_code::no, "the cluster has no " +
                                             perdure::detail::node_name(arguments_.id) +
                                             "; perdure-ctl status lists the nodes");
    }

    /// The map may lack a failure of the last seconds, so its answer must last for longer.
    std::string can_stop()
    {
        auto const name = perdure::detail::node_name(arguments_.id);
        require_node();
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

    exit_code recover()
    {
        namespace detail = perdure::detail;
        detail::node_roll<detail::any_world> roll(session_.world(), options_, link_, nullptr);
        std::optional<perdure::error_code> outcome;
        detail::recovery_verdict verdict;
        if (auto const ec = roll.open())
            throw failure(exit_code::error, ec.what());
        roll.recover(
            arguments_.lost, arguments_.applies, [] { return true; },
            [&](perdure::error_code ec, detail::recovery_verdict const& v) {
                outcome = ec;
                verdict = v;
            });
        run_until(
            [&] {
                roll.step({});
                return outcome.has_value();
            },
            deadline_);
        if (outcome.value_or(perdure::errc::timed_out) == perdure::errc::timed_out)
            throw failure(exit_code::timed_out,
                          "the recovery is not complete; see perdure-ctl status. It may still "
                          "complete, and repeating it is safe");
        if (*outcome)
            throw failure(exit_code::no, "the cluster refuses " + detail::explanation_of(*outcome));
        auto const code = verdict.missing.empty() ? exit_code::yes : exit_code::no;
        bool const has_map = std::erase(verdict.continued, detail::map_group) != 0;
        if (arguments_.json)
            std::cout << json_line(boost::json::object{{"applied", verdict.version != 0},
                                                       {"continued", array(verdict.continued)},
                                                       {"map", has_map},
                                                       {"missing", array(verdict.missing)}})
                      << '\n';
        else
            std::cout << recovery_text(verdict, has_map);
        return code;
    }

    std::string recovery_text(perdure::detail::recovery_verdict const& v, bool has_map) const
    {
        using perdure::detail::list_text;
        std::string const verb = arguments_.applies ? "continues" : "would continue";
        std::string text;
        if (!v.continued.empty())
            text += "shard " + list_text(v.continued) + ' ' + verb +
                    " from its best copy, which may lack acknowledged commands\n";
        if (has_map)
            text += "the map " + verb + " from its newest copy\n";
        bool const changes = !text.empty();
        if (!v.missing.empty())
            text += "shard " + list_text(v.missing) +
                    " has no copy left; bring one of its nodes back, or restore a backup\n";
        if (changes && !arguments_.lost.empty())
            text += "node " + list_text(arguments_.lost) +
                    (arguments_.applies ? " is" : " would be") + " drained\n";
        if (changes && !arguments_.applies)
            text += "nothing has changed; --apply does it\n";
        return text.empty() ? "all shards and the map have a majority, so nothing has changed\n"
                            : text;
    }

    std::string hindrances() const
    {
        std::vector<perdure::health_problem> found;
        perdure::detail::add_blocked_moves(*link_.map(), {}, found);
        std::string text;
        for (auto const& p : found)
            text += "; the cluster " + p.text;
        return text;
    }

    /// @returns the node's name.
    std::string change(perdure::detail::node_request::kind what)
    {
        auto const outcome = std::make_shared<std::optional<perdure::error_code>>();
        link_.change(
            {.what = what,
             .node = {arguments_.id, arguments_.address, arguments_.zone,
                      arguments_.weight.value_or(1)},
             .names_weight = arguments_.weight.has_value()},
            perdure::detail::make_waiting<>([outcome](perdure::error_code ec) { *outcome = ec; },
                                            session_.world().get_executor()));
        run_until([&] { return outcome->has_value(); }, deadline_);
        auto const ec = outcome->value_or(perdure::errc::timed_out);
        if (ec == perdure::errc::timed_out)
            throw failure(
                exit_code::timed_out,
                "the change is not complete after " + std::to_string(arguments_.timeout.count()) +
                    " s" + hindrances() +
                    "; see perdure-ctl status. It may still complete, and repeating it is safe");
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

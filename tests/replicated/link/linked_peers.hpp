// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_LINK_LINKED_PEERS_HPP
#define PERDURE_TESTS_REPLICATED_LINK_LINKED_PEERS_HPP

#include "support/catch.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace linked_peers {

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using asio::ip::tcp;
using perdure::errc;
using perdure::error_code;
using perdure::member_id;
using perdure::peer_message;
using world = simulation::world;
using sim_link = perdure::basic_peer_link<world>;
using event = perdure::peer_link_event_kind;

inline std::string text(std::size_t size)
{
    std::string s;
    s.resize(size, 'x');
    return s;
}

inline std::string name(member_id id)
{
    return "m" + std::to_string(id);
}

/// Members 1 to n of one group, each a simulated process, and all that they were told.
struct group {
    explicit group(member_id members, simulation::options o = {}, std::uint64_t seed = 1)
        : c(seed, o)
    {
        for (member_id id = 1; id <= members; ++id)
            peers.push_back({id, c.address(name(id)).to_string() + ":7000"});
    }

    perdure::peer_link_options options(member_id self)
    {
        return {.self = self,
                .listen = "0.0.0.0:7000",
                .cluster = "test",
                .peers = peers,
                .on_event = [this, self](perdure::peer_link_event const& e) {
                    events.emplace_back(self, e);
                }};
    }
    /// Each at once, or with options of its own.
    void start(member_id self) { start(name(self), options(self)); }
    void start(std::string const& process, perdure::peer_link_options o)
    {
        c.add(process, [this, process, o = std::move(o)](world const& w) {
            auto p = std::make_shared<sim_link>(w, o);
            p->open();
            running[process] = p.get();
            return p;
        });
    }
    void start_all()
    {
        for (auto const& p : peers)
            start(p.id);
    }
    sim_link& operator[](member_id id) { return *running.at(name(id)); }

    bool connected(member_id a, member_id b)
    {
        auto const all = (*this)[a].status();
        return std::ranges::any_of(all, [&](auto const& s) { return s.peer == b && s.connected; });
    }
    bool all_connected()
    {
        for (auto const& a : peers)
            for (auto const& b : peers)
                if (a.id != b.id && !(connected(a.id, b.id)))
                    return false;
        return true;
    }
    /// How often a member was told that of a peer; of anybody if it is 0.
    std::size_t count(member_id who, event kind, error_code cause = {}, member_id peer = 0)
    {
        return static_cast<std::size_t>(std::ranges::count_if(events, [&](auto const& e) {
            return e.first == who && e.second.kind == kind && (!cause || e.second.cause == cause) &&
                   (peer == 0 || e.second.peer == peer);
        }));
    }
    std::string told()
    {
        std::string all;
        for (auto const& [who, e] : events)
            all += std::to_string(who) + ": " + to_string(e) + "\n";
        return all;
    }
    /// The messages that have arrived, as text.
    std::vector<std::string> read(member_id id)
    {
        std::vector<std::string> all;
        peer_message m;
        while ((*this)[id].try_receive(m))
            all.push_back(std::to_string(m.from) + " " + std::string(perdure::as_text(m.bytes)));
        return all;
    }

    std::vector<perdure::member_address> peers;
    std::vector<std::pair<member_id, perdure::peer_link_event>> events;
    std::map<std::string, sim_link*> running; ///< Of those that are up.
    simulation::cluster c;
};

using texts = std::vector<std::string>;

} // namespace linked_peers

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_NODE_HPP
#define STORE_NODE_HPP

#include "placing.hpp"
#include "redis.hpp"
#include "remote.hpp"
#include "shard.hpp"
#include "transactions.hpp"
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/append.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace store {

/// Ports differ between nodes too, so that several can be on one machine.
struct ports {
    static int groups(std::size_t node) { return static_cast<int>(7400 + node); }
    static int redis(std::size_t node) { return static_cast<int>(6400 + node); }
    static int page(std::size_t node) { return static_cast<int>(8400 + node); }
};

/** One process of the store. It is a member of some shards' groups, and forwards requests for other
 * shards.
 *
 * All nodes share two kinds of settings: `node/4` has the host of node 4, and `shard/0` lists the
 * nodes that have shard 0, its leader first. The first kind determines which nodes should have
 * which shard. A shard's leader moves its group there, one member at a time, and updates the second
 * kind, so that others find it. The shard stays in use meanwhile.
 */
class node {
public:
    using reply_function = std::function<void(std::string)>;

    static constexpr std::size_t shard_count = 8;

    /// @param hosts  the hosts of the store's first nodes; for a later node, some existing ones and
    /// its own.
    /// @param security  may be null if all hosts are loopback addresses
    node(asio::any_io_executor const& on, std::vector<std::string> const& hosts, std::size_t self,
         std::string directory, std::shared_ptr<perdure::stream_security const> security)
        : executor_(on),
          self_(static_cast<member_id>(self)),
          first_hosts_(hosts),
          directory_(std::move(directory)),
          security_(std::move(security)),
          shared_(on, options("shared", known_from(hosts))),
          transactions_(on, {on, disks_.get_executor()}, options("transactions", known_from(hosts)),
                        shard_count, [this](std::size_t s, redis::request words, bool changes) {
                            return ask(s, std::move(words), changes);
                        })
    {
        for (std::size_t s = 0; s != shard_count; ++s)
            ring_.add(std::to_string(s));
    }

    asio::awaitable<void> open()
    {
        co_await shared_.async_open(asio::use_awaitable);
        transactions_.open();
    }
    asio::awaitable<void> close()
    {
        co_await transactions_.close();
        for (auto const& p : parts_)
            if (p.group)
                co_await p.group->async_close(asio::use_awaitable);
        co_await shared_.async_close(asio::use_awaitable);
    }

    std::size_t shards() const noexcept { return shard_count; }
    std::size_t shard_of(std::string const& key) const { return std::stoul(ring_.node_for(key)); }

    /// Runs a request on the node that has the shard.
    void run(std::size_t shard_index, redis::request words, bool changes, reply_function reply)
    {
        if (changes)
            reply = [this, shard_index, reply = std::move(reply)](std::string text) {
                if (!text.starts_with(shard::later))
                    return reply(std::move(text));
                asio::co_spawn(executor_, late_reply(shard_index, std::move(text)),
                               [reply](std::exception_ptr const&, std::string found) {
                                   reply(std::move(found));
                               });
            };
        if (has(shard_index))
            return run_here(shard_index, std::move(words), changes, std::move(reply));
        words.insert(words.begin(), {"SHARD", std::to_string(shard_index)});
        pass_on(shard_index, 0, std::make_shared<redis::request const>(std::move(words)), changes,
                std::move(reply));
    }

    /// Runs a request only if this node has the shard.
    void run_here(std::size_t shard_index, redis::request words, bool changes, reply_function reply)
    {
        if (shard_index >= shard_count || !has(shard_index))
            return reply(away);
        auto ended = [reply = std::move(reply)](perdure::error_code ec, std::string text) {
            reply(ec ? error_of(ec) : std::move(text));
        };
        auto const now = milliseconds_since_1970();
        auto& g = *parts_[shard_index].group;
        if (changes)
            g.async_execute(change{std::move(words), now}, std::move(ended));
        else
            g.async_query(
                [words = std::move(words), now](shard const& s) { return s.ask(words, now); },
                [this, ended = std::move(ended)](perdure::error_code ec, shard::answer a) {
                    if (ec || a.transaction.empty())
                        return ended(ec, std::move(a.text));
                    transactions_.choose(std::move(a), ended);
                });
    }

    /// The same for coroutines.
    asio::awaitable<std::string> ask(std::size_t shard_index, redis::request words, bool changes)
    {
        auto start = [&](auto handler) {
            auto const h = std::make_shared<decltype(handler)>(std::move(handler));
            run(shard_index, std::move(words), changes, [this, h](std::string text) {
                asio::post(executor_, asio::append(std::move(*h), std::move(text)));
            });
        };
        co_return co_await asio::async_initiate<asio::use_awaitable_t<> const, void(std::string)>(
            start, asio::use_awaitable);
    }

    /** Applies requests for single keys atomically, and only if the watched keys are unchanged.
     *
     *  @param watched  WATCHED, a key and what was replied to VERSION
     *  @param replies  receives the replies to `all`
     *  @returns the reply for the client if they had no effect or the outcome is unknown; otherwise nothing
     */
    asio::awaitable<std::string> execute(std::vector<redis::request> watched,
                                         std::vector<redis::request> all,
                                         std::vector<std::string>& replies)
    {
        transactions::parts parts;
        for (auto const& some : {watched, all})
            for (auto const& one : some)
                redis::pack(parts[shard_of(one[1])], one);
        if (parts.size() > 1 && !hosts_.empty() && !hosts_.contains(self_))
            co_return redis::error("CLUSTERDOWN nothing was changed: this node was taken out");
        transactions::replies got;
        if (auto failed = co_await transactions_.execute(std::move(parts), got); !failed.empty())
            co_return failed;
        for (auto& [s, text] : got)
            text.erase(0, text.find('\n') + 1);
        for (auto const& one : all) {
            auto& text = got[shard_of(one[1])];
            auto const size = redis::reply_size(text);
            replies.push_back(text.substr(0, size));
            text.erase(0, size);
        }
        co_return "";
    }

    /// NODE ADD number host, or NODE REMOVE number.
    void change_nodes(redis::request const& words, reply_function reply)
    {
        auto ended = [reply = std::move(reply)](perdure::error_code ec, std::uint64_t) {
            reply(ec ? error_of(ec) : redis::ok);
        };
        auto const number = std::strtoul(words[2].c_str(), nullptr, 10);
        if (number == 0 || number > 99)
            return ended.operator()(asio::error::invalid_argument, 0);
        auto const key = "node/" + std::to_string(number);
        if (words.size() == 4)
            shared_.async_set(key, words[3], {}, std::move(ended));
        else
            shared_.async_erase(key, perdure::coordination_command::any, std::move(ended));
    }

    /// Greets a client, or another node, for which there is no room. None of its requests is read.
    inline static std::string const too_many_clients = "-ERR max number of clients reached\r\n";

    /// Does the work that is due. Call it once a second.
    void look()
    {
        know_settings();
        for (auto const& [key, r] : remotes_)
            r->look();
        // Revisions start at 1, and each of the first nodes takes one. A partial list would misplace the shards.
        bool const is_new =
            std::ranges::all_of(parts_, [](part const& p) { return p.holders.empty(); });
        if (hosts_.empty() || (is_new && shared_.state().revision() <= first_hosts_.size()))
            return begin();
        std::vector<member_id> nodes;
        nodes.reserve(hosts_.size());
        for (auto const& [id, host] : hosts_)
            nodes.push_back(id);
        placing const wanted(nodes, shard_count);
        for (auto const& p :
             parts_) // A node that was taken out has to know until its shards are gone.
            for (auto const id : p.holders)
                if (!contains(nodes, id))
                    nodes.push_back(id);
        bring(shared_, no_shard, nodes);
        bring(transactions_.group(), no_shard, nodes);
        moving_ = 0;
        for (std::size_t s = 0; s != shard_count; ++s) {
            auto& p = parts_[s];
            auto const& holders = wanted.holders(s);
            moving_ += !std::ranges::is_permutation(holders, p.holders);
            bool const mine = contains(holders, self_) || contains(p.holders, self_);
            p.unwanted = mine ? 0 : p.unwanted + 1;
            if (mine && !p.group)
                join(s, holders);
            else if (p.group && p.unwanted > 5) // By now the others do without it.
                leave(p);
            else if (p.group && bring(*p.group, s, holders))
                tell_holders(s, holders);
        }
    }

    /// Returns the data of the status page, as JSON.
    std::string status() const
    {
        std::ostringstream out;
        out << "{\"self\":" << self_ << ",\"moving\":" << moving_ << ",\"nodes\":[";
        for (auto const& [id, host] : hosts_)
            out << (id != hosts_.begin()->first ? "," : "") << id;
        out << "],\"shards\":[";
        for (std::size_t s = 0; s != shard_count; ++s) {
            auto const& p = parts_[s];
            out << (s != 0 ? "," : "") << "{\"leader\":";
            if (has(s)) {
                auto const status = p.group->status();
                out << status.leader << ",\"changes\":" << status.chosen
                    << ",\"keys\":" << p.group->state().size()
                    << ",\"promised\":" << p.group->state().promised() << ",\"members\":[";
                for (auto const& m : status.members)
                    out << (m.id != status.members.front().id ? "," : "") << "{\"id\":" << m.id
                        << ",\"reachable\":" << (m.reachable ? "true" : "false")
                        << ",\"lag\":" << m.lag << "}";
            } else {
                out << (p.holders.empty() ? 0 : p.holders.front()) << ",\"members\":[";
                for (auto const id : p.holders)
                    out << (id != p.holders.front() ? "," : "") << "{\"id\":" << id
                        << ",\"reachable\":true,\"lag\":0}";
            }
            out << "]}";
        }
        out << "]}";
        return out.str();
    }

private:
    using shard_group = perdure::replicated<shard, change>;

    /// This node's view of a shard.
    struct part {
        std::shared_ptr<shard_group> group{}; ///< Null if this node is none of its members.
        std::vector<member_id> holders{};
        int unwanted = 0; ///< Calls of look().
    };

    static constexpr std::size_t no_shard = shard_count;
    inline static std::string const away = "-AWAY\r\n";

    static std::int64_t milliseconds_since_1970()
    {
        return std::chrono::duration_cast<std::chrono::milliseconds>(
                   std::chrono::system_clock::now().time_since_epoch())
            .count();
    }

    static bool contains(std::vector<member_id> const& all, member_id id)
    {
        return std::ranges::find(all, id) != all.end();
    }

    static std::map<member_id, std::string> known_from(std::vector<std::string> const& hosts)
    {
        std::map<member_id, std::string> all;
        for (auto const& h : hosts)
            all.emplace(static_cast<member_id>(all.size() + 1), h);
        return all;
    }

    /// Also knows a removed node that still has shards.
    std::string host_of(member_id id) const
    {
        auto const at = hosts_.find(id);
        return at != hosts_.end()          ? at->second
               : id <= first_hosts_.size() ? first_hosts_[id - 1]
                                           : "unknown";
    }

    /// Whether this node answers for a shard.
    bool has(std::size_t s) const
    {
        auto const& p = parts_[s];
        return p.group && (p.holders.empty() || contains(p.holders, self_));
    }

    static std::string address(std::string const& host, member_id id)
    {
        return host + ":" + std::to_string(ports::groups(id));
    }

    perdure::replicated_options options(std::string const& name,
                                        std::map<member_id, std::string> const& members) const
    {
        perdure::replicated_options o;
        o.directory = directory_ + "/" + name;
        o.self = self_;
        o.group = "store-" + name;
        o.network.security = security_;
        o.connections = connections_; // One port for all groups of this node.
        o.log = log_;                 // And one log, so that they share each sync.
        o.memory = memory_;
        o.patience = std::chrono::seconds(5);
        // A long value keeps an event loop busy for tenths of a second, which others must not take
        // for a failure. Assign the field, because `o.consensus = {...}` would also lower a group's
        // two limits on throughput.
        o.consensus.election_timeout = std::chrono::seconds(1);
        // A value may be as long as Redis allows. If the disks take longer than `patience` for it,
        // the reply says that the outcome is unknown.
        constexpr std::size_t beside = std::size_t(1) << 20;
        o.consensus.command_bytes_max = redis::word_max + beside;
        o.consensus.bytes_waiting_max = 2 * o.consensus.command_bytes_max;
        o.network.message_bytes_max = redis::word_max + 2 * beside;
        for (auto const& [id, host] : members)
            o.members.push_back({id, address(host, id)});
        return o;
    }

    // -- settings

    void know_settings()
    {
        hosts_.clear();
        for (auto const& v : shared_.state().list("node/").values)
            hosts_[static_cast<member_id>(std::stoul(v.key.substr(5)))] = v.value;
        for (auto const& v : shared_.state().list("shard/").values) {
            std::istringstream in(v.value);
            auto& holders = parts_[std::stoul(v.key.substr(6))].holders;
            holders.clear();
            for (member_id id = 0; in >> id;)
                holders.push_back(id);
        }
    }

    /// In a new store, the leader records the list of nodes.
    void begin()
    {
        if (shared_.status().leader != self_)
            return;
        for (auto const& [id, host] : known_from(first_hosts_))
            shared_.async_compare_and_swap("node/" + std::to_string(id), 0, host, {},
                                           asio::detached);
    }

    void tell_holders(std::size_t s, std::vector<member_id> const& holders)
    {
        std::string now = std::to_string(self_);
        for (auto const id : holders)
            if (id != self_)
                now += " " + std::to_string(id);
        auto const key = "shard/" + std::to_string(s);
        if (shared_.state().get(key).value != now)
            shared_.async_set(key, now, {}, asio::detached);
    }

    // -- groups

    /** Takes the next step towards a group of these members, if this node leads it.
     *
     *  @returns true once all of them vote and this node stays, so that they can take requests. Others are removed after that.
     */
    template <class Group>
    bool bring(Group& g, std::size_t shard_index, std::vector<member_id> const& wanted)
    {
        auto const status = g.status();
        if (status.leader != self_)
            return false;
        auto const member = [&](member_id id) {
            auto const at = std::ranges::find(status.members, id, &perdure::member_status::id);
            return at == status.members.end() ? nullptr : &*at;
        };
        for (auto const id : wanted)
            if (auto const* const m = member(id); !m || m->role != perdure::member_role::voter) {
                g.async_add_member({id, address(host_of(id), id)}, perdure::member_role::voter,
                                   asio::detached);
                return false;
            }
        bool const stays = contains(wanted, self_), is_shard = shard_index != no_shard;
        auto const heir = std::ranges::find_if(wanted, [&](member_id id) {
            auto const* const m = member(id);
            return m->reachable && m->lag < 100;
        });
        if (heir != wanted.end() && *heir != self_ &&
            (!stays || (is_shard && heir == wanted.begin())))
            g.async_hand_over(*heir, asio::detached);
        if (!stays)
            return false;
        for (auto const& m : status.members)
            if (!contains(wanted, m.id) &&
                !(is_shard && contains(parts_[shard_index].holders, m.id))) {
                g.async_remove_member(m.id, asio::detached);
                break;
            }
        return true;
    }

    void join(std::size_t s, std::vector<member_id> const& wanted)
    {
        auto& p = parts_[s];
        std::map<member_id, std::string> members{{self_, host_of(self_)}};
        for (auto const id : p.holders.empty() ? wanted : p.holders)
            members.emplace(id, host_of(id));
        auto const name = "shard-" + std::to_string(s);
        // Each group has its own file thread, so that the log never waits for its snapshots.
        perdure::system_world const world(executor_, disks_.get_executor());
        p.group = std::make_shared<shard_group>(world, options(name, members));
        p.group->async_open(
            [&p, name](perdure::error_code ec, perdure::replicated_report const& report) {
                if (!ec)
                    return;
                std::cerr << name << " cannot be opened: " << report << '\n';
                p.group = nullptr; // The next look tries again.
            });
    }

    /// The shard's files and records stay on disk, in case it comes back.
    static void leave(part& p)
    {
        auto const g = std::exchange(p.group, nullptr);
        g->async_close([g](perdure::error_code) {});
    }

    /// Fetches the reply to a change that waits for a transaction.
    asio::awaitable<std::string> late_reply(std::size_t s, std::string text)
    {
        auto const digits = text.find('\r') - shard::later.size();
        redis::request const question{"LATE", text.substr(shard::later.size(), digits)};
        asio::steady_timer pause(executor_);
        for (int i = 0; i != 100; ++i) {
            pause.expires_after(std::chrono::milliseconds(i < 50 ? 10 : 200));
            co_await pause.async_wait(asio::as_tuple(asio::use_awaitable));
            text = co_await ask(s, question, false);
            if (!text.starts_with(shard::later) && !text.starts_with("-CLUSTERDOWN"))
                co_return text;
        }
        co_return error_of(perdure::errc::timed_out);
    }

    // -- other nodes

    void pass_on(std::size_t s, std::size_t tried,
                 std::shared_ptr<redis::request const> const& words, bool changes,
                 reply_function reply)
    {
        auto const& holders = parts_[s].holders;
        if (tried >= holders.size())
            return reply(redis::error("CLUSTERDOWN nothing was changed: shard " +
                                      std::to_string(s) + " is not found"));
        // Changes and reads use separate connections, so they do not wait for each other.
        std::pair const at(host_of(holders[tried]), ports::redis(holders[tried]));
        auto& r = remotes_[{at, changes}];
        if (!r)
            r = std::make_shared<remote>(executor_, at.first, at.second);
        r->ask(*words, [this, s, tried, words, changes,
                        reply = std::move(reply)](remote::ending how, std::string text) {
            bool const is_refused = text == away || text == too_many_clients;
            bool const harmless = !changes || how == remote::ending::not_sent || is_refused;
            if (how == remote::ending::replied && !is_refused)
                reply(std::move(text));
            else if (harmless)
                pass_on(s, tried + 1, words, changes, reply);
            else
                reply(error_of(perdure::errc::timed_out));
        });
    }

    asio::thread_pool disks_{shard_count + 1};
    asio::any_io_executor executor_;
    member_id self_;
    std::vector<std::string> first_hosts_;
    std::string directory_;
    std::shared_ptr<perdure::stream_security const> security_;
    perdure::hash_ring ring_; ///< Of shards.
    std::shared_ptr<perdure::shared_connections> connections_ =
        std::make_shared<perdure::shared_connections>();
    std::shared_ptr<perdure::shared_log> log_ = std::make_shared<perdure::shared_log>(
        perdure::wal_options{.directory = directory_ + "/log"});
    std::shared_ptr<perdure::memory_budget> memory_ =
        std::make_shared<perdure::memory_budget>(std::size_t{512} << 20);
    perdure::coordination shared_;
    transactions transactions_;

    std::map<member_id, std::string> hosts_;
    std::array<part, shard_count> parts_{};
    std::size_t moving_ = shard_count; ///< Shards that are not where they should be.
    std::map<std::pair<std::pair<std::string, int>, bool>, std::shared_ptr<remote>> remotes_;
};

} // namespace store

#endif

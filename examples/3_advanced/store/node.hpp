// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_NODE_HPP
#define STORE_NODE_HPP

#include "redis.hpp"
#include "shard.hpp"
#include "transactions.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/append.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace store {

/// Ports differ between nodes too, so that several can be on one machine.
struct ports {
    static int shards(std::size_t node) { return static_cast<int>(7400 + node); }
    static int transactions(std::size_t node) { return static_cast<int>(7500 + node); }
    static int redis(std::size_t node) { return static_cast<int>(6400 + node); }
    static int page(std::size_t node) { return static_cast<int>(8400 + node); }
};

/// One process of the store: a node of a sharded state, and a member of the group that decides transactions.
class node {
public:
    using reply_function = std::function<void(std::string)>;

    static constexpr std::uint32_t shard_count = 8;

    /// @param hosts  the hosts of the store's first nodes; for a later node, some existing ones and
    /// its own.
    /// @param security  may be null if all hosts are loopback addresses
    node(asio::any_io_executor const& on, std::vector<std::string> const& hosts, std::size_t self,
         std::string const& directory,
         std::shared_ptr<perdure::stream_security const> const& security)
        : executor_(on),
          self_(static_cast<member_id>(self)),
          shards_(on, options_of_shards(hosts, directory, security)),
          transactions_(on, options_of_transactions(hosts, directory, security), shard_count,
                        [this](std::size_t s, redis::request words, bool changes) {
                            return ask(s, std::move(words), changes);
                        })
    {
    }

    asio::awaitable<void> open()
    {
        co_await shards_.async_open();
        transactions_.open();
    }
    asio::awaitable<void> close()
    {
        co_await transactions_.close();
        co_await shards_.async_close();
    }

    static std::size_t shard_of(std::string const& key)
    {
        return perdure::shard_key(key).shard(shard_count);
    }

    /// Runs a request on a shard, wherever that is.
    // NOLINTNEXTLINE(performance-unnecessary-value-param): both calls below get the words moved.
    void run(std::size_t shard_index, redis::request words, bool changes, reply_function reply)
    {
        auto const key = perdure::shard_key::of_shard(static_cast<std::uint32_t>(shard_index));
        auto const now = milliseconds_since_1970();
        auto ended = [this, shard_index, changes, reply = std::move(reply)](perdure::error_code ec,
                                                                            std::string text) {
            if (ec || !changes || !text.starts_with(shard::later))
                return reply(ec ? error_of(ec) : std::move(text));
            asio::co_spawn(
                executor_, late_reply(shard_index, std::move(text)),
                [reply](std::exception_ptr const&, std::string found) { reply(std::move(found)); });
        };
        if (changes)
            return shards_[key].async_execute(std::move(words), now, std::move(ended));
        shards_[key].async_query(
            &shard::ask, std::move(words), now,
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
        if (parts.size() > 1 && is_taken_out_)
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

    /// NODE ADD number host, or NODE REMOVE number. The latter replies when the node may be stopped.
    void change_nodes(redis::request const& words, reply_function reply)
    {
        auto ended = [reply = std::move(reply)](perdure::error_code ec) {
            reply(ec ? redis::error("ERR " + ec.what()) : redis::ok);
        };
        auto const number = std::strtoul(words[2].c_str(), nullptr, 10);
        if (number == 0 || number > 99)
            return ended.operator()(asio::error::invalid_argument);
        auto const id = static_cast<member_id>(number);
        if (words.size() == 4)
            shards_.async_add_node({id, address(words[3], ports::shards(id))}, std::move(ended));
        else
            shards_.async_drain(id, std::move(ended));
    }

    /// Makes the group of the transactions follow the nodes, one step at a time. Call it once a second.
    void look()
    {
        auto nodes = shards_.status().nodes;
        std::erase_if(nodes, [](auto const& n) { return n.draining; });
        auto const stays = [&nodes](member_id id) {
            return std::ranges::count(nodes, id, &perdure::sharded_node::id) != 0;
        };
        is_taken_out_ = !nodes.empty() && !stays(self_);
        auto& group = transactions_.group();
        auto const now = group.status();
        if (now.leader != self_ || nodes.empty())
            return;
        for (auto const& n : nodes)
            if (auto const m = std::ranges::find(now.members, n.id, &perdure::member_status::id);
                m == now.members.end() || m->role != perdure::member_role::voter) {
                auto const host = n.address.substr(0, n.address.rfind(':'));
                return group.async_add_member(n.id, address(host, ports::transactions(n.id)),
                                              asio::detached);
            }
        for (auto const& m : now.members)
            if (!stays(m.id))
                return group.async_remove_member(m.id, asio::detached);
    }

    /// Returns the data of the status page, as JSON.
    asio::awaitable<std::string> status()
    {
        auto const s = shards_.status();
        auto const [ec, counts] =
            co_await shards_.async_query_all(&shard::counts)(asio::as_tuple(asio::use_awaitable));
        std::ostringstream out;
        auto const list = [&out](char const* name, std::vector<member_id> const& ids) {
            out << ",\"" << name << "\":[";
            for (auto const id : ids)
                out << (id != ids.front() ? "," : "") << id;
            out << ']';
        };
        out << "{\"self\":" << self_ << ",\"moving\":" << (s.current ? s.misplaced : shard_count);
        std::vector<member_id> ids(s.nodes.size());
        std::ranges::transform(s.nodes, ids.begin(), &perdure::sharded_node::id);
        list("nodes", ids);
        out << ",\"shards\":[";
        for (std::size_t n = 0; n != s.shards.size(); ++n) {
            out << (n != 0 ? "," : "") << "{\"leader\":" << s.shards[n].leader;
            list("voters", s.shards[n].voters);
            list("lagging", s.shards[n].lagging);
            if (!ec && !counts[n].error)
                out << ",\"keys\":" << counts[n].value.first
                    << ",\"promised\":" << counts[n].value.second;
            out << '}';
        }
        out << "]}";
        co_return out.str();
    }

private:
    using member_id = perdure::member_id;

    static std::int64_t milliseconds_since_1970()
    {
        return std::chrono::duration_cast<std::chrono::milliseconds>(
                   std::chrono::system_clock::now().time_since_epoch())
            .count();
    }

    static std::string address(std::string const& host, int port)
    {
        return host + ":" + std::to_string(port);
    }

    perdure::sharded_options
    options_of_shards(std::vector<std::string> const& hosts, std::string const& directory,
                      std::shared_ptr<perdure::stream_security const> const& security) const
    {
        perdure::sharded_options o{
            .directory = directory + "/shards", .self = self_, .shards = shard_count};
        for (member_id id = 1; id <= hosts.size(); ++id)
            o.nodes.push_back({id, address(hosts[id - 1], ports::shards(id))});
        o.network.security = security;
        o.memory = std::make_shared<perdure::memory_budget>(std::size_t{512} << 20);
        o.patience = std::chrono::seconds(5);
        // A long value keeps an event loop busy for tenths of a second, which others must not take
        // for a failure.
        o.consensus.election_timeout = std::chrono::seconds(1);
        // A value may be as long as Redis allows. If the disks take longer than `patience` for it,
        // the reply says that the outcome is unknown.
        constexpr std::size_t beside = std::size_t(1) << 20;
        o.consensus.command_bytes_max = redis::word_max + beside;
        o.consensus.bytes_waiting_max = 2 * o.consensus.command_bytes_max;
        o.bytes_waiting_max = 2 * o.consensus.bytes_waiting_max;
        o.network.message_bytes_max = redis::word_max + 2 * beside;
        return o;
    }

    perdure::replicated_options
    options_of_transactions(std::vector<std::string> const& hosts, std::string const& directory,
                            std::shared_ptr<perdure::stream_security const> const& security) const
    {
        perdure::replicated_options o{.directory = directory + "/transactions", .self = self_};
        for (member_id id = 1; id <= hosts.size(); ++id)
            o.members.push_back({id, address(hosts[id - 1], ports::transactions(id))});
        o.network.security = security;
        o.patience = std::chrono::seconds(5);
        o.consensus.election_timeout = std::chrono::seconds(1);
        return o;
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

    asio::any_io_executor executor_;
    member_id self_;
    perdure::sharded<shard, change> shards_;
    transactions transactions_;
    bool is_taken_out_ = false;
};

} // namespace store

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_COMMANDS_HPP
#define STORE_COMMANDS_HPP

#include "redis.hpp"
#include "shard.hpp"
#include <perdure/error.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace store {

/// How to carry out a request: reads or changes of single keys, and how to join their replies.
struct plan {
    enum class joining { only, sum, all, ok };
    enum class target {
        keys,   ///< Each part to the shard of the key that is its second word.
        shards, ///< The one part to every shard.
        nodes,  ///< To the node, which keeps the list of nodes.
        client, ///< To the connection that it came from.
    };

    bool changes = false;
    target to = target::keys;
    joining join = joining::only;
    std::vector<redis::request> parts{};
};

/// A plan, or the reply to a request that needs no shard.
using planned = std::variant<plan, std::string>;

namespace detail {

struct form {
    std::string_view name;
    std::size_t least, most; ///< Words.
    bool changes;
    plan::target to = plan::target::keys;
};
inline constexpr std::size_t any = ~std::size_t(0);
inline constexpr form simple[] = {
    {"GET", 2, 2, false},
    {"STRLEN", 2, 2, false},
    {"TYPE", 2, 2, false},
    {"TTL", 2, 2, false},
    {"PTTL", 2, 2, false},
    {"SET", 3, any, true},
    {"SETEX", 4, 4, true},
    {"PSETEX", 4, 4, true},
    {"SETNX", 3, 3, true},
    {"GETSET", 3, 3, true},
    {"GETDEL", 2, 2, true},
    {"APPEND", 3, 3, true},
    {"INCR", 2, 2, true},
    {"DECR", 2, 2, true},
    {"INCRBY", 3, 3, true},
    {"DECRBY", 3, 3, true},
    {"EXPIRE", 3, 3, true},
    {"PEXPIRE", 3, 3, true},
    {"EXPIREAT", 3, 3, true},
    {"PEXPIREAT", 3, 3, true},
    {"PERSIST", 2, 2, true},
    {"MULTI", 1, 1, true, plan::target::client},
    {"EXEC", 1, 1, true, plan::target::client},
    {"DISCARD", 1, 1, true, plan::target::client},
    {"WATCH", 2, any, true, plan::target::client},
    {"UNWATCH", 1, 1, true, plan::target::client},
    {"QUIT", 1, any, true, plan::target::client},
};

/// Answers the commands that clients send when they connect.
inline std::string greet(std::string const& name, redis::request const& w)
{
    if (name == "PING")
        return w.size() > 1 ? redis::bulk(w[1]) : "+PONG\r\n";
    if (name == "ECHO" && w.size() == 2)
        return redis::bulk(w[1]);
    if (name == "HELLO") {
        if (w.size() > 1 && w[1] != "2")
            return redis::error("NOPROTO unsupported protocol version");
        return redis::array(6) + redis::bulk("server") + redis::bulk("perdure store") +
               redis::bulk("version") + redis::bulk("7.0.0") + redis::bulk("proto") +
               redis::integer(2);
    }
    if (name == "SELECT" && w.size() == 2)
        return w[1] == "0" ? redis::ok : redis::error("ERR DB index is out of range");
    if (name == "CLIENT" && w.size() > 1) {
        auto const what = upper(w[1]);
        return what == "ID" ? redis::integer(1) : what == "GETNAME" ? redis::none : redis::ok;
    }
    if (name == "INFO")
        return redis::bulk("# Server\r\nredis_version:7.0.0\r\nredis_mode:standalone\r\n");
    if (name == "CONFIG" && w.size() == 3 && upper(w[1]) == "GET")
        return redis::array(2) + redis::bulk(w[2]) + redis::bulk("");
    if (name == "COMMAND")
        return redis::array(0);
    return redis::error("ERR unknown command '" + w[0] + "'");
}

} // namespace detail

inline planned plan_for(redis::request w)
{
    auto const name = upper(w[0]);
    auto const wrong = [&] {
        return redis::error("ERR wrong number of arguments for '" + w[0] + "' command");
    };
    for (auto const& f : detail::simple)
        if (f.name == name) {
            if (w.size() < f.least || w.size() > f.most)
                return wrong();
            return plan{.changes = f.changes, .to = f.to, .parts = {std::move(w)}};
        }
    if (name == "DBSIZE" || name == "FLUSHALL" || name == "FLUSHDB") {
        bool const changes = name != "DBSIZE";
        return plan{.changes = changes,
                    .to = plan::target::shards,
                    .join = changes ? plan::joining::ok : plan::joining::sum,
                    .parts = {{name}}};
    }
    if (name == "NODE") {
        auto const what = w.size() > 2 ? upper(w[1]) : "";
        if (!(what == "ADD" && w.size() == 4) && !(what == "REMOVE" && w.size() == 3))
            return redis::error("ERR say NODE ADD number host, or NODE REMOVE number");
        return plan{.changes = true, .to = plan::target::nodes, .parts = {std::move(w)}};
    }
    plan p;
    if (name == "MSET") {
        if (w.size() < 3 || w.size() % 2 == 0)
            return wrong();
        p.changes = true;
        p.join = plan::joining::ok;
        for (std::size_t i = 1; i != w.size(); i += 2)
            p.parts.push_back({"SET", std::move(w[i]), std::move(w[i + 1])});
        return p;
    }
    if (name == "MGET" || name == "EXISTS" || name == "DEL" || name == "UNLINK") {
        if (w.size() < 2)
            return wrong();
        p.changes = name == "DEL" || name == "UNLINK";
        p.join = name == "MGET" ? plan::joining::all : plan::joining::sum;
        for (std::size_t i = 1; i != w.size(); ++i)
            p.parts.push_back({name == "MGET" ? "GET" : name, std::move(w[i])});
        return p;
    }
    return detail::greet(name, w);
}

/// Returns the reply to a request that ended with this error. Only a few errors prove that it had no effect.
inline std::string error_of(perdure::error_code ec)
{
    using perdure::errc;
    if (ec == errc::unavailable || ec == errc::overloaded || ec == errc::too_large ||
        ec == errc::closed || ec == errc::unsupported_version ||
        ec == boost::asio::error::invalid_argument)
        return redis::error("CLUSTERDOWN nothing was changed: " + ec.message());
    return redis::error("UNKNOWN it may have taken effect, or may still");
}

/// Joins the replies to the parts. If one is an error, that is the reply, unless others may have changed their keys.
inline std::string join(plan::joining how, std::vector<std::string> const& replies, bool changes)
{
    auto const is_refusal = [](std::string const& r) {
        return r.starts_with('-') && !r.starts_with("-UNKNOWN");
    };
    if (changes && std::ranges::any_of(replies, is_refusal) &&
        !std::ranges::all_of(replies, is_refusal))
        return error_of(perdure::errc::timed_out);
    std::int64_t sum = 0;
    std::string all = redis::array(replies.size());
    for (auto const& r : replies) {
        if (how == plan::joining::only || r.starts_with('-'))
            return r;
        if (how == plan::joining::sum)
            sum += std::stoll(r.substr(1));
        all += r;
    }
    return how == plan::joining::sum  ? redis::integer(sum)
           : how == plan::joining::ok ? redis::ok
                                      : all;
}

/// The requests that a client sends between MULTI and EXEC.
class multi {
public:
    /// @returns QUEUED, or the reason for a refusal. After a refusal, EXEC does nothing.
    std::string queue(planned next)
    {
        auto const* const p = std::get_if<plan>(&next);
        auto refused = p ? std::string() : std::get<std::string>(next);
        if (!refused.starts_with('-'))
            refused.clear();
        if (p && p->to != plan::target::keys)
            refused = redis::error("ERR Command not allowed inside a transaction");
        for (std::size_t i = 0; p && i != p->parts.size(); ++i)
            for (auto const& word : p->parts[i])
                size_ += word.size() + 100;
        if (!p)
            size_ += std::get<std::string>(next).size() + 100;
        if (size_ > size_max)
            refused = redis::error("ERR the transaction is too large");
        wrong_ = wrong_ || !refused.empty();
        if (!refused.empty())
            return refused;
        queued_.push_back(std::move(next));
        return "+QUEUED\r\n";
    }

    bool wrong() const noexcept { return wrong_; }

    /// The queued requests, each for a single key.
    std::vector<redis::request> requests() const
    {
        std::vector<redis::request> all;
        for (auto const& next : queued_)
            if (auto const* const p = std::get_if<plan>(&next))
                all.insert(all.end(), p->parts.begin(), p->parts.end());
        return all;
    }
    /// Makes the reply to EXEC from the replies to requests().
    std::string reply(std::vector<std::string> const& replies) const
    {
        auto all = redis::array(queued_.size());
        auto at = replies.begin();
        for (auto const& next : queued_)
            if (auto const* const p = std::get_if<plan>(&next)) {
                auto const end = at + static_cast<std::ptrdiff_t>(p->parts.size());
                all += join(p->join, {at, end}, p->changes);
                at = end;
            } else
                all += std::get<std::string>(next);
        return all;
    }

private:
    /// The largest size that is sent to other nodes.
    static constexpr std::size_t size_max = 3'000'000;

    std::vector<planned> queued_;
    std::size_t size_ = 0;
    bool wrong_ = false;
};

} // namespace store

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_ROUTER_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_ROUTER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/detail/clients/client_engine.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_copies.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Takes each call to its shard: to this node's own copy if that serves, and else through an
 * ordinary client of the shard's group. The client retries, and follows the group's members, so a
 * stale map costs only time. Calls wait here while there is no map, or their shard is not founded.
 *
 * All calls count in one waiting_calls, apart from commands at an own copy, which count in the
 * node's memory_budget.
 *
 * The clients have their own connections, because a process cannot be a member and a client of one
 * group on the same ones.
 */
template <class World>
class shard_router {
public:
    /// `options` outlive this object.
    shard_router(World world, sharded_options const& options, durable_types types)
        : world_(std::move(world)),
          options_(options),
          types_(std::move(types)),
          limit_(new_shared<waiting_calls>(options.bytes_waiting_max)),
          commands_(std::make_shared<waiting_state>(world_.get_executor()))
    {
        if (options.self !=
            0) // A node knows its cluster, and may be the first with a renamed class.
            types_.state = nullptr;
    }

    bool has_waiting_calls() const noexcept { return !waiting_.empty(); }
    /// Whether a call is in flight at another node.
    bool has_remote_calls() const
    {
        return std::ranges::any_of(
            routes_, [](route const& r) { return r.client && r.client->has_calls(); });
    }

    void execute(waiting_operation& who, any_command& command, client_command const* from,
                 shard_key key)
    {
        if (auto* const r = find(key))
            return r->copy ? r->copy->execute(who, command, from)
                           : r->client->execute(who, command, from);
        if (!commands_->attached())
            return who.destroy(); // Nothing can complete any more.
        commands_->waiters.push_back(who);
        error_code later; // The route reports a command that cannot be encoded.
        auto const bytes = encode_command(types_, command, std::nullopt, 0, nullptr, later).size();
        wait(key, bytes,
             [this, &who, &command, key,
              kept = from ? std::optional(*from) : std::nullopt](error_code ec) {
                 if (!commands_->attached() || ec == asio::error::operation_aborted)
                     return;
                 commands_->waiters.remove(who);
                 if (!ec)
                     return execute(who, command, kept ? &*kept : nullptr, key);
                 command.conclude(ec);
                 post_waiter(who);
             });
    }

    void query(shard_key key, shard_query q)
    {
        auto* const r = find(key);
        if (r && r->copy)
            return query_copy(*r->copy, key, std::move(q));
        if (r)
            return r->client->query(q.number, std::move(q.arguments), std::move(q.answer),
                                    std::move(q.is_wanted));
        auto const bytes = q.arguments.size();
        wait(key, bytes, [this, key, q = std::move(q)](error_code ec) mutable {
            ec ? q.answer(ec, {}) : query(key, std::move(q));
        });
    }

    void count_shards(std::function<void(error_code, std::uint32_t)> f)
    {
        if (map_ && !refusal_)
            return f({}, map_->shard_count());
        wait(std::nullopt, 0,
             [this, f = std::move(f)](error_code ec) { f(ec, ec ? 0 : map_->shard_count()); });
    }

    /// Follows the map and the copies, and resumes or ends the waiting calls.
    void step(std::shared_ptr<shard_map const> map,
              std::map<group_number, shard_copy> const& copies)
    {
        auto const before = std::exchange(map_, std::move(map));
        auto const now = world_.now();
        routes_.resize(map_ ? map_->shards.size() : 0);
        limit_->divide(routes_.size());
        for (group_number n = 0; n != routes_.size(); ++n) {
            auto& r = routes_[n];
            auto const own = copies.find(n);
            r.copy = own != copies.end() && own->second.serves ? own->second.engine.state : nullptr;
            if (!r.client)
                continue;
            if (std::exchange(r.was_used, false) || r.client->has_calls())
                r.used_at = now;
            if (now - r.used_at > client_lifetime ||
                (r.identity != map_->shards[n].identity && !r.client->has_calls()))
                std::exchange(r.client, nullptr)->abandon();
            else if (before != map_ && members_of(*before, n) != members_of(*map_, n))
                set_members(*r.client, n);
        }
        auto all = std::exchange(waiting_, {});
        // Calls that came before the map count as one shard's, and would fill it.
        for (auto& w : all)
            if (is_ready(w))
                w.counted = {};
        for (auto& w : all) {
            if (!w.counted)
                w.resume({});
            else if (now >= w.deadline)
                w.resume(explained(errc::unavailable,
                                   map_ ? "a shard that is not founded yet, or has no working copy"
                                        : "this node, which has no map yet; see its problems()"));
            else
                waiting_.push_back(std::move(w));
        }
    }

    /// Ends the waiting calls and all later ones with this error; none accepts calls again.
    void refuse(error_code why)
    {
        refusal_ = why;
        for (auto const& w : why ? std::exchange(waiting_, {}) : std::deque<waiting_call>())
            w.resume(why);
    }
    void abandon()
    {
        refuse(asio::error::operation_aborted);
        refusal_ = errc::closed;
        commands_->abort_all();
        for (auto const& r : std::exchange(routes_, {}))
            if (r.client)
                r.client->abandon();
    }

private:
    struct route {
        std::shared_ptr<state_engine> copy;
        std::shared_ptr<client_engine> client;
        std::uint64_t identity = 0; ///< Of the client's group, which a recovery replaces.
        bool was_used = false;      ///< The client, since the last step.
        time_point used_at{};
    };
    struct waiting_call {
        std::optional<shard_key> key; ///< Without one, it waits only for the map.
        time_point deadline;
        shared_function<void(error_code)> resume;
        waiting_calls::ticket counted;
    };

    /// An idle client goes, so that an idle node has no connections to the whole fleet.
    static constexpr std::chrono::minutes client_lifetime{1};

    static std::vector<member_address> members_of(shard_map const& map, group_number n)
    {
        return addresses_of(map.shards[n].voters, map);
    }
    void set_members(client_engine& client, group_number n) const
    {
        auto const members = members_of(*map_, n);
        client.set_members(as_listed(members, options_), members);
    }

    /// Null if the call must wait. Otherwise the route has a copy or a client.
    route* find(shard_key key)
    {
        if (routes_.empty() || refusal_)
            return nullptr;
        auto const n = key.shard(static_cast<std::uint32_t>(routes_.size()));
        auto& r = routes_[n];
        if (r.copy)
            return &r;
        if (r.client && r.identity != map_->shards[n].identity)
            return nullptr;
        if (!r.client) {
            replicated_client_options o{.members = members_of(*map_, n),
                                        .group = name_within(options_, name_of_group(n)),
                                        .patience = options_.patience,
                                        .network = options_.network,
                                        .connections = connections_,
                                        .identity = map_->shards[n].identity,
                                        .type = options_.self == 0 ? options_.storage.type : ""};
            // A lone copy on this node will serve by itself.
            if (std::ranges::all_of(o.members,
                                    [this](auto const& m) { return m.id == options_.self; }))
                return nullptr;
            o.network.on_event = nullptr;
            r.identity = o.identity;
            r.client = make_client_engine(world_, o, types_);
            r.client->share_limit(limit_, n);
            set_members(*r.client, n);
        }
        r.was_used = true;
        return &r;
    }

    bool is_ready(waiting_call const& w)
    {
        return w.key ? find(*w.key) != nullptr : map_ != nullptr;
    }

    waiting_calls::ticket admit(std::optional<shard_key> key, std::size_t bytes)
    {
        return limit_->admit(bytes, key && map_ ? key->shard(map_->shard_count()) : 0);
    }

    void wait(std::optional<shard_key> key, std::size_t bytes,
              shared_function<void(error_code)> resume)
    {
        if (refusal_)
            return resume(refusal_);
        auto counted = admit(key, bytes);
        if (!counted)
            return resume(overloaded_by(command_limit::waiting_calls));
        waiting_.push_back(
            {key, after(world_.now(), options_.patience), std::move(resume), std::move(counted)});
    }

    /// Arguments and results pass through their bytes here too, so that no node gives another answer.
    void query_copy(state_engine& copy, shard_key key, shard_query q)
    {
        auto counted = admit(key, q.arguments.size());
        if (!counted)
            return q.answer(overloaded_by(command_limit::waiting_calls), {});
        auto const result = std::make_shared<memory_sink>();
        auto read = [result, function = types_.query, number = q.number,
                     arguments = std::move(q.arguments)](any_state const& s) {
            memory_source in(arguments);
            function(s, number, in, *result);
        };
        auto done = [result, answer = std::move(q.answer),
                     counted = std::move(counted)](error_code ec) { answer(ec, result->bytes()); };
        if (types_.database)
            return copy.query_database(std::move(read), std::move(done), q.is_wanted);
        copy.when_current([&copy, read = std::move(read), done = std::move(done)](error_code ec) {
            try {
                if (!ec)
                    read(copy.state());
            } catch (...) {
                ec = code_of(std::current_exception(), errc::query_threw);
            }
            done(ec);
        });
    }

    World world_;
    sharded_options const& options_;
    durable_types types_;
    std::shared_ptr<shared_connections> connections_ = std::make_shared<shared_connections>();
    std::shared_ptr<shard_map const> map_;
    std::vector<route> routes_; ///< By shard.
    std::deque<waiting_call> waiting_;
    std::shared_ptr<waiting_calls> limit_;
    std::shared_ptr<waiting_state> commands_; ///< Owns the commands among those.
    error_code refusal_ = errc::closed;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

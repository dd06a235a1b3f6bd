// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_DETAIL_ETCD_ENGINE_HPP
#define PERDURE_REPLICATED_COORDINATION_DETAIL_ETCD_ENGINE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/coordination/coordination_lease.hpp>
#include <perdure/replicated/coordination/coordination_state.hpp>
#include <perdure/replicated/coordination/detail/coordination_service.hpp>
#include <perdure/replicated/coordination/detail/etcd_gateway.hpp>
#include <perdure/replicated/coordination/detail/etcd_text.hpp>
#include <perdure/time.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <exception>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* The engine of basic_etcd: settings, locks and elections on top of an etcd_gateway.
 *
 *  Locks and elections use the keys of etcd's own clients: "name/" and the lease's id in
 *  hexadecimal. The key that was created first holds the lock. That revision is the epoch.
 */
class etcd_engine final : public coordination_service,
                          public std::enable_shared_from_this<etcd_engine> {
    template <class Result>
    using async_outcome = asio::awaitable<std::pair<error_code, Result>>;

    /// A lease that this process holds.
    struct held_lease {
        held_lease(any_world const& w, std::weak_ptr<kept_lease> l, std::uint64_t n, std::string k)
            : lease(std::move(l)), etcd_id(n), key(std::move(k)), timer(w)
        {
        }
        std::weak_ptr<kept_lease> lease;
        std::uint64_t etcd_id; ///< The lease's id in etcd.
        std::string key;       ///< Its key in a lock's queue; empty: it has none.
        any_world::timer timer;
    };

public:
    etcd_engine(any_world const& world, etcd_gateway::settings s)
        : world_(world),
          etcd_(world, std::move(s)),
          self_(world.entropy()),
          running_(world.get_executor())
    {
    }

    asio::any_io_executor executor() const override { return world_.get_executor(); }
    time_point now() const override { return world_.now_with_suspend(); }

    void get(std::string key, waiting<coordinated_value> caller) override
    {
        run(caller, read_value(std::move(key)));
    }
    void elected(std::string office, waiting<coordinated_value> caller) override
    {
        run(caller, read_leader(office + '/'));
    }
    void change(coordination_command c, waiting<std::uint64_t> caller) override
    {
        run(caller, write(std::move(c)));
    }
    void watch(std::string prefix, std::uint64_t after, waiting<coordinated_values> caller) override
    {
        run(caller, watch_prefix(std::move(prefix), after, caller));
    }
    void lease(std::string queue, std::string value, std::chrono::nanoseconds ttl,
               waiting<coordination_lease> caller) override
    {
        run(caller, acquire(std::move(queue), std::move(value), ttl, caller));
    }

    void end(std::uint64_t epoch) override
    {
        if (auto const found = held_.extract(epoch)) {
            found.mapped()->timer.cancel();
            to_revoke_.insert(found.mapped()->etcd_id);
            start(revoke({found.mapped()->etcd_id}));
        }
    }

    void abandon() override { stop(asio::error::operation_aborted); }

    /// Releases this process's leases, and ends all waiting operations.
    void close(waiting<> const& caller)
    {
        for (auto const& [epoch, h] : held_)
            to_revoke_.insert(h->etcd_id);
        stop(errc::closed);
        start(revoke(to_revoke_),
              [caller](std::exception_ptr const&) { caller->complete_all({}); });
    }

    /// Every write also stores a unique mark (a request id) under this key.
    static constexpr std::string_view mark_key = "perdure/last-change";

private:
    // -- running operations

    void start(asio::awaitable<void> work)
    {
        start(std::move(work), [](std::exception_ptr const&) {});
    }
    template <class Done>
    void start(asio::awaitable<void> work, Done done)
    {
        auto* const running = running_.get();
        if (!running)
            return; // The loop is gone.
        auto const at = running->emplace(running->end());
        asio::co_spawn(executor(), std::move(work),
                       asio::bind_cancellation_slot(
                           at->slot(), [self = shared_from_this(), at,
                                        done = std::move(done)](std::exception_ptr const& e) {
                               auto* const all = self->running_.get();
                               if (all && !self->stopped_by_)
                                   all->erase(at);
                               done(e);
                           }));
    }

    template <class Result>
    void run(waiting<Result> const& caller, async_outcome<Result> work)
    {
        if (stopped_by_)
            return caller->complete_all(stopped_by_, {});
        start(complete(caller, std::move(work)), [self = shared_from_this(),
                                                  caller](std::exception_ptr const& e) {
            if (e) // It was stopped.
                caller->complete_all(self->stopped_by_ ? self->stopped_by_
                                                       : error_code(asio::error::operation_aborted),
                                     {});
        });
    }
    template <class Result>
    static asio::awaitable<void> complete(waiting<Result> caller, async_outcome<Result> work)
    {
        auto const [ec, result] = co_await std::move(work);
        caller->complete_all(ec, result);
    }

    void stop(error_code ec)
    {
        if (!stopped_by_)
            stopped_by_ = ec;
        for (auto const& [epoch, h] : std::exchange(held_, {}))
            if (auto const l = h->lease.lock())
                mark_lost(*l);
        auto* const running = running_.get();
        if (!running)
            return;
        for (auto& signal : *running)
            signal.emit(asio::cancellation_type::terminal);
        // Cancellation may be delivered later. This handler keeps the signals alive until then.
        run_on(executor(), [self = shared_from_this()] {});
    }

    // -- values

    asio::awaitable<etcd_response> call(std::string_view path, json::object const& request)
    {
        return call(path, request, world_.now() + etcd_.timeout());
    }
    /** Sends a linearizable request, whose revision cannot be lower than any seen before.
     *
     *  A lower one means that the etcd was restored from older files. Epochs would then repeat, and
     *  watches would miss changes, until it has reached the newest revision again.
     */
    asio::awaitable<etcd_response> call(std::string_view path, json::object const& request,
                                        time_point deadline)
    {
        auto const newest = newest_revision_;
        auto reply = co_await etcd_.call(path, request, deadline);
        if (!reply.ec && reply.revision() < newest)
            reply.ec = errc::acknowledged_data_lost;
        newest_revision_ = (std::max)(newest_revision_, reply.revision());
        co_return reply;
    }
    /// Probes the etcd with a request that any watcher of these keys is permitted to send.
    asio::awaitable<error_code> probe(json::object const& keys)
    {
        auto request = keys;
        request["limit"] = 1;
        auto const reply = co_await call("/v3/kv/range", request);
        co_return reply.ec;
    }

    async_outcome<coordinated_value> read_value(std::string key)
    {
        json::object const request{{"key", to_base64(key)}};
        auto const reply = co_await call("/v3/kv/range", request);
        auto const& found = array_in(reply.body, "kvs");
        co_return std::pair(reply.ec,
                            found.empty() ? coordinated_value{key} : value_of(first_in(found)));
    }

    async_outcome<coordinated_value> read_leader(std::string prefix)
    {
        auto request = keys_under(prefix);
        request["sort_target"] = "CREATE";
        request["limit"] = 1;
        auto const reply = co_await call("/v3/kv/range", request);
        auto const& first = first_in(array_in(reply.body, "kvs"));
        auto found = value_of(first);
        found.lease = number_in(first, "create_revision");
        co_return std::pair(reply.ec, found);
    }

    async_outcome<coordinated_values> watch_prefix(std::string prefix, std::uint64_t after,
                                                   waiting<coordinated_values> caller)
    {
        auto const keys = keys_under(prefix);
        if (after > newest_revision_) { // Another process has seen that revision.
            auto const ec = co_await probe(keys);
            if (ec || after > newest_revision_)
                co_return std::pair(ec ? ec : error_code(errc::acknowledged_data_lost),
                                    coordinated_values());
        }
        for (;;) {
            if (after != 0) {
                auto const event =
                    co_await next_event(keys, after + 1, [&] { return caller->empty(); });
                if (event.ec)
                    co_return std::pair(event.ec, coordinated_values());
            }
            auto const reply = co_await call("/v3/kv/range", keys);
            coordinated_values now{reply.revision(), {}};
            for (auto const& kv : array_in(reply.body, "kvs"))
                if (auto v = value_of(kv.as_object()); v.key != mark_key)
                    now.values.push_back(std::move(v));
            if (after == 0 || (reply.ec ? reply.ec != condition::transient : now.revision > after))
                co_return std::pair(reply.ec, now);
        }
    }

    /// As etcd_gateway::next_event, but retries transient errors until `give_up` returns true.
    template <class GiveUp>
    asio::awaitable<etcd_response> next_event(json::object const& keys, std::uint64_t from,
                                              GiveUp give_up)
    {
        for (bool refused = false;;) {
            auto event = co_await etcd_.next_event(keys, from);
            bool const was_refused =
                std::exchange(refused, event.ec == boost::system::errc::permission_denied);
            if ((event.ec != condition::transient && (!refused || was_refused)) || give_up())
                co_return event;
            // The member may be partitioned, or the token may have expired. The probe finds a
            // connected member, and renews the token.
            auto const ec = co_await probe(keys);
            if (ec && ec != condition::transient) {
                event.ec = ec;
                co_return event;
            }
        }
    }

    async_outcome<std::uint64_t> write(coordination_command c)
    {
        if (c.lease == 0)
            co_return co_await write(c, 0);
        auto const held = held_.find(c.lease);
        if (held == held_.end())
            co_return std::pair(error_code(errc::lease_expired), std::uint64_t(0));
        co_return co_await write(c, held->second->etcd_id);
    }

    /** Writes conditionally on the key's revision, so that the request can be repeated if its
     *  outcome is unknown.
     *
     *  An unconditional command uses the newest known revision, and retries with a newer one if
     *  that fails. Each change also writes a mark, by which find_change() recognises it.
     */
    async_outcome<std::uint64_t> write(coordination_command const& c, std::uint64_t lease)
    {
        bool const any = c.seen == coordination_command::any;
        bool const erase = c.what == coordination_command::kind::erase;
        auto const key = to_base64(c.key);
        auto const mark = to_base64(std::to_string(self_) + '-' + std::to_string(++changes_));
        json::object const put_mark{
            {"request_put", {{"key", to_base64(mark_key)}, {"value", mark}}}};
        for (auto seen = any ? newest_revision_ : c.seen;;) {
            json::object condition_on_key{
                {"key", key}, {"target", "MOD"}, {"mod_revision", std::to_string(seen + any)}};
            if (any)
                condition_on_key["result"] = "LESS";
            json::object change{{"key", key}};
            if (!erase) {
                change["value"] = to_base64(c.value);
                if (lease != 0)
                    change["lease"] = std::to_string(lease);
            }
            json::object const operation{
                {erase ? "request_delete_range" : "request_put", std::move(change)}};
            json::object const read_key{{"request_range", {{"key", key}}}};
            json::object const request{{"compare", json::array{condition_on_key}},
                                       {"success", json::array{operation, put_mark}},
                                       {"failure", json::array{read_key}}};
            auto const reply = co_await call("/v3/kv/txn", request);
            if (reply.ec)
                co_return std::pair(reply.ec == errc::unavailable && reply.may_have_applied
                                        ? error_code(errc::timed_out)
                                        : reply.ec,
                                    std::uint64_t(0));
            auto const& response = first_in(array_in(reply.body, "responses"));
            if (reply.body.contains("succeeded")) {
                auto const& erased = object_in(response, "response_delete_range");
                bool const erased_nothing = erase && number_in(erased, "deleted") == 0;
                if (erased_nothing && reply.may_have_applied && seen != 0)
                    co_return co_await find_erase(key, seen, mark);
                co_return std::pair(error_code(), erased_nothing ? 0 : reply.revision());
            }
            if (reply.may_have_applied) { // An earlier attempt may have changed the key.
                auto const& now = first_in(array_in(object_in(response, "response_range"), "kvs"));
                auto const from = seen == 0 ? number_in(now, "create_revision") : seen + 1;
                auto const [ec, revision] = co_await find_change(key, from, mark);
                if (ec || revision != 0)
                    co_return std::pair(ec, revision);
            }
            if (!any)
                co_return std::pair(error_code(), std::uint64_t(0));
            seen = reply.revision();
        }
    }

    /// The revision of a key's first change from `from` on, if it has this mark; else 0. timed_out:
    /// the history is not available.
    async_outcome<std::uint64_t> find_change(std::string_view key, std::uint64_t from,
                                             std::string_view mark)
    {
        json::object const changed{{"key", key}};
        auto const limit = now() + etcd_.timeout();
        auto const event = co_await next_event(changed, from, [&] { return now() >= limit; });
        auto const revision = number_in(object_in(event.body, "kv"), "mod_revision");
        json::object const then{{"key", to_base64(mark_key)},
                                {"revision", std::to_string(revision)}};
        auto const marks = co_await call("/v3/kv/range", then);
        if (event.ec || revision == 0 || marks.ec) // It may have been compacted.
            co_return std::pair(error_code(errc::timed_out), std::uint64_t(0));
        bool const ours = text_in(first_in(array_in(marks.body, "kvs")), "value") == mark;
        co_return std::pair(error_code(), ours ? revision : 0);
    }

    /// The revision at which an earlier attempt erased a key that is now absent; 0: none did. An
    /// absent key passes the condition too, so a retry succeeds without erasing anything.
    async_outcome<std::uint64_t> find_erase(std::string_view key, std::uint64_t seen,
                                            std::string_view mark)
    {
        json::object const request{{"key", key}, {"revision", std::to_string(seen)}};
        auto const before = co_await call("/v3/kv/range", request);
        if (before.ec)
            co_return std::pair(error_code(errc::timed_out), std::uint64_t(0));
        // The condition protects values that are newer than `seen`.
        if (array_in(before.body, "kvs").empty())
            co_return std::pair(error_code(), std::uint64_t(0));
        co_return co_await find_change(key, seen + 1, mark);
    }

    // -- leases

    /// Etcd counts whole seconds, and its clock may be faster than ours.
    static std::string seconds_of(std::chrono::nanoseconds ttl)
    {
        auto const longer = ttl + ttl / 100;
        return std::to_string(std::chrono::ceil<std::chrono::seconds>(longer).count());
    }

    async_outcome<coordination_lease> acquire(std::string queue, std::string value,
                                              std::chrono::nanoseconds ttl,
                                              waiting<coordination_lease> caller)
    {
        if (auto const refused = check_lease_time(ttl))
            co_return std::pair(refused, coordination_lease());
        for (;;) {
            auto const l = std::make_shared<kept_lease>(executor());
            l->queue = queue;
            l->ttl = ttl;
            l->requested_at = now();
            l->expires_at = l->requested_at + ttl;
            json::object const request{{"TTL", seconds_of(ttl)}};
            auto const granted = co_await call("/v3/lease/grant", request);
            error_code ec = granted.ec;
            auto const etcd_id = l->id = number_in(granted.body, "ID");
            coordination_command queue_entry;
            if (!queue.empty() && !ec) {
                queue_entry.key = queue + '/' + hexadecimal(etcd_id);
                queue_entry.value = value;
                queue_entry.seen = 0;
                auto const [failed, created] = co_await write(queue_entry, etcd_id);
                ec = failed;
                l->id = created;
            }
            if (!ec)
                ec = stopped_by_; // A close may have come after etcd's response.
            if (!ec) {
                l->keeper = weak_from_this();
                auto const held = std::make_shared<held_lease>(world_, l, etcd_id, queue_entry.key);
                held_[l->id] = held;
                start(keep_alive(held));
                if (!queue.empty())
                    ec = co_await wait_for_lock(l, caller);
            }
            if (ec != errc::lease_expired) // Otherwise it joins the queue again.
                co_return std::pair(ec, ec ? coordination_lease() : coordination_lease(l));
        }
    }

    static std::string hexadecimal(std::uint64_t n)
    {
        char text[16];
        auto const end = std::to_chars(text, text + sizeof text, n, 16).ptr;
        return {text, end};
    }

    /// Waits until a lease is first in its queue. lease_expired: it is no longer in the queue.
    asio::awaitable<error_code> wait_for_lock(std::shared_ptr<kept_lease> l,
                                              waiting<coordination_lease> caller)
    {
        auto request = keys_under(l->queue + '/');
        request["max_create_revision"] = std::to_string(l->id);
        request["sort_target"] = "CREATE";
        request["sort_order"] = "DESCEND";
        request["limit"] = 2;
        for (;;) {
            auto const reply = co_await call("/v3/kv/range", request);
            if (reply.ec)
                co_return reply.ec;
            auto const& last = array_in(reply.body, "kvs");
            if (!l->held() || number_in(first_in(last), "create_revision") != l->id)
                co_return errc::lease_expired;
            if (last.size() == 1)
                co_return error_code();
            json::object const before{{"key", text_in(last[1].as_object(), "key")}};
            auto const event = co_await next_event(before, reply.revision() + 1,
                                                   [&] { return caller->empty() || !l->held(); });
            if (caller->empty())
                co_return asio::error::operation_aborted;
            if (event.ec && event.ec != condition::transient)
                co_return event.ec;
        }
    }

    /// Renews a lease until it is released or lost.
    asio::awaitable<void> keep_alive(std::shared_ptr<held_lease> h)
    {
        for (;;) {
            auto l = h->lease.lock();
            if (!l)
                co_return;
            h->timer.expires_at(
                timer_time(world_, (std::min)(l->requested_at + l->ttl / 3, l->expires_at)));
            l.reset();
            error_code cancelled;
            co_await h->timer.async_wait(asio::redirect_error(asio::use_awaitable, cancelled));
            l = h->lease.lock();
            if (!l)
                co_return;
            auto const requested_at = l->requested_at = now();
            auto const deadline = timer_time(world_, l->expires_at);
            l.reset();
            auto const ec = co_await renew(*h, deadline);
            l = h->lease.lock();
            if (!l)
                co_return;
            if (ec == errc::lease_expired || !l->held()) {
                held_.erase(l->id);
                mark_lost(*l);
                co_return;
            }
            if (!ec)
                l->expires_at = requested_at + l->ttl;
        }
    }

    /** Sends one keep-alive.
     *
     *  A member that was frozen may answer although a new leader never saw the renewal. So the
     *  renewal counts only if a majority confirms a later read in the same term.
     */
    asio::awaitable<error_code> renew(held_lease const& h, time_point deadline)
    {
        json::object const lease{{"ID", std::to_string(h.etcd_id)}};
        json::object const read_key{{"key", to_base64(h.key.empty() ? mark_key : h.key)}};
        for (;;) {
            auto const renewed = co_await etcd_.call("/v3/lease/keepalive", lease, deadline);
            if (renewed.ec)
                co_return renewed.ec;
            auto const& result = object_in(renewed.body, "result");
            if (number_in(result, "TTL") == 0)
                co_return errc::lease_expired;
            auto const confirmed = co_await call("/v3/kv/range", read_key, deadline);
            if (confirmed.ec)
                co_return confirmed.ec;
            if (!h.key.empty() && array_in(confirmed.body, "kvs").empty())
                co_return errc::lease_expired;
            if (term_of(result) == term_of(confirmed.body))
                co_return error_code();
            etcd_.fail_over();
        }
    }
    static std::uint64_t term_of(json::object const& reply)
    {
        return number_in(object_in(reply, "header"), "raft_term");
    }

    static void mark_lost(kept_lease& l)
    {
        l.keeper.reset();
        l.expires_at = (time_point::min)();
        l.lost.complete_all({});
    }

    /// Revokes leases one after another. A lease that is not revoked expires.
    asio::awaitable<void> revoke(std::set<std::uint64_t> ids)
    {
        for (auto const id : ids) {
            json::object const lease{{"ID", std::to_string(id)}};
            auto const reply = co_await call("/v3/lease/revoke", lease);
            to_revoke_.erase(id);
            if (reply.ec == errc::unavailable || reply.ec == errc::wrong_cluster)
                co_return; // Each of the others would wait for the same timeout.
        }
    }

    any_world world_;
    etcd_gateway etcd_;
    std::uint64_t self_;                ///< Identifies this process in marks.
    std::uint64_t changes_ = 0;         ///< Numbers its changes in marks.
    std::uint64_t newest_revision_ = 0; ///< The highest revision seen.
    std::map<std::uint64_t, std::shared_ptr<held_lease>> held_; ///< By epoch.
    std::set<std::uint64_t> to_revoke_; ///< Ids of ended leases that are not revoked yet.
    error_code stopped_by_;
    attached<std::list<asio::cancellation_signal>> running_; ///< One for each running coroutine.
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/coordination_lease.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/replicated/detail/coordination/coordination_service.hpp>
#include <perdure/replicated/detail/coordination/etcd_gateway.hpp>
#include <perdure/replicated/detail/coordination/etcd_text.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/spawn_cancellable.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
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
 *
 *  A write takes effect at most once. A condition on its own key cannot ensure that, because an
 *  erased key looks like one that never existed. So each write requires a generation of the mark
 *  key, which is the revision that created it. If an answer is lost, the client erases that key.
 *  This fences off the attempt, and the key's history shows whether it took effect before.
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
        std::chrono::nanoseconds ttl{};
        bool is_lost = false; ///< etcd may still have it, because a new leader extends all leases.
    };

    /// The mark key, as it was last seen.
    struct mark_state {
        std::uint64_t generation = 0; ///< 0: unknown, or the key is absent.
        std::uint64_t revision = 0;   ///< The generation was current at this revision.
        time_point seen_at{};
    };

    /// The progress of a watch on a prefix.
    struct watch_position {
        std::uint64_t revision = 0; ///< The values at this revision are those that the caller has.
        std::uint64_t reread =
            0; ///< The revisions that etcd has read for streams that began there.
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
        run(caller, read_leader(std::move(office)));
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
            start(release(found.mapped()->etcd_id, found.mapped()->ttl));
        }
    }

    void abandon() override { stop(asio::error::operation_aborted); }

    /// Releases this process's leases, and ends all waiting operations.
    void close(waiting<> const& caller)
    {
        if (!stopped_by_) // It would cancel an earlier close too.
            stop(errc::closed);
        start(revoke_all(granted_),
              [caller](std::exception_ptr const&) { caller->complete_all({}); });
    }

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
        detail::spawn_cancellable(
            executor(), std::move(work), at->slot(),
            [self = shared_from_this(), at, done = std::move(done)](std::exception_ptr const& e) {
                auto* const all = self->running_.get();
                if (all && !self->stopped_by_)
                    all->erase(at);
                done(e);
            });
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
        auto const outcome = co_await std::move(work);
        auto const& [ec, result] = outcome;
        caller->complete_all(ec, result);
    }

    void stop(error_code ec)
    {
        if (!stopped_by_)
            stopped_by_ = ec;
        for (auto const& [epoch, h] : std::exchange(held_, {}))
            if (auto const l = h->lease.lock()) {
                l->keeper.reset();
                mark_lost(*l);
            }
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
                                        time_point deadline, etcd_gateway::retry_rule rule = {})
    {
        auto const newest = newest_revision_;
        auto reply = co_await etcd_.call(path, request, deadline, rule);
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

    async_outcome<coordinated_value> read_leader(std::string office)
    {
        auto const read = co_await read_queue(office, 0);
        auto const& [ec, first] = read;
        co_return std::pair(ec, first.values.empty() ? coordinated_value() : first.values[0]);
    }

    /** Reads the place with this epoch in a lock's queue, and the one before it. With 0, it reads
     *  the first place. The `lease` of each value is its epoch.
     *
     *  Settings and other locks may have keys below the same name, and are skipped.
     */
    async_outcome<coordinated_values> read_queue(std::string const& queue, std::uint64_t epoch)
    {
        std::size_t const wanted = epoch == 0 ? 1 : 2;
        auto request = keys_under(queue + '/');
        request["max_create_revision"] = std::to_string(epoch);
        request["sort_target"] = "CREATE";
        // Without an order, etcd applies the limit before it sorts.
        request["sort_order"] = epoch == 0 ? "ASCEND" : "DESCEND";
        for (auto limit = wanted;; limit *= 16) {
            request["limit"] = limit;
            auto const reply = co_await call("/v3/kv/range", request);
            auto const& found = array_in(reply.body, "kvs");
            coordinated_values places{reply.revision(), {}};
            for (auto const& kv : found) {
                auto v = value_of(kv.as_object());
                if (v.lease == 0 || v.key != etcd_queue_key(queue, v.lease))
                    continue;
                v.lease = number_in(kv.as_object(), "create_revision");
                if (places.values.size() != wanted)
                    places.values.push_back(std::move(v));
            }
            if (reply.ec || places.values.size() == wanted || found.size() < limit)
                co_return std::pair(reply.ec, places);
        }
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
                auto const ec = co_await wait_for_change(keys, after, caller);
                if (ec)
                    co_return std::pair(ec, coordinated_values());
            }
            auto const reply = co_await call("/v3/kv/range", keys);
            coordinated_values now{reply.revision(), {}};
            for (auto const& kv : array_in(reply.body, "kvs"))
                if (auto v = value_of(kv.as_object()); v.key != etcd_marks::key)
                    now.values.push_back(std::move(v));
            if (after == 0 || (reply.ec ? reply.ec != condition::transient : now.revision > after))
                co_return std::pair(reply.ec, now);
        }
    }

    /// Waits until one of the keys changes after a revision, or etcd compacts unread history.
    asio::awaitable<error_code> wait_for_change(json::object const& keys, std::uint64_t after,
                                                waiting<coordinated_values> caller)
    {
        auto const is_new = changed_after(after);
        auto const give_up = [&] { return caller->empty(); };
        for (watch_position at{after};;) {
            // Older etcds silently drop an erasure at the very revision of a compaction (their
            // issue 18089). A watch that starts one revision early reports that compaction.
            auto const event = co_await next_event(keys, at.revision, is_new, give_up, false);
            if (event.ec != condition::transient || give_up())
                co_return event.ec;
            auto const ec = co_await probe(keys);
            if (ec && ec != condition::transient)
                co_return ec;
            if (!ec && event.ec == errc::timed_out && event.created_at > at.revision)
                co_await advance(keys, at, event.created_at);
        }
    }

    /** Moves a quiet watch to a later revision, so that etcd does not read that history again.
     *
     *  Silence is no proof, because the stream may have died. Neither is a progress notification,
     *  which older etcds send ahead of events. But if no key is newer and their number is the same,
     *  none was changed, added or erased.
     */
    asio::awaitable<void> advance(json::object const& keys, watch_position& at, std::uint64_t to)
    {
        auto request = keys;
        request["revision"] = std::to_string(at.revision);
        request["count_only"] = true;
        auto const before = co_await call("/v3/kv/range", request);
        auto const count = number_in(before.body, "count");
        // etcd reads all the keys for the proof, so that waits until the history has cost as much.
        at.reread += to - at.revision;
        if (before.ec || at.reread < count)
            co_return;
        request = keys;
        request["revision"] = std::to_string(to);
        request["min_mod_revision"] = std::to_string(at.revision + 1); // The count ignores filters.
        request["keys_only"] = true;
        request["limit"] = 1;
        auto const newer = co_await call("/v3/kv/range", request);
        if (!newer.ec && array_in(newer.body, "kvs").empty() &&
            number_in(newer.body, "count") == count)
            at = {to, 0};
    }

    static etcd_gateway::event_filter changed_after(std::uint64_t revision)
    {
        return
            [revision](json::object const& kv) { return number_in(kv, "mod_revision") > revision; };
    }

    /// As etcd_gateway::next_event, but retries transient errors until `give_up` returns true.
    /// @param retries  If false, it returns the first transient error.
    template <class GiveUp>
    asio::awaitable<etcd_response> next_event(json::object const& keys, std::uint64_t from,
                                              etcd_gateway::event_filter const& wanted,
                                              GiveUp give_up, bool retries = true)
    {
        std::function<bool()> const is_abandoned = give_up;
        for (bool refused = false;;) {
            auto event = co_await etcd_.next_event(keys, from, wanted, is_abandoned);
            bool const was_refused =
                std::exchange(refused, event.ec == boost::system::errc::permission_denied ||
                                           etcd_gateway::is_member_specific(event.ec));
            if (event.ec == condition::transient ? !retries || give_up() : !refused || was_refused)
                co_return event;
            // The member may be partitioned or broken, or the token may have expired. The probe
            // finds a member that works, and renews the token.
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
        if (held == held_.end() || held->second->is_lost)
            co_return std::pair(error_code(errc::lease_expired), std::uint64_t(0));
        co_return co_await write(c, held->second->etcd_id);
    }

    /// Repeats an attempt only after proof that it has no effect.
    async_outcome<std::uint64_t> write(coordination_command const& c, std::uint64_t lease)
    {
        auto const deadline = world_.now() + etcd_.timeout();
        auto const mark = to_base64(std::to_string(self_) + '-' + std::to_string(++changes_));
        etcd_gateway::retry_rule rule{.at_most_once = true, .doublings = 0};
        while (world_.now() < deadline) {
            // The history after an old revision would be long, or compacted.
            if (marks_.generation == 0 || now() - marks_.seen_at > std::chrono::seconds(1)) {
                auto const ec = co_await read_marks(deadline);
                if (ec)
                    co_return std::pair(ec, std::uint64_t(0));
                continue;
            }
            auto const before = marks_;
            auto const request = etcd_marks::write_request(c, lease, mark, before.generation);
            auto const reply = co_await call("/v3/kv/txn", request, deadline, rule);
            if (reply.may_have_applied) {
                auto const found = co_await fence_and_find(mark, before, deadline);
                auto const& [ec, revision] = found;
                if (ec || revision != 0)
                    co_return std::pair(ec, revision);
                ++rule.doublings;
                continue;
            }
            if (reply.ec)
                co_return std::pair(reply.ec, std::uint64_t(0));
            bool const succeeded = reply.body.contains("succeeded");
            auto const& read = first_in(array_in(reply.body, "responses"));
            auto const generation =
                succeeded ? before.generation
                          : etcd_marks::generation_in(object_in(read, "response_range"));
            saw_marks(generation, reply.revision());
            if (generation == before.generation)
                co_return std::pair(error_code(), succeeded ? reply.revision() : 0);
        }
        co_return std::pair(error_code(errc::unavailable), std::uint64_t(0));
    }

    // -- marks

    void saw_marks(std::uint64_t generation, std::uint64_t revision)
    {
        if (revision >= marks_.revision) // Responses may overtake each other.
            marks_ = {generation, revision, now()};
    }

    /// Reads the mark key, and creates it if it is absent.
    asio::awaitable<error_code> read_marks(time_point deadline)
    {
        auto const key = etcd_marks::range();
        auto const read = co_await call("/v3/kv/range", key, deadline);
        if (read.ec)
            co_return read.ec;
        saw_marks(etcd_marks::generation_in(read.body), read.revision());
        if (marks_.generation != 0)
            co_return error_code();
        json::object const create{{"compare", json::array{etcd_marks::has_generation(0)}},
                                  {"success", json::array{etcd_marks::operation("request_put")}}};
        auto const created = co_await call("/v3/kv/txn", create, deadline);
        if (!created.ec && created.body.contains("succeeded"))
            saw_marks(created.revision(), created.revision());
        co_return created.ec;
    }

    /// Ends a generation. Returns the revision at which it got this mark, or 0 if it never did.
    /// timed_out: etcd is silent, or has compacted that history.
    async_outcome<std::uint64_t> fence_and_find(std::string const& mark, mark_state before,
                                                time_point deadline)
    {
        auto const unknown = std::pair(error_code(errc::timed_out), std::uint64_t(0));
        json::object const fence{
            {"compare", json::array{etcd_marks::has_generation(before.generation)}},
            {"success", json::array{etcd_marks::operation("request_delete_range")}}};
        auto const fenced = co_await call("/v3/kv/txn", fence, deadline);
        if (fenced.ec)
            co_return unknown;
        if (marks_.generation == before.generation)
            saw_marks(0, fenced.revision());
        etcd_gateway::event_filter const is_proof = [&](json::object const& kv) {
            return text_in(kv, "value") == mark ||
                   number_in(kv, "create_revision") != before.generation;
        };
        auto const key = etcd_marks::range();
        auto const event = co_await next_event(key, before.revision + 1, is_proof,
                                               [&] { return world_.now() >= deadline; });
        if (event.ec || event.body.empty())
            co_return unknown;
        bool const applied = text_in(event.body, "value") == mark;
        co_return std::pair(error_code(), applied ? number_in(event.body, "mod_revision") : 0);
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
            if (!ec)
                granted_.insert(etcd_id);
            coordination_command queue_entry;
            if (!queue.empty() && !ec) {
                queue_entry.key = etcd_queue_key(queue, etcd_id);
                queue_entry.value = value;
                queue_entry.seen = 0;
                auto const written = co_await write(queue_entry, etcd_id);
                auto const& [failed, created] = written;
                ec = failed;
                l->id = created;
            }
            if (!ec)
                ec = stopped_by_; // A close may have come after etcd's response.
            if (!ec) {
                l->keeper = weak_from_this();
                auto const held = std::make_shared<held_lease>(world_, l, etcd_id, queue_entry.key);
                held->ttl = ttl;
                held_[l->id] = held;
                start(keep_alive(held));
                if (!queue.empty())
                    ec = co_await wait_for_lock(l, caller);
            } else if (!granted.ec && !stopped_by_) {
                start(release(etcd_id, ttl)); // Its key may be in the queue.
            }
            if (ec != errc::lease_expired || caller->empty()) // Otherwise it joins the queue again.
                co_return std::pair(ec, ec ? coordination_lease() : coordination_lease(l));
        }
    }

    /// Waits until a lease is first in its queue. lease_expired: it is no longer in the queue.
    asio::awaitable<error_code> wait_for_lock(std::shared_ptr<kept_lease> l,
                                              waiting<coordination_lease> caller)
    {
        for (bool has_waited = false;; has_waited = true) {
            auto const read = co_await read_queue(l->queue, l->id);
            auto const& [ec, places] = read;
            if (ec == condition::transient && has_waited && l->held() && !caller->empty())
                continue;
            if (ec)
                co_return ec;
            if (!l->held() || places.values.empty() || places.values[0].lease != l->id)
                co_return errc::lease_expired;
            if (places.values.size() == 1)
                co_return error_code();
            json::object const before{{"key", to_base64(places.values[1].key)}};
            auto const is_new = changed_after(places.revision);
            // A watch can miss an erasure, so the queue is read again whenever one times out.
            auto const give_up = [&] { return caller->empty(); };
            auto const event =
                co_await next_event(before, places.revision + 1, is_new, give_up, false);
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
                h->is_lost = true;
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
        json::object const read_key{{"key", to_base64(h.key.empty() ? etcd_marks::key : h.key)}};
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
        l.expires_at = (time_point::min)();
        l.lost.complete_all({});
    }

    /// Returns whether our etcd has answered.
    asio::awaitable<bool> revoke(std::uint64_t id)
    {
        json::object const lease{{"ID", std::to_string(id)}};
        auto const reply = co_await call("/v3/lease/revoke", lease);
        co_return reply.ec != errc::unavailable&& reply.ec != errc::wrong_cluster;
    }

    /// Tries to revoke a lease until it would have expired anyway.
    asio::awaitable<void> release(std::uint64_t id, std::chrono::nanoseconds ttl)
    {
        for (auto const until = now() + ttl;;) {
            bool const answered = co_await revoke(id);
            if (answered || now() >= until)
                break;
            co_await etcd_.sleep_for(std::chrono::milliseconds(100));
        }
        granted_.erase(id);
    }

    /// Revokes leases one after another. A lease that is not revoked expires.
    asio::awaitable<void> revoke_all(std::set<std::uint64_t> ids)
    {
        for (auto const id : ids) {
            bool const answered = co_await revoke(id);
            granted_.erase(id);
            if (!answered)
                co_return; // Each of the others would wait for the same timeout.
        }
    }

    any_world world_;
    etcd_gateway etcd_;
    std::uint64_t self_;                ///< Identifies this process in marks.
    std::uint64_t changes_ = 0;         ///< Numbers its changes in marks.
    std::uint64_t newest_revision_ = 0; ///< The highest revision seen.
    mark_state marks_;
    std::map<std::uint64_t, std::shared_ptr<held_lease>> held_; ///< By epoch.
    std::set<std::uint64_t> granted_; ///< etcd's ids of the leases that are not revoked yet.
    error_code stopped_by_;
    attached<std::list<asio::cancellation_signal>> running_; ///< One for each running coroutine.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

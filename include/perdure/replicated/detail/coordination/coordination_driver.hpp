// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_DRIVER_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_DRIVER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/replicated/detail/coordination/coordination_engine.hpp>
#include <perdure/replicated/detail/group/make_replicated_engine.hpp>
#include <perdure/world/detail/deadline_heap.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Renews the leases of this process, expires those of others, and notifies watchers of changes.
 *
 *  For its holder, a lease ends one time to live after the holder requested its last successful
 *  renewal, by the holder's clock. The leader expires it one time to live plus the clock drift
 *  after the leader saw that renewal, by the leader's clock. That is always later, despite delays
 *  and frozen processes. The expiring command names the renewals that the leader saw, and has no
 *  effect if another one has arrived.
 *
 *  The same holds on every member. The leader may have closed this state and kept the group, so
 *  the others expire a lease too, half a time to live later.
 *
 *  Invariants:
 *  1. A holder trusts a lease for at most one time to live after it requested the last renewal.
 *  2. Only leases of this process are renewed.
 *  3. One chain of handlers sends the queued replies.
 *  4. One command expires leases at a time, unless it had to be split.
 */
template <class World>
class coordination_driver final : public coordination_engine,
                                  public driver<coordination_driver<World>, World> {
    using base = driver<coordination_driver, World>;
    using base::executor_, base::on_loop, base::world_;
    using codec = archive_command_codec<coordination_command>;
    using kind = coordination_command::kind;

public:
    coordination_driver(World const& world, replicated_engine group)
        : base(world),
          self_(group.group->options().self),
          drift_factor_(1 + group.group->options().consensus.clock_drift),
          group_(std::move(group)),
          timer_(world_)
    {
    }

    void begin()
    {
        group_.state->on_change(on_loop([this](error_code ec) { ec ? stop(ec) : on_change(); }));
    }

    replicated_engine const& group() const noexcept override { return group_; }
    bool has_ended() const noexcept { return stopped_by_.failed(); }
    asio::any_io_executor executor() const override { return executor_; }
    time_point now() const override { return world_.now_with_suspend(); }

    void get(std::string key, waiting<coordinated_value> caller) override
    {
        read([this, key = std::move(key)] { return state().get(key); }, std::move(caller));
    }
    void elected(std::string office, waiting<coordinated_value> caller) override
    {
        read([this, office = std::move(office)] { return state().first_in(office); },
             std::move(caller));
    }

    void change(coordination_command c, waiting<std::uint64_t> caller) override
    {
        execute(std::move(c), [caller](error_code ec, coordination_result const& r) {
            caller->complete_all(!ec && !r.ended.empty() ? errc::lease_expired : ec, r.revision);
        });
    }

    void watch(std::string prefix, std::uint64_t after, waiting<coordinated_values> caller) override
    {
        if (after == 0)
            return group_.state->when_current(
                [this, prefix = std::move(prefix), caller = std::move(caller)](error_code ec) {
                    if (ec)
                        caller->complete_all(ec, {});
                    else
                        queue_reply(prefix, caller);
                });
        if (stopped_by_)
            return caller->complete_all(stopped_by_, {});
        bool missed = false;
        if (!state().changes_after(
                after, [&](std::string const& key) { missed = missed || key.starts_with(prefix); }))
            missed = true;
        if (missed)
            return queue_reply(prefix, caller);
        // Cancelled watches are removed in bulk, which keeps the amortised cost constant.
        if (watches_.size() >= cleanup_size_) {
            std::erase_if(watches_, [](auto const& w) { return w.second.caller->empty(); });
            cleanup_size_ = 2 * watches_.size() + 64;
        }
        watches_.emplace(std::move(prefix), watch_entry{after, std::move(caller)});
    }

    void lease(std::string queue, std::string value, std::chrono::nanoseconds ttl,
               waiting<coordination_lease> caller) override
    {
        if (auto const ec = check_lease_time(ttl))
            return caller->complete_all(ec, {});
        drop_cancelled_waiters();
        coordination_command c;
        c.what = kind::grant;
        c.key = queue;
        c.value = value;
        c.ttl = static_cast<std::uint64_t>(ttl.count());
        auto const requested_at = now();
        // Only the result names the lease, and a close must end it.
        bool const delays_close = !stopped_by_;
        if (delays_close)
            group_.state->host().delay_close();
        execute(std::move(c), [self = this->shared_from_this(), queue = std::move(queue),
                               value = std::move(value), ttl, requested_at, delays_close,
                               caller](error_code ec, coordination_result const& r) mutable {
            if (!ec && self->stopped_by_ == errc::closed)
                self->end_at_close({.what = kind::end, .leases = {{r.revision, 0}}});
            if (delays_close)
                self->group_.state->host().resume_close();
            if (!ec)
                ec = self->stopped_by_;
            if (ec)
                return caller->complete_all(ec, {}); // Any other granted lease expires.
            auto const l = std::make_shared<kept_lease>(self->executor_);
            l->keeper = self;
            l->id = r.revision;
            l->queue = queue;
            l->ttl = ttl;
            l->expires_at = requested_at + ttl;
            l->requested_at = requested_at;
            self->own_leases_[l->id] = l;
            self->renewals_.set(l->id, requested_at + ttl / 3);
            self->set_timer();
            if (queue.empty())
                return caller->complete_all({}, coordination_lease(l));
            self->lock_waiters_[l->id] = {l, std::move(value), caller};
            self->grant_lock(queue);
        });
    }

    void end(std::uint64_t id) override
    {
        own_leases_.erase(id);
        renewals_.erase(id);
        coordination_command c;
        c.what = kind::end;
        c.leases[id] = 0;
        execute(std::move(c),
                [self = this->shared_from_this(), id](error_code ec, coordination_result const&) {
                    if (ec != condition::transient)
                        return;
                    // Otherwise others would wait for the lease's whole time.
                    self->releases_.set(id, self->now() + retry_delay_max);
                    self->set_timer();
                });
    }

    void abandon() override
    {
        group_.state->on_change(nullptr);
        group_.state->abandon();
        stop(asio::error::operation_aborted);
    }

private:
    static constexpr std::chrono::nanoseconds retry_delay_max = std::chrono::seconds(1);

    struct watch_entry {
        std::uint64_t after;
        waiting<coordinated_values> caller;
    };

    /// A caller that waits for a lock.
    struct lock_waiter {
        std::shared_ptr<kept_lease> lease;
        std::string value;
        waiting<coordination_lease> caller;
    };

    using watch_map = std::multimap<std::string, watch_entry, std::less<>>;

    /// This member has seen this number of a lease's renewals since this time.
    struct observed_renewals {
        std::uint64_t renewals;
        time_point since;
    };

    coordination_state const& state() const noexcept
    {
        return static_cast<state_of<coordination_state> const&>(group_.state->state()).value;
    }

    /// Completes with the result of `f` once the state is current (a linearizable read).
    template <class F, class Result>
    void read(F f, waiting<Result> caller)
    {
        group_.state->query(0, [f = std::move(f), caller = std::move(caller)](error_code ec) {
            caller->complete_all(ec, ec ? Result() : f());
        });
    }

    template <class F>
    auto& waiter_for(coordination_command& c, F f)
    {
        return make_waiter<waiting_command<coordination_state, coordination_command, codec>>(
            asio::bind_executor(executor_, std::move(f)), executor_, &c);
    }
    template <class F>
    void execute(coordination_command c, F f)
    {
        auto& waiting = waiter_for(c, std::move(f));
        group_.state->execute(waiting, waiting, nullptr);
    }
    /// Ends leases of this process, so that others need not wait for them to expire.
    void end_at_close(coordination_command c)
    {
        auto& waiting = waiter_for(c, [](error_code, coordination_result const&) {});
        group_.state->execute_last(waiting, waiting);
    }

    /// Renews or expires leases. A command that is too large for the group is split in halves.
    void execute_in_parts(coordination_command c, time_point requested_at)
    {
        bool const expires = c.what == kind::expire;
        auto done = [self = this->shared_from_this(), c,
                     requested_at](error_code ec, coordination_result const& r) mutable {
            if (c.what == kind::expire)
                --self->expiries_under_way_;
            if (!ec && c.what == kind::renew)
                self->on_renewed(c, requested_at, r);
            if (ec == condition::transient && c.what == kind::renew)
                self->renew_soon(c, requested_at);
            if (ec != errc::too_large || c.leases.size() < 2 || self->stopped_by_) {
                if (c.what == kind::expire)
                    self->send_expiries();
                return; // After other errors, the timer repeats it.
            }
            coordination_command half;
            half.what = c.what;
            while (half.leases.size() < c.leases.size())
                half.leases.insert(c.leases.extract(c.leases.begin()));
            self->execute_in_parts(std::move(half), requested_at);
            self->execute_in_parts(std::move(c), requested_at);
        };
        execute(std::move(c), std::move(done));
        if (expires) // After an exception, no handler would count it down.
            ++expiries_under_way_;
    }

    void on_change()
    {
        if (!state().changes_after(notified_revision_,
                                   [this](std::string const& key) { key_changed(key); }))
            all_changed();
        notified_revision_ = state().revision();
        track_new_leases();
        set_timer();
    }

    void stop(error_code ec)
    {
        BOOST_ASSERT(ec);
        stopped_by_ = ec;
        timer_.cancel();
        coordination_command c;
        c.what = kind::end;
        for (auto const& [id, weak] : std::exchange(own_leases_, {}))
            if (auto const l = weak.lock()) {
                c.leases[id] = 0;
                l->keeper.reset();
                mark_lost(*l);
            }
        if (ec == errc::closed && !c.leases.empty())
            end_at_close(std::move(c));
        for (auto const& [prefix, w] : std::exchange(watches_, {}))
            w.caller->complete_all(ec, {});
        for (auto const& [id, q] : std::exchange(lock_waiters_, {}))
            q.caller->complete_all(ec, {});
        if (ec == asio::error::operation_aborted)
            replies_.clear();
    }

    // -- watches

    /// Queues a reply with all values under a prefix. Each reply is a copy, so they go out one per
    /// turn of the loop.
    void queue_reply(std::string prefix, waiting<coordinated_values> caller)
    {
        replies_.emplace_back(std::move(prefix), std::move(caller));
        if (!std::exchange(is_replying_, true))
            send_next_reply();
    }
    void send_next_reply()
    {
        BOOST_ASSERT(is_replying_);
        while (!replies_.empty() && replies_.front().second->empty())
            replies_.pop_front(); // Its wait was cancelled.
        is_replying_ = !replies_.empty();
        if (!is_replying_)
            return;
        auto const [prefix, caller] = std::move(replies_.front());
        replies_.pop_front();
        caller->complete_front({}, state().list(prefix));
        run_on(executor_, [self = this->shared_from_this()] { self->send_next_reply(); });
    }

    /// Handles a changed key. Notifies the watchers of its prefixes, and the next holder if the key
    /// is in a lock's queue.
    void key_changed(std::string_view key)
    {
        for (std::size_t length = 0; length <= key.size(); ++length) {
            auto const [begin, end] = watches_.equal_range(key.substr(0, length));
            fire_watches(begin, end);
        }
        grant_lock(std::string(coordination_state::queue_of(key)));
    }
    void all_changed()
    {
        fire_watches(watches_.begin(), watches_.end());
        std::set<std::string> queues;
        for (auto const& [id, q] : lock_waiters_)
            queues.insert(q.lease->queue);
        for (auto const& queue : queues)
            grant_lock(queue);
    }
    void fire_watches(watch_map::iterator at, watch_map::iterator end)
    {
        while (at != end) {
            if (state().revision() <= at->second.after) { // This member lags behind the caller.
                ++at;
                continue;
            }
            queue_reply(at->first, std::move(at->second.caller));
            at = watches_.erase(at);
        }
    }

    // -- locks

    /// Grants a lock to the first lease in its queue, if that lease's caller waits in this process.
    void grant_lock(std::string const& queue)
    {
        if (lock_waiters_.empty())
            return;
        if (auto const at = lock_waiters_.find(state().first_in(queue).lease);
            at != lock_waiters_.end() && at->second.lease->held()) {
            auto const q = std::move(at->second);
            lock_waiters_.erase(at);
            // If the wait was cancelled, this releases the lock.
            q.caller->complete_all({}, coordination_lease(q.lease));
        }
    }

    /// Each place in a queue delays the next holder by a commit, so repeated attempts with a timeout
    /// must not leave many. A pass waits until the waiters have doubled, which amortises its cost.
    void drop_cancelled_waiters()
    {
        if (lock_waiters_.size() <= 2 * fewest_waiters_) {
            fewest_waiters_ = (std::min)(fewest_waiters_, lock_waiters_.size());
            return;
        }
        std::vector<std::shared_ptr<kept_lease>> dropped; // They end after the loop over the map.
        std::erase_if(lock_waiters_, [&dropped](auto const& q) {
            if (q.second.caller->empty())
                dropped.push_back(q.second.lease);
            return q.second.caller->empty();
        });
        fewest_waiters_ = lock_waiters_.size();
    }

    static void mark_lost(kept_lease& l)
    {
        l.expires_at = (time_point::min)();
        l.lost.complete_all({});
    }

    // -- renewal and expiry

    void on_timer()
    {
        auto const at = now();
        BOOST_ASSERT(stopped_by_ || renewals_.size() <= own_leases_.size());
        renew(at);
        expire(at);
        while (auto const id = releases_.take(at).value_or(0))
            if (state().leases().contains(id))
                end(id);
        set_timer();
    }

    void set_timer()
    {
        auto const next = timer_time(
            world_, (std::min)({renewals_.next(), releases_.next(), expiry_checks_.next()}));
        if (stopped_by_ || next >= timer_at_)
            return;
        timer_at_ = next;
        this->set(timer_, next - world_.now(), [this] {
            timer_at_ = (time_point::max)();
            on_timer();
        });
    }

    void renew(time_point at)
    {
        coordination_command c;
        c.what = kind::renew;
        std::vector<std::shared_ptr<kept_lease>> renewed;
        // Leases that are due soon join the first that is due, so that one command renews them all.
        auto by = at;
        while (auto const id = renewals_.take(by).value_or(0)) {
            auto const l = own_leases_.at(id).lock();
            auto const q = lock_waiters_.find(id);
            if (q != lock_waiters_.end() && q->second.caller->empty()) {
                lock_waiters_.erase(q); // Its wait was cancelled.
            } else if (!l || at >= l->expires_at) {
                own_leases_.erase(id);
                if (l)
                    on_own_lease_expired(*l);
            } else {
                by = (std::max)(by, at + l->ttl / 12);
                BOOST_ASSERT(l->id == id && l->expires_at <= l->requested_at + l->ttl);
                l->requested_at = at;
                c.leases[id] = 0;
                renewed.push_back(l);
            }
        }
        for (auto const& l : renewed)
            renewals_.set(l->id, (std::min)(l->expires_at, at + l->ttl / 3));
        if (!c.leases.empty())
            execute_in_parts(std::move(c), at);
    }

    /// Repeats a failed renewal, because only two regular ones fit into a time to live.
    void renew_soon(coordination_command const& failed, time_point requested_at)
    {
        for (auto const& [id, unused] : failed.leases)
            if (auto const l = own_lease(id); l && l->requested_at == requested_at)
                renewals_.set(id, (std::min)({(std::max)(l->expires_at, requested_at),
                                              requested_at + l->ttl / 3,
                                              now() + (std::min)(l->ttl / 24, retry_delay_max)}));
        set_timer();
    }

    /// Null if the lease was released or lost.
    std::shared_ptr<kept_lease> own_lease(std::uint64_t id) const
    {
        auto const kept = own_leases_.find(id);
        return kept == own_leases_.end() ? nullptr : kept->second.lock();
    }

    void on_renewed(coordination_command const& c, time_point requested_at,
                    coordination_result const& r)
    {
        for (auto const& [id, unused] : c.leases) {
            auto const l = own_lease(id);
            if (!l)
                continue;
            // A holder may have seen that its lease is over, and would never release it.
            bool const is_lost =
                r.ended.contains(id) || (!l->held() && !lock_waiters_.contains(id));
            l->expires_at =
                is_lost ? (time_point::min)() : (std::max)(l->expires_at, requested_at + l->ttl);
            if (is_lost)
                renewals_.set(id, requested_at);
            else if (lock_waiters_.contains(id))
                grant_lock(l->queue); // It may have become first while its lease was overdue.
        }
        set_timer();
    }

    /// Handles a lease of this process that has expired. If its caller still waits for a lock, it
    /// joins the queue again with a new lease.
    void on_own_lease_expired(kept_lease& l)
    {
        mark_lost(l);
        if (auto const q = lock_waiters_.extract(l.id))
            lease(l.queue, q.mapped().value, l.ttl, q.mapped().caller);
    }

    void expire(time_point at)
    {
        auto const leader = group_.group->status().leader;
        while (auto const id = expiry_checks_.take(at).value_or(0))
            if (auto const l = state().leases().find(id); l != state().leases().end())
                check_expiry(id, l->second, at, leader);
            else
                observed_.erase(id);
        send_expiries();
    }

    /// A command that has timed out still waits in the group. With one for each lease, the
    /// repetitions would slow the group until none finished in time.
    void send_expiries()
    {
        if (expiries_under_way_ != 0 || stopped_by_)
            return;
        coordination_command c;
        c.what = kind::expire;
        for (auto const& [id, renewals] : std::exchange(overdue_, {}))
            if (state().leases().contains(id))
                c.leases[id] = renewals;
        if (!c.leases.empty())
            execute_in_parts(std::move(c), now());
    }

    void track_new_leases()
    {
        auto const& all = state().leases();
        auto l = all.upper_bound(newest_lease_); // Ids grow.
        if (l == all.end())
            return;
        auto const leader = group_.group->status().leader;
        for (auto const at = now(); l != all.end(); ++l) {
            check_expiry(l->first, l->second, at, leader);
            newest_lease_ = l->first;
        }
        if (expiry_checks_.size() > 2 * all.size() + 64) { // Drops leases that ended early.
            auto const gone = [&](std::uint64_t id) { return !all.contains(id); };
            expiry_checks_.erase_if(gone);
            std::erase_if(observed_, [&](auto const& s) { return gone(s.first); });
        }
    }

    /// While there is a leader, measures the time since a lease was last renewed, and notes the lease
    /// as overdue once it has expired.
    void check_expiry(std::uint64_t id, coordination_state::lease const& l, time_point at,
                      member_id leader)
    {
        std::chrono::nanoseconds const ttl(l.ttl);
        auto next = at + ttl / 4;
        if (leader != 0) {
            auto& seen = observed_.try_emplace(id, observed_renewals{l.renewals, at}).first->second;
            if (seen.renewals != l.renewals)
                seen = {l.renewals, at};
            auto timeout = std::chrono::ceil<std::chrono::nanoseconds>(ttl * drift_factor_);
            if (leader != self_)
                timeout += ttl / 2;
            if (at >= seen.since + timeout) {
                overdue_[id] = l.renewals;
                seen.since = at; // Repeats the command later if it has no effect.
            }
            next = (std::min)(next, seen.since + timeout);
        } else {
            observed_.erase(id);
            overdue_.erase(id);
        }
        expiry_checks_.set(id, (std::max)(next, at + std::chrono::milliseconds(1)));
    }

    member_id self_;
    double drift_factor_; ///< Stretches a time to live, because this clock may be fast.
    replicated_engine group_;
    alarm<World> timer_;
    time_point timer_at_ = (time_point::max)();
    error_code stopped_by_;

    std::uint64_t notified_revision_ = 0; ///< The revision of the last change that was handled.
    watch_map watches_;                   ///< By prefix.
    std::size_t cleanup_size_ = 64;       ///< At this size, cancelled watches are dropped.
    /// The watches that are due, with their prefixes.
    std::deque<std::pair<std::string, waiting<coordinated_values>>> replies_;
    bool is_replying_ = false;

    std::map<std::uint64_t, std::weak_ptr<kept_lease>> own_leases_; ///< This process's, by id.
    sparse_deadline_heap renewals_;                                 ///< When to renew them.
    sparse_deadline_heap releases_;                     ///< When to repeat failed releases.
    std::map<std::uint64_t, lock_waiter> lock_waiters_; ///< By the id of the lease.
    std::size_t fewest_waiters_ = 0;                    ///< Since cancelled ones were dropped.

    std::uint64_t newest_lease_ = 0;                      ///< The highest id that expiry has seen.
    sparse_deadline_heap expiry_checks_;                  ///< When to check each lease next.
    std::map<std::uint64_t, observed_renewals> observed_; ///< By the id of the lease.
    std::map<std::uint64_t, std::uint64_t> overdue_;      ///< Unsent expiries: the renewals, by id.
    std::size_t expiries_under_way_ = 0;
};

template <class World>
std::shared_ptr<coordination_engine> begin_coordination(World const& world, replicated_engine group)
{
    auto const made = std::make_shared<coordination_driver<World>>(world, std::move(group));
    made->begin();
    return made;
}

inline durable_types types_of_coordination()
{
    return types_of<coordination_state, coordination_command,
                    archive_command_codec<coordination_command>>();
}

template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_options& options)
{
    if (options.storage.type.empty()) // Programs of another type then refuse the files.
        options.storage.type = "perdure coordination/1";
    return begin_coordination(world,
                              make_replicated_engine(world, options, types_of_coordination()));
}

template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_engine const& group,
                                                              std::string const& name)
{
    return begin_coordination(world, make_named_state(world, group, name, types_of_coordination()));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

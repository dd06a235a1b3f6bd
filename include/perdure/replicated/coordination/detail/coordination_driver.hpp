// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_DETAIL_COORDINATION_DRIVER_HPP
#define PERDURE_REPLICATED_COORDINATION_DETAIL_COORDINATION_DRIVER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/replicated/coordination/coordination_state.hpp>
#include <perdure/replicated/coordination/detail/coordination_engine.hpp>
#include <perdure/replicated/coordination/detail/due_times.hpp>
#include <perdure/replicated/group/detail/make_replicated_engine.hpp>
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
 *  Invariants:
 *  1. A holder trusts a lease for at most one time to live after it last asked.
 *  2. Only leases of this process are renewed.
 *  3. One chain of handlers sends the queued replies.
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
          patience_for_clocks_(1 + group.group->options().consensus.clock_drift),
          group_(std::move(group)),
          timer_(world_)
    {
    }

    void begin()
    {
        group_.state->on_change(on_loop([this](error_code ec) { ec ? stop(ec) : changed(); }));
    }

    replicated_engine const& group() const noexcept override { return group_; }
    bool has_ended() const noexcept { return stopped_by_.failed(); }
    asio::any_io_executor executor() const override { return executor_; }
    time_point now() const override { return world_.now_with_suspend(); }

    void get(std::string key, waiting<coordinated_value> who) override
    {
        look_up([this, key = std::move(key)] { return state().get(key); }, std::move(who));
    }
    void elected(std::string office, waiting<coordinated_value> who) override
    {
        look_up([this, office = std::move(office)] { return state().first_in(office); },
                std::move(who));
    }

    void change(coordination_command c, waiting<std::uint64_t> who) override
    {
        execute(std::move(c), [who](error_code ec, coordination_result const& r) {
            who->complete_all(!ec && !r.ended.empty() ? errc::lease_expired : ec, r.revision);
        });
    }

    void watch(std::string prefix, std::uint64_t after, waiting<coordinated_values> who) override
    {
        if (after == 0)
            return group_.state->when_current(
                [this, prefix = std::move(prefix), who = std::move(who)](error_code ec) {
                    if (ec)
                        who->complete_all(ec, {});
                    else
                        tell(prefix, who);
                });
        if (stopped_by_)
            return who->complete_all(stopped_by_, {});
        bool missed = false;
        if (!state().changes_after(
                after, [&](std::string const& key) { missed = missed || key.starts_with(prefix); }))
            missed = true;
        if (missed)
            return tell(prefix, who);
        if (watches_.size() >=
            watches_max_) { // Now and then, so that those whose wait was cancelled do not pile up.
            std::erase_if(watches_, [](auto const& w) { return w.second.who->empty(); });
            watches_max_ = 2 * watches_.size() + 64;
        }
        watches_.emplace(std::move(prefix), watch_entry{after, std::move(who)});
    }

    void lease(std::string queue, std::string value, std::chrono::nanoseconds ttl,
               waiting<coordination_lease> who) override
    {
        if (auto const ec = check_lease_time(ttl))
            return who->complete_all(ec, {});
        coordination_command c;
        c.what = kind::grant;
        c.key = queue;
        c.value = value;
        c.ttl = static_cast<std::uint64_t>(ttl.count());
        auto const asked = now();
        execute(std::move(c), [self = this->shared_from_this(), queue = std::move(queue),
                               value = std::move(value), ttl, asked,
                               who](error_code ec, coordination_result const& r) mutable {
            if (!ec)
                ec = self->stopped_by_;
            if (ec)
                return who->complete_all(ec, {}); // If there is one, it expires.
            auto const l = std::make_shared<kept_lease>(self->executor_);
            l->by = self;
            l->id = r.revision;
            l->queue = queue;
            l->ttl = ttl;
            l->until = asked + ttl;
            l->asked = asked;
            self->kept_[l->id] = l;
            self->renewals_.set(l->id, asked + ttl / 3);
            self->sleep();
            if (queue.empty())
                return who->complete_all({}, coordination_lease(l));
            self->queued_[l->id] = {l, std::move(value), who};
            self->call_up(queue);
        });
    }

    void end(std::uint64_t id) override
    {
        kept_.erase(id);
        renewals_.erase(id);
        coordination_command c;
        c.what = kind::end;
        c.leases[id] = 0;
        execute(std::move(c), [](error_code, coordination_result const&) {}); // Else it expires.
    }

    void abandon() override
    {
        group_.state->on_change(nullptr);
        group_.state->abandon();
        stop(asio::error::operation_aborted);
    }

private:
    struct watch_entry {
        std::uint64_t after;
        waiting<coordinated_values> who;
    };

    /// A caller that waits for a lock.
    struct queued_lease {
        std::shared_ptr<kept_lease> lease;
        std::string value;
        waiting<coordination_lease> who;
    };

    using watch_map = std::multimap<std::string, watch_entry, std::less<>>;

    struct sighting {
        std::uint64_t renewals;
        time_point since;
    };

    coordination_state const& state() const noexcept
    {
        return static_cast<state_of<coordination_state> const&>(group_.state->state()).value;
    }

    /// Completes with the result of `f` once the state is current (a linearizable read).
    template <class F, class Result>
    void look_up(F f, waiting<Result> who)
    {
        group_.state->when_current([f = std::move(f), who = std::move(who)](error_code ec) {
            who->complete_all(ec, ec ? Result() : f());
        });
    }

    template <class F>
    void execute(coordination_command c, F f)
    {
        auto& waiting =
            make_waiter<waiting_command<coordination_state, coordination_command, codec>>(
                asio::bind_executor(executor_, std::move(f)), executor_, &c);
        group_.state->execute(waiting, waiting, nullptr);
    }

    /// Renews or expires leases. If the command is too large for the group, each half of them gets its own.
    void execute_in_parts(coordination_command c, time_point asked)
    {
        auto done = [self = this->shared_from_this(), c,
                     asked](error_code ec, coordination_result const& r) mutable {
            if (!ec && c.what == kind::renew)
                self->note_renewal(c, asked, r);
            if (ec != errc::too_large || c.leases.size() < 2 || self->stopped_by_)
                return; // After other errors, the timer repeats it.
            coordination_command half;
            half.what = c.what;
            while (half.leases.size() < c.leases.size())
                half.leases.insert(c.leases.extract(c.leases.begin()));
            self->execute_in_parts(std::move(half), asked);
            self->execute_in_parts(std::move(c), asked);
        };
        execute(std::move(c), std::move(done));
    }

    void changed()
    {
        if (!state().changes_after(seen_, [this](std::string const& key) { touch(key); }))
            touch_all();
        seen_ = state().revision();
        look_at_new_leases();
        sleep();
    }

    void stop(error_code ec)
    {
        BOOST_ASSERT(ec);
        stopped_by_ = ec;
        timer_.cancel();
        coordination_command c;
        c.what = kind::end;
        for (auto const& [id, weak] : std::exchange(kept_, {}))
            if (auto const l = weak.lock()) {
                c.leases[id] = 0;
                l->by.reset();
                lose(*l);
            }
        // Others then need not wait for them to expire.
        if (ec == errc::closed && !c.leases.empty())
            execute(std::move(c), [](error_code, coordination_result const&) {});
        for (auto const& [prefix, w] : std::exchange(watches_, {}))
            w.who->complete_all(ec, {});
        for (auto const& [id, q] : std::exchange(queued_, {}))
            q.who->complete_all(ec, {});
        if (ec == asio::error::operation_aborted)
            told_next_.clear();
    }

    // -- watches

    /// Queues a reply with all values under a prefix. Each reply is a copy, so they go out one per
    /// turn of the loop.
    void tell(std::string prefix, waiting<coordinated_values> who)
    {
        told_next_.emplace_back(std::move(prefix), std::move(who));
        if (!std::exchange(telling_, true))
            tell_next();
    }
    void tell_next()
    {
        BOOST_ASSERT(telling_);
        while (!told_next_.empty() && told_next_.front().second->empty())
            told_next_.pop_front(); // Its wait was cancelled.
        telling_ = !told_next_.empty();
        if (!telling_)
            return;
        auto const [prefix, who] = std::move(told_next_.front());
        told_next_.pop_front();
        who->complete_front({}, state().list(prefix));
        run_on(executor_, [self = this->shared_from_this()] { self->tell_next(); });
    }

    /// Handles a changed key. Notifies the watchers of its prefixes, and the next holder if the key
    /// is in a lock's queue.
    void touch(std::string_view key)
    {
        for (std::size_t length = 0; length <= key.size(); ++length) {
            auto const [begin, end] = watches_.equal_range(key.substr(0, length));
            touch(begin, end);
        }
        call_up(std::string(coordination_state::queue_of(key)));
    }
    void touch_all()
    {
        touch(watches_.begin(), watches_.end());
        std::set<std::string> queues;
        for (auto const& [id, q] : queued_)
            queues.insert(q.lease->queue);
        for (auto const& queue : queues)
            call_up(queue);
    }
    void touch(watch_map::iterator at, watch_map::iterator end)
    {
        while (at != end) {
            if (state().revision() <= at->second.after) { // Its caller saw a member that was ahead.
                ++at;
                continue;
            }
            tell(at->first, std::move(at->second.who));
            at = watches_.erase(at);
        }
    }

    // -- locks

    /// Grants a lock to the first lease in its queue, if that lease's caller waits in this process.
    void call_up(std::string const& queue)
    {
        if (queued_.empty())
            return;
        if (auto const at = queued_.find(state().first_in(queue).lease);
            at != queued_.end() && at->second.lease->held()) {
            auto const q = std::move(at->second);
            queued_.erase(at);
            // If the wait was cancelled, this releases the lock.
            q.who->complete_all({}, coordination_lease(q.lease));
        }
    }

    static void lose(kept_lease& l)
    {
        l.until = (time_point::min)();
        l.lost.complete_all({});
    }

    // -- time

    void beat()
    {
        auto const at = now();
        BOOST_ASSERT(stopped_by_ || renewals_.size() <= kept_.size());
        renew(at);
        expire(at);
        sleep();
    }

    void sleep()
    {
        auto const next = timer_time(world_, (std::min)(renewals_.next(), looks_.next()));
        if (stopped_by_ || next >= timer_at_)
            return;
        timer_at_ = next;
        this->set(timer_, next - world_.now(), [this] {
            timer_at_ = (time_point::max)();
            beat();
        });
    }

    void renew(time_point at)
    {
        coordination_command c;
        c.what = kind::renew;
        std::vector<std::shared_ptr<kept_lease>> renewed;
        // Leases that are due soon join the first that is due, so that one command renews them all.
        auto by = at;
        for (auto id = renewals_.take(by); id != 0; id = renewals_.take(by)) {
            auto const l = kept_.at(id).lock();
            auto const q = queued_.find(id);
            if (q != queued_.end() && q->second.who->empty()) {
                queued_.erase(q); // Its wait was cancelled.
            } else if (!l || at >= l->until) {
                kept_.erase(id);
                if (l)
                    lapse(*l);
            } else {
                by = (std::max)(by, at + l->ttl / 12);
                BOOST_ASSERT(l->id == id && l->until <= l->asked + l->ttl);
                l->asked = at;
                c.leases[id] = 0;
                renewed.push_back(l);
            }
        }
        for (auto const& l : renewed)
            renewals_.set(l->id, (std::min)(l->until, at + l->ttl / 3));
        if (!c.leases.empty())
            execute_in_parts(std::move(c), at);
    }

    void note_renewal(coordination_command const& c, time_point asked, coordination_result const& r)
    {
        for (auto const& [id, unused] : c.leases) {
            auto const kept = kept_.find(id);
            auto const l = kept == kept_.end() ? nullptr : kept->second.lock();
            if (!l)
                continue;
            l->until =
                r.ended.contains(id) ? (time_point::min)() : (std::max)(l->until, asked + l->ttl);
            if (r.ended.contains(id))
                renewals_.set(id, asked);
            else if (queued_.contains(id))
                call_up(l->queue); // Its turn may have come while its lease was overdue.
        }
        sleep();
    }

    /// Handles a lease of this process that has run out. If its caller still waits for a lock, it
    /// queues up again.
    void lapse(kept_lease& l)
    {
        lose(l);
        if (auto const q = queued_.extract(l.id))
            lease(l.queue, q.mapped().value, l.ttl, q.mapped().who);
    }

    void expire(time_point at)
    {
        coordination_command c;
        c.what = kind::expire;
        bool const leads = group_.group->status().leader == self_;
        while (auto const id = looks_.take(at))
            if (auto const l = state().leases().find(id); l != state().leases().end())
                look(id, l->second, at, leads, c);
            else
                sightings_.erase(id);
        if (!c.leases.empty())
            execute_in_parts(std::move(c), at);
    }

    void look_at_new_leases()
    {
        auto const& all = state().leases();
        auto l = all.upper_bound(newest_lease_); // Ids grow.
        if (l == all.end())
            return;
        coordination_command none;
        bool const leads = group_.group->status().leader == self_;
        for (auto const at = now(); l != all.end(); ++l) {
            look(l->first, l->second, at, leads, none);
            newest_lease_ = l->first;
        }
        if (looks_.size() > 2 * all.size() + 64) { // Drops leases that ended early.
            auto const gone = [&](std::uint64_t id) { return !all.contains(id); };
            looks_.erase_if(gone);
            std::erase_if(sightings_, [&](auto const& s) { return gone(s.first); });
        }
    }

    /// On the leader, measures the time since a lease was last renewed, and adds the lease to `c`
    /// once it has expired.
    void look(std::uint64_t id, coordination_state::lease const& l, time_point at, bool leads,
              coordination_command& c)
    {
        std::chrono::nanoseconds const ttl(l.ttl);
        auto next = at + ttl / 4;
        if (leads) {
            auto& seen = sightings_.try_emplace(id, sighting{l.renewals, at}).first->second;
            if (seen.renewals != l.renewals)
                seen = {l.renewals, at};
            auto const silence =
                std::chrono::ceil<std::chrono::nanoseconds>(ttl * patience_for_clocks_);
            if (at >= seen.since + silence) {
                c.leases[id] = l.renewals;
                seen.since = at; // Repeats the command later if it has no effect.
            }
            next = (std::min)(next, seen.since + silence);
        } else {
            sightings_.erase(id);
        }
        looks_.set(id, (std::max)(next, at + std::chrono::milliseconds(1)));
    }

    member_id self_;
    double patience_for_clocks_;
    replicated_engine group_;
    alarm<World> timer_;
    time_point timer_at_ = (time_point::max)();
    error_code stopped_by_;

    std::uint64_t seen_ = 0;       ///< Watches were told of changes up to this revision.
    watch_map watches_;            ///< By prefix.
    std::size_t watches_max_ = 64; ///< At this size, cancelled watches are dropped.
    /// Replies that wait for their turn.
    std::deque<std::pair<std::string, waiting<coordinated_values>>> told_next_;
    bool telling_ = false;

    std::map<std::uint64_t, std::weak_ptr<kept_lease>> kept_; ///< Of this process.
    due_times renewals_;                                      ///< Of these.
    std::map<std::uint64_t, queued_lease> queued_;

    std::uint64_t newest_lease_ = 0;              ///< The highest id that expiry has seen.
    due_times looks_;                             ///< When to check each lease next.
    std::map<std::uint64_t, sighting> sightings_; ///< While this member leads.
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
    if (options.storage.type.empty()) // Log and snapshots say whose they are.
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

#endif

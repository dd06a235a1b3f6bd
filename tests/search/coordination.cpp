// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Coordination on a group: the members' processes contend for one lock, bind values to it, and share settings.

#include "search/group_operator.hpp"
#include "search/search.hpp"
#include <perdure/replicated/coordination.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace {

using namespace search;

struct contender final : member_object_of<perdure::basic_coordination<world>> {
    using member_object_of::member_object_of;

    perdure::coordination_lease lock, other_lock;
    std::map<int, perdure::coordination_lease> turns;         ///< By their places in the queue.
    std::shared_ptr<perdure::asio::cancellation_signal> wait; ///< While it waits for the lock.
    bool is_watching = false;
    std::uint64_t watched = 0; ///< The setting's revision, as the watch has reported it.
};

class coordination_service final : group_operator {
public:
    explicit coordination_service(run const& r) : group_operator(r)
    {
        r.draw("lease_time", lease_time_, {100ms, 400ms, 5s}, 4);
        // Keys and other locks may have names that look like the lock's.
        r.draw("setting", setting_, {"job/0.", "job/a.", "job."}, 2);
        r.draw("other_lock", other_lock_, {"job/", "job/0", "jo"}, 4);
    }

    void run_all()
    {
        add_actions();
        is_busy_ = run_.has("busy_lock", 2);
        play(60);
        is_busy_ = false;
        check();
        for (auto* const m : group()) // Renewals of short leases can overload a slow group.
            when_open(*m, [m] { release(*m); });
        recover();
        lease_time_ = 5s; // Shorter ones may end before a slow disk has stored them.
        check_settings();
        check_lock();
        if (run_.has("queue"))
            check_queue();
        for (auto* const m : group())
            when_open(*m, [m] { close(*m, [] {}); });
        cluster_.finish(60s);
    }

private:
    using lease = perdure::coordination_lease;
    using value = perdure::coordinated_value;
    using values = perdure::coordinated_values;

    std::unique_ptr<member_object> make(member& m, perdure::replicated_options const& o) override
    {
        return std::make_unique<contender>(m.host.world(), o);
    }
    static contender& own(member const& m) { return static_cast<contender&>(*m.object); }

    /// A handler that does nothing once the member's object is replaced.
    template <class Result>
    static auto handler(member& m, std::string const& what,
                        std::function<void(error_code, Result const&)> f)
    {
        return m.host.handler<Result>(
            what, [&m, of = m.generation, f = std::move(f)](error_code ec, Result const& result) {
                if (of == m.generation)
                    f(ec, result);
            });
    }

    // -- the lock

    void take_lock(
        member& m, done_function const& done = [](error_code) {})
    {
        if (own(m).wait || own(m).lock.held())
            return;
        auto const wait = own(m).wait = std::make_shared<perdure::asio::cancellation_signal>();
        auto granted =
            handler<lease>(m, "lock", [this, &m, wait, done](error_code ec, lease const& lock) {
                own(m).wait = nullptr;
                own(m).lock = lock;
                if (!ec)
                    begin_holding(m);
                contend_again(m);
                done(ec);
            });
        own(m).held->async_elect(
            "job", m.host.name, lease_time_,
            perdure::asio::bind_cancellation_slot(wait->slot(), std::move(granted)));
    }
    /// A busy process holds the lock for a moment, and then waits for it again.
    void contend_again(member& m)
    {
        if (!is_busy_)
            return;
        m.host.post_after(20ms + cluster::span(pauses_, 2s), [this, &m] {
            if (!is_busy_ || !m.is_open || own(m).wait)
                return;
            use_lock(m);
            release(m);
            take_lock(m);
        });
    }
    void begin_holding(member& m)
    {
        auto const epoch = own(m).lock.epoch();
        note(now(), ' ', m.host.name, " has the lock, with epoch ", epoch);
        reached("locks");
        require(holders_.emplace(epoch, m.host.name).second, "an epoch was granted twice");
        use_lock(m);
        check();
        own(m).lock.async_lost(m.host.handler<>("lost", [&m, epoch,
                                                         of = m.generation](error_code ec) {
            require(ec || of != m.generation || own(m).lock.epoch() != epoch || !own(m).lock.held(),
                    "a lost lock is still held");
        }));
    }
    /// The resource fences: it remembers the highest epoch. A holder that may rely on its lock is never refused.
    void use_lock(member const& m)
    {
        if (auto const& lock = own(m).lock; lock.held()) {
            require(lock.epoch() >= fence_, "two processes hold one lock; ", m.host.name,
                    " has epoch ", lock.epoch(), " after ", fence_);
            fence_ = lock.epoch();
        }
    }
    static void release(member const& m)
    {
        own(m).lock = {};
        if (auto const wait = own(m).wait)
            wait->emit(perdure::asio::cancellation_type::terminal);
    }
    void bind_value(member& m)
    {
        auto const epoch = own(m).lock.epoch();
        if (epoch == 0)
            return;
        auto const judge = [&m, epoch, fence = fence_](error_code ec, std::uint64_t) {
            require(ec || epoch >= fence, "a value was bound to a lease that had ended");
            require(ec != errc::lease_expired || own(m).lock.epoch() != epoch ||
                        !own(m).lock.held(),
                    "a lease has expired while it is held");
        };
        own(m).held->async_set("bound/" + m.host.name, "here", own(m).lock,
                               handler<std::uint64_t>(m, "bind", judge));
    }
    void ask_for_holder(member& m)
    {
        auto const judge = [this, fence = fence_](error_code ec, value const& holder) {
            if (ec || holder.revision == 0)
                return;
            require(holder.lease >= fence, "an earlier holder is reported as elected");
            auto const known = holders_.find(holder.lease);
            require(known == holders_.end() || known->second == holder.value,
                    "an epoch has two holders");
        };
        own(m).held->async_elected("job", handler<value>(m, "elected", judge));
    }

    // -- the setting

    /// Each revision has one value, and no result is older than one that came before its call.
    void observe(std::uint64_t revision, std::string const& content, std::uint64_t at_least)
    {
        require(revision >= at_least, "a setting misses acknowledged changes; revision ", revision,
                " of ", at_least);
        require(contents_.emplace(revision, content).first->second == content,
                "a revision has two values");
        for (auto const& [seen, swapped] : swaps_)
            require(revision <= seen || revision >= swapped,
                    "a swap has overwritten a change that it had not seen");
    }
    std::uint64_t newest() const { return contents_.rbegin()->first; }

    void set(
        member& m, std::uint64_t seen, done_function const& done = [](error_code) {})
    {
        auto const content = text("value ", ++last_content_);
        auto const judge = [this, seen, content, done, before = newest()](error_code ec,
                                                                          std::uint64_t revision) {
            if (!ec && revision != 0) {
                reached("acknowledged");
                observe(revision, content, before + 1);
                if (seen != perdure::coordination_command::any) {
                    require(contents_.upper_bound(seen)->first == revision,
                            "a swap has overwritten a change that it had not seen");
                    swaps_.emplace(seen, revision);
                }
            }
            done(ec);
        };
        own(m).held->async_compare_and_swap(setting_, seen, content, {},
                                            handler<std::uint64_t>(m, "set", judge));
    }
    void get(member& m, bool then_swap)
    {
        auto const judge = [this, &m, then_swap, before = newest()](error_code ec,
                                                                    value const& found) {
            if (ec)
                return;
            observe(found.revision, found.value, before);
            if (then_swap)
                set(m, found.revision);
        };
        own(m).held->async_get(setting_, handler<value>(m, "get", judge));
    }
    void watch(member& m, std::uint64_t after)
    {
        own(m).is_watching = true;
        own(m).held->async_watch(
            setting_, after,
            handler<values>(m, "watch", [this, &m](error_code ec, values const& all) {
                own(m).is_watching = false;
                if (ec)
                    return;
                for (auto const& found : all.values) {
                    observe(found.revision, found.value, own(m).watched);
                    own(m).watched = found.revision;
                }
                if (all.revision != 0) // With 0, the next call would not wait.
                    watch(m, all.revision);
            }));
    }

    // -- actions

    void write_on(member& m, random_stream&) override
    {
        take_lock(m);
        set(m, perdure::coordination_command::any);
    }
    void read_on(member& m) override
    {
        use_lock(m);
        get(m, false);
    }
    cluster::action on_any_member(std::function<void(member&)> const& f)
    {
        return [this, f](random_stream& random) {
            auto& m = any_member(random);
            when_open(m, [&m, f] { f(m); });
        };
    }
    void add_actions()
    {
        cluster_.work("lock", 10, on_any_member([this](member& m) { take_lock(m); }));
        cluster_.fault("release", 6, on_any_member(release));
        cluster_.fault("take_other_lock", 2, on_any_member([this](member& m) {
                           own(m).held->async_lock(
                               other_lock_, 5s,
                               handler<lease>(m, "other lock", [&m](error_code, lease const& lock) {
                                   own(m).other_lock = lock;
                               }));
                       }));
        cluster_.work("bind", 3, on_any_member([this](member& m) { bind_value(m); }));
        cluster_.work("elected", 2, on_any_member([this](member& m) { ask_for_holder(m); }));
        cluster_.work("set", 3, on_any_member([this](member& m) {
                          set(m, perdure::coordination_command::any);
                      }));
        cluster_.work("get", 3, on_any_member([this](member& m) { get(m, false); }));
        cluster_.fault("swap", 4, [this](random_stream&) {
            for (auto* const m : group())
                when_open(*m, [this, m] { get(*m, true); });
        });
        cluster_.fault("watch", 3, on_any_member([this](member& m) {
                           if (!own(m).is_watching)
                               watch(m, 0);
                       }));
    }

    // -- promises

    void check() override
    {
        for (auto& m : members_)
            if (m.is_open && own(m).lock.epoch() != 0)
                when_open(m, [this, &m] { use_lock(m); });
    }

    void check_settings()
    {
        for (auto* const m : group())
            must_work(m->host, "a change of a setting",
                      [&](auto const& done) { set(*m, perdure::coordination_command::any, done); });
        for (auto const* const m : group())
            require(poll([&] { return !own(*m).is_watching || own(*m).watched == newest(); }, 5s),
                    "a watch misses the latest change");
    }

    /// Each process gets the lock in turn, and no value stays bound to an ended lease.
    void check_lock()
    {
        for (auto* const m :
             group()) // A lock may have been granted just before its wait was cancelled.
            when_open(*m, [m] { release(*m); });
        pass(100ms);
        for (auto* const m : group()) {
            must_work(m->host, "a lock", [&](auto const& done) { take_lock(*m, done); });
            must_work(m->host, "a list", [&](auto const& done) {
                own(*m).held->async_list(
                    "bound/", handler<values>(*m, "list", [done](error_code ec, values const& all) {
                        require(all.values.empty(), "a value outlives its lease");
                        done(ec);
                    }));
            });
            when_open(*m, [m] { release(*m); });
        }
    }

    /// Waiters get the lock in the order in which they asked.
    void check_queue()
    {
        auto random = run_.random_for("queue");
        std::vector<member*> waiters;
        for (int place = 0; place != 5; ++place) {
            auto& m = *waiters.emplace_back(&any_member(random));
            when_open(m, [this, &m, place] {
                own(m).held->async_lock(
                    "job", 10s,
                    handler<lease>(m, "turn", [this, &m, place](error_code ec, lease const& lock) {
                        if (ec == perdure::errc::overloaded) // A small memory budget is used up.
                            refused_places_.insert(place);
                        auto next = turn_;
                        while (refused_places_.contains(next))
                            ++next;
                        require(ec || place == next, "a waiter gets a lock out of turn; ", place,
                                " at ", next);
                        own(m).turns[place] = lock;
                    }));
            });
            for (int i = 0; i != 3; ++i) // Its place is taken when later commands have completed.
                must_work(m.host, "a change of a setting", [&](auto const& done) {
                    set(m, perdure::coordination_command::any, done);
                });
        }
        for (auto* const m : waiters) {
            require(poll([&] { return own(*m).turns.contains(turn_); }, 15s),
                    "a free lock is not granted");
            when_open(*m, [m, place = turn_++] { own(*m).turns.erase(place); });
        }
    }

    duration lease_time_ = 1s;
    int turn_ = 0;
    std::set<int> refused_places_;
    bool is_busy_ = false;
    random_stream pauses_ = run_.random_for("pauses");
    std::string setting_ = "setting", other_lock_ = "other";
    std::uint64_t fence_ = 0;                                ///< The highest epoch that was used.
    std::map<std::uint64_t, std::string> holders_;           ///< By epoch.
    std::map<std::uint64_t, std::string> contents_{{0, ""}}; ///< Of the setting, by revision.
    std::map<std::uint64_t, std::uint64_t>
        swaps_; ///< From the revision that was seen to the new one.
    std::uint64_t last_content_ = 0;
};

void coordination(run const& r)
{
    coordination_service(r).run_all();
}

} // namespace

TEST_CASE("search: coordination")
{
    search::seed_search("coordination", coordination)(600);
}

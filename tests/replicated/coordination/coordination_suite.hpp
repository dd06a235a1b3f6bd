// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_COORDINATION_COORDINATION_SUITE_HPP
#define PERDURE_TESTS_REPLICATED_COORDINATION_COORDINATION_SUITE_HPP

#include "support/catch.hpp"
#include <perdure/replicated/any_coordination.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

/// The checks that every kind of coordination must pass.
namespace coordination_suite {

using namespace perdure;
using namespace std::chrono_literals;

/// The outcome of an operation.
template <class Result>
struct outcome {
    std::optional<error_code> ec{};
    Result value{};
};
template <class Result>
using outcome_of = std::shared_ptr<outcome<Result>>;

/// Three processes that use one coordination.
class clients {
public:
    clients() = default;
    clients(clients const&) = delete;
    virtual ~clients() = default;
    virtual any_coordination& at(unsigned id) = 0; ///< From 1 on.
    virtual void close(unsigned id, std::function<void(error_code)> done) = 0;
    virtual bool run_until(std::function<bool()> reached, std::chrono::nanoseconds limit) = 0;

    // Real servers on a busy machine need other times.
    std::chrono::nanoseconds lease_time = 2s;
    std::chrono::nanoseconds soon = 1s;      ///< Too short for a lease to expire.
    std::chrono::nanoseconds hold_time = 5s; ///< How long a holder keeps others waiting.

    void run_for(std::chrono::nanoseconds d)
    {
        run_until([] { return false; }, d);
    }
    /// Begins f(coordination, handler), whose handler takes a Result.
    template <class Result, class F>
    outcome_of<Result> begin(unsigned id, F f)
    {
        auto o = std::make_shared<outcome<Result>>();
        f(at(id), [o](error_code ec, Result r) { *o = {ec, std::move(r)}; });
        return o;
    }
    template <class Result>
    bool ends(outcome_of<Result> const& o, std::chrono::nanoseconds limit = 20s)
    {
        return run_until([&] { return o->ec.has_value(); }, limit);
    }
    template <class Result, class F>
    Result result(unsigned id, F f)
    {
        auto const o = begin<Result>(id, std::move(f));
        REQUIRE(ends(o));
        REQUIRE(*o->ec == error_code());
        return o->value;
    }

    std::uint64_t set(unsigned id, std::string const& key, std::string const& value,
                      coordination_lease const& with = {})
    {
        return result<std::uint64_t>(
            id, [&](any_coordination& m, auto done) { m.async_set(key, value, with, done); });
    }
    coordinated_value get(unsigned id, std::string const& key)
    {
        return result<coordinated_value>(
            id, [&](any_coordination& m, auto done) { m.async_get(key, done); });
    }
    std::uint64_t erase(unsigned id, std::string const& key,
                        std::uint64_t seen = coordination_command::any)
    {
        return result<std::uint64_t>(
            id, [&](any_coordination& m, auto done) { m.async_erase(key, seen, done); });
    }
    coordinated_value elected(unsigned id, std::string const& office)
    {
        return result<coordinated_value>(
            id, [&](any_coordination& m, auto done) { m.async_elected(office, done); });
    }
    /// Waits until so many keys are below a lock's name.
    void await_keys(std::string const& name, std::size_t count)
    {
        for (coordinated_values now; now.values.size() != count;) {
            auto const next = watch(1, name + '/', now.revision);
            REQUIRE(ends(next));
            REQUIRE(!*next->ec);
            now = next->value;
        }
    }
    outcome_of<std::uint64_t> swap(unsigned id, std::string const& key, std::uint64_t seen,
                                   std::string const& value)
    {
        return begin<std::uint64_t>(id, [&](any_coordination& m, auto done) {
            m.async_compare_and_swap(key, seen, value, {}, done);
        });
    }
    outcome_of<coordinated_values> watch(unsigned id, std::string const& prefix,
                                         std::uint64_t after)
    {
        return begin<coordinated_values>(
            id, [&](any_coordination& m, auto done) { m.async_watch(prefix, after, done); });
    }
    outcome_of<coordination_lease> lock(unsigned id, std::string const& name)
    {
        return lock(id, name, lease_time);
    }
    outcome_of<coordination_lease> lock(unsigned id, std::string const& name,
                                        std::chrono::nanoseconds time)
    {
        return begin<coordination_lease>(
            id, [&](any_coordination& m, auto done) { m.async_lock(name, time, done); });
    }
};

inline void values_are_changed_once(clients& g)
{
    std::string const strange("l\0mit\xff/", 7); // Keys and values are any bytes.
    auto const revision = g.set(1, strange, "100");
    CHECK(g.get(2, strange) == coordinated_value{strange, "100", revision, 0});
    auto const a = g.swap(2, strange, revision, "200"), b = g.swap(3, strange, revision, "300");
    REQUIRE(g.ends(a));
    REQUIRE(g.ends(b));
    CHECK((a->value == 0) != (b->value == 0));
    CHECK(g.get(1, strange).value == (a->value != 0 ? "200" : "300"));

    auto const erase = [&](std::uint64_t seen) { return g.erase(1, strange, seen); };
    CHECK(erase(revision) == 0);
    CHECK(erase(coordination_command::any) > revision);
    CHECK(erase(coordination_command::any) == 0);
    CHECK(g.get(3, strange).revision == 0);

    auto const first = g.swap(1, strange, 0, ""), second = g.swap(2, strange, 0, "");
    REQUIRE(g.ends(first));
    REQUIRE(g.ends(second));
    CHECK((first->value == 0) != (second->value == 0));
    // It does not matter what was there, nor who looked last.
    for (unsigned id : {1, 2, 3, 2, 1})
        g.set(id, strange, std::to_string(id));
    CHECK(g.get(3, strange).value == "1");
}

inline void who_watches_misses_no_last_state(clients& g)
{
    auto now = g.watch(3, "settings/", 0);
    REQUIRE(g.ends(now));
    CHECK(now->value.values.empty());
    for (int i = 0; i != 5; ++i) {
        auto const next = g.watch(3, "settings/", now->value.revision);
        g.set(1, "other", "x");
        CHECK(!next->ec);
        g.set(1, "settings/a", std::to_string(i));
        REQUIRE(g.ends(next));
        REQUIRE(next->value.values.size() == 1);
        CHECK(next->value.values[0].value == std::to_string(i));
        now = next;
    }
    // Changes in between are reported at once.
    g.set(2, "settings/b", "1");
    g.get(3, "settings/b");
    auto const late = g.watch(3, "settings/", now->value.revision);
    REQUIRE(g.ends(late, g.soon));
    CHECK(late->value.values.size() == 2);
    auto const all = g.result<coordinated_values>(
        2, [](any_coordination& m, auto done) { m.async_list("settings/", done); });
    CHECK(all.values == late->value.values);
}

inline void a_lock_has_one_holder(clients& g)
{
    auto a = g.lock(1, "nightly");
    REQUIRE(g.ends(a));
    CHECK(a->value.held());
    auto const b = g.lock(2, "nightly");
    g.await_keys("nightly", 2);
    auto const c = g.lock(3, "nightly");
    CHECK(!g.ends(b, g.hold_time)); // It is renewed, beyond its time.
    CHECK(a->value.held());
    auto const epoch = a->value.epoch();
    a->value = {}; // Gives it back.
    REQUIRE(g.ends(b, g.soon));
    CHECK(b->value.epoch() > epoch);
    CHECK(b->value.held());
    CHECK(!c->ec);
    b->value = {};
    REQUIRE(g.ends(c, g.soon));
    CHECK(c->value.held());
}

inline void who_stops_waiting_leaves_the_queue(clients& g)
{
    auto a = g.lock(1, "weekly");
    REQUIRE(g.ends(a));
    asio::cancellation_signal stop;
    std::optional<error_code> cancelled;
    g.at(2).async_lock(
        "weekly", g.lease_time,
        asio::bind_cancellation_slot(stop.slot(), [&](error_code ec, coordination_lease const& l) {
            cancelled = ec;
            CHECK(!l.held());
        }));
    g.await_keys("weekly", 2);
    auto const c = g.lock(3, "weekly");
    g.await_keys("weekly", 3);
    stop.emit(asio::cancellation_type::terminal);
    REQUIRE(g.run_until([&] { return cancelled.has_value(); }, g.soon));
    CHECK(*cancelled == asio::error::operation_aborted);
    a->value = {};
    REQUIRE(g.ends(c, g.soon));
    CHECK(c->value.held());
}

inline void what_is_bound_goes_with_its_lease(clients& g)
{
    auto const lease = g.begin<coordination_lease>(
        1, [&](any_coordination& m, auto done) { m.async_lease(g.lease_time, done); });
    REQUIRE(g.ends(lease));
    g.set(1, "services/a", "10.0.0.1", lease->value);
    g.set(1, "services/b", "10.0.0.2");
    CHECK(g.get(2, "services/a").lease == lease->value.epoch());
    auto const change = g.watch(2, "services/", g.get(2, "services/b").revision);
    g.run_for(100ms);
    lease->value = {};
    REQUIRE(g.ends(change, g.soon));
    CHECK(change->value.values.size() == 1);
}

inline void all_see_who_is_elected(clients& g)
{
    // Each process wins once, because the order of their keys may differ from that of their calls.
    for (unsigned winner = 1; winner <= 3; ++winner) {
        auto const office = "primary " + std::to_string(winner);
        CHECK(g.elected(1, office).revision == 0);
        std::vector<outcome_of<coordination_lease>> queue;
        for (unsigned id = winner; queue.size() != 3; id = id % 3 + 1) {
            queue.push_back(g.begin<coordination_lease>(id, [&](any_coordination& m, auto done) {
                m.async_elect(office, std::to_string(queue.size()), g.lease_time, done);
            }));
            g.await_keys(office, queue.size());
        }
        for (std::size_t place = 0; place != queue.size(); ++place) {
            REQUIRE(g.ends(queue[place]));
            auto const leader = g.elected(1, office);
            CHECK(leader.value == std::to_string(place));
            CHECK(leader.lease == queue[place]->value.epoch());
            queue[place]->value = {};
        }
    }
}

inline void other_keys_do_not_hold_a_lock(clients& g)
{
    auto const inner = g.lock(3, "shards/7");
    REQUIRE(g.ends(inner));
    g.set(3, "shards/count", "16");
    CHECK(g.elected(1, "shards").revision == 0);
    auto const a = g.lock(1, "shards");
    REQUIRE(g.ends(a, g.soon));
    CHECK(a->value.held());
    g.set(3, "shards/beef", "bound to a lease", inner->value);
    g.set(3, "shards/0", "between two places");
    auto const b = g.lock(2, "shards");
    g.await_keys("shards", 6);
    CHECK(!g.ends(b, 200ms));
    CHECK(g.elected(2, "shards").lease == a->value.epoch());
    a->value = {};
    REQUIRE(g.ends(b, g.soon));
    CHECK(b->value.held());
}

inline void closing_gives_back(clients& g)
{
    auto const a = g.lock(1, "monthly", 60s);
    REQUIRE(g.ends(a));
    auto const b = g.lock(2, "monthly", 60s);
    std::optional<error_code> lost, closed;
    a->value.async_lost([&](error_code ec) { lost = ec; });
    auto const waits = g.watch(1, "nothing", g.set(2, "x", ""));
    auto given_back = g.lock(1, "yearly", 60s);
    REQUIRE(g.ends(given_back));
    auto const next = g.lock(3, "yearly", 60s);
    g.await_keys("yearly", 2);
    given_back->value = {};
    g.close(1, [&](error_code ec) { closed = ec; });
    REQUIRE(g.ends(b, g.soon));
    CHECK(!*b->ec);
    REQUIRE(g.ends(next, g.soon));
    CHECK(!a->value.held());
    CHECK(g.run_until([&] { return closed && lost && waits->ec; }, 10s));
    CHECK((!*closed && !*lost));
    CHECK(*waits->ec == errc::closed);
    auto const after = g.swap(1, "x", 0, "");
    REQUIRE(g.ends(after));
    CHECK(*after->ec == errc::closed);
}

/** Three clients that count together by compare and swap, and each on a key of its own: whatever fails meanwhile, nothing is counted twice, and
 *  nothing comes back that was overwritten.
 */
class counting {
public:
    explicit counting(clients& g) : g_(g)
    {
        for (unsigned id = 1; id <= 3; ++id)
            read(id);
    }

    /// Waits until they have counted ten more times.
    void await_progress()
    {
        auto const goal = won_.size() + 10;
        REQUIRE(g_.run_until([&] { return won_.size() >= goal; }, 60s));
    }

    /// Ends it, and judges. @returns how often they counted.
    std::size_t end()
    {
        stop_ = true;
        REQUIRE(g_.run_until([&] { return stopped_ == 3; }, 60s));
        auto const last = g_.get(1, "count").value;
        auto const more = std::stoul(last) - won_.size();
        INFO(last << " counted, " << won_.size() << " acknowledged, " << unknown_ << " unknown");
        CHECK(more <= unknown_);
        CHECK(unknown_ * 50 <= won_.size());
        return won_.size();
    }

private:
    void read(unsigned id)
    {
        if (stop_) {
            ++stopped_;
            return;
        }
        g_.at(id).async_get("count", [this, id](error_code ec, coordinated_value const& v) {
            if (ec)
                return read(id);
            auto const next = (v.revision == 0 ? 0 : std::stoul(v.value)) + 1;
            g_.at(id).async_compare_and_swap(
                "count", v.revision, std::to_string(next), {},
                [this, id, next](error_code failed, std::uint64_t revision) {
                    if (!failed && revision != 0)
                        CHECK(won_.insert(next).second);
                    unknown_ += failed == errc::timed_out;
                    write(id);
                });
        });
    }
    void write(unsigned id)
    {
        auto const key = "own/" + std::to_string(id);
        auto const value = std::to_string(++written_);
        g_.at(id).async_set(key, value, {}, [this, id, key, value](error_code ec, std::uint64_t) {
            if (ec)
                return read(id);
            g_.at(id).async_get(key,
                                [this, id, value](error_code failed, coordinated_value const& v) {
                                    if (!failed)
                                        CHECK(v.value == value);
                                    read(id);
                                });
        });
    }

    clients& g_;
    std::set<std::size_t> won_;
    std::size_t unknown_ = 0, written_ = 0;
    unsigned stopped_ = 0;
    bool stop_ = false;
};

/// The processes that keep the data. No client runs in one that fails.
class servers {
public:
    enum class action : std::uint8_t { kill, restart, freeze, thaw };

    virtual unsigned leader() = 0;
    virtual void act(unsigned server, action what) = 0;
    /// Discards the history, at least up to this revision.
    virtual void compact(std::uint64_t revision) = 0;

protected:
    ~servers() = default;
};

inline void promises_outlast_leaders(clients& g, servers& s)
{
    using enum servers::action;
    auto const time =
        (std::max<std::chrono::nanoseconds>)(g.lease_time, 8s); // Outlasts an election.
    auto const held = g.lock(1, "faults/held", time);
    REQUIRE(g.ends(held));
    auto const waits = g.lock(2, "faults/held", time);
    g.await_keys("faults/held", 2);
    auto const change = g.watch(3, "faults/seen", g.set(3, "faults/other", ""));
    counting all(g);
    for (auto const fault : {kill, freeze}) {
        all.await_progress();
        auto const leader = s.leader();
        s.act(leader, fault);
        all.await_progress();
        s.act(leader, fault == kill ? restart : thaw);
    }
    all.await_progress();
    all.end();

    CHECK(!g.ends(waits, g.hold_time));
    CHECK(!change->ec);
    g.set(1, "faults/seen", "1");
    REQUIRE(g.ends(change));
    CHECK(change->value.values.size() == 1);
    CHECK(held->value.held());
    held->value = {};
    REQUIRE(g.ends(waits));
    CHECK(waits->value.held());
}

inline void a_watch_outlasts_compaction(clients& g, servers& s)
{
    auto const first = g.set(1, "compacted/a", "1");
    auto const last = g.set(1, "compacted/b", "1");
    s.compact(g.erase(1, "compacted/a"));
    std::uint64_t revision = 0;
    for (auto const seen : {first, last}) {
        auto const now = g.watch(1, "compacted/", seen);
        REQUIRE(g.ends(now, g.soon));
        CHECK(now->value.values.size() == 1);
        revision = now->value.revision;
    }
    auto const next = g.watch(1, "compacted/", revision);
    CHECK(!g.ends(next, 300ms));
    g.set(2, "compacted/a", "2");
    REQUIRE(g.ends(next, g.soon));
    CHECK(next->value.values.size() == 2);
}

/// All of it, each as a section of the test that calls this; `make` gives clients that nobody has used.
template <class Make>
void check(Make make)
{
    struct {
        char const* name;
        void (*run)(clients&);
    } const all[] = {
        {"values are seen by all, and changed once", values_are_changed_once},
        {"who watches misses no last state", who_watches_misses_no_last_state},
        {"a lock has one holder, and the next one when that gives it back", a_lock_has_one_holder},
        {"who stops waiting for a lock leaves its queue", who_stops_waiting_leaves_the_queue},
        {"what is bound to a lease goes with it", what_is_bound_goes_with_its_lease},
        {"all see who is elected", all_see_who_is_elected},
        {"other keys below its name do not hold a lock", other_keys_do_not_hold_a_lock},
        {"closing gives back what the process holds", closing_gives_back},
    };
    for (auto const& one : all)
        SECTION(one.name)
        {
            auto const g = make();
            one.run(*g);
        }
}

/// The same for faults of the servers. `make` gives clients that are `servers` too.
template <class Make>
void check_faults(Make make)
{
    auto const g = make();
    SECTION("a leader is killed, and the next one frozen")
    {
        promises_outlast_leaders(*g, *g);
    }
    SECTION("the history is compacted")
    {
        a_watch_outlasts_compaction(*g, *g);
    }
}

} // namespace coordination_suite

#endif

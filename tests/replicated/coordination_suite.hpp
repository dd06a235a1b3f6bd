// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_COORDINATION_SUITE_HPP
#define PERDURE_TESTS_REPLICATED_COORDINATION_SUITE_HPP

#include "support/catch.hpp"
#include <perdure/replicated/any_coordination.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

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
    outcome_of<coordination_lease> lock(unsigned id, std::string const& name,
                                        std::chrono::nanoseconds time = 2s)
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

    auto const erase = [&](std::uint64_t seen) {
        return g.result<std::uint64_t>(
            1, [&](any_coordination& m, auto done) { m.async_erase(strange, seen, done); });
    };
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
    REQUIRE(g.ends(late, 1s));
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
    g.run_for(300ms);
    auto const c = g.lock(3, "nightly");
    CHECK(!g.ends(b, 5s)); // It is renewed, beyond its time.
    CHECK(a->value.held());
    auto const epoch = a->value.epoch();
    a->value = {}; // Gives it back.
    REQUIRE(g.ends(b, 1s));
    CHECK(b->value.epoch() > epoch);
    CHECK(b->value.held());
    CHECK(!c->ec);
    b->value = {};
    REQUIRE(g.ends(c, 1s));
    CHECK(c->value.held());
}

inline void who_stops_waiting_leaves_the_queue(clients& g)
{
    auto a = g.lock(1, "weekly");
    REQUIRE(g.ends(a));
    asio::cancellation_signal stop;
    std::optional<error_code> cancelled;
    g.at(2).async_lock(
        "weekly", 2s,
        asio::bind_cancellation_slot(stop.slot(), [&](error_code ec, coordination_lease const& l) {
            cancelled = ec;
            CHECK(!l.held());
        }));
    g.run_for(300ms);
    auto const c = g.lock(3, "weekly");
    g.run_for(300ms);
    stop.emit(asio::cancellation_type::terminal);
    REQUIRE(g.run_until([&] { return cancelled.has_value(); }, 1s));
    CHECK(*cancelled == asio::error::operation_aborted);
    a->value = {};
    REQUIRE(g.ends(c, 1s));
    CHECK(c->value.held());
}

inline void what_is_bound_goes_with_its_lease(clients& g)
{
    auto const lease = g.begin<coordination_lease>(
        1, [](any_coordination& m, auto done) { m.async_lease(2s, done); });
    REQUIRE(g.ends(lease));
    g.set(1, "services/a", "10.0.0.1", lease->value);
    g.set(1, "services/b", "10.0.0.2");
    CHECK(g.get(2, "services/a").lease == lease->value.epoch());
    auto const change = g.watch(2, "services/", g.get(2, "services/b").revision);
    g.run_for(100ms);
    lease->value = {};
    REQUIRE(g.ends(change, 1s));
    CHECK(change->value.values.size() == 1);
}

inline void all_see_who_is_elected(clients& g)
{
    auto const elect = [&](unsigned id) {
        return g.begin<coordination_lease>(id, [&](any_coordination& m, auto done) {
            m.async_elect("primary", std::to_string(id), 2s, done);
        });
    };
    auto const elected = [&](unsigned id) {
        return g.result<coordinated_value>(
            id, [](any_coordination& m, auto done) { m.async_elected("primary", done); });
    };
    CHECK(elected(1).revision == 0);
    auto const b = elect(2);
    REQUIRE(g.ends(b));
    auto const c = elect(3);
    g.run_for(100ms);
    CHECK(elected(1).value == "2");
    CHECK(elected(1).lease == b->value.epoch());
    b->value = {};
    REQUIRE(g.ends(c));
    CHECK(elected(1).value == "3");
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
    g.run_for(100ms);
    given_back->value = {};
    g.close(1, [&](error_code ec) { closed = ec; });
    REQUIRE(g.ends(b, 2s));
    CHECK(!*b->ec);
    REQUIRE(g.ends(next, 2s));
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
        {"closing gives back what the process holds", closing_gives_back},
    };
    for (auto const& one : all)
        SECTION(one.name)
        {
            auto const g = make();
            one.run(*g);
        }
}

} // namespace coordination_suite

#endif

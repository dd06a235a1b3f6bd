// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <stdexcept>
#include <utility>

// Waiting for changes of a durable state. The tests of standbys and clients cover the other classes.
using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct fragile_sum {
    static constexpr bool exactly_once = true;
    long value = 0;
    void apply(long by)
    {
        value += by;
        if (by == -2)
            throw std::bad_alloc(); // It is never skipped.
        if (by < 0)
            throw std::domain_error("half done");
    }
    void serialize(auto& archive, unsigned) { archive& value; }
};

using change = std::optional<std::pair<error_code, position>>;

change changed_at(position at)
{
    return std::pair(error_code(), at);
}
change ended_with(error_code ec)
{
    return std::pair(ec, position{0});
}

struct watched_sum {
    watched_sum()
    {
        machines.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
        construct();
    }
    void construct() { sum.emplace(machines.world_of("a"), durable_options{.directory = "sum"}); }
    void open()
    {
        sum->async_open([](error_code, durable_report const&) {});
    }
    void add(long by)
    {
        sum->async_execute(by, [](error_code) {});
    }
    void pass() { machines.run_for(1s); }

    std::shared_ptr<change> watch(position since, asio::cancellation_slot slot = {})
    {
        auto const got = std::make_shared<change>();
        sum->async_changed(since,
                           asio::bind_cancellation_slot(
                               slot, [got](error_code ec, position at) { got->emplace(ec, at); }));
        CHECK(!*got); // Never inline.
        return got;
    }
    change ask(position since)
    {
        auto const got = watch(since);
        pass();
        return *got;
    }
    void fail_disk()
    {
        auto& disk = const_cast<simulation::disk_options&>(machines.options().disk);
        disk.read_error = disk.write_error = disk.sync_error = 1;
    }

    simulation::cluster machines{1};
    std::optional<basic_durable<fragile_sum, long, simulation::world>> sum;
};

} // namespace

TEST_CASE("changes: a caller misses none, however late it asks", "[durable][sim]")
{
    watched_sum w;
    CHECK(w.ask(0) == ended_with(errc::closed));
    w.open();
    auto const first = w.watch(0), ahead = w.watch(3);
    w.pass();
    CHECK(!*first);
    w.sum->async_execute_once("key", 1L, [](error_code) {});
    w.pass();
    CHECK(*first == changed_at(1));

    auto const second = w.watch(1);
    w.sum->async_execute_once("key", 1L, [](error_code) {}); // It is logged, but not applied.
    w.pass();
    CHECK(!*second);
    w.add(1);
    w.pass();
    CHECK(*second == changed_at(3));
    CHECK(!*ahead);
    for (int i = 0; i != 100; ++i)
        w.add(1);
    w.pass();
    CHECK(*ahead == changed_at(103));
    CHECK(w.ask(1) == changed_at(103));

    if (GENERATE(false, true))
        w.sum->async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
    w.pass();
    w.construct();
    w.open();
    auto const behind = w.watch(1), current = w.watch(103);
    w.pass();
    CHECK(*behind == changed_at(103)); // Not a position in the middle of the replay.
    CHECK(!*current);
}

TEST_CASE("changes: a wait ends with its state", "[durable][sim]")
{
    watched_sum w;
    w.open();
    w.pass();
    w.add(1);
    w.pass();
    auto const waiting = w.watch(1);

    SECTION("another wait is cancelled")
    {
        asio::cancellation_signal signal;
        auto const cancelled = w.watch(1, signal.slot());
        signal.emit(asio::cancellation_type::total);
        w.pass();
        CHECK(*cancelled == ended_with(asio::error::operation_aborted));
        w.add(1);
        w.pass();
        CHECK(*waiting == changed_at(2));
    }
    SECTION("a close reports the last changes first")
    {
        auto const later = w.watch(2);
        w.add(1);
        w.sum->async_close([&](error_code) { CHECK(*later == ended_with(errc::closed)); });
        w.pass();
        CHECK(*waiting == changed_at(2));
        CHECK(w.ask(1) == changed_at(2));
        CHECK(w.ask(2) == ended_with(errc::closed));
    }
    SECTION("it is destroyed")
    {
        auto deferred = w.sum->async_changed(0);
        w.sum.reset();
        w.pass();
        CHECK(*waiting == ended_with(asio::error::operation_aborted));
        change late;
        std::move(deferred)([&](error_code ec, position at) { late.emplace(ec, at); });
        w.pass();
        CHECK(late == ended_with(asio::error::operation_aborted));
    }
    SECTION("a state that is half changed is never reported")
    {
        w.add(1);
        w.add(-2);
        w.pass();
        CHECK(*waiting == ended_with(errc::apply_threw));
        CHECK(w.ask(0) == ended_with(errc::apply_threw));
        w.construct(); // Its opening fails at that command.
        w.open();
        CHECK(w.ask(0) == ended_with(errc::closed));
    }
    SECTION("the log fails")
    {
        w.fail_disk();
        w.add(1);
        w.pass();
        CHECK(*waiting == ended_with(errc::log_failed));
        CHECK(w.ask(0) == changed_at(1));
    }
}

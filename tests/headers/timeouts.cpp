// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/ask_executor.hpp"
#include "support/cancel_after.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/faulty_calls.hpp>
#include <perdure/world/loop_thread.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_future.hpp>

#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

struct counter {
    static constexpr bool exactly_once = true;
    int total = 0;
    int apply(int by) { return total += by; }
    void serialize(auto& archive, unsigned) { archive& total; }
};

} // namespace

TEST_CASE("an operation reports the executor of its object")
{
    temporary_directory directory;
    asio::io_context io;
    asio::any_io_executor const strand = asio::make_strand(io);
    perdure::wal log(strand, {.directory = directory.path()});
    perdure::durable<counter, int> state(strand, {.directory = directory.path()});

    CHECK(log.async_append("text", ask_executor()) == strand);
    CHECK(state.async_execute(1, ask_executor()) == strand);
}

using perdure::error_code;

namespace {

struct slow_disk {
    using world_type = perdure::basic_system_world<perdure::faulty_calls>;

    temporary_directory directory;
    asio::io_context io;
    std::shared_ptr<perdure::call_faults> faults = std::make_shared<perdure::call_faults>();
    world_type world{io, perdure::faulty_calls({faults})};
    std::optional<error_code> outcome;

    ~slow_disk() { faults->release(); }

    auto handler()
    {
        outcome.reset();
        return [this](error_code ec, auto&&...) { outcome = ec; };
    }
    /// Empty if the operation has not completed in time.
    std::optional<error_code> wait(std::chrono::milliseconds longest = 20s)
    {
        auto const until = std::chrono::steady_clock::now() + longest;
        io.restart();
        while (!outcome && io.run_one_until(until) != 0) {
        }
        return outcome;
    }
};

struct stalled_state : slow_disk {
    std::optional<perdure::basic_durable<counter, int, world_type>> state;
    asio::cancellation_signal signal;
    error_code const aborted = asio::error::operation_aborted;

    stalled_state()
    {
        state.emplace(world, perdure::durable_options{.directory = directory.path()});
        state->async_open(handler());
        REQUIRE(wait() == error_code());
        faults->hold(perdure::system_call::fdatasync);
    }
    ~stalled_state() { faults->release(); }

    auto cancellable() { return asio::bind_cancellation_slot(signal.slot(), handler()); }
};

} // namespace

TEST_CASE_METHOD(stalled_state, "a cancelled command takes effect once, and in its order")
{
    state->async_execute_once("key", 1, cancellable());
    if (GENERATE(false, true)) { // Otherwise the cancellation comes before the command starts.
        signal.emit(asio::cancellation_type::total);
        CHECK(!wait(10ms));
    }
    signal.emit(GENERATE(asio::cancellation_type::terminal, asio::cancellation_type::partial));
    CHECK(!outcome); // Never inline.
    CHECK(wait() == aborted);
    CHECK(state->under_way() == 1);

    std::vector<int> results;
    auto const note = [&](error_code, int result) { results.push_back(result); };
    state->async_execute(10, asio::bind_cancellation_slot(signal.slot(), note));
    state->async_execute_once("key", 1, note);
    state->async_query([](counter const& c) { return -c.total; }, note);
    state->async_close(handler());
    faults->release();
    CHECK(wait() == error_code());
    signal.emit(asio::cancellation_type::terminal); // Too late.
    io.restart();
    io.poll();
    CHECK(results == std::vector{11, 1, -11});
}

TEST_CASE_METHOD(stalled_state, "a cancellable wait ends on its own executor, and releases it")
{
    asio::io_context other;
    state->async_execute(1, asio::bind_executor(other, cancellable()));
    auto expected = aborted;
    SECTION("by a cancellation")
    {
        signal.emit(asio::cancellation_type::terminal);
    }
    SECTION("by its result")
    {
        faults->release();
        expected = {};
    }
    SECTION("by the end of the state")
    {
        faults->release();
        state.reset();
    }
    for (int i = 0; i != 20'000 && !other.stopped(); ++i) {
        REQUIRE(!wait(1ms));
        other.poll();
    }
    CHECK(other.stopped());
    CHECK(outcome == expected);
}

TEST_CASE("a join_guard ends the loop before an exception destroys its objects")
{
    temporary_directory directory;
    std::future<perdure::position> pending;
    auto const serve = [&] {
        perdure::loop_thread loop;
        perdure::durable<counter, int> state(loop.get_executor(), {.directory = directory.path()});
        perdure::loop_thread::join_guard const joins(loop);
        state.async_open(asio::use_future).get();
        CHECK(state.async_execute(2, asio::use_future).get() == 2);
        pending = state.async_changed(1000, asio::use_future);
        state.async_execute(1, [](error_code, int) {});
        throw std::domain_error("the server fails");
    };
    CHECK_THROWS_AS(serve(), std::domain_error);
    // If the state had ended first, the loop would have delivered operation_aborted.
    CHECK_THROWS_AS(pending.get(), std::future_error);
}

#if __has_include(<boost/asio/cancel_after.hpp>)

TEST_CASE_METHOD(stalled_state, "cancel_after ends the wait for a command")
{
    state->async_execute(1, asio::cancel_after(1ms, handler()));
    CHECK(wait() == aborted);

    faults->release();
    state->async_execute(10, asio::cancel_after(1h, handler()));
    CHECK(wait() == error_code());
    CHECK(state->state().total == 11);
}

TEST_CASE_METHOD(slow_disk, "cancel_after ends the wait for an append, and the record is written")
{
    perdure::basic_wal<world_type> log(world, {.directory = directory.path()});
    log.open();
    faults->hold(perdure::system_call::fdatasync);
    log.async_append("text", asio::cancel_after(10ms, handler()));
    CHECK(wait() == error_code(asio::error::operation_aborted));
    CHECK(log.durable_position() == 0);

    faults->release();
    log.async_wait_durable(1, asio::cancel_after(1h, handler()));
    CHECK(wait() == error_code());
    CHECK(log.durable_position() == 1);
}

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/ask_executor.hpp"
#include "support/cancel_after.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/faulty_calls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/strand.hpp>

#include <chrono>
#include <memory>
#include <optional>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

struct counter {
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

#if __has_include(<boost/asio/cancel_after.hpp>)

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

} // namespace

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

TEST_CASE_METHOD(slow_disk, "a command outlasts cancel_after, because it cannot be cancelled")
{
    perdure::basic_durable<counter, int, world_type> state(world, {.directory = directory.path()});
    state.async_open(handler());
    REQUIRE(wait() == error_code());
    faults->hold(perdure::system_call::fdatasync);
    state.async_execute(1, asio::cancel_after(1ms, handler()));
    CHECK(!wait(50ms));

    faults->release();
    CHECK(wait() == error_code());
}

#endif

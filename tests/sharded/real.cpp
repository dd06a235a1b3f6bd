// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// One node on the real system: threads, cancellation, and the order of destruction.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/sharded/sharded.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>

#include <memory>
#include <optional>
#include <thread>
#include <tuple>
#include <vector>

namespace {

namespace asio = boost::asio;
using perdure::error_code;

struct tally_of_shard {
    long value = 0;
    long apply(long by) { return value += by; }
    long get() const { return value; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&tally_of_shard::get};
};
using node = perdure::sharded<tally_of_shard, long>;

perdure::sharded_options alone_in(temporary_directory const& directory)
{
    return {.directory = directory.path(), .self = 1, .nodes = {{1, "127.0.0.1:0"}}, .shards = 3};
}

} // namespace

TEST_CASE("sharded: any thread may call, and a closed node leaves the loop no work")
{
    temporary_directory const directory;
    asio::io_context io;
    node one(io, alone_in(directory));
    auto opened = one.async_open(asio::use_future);
    std::thread loop([&io] { io.run(); });
    opened.get();
    std::vector<std::thread> callers;
    callers.reserve(3);
    for (int i = 0; i != 3; ++i)
        callers.emplace_back([&one] {
            for (int key = 0; key != 10; ++key)
                one.async_execute(key, 1L, asio::use_future).get();
        });
    for (auto& caller : callers)
        caller.join();
    long sum = 0;
    for (auto const& shard : one.async_query_all(&tally_of_shard::get, asio::use_future).get())
        sum += shard.value;
    CHECK(sum == 30);
    one.async_close(asio::use_future).get();
    loop.join();
}

TEST_CASE("sharded: the node and its loop may be destroyed in any order")
{
    bool const is_founded = GENERATE(false, true), is_loop_first = GENERATE(false, true);
    temporary_directory const directory;
    auto io = std::make_unique<asio::io_context>();
    std::optional<node> one(std::in_place, *io, alone_in(directory));
    std::vector<error_code> errors;
    auto const held = std::make_shared<int>();
    auto const note = [&errors, held](error_code ec, auto const&...) { errors.push_back(ec); };
    one->async_open(note);
    if (is_founded)
        one->async_execute("a", 1L, note);
    while (errors.size() != (is_founded ? 2U : 1U))
        io->run_one();

    errors.clear();
    asio::cancellation_signal cancel;
    one->async_execute("a", 1L, note);
    one->async_execute("a", 1L, asio::bind_cancellation_slot(cancel.slot(), note));
    one->async_query("a", &tally_of_shard::get, note);
    one->async_query_all(&tally_of_shard::get, note);
    one->async_set_weight(1, 2, note);
    cancel.emit(asio::cancellation_type::terminal);
    if (is_loop_first)
        io.reset();
    one.reset();
    if (!is_loop_first)
        io->run();
    io.reset();
    CHECK(errors == std::vector<error_code>(is_loop_first ? 0 : 5, asio::error::operation_aborted));
    CHECK(held.use_count() == 2); // No handler is left.
}

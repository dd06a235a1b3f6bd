// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/io_context.hpp>

#include <array>
#include <memory>
#include <optional>
#include <utility>

namespace {

// Holds a reference to `calls`, so that its use_count() shows how many such functions are alive.
template <std::size_t Padding>
auto counting_function(std::shared_ptr<int> calls)
{
    return [calls = std::move(calls), only_moved = std::make_unique<int>(1),
            padding = std::array<char, Padding>{}] { *calls += *only_moved + padding.back(); };
}

template <std::size_t Padding>
void check_posted_function()
{
    auto const calls = std::make_shared<int>(0);
    std::optional<boost::asio::io_context> io(std::in_place);
    perdure::detail::run_on(io->get_executor(), counting_function<Padding>(calls));
    CHECK(calls.use_count() == 2);
    CHECK(*calls == 0);
    io->run();
    CHECK(calls.use_count() == 1);
    CHECK(*calls == 1);

    perdure::detail::run_on(io->get_executor(), counting_function<Padding>(calls));
    io.reset();
    CHECK(calls.use_count() == 1);
    CHECK(*calls == 1);
}

} // namespace

TEST_CASE("a posted function is called once or dropped with its loop, whatever its size")
{
    check_posted_function<1>();
    check_posted_function<1000>();
}

TEST_CASE("on the loop, dispatch_to calls at once and run_on does not")
{
    boost::asio::io_context io;
    int calls = 0;
    perdure::detail::dispatch_to(io.get_executor(), [&] {
        perdure::detail::run_on(io.get_executor(), [&] { calls += 10; });
        perdure::detail::dispatch_to(io.get_executor(), [&] { ++calls; });
        CHECK(calls == 1);
    });
    CHECK(calls == 0);
    io.run();
    CHECK(calls == 11);
}

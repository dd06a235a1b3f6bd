// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The stored shapes of a snapshot and of logged commands reveal a type that has changed.

#include "data.hpp"
#include "run.hpp"
#include <perdure/durable/durable.hpp>

#include <boost/asio/redirect_error.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

/// A changed program reads the integer as a `double`. Its classes keep their names and sizes, so
/// only a shape shows the change.
bool is_changed = false;

struct amount {
    std::int64_t cents = 0;
    double euros = 0;
    void serialize(auto& archive, unsigned)
    {
        if (is_changed)
            archive& euros;
        else
            archive& cents;
    }
};

struct total : amount {
    void apply(amount const& a) { cents += a.cents; }
};
using durable_total = perdure::durable<total, amount>;

perdure::durable_options options(std::string const& directory)
{
    return {.directory = directory, .log = {.segment_bytes = 8192}};
}

asio::awaitable<void> add(asio::io_context& io, std::string directory, bool saves)
{
    durable_total state(io, options(directory));
    co_await state.async_open();
    co_await state.async_execute(amount{.cents = 700});
    while (!std::filesystem::exists(directory + "/shapes"))
        co_await pause_for(std::chrono::milliseconds(5));
    if (saves)
        co_await state.async_snapshot();
}

asio::awaitable<void> check(asio::io_context& io, std::string directory)
{
    durable_total state(io, options(directory));
    perdure::error_code ec;
    co_await state.async_open(asio::redirect_error(asio::use_awaitable, ec));
    expect(is_changed ? ec == perdure::errc::wrong_type : !ec,
           directory + " opens with: " + ec.message());
    expect(is_changed || state.state().cents == 700, directory + " has another value");
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return add(io, directory + "/logged", false); });
    run([&](asio::io_context& io) { return add(io, directory + "/saved", true); });
    std::filesystem::remove(directory + "/saved/shapes"); // Only its snapshot has a shape then.
}

void read(std::string const& directory)
{
    for (auto const changed : {true, false}) {
        is_changed = changed;
        for (auto const* name : {"/logged", "/saved"})
            run([&](asio::io_context& io) { return check(io, directory + name); });
    }
}

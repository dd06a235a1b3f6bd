// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A primary and its standbys negotiate stamps, and continue with them after a promotion.

#include "members.hpp"
#include "sql_state.hpp"
#include <perdure/standby.hpp>

#include <algorithm>
#include <chrono>
#include <string>

namespace asio = boost::asio;

namespace {

using sql_standby = perdure::standby<sql_state, std::string>;

constexpr int commands = 20;

perdure::durable_options storage(std::string const& directory)
{
    return {.directory = own_directory(directory), .log = {.segment_bytes = 8192}};
}

perdure::standby_options following(std::string const& directory, unsigned primary)
{
    perdure::standby_options o;
    o.directory = own_directory(directory);
    o.primary = address_of(primary);
    o.primary_id = primary;
    o.self = this_member().self;
    o.patience = std::chrono::seconds(60);
    o.storage = storage(directory);
    return o;
}

perdure::primary_options leading()
{
    perdure::primary_options o;
    o.self = this_member().self;
    o.listen = address_of(o.self);
    o.standbys.clear();
    for (unsigned id = 1; id <= members; ++id)
        if (id != o.self)
            o.standbys.push_back({id, ""});
    o.wait_for = perdure::standbys::all;
    return o;
}

/// Returns all rows after the last command.
asio::awaitable<std::string> draw(durable_sql& state)
{
    co_await state.async_execute(sql_state::look); // All standbys have answered afterwards.
    std::string rows;
    for (int n = 0; n != commands; ++n)
        rows = co_await state.async_execute(sql_state::draw);
    co_return rows;
}

asio::awaitable<void> lead(asio::io_context& io, std::string directory)
{
    durable_sql own(io, storage(directory));
    co_await own.async_open();
    perdure::primary primary(io, own, leading());
    co_await primary.async_open();
    auto const rows = co_await draw(own);
    keep_rows(directory, rows);
    co_await meet(directory, "first", rows);
    co_await own.async_close();
}

asio::awaitable<void> take_over(asio::io_context& io, std::string directory)
{
    auto how = following(directory, 1);
    how.patience = std::chrono::milliseconds(1);
    sql_standby copy(io, how);
    co_await copy.async_open();
    co_await copy.async_promote();
    perdure::primary primary(io, *copy, leading());
    co_await primary.async_open();
    auto const before = co_await copy->async_execute(sql_state::look);
    expect_rows(directory, before);
    auto const rows = co_await draw(*copy);
    co_await meet(directory, "second", rows);
    co_await copy->async_close();
}

asio::awaitable<void> follow(asio::io_context& io, std::string directory, unsigned primary)
{
    sql_standby copy(io, following(directory, primary));
    co_await copy.async_open();
    auto const wanted = static_cast<int>(primary) * commands;
    std::string rows;
    while (std::ranges::count(rows, '\n') < wanted) {
        co_await pause_for(std::chrono::milliseconds(5));
        rows = co_await copy->async_query(&sql_state::text);
    }
    co_await meet(directory, primary == 1 ? "first" : "second", rows);
    co_await copy.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) {
        return this_member().self == 1 ? lead(io, directory) : follow(io, directory, 1);
    });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) {
        return this_member().self == 2 ? take_over(io, directory) : follow(io, directory, 2);
    });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "members.hpp"
#include <perdure/standby.hpp>

#include <algorithm>
#include <cstdint>
#include <vector>

namespace asio = boost::asio;

namespace {

struct add {
    std::uint64_t what = 0;
    void serialize(auto& archive, unsigned) { archive& what; }
};
struct list {
    std::vector<std::uint64_t> all;
    void apply(add const& a) { all.push_back(a.what); }
    void serialize(auto& archive, unsigned) { archive& all; }
};
using state = perdure::durable<list, add>;

constexpr std::uint64_t commands = 600, alone = 10;

std::string text(list const& l)
{
    std::string all;
    for (auto const what : l.all)
        all += std::to_string(what) + ' ';
    return all;
}

perdure::durable_options storage(std::string const& directory)
{
    perdure::durable_options o;
    o.directory = own_directory(directory);
    o.log.segment_bytes = 8192;
    o.snapshot_every_bytes = 5000;
    return o;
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
    o.network.security = perdure::trusted_network();
    return o;
}

asio::awaitable<void> give(state& to, std::uint64_t from, std::uint64_t until)
{
    for (; from != until; ++from)
        co_await to.async_execute(from);
}

// The first member leads. The others begin with a copy of what it has already.
asio::awaitable<void> lead(asio::io_context& io, std::string directory)
{
    state own(io, storage(directory));
    co_await own.async_open();
    co_await give(own, 0, commands / 2);
    perdure::primary primary(io, own, leading());
    co_await primary.async_open();
    co_await give(own, commands / 2, commands);
    auto const all = text(own.state());
    co_await meet(directory, "first", all);
    co_await own.async_close();
}

asio::awaitable<void> follow(asio::io_context& io, std::string directory)
{
    perdure::standby<list, add> copy(io, following(directory, 1));
    co_await copy.async_open();
    co_await copy.async_reach(commands);
    auto const all = text(copy->state());
    co_await meet(directory, "first", all);
    co_await copy.async_close();
}

// The second member takes over.
asio::awaitable<void> take_over(asio::io_context& io, std::string directory)
{
    auto how = following(directory, 1);
    how.patience = std::chrono::milliseconds(1);
    perdure::standby<list, add> copy(io, how);
    co_await copy.async_open();
    co_await copy.async_promote();
    perdure::primary primary(io, *copy, leading());
    co_await primary.async_open();
    co_await give(*copy, commands, 2 * commands);
    auto const all = text(copy->state());
    expect(copy->state().all.size() == 2 * commands, "a command is lost or was done twice");
    co_await meet(directory, "second", all);
    co_await copy->async_close();
}

asio::awaitable<void> follow_the_second(asio::io_context& io, std::string directory)
{
    bool const led = this_member().self == 1;
    if (led) { // It does not know yet that another one leads.
        state own(io, storage(directory));
        co_await own.async_open();
        co_await give(own, 0, alone);
        co_await own.async_close();
    }
    perdure::standby<list, add> copy(io, following(directory, 2));
    auto const report = co_await copy.async_open();
    expect(report.aside.size() == led, "another number of logs was put aside");
    co_await copy.async_reach(2 * commands);
    auto const all = text(copy->state());
    co_await meet(directory, "second", all);
    co_await copy.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) {
        return this_member().self == 1 ? lead(io, directory) : follow(io, directory);
    });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) {
        return this_member().self == 2 ? take_over(io, directory)
                                       : follow_the_second(io, directory);
    });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A primary under load and two standbys, which rolling_upgrade.py stops and starts with either
// build. The files are those of rolling_upgrade.cpp. A standby's count is that of its copy.

#include "members.hpp"
#include <perdure/standby.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

/// Each command is its own number.
struct sequence {
    std::uint64_t count = 0;
    bool is_in_order = true;
    void apply(std::uint64_t number)
    {
        if (number != ++count)
            is_in_order = false;
    }
    void serialize(auto& archive, unsigned) { archive& count& is_in_order; }
};

std::uint64_t count_of(sequence const& s)
{
    expect(s.is_in_order, "a command is lost or was done twice");
    return s.count;
}

perdure::durable_options storage(std::string const& directory)
{
    perdure::durable_options o;
    o.directory = own_directory(directory);
    o.log.segment_bytes = 8192;
    o.snapshot_every_bytes = 2000;
    return o;
}

std::string own_file(std::string const& directory, std::string const& name)
{
    return directory + '/' + name + '-' + std::to_string(this_member().self);
}

asio::awaitable<void> lead(asio::io_context& io, std::string directory)
{
    perdure::durable<sequence, std::uint64_t> state(io, storage(directory));
    co_await state.async_open();
    perdure::primary_options options;
    options.listen = address_of(1);
    options.standbys = {{2, ""}, {3, ""}};
    perdure::primary primary(io, state, options);
    co_await primary.async_open();

    auto const acknowledged = own_file(directory, "acknowledged");
    auto const stop = own_file(directory, "stop");
    auto count = read_count(acknowledged);
    expect(count_of(state.state()) == count, "the state differs from the acknowledged commands");
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end")) {
        ++count;
        co_await state.async_execute(count);
        write_count(acknowledged, count);
    }
    if (!std::filesystem::exists(stop)) {
        write_count(directory + "/all", count);
        auto const has = std::to_string(count_of(state.state()));
        co_await meet(directory, "compared", has);
    }
    co_await state.async_close();
}

asio::awaitable<void> follow(asio::io_context& io, std::string directory)
{
    perdure::standby_options options;
    options.directory = own_directory(directory);
    options.primary = address_of(1);
    options.self = this_member().self;
    options.patience = std::chrono::seconds(60);
    options.storage = storage(directory);
    perdure::standby<sequence, std::uint64_t> copy(io, options);
    co_await copy.async_open();

    while (!std::filesystem::exists(own_file(directory, "stop"))) {
        auto const count = count_of(copy->state());
        write_count(own_file(directory, "acknowledged"), count);
        if (auto const all = read_count(directory + "/all"); all != 0 && count >= all) {
            auto const has = std::to_string(count);
            co_await meet(directory, "compared", has);
            break;
        }
        co_await pause_for(std::chrono::milliseconds(5));
    }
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
    write(directory);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "members.hpp"
#include <perdure/replicated/coordination.hpp>

#include <cstdint>

namespace asio = boost::asio;

namespace {

constexpr int turns = 20; // of each member in each life

std::string text(perdure::coordinated_values const& all)
{
    std::string t = "revision " + std::to_string(all.revision) + ':';
    for (auto const& v : all.values)
        t += ' ' + v.key + '=' + v.value + '@' + std::to_string(v.revision);
    return t;
}

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, int before)
{
    perdure::coordination shared(io, group_options(directory));
    co_await shared.async_open();
    std::uint64_t epoch = 0;
    for (int i = 0; i != turns; ++i) {
        auto const lock = co_await shared.async_lock("turn");
        expect(lock.epoch() > epoch, "a later holder has no higher epoch");
        epoch = lock.epoch();
        auto const seen = co_await shared.async_get("turns");
        auto const next = std::to_string(seen.revision == 0 ? 1 : std::stoi(seen.value) + 1);
        auto const set = co_await shared.async_compare_and_swap("turns", seen.revision, next);
        expect(set != 0, "somebody else changed what the lock protects");
    }
    auto const all = std::to_string((before + 1) * turns * static_cast<int>(members));
    for (perdure::coordinated_values now; now.values.empty() || now.values[0].value != all;)
        now = co_await shared.async_watch("turns", now.revision);

    { // Everybody sees who is there, until they leave.
        auto const here = co_await shared.async_lease();
        auto const name = "here/" + std::to_string(this_member().self);
        co_await shared.async_set(name, address_of(this_member().self), here);
        for (perdure::coordinated_values now; now.values.size() != members;)
            now = co_await shared.async_watch("here/", now.revision);
        auto const point = std::to_string(before) + " all here";
        co_await meet(directory, point.c_str(), {});
    }
    for (perdure::coordinated_values now; now.revision == 0 || !now.values.empty();)
        now = co_await shared.async_watch("here/", now.revision);

    auto const point = std::to_string(before) + " values";
    auto const values = co_await shared.async_list("");
    auto const has = text(values);
    co_await meet(directory, point.c_str(), has);
    co_await shared.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 0); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 1); });
}

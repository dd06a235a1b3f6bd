// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member under load, which rolling_upgrade.py stops and starts with either build. The file
// `acknowledged-N` has its count, `stop-N` closes it, and `end` ends all members.

#include "members.hpp"
#include <perdure/replicated/replicated.hpp>

#include <cstdint>
#include <map>
#include <string>

namespace asio = boost::asio;

namespace {

struct counts {
    std::map<unsigned, std::uint64_t> by_member;
    std::uint64_t apply(unsigned member) { return ++by_member[member]; }
    void serialize(auto& archive, unsigned) { archive& by_member; }
};

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    perdure::replicated<counts, unsigned> group(io, group_options(directory));
    co_await group.async_open();
    auto const self = this_member().self;
    auto const acknowledged = directory + "/acknowledged-" + std::to_string(self);
    auto const stop = directory + "/stop-" + std::to_string(self);
    auto count = read_count(acknowledged);
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end")) {
        auto const result = co_await group.async_execute(self);
        expect(result == ++count, "a command is lost or was done twice");
        write_count(acknowledged, count);
    }
    if (!std::filesystem::exists(stop)) {
        co_await meet(directory, "idle", {});
        auto const all = co_await group.async_query([](counts const& c) { return c.by_member; });
        for (unsigned id = 1; id <= members; ++id)
            expect(all.at(id) == read_count(directory + "/acknowledged-" + std::to_string(id)),
                   "the state differs from the acknowledged commands");
        co_await meet(directory, "compared", {});
    }
    co_await group.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "members.hpp"
#include <perdure/replicated/replicated.hpp>

#include <cstdint>
#include <map>
#include <utility>
#include <variant>

namespace asio = boost::asio;

namespace {

struct put {
    std::string key;
    std::uint64_t value = 0;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};
struct drop {
    std::string key;
    void serialize(auto& archive, unsigned) { archive& key; }
};
using command = std::variant<put, drop>;

// Returns what was there before.
struct table {
    static constexpr bool exactly_once = true;
    std::map<std::string, std::uint64_t> values;
    std::uint64_t apply(put const& c) { return std::exchange(values[c.key], c.value); }
    std::uint64_t apply(drop const& c)
    {
        auto const before = values[c.key];
        values.erase(c.key);
        return before;
    }
    std::uint64_t apply(command const& any)
    {
        return std::visit([this](auto const& c) { return apply(c); }, any);
    }
    void serialize(auto& archive, unsigned) { archive& values; }
};

std::string text(std::map<std::string, std::uint64_t> const& values)
{
    std::string all;
    for (auto const& [key, value] : values)
        all += key + '=' + std::to_string(value) + ' ';
    return all;
}

constexpr std::uint64_t values = 100; // of each member, under each leader

// A member with a new disk executes commands before it has its vote back, but cannot lead yet.
asio::awaitable<void> take_the_lead(perdure::replicated<table, command>& group)
{
    auto const self = this_member().self;
    asio::steady_timer pause(co_await asio::this_coro::executor);
    while (group.status().members.size() != members ||
           group.status().members[self - 1].role != perdure::member_role::voter) {
        pause.expires_after(std::chrono::milliseconds(5));
        co_await pause.async_wait(asio::use_awaitable);
    }
    co_await group.async_hand_over(self);
}

// `before` lives of these members have done the same.
asio::awaitable<void> work(asio::io_context& io, std::string directory, std::uint64_t before)
{
    perdure::replicated<table, command> group(io, group_options(directory));
    co_await group.async_open();
    auto const self = this_member().self;
    auto const key = "last of " + std::to_string(self);
    auto const passing = "not kept by " + std::to_string(self);
    auto value = before * members * values;
    auto number = before * members * (values + 2); // of this client's commands
    for (unsigned leader = 1; leader <= members; ++leader) {
        if (leader == self)
            co_await take_the_lead(group);
        auto const point = std::to_string(before) + " led by " + std::to_string(leader);
        co_await meet(directory, point.c_str(), {});
        for (std::uint64_t i = 0; i != values; ++i) {
            ++value;
            ++number;
            auto const old = co_await group.async_execute_once<put>({self, number}, key, value);
            expect(old == value - 1, "a command is lost or was done twice");
        }
        // A client that repeats its last command gets the same result.
        auto const told = co_await group.async_execute_once<put>({self, number}, key, 0U);
        expect(told == value - 1, "a command has another result when it is given again");
        ++number;
        co_await group.async_execute_once<put>({self, number}, passing, value);
        ++number;
        auto const dropped = co_await group.async_execute_once<drop>({self, number}, passing);
        expect(dropped == value, "another value was dropped");
    }
    auto const end = std::to_string(before) + " ends";
    co_await meet(directory, end.c_str(), {});
    auto const now = co_await group.async_query([](table const& t) { return t.values; });
    auto const all = text(now);
    expect(now.size() == members && now.at(key) == value, "the group has " + all);
    expect(group.state().values == now, "this member's own state is another one");
    auto const state = std::to_string(before) + " state";
    co_await meet(directory, state.c_str(), all);
    co_await group.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory, 0); });
}

void read(std::string const& directory)
{
    // A disk is lost: the others send a snapshot.
    if (this_member().self == members)
        std::filesystem::remove_all(own_directory(directory));
    run([&](asio::io_context& io) { return work(io, directory, 1); });
}

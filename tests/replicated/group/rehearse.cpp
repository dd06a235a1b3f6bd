// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/rehearse.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/wal.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <random>
#include <sstream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

using namespace perdure;

namespace {

struct receive {
    std::string what;
    long count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};
struct ship {
    std::string what;
    long count = 0;
    bool all_or_nothing = false;
    void serialize(auto& archive, unsigned) { archive& what& count& all_or_nothing; }
};
using command = std::variant<receive, ship>;

/// A stock, and what new programs of it may do otherwise by mistake.
struct stock {
    static inline int mistake = 0;
    static constexpr int mistakes = 20;

    std::map<std::string, long> goods;
    long shipped = 0, refused = 0;

    long apply(command const& c)
    {
        if (auto const* const r = std::get_if<receive>(&c))
            return took(*r);
        return give(std::get<ship>(c));
    }

    long took(receive r)
    {
        switch (mistake) {
        case 1: // Zeros are no deliveries any more.
            if (r.count == 0)
                return -1;
            break;
        case 2: // Names in small letters.
            std::ranges::transform(r.what, r.what.begin(), [](char x) { return char(x | 32); });
            break;
        case 3: // A limit.
            r.count = (std::min)(r.count, 95L);
            break;
        case 4: // A smaller type.
            r.count = static_cast<signed char>(2 * r.count) / 2;
            break;
        case 5: // Replaced, where it was added.
            return goods[r.what] = r.count;
        case 6: // Nobody knows any more what was never there.
            if (!goods.contains(r.what))
                return 0;
            break;
        case 7: // The result of before.
            return std::exchange(goods[r.what], goods[r.what] + r.count);
        case 8: // A correction that comes too early.
            shipped = (std::max)(0L, shipped - (r.what == "Nails"));
            break;
        default:;
        }
        return goods[r.what] += r.count;
    }

    long give(ship const& s)
    {
        auto& there = goods[s.what];
        auto count = s.count;
        bool const lacks = mistake == 9 ? there <= count : there < count; // An edge.
        if (lacks && s.all_or_nothing && mistake != 10) // A flag that is not read.
            return refused += mistake == 11 ? 0 : 1;    // A number that is not kept.
        if (lacks)
            count = mistake == 12 ? 0 : there;
        if (mistake == 13 && count > 40)
            --count; // Rounding.
        if (mistake == 14 && shipped > 20'000)
            return -1; // Only after a long time.
        if (mistake == 15)
            return there -= count; // The sum is not kept.
        shipped += mistake == 16 ? s.count : count;
        there -= count;
        if (there == 0 && mistake == 17)
            return goods.erase(s.what), -1;
        if (there == 0 && mistake == 18)
            return goods.erase(s.what), 0; // The results are the same, and the state is not.
        if (mistake == 19 && refused > 10)
            refused = 0;
        return mistake == 20 ? count : there;
    }

    void serialize(auto& archive, unsigned) { archive& goods& shipped& refused; }
};

command draw(std::mt19937_64& random)
{
    static char const* const names[] = {"Nails", "screws", "Glue", "wood"};
    std::string const what = names[random() % 4];
    auto const count = static_cast<long>(random() % 100);
    if (random() % 2 == 0)
        return receive{what, count};
    return ship{what, count, random() % 2 == 0};
}

std::string rehearsed(std::string const& copy, rehearsal_report& report, int mistake = 0,
                      std::uint64_t state_every = 1000)
{
    stock::mistake = mistake;
    std::ostringstream digests;
    error_code ec;
    report = rehearse<stock, command>({.directory = copy}, digests, ec, state_every);
    stock::mistake = 0;
    INFO(ec.message());
    REQUIRE(!ec);
    return digests.str();
}

/// Gives commands to a state that is open, with a snapshot now and then.
template <class State>
void use(asio::io_context& io, State& state, int commands)
{
    std::mt19937_64 random(1);
    for (int i = 0; i != commands; ++i)
        state.async_execute(draw(random), [](error_code ec, long) { CHECK(!ec); });
    io.restart();
    io.run();
}

} // namespace

TEST_CASE("rehearsal: a program that does something else with old commands is found",
          "[replicated][asio]")
{
    temporary_directory const directory;
    {
        asio::io_context io;
        durable<stock, command> state(io, {.directory = directory / "stock"});
        state.async_open([](error_code ec, durable_report const&) { REQUIRE(!ec); });
        io.run();
        use(io, state, 2500);
        state.async_close([](error_code ec) { CHECK(!ec); });
        io.restart();
        io.run();
    }
    rehearsal_report report;
    auto const old = rehearsed(directory / "stock", report);
    CHECK(report.commands == 2500);
    CHECK(report.refused == 0);
    CHECK(std::ranges::count(old, '\n') == 2503); // After 1000, 2000 and 2500 the state.
    CHECK(rehearsed(directory / "stock", report) == old);
    auto const each = rehearsed(directory / "stock", report, 0, 1);
    for (int mistake = 1; mistake <= stock::mistakes; ++mistake) {
        CAPTURE(mistake);
        bool const found = rehearsed(directory / "stock", report, mistake, 1) != each;
        CHECK(found);
    }
}

TEST_CASE("rehearsal: it begins with the oldest snapshot, and says what it cannot read",
          "[replicated][asio]")
{
    temporary_directory const directory;
    {
        asio::io_context io;
        durable<stock, command> state(io, {.directory = directory / "stock"});
        state.async_open([](error_code ec, durable_report const&) { REQUIRE(!ec); });
        io.run();
        for (int part = 0; part != 4; ++part) {
            use(io, state, 100);
            state.async_snapshot([](error_code ec, snapshot_info const&) { CHECK(!ec); });
            io.restart();
            io.run();
        }
        use(io, state, 10);
    }
    rehearsal_report report;
    rehearsed(directory / "stock", report);
    CHECK(report.first == 301); // Two snapshots are kept.
    CHECK(report.last == 410);

    std::ostringstream digests;
    error_code ec;
    asio::io_context unused;
    std::vector<state_use> made;
    durable<stock, command> const hosted(unused, {.directory = directory / "stock"},
                                         [&made](state_use use) {
                                             made.push_back(use);
                                             return stock();
                                         });
    CHECK(rehearse(hosted, digests, ec).first == 301);
    CHECK(made == std::vector{state_use::live, state_use::trial, state_use::trial});
    report = rehearse<stock, command>({.directory = directory / "stock", .skip_commands = {301}},
                                      digests, ec);
    CHECK(report.first == 302); // As opening would.
    digests.str({});
    report = rehearse<stock, receive>({.directory = directory / "stock"}, digests, ec);
    CHECK(report.refused == 301);
    CHECK(digests.str() == "301 refused\n");
    rehearse<stock, command>({.directory = directory / "nowhere"}, digests, ec);
    CHECK(ec);
}

TEST_CASE("rehearsal: what a member of a group has applied is applied again", "[replicated][asio]")
{
    temporary_directory const directory;
    for (bool const has_snapshot : {false, true}) {
        auto const member = directory / (has_snapshot ? "two" : "one");
        {
            asio::io_context io;
            replicated_options o{
                .directory = member, .self = 1, .members = {{1, ""}}, .group = "stock"};
            if (has_snapshot)
                o.storage.snapshot_every_bytes = 1000;
            replicated<stock, command> state(io, std::move(o));
            replicated<stock, command> beside(state, "beside"); // It does not count.
            std::mt19937_64 random(1);
            int left = 300;
            std::function<void(error_code)> next = [&](error_code ec) {
                CHECK(!ec);
                if (left-- == 0)
                    return io.stop();
                beside.async_execute(receive{"glass", 1}, [](error_code, long) {});
                state.async_execute(draw(random), [&](error_code e, long) { next(e); });
            };
            state.async_open([&](error_code ec, replicated_report const&) { next(ec); });
            io.run();
        }
        rehearsal_report report;
        auto const old = rehearsed(member, report);
        CHECK((has_snapshot ? report.commands < 300 && report.commands > 10
                            : report.commands == 300));
        CHECK(report.refused == 0);
        CHECK(rehearsed(member, report) == old);
        CHECK(rehearsed(member, report, 7) != old);
    }
}

TEST_CASE("rehearsal: a group's restored backup is no member yet", "[replicated][asio]")
{
    temporary_directory const directory;
    auto const member = directory / "member";
    {
        asio::io_context io;
        wal log(io, {.directory = member + "/log"});
        log.async_open([&](error_code ec, recovery_report const&) {
            REQUIRE(!ec);
            log.async_append(std::vector{detail::backup_end_tag},
                             [](error_code failed, position) { CHECK(!failed); });
        });
        io.run();
    }
    std::ostringstream digests;
    error_code refusal;
    rehearse<stock, command>({.directory = member}, digests, refusal);
    CHECK(refusal == errc::wrong_type);
    CHECK_THAT(refusal.what(), Catch::Contains("restored backup"));
    CHECK(digests.str().empty());
    {
        asio::io_context io;
        replicated<stock, command> state(io,
                                         {.directory = member, .self = 1, .members = {{1, ""}}});
        state.async_open([&](error_code ec, replicated_report const&) {
            REQUIRE(!ec);
            state.async_execute(receive{"glass", 1}, [&](error_code failed, long) {
                CHECK(!failed);
                state.async_close([](error_code) {});
            });
        });
        io.run();
    }
    rehearsal_report report;
    rehearsed(member, report);
    CHECK(report.commands == 1);
    CHECK(report.refused == 0);
}

TEST_CASE("rehearsal: a member of a shared log must be copied first", "[replicated][asio]")
{
    temporary_directory const directory;
    posix_files<> files;
    error_code ec;
    detail::log_place{directory / "member"}.bind(files, {{1, 2}, 3}, ec);
    REQUIRE(!ec);
    std::ostringstream digests;
    rehearse<stock, command>({.directory = directory / "member"}, digests, ec);
    CHECK(ec == errc::wrong_log);
    CHECK_THAT(ec.what(), Catch::Contains("backup --shared-log"));
    CHECK(digests.str().empty());
}

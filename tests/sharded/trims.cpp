// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A node whose shared log cannot remove its old segments, on the real system.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/detail/snapshot_schedule.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/world/posix_calls.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <string>
#include <string_view>
#include <tuple>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;

struct last_line {
    std::string text;

    void apply(std::string const& line) { text = line; }
    std::string get() const { return text; }
    void serialize(auto& archive, unsigned) { archive& text; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&last_line::get};
};

struct calls_that_keep_segments : perdure::posix_calls {
    static inline std::atomic<bool> is_failing = false;

    int unlink(char const* path) const
    {
        bool const fails = is_failing && std::string_view(path).ends_with(".seg");
        return fails ? -EIO : posix_calls::unlink(path);
    }
};

} // namespace

TEST_CASE("sharded: an idle node recovers from a failed trim by itself")
{
    using faulty_world = perdure::basic_system_world<calls_that_keep_segments>;
    temporary_directory const directory;
    perdure::sharded_options o{
        .directory = directory.path(), .self = 1, .nodes = {{1, "127.0.0.1:0"}}, .shards = 1};
    o.storage.log.segment_bytes = 8192;
    o.storage.snapshot_every_bytes = 20'000;
    o.storage.on_health = [](perdure::health_event const&) {};
    boost::asio::io_context io;
    perdure::basic_sharded<last_line, std::string, faulty_world> node(faulty_world{io}, o);
    auto const await = [&](auto is_reached) {
        auto const end = std::chrono::steady_clock::now() + 1min;
        while (!is_reached() && std::chrono::steady_clock::now() < end)
            io.run_one_for(5ms);
        REQUIRE(is_reached());
    };
    auto const is_listed = [&] {
        return std::ranges::any_of(node.problems(), [](auto const& p) {
            return p.kind == perdure::problem_kind::snapshot_failed;
        });
    };
    node.async_open([](error_code ec) { CHECK(!ec); });
    await([&] { return node.status().ready; });

    calls_that_keep_segments::is_failing = true;
    for (int sent = 0, answered = 0; !is_listed(); ++sent) {
        REQUIRE(sent < 1000);
        node["key"].async_execute(std::string(5000, '.'), [&](error_code) { ++answered; });
        await([&] { return answered > sent; });
        io.run_for(10ms);
    }
    io.run_for(300ms);
    CHECK(is_listed());
    calls_that_keep_segments::is_failing = false;
    await([&] { return !is_listed(); });
}

TEST_CASE("sharded: trims that keep failing cause ever fewer snapshots")
{
    perdure::detail::snapshot_schedule schedule{perdure::durable_options()};
    perdure::time_point now{};
    auto const next_pause = [&] {
        schedule.not_trimmed(now);
        schedule.not_trimmed(now + 1s); // A shared log reports each of its failures.
        auto const pause = *schedule.retry_at() - now;
        CHECK(schedule.due(now += pause));
        schedule.begun(now);
        schedule.ended(now += 100ms, true);
        return pause / 1s;
    };
    for (long const seconds : {5, 10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600})
        CHECK(next_pause() == seconds);
    now += 3h;
    CHECK(next_pause() == 5);
}

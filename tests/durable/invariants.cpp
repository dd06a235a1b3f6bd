// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The checks that stay in release builds. A log that reports wrong positions stands in for a bug.

#include "support/catch.hpp"
#include "support/durable_with.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>

namespace {

using namespace perdure;

struct counter {
    int value = 0;
    int apply(int by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

struct wrong_log : lagging_log {
    using lagging_log::lagging_log;

    static inline position lower_by = 0;
    static inline int trims = 0;
    static inline bool trims_fail = false;

    position lag() const override { return lower_by; }
    void trim(position up_to) override
    {
        ++trims;
        if (trims_fail)
            return on_trim_failure(make_error_code(boost::system::errc::io_error));
        lagging_log::trim(up_to);
    }
};

struct program {
    temporary_directory directory;
    boost::asio::io_context io;
    durable_with<counter, int, system_world, archive_command_codec<int>, wrong_log> total{
        system_world(io), options()};

    program()
    {
        wrong_log::lower_by = 0;
        wrong_log::trims = 0;
        wrong_log::trims_fail = false;
        REQUIRE(!wait([&](auto done) { total.async_open(done); }));
    }
    durable_options options() const
    {
        durable_options o;
        o.directory = directory / "state";
        o.log.idle_seal_after = {}; // Without the log's timer, the loop runs dry.
        return o;
    }
    error_code wait(auto start)
    {
        error_code result = errc::timed_out;
        start([&](error_code ec, auto const&...) { result = ec; });
        io.restart();
        io.run();
        return result;
    }
    error_code add(int by)
    {
        return wait([&](auto done) { total.async_execute(by, done); });
    }
    error_code snapshot()
    {
        return wait([&](auto done) { total.async_snapshot(done); });
    }
    error_code close()
    {
        return wait([&](auto done) { total.async_close(done); });
    }
};

} // namespace

TEST_CASE("durable: a position that is decided twice stops the state", "[durable]")
{
    program p;
    REQUIRE(!p.add(1));
    wrong_log::lower_by = 1;
    CHECK(p.add(10) == errc::broken_invariant);
    wrong_log::lower_by = 0;
    CHECK(p.add(100) == errc::broken_invariant);
    CHECK(p.total.state().value == 1);
    CHECK(!p.close());
}

TEST_CASE("durable: a log that does not reach the snapshot is not trimmed", "[durable]")
{
    program p;
    for (int i = 0; i != 2; ++i) {
        REQUIRE(!p.add(1));
        REQUIRE(!p.snapshot());
    }
    REQUIRE(wrong_log::trims == 1);
    REQUIRE(!p.add(1));
    wrong_log::lower_by = 1;
    REQUIRE(!p.snapshot());
    CHECK(wrong_log::trims == 1);
    wrong_log::lower_by = 0;
    CHECK(p.add(1) == errc::broken_invariant);
    CHECK(!p.close());
}

TEST_CASE("durable: a failed trim is reported, and the next snapshot tries again", "[durable]")
{
    program p;
    for (bool const fails : {false, true, false}) {
        wrong_log::trims_fail = fails;
        REQUIRE(!p.add(1));
        REQUIRE(!p.snapshot());
        CHECK((p.total.snapshot_error() == boost::system::errc::io_error) == fails);
    }
    CHECK(wrong_log::trims == 2);
}

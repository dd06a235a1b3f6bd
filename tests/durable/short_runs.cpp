// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A program that exits before its snapshot is written. Each of its runs leaves a segment.

#include "support/catch.hpp"
#include "support/disk_world.hpp"
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/durable.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/version.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace {

using perdure::durable_event_kind;
using perdure::durable_options;
using perdure::errc;
using perdure::error_code;
using perdure::simulation::disk;
using perdure::simulation::disk_files;

template <int Version>
struct part {
    int unused = 0;
    void serialize(auto& archive, unsigned) { archive& unused; }
};

struct habits {
    std::size_t padding = 0;
    bool cannot_load = false;
    bool cannot_apply = false;
    bool is_killed = false; ///< No destructor removes a snapshot that is still on trial.
} habit;

/// Its releases differ in the versions of a member, and of an object behind a pointer.
template <int Member = 0, int Pointee = 0>
struct tally {
    int value = 0;
    part<Member> member;
    std::unique_ptr<part<Pointee>> pointee = std::make_unique<part<Pointee>>();

    int apply(int by) { return habit.cannot_apply ? throw std::domain_error("no") : value += by; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        std::string padding(habit.padding, 'x');
        archive& value& member& pointee& padding;
        if (Archive::is_loading::value && habit.cannot_load)
            throw std::domain_error("no");
    }
};

} // namespace

BOOST_CLASS_VERSION(part<1>, 1)

namespace {

/// One life of a process. Its loop runs only until the operation has completed.
template <class State = tally<>>
struct life {
    using world = test::basic_disk_world<disk_files>;

    explicit life(disk& d, bool is_read_only = false)
        : machine(io, disk_files(d), d.paths().size() + 1),
          state(std::in_place, machine, options(is_read_only))
    {
    }
    ~life()
    {
        state.reset();
        io.restart();
        if (!habit.is_killed)
            io.poll();
    }

    durable_options options(bool is_read_only)
    {
        durable_options o{.directory = "d"};
        o.log.idle_seal_after = {};
        o.log.read_only = is_read_only;
        o.on_event = [this](perdure::durable_event const& e) { events.push_back(e.kind); };
        return o;
    }

    error_code wait(auto start)
    {
        std::optional<error_code> result;
        start([&result](error_code ec, auto const&...) { result = ec; });
        for (io.restart(); !result && io.poll_one() != 0;) {
        }
        return result.value();
    }
    error_code open()
    {
        return wait([&](auto done) { state->async_open(done); });
    }
    error_code add()
    {
        return wait([&](auto done) { state->async_execute(1, done); });
    }

    std::vector<durable_event_kind> events;
    boost::asio::io_context io;
    world machine;
    std::optional<perdure::basic_durable<State, int, world>> state;
};

struct machine {
    machine() { habit = {}; }

    /// @param every  each n-th run executes a command
    template <class State = tally<>>
    void run(int times, int every = 1)
    {
        for (int i = 0; i != times; ++i) {
            life<State> l(d);
            REQUIRE(!l.open());
            REQUIRE(l.state->state().value == commands);
            if (i % every == 0) {
                REQUIRE(!l.add());
                ++commands;
            }
        }
    }
    auto count(char const* suffix) const
    {
        return std::ranges::count_if(d.paths(), [&](auto const& p) { return p.ends_with(suffix); });
    }

    disk d;
    int commands = 0;
};

/// With the default options, the seventh segment makes a snapshot due. That run exits too early.
constexpr int runs_until_overdue = 7;

TEST_CASE("short runs: the number of files levels off", "[durable][sim]")
{
    machine m;
    m.run(40, GENERATE(1, 2, 40));
    CHECK(m.count(".seg") <= 2 * runs_until_overdue + 4);
}

TEST_CASE("short runs: the opening also waits for the trim", "[durable][sim]")
{
    machine m;
    m.run(runs_until_overdue + 1, 40); // The first snapshot trims nothing.
    REQUIRE(m.count(".seg") > runs_until_overdue);
    life l(m.d);
    REQUIRE(!l.open());
    CHECK(m.count(".seg") <= 2);
}

TEST_CASE("short runs: they level off even if each ends between its snapshot and the trim",
          "[durable][sim]")
{
    machine m;
    habit.is_killed = true;
    m.run(20);
    REQUIRE(m.count(".snap") != 0);
    REQUIRE(m.count(".seg") >= 20);
    m.run(30);
    CHECK(m.count(".seg") <= 35);
}

TEST_CASE("short runs: an opening takes only a small snapshot that is overdue", "[durable][sim]")
{
    machine m;
    bool const is_small = GENERATE(true, false);
    habit.padding = is_small ? 1000 << 10 : 1 << 20;
    m.run(runs_until_overdue);
    CHECK(m.count(".snap") == 0);
    life l(m.d);
    REQUIRE(!l.open());
    CHECK(m.count(".snap") == (is_small ? 1 : 0));
}

TEST_CASE("short runs: the previous release can still open the state", "[durable][sim]")
{
    machine m;
    m.run(GENERATE(1, runs_until_overdue + 1)); // Without a snapshot, and with one.
    SECTION("a member has a new version")
    {
        m.run<tally<1, 0>>(2 * runs_until_overdue);
    }
    SECTION("an object behind a pointer has one")
    {
        m.run<tally<0, 1>>(2 * runs_until_overdue);
    }
    m.run(1);
}

TEST_CASE("short runs: once a snapshot has the new versions, the files level off again",
          "[durable][sim]")
{
    using upgraded = tally<1, 1>;
    machine m;
    {
        life<upgraded> l(m.d);
        REQUIRE(!l.open());
        REQUIRE(!l.wait([&](auto done) { l.state->async_snapshot(done); }));
    }
    m.run<upgraded>(30);
    CHECK(m.count(".seg") <= 2 * runs_until_overdue + 4);
}

TEST_CASE("short runs: the openings of a service leave the log to its backup", "[durable][sim]")
{
    machine m;
    for (int i = 0; i != 3 * runs_until_overdue; ++i) {
        life l(m.d);
        REQUIRE(!l.open());
        error_code ec;
        auto& log = *perdure::detail::durable_access::shared(*l.state)->source().disk()->wal();
        auto const hold = log.hold(1, "backup", ec);
        REQUIRE(!ec);
        REQUIRE(!l.add());
        l.io.poll();
    }
    CHECK(m.count(".snap") == 2);
}

TEST_CASE("short runs: an opening succeeds although its snapshot fails", "[durable][sim]")
{
    machine m;
    m.run(runs_until_overdue);
    habit.cannot_load = true;
    life l(m.d);
    REQUIRE(!l.open());
    CHECK(l.state->snapshot_error() == errc::cannot_decode);
    CHECK(!l.add());
    CHECK(l.events == std::vector{durable_event_kind::snapshot_refused});
    CHECK(m.count(".snap") == 0);
}

TEST_CASE("short runs: an opening that fails or only reads takes no snapshot", "[durable][sim]")
{
    machine m;
    m.run(runs_until_overdue);
    auto const before = m.d.paths();
    habit.cannot_apply = GENERATE(false, true);
    life l(m.d, !habit.cannot_apply);
    CHECK(l.open().failed() == habit.cannot_apply);
    CHECK(m.d.paths() == before);
}

} // namespace

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What a state does without being asked: the snapshot of a close, the check of its directory, and
// the printing of problems.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <fcntl.h>
#include <fstream>
#include <iterator>
#include <memory>
#include <new>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

bool loads_fail = false;

struct purse {
    long balance = 0;
    void apply(long amount) { balance += amount != 0 ? amount : throw std::bad_alloc(); }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& balance;
        if (loads_fail && Archive::is_loading::value)
            throw std::runtime_error("a mistake in loading");
    }
};
using first_purse = purse;
namespace moved {
struct purse : first_purse {};
} // namespace moved
struct stranger : purse {};
template <class State>
struct logged : State {};
struct next_purse : purse {
    using previous_version = purse;
    next_purse() = default;
    explicit next_purse(purse&& old) : purse(old) {}
};
/// Two releases of one class. The second takes a fee, and nobody has raised its apply_version.
struct till : purse {
    bool apply(long amount) { return (balance += amount) > 0; }
};
namespace with_fee {
struct till : purse {
    bool apply(long amount) { return (balance += amount - 1) > 0; }
};
} // namespace with_fee
/// Its snapshot needs many turns of the loop.
struct endless_purse : purse {
    auto view() const
    {
        return [](portable_oarchive& archive) {
            archive << std::string(100'000, 'x');
            return ++slices < 1000;
        };
    }
    void load_slices(portable_iarchive&) {}
    static inline int slices = 0;
};

struct direction {
    bool falls = false;
    bool operator()(int a, int b) const { return falls ? b < a : a < b; }
};
using prices = std::set<int, direction>;
struct auction {
    int apply(prices const& offered) { return *offered.begin(); }
    void serialize(auto&, unsigned) {}
};

struct one_machine {
    explicit one_machine(simulation::options const& o = {}) : cluster(1, o)
    {
        cluster.add("a", [](simulation::world const&) { return std::make_shared<int>(); });
    }

    template <class Result = int>
    error_code wait(auto operation, Result* result = nullptr)
    {
        std::optional<error_code> ended;
        std::move(operation)([&](error_code ec, [[maybe_unused]] auto const&... given) {
            ended = ec;
            if constexpr (!std::is_same_v<Result, int>)
                *result = Result(given...);
        });
        REQUIRE(cluster.run_until([&] { return ended.has_value(); }, 1min));
        return *ended;
    }

    /// One life of a program. Returns the error of its opening.
    template <class State = purse>
    error_code live(std::vector<long> const& commands, bool closes = true)
    {
        basic_durable<State, long, simulation::world> state(cluster.world_of("a"), options);
        if (auto const ec = wait(state.async_open(), &report))
            return ec;
        for (auto const amount : commands)
            wait(state.async_execute(amount));
        if (std::ranges::count(state.problems(), problem_kind::stopped, &health_problem::kind) == 0)
            balance = state.state().balance;
        auto const began = cluster.now();
        if (closes)
            CHECK(!wait(state.async_close()));
        close_time = cluster.now() - began;
        return {};
    }
    /// The commands that the next opening replays.
    template <class State = purse>
    std::uint64_t replayed()
    {
        REQUIRE(!live<State>({}, false));
        cluster.run_for(1s);
        return report.commands_replayed;
    }

    simulation::cluster cluster;
    durable_options options{.directory = "state"};
    durable_report report;
    long balance = 0;
    std::chrono::nanoseconds close_time{};
};

/// Redirects standard error into a file, as long as it lives.
class captured_errors {
public:
    explicit captured_errors(int flags = 0)
    {
        int const file = ::open(path_.c_str(), O_WRONLY | O_CREAT, 0600);
        ::dup2(file, 2);
        ::fcntl(2, F_SETFD, flags);
        ::close(file);
    }
    captured_errors(captured_errors const&) = delete;
    captured_errors& operator=(captured_errors const&) = delete;
    ~captured_errors()
    {
        ::dup2(earlier_, 2);
        ::close(earlier_);
    }

    std::vector<std::string> lines() const
    {
        std::ifstream in(path_);
        std::vector<std::string> all;
        for (std::string line; std::getline(in, line);)
            all.push_back(line);
        return all;
    }

private:
    temporary_directory directory_;
    std::string path_ = directory_ / "errors";
    int earlier_ = ::dup(2);
};

} // namespace

TEST_CASE("close: it takes a snapshot, so that no command is replayed", "[durable][sim]")
{
    one_machine m;
    REQUIRE(!m.live({1, 2}, GENERATE(false, true)));
    m.cluster.run_for(1s);
    REQUIRE(!m.live({})); // Commands that were replayed count too.
    CHECK(m.replayed() == 0);
    CHECK(m.balance == 3);

    auto const id = m.report.loaded.id;
    REQUIRE(!m.live({}));
    CHECK(m.replayed() == 0);
    CHECK(m.report.loaded.id == id);
}

TEST_CASE("close: its snapshot protects commands although digests cover their results",
          "[durable][sim]")
{
    // Without the close, the next release has only the digests. Each is in the next record.
    bool const closes = GENERATE(true, false);
    one_machine m;
    SECTION("another effect with the same results")
    {
        REQUIRE(!m.live<till>({100, 100, 100}, closes));
        m.cluster.run_for(1s);
        REQUIRE(!m.live<with_fee::till>({}));
        CHECK(m.balance == (closes ? 300 : 297));
    }
    SECTION("another result")
    {
        REQUIRE(!m.live<till>({1, 100}, closes));
        m.cluster.run_for(1s);
        CHECK(m.live<with_fee::till>({}) == (closes ? error_code() : error_code(errc::wrong_type)));
    }
}

TEST_CASE("close: it takes no snapshot that would do harm", "[durable][sim]")
{
    SECTION("snapshots are off")
    {
        one_machine m;
        m.options.snapshot_every_bytes = 0;
        REQUIRE(!m.live({1}));
        CHECK(m.replayed() == 1);
    }
    SECTION("room is short")
    {
        one_machine m({.disk = {.capacity = 4'000'000}});
        REQUIRE(!m.live({1}));
        CHECK(m.replayed() == 1);
    }
    SECTION("but a small state needs little room")
    {
        one_machine m({.disk = {.capacity = 16'000'000}});
        REQUIRE(!m.live({1}));
        CHECK(m.replayed() == 0);
    }
    SECTION("the state has failed")
    {
        one_machine m;
        REQUIRE(!m.live({1, 0}));
        m.options.skip_commands = {2};
        CHECK(m.replayed() == 1);
    }
    SECTION("a version would rise")
    {
        one_machine m;
        REQUIRE(!m.live({1}));
        REQUIRE(!m.live<next_purse>({2}));
        CHECK(m.replayed() == 1); // The previous release still opens it.
        CHECK(m.balance == 3);
    }
    SECTION("but a version that has always been there does not rise")
    {
        one_machine m;
        for (long const amount : {1, 2}) {
            REQUIRE(!m.live<next_purse>({amount}));
            CHECK(m.replayed<next_purse>() == 0);
        }
    }
}

TEST_CASE("close: it succeeds although its snapshot fails, and reports that", "[durable][sim]")
{
    one_machine m;
    std::vector<health_event> health;
    m.options.on_health = [&](health_event const& e) { health.push_back(e); };
    loads_fail = true;
    auto const opened = m.live({1});
    loads_fail = false;
    REQUIRE(!opened);
    REQUIRE(health.size() == 1);
    CHECK_THAT(health[0].problem.text, Catch::Contains("a mistake in loading"));
    CHECK(m.replayed() == 1);
}

TEST_CASE("close: it gives its snapshot five seconds", "[durable][sim]")
{
    simulation::options slow;
    slow.disk.write_min = 200ms;
    one_machine m(slow);
    endless_purse::slices = 0;
    REQUIRE(!m.live<endless_purse>({1}));
    CHECK(m.close_time >= 5s);
    CHECK(m.close_time < 8s);
    CHECK(m.replayed<endless_purse>() == 1);
}

TEST_CASE("opening: the directory of another class is refused", "[durable][sim]")
{
    one_machine m;
    REQUIRE(!m.live({1}));
    auto const refusal = m.live<stranger>({});
    CHECK(refusal == errc::wrong_type);
    CHECK_THAT(refusal.what(),
               Catch::Contains("'purse'") && Catch::Contains(".type = \"stranger\""));

    SECTION("but not in another namespace, in a wrapper, or in the next version")
    {
        CHECK(!m.live<moved::purse>({}));
        CHECK(!m.live<logged<purse>>({}));
        CHECK(!m.live({}));
        CHECK(!m.live<next_purse>({}));
    }
    SECTION("nor once a side has a type")
    {
        m.options.type = "stranger";
        CHECK(!m.live<stranger>({}));
        m.options.type = "";
        CHECK(!m.live({}));
    }
    CHECK(m.balance == 1);
}

TEST_CASE("commands: one that would load in another order is refused", "[durable][asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    durable<auction, prices> state(io, {.directory = directory / "state"});
    std::vector<error_code> ended;
    auto const offer = [&](bool falls) {
        prices const offered({1, 2}, direction{falls});
        state.async_execute(offered, [&](error_code ec, int) { ended.push_back(ec); });
    };
    state.async_open([&](error_code, auto const&) { offer(true); });
    for (bool const falls : {true, false}) { // A call from outside the loop takes another way.
        io.restart();
        io.run();
        offer(falls);
    }
    io.restart();
    io.run();
    CHECK(ended == std::vector<error_code>{errc::cannot_encode, errc::cannot_encode, {}});
}

TEST_CASE("problems: without a hook, each prints a line when it begins and ends", "[durable][asio]")
{
    auto const program = GENERATE(as<std::string>(), "has no hook", "has a hook", "is a daemon");
    CAPTURE(program);
    temporary_directory const directory;
    durable_options options{.directory = directory / "state", .log = {.stall_after = 1h}};
    if (program == "has a hook")
        options.on_health = [](health_event const&) {};
    std::vector<std::string> lines;
    {
        captured_errors const errors(program == "is a daemon" ? FD_CLOEXEC : 0);
        asio::io_context io;
        durable<purse, long> state(io, options);
        state.async_open([](error_code, auto const&) {});
        for (bool const fails : {true, true, false}) {
            io.restart();
            io.run();
            loads_fail = fails;
            state.async_snapshot([](error_code, auto const&) {});
        }
        io.restart();
        io.run();
        lines = errors.lines();
    }
    REQUIRE(lines.size() == (program == "has no hook" ? 2U : 0U));
    if (lines.empty())
        return;
    CHECK_THAT(lines[0], Catch::StartsWith("perdure: " + options.directory + ": problem: ") &&
                             Catch::Contains("a mistake in loading"));
    CHECK_THAT(lines[1], Catch::Contains("no longer true"));
}

TEST_CASE("problems: an election of the usual length prints nothing", "[durable]")
{
    auto const lasted = GENERATE(1s, 5s);
    perdure::detail::problem_list list;
    perdure::detail::health_findings const found{{{problem_kind::no_leader, "knows no leader"}}};
    auto const lines_after = [&](perdure::detail::health_findings const& now, auto time) {
        list.update(now, perdure::time_point() + time);
        return list.take_lines().size();
    };
    std::size_t const expected = lasted == 5s ? 1 : 0;
    CHECK(lines_after(found, 0s) == 0);
    CHECK(lines_after(found, lasted) == expected);
    CHECK(lines_after(found, lasted) == 0);
    CHECK(lines_after({}, lasted) == expected);
}

TEST_CASE("problems: the simulator prints none", "[durable][sim]")
{
    std::vector<std::string> lines;
    {
        captured_errors const errors;
        one_machine().live({1, 0});
        lines = errors.lines();
    }
    CHECK(lines.empty());
}

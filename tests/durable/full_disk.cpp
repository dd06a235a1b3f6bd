// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state keeps its log within a small disk, and frees what a kill has left behind.

#include "support/catch.hpp"
#include "support/kill_after.hpp"
#include "support/seeds.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/wal/log_consumer.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
namespace simulation = perdure::simulation;

struct ballast {
    static inline std::size_t bytes = 0;
    std::string weight = std::string(bytes, 'w');
    int commands = 0;
    void apply(std::string const&) { ++commands; }
    void serialize(auto& archive, unsigned) { archive& weight& commands; }
};

std::vector<std::string> snapshots_on(simulation::disk const& disk)
{
    auto all = disk.paths();
    std::erase_if(all, [](std::string const& path) {
        return !path.starts_with("state/snapshots/snapshot-") || !path.ends_with(".snap");
    });
    return all;
}

struct small_server {
    using state = perdure::basic_durable<ballast, std::string, simulation::world>;

    /// The disk has room for three snapshots, and for the commands between them.
    static simulation::options surroundings()
    {
        simulation::options o;
        o.disk.capacity = 2'000'000;
        return o;
    }

    explicit small_server(bool waits_for_space = false)
    {
        ballast::bytes = 300'000;
        cluster.add("a", [this, waits_for_space](simulation::world const& w) {
            perdure::durable_options o{.directory = "state", .snapshot_every_bytes = 0};
            o.log.segment_bytes = 32'768;
            o.log.waits_for_space = waits_for_space;
            auto made = std::make_shared<state>(w, o);
            made->async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
            process = made;
            return made;
        });
        cluster.run_for(1s);
    }
    void execute(int count)
    {
        for (int i = 0; i != count; ++i) {
            process.lock()->async_execute(std::string(10'000, 'c'),
                                          [](error_code ec) { REQUIRE(!ec); });
            cluster.run_for(100ms);
        }
    }
    void begin_snapshot()
    {
        is_saved = false;
        process.lock()->async_snapshot([this](error_code ec, auto const&...) { is_saved = !ec; });
    }
    bool snapshot()
    {
        begin_snapshot();
        cluster.run_for(1s);
        return is_saved;
    }

    std::vector<std::string> snapshots() { return snapshots_on(cluster.disk("a")); }

    /// @returns snapshots()
    std::vector<std::string> prepare_third_snapshot()
    {
        for (int i = 0; i != 2; ++i) {
            execute(40);
            REQUIRE(snapshot());
        }
        execute(40);
        return snapshots();
    }

    std::weak_ptr<state> process;
    bool is_saved = false;
    simulation::cluster cluster{1, surroundings()};
};

struct lone_counter {
    lone_counter(std::uint64_t capacity, perdure::durable_options options)
        : cluster(1, {.disk = {.capacity = capacity}})
    {
        ballast::bytes = 0;
        options.directory = "state";
        cluster.add("a", [this, options](simulation::world const& w) {
            auto made = std::make_shared<small_server::state>(w, options);
            made->async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
            process = made;
            return made;
        });
        cluster.run_for(1s);
    }
    error_code execute(std::size_t bytes)
    {
        std::optional<error_code> result;
        process.lock()->async_execute(std::string(bytes, 'c'), [&](error_code ec) { result = ec; });
        REQUIRE(cluster.run_until([&] { return result.has_value(); }, 1min));
        return result.value();
    }

    std::weak_ptr<small_server::state> process;
    simulation::cluster cluster;
};

} // namespace

TEST_CASE("full disk: a kill after a snapshot leaves room for the next one", "[durable][sim]")
{
    int with_three_snapshots = 0;
    for (std::size_t changes = 1;; ++changes) {
        CAPTURE(changes);
        small_server s;
        auto const before = s.prepare_third_snapshot();
        if (!test::kill_after(s.cluster, "a", changes, [&] { s.begin_snapshot(); }))
            break;
        auto const after = s.snapshots();
        if (after.back() == before.back())
            continue;
        with_three_snapshots += after.size() == 3 ? 1 : 0;
        // These commands take the room that the next snapshot needs, unless the log is trimmed.
        auto const more = after.size() == 3 ? 3 : 20;

        s.cluster.restart("a");
        s.cluster.run_for(1s);
        s.execute(more);
        CHECK((s.snapshot() || s.snapshot()));
        s.cluster.crash("a");
        s.cluster.restart("a");
        s.cluster.run_for(1s);
        CHECK(s.process.lock()->state().commands == 120 + more);
    }
    CHECK(with_three_snapshots != 0);
}

TEST_CASE("full disk: a log that fills after such a kill gets the space of the leftovers",
          "[durable][sim]")
{
    auto const waits_for_space = GENERATE(false, true);
    int tried = 0;
    for (std::size_t changes = 1;; ++changes) {
        CAPTURE(waits_for_space, changes);
        small_server s(waits_for_space);
        auto const before = s.prepare_third_snapshot();
        if (!test::kill_after(s.cluster, "a", changes, [&] { s.begin_snapshot(); }))
            break;
        if (s.snapshots().back() == before.back())
            continue;
        ++tried;
        s.cluster.restart("a");
        s.cluster.run_for(1s);
        // Two snapshots and one interval of the log leave room for these. A few may be refused.
        for (int i = 0; i != 60; ++i) {
            s.process.lock()->async_execute(std::string(10'000, 'c'), [](error_code) {});
            s.cluster.run_for(100ms);
        }
        CHECK(s.process.lock()->state().commands >= 120 + 55);
    }
    CHECK(tried != 0);
}

TEST_CASE("full disk: the log's real size makes snapshots due, and sooner on a small disk",
          "[durable][sim]")
{
    // The commands' own bytes reach neither interval.
    auto const [capacity, interval] =
        GENERATE(std::pair(100'000'000U, 60'000U), std::pair(400'000U, 64U << 20));
    lone_counter c(capacity, {.snapshot_every_bytes = interval, .log = {.segment_bytes = 32'768}});
    std::uint64_t most = 0;
    for (int i = 0; i != 4'000; ++i) {
        REQUIRE(!c.execute(0));
        most = std::max(most, c.cluster.disk("a").taken());
    }
    CHECK(most <= 400'000);
}

namespace {

/// Each command begins with its number.
struct numbered_commands {
    static inline bool snapshots_by_replay = false;
    ballast rest;
    std::vector<int> numbers;
    void apply(std::string const& text) { numbers.push_back(std::stoi(text)); }
    void serialize(auto& archive, unsigned) { archive& rest& numbers; }
};

/// Commands arrive as fast as the state answers them. Kills and power cuts come at any step.
class busy_state {
public:
    int drops = 0;             ///< Of the older snapshot.
    int faults_after_drop = 0; ///< They have left only one snapshot.

    busy_state(std::uint64_t seed, std::size_t size, std::uint64_t capacity)
        : random_(seed), cluster_(seed, {.disk = {.capacity = capacity}})
    {
        ballast::bytes = size;
        numbered_commands::snapshots_by_replay = below(4) == 0;
        cluster_.add("a", [this](simulation::world const& w) { return open(w); });
        cluster_.disk("a").watch([this](auto const&, auto when) { on_change(when.end); });
    }

    /// Runs until commands of so many bytes are acknowledged.
    void run(std::uint64_t bytes)
    {
        CAPTURE(command_bytes_max_, in_flight_max_, numbered_commands::snapshots_by_replay);
        while (acknowledged_bytes_ < bytes) {
            REQUIRE(cluster_.run_until([this] { return is_fault_due_ || may_send(); }, 1min));
            REQUIRE(cluster_.now() - progress_at_ < 20s);
            if (is_fault_due_)
                restart(below(2) == 0);
            else
                send();
        }
        cluster_.disk("a").watch({});
        restart(true);
        REQUIRE(cluster_.run_until([this] { return is_open_; }, 1min));
    }

private:
    using state = perdure::basic_durable<numbered_commands, std::string, simulation::world>;

    std::size_t below(std::size_t limit) { return static_cast<std::size_t>(random_() % limit); }

    std::shared_ptr<state> open(simulation::world const& w)
    {
        perdure::durable_options o{.directory = "state"};
        o.on_event = [this](perdure::durable_event const& e) {
            auto const is_drop = [](std::string const& text) {
                return text.find("only the newest snapshot") != std::string::npos;
            };
            if (!is_drop(e.detail))
                return;
            ++drops;
            CHECK(std::ranges::any_of(process_.lock()->problems(),
                                      [&](auto const& problem) { return is_drop(problem.text); }));
        };
        auto made = std::make_shared<state>(w, o);
        made->async_open([this](error_code ec, perdure::durable_report const& report) {
            CAPTURE(ec.what(), report);
            REQUIRE(!ec);
            check_recovered(process_.lock()->state());
            is_open_ = true;
        });
        process_ = made;
        return made;
    }

    /// Unanswered commands may follow the acknowledged ones. Refused commands must not.
    void check_recovered(numbered_commands const& found)
    {
        REQUIRE(found.rest.weight.size() == ballast::bytes);
        for (int const number : std::exchange(unanswered_, {}))
            if (std::ranges::count(found.numbers, number) != 0)
                expected_.push_back(number);
        REQUIRE(found.numbers == expected_);
    }

    bool may_send() const
    {
        return is_open_ && !is_backing_off_ && unanswered_.size() < in_flight_max_;
    }
    void send()
    {
        auto text = std::to_string(++sent_);
        text.append(below(command_bytes_max_), 'c');
        auto const answered = [this, number = sent_, bytes = text.size()](error_code ec) {
            std::erase(unanswered_, number);
            if (ec)
                return back_off(ec);
            expected_.push_back(number);
            acknowledged_bytes_ += bytes;
            progress_at_ = cluster_.now();
        };
        unanswered_.push_back(sent_);
        process_.lock()->async_execute(std::move(text), answered);
    }
    void back_off(error_code const& ec)
    {
        REQUIRE(ec == perdure::errc::no_space);
        if (!std::exchange(is_backing_off_, true))
            cluster_.after(1ms + (cluster_.now() - progress_at_) / 4,
                           [this] { is_backing_off_ = false; });
    }

    /// The steps after a drop are few, so a fault is aimed at every other drop.
    void on_change(simulation::duration end)
    {
        auto const before = std::exchange(snapshots_, snapshots_on(cluster_.disk("a")).size());
        has_dropped_ = snapshots_ == 1 && (has_dropped_ || before == 2);
        if (has_dropped_ && before == 2 && below(2) == 0)
            changes_to_fault_ = 1 + below(12);
        if (changes_to_fault_ != 0 && --changes_to_fault_ == 0)
            cluster_.after(end - cluster_.now(), [this] { is_fault_due_ = true; });
    }
    void restart(bool cuts_power)
    {
        if (cuts_power)
            cluster_.crash("a");
        faults_after_drop += has_dropped_ ? 1 : 0;
        is_open_ = is_fault_due_ = has_dropped_ = false;
        snapshots_ = 0;
        changes_to_fault_ = 1 + below(below(3) == 0 ? 15 : 400); // Some hit the recovery.
        cluster_.restart("a");
    }

    std::mt19937_64 random_;
    std::size_t command_bytes_max_ = std::size_t{250'000} << below(4);
    std::size_t in_flight_max_ = 1 + below(8);
    std::size_t changes_to_fault_ = 1 + below(400);
    std::size_t snapshots_ = 0;
    std::vector<int> expected_, unanswered_;
    int sent_ = 0;
    std::uint64_t acknowledged_bytes_ = 0;
    simulation::duration progress_at_{};
    bool is_open_ = false, is_backing_off_ = false, is_fault_due_ = false, has_dropped_ = false;
    std::weak_ptr<state> process_;
    simulation::cluster cluster_;
};

} // namespace

TEST_CASE("full disk: a busy state runs on three times its size plus 16 MiB", "[durable][sim]")
{
    constexpr std::array<std::size_t, 5> sizes{16'000'000, 12'000'000, 100'000, 2'000'000,
                                               6'000'000};
    constexpr std::size_t numbers_bytes = 20'000;
    auto const seeds = searched_seeds(10, {11});
    int drops = 0, faults_after_drop = 0;
    for (auto const seed : seeds) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh durable/full_disk -- '*16 MiB'");
        auto const size = sizes.at(seed % sizes.size());
        auto const capacity = 3 * (size + numbers_bytes) + (16U << 20);
        busy_state s(seed, size, capacity);
        s.run(capacity + capacity / 2);
        drops += s.drops;
        faults_after_drop += s.faults_after_drop;
    }
    // Only large states drop a snapshot, so the replay of another seed may not.
    if (seeds.at(0) == 1) {
        CHECK(drops != 0);
        CHECK(faults_after_drop != 0);
    }
}

TEST_CASE("full disk: a busy state with enough room keeps its older snapshot", "[durable][sim]")
{
    busy_state s(1, 12'000'000, 144'000'000);
    s.run(100'000'000);
    CHECK(s.drops == 0);
}

TEST_CASE("full disk: a state frees its own log, unless it takes no snapshots", "[durable][sim]")
{
    bool const takes_snapshots = GENERATE(true, false);
    // The next segment does not fit, long before any snapshot is due.
    lone_counter c(4'000'000, {.snapshot_every_bytes = takes_snapshots ? 64U << 20 : 0});
    for (int round = 0; round != 5; ++round) {
        error_code ec;
        while (!ec)
            ec = c.execute(100'000);
        CHECK(ec == perdure::errc::no_space);
        c.cluster.run_for(1s); // The idle seal fits, but no command has yet.
        auto const problems = c.process.lock()->problems();
        REQUIRE(problems.size() == 1);
        CHECK(problems.front().kind == perdure::problem_kind::disk_full);
        REQUIRE(!c.execute(100'000) == takes_snapshots);
        CHECK(c.process.lock()->problems().empty() == takes_snapshots);
    }
}

TEST_CASE("full disk: a state names a stuck consumer before its log fills the disk",
          "[durable][sim]")
{
    std::vector<perdure::health_event> events;
    perdure::durable_options o;
    o.log.consumers = {{.name = "mailer"}, {.name = "patient", .stuck_after = 0ms}};
    o.on_health = [&events](perdure::health_event const& e) { events.push_back(e); };
    lone_counter c(100'000'000, o);
    REQUIRE(!c.execute(10));
    c.cluster.run_for(4min);
    CHECK(events.empty());
    c.cluster.run_for(2min);
    REQUIRE(events.size() == 1);
    CHECK(events[0].problem.kind == perdure::problem_kind::consumer_stuck);
    CHECK(events[0].problem.text.ends_with(": 'mailer'"));

    perdure::basic_log_consumer<simulation::world> mailer(
        c.cluster.world_of("a"), {.directory = "state/log", .name = "mailer"});
    auto const run = [&c](auto start) {
        start([](error_code ec, auto const&...) { REQUIRE(!ec); });
        c.cluster.run_for(2s);
    };
    run([&](auto done) { mailer.async_open(done); });
    run([&](auto done) { mailer.async_next(done); });
    run([&](auto done) { mailer.async_commit(done); });
    REQUIRE(!c.execute(10));
    c.cluster.run_for(1s);
    REQUIRE(events.size() == 2);
    CHECK(events[1].kind == perdure::health_event_kind::problem_ended);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Journals that releases have kept, in tests/data/workflow: workflows that wait, were cancelled or are being undone come to the same end with every later
// program. Never change them: add new ones, written by PERDURE_WRITE_GOLDEN=1 with the headers of the release.

#include "support/catch.hpp"
#include "support/test_data.hpp"
#include "workflow/shop.hpp"
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>

#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <stdexcept>
#include <string>
#include <vector>

using namespace workflow_test;

namespace {

/// Ends when the process that wrote the journal is gone: `changed`.
asio::awaitable<int> stay(step_info info, int n)
{
    did(info);
    if (!out->changed)
        co_await pause(1'000h);
    co_return n;
}
int quick(step_info const& info, int n)
{
    did(info);
    return n;
}
void back(step_info const& info, int n)
{
    did(info);
    CHECK(n == 1);
}
asio::awaitable<void> slowly_back(step_info info, int)
{
    did(info);
    if (!out->changed)
        co_await pause(1'000h);
}

/// Waits for signals against time.
workflow<std::string> periods(steps& run)
{
    std::string got;
    for (int i = 0; i != 4; ++i) {
        auto order = run.signal<int>("order");
        auto end = run.sleep(1h);
        int n = 0;
        if (co_await run.first(order, end) == 0)
            n = co_await order;
        got += n == 0 ? "-" : std::to_string(n);
    }
    co_return got;
}
workflow<std::string> listener(steps& run)
{
    auto const a = co_await run.signal<int>("a");
    auto const b = co_await run("stay", stay, a);
    auto const c = co_await run.signal<int>("a");
    auto const d = co_await run.signal<int>("a");
    co_return std::to_string(b) + " " + std::to_string(10 * c + d);
}
workflow<void> undone(steps& run)
{
    co_await run("a", quick, 1).undo("back", back);
    co_await run("b", quick, 1).undo("slowly back", slowly_back);
    co_await run("c", quick, 1).undo("back", back);
    throw std::runtime_error("no");
}
/// In the release no step could follow a cancel, so this one is undone.
workflow<std::string> cancelled(steps& run)
{
    co_await run("a", quick, 1).undo("back", back);
    co_await run("b", quick, 1).undo("slowly back", slowly_back);
    try {
        co_await run.sleep(1'000h);
    } catch (workflow_cancelled const&) {
    }
    co_await run("close", quick, 1);
    co_await run("lock", quick, 1);
    co_return "clean";
}
asio::awaitable<int> second_time(step_info info)
{
    did(info);
    if (info.attempt() == 1)
        throw std::runtime_error("not yet");
    co_return static_cast<int>(info.attempt());
}
workflow<int> retried(steps& run)
{
    co_return co_await run("second time", second_time)
        .retry({.attempts = 3, .backoff = {.first = 100h, .longest = 100h}});
}

void add(sim_workflows& f)
{
    f.add("periods", 1, periods);
    f.add("listener", 1, listener);
    f.add("undone", 1, undone);
    f.add("cancelled", 1, cancelled);
    f.add("retried", 1, retried);
}

/// Commands of every kind, as members of a group of any version apply them.
std::vector<detail::workflow_command> commands()
{
    using kind = detail::workflow_command::kind;
    using entry = detail::workflow_entry::kind;
    std::vector<detail::workflow_command> all;
    auto const add = [&](kind what, std::string const& id) -> detail::workflow_command& {
        all.push_back({.what = what, .id = id});
        all.back().epoch = 1;
        all.back().kept = 2;
        all.back().time = 500;
        return all.back();
    };
    add(kind::lead, "");
    for (auto const* const id : {"a", "b", "c", "d", "a"})
        add(kind::begin, id).journal = {.function = "f", .version = 1, .seed = 3, .begun = 100};
    for (auto const* const name : {"x", "x", "y", "x"})
        add(kind::add, "a").entry = {
            .what = entry::signal, .name = name, .error = all.size() % 2 ? "key" : ""};
    add(kind::add, "a").entry = {.what = entry::cancel, .number = 1, .time = 7};
    add(kind::attempt, "a").entry = {.name = "s", .time = 900, .error = "no"};
    add(kind::attempt, "a").entry = {.name = "t", .number = 2, .time = 900, .error = "no"};
    add(kind::add, "a").entry = {.name = "s", .time = 950, .failed = true, .error = "no"};
    add(kind::add, "a").entry = {.name = "signal x", .number = 3, .result = {std::byte{5}}};
    add(kind::alone, "b");
    add(kind::lead, "");
    add(kind::add, "b").entry = {.name = "of an old epoch"};
    auto& again = add(kind::again, "a");
    again.epoch = 2;
    again.heard = {{"x", 2}};
    again.journal = {.function = "g", .begun = 1000};
    again.journal.entries = {{.what = entry::signal, .name = "x", .time = 1000}};
    for (auto const* const id : {"b", "c", "d"}) {
        add(kind::end, id).outcome = {.failed = *id == 'c', .error = id};
        all.back().epoch = 2;
    }
    add(kind::begin, "b");
    add(kind::begin, "c");
    add(kind::rest, "").epoch = 2;
    return all;
}

/// What they answer and leave.
std::string state_after_commands()
{
    detail::workflow_journals state;
    std::string text;
    for (auto const& c : commands())
        text += std::to_string(state.apply(c).taken);
    for (auto const b : archive_command_codec<detail::workflow_journals>::encode(state))
        text += static_cast<char>(b);
    return text;
}

namespace fs = std::filesystem;

fs::path const golden = fs::path(test_data) / "workflow" / "waiting-1.0";

std::string read(fs::path const& file)
{
    std::ifstream f(file, std::ios::binary);
    return {std::istreambuf_iterator<char>(f), {}};
}

void save(shop& s, fs::path const& to)
{
    for (auto const* const part : {"log", "snapshots"}) {
        fs::create_directories(to / part);
        auto& disk = s.machines.disk("a");
        error_code ec;
        for (auto const& e : disk.list("orders/" + std::string(part), ec)) {
            simulation::disk_files files(disk);
            auto f = files.open("orders/" + std::string(part) + "/" + e.name, open_mode::read, ec);
            std::vector<std::byte> bytes(1 << 20);
            bytes.resize(f.read_at(0, bytes, ec));
            std::ofstream(to / part / e.name, std::ios::binary)
                .write(reinterpret_cast<char const*>(bytes.data()),
                       static_cast<std::streamsize>(bytes.size()));
        }
    }
}

/// Restarts the process with these journals.
void load(shop& s, fs::path const& from)
{
    s.machines.crash("a");
    auto& disk = s.machines.disk("a");
    error_code ec;
    for (auto const* const part : {"log", "snapshots"}) {
        auto const directory = "orders/" + std::string(part);
        for (auto const& e : disk.list(directory, ec))
            simulation::disk_files(disk).remove(directory + "/" + e.name, ec);
        for (auto const& e : fs::directory_iterator(from / part)) {
            auto const text = read(e.path());
            auto const* const bytes = reinterpret_cast<std::byte const*>(text.data());
            disk.put(directory + "/" + e.path().filename().string(), {bytes, bytes + text.size()});
        }
    }
    s.add_ = add;
    s.clock_ahead = 100min;
    s.machines.restart("a");
    s.until([&] { return s.open; });
}

void write()
{
    shop s(add, false);
    for (auto const* const id : {"periods", "periods 2"})
        s.now()->async_start(id, periods)(ignore);
    for (auto const* const id : {"listener", "listener 2", "listener 3"})
        s.now()->async_start(id, listener)(ignore);
    s.now()->async_start("undone", undone)(ignore);
    s.now()->async_start("cancelled", cancelled)(ignore);
    s.now()->async_start("retried", retried)(ignore);
    s.machines.run_for(30min);
    s.now()->async_signal("periods", "order", 5, ignore);
    s.now()->async_signal("listener 2", "a", 1, ignore);
    for (int const i : {1, 2, 3, 3})
        s.now()->async_signal_once(std::to_string(i), "listener 3", "a", i, ignore);
    s.now()->async_cancel("cancelled", ignore);
    s.machines.run_for(70min);
    CHECK(s.now()->list().size() == 8);
    save(s, golden);
    std::ofstream(golden / "state", std::ios::binary) << state_after_commands();
}

fs::path const golden_2 = fs::path(test_data) / "workflow" / "waiting-2.0";

/// The same commands in format 2, followed by those that only it has.
std::vector<detail::workflow_command> commands_2()
{
    using kind = detail::workflow_command::kind;
    auto all = commands();
    auto const add = [&](kind what, std::string const& id, std::uint64_t epoch) -> auto& {
        return all.emplace_back(detail::workflow_command{.what = what, .id = id, .epoch = epoch});
    };
    add(kind::take_over, "", 2).time = 2000;
    add(kind::probe, "", 3);
    add(kind::present, "", 3);
    add(kind::take_over, "", 3);
    add(kind::begin, "e", 3).journal = {.function = "f", .seed = 9};
    add(kind::terminate, "e", 0).outcome = {.failed = true, .error = "terminated"};
    add(kind::alone, "a", 3);
    add(kind::lead, "", 3);
    add(kind::rest, "", 3).round = 1;
    add(kind::rest, "", 1);
    for (auto& c : all) {
        c.format = 2;
        c.kept = c.what == kind::end || c.what == kind::terminate ? 2 : 0;
        c.ids_kept = 10;
        c.entry.type = 5;
        c.outcome.type = 7;
        c.journal.arguments_type = 11;
        c.journal.unique_keys = true;
    }
    return all;
}

struct journals_2 {
    detail::workflow_journals all;
    void serialize(auto& archive, unsigned)
    {
        archive& all;
        all.serialize_format_2(archive);
    }
};

/// Their bytes, their answers, and the state that they leave.
std::string state_after_commands_2()
{
    std::string text;
    auto const append = [&text]<class T>(T const& value) {
        for (auto const b : archive_command_codec<T>::encode(value))
            text += static_cast<char>(b);
    };
    journals_2 state;
    for (auto const& c : commands_2()) {
        append(c);
        text += std::to_string(state.all.apply(c).taken);
    }
    append(state);
    return text;
}

/// Some workflows are in a snapshot, and the later events are in the log.
void write_2()
{
    shop s(add, false);
    s.adjust = [](workflow_options& o) {
        o.unique_keys = true;
        o.storage.snapshot_every_bytes = 500;
    };
    s.crash();
    s.now()->async_start("periods", periods)(ignore);
    s.now()->async_start("listener", listener)(ignore);
    s.now()->async_start("undone", undone)(ignore);
    s.now()->async_start("retried", retried)(ignore);
    s.now()->async_start("terminated", listener)(ignore);
    s.machines.run_for(30min);
    s.adjust = nullptr;
    s.crash();
    s.now()->async_start("cancelled", cancelled)(ignore);
    s.now()->async_signal("periods", "order", 5, ignore);
    s.now()->async_signal("listener", "a", 0.5, ignore);
    for (int const i : {1, 2, 2})
        s.now()->async_signal_once(std::to_string(i), "listener", "a", i, ignore);
    s.now()->async_terminate("terminated", "by hand", ignore);
    s.machines.run_for(70min);
    CHECK(s.now()->list().size() == 5);
    save(s, golden_2);
    std::ofstream(golden_2 / "state", std::ios::binary) << state_after_commands_2();
}

} // namespace

TEST_CASE("workflow: commands have the same effect in all versions", "[workflow]")
{
    CHECK(read(golden / "state") == state_after_commands());
}

TEST_CASE("workflow: format 1 stores a probe as a rest that has no effect", "[workflow]")
{
    using kind = detail::workflow_command::kind;
    using codec = archive_command_codec<detail::workflow_command>;
    auto const what = GENERATE(kind::probe, kind::present);
    detail::workflow_command const rest{
        .what = kind::rest, .epoch = ~std::uint64_t{1}, .round = what == kind::probe ? 11U : 12U};
    auto const probe = codec::decode(codec::encode(rest)).value_or(rest);
    CHECK(probe.what == what);

    detail::workflow_journals journals;
    journals.apply({.what = kind::lead});
    auto const stored = archive_command_codec<detail::workflow_journals>::encode(journals);
    CHECK(journals.apply(rest).taken == 0);
    CHECK(journals.apply(probe).taken == 1);
    CHECK(archive_command_codec<detail::workflow_journals>::encode(journals) == stored);
}

TEST_CASE("workflow: journals of releases go on", "[workflow][sim]")
{
    if (std::getenv("PERDURE_WRITE_GOLDEN") != nullptr && !fs::exists(golden))
        write();
    REQUIRE(fs::exists(golden));

    shop s([](sim_workflows&) {}, false);
    load(s, golden);
    CHECK(s.report.going_on == 8);
    CHECK(s.report.parked.empty());
    out->changed = true;
    s.crash(); // What stayed is begun again, and ends.

    CHECK(s.result("undone").error() == "no");
    CHECK(s.result("cancelled").error() == "the workflow was cancelled");
    CHECK(out->effects == std::map<std::string, int>{{"undone/slowly back/0", 2},
                                                     {"undone/back/1", 1},
                                                     {"cancelled/slowly back/0", 2},
                                                     {"cancelled/back/0", 1},
                                                     {"listener 2/stay/0", 2},
                                                     {"listener 3/stay/0", 2}});
    CHECK(s.result("listener 3").get<std::string>() == "1 23");
    s.now()->async_signal("listener", "a", 7, ignore);
    for (auto const* const id : {"listener", "listener 2"})
        for (int i = 4; i != 6; ++i)
            s.now()->async_signal(id, "a", i, ignore);
    CHECK(s.result("listener").get<std::string>() == "7 45");
    CHECK(s.result("listener 2").get<std::string>() == "1 45");
    s.now()->async_signal("periods 2", "order", 8, ignore);
    CHECK(s.result("periods", 5h).get<std::string>() == "5---");
    CHECK(s.result("periods 2", 5h).get<std::string>() == "-8--");
    CHECK(s.result("retried", 101h).get<int>() == 2);
}

TEST_CASE("workflow: journals and commands of format 2 keep their meaning", "[workflow][sim]")
{
    if (std::getenv("PERDURE_WRITE_GOLDEN") != nullptr && !fs::exists(golden_2))
        write_2();
    CHECK(read(golden_2 / "state") == state_after_commands_2());

    shop s([](sim_workflows&) {}, false);
    out->changed = true;
    load(s, golden_2);
    CHECK(s.report.parked.empty());
    CHECK(s.result("terminated").error() == "terminated: by hand");
    CHECK(s.result("undone").error() == "no");
    for (int const i : {2, 3})
        s.now()->async_signal_once(std::to_string(i), "listener", "a", i, ignore);
    CHECK(s.result("listener").get<std::string>() == "1 23");
    s.now()->async_cancel("cancelled", ignore);
    CHECK(s.result("cancelled").get<std::string>() == "clean");
    std::string keys;
    for (auto const& [key, times] : out->effects)
        keys += key + ' ';
    CHECK(keys == "cancelled/close/0 cancelled/lock/0 listener@34417684179349590/stay/0 "
                  "undone@52335205271092101/back/1 undone@52335205271092101/slowly back/0 ");
    CHECK(s.result("periods", 5h).get<std::string>() == "5---");
    CHECK(s.result("retried", 101h).get<int>() == 2);
}

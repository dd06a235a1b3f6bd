// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Directories and backups that released versions wrote gain a manifest, wherever the power fails.
// tests/released/upgrade/write.sh made them. In those named "stale", the release has continued data
// that had manifests.

#include "released/upgrade/accounts.hpp"
#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/disk_world.hpp"
#include "support/test_data.hpp"
#include <perdure/backup.hpp>
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/crash_search.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/standby.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <numeric>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using simulation::disk;
using simulation::disk_files;

namespace {

void load(disk& d, std::string const& name)
{
    auto const root = std::filesystem::path(test_data) / "released" / name;
    for (auto const& e : std::filesystem::recursive_directory_iterator(root)) {
        if (!e.is_regular_file())
            continue;
        std::ostringstream bytes;
        bytes << std::ifstream(e.path(), std::ios::binary).rdbuf();
        d.put(e.path().lexically_relative(root).generic_string(), bytes.str());
    }
}

void expect(bool holds, std::string const& what)
{
    if (!holds)
        throw std::runtime_error(what);
}

void expect_deposits(upgrade::account const& state, std::uint64_t count)
{
    std::vector<std::uint64_t> all(count);
    std::iota(all.begin(), all.end(), std::uint64_t{1});
    expect(state.deposits == all, "the state has other commands");
}

void expect_commands(detail::manifest const& m)
{
    expect(m.commands.size() == 1 && m.commands.front().names.size() == 2,
           "a manifest lacks a type of command");
}

detail::manifest manifest_on(disk const& d)
{
    expect(d.exists("state/manifest"), "there is no manifest");
    error_code ec;
    auto m = detail::manifest_format::decode(d.contents("state/manifest"), ec);
    expect(!ec, "the manifest is damaged");
    expect_commands(m);
    return m;
}

/// One life of a process. Its functions throw what goes wrong.
class process {
public:
    explicit process(disk_files const& files, std::string const& directory = "state")
        : files_(files),
          world_(io_, files, ++lives),
          state_(world_, {.directory = directory, .log = {.segment_bytes = 8192}})
    {
        wait([&](auto done) { state_.async_open(done); });
    }

    upgrade::account const& state() const { return state_.state(); }
    void deposit()
    {
        upgrade::command const c = upgrade::deposit{state().deposits.size() + 1};
        wait([&](auto done) { state_.async_execute(c, done); });
    }
    void back_up()
    {
        if (!backup_) {
            backup_.emplace(world_, state_, directory_backend(files_, "storage"));
            wait([&](auto done) { backup_->async_open(done); });
        }
        wait([&](auto done) { backup_->async_reach(state_.applied(), done); });
    }

private:
    void wait(auto start)
    {
        auto const result = std::make_shared<error_code>(errc::timed_out);
        start([result](error_code ec, auto const&...) { *result = ec; });
        io_.restart();
        io_.poll();
        expect(!*result, result->what());
    }

    static inline std::uint64_t lives = 0;
    disk_files files_;
    asio::io_context io_;
    test::disk_world world_;
    basic_durable<upgrade::account, upgrade::command, test::disk_world> state_;
    std::optional<basic_backup<test::disk_world>> backup_;
};

void expect_restore(disk d, std::uint64_t commands)
{
    disk_files const files(d);
    directory_backend storage(files, "storage");
    error_code ec;
    restore_backup(storage, "restored", {}, 7, ec, files);
    expect(!ec, "restoring: " + ec.what());
    expect_deposits(process(files, "restored").state(), commands);
}

void expect_current_backup(disk d)
{
    directory_backend storage(disk_files(d), "storage");
    error_code ec;
    storage.open(ec);
    auto const objects = storage.list(ec);
    auto const* const newest = detail::backup_manifest::newest_in(objects);
    expect(newest != nullptr, "the backup has no manifest");
    auto const m = detail::backup_manifest::decode(d.contents("storage/" + newest->name), ec);
    auto current = manifest_on(d);
    current.end = m.state.end; // A backup has no segments.
    expect(!ec && !m.is_stale(objects) && m.state == current, "the backup's manifest is stale");
}

/// Takes the data into use, as the first start of the new program does, or the one after a crash.
std::string check(disk& d, std::uint64_t commands, bool has_backup)
try {
    if (has_backup)
        expect_restore(d, commands);
    {
        process p{disk_files(d)};
        expect_deposits(p.state(), commands);
        auto const m = manifest_on(d);
        expect(m.mark_at(commands + 1) != m.mark_at(commands), "the opening has left no mark");
        p.deposit();
        if (!has_backup)
            return {};
        p.back_up();
    }
    expect_current_backup(d);
    expect_restore(d, commands + 1);
    return {};
} catch (std::runtime_error const& e) {
    return e.what();
}

} // namespace

TEST_CASE("upgrade: a released directory and its backup gain manifests, wherever the power fails",
          "[standby][sim]")
{
    std::string const name =
        GENERATE("0.1.0/closed", "0.1.0/killed", "0.1.0/stale", "0.2.0/closed", "0.2.0/backed",
                 "0.2.0/stale", "0.3.0/closed", "0.3.0/backed", "0.3.0/stale");
    CAPTURE(name);
    disk d;
    load(d, name);
    bool const is_stale = name.ends_with("stale"), has_backup = d.exists("storage");
    REQUIRE(d.exists("state/manifest") == is_stale);
    REQUIRE(has_backup == (!name.starts_with("0.1.0") && !name.ends_with("closed")));
    simulation::crash_search search(
        d, [&](disk& left) { return check(left, is_stale ? 40 : 20, has_backup); },
        {by_depth<std::size_t>(100, 3, 1), by_depth<std::size_t>(20, 1, 1)});
    {
        process p(search.files());
        if (has_backup)
            p.back_up();
    }
    search.cut();
    INFO(search.report());
    CHECK(search.report().ok());
    CHECK(search.report().cuts > 10);
    CHECK_NOTHROW(manifest_on(d));
    if (has_backup)
        CHECK_NOTHROW(expect_current_backup(d));
}

TEST_CASE("upgrade: a released member gains a manifest, wherever the power fails", "[standby][sim]")
{
    using member = basic_replicated<upgrade::account, upgrade::command, simulation::world>;
    std::string const name = GENERATE("0.2.0/member", "0.3.0/member");
    std::uint64_t step = 0;
    for (bool is_last = false; !is_last; ++step) {
        CAPTURE(name, step);
        std::optional<error_code> opened;
        upgrade::account const* state = nullptr;
        std::uint64_t changes = 0;
        simulation::duration cut_at{};
        simulation::cluster all(step + 1);
        load(all.disk("a"), name);
        all.disk("a").watch([&](disk const&, simulation::interval when) {
            if (changes++ == step)
                cut_at = when.end;
        });
        all.add("a", [&](simulation::world const& w) {
            replicated_options o{.directory = "state", .self = 1, .members = {{1, ""}}};
            o.storage.log.segment_bytes = 8192;
            auto const m = std::make_shared<member>(w, o);
            state = &m->state();
            m->async_open([&](error_code ec, replicated_report const&) { opened = ec; });
            return m;
        });
        REQUIRE(all.run_until([&] { return changes > step || opened; }, 60s));
        is_last = changes <= step;
        if (cut_at > all.now())
            all.run_for(cut_at - all.now());
        all.crash("a");
        opened.reset();
        all.restart("a");
        REQUIRE(all.run_until([&] { return opened.has_value(); }, 60s));
        REQUIRE(!*opened);
        all.run_for(1s);
        expect_deposits(*state, 20);
        CHECK(manifest_on(all.disk("a")).of == detail::manifest::kind::member);
    }
    CHECK(step > 10);
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/simulation/crash_search.hpp>

#include <map>
#include <string>
#include <string_view>

using namespace perdure;
using perdure::detail::copy_log_end;
using perdure::detail::write_log;

namespace {

using file_texts = std::map<std::string, std::string>;

void put(simulation::disk& disk, file_texts const& all)
{
    simulation::disk_files files(disk);
    error_code ec;
    for (auto const& [path, text] : all) {
        auto const slash = path.rfind('/');
        files.create_directories(path.substr(0, slash), ec);
        detail::write_small_file(files, path.substr(0, slash), path.substr(slash + 1),
                                 as_bytes(text), ec);
        REQUIRE(!ec);
    }
}

/// Without the copy, and without a lock file that has no notes.
file_texts files_of_state(simulation::disk& disk)
{
    file_texts all;
    for (auto const& path : disk.paths())
        if (auto const bytes = disk.contents(path); !path.starts_with("s/copy/") && !bytes.empty())
            all[path] = as_text(bytes);
    return all;
}

/// A state with a complete copy.
struct replaced_state {
    replaced_state()
    {
        put(disk, before);
        for (auto const& [path, text] : after)
            if (path.starts_with("s/") && !path.ends_with(".corrupt"))
                put(disk, {{"s/copy" + path.substr(1), text}});
    }

    std::string const segment_1 = wal_format::segment_name(1);
    file_texts before{{"s/log/wal-lock", "old notes"},
                      {"s/log/" + segment_1, "old"},
                      {"s/snapshots/1.snap", "old"},
                      {"s/snapshots/0.corrupt", "evidence"},
                      {"s/epochs", "old"},
                      {"s/commands", "old"},
                      {"s/manifest", "old"},
                      {"s/backups", "old"}};
    file_texts after{
        {"s/log/" + segment_1, "new"},
        {"s/snapshots/2.snap", "new"},
        {"s/snapshots/0.corrupt", "evidence"},
        {"s/epochs", "new"},
        {"s/manifest", std::string(as_text(detail::manifest_format::encode(detail::manifest())))}};
    simulation::disk disk;
    detail::state_directory directory{"s"};
};

/// Files of which those in "s/log" may be on another disk.
struct mounted_files : simulation::disk_files {
    bool has_log_disk;

    void rename(std::string const& from, std::string const& to, rename_mode mode, error_code& ec)
    {
        if (has_log_disk && from.starts_with("s/log/") != to.starts_with("s/log/"))
            ec = make_error_code(boost::system::errc::cross_device_link);
        else
            disk_files::rename(from, to, mode, ec);
    }
};

} // namespace

TEST_CASE("state directory: a switch to a copy leaves the old state or the new one",
          "[standby][sim]")
{
    replaced_state s;
    bool const has_log_disk = GENERATE(false, true);
    auto const check = [&](simulation::disk& left) -> std::string {
        mounted_files files{simulation::disk_files(left), has_log_disk};
        error_code ec;
        s.directory.finish_switch(files, ec);
        auto const found = files_of_state(left);
        return ec ? ec.message() : found == s.before || found == s.after ? "" : "a mixed state";
    };
    // The process is killed before each operation, and the power may fail during the next start.
    simulation::disk_files const killed(s.disk, [&](std::string_view) {
        simulation::disk copied; // It lacks the empty directories.
        for (auto const& path : s.disk.paths())
            copied.put(path, s.disk.contents(path));
        CHECK(check(copied).empty());
        auto left = s.disk;
        simulation::crash_search search(left, check, {.tries_per_cut = 8, .drawn_per_cut = 2});
        search.cut();
        mounted_files restarted{search.files(), has_log_disk};
        error_code ec;
        s.directory.finish_switch(restarted, ec);
        search.cut();
        INFO(search.report());
        CHECK(search.report().ok());
    });
    mounted_files files{killed, has_log_disk};
    error_code ec;
    s.directory.switch_to_copy(files, ec);
    CHECK(!ec);
    CHECK(files_of_state(s.disk) == s.after);
}

TEST_CASE("state directory: a switch does not continue while the log's disk is not mounted",
          "[standby][sim]")
{
    replaced_state s;
    put(s.disk, {{"s/copy/ready", ""}});
    simulation::disk_files files(s.disk);
    error_code ec;
    files.remove("s/log/wal-lock", ec);
    files.remove("s/log/" + s.segment_1, ec);
    auto const before = s.disk.paths();
    s.directory.finish_switch(files, ec);
    CHECK(ec == errc::acknowledged_data_lost);
    CHECK(s.disk.paths() == before);
}

TEST_CASE("state directory: the switch of a released version is finished", "[standby][sim]")
{
    replaced_state s;
    simulation::disk_files files(s.disk);
    error_code ec;
    // Its copy has no manifest.
    files.remove("s/copy/manifest", ec);
    s.after.erase("s/manifest");
    s.after["s/commands"] = "old";
    put(s.disk, {{"s/copy/ready", ""}});
    if (GENERATE(false, true))
        files.remove("s/log/wal-lock", ec);
    s.directory.finish_switch(files, ec);
    CHECK(!ec);
    CHECK(files_of_state(s.disk) == s.after);
}

TEST_CASE("state directory: a copy that was discarded replaces nothing", "[standby][sim]")
{
    replaced_state s;
    simulation::disk_files files(s.disk);
    error_code ec;
    s.directory.discard_copy(files, ec);
    s.directory.switch_to_copy(files, ec);
    CHECK(ec == condition::corruption);
    CHECK(files_of_state(s.disk) == s.before);
}

TEST_CASE("state directory: a switch spares a state that is open", "[standby][sim]")
{
    replaced_state s;
    simulation::disk_files files(s.disk);
    error_code ec;
    auto lock = files.open("s/log/wal-lock", open_mode::read_write, ec);
    lock.lock(ec);
    s.directory.switch_to_copy(files, ec);
    CHECK(ec == errc::locked);
    CHECK(files_of_state(s.disk) == s.before);
}

TEST_CASE("state directory: damage after an interrupted cut asks for a copy", "[standby][sim]")
{
    simulation::disk disk;
    simulation::disk_files files(disk);
    detail::state_directory const directory("s");
    detail::state_directory const aside("aside");
    auto const options = directory.log_options({});
    auto const records = [](auto&& add, error_code&) {
        for (position at = 1; at != 4; ++at)
            add(as_bytes(std::string_view("record")), at);
    };
    error_code ec;
    write_log(files, options, {5, 6}, 1, 7, records, ec);
    REQUIRE(!ec);
    copy_log_end(files, options, 3, aside.log(), 8, ec);
    REQUIRE(!ec);
    auto const oldest = "s/log/" + wal_format::segment_name(1);
    disk.flip(oldest, as_text(disk.contents(oldest)).find("record"));

    auto const result = directory.cut_back(files, options, {3, 3}, false, aside, 100, ec);
    CHECK(ec == error_code());
    CHECK(!result.is_cut);
    CHECK(result.kept == position_range{3, 3});
}

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// perdure 0.7.0 wrote the logs in tests/data/wal/second_directory. Each has records up to 120, and
// has continued in its second directory after a failed sync at record 60.

#include "checking.hpp"
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/log_tailer.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/io_context.hpp>

#include <filesystem>
#include <fstream>
#include <string>

namespace inspect_check {

namespace {

using perdure::error_code;
using perdure::position;
using perdure::recovery_mode;

/// Puts a sample into `state/log` and `second`.
void unpack(fs::path const& sample)
{
    for (auto const* const name : {"state", "second"})
        fs::remove_all(root / name);
    fs::create_directory(root / "state");
    fs::copy(sample / "first", root / "state/log");
    fs::copy(sample / "second", root / "second");
}

/// The error's text, or else whether the log ends with its record 120.
std::string opening(recovery_mode mode = recovery_mode::tail)
{
    boost::asio::io_context io;
    perdure::wal log(io, {.directory = (root / "state/log").string(), .mode = mode});
    error_code ec;
    auto const report = log.open(ec);
    if (ec)
        return to_string(report);
    auto next = log.first_position();
    log.replay([&](position at, std::span<std::byte const> record) {
        next += perdure::as_text(record).starts_with("record " + std::to_string(at)) && at == next;
    });
    return next == 121 ? "whole" : "ends before " + std::to_string(next);
}

void check_refused(std::string const& when)
{
    auto const before = contents(root / "state");
    auto const refuses = [&](std::string const& who, std::string const& text) {
        check(text.find("perdure-inspect merge") != text.npos, who + " refuses " + when, {0, text});
    };
    for (auto const mode : {recovery_mode::strict, recovery_mode::tail,
                            recovery_mode::point_in_time, recovery_mode::salvage})
        refuses("a log", opening(mode));
    {
        boost::asio::io_context io;
        error_code of_state, of_tailer;
        perdure::durable<counter, int> state(io, {.directory = (root / "state").string()});
        state.async_open([&](error_code ec, auto const&) { of_state = ec; });
        perdure::log_tailer tailer(io, {.directory = (root / "state/log").string()});
        tailer.async_next([&](error_code ec) { of_tailer = ec; });
        io.run();
        refuses("a state", of_state.what());
        refuses("a tailer", of_tailer.what());
    }
    for (std::string const command :
         {"verify state", "dump state/log", "backup state out", "repair state --apply"})
        refuses(command, expect(command, 3).text);
    check(contents(root / "state") == before, "a refusal changes nothing " + when, {});
}

void check_merge(std::string const& when)
{
    expect("merge state second", 0);
    auto const merged = contents(root / "state");
    auto const r = expect("merge state/log second", 0);
    check(contents(root / "state") == merged && contents(root / "second").size() == 1,
          "a repeated merge changes nothing " + when, r);
    for (int i = 0; i != 2; ++i) // The first opening does not close the log.
        check(opening() == "whole", "the merged log opens " + when, r);
}

/// Builds each state that a crash of the merge can leave.
void interrupted(fs::path const& sample)
{
    auto const all = contents(sample / "second");
    for (std::size_t steps = 0; steps <= 2 * all.size(); ++steps) {
        unpack(sample);
        auto left = steps;
        for (bool const removes : {false, true})
            for (auto file = all.rbegin(); file != all.rend(); ++file) {
                auto const from = root / "second" / file->first;
                auto to = root / "state/log" / file->first;
                if (from.extension() != ".seg")
                    continue;
                if (left == 0 && !removes)
                    std::ofstream(to.replace_extension(".new")) << "a part";
                else if (left != 0)
                    removes ? fs::remove(from) : fs::copy_file(from, to);
                left -= left != 0;
            }
        auto const when = "after " + std::to_string(steps) + " steps";
        if (steps + 1 < all.size())
            check_refused(when);
        check_merge(when);
    }
}

void wrong_directories(fs::path const& samples)
{
    unpack(samples / "trimmed_in_second");
    fs::copy(samples / "reopened/second", root / "foreign");
    fs::copy(samples / "reopened/second", root / "disguised");
    fs::create_directory(root / "unmounted");
    for (auto const& [name, bytes] : contents(root / "second"))
        if (!name.ends_with(".seg"))
            fs::copy(root / "second" / name, root / "disguised" / name);
    auto const before = contents(root / "state");
    for (std::string const other :
         {"foreign", "foreign --mode salvage", "disguised", "unmounted", "nowhere", "state/log"})
        expect("merge state " + other, 3);
    {
        perdure::posix_files<> files;
        perdure::detail::log_lock<perdure::posix_files<>> lock;
        error_code ec;
        lock.take(files, (root / "state/log").string(), ec);
        check(expect("merge state second", 3).says("open in"), "a merge needs the lock", {});
    }
    auto const twice = perdure::wal_format::segment_name(12);
    fs::copy(root / "second" / twice, root / "state/log" / twice);
    flip(root / "state/log" / twice, 5000);
    check(expect("merge state second", 3).says("differ"), "a merge replaces no segment", {});
    fs::remove(root / "state/log" / twice);
    check(contents(root / "state") == before &&
              contents(root / "second") == contents(samples / "trimmed_in_second/second") &&
              contents(root / "foreign") == contents(samples / "reopened/second"),
          "a refused merge changes nothing", {});

    auto const r = expect("merge state unmounted --mode salvage", 0);
    check(opening(recovery_mode::salvage).starts_with("ends before"), "a disk can be given up", r);
    expect("merge state second", 3); // Its positions may have other records now.
}

/// A copy of an open log leaves out the lock file.
void lost_lock(fs::path const& samples)
{
    unpack(samples / "trimmed_in_second");
    fs::remove(root / "state/log/wal-lock");
    fs::copy(samples / "reopened/second", root / "other_log");
    check(expect("merge state other_log", 3).says("another log"), "the segments name the log", {});
    fs::create_directory(root / "no_disk");
    check(expect("merge state no_disk", 3).says("Mount its disk"), "a disk may be missing", {});
    check_merge("without a lock file");
}

} // namespace

void merges(fs::path const& samples)
{
    interrupted(samples / "trimmed_in_second");
    interrupted(samples / "reopened");
    wrong_directories(samples);
    lost_lock(samples);
    unpack(samples / "drained");
    auto const r = expect("verify state/log", 0);
    for (int i = 0; i != 2; ++i)
        check(opening() == "whole", "a log that lacks nothing needs no merge", r);
    fs::remove_all(root / "state");
}

} // namespace inspect_check

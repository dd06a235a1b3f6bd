// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log that is cut before it is opened, and gives the positions behind the cut anew: with a power cut before and after each
// operation on the disk it is the whole one or the cut one, and what was cut off lies aside.

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "wal/damage_is_noticed.hpp"
#include "wal/plain_log.hpp"
#include <perdure/simulation/disk.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>

#include <random>
#include <set>
#include <string>
#include <vector>

using namespace perdure;
using perdure::detail::cut_log;
using perdure::detail::write_log;

namespace {

using perdure::simulation::disk_files;
using test_log = plain_log<disk_files>;
using contents = std::vector<test_log::record>;

wal_options small(std::string directory = "log")
{
    auto o = test_log::defaults();
    o.directory = std::move(directory);
    o.segment_bytes = 8192;
    return o;
}

contents read(simulation::disk& d, std::string const& directory)
{
    test_log log(disk_files(d), small(directory));
    log.open();
    CHECK(!log.error);
    error_code ec;
    auto out = log.read(ec);
    CHECK(!ec);
    return out;
}

// 24 records in several segments, in groups of one to four.
simulation::disk filled(bool clean)
{
    simulation::disk d;
    test_log log(disk_files(d), small());
    log.open();
    for (int i = 1; i <= 24;) {
        std::vector<std::string> group;
        for (int n = i % 4 + 1; n != 0 && i <= 24; --n, ++i)
            group.push_back(std::to_string(i) + std::string(250, '.'));
        log.append(group);
    }
    REQUIRE(log.chain.size() >= 3);
    if (clean)
        log.close();
    return d;
}

contents part(contents const& all, position from, position to)
{
    contents out;
    for (auto const& r : all)
        if (r.first >= from && r.first <= to)
            out.push_back(r);
    return out;
}

} // namespace

TEST_CASE("closed log: one that begins at any position goes on from there", "[wal][core]")
{
    for (position const first : {position(1), position(2), position(1'000'000)}) {
        simulation::disk d;
        disk_files files(d);
        error_code ec;
        write_log(
            files, small(), {7, 8}, first, 99,
            [](auto&& add, error_code&) {
                add(as_bytes("one"));
                add(as_bytes("two"));
            },
            ec);
        REQUIRE(!ec);
        for (int life = 0; life != 3; ++life) {
            test_log log(disk_files(d), small());
            log.open(recovery_mode::strict);
            REQUIRE(!log.error);
            CHECK(log.front == first);
            CHECK(log.next() == first + 2 + static_cast<position>(life));
            log.append({"more"});
        }
        auto const all = read(d, "log");
        REQUIRE(all.size() == 5);
        CHECK(all[0] == test_log::record{first, "one"});
        CHECK(all[4] == test_log::record{first + 4, "more"});
        write_log(
            files, small(), {7, 8}, first, 99, [](auto&&, error_code&) {}, ec);
        CHECK(ec == boost::system::errc::file_exists);
    }
}

TEST_CASE("closed log: a cut gives the positions behind it anew, whatever a power cut leaves",
          "[wal][sim]")
{
    std::mt19937 random{7};
    std::size_t whole = 0, were_cut = 0;
    for (bool const clean : {false, true}) {
        auto const before = filled(clean);
        auto copy = before;
        auto const all = read(copy, "log");
        for (position last = 0; last <= 24; last += by_depth(1u, 4u, 12u)) {
            INFO("cut at " << last << (clean ? ", closed" : ", crashed"));
            std::set<std::uint64_t> seen;
            auto const look = [&](simulation::disk left, bool done) {
                contents longer;
                bool is_cut = false;
                {
                    test_log log(disk_files(left), small());
                    auto const report = log.open();
                    INFO(report);
                    REQUIRE(!log.error);
                    error_code ec;
                    auto const content = log.read(ec);
                    REQUIRE(!ec);
                    is_cut = log.next() == last + 1;
                    ++(is_cut ? were_cut : whole);
                    REQUIRE((is_cut || (!done && log.next() == 25)));
                    REQUIRE(content == (is_cut ? part(all, 1, last) : all));
                    // The same positions with other records, through another crash.
                    log.append({"other"});
                    log.append({"records"});
                    longer = log.read(ec);
                }
                left.crash({}, [&](simulation::crash_question, std::size_t answers) {
                    return static_cast<std::size_t>(random() % answers);
                });
                CHECK(read(left, "log") == longer);
                if (is_cut && last != 24)
                    CHECK(read(left, "aside") == part(all, last + 1, 24));
            };
            auto const draw = [&](simulation::disk const& now, bool done) {
                for (int i = 0; i != 6; ++i) {
                    auto left = now;
                    left.watch(nullptr);
                    left.crash({}, [&](simulation::crash_question, std::size_t answers) {
                        return static_cast<std::size_t>(random() % answers);
                    });
                    if (seen.insert(left.digest()).second)
                        look(left, done);
                }
            };
            auto d = before;
            disk_files files(d);
            d.watch([&](simulation::disk const& now, simulation::interval) { draw(now, false); });
            error_code ec;
            auto const cut = cut_log(files, small(), last, "aside", last * 17 + 5, ec);
            d.watch(nullptr);
            REQUIRE(!ec);
            CHECK(cut == position_range{last + 1, 24});
            seen.clear();
            draw(d, true);
        }
    }
    CHECK(whole > by_depth(500u, 100u, 30u));
    CHECK(were_cut > by_depth(500u, 100u, 30u));
}

TEST_CASE("closed log: what was trimmed cannot be cut off", "[wal][core]")
{
    auto d = filled(false);
    {
        test_log log(disk_files(d), small());
        log.open();
        log.trim(10);
    }
    disk_files files(d);
    error_code ec;
    cut_log(files, small(), 9, "aside", 5, ec);
    CHECK(ec == errc::position_out_of_range);
    CHECK(cut_log(files, small(), 10, "aside", 6, ec) == position_range{11, 24});
    CHECK(!ec);
    CHECK(read(d, "log").empty());
    CHECK(read(d, "aside").front().first == 11);
}

TEST_CASE("closed log: records that were written with a higher limit are put aside too",
          "[wal][core]")
{
    auto earlier = small();
    earlier.segment_bytes = 1 << 20;
    earlier.record_bytes_max = 4 * small().record_bytes_max;
    std::string const large(2 * std::size_t{small().record_bytes_max}, 'x');
    simulation::disk d;
    {
        test_log log(disk_files(d), earlier);
        log.open();
        log.append({"one"});
        log.append({large});
        log.append({"three"});
        REQUIRE(!log.error);
        log.close();
    }
    disk_files files(d);
    error_code ec;
    CHECK(cut_log(files, small(), 1, "aside", 5, ec) == position_range{2, 3});
    REQUIRE(!ec);
    auto const aside = read(d, "aside");
    REQUIRE(aside.size() == 2);
    CHECK((aside[0].second == large));
    CHECK(aside[1] == test_log::record{3, "three"});
}

TEST_CASE("closed log: damage before its first opening does not pass for a torn write",
          "[wal][core]")
{
    simulation::disk d;
    disk_files files(d);
    error_code ec;
    std::string const record(1000, 'x');
    SECTION("a log that was written whole")
    {
        write_log(
            files, small(), {7, 8}, 1, 99,
            [&](auto&& add, error_code&) {
                for (int i = 0; i != 20; ++i)
                    add(as_bytes(record));
            },
            ec);
        REQUIRE(!ec);
        check_damage_is_noticed(d, small(), 20);
    }
    SECTION("a log that was cut inside a group")
    {
        auto large = small();
        large.segment_bytes = 1 << 16;
        {
            test_log log(files, large);
            log.open();
            log.append(std::vector<std::string>(30, record));
            log.close();
        }
        cut_log(files, large, 20, "", 5, ec);
        REQUIRE(!ec);
        check_damage_is_noticed(d, large, 20);
    }
}

TEST_CASE("closed log: a record above the limit is refused, and leaves no log", "[wal][core]")
{
    simulation::disk d;
    disk_files files(d);
    auto o = small();
    o.record_bytes_max = 100;
    auto const write = [&](std::string const& record) {
        error_code ec;
        auto const records = [&](auto&& add, error_code& failed) {
            add(as_bytes(record));
            add(as_bytes("next"));
            failed = {};
        };
        write_log(files, o, {7, 8}, 1, 99, records, ec);
        return ec;
    };
    REQUIRE(write(std::string(101, 'x')) == errc::record_too_large);
    REQUIRE(!write(std::string(100, 'x')));
    CHECK(read(d, "log").size() == 2);
}

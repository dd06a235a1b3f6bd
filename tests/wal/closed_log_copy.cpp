// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Two copies of a log that mend each other, with a power cut between any two operations on the disk.

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "wal/damage_is_noticed.hpp"
#include "wal/plain_log.hpp"
#include <perdure/repair.hpp>
#include <perdure/simulation/disk.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/closed_log_copy.hpp>
#include <perdure/wal/detail/repair/closed_log.hpp>
#include <perdure/wal/lz4.hpp>

#include <algorithm>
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
using copy_type = closed_log_copy<disk_files>;

wal_options in(std::string directory, std::uint64_t segment_bytes)
{
    auto o = test_log::defaults();
    o.directory = std::move(directory);
    o.segment_bytes = segment_bytes;
    return o;
}

// The same records in other groups, as a primary and its standby have them.
void fill(simulation::disk& d, wal_options const& o, contents const& all, std::uint64_t seed)
{
    std::mt19937_64 random(seed);
    error_code ec;
    disk_files files(d);
    write_log(
        files, o, {7, 8}, 1, seed, [](auto&&, error_code&) {}, ec);
    REQUIRE(!ec);
    test_log log(disk_files(d), o);
    log.open(recovery_mode::tail, seed);
    for (std::size_t i = 0; i != all.size();) {
        std::vector<std::string> group;
        for (auto n = 1 + random() % 20; n-- != 0 && i != all.size(); ++i)
            group.push_back(all[i].second);
        log.append(group);
    }
    log.close();
}

contents drawn(std::size_t records, std::size_t size_max, std::uint64_t seed)
{
    std::mt19937_64 random(seed);
    contents all;
    for (position p = 1; p <= records; ++p) {
        std::string bytes(random() % size_max, '\0');
        for (auto& c : bytes)
            c = static_cast<char>(random() % 64);
        all.emplace_back(p, std::move(bytes));
    }
    return all;
}

contents read(simulation::disk& d, wal_options const& o, recovery_report* report = nullptr)
{
    test_log log(disk_files(d), o);
    auto const r = log.open(recovery_mode::strict);
    INFO(r);
    if (report)
        *report = r;
    REQUIRE(!log.error);
    error_code ec;
    auto out = log.read(ec);
    REQUIRE(!ec);
    return out;
}

std::vector<directory_entry> segments(simulation::disk& d, std::string const& directory)
{
    error_code ec;
    std::vector<directory_entry> out;
    for (auto const& e : disk_files(d).list(directory, ec))
        if (wal_format::segment_sequence(e.name))
            out.push_back(e);
    return out;
}

void rot(simulation::disk& d, std::string const& path, std::uint64_t at, std::uint64_t seed)
{
    std::mt19937_64 random(seed);
    std::vector<std::byte> page(4096);
    for (auto& b : page)
        b = static_cast<std::byte>(random());
    error_code ec;
    auto f = disk_files(d).open(path, open_mode::read_write, ec);
    f.write_at(at, page, ec);
    f.sync(sync_mode::all, ec);
    REQUIRE(!ec);
}

// Mends `mine` by `theirs`, both closed. `error` is that of the first call that failed.
struct mended {
    repair_report repair;
    recovery_report before, after;
    error_code error;
};
mended mend(simulation::disk& d, wal_options const& mine, wal_options theirs,
            repair_options const& options = {}, int questions = 1 << 20)
{
    mended out;
    theirs.read_only = true;
    copy_type a(disk_files(d), mine, 11), b(disk_files(d), theirs, 12);
    out.before = a.open(out.error);
    if (!out.error)
        b.open(out.error);
    repair r(a, options);
    while (auto const question = out.error || questions-- == 0 ? std::nullopt : r.next()) {
        auto const answer = answer_repair(b, *question, out.error);
        error_code kept;
        if (!out.error)
            r.take(
                answer,
                [&](repair_item const& i) {
                    if (!kept)
                        a.keep(i, kept);
                },
                out.error);
        if (!out.error)
            out.error = kept;
    }
    out.repair = r.report();
    if (!out.error && questions >= 0)
        out.after = a.finish(out.error);
    return out;
}

} // namespace

TEST_CASE("log copies: 1 % of one rots and a segment of the other is deleted, and both are whole "
          "again, byte for byte",
          "[wal][sim]")
{
    auto const a = in("a", 1 << 20), b = in("b", 1 << 20);
    simulation::disk d;
    auto const all = drawn(160'000, 400, 1);
    fill(d, a, all, 2);
    fill(d, b, all, 3);
    auto const files_a = segments(d, "a"), files_b = segments(d, "b");
    std::uint64_t bytes = 0;
    for (auto const& f : files_a)
        bytes += f.size;
    REQUIRE(bytes > 32'000'000);

    // In the middle, so that what rots elsewhere is intact there.
    auto const gone = files_b.size() / 2;
    error_code ec;
    disk_files(d).remove("b/" + files_b[gone].name, ec);
    REQUIRE(!ec);
    std::mt19937_64 random(4);
    std::set<std::pair<std::size_t, std::uint64_t>> pages;
    while (pages.size() * 4096 * 100 < bytes) {
        auto const file = random() % files_a.size();
        auto const page = random() % (files_a[file].size / 4096);
        if (file + 1 < gone || file > gone + 1)
            pages.emplace(file, page);
    }
    for (auto const& [file, page] : pages)
        rot(d, "a/" + files_a[file].name, page * 4096, page);

    auto const check = [&](wal_options const& mine, wal_options const& theirs,
                           std::uint64_t differing) {
        auto const r = mend(d, mine, theirs);
        INFO(r.before);
        INFO(r.after);
        INFO(r.repair);
        REQUIRE(!r.error);
        CHECK(r.before.positions_lost() == r.repair.items);
        CHECK(r.after.lost.empty());
        CHECK(r.repair.item_bytes <= differing * 11 / 10);
        CHECK(r.repair.digest_bytes <= bytes * 64'000 / 1'000'000'000);
        CHECK(r.repair.undecided == 0);
        CHECK((read(d, mine) == all));
        CHECK(r.after.outcome == recovery_outcome::recovered);
    };
    check(a, b, pages.size() * 4096);
    check(b, a, files_b[gone].size);
}

TEST_CASE("log copies: whatever is damaged, what one copy has the other gets, and a power cut at "
          "any moment loses little",
          "[wal][sim]")
{
    std::uint64_t const seeds = rounds(300);
    std::uint64_t whole = 0, still_lost = 0, cuts = 0, resumed = 0;
    for (std::uint64_t seed = 0; seed != seeds; ++seed) {
        INFO("seed " << seed);
        std::mt19937_64 random(seed);
        auto a = in("a", 8192u << random() % 3), b = in("b", 8192u << random() % 3);
        for (auto* o : {&a, &b})
            if (random() % 4 == 0)
                o->packing.compression = lz4_groups();
        simulation::disk d;
        auto const all = drawn(20 + random() % 200, 1 + random() % 1500, seed);
        fill(d, a, all, seed * 2);
        fill(d, b, all, seed * 2 + 1);
        for (auto const& o : {a, b}) {
            if (&o == &b && random() % 2)
                break; // Only one is damaged.
            auto const files = segments(d, o.directory);
            for (auto n = 1 + random() % 3; n-- != 0;) {
                auto const& f = files[random() % files.size()];
                error_code ec;
                if (random() % 3 == 0) {
                    disk_files(d).remove(o.directory + '/' + f.name, ec);
                    disk_files(d).sync_directory(o.directory, ec);
                } else if (disk_files(d)
                               .open(o.directory + '/' + f.name, open_mode::read, ec)
                               .is_open()) {
                    rot(d, o.directory + '/' + f.name, random() % (f.size / 4096) * 4096, random());
                }
            }
        }
        auto before = d;
        auto const r = mend(d, a, b, {.answer_bytes = 4096});
        INFO(r.before);
        INFO(r.after);
        INFO(r.repair);
        REQUIRE(!r.error);
        REQUIRE(r.repair.undecided == 0);
        // Lost is only what both have lost. A newest segment that is gone in both may leave nothing that tells of it.
        copy_type theirs(disk_files(d), b, 5);
        error_code ec;
        auto const there = theirs.open(ec);
        REQUIRE(!ec);
        INFO(there);
        auto const lost_in = [](recovery_report const& report, position p) {
            return std::ranges::any_of(report.lost, [&](auto const& l) { return l.contains(p); });
        };
        for (auto const& range : r.after.lost)
            for (position p = range.first; p <= range.last; ++p)
                REQUIRE((p > there.recovered.last || lost_in(there, p)));
        for (auto p = r.after.recovered.last + 1; p <= there.recovered.last; ++p)
            REQUIRE(lost_in(there, p));
        contents expected = all;
        std::erase_if(expected, [&](auto const& record) {
            return record.first > r.after.recovered.last || lost_in(r.after, record.first);
        });
        REQUIRE((read(d, a) == expected));
        ++(expected == all ? whole : still_lost);

        // Cut before and after each operation that changes the disk, and begun anew.
        std::vector<simulation::disk> left;
        auto cut = before;
        cut.watch([&](simulation::disk const& now, simulation::interval) {
            if (random() % 8 != 0)
                return;
            left.push_back(now);
            left.back().watch(nullptr);
            left.back().crash({}, [&](simulation::crash_question, std::size_t answers) {
                return static_cast<std::size_t>(random() % answers);
            });
        });
        mend(cut, a, b, {.answer_bytes = 4096});
        for (auto& l : left) {
            ++cuts;
            auto const again = mend(l, a, b, {.answer_bytes = 4096});
            INFO(again.error.message());
            REQUIRE(!again.error);
            REQUIRE((read(l, a) == expected));
            resumed += again.repair.items < r.repair.items;
        }
    }
    if (seeds >= 300) { // The search has been where it should go.
        CHECK(whole > 100);
        CHECK(still_lost > 30);
        CHECK(cuts > 1000);
        CHECK(resumed > 200);
    }
}

TEST_CASE("log copies: what was found for a log that was cut since is forgotten", "[wal][sim]")
{
    auto const a = in("a", 8192), b = in("b", 8192);
    simulation::disk d;
    auto const old = drawn(100, 400, 1);
    fill(d, a, old, 2);
    fill(d, b, old, 3);
    error_code ec;
    disk_files files(d);
    files.remove("a/" + segments(d, "a")[2].name, ec);
    // Found, and never finished.
    auto const begun = mend(d, a, b, {}, 2);
    REQUIRE(!begun.error);
    REQUIRE(begun.repair.items > 0);

    // Somebody opens it without the lost records, cuts it, and writes others. So has the other copy.
    {
        test_log log(files, a);
        log.open(recovery_mode::point_in_time);
        REQUIRE(!log.error);
    }
    cut_log(files, a, 1, "", 5, ec);
    REQUIRE(!ec);
    for (auto const& e : files.list("b", ec))
        files.remove("b/" + e.name, ec);
    auto all = drawn(100, 400, 6);
    all[0] = old[0];
    fill(d, b, all, 7);
    {
        test_log log(files, a);
        log.open(recovery_mode::strict, 8);
        for (std::size_t i = 1; i != all.size(); ++i)
            log.append({all[i].second});
        REQUIRE(!log.error);
    }
    auto const now = segments(d, "a");
    files.remove("a/" + now[now.size() / 2].name, ec);
    auto const r = mend(d, a, b);
    INFO(r.before);
    INFO(r.after);
    REQUIRE(!r.error);
    CHECK(r.repair.items > 0);
    CHECK((read(d, a) == all));
}

TEST_CASE("log copies: a fetched record may be larger than the repaired copy allowed", "[wal][sim]")
{
    auto const a = in("a", 1 << 20);
    auto b = in("b", 1 << 20);
    b.record_bytes_max = 4 * a.record_bytes_max;
    simulation::disk d;
    auto all = drawn(30, 400, 1);
    all[19].second.assign(2 * std::size_t{a.record_bytes_max}, 'x');
    fill(d, a, contents(all.begin(), all.begin() + 10), 2);
    fill(d, b, all, 3);
    auto const r = mend(d, a, b);
    INFO(r.after);
    REQUIRE(!r.error);
    CHECK(r.after.lost.empty());
    CHECK((read(d, a) == all));
}

TEST_CASE("log copies: damage to the fetched records does not pass for a torn write", "[wal][sim]")
{
    auto const a = in("a", 1 << 16), b = in("b", 1 << 16);
    simulation::disk d;
    auto const all = drawn(100, 400, 1);
    fill(d, a, contents(all.begin(), all.begin() + 10), 2);
    fill(d, b, all, 3);
    REQUIRE(!mend(d, a, b).error);
    check_damage_is_noticed(d, a, all.size());
}

TEST_CASE("log copies: a repair does not undo a truncation after the damage", "[wal][sim]")
{
    auto const a = in("a", 8192), b = in("b", 8192);
    simulation::disk d;
    auto all = drawn(100, 400, 1);
    fill(d, a, all, 2);
    fill(d, b, all, 3);
    {
        test_log log(disk_files(d), a);
        log.open();
        log.truncate(80);
        log.append({"after the cut"});
        log.close();
    }
    all.resize(80);
    all.emplace_back(101, "after the cut");
    rot(d, "a/" + segments(d, "a")[1].name, 4096, 4);
    auto const r = mend(d, a, b);
    REQUIRE(!r.error);
    CHECK(!r.before.lost.empty());
    CHECK((read(d, a) == all));
}

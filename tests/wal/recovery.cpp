// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/memory_files.hpp"
#include "wal/plain_log.hpp"
#include <perdure/wal/detail/recover/recovery.hpp>

using namespace perdure;
using perdure::detail::chain_segment;
using perdure::detail::log_reader;
using perdure::detail::log_recovery;
using perdure::detail::position_set;

namespace {

using test_log = plain_log<memory_files>;
using ranges = std::vector<position_range>;

std::string const first = "log/" + wal_format::segment_name(1);
constexpr std::size_t frame = 32 + 104, seal = 96; // Of a record of 100 bytes, and of what ends its group.

/// A log of so many groups, each of a record of 100 bytes that are not zero.
std::shared_ptr<memory_files::disk> log_of(int groups, bool idle)
{
    auto disk = std::make_shared<memory_files::disk>();
    test_log log{memory_files(disk)};
    log.open();
    for (int i = 0; i != groups; ++i)
        log.append({std::string(100, 'x')});
    if (idle)
        log.idle_seal();
    REQUIRE(!log.error);
    return disk;
}

/// Where the group of a position begins in the first segment.
std::size_t group_at(memory_files::disk const& disk, position p)
{
    auto const& b = disk.files.at(first)->content;
    for (std::size_t at = wal_format::page_bytes;; at += 8) {
        auto const h = wal_format::decode_frame(&b.at(at));
        if (h && h->type == wal_format::frame_type::record && h->at == p)
            return at;
    }
}

recovery_report report_of(memory_files::disk const& disk, recovery_mode mode)
{
    test_log log{memory_files(disk.clone())};
    auto const report = log.open(mode);
    CHECK(report.mode == mode);
    if (!log.error) { // What it says can be read can be read, and nothing else.
        error_code ec;
        std::uint64_t found = 0;
        for (auto const& [p, text] : log.read(ec)) {
            CHECK(report.recovered.contains(p));
            for (auto const& r : report.lost)
                CHECK(!r.contains(p));
            ++found;
        }
        CHECK(!ec);
        std::uint64_t lost_inside = 0;
        for (auto const& r : report.lost)
            lost_inside += report.recovered.contains(r.first) ? r.count() : 0;
        CHECK(found + lost_inside == report.recovered.count());
    }
    return report;
}

/// The records that states, groups and read-only logs get before an opening writes.
std::vector<test_log::record> read_in_place(std::shared_ptr<memory_files::disk> const& disk,
                                            recovery_mode mode)
{
    memory_files files(disk);
    detail::directory_source<memory_files> source(files, std::string("log"));
    error_code ec;
    source.list(ec);
    auto const log = log_recovery(source, {.mode = mode}).run();
    std::vector<test_log::record> out;
    for (log_reader reader(log.readable, log.front, {}); !ec && reader.advance(source, ec);)
        reader.visit([&](position p, std::span<std::byte const> bytes) {
            out.emplace_back(p, as_text(bytes));
        });
    REQUIRE(!ec);
    return out;
}

} // namespace

TEST_CASE("recovery: what was appended is read, closed or not", "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    std::vector<test_log::record> expected;
    for (int round = 0; round != 6; ++round) {
        test_log log{memory_files(disk)};
        auto const report = log.open();
        INFO("round " << round << ": " << report);
        REQUIRE(!log.error);
        CHECK(report.outcome == (round == 0   ? recovery_outcome::created
                                 : round == 3 ? recovery_outcome::clean
                                              : recovery_outcome::recovered));
        error_code ec;
        CHECK(log.read(ec) == expected);
        CHECK(!ec);
        for (int i = 0; i != 40; ++i) {
            std::string const r(static_cast<std::size_t>(i * 7 % 90), static_cast<char>('a' + i));
            expected.emplace_back(log.next(), r);
            log.append({r}, i % 3 == 0);
        }
        CHECK(log.read(ec) == expected);
        if (round == 2)
            log.close();
    }
}

TEST_CASE("recovery: before a damaged segment is cut it is copied aside, whatever the mode gives up",
          "[wal][core]")
{
    auto const mode = GENERATE(recovery_mode::point_in_time, recovery_mode::salvage);
    bool const in_head = GENERATE(true, false);
    auto disk = std::make_shared<memory_files::disk>();
    {
        test_log log{memory_files(disk)};
        log.open();
        for (int i = 0; i != (in_head ? 10 : 100); ++i)
            log.append({std::string(300, 'x')});
        log.idle_seal();
    }
    auto const name = "log/" + wal_format::segment_name(1);
    auto& bytes = disk->files.at(name)->content;
    bytes[5000] ^= std::byte{1};
    auto const damaged = bytes;
    auto const files_before = disk->files.size();
    {
        test_log log{memory_files(disk)};
        CHECK(log.open(recovery_mode::strict).outcome == recovery_outcome::refused);
        CHECK(disk->files.size() == files_before);
    }
    test_log log{memory_files(disk)};
    auto const report = log.open(mode);
    INFO(report);
    REQUIRE(!log.error);
    CHECK(report.outcome == recovery_outcome::damaged);
    REQUIRE(!report.set_aside.empty());
    CHECK(report.set_aside.front() == wal_format::segment_name(1) + ".broken");
    CHECK(disk->files.at(name + ".broken")->content == damaged);
    // Trimmed with the log, the copy stays.
    for (int i = 0; i != 100; ++i)
        log.append({std::string(300, 'y')});
    log.trim(log.next() - 5);
    CHECK(!disk->files.contains(name));
    CHECK(disk->files.at(name + ".broken")->content == damaged);
}

TEST_CASE("scenario I6: what a report counts after a cut inside the last group", "[wal][core]")
{
    auto const disk = log_of(5, false);
    auto& bytes = disk->files.at(first)->content;
    auto const begin = group_at(*disk, 5);
    auto const zero_from = [&](std::size_t n) {
        std::fill(bytes.begin() + static_cast<std::ptrdiff_t>(begin + n), bytes.end(), std::byte{});
    };
    // Zeros that were preallocated are not counted, but for those inside a frame whose header is there.
    struct row {
        std::size_t kept, lost;
    };
    for (auto const& r :
         {row{frame + 40, frame + seal}, row{frame, frame}, row{50, frame}, row{16, 16}, row{0, 0}}) {
        zero_from(r.kept);
        for (auto const mode : {recovery_mode::tail, recovery_mode::point_in_time, recovery_mode::salvage}) {
            auto const report = report_of(*disk, mode);
            INFO(r.kept << " bytes of the group are there: " << report);
            CHECK(report.outcome ==
                  (r.kept != 0 ? recovery_outcome::torn_tail : recovery_outcome::recovered));
            CHECK(report.segments == 2); // With the one that was prepared.
            CHECK(report.bytes_lost == r.lost);
            CHECK(report.recovered == position_range{1, 4});
            CHECK(report.lost.empty());
            CHECK(report.positions_lost() == 0);
            CHECK(report.suggestion() == "nothing to do");
        }
        auto const strict = report_of(*disk, recovery_mode::strict);
        INFO(strict);
        if (r.kept == 0)
            continue;
        CHECK(strict.outcome == recovery_outcome::refused);
        CHECK(strict.positions_lost() == 0);
        CHECK(strict.suggestion() == "open in mode tail, which drops what a crash cut short");
    }
}

TEST_CASE("scenario I6: what a report counts after a file was cut inside the last group", "[wal][core]")
{
    auto const disk = log_of(5, false);
    auto& bytes = disk->files.at(first)->content;
    bytes.resize(group_at(*disk, 5) + frame + 8); // The record is whole, and no seal says that it counts.
    for (auto const mode : {recovery_mode::strict, recovery_mode::tail}) {
        auto const report = report_of(*disk, mode);
        INFO(report);
        CHECK(report.outcome == recovery_outcome::refused);
        CHECK(report.segments == 2);
        CHECK(report.bytes_lost == 8);
        CHECK(report.positions_lost() == 0); // Nothing says that it was durable.
        CHECK(report.suggestion() ==
              "restore the log from another copy, or open it in mode point_in_time or salvage");
    }
    auto const report = report_of(*disk, recovery_mode::point_in_time);
    INFO(report);
    CHECK(report.outcome == recovery_outcome::damaged);
    CHECK(report.segments == 2);
    CHECK(report.bytes_lost == frame + 8);
    CHECK(report.recovered == position_range{1, 4});
    CHECK(report.lost == ranges{{5, 5}}); // It may have been acknowledged.
    CHECK(report.positions_lost() == 1);
}

TEST_CASE("scenario I6: what a report counts after damage to a group in the middle", "[wal][core]")
{
    auto const disk = log_of(7, true);
    auto const begin = group_at(*disk, 3);
    disk->files.at(first)->content[begin + 32 + 50] ^= std::byte{1};
    for (auto const mode : {recovery_mode::strict, recovery_mode::tail, recovery_mode::salvage}) {
        auto const report = report_of(*disk, mode);
        INFO(report);
        bool const salvage = mode == recovery_mode::salvage;
        CHECK(report.outcome == (salvage ? recovery_outcome::damaged : recovery_outcome::refused));
        CHECK(report.segments == 2);
        CHECK(report.bytes_lost == frame); // Its seal is intact.
        CHECK(report.recovered == (salvage ? position_range{1, 7} : position_range{1, 2}));
        CHECK(report.lost == ranges{{3, 3}});
        CHECK(report.positions_lost() == 1);
        CHECK(report.offset == begin);
        CHECK(report.durable == 7);
        CHECK(report.suggestion() ==
              (salvage ? "fetch the lost positions from another copy"
                       : "restore the log from another copy, or open it in mode point_in_time or salvage"));
    }
    auto const report = report_of(*disk, recovery_mode::point_in_time);
    INFO(report);
    CHECK(report.bytes_lost == 5 * (frame + seal) + seal); // With the idle log's seal.
    CHECK(report.recovered == position_range{1, 2});
    CHECK(report.lost == ranges{{3, 7}});
    CHECK(report.positions_lost() == 5);
}

TEST_CASE("scenario I6: what a report counts if a segment in the middle is missing", "[wal][core]")
{
    auto disk = std::make_shared<memory_files::disk>();
    std::vector<chain_segment> chain;
    {
        test_log log{memory_files(disk)};
        log.open();
        while (log.chain.size() != 4)
            log.append({std::string(100, 'x'), "two"});
        log.idle_seal();
        chain = log.chain;
    }
    REQUIRE(disk->files.erase("log/" + wal_format::segment_name(chain[1].header.sequence)) == 1);
    auto const before = chain[0].positions.last, end = chain[3].positions.last;
    auto const gone = chain[2].link.last - before;
    for (auto const mode : {recovery_mode::strict, recovery_mode::tail, recovery_mode::salvage}) {
        auto const report = report_of(*disk, mode);
        INFO(report);
        bool const salvage = mode == recovery_mode::salvage;
        CHECK(report.outcome == (salvage ? recovery_outcome::damaged : recovery_outcome::refused));
        CHECK(report.proof == recovery_proof::lost_file);
        CHECK(report.segments == 4); // Three, and the one that was prepared.
        CHECK(report.bytes_lost == 0); // What is there is intact.
        CHECK(report.recovered == (salvage ? position_range{1, end} : position_range{1, before}));
        CHECK(report.lost == ranges{{before + 1, before + gone}});
        CHECK(report.positions_lost() == gone);
    }
    auto const report = report_of(*disk, recovery_mode::point_in_time);
    INFO(report);
    CHECK(report.bytes_lost ==
          chain[2].used_bytes + chain[3].used_bytes - 2 * wal_format::page_bytes);
    CHECK(report.recovered == position_range{1, before});
    CHECK(report.lost == ranges{{before + 1, end}});
    CHECK(report.positions_lost() == end - before);
}

TEST_CASE("scenario I6: what a report suggests for each outcome", "[wal][core]")
{
    using enum recovery_outcome;
    recovery_report r;
    for (auto const outcome : {created, clean, recovered, torn_tail, refused}) {
        INFO(to_string(outcome));
        r.outcome = outcome; // Refused without a damage: it is locked, say.
        CHECK(r.suggestion() == "nothing to do");
    }
    r.outcome = torn_tail;
    r.reason = wal_damage::payload;
    CHECK(r.suggestion() == "nothing to do");
    r.outcome = refused;
    CHECK(r.suggestion() == "open in mode tail, which drops what a crash cut short");
    CHECK(to_string(r).ends_with(r.suggestion()));
    for (auto const proof : {recovery_proof::later_seal, recovery_proof::short_file,
                             recovery_proof::lost_header, recovery_proof::lost_file}) {
        r.proof = proof;
        CHECK(r.suggestion() ==
              "restore the log from another copy, or open it in mode point_in_time or salvage");
    }
    CHECK(to_string(r).ends_with(r.suggestion()));
    r.outcome = damaged;
    CHECK(r.suggestion() == "fetch the lost positions from another copy");
    CHECK(to_string(r).ends_with(r.suggestion()));
}

TEST_CASE("recovery: another segment's header in place of one copy of a segment's header costs nothing", "[wal][core]")
{
    // A write that went astray: the other copy is intact, and one suffices.
    std::size_t const copy = GENERATE(std::size_t{0}, wal_format::header_copy);
    auto disk = std::make_shared<memory_files::disk>();
    std::size_t segments = 0;
    position last = 0;
    {
        test_log log{memory_files(disk)};
        log.open();
        while (log.chain.size() != 3)
            log.append({std::string(100, 'x')});
        segments = log.chain.size() + 1;
        last = log.next() - 1;
    }
    for (std::size_t n = 1; n <= segments; ++n) {
        auto damaged = disk->clone();
        auto const& from = disk->files.at("log/" + wal_format::segment_name(n % segments + 1))->content;
        auto& to = damaged->files.at("log/" + wal_format::segment_name(n))->content;
        std::copy_n(from.begin(), wal_format::header_bytes, to.begin() + static_cast<std::ptrdiff_t>(copy));
        for (auto const mode : {recovery_mode::strict, recovery_mode::tail, recovery_mode::point_in_time,
                                recovery_mode::salvage}) {
            auto const report = report_of(*damaged, mode);
            INFO("segment " << n << ": " << report);
            CHECK(report.outcome == recovery_outcome::recovered);
            CHECK(report.recovered == position_range{1, last});
        }
    }
}

TEST_CASE("recovery: what only the system's cache holds may go at any moment, and is not needed once it was read",
          "[wal][core]")
{
    // The last sync has failed: what it was to write can be read for a while, and goes at this read of the opening.
    int const goes_at = GENERATE(range(0, 12));
    std::string const unsynced = GENERATE("a record", "a seal alone", "the begin of a segment");
    CAPTURE(goes_at, unsynced);
    auto disk = std::make_shared<memory_files::disk>();
    std::vector<test_log::record> acknowledged;
    std::string name;
    std::uint64_t offset = 0;
    {
        test_log log{memory_files(disk)};
        log.open();
        auto const segments = log.chain.size();
        do {
            acknowledged.emplace_back(log.next(), std::string(100, 'x'));
            offset = log.chain.back().used_bytes;
            log.append({acknowledged.back().second});
        } while (unsynced == "the begin of a segment" ? log.chain.size() == segments : log.next() != 5);
        if (unsynced == "the begin of a segment")
            offset = wal_format::page_bytes;
        if (unsynced == "a seal alone") {
            offset = log.chain.back().used_bytes;
            log.idle_seal();
        } else {
            acknowledged.pop_back();
        }
        name = "log/" + wal_format::segment_name(log.chain.back().header.sequence);
    }
    auto const node = disk->files.at(name);
    auto const go = [&](memory_files::bytes& content) {
        std::fill(content.begin() + static_cast<std::ptrdiff_t>(offset), content.end(), std::byte{});
    };
    node->before_read = [&, reads = 0](memory_files::bytes& content) mutable {
        if (reads++ == goes_at)
            go(content);
    };
    std::vector<test_log::record> shown;
    {
        test_log log{memory_files(disk)};
        auto const report = log.open();
        INFO(report);
        REQUIRE(!log.error);
        node->before_read = {};
        go(node->content);
        error_code ec;
        shown = log.read(ec);
        CHECK(!ec);
        REQUIRE(shown.size() >= acknowledged.size());
        CHECK(std::equal(acknowledged.begin(), acknowledged.end(), shown.begin()));
    }
    test_log log{memory_files(disk)};
    auto const report = log.open();
    INFO(report);
    REQUIRE(!log.error);
    error_code ec;
    CHECK(log.read(ec) == shown);
    CHECK(!ec);
}

TEST_CASE("recovery: damage to records that an opening has written again is no torn tail",
          "[wal][core]")
{
    auto const disk = log_of(1, false);
    test_log{memory_files(disk)}.open();
    disk->files.at("log/" + wal_format::segment_name(3))->content.at(4096 + 192 + 50) ^=
        std::byte{1};
    auto const report = report_of(*disk, recovery_mode::tail);
    CHECK(report.outcome == recovery_outcome::refused);
    CHECK(report.lost == ranges(1, {1, 1}));
}

TEST_CASE("recovery: a damaged link brings back no records that it has cut off", "[wal][core]")
{
    auto const mode = GENERATE(recovery_mode::point_in_time, recovery_mode::salvage);
    bool const is_torn = GENERATE(true, false);
    bool const is_newest = GENERATE(true, false);
    // The link, its seal, or both.
    auto const flips = GENERATE(std::vector{40}, std::vector{140}, std::vector{40, 140});
    CAPTURE(mode, is_torn, is_newest, flips);
    auto const disk = log_of(3, false);
    std::uint64_t sequence = 0;
    std::vector<test_log::record> expected;
    {
        if (is_torn) // The third record is there, but its seal is not.
            disk->files.at(first)->content.at(group_at(*disk, 3) + frame + 40) ^= std::byte{1};
        test_log log{memory_files(disk)};
        log.open(recovery_mode::tail, 2);
        if (!is_torn)
            log.truncate(1);
        log.append({"acknowledged"});
        log.idle_seal();
        sequence = log.chain.back().header.sequence;
        expected = log.read(log.error);
        REQUIRE(!log.error);
    }
    if (!is_newest)
        test_log{memory_files(disk)}.open(recovery_mode::tail, 3);
    for (int const at : flips)
        disk->files.at("log/" + wal_format::segment_name(sequence))->content.at(4096 + at) ^=
            std::byte{1};

    auto const early = read_in_place(disk, mode);
    test_log log{memory_files(disk)};
    auto const report = log.open(mode, 4);
    INFO(report);
    REQUIRE(!log.error);
    CHECK(report.uncertain.empty() == (flips.size() == 1));
    auto const found = log.read(log.error);
    CHECK(!early.empty());
    CHECK(std::ranges::includes(found, early));
    for (auto const& record : found)
        CHECK((std::ranges::count(expected, record) == 1 ||
               (!is_torn && report.uncertain.contains(record.first))));
    if (mode == recovery_mode::salvage && (is_torn || flips.size() == 1))
        CHECK(found == expected);
}

TEST_CASE("recovery: salvage judges the end of a log even after earlier damage", "[wal][core]")
{
    bool const is_closed = GENERATE(false, true);
    int const groups = GENERATE(4, 200); // In one segment, or in several.
    CAPTURE(is_closed, groups);
    auto const disk = std::make_shared<memory_files::disk>();
    test_log log{memory_files(disk)};
    log.open();
    for (int i = 0; i != groups; ++i)
        log.append({std::string(100, 'x')});
    auto const newest = "log/" + wal_format::segment_name(log.chain.back().header.sequence);
    auto const end = static_cast<std::size_t>(log.chain.back().used_bytes);
    REQUIRE((newest == first) == (groups == 4));
    if (is_closed)
        log.close();
    disk->files.at(first)->content.at(group_at(*disk, 2) + 40) ^= std::byte{1};
    auto const is_end_uncertain = [&] {
        auto const report = report_of(*disk, recovery_mode::salvage);
        CHECK(report.lost == ranges{{2, 2}});
        return report.end_reason != wal_damage::none;
    };
    CHECK(!is_end_uncertain());

    auto& bytes = disk->files.at(newest)->content;
    bytes.at(end - seal + 40) ^= std::byte{1};
    CHECK(is_end_uncertain() == !is_closed); // A footer vouches for the last records.
    if (!is_closed) {
        auto const report = report_of(*disk, recovery_mode::salvage);
        CHECK(report.end_reason == wal_damage::payload);
        CHECK("log/" + report.end_segment == newest);
        CHECK(report.end_offset == end - seal - frame);
        CHECK(to_string(report).find("at the end: a payload fails") != std::string::npos);
    }
    bytes.resize(end - seal - frame);
    CHECK(is_end_uncertain());
    if (newest != first) {
        disk->files.erase(newest);
        CHECK(is_end_uncertain());
        CHECK(report_of(*disk, recovery_mode::salvage).end_segment.empty()); // No crash does that.
    }
}

TEST_CASE("recovery: a set with too many holes still knows its last positions", "[wal][core]")
{
    position_set readable;
    for (position p = 2; p <= 10'000; p += 2)
        readable.add(p);
    readable.add(10'001);
    CHECK(readable.ranges().size() == 4096);
    CHECK(readable.missing_from({1, 10'001}).back() == position_range{8191, 9999});
}

TEST_CASE("recovery: a failed opening removes its segment durably, or says so", "[wal][core]")
{
    struct failing_files : memory_files {
        void rename(std::string const& from, std::string const& to, rename_mode how, error_code& ec)
        {
            memory_files::rename(from, to, how, ec);
            is_named = to.ends_with(".seg");
        }
        void sync_directory(std::string const& path, error_code& ec)
        {
            memory_files::sync_directory(path, ec);
            if (is_named && (*left)-- > 0)
                ec = make_error_code(boost::system::errc::io_error);
        }
        int* left = nullptr; ///< So many syncs fail after the segment has got its name.
        bool is_named = false;
    };
    int const failures = GENERATE(1, 2);
    int left = failures;
    auto const disk = log_of(3, true);
    disk->files.at(first)->content.at(group_at(*disk, 2) + 50) ^= std::byte{1};
    plain_log<failing_files> log({memory_files(disk), &left});
    auto const report = log.open(recovery_mode::salvage);
    CHECK(log.error == boost::system::errc::io_error);
    CHECK(left == failures - 2);
    CHECK((report.detail.find("could not be undone") != std::string::npos) == (failures == 2));
    CHECK(report_of(*disk, recovery_mode::salvage).lost == ranges(1, {2, 2}));
}

TEST_CASE("recovery: salvage takes no records from a segment of another log", "[wal][core]")
{
    auto const mine = std::make_shared<memory_files::disk>();
    auto const other = std::make_shared<memory_files::disk>();
    auto const write = [](std::shared_ptr<memory_files::disk> const& disk, std::uint64_t seed,
                          char letter) {
        test_log writer{memory_files(disk)};
        writer.open(recovery_mode::tail, seed);
        for (int i = 0; i != 30; ++i)
            writer.append({std::string(1000, letter)});
        REQUIRE(writer.chain.size() > 3);
        return writer.chain[1].positions;
    };
    position_range const replaced = write(mine, 1, 'm');
    write(other, 2, 'o');
    auto const name = "log/" + wal_format::segment_name(2);
    mine->files.at(name)->content = other->files.at(name)->content;

    test_log log{memory_files(mine)};
    auto const report = log.open(recovery_mode::salvage, 3);
    REQUIRE(!log.error);
    CHECK(report.lost == ranges(1, replaced));
    error_code ec;
    auto const found = log.read(ec);
    CHECK(!ec);
    CHECK(found.size() + replaced.count() == 30u);
    for (auto const& record : found)
        CHECK(record.second.front() == 'm');
}

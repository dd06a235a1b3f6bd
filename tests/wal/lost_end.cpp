// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Losses at the end of a log, where no later record proves them.

#include "support/catch.hpp"
#include "wal/scripted_log.hpp"
#include <perdure/wal/closed_log_copy.hpp>
#include <perdure/wal/detail/recover/last_write.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

using namespace perdure;
using perdure::detail::stored_segment;
using perdure::detail::surveyed_segment;

namespace {

using script = scripted_log<>;

/// A preallocated file with one write: a record and its seal.
struct last_write {
    explicit last_write(std::size_t record_bytes)
    {
        append(wal_format::frame_type::record, std::vector(record_bytes, std::byte{'x'}));
        std::array<std::byte, wal_format::seal_bytes> seal{};
        encode(wal_format::seal{.first = 1,
                                .records = 1,
                                .group_bytes = static_cast<std::uint32_t>(end),
                                .digest = 0x0123456789abcdef},
               seal);
        append(wal_format::frame_type::seal, seal);
    }
    void append(wal_format::frame_type type, std::span<std::byte const> payload)
    {
        wal_format::frame_header header;
        header.size = static_cast<std::uint32_t>(payload.size());
        header.type = type;
        header.checksum = payload_checksum(wal_format::checksum_kind::crc32c, payload);
        encode(header, &bytes[end]);
        std::ranges::copy(payload, &bytes[end + wal_format::frame_bytes]);
        end += header.frame_size();
    }
    tail_damage damage()
    {
        error_code ec;
        surveyed_segment segment;
        segment.file = all.front();
        return detail::examine_last_write(*this, segment, 0, bytes.size(), ec);
    }
    bool looks_torn() { return damage() == tail_damage::none; }

    std::vector<stored_segment> const& segments() const { return all; }
    std::size_t read(std::uint64_t, std::uint64_t offset, std::span<std::byte> to,
                     error_code&) const
    {
        std::copy_n(&bytes[static_cast<std::size_t>(offset)], to.size(), to.begin());
        return to.size();
    }

    std::vector<std::byte> bytes = std::vector<std::byte>(2048);
    std::vector<stored_segment> all{{1, 2048}};
    std::size_t end = 0;
};

} // namespace

TEST_CASE("damaged tail: a flipped bit never looks torn, wherever the write ends")
{
    for (std::size_t record_bytes = 8; record_bytes <= 520; record_bytes += 8) {
        last_write write(record_bytes);
        std::vector<std::size_t> mistaken;
        for (std::size_t at = 0; at != write.end; ++at) {
            write.bytes[at] ^= std::byte{0x10};
            if (write.looks_torn())
                mistaken.push_back(at);
            write.bytes[at] ^= std::byte{0x10};
        }
        CAPTURE(record_bytes, mistaken);
        CHECK(mistaken.empty());
    }
}

TEST_CASE("damaged tail: a sector that was not written looks torn")
{
    std::size_t const sector = GENERATE(0U, 512U);
    for (std::size_t record_bytes = 400; record_bytes <= 896; record_bytes += 8) {
        last_write write(record_bytes);
        std::fill_n(&write.bytes[sector], 512, std::byte{});
        CAPTURE(sector, record_bytes);
        CHECK(write.looks_torn());
    }
}

TEST_CASE("damaged tail: a write that ends at any byte before its seal looks torn")
{
    constexpr std::size_t record_bytes = 600;
    for (std::size_t written = 1; written <= wal_format::frame_bytes + record_bytes; ++written) {
        last_write write(record_bytes);
        std::ranges::fill(std::span(write.bytes).subspan(written), std::byte{});
        CAPTURE(written);
        CHECK(write.looks_torn());
    }
}

TEST_CASE("damaged tail: zeros in a record do not hide the seal that follows its damaged header")
{
    last_write write(400);
    std::fill_n(&write.bytes[8], wal_format::frame_bytes - 8 + 400, std::byte{});
    CHECK_FALSE(write.looks_torn());
}

TEST_CASE("damaged tail: damage counts as one write only if no other can follow")
{
    std::size_t const at = GENERATE(50U, 140U, 190U); // The record, and both parts of the seal.
    last_write write(100);
    write.bytes[at] ^= std::byte{1};
    CHECK(write.damage() == tail_damage::one_write);
    write.bytes[write.end] = std::byte{0x55};
    CHECK(write.damage() == tail_damage::unknown);
}

TEST_CASE("lost end: the report tells a damaged last write from a torn one")
{
    script s;
    REQUIRE(s.open());
    s.append(std::string(2000, 'x'));
    s.end();
    bool const is_torn = GENERATE(false, true);
    s.change(script::segment(1),
             [&](auto& bytes) { std::fill_n(&bytes[5120], is_torn ? 512 : 1, std::byte{}); });
    // The sync was noted before the append was acknowledged, so no crash explains either.
    CHECK(!s.opened());
    CHECK(s.error == errc::acknowledged_data_lost);
    CHECK(s.report.lost == std::vector<position_range>{{1, 1}});

    s.lose_end_note();
    auto const found = s.disk.contents(script::segment(1));
    REQUIRE(s.open());
    CHECK(s.report.outcome == recovery_outcome::torn_tail);
    CHECK(s.report.tail == (is_torn ? tail_damage::none : tail_damage::one_write));
    REQUIRE(s.report.set_aside.size() == (is_torn ? 0 : 1));
    if (is_torn)
        return;
    auto const kept = s.disk.contents("log/" + s.report.set_aside.front());
    auto const write = static_cast<std::ptrdiff_t>(s.report.offset);
    REQUIRE(kept.size() == found.size());
    CHECK(std::equal(found.begin() + write, found.end(), kept.begin() + write));
}

TEST_CASE("lost end: each sync is noted before its records are acknowledged")
{
    script s;
    REQUIRE(s.open());
    simulation::disk_files files(s.disk);
    auto const noted = [&] {
        return detail::log_lock<simulation::disk_files>::peek(files, "log").end.durable;
    };
    for (position at = 1; at != 40; ++at) { // Through several segments.
        s.log().async_append(std::string(1000, 'x'), durability::os,
                             [&](error_code, position p) { CHECK(noted() < p); });
        s.run();
        s.log().async_wait_durable(at, [&](error_code, position p) { CHECK(noted() == p); });
        s.run();
        CHECK(s.log().counters().syncs == at);
    }
}

TEST_CASE("lost end: a loss is reported until the program has written or closed the log")
{
    auto const mode = GENERATE(recovery_mode::point_in_time, recovery_mode::salvage);
    script s;
    REQUIRE(s.open());
    for (int i = 0; i != 3; ++i)
        s.append("record");
    s.end();
    auto const second = s.record(script::segment(1), 2).at;
    s.change(script::segment(1), [&](auto& b) { b[second + 32] ^= std::byte{1}; });
    REQUIRE(s.open(mode));
    auto const first = s.report;
    REQUIRE(!first.lost.empty());
    for (int kills = 0; kills != 2; ++kills) {
        REQUIRE(s.open());
        CHECK(s.report.outcome == recovery_outcome::damaged);
        CHECK(s.report.lost == first.lost);
        CHECK(s.report.segment == first.segment);
    }
    if (GENERATE(false, true))
        s.close();
    else
        s.append("next");
    REQUIRE(s.open());
    CHECK(s.report.lost.empty());
    CHECK(!s.disk.exists("log/wal-loss"));
}

TEST_CASE("lost end: a zeroed page does not hide the records before an idle seal")
{
    auto const mode = GENERATE(recovery_mode::point_in_time, recovery_mode::salvage);
    script s;
    REQUIRE(s.open());
    for (int i = 0; i != 40; ++i)
        s.append("record");
    s.idle();
    s.end();
    s.change(script::segment(1), [](auto& bytes) { std::fill_n(&bytes[8192], 4096, std::byte{}); });
    CHECK(!s.opened());
    CHECK(s.error == errc::acknowledged_data_lost);
    CHECK(s.report.proof_segment == wal_format::lock_name);
    REQUIRE(s.opened(recovery_mode::salvage).has_value());
    CHECK(s.report.tail == tail_damage::unknown);
    {
        auto disk = s.disk;
        closed_log_copy<simulation::disk_files> copy(simulation::disk_files(disk), s.options, 99);
        error_code ec;
        copy.open(ec);
        REQUIRE(!ec);
        CHECK(!copy.lost().empty());
        CHECK(copy.finish(ec).outcome == recovery_outcome::damaged);
    }
    REQUIRE(s.open(mode));
    CHECK(s.read().size() + s.report.positions_lost() == 40);
    CHECK(s.append("next") == 41);
    CHECK(s.open());
}

TEST_CASE("lost end: the newest segment is missed, even if no other one names it")
{
    script s;
    for (int life = 0; life != 2; ++life) {
        REQUIRE(s.open());
        s.append("record");
        s.close();
    }
    auto const newest = script::segment(3), spare = script::segment(4);
    REQUIRE(s.record(newest, 2).at != 0);
    auto const zero_from = [&](std::ptrdiff_t offset) {
        s.change(newest, [&](auto& b) { std::fill(b.begin() + offset, b.end(), std::byte{}); });
    };
    error_code ec;
    SECTION("it is gone with the spare one")
    {
        s.disk.remove(newest, {}, ec);
        s.disk.remove(spare, {}, ec);
    }
    SECTION("it is zeroed, and the spare one is gone")
    {
        zero_from(GENERATE(0, 4096));
        s.disk.remove(spare, {}, ec);
    }
    SECTION("it is zeroed, and the lock file has no note")
    {
        zero_from(0);
        s.change("log/wal-lock", [](auto& bytes) { bytes.resize(512); });
    }
    CHECK(!s.opened());
    CHECK(s.error == condition::corruption);
    REQUIRE(s.open(recovery_mode::salvage));
    CHECK(s.report.tail == tail_damage::unknown);
    CHECK(s.open());
}

TEST_CASE("lost end: a copy of an open log opens without its newer lock file")
{
    script s;
    REQUIRE(s.open());
    s.append("copied");
    auto const copied = s.disk.contents(script::segment(1));
    s.append("later");
    s.idle();
    s.end();
    s.disk.put(script::segment(1), copied);
    CHECK(!s.opened());
    CHECK(s.error == errc::acknowledged_data_lost);
    error_code ec;
    s.disk.remove("log/wal-lock", {}, ec);
    CHECK(s.opened() == script::records{{1, "copied"}});
}

TEST_CASE("lost end: an unreadable page before the end costs only its own records")
{
    script s;
    s.options.segment_bytes = 65536;
    REQUIRE(s.open());
    for (int i = 0; i != 200; ++i)
        s.append("record");
    GENERATE(false, true) ? s.close() : s.end();
    s.disk.spoil(script::segment(1), 3 * wal_format::page_bytes);
    REQUIRE(s.open(recovery_mode::salvage));
    INFO(s.report);
    CHECK(s.report.positions_lost() >= 30);
    CHECK(s.report.positions_lost() <= 32);
    CHECK(s.read().size() + s.report.positions_lost() == 200);
    CHECK(s.report.tail == tail_damage::none);
}

TEST_CASE("lost end: the positions in the lock file stay taken if all segments are gone")
{
    auto const mode = GENERATE(recovery_mode::point_in_time, recovery_mode::salvage);
    script s;
    REQUIRE(s.open());
    s.append_group({"one", "two"});
    s.idle();
    s.end();
    error_code ec;
    s.disk.remove(script::segment(1), {}, ec);
    s.disk.remove(script::segment(2), {}, ec);
    REQUIRE(s.open(mode));
    CHECK(s.report.positions_lost() == 2);
    CHECK(s.append("next") == 3);
    CHECK(s.opened() == script::records{{3, "next"}});
}

TEST_CASE("lost end: the seal of a trim protects the last page as an idle seal does")
{
    script s;
    REQUIRE(s.open());
    s.append("trimmed");
    s.close();
    REQUIRE(s.open());
    for (int i = 0; i != 40; ++i)
        s.append("record");
    s.log().async_trim(1, [](error_code) {});
    s.run();
    s.idle();
    s.end();
    s.change(script::segment(3), [](auto& bytes) { std::fill_n(&bytes[8192], 4096, std::byte{}); });
    REQUIRE(s.open(recovery_mode::salvage));
    CHECK(s.append("next") == 42);
}

TEST_CASE("lost end: damage in the newest segment does not hide a later trim")
{
    script s;
    REQUIRE(s.open());
    for (int i = 0; i != 3; ++i) // One in each segment.
        s.append(std::string(7000, 'x'));
    for (int i = 4; i <= 10; ++i)
        s.append("record");
    auto const head = script::segment(3);
    auto const flip = [&](std::size_t frame) {
        s.change(head, [&](auto& b) { b[frame + wal_format::frame_bytes] ^= std::byte{1}; });
    };
    s.log().async_trim(2, [](error_code ec) { CHECK(!ec); });
    std::vector<position_range> lost;
    position intact = 10;
    SECTION("a record before the trim")
    {
        s.run();
        s.close();
        flip(s.record(head, 5).at);
        lost.push_back({5, 5});
        intact = 4;
    }
    SECTION("a record in the trim's write, which is the last one")
    {
        s.append("record");
        s.end();
        flip(s.record(head, 11).at);
        lost.push_back({11, 11});
    }
    SECTION("all seals from the trim on, so that only the footer has it")
    {
        s.run();
        s.close();
        auto seals = s.frames(head);
        std::erase_if(seals, [](auto const& f) {
            return f.header.type != wal_format::frame_type::seal || f.header.at != 10;
        });
        for (auto const& seal : std::span(seals).subspan(1))
            flip(seal.at);
    }
    CHECK(!s.opened(recovery_mode::strict));
    CHECK("log/" + s.report.segment == head);
    CHECK(s.opened(recovery_mode::point_in_time).value().size() == intact - 2);
    REQUIRE(s.open(recovery_mode::salvage));
    CHECK(s.report.lost == lost);
    CHECK(s.log().first_position() == 3);
    CHECK(s.open(recovery_mode::strict));
}

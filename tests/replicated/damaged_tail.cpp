// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/replicated/consensus/detail/tail_recovery.hpp>
#include <perdure/replicated/group/detail/damaged_tail.hpp>
#include <perdure/simulation/disk_files.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

using namespace perdure;

namespace {

/// A preallocated file with one write: a record and its seal.
struct last_write {
    explicit last_write(std::size_t record_bytes)
    {
        append(wal_format::frame_type::record, std::vector(record_bytes, std::byte{'x'}));
        std::array<std::byte, wal_format::seal_bytes> seal{};
        encode(wal_format::seal{.first = 1, .records = 1, .digest = 0x0123456789abcdef}, seal);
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
    detail::tail_damage damage()
    {
        error_code ec;
        return detail::examine_group(*this, 0, ec);
    }
    bool looks_torn() { return damage() == detail::tail_damage::none; }

    std::uint64_t size(error_code&) const { return bytes.size(); }
    void read_at(std::uint64_t offset, std::span<std::byte> to, error_code&) const
    {
        std::copy_n(&bytes[static_cast<std::size_t>(offset)], to.size(), to.begin());
    }

    std::vector<std::byte> bytes = std::vector<std::byte>(2048);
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
    CHECK(write.damage() == detail::tail_damage::one_write);
    write.bytes[write.end] = std::byte{0x55};
    CHECK(write.damage() == detail::tail_damage::unknown);
}

TEST_CASE("damaged tail: a member waits for the voters of every list that it hears of")
{
    using namespace std::chrono_literals;
    using verdict = detail::tail_recovery::verdict;
    auto const list = [](member_id voters) {
        configuration c{.group = 7, .index = voters};
        for (member_id id = 1; id <= voters; ++id)
            c.members.push_back({.id = id, .disk = id, .role = member_role::voter});
        return c;
    };
    time_point const start{1h};
    detail::tail_recovery tail({.newest = list(2)}, 1, 100ms, start);
    auto const hear = [&](member_id id, member_id voters, time_point now) {
        message const m{.kind = message_kind::answer, .from = id, .disk = id, .group = 7};
        tail.hear(detail::with_configuration(m, list(voters)), now);
    };
    tail.hear({.kind = message_kind::ask, .from = 2, .disk = 2, .group = 7}, start);
    CHECK(tail.silent_members() == "2");
    hear(2, 3, start);
    CHECK(tail.silent_members() == "3");
    hear(3, 4, start);
    CHECK(tail.decide(start + 1h) == verdict::wait);
    hear(4, 4, start + 1h);
    CHECK(tail.decide(start + 1h) == verdict::wait);
    CHECK(tail.decide(start + 2h) == verdict::keep_vote);
}

TEST_CASE("damaged tail: a member keeps its vote only after the slowest election has failed")
{
    using namespace std::chrono_literals;
    using verdict = detail::tail_recovery::verdict;
    configuration members{.group = 7, .index = 1};
    for (member_id id = 1; id <= 3; ++id)
        members.members.push_back({.id = id, .disk = id, .role = member_role::voter});
    time_point const start{1h};
    detail::tail_recovery tail({.newest = members}, 3, 100ms, start);
    auto const timeout = GENERATE(100ms, 1600ms);
    tail.raise_timeout(timeout);
    tail.raise_timeout(100ms); // The overload has passed, but its election has not.
    for (member_id id = 1; id <= 2; ++id)
        tail.hear({.kind = message_kind::answer, .from = id, .disk = id, .group = 7}, start);

    auto const longest_wait = (2 + detail::election_backoff_max) * timeout;
    CHECK(tail.decide(start + 2 * longest_wait) == verdict::wait);
    CHECK(tail.decide(start + 4 * longest_wait) == verdict::keep_vote);
    CHECK(tail.head_start() > longest_wait);
}

TEST_CASE("damaged tail: the last segment may be in the second directory")
{
    last_write write(100);
    write.bytes[50] ^= std::byte{1};
    simulation::disk disk;
    disk.put("second/last", write.bytes);
    simulation::disk_files files(disk);
    recovery_report found;
    found.outcome = recovery_outcome::torn_tail;
    found.segment = "last";
    error_code ec;
    CHECK(detail::has_damaged_tail(files, {"first", "second"}, found, ec));
    CHECK(!ec);
}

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
    bool looks_torn()
    {
        error_code ec;
        return detail::is_torn_write(*this, 0, ec);
    }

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

TEST_CASE("damaged tail: a member keeps its vote only after the slowest election has failed")
{
    using namespace std::chrono_literals;
    using verdict = detail::tail_recovery::verdict;
    configuration members{.group = 7, .index = 1};
    for (member_id id = 1; id <= 3; ++id)
        members.members.push_back({.id = id, .disk = id, .role = member_role::voter});
    time_point const start{1h};
    detail::tail_recovery tail(members, 3, 100ms, start);
    auto const timeout = GENERATE(100ms, 1600ms);
    tail.raise_timeout(timeout);
    tail.raise_timeout(100ms); // The overload has passed, but its election has not.
    for (member_id id = 1; id <= 2; ++id)
        tail.hear({.kind = message_kind::ask, .from = id, .disk = id, .group = 7}, start);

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

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_HEAD_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_HEAD_HPP

#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/sealed_bytes.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The claim that a shard's backup has all commands from before a time. An idle shard sends no
/// records, so only this tells it from one whose backup has stopped.
struct watermark {
    std::uint64_t group = 0; ///< The identity of the shard's group.
    position last = 0;       ///< The claim holds while a restore reaches this position.
    std::uint64_t unix_ms = 0;

    friend bool operator==(watermark const&, watermark const&) = default;
};

/// The beginning of an object in a node's journal, which the bytes of its runs follow:
/// docs/formats/backup.md.
struct journal_head {
    static constexpr std::string_view magic = "PERDBKJ\n";
    static constexpr std::uint16_t major_version = 1;
    static constexpr std::size_t size_at = 12; ///< The offset of the head's size.
    /// Larger ones are taken for damaged, and are not read.
    static constexpr std::size_t bytes_max = 16U << 20;
    static constexpr std::uint64_t run_bytes_max =
        std::uint64_t{4} * wal_format::record_bytes_limit;

    std::uint64_t every_ms = 0;                      ///< The node's backup_options::every.
    std::map<std::uint32_t, watermark> watermarks{}; ///< By shard.
    std::vector<backup_run> runs{};

    friend bool operator==(journal_head const&, journal_head const&) = default;

    std::vector<std::byte> encode() const
    {
        std::vector<std::byte> bytes;
        byte_writer out(bytes);
        out.bytes(as_bytes(magic));
        out.u16(major_version);
        out.u16(0);
        out.u32(0);
        out.u64(every_ms);
        out.u32(static_cast<std::uint32_t>(watermarks.size()));
        for (auto const& [shard, w] : watermarks) {
            out.u32(shard);
            out.u64(w.group);
            out.u64(w.last);
            out.u64(w.unix_ms);
        }
        out.u32(static_cast<std::uint32_t>(runs.size()));
        for (auto const& r : runs) {
            out.u32(r.shard);
            out.u32(r.history);
            out.u64(r.group);
            out.u64(r.records.first);
            out.u64(r.records.last);
            out.u64(r.size);
        }
        store_little(bytes.data() + size_at, static_cast<std::uint32_t>(bytes.size() + 4));
        out.u32(crc32c(bytes));
        return bytes;
    }

    /// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
    static journal_head decode(std::span<std::byte const> bytes, error_code& ec)
    {
        byte_reader in(unseal(bytes, magic, major_version, ec).fields);
        if (ec)
            return {};
        in.skip(4); // The head's size.
        journal_head head{in.u64()};
        for (auto count = in.u32(); count != 0 && in.ok(); --count) {
            auto& w = head.watermarks[in.u32()];
            w = {in.u64(), in.u64(), in.u64()};
        }
        bool is_valid = true;
        for (auto count = in.u32(); count != 0 && in.ok() && is_valid; --count) {
            backup_run const r{in.u32(), in.u32(), in.u64(), {in.u64(), in.u64()}, in.u64()};
            is_valid = r.records.first != 0 && r.records.first <= r.records.last &&
                       r.records.last <= wal_format::position_limit && r.size <= run_bytes_max;
            head.runs.push_back(r);
        }
        if (in.ok() && is_valid)
            return head;
        ec = errc::malformed;
        return {};
    }
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_WATERMARKS_HPP
#define PERDURE_SHARDED_DETAIL_WATERMARKS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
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

/// The object with one node's watermarks: docs/formats/backup.md.
struct watermarks {
    static constexpr std::string_view magic = "PERDBKW\n";
    static constexpr std::uint16_t major_version = 1;
    /// A larger object is taken for damaged, and is not read.
    static constexpr std::uint64_t bytes_max = 1U << 20;

    std::uint64_t every_ms = 0; ///< The node's backup_options::every.
    std::map<std::uint32_t, watermark> shards{};

    friend bool operator==(watermarks const&, watermarks const&) = default;

    std::vector<std::byte> encode() const
    {
        std::vector<std::byte> bytes;
        byte_writer out(bytes);
        out.bytes(as_bytes(magic));
        out.u16(major_version);
        out.u16(0);
        out.u64(every_ms);
        out.u32(static_cast<std::uint32_t>(shards.size()));
        for (auto const& [shard, w] : shards) {
            out.u32(shard);
            out.u64(w.group);
            out.u64(w.last);
            out.u64(w.unix_ms);
        }
        out.u32(crc32c(bytes));
        return bytes;
    }

    /// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
    static watermarks decode(std::span<std::byte const> bytes, error_code& ec)
    {
        ec = {};
        if (bytes.size() < magic.size() + 8)
            ec = errc::truncated;
        else if (as_text(bytes.first(magic.size())) != magic)
            ec = errc::bad_magic;
        else if (byte_reader(bytes.last(4)).u32() != crc32c(bytes.first(bytes.size() - 4)))
            ec = errc::checksum_mismatch;
        else if (byte_reader(bytes.subspan(magic.size())).u16() != major_version)
            ec = errc::unsupported_version;
        if (ec)
            return {};
        // A newer minor version only appends fields.
        byte_reader in(bytes.subspan(magic.size() + 4, bytes.size() - magic.size() - 8));
        watermarks all{in.u64()};
        for (auto count = in.u32(); count != 0 && in.ok(); --count) {
            auto& w = all.shards[in.u32()];
            w = {in.u64(), in.u64(), in.u64()};
        }
        if (in.ok())
            return all;
        ec = errc::malformed;
        return {};
    }
};

} // namespace perdure::detail

#endif

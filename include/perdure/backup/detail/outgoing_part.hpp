// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_OUTGOING_PART_HPP
#define PERDURE_BACKUP_DETAIL_OUTGOING_PART_HPP

#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Records on their way to the storage.
struct outgoing_part {
    std::vector<std::byte> bytes{}; ///< Room for the header, and the groups.
    position_range positions{1, 0};
    std::uint32_t groups = 0;
    backup_format::group last_group{};
    std::size_t last_group_at = 0;
    bool is_finished = false; ///< An attempt has added the header and the checksum.

    /// Where the last cut() has ended.
    std::size_t cut_bytes = backup_format::header_bytes;
    std::uint32_t cut_groups = 0;
    position cut_last = 0;

    /// @param memory  is reused
    static outgoing_part from(position first, std::vector<std::byte> memory = {})
    {
        memory.resize(backup_format::header_bytes);
        return {std::move(memory), {first, first - 1}};
    }

    void add(std::span<std::byte const> record, std::uint64_t unix_ms, bool is_undated)
    {
        if (last_group.count == 0 || last_group.unix_ms != unix_ms) {
            if (is_undated) // Such records come first, so none joins a group without this mark.
                begin_group(unix_ms);
            begin_group(unix_ms);
        }
        byte_writer(bytes).sized_bytes(record);
        store_little(bytes.data() + last_group_at, ++last_group.count);
        ++positions.last;
    }
    void begin_group(std::uint64_t unix_ms)
    {
        ++groups;
        last_group = {0, unix_ms};
        last_group_at = bytes.size();
        byte_writer out(bytes);
        out.u32(0);
        out.u64(unix_ms);
    }

    /// Copies the records that were added since the last call into their own part.
    outgoing_part cut()
    {
        auto copy = from(cut_last == 0 ? positions.first : cut_last + 1);
        auto const added = std::span(bytes).subspan(std::exchange(cut_bytes, bytes.size()));
        copy.bytes.insert(copy.bytes.end(), added.begin(), added.end());
        copy.groups = groups - std::exchange(cut_groups, groups);
        copy.positions.last = cut_last = positions.last;
        last_group = {}; // The next copy must begin with a group.
        return copy;
    }

    /// Makes `bytes` the object to store. Repeat it after an error. @param keys  null: it stays plain
    void seal(wal_format::log_id const& log, log_encryption const* keys, std::uint64_t salt,
              error_code& ec)
    {
        if (!std::exchange(is_finished, true))
            backup_format::finish(bytes, backup_format::header_of(groups, log, positions.first));
        if (keys && !backup_format::is_encrypted(bytes))
            backup_format::encrypt(bytes, *keys, salt, ec);
    }
};

} // namespace perdure::detail

#endif

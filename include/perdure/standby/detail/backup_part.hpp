// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_PART_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_PART_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Records of a log as one object of a backup: docs/formats/backup.md.

namespace perdure::backup_format {

inline constexpr std::string_view magic = "PERDBAK\n";
inline constexpr std::uint16_t major_version = 1;
inline constexpr std::size_t header_bytes = 40;
inline constexpr std::size_t group_bytes = 12;

/// A batch of records, and when it was sent.
struct group {
    std::uint32_t count = 0;
    std::uint64_t unix_ms = 0;
};

/// As objects are named, so that their order is that of the records.
inline std::string name_of(position_range r)
{
    std::string name = "log";
    for (auto const p : {r.first, r.last}) {
        auto const digits = std::to_string(p);
        name += '-' + std::string(20 - digits.size(), '0') + digits;
    }
    return name;
}

/// Nothing if no part is named so.
inline std::optional<position_range> range_of(std::string const& name)
{
    position_range r{0, 0};
    if (name.size() != 45 || !name.starts_with("log-"))
        return std::nullopt;
    std::from_chars(name.data() + 4, name.data() + 24, r.first);
    std::from_chars(name.data() + 25, name.data() + 45, r.last);
    return r.first != 0 && name == name_of(r) ? std::optional(r) : std::nullopt;
}

inline void finish(std::vector<std::byte>& bytes, std::span<std::byte const> front)
{
    std::copy(front.begin(), front.end(), bytes.begin());
    byte_writer(bytes).u32(crc32c(bytes));
}
inline std::vector<std::byte> header_of(std::uint32_t groups, wal_format::log_id log,
                                        position first)
{
    std::vector<std::byte> header;
    byte_writer w(header);
    w.bytes(as_bytes(magic));
    w.u16(major_version);
    w.u16(0);
    w.u32(groups);
    w.u64(log.high);
    w.u64(log.low);
    w.u64(first);
    return header;
}

/// Records up to `last`, in an object of that size.
struct log_part {
    position last = 0;
    std::uint64_t size = 0;
};

/** The parts of a log among these objects, by their first positions.
 *
 *  @param redundant  gets the names of those that another one has whole, as a crash between merging and removing leaves them
 */
inline std::map<position, log_part> parts_in(std::vector<stored_object> const& objects,
                                             std::vector<std::string>& redundant)
{
    std::map<std::pair<position, position>, std::uint64_t>
        all; // The longest of those that begin together comes first.
    for (auto const& o : objects)
        if (auto const r = range_of(o.name))
            all[{r->first, ~r->last}] = o.size;
    std::map<position, log_part> parts;
    position reached = 0;
    for (auto const& [range, size] : all) {
        position const last = ~range.second;
        if (last <= reached) {
            redundant.push_back(name_of({range.first, last}));
            continue;
        }
        parts[range.first] = {last, size};
        reached = last;
    }
    return parts;
}

/// Completes a part of one group, whose records were appended after room for header and group, each
/// by sized_bytes().
inline void finish(std::vector<std::byte>& bytes, wal_format::log_id log, position first, group g)
{
    auto front = header_of(1, log, first);
    byte_writer w(front);
    w.u32(g.count);
    w.u64(g.unix_ms);
    finish(bytes, front);
}

/// Whether the checksum fits if the major version is ours, whatever that field holds.
inline bool fits_checksum(std::span<std::byte const> bytes)
{
    if (bytes.size() < header_bytes + 4)
        return false;
    auto const known = magic.size() + sizeof major_version;
    auto const front = header_of(0, {}, 0);
    return byte_reader(bytes.last(4)).u32() ==
           crc32c(bytes.subspan(known, bytes.size() - known - 4),
                  crc32c(std::span(front).first(known)));
}

/** Calls f(position, unix_ms, std::span<std::byte const>) for each record, and gives the log's id.
 *
 *  @par Errors  bad_magic, unsupported_version, checksum_mismatch, malformed: f was not called.
 */
template <class F>
wal_format::log_id read(std::span<std::byte const> bytes, F&& f, error_code& ec)
{
    byte_reader r(bytes);
    ec = {};
    if (as_text(r.bytes(magic.size())) != magic)
        ec = errc::bad_magic;
    else if (auto const major = r.u16(); major > major_version && !fits_checksum(bytes))
        ec = errc::unsupported_version; // If it fits, only the version field is damaged.
    else if (major != major_version || !fits_checksum(bytes))
        ec = errc::checksum_mismatch;
    if (ec)
        return {};
    r.u16();
    auto const groups = r.u32();
    wal_format::log_id const log{r.u64(), r.u64()};
    auto const first = r.u64();
    auto const body = bytes.subspan(header_bytes, bytes.size() - header_bytes - 4);
    auto const visit = [&](auto&& each) {
        byte_reader all(body);
        auto at = first;
        for (std::uint32_t g = 0; g != groups && all.ok(); ++g) {
            group const of{all.u32(), all.u64()};
            for (std::uint32_t i = 0; i != of.count && all.ok(); ++i)
                each(at++, of.unix_ms, all.bytes(all.u32()));
        }
        return all.finished() && first != 0;
    };
    if (visit([](auto&&...) {}))
        visit(f);
    else
        ec = errc::malformed;
    return log;
}

/// One part of several that follow one another. @par Errors as read().
inline std::vector<std::byte> merged(std::vector<std::vector<std::byte>> const& parts,
                                     error_code& ec)
{
    std::vector<std::byte> all(header_bytes);
    std::uint32_t groups = 0;
    wal_format::log_id log{};
    position first = 0;
    for (auto const& part : parts) {
        log = read(
            part, [](auto&&...) {}, ec);
        if (ec)
            return {};
        byte_reader r(part);
        r.skip(12);
        groups += r.u32();
        r.skip(16);
        first = first == 0 ? r.u64() : first;
        all.insert(all.end(), part.begin() + header_bytes, part.end() - 4);
    }
    finish(all, header_of(groups, log, first));
    return all;
}

} // namespace perdure::backup_format

#endif

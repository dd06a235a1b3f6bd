// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_PART_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_PART_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Records of a log as one object of a backup: docs/formats/backup.md.

namespace perdure::detail::backup_format {

inline constexpr std::string_view magic = "PERDBAK\n";
inline constexpr std::uint16_t major_version = 1;
inline constexpr std::uint16_t encrypted_version = 2; ///< The major version of an encrypted part.
inline constexpr std::size_t header_bytes = 40;
inline constexpr std::size_t group_bytes = 12;
/// The header of a part and of its first group. These bytes are never encrypted.
inline constexpr std::size_t front_bytes = header_bytes + group_bytes;
/// The end of an encrypted part: the key's id, the salt, the tag and the checksum.
inline constexpr std::size_t trailer_bytes = 4 + 8 + wal_format::tag_bytes + 4;

/// A batch of records, and a time by which they were committed.
struct group {
    std::uint32_t count = 0;
    std::uint64_t unix_ms = 0;
};

/// The name of a part. Names have the same order as records.
inline std::string name_of(position_range r)
{
    std::string name = "log";
    for (auto const p : {r.first, r.last}) {
        auto const digits = std::to_string(p);
        name += '-' + std::string(20 - digits.size(), '0') + digits;
    }
    return name;
}

/// Returns nothing if this is not the name of a part.
inline std::optional<position_range> range_of(std::string const& name)
{
    position_range r{0, 0};
    if (name.size() != 45 || !name.starts_with("log-"))
        return std::nullopt;
    std::from_chars(name.data() + 4, name.data() + 24, r.first);
    std::from_chars(name.data() + 25, name.data() + 45, r.last);
    return r.first != 0 && r.first <= r.last && r.last <= wal_format::position_limit &&
                   name == name_of(r)
               ? std::optional(r)
               : std::nullopt;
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
 *  @param redundant  gets the names of parts that lie within another one. A crash during a merge
 *                    leaves such parts.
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

/// Whether the checksum fits if the magic and this major version take the place of the first bytes.
inline bool fits_checksum(std::span<std::byte const> bytes, std::uint16_t major = major_version)
{
    if (bytes.size() < header_bytes + 4)
        return false;
    auto const known = magic.size() + sizeof major;
    auto front = header_of(0, {}, 0);
    store_little(front.data() + magic.size(), major);
    return byte_reader(bytes.last(4)).u32() ==
           crc32c(bytes.subspan(known, bytes.size() - known - 4),
                  crc32c(std::span(front).first(known)));
}

/// Whether the header says that the part is encrypted. It then names a cipher after the version.
inline bool is_encrypted(std::span<std::byte const> bytes)
{
    byte_reader r(bytes);
    return as_text(r.bytes(magic.size())) == magic && r.u16() == encrypted_version && r.u16() != 0;
}

/// The id of the key that encrypts a whole part. Nothing if it is plain.
inline std::optional<std::uint32_t> key_in(std::span<std::byte const> part)
{
    return is_encrypted(part) ? std::optional(byte_reader(part.last(trailer_bytes)).u32())
                              : std::nullopt;
}

/// Each part has its own key, as a segment of the log has. So its nonce may be zero.
inline std::unique_ptr<segment_cipher> cipher_of(std::span<std::byte const> part,
                                                 log_encryption const& keys, std::uint32_t key_id,
                                                 std::uint64_t salt)
{
    byte_reader r(part);
    r.skip(16);
    wal_format::segment_header h;
    h.log = {r.u64(), r.u64()};
    h.sequence = ~r.u64(); // No segment has such a number.
    h.salt = salt;
    h.encryption = keys.kind();
    h.key_id = key_id;
    return keys.cipher_for(h);
}

/// Encrypts a finished part. @param salt  drawn at random. @par Errors  wrong_key: it is unchanged.
inline void encrypt(std::vector<std::byte>& part, log_encryption const& keys, std::uint64_t salt,
                    error_code& ec)
{
    auto const key_id = keys.key_id();
    auto const cipher = cipher_of(part, keys, key_id, salt);
    std::vector<std::byte> out(part.begin(), part.end() - 4);
    store_little(out.data() + magic.size(), encrypted_version);
    store_little(out.data() + magic.size() + 2, static_cast<std::uint16_t>(keys.kind()));
    std::array<std::byte, wal_format::nonce_bytes> const nonce{};
    std::array<std::byte, wal_format::tag_bytes> tag{};
    ec = {};
    if (!cipher || !cipher->seal(nonce, std::span(out).first(front_bytes),
                                 std::span(out).subspan(front_bytes), tag)) {
        ec = errc::wrong_key;
        return;
    }
    byte_writer w(out);
    w.u32(key_id);
    w.u64(salt);
    w.bytes(tag);
    w.u32(crc32c(out));
    part = std::move(out);
}

/** Turns an encrypted part into a plain one. Other bytes stay as they are.
 *
 *  @param keys  may be null
 *  @par Errors  checksum_mismatch, malformed, wrong_key.
 */
inline void decrypt(std::vector<std::byte>& part, log_encryption const* keys, error_code& ec)
{
    ec = {};
    if (!is_encrypted(part))
        return;
    if (!fits_checksum(part, encrypted_version))
        ec = errc::checksum_mismatch;
    else if (part.size() < front_bytes + trailer_bytes)
        ec = errc::malformed;
    if (ec)
        return;
    std::span const all(part);
    byte_reader trailer(all.last(trailer_bytes));
    auto const key_id = trailer.u32();
    auto const salt = trailer.u64();
    bool const has_kind = keys && load_little<std::uint16_t>(part.data() + magic.size() + 2) ==
                                      static_cast<std::uint16_t>(keys->kind());
    auto const cipher = has_kind ? cipher_of(part, *keys, key_id, salt) : nullptr;
    auto const tag = trailer.bytes(wal_format::tag_bytes).first<wal_format::tag_bytes>();
    std::array<std::byte, wal_format::nonce_bytes> const nonce{};
    auto const text = all.subspan(front_bytes, all.size() - front_bytes - trailer_bytes);
    if (!cipher || !cipher->open(nonce, all.first(front_bytes), text, tag)) {
        ec = explained(errc::wrong_key, "the backup needs key " + std::to_string(key_id));
        return;
    }
    part.resize(part.size() - trailer_bytes);
    finish(part, std::span<std::byte const>(header_of(0, {}, 0)).first(magic.size() + 4));
}

/** Calls f(position, unix_ms, std::span<std::byte const>) for each record of a plain part, and
 *  returns the log's id.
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
    else if (auto const major = r.u16();
             major > major_version && !fits_checksum(bytes) &&
             (major == encrypted_version || !fits_checksum(bytes, encrypted_version)))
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

/// Whether an empty group precedes this record of a plain part. Its time is then only a limit.
inline bool is_undated(std::span<std::byte const> part, position record)
{
    byte_reader r(part);
    r.skip(header_bytes - 8);
    for (auto at = r.u64(); at <= record && r.ok() && r.remaining() > group_bytes;) {
        group const g{r.u32(), r.u64()};
        if (at == record)
            return g.count == 0;
        for (std::uint32_t i = 0; i != g.count && r.ok(); ++i, ++at)
            r.skip(r.u32());
    }
    return false;
}

/// Joins plain parts that follow one another. @par Errors as read().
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

} // namespace perdure::detail::backup_format

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_READING_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_READING_HPP

#include <perdure/backup/detail/backup_contents.hpp>
#include <perdure/backup/detail/backup_manifest.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

// Reads the objects of a backup, for its writer and for restores. These functions block.
namespace perdure::detail::backup_reading {

/// Verifies the checksum of a large part piece by piece, because its size may be the damage.
inline void check_large_part(backup_object& object, std::uint64_t size, error_code& ec)
{
    if (size > std::uint64_t{4} * wal_format::record_bytes_limit) {
        ec = errc::malformed;
        return;
    }
    std::vector<std::byte> piece(std::size_t{1} << 20);
    std::uint32_t crc = 0;
    for (std::uint64_t at = 0; !ec && at != size - 4; at += piece.size()) {
        piece.resize(
            static_cast<std::size_t>((std::min<std::uint64_t>)(piece.size(), size - 4 - at)));
        read_exactly(object, at, piece, ec);
        crc = crc32c(piece, crc);
    }
    piece.resize(4);
    if (!ec)
        read_exactly(object, size - 4, piece, ec);
    if (!ec && byte_reader(piece).u32() != crc)
        ec = errc::checksum_mismatch;
}

/// A part that was verified and decrypted.
struct plain_part {
    std::vector<std::byte> bytes{};
    wal_format::log_id log{};
    position_range records{};
    std::uint64_t first_ms = 0, last_ms = 0;
    bool was_encrypted = false;
};

/// @param keys  may be null
inline plain_part read_part(backup_storage& from,
                            backup_contents::parts_type::value_type const& part,
                            log_encryption const* keys, error_code& ec)
{
    position_range const range{part.first, part.second.last};
    auto object = from.find(backup_format::name_of(range), ec);
    if (!ec && part.second.size > std::uint64_t{64} << 20)
        check_large_part(object, part.second.size, ec);
    if (ec)
        return {};
    plain_part p{std::vector<std::byte>(static_cast<std::size_t>(part.second.size))};
    read_exactly(object, 0, p.bytes, ec);
    p.was_encrypted = backup_format::is_encrypted(p.bytes);
    if (!ec)
        backup_format::decrypt(p.bytes, keys, ec);
    auto const each = [&](position at, std::uint64_t ms, std::span<std::byte const>) {
        if (p.records.empty()) {
            p.records.first = at;
            p.first_ms = ms;
        }
        p.records.last = at;
        p.last_ms = ms;
    };
    if (!ec)
        p.log = backup_format::read(p.bytes, each, ec);
    if (!ec && p.records != range)
        ec = errc::malformed;
    return ec ? plain_part() : std::move(p);
}

/// The time of a part's first record, which needs no key and is not verified. 0 if it cannot be read.
inline std::uint64_t first_time(backup_storage& from,
                                backup_contents::parts_type::value_type const& part)
{
    std::array<std::byte, 8> time{};
    for (int attempt = 0; attempt != 2; ++attempt) {
        error_code ec;
        if (auto object = from.find(backup_format::name_of({part.first, part.second.last}), ec);
            !ec)
            read_exactly(object, backup_format::front_bytes - time.size(), time, ec);
        if (!ec)
            break;
    }
    return byte_reader(time).u64();
}

/// Calls `read()`, and again if it finds damage, because one odd answer is no proof.
template <class Read>
auto confirming_damage(Read read, error_code& ec)
{
    if (auto result = read(); ec != condition::corruption)
        return result;
    ec = {};
    return read();
}

/// The newest manifest, without its stale facts. Nothing if there is none.
inline std::optional<backup_manifest>
read_manifest(backup_storage& from, std::vector<stored_object> const& objects, error_code& ec)
{
    auto const* const o = backup_manifest::newest_in(objects);
    if (!o || o->put_aside)
        return std::nullopt;
    std::vector<std::byte> bytes(
        static_cast<std::size_t>((std::min)(o->size, backup_manifest::bytes_max)));
    if (auto object = from.find(o->name, ec); !ec)
        read_exactly(object, 0, bytes, ec);
    auto m = ec ? backup_manifest() : backup_manifest::decode(bytes, ec);
    if (ec)
        return std::nullopt;
    if (m.is_stale(objects)) {
        m.state.history.clear();
        m.gap = 0;
        m.facts.clear();
    }
    return m;
}

/// The same, but a damaged manifest counts as missing.
inline std::optional<backup_manifest>
sound_manifest(backup_storage& from, std::vector<stored_object> const& objects, error_code& ec)
{
    auto m = confirming_damage([&] { return read_manifest(from, objects, ec); }, ec);
    if (ec == condition::corruption)
        ec = {};
    return m;
}

/// The stored name of a pack that this snapshot needs.
inline std::string pack_of(std::string const& snapshot, std::uint64_t id)
{
    return backup_names::series_of(snapshot) + snapshot_files::name_of({id, true});
}

/// A snapshot, as far as its frame describes it. A member's header names its last entry, not the next.
inline backup_contents::snapshot described(stored_object const& o, snapshot_frame const& frame,
                                           bool is_group)
{
    auto const& h = frame.header;
    auto const at = h.position + (is_group && h.position != 0 ? 1 : 0);
    backup_contents::snapshot s{o.name, o.size, at, at};
    if (snapshot_format::is_encrypted(h.flags))
        s.key = h.key_id;
    for (auto const& c : frame.chunks)
        if (c.pack != 0) {
            s.packs.insert(pack_of(o.name, c.pack));
            s.chunks.insert({c.pack, c.offset, c.stored_crc});
        }
    return s;
}

/// Reads the frames of a history's snapshots.
/// @param undated_ms  the time for a snapshot without facts that no record follows
inline backup_contents read_contents(backup_storage& from, std::uint32_t history,
                                     std::vector<stored_object> const& objects,
                                     backup_manifest const& manifest, std::uint64_t undated_ms,
                                     error_code& ec)
{
    backup_contents contents(history, objects);
    auto const& parts = contents.parts();
    auto const time_from = [&](position at) {
        auto const next = parts.lower_bound(at);
        auto const ms = next == parts.end() ? 0 : first_time(from, *next);
        return ms != 0 ? ms : undated_ms;
    };
    for (auto const& o : objects) {
        if (ec || o.put_aside || !o.name.ends_with(".snap"))
            continue;
        auto const read = [&] {
            auto object = from.find(o.name, ec);
            return ec ? snapshot_frame() : read_frame(object, o.size, ec);
        };
        auto frame = read();
        if (std::exchange(ec, {})) // One odd answer is no proof.
            frame = read();
        auto s = described(o, frame, backup_names::is_of_group(objects));
        // If the manifest can still be read, the error is about this one object.
        if (error_code away; ec && ec != condition::corruption && ec != errc::unsupported_version &&
                             manifest.snapshots.contains(o.name) &&
                             read_manifest(from, objects, away)) {
            s.at = s.complete = manifest.snapshots.at(o.name);
            s.unread = std::exchange(ec, {});
            for (auto const& [name, size] : contents.packs()) // It may need any of them.
                s.packs.insert(name);
        }
        bool const is_usable = !ec && s.at != 0 && std::ranges::all_of(s.packs, [&](auto const& p) {
            return contents.packs().contains(p);
        });
        if (ec == condition::corruption || ec == errc::unsupported_version)
            ec = {};
        if (!is_usable)
            continue;
        if (auto const facts = manifest.facts.find(o.name); facts != manifest.facts.end()) {
            s.complete = (std::max)(s.at, facts->second.complete);
            s.unix_ms = facts->second.unix_ms;
        } else {
            s.unix_ms = time_from(s.at);
        }
        contents.snapshot_found(std::move(s));
    }
    if (!ec && parts.contains(1))
        contents.first_record_dated(time_from(1));
    return contents;
}

/// Whether the storage has a snapshot of one of these positions that is damaged, or lacks a pack.
inline bool has_unusable_snapshot(std::vector<stored_object> const& objects,
                                  backup_manifest const& manifest, backup_contents const& contents,
                                  position_range within)
{
    return std::ranges::any_of(objects, [&](stored_object const& o) {
        auto const listed = manifest.snapshots.find(o.name);
        return listed != manifest.snapshots.end() && within.contains(listed->second) &&
               std::ranges::count(contents.snapshots(), o.name, &backup_contents::snapshot::name) ==
                   0;
    });
}

/// See list_backup().
inline std::vector<restorable_range> read_ranges(backup_storage& from,
                                                 std::vector<stored_object> const& listed,
                                                 log_encryption const* keys, error_code& ec)
{
    std::vector<restorable_range> all;
    for (auto const& [history, objects] : backup_names::by_history(listed)) {
        if (ec || backup_names::is_unfinished(objects))
            continue;
        from.select(history);
        auto const manifest = sound_manifest(from, objects, ec).value_or(backup_manifest());
        auto const contents = read_contents(from, history, objects, manifest, 0, ec);
        if (!ec) // A shorter list would hide the fault.
            ec = contents.unreadable();
        for (auto r : contents.ranges()) {
            for (auto const& s : contents.snapshots())
                if (s.complete == r.last + 1)
                    r.last_unix_ms = s.unix_ms;
            for (auto const& part : contents.parts())
                if (error_code unread; !ec && part.second.last == r.last) {
                    auto const ms = read_part(from, part, keys, unread).last_ms;
                    r.last_unix_ms = unread ? first_time(from, part) : ms;
                }
            r.last_unix_ms = (std::max)(r.last_unix_ms, r.first_unix_ms);
            if (all.empty() || all.back().history != r.history)
                r.follows_loss = has_unusable_snapshot(objects, manifest, contents, {1, r.first});
            else
                r.follows_loss = std::ranges::none_of(manifest.facts, [&](auto const& f) {
                    return f.second.closes_gap && f.second.complete == r.first + 1;
                });
            all.push_back(r);
        }
    }
    return ec ? std::vector<restorable_range>() : all;
}

} // namespace perdure::detail::backup_reading

#endif

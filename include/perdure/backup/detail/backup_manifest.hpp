// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_MANIFEST_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_MANIFEST_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/retention_clock.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The object that says whose records and snapshots a backup has: docs/formats/backup.md. It is
/// stored before the objects that it describes.
struct backup_manifest {
    static constexpr std::string_view magic = "PERDBKM\n";
    static constexpr std::uint16_t major_version = 1;
    static constexpr std::string_view prefix = "manifest-";
    /// A larger object is taken for damaged, and is not read.
    static constexpr std::uint64_t bytes_max = 16U << 20;

    manifest state{};
    epoch_history epochs{};
    /// The owner object at the time of writing. perdure 0.3 replaces it at each opening.
    std::string owner{};
    bool encrypted = false;
    /// The records after a gap from here on wait for a snapshot, and are not confirmed. 0: no gap.
    position gap = 0;
    /// The position of each snapshot, by its name. It is known even if a header is damaged.
    std::map<std::string, position> snapshots{};

    /// The facts about a snapshot that its header lacks.
    struct snapshot_facts {
        position complete = 0;     ///< A state needs all records before this one.
        std::uint64_t unix_ms = 0; ///< They were committed by then.
        bool has_log_keys = false; ///< The log's keys encrypt it.
        bool closes_gap = false;   ///< The state's log could not give some records before it.
        friend bool operator==(snapshot_facts const&, snapshot_facts const&) = default;
    };
    /// By the snapshot's name. perdure 0.4 and older store none.
    std::map<std::string, snapshot_facts> facts{};
    /// When this history took the place of an older one. 0: it did not.
    std::uint64_t began_ms = 0;
    retention_clock clock{};

    friend bool operator==(backup_manifest const&, backup_manifest const&) = default;

    /// Whether perdure 0.3 or older has continued the backup, and has not updated the manifest.
    bool is_stale(std::vector<stored_object> const& objects) const
    {
        auto const ended = owner + std::string(backup_names::ended_suffix);
        return std::ranges::none_of(
            objects, [&](auto const& o) { return o.name == owner || o.name == ended; });
    }

    /// Objects cannot be replaced, so each manifest gets a higher number.
    static std::string name_of(std::uint64_t number)
    {
        auto const digits = std::to_string(number);
        return std::string(prefix) + std::string(20 - digits.size(), '0') + digits;
    }
    /// Returns 0 if this is not the name of a manifest.
    static std::uint64_t number_of(std::string const& name)
    {
        std::uint64_t number = 0;
        if (name.starts_with(prefix))
            std::from_chars(name.data() + prefix.size(), name.data() + name.size(), number);
        return name == name_of(number) ? number : 0;
    }
    /// The manifest that counts. Null if there is none.
    static stored_object const* newest_in(std::vector<stored_object> const& objects)
    {
        stored_object const* newest = nullptr;
        for (auto const& o : objects)
            if (number_of(o.name) != 0 && (!newest || o.name > newest->name))
                newest = &o;
        return newest;
    }

    std::vector<std::byte> encode() const
    {
        std::vector<std::byte> bytes;
        byte_writer out(bytes);
        out.bytes(as_bytes(magic));
        out.u16(major_version);
        bool const has_pauses = !clock.pauses.empty();
        bool const is_extended = has_pauses || !facts.empty() || began_ms != 0;
        out.u16(has_pauses ? std::uint16_t{2} : std::uint16_t{is_extended});
        out.sized_bytes(manifest_format::encode(state));
        epochs.encode(bytes);
        out.sized_text(owner);
        out.u8(encrypted ? 1 : 0);
        out.u64(gap);
        out.u32(static_cast<std::uint32_t>(snapshots.size()));
        for (auto const& [name, at] : snapshots) {
            out.sized_text(name);
            out.u64(at);
        }
        if (is_extended) {
            out.u64(began_ms);
            out.u32(static_cast<std::uint32_t>(facts.size()));
        }
        for (auto const& [name, f] : facts) {
            out.sized_text(name);
            out.u64(f.complete);
            out.u64(f.unix_ms);
            out.u8(static_cast<std::uint8_t>((f.has_log_keys ? 1 : 0) | (f.closes_gap ? 2 : 0)));
        }
        if (has_pauses)
            out.u32(static_cast<std::uint32_t>(clock.pauses.size()));
        for (auto const& p : clock.pauses) {
            out.u64(p.from);
            out.u64(p.to);
        }
        out.u32(crc32c(bytes));
        return bytes;
    }

    /// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
    static backup_manifest decode(std::span<std::byte const> bytes, error_code& ec)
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
        backup_manifest m;
        m.state = manifest_format::decode(in.bytes(in.u32()), ec);
        m.epochs = epoch_history::decode(in);
        m.owner = in.sized_text(in.remaining());
        m.encrypted = in.u8() != 0;
        m.gap = in.u64();
        for (auto count = in.u32(); count != 0 && in.ok(); --count) {
            std::string const name(in.sized_text(in.remaining()));
            m.snapshots[name] = in.u64();
        }
        auto const minor = byte_reader(bytes.subspan(magic.size() + 2)).u16();
        if (minor >= 1) {
            m.began_ms = in.u64();
            for (auto count = in.u32(); count != 0 && in.ok(); --count) {
                std::string const name(in.sized_text(in.remaining()));
                auto& f = m.facts[name] = {in.u64(), in.u64()};
                auto const flags = in.u8();
                f.has_log_keys = (flags & 1) != 0;
                f.closes_gap = (flags & 2) != 0;
            }
        }
        auto& pauses = m.clock.pauses;
        for (auto count = minor >= 2 ? in.u32() : 0U; count != 0 && in.ok(); --count) {
            retention_clock::pause const p{in.u64(), in.u64()};
            if (count > retention_clock::pauses_max || p.from >= p.to ||
                (!pauses.empty() && p.from < pauses.back().to))
                in.fail();
            pauses.push_back(p);
        }
        if (!ec && !in.ok())
            ec = errc::malformed;
        if (ec)
            return {};
        return m;
    }
};

} // namespace perdure::detail

#endif

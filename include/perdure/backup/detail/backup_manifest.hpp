// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_MANIFEST_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_MANIFEST_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/retention_clock.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/sealed_bytes.hpp>
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/detail/format/layout.hpp>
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

    /// Takes the place of the state's type if there is a journal, which perdure 0.8 would ignore. No
    /// log can have so long a type, so a restore by that release fails. Its leader only overwrites it.
    static constexpr std::string_view type_for_older_readers =
        "a shard whose newest commands are in a journal, which needs perdure 0.9";
    static_assert(type_for_older_readers.size() > wal_format::type_bytes_max);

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
    /// A journal may have newer records of this shard: see backup_tail.hpp. It is stored before the
    /// first such record. It then stays, because a former leader cannot know what its successor holds.
    bool has_journal = false;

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
        int const minor = has_journal                       ? 3
                          : !clock.pauses.empty()           ? 2
                          : !facts.empty() || began_ms != 0 ? 1
                                                            : 0;
        out.u16(static_cast<std::uint16_t>(minor));
        auto shown = state;
        if (has_journal)
            shown.type = type_for_older_readers;
        out.sized_bytes(manifest_format::encode(shown));
        epochs.encode(bytes);
        out.sized_text(owner);
        out.u8(encrypted ? 1 : 0);
        out.u64(gap);
        out.u32(static_cast<std::uint32_t>(snapshots.size()));
        for (auto const& [name, at] : snapshots) {
            out.sized_text(name);
            out.u64(at);
        }
        if (minor >= 1) {
            out.u64(began_ms);
            out.u32(static_cast<std::uint32_t>(facts.size()));
        }
        for (auto const& [name, f] : facts) {
            out.sized_text(name);
            out.u64(f.complete);
            out.u64(f.unix_ms);
            out.u8(static_cast<std::uint8_t>((f.has_log_keys ? 1 : 0) | (f.closes_gap ? 2 : 0)));
        }
        if (minor >= 2)
            out.u32(static_cast<std::uint32_t>(clock.pauses.size()));
        for (auto const& p : clock.pauses) {
            out.u64(p.from);
            out.u64(p.to);
        }
        if (has_journal) {
            out.u8(1);
            out.sized_text(state.type);
        }
        out.u32(crc32c(bytes));
        return bytes;
    }

    /// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
    static backup_manifest decode(std::span<std::byte const> bytes, error_code& ec)
    {
        auto const sealed = unseal(bytes, magic, major_version, ec);
        if (ec)
            return {};
        byte_reader in(sealed.fields);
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
        auto const minor = sealed.minor_version;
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
        if (minor >= 3 && in.u8() != 0) {
            m.has_journal = true;
            m.state.type = in.sized_text(in.remaining());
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

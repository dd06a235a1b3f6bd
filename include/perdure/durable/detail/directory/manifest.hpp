// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_MANIFEST_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_MANIFEST_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/commands/command_alternatives.hpp>
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/state_class.hpp>
#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// One opening of a state wrote the records from `first` on, up to the next mark.
struct history_mark {
    position first = 1;
    std::uint64_t id = 0; ///< Random, and not 0.

    /// The life in which the opening writes its own commands, with or without a primary.
    std::uint32_t life() const noexcept { return static_cast<std::uint32_t>(id >> 32); }
    friend bool operator==(history_mark const&, history_mark const&) = default;
};

/* The identity and the history of the data in a state's directory: docs/formats/durable.md.
 *
 * The log's id distinguishes unrelated logs, but not two copies of one directory that took
 * different commands. Any opening may begin such a fork, because a disk can be set back while the
 * state is closed. So each opening draws a mark. Two copies have the same records up to a position
 * if they have the same mark there. PostgreSQL's timelines work in the same way.
 *
 * A standby has its primary's records under its own marks. So hellos compare the epochs, which name
 * the opening that first wrote each record.
 *
 * Invariant: the marks' positions rise.
 */
struct manifest {
    enum class kind : std::uint8_t {
        alone = 1,  ///< A durable state, a primary or a standby.
        member = 2, ///< A member of a group. Its snapshots count entries, and it has no marks.
    };
    /// Older marks are dropped.
    static constexpr std::size_t marks_max = 4096;

    kind of = kind::alone;
    wal_format::log_id log{};
    std::string type{}; ///< durable_options::type
    std::vector<listed_command> commands{};
    std::vector<history_mark> history{};
    /// The newest segment with records, and the last record of its first group: see history_witness.
    end_note end{};
    /// They change while the state is open, so ask state_directory::read_epochs().
    epoch_history epochs{};
    state_class owner{}; ///< Of the last program that opened it.

    /// The mark under which a record was written. 0: the record is older than all marks.
    std::uint64_t mark_at(position at) const noexcept
    {
        for (auto m = history.rbegin(); m != history.rend(); ++m)
            if (m->first <= at)
                return m->id;
        return 0;
    }

    /// Notes that the records from `mark.first` on are new.
    void fork(history_mark mark)
    {
        BOOST_ASSERT(mark.first != 0 && mark.id != 0);
        while (!history.empty() && history.back().first >= mark.first)
            history.pop_back();
        if (history.size() >= marks_max)
            history.erase(history.begin());
        history.push_back(mark);
    }

    /// Notes that the newest opening takes commands, which must not pass for an earlier writer's.
    void begin_life()
    {
        auto const& opening = history.back();
        if (auto const e = epochs.newest(); !epochs.empty() && e.life != opening.life())
            epochs.begin({e.number, e.primary, opening.life(), opening.first});
    }

    /// Whether a log has lost the newest segment. A log that was cut back has a newer one, and a
    /// converted log has other segments but all records.
    bool is_ahead_of(std::uint64_t newest_segment, position last) const noexcept
    {
        return newest_segment < end.sequence && last < end.durable;
    }

    /// The note of the end, if it still holds for such a log.
    end_note end_within(std::uint64_t newest_segment, position last) const noexcept
    {
        return newest_segment >= end.sequence && last >= end.durable ? end : end_note();
    }

    friend bool operator==(manifest const&, manifest const&) = default;
};

/// Why a program with this type and class must not use such data, and the remedy. Empty if it may.
/// A type overrules the class, and the log and the snapshots compare that.
inline std::string other_owner(manifest const& stored, std::string const& type,
                               state_class const& own)
{
    bool const differs = type.empty() && stored.type.empty() && own.differs_from(stored.owner);
    return differs ? own.refusal_of(stored.owner) : std::string();
}

namespace manifest_format {

inline constexpr std::string_view magic = "PERDUREM";
inline constexpr std::uint16_t major_version = 1;
inline constexpr std::uint16_t minor_version = 3;

/// `Manifest` is a template parameter, so that merely including this header costs nothing.
template <class Manifest>
std::vector<std::byte> encode(Manifest const& m)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    out.bytes(as_bytes(magic));
    out.u16(major_version);
    auto const unnamed = m.epochs.empty() ? std::uint16_t{1} : std::uint16_t{2};
    auto const minor = m.owner.name.empty() ? unnamed : minor_version;
    out.u16(minor);
    out.u8(static_cast<std::uint8_t>(m.of));
    out.u64(m.log.high);
    out.u64(m.log.low);
    out.sized_text(m.type);
    out.sized_text(""); // The place of a second directory.
    out.sized_text(text_of_commands(m.commands));
    out.u32(static_cast<std::uint32_t>(m.history.size()));
    for (auto const& mark : m.history) {
        out.u64(mark.first);
        out.u64(mark.id);
    }
    out.u64(m.end.sequence);
    out.u64(m.end.durable);
    out.u8(1); // Readers skip it.
    if (minor >= 2)
        m.epochs.encode(bytes);
    if (minor >= 3) {
        out.sized_text(m.owner.name);
        out.sized_text(m.owner.argument);
        out.u16(m.owner.version);
    }
    out.u32(crc32c(bytes));
    return bytes;
}

/// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version, malformed.
template <class Manifest = manifest>
Manifest decode(std::span<std::byte const> bytes, error_code& ec)
{
    ec = {};
    if (bytes.size() < magic.size() + 8)
        ec = errc::truncated;
    else if (as_text(bytes.first(magic.size())) != magic)
        ec = errc::bad_magic;
    else if (byte_reader(bytes.last(4)).u32() != crc32c(bytes.first(bytes.size() - 4)))
        ec = errc::checksum_mismatch;
    if (ec)
        return {};
    byte_reader in(bytes.subspan(magic.size(), bytes.size() - magic.size() - 4));
    if (in.u16() != major_version) {
        ec = errc::unsupported_version;
        return {};
    }
    auto const minor = in.u16(); // A newer minor version only appends fields.
    Manifest m;
    m.of = static_cast<manifest::kind>(in.u8());
    m.log.high = in.u64();
    m.log.low = in.u64();
    m.type = in.sized_text(in.remaining());
    in.sized_text(in.remaining()); // A second directory. The log's lock file decides about it.
    m.commands = commands_in(in.sized_text(in.remaining()));
    auto const marks = in.u32();
    if (marks > manifest::marks_max ||
        (m.of != manifest::kind::alone && m.of != manifest::kind::member))
        in.fail();
    for (position before = 0; in.ok() && m.history.size() != marks;) {
        history_mark const mark{in.u64(), in.u64()};
        if (mark.first <= before || mark.id == 0)
            in.fail();
        before = mark.first;
        m.history.push_back(mark);
    }
    if (minor >= 1) {
        m.end = {in.u64(), in.u64()};
        in.u8();
    }
    if (minor >= 2)
        m.epochs = epoch_history::decode(in);
    if (minor >= 3) {
        m.owner.name = in.sized_text(in.remaining());
        m.owner.argument = in.sized_text(in.remaining());
        m.owner.version = in.u16();
        if (m.owner.name.empty())
            in.fail();
    }
    if (in.ok())
        return m;
    ec = errc::malformed;
    return {};
}

} // namespace manifest_format

} // namespace perdure::detail

#endif

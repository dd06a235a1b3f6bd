// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_BACKUP_OPTIONS_HPP
#define PERDURE_BACKUP_BACKUP_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <set>
#include <string>

namespace perdure {

/// Options of a continuous backup of a durable state or a group.
struct backup_options {
    /** A command reaches the backup after about this time, plus the time to store one object. As
     *  long as the storage answers, only younger commands are lost with the machine.
     *  basic_backup::status() reports the actual age.
     *
     *  Too high: more commands are lost with the machine. Too low: the storage gets more requests.
     */
    std::chrono::nanoseconds every = std::chrono::seconds(1);
    /// The most bytes of the log in one object, unless a single record is longer. Twice this size
    /// is held in memory. More than 1 GiB counts as 1 GiB.
    /// Too high: the backup takes more memory, and each request takes longer.
    /// Too low: a busy log needs many requests.
    std::size_t part_bytes = 8U << 20;
    /// The wall clock for point-in-time restores, in milliseconds since 1970. It is read after each
    /// batch of commands, and must not throw.
    std::function<std::uint64_t()> unix_time_ms = [] {
        return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(
                                              std::chrono::system_clock::now().time_since_epoch())
                                              .count());
    };
    /// The retention time: every moment of this time can be restored. A state that has changed
    /// takes a snapshot once the stored one is half as old, and at least a minute. With 0, the backup
    /// asks for none, and keeps two snapshots and the records after the older one. Neither does it ask
    /// if durable_options::snapshot_every_bytes is 0, except for the copies of a database.
    /// Too high: the storage grows up to `keep_bytes`, and keeps deleted data longer.
    /// Too low: a mistake that you notice late cannot be undone.
    std::chrono::seconds keep_for = std::chrono::hours(72);
    /** The most bytes in the storage, beside five snapshots. At this limit, or if the storage is full,
     *  further snapshots are dropped, and then the oldest history, which backup_status::shortened
     *  counts. The newest snapshot and the records after it always stay.
     *
     *  It also limits the log that a durable state keeps for a backup that has never opened.
     *
     *  Too high: the storage may cost more. Too low: the history is shorter than `keep_for`.
     */
    std::uint64_t keep_bytes = std::uint64_t{16} << 30;
    /** The number of the history (timeline) that this backup writes, from 1.
     *
     *  Raise it to continue in the same storage with a restored state or a promoted standby. Writers
     *  with a lower number then get errc::wrong_log. Their histories can be restored for `keep_for`.
     *  A higher number from restore_point::continues_backup takes its place.
     *
     *  A directory that finds the records of its copy forks: it writes the next history, and ends
     *  none. A number above all of them ends the fork.
     */
    std::uint32_t history = 1;
};

/// The progress of a backup.
struct backup_status {
    position last = 0; ///< The position that a restore reaches now; 0: nothing can be restored.
    std::chrono::nanoseconds age{0}; ///< The age of the oldest command that a restore would lack.
    std::uint64_t bytes = 0;         ///< The bytes that this object has sent.
    error_code cause{};              ///< Why the last attempt failed; it is tried again.
    std::uint64_t failures = 0;      ///< Attempts that failed, or that left out a damaged object.
    position first = 0;              ///< Every position from this one to `last` can be restored.
    /// So can every time from this one on, in milliseconds since 1970. 0 while `last` is 0.
    std::uint64_t first_unix_ms = 0;
    std::uint64_t shortened = 0; ///< How often history was lost, for lack of space.
    /// The ids of the keys that encrypt the stored objects, in all histories. Keep them for restores.
    /// Unset until this object has looked at them all, and on a member that does not lead.
    std::optional<std::set<std::uint32_t>> needed_keys{};

    /// On one line.
    friend std::ostream& operator<<(std::ostream& out, backup_status const& s)
    {
        out << "backed up to position " << s.last << ", " << s.bytes << " bytes sent";
        if (s.needed_keys)
            for (auto const id : *s.needed_keys)
                out << (id == *s.needed_keys->begin() ? "; needs key " : ", ") << id;
        if (s.shortened != 0)
            out << "; history was dropped early for lack of space";
        if (s.age.count() != 0)
            out << "; the oldest missing command waits for "
                << std::chrono::duration_cast<std::chrono::milliseconds>(s.age).count() << " ms";
        return s.cause ? out << ": " << s.cause.message() : out;
    }
};

namespace detail {

/// @throws std::invalid_argument naming field, value and rule.
inline backup_options checked(backup_options o)
{
    option_check const require{"backup_options::"};
    require(o.every >= std::chrono::milliseconds(1), "every", o.every, "at least 1 ms");
    require(o.part_bytes != 0, "part_bytes", 0, "at least 1");
    require(bool(o.unix_time_ms), "unix_time_ms", "empty", "give a clock");
    require(o.keep_for.count() >= 0, "keep_for", o.keep_for.count(), "at least 0 seconds");
    require(o.history != 0, "history", 0, "at least 1");
    o.part_bytes = (std::min)(o.part_bytes, std::size_t{1} << 30);
    return o;
}

} // namespace detail

} // namespace perdure

#endif

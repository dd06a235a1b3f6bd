// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_BACKUP_OPTIONS_HPP
#define PERDURE_STANDBY_BACKUP_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <ostream>
#include <string>

namespace perdure {

/// Options of a continuous backup of a durable state.
struct backup_options {
    /** A command reaches the backup after about this time, plus the time to store one object. As
     *  long as the storage answers, only younger commands are lost with the machine.
     *  basic_backup::status() reports the actual age.
     */
    std::chrono::nanoseconds every = std::chrono::seconds(1);
    /// The most bytes of the log in one object, unless a single record is longer. Twice this size
    /// is held in memory.
    std::size_t part_bytes = 8U << 20;
    /// The wall clock for point-in-time restores, in milliseconds since 1970.
    std::function<std::uint64_t()> unix_time_ms = [] {
        return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(
                                              std::chrono::system_clock::now().time_since_epoch())
                                              .count());
    };
};

/// The progress of a backup.
struct backup_status {
    position last = 0; ///< The last position in the backup; 0: nothing can be restored yet.
    std::chrono::nanoseconds age{0}; ///< How long the oldest missing command has waited.
    std::uint64_t bytes = 0;         ///< The bytes that this object has sent.
    error_code cause{};              ///< Why the last attempt failed; it is tried again.
    std::uint64_t failures = 0;      ///< Attempts that failed, or that left out a damaged object.

    /// On one line.
    friend std::ostream& operator<<(std::ostream& out, backup_status const& s)
    {
        out << "backed up to position " << s.last << ", " << s.bytes << " bytes sent";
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
    return o;
}

} // namespace detail

} // namespace perdure

#endif

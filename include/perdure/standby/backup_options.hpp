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

/// How a durable state is backed up while it runs.
struct backup_options {
    /** A command is in the backup after about so long, and the time that one object takes. What is lost with the machine is younger than
     *  that, as long as the storage answers; basic_backup::status() says how old it is.
     */
    std::chrono::nanoseconds every = std::chrono::seconds(1);
    /// So much of the log becomes one object at most, but for a longer record. Twice that is in memory.
    std::size_t part_bytes = 8U << 20;
    /// The clock by which a state can be taken back to a time.
    std::function<std::uint64_t()> unix_time_ms = [] {
        return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(
                                              std::chrono::system_clock::now().time_since_epoch())
                                              .count());
    };
};

/// How far a backup is.
struct backup_status {
    position last = 0; ///< Up to here it is there; 0: nothing yet that could be restored.
    std::chrono::nanoseconds age{0}; ///< The oldest command that is missing waits for so long.
    std::uint64_t bytes = 0;         ///< Sent by this object.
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

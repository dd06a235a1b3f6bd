// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_REPORT_HPP
#define PERDURE_DURABLE_REPORT_HPP

#include <perdure/snapshot/report.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <chrono>
#include <cstdint>
#include <ostream>
#include <string>
#include <tuple>
#include <vector>

namespace perdure {

/// One term of a primary. It wrote the records from `first` up to the next epoch.
struct primary_epoch {
    /// Rises with each promotion. A member that knows a higher number refuses this epoch.
    std::uint64_t number = 0;
    /// The promoted member. Of two epochs with the same number, the higher member wins.
    std::uint32_t primary = 0;
    /// The incarnation, drawn at random each time that a state opens and may take commands. A
    /// restored backup would set a counter back, so two incarnations would get the same value.
    std::uint32_t life = 0;
    position first = 1; ///< The position of its first record.

    /// Whether it was promoted later than the other one. A new incarnation is no promotion.
    bool deposes(primary_epoch const& other) const noexcept
    {
        return std::tie(number, primary) > std::tie(other.number, other.primary);
    }
    friend bool operator==(primary_epoch const&, primary_epoch const&) = default;
    friend std::ostream& operator<<(std::ostream& out, primary_epoch const& e)
    {
        return out << "epoch " << e.number << " of member " << e.primary << ", from position "
                   << e.first;
    }
};

/// How a durable state came back.
struct durable_report {
    /// How the log was opened.
    recovery_report log;
    /// What loading a snapshot met.
    snapshot_report snapshots;
    snapshot_info loaded; ///< The snapshot that was loaded; its id is 0 if none was.
    /// Applied from the log, with those that were fetched.
    std::uint64_t commands_replayed = 0;
    std::uint64_t commands_fetched = 0; ///< Of those, what `lost_ranges` gave.
    /// From async_open to its completion.
    std::chrono::nanoseconds took{0};
    std::string detail{}; ///< For people: where an error of the system came from; mostly empty.
    std::uint64_t commands_skipped = 0; ///< Because they threw, or by `skip_commands`.
    position refused = 0; ///< The record that cannot be applied and ended the opening; 0 if none did.
    /// For people: the parts of a SQLite schema for which commands would be refused. Only the opening
    /// that adopts an existing database lists them.
    std::vector<std::string> warnings{};

    friend bool operator==(durable_report const&, durable_report const&) = default;
};

/// On one line, for people.
PERDURE_DECL std::ostream& operator<<(std::ostream& out, durable_report const& r);
#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL std::ostream& operator<<(std::ostream& out, durable_report const& r)
{
    if (r.loaded.id != 0)
        out << "loaded " << r.loaded;
    else
        out << "no snapshot";
    out << "; replayed " << r.commands_replayed << " commands in "
        << std::chrono::duration_cast<std::chrono::milliseconds>(r.took).count() << " ms"
        << (r.commands_fetched != 0
                ? ", " + std::to_string(r.commands_fetched) + " of them fetched from elsewhere"
                : "")
        << (r.commands_skipped != 0 ? ", skipped " + std::to_string(r.commands_skipped) : "")
        << "; log: " << r.log << "; snapshots: " << r.snapshots;
    for (auto const& warning : r.warnings)
        out << "; " << warning;
    return r.detail.empty() ? out : out << "; " << r.detail;
}
#endif

} // namespace perdure

#endif

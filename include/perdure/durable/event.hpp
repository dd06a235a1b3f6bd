// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_EVENT_HPP
#define PERDURE_DURABLE_EVENT_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <cstdint>
#include <exception>
#include <ostream>
#include <string>
#include <string_view>

namespace perdure {

/// The kind of a durable_event: an incident that may have reached no caller.
enum class durable_event_kind : std::uint8_t {
    /// `apply` threw, and the command has no effect. The state continues.
    command_threw,
    /// The state accepts nothing until it is reopened. With an `exception`, `apply` threw and may
    /// have left it half changed. Otherwise `cause` and `detail` name the reason, such as a disk.
    stopped,
    /// No snapshot was taken. The log is kept, and grows until a snapshot succeeds. perdure tries
    /// again after 5 to 30 s, or ten times as long as the attempt took. A state that is no member of
    /// a group waits for its next command too.
    snapshot_failed,
    /// A snapshot was written but cannot be loaded. It is not relied on, so the log is kept and
    /// grows.
    snapshot_refused,
    /// The disk is full. Group members and workflows wait, and resume when there is space.
    no_space,
    /// A command had a different result on another member of the group. Check that all members run
    /// the same program.
    differs,
    /// A snapshot was taken, but old records could not be removed. The next snapshot tries again.
    trim_failed,
    /// A member or a primary could not read older commands from its log. The copy that needs
    /// them gets a snapshot instead. After a shortage of descriptors or memory, the read is repeated.
    read_failed,
    /// A snapshot counts without a trial load, because a second state may not fit into memory, or
    /// the load would fill a static variable.
    trial_skipped,
    /// A group's member does not use a value in its options, or a state's `slices` are never used.
    /// `detail` names the remedy. Each opening reports this once, and it is no problem for health.
    option_ignored,
    /// A close could not send all commands to a backup. `at` is the first one that it may lack.
    backup_incomplete,
    /// A class loads a snapshot or a command differently than it was saved, but the state continues.
    /// `detail` names the class and the remedy. It is no problem for health.
    type_changed,
    /// A state declares `snapshots_by_replay`, but this snapshot must come from the live state, so
    /// commands may pause. `detail` says why.
    replay_skipped,
};

/// In a few words, for people.
constexpr std::string_view to_string(durable_event_kind k) noexcept
{
    switch (k) {
    case durable_event_kind::command_threw:
        return "a command threw and had no effect";
    case durable_event_kind::stopped:
        return "the state takes no more";
    case durable_event_kind::snapshot_failed:
        return "no snapshot was taken";
    case durable_event_kind::snapshot_refused:
        return "a snapshot cannot be loaded";
    case durable_event_kind::no_space:
        return "the disk is full, and what waits for it goes on when there is space";
    case durable_event_kind::differs:
        return "a command came to another result on another member";
    case durable_event_kind::trim_failed:
        return "the log could not be trimmed";
    case durable_event_kind::read_failed:
        return "the log could not be read";
    case durable_event_kind::trial_skipped:
        return "a snapshot was not loaded on trial";
    case durable_event_kind::option_ignored:
        return "an option is ignored";
    case durable_event_kind::backup_incomplete:
        return "the state closes with an incomplete backup";
    case durable_event_kind::type_changed:
        return "a stored type has changed";
    case durable_event_kind::replay_skipped:
        return "a snapshot comes from the live state, and not from a replay";
    }
    return "unknown event";
}

/// An incident that is reported to durable_options::on_event.
struct durable_event {
    durable_event_kind kind = durable_event_kind::stopped; ///< The kind of incident.
    position at = 0;      ///< The command's position, or the first position after the snapshot.
    error_code cause{};   ///< The error that the caller received, if there is a caller.
    std::string detail{}; ///< For people: the exception's message, or the name of the state's type.
    std::exception_ptr exception{}; ///< The exception that `apply` threw.
};

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, durable_event const& e)
{
    if (e.kind == durable_event_kind::stopped && e.exception)
        out << "a command threw, and ";
    out << to_string(e.kind);
    if (e.kind != durable_event_kind::option_ignored)
        out << ", at position " << e.at;
    if (e.cause)
        out << ": " << e.cause.message();
    return e.detail.empty() ? out : out << ": " << e.detail;
}

} // namespace perdure

#endif

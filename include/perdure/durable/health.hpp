// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_HEALTH_HPP
#define PERDURE_DURABLE_HEALTH_HPP

#include <perdure/error.hpp>

#include <chrono>
#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>

namespace perdure {

/// The kind of a health_problem. Later releases may append kinds.
enum class problem_kind : std::uint8_t {
    disk_full,    ///< The log lacks space, file descriptors or memory.
    disk_stalled, ///< A write or sync has taken longer than wal_options::stall_after so far.
    disk_failed,  ///< A write or sync has failed, so the state takes no more commands.
    /// The state takes no more commands for another reason, such as an exception. For a standby,
    /// it no longer follows its primary.
    stopped,
    snapshot_failed, ///< The last snapshot has failed, or the trim after it, so the log grows.
    /// A continuous backup has failed in its last attempt, or lags by both a minute and ten times
    /// backup_options::every.
    backup_failed,
    certificate_expires,  ///< A certificate in this member's chain has less than 7 days left.
    certificate_unusable, ///< The TLS files have changed or are gone, and cannot be loaded.
    no_leader,            ///< This member knows no leader.
    no_progress,          ///< Entries wait, and none has committed for ten election timeouts.
    member_unreachable,   ///< Another member does not answer this one.
    member_differs,       ///< A command had another result on another member.
    not_a_member,         ///< The group has removed this member, or has not added it yet.
    /// A database has worked on one batch, query or sync for ten times wal_options::stall_after.
    /// Or a shard has waited so long for one of sharded_options::threads.
    database_stalled,
    keys_run_out, ///< The table of idempotency keys is full, or will fill at the present rate.
    /// A backup has lost history for lack of space, and has less than backup_options::keep_for.
    backup_shortened,
    /// A primary lacks the standbys that it waits for, so no command completes.
    standby_away,
    /// A primary has heard of a newer epoch, or has lost its lease.
    primary_replaced,
    /// A standby does not follow a primary now, so its copy grows old.
    primary_away,
    /// A backup's object store ignores conditional writes, so a replaced writer may erase history.
    backup_unfenced,
    /// A coordinator of transactions gets errors or no answer from a participant.
    participant_away,
    /// A default or a trigger in a SQLite state's schema fails each command that runs it.
    sql_refused,
    /// This member or its clients have commands that time out, although the group has a leader.
    calls_time_out,
    /// This process has not run for a while. The problem stands in for those that the pause explains.
    process_paused,
    /// Two copies of a directory have written other records to one backup, each in its own history.
    backup_forked,
    /// A majority of the voters agree on other results than this member's.
    outvoted,
    /// The group has outgrown this member's list of members, and it lacks replicated_options::joins.
    unsafe_founder,
    /// A log_consumer of the state's log makes no progress, so the log grows. Or the same of a
    /// consumer of entities' events. The text names it.
    consumer_stuck,
    /// A node of a sharded state cannot confirm its map, so no shard moves. Calls continue.
    map_unavailable,
    /// A group has skipped commands that threw while the process that took them was gone.
    skips_unconfirmed,
    /// The newest snapshot has replaced the log, although its trial load was skipped or has left a doubt.
    snapshot_unproven,
    /// A replay has given other results than the log shows, but a new `apply_version` or an unsaved
    /// member may explain that. The problem ends with the next snapshot.
    results_changed,
    /// A move or a drain of a sharded state cannot continue. The text names what it waits for.
    move_blocked,
    /// A node's options contradict the map of its sharded state.
    options_differ,
    /// A second process claims to be a node of a sharded state, or one with an older copy of its disk.
    duplicate_node,
    /// Messages or timers of entities have thrown, and wait for an operator.
    dead_letters,
    /// More messages of entities wait for a shard than their limit, or none has arrived for a minute.
    messages_wait,
};

/// The enumerator's name, which is also its label in metrics. Empty for any other value.
constexpr std::string_view to_string(problem_kind k) noexcept
{
    switch (k) {
    case problem_kind::disk_full:
        return "disk_full";
    case problem_kind::disk_stalled:
        return "disk_stalled";
    case problem_kind::disk_failed:
        return "disk_failed";
    case problem_kind::stopped:
        return "stopped";
    case problem_kind::snapshot_failed:
        return "snapshot_failed";
    case problem_kind::backup_failed:
        return "backup_failed";
    case problem_kind::certificate_expires:
        return "certificate_expires";
    case problem_kind::certificate_unusable:
        return "certificate_unusable";
    case problem_kind::no_leader:
        return "no_leader";
    case problem_kind::no_progress:
        return "no_progress";
    case problem_kind::member_unreachable:
        return "member_unreachable";
    case problem_kind::member_differs:
        return "member_differs";
    case problem_kind::not_a_member:
        return "not_a_member";
    case problem_kind::database_stalled:
        return "database_stalled";
    case problem_kind::keys_run_out:
        return "keys_run_out";
    case problem_kind::backup_shortened:
        return "backup_shortened";
    case problem_kind::standby_away:
        return "standby_away";
    case problem_kind::primary_replaced:
        return "primary_replaced";
    case problem_kind::primary_away:
        return "primary_away";
    case problem_kind::backup_unfenced:
        return "backup_unfenced";
    case problem_kind::participant_away:
        return "participant_away";
    case problem_kind::sql_refused:
        return "sql_refused";
    case problem_kind::calls_time_out:
        return "calls_time_out";
    case problem_kind::process_paused:
        return "process_paused";
    case problem_kind::backup_forked:
        return "backup_forked";
    case problem_kind::outvoted:
        return "outvoted";
    case problem_kind::unsafe_founder:
        return "unsafe_founder";
    case problem_kind::consumer_stuck:
        return "consumer_stuck";
    case problem_kind::results_changed:
        return "results_changed";
    case problem_kind::map_unavailable:
        return "map_unavailable";
    case problem_kind::skips_unconfirmed:
        return "skips_unconfirmed";
    case problem_kind::snapshot_unproven:
        return "snapshot_unproven";
    case problem_kind::move_blocked:
        return "move_blocked";
    case problem_kind::options_differ:
        return "options_differ";
    case problem_kind::duplicate_node:
        return "duplicate_node";
    case problem_kind::dead_letters:
        return "dead_letters";
    case problem_kind::messages_wait:
        return "messages_wait";
    }
    return {};
}

/// A fault that a state, its backup or its group has now. `kind` and `member` identify it.
struct health_problem {
    problem_kind kind = problem_kind::stopped; ///< The kind of fault.
    /// For people, to follow the node's name: "has a full disk". It includes the cause.
    std::string text{};
    std::string remedy{}; ///< For people: the next step. It may be empty if `text` names that.
    error_code cause{};   ///< The first error, if there was one. Later errors do not replace it.
    std::uint32_t member = 0;           ///< The other member that it concerns; 0: none.
    std::chrono::nanoseconds lasted{0}; ///< The time since perdure noticed it.
};

/// The kind of a health_event.
enum class health_event_kind : std::uint8_t {
    problem,        ///< A problem has begun, or has another text now.
    problem_ended,  ///< A problem has left the list.
    leader_changed, ///< This member knows another leader, or none.
};

/// The argument of durable_options::on_health.
struct health_event {
    health_event_kind kind = health_event_kind::problem; ///< The kind of change.
    health_problem problem{};                            ///< Not set for `leader_changed`.
    std::uint32_t leader = 0; ///< The group's leader, as far as this member knows; 0: none.
};

namespace detail {

/// "has a full disk, for 12 s; free some space"
inline std::string problem_line(health_problem const& p)
{
    auto const seconds = std::chrono::duration_cast<std::chrono::seconds>(p.lasted).count();
    return p.text + (seconds > 0 ? ", for " + std::to_string(seconds) + " s" : "") +
           (p.remedy.empty() ? "" : "; " + p.remedy);
}

} // namespace detail

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, health_problem const& p)
{
    return out << "this node " << detail::problem_line(p);
}

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, health_event const& e)
{
    if (e.kind == health_event_kind::problem)
        return out << "problem: " << e.problem;
    if (e.kind == health_event_kind::problem_ended)
        return out << "no longer true: this node " << e.problem.text;
    return e.leader == 0 ? out << "no member leads" : out << "member " << e.leader << " leads";
}

} // namespace perdure

#endif

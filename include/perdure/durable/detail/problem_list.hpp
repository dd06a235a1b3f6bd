// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_PROBLEM_LIST_HPP
#define PERDURE_DURABLE_DETAIL_PROBLEM_LIST_HPP

#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/event.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <limits>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The result of one look at a state and its log.
struct health_findings {
    std::vector<health_problem> problems{};
    std::uint32_t leader = 0;
};

/// Null if the list lacks it.
inline health_problem const* find_problem(std::vector<health_problem> const& all, problem_kind kind,
                                          std::uint32_t member = 0)
{
    for (auto const& p : all)
        if (p.kind == kind && p.member == member)
            return &p;
    return nullptr;
}

/// The text that explained() has added; empty if there is none.
inline std::string explanation_of(error_code const& ec)
{
    std::string const text = ec.has_location() ? ec.location().file_name() : "";
    auto const end = text.rfind(" -- ");
    return end == text.npos ? std::string() : text.substr(0, end);
}

/// Appends the cause to the text, if there is one.
inline health_problem make_problem(problem_kind kind, std::string text, std::string remedy,
                                   error_code const& cause = {})
{
    if (auto const more = explanation_of(cause); cause)
        text += " (" + cause.message() + (more.empty() ? "" : ": " + more) + ')';
    return {kind, std::move(text), std::move(remedy), cause};
}

/// @param trouble  see log_engine::trouble
inline health_problem disk_problem(wal_event const& trouble)
{
    auto p = trouble.kind == wal_event_kind::failed
                 ? make_problem(problem_kind::disk_failed, "has a failed disk",
                                "repair or replace the disk, and restart", trouble.cause)
             : trouble.kind == wal_event_kind::no_space
                 ? make_problem(problem_kind::disk_full, "has a full disk",
                                "free some space, and it continues", trouble.cause)
                 : make_problem(problem_kind::disk_stalled, "has a stalled disk",
                                "check the disk and its load");
    p.lasted = trouble.took;
    return p;
}

/// Adds one problem for all these consumers, if there are any.
inline void add_stuck_consumers(std::vector<std::string> const& names,
                                std::vector<health_problem>& to)
{
    std::string list;
    for (auto const& name : names)
        list += (list.empty() ? "'" : ", '") + name + '\'';
    if (!names.empty())
        to.push_back(make_problem(problem_kind::consumer_stuck,
                                  "keeps its log for a stuck consumer: " + list,
                                  "start it, or remove it with perdure-inspect consumers"));
}

inline health_problem snapshot_problem(error_code const& cause)
{
    return make_problem(problem_kind::snapshot_failed,
                        "has failed to take its last snapshot, so its log grows",
                        "remove the cause, and take a snapshot", cause);
}

/// @param needed  see key_usage::size_needed
inline health_problem keys_problem(double needed, command_key const& limits)
{
    auto const keys = std::ceil(1.25 * needed); // Leaves room for a busier day.
    auto const time = static_cast<std::uint64_t>(
        (std::max)(1.0, static_cast<double>(limits.kept_for) * limits.kept_max / keys));
    auto remedy = "lower session_options::keys_for to " +
                  (time < 1000 ? std::to_string(time) + " ms" : std::to_string(time / 1000) + " s");
    if (keys <= (std::numeric_limits<std::uint32_t>::max)())
        remedy += ", or raise session_options::keys to " +
                  std::to_string(static_cast<std::uint32_t>(keys));
    return make_problem(problem_kind::keys_run_out,
                        "gets idempotency keys faster than they expire, and refuses new ones at " +
                            std::to_string(limits.kept_max),
                        std::move(remedy));
}

/* The problems of one state. Its status, its metrics, its hook and perdure-ctl all show this list.
 *
 * Each look finds all problems anew, so none can outlast its cause. This class adds their history.
 *
 * Invariants:
 * 1. No two problems have the same kind and member.
 * 2. A problem keeps its first cause and its time until it ends. Only that of a backup or a
 *    snapshot takes a later cause, if that needs another remedy.
 */
class problem_list {
public:
    /// As of the last update.
    std::vector<health_problem> const& all() const noexcept { return last_.problems; }

    /// @returns the changes since the last update.
    std::vector<health_event> update(health_findings found, time_point now)
    {
        auto const before = std::exchange(last_, {.leader = found.leader});
        auto const passed = now - std::exchange(updated_at_, now);
        std::vector<health_event> changes;
        if (found.leader != before.leader)
            changes.push_back({health_event_kind::leader_changed, {}, found.leader});
        for (auto& p : found.problems) {
            if (find_problem(all(), p.kind, p.member))
                continue;
            auto const* const known = find_problem(before.problems, p.kind, p.member);
            bool const says_more = known && p.kind == problem_kind::snapshot_failed &&
                                   explanation_of(known->cause).empty() &&
                                   !explanation_of(p.cause).empty();
            bool const has_several_remedies =
                p.kind == problem_kind::backup_failed || p.kind == problem_kind::snapshot_failed;
            if (known && known->cause && !says_more &&
                (!has_several_remedies || !p.cause || p.remedy == known->remedy))
                p = *known;
            if (known)
                p.lasted = known->lasted + passed;
            if (!known || known->text != p.text)
                changes.push_back({health_event_kind::problem, p, found.leader});
            last_.problems.push_back(std::move(p));
        }
        for (auto const& p : before.problems)
            if (!find_problem(all(), p.kind, p.member)) {
                changes.push_back({health_event_kind::problem_ended, p, found.leader});
                changes.back().problem.lasted += passed;
            }
        return changes;
    }

    /// The lines to print since the last call: one when a problem begins, and one when it ends.
    std::vector<std::string> take_lines()
    {
        std::vector<std::string> lines;
        for (auto const& p : all())
            if (!find_problem(printed_, p.kind, p.member) && !is_usual_at_start(p)) {
                printed_.push_back(p);
                lines.push_back(line_of(p));
            }
        std::erase_if(printed_, [&](health_problem const& p) {
            bool const has_ended = !find_problem(all(), p.kind, p.member);
            if (has_ended)
                lines.push_back("no longer true: this node " + p.text);
            return has_ended;
        });
        return lines;
    }
    static std::string line_of(health_problem const& p)
    {
        return "problem: this node " + problem_line(p);
    }

private:
    /// Each start of a member has these problems for a moment, which is not worth a line.
    static bool is_usual_at_start(health_problem const& p) noexcept
    {
        return (p.kind == problem_kind::no_leader || p.kind == problem_kind::member_unreachable ||
                p.kind == problem_kind::move_blocked) &&
               p.lasted < std::chrono::seconds(5);
    }

    std::vector<health_problem> printed_;
    health_findings last_;
    time_point updated_at_{};
};

} // namespace perdure::detail

#endif

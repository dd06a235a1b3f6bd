// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_SKIP_DECISION_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_SKIP_DECISION_HPP

#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace perdure::detail {

/* Decides whether this copy may log the skip of a command that threw here.
 *
 * An acknowledged command must not vanish, so a skip needs a reason to believe that the command's
 * caller has no result. Outside a group, the process that took the command knows that, and so does
 * an opening that finds the command beyond that process's last mark: see marked_answers. Standbys
 * wait for their primary's skip.
 *
 * In a group, each member logs that the command threw. The reason is then one of these:
 *
 *     a request   it threw in the process that took it
 *     a mark      that process has promised not to answer it
 *     a witness   it threw at once on a running member, and then on every voter and on the taker
 *     an order    an operator takes the responsibility
 *
 * A witness tells a command that always throws from one that throws only after a restart. But it
 * is no proof, so the group keeps the commands that it skips by a claim, until they are confirmed.
 *
 * Invariants:
 *   1. a skip follows the throws of a majority. Unless it is ordered, it also follows no record
 *      that shows the command as applied;
 *   2. a command gets a second skip only after a claim, which makes all readers expect that. Each
 *      member first commits its own request or vote, after which the group ignores the records of
 *      its earlier runs.
 */
class skip_decision {
public:
    using step = skip_record::step;
    using members = std::set<std::uint32_t>;

    /// How long a majority waits for the answers of the other members that are connected.
    static constexpr std::chrono::seconds grace{1};

    struct doubt {
        position at = 0;
        process_run taker{};
        bool is_unanswered = false; ///< This process knows that no caller has its result.
        std::uint32_t self = 0;     ///< 0 outside a group.
        time_point since{};
        /// How long it waits for another copy's skip, before it reports that.
        std::chrono::nanoseconds timeout{};
    };

    /// The committed configuration, as this member sees it.
    struct group {
        struct member {
            std::uint32_t id = 0, disk = 0;
            bool votes = true, is_connected = true;
        };
        std::vector<member> all{};
        bool has_majority = false; ///< Among the throwers().
        bool knows_claims = false; ///< All members have announced that.
    };

    struct verdict {
        std::optional<step> record{}; ///< Log it, and call on_proposed().
        std::string obstacle{};       ///< Why no skip is to be expected without help.
        bool is_final = false;        ///< Not even an operator can skip it.
    };

    /// A committed record, which may come before the throw. A mark may come before the command.
    void on_record(skip_record const& r, decided_command const& entry, time_point now)
    {
        if (r.what == step::mark)
            return on_mark(r.at, entry.origin);
        auto& b = ballots_[r.at];
        bool const is_throw = r.what == step::request || r.what == step::vote;
        if (is_throw)
            b.throwers.insert(r.member);
        if (r.what == step::request || r.what == step::claim || r.what == step::order)
            b.writer_disks.push_back(entry.origin.disk);
        b.steps.insert(r.what);
        if (r.at != doubt_.at)
            return;
        // Members that have applied it answer each vote. An earlier objector may have thrown since.
        is_contradicted_ = is_contradicted_ || (r.what == step::objection && voted_at_);
        if (entry.is_own && is_throw)
            voted_at_ = now;
    }

    /// The state has passed the commands before this one.
    void forget_before(position at) { ballots_.erase(ballots_.begin(), ballots_.lower_bound(at)); }

    /// Whether another member may skip this command, so that its caller must not get a result.
    bool is_claimed(position at) const
    {
        auto const b = ballots_.find(at);
        return b != ballots_.end() && (b->second.has(step::claim) || b->second.has(step::order));
    }

    void begin(doubt const& d)
    {
        doubt_ = d;
        proposed_.reset();
        voted_at_.reset();
        majority_at_.reset();
        is_contradicted_ = false;
    }

    members const& throwers() { return ballots_[doubt_.at].throwers; }

    verdict next(group const& g, time_point now)
    {
        if (proposed_ == step::skip)
            return {};
        if (doubt_.self == 0 && doubt_.is_unanswered)
            return {.record = step::skip};
        if (doubt_.self == 0)
            return now < doubt_.since + doubt_.timeout
                       ? verdict()
                       : verdict{.obstacle = may_be_acknowledged, .is_final = true};
        if (is_contradicted_)
            return {.obstacle = "another member has applied it", .is_final = true};
        if (!proposed_)
            return {.record = doubt_.is_unanswered ? step::request : step::vote};
        if (!voted_at_) // Until then, this member may only lag behind the skip.
            return {};
        return next_in_group(ballots_[doubt_.at], g, now);
    }

    void on_proposed(step s) noexcept { proposed_ = s; }

private:
    using member = group::member;
    static constexpr char const* may_be_acknowledged = "it may have been acknowledged";

    struct ballot {
        members throwers;
        std::set<step> steps;
        std::vector<std::uint32_t> writer_disks; ///< In the order of the log.

        bool has(step s) const { return steps.contains(s); }
    };

    void on_mark(position mark, process_run const& by)
    {
        if (mark != skip_record::all) {
            marks_[by] = mark;
            applied_ = (std::max)(applied_, mark);
        } else { // A process may get a new boot number while it runs.
            std::erase_if(marks_, [&by](auto const& m) { return m.first.disk == by.disk; });
        }
    }

    static member const* with_disk(group const& g, std::uint32_t disk)
    {
        auto const m = std::ranges::find(g.all, disk, &member::disk);
        return m == g.all.end() ? nullptr : &*m;
    }

    /// The first author of a request, claim or order that this member can count on.
    static member const* writer_of(ballot const& b, group const& g)
    {
        for (auto const disk : b.writer_disks)
            if (auto const* const m = with_disk(g, disk); m && m->is_connected)
                return m;
        return nullptr;
    }

    /// Whether all members with this property have thrown.
    static bool all_threw(ballot const& b, group const& g, bool member::*property)
    {
        return std::ranges::all_of(
            g.all, [&](member const& m) { return !(m.*property) || b.throwers.contains(m.id); });
    }

    bool has_reason(ballot const& b, group const& g, bool has_taker_thrown) const
    {
        if (b.has(step::order))
            return true;
        if (b.has(step::objection) || doubt_.at <= applied_)
            return false;
        return b.has(step::request) || marks_.contains(doubt_.taker) ||
               (b.has(step::witness) && has_taker_thrown && all_threw(b, g, &member::votes));
    }

    verdict next_in_group(ballot const& b, group const& g, time_point now)
    {
        auto const* const taker = with_disk(g, doubt_.taker.disk);
        auto const* const writer = writer_of(b, g);
        bool const has_taker_thrown = taker && b.throwers.contains(taker->id);
        bool const is_justified = has_reason(b, g, has_taker_thrown);
        if (g.has_majority)
            majority_at_ = majority_at_.value_or(now);
        if (is_justified && g.has_majority &&
            (all_threw(b, g, &member::is_connected) || now >= *majority_at_ + grace)) {
            bool const writes = writer && writer->id == doubt_.self;
            if (writes && (b.has(step::claim) || b.writer_disks.front() == writer->disk))
                return {.record = step::skip};
            bool const may_request = taker && taker->is_connected && !has_taker_thrown;
            if ((writes || (!writer && !may_request)) && g.knows_claims && proposed_ != step::claim)
                return {.record = step::claim};
        }
        bool const has_all = b.throwers.size() >= g.all.size() && all_threw(b, g, &member::votes);
        if (now < *voted_at_ + doubt_.timeout && (is_justified || !has_all))
            return {};
        if (!g.has_majority)
            return {.obstacle = "it has not thrown on a majority"};
        if (is_justified)
            return {.obstacle = "the member that must write its skip does not"};
        return {.obstacle = may_be_acknowledged};
    }

    std::map<position, ballot> ballots_;
    std::map<process_run, position>
        marks_;            ///< The last one of each process that still writes them.
    position applied_ = 0; ///< The highest of all marks.
    doubt doubt_;
    std::optional<step> proposed_; ///< The last record that the log has taken.
    std::optional<time_point> voted_at_, majority_at_;
    bool is_contradicted_ = false;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_SKIP_DECISION_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_SKIP_DECISION_HPP

#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

namespace perdure::detail {

/* Decides whether this copy may log the skip of a command that threw here.
 *
 * Only the copy that took the command knows that its caller has no result. Outside a group, that
 * copy logs the skip at once, and standbys wait for it. In a group the records are:
 *
 *     request (the member that took it) + votes (the others) -> skip (the member that took it)
 *
 * Invariants:
 *   1. a skip follows a throw in the process that took the command, before any answer;
 *   2. in a group it also follows the throws of a majority, and no objection that its writer knew;
 *   3. at most one skip of a command takes effect. A member first commits its own request or vote,
 *      after which the group ignores the records of its earlier runs.
 */
class skip_decision {
public:
    using step = skip_record::step;
    using members = std::set<std::uint32_t>;

    /// How long a majority waits for the answers of the other members that are connected.
    static constexpr std::chrono::seconds grace{1};

    struct doubt {
        position at = 0;
        bool is_own = false;    ///< This process took the command.
        std::uint32_t self = 0; ///< 0 outside a group.
        time_point since{};
        /// How long it waits for another copy's skip.
        std::chrono::nanoseconds timeout{};
    };

    /// Which members have thrown, as far as the log shows.
    struct support {
        bool is_majority = false;
        bool has_all_connected = false;
        bool has_all = false; ///< Then no request is still to come.
    };

    struct verdict {
        std::optional<step> record{};  ///< Log it, and call on_proposed().
        char const* refusal = nullptr; ///< Why no skip will come.
    };

    /// A committed record, which may come before the throw.
    void on_record(skip_record const& r, bool is_own, time_point now)
    {
        auto& b = ballots_[r.at];
        if (r.what == step::objection)
            b.has_objection = true;
        else
            b.throwers.insert(r.member);
        if (r.what == step::request)
            b.requester = r.member;
        if (is_own && r.at == doubt_.at)
            voted_at_ = now;
    }

    /// The state has passed the commands before this one.
    void forget_before(position at) { ballots_.erase(ballots_.begin(), ballots_.lower_bound(at)); }

    void begin(doubt const& d)
    {
        doubt_ = d;
        proposed_.reset();
        voted_at_.reset();
        majority_at_.reset();
    }

    position at() const noexcept { return doubt_.at; }
    members const& throwers() { return ballots_[doubt_.at].throwers; }

    verdict next(support s, time_point now)
    {
        auto const& b = ballots_[doubt_.at];
        bool const is_group = doubt_.self != 0;
        if (proposed_ == step::skip)
            return {};
        if (b.has_objection)
            return {.refusal = "another member has applied it"};
        if (is_group && !proposed_)
            return {.record = doubt_.is_own ? step::request : step::vote};
        if (is_group && !voted_at_) // Until then, this member may only lag behind the skip.
            return {};
        if (!doubt_.is_own && !(is_group && b.requester == doubt_.self)) {
            bool const is_late = (s.has_all && b.requester == 0) ||
                                 now >= voted_at_.value_or(doubt_.since) + doubt_.timeout;
            return {.refusal = is_late ? "it may have been acknowledged" : nullptr};
        }
        if (is_group && !s.is_majority)
            return {};
        majority_at_ = majority_at_.value_or(now);
        if (is_group && !s.has_all_connected && now < *majority_at_ + grace)
            return {};
        return {.record = step::skip};
    }

    void on_proposed(step s) noexcept { proposed_ = s; }

private:
    struct ballot {
        members throwers;
        std::uint32_t requester = 0;
        bool has_objection = false;
    };

    std::map<position, ballot> ballots_;
    doubt doubt_;
    std::optional<step> proposed_; ///< The last record that the log has taken.
    std::optional<time_point> voted_at_, majority_at_;
};

} // namespace perdure::detail

#endif

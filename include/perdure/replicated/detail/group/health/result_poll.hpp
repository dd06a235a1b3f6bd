// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_RESULT_POLL_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_RESULT_POLL_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <compare>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/* After a digest has differed, collects the digests of all voters for the same commands.
 *
 * Two members that differ from this one may differ from each other too. Only equal digests from a
 * majority prove that this member is the wrong one.
 *
 * Invariant: each poll is about later commands than the one before, so that two members do not keep
 * each other polling.
 */
class result_poll {
public:
    /// The commands after `after`, up to and including `up_to`.
    struct range {
        log_index up_to = 0, after = 0;
        friend auto operator<=>(range const&, range const&) = default;
    };
    using digest = std::pair<std::uint64_t, std::uint64_t>;

    /// @returns whether a majority agrees with `from`, and not with this member.
    bool on_digest(configuration const& members, member_id from, range of, digest own,
                   digest theirs, time_point now)
    {
        if (of > range_ && own != theirs && (rounds_left_ == 0 || now >= began_ + interval)) {
            range_ = of;
            answers_ = {};
            began_ = next_round_ = now;
            rounds_left_ = rounds_max;
        }
        if (of != range_)
            return false;
        answers_[from] = theirs;
        return own != theirs && is_majority(members, [&](member_id id) {
                   auto const answer = answers_.find(id);
                   return answer != answers_.end() && answer->second == theirs;
               });
    }

    range const& subject() const noexcept { return range_; }
    bool is_open() const noexcept { return rounds_left_ != 0; }
    time_point deadline() const noexcept
    {
        return rounds_left_ == 0 ? (time_point::max)() : next_round_;
    }

    /// The members to ask now. The first round reaches all, because they may not know of the
    /// difference. Later ones are for voters that lagged.
    std::vector<member_id> step(configuration const& members, member_id self, time_point now)
    {
        std::vector<member_id> asked;
        if (rounds_left_ == 0)
            return asked;
        bool const is_first = rounds_left_ == rounds_max;
        for (auto const& m : members.members)
            if (m.id != self &&
                (is_first || (m.role == member_role::voter && !answers_.contains(m.id))))
                asked.push_back(m.id);
        if (asked.empty())
            rounds_left_ = 0;
        if (now < deadline())
            return {};
        --rounds_left_;
        next_round_ = now + interval;
        return asked;
    }

private:
    static constexpr std::chrono::seconds interval{1};
    static constexpr int rounds_max = 10;

    range range_;
    id_map<member_id, digest> answers_;
    time_point began_{}, next_round_{};
    int rounds_left_ = 0;
};

} // namespace perdure::detail

#endif

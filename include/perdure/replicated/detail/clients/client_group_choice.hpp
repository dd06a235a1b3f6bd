// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_GROUP_CHOICE_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_GROUP_CHOICE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <set>
#include <vector>

namespace perdure::detail {

/* Decides which group a client belongs to, unless its options name the identity.
 *
 * Another group may have got one of the listed addresses, so the first answer does not decide. A
 * listed member counts for a group if it has answered as its member, or if that group has it at the
 * listed address. A majority of the list decides at once. Otherwise the client gives the others
 * some time, and then takes the group with the most members. In a tie it takes none.
 *
 * Invariant: a chosen group never changes.
 */
class client_group_choice {
public:
    explicit client_group_choice(replicated_client_options const& o)
        : listed_(o.members),
          wait_((std::min)(o.ask_another_after, o.patience / 4)),
          chosen_(o.identity)
    {
    }

    /// The configuration::group; 0 until it is chosen.
    std::uint64_t chosen() const noexcept { return chosen_; }
    /// When to call choose() again, if no other member answers.
    time_point deadline() const noexcept { return deadline_; }

    /// Reports that a member has answered with this group, and these members of it.
    void heard(member_id from, std::uint64_t group, std::vector<member_address> const& members,
               time_point now)
    {
        if (chosen_ != 0 || group == 0)
            return;
        if (support_.empty())
            deadline_ = after(now, wait_);
        auto& its = support_[group];
        for (auto const& m : listed_)
            if (m.id == from || std::ranges::find(members, m) != members.end())
                its.insert(m.id);
    }

    /// @returns whether this call has chosen the group.
    bool choose(time_point now)
    {
        if (support_.empty())
            return false;
        BOOST_ASSERT(chosen_ == 0);
        if (now >= deadline_)
            deadline_ = never;
        auto const count = [](auto const& candidate) { return candidate.second.size(); };
        auto const& best = *std::ranges::max_element(support_, {}, count);
        bool const may_choose = 2 * count(best) > listed_.size() || deadline_ == never;
        if (!may_choose || std::ranges::count(support_, count(best), count) != 1)
            return false;
        chosen_ = best.first;
        deadline_ = never;
        support_.clear();
        return true;
    }

private:
    static constexpr time_point never = (time_point::max)();

    std::vector<member_address> listed_;
    std::chrono::nanoseconds wait_;
    std::uint64_t chosen_;
    time_point deadline_ = never;
    id_map<std::uint64_t, std::set<member_id>> support_; ///< The listed members of each group.
};

} // namespace perdure::detail

#endif

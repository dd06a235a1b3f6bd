// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_TAIL_RECOVERY_HPP
#define PERDURE_REPLICATED_DETAIL_TAIL_RECOVERY_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/quorum.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

namespace perdure::detail {

/* Decides how a member continues that has dropped a damaged tail of its log.
 *
 * The member may have acknowledged a promise or entries that it no longer has. So it takes no part
 * until one of two things is known:
 *
 * - The intact voters are a quorum without it. It then continues as a new disk, which the group
 *   admits as it does after the loss of a disk.
 * - All voters are up, and the intact ones are too few. It then keeps its vote, because the group
 *   would otherwise stop for good. If only this member is damaged, every quorum then has an intact
 *   copy of what it dropped.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
 */
class tail_recovery {
public:
    enum class verdict : std::uint8_t { wait, new_disk, keep_vote };

    /// @param members  the newest configuration in this member's log.
    tail_recovery(configuration members, member_id self, std::uint64_t disk)
        : members_(std::move(members)), self_(self), disk_(disk)
    {
    }

    /// Another member is up. `is_damaged`: it waits in the same way.
    void hear(member_id from, std::uint64_t disk, ballot promised, bool is_damaged)
    {
        is_intact_[from] = !is_damaged && members_.find(from, disk) != nullptr;
        highest_ = (std::max)(highest_, promised);
    }

    verdict decide() const
    {
        auto const* const me = members_.find(self_, disk_);
        if (!me || me->role != member_role::voter)
            return verdict::new_disk;
        auto const [promises, acceptances] =
            quorum_system(members_.voters(), members_.sizes).sizes();
        auto const intact = count_voters(members_, [this](member_id id) {
            auto const heard = is_intact_.find(id);
            return heard != is_intact_.end() && heard->second;
        });
        if (intact >= (std::max)(promises, acceptances))
            return verdict::new_disk;
        return silent_voters().empty() ? verdict::keep_vote : verdict::wait;
    }

    /// The ids of the voters that were not heard, for people.
    std::string silent_voters() const
    {
        std::string ids;
        for (auto const id : members_.voters())
            if (id != self_ && !is_intact_.contains(id))
                ids += (ids.empty() ? "" : ", ") + std::to_string(id);
        return ids;
    }
    configuration const& members() const noexcept { return members_; }
    /// The highest ballot that another member has promised.
    ballot highest() const noexcept { return highest_; }

private:
    configuration members_;
    member_id self_;
    std::uint64_t disk_;
    std::map<member_id, bool> is_intact_; ///< For each member that was heard.
    ballot highest_{};
};

} // namespace perdure::detail

#endif

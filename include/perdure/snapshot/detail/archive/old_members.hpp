// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OLD_MEMBERS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OLD_MEMBERS_HPP

#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/unseen_members.hpp>

#include <cstdint>
#include <vector>

namespace perdure::detail {

/// Notes the members that the load of an older class version reads. A class may keep such a member
/// only to convert it, so later saves may leave it out.
class old_members {
public:
    /// Returns false if it wants no more objects of the class.
    bool begin_object(unseen_members& unseen, passed_object const& object, std::uint32_t depth)
    {
        if (object.has_newest_version || !unseen.wants_old_load())
            return false;
        end_object(depth);
        open_.push_back({&unseen, object, depth});
        open_.back().object.members = unseen.list(object.address);
        return true;
    }
    void pass(passed_value const& value, std::uint32_t depth)
    {
        end_object(depth + 1);
        if (open_.empty() || this->depth() != depth)
            return;
        auto const& o = open_.back().object;
        if (offset_in(o.address, value.place) < o.size)
            open_.back().unseen->see(members_in(o.members, o.address, value));
    }
    /// Also forgets deeper objects, which an exception has left open.
    void end_object(std::uint32_t depth) noexcept
    {
        while (!open_.empty() && open_.back().depth >= depth)
            open_.pop_back();
    }
    /// The depth of the innermost object that is watched; 0 if there is none.
    std::uint32_t depth() const noexcept { return open_.empty() ? 0 : open_.back().depth; }

private:
    struct open_object {
        unseen_members* unseen;
        passed_object object;
        std::uint32_t depth;
    };
    std::vector<open_object> open_;
};

} // namespace perdure::detail

#endif

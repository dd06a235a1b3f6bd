// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_BEGINNING_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_BEGINNING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/log_point.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/replica.hpp>
#include <perdure/time.hpp>

#include <utility>

namespace perdure::detail {

/* Decides when a replica starts to take part.
 *
 * Whoever would begin a group alone listens first whether one exists that has this member. Its disk may be new, and its list of
 * members that of the group's first day: that it knows of nobody does not say that there is nobody.
 *
 * Invariant: only a replica that has not started and has no entries joins.
 */
class group_beginning {
public:
    group_beginning(replica& r, replicated_options const& options) : replica_(r), options_(options)
    {
    }

    /// @param incomplete  This disk has lost a part of the log.
    void open(time_point now, bool incomplete)
    {
        // Others call again after retry_max at the latest.
        auto const to_be_called = options_.network.retry_max + options_.consensus.election_timeout;
        if (begins_group_alone())
            begins_at_ = incomplete ? (time_point::max)() : now + to_be_called;
        else
            begin(now);
    }

    void begin_if_due(time_point now)
    {
        if (!begun_ && now >= begins_at_)
            begin(now);
    }

    /// A member of this group calls: what it has been is to be learned from it, or from those that are listed.
    void join(message const& m, time_point now)
    {
        BOOST_ASSERT(!begun_ && replica_.log().length() == 0);
        log_point known;
        known.members = {
            .group = m.group, .index = 1, .sizes = {}, .members = options_.consensus.members};
        if (!known.members.find(m.from))
            known.members = with_member(known.members, m.from, {}, member_role::voter);
        replica_.restore(std::move(known));
        begin(now);
    }

    bool begun() const noexcept { return begun_; }
    /// Until then it listens; the maximum: until a member calls.
    time_point begins_at() const noexcept { return begins_at_; }
    /// Empty once it has begun.
    char const* why_it_waits() const noexcept
    {
        if (begun_)
            return "";
        return begins_at_ == (time_point::max)()
                   ? "the log of this disk is lost, and no other member has called"
                   : "it listens whether there is a group that has this member";
    }

private:
    bool begins_group_alone() const
    {
        return replica_.members().index == 0 && replica_.log().length() == 0 &&
               options_.members.size() == 1 && !options_.network.listen.empty() &&
               !options_.network.listen.ends_with(":0");
    }

    void begin(time_point now)
    {
        begun_ = true;
        replica_.start(now);
    }

    replica& replica_;
    replicated_options const& options_;
    bool begun_ = false;
    time_point begins_at_{};
};

} // namespace perdure::detail

#endif

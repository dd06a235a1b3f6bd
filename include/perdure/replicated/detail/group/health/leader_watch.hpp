// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_LEADER_WATCH_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_LEADER_WATCH_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstdint>
#include <memory>
#include <utility>

namespace perdure::detail {

/// Counts a group's elections, and keeps the callers that wait for a change of its leader.
class leader_watch {
public:
    explicit leader_watch(asio::any_io_executor const& e) : waiting_(e), due_(e) {}

    void complete_through(std::shared_ptr<waiter_gate> const& gate)
    {
        waiting_.complete_through(gate);
        due_.complete_through(gate);
    }

    /// See group_member::async_leader_changed.
    template <class Handler>
    void wait(member_id known, Handler&& handler)
    {
        (ended_by_ || known != leader_ ? due_ : waiting_).push(std::forward<Handler>(handler));
        due_.complete_all(ended_by_, leader_);
    }
    std::uint64_t elections() const noexcept { return elections_; }

    /// @param accepted  the ballot of this member's log. Each successful election has a new one.
    void update(member_id leader, ballot accepted)
    {
        if (leader != 0 && leader == accepted.member && std::exchange(won_, accepted) != accepted)
            ++elections_;
        if (std::exchange(leader_, leader) != leader)
            waiting_.complete_all({}, leader);
    }
    /// All callers get this error, now and later. Only the first call counts.
    void end(error_code ec)
    {
        if (ended_by_)
            return;
        leader_ = 0;
        ended_by_ = ec;
        waiting_.complete_all(ec, 0);
    }

private:
    waiter_queue<void(error_code, member_id)> waiting_; ///< Callers that passed leader_ as `known`.
    waiter_queue<void(error_code, member_id)> due_;     ///< Empty between calls.
    member_id leader_ = 0;
    ballot won_{};
    std::uint64_t elections_ = 0;
    error_code ended_by_{};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_MEMBER_HPP
#define PERDURE_REPLICATED_GROUP_MEMBER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <memory>
#include <string>
#include <utility>
#include <variant>

namespace perdure {

/** An operator's functions for a group, which work on any of its members. Every class that runs on
 *  a group has these functions: `replicated`, `coordination`, `replicated_workflows`,
 *  `replicated_transactional` and `replicated_transactions`.
 *
 *  @par Thread safety  As that of the derived class.
 */
class group_member {
    template <class Token>
    auto request_change(detail::change_request w, Token&& token)
    {
        return detail::ask_uncancellable<>(
            group_,
            [what = std::move(w)](detail::replicated_group& g, auto& who) { g.change(what, who); },
            std::forward<Token>(token));
    }

public:
    /** Changes the configuration: adds a member, or changes its address or role. Completes when a
     *  quorum of the new voters has stored the change. A new voter must catch up first. Within
     *  `patience`, the operation also waits for the other voters that answer.
     *
     *  Start the new member with itself and the others in its options. To replace a machine that is
     *  gone, start a new one with the old id and an empty directory: the group adds it
     *  automatically.
     *
     *  Call it on a member. A process that is not added yet, or was removed, gets no state and can
     *  change nothing. It may only add itself, and only if the leader has `remote_admin`.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      timed_out: the change is not complete yet; a retry is safe.
     *                                   It cannot undo a later change that succeeds.
     *                                   asio::error::invalid_argument: the change is impossible or
     *                                   not allowed, and had no effect; what() gives the reason,
     *                                   such as a founder that needs replicated_options::joins.
     *                                   closed.
     *  @par Per-operation cancellation  none. `patience` limits the wait.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_add_member(member_id who, std::string address,
                                        member_role role = member_role::voter, Token&& token = {})
    {
        return request_change({detail::change_request::kind::add, who, role, std::move(address)},
                              std::forward<Token>(token));
    }
    /// The same for a voter.
    template <detail::token_instead_of<member_role, void(error_code)> Token>
    [[nodiscard]] auto async_add_member(member_id who, std::string address, Token&& token)
    {
        return async_add_member(who, std::move(address), member_role::voter,
                                std::forward<Token>(token));
    }
    /// The same with a member_address.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_add_member(member_address const& member,
                                        member_role role = member_role::voter, Token&& token = {})
    {
        return async_add_member(member.id, member.address, role, std::forward<Token>(token));
    }
    /// The same for a voter.
    template <detail::token_instead_of<member_role, void(error_code)> Token>
    [[nodiscard]] auto async_add_member(member_address const& member, Token&& token)
    {
        return async_add_member(member, member_role::voter, std::forward<Token>(token));
    }

    /// Removes a member. It completes and fails like async_add_member.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_remove_member(member_id who, Token&& token = {})
    {
        return request_change({detail::change_request::kind::remove, who, member_role::voter, {}},
                              std::forward<Token>(token));
    }
    /// Transfers leadership to a voter, for example before the leader's machine is taken down. It
    /// completes and fails like async_add_member.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_hand_over(member_id to, Token&& token = {})
    {
        return request_change({detail::change_request::kind::hand_over, to, member_role::voter, {}},
                              std::forward<Token>(token));
    }

    /** Takes a snapshot of all states of this member now, and trims its log. Other members take
     *  their own.
     *
     *  @par Completion signature        void(error_code, snapshot_info)
     *  @par Errors                      as snapshot_store::async_save. overloaded: one is being
     *                                   taken or fetched, or the state is catching up. unavailable:
     *                                   this member has not joined a group yet. closed.
     *  @par Per-operation cancellation  none.
     */
    template <asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_snapshot(Token&& token = {})
    {
        return detail::ask_uncancellable<snapshot_info>(
            group_, [](detail::replicated_group& g, auto& who) { g.snapshot(who); },
            std::forward<Token>(token));
    }

    /** Waits until `status().leader` differs from `known`, and completes with it; 0: there is no
     *  leader. Pass the last result, or 0 at first. Changes between two calls are not queued.
     *
     *  This is one member's view, and another one may lead already. For work that only one member
     *  may do, take a lock of a `coordination`.
     *
     *  @par Completion signature        void(error_code, member_id)
     *  @par Errors                      closed, or the error that has stopped this member.
     *  @par Per-operation cancellation  terminal, partial and total.
     */
    template <asio::completion_token_for<void(error_code, member_id)> Token = asio::deferred_t>
    [[nodiscard]] auto async_leader_changed(member_id known, Token&& token = {})
    {
        return detail::ask_to_wait<std::monostate, member_id>(
            group_,
            [known](detail::replicated_group& g, auto&& who) {
                g.leaders().wait(known, std::forward<decltype(who)>(who));
            },
            std::forward<Token>(token));
    }

    /// The leader, each member's lag, whether it is safe to stop it, and the reason if there is no
    /// leader.
    replicated_status status() const
    {
        group_->start_own_calls();
        return group_->status();
    }

    /// This member's listening address, as "host:port". Use it to find a port that the system
    /// chose.
    std::string address() const { return group_->address(); }

protected:
    /// Takes the group's engine.
    explicit group_member(std::shared_ptr<detail::replicated_group> group)
        : group_(std::move(group))
    {
        group_->accept_calls(group_->executor());
    }
    /// The group's engine.
    std::shared_ptr<detail::replicated_group> const& group() const noexcept { return group_; }

private:
    std::shared_ptr<detail::replicated_group> group_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif

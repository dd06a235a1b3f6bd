// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_OPERATIONS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_OPERATIONS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/health/leader_watch.hpp>
#include <perdure/replicated/detail/group/health/member_health.hpp>
#include <perdure/replicated/detail/group/member_parts.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/// The calls that programs and operators make on a group as a whole, and their waiting callers.
template <class World>
class group_operations final : public replicated_group {
public:
    /// @param wake  asks the runner for a step
    group_operations(member_parts<World>& parts, member_health<World>& health,
                     shared_function<void()> wake)
        : parts_(parts),
          health_(health),
          executor_(parts.world.get_executor()),
          wake_(std::move(wake))
    {
    }

    /// @param keeper  owns this object
    void attach(std::weak_ptr<void> keeper, std::weak_ptr<state_engine> state)
    {
        keeper_ = std::move(keeper);
        gate_ = state.lock()->gate();
        leaders_.complete_through(gate_);
        state_ = std::move(state);
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string address() const override { return parts_.peers->address(); }
    std::uint64_t identity() const override { return parts_.core.identity(); }
    log_index configuration_index() const override
    {
        return parts_.core.consensus().known_members().index;
    }
    log_index newest_snapshot() const override { return parts_.core.snapshots().newest(); }
    replicated_options const& options() const noexcept override { return parts_.options; }
    any_world const& world() const noexcept override { return parts_.world; }

    void open(state_engine& state, arriving<replicated_report>& who) override
    {
        auto const waits = as_waiting(who, executor_);
        waits->complete_through(gate_);
        state.open(make_arriving<durable_report>(
            [this, keeper = keeper_.lock(), waits](error_code ec, durable_report const& r) {
                waits->complete_all(ec, report_of(r));
            },
            executor_));
    }

    void change(change_request request, arriving<>& who) override
    {
        auto const refused = parts_.core.change_refusal();
        if (auto const ec = refused ? refused : check(request))
            return as_waiting(who, executor_)->complete_all(ec);
        auto const number = parts_.core.change(std::move(request), parts_.now());
        auto& callers = changes_.try_emplace(number, executor_).first->second;
        callers.complete_through(gate_);
        callers.push_made(who);
        wake_();
    }

    void snapshot(arriving<snapshot_info>& who) override
    {
        auto const& core = parts_.core;
        auto const state = state_.lock();
        error_code ec = state ? error_code() : errc::closed;
        if (core.takes_part() && (!core.beginning().begun() || core.consensus().point().index == 0))
            ec = explained(errc::unavailable,
                           "this member, which takes no part in a group yet; see status()");
        if (ec)
            return as_waiting(who, executor_)->complete_all(ec, snapshot_info());
        state->source().group_snapshot(who, true);
    }

    leader_watch& leaders() override
    {
        parts_.core.refresh(parts_.now());
        update_leader(parts_.now());
        if (parts_.core.is_quiescent() && parts_.core.consensus().leader(parts_.now()) == 0)
            wake_(); // After a pause of this process, only a step reports that the leader is back.
        return leaders_;
    }

    replicated_status status() const override { return health_.status(); }

    void hold(bool is_held) override
    {
        parts_.stand_in = is_held ? parts_.world.entropy() | 1U : 0;
        parts_.announce_identity();
    }
    log_reach reach() const override
    {
        auto const& replica = parts_.core.consensus();
        auto const& log = replica.log();
        auto last = (std::max)(log.base(), replica.point().index);
        while (last < log.length() && log.at(last + 1).kind() != entry_kind::lost)
            ++last;
        auto const* const own = replica.known_members().find(parts_.options.self, log.disk());
        return {log.accepted(),
                (std::min)(log.chosen(), last),
                last,
                own != nullptr,
                own && own->role == member_role::voter && parts_.core.beginning().begun(),
                replica.known_members().voters()};
    }
    void continue_alone(std::uint64_t identity) override
    {
        parts_.alone_as = identity;
        parts_.options.joins = 0; // The disk has the former identity, or already the new one.
    }

    // -- for the runner

    void complete(group_effects const& todo, time_point now)
    {
        update_leader(now);
        for (auto const& [number, ec] : todo.changes) {
            changes_.at(number).complete_all(ec);
            changes_.erase(number);
        }
    }
    /// The group has no leader for this member any more. Only the first call counts.
    void end(error_code ec) { leaders_.end(ec); }
    /// All callers get operation_aborted.
    void abandon()
    {
        changes_.clear();
        end(asio::error::operation_aborted);
    }

private:
    static error_code check(change_request const& request)
    {
        if (request.who == 0 && request.what != change_request::kind::remove)
            return explained(asio::error::invalid_argument, "a member's id, which must not be 0");
        if (!request.address.empty() && !host_port().parse(request.address))
            return explained(asio::error::invalid_argument,
                             "a member's address, which must be host:port, such as 10.0.0.2:7001");
        if (request.address.size() > 255)
            return explained(asio::error::invalid_argument,
                             "a member's address, which must have at most 255 bytes");
        if (!is_known_role(request.role))
            return explained(asio::error::invalid_argument,
                             "a member's role, which is " +
                                 std::to_string(static_cast<int>(request.role)) +
                                 "; pass member_role::voter or member_role::observer");
        return {};
    }

    void update_leader(time_point now)
    {
        auto const& r = parts_.core.consensus();
        if (parts_.core.takes_part())
            leaders_.update(r.leader(now), r.log().accepted());
    }

    /// @param found  on this disk.
    replicated_report report_of(durable_report const& found) const
    {
        auto const& log = parts_.core.consensus().log();
        replicated_report r;
        r.log = found.log;
        r.snapshots = found.snapshots;
        r.loaded = parts_.replay.loaded();
        r.length = log.length();
        r.incomplete = parts_.replay.incomplete() || (parts_.core.takes_part() && !log.whole());
        r.detail = found.detail;
        return r;
    }

    member_parts<World>& parts_;
    member_health<World>& health_;
    asio::any_io_executor executor_;
    shared_function<void()> wake_;
    std::weak_ptr<void> keeper_;
    std::weak_ptr<state_engine> state_;
    std::shared_ptr<waiter_gate> gate_;
    leader_watch leaders_{executor_};
    id_map<std::uint64_t, waiter_queue<void(error_code)>> changes_; ///< By their numbers.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

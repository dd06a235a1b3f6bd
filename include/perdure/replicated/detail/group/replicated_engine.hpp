// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_REPLICATED_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_REPLICATED_ENGINE_HPP

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/group/health/leader_watch.hpp>
#include <perdure/replicated/detail/group/membership/change_request.hpp>
#include <perdure/replicated/detail/group/membership/log_reach.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/report.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/call_target.hpp>

#include <concepts>
#include <cstdint>
#include <memory>
#include <string>

namespace perdure::detail {

/// The group of a replicated state. The functions of basic_replicated have the same names and
/// document these.
class replicated_group : public call_target {
public:
    virtual ~replicated_group() = default;
    /// Opens the group's first state.
    virtual void open(state_engine&, arriving<replicated_report>&) = 0;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void change(change_request, arriving<>&) = 0;
    virtual void snapshot(arriving<snapshot_info>&) = 0;
    virtual replicated_status status() const = 0;
    /// It has the leader that status() names now.
    virtual leader_watch& leaders() = 0;
    /// The last entry of this member's newest snapshot; 0: it has none.
    virtual log_index newest_snapshot() const = 0;
    /// Where other members connect.
    virtual std::string address() const = 0;
    /// As configuration::group. It is final once the group has answered a command or a query.
    virtual std::uint64_t identity() const = 0;
    /// The entry of the committed configuration whose members status() lists; 0: there is none.
    virtual log_index configuration_index() const = 0;

    // -- for the copies of a sharded state

    /// While it is held, a member talks to nobody who knows the group's identity, so it has no vote.
    virtual void hold(bool) = 0;
    virtual log_reach reach() const = 0;
    /// Call it before open(). That then only makes this disk the sole member of a new group, as
    /// lone_member does, and ends with errc::closed. Precondition: the identity is odd.
    virtual void continue_alone(std::uint64_t identity) = 0;

    // -- for named states in the same group

    virtual replicated_options const& options() const noexcept = 0;
    virtual any_world const& world() const noexcept = 0;
};

struct replicated_engine {
    std::shared_ptr<state_engine> state;
    std::shared_ptr<replicated_group> group;
};

/// A state or workflows whose group others can join.
template <class T, class Executor>
concept in_group = std::same_as<typename T::executor_type, Executor> && requires(T const& t) {
    {
        group_of(t)
    } -> std::same_as<replicated_engine>;
};

/// Takes the options. @throws std::invalid_argument naming field, value and rule.
template <class World>
replicated_engine make_replicated_engine(World const&, replicated_options&, durable_types const&);

/// Adds a named state to a group that is not open yet.
/// @throws std::invalid_argument naming the state and the rule.
template <class World>
replicated_engine make_named_state(World const&, replicated_engine const& group,
                                   std::string const& name, durable_types const&);

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NAMED_STATE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NAMED_STATE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/world/detail/ask.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A named state, which shares a group's log with the first state. The first state's engine runs it,
 * so this class keeps only its own reads and whether it is closed.
 */
class named_state final : public state_engine, public std::enable_shared_from_this<named_state> {
public:
    /// @param any  any state of the group
    explicit named_state(state_engine const& any) : group_(any.host().first_state())
    {
        host_ = &any.host();
        source_ = &any.source();
        gate_ = any.gate();
    }

    /// Adds this state to a group that is not open yet.
    /// @throws std::invalid_argument naming the state and the rule.
    void begin(std::string const& name, durable_types const& types)
    {
        auto const refuse = [&name](char const* why) {
            throw std::invalid_argument("the state '" + name + "' " + why);
        };
        auto const& all = host().types().beside;
        auto* const parts = host().unopened_parts();
        if (!all)
            refuse("cannot stand beside this one");
        if (types.database || host().types().database)
            refuse("cannot share a log with another state, because a database commits only its "
                   "own; give each its own group");
        if (!parts)
            refuse("was added after the group was opened; construct all states before");
        if (name.empty() || name.size() > 255)
            refuse("needs a name of 1 to 255 bytes");
        auto const [type, is_new] = all->emplace(name, types);
        if (!is_new)
            refuse("was added before; each needs a name of its own");
        parts->state.add(*type);
        host().forward_changes(weak_from_this());
        type_ = &*type;
        state_ = &state_named(*group_, name);
    }

    asio::any_io_executor const& executor() const noexcept override { return group_->executor(); }
    void open(arriving<durable_report>& who) override { host().join(who); }

    void execute(waiting_operation& who, any_command& command, client_command const* from) override
    {
        if (has_ended()) {
            command.conclude(errc::closed);
            return post_waiter(who);
        }
        command.state = type_;
        group_->execute(who, command, from);
    }
    void execute_last(waiting_operation& who, any_command& command) override
    {
        command.state = type_;
        group_->execute_last(who, command);
    }

    void when_current(shared_function<void(error_code)> f) override
    {
        if (has_ended())
            return f(errc::closed);
        auto const number = ++last_read_;
        reads_.emplace(number, std::move(f));
        group_->when_current([weak = weak_from_this(), number](error_code ec) {
            auto const self = weak.lock();
            if (auto const read = self ? self->reads_.extract(number) : read_map::node_type())
                read.mapped()(ec);
        });
    }

    void snapshot(arriving<snapshot_info>& who) override { group_->snapshot(who); }

    state_news news() override
    {
        if (is_abandoned_)
            return {.end = asio::error::operation_aborted};
        auto all = group_->news();
        all.changed_at = last_change_.value_or(state().changed_at);
        if (last_change_)
            all.end = errc::closed;
        return all;
    }
    void watch(shared_function<void()> f) override
    {
        group_->watch(f);
        state_engine::watch(std::move(f));
    }

    /// Closes only this state. The group continues.
    void close(arriving<>& who) override
    {
        auto const caller = as_waiting(who, executor());
        if (has_ended())
            return caller->complete_all(errc::closed);
        tell_change(errc::closed);                 // A listener may submit a last command.
        auto const remaining = new_shared<int>(2); // One for the commands, one for the reads.
        auto const done = [weak = weak_from_this(), caller, remaining](error_code) {
            if (--*remaining != 0)
                return;
            if (auto const self = weak.lock()) {
                self->last_change_ = self->state().changed_at;
                self->tell_watchers();
            }
            caller->complete_all({});
        };
        host().when_answered(done);
        reads_.empty() ? done({}) : when_current(done);
        closed_ = true;
    }

    void abandon() override
    {
        changed_ = nullptr;
        closed_ = is_abandoned_ = true;
        tell_watchers();
        host().leave(*type_);
        for (auto const& [number, f] : std::exchange(reads_, {}))
            f(asio::error::operation_aborted);
    }

    durable_options const& options() const noexcept override { return group_->options(); }
    state_status status() const noexcept override { return group_->status(); }
    std::vector<health_problem> check_health() const override { return group_->check_health(); }

private:
    using read_map = std::map<std::uint64_t, shared_function<void(error_code)>>;

    /// Whether this state or the first one has closed.
    bool has_ended() const noexcept { return closed_ || !source().log(); }

    std::shared_ptr<state_engine> group_;
    named_types const* type_ = nullptr;
    bool closed_ = false;
    bool is_abandoned_ = false;
    /// Its last change before it closed. The group continues to apply its commands afterwards.
    std::optional<position> last_change_;
    std::uint64_t last_read_ = 0;
    read_map reads_; ///< They may refer to the owner, so abandon() ends them.
};

template <class World>
replicated_engine make_named_state(World const&, replicated_engine const& group,
                                   std::string const& name, durable_types const& types)
{
    group.group->start_own_calls(); // It is too late after an opening from before run() too.
    auto const made = new_shared<named_state>(*group.state);
    made->begin(name, types);
    return {made, group.group};
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

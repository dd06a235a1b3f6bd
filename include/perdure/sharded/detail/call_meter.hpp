// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_CALL_METER_HPP
#define PERDURE_SHARDED_DETAIL_CALL_METER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/node_measurements.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/completion_route.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/// Counts a node's calls as their callers see them, wherever they run and however they end.
template <class World>
class call_meter : public std::enable_shared_from_this<call_meter<World>> {
public:
    explicit call_meter(World world) : world_(std::move(world)), home_(world_.get_executor()) {}

    call_counts commands, queries;

    /// Returns the waiter that stands in for `who`, and owns it.
    waiting_operation& timed(waiting_operation& who, any_command const& command)
    {
        return *std::make_unique<timed_command>(this->shared_from_this(), who, command).release();
    }
    shard_query timed(shard_query q)
    {
        q.answer = [self = this->shared_from_this(), began = world_.now(),
                    answer = std::move(q.answer)](error_code ec, std::span<std::byte const> bytes) {
            if (ec != asio::error::operation_aborted) // The World may be gone then.
                self->queries.add(ec, self->world_.now() - began);
            answer(ec, bytes);
        };
        return q;
    }

private:
    /// It completes on the node's executor, and from there takes the route of the caller's handler.
    class timed_command final : public waiting_operation {
    public:
        timed_command(std::shared_ptr<call_meter> meter, waiting_operation& who,
                      any_command const& command)
            : waiting_operation(completion_route(meter->home_, meter->home_)),
              meter_(std::move(meter)),
              who_(who),
              command_(command),
              began_(meter_->world_.now())
        {
        }

        void abort() override { who_.abort(); }
        void invoke() override
        {
            if (auto const ec = command_.outcome(); ec != asio::error::operation_aborted)
                meter_->commands.add(ec, meter_->world_.now() - began_);
            auto& who = release();
            if (!who.route.enters_at_home())
                return post_waiter(who);
            waiting_list one;
            one.push_back(who);
            waiter_batch{std::move(one)}();
        }
        void destroy() noexcept override { release().destroy(); }

    private:
        waiting_operation& release() noexcept
        {
            std::unique_ptr<timed_command> const self(this);
            return who_;
        }

        std::shared_ptr<call_meter> meter_;
        waiting_operation& who_;
        any_command const& command_;
        time_point began_;
    };

    World world_;
    asio::any_io_executor home_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_ENTITY_DRIVER_HPP
#define PERDURE_ENTITIES_DETAIL_ENTITY_DRIVER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/entities/detail/shard_calls.hpp>
#include <perdure/entities/detail/shard_dispatcher.hpp>
#include <perdure/entities/event.hpp>
#include <perdure/entities/options.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Acts for the shards of entities that this process leads: it carries their messages to other shards,
 * their events to the program, and wakes them for their timers. A shard_dispatcher decides for each.
 *
 * It reads a state as soon as that has changed, because another thread may have it a moment later. But
 * it must not call the engine then, so the work waits for the next turn of the loop.
 */
template <class State, class Engine>
class entity_driver final : public call_target,
                            public lead_observer,
                            public driver<entity_driver<State, Engine>, any_world> {
    using base = driver<entity_driver, any_world>;
    using base::executor_, base::on_loop, base::world_;
    using command = typename State::command;
    using dispatcher = shard_dispatcher<State>;

public:
    using batch = event_batch<typename State::event>;

    entity_driver(any_world const& world, std::shared_ptr<Engine> engine, entity_options options)
        : base(world), engine_(std::move(engine)), options_(options), alarm_(world)
    {
    }

    asio::any_io_executor const& executor() const noexcept { return executor_; }
    bool has_ended() const noexcept { return end_.failed(); }
    void abandon() { on_end(asio::error::operation_aborted); }

    /// Call it once, before the state opens. @param group  null unless the state is replicated
    void begin([[maybe_unused]] std::shared_ptr<replicated_group> const& group)
    {
        if constexpr (std::is_same_v<Engine, sharded_engine>) {
            engine_->observe_leads(this->weak_from_this());
            if (engine_->options().self == 0)
                end_ = explained(asio::error::invalid_argument,
                                 "async_receive on a client; events arrive on the nodes");
        } else {
            engine_->on_change(on_loop(
                [this, weak = std::weak_ptr(group), is_open = false](error_code ec) mutable {
                    if (ec)
                        return on_end(ec);
                    if (!std::exchange(is_open, true))
                        weak.expired() ? lead(0, engine_) : await_leader(weak.lock(), 0);
                    step(0);
                }));
        }
    }

    void receive(std::string const& consumer, waiting<batch> who)
    {
        if (end_)
            return who->complete_all(end_, {});
        auto& c = consumers_[consumer];
        std::erase_if(c.receivers,
                      [](auto const& r) { return r->empty(); }); // They were cancelled.
        c.receivers.push_back(std::move(who));
        hand_out(consumer);
    }

    void on_lead(std::uint32_t shard, std::shared_ptr<state_engine> const& copy) override
    {
        if (copy)
            copy->on_change(
                on_loop([this, shard](error_code ec) { ec ? resign(shard) : step(shard); }));
        copy ? lead(shard, copy) : resign(shard);
    }

    void on_end(error_code ec) override
    {
        if (has_ended())
            return;
        end_ = ec;
        alarm_.cancel();
        led_.clear();
        for (auto const& [name, c] : std::exchange(consumers_, {}))
            for (auto const& who : c.receivers)
                who->complete_all(ec, {});
    }

private:
    /// It lasts as long as the leadership. Results for an earlier one find no object.
    struct led_shard {
        std::uint32_t number;
        std::shared_ptr<state_engine> copy;
        dispatcher core;
        decltype(core.symptoms({})) symptoms{};
    };
    using shard_handle = std::weak_ptr<led_shard>;

    struct consumer_queues {
        std::deque<std::pair<shard_handle, typename dispatcher::events>> offers;
        std::deque<waiting<batch>> receivers;
    };

    /// Reports the end of an event_batch, once, and from any thread.
    class batch_end {
    public:
        batch_end(std::weak_ptr<start_queue> starts, shared_function<void(bool)> report)
            : starts_(std::move(starts)), has_queue_(!starts_.expired()), report_(std::move(report))
        {
        }
        batch_end(batch_end const&) = delete;
        batch_end& operator=(batch_end const&) = delete;
        ~batch_end() { (*this)(false); }

        void operator()(bool is_acknowledged)
        {
            if (has_reported_.exchange(true))
                return;
            if (!has_queue_)
                report_(is_acknowledged);
            else if (auto const starts = starts_.lock())
                starts->send([report = report_, is_acknowledged] { report(is_acknowledged); });
        }

    private:
        std::weak_ptr<start_queue> starts_;
        bool has_queue_; ///< The simulator has none.
        shared_function<void(bool)> report_;
        std::atomic<bool> has_reported_ = false;
    };

    // -- leadership

    void await_leader(std::shared_ptr<replicated_group> const& group, member_id known)
    {
        group->leaders().wait(
            known, on_loop([this, weak = std::weak_ptr(group)](error_code ec, member_id leader) {
                auto const g = weak.lock();
                if (ec || !g)
                    return;
                if constexpr (std::is_same_v<Engine, state_engine>)
                    leader == g->options().self ? lead(0, engine_) : resign(0);
                await_leader(g, leader);
            }));
    }

    void lead(std::uint32_t number, std::shared_ptr<state_engine> const& copy)
    {
        if (has_ended())
            return;
        auto& s = led_[number] =
            std::make_shared<led_shard>(number, copy, dispatcher(number, options_));
        copy->host().add_problem_source(
            [weak = shard_handle(s), world = world_](std::vector<health_problem>& all) {
                auto const shard = weak.lock();
                if (shard)
                    shard->core.add_problems(all, world.now());
                return shard != nullptr;
            });
        step(number);
    }

    void resign(std::uint32_t number)
    {
        auto const s = led_.extract(number);
        if (s && s.mapped()->symptoms != decltype(led_shard::symptoms)())
            run_on(executor_, on_loop([copy = s.mapped()->copy] { copy->check_health(); }));
        for (auto& [name, c] : consumers_)
            std::erase_if(c.offers,
                          [&](auto const& o) { return s && o.first.lock() == s.mapped(); });
    }

    // -- steps

    void step(std::uint32_t number)
    {
        auto const found = led_.find(number);
        if (found == led_.end() || found->second->copy->status().is_lent)
            return;
        auto& s = *found->second;
        auto const now = world_.now();
        auto work = s.core.step(state_in<State>(*s.copy).tables(), now, [&s] {
            return command_time(std::chrono::milliseconds(s.copy->host().agreed_time()));
        });
        wake_at(s.core.deadline());
        auto const symptoms = s.core.symptoms(now);
        bool const is_health_new = std::exchange(s.symptoms, symptoms) != symptoms;
        if (!is_health_new && work.deliveries.empty() && work.batches.empty() && !work.upkeep)
            return;
        run_on(executor_, on_loop([this, weak = shard_handle(found->second), is_health_new,
                                   work = std::move(work)]() mutable {
                   if (auto const shard = weak.lock())
                       perform(shard, work, is_health_new);
               }));
    }

    void wake_at(time_point at)
    {
        if (at == (time_point::max)() || alarm_.rings_by(at))
            return;
        alarm_.set(at, on_loop([this] {
                       auto const now = world_.now();
                       for (auto const& [number, s] : led_)
                           s->core.deadline() <= now ? step(number) : wake_at(s->core.deadline());
                   }));
    }

    /// A handler that calls `f(core, now, results...)` and steps, unless the leadership has ended.
    template <class F>
    auto reporting(shard_handle weak, F f)
    {
        return on_loop([this, weak = std::move(weak), f = std::move(f)](auto const&... results) {
            if (auto const s = weak.lock()) {
                f(s->core, world_.now(), results...);
                step(s->number);
            }
        });
    }

    template <class Handler>
    void execute(std::uint32_t shard, command c, Handler handler)
    {
        auto& w = make_waiter<waiting_command<State, command, archive_command_codec<command>>>(
            std::move(handler), executor_, &c);
        execute_in(*engine_, shard_key::of_shard(shard), w, w);
    }

    void perform(std::shared_ptr<led_shard> const& s, typename dispatcher::work& work,
                 bool is_health_new)
    {
        using result = typename State::result;
        for (auto& d : work.deliveries) {
            auto const to = d.messages.front().shard;
            execute(to, std::move(d),
                    reporting(
                        s, [to](dispatcher& core, time_point now, error_code ec, result const& r) {
                            core.on_delivered(to, ec, ec ? 0 : std::get<0>(r.value).clock, now);
                        }));
        }
        if (work.upkeep)
            execute(s->number, std::move(*work.upkeep),
                    reporting(s, [](dispatcher& core, time_point now, error_code ec,
                                    result const&) { core.on_upkeep(ec, now); }));
        for (auto& [consumer, events] : work.batches) {
            consumers_[consumer].offers.emplace_back(s, std::move(events));
            hand_out(consumer);
        }
        if (is_health_new)
            s->copy->check_health();
    }

    void hand_out(std::string const& consumer)
    {
        auto& c = consumers_.at(consumer);
        for (; !c.offers.empty() && !c.receivers.empty(); c.receivers.pop_front()) {
            if (c.receivers.front()->empty())
                continue;
            auto [shard, events] = std::move(c.offers.front());
            c.offers.pop_front();
            auto const end = std::make_shared<batch_end>(
                starts,
                reporting(shard, [consumer](dispatcher& core, time_point now, bool is_done) {
                    core.on_consumed(consumer, is_done, now);
                }));
            c.receivers.front()->complete_front({},
                                                batch(std::move(events), [end] { (*end)(true); }));
        }
        if (c.offers.empty() && c.receivers.empty())
            consumers_.erase(consumer);
    }

    std::shared_ptr<Engine> engine_;
    entity_options options_;
    alarm<any_world> alarm_;
    std::map<std::uint32_t, std::shared_ptr<led_shard>> led_;
    std::map<std::string, consumer_queues> consumers_;
    error_code end_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

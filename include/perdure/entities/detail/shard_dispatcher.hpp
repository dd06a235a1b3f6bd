// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_SHARD_DISPATCHER_HPP
#define PERDURE_ENTITIES_DETAIL_SHARD_DISPATCHER_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/entities/detail/entity_commands.hpp>
#include <perdure/entities/event.hpp>
#include <perdure/entities/options.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The core of a shard's leader: decides which messages and events to hand out, and when to log an
 * upkeep. It keeps only what a new leader may forget, so two leaders of one shard are harmless.
 *
 *     the state's queue:  | acknowledged, not logged yet | in flight | waiting |
 *                                                   lane::done
 *
 * Invariants:
 *   1. a queue has at most one batch in flight, which begins after lane::done. So none overtakes another;
 *   2. at most one upkeep is in flight.
 */
template <class State>
class shard_dispatcher {
    using tables = typename State::tables_type;

public:
    using delivery = entity_delivery<typename State::variant>;
    using events = std::vector<entity_event<typename State::event>>;

    /// The work that step() has found. Report the end of each item.
    struct work {
        std::vector<delivery> deliveries;
        std::vector<std::pair<std::string, events>> batches; ///< Each with its consumer.
        std::optional<entity_upkeep> upkeep;
    };

    shard_dispatcher(std::uint32_t shard, entity_options const& options)
        : shard_(shard), options_(options)
    {
    }

    /// @param agreed_time  returns the time that a command would get now
    template <class Clock>
    work step(tables const& t, time_point now, Clock const& agreed_time)
    {
        work found;
        deadline_ = (time_point::max)();
        dead_letters_ = t.letters.size();
        waiting_max_ = t.waiting_max;
        step_lanes(shards_, t.message_queues, now, [&](std::uint32_t shard, lane& l) {
            auto& d = found.deliveries.emplace_back(delivery{.from = shard_});
            take(t.messages, shard, l, [&](auto const& m) { d.messages.push_back(m); });
        });
        step_lanes(consumers_, t.event_queues, now, [&](std::string const& consumer, lane& l) {
            auto& batch = found.batches.emplace_back(consumer, events()).second;
            take(t.events, std::string_view(consumer), l,
                 [&](auto const& e) { batch.push_back(e.event); });
        });
        if (is_keeping_up_)
            return found;
        auto due = t.waiting_max == options_.waiting_max ? upkeep_at_ : now;
        if (auto const* const first = t.timers_by_time.at({})) {
            auto const time = agreed_time();
            auto const until = std::clamp((*first)->due, time, time + longest_sleep);
            due = (std::min)(due, now + (until - time));
        }
        if (reach((std::max)(due, upkeep_pause_.until), now))
            found.upkeep = begin_upkeep();
        return found;
    }
    /// When to step again, even if nothing else happens.
    time_point deadline() const noexcept { return deadline_; }

    // -- ends of work

    /// @param clock  the receiver's logical clock
    void on_delivered(std::uint32_t shard, error_code ec, std::uint64_t clock, time_point now)
    {
        auto& l = shards_.at(shard);
        auto const size = l.in_flight;
        end_batch(l, ec, now);
        if (!ec) {
            l.clock = (std::max)(l.clock, clock);
            unlogged_ += size;
            // Acknowledgements share a command, but must not let the queues look full.
            bool const is_urgent = unlogged_ >= std::min<std::size_t>(1024, waiting_max_ / 4);
            upkeep_at_ = (std::min)(upkeep_at_, is_urgent ? now : now + acknowledgement_delay);
        } else if (ec == errc::too_large || ec == errc::record_too_large ||
                   ec == errc::cannot_encode) {
            l.pause = {};
            l.batch_size = (size + 1) / 2;
            if (size != 1)
                return;
            l.is_blocked = true; // Later messages must not pass it until it is a dead letter.
            undeliverable_.push_back({shard, l.sent, "it cannot be sent: " + ec.what()});
            upkeep_at_ = now;
        }
    }
    void on_consumed(std::string const& consumer, bool is_acknowledged, time_point now)
    {
        end_batch(consumers_.at(consumer), is_acknowledged ? error_code() : errc::unavailable, now);
        if (is_acknowledged) // At once, because a restart would show the events again.
            upkeep_at_ = now;
    }
    void on_upkeep(error_code ec, time_point now)
    {
        is_keeping_up_ = false;
        if (ec) {
            upkeep_pause_.extend(now);
            upkeep_at_ = now;
            return;
        }
        upkeep_pause_ = {};
        for (auto const& m : std::span(undeliverable_).first(undeliverable_sent_))
            shards_.at(m.shard).is_blocked = false;
        undeliverable_.erase(undeliverable_.begin(),
                             undeliverable_.begin() +
                                 static_cast<std::ptrdiff_t>(undeliverable_sent_));
    }

    // -- health, as of the last step

    /// It changes when the list of problems does.
    auto symptoms(time_point now) const
    {
        return std::tuple(dead_letters_ != 0, troubled(shards_, now) != shards_.end(),
                          troubled(consumers_, now) != consumers_.end());
    }
    void add_problems(std::vector<health_problem>& all, time_point now) const
    {
        if (dead_letters_ != 0)
            all.push_back(make_problem(
                problem_kind::dead_letters, "has messages or timers of entities that have failed",
                "read them with async_dead_letters, and repeat or drop them"));
        if (auto const to = troubled(shards_, now); to != shards_.end())
            all.push_back(make_problem(
                problem_kind::messages_wait,
                "has messages of entities that wait for shard " + std::to_string(to->first),
                "repair or upgrade that shard, or send less", to->second.failure));
        if (auto const of = troubled(consumers_, now); of != consumers_.end())
            all.push_back(make_problem(problem_kind::consumer_stuck,
                                       "has events of entities that wait for the consumer '" +
                                           of->first + '\'',
                                       "receive and acknowledge them on every node"));
    }

private:
    static constexpr std::size_t batch_max = 256;
    static constexpr std::chrono::milliseconds acknowledgement_delay{100};
    /// The wall clock may be set meanwhile.
    static constexpr std::chrono::seconds longest_sleep{10};
    static constexpr std::chrono::minutes stuck_after{1};

    struct backoff {
        time_point until{};
        std::chrono::milliseconds length{5};

        void extend(time_point now)
        {
            length = (std::min)(2 * length, std::chrono::milliseconds(1000));
            until = now + length;
        }
    };

    /// The progress of one queue.
    struct lane {
        std::uint64_t done = 0, sent = 0; ///< Numbers of its elements.
        std::uint64_t clock = 0;          ///< Of the receiving shard.
        std::size_t size = 0;             ///< Of the queue.
        std::size_t in_flight = 0, batch_size = batch_max;
        bool is_blocked = false;
        backoff pause{};
        error_code failure{};
        std::optional<time_point> waits_since{};
    };

    /// Whether that time has come. Otherwise the next step is no later.
    bool reach(time_point at, time_point now)
    {
        if (at > now)
            deadline_ = (std::min)(deadline_, at);
        return at <= now;
    }

    template <class Lanes, class Queues, class Begin>
    void step_lanes(Lanes& lanes, Queues const& queues, time_point now, Begin const& begin_batch)
    {
        std::erase_if(lanes, [&queues](auto const& l) {
            return l.second.in_flight == 0 && !l.second.is_blocked && !queues.contains(l.first);
        });
        for (auto const& [name, queue] : queues) {
            auto& l = lanes[name];
            l.size = queue.size;
            if (queue.last <= l.done)
                continue;
            l.waits_since = l.waits_since.value_or(now);
            reach(*l.waits_since + stuck_after, now);
            if (l.in_flight == 0 && !l.is_blocked && reach(l.pause.until, now))
                begin_batch(name, l);
        }
    }

    static void take(auto const& table, auto name, lane& l, auto const& add)
    {
        table.visit(table.lower_bound({name, l.done + 1}), [&](auto const& element) {
            if (typename tables::key_of()(*element).first != name)
                return false;
            add(*element);
            l.sent = element->number;
            return ++l.in_flight != l.batch_size;
        });
    }

    static void end_batch(lane& l, error_code ec, time_point now)
    {
        l.in_flight = 0;
        l.failure = ec;
        if (ec)
            return l.pause.extend(now);
        l.done = l.sent;
        l.batch_size = (std::min)(2 * l.batch_size, batch_max);
        l.pause = {};
        l.waits_since.reset();
    }

    /// It names all lanes, which end once the state has forgotten their elements.
    entity_upkeep begin_upkeep()
    {
        is_keeping_up_ = true;
        upkeep_at_ = (time_point::max)();
        unlogged_ = 0;
        undeliverable_sent_ = undeliverable_.size();
        entity_upkeep u{.undeliverable = undeliverable_};
        for (auto const& [shard, l] : shards_)
            if (l.done != 0)
                u.delivered.push_back({shard, l.done, l.clock});
        for (auto const& [consumer, l] : consumers_)
            if (l.done != 0)
                u.consumed.emplace_back(consumer, l.done);
        if (waiting_max_ != options_.waiting_max)
            u.waiting_max = options_.waiting_max;
        return u;
    }

    auto troubled(auto const& lanes, time_point now) const
    {
        return std::ranges::find_if(lanes, [&](auto const& named) {
            auto const& l = named.second;
            return l.waits_since && (l.size > waiting_max_ || now >= *l.waits_since + stuck_after);
        });
    }

    std::uint32_t shard_;
    entity_options options_;
    std::map<std::uint32_t, lane> shards_;
    std::map<std::string, lane> consumers_;
    std::vector<undeliverable_message> undeliverable_;
    std::size_t undeliverable_sent_ = 0; ///< So many of them are in the last upkeep.
    std::size_t unlogged_ = 0;           ///< Messages that were acknowledged since that upkeep.
    bool is_keeping_up_ = false;
    backoff upkeep_pause_;
    time_point upkeep_at_ = (time_point::max)(), deadline_ = (time_point::max)();
    std::size_t dead_letters_ = 0;
    std::uint32_t waiting_max_ = 0;
};

} // namespace perdure::detail

#endif

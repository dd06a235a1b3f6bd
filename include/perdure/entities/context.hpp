// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_CONTEXT_HPP
#define PERDURE_ENTITIES_CONTEXT_HPP

#include <perdure/durable/host.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {
template <class Entity, class Command, class Event>
class entity_state;
} // namespace detail

/** Lets an entity act. It is the second parameter of `apply`, and lasts for that call.
 *
 *      void apply(pay const& p, perdure::entity_context<command>& c)
 *      {
 *          cents -= p.cents;
 *          c.send(p.to, deposit{p.cents});
 *      }
 *
 *  All actions are part of the command. They happen after `apply` has returned, and not at all if it
 *  throws.
 *
 *  @tparam Event       the type of the events that the entity publishes
 *  @par Errors         Only std::bad_alloc, and the exceptions of the moves of Command and Event.
 *  @par Thread safety  Use it only inside `apply`.
 */
template <class Command, class Event = std::string>
class entity_context {
public:
    entity_context(entity_context const&) = delete;
    entity_context& operator=(entity_context const&) = delete;

    /// The key of this entity.
    std::string const& key() const noexcept { return key_; }
    /// The key of the entity that has sent this command, which for a timer is key(). Nothing for a call
    /// from outside.
    std::optional<std::string_view> sender() const noexcept { return sender_; }
    /// The time of this command. It is the same in every replay, and never goes back for one entity.
    command_time now() const noexcept { return now_; }
    /// The version of `apply` that this command was given for: see apply_version_of.
    std::uint8_t apply_version() const noexcept { return version_; }

    /// Sends a message to the entity of this key, which need not exist yet. The message takes effect
    /// exactly once, after all earlier ones from this entity to that one.
    void send(std::string key, Command command)
    {
        messages_.push_back({std::move(key), std::move(command)});
    }

    /// Gives this entity a command at a time, or soon after it. It replaces a timer of the same name.
    void set_timer(std::string name, command_time at, Command command)
    {
        timers_.push_back({std::move(name), at, std::move(command)});
    }
    /// The same after a delay from now(). It is rounded up to milliseconds, and at most 10 000 years.
    template <class Rep, class Period>
    void set_timer(std::string name, std::chrono::duration<Rep, Period> delay, Command command)
    {
        using std::chrono::milliseconds, std::chrono::years;
        auto const seconds = std::chrono::duration<double>(delay);
        auto const rounded = seconds >= years(10'000) ? milliseconds(years(10'000))
                             : seconds.count() > 0    ? std::chrono::ceil<milliseconds>(delay)
                                                      : milliseconds();
        set_timer(std::move(name), now_ + rounded, std::move(command));
    }
    /// The timer of this name will not fire. It need not exist.
    void cancel_timer(std::string name) { timers_.push_back({std::move(name)}); }

    /// Hands an event to the consumer of this name: see basic_entities::async_receive.
    void publish(std::string consumer, Event event)
    {
        events_.push_back({std::move(consumer), std::move(event)});
    }

    /// Deletes this entity with its timers, once `apply` has returned. Its messages and events still
    /// arrive. A later command finds a new entity.
    void erase() noexcept { is_erased_ = true; }

private:
    template <class, class, class>
    friend class detail::entity_state;

    struct message {
        std::string key;
        Command command;
    };
    struct timer_change {
        std::string name;
        command_time due{};
        std::optional<Command> command{}; ///< Nothing cancels the timer.
    };
    struct published {
        std::string consumer;
        Event event;
    };

    entity_context(std::string const& key, std::optional<std::string_view> sender, command_time now,
                   std::uint8_t version)
        : key_(key), sender_(sender), now_(now), version_(version)
    {
    }

    std::string const& key_;
    std::optional<std::string_view> sender_;
    command_time now_;
    std::uint8_t version_;
    bool is_erased_ = false;
    std::vector<message> messages_;
    std::vector<timer_change> timers_;
    std::vector<published> events_;
};

} // namespace perdure

#endif

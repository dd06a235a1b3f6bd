// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_ENTITIES_HPP
#define PERDURE_ENTITIES_ENTITIES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/entities/context.hpp>
#include <perdure/entities/dead_letter.hpp>
#include <perdure/entities/detail/entity_driver.hpp>
#include <perdure/entities/detail/entity_state.hpp>
#include <perdure/entities/detail/shard_calls.hpp>
#include <perdure/entities/entity_ref.hpp>
#include <perdure/entities/event.hpp>
#include <perdure/entities/options.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

template <class Entity, class Command, class Event, class World, template <class...> class Kept>
using entities_base =
    Kept<entity_state<Entity, Command, Event>,
         typename entity_state<Entity, Command, Event>::command, World,
         archive_command_codec<typename entity_state<Entity, Command, Event>::command>>;

/// The options and the engine of a durable, replicated or sharded state.
template <class... Types>
auto parts_of(basic_durable<Types...> const*) -> std::pair<durable_options, state_engine*>;
template <class... Types>
auto parts_of(basic_replicated<Types...> const*) -> std::pair<replicated_options, state_engine*>;
template <class... Types>
auto parts_of(basic_sharded<Types...> const*) -> std::pair<sharded_options, sharded_engine*>;

} // namespace detail

/** One object for each key, with messages, timers and events that take effect once. Use it as
 *  durable_entities, replicated_entities or sharded_entities.
 *
 *      perdure::sharded_entities<account, command> bank(io, options);
 *      co_await bank.async_open();
 *      co_await bank["ann"].async_execute(pay{"bob", 100});
 *
 *  It is the durable, replicated or sharded state that it runs on. So it opens, closes, is backed up
 *  and reports its problems as that state does.
 *
 *  | the entity has            | meaning                                                             |
 *  |---------------------------|---------------------------------------------------------------------|
 *  | `Entity()`, and a move    | A copy must share nothing that a command changes. So an aggregate with pointers is copied through `serialize`, and so is a class without a copy constructor. |
 *  | `apply(c)`, or `apply(c, entity_context<Command, Event>&)` | One for each kind of command, with any result. It is deterministic, as for a state_machine. |
 *  | `serialize`               | It is saved, and changes by class versions.                         |
 *  | `noexcept` on `apply`, or `apply_is_strong` | Optional. Without them, the entity is copied before each command, to take back one that throws. |
 *  | `apply_version`, `queries`, `state_digest`, `compares_commands`, `views_are_constant` | Optional, as for a state_machine. The version is the last parameter of `apply`, or entity_context::apply_version. |
 *
 *  @tparam Command     one kind of command, or a std::variant of several
 *  @tparam Event       the type of the events that entities publish
 *  @par Memory         each entity takes about 70 bytes besides its own, and a timer 130 besides its
 *                      command. Keys of over 15 bytes add their length.
 *  @par Thread safety  async_ functions and `[]`: any thread. All others, and destruction: on its
 *                      executor, which must be a strand if several threads run the loop.
 */
template <class Entity, class Command, class Event, class World, template <class...> class Kept>
class basic_entities : public detail::entities_base<Entity, Command, Event, World, Kept> {
    using state_type = detail::entity_state<Entity, Command, Event>;
    using base = detail::entities_base<Entity, Command, Event, World, Kept>;
    using parts = decltype(detail::parts_of(static_cast<base const*>(nullptr)));
    using engine_type = std::remove_pointer_t<typename parts::second_type>;
    using driver = detail::entity_driver<state_type, engine_type>;

public:
    /// durable_options, replicated_options or sharded_options.
    using options_type = typename parts::first_type;
    /// A message or timer that has thrown.
    using dead_letter_type = typename state_type::letter;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_entities(Source&& source, options_type options, entity_options const& own = {})
        : base(source, checked(std::move(options))),
          driver_(std::make_shared<driver>(detail::erase_source<World>(source), calls(), own))
    {
        detail::option_check{"entity_options::"}(own.waiting_max != 0, "waiting_max", "0",
                                                 "at least 1 is needed to send anything");
        if constexpr (std::derived_from<base, group_member>)
            driver_->begin(this->group());
        else
            driver_->begin(nullptr);
    }

    /// The entity of this key, which takes the calls.
    entity_ref<state_type, engine_type> operator[](std::string_view key) const
    {
        return {calls(), std::string(key)};
    }

    /** Lists one page of the existing keys, in the order of their bytes. For the next page, pass the
     *  last key as key_page::after. A page that is not full is the last one.
     *
     *  @par Completion signature        void(error_code, std::vector<std::string>)
     *  @par Errors                      those of a query of any shard.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     *  @par Complexity                  each shard answers with up to a page, at its own moment.
     */
    template <asio::completion_token_for<void(error_code, std::vector<std::string>)> Token =
                  asio::deferred_t>
    [[nodiscard]] auto async_list(key_page const& page = {}, Token&& token = {}) const
    {
        return detail::ask_all_shards<state_type, std::string>(
            calls(),
            detail::encoded_query<state_type>(&state_type::list, page.prefix, page.after,
                                              page.size),
            page.size, std::identity(), std::forward<Token>(token));
    }

    /** Waits for the next events of a consumer: see entity_context::publish.
     *
     *  Events arrive at least once, and in order for each key. They arrive in the process that leads
     *  their shard, so receive them on every node or member. Concurrent calls get different shards.
     *
     *  @par Completion signature        void(error_code, event_batch<Event>)
     *  @par Errors                      closed, or the error that has stopped the state.
     *                                   invalid_argument: this process is a client.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and loses nothing.
     */
    template <
        asio::completion_token_for<void(error_code, event_batch<Event>)> Token = asio::deferred_t>
    [[nodiscard]] auto async_receive(std::string_view consumer, Token&& token = {})
    {
        return detail::ask<event_batch<Event>>(
            driver_.shared(),
            [name = std::string(consumer)](driver& d, auto who) {
                d.receive(name, std::move(who));
            },
            std::forward<Token>(token));
    }

    /// Reads up to 100 dead letters of all shards. It fails and is cancelled like async_list.
    template <asio::completion_token_for<void(error_code, std::vector<dead_letter_type>)> Token =
                  asio::deferred_t>
    [[nodiscard]] auto async_dead_letters(Token&& token = {}) const
    {
        constexpr std::uint32_t size = 100;
        return detail::ask_all_shards<state_type, dead_letter_type>(
            calls(), detail::encoded_query<state_type>(&state_type::dead_letters, size), size,
            &dead_letter_type::id, std::forward<Token>(token));
    }

    /** Removes a dead letter, and sends its command again. If that throws again, it has a new id.
     *
     *  @par Completion signature        void(error_code, bool): false if the letter was gone already
     *  @par Errors                      those of a command. A retry is safe.
     *  @par Per-operation cancellation  terminal, partial: the wait ends, and the command continues.
     */
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_repeat(dead_letter_type const& letter, Token&& token = {})
    {
        return order(letter, true, std::forward<Token>(token));
    }
    /// Only removes it. It completes and fails like async_repeat.
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_drop(dead_letter_type const& letter, Token&& token = {})
    {
        return order(letter, false, std::forward<Token>(token));
    }

    /// @cond
    // A call names its entity, as in bank[key].async_execute(command).
    void async_execute(auto&&...) = delete;
    void async_execute_once(auto&&...) = delete;
    void async_query(auto&&...) = delete;
    void async_query_all(auto&&...) = delete;
    /// @endcond

private:
    static options_type checked(options_type options)
    {
        bool accepts = false;
        if constexpr (std::is_same_v<options_type, durable_options>)
            accepts = options.accepts_changed_results;
        else
            accepts = options.storage.accepts_changed_results;
        detail::option_check{"durable_options::"}(
            !accepts, "accepts_changed_results", "true",
            "another replay of entities would repeat or lose messages; raise apply_version, and "
            "keep the old code");
        return options;
    }

    std::shared_ptr<engine_type> const& calls() const noexcept
    {
        if constexpr (std::is_same_v<engine_type, detail::sharded_engine>)
            return engine_of(static_cast<base const&>(*this));
        else
            return this->engine();
    }

    template <class Token>
    auto order(dead_letter_type const& letter, bool repeats, Token&& token)
    {
        return detail::execute_entity_command<state_type, 2, bool>(
            calls(), letter.has_arrived ? letter.key : letter.sender, nullptr,
            {{}, letter.id, repeats}, std::forward<Token>(token));
    }

    detail::owned_engine<driver> driver_;
};

/// Entities on one machine's disk.
template <class Entity, class Command, class Event = std::string, class World = system_world>
using durable_entities = basic_entities<Entity, Command, Event, World, basic_durable>;
/// Entities in a group, whose members each have all of them.
template <class Entity, class Command, class Event = std::string, class World = system_world>
using replicated_entities = basic_entities<Entity, Command, Event, World, basic_replicated>;
/// Entities that spread over the nodes of a cluster.
template <class Entity, class Command, class Event = std::string, class World = system_world>
using sharded_entities = basic_entities<Entity, Command, Event, World, basic_sharded>;

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif

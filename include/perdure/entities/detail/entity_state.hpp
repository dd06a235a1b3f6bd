// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_ENTITY_STATE_HPP
#define PERDURE_ENTITIES_DETAIL_ENTITY_STATE_HPP

#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/listed_queries.hpp>
#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/durable/detail/declarations.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/host.hpp>
#include <perdure/durable/shard_keys.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/entities/context.hpp>
#include <perdure/entities/detail/deep_copy.hpp>
#include <perdure/entities/detail/entity_commands.hpp>
#include <perdure/entities/detail/entity_tables.hpp>
#include <perdure/error.hpp>

#include <boost/mp11/algorithm.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <new>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace perdure::detail {

/// How an entity takes one kind of command.
template <class Entity, class Context, class Alternative>
struct entity_apply {
    static constexpr bool takes_context =
        requires(Entity& e, Alternative const& a, Context& c) { e.apply(a, c); };
    static constexpr bool exists =
        takes_context || requires(Entity& e, Alternative const& a) { e.apply(a); };
    static_assert(exists,
                  "the entity needs a member apply(c) or apply(c, context) for each kind of "
                  "command. The context is an entity_context<Command, Event>&, with the same "
                  "Command and Event as the entities");
    static constexpr bool is_strong =
        strong_apply<Entity> ||
        (takes_context ? requires(Entity& e, Alternative const& a, Context& c) {
            {
                e.apply(a, c)
            } noexcept;
        } : requires(Entity& e, Alternative const& a) {
            {
                e.apply(a)
            } noexcept;
        });

    static auto call(Entity& e, Alternative const& a, [[maybe_unused]] Context& c)
    {
        // A state's `apply` has the version as its last parameter, whose default a replay must not get.
        constexpr bool has_versions = apply_version_of<Entity> != 1;
        if constexpr (has_versions && requires { e.apply(a, c, c.apply_version()); })
            return e.apply(a, c, c.apply_version());
        else if constexpr (takes_context)
            return e.apply(a, c);
        else if constexpr (has_versions && requires { e.apply(a, c.apply_version()); })
            return e.apply(a, c.apply_version());
        else if constexpr (exists)
            return e.apply(a);
    }
    using result = decltype(call(std::declval<Entity&>(), std::declval<Alternative const&>(),
                                 std::declval<Context&>()));
    using stored_result = std::conditional_t<std::is_void_v<result>, std::monostate, result>;
};

/* The entities of one shard, as a state of the engine. It only decides; an entity_driver reads its
 * queues and timers, and gives it the commands that follow from them.
 *
 * A message waits in its sender's shard until the receiver's has acknowledged it. Numbers ascend, and a
 * delivery leaves none out. So the receiver tells repetitions by one number for each shard.
 *
 * Invariants:
 *   1. a call that throws has changed nothing. Nothing else throws, apart from std::bad_alloc;
 *   2. the logical clock never has the same value twice, not even after a loss of commands.
 */
template <class Entity, class Command, class Event>
class entity_state {
    static_assert(std::default_initializable<Entity> && std::movable<Entity>,
                  "an entity needs a default constructor, and a move constructor and assignment");
    static_assert(std::copyable<Command> && std::copyable<Event>,
                  "the commands and events of entities must be copyable, because they may be sent "
                  "again");
    static_assert(!has_previous_version<Entity> && !has_previous_version<Command>,
                  "entities and their commands change by class versions, not by previous_version");

public:
    using entity = Entity;
    using event = Event;
    using variant = as_variant<Command>;
    using command = typename entity_command_of<variant>::type;
    using context = entity_context<Command, Event>;
    using tables_type = entity_tables<Entity, variant, Event>;
    using letter = dead_letter<variant>;
    template <class Alternative>
    using apply_of = entity_apply<Entity, context, Alternative>;

    template <class... Alternatives>
    static auto result_for(std::variant<Alternatives...>*)
        -> entity_result<typename apply_of<Alternatives>::stored_result...>;
    using result = decltype(result_for(static_cast<variant*>(nullptr)));

    entity_state() { require_public_declarations<Entity>(); }

    tables_type const& tables() const noexcept { return t_; }

    // -- for the engine: see state_machine

    using wrapped_state = Entity;
    static constexpr bool exactly_once = true, apply_is_strong = true;
    static constexpr bool views_are_constant = true; // Each call checks its own result.
    static constexpr bool compares_commands = !requires { requires !Entity::compares_commands; };
    static constexpr std::uint8_t apply_version = apply_version_of<Entity>;

    result apply(command const& c, apply_info const& info)
    {
        return std::visit([&](auto const& one) { return this->perform(one, info); }, c);
    }
    static void stamp_time(command& c, command_time time)
    {
        std::visit([time](auto& one) { one.time = time; }, c);
    }
    std::uint64_t state_digest() const
        requires requires(Entity const& e) { e.state_digest(); }
    {
        return t_.digest;
    }

    auto view() const { return typename tables_type::generator(t_); }
    void load_slices(portable_iarchive& archive)
    {
        t_ = {};
        t_.load(archive);
    }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if constexpr (std::is_same_v<Archive, portable_iarchive>)
            load_slices(archive);
        else if constexpr (std::is_same_v<Archive, portable_oarchive>)
            for (auto save_next = view(); save_next(archive);) {
            }
    }

    /// The shard continues from a copy that lacks commands, whose numbers the others may have seen.
    friend void raise_fencing_tokens(entity_state& s, std::uint64_t) { s.t_.clock += epoch; }

    // -- queries

    /// A new entity stands in for one that does not exist.
    template <class F>
    auto read(std::string const& key, F&& f) const
    {
        auto const* const found = t_.entities.find(key);
        return found ? f(found->value) : f(static_cast<Entity const&>(Entity()));
    }
    /// The bytes of an entity, or of the result of a query that it lists. Nothing for an unknown entity.
    using answer = std::optional<std::vector<std::byte>>;
    /// @param known  the classes of a caller that cannot read the newest versions
    answer copy(std::string const& key, known_classes const& known) const
    {
        auto const* const found = t_.entities.find(key);
        if (!found)
            return std::nullopt;
        class_versions readers;
        for (auto const& [name, version] : known)
            readers.push_back({name, version});
        memory_sink out;
        context_of(out).readers = readers.empty() ? nullptr : &readers;
        portable_codec{}.encode(found->value, out);
        return out.release();
    }
    answer ask(std::string const& key, std::uint32_t number,
               std::vector<std::byte> const& arguments) const
    {
        memory_source in(arguments);
        memory_sink out;
        if constexpr (has_queries<Entity>)
            if (read(key,
                     [&](Entity const& e) { return detail::answer_query(e, number, in, out); }))
                return out.release();
        throw boost::system::system_error(errc::unsupported_version);
    }
    std::vector<std::string> list(std::string const& prefix,
                                  std::optional<std::string> const& after, std::uint32_t size) const
    {
        std::vector<std::string> keys;
        auto const first = t_.entities.lower_bound(after ? (std::max)(*after, prefix) : prefix);
        t_.entities.visit(first, [&](auto const& e) {
            if (keys.size() == size || !e->key.starts_with(prefix))
                return false;
            if (e->key != after)
                keys.push_back(e->key);
            return true;
        });
        return keys;
    }
    std::vector<letter> dead_letters(std::uint32_t size) const
    {
        std::vector<letter> some;
        t_.letters.visit(
            {}, [&](auto const& l) { return some.size() != size && (some.push_back(*l), true); });
        return some;
    }
    static constexpr std::tuple queries{&entity_state::copy, &entity_state::ask,
                                        &entity_state::list, &entity_state::dead_letters};

    // -- for a restore: see restore_shards

    std::uint64_t logical_clock() const noexcept { return t_.clock; }
    std::span<std::uint64_t const> heard_clocks() const noexcept { return t_.heard; }
    static bool keeps_key(std::string_view idempotency_key, shard_keys const& keys)
    {
        return keys.contains(entity_of_idempotency_key(idempotency_key));
    }

    void adopt(entity_state const& old_state, shard_keys const& old_keys, shard_keys const& keys)
    {
        auto const& old = old_state.t_;
        t_.clock = (std::max)(t_.clock, old.clock);
        t_.time = (std::max)(t_.time, old.time);
        t_.waiting_max = old.waiting_max;
        adoption_.received.push_back(old.received);
        auto const common = std::gcd(old_keys.shards(), keys.shards());
        if (old_keys.shard() % common != keys.shard() % common) // They have no key in common.
            return;
        auto const take = [&keys](auto const& table, auto const& key_of, auto const& add) {
            table.visit({}, [&](auto const& e) {
                if (keys.contains(key_of(*e)))
                    add(e);
                return true;
            });
        };
        auto const own_key = [](auto const& e) -> auto& { return e.key; };
        auto const keep = [this](auto const& e) { t_.add(e); };
        take(old.entities, own_key, keep);
        take(old.timers, own_key, keep);
        take(
            old.letters, [](letter const& l) -> auto& { return l.has_arrived ? l.key : l.sender; },
            keep);
        take(
            old.events, [](auto const& e) -> auto& { return e.event.key; },
            [this](auto e) {
                e.edit().number = ++t_.clock;
                t_.add(std::move(e));
            });
        // They stay with their sender, whose later messages must follow them. But a dead letter that
        // was repeated waits in its receiver's shard.
        take(
            old.messages,
            [&](auto const& m) -> auto& { return old_keys.contains(m.sender) ? m.sender : m.key; },
            [&](auto const& m) { adoption_.messages.emplace_back(old_keys.shard(), m); });
    }
    void adopted(shard_keys const& keys)
    {
        t_.clock += epoch;
        auto const old = std::exchange(adoption_, {});
        for (auto const& [from, m] : old.messages)
            if (auto const& received = *old.received.at(m->shard);
                from >= received.size() || received[from] < m->number)
                send(m->sender, m->key, m->command, keys);
    }

private:
    /// More than the logical clock has risen in any commands that were lost.
    static constexpr std::uint64_t epoch = std::uint64_t{1} << 40;
    /// So that one command takes little time. The driver then gives the next one.
    static constexpr int timers_a_command = 256;

    struct adoption {
        std::vector<cow<std::vector<std::uint64_t>>> received; ///< By old shard.
        std::vector<std::pair<std::uint32_t, cow<entity_message<variant>>>> messages;
    };

    template <std::size_t Index>
    static result result_at(auto value)
    {
        return {decltype(result::value)(std::in_place_index<Index>, std::move(value))};
    }
    entity_receipt receipt() const { return {t_.clock, t_.letters.size()}; }
    void advance(command_time time)
    {
        t_.time = (std::max)(t_.time, time);
        ++t_.clock;
    }
    /// With the time, it differs from the ids of a history that a restore has left.
    std::string next_id(shard_keys const& keys)
    {
        return std::to_string(keys.shard()) + '-' +
               std::to_string(t_.time.time_since_epoch().count()) + '-' +
               std::to_string(++t_.clock);
    }
    static std::uint64_t& of_shard(std::vector<std::uint64_t>& all, std::uint32_t shard)
    {
        all.resize(std::max<std::size_t>(all.size(), shard + 1));
        return all[shard];
    }
    void hear(std::uint32_t shard, std::uint64_t clock)
    {
        auto& known = of_shard(t_.heard, shard);
        known = (std::max)(known, clock);
    }

    // -- commands

    template <class Alternative>
    result perform(entity_call<Alternative> const& c, apply_info const& info)
    {
        constexpr auto index = boost::mp11::mp_find<command, entity_call<Alternative>>::value;
        context actions(c.key, std::nullopt, (std::max)(t_.time, c.time), info.version);
        return result_at<index>(run(c.command, actions, info.keys));
    }

    result perform(entity_delivery<variant> const& d, apply_info const& info)
    {
        if (d.from >= info.keys.shards())
            throw boost::system::system_error(errc::malformed);
        advance(d.time);
        for (auto const& m : d.messages) {
            auto& received = of_shard(t_.received.edit(), d.from);
            if (m.number <= received)
                continue;
            received = m.number;
            hear(d.from, m.number);
            deliver(m.sender, m.key, m.command, info);
        }
        return result_at<0>(receipt());
    }

    result perform(entity_upkeep const& u, apply_info const& info)
    {
        advance(u.time);
        t_.waiting_max = u.waiting_max.value_or(t_.waiting_max);
        for (auto const& lost : u.undeliverable)
            if (auto const* const m = t_.messages.find({lost.shard, lost.number})) {
                t_.add(cow(
                    letter{next_id(info.keys), m->sender, m->key, m->command, lost.reason, false}));
                t_.remove_messages(lost.shard, lost.number, lost.number);
            }
        for (auto const& a : u.delivered)
            if (a.shard < info.keys.shards()) {
                t_.remove_messages(a.shard, 0, a.number);
                hear(a.shard, a.clock);
            }
        for (auto const& [consumer, last] : u.consumed)
            t_.remove_events(consumer, last);
        // The command's own time counts, because an earlier one may have come from a fast clock.
        for (int n = 0; n != timers_a_command; ++n) {
            auto const* const first = t_.timers_by_time.at({});
            if (!first || (*first)->due > u.time)
                break;
            auto const timer = *first;
            t_.remove_timers(timer->key, timer->name);
            deliver(timer->key, timer->key, detail::deep_copy(timer->command), info);
        }
        return result_at<1>(receipt());
    }

    result perform(letter_order const& order, apply_info const& info)
    {
        advance(order.time);
        if (auto const* const l = t_.letters.find(order.id); l && order.repeats)
            send(l->sender, l->key, l->command, info.keys);
        return result_at<2>(t_.letters.erase(order.id));
    }

    /// Applies a message or a timer, for which nobody waits.
    void deliver(std::string const& sender, std::string const& key, variant const& c,
                 apply_info const& info)
    {
        context actions(key, sender, t_.time, info.version);
        try {
            std::visit(
                [&](auto const& one) { static_cast<void>(this->run(one, actions, info.keys)); }, c);
        } catch (std::bad_alloc const&) {
            throw;
        } catch (...) {
            t_.add(
                cow(letter{next_id(info.keys), sender, key, c, text_of(std::current_exception())}));
        }
    }

    /// Applies a command to its entity, and then its actions. After an exception, nothing has changed.
    template <class Alternative>
    auto run(Alternative const& c, context& actions, shard_keys const& keys)
    {
        using how = apply_of<Alternative>;
        auto const place = t_.entities.lower_bound(actions.key());
        bool const exists = t_.entities.has_key(place, actions.key());
        bool const may_be_refused = how::takes_context && !actions.sender() &&
                                    t_.messages.size() + t_.events.size() >= t_.waiting_max;
        std::optional<Entity> fresh, before;
        auto& e = exists ? t_.entities.edit(place).value : fresh.emplace();
        auto const old_digest = exists ? digest_of(e) : 0;
        if (exists && (may_be_refused || !how::is_strong))
            before.emplace(detail::deep_copy(e));
        typename how::stored_result outcome{};
        try {
            if constexpr (std::is_void_v<typename how::result>)
                how::call(e, c, actions);
            else
                outcome = how::call(e, c, actions);
            if (may_be_refused && meets_full_queue(actions, keys))
                throw boost::system::system_error(overloaded_by(command_limit::waiting_messages));
        } catch (...) {
            if (before)
                e = std::move(*before);
            throw;
        }
        t_.digest += (actions.is_erased_ ? 0 : digest_of(e)) - old_digest;
        if (!exists && !actions.is_erased_)
            t_.entities.insert(place, cow(keyed_entity<Entity>{actions.key(), std::move(e)}));
        advance(actions.now());
        act(actions, keys);
        return outcome;
    }

    bool meets_full_queue(context const& actions, shard_keys const& keys) const
    {
        auto const is_full = [this](auto const& queues, auto const& name) {
            auto const queue = queues.find(name);
            return queue != queues.end() && queue->second.size >= t_.waiting_max;
        };
        return std::ranges::any_of(actions.messages_,
                                   [&](auto const& m) {
                                       return is_full(t_.message_queues, keys.shard_of(m.key));
                                   }) ||
               std::ranges::any_of(actions.events_, [&](auto const& e) {
                   return is_full(t_.event_queues, e.consumer);
               });
    }

    void act(context& actions, shard_keys const& keys)
    {
        auto const& key = actions.key();
        for (auto& m : actions.messages_)
            send(key, std::move(m.key), detail::unshared(m.command), keys);
        for (auto& e : actions.events_) {
            auto id = next_id(keys);
            t_.add(cow(queued_event<Event>{
                std::move(e.consumer), t_.clock, {std::move(id), key, detail::unshared(e.event)}}));
        }
        for (auto& timer : actions.timers_) {
            t_.remove_timers(key, timer.name);
            if (timer.command)
                t_.add(cow(entity_timer<variant>{key, std::move(timer.name), timer.due,
                                                 detail::unshared(*timer.command)}));
        }
        if (actions.is_erased_) {
            t_.remove_timers(key, std::nullopt);
            t_.entities.erase(key);
        }
    }

    void send(std::string const& sender, std::string key, variant c, shard_keys const& keys)
    {
        auto const shard = keys.shard_of(key);
        t_.add(
            cow(entity_message<variant>{shard, ++t_.clock, sender, std::move(key), std::move(c)}));
    }

    tables_type t_;
    adoption adoption_; ///< Between the first adopt() and adopted().
};

} // namespace perdure::detail

#endif

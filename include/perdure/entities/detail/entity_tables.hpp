// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_ENTITY_TABLES_HPP
#define PERDURE_ENTITIES_DETAIL_ENTITY_TABLES_HPP

#include <perdure/durable/detail/state_of.hpp>
#include <perdure/durable/host.hpp>
#include <perdure/entities/dead_letter.hpp>
#include <perdure/entities/detail/cow_set.hpp>
#include <perdure/entities/detail/deep_copy.hpp>
#include <perdure/entities/detail/entity_commands.hpp>
#include <perdure/entities/event.hpp>
#include <perdure/entities/options.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

template <class Entity>
struct keyed_entity {
    std::string key{};
    Entity value{};

    void serialize(auto& archive, unsigned) { archive& key& value; }
    friend keyed_entity cow_copy(keyed_entity const& e)
    {
        return {e.key, detail::deep_copy(e.value)};
    }
};

template <class Variant>
struct entity_timer {
    std::string key{}, name{};
    command_time due{};
    Variant command{};

    void serialize(auto& archive, unsigned) { archive& key& name& due& command; }
};

template <class Event>
struct queued_event {
    std::string consumer{};
    std::uint64_t number = 0; ///< The shard's logical clock.
    entity_event<Event> event{};

    void serialize(auto& archive, unsigned) { archive& consumer& number& event; }
};

/// The messages that wait for one shard, or the events for one consumer.
struct queue_extent {
    std::size_t size = 0;
    std::uint64_t last = 0; ///< No element has a higher number.
};

/* All data of one shard of entities, and its bytes: docs/formats/entities.md. A copy is a view.
 *
 * Invariants:
 *   1. `timers` and `timers_by_time` have the same elements;
 *   2. the extents count the messages and events, and none is empty;
 *   3. no message or event has a number above `clock`.
 */
template <class Entity, class Variant, class Event>
struct entity_tables {
    using view = std::string_view;
    using entity = keyed_entity<Entity>;
    using timer = entity_timer<Variant>;
    using message = entity_message<Variant>;
    using event = queued_event<Event>;
    using letter = dead_letter<Variant>;

    struct key_of {
        view operator()(entity const& e) const noexcept { return e.key; }
        std::pair<view, view> operator()(timer const& t) const noexcept { return {t.key, t.name}; }
        auto operator()(message const& m) const noexcept { return std::pair(m.shard, m.number); }
        auto operator()(event const& e) const noexcept
        {
            return std::pair(view(e.consumer), e.number);
        }
        view operator()(letter const& l) const noexcept { return l.id; }
    };
    struct time_of {
        std::tuple<command_time, view, view> operator()(timer const& t) const noexcept
        {
            return {t.due, t.key, t.name};
        }
    };

    std::uint64_t clock = 0; ///< The logical clock.
    command_time time{};     ///< Of the last command.
    std::uint32_t waiting_max = entity_options().waiting_max;
    /// By shard: the number of its last message that has arrived here.
    cow<std::vector<std::uint64_t>> received;
    /// By shard: the highest logical clock that a message or an acknowledgement has shown.
    std::vector<std::uint64_t> heard;
    cow_set<entity, key_of> entities;
    cow_set<timer, key_of> timers;
    cow_set<message, key_of> messages;
    cow_set<event, key_of> events;
    cow_set<letter, key_of> letters;

    // A load rebuilds these.
    cow_set<timer, time_of> timers_by_time;
    std::map<std::uint32_t, queue_extent> message_queues;
    std::map<std::string, queue_extent> event_queues;
    std::uint64_t digest = 0; ///< The sum of the entities' own.

    // -- changes. add() returns false if the table has that key already.

    bool add(cow<entity> e)
    {
        digest += digest_of(e->value);
        return entities.insert(std::move(e));
    }
    bool add(cow<timer> t) { return timers.insert(t) && timers_by_time.insert(std::move(t)); }
    bool add(cow<message> m)
    {
        return extend(message_queues[m->shard], m->number) && messages.insert(std::move(m));
    }
    bool add(cow<event> e)
    {
        return extend(event_queues[e->consumer], e->number) && events.insert(std::move(e));
    }
    bool add(cow<letter> l) { return letters.insert(std::move(l)); }

    /// Removes the timer of this name, or without one, all timers of the entity.
    void remove_timers(view key, std::optional<view> name)
    {
        auto const is_due = [&](timer const& t) {
            return t.key == key && (!name || t.name == name);
        };
        std::pair const first(key, name.value_or(view()));
        timers.visit(timers.lower_bound(first), [&](cow<timer> const& t) {
            return is_due(*t) && timers_by_time.erase(time_of()(*t));
        });
        timers.erase_while(first, is_due);
    }
    /// Removes the messages for a shard with these numbers, both included.
    void remove_messages(std::uint32_t shard, std::uint64_t first, std::uint64_t last)
    {
        shorten(message_queues, shard, messages.erase_while({shard, first}, [&](message const& m) {
            return m.shard == shard && m.number <= last;
        }));
    }
    void remove_events(std::string const& consumer, std::uint64_t last)
    {
        shorten(event_queues, consumer, events.erase_while({consumer, 0}, [&](event const& e) {
            return e.consumer == consumer && e.number <= last;
        }));
    }

    // -- saving and loading

    /// Saves one element in each call: see slice_generator.
    class generator {
    public:
        explicit generator(entity_tables tables) : tables_(std::move(tables)) {}

        bool operator()(auto& archive)
        {
            auto const& t = tables_;
            switch (section_) {
            case 0:
                archive << format << t.clock << t.time << t.waiting_max << *t.received << t.heard;
                ++section_;
                return true;
            case 1:
                return save_next(archive, t.entities);
            case 2:
                return save_next(archive, t.timers);
            case 3:
                return save_next(archive, t.messages);
            case 4:
                return save_next(archive, t.events);
            case 5:
                return save_next(archive, t.letters);
            default:
                return false;
            }
        }

    private:
        bool save_next(auto& archive, auto const& table)
        {
            auto const* const element = table.at(next_);
            bool const has_more = element != nullptr;
            archive << has_more;
            if (has_more)
                archive << **element;
            else
                ++section_;
            next_ = has_more ? table.next(next_) : cow_place();
            return true;
        }

        entity_tables tables_;
        int section_ = 0;
        cow_place next_;
    };

    /// Fills empty tables. A load that only proves a snapshot keeps no element, and so needs no memory.
    void load(portable_iarchive& archive)
    {
        std::uint16_t stored = 0;
        archive >> stored;
        if (stored != format)
            throw_archive_error(errc::unsupported_version,
                                "a newer perdure has saved these entities");
        archive >> clock >> time >> waiting_max >> received.edit() >> heard;
        load_table<entity>(archive);
        load_table<timer>(archive);
        load_table<message>(archive);
        load_table<event>(archive);
        load_table<letter>(archive);
    }

private:
    static constexpr std::uint16_t format = 1;

    bool extend(queue_extent& queue, std::uint64_t number) const
    {
        ++queue.size;
        return std::exchange(queue.last, number) < number && number <= clock;
    }
    static void shorten(auto& queues, auto const& name, std::size_t by)
    {
        if (by == 0)
            return;
        auto& size = queues.at(name).size;
        size -= by;
        if (size == 0)
            queues.erase(name);
    }

    template <class T>
    void load_table(portable_iarchive& archive)
    {
        auto const& load = source_context_of(archive);
        for (bool has_more = true; archive >> has_more, has_more;) {
            cow<T> element;
            archive >> element.edit();
            if (load.is_discarded)
                watch_part_of_copy(load.original, *element);
            else if (!add(std::move(element)))
                throw_archive_error(errc::malformed,
                                    "the tables of entities contradict themselves");
        }
    }

    /// The check for forgotten members compares the saved state with the loaded one.
    static void watch_part_of_copy(member_watch* original, auto const& element)
    {
        if (!original || !original->has_doubts())
            return;
        discarding_sink sink;
        context_of(sink).members = original;
        original->begin_copy();
        portable_oarchive again(sink);
        again << element;
    }
};

} // namespace perdure::detail

#endif

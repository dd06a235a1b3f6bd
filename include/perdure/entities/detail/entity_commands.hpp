// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_ENTITY_COMMANDS_HPP
#define PERDURE_ENTITIES_DETAIL_ENTITY_COMMANDS_HPP

#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/host.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

// The commands of an entity_state, and their results: docs/formats/entities.md.

namespace perdure::detail {

/// A program that adds a second kind of command then keeps its stored bytes.
template <class Command>
using as_variant = std::conditional_t<is_variant<Command>, Command, std::variant<Command>>;

/// The class_versions of a caller, as a query carries them.
using known_classes = std::vector<std::pair<std::string, std::uint32_t>>;

template <class Variant>
struct entity_message {
    std::uint32_t shard = 0;  ///< Of `key`.
    std::uint64_t number = 0; ///< The logical clock of the sender's shard.
    std::string sender{}, key{};
    Variant command{};

    void serialize(auto& archive, unsigned) { archive& shard& number& sender& key& command; }
};

/// The oldest messages from one shard to another. It may come again, or overlap with earlier ones.
template <class Variant>
struct entity_delivery {
    command_time time{};
    std::uint32_t from = 0;
    std::vector<entity_message<Variant>> messages{};

    void serialize(auto& archive, unsigned) { archive& time& from& messages; }
};

/// A shard has got all messages up to a number, and then had this logical clock.
struct message_acknowledgement {
    std::uint32_t shard = 0;
    std::uint64_t number = 0, clock = 0;

    void serialize(auto& archive, unsigned) { archive& shard& number& clock; }
};

struct undeliverable_message {
    std::uint32_t shard = 0;
    std::uint64_t number = 0;
    std::string reason{};

    void serialize(auto& archive, unsigned) { archive& shard& number& reason; }
};

/// All that a leader logs for its own shard. It also fires the timers that are due. A repetition is harmless.
struct entity_upkeep {
    command_time time{};
    std::vector<undeliverable_message> undeliverable{};
    std::vector<message_acknowledgement> delivered{};
    std::vector<std::pair<std::string, std::uint64_t>> consumed{}; ///< Each consumer's last number.
    std::optional<std::uint32_t> waiting_max{};

    void serialize(auto& archive, unsigned)
    {
        archive& time& undeliverable& delivered& consumed& waiting_max;
    }
};

/// An operator sends a dead letter again, or drops it.
struct letter_order {
    command_time time{};
    std::string id{};
    bool repeats = false;

    void serialize(auto& archive, unsigned) { archive& time& id& repeats; }
};

/// A command from outside.
template <class Alternative>
struct entity_call {
    command_time time{};
    std::string key{};
    Alternative command{};

    void serialize(auto& archive, unsigned) { archive& time& key& command; }
};

/// The result of a delivery or an upkeep. A replay in which other commands throw shows in it.
struct entity_receipt {
    std::uint64_t clock = 0;
    std::uint64_t dead_letters = 0; ///< All that the shard has now.

    void serialize(auto& archive, unsigned) { archive& clock& dead_letters; }
};

/// The number of alternatives before those of the program.
inline constexpr std::size_t own_entity_commands = 3;

/// The program's alternatives stand in the engine's own variant. So the engine notices if one moves, or
/// if another member lacks it.
template <class Variant>
struct entity_command_of;
template <class... Alternatives>
struct entity_command_of<std::variant<Alternatives...>> {
    using type = std::variant<entity_delivery<std::variant<Alternatives...>>, entity_upkeep,
                              letter_order, entity_call<Alternatives>...>;
};

/// Lets the codec hold back a delivery from a group that cannot read one of its messages.
template <class Variant, class... Others>
std::size_t highest_alternative_in(std::variant<entity_delivery<Variant>, Others...> const& command)
{
    auto highest = command.index();
    if (auto const* const delivery = std::get_if<0>(&command))
        for (auto const& m : delivery->messages)
            highest = (std::max)(highest, own_entity_commands + m.command.index());
    return highest;
}

/// `value` has the index of its command.
template <class... Results>
struct entity_result {
    std::variant<entity_receipt, entity_receipt, bool, Results...> value{};

    void serialize(auto& archive, unsigned) { archive& value; }

    friend plain_result plain_part_of(entity_result const& r)
    {
        return std::visit(
            []<class T>(T const& v) {
                if constexpr (std::is_same_v<T, entity_receipt>)
                    return plain_result{.number = v.clock ^ v.dead_letters << 48};
                else
                    return detail::plain_result_of(v);
            },
            r.value);
    }
};

/// The engine's idempotency key for one of an entity. It is refused if it is empty or too long.
inline std::string entity_idempotency_key(std::string_view entity, std::string_view key)
{
    if (key.empty())
        return {};
    std::string text(1, static_cast<char>(entity.size()));
    // The space lets a later_attempt find the key of a workflow's step.
    return text.append(entity).append(1, ' ').append(key);
}
inline std::string_view entity_of_idempotency_key(std::string_view text)
{
    return text.empty() ? text : text.substr(1, static_cast<unsigned char>(text.front()));
}

} // namespace perdure::detail

#endif

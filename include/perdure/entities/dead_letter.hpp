// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DEAD_LETTER_HPP
#define PERDURE_ENTITIES_DEAD_LETTER_HPP

#include <perdure/config.hpp>

#include <string>

namespace perdure {

/// A message or timer that has not taken effect: see basic_entities::async_dead_letters. A plain value.
/// @tparam Command  a std::variant, even if the entity has only one kind of command
template <class Command>
struct dead_letter {
    std::string id{};     ///< Unique among the dead letters.
    std::string sender{}; ///< The entity that has sent it, or has set the timer.
    std::string key{};    ///< The entity that it was meant for.
    Command command{};    ///< The command that had no effect.
    std::string reason{}; ///< For people: the text of the exception.
    /// False if it could not leave its sender, for example because it is too large for the log.
    bool has_arrived = true;

    /// For Boost.Serialization.
    void serialize(auto& archive, unsigned)
    {
        archive& id& sender& key& command& reason& has_arrived;
    }
};

} // namespace perdure

#endif

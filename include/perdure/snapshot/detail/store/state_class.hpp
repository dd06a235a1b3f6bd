// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_STATE_CLASS_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_STATE_CLASS_HPP

#include <boost/core/demangle.hpp>

#include <cstdint>
#include <string>
#include <string_view>

namespace perdure::detail {

/// The class of a state, which tells programs apart that set no `type` in their options.
struct state_class {
    std::string name{};        ///< Empty if it is unknown.
    std::string argument{};    ///< The name of its first template argument, which it may wrap.
    std::uint16_t version = 0; ///< See version_of.

    /// A release with a `previous_version` often renames both classes, so other versions prove nothing.
    bool differs_from(state_class const& other) const noexcept
    {
        return !name.empty() && !other.name.empty() && version == other.version &&
               name != other.name && name != other.argument && argument != other.name;
    }
    std::string refusal_of(state_class const& stored) const
    {
        return "it belongs to a state of the class '" + stored.name + "', not '" + name +
               "'; if you have renamed that class, add the option .type = \"" + name.substr(0, 63) +
               '"';
    }
    friend bool operator==(state_class const&, state_class const&) = default;
};

/// Drops the parts of a type's name that compilers spell differently: namespaces, enclosing classes
/// and functions, ABI tags, and MSVC's "struct ".
inline state_class class_named(std::string_view type, std::uint16_t version)
{
    state_class found{.version = version};
    int depth = 0;
    bool is_in_argument = false;
    for (char const c : type) {
        auto* const name = depth == 0                     ? &found.name
                           : depth == 1 && is_in_argument ? &found.argument
                                                          : nullptr;
        if (c == '<' || c == '(' || c == '[' || c == '{') {
            if (depth++ == 0)
                is_in_argument = c == '<';
        } else if (c == '>' || c == ')' || c == ']' || c == '}') {
            --depth;
        } else if (depth == 0 && c == ':') {
            found = {.version = version};
        } else if (name && c == ',') {
            is_in_argument = false;
        } else if (name && (c == ':' || (c == ' ' && (*name == "struct" || *name == "class")))) {
            name->clear();
        } else if (name && c != ' ') {
            *name += c;
        }
    }
    // Clang numbers unnamed classes, as in "$_0".
    return found.name.empty() || found.name.front() == '$' ? state_class() : found;
}

/// `Types` is durable_types.
template <class Types>
state_class class_of(Types const& types)
{
    auto const* const type = types.wrapped_state ? types.wrapped_state : types.state;
    return class_named(boost::core::demangle(type->name()), types.state_version);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_ALTERNATIVES_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_ALTERNATIVES_HPP

#include <boost/core/demangle.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <typeinfo>
#include <vector>

/* A variant is saved with the index of its alternative. An alternative that is inserted in the
 *  middle would make old records read as other commands. So the manifest lists the
 *  alternatives: docs/formats/durable.md.
 */
namespace perdure::detail {

/// The names of a variant's alternatives.
inline std::vector<std::string> names_of(std::span<std::type_info const* const> alternatives)
{
    std::vector<std::string> names;
    for (auto const* const a : alternatives)
        names.push_back(boost::core::demangle(a->name()));
    return names;
}

/// The alternatives of one variant. The key is the command's version, after the state's name if it has one.
struct listed_command {
    std::string key;
    std::vector<std::string> names;
    friend bool operator==(listed_command const&, listed_command const&) = default;
};

/// The entries for all states in a log whose commands are a variant.
template <class Types>
std::vector<listed_command> listed_commands(Types const& types)
{
    std::vector<listed_command> all;
    auto const add = [&all](std::string const& state, Types const& t) {
        if (!t.alternatives.empty())
            all.push_back({state + std::to_string(t.command_version), names_of(t.alternatives)});
    };
    add({}, types);
    if (types.beside)
        for (auto const& [name, t] : *types.beside)
            add(name + ' ', t);
    return all;
}

/// The first alternative whose index has changed; empty if there is none. A new name at an old
/// index may be a renaming.
inline std::string moved_alternative(std::vector<std::string> const& before,
                                     std::vector<std::string> const& now)
{
    for (std::size_t i = 0; i != before.size(); ++i)
        if ((i >= now.size() || now[i] != before[i]) &&
            std::find(now.begin(), now.end(), before[i]) != now.end())
            return before[i];
    return {};
}

/// One line for each entry: its key, then the names, separated by tabs.
inline std::string text_of_commands(std::vector<listed_command> const& all)
{
    std::string text;
    for (auto const& [key, names] : all) {
        text += key;
        for (auto const& name : names)
            (text += '\t') += name;
        text += '\n';
    }
    return text;
}

/// The reverse of text_of_commands. Lines without names are dropped.
inline std::vector<listed_command> commands_in(std::string_view text)
{
    auto const take = [](std::string_view& from, char separator) {
        auto const part = from.substr(0, from.find(separator));
        from.remove_prefix((std::min)(part.size() + 1, from.size()));
        return part;
    };
    std::vector<listed_command> all;
    while (!text.empty()) {
        auto line = take(text, '\n');
        listed_command one{std::string(take(line, '\t')), {}};
        while (!line.empty())
            one.names.emplace_back(take(line, '\t'));
        if (!one.names.empty())
            all.push_back(std::move(one));
    }
    return all;
}

/// Adds a program's commands to the stored ones. Returns the first alternative that has moved, and
/// `stored` must then be discarded.
inline std::string merge_commands(std::vector<listed_command>& stored,
                                  std::vector<listed_command> const& program)
{
    for (auto const& now : program) {
        auto const before = std::ranges::find(stored, now.key, &listed_command::key);
        if (before == stored.end())
            stored.push_back(now);
        else if (auto moved = moved_alternative(before->names, now.names); !moved.empty())
            return moved;
        else
            *before = now;
    }
    return {};
}

/// Why a state is not opened, for people.
inline std::string text_of_moved(std::string const& alternative, std::string const& directory)
{
    return "the command " + alternative + " stands at another place of the std::variant than in " +
           directory + "/manifest: put new alternatives behind the old ones";
}

} // namespace perdure::detail

#endif

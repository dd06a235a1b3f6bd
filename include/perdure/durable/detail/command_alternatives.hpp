// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMAND_ALTERNATIVES_HPP
#define PERDURE_DURABLE_DETAIL_COMMAND_ALTERNATIVES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/files.hpp>

#include <boost/core/demangle.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <typeinfo>
#include <vector>

/* A variant is saved with the index of its alternative. An alternative that is inserted in the
 *  middle would make old records read as other commands. So the file `commands` lists the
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

/// A line of the file. Its key is the command's version, after the state's name if it has one.
struct listed_command {
    std::string key;
    std::vector<std::string> names;
};

/// The lines for all states in a log whose commands are a variant.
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

/// The file has one line for each version of the command's type: its key, then the names, separated
/// by tabs. `Names` is a list of texts. It is a template parameter, so that merely including this
/// header costs nothing.
template <class Names>
class alternatives_file {
public:
    explicit alternatives_file(std::string_view text)
    {
        for (auto const& line : split(text, '\n'))
            if (auto fields = split(line, '\t'); fields.size() > 1)
                lines_.push_back(std::move(fields));
    }

    /// Empty if the version is new.
    Names names(std::string const& key) const
    {
        for (auto const& fields : lines_)
            if (fields.front() == key)
                return {fields.begin() + 1, fields.end()};
        return {};
    }

    void put(std::string const& key, Names names)
    {
        std::erase_if(lines_, [&](auto const& fields) { return fields.front() == key; });
        names.insert(names.begin(), key);
        lines_.push_back(std::move(names));
    }

    std::string text() const
    {
        std::string out;
        for (auto const& fields : lines_)
            for (auto const& f : fields)
                out += f + (&f == &fields.back() ? '\n' : '\t');
        return out;
    }

private:
    static Names split(std::string_view text, char at)
    {
        Names parts;
        while (!text.empty()) {
            auto const end = (std::min)(text.find(at), text.size());
            parts.emplace_back(text.substr(0, end));
            text.remove_prefix((std::min)(end + 1, text.size()));
        }
        return parts;
    }

    std::vector<Names> lines_;
};

/// Why a state is not opened, for people.
inline std::string text_of_moved(std::string const& alternative, std::string const& directory)
{
    return "the command " + alternative + " stands at another place of the std::variant than in " +
           directory + "/commands: put new alternatives behind the old ones";
}

/** Compares the names with those of the file in `directory`, and writes them there if they differ.
 *  A file job.
 *
 *  Returns the alternative that has moved, and then writes nothing. If the file cannot be read or
 *  written, the check waits for the next opening.
 */
template <world_file_operations Files>
std::string check_alternatives(Files& files, std::string const& directory,
                               std::vector<listed_command> const& commands)
{
    error_code ec;
    auto const bytes = read_small_file(files, directory + "/commands", ec);
    if (ec && ec != boost::system::errc::no_such_file_or_directory)
        return {};
    alternatives_file<std::vector<std::string>> known(as_text(bytes));
    bool outdated = false;
    for (auto const& [key, names] : commands) {
        auto const before = known.names(key);
        if (before == names)
            continue;
        if (auto moved = moved_alternative(before, names); !moved.empty())
            return moved;
        known.put(key, names);
        outdated = true;
    }
    if (outdated)
        write_small_file(files, directory, "commands", as_bytes(known.text()), ec);
    return {};
}

} // namespace perdure::detail

#endif

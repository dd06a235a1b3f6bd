// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_GUARDS_HPP
#define PERDURE_STANDBY_DETAIL_GUARDS_HPP

#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/standby/detail/message.hpp>

#include <string>

// The guards are the part of a manifest that says what records mean: the type and the commands.
namespace perdure::detail {

/// The manifest without what belongs to one directory.
inline manifest guards_of(manifest const& m)
{
    return {.log = m.log, .type = m.type, .commands = m.commands, .owner = m.owner};
}

/// They are empty if the primary is so new that they cannot be read.
inline manifest guards_in(standby_format::welcome const& m)
{
    error_code ec;
    auto guards = guards_of(manifest_format::decode(m.manifest, ec));
    guards.log = m.log;
    return guards;
}

/// Why a program would misread the primary's records. Empty if it would not.
inline std::string conflict(manifest primary, manifest const& program)
{
    if (!primary.type.empty() && !program.type.empty() && primary.type != program.type)
        return "the primary's state has the type '" + primary.type + "', and this one '" +
               program.type + "'";
    if (auto const other = other_owner(primary, program.type, program.owner); !other.empty())
        return "this program cannot read the primary's log, because " + other;
    auto const moved = merge_commands(primary.commands, program.commands);
    if (moved.empty())
        return {};
    return "the command " + moved +
           " stands at another place of the std::variant than in the primary's program: put new "
           "alternatives behind the old ones";
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_WRITTEN_VERSIONS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_WRITTEN_VERSIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/snapshot/detail/archive/held_versions.hpp>

#include <algorithm>
#include <memory>

namespace perdure::detail {

/// Applies durable_options::written_versions. The program then passes for one that reads only these
/// versions, so a group holds its commands back as for an older member.
/// @throws std::invalid_argument if the program saves no class of a listed name
inline void hold_versions(durable_types& types, durable_options const& options)
{
    if (!options.snapshots.written_versions.empty()) // Commands would not obey it.
        throw_bad_value("snapshot_options::written_versions", "set",
                        "a state has durable_options::written_versions instead");
    auto const& limits = options.written_versions;
    if (limits.empty())
        return;
    types.held = std::make_shared<held_versions>(limits, "durable_options::written_versions");
    types.forms = [own = types.forms, limits] {
        auto forms = own();
        for (auto& c : forms.classes)
            for (auto const& limit : limits)
                if (limit.name == c.name)
                    c.version = (std::min)(c.version, limit.version);
        return forms;
    };
}

/// The schema versions that a program reads, for all states in a log.
inline command_forms forms_in(durable_types const& types)
{
    auto all = types.forms();
    if (types.beside)
        for (auto const& [name, t] : *types.beside) {
            all.beside.push_back(t.forms());
            all.beside.back().name = name;
            all.beside.back().classes.clear(); // They are in `all`.
        }
    return all;
}

} // namespace perdure::detail

#endif

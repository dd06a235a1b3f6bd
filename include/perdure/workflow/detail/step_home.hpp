// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_STEP_HOME_HPP
#define PERDURE_WORKFLOW_DETAIL_STEP_HOME_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/own_state.hpp>
#include <perdure/workflow/detail/step_values.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <typeindex>
#include <typeinfo>
#include <vector>

namespace perdure::detail {

/// The resources that a process offers to its steps.
struct step_home {
    asio::any_io_executor executor;
    std::map<std::type_index, void*> services;
    std::vector<own_state_type> own_states;
    bool records_waits = true;          ///< See workflow_options::record_waits.
    bool parks_at_newer_signals = true; ///< See workflow_options.
};

/// @throws workflow_diverged if the program does not keep such a state, or has no such commands for it.
template <class State, class Command>
workflow_change change_of(step_home const& home, Command const& c)
{
    for (auto const& own : home.own_states)
        if (own.type == typeid(State))
            for (std::size_t i = 0; i != own.commands.size(); ++i)
                if (own.commands[i].type == typeid(Command))
                    return {own.name, static_cast<std::uint32_t>(i),
                            archive_command_codec<Command>::version(), to_archive(c)};
    throw workflow_diverged("this program keeps no state of type " +
                            std::string(typeid(State).name()) + " with commands of type " +
                            typeid(Command).name());
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_PROGRAM_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_PROGRAM_HPP

#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/error.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/workflow_engine.hpp>
#include <perdure/workflow/detail/workflow_run.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>

#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <typeindex>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A program's workflow functions, and the states that it keeps beside them. Another member's
 *  program may have others.
 */
struct workflow_program {
    std::shared_ptr<step_home> home = std::make_shared<step_home>();
    std::vector<workflow_function> functions;
    bool unique_keys = false;

    void keep(own_state_type t) const
    {
        for (auto const& own : home->own_states)
            if (own.name == t.name || own.type == t.type)
                throw std::invalid_argument("workflows::keep: '" + t.name +
                                            "' or a state of its type is kept already; each state "
                                            "needs its own name and type");
        home->own_states.push_back(std::move(t));
    }

    /// The name of a state that it keeps.
    std::string const& name_of(std::type_index type) const
    {
        for (auto const& own : home->own_states)
            if (own.type == type)
                return own.name;
        throw std::logic_error("the workflows keep no state of type " +
                               boost::core::demangle(type.name()) +
                               "; call keep() for it before async_open");
    }

    /// Null if this program lacks the function, or has an older version of it.
    workflow_function const* function_of(workflow_journal const& journal) const
    {
        return function_of(journal.function, journal.version);
    }

    workflow_maker maker_for(workflow_journal const& journal) const
    {
        if (auto const* const f = function_of(journal))
            return f->make;
        return [](steps&,
                  workflow_journal const& j) -> std::pair<std::coroutine_handle<>, workflow_end*> {
            throw workflow_diverged("this program has no function '" + j.function +
                                    "' of version " + std::to_string(j.version) + " or newer");
        };
    }

    /// The journal of a round that begins now. Nothing if its function was not added, or if
    /// another one has its name and version.
    std::optional<workflow_journal> new_journal(next_round const& r, std::uint64_t seed,
                                                std::int64_t now) const
    {
        for (auto const& f : functions)
            if (f.address == r.function && function_of(f.name, f.version) == &f)
                return workflow_journal{.function = f.name,
                                        .version = f.version,
                                        .seed = seed,
                                        .begun = now,
                                        .arguments = r.arguments,
                                        .arguments_type = r.type,
                                        .unique_keys = unique_keys};
        return std::nullopt;
    }

    /// Replays a workflow from its journal, without starting any step.
    std::shared_ptr<workflow_run> replayed(std::string const& id, workflow_journal const& j) const
    {
        auto run = std::make_shared<workflow_run>(id, j, home);
        run->begin(maker_for(j));
        run->catch_up();
        return run;
    }

    /// Throws errc::unsupported_version if it keeps none of this name.
    own_state_type const& own_state(std::string const& name) const
    {
        for (auto const& type : home->own_states)
            if (type.name == name)
                return type;
        throw boost::system::system_error(make_error_code(errc::unsupported_version),
                                          "the workflows have a state '" + name +
                                              "' beside them that this program does not keep; call "
                                              "keep() for it before async_open");
    }

    /// The schema versions of the changes that it reads.
    std::vector<command_forms> forms() const
    {
        std::vector<command_forms> all;
        for (auto const& state : home->own_states)
            for (std::size_t i = 0; i != state.commands.size(); ++i) {
                all.push_back(state.commands[i].forms());
                all.back().name = name_of_forms(state.name, i);
                all.back().classes.clear();
            }
        return all;
    }

    /// Encodes one of its changes again, for programs that may be older. Throws errc::unsupported_version if they have no such change.
    void write_for(workflow_change& c, command_forms const& readers) const
    {
        auto const forms = forms_named(readers, readers.inside, name_of_forms(c.state, c.command));
        if (!forms)
            throw boost::system::system_error(explained(
                errc::unsupported_version, "a member of the group does not know this change of '" +
                                               c.state + "'; upgrade all members first"));
        own_state(c.state).commands.at(c.command).write_for(c, *forms);
    }

private:
    /// If several functions have this name, the one with the nearest version runs the workflow.
    workflow_function const* function_of(std::string const& name, std::uint32_t version) const
    {
        workflow_function const* found = nullptr;
        for (auto const& f : functions)
            if (f.name == name && f.version >= version && (!found || f.version < found->version))
                found = &f;
        return found;
    }

    static std::string name_of_forms(std::string const& state, std::size_t command)
    {
        return state + ' ' + std::to_string(command);
    }
};

} // namespace perdure::detail

#endif

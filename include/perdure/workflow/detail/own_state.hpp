// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_OWN_STATE_HPP
#define PERDURE_WORKFLOW_DETAIL_OWN_STATE_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <typeindex>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A type of commands that change a kept state.
struct own_command_type {
    std::type_index type;
    command_forms (*forms)() = nullptr; ///< The schema versions that this program reads.
    /// Encodes a change of this program again, for programs that read these forms. Throws as archive_command_codec::encode.
    void (*write_for)(workflow_change&, command_forms const&) = nullptr;
    std::unique_ptr<any_command> (*make)() = nullptr;
    /// An archive of the result of such a command, after it was applied. May throw.
    std::vector<std::byte> (*result)(any_command const&) = nullptr;
    /// Throws errc::cannot_encode if a change cannot be loaded, and errc::unsupported_version if it
    /// sets a field that this program lacks. In the log, either would fail every opening.
    void (*check_change)(workflow_change const&) = nullptr;
};

/// A state that the program keeps with the journals of its workflows, as the program declared it.
struct own_state_type {
    std::string name;
    std::type_index type;
    std::vector<own_command_type> commands;
    durable_types types;
    void const* (*value)(any_state const&) = nullptr;
};

[[noreturn]] inline void refuse_change(workflow_change const& c, std::string why = {})
{
    if (why.empty())
        why = "keep() lists no such command, or another type or version of it";
    throw boost::system::system_error(make_error_code(errc::cannot_decode),
                                      "a change of '" + c.state + "' cannot be read: " + why);
}

/// Gives a command_of that keeps no result.
struct resultless_state {
    void apply(auto const&) {}
    void serialize(auto&, unsigned) {}
};

/// A command of a kept state. It holds its own result, which may be a reference into the state.
template <class State, class Command>
class own_command final
    : public command_of<resultless_state, Command, archive_command_codec<Command>> {
    using codec = archive_command_codec<Command>;
    using returned = apply_result<State, Command>;
    static constexpr bool has_result = !std::is_void_v<returned>;
    static_assert(apply_version_of<State> == 1,
                  "workflows do not note which version of `apply` a change was for");

public:
    static own_command_type type()
    {
        return {typeid(Command),  &forms_of<State, Command, codec>,
                &write_for,       [] { return std::unique_ptr<any_command>(new own_command); },
                &archived_result, &check_change};
    }

    void apply(any_state& state, apply_info const&) override
    {
        State& s = static_cast<state_of<State>&>(state).value;
        if constexpr (has_result)
            result_.emplace(s.apply(std::as_const(*this->command)));
        else
            s.apply(std::as_const(*this->command));
    }
    plain_result plain() const override
    {
        return result_ ? plain_result_of(std::get<0>(*result_)) : plain_result();
    }

private:
    static std::vector<std::byte> archived_result([[maybe_unused]] any_command const& c)
    {
        if constexpr (has_result)
            return archive_command_codec<std::decay_t<returned>>::encode(
                std::get<0>(*static_cast<own_command const&>(c).result_));
        else
            return {};
    }

    static void check_change(workflow_change const& c)
    {
        auto const* known = versioned_class::newest;
        while (known && !known->add_fields)
            known = known->next;
        auto const decoded_command = codec::decode(c.bytes, c.version);
        if (!decoded_command)
            throw boost::system::system_error(
                explained(errc::cannot_encode, "the command's type cannot load what it has saved"));
        if (!known) // Programs without a schema do not pay for the second check.
            return;
        memory_sink unused;
        command_archives().encode(*decoded_command, unused);
    }

    static void write_for(workflow_change& c, command_forms const& readers)
    {
        auto const decoded_command = codec::decode(c.bytes, c.version);
        if (!decoded_command)
            refuse_change(c);
        c.bytes = codec::encode(*decoded_command, readers);
        c.version = (std::min)(c.version, readers.version);
    }

    std::optional<std::tuple<std::conditional_t<has_result, returned, int>>> result_;
};

template <class State, class... Commands>
own_state_type own_state_type_of(std::string name)
{
    durable_types types;
    types.new_state = [](state_use) -> any_state* { return new state_of<State>; };
    types.state_version = version_of<State>();
    types.strong_apply = strong_apply<State>;
    return {std::move(name),
            typeid(State),
            {own_command<State, Commands>::type()...},
            std::move(types),
            [](any_state const& s) -> void const* {
                return &static_cast<state_of<State> const&>(s).value;
            }};
}

} // namespace perdure::detail

#endif

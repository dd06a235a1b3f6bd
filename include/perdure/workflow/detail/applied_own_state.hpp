// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_APPLIED_OWN_STATE_HPP
#define PERDURE_WORKFLOW_DETAIL_APPLIED_OWN_STATE_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/own_state.hpp>

#include <cstdint>
#include <exception>
#include <new>
#include <optional>
#include <utility>

namespace perdure::detail {

/// A state that the program keeps beside its workflows. The state engine applies its commands.
class applied_own_state {
public:
    explicit applied_own_state(own_state_type type)
        : type_(std::move(type)), state_(type_.types, {})
    {
    }

    void const* value() const { return type_.value(state_.value()); }
    std::uint64_t digest() const { return state_.digest(); }

    /// `digest` is equal for equal results. Throws if the state may be half changed, which breaks
    /// the journals too.
    workflow_applied apply(workflow_change const& c, std::uint64_t& digest,
                           held_versions* held = nullptr)
    {
        if (c.command >= type_.commands.size())
            refuse_change(c);
        auto const& type = type_.commands[c.command];
        auto const command = type.make();
        command->archives = &archives_;
        archives_.held = held;
        if (!command->decode(c.bytes, c.version))
            refuse_change(c, std::exchange(archives_.refusal, {}));
        error_code ec;
        state_.apply(*command, std::nullopt, state_.reached() + 1, ec);
        if (state_.broken())
            std::rethrow_exception(state_.thrown());
        if (ec)
            return {.refusal = ec, .reason = text_of(state_.thrown())};
        digest = command->plain().digest();
        try {
            return {.taken = 1, .result = type.result(*command)};
        } catch (std::bad_alloc const&) { // Other members may have the result.
            throw;
        } catch (...) { // The change is complete, and every replay would throw again.
            return {.taken = 1,
                    .reason = "its result cannot be saved: " + text_of(std::current_exception())};
        }
    }

    void save(portable_oarchive& ar) const
    {
        ar << type_.types.state_version;
        state_.value().save(ar);
    }
    /// Only for a state that has had no command.
    void load(portable_iarchive& ar)
    {
        std::uint16_t version = 0;
        ar >> version;
        state_.value().load(ar, version, false);
    }
    /// Takes the value of a state that was just made or loaded. value() keeps its address.
    void take(applied_own_state& other) { state_.value().take(other.state_.value()); }

private:
    own_state_type type_;
    applied_state<durable_types> state_;
    command_archives archives_; ///< They refuse the fields of a newer program.
};

} // namespace perdure::detail

#endif

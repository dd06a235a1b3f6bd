// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_OWN_STATE_HPP
#define PERDURE_WORKFLOW_DETAIL_OWN_STATE_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/command_forms.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/durable/versions.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>
#include <perdure/workflow/journal.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <typeindex>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The program's own state, type-erased. It is kept with the journals of its workflows. */
class own_state {
public:
    virtual ~own_state() = default;
    virtual void const* value() const noexcept = 0;
    virtual std::uint64_t digest() const = 0; ///< See any_state.
    /// Applies a change, and returns an archive of its result. `digest` is equal for equal results;
    /// see plain_result. May throw.
    virtual std::vector<std::byte> apply(workflow_change const&, std::uint64_t& digest) = 0;
    virtual void save(portable_oarchive&) const = 0;
    virtual void load(portable_iarchive&) = 0;
};

/// A type of commands that change one.
struct own_command_type {
    std::type_index type;
    command_forms (*forms)() = nullptr; ///< The schema versions that this program reads.
    /// Encodes a change of this program again, for programs that read these forms. Throws as archive_command_codec::encode.
    void (*write_for)(workflow_change&, command_forms const&) = nullptr;
};

/// A kept state, as the program declared it.
struct own_state_type {
    std::string name;
    std::type_index type;
    std::vector<own_command_type> commands;
    std::unique_ptr<own_state> (*make)() = nullptr;
};

template <class State, class... Commands>
class own_state_of final : public own_state {
public:
    static own_state_type type(std::string name)
    {
        return {std::move(name),
                typeid(State),
                {own_command_type{typeid(Commands),
                                  &forms_of<State, Commands, archive_command_codec<Commands>>,
                                  &write_for<Commands>}...},
                [] { return std::unique_ptr<own_state>(new own_state_of); }};
    }

    void const* value() const noexcept override { return &value_; }
    std::uint64_t digest() const override { return digest_of(value_); }
    std::vector<std::byte> apply(workflow_change const& c, std::uint64_t& digest) override
    {
        std::optional<std::vector<std::byte>> result;
        std::uint32_t number = 0;
        (void)(... || (number++ == c.command && (result = apply_as<Commands>(c, digest), true)));
        if (!result)
            refuse(c);
        return std::move(*result);
    }
    void save(portable_oarchive& ar) const override
    {
        auto const version = version_of<State>();
        ar << version << value_;
    }
    void load(portable_iarchive& ar) override
    {
        std::uint16_t version = 0;
        ar >> version;
        auto read = [&](auto& v) { ar >> v; };
        value_ = read_version<State>(version, read);
    }

private:
    [[noreturn]] static void refuse(workflow_change const& c)
    {
        throw boost::system::system_error(make_error_code(errc::cannot_decode),
                                          "a change of '" + c.state +
                                              "' has a type or version that this program does not "
                                              "read; start the program that wrote it");
    }

    template <class Command>
    static void write_for(workflow_change& c, command_forms const& readers)
    {
        auto const command = archive_command_codec<Command>::decode(c.bytes, c.version);
        if (!command)
            refuse(c);
        c.bytes = archive_command_codec<Command>::encode(*command, readers);
        c.version = (std::min)(c.version, readers.version);
    }

    template <class Command>
    std::optional<std::vector<std::byte>> apply_as(workflow_change const& c,
                                                   [[maybe_unused]] std::uint64_t& digest)
    {
        auto const command = archive_command_codec<Command>::decode(c.bytes, c.version);
        if (!command)
            return std::nullopt;
        static_assert(apply_version_of<State> == 1,
                      "workflows do not note which version of `apply` a change was for");
        using result = std::decay_t<apply_result<State, Command>>;
        if constexpr (std::is_void_v<result>) {
            return value_.apply(*command), std::vector<std::byte>();
        } else {
            result const& r = value_.apply(*command);
            digest = plain_result_of(r).digest();
            return archive_command_codec<result>::encode(r);
        }
    }

    State value_{};
};

} // namespace perdure::detail

#endif

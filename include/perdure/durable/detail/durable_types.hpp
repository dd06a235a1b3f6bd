// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DURABLE_TYPES_HPP
#define PERDURE_DURABLE_DETAIL_DURABLE_TYPES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/error.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure {
class byte_sink;
class byte_source;
class portable_iarchive;
class portable_oarchive;
} // namespace perdure

/* The user's types behind functions: all that the engine of a durable state knows of them. */
namespace perdure::detail {

class any_command;
struct command_forms;
struct durable_types;
/// Of a state that stands beside another one in the same log, with its name.
using named_types = std::pair<std::string const, durable_types>;

/// The user's state.
class any_state {
public:
    virtual ~any_state() = default;

    /// Those that stand beside it, by their names.
    std::map<std::string, std::unique_ptr<any_state>> beside;
    /// Of one of these: it has had a command. Until then it is not saved, so a program without it can still load the snapshot.
    bool used = false;

    virtual void save(portable_oarchive&) const = 0; ///< As a whole. May throw.
    /// Replaces it by what an archive holds of this or an older version. May throw.
    virtual void load(portable_iarchive&, std::uint16_t version, bool sliced) = 0;
    /// Its type's own digest; 0 if it has none. See state_machine.
    virtual std::uint64_t digest() const { return 0; }
    /// For a rehearsal: lines about what else the program makes of it before this command; null: after the last one.
    virtual std::vector<std::string> rehearsed(any_command const*) const { return {}; }
    /// Replaces it by another one of its type, which gets what was there and is not used again.
    virtual void take(any_state& other) = 0;
};

/// A result that copies of the state on other machines can be compared by: a number or a text. Of other types, nothing.
struct plain_result {
    std::uint64_t number = 0;
    std::string_view text{};

    /// Equal for equal results, on all machines.
    std::uint64_t digest() const noexcept { return text.empty() ? number : crc32c(as_bytes(text)); }
};

/// A command, and what applying it came to.
class any_command {
public:
    virtual ~any_command() = default;

    /// For programs that read these forms; null: for this one. May throw.
    virtual std::vector<std::byte> encode(command_forms const* readers) const = 0;
    /// Becomes what the bytes say; false if they are no command. May throw.
    virtual bool decode(std::span<std::byte const>, std::uint16_t version) = 0;
    /// Has the state apply it as that version did, and keeps the result. May throw.
    virtual void apply(any_state&, std::uint8_t version) = 0;
    /// The result as clients' sessions keep it. May throw.
    virtual void save_result(byte_sink&) const = 0;
    virtual void load_result(byte_source&) = 0;
    virtual plain_result plain() const = 0;
    /// What its caller is told beside the result.
    virtual void conclude(error_code) = 0;
    virtual error_code outcome() const = 0; ///< The same again.

    error_code not_kept;                ///< It was refused when it was given: its type threw, say.
    named_types const* state = nullptr; ///< The one that it changes; null: the one without a name.
    command_key key; ///< If it was given here with one. Whoever gave it keeps the text.
};

/// A state that is saved a piece at a time; see slice_generator.
struct state_slices {
    virtual ~state_slices() = default;
    virtual bool save_some(portable_oarchive&) = 0; ///< May throw.
};

/// What is known of a state's and its commands' types. Who calls a function that begins with new_ owns what it gives.
struct durable_types {
    std::function<any_state*()> new_state{};
    any_command* (*new_command)() = nullptr;
    /// Of the state as it is when that is called, or as it changes. May throw. Null: it is saved as a whole.
    state_slices* (*new_slices)(any_state const&) = nullptr;
    bool slices_own_a_view = false; ///< They do not see changes.
    /// Stored snapshots may hold effects of later commands. Even without `new_slices`, because an older release may have saved them.
    bool snapshots_may_be_ahead = false;

    std::uint16_t state_version = 1;
    std::uint16_t command_version = 1;
    std::uint8_t apply_version = 1;
    std::function<command_forms()> forms{}; ///< What this program reads.
    bool exactly_once = false;              ///< See exactly_once_state.
    bool strong_apply = false;              ///< See strong_apply.

    /// Answers a client's query, or returns false if there is none of this number. May throw. Null: there are none. See has_queries.
    bool (*query)(any_state const&, std::uint32_t number, byte_source& arguments,
                  byte_sink& result) = nullptr;

    std::type_info const* state = nullptr;
    /// Of commands that are a std::variant.
    std::span<std::type_info const* const> alternatives{};

    /// Of those that stand beside it. They are added before it is opened. Null: there can be none.
    std::shared_ptr<std::map<std::string, durable_types>> beside{};
};

/// A state before its first command, and those beside it.
inline std::unique_ptr<any_state> new_states(durable_types const& types)
{
    std::unique_ptr<any_state> all(types.new_state());
    if (types.beside)
        for (auto const& [name, t] : *types.beside)
            all->beside[name].reset(t.new_state());
    return all;
}

/// Of the state that a command changes.
inline durable_types const& types_for(durable_types const& types, any_command const& command)
{
    return command.state ? command.state->second : types;
}

} // namespace perdure::detail

#endif

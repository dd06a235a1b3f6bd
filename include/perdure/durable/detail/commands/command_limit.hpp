// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_LIMIT_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_LIMIT_HPP

#include <perdure/error.hpp>
#include <perdure/world/detail/explained.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace perdure::detail {

/// The limits that refuse a call with errc::overloaded. Clients get these numbers.
enum class command_limit : std::uint8_t {
    waiting_bytes,
    memory_budget,
    database_backlog,
    keys,
    send_queue,
    waiting_queries,
    waiting_calls,
    waiting_messages
};

struct command_limit_text {
    std::string_view label; ///< In metrics.
    std::string_view reason;
};
inline constexpr std::array<command_limit_text, 8> command_limit_texts{{
    {"bytes_waiting_max", "replica_options::bytes_waiting_max: so many bytes of commands wait at "
                          "this member; send less, or raise it"},
    {"memory_budget",
     "memory_budget: waiting commands take a quarter of it; send less, or raise it"},
    {"database_backlog",
     "the database's backlog: 64 MiB of commands wait for it; send less, or shorten its queries"},
    {"keys",
     "session_options::keys: so many idempotency keys are remembered; raise it, or lower keys_for"},
    {"send_queue", "peer_link_options::waiting_bytes_max: so many bytes of answers wait for this "
                   "client; ask for less, or raise it on the members"},
    {"queries", "the limit for queries: 256 MiB of them wait for this state; send fewer at a time"},
    {"calls", "the option bytes_waiting_max of this client or node: so many bytes of calls wait "
              "here; send less, or raise it"},
    {"messages",
     "entity_options::waiting_max: so many messages or events wait for a destination of "
     "this command; see the problems, or raise it"},
}};

/// errc::overloaded, with the name of the limit in its what().
inline error_code overloaded_by(command_limit limit)
{
    static auto const all = [] { // Refusals must stay cheap, because they come in floods.
        std::array<error_code, command_limit_texts.size()> made;
        for (std::size_t i = 0; i != made.size(); ++i)
            made.at(i) = explained(errc::overloaded, std::string(command_limit_texts.at(i).reason));
        return made;
    }();
    return all.at(static_cast<std::size_t>(limit));
}

/// The limit that an error of overloaded_by() names; nothing for any other error.
inline std::optional<command_limit> limit_of(error_code const& ec)
{
    if (!ec.has_location() || ec != errc::overloaded)
        return std::nullopt;
    for (std::size_t i = 0; i != command_limit_texts.size(); ++i)
        if (std::string_view(ec.location().file_name())
                .starts_with(command_limit_texts.at(i).reason))
            return static_cast<command_limit>(i);
    return std::nullopt;
}

/// The commands that each limit has refused. The limits from send_queue on are not those of
/// a state's engine.
struct refusal_counts {
    std::array<std::uint64_t, static_cast<std::size_t>(command_limit::send_queue)> by_limit{};

    void count(error_code const& outcome)
    {
        if (auto const limit = limit_of(outcome); limit && *limit < command_limit::send_queue)
            ++by_limit.at(static_cast<std::size_t>(*limit));
    }
};

} // namespace perdure::detail

#endif

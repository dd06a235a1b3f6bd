// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_LISTED_QUERIES_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_LISTED_QUERIES_HPP

#include <perdure/snapshot/codec.hpp>

#include <cstdint>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>

// The functions that a state lists for its clients: see has_queries. A query travels as its place in the list, and its arguments.

namespace perdure::detail {

template <class Query>
struct query_types {
    static_assert(false, "State::queries lists const member functions of the state");
};
template <class R, class State, class... Params>
struct query_types<R (State::*)(Params...) const> {
    using result = std::decay_t<R>;
    using arguments = std::tuple<std::decay_t<Params>...>;
};
template <class R, class State, class... Params>
struct query_types<R (State::*)(Params...) const noexcept>
    : query_types<R (State::*)(Params...) const> {};

/// Its place in the state's list; nothing if it is not there.
template <class State, class Query>
std::optional<std::uint32_t> number_of_query(Query wanted)
{
    std::optional<std::uint32_t> found;
    std::uint32_t number = 0;
    auto const look = [&]<class Listed>([[maybe_unused]] Listed listed) {
        if constexpr (std::is_same_v<Listed, Query>)
            if (!found && listed == wanted)
                found = number;
        ++number;
    };
    std::apply([&](auto... listed) { (look(listed), ...); }, State::queries);
    return found;
}

/// False if there is no query of this number. May throw.
template <class State>
bool answer_query(State const& state, std::uint32_t number, byte_source& in, byte_sink& out)
{
    auto const answer = [&]<class Query>(Query query) {
        if (number-- != 0)
            return false;
        typename query_types<Query>::arguments arguments;
        portable_codec{}.decode(in, arguments);
        portable_codec{}.encode(
            std::apply([&](auto&... a) { return (state.*query)(std::move(a)...); }, arguments),
            out);
        return true;
    };
    return std::apply([&](auto... listed) { return (answer(listed) || ...); }, State::queries);
}

} // namespace perdure::detail

#endif

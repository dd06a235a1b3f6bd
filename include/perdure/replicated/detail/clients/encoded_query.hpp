// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_ENCODED_QUERY_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_ENCODED_QUERY_HPP

#include <perdure/durable/detail/commands/listed_queries.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/codec.hpp>

#include <cstddef>
#include <span>
#include <stdexcept>
#include <type_traits>
#include <utility>

// The caller's side of a query that travels as bytes.

namespace perdure::detail {

/// Returns `start(std::type_identity<Result>, number, arguments)`.
/// @throws std::invalid_argument if the state does not list the query. Encoding may throw too.
template <class State, class Start, class Query, class... Args>
auto with_encoded_query(Start start, Query query, Args&&... args)
{
    constexpr bool listed = has_queries<State> && std::is_member_function_pointer_v<Query>;
    static_assert(listed, "a client cannot send code: pass a const member function that the state "
                          "lists, as in `static constexpr std::tuple queries{&shop::left};`");
    if constexpr (listed) {
        using types = query_types<Query>;
        constexpr bool fits = std::is_invocable_v<Query, State const&, Args...>;
        static_assert(fits, "async_query(query, args...): the query does not take these arguments");
        if constexpr (fits) {
            auto const number = number_of_query<State>(query);
            if (!number)
                throw std::invalid_argument(
                    "async_query: State::queries does not list this member function");
            typename types::arguments const arguments(std::forward<Args>(args)...);
            memory_sink sink;
            portable_codec{}.encode(arguments, sink);
            return start(std::type_identity<typename types::result>(), *number, sink.release());
        }
    }
}

/// The result is empty if `ec` is set, before the call or by it.
template <class Result>
Result decode_query_result(std::span<std::byte const> answer, error_code& ec)
{
    Result result{};
    memory_source source(answer);
    if (!ec)
        translate_decode([&] { portable_codec{}.decode(source, result); }, ec);
    return ec ? Result() : std::move(result);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A header, because a test's file shares its program, and so cannot add to namespace std.

#ifndef PERDURE_TESTS_DURABLE_TUPLE_LIKE_HPP
#define PERDURE_TESTS_DURABLE_TUPLE_LIKE_HPP

#include <cstddef>
#include <type_traits>
#include <utility>

/// A structured binding refuses a const object of this class.
struct tuple_like {
    long number = 0;
    template <std::size_t>
    long& get()
    {
        return number;
    }
    void serialize(auto& archive, unsigned) { archive& number; }
};

template <>
struct std::tuple_size<tuple_like> : std::integral_constant<std::size_t, 1> {};
template <>
struct std::tuple_element<0, tuple_like> : std::type_identity<long> {};

#endif

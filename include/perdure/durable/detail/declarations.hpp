// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DECLARATIONS_HPP
#define PERDURE_DURABLE_DETAIL_DECLARATIONS_HPP

#include <type_traits>

/* A declaration that perdure cannot read would count as absent, so it is an error.
 *
 * Access checks hide a private name from a requires-expression, but not from name lookup. So a class
 * derives from both the program's class and `declarable`, and a name that both have is ambiguous there.
 * Final classes stay unchecked. So do functions, which a constraint may turn off on purpose.
 */
namespace perdure::detail {

struct declarable {
    int exactly_once, compares_commands, apply_is_strong, apply_version, snapshots_by_replay,
        replay_is_idempotent, views_are_constant, previous_version, oldest_version;
};

template <class T>
struct with_declarable : T, declarable {};

template <class T>
concept derivable = std::is_class_v<T> && !std::is_final_v<T>;

#define PERDURE_REQUIRE_CONSTANT(name)                                                             \
    static_assert(                                                                                 \
        requires { &with_declarable<T>::name; } ||                                                 \
            requires { typename std::bool_constant<!T::name>; },                                   \
        #name " must be public, static and constexpr, or perdure would ignore it")

/// For states and commands.
template <class T>
constexpr void require_public_versions() noexcept
{
    if constexpr (derivable<T>) {
        PERDURE_REQUIRE_CONSTANT(oldest_version);
        static_assert(
            requires { &with_declarable<T>::previous_version; } ||
                requires { typename T::previous_version; } || requires { &T::previous_version; },
            "previous_version must be public, or perdure would ignore it");
    }
}

template <class T>
constexpr void require_public_declarations() noexcept
{
    require_public_versions<T>();
    if constexpr (derivable<T>) {
        PERDURE_REQUIRE_CONSTANT(exactly_once);
        PERDURE_REQUIRE_CONSTANT(compares_commands);
        PERDURE_REQUIRE_CONSTANT(apply_is_strong);
        PERDURE_REQUIRE_CONSTANT(apply_version);
        PERDURE_REQUIRE_CONSTANT(replay_is_idempotent);
        PERDURE_REQUIRE_CONSTANT(views_are_constant);
        static_assert(
            requires { &with_declarable<T>::snapshots_by_replay; } ||
                requires { T::snapshots_by_replay; },
            "snapshots_by_replay must be public, or perdure would ignore it");
    }
}

#undef PERDURE_REQUIRE_CONSTANT

} // namespace perdure::detail

#endif

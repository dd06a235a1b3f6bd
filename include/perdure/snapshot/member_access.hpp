// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_MEMBER_ACCESS_HPP
#define PERDURE_SNAPSHOT_MEMBER_ACCESS_HPP

#include <perdure/config.hpp>

#include <cstddef>
#include <utility>

// GCC and Clang accept the binding packs of C++26 as an extension. Other compilers see no members.
#if defined(__GNUC__)
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wc++26-extensions"
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
#endif

namespace perdure {

/** Lets perdure see the private members of a class, so that it notices those that `serialize` forgets or swaps.
 *
 *      class account {
 *          friend perdure::member_access;
 *          long cents_ = 0;
 *      public:
 *          void serialize(auto& archive, unsigned) { archive& cents_; }
 *      };
 *
 *  The line changes no bytes of an archive. A class whose members are all public does not need it.
 */
struct member_access {
    /// @cond
#if defined(__GNUC__)
    /// 0 if a structured binding refuses the class.
    template <class T>
    static consteval std::size_t count()
    {
        if constexpr (requires {
                          sizeof(T);
                          __builtin_structured_binding_size(T);
                      })
            return __builtin_structured_binding_size(T);
        else
            return 0;
    }

    /// Calls `visitor.of<Declared...>(members...)`. A type is const unless its member is mutable or a reference.
    template <class T, class Visitor>
    static constexpr auto visit(T const& object, Visitor visitor)
    {
        auto const& [... members] = object;
        return visitor.template of<decltype(members)...>(members...);
    }

    /// No constant expression for a bit field.
    template <std::size_t N, class T>
    static constexpr void const volatile* address(T const& object)
    {
        auto const& [... members] = object;
        if constexpr (requires { __builtin_addressof(members...[N]); })
            return __builtin_addressof(members...[N]);
        else
            std::unreachable();
    }
#else
    template <class T>
    static consteval std::size_t count()
    {
        return 0;
    }
    template <class T, class Visitor>
    static auto visit(T const&, Visitor);
    template <std::size_t N, class T>
    static void const volatile* address(T const&);
#endif
    /// @endcond
};

} // namespace perdure

#if defined(__GNUC__)
#pragma GCC diagnostic pop
#endif

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_LIST_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_LIST_HPP

#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>

#include <boost/preprocessor/arithmetic/inc.hpp>
#include <boost/preprocessor/repetition/enum.hpp>
#include <boost/preprocessor/repetition/enum_params.hpp>
#include <boost/preprocessor/repetition/repeat.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <type_traits>

/* Lists the members of an aggregate through a structured binding. A binding that does not fit is a
 * hard error, so trial initializations first rule out every type for which it might not. Boost.PFR
 * has no such test.
 */
namespace perdure::detail {

struct member_list {
    static constexpr std::size_t size_max = 32;
    struct member {
        void const volatile* address; ///< For a bit field, that of a temporary.
        std::size_t size;             ///< 0 if its value has no digest.
        std::uint64_t digest;         ///< 0 unless it is wanted.
    };

    explicit member_list(std::uint32_t digests) noexcept : wanted(digests) {}

    std::uint32_t wanted; ///< A bit for each member, from the lowest.
    std::size_t size = 0;
    member members[size_max];
};

/// FNV-1a.
inline std::uint64_t digest_of_bytes(void const* first, std::size_t size,
                                     std::uint64_t digest = 0xcbf29ce484222325) noexcept
{
    for (auto const* p = static_cast<unsigned char const*>(first); size != 0; --size)
        digest = (digest ^ *p++) * 0x100000001b3;
    return digest;
}

namespace aggregates {

/// The compiler's name for it has the only trace of an anonymous struct.
template <class T>
consteval bool is_unnamed()
{
#if defined(__GNUC__)
    std::string_view const name = __PRETTY_FUNCTION__;
    return name.find("unnamed struct") != name.npos || name.find("anonymous struct") != name.npos;
#else
    return true;
#endif
}

/// An element of T that a structured binding may refuse.
template <class Element, class T>
concept obstacle_in =
    std::is_union_v<Element> || (std::is_class_v<Element> && !std::is_same_v<Element, T> &&
                                 (std::is_base_of_v<Element, T> || (requires {
                                      sizeof(Element);
                                  } && std::is_aggregate_v<Element> && is_unnamed<Element>())));

// Initializers. `const&` lets a greedy constructor win, where it would otherwise be ambiguous.
template <class T>
struct obstacle {
    template <obstacle_in<T> Element>
    operator Element() const&;
};
struct any_value {
    template <class Element>
    operator Element() const&;
};
struct any_lvalue {
    template <class Element>
    operator Element&() const&;
};
struct stranger {};

/// Looks at the element after the first N. Braces for those keep a C array in one piece.
template <std::size_t N>
struct after;

// NOLINTBEGIN(bugprone-macro-parentheses)
#define PERDURE_BRACES(z, n, unused) {},
#define PERDURE_DECLTYPE(z, n, name) decltype(name##n)
#define PERDURE_AFTER(z, n, unused)                                                                \
    template <>                                                                                    \
    struct after<n> {                                                                              \
        template <class T>                                                                         \
        static constexpr bool has_element =                                                        \
            requires { T{BOOST_PP_REPEAT(n, PERDURE_BRACES, ~){}}; };                              \
        template <class T, class With>                                                             \
        static constexpr bool takes =                                                              \
            requires { T{BOOST_PP_REPEAT(n, PERDURE_BRACES, ~) With()}; };                         \
        template <class T>                                                                         \
        static constexpr bool constructs =                                                         \
            requires { T{BOOST_PP_REPEAT(n, PERDURE_BRACES, ~){any_value()}}; };                   \
        /* For a T that ends with this element. */                                                 \
        template <class T>                                                                         \
        static void list(T const& object, member_list& to)                                         \
        {                                                                                          \
            auto const& [BOOST_PP_ENUM_PARAMS(BOOST_PP_INC(n), m)] = object;                       \
            add_members<BOOST_PP_ENUM(BOOST_PP_INC(n), PERDURE_DECLTYPE, m)>(                      \
                to, BOOST_PP_ENUM_PARAMS(BOOST_PP_INC(n), m));                                     \
        }                                                                                          \
    };

template <class... Members>
void add_members(member_list& to, std::remove_reference_t<Members> const&... members);

BOOST_PP_REPEAT(33, PERDURE_AFTER, ~)
#undef PERDURE_AFTER
#undef PERDURE_DECLTYPE
#undef PERDURE_BRACES
// NOLINTEND(bugprone-macro-parentheses)

/// 0 if they cannot be listed.
template <class T, std::size_t N = 0>
consteval std::size_t count_members()
{
    using next = after<N>;
    if constexpr (!next::template has_element<T>) // Or it has no default constructor.
        // NOLINTNEXTLINE(misc-redundant-expression): the template arguments differ.
        return next::template takes<T, any_value> || next::template takes<T, any_lvalue> ||
                       next::template takes<T, stranger> || next::template constructs<T>
                   ? 0
                   : N;
    else if constexpr (N == member_list::size_max || next::template takes<T, obstacle<T>>)
        return 0;
    else if constexpr (N == 0) // A greedy constructor hides a base.
        return next::template takes<T, stranger> ? 0 : count_members<T, 1>();
    else
        return count_members<T, N + 1>();
}

} // namespace aggregates

template <class T>
concept listable = std::is_class_v<T> && std::is_aggregate_v<T> && !requires {
    std::tuple_size<T>::value;
} && requires { T{}; } && aggregates::count_members<T>() != 0;

template <listable T>
void list_members(T const& object, member_list& to)
{
    aggregates::after<aggregates::count_members<T>() - 1>::list(object, to);
}

/// Such values lead to the state's host, and are not part of its data.
template <class T>
inline constexpr bool is_link = std::is_pointer_v<T>;
template <class T>
inline constexpr bool is_link<std::shared_ptr<T>> = true;
template <class T>
inline constexpr bool is_link<std::weak_ptr<T>> = true;
template <class T>
inline constexpr bool is_link<std::function<T>> = true;
template <class T>
inline constexpr bool is_link<std::reference_wrapper<T>> = true;
template <class Key, class T>
inline constexpr bool is_link<std::pair<Key, T>> = is_link<std::remove_const_t<Key>> || is_link<T>;

/// Equal values have equal digests. None calls the user's code, and a container is only empty or not.
template <class T>
struct value_digest {
    static constexpr bool is_number =
        (std::is_arithmetic_v<T> || std::is_enum_v<T>)&&sizeof(T) <= 8;
    static constexpr bool exists = is_number || listable<T>;

    static std::uint64_t of(T const& value)
    {
        if constexpr (is_number) {
            return digest_of_bytes(std::addressof(value), sizeof value);
        } else {
            member_list list(UINT32_MAX);
            detail::list_members(value, list);
            std::uint64_t digest = 0;
            for (std::size_t i = 0; i != list.size; ++i)
                digest = digest_of_bytes(&list.members[i].digest, 8, digest);
            return digest;
        }
    }
};
template <class Container>
struct container_digest {
    static constexpr bool exists = !is_link<typename Container::value_type>;
    static std::uint64_t of(Container const& elements) { return !elements.empty(); }
};
template <class T>
    requires plain_sequence<T> || set_or_map<T> || flat_type<T> || adaptor_type<T>
struct value_digest<T> : container_digest<T> {};
template <class T, class A>
struct value_digest<std::vector<T, A>> : container_digest<std::vector<T, A>> {};
template <class T>
struct value_digest<std::optional<T>> {
    static constexpr bool exists = !is_link<T>;
    static std::uint64_t of(std::optional<T> const& value) { return value.has_value(); }
};
template <class C, class R, class A>
struct value_digest<std::basic_string<C, R, A>> {
    static constexpr bool exists = true;
    static std::uint64_t of(std::basic_string<C, R, A> const& text)
    {
        return digest_of_bytes(text.data(), text.size() * sizeof(C));
    }
};
template <class R, class P>
struct value_digest<std::chrono::duration<R, P>> {
    static constexpr bool exists = value_digest<R>::exists;
    static std::uint64_t of(std::chrono::duration<R, P> span)
    {
        return value_digest<R>::of(span.count());
    }
};
template <class C, class D>
struct value_digest<std::chrono::time_point<C, D>> {
    static constexpr bool exists = value_digest<D>::exists;
    static std::uint64_t of(std::chrono::time_point<C, D> time)
    {
        return value_digest<D>::of(time.time_since_epoch());
    }
};
template <class T, class E>
struct value_digest<std::expected<T, E>> {
    static constexpr bool exists = !is_link<T> && !is_link<E>;
    static std::uint64_t of(std::expected<T, E> const& result)
    {
        if constexpr (!std::is_void_v<T>)
            if constexpr (value_digest<std::remove_cv_t<T>>::exists)
                if (result.has_value())
                    return 2 * value_digest<std::remove_cv_t<T>>::of(*result) + 1;
        return result.has_value();
    }
};
template <valarray_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T const& numbers) { return numbers.size() != 0; }
};
template <path_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T const& path)
    {
        return value_digest<typename T::string_type>::of(path.native());
    }
};
template <calendar_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T date)
    {
        std::uint64_t digest = 0;
        detail::for_calendar_numbers(
            date, [&digest](auto n) { digest = digest_of_bytes(&n, sizeof n, digest); });
        return digest;
    }
};
template <class D>
struct value_digest<std::chrono::hh_mm_ss<D>> {
    static constexpr bool exists = value_digest<D>::exists;
    static std::uint64_t of(std::chrono::hh_mm_ss<D> const& time)
    {
        return value_digest<D>::of(detail::duration_of(time));
    }
};

/// `Declared` is const unless the member is mutable or a reference, and so no part of the object's value.
template <class Declared>
void add_member(member_list& to, std::remove_reference_t<Declared> const& value)
{
    auto& member = to.members[to.size] = {std::addressof(value), 0, 0};
    if constexpr (std::is_const_v<Declared> && !std::is_volatile_v<Declared> &&
                  !std::is_array_v<Declared>) {
        using digest = value_digest<std::remove_const_t<Declared>>;
        if constexpr (digest::exists) {
            member.size = sizeof(Declared);
            if ((to.wanted >> to.size & 1) != 0)
                member.digest = digest::of(value);
        }
    }
    ++to.size;
}

template <class... Members>
void aggregates::add_members(member_list& to, std::remove_reference_t<Members> const&... members)
{
    (..., detail::add_member<Members>(to, members));
}

} // namespace perdure::detail

#endif

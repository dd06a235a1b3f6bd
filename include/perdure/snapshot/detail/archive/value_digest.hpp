// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VALUE_DIGEST_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_VALUE_DIGEST_HPP

#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>
#include <perdure/snapshot/member_access.hpp>

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <memory>
#include <type_traits>

/* Tells whether a member still has its initial value, without calling the user's code.
 *
 * Equal values have equal digests, and zero and empty values have the digest 0. A container is only
 * empty or not.
 */
namespace perdure::detail {

/// FNV-1a.
inline std::uint64_t digest_of_bytes(void const* first, std::size_t size,
                                     std::uint64_t digest = 0xcbf29ce484222325) noexcept
{
    for (auto const* p = static_cast<unsigned char const*>(first); size != 0; --size)
        digest = (digest ^ *p++) * 0x100000001b3;
    return digest;
}

/// A class whose members a structured binding names. One with a `tuple_size` would run the user's `get`.
template <class T>
concept listable = std::is_class_v<T> && !requires { std::tuple_size<T>::value; } &&
                   member_access::count<T>() != 0;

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

template <class T>
concept word_number = (std::is_arithmetic_v<T> || std::is_enum_v<T>)&&sizeof(T) <= 8;
template <class T>
concept growing_sequence =
    plain_sequence<T> ||
    std::is_same_v<T, std::vector<typename T::value_type, typename T::allocator_type>>;
template <class T>
concept std_container = growing_sequence<T> || set_or_map<T> || flat_type<T> || adaptor_type<T>;

/// A hollow container holds only empty containers, or maps its keys to zero and empty values. An
/// index looks like that once all its entries have been removed.
enum class hollow_is : bool { filled, empty };

constexpr std::uint64_t add_digest(std::uint64_t sum, std::uint64_t next) noexcept
{
    return (sum << 23 | sum >> 41) * 0x9e3779b97f4a7c15 + next;
}

/// Other classes that cannot move are locks and the like, even if their members are public.
template <class T>
concept plain_class = listable<T> && (std::is_aggregate_v<T> || std::is_move_constructible_v<T>);

template <class T>
struct value_digest {
    static constexpr bool exists = plain_class<T>;
    static std::uint64_t of(T const& object, hollow_is hollow);
};

/// `Declared` is as in member_access::visit. Mutable members and references are no part of a value.
template <class Declared>
concept has_digest = std::is_const_v<Declared> && !std::is_volatile_v<Declared> &&
                     value_digest<std::remove_const_t<Declared>>::exists;

/// A value without a digest may hold anything, so it does not count as empty.
template <class Declared>
std::uint64_t digest_of_value([[maybe_unused]] std::remove_reference_t<Declared> const& value,
                              [[maybe_unused]] hollow_is hollow)
{
    if constexpr (has_digest<Declared>)
        return value_digest<std::remove_const_t<Declared>>::of(value, hollow);
    else
        return 1;
}

template <word_number T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T const& number, hollow_is)
    {
        typename unsigned_of_size<sizeof(T)>::type bits = 0;
        std::memcpy(&bits, std::addressof(number), sizeof bits);
        return bits;
    }
};

struct member_digests {
    hollow_is hollow;
    template <class... Declared>
    std::uint64_t of(auto const&... members) const
    {
        std::uint64_t sum = 0;
        (..., (sum = add_digest(sum, detail::digest_of_value<Declared>(members, hollow))));
        return sum;
    }
};
template <class T>
std::uint64_t value_digest<T>::of(T const& object, hollow_is hollow)
{
    return member_access::visit(object, member_digests{hollow});
}

template <class Element>
struct array_digest {
    static constexpr bool exists = has_digest<Element const>;
    static std::uint64_t of(auto const& elements, hollow_is hollow)
    {
        std::uint64_t sum = 0;
        for (auto const& element : elements)
            sum = add_digest(sum, detail::digest_of_value<Element const>(element, hollow));
        return sum;
    }
};
template <class T, std::size_t N>
struct value_digest<T[N]> : array_digest<T> {};
template <class T, std::size_t N>
struct value_digest<std::array<T, N>> : array_digest<T> {};

template <std_container T>
struct value_digest<T> {
    static constexpr bool exists = !is_link<typename T::value_type>;
    static std::uint64_t of(T const& elements, [[maybe_unused]] hollow_is hollow)
    {
        if (hollow == hollow_is::empty) {
            if constexpr (requires { sizeof(typename T::mapped_type); }) {
                for (auto const& entry : elements)
                    if (detail::digest_of_value<typename T::mapped_type const>(entry.second,
                                                                               hollow) != 0)
                        return 1;
                return 0;
            } else if constexpr (growing_sequence<T> && std_container<typename T::value_type>) {
                for (auto const& inner : elements)
                    if (detail::digest_of_value<typename T::value_type const>(inner, hollow) != 0)
                        return 1;
                return 0;
            }
        }
        return !elements.empty();
    }
};
template <class T>
struct value_digest<std::optional<T>> {
    static constexpr bool exists = !is_link<T>;
    static std::uint64_t of(std::optional<T> const& value, hollow_is) { return value.has_value(); }
};
template <class First, class... Others>
struct value_digest<std::variant<First, Others...>> {
    static constexpr bool exists = !(is_link<First> || ... || is_link<Others>);
    static std::uint64_t of(std::variant<First, Others...> const& value, hollow_is hollow)
    {
        auto const* const first = std::get_if<0>(&value);
        return first != nullptr ? detail::digest_of_value<First const>(*first, hollow)
                                : ~std::uint64_t{value.index()} << 8;
    }
};
template <class C, class R, class A>
struct value_digest<std::basic_string<C, R, A>> {
    static constexpr bool exists = true;
    static std::uint64_t of(std::basic_string<C, R, A> const& text, hollow_is)
    {
        return text.empty() ? 0 : digest_of_bytes(text.data(), text.size() * sizeof(C));
    }
};
template <class R, class P>
struct value_digest<std::chrono::duration<R, P>> {
    static constexpr bool exists = value_digest<R>::exists;
    static std::uint64_t of(std::chrono::duration<R, P> span, hollow_is hollow)
    {
        return value_digest<R>::of(span.count(), hollow);
    }
};
template <class C, class D>
struct value_digest<std::chrono::time_point<C, D>> {
    static constexpr bool exists = value_digest<D>::exists;
    static std::uint64_t of(std::chrono::time_point<C, D> time, hollow_is hollow)
    {
        return value_digest<D>::of(time.time_since_epoch(), hollow);
    }
};
template <class T, class E>
struct value_digest<std::expected<T, E>> {
    static constexpr bool exists = !is_link<T> && !is_link<E>;
    static std::uint64_t of(std::expected<T, E> const& result, [[maybe_unused]] hollow_is hollow)
    {
        if constexpr (!std::is_void_v<T>)
            if (result.has_value())
                return 2 * detail::digest_of_value<T const>(*result, hollow);
        return !result.has_value();
    }
};
template <valarray_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T const& numbers, hollow_is) { return numbers.size() != 0; }
};
template <path_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T const& path, hollow_is hollow)
    {
        return value_digest<typename T::string_type>::of(path.native(), hollow);
    }
};
template <calendar_type T>
struct value_digest<T> {
    static constexpr bool exists = true;
    static std::uint64_t of(T date, hollow_is)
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
    static std::uint64_t of(std::chrono::hh_mm_ss<D> const& time, hollow_is hollow)
    {
        return value_digest<D>::of(detail::duration_of(time), hollow);
    }
};

} // namespace perdure::detail

#endif

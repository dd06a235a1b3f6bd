// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_TYPE_FINGERPRINT_HPP
#define PERDURE_WORKFLOW_DETAIL_TYPE_FINGERPRINT_HPP

#include <perdure/snapshot/portable_oarchive.hpp>

#include <boost/serialization/nvp.hpp>

#include <array>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

/* A fingerprint identifies the layout of a saved type, so that no value is read as another type
 * whose bytes happen to fit. It is equal on all platforms, and contains no names, so a program may
 * rename its types. docs/formats/workflow.md defines it.
 */
namespace perdure::detail {

/// The fingerprint of a type whose layout is not known. It matches every other one.
inline constexpr std::uint64_t any_type = 0;

/// Walks through a type. It acts as a loading archive that loads zeros, and throws at an unknown part.
class type_walk {
public:
    using is_loading = std::true_type;
    using is_saving = std::false_type;

    std::uint64_t fingerprint() const noexcept { return hash_ | 1; }

    template <class T>
    void add_type()
    {
        if (++depth_ <= depth_max)
            describe(static_cast<std::remove_cv_t<T>*>(nullptr));
        --depth_;
    }

    // -- the interface of an archive

    template <class T>
    type_walk& operator&(T&& value)
    {
        add_type<std::remove_reference_t<T>>();
        clear(value);
        return *this;
    }
    template <class T>
    type_walk& operator>>(T&& value)
    {
        return *this & value;
    }
    template <class T>
    type_walk& operator<<(T&& value)
    {
        return *this & value;
    }
    template <class T>
    void register_type(T const* = nullptr)
    {
    }
    void load_binary(void*, std::size_t) { give_up(); }
    void reset_object_address(void const*, void const*) {}
    unsigned get_library_version() const { return 19; }

private:
    static constexpr int depth_max = 8; ///< Types may contain themselves.

    /// Ends the walk, because a `serialize` function may rely on the part that was not loaded.
    static void give_up() { throw std::domain_error("the layout of a type is not known"); }

    /// A `serialize` function may load into a variable without a value, and then use it.
    template <class T>
    static void clear([[maybe_unused]] T& value)
    {
        if constexpr (!std::is_const_v<T> && (std::is_arithmetic_v<T> || std::is_enum_v<T>))
            value = T{};
        else if constexpr (requires { value.const_value(); }) // A name-value pair.
            clear(value.value());
    }

    void add(std::uint64_t word) { hash_ = (hash_ ^ word) * 0x100000001b3; }
    template <class... T>
    void add_list(char tag)
    {
        add(static_cast<std::uint64_t>(tag));
        (..., add_type<T>());
        add(')');
    }

    template <class... T>
    void describe(std::tuple<T...>*)
    {
        add_list<T...>('t');
    }
    template <class A, class B>
    void describe(std::pair<A, B>*)
    {
        add_list<A, B>('t');
    }
    template <class T>
    void describe(std::optional<T>*)
    {
        add_list<T>('o');
    }
    template <class T>
    void describe(boost::serialization::nvp<T>*)
    {
        describe(static_cast<std::remove_cv_t<T>*>(nullptr));
    }
    template <class Rep, class Period>
    void describe(std::chrono::duration<Rep, Period>*)
    {
        add_list<Rep>('d');
        add(static_cast<std::uint64_t>(Period::num));
        add(static_cast<std::uint64_t>(Period::den));
    }
    template <class T, std::size_t N>
    void describe(std::array<T, N>*)
    {
        add_list<T>('a');
    }
    /// A program may append alternatives, and the archive refuses those that it does not know.
    template <class First, class... Others>
    void describe(std::variant<First, Others...>*)
    {
        add_list<First>('v');
    }

    template <class T>
    void describe(T*)
    {
        if constexpr (std::is_enum_v<T>) {
            describe(static_cast<std::underlying_type_t<T>*>(nullptr));
        } else if constexpr (std::is_arithmetic_v<T>) {
            add_number<T>();
        } else if constexpr (requires(T& value) { value.serialize(*this, 0U); }) {
            add_fields<T>();
        } else if constexpr (requires {
                                 typename T::allocator_type;
                                 typename T::value_type;
                             }) {
            add_list<typename T::value_type>('s');
        } else if constexpr (built_in_value<T>) {
            add_built_in<T>();
        } else {
            give_up();
        }
    }

    /// A type with the bytes of a map, a string or a duration has that one's fingerprint.
    template <class T>
    void add_built_in()
    {
        if constexpr (is_expected<T>) {
            if constexpr (std::is_void_v<typename T::value_type>)
                add_list<typename T::error_type>('x');
            else
                add_list<typename T::value_type, typename T::error_type>('x');
        } else if constexpr (flat_type<T>) {
            add_list<typename T::value_type>('s');
        } else if constexpr (path_type<T>) {
            add_list<char>('s');
        } else if constexpr (is_time_of_day<T>) {
            describe(static_cast<decltype(detail::duration_of(std::declval<T>()))*>(nullptr));
        } else {
            add(kind_of_date<T>);
        }
    }

    template <class T>
    void add_number()
    {
        // Platforms disagree about the sign of `char`, and about the size of `long` and `wchar_t`.
        if constexpr (std::same_as<T, wchar_t>) {
            give_up();
        } else {
            constexpr bool is_long = std::same_as<T, long> || std::same_as<T, unsigned long>;
            add(std::same_as<T, bool>                  ? 'b'
                : std::is_floating_point_v<T>          ? 'f'
                : std::is_signed_v<T> && sizeof(T) > 1 ? 'i'
                                                       : 'u');
            add(is_long ? 8 : sizeof(T));
        }
    }

    /// The fields of class version 0, so that later versions keep the fingerprint.
    template <class T>
    void add_fields()
    {
        if constexpr (std::is_aggregate_v<T> && std::is_default_constructible_v<T> &&
                      sizeof(T) <= 4096) {
            add('c');
            T value{};
            value.serialize(*this, 0U);
            add(')');
        } else {
            give_up();
        }
    }

    std::uint64_t hash_ = 0xcbf29ce484222325;
    int depth_ = 0;
};

template <class T>
std::uint64_t fingerprint_of()
{
    if constexpr (std::is_void_v<T>) {
        return any_type;
    } else {
        static std::uint64_t const fingerprint = [] {
            try {
                type_walk walk;
                walk.add_type<T>();
                return walk.fingerprint();
            } catch (...) { // A `serialize` function may also refuse the version or the zeros.
                return any_type;
            }
        }();
        return fingerprint;
    }
}

constexpr bool types_match(std::uint64_t a, std::uint64_t b) noexcept
{
    return a == b || a == any_type || b == any_type;
}

} // namespace perdure::detail

#endif

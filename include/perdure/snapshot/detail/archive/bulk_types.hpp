// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BULK_TYPES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BULK_TYPES_HPP

#include <perdure/detail/prefetch.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>

#include <boost/config.hpp>

#include <chrono>
#include <complex>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <new>
#include <type_traits>

/* The elements that an archive handles a run at a time. */
namespace perdure::detail {

/// Whether a value's memory equals its bytes in an archive, and all bytes are a valid value. That
/// rules out bools, padding, and every class with a `serialize`, which may do anything.
template <class T>
inline constexpr bool is_stored_as_is = wire_bulk<T> || only_bytes<T>;
template <class T>
    requires std::is_enum_v<T>
inline constexpr bool is_stored_as_is<T> = wire_bulk<std::underlying_type_t<T>>;
template <class T>
inline constexpr bool is_stored_as_is<std::complex<T>> = wire_bulk<T>;
template <class R, class P>
inline constexpr bool is_stored_as_is<std::chrono::duration<R, P>> = wire_bulk<R>;
template <class C, class D>
inline constexpr bool is_stored_as_is<std::chrono::time_point<C, D>> = is_stored_as_is<D>;

/// The result of the archives' overloads for classes that they do not know. In a run of such
/// objects, each `serialize` is called, but the class is looked up only once.
struct user_object {};

template <class T>
inline constexpr bool is_shared_ptr = false;
template <class T>
inline constexpr bool is_shared_ptr<std::shared_ptr<T>> = true;

#if defined(__GNUC__)
template <class Wire>
struct [[gnu::packed]] wire_cell {
    enum class bits : Wire {};
    bits value;
};
#endif

/// As memcpy. But memcpy may change any variable, for all that compilers know, so they would reload
/// the archive's members after each number. This store has its own type, which nothing else has.
template <class Wire>
BOOST_FORCEINLINE void store_wire(std::byte* to, Wire wire) noexcept
{
#if defined(__GNUC__) && defined(__OPTIMIZE__) && !defined(_WIN32)
    ::new (to) wire_cell<Wire>{static_cast<typename wire_cell<Wire>::bits>(wire)};
#else
    std::memcpy(to, &wire, sizeof wire);
#endif
}

/// For a loop that fills memory. A store that misses the cache holds up those to the archive's members.
BOOST_FORCEINLINE void prefetch_ahead(void const* next, std::size_t bytes = 1024) noexcept
{
    auto const ahead =
        reinterpret_cast<std::uintptr_t>(next) + bytes;       // It may lie after the array.
    prefetch_for_write(reinterpret_cast<void const*>(ahead)); // NOLINT(performance-no-int-to-ptr)
}

/// Appends an element to a vector. With its code for growing, GCC would not inline `emplace_back`,
/// and that call costs as much as loading a small object.
template <class Vector>
struct inlined_append {
    Vector& all;

    [[gnu::flatten]] typename Vector::value_type* operator()(std::size_t) const
    {
        if (all.size() == all.capacity()) [[unlikely]]
            return grow(all);
        auto* const last = std::addressof(all.emplace_back());
        detail::prefetch_ahead(last);
        return last;
    }
    BOOST_NOINLINE static typename Vector::value_type* grow(Vector& full)
    {
        return std::addressof(full.emplace_back());
    }
};

} // namespace perdure::detail

#endif

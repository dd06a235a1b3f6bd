// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_STEP_VALUES_HPP
#define PERDURE_WORKFLOW_DETAIL_STEP_VALUES_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/workflow/detail/type_fingerprint.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

// How arguments, results and signals become the bytes of a journal.
namespace perdure::detail {

/// The program's behaviour differs from the journal (non-determinism).
struct workflow_diverged : std::logic_error {
    using std::logic_error::logic_error;
};

/// The archive decides about these, because it has its own code for many templates.
template <class T>
inline constexpr bool left_to_archive = !std::is_class_v<T> || std::is_same_v<T, std::monostate>;
template <template <class...> class C, class... T>
inline constexpr bool left_to_archive<C<T...>> = true;
template <template <class, std::size_t> class C, class T, std::size_t N>
inline constexpr bool left_to_archive<C<T, N>> = true;
template <template <std::size_t> class C, std::size_t N>
inline constexpr bool left_to_archive<C<N>> = true;

template <class T>
consteval bool may_be_saved()
{
    if constexpr (left_to_archive<T> || standard_value<T>)
        return !std::is_same_v<T, char const*>;
    else
        return only_bytes<T> || has_own_bytes<T> || has_serialize<portable_oarchive, T>();
}

template <class T>
struct saved {
    static constexpr bool value = may_be_saved<std::remove_const_t<T>>();

    /// Reports a type once, however many calls use it.
    static void explain()
    {
        static_assert(value,
                      "arguments, results and signals of a workflow are saved: give this type a "
                      "member serialize(archive, version), and use std::string for text; "
                      "or specialize perdure::own_bytes");
    }
};
template <class... T>
struct saved<std::tuple<T...>> : std::bool_constant<(... && saved<T>::value)> {
    static void explain() { (..., saved<T>::explain()); }
};
template <class T>
struct saved<std::vector<T>> : saved<T> {};
template <class T>
struct saved<std::optional<T>> : saved<T> {};

template <class T>
std::vector<std::byte> to_archive([[maybe_unused]] T const& value)
{
    if constexpr (wire_bulk<T>) { // The archive of such a number is its bytes.
        auto const* const bytes = reinterpret_cast<std::byte const*>(&value);
        return {bytes, bytes + sizeof value};
    } else if constexpr (saved<T>::value) {
        return archive_command_codec<T>::encode(value);
    } else {
        return saved<T>::explain(), std::vector<std::byte>();
    }
}

/// Whether bytes of the type `written` mean the same value as a T.
template <class T>
bool has_type(std::vector<std::byte> const& bytes, std::uint64_t written)
{
    if (types_match(written, fingerprint_of<T>()))
        return true;
    // Integers of one size agree if their highest bit is 0.
    if constexpr (std::integral<T> && !std::same_as<T, bool>)
        return (written == fingerprint_of<std::make_signed_t<T>>() ||
                written == fingerprint_of<std::make_unsigned_t<T>>()) &&
               !bytes.empty() && bytes.back() < std::byte{0x80};
    else
        return false;
}

/// Nothing if the bytes have another type. `type` is their fingerprint.
template <class T>
std::optional<T> read_archive([[maybe_unused]] std::vector<std::byte> const& bytes,
                              [[maybe_unused]] std::uint64_t type = any_type)
{
    if constexpr (wire_bulk<T>) {
        if (bytes.size() != sizeof(T) || !has_type<T>(bytes, type))
            return std::nullopt;
        T value{};
        std::memcpy(&value, bytes.data(), sizeof value);
        return value;
    } else if constexpr (saved<T>::value) {
        return has_type<T>(bytes, type) ? archive_command_codec<T>::decode(bytes) : std::nullopt;
    } else {
        return saved<T>::explain(), std::nullopt;
    }
}
/// The archive's refusal, if the bytes hold a T with a newer class version than this program reads.
/// Otherwise it is empty. Only equal fingerprints count, because any number can look like a version.
template <class T>
std::string newer_version([[maybe_unused]] std::vector<std::byte> const& bytes,
                          [[maybe_unused]] std::uint64_t type)
{
    if constexpr (std::is_class_v<T> && !byte_command<T> && saved<T>::value) {
        try {
            if (type == fingerprint_of<T>()) {
                T value{};
                memory_source source(bytes);
                portable_codec{}.decode(source, value);
            }
        } catch (boost::system::system_error const& e) {
            if (e.code() == errc::unsupported_version)
                return reason_of(std::current_exception());
        } catch (std::exception const&) { // The bytes hold another type.
        }
    }
    return {};
}

template <class T>
T from_archive(std::vector<std::byte> const& bytes, std::string const& what,
               std::uint64_t type = any_type)
{
    auto value = read_archive<T>(bytes, type);
    if (!value)
        throw workflow_diverged(what + " has another type than when it was written");
    return std::move(*value);
}

} // namespace perdure::detail

#endif

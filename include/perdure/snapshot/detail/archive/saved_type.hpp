// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_TYPE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SAVED_TYPE_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/boost_tables.hpp>
#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <type_traits>

/* Which types the archives take, and the errors for the others. Each error is in a function that
 * depends only on the type, so it comes once, however many archives and members use the type.
 */
namespace perdure::detail {

/// A class that is saved as an object, with its class version.
template <class T, class Archive>
concept saved_class = has_own_bytes<T> || bare_table<T, Archive> || built_in_collection<T> ||
                      has_serialize<Archive, T>();

/// An element that save_construct_data precedes.
template <class T>
concept has_construct_data =
    std::is_class_v<T> && !std::is_default_constructible_v<T> && !built_in_value<T>;

/// Such as long double, whose format differs between platforms, or a pointer to a member.
template <class T>
concept unsaved_scalar =
    !std::is_class_v<T> && !std::is_union_v<T> && !std::is_array_v<T> && !std::is_enum_v<T> &&
    !std::is_pointer_v<T> && !std::is_same_v<std::remove_cv_t<T>, bool> && !wire_number<T>;

/// The archive notes where these lie, so a raw pointer finds them again. It would be too slow to
/// note every number and string.
template <class T, class Archive>
concept raw_pointee = serialize_probe::function<Archive, T> || std::is_abstract_v<T> ||
                      ((std::is_class_v<T> || std::is_union_v<T>)&&saved_class<T, Archive>);

/// Makes the compiler print the type after the message.
template <class T>
inline constexpr bool can_be_saved = false;

template <class T>
void refuse_type()
{
    if constexpr (std::is_class_v<T>)
        static_assert(
            can_be_saved<T>,
            "the type cannot be serialized: give it a member serialize(archive, version), "
            "or a function of that name, as Boost.Serialization wants it, "
            "or specialize perdure::own_bytes. Replace a view with a container or std::string");
    else
        static_assert(can_be_saved<T>,
                      "the type cannot be serialized, because platforms disagree about its bytes: "
                      "use a double, or integers of at most 64 bits");
}

template <class T>
void refuse_pointer()
{
    static_assert(can_be_saved<T>,
                  "the pointer cannot be serialized: a raw one must point to a class with a "
                  "serialize, and a smart one to a single object. Use a unique_ptr, a shared_ptr, "
                  "an index, a std::vector or a std::string");
}

} // namespace perdure::detail

#endif

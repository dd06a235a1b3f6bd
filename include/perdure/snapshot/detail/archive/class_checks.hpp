// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CLASS_CHECKS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CLASS_CHECKS_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/detail/archive/member_list.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <boost/serialization/serialization.hpp>

#include <atomic>
#include <cstdint>
#include <typeinfo>

namespace perdure {
class portable_oarchive;
} // namespace perdure

namespace perdure::detail {

/// What a member_watch can do with the objects of a class. All functions are null if it can do nothing.
struct class_checks {
    std::type_info const* type = nullptr;
    std::uint32_t newest_version = 0;
    /// Makes or destroys an object with initial values.
    void* (*make)() = nullptr;
    void (*destroy)(void*) = nullptr;
    /// Null unless it is listable.
    void (*list)(void const*, member_list&) = nullptr;
    /// Null unless it has older versions.
    void (*serialize)(portable_oarchive&, void const*, unsigned version) = nullptr;
    /// A bit for each member that this process has not seen saved, marked or rebuilt yet. So a member
    /// that is saved only sometimes passes, and most classes soon cost nothing.
    std::atomic<std::uint32_t> unseen = 0;
};

template <class T>
struct checked_class {
    // It has the address of its value, and keeps an `operator new` of T out of the way.
    struct initial {
        T value{};
    };
    static void* make() { return new initial; }
    static void destroy(void* made) { delete static_cast<initial*>(made); }
    static void list(void const* object, member_list& to)
    {
        detail::list_members(*static_cast<T const*>(object), to);
    }
    static void serialize(portable_oarchive& ar, void const* object, unsigned version)
    {
        boost::serialization::serialize_adl(ar, *static_cast<T*>(const_cast<void*>(object)),
                                            version);
    }
};

template <class T>
concept versioned_without_serialize =
    class_version_of<T> != 0 && !has_serialize<portable_oarchive, T>();

template <class T>
constexpr class_checks make_checks()
{
    using its = checked_class<T>;
    constexpr auto version = class_version_of<T>;
    // NOLINTBEGIN(bugprone-branch-clone): the later tests need not compile for these types.
    if constexpr (has_own_bytes<T>)
        return {};
    else if constexpr (versioned_without_serialize<T>)
        return {};
    else if constexpr (version != 0 && listable<T>)
        return {&typeid(T), version,        its::make, its::destroy,
                its::list,  its::serialize, UINT32_MAX};
    else if constexpr (listable<T>)
        return {&typeid(T), version, its::make, its::destroy, its::list, nullptr, UINT32_MAX};
    else if constexpr (version == 0)
        return {};
    else if constexpr (requires { T{}; })
        return {&typeid(T), version, its::make, its::destroy, nullptr, its::serialize};
    else
        return {};
    // NOLINTEND(bugprone-branch-clone)
}

template <class T>
inline constinit class_checks checks_of = make_checks<T>();

} // namespace perdure::detail

#endif

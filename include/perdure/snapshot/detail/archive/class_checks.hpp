// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CLASS_CHECKS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CLASS_CHECKS_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/detail/archive/member_list.hpp>
#include <perdure/snapshot/detail/archive/unseen_members.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <boost/serialization/serialization.hpp>

#include <cstdint>
#include <typeinfo>

namespace perdure {
class portable_oarchive;
} // namespace perdure

namespace perdure::detail {

/// What the watches know about the members of a class. Saves and loads share it.
template <class T>
consteval unseen_members make_unseen()
{
    // NOLINTBEGIN(bugprone-branch-clone): the later tests need not compile for these types.
    if constexpr (has_own_bytes<T>)
        return {};
    else if constexpr (!listable<T>)
        return {};
    else if constexpr (requires { T{}; })
        return {&list_members<T>, initial_of<T>};
    else
        return {&list_members<T>, {}};
    // NOLINTEND(bugprone-branch-clone)
}
template <class T>
inline constinit unseen_members unseen_of = make_unseen<T>();

/// What a member_watch can do with the objects of a class.
struct class_checks {
    unseen_members* members;
    /// These are empty unless it has older versions, and a default constructor.
    std::uint32_t newest_version = 0;
    initial_object initial{};
    void (*serialize)(portable_oarchive&, void const*, unsigned version) = nullptr;
};

template <class T>
void serialize_object(portable_oarchive& ar, void const* object, unsigned version)
{
    boost::serialization::serialize_adl(ar, *static_cast<T*>(const_cast<void*>(object)), version);
}

template <class T>
concept has_older_fields = class_version_of<T> != 0 && !has_own_bytes<T> &&
                           has_serialize<portable_oarchive, T>() && requires { T{}; };

template <class T>
inline constexpr class_checks checks_of{&unseen_of<T>};
template <has_older_fields T>
inline constexpr class_checks checks_of<T>{&unseen_of<T>, class_version_of<T>, initial_of<T>,
                                           &serialize_object<T>};

} // namespace perdure::detail

#endif

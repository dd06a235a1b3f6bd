// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SERIALIZER_MAP_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_SERIALIZER_MAP_HPP

#include <boost/archive/detail/archive_serializer_map.hpp>
#include <boost/archive/detail/basic_serializer_map.hpp>
#include <boost/serialization/extended_type_info_typeid.hpp>
#include <boost/serialization/singleton.hpp>
#include <boost/serialization/type_info_implementation.hpp>

#include <cstddef>
#include <type_traits>

namespace perdure {
class portable_oarchive;
class portable_iarchive;

namespace detail {
// The exported classes of one archive. Boost's own definition lies in a file without a guard, so
// a program with two archives of its own could not include it twice.
template <class Archive>
class exported_classes : public boost::archive::detail::basic_serializer_map {};
template <class Archive>
using exported_classes_of = boost::serialization::singleton<exported_classes<Archive>>;
} // namespace detail
} // namespace perdure

namespace boost::archive::detail {

template <>
inline bool archive_serializer_map<perdure::portable_oarchive>::insert(basic_serializer const* s)
{
    return perdure::detail::exported_classes_of<perdure::portable_oarchive>::get_mutable_instance()
        .insert(s);
}
template <>
inline void archive_serializer_map<perdure::portable_oarchive>::erase(basic_serializer const* s)
{
    if (!perdure::detail::exported_classes_of<perdure::portable_oarchive>::is_destroyed())
        perdure::detail::exported_classes_of<perdure::portable_oarchive>::get_mutable_instance()
            .erase(s);
}
template <>
inline basic_serializer const* archive_serializer_map<perdure::portable_oarchive>::find(
    serialization::extended_type_info const& type)
{
    return perdure::detail::exported_classes_of<perdure::portable_oarchive>::get_const_instance()
        .find(type);
}

template <>
inline bool archive_serializer_map<perdure::portable_iarchive>::insert(basic_serializer const* s)
{
    return perdure::detail::exported_classes_of<perdure::portable_iarchive>::get_mutable_instance()
        .insert(s);
}
template <>
inline void archive_serializer_map<perdure::portable_iarchive>::erase(basic_serializer const* s)
{
    if (!perdure::detail::exported_classes_of<perdure::portable_iarchive>::is_destroyed())
        perdure::detail::exported_classes_of<perdure::portable_iarchive>::get_mutable_instance()
            .erase(s);
}
template <>
inline basic_serializer const* archive_serializer_map<perdure::portable_iarchive>::find(
    serialization::extended_type_info const& type)
{
    return perdure::detail::exported_classes_of<perdure::portable_iarchive>::get_const_instance()
        .find(type);
}

} // namespace boost::archive::detail

namespace perdure::detail {

/// Whether the program has compiled the save of any raw pointer.
struct raw_pointers {
    static inline bool are_saved = false;
    /// Initialised before main in a program that uses it.
    template <class T>
    static inline bool const noted = (are_saved = true);
};

/* How an archive remembers a T that lies by value in another object.
 *
 * Only a raw pointer can name such an object, so objects get numbers once a raw pointer to T was compiled.
 * If only a shared_ptr was, a save notes just their places, to refuse a shared_ptr that points there.
 * Where nobody points to a T, this costs a load or two, and the tables are not compiled.
 */
template <class Archive, class Serializer>
struct pointers_to {
    using address = std::conditional_t<Archive::is_saving::value, void const*, void*>;

    template <class T>
    static void remember(Archive& archive, T& object)
    {
        if constexpr (std::is_polymorphic_v<T>) {
            // Pointers to a base class may point here too, if the class is exported or registered.
            using type = typename boost::serialization::type_info_implementation<
                std::remove_const_t<T>>::type;
            static auto const* const exported =
                boost::archive::detail::archive_serializer_map<Archive>::find(
                    boost::serialization::singleton<type>::get_const_instance());
            if (exported)
                archive.remember_part(
                    &object, static_cast<typename Archive::pointer_serializer const&>(*exported));
        } else if (known) {
            known(archive, &object);
        } else if constexpr (Archive::is_saving::value) {
            if (shared)
                shared(archive, &object, 1, sizeof object);
        }
    }
    // Returns false if the caller must remember each object when its turn comes.
    template <class T>
    static bool remember_all(Archive& archive, T const* first, std::size_t count)
    {
        if (!std::is_trivially_copyable_v<T> || known) // Others may point to later elements.
            return false;
        if (shared)
            shared(archive, first, count, sizeof(T));
        return true;
    }
    static void remember_places(Archive& archive, void const* first, std::size_t count, std::size_t size)
    {
        archive.remember_places(first, count, size,
                                boost::serialization::singleton<Serializer>::get_const_instance());
    }
    static void remember_known(Archive& archive, address object)
    {
        archive.remember_part(object,
                              boost::serialization::singleton<Serializer>::get_const_instance());
    }

    static inline void (*known)(Archive&, address) = nullptr;
    static inline void (*shared)(Archive&, void const*, std::size_t, std::size_t) = nullptr;
    // Each is initialised before main in a program that uses it.
    static inline bool const noted = (known = &remember_known) != nullptr;
    static inline bool const noted_shared = (shared = &remember_places) != nullptr;
};

} // namespace perdure::detail

#endif

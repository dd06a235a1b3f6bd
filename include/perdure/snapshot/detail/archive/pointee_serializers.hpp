// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_POINTEE_SERIALIZERS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_POINTEE_SERIALIZERS_HPP

#include <boost/archive/detail/basic_iserializer.hpp>
#include <boost/archive/detail/basic_oserializer.hpp>
#include <boost/archive/detail/iserializer.hpp>
#include <boost/archive/detail/oserializer.hpp>
#include <boost/serialization/access.hpp>
#include <boost/serialization/level.hpp>
#include <boost/serialization/singleton.hpp>
#include <boost/serialization/tracking.hpp>
#include <boost/serialization/type_info_implementation.hpp>
#include <boost/serialization/version.hpp>

#include <concepts>
#include <type_traits>

/* Boost describes each type behind a pointer with a serializer, and compiles a call of the type's
 * `serialize` for it. Numbers, strings and classes with own_bytes have none. These serializers hand
 * the object to the archive instead, so a pointer may point to every type that it can save.
 */
namespace perdure {
class portable_oarchive;
class portable_iarchive;

namespace detail {

template <class Base, class T>
class pointee_serializer : public Base {
public:
    pointee_serializer()
        : Base(boost::serialization::singleton<
               typename boost::serialization::type_info_implementation<T>::type>::
                   get_const_instance())
    {
    }
    bool class_info() const override
    {
        return boost::serialization::implementation_level<T>::value >=
               int{boost::serialization::object_class_info};
    }
    bool tracking(unsigned) const override
    {
        return boost::serialization::tracking_level<T>::value !=
               int{boost::serialization::track_never};
    }
    boost::archive::version_type version() const override
    {
        return boost::archive::version_type(boost::serialization::version<T>::value);
    }
    bool is_polymorphic() const override { return std::is_polymorphic_v<T>; }
};

} // namespace detail
} // namespace perdure

/// @cond
namespace boost::archive::detail {

template <std::same_as<perdure::portable_oarchive> Archive, class T>
class oserializer<Archive, T> : public perdure::detail::pointee_serializer<basic_oserializer, T> {
public:
    void save_object_data(basic_oarchive& ar, void const* object) const override
    {
        static_cast<Archive&>(ar) << *static_cast<T const*>(object);
    }
};

template <std::same_as<perdure::portable_iarchive> Archive, class T>
class iserializer<Archive, T> : public perdure::detail::pointee_serializer<basic_iserializer, T> {
public:
    void load_object_data(basic_iarchive& ar, void* object, unsigned) const override
    {
        static_cast<Archive&>(ar) >> *static_cast<T*>(object);
    }
    void destroy(void* object) const override
    {
        serialization::access::destroy(static_cast<T*>(object));
    }
};

} // namespace boost::archive::detail
/// @endcond

#endif

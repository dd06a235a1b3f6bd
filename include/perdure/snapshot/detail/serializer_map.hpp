// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_SERIALIZER_MAP_HPP
#define PERDURE_SNAPSHOT_DETAIL_SERIALIZER_MAP_HPP

#include <boost/archive/detail/archive_serializer_map.hpp>
#include <boost/archive/detail/basic_serializer_map.hpp>
#include <boost/config.hpp>
#include <boost/serialization/extended_type_info_typeid.hpp>
#include <boost/serialization/singleton.hpp>
#include <boost/serialization/type_info_implementation.hpp>

#include <array>
#include <cstring>
#include <string>
#include <type_traits>
#include <typeinfo>

namespace perdure {
class portable_oarchive;
class portable_iarchive;

namespace detail {
// The exported classes of the saving or the loading archive, in all shared libraries. Boost's own
// definition lies in a file without a guard, so a program with two archives of its own could not
// include it twice.
BOOST_SYMBOL_VISIBLE inline boost::archive::detail::basic_serializer_map& exported_classes(bool saving)
{
    // Never destroyed, because static serializers remove themselves.
    static auto& both = *new std::array<boost::archive::detail::basic_serializer_map, 2>;
    return both[saving ? 1 : 0];
}
} // namespace detail
} // namespace perdure

namespace boost::archive::detail {

template <>
inline bool archive_serializer_map<perdure::portable_oarchive>::insert(basic_serializer const* s)
{
    return perdure::detail::exported_classes(true).insert(s);
}
template <>
inline void archive_serializer_map<perdure::portable_oarchive>::erase(basic_serializer const* s)
{
    perdure::detail::exported_classes(true).erase(s);
}
template <>
inline basic_serializer const* archive_serializer_map<perdure::portable_oarchive>::find(
    serialization::extended_type_info const& type)
{
    return perdure::detail::exported_classes(true).find(type);
}

template <>
inline bool archive_serializer_map<perdure::portable_iarchive>::insert(basic_serializer const* s)
{
    return perdure::detail::exported_classes(false).insert(s);
}
template <>
inline void archive_serializer_map<perdure::portable_iarchive>::erase(basic_serializer const* s)
{
    perdure::detail::exported_classes(false).erase(s);
}
template <>
inline basic_serializer const* archive_serializer_map<perdure::portable_iarchive>::find(
    serialization::extended_type_info const& type)
{
    return perdure::detail::exported_classes(false).find(type);
}

} // namespace boost::archive::detail

namespace perdure::detail {

/// Whether a class of this name is the same in all files. One in an unnamed namespace is not.
inline bool is_shared_name(char const* name) noexcept
{
    return name != nullptr && std::strstr(name, "_GLOBAL__N") == nullptr;
}

/// The values of pointers_to::known in all shared libraries. That variable cannot be visible itself,
/// because a template is hidden if its argument is.
struct pointed_class {
    using function = void (*)(void* archive, void const* object);

    std::string name;
    bool saving;
    function remember;
    pointed_class const* next;

    /// Null if no library has pointers to the class.
    static function find(char const* of, bool when_saving) noexcept
    {
        for (auto const* c = newest; c != nullptr; c = c->next)
            if (c->saving == when_saving && c->name == of)
                return c->remember;
        return nullptr;
    }
    static void add(char const* of, bool when_saving, function f)
    {
        if (is_shared_name(of) && find(of, when_saving) == nullptr)
            newest = new pointed_class{of, when_saving, f, newest};
    }

    BOOST_SYMBOL_VISIBLE static inline constinit pointed_class const* newest = nullptr;
};

/// Archives identify a class by the address of its serializer. Each shared library with hidden
/// visibility has its own, so all use the one that was registered first.
template <class Archive, class Serializer>
Serializer const& first_serializer(Serializer const& own)
{
    if (!is_shared_name(own.get_eti().get_debug_info()))
        return own;
    auto const* const first =
        boost::archive::detail::archive_serializer_map<Archive>::find(own.get_eti());
    return first ? static_cast<Serializer const&>(*first) : own;
}

/* How an archive remembers a T that lies by value in another object, once put_pointer or get_object was compiled for T.
 *
 * Where nobody points to a T, this costs a few loads. No object of such a type is remembered, and the tables for that are not compiled.
 */
template <class Archive, class Serializer>
struct pointers_to {
    using address = std::conditional_t<Archive::is_saving::value, void const*, void*>;

    static auto const& serializer()
    {
        static auto const* const one =
            &first_serializer<Archive, typename Archive::pointer_serializer>(
                boost::serialization::singleton<Serializer>::get_const_instance());
        return *one;
    }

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
            known(&archive, &object);
        } else if (pointed_class::newest) {
            static auto const elsewhere =
                pointed_class::find(typeid(T).name(), Archive::is_saving::value);
            if (elsewhere)
                elsewhere(&archive, &object);
        }
    }
    static void remember_known(void* archive, void const* object)
    {
        static_cast<Archive*>(archive)->remember_part(const_cast<address>(object), serializer());
    }
    static bool note()
    {
        known = &remember_known;
        pointed_class::add(serializer().get_eti().get_debug_info(), Archive::is_saving::value, known);
        return true;
    }

    static inline pointed_class::function known = nullptr;
    // Initialised before main in a program that uses it.
    static inline bool const noted = note();
};

} // namespace perdure::detail

#endif

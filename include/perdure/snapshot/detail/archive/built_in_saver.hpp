// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_SAVER_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_SAVER_HPP

#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/saved_type.hpp>

#include <boost/serialization/serialization.hpp>

#include <cstdint>
#include <memory>
#include <type_traits>

namespace perdure::detail {

/// The part of portable_oarchive for the types in built_in_types.hpp. built_in_loader reads them.
template <class Archive>
struct built_in_saver {
    Archive& ar;

    template <class T, class E>
    void put(std::expected<T, E> const& v) const
    {
        ar.put(v.has_value());
        if (!v.has_value())
            ar.put_element(v.error());
        else if constexpr (!std::is_void_v<T>)
            ar.put_element(*v);
    }

    template <flat_type S>
    void put(S const& v) const
    {
        ar.put_order(v);
        ar.put_count(v.size());
        auto const start = ar.position();
        for (auto const& e : v) {
            // The types are named, because a vector<bool> hands out proxies.
            if constexpr (flat_map_type<S>) {
                ar.template put_element<typename S::key_type>(e.first);
                ar.template put_element<typename S::mapped_type>(e.second);
            } else {
                ar.template put_element<typename S::key_type>(e);
            }
        }
        ar.pad_elements(start, v.size());
    }

    template <path_type P>
    void put(P const& v) const
    {
        if constexpr (std::is_same_v<typename P::value_type, char>)
            ar.put(v.native()); // A conversion could refuse a name that is no UTF-8.
        else
            ar.put(v.generic_u8string());
    }

    template <calendar_type T>
    void put(T const& v) const
    {
        detail::for_calendar_numbers(v, [this](auto number) { ar.put(number); });
    }

    template <class D>
    void put(std::chrono::hh_mm_ss<D> const& v) const
    {
        auto const span = detail::duration_of(v);
        detail::check_time_of_day(span);
        ar.put(span);
    }

    template <valarray_type V>
    void put(V const& v) const
    {
        ar.put_count(v.size());
        if (v.size() != 0)
            ar.put_array(std::addressof(v[0]), v.size());
    }

    template <adaptor_type A>
    void put(A const& v) const
    {
        using element = typename A::value_type;
        constexpr std::uint32_t version = class_version_of<element>;
        ar.put_count(v.size());
        if constexpr (!is_bit_vector<typename A::container_type>)
            ar.put(version);
        for (element const& e : adaptor_members<A>::elements(v)) {
            if constexpr (has_construct_data<element>)
                boost::serialization::save_construct_data_adl(ar, std::addressof(e), version);
            ar.put(e);
        }
    }
};

} // namespace perdure::detail

#endif

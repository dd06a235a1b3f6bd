// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_HAS_SERIALIZE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_HAS_SERIALIZE_HPP

#include <boost/serialization/serialization.hpp>

#include <cstdint>
#include <type_traits>

// Whether a type says how it is serialized, so that one sentence can say so if it does not.
namespace perdure::detail::serialize_probe {

// As general as Boost's own, which is always there and calls a member: where nobody gave a function
// for the type, the two are ambiguous.
template <class Archive, class T>
void serialize(Archive&, T&, unsigned const);

template <class Archive, class T>
concept function = requires(Archive& ar, T& v, boost::serialization::version_type version) {
    serialize(ar, v, version);
};

// The name is ambiguous in a class that inherits it twice, whether it is private or a template.
struct named {
    int serialize;
};
template <class T>
struct inherits : T, named {};

template <class T>
concept member = !requires { &inherits<T>::serialize; };

} // namespace perdure::detail::serialize_probe

namespace perdure::detail {

template <class Archive, class T>
consteval bool has_serialize()
{
    if constexpr (!std::is_class_v<T> || std::is_final_v<T>)
        return true; // Cannot be told.
    else
        return serialize_probe::function<Archive, T> || serialize_probe::member<T>;
}

/// A set or map whose order depends on the value of its comparator.
template <class S>
concept has_stateful_order = !std::is_empty_v<typename S::key_compare>;

template <class Order, class Archive>
concept serializable_order =
    std::is_class_v<Order> && std::is_swappable_v<Order> &&
    (serialize_probe::function<Archive, Order> ||
     requires(Order& order, Archive& ar) { order.serialize(ar, 0U); } ||
     (!std::is_final_v<Order> && serialize_probe::member<Order>));

/// The archive saves that comparator with the elements.
template <class S, class Archive>
concept has_saved_order = has_stateful_order<S> && serializable_order<typename S::key_compare, Archive>;

/// In place of a count: the comparator comes first.
inline constexpr std::uint64_t order_mark = UINT64_MAX;

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_DEEP_COPY_HPP
#define PERDURE_ENTITIES_DETAIL_DEEP_COPY_HPP

#include <perdure/durable/detail/view_check.hpp>
#include <perdure/snapshot/codec.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace perdure::detail {

struct pointers_to_changing_data {
    template <class T>
    static constexpr bool is = std::is_pointer_v<T> && !std::is_const_v<std::remove_pointer_t<T>> &&
                               std::is_object_v<std::remove_pointer_t<T>>;
    template <class T>
    static constexpr bool is<std::shared_ptr<T>> = !std::is_const_v<T>;
    template <class T, class Deleter>
    static constexpr bool is<std::unique_ptr<T, Deleter>> = true;
};

/// Its copy constructor is missing, or would share data. A class with its own constructors is trusted.
template <class T>
concept has_no_deep_copy =
    holds<pointers_to_changing_data, T>() || !std::is_copy_constructible_v<T>;

/// A copy that later changes of the original do not reach.
template <class T>
T deep_copy(T const& original)
{
    if constexpr (has_no_deep_copy<T>) {
        T copy{};
        detail::copy_through_archive(original, copy);
        return copy;
    } else {
        return original;
    }
}

/// The same for a value that the caller gives up, but whose pointers it may still share.
template <class T>
T unshared(T& value)
{
    if constexpr (has_no_deep_copy<T>)
        return detail::deep_copy(value);
    else
        return std::move(value);
}

} // namespace perdure::detail

#endif

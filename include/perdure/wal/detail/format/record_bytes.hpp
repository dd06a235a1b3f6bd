// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_RECORD_BYTES_HPP
#define PERDURE_WAL_DETAIL_FORMAT_RECORD_BYTES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/buffer.hpp>

#include <concepts>
#include <cstddef>
#include <iterator>
#include <span>
#include <string_view>
#include <type_traits>

namespace perdure::detail {

// Strings, vectors, arrays and spans of characters or bytes.
template <class T>
concept byte_sequence = requires(T const& all) {
    requires sizeof(*std::data(all)) == 1 &&
                     std::is_trivially_copyable_v<std::remove_cvref_t<decltype(*std::data(all))>>;
    requires !std::same_as<std::remove_cvref_t<decltype(*std::data(all))>, bool>;
    {
        std::size(all)
    } -> std::convertible_to<std::size_t>;
};

/** The types that a log accepts as records besides a span of std::byte: strings and string literals
 *  (without the terminating zero), string views, contiguous ranges of characters or bytes, and
 *  Asio's buffers.
 *
 *  A mutable array of char is not accepted, because it could mean the whole array or the text in
 *  it. Pass a span or a string_view instead.
 */
template <class T>
concept record_like = !std::convertible_to<T const&, std::span<std::byte const>> &&
                      (std::convertible_to<T const&, asio::const_buffer> ||
                       std::convertible_to<T const&, char const*> || detail::byte_sequence<T>);

/// The bytes of a record. They live as long as `record` does.
template <record_like T>
std::span<std::byte const> record_bytes(T const& record) noexcept
{
    if constexpr (std::convertible_to<T const&, asio::const_buffer>) {
        asio::const_buffer const b = record;
        return {static_cast<std::byte const*>(b.data()), b.size()};
    } else if constexpr (std::is_array_v<T> && std::convertible_to<T const&, char const*>) {
        std::string_view const text(record, std::extent_v<T>);
        return std::as_bytes(std::span(text.substr(0, text.size() - text.ends_with('\0'))));
    } else if constexpr (std::convertible_to<T const&, char const*>) {
        return std::as_bytes(std::span(std::string_view(record)));
    } else {
        return std::as_bytes(std::span(std::data(record), std::size(record)));
    }
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

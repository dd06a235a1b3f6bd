// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_FIELDS_HPP
#define PERDURE_DETAIL_FIELDS_HPP

#include <perdure/bytes/codec.hpp>

#include <array>
#include <cassert>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

/* Encodes a struct whose static member fields(io, self) names its fields in their order. One list serves reader and writer, so they
 * cannot differ.
 *
 *     integer                  little-endian, as wide as its type; a bool is 0 or 1, and an enumeration is its integer
 *     struct with fields()     its fields
 *     text                     4 bytes of size, and at most 255 bytes
 *     span of bytes            all that remains; the decoded span views the message
 */
namespace perdure::detail {

template <class Writer>
struct field_writer {
    Writer& out;

    void operator()(auto const&... all) { (put(all), ...); }

    template <class T>
    void put(T const& v)
    {
        if constexpr (std::is_enum_v<T>) {
            put(std::to_underlying(v));
        } else if constexpr (std::is_integral_v<T>) {
            std::array<std::byte, sizeof(T)> raw{};
            store_little(raw.data(), v);
            out.bytes(raw);
        } else if constexpr (std::convertible_to<T, std::string_view>) {
            out.sized_text(v);
        } else if constexpr (std::same_as<T, std::span<std::byte const>>) {
            out.bytes(v);
        } else {
            T::fields(*this, v);
        }
    }
};

struct field_reader {
    byte_reader& in;

    void operator()(auto&... all) { (get(all), ...); }

    template <class T>
    void get(T& v)
    {
        if constexpr (std::is_enum_v<T>) {
            std::underlying_type_t<T> number{};
            get(number);
            v = static_cast<T>(number);
        } else if constexpr (std::same_as<T, bool>) {
            v = in.boolean();
        } else if constexpr (std::is_integral_v<T>) {
            if (auto const raw = in.bytes(sizeof(T)); !raw.empty())
                v = load_little<T>(raw.data());
        } else if constexpr (std::convertible_to<T, std::string_view>) {
            v = in.sized_text(255);
        } else if constexpr (std::same_as<T, std::span<std::byte const>>) {
            v = in.bytes(in.remaining());
        } else {
            T::fields(*this, v);
        }
    }
};

/// A message that consists of these fields.
template <class... T>
std::vector<std::byte> encode_fields(T const&... all)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    field_writer<byte_writer>{out}(all...);
    return bytes;
}

/// Returns nothing if the bytes are malformed. Bytes after the last field are ignored. `value`
/// supplies the members that are not encoded.
template <class T>
std::optional<T> decode_fields(std::span<std::byte const> bytes, T value = {})
{
    byte_reader in(bytes);
    field_reader{in}(value);
    return in.ok() ? std::optional(value) : std::nullopt;
}

/// 2 bytes of size, and then the fields. So more may follow them, and a reader skips the fields that a newer version has added.
template <class T>
void put_fields(byte_writer& out, T const& value)
{
    std::array<std::byte, 160> room;
    span_writer fields(room);
    field_writer<span_writer>{fields}(value);
    assert(fields.ok());
    out.u16(static_cast<std::uint16_t>(fields.size()));
    out.bytes(fields.written());
}

template <class T>
T get_fields(byte_reader& in)
{
    T value{};
    byte_reader fields(in.bytes(in.u16()));
    field_reader{fields}(value);
    if (!fields.ok())
        in.fail();
    return value;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_TYPED_RECORD_HPP
#define PERDURE_DURABLE_TYPED_RECORD_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/error.hpp>

#include <boost/system/system_error.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

// Your own types as the records of a wal, through the codecs of commands. Any thread may call these.
namespace perdure {

namespace detail {

template <class Codec>
std::uint16_t record_version()
{
    if constexpr (requires { Codec::version(); })
        return Codec::version();
    else
        return 1;
}

} // namespace detail

/** The bytes to append for a value: the version of its type (two bytes), and what the codec makes of it.
 *
 *  @tparam Codec  a command_codec. The default takes all that Boost.Serialization can serialize.
 *  @throws what the codec throws.
 */
template <class T, class Codec = archive_command_codec<T>>
std::vector<std::byte> to_record(T const& value)
{
    std::vector<std::byte> bytes = Codec::encode(value);
    bytes.insert(bytes.begin(), 2, std::byte{});
    store_little(bytes.data(), detail::record_version<Codec>());
    return bytes;
}

/** The value in a record of to_record(). Older versions are upgraded, as commands are.
 *
 *  @throws boost::system::system_error with unsupported_version if a newer program wrote the record,
 *          or with cannot_decode.
 */
template <class T, class Codec = archive_command_codec<T>>
T from_record(std::span<std::byte const> record)
{
    byte_reader in(record);
    auto const version = in.u16();
    auto const bytes = in.bytes(in.remaining());
    auto const own = detail::record_version<Codec>();
    if (version > own)
        throw boost::system::system_error(make_error_code(errc::unsupported_version),
                                          "the record has version " + std::to_string(version) +
                                              ", and this program reads up to " +
                                              std::to_string(own));
    auto value = [&]() -> std::optional<T> {
        if (version == 0)
            return std::nullopt;
        if constexpr (requires { Codec::decode(bytes, version); })
            return Codec::decode(bytes, version);
        else
            return version == own ? Codec::decode(bytes) : std::nullopt;
    }();
    if (!value)
        throw boost::system::system_error(make_error_code(errc::cannot_decode),
                                          "the record is not of this type");
    return std::move(*value);
}

} // namespace perdure

#endif

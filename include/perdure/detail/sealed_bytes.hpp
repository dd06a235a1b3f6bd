// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_SEALED_BYTES_HPP
#define PERDURE_DETAIL_SEALED_BYTES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/error.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace perdure::detail {

/// The contents of a small object: a magic, a major and a minor version, fields, and a CRC-32C of all that.
struct sealed_bytes {
    std::uint16_t minor_version = 0; ///< A newer one only appends fields.
    std::span<std::byte const> fields{};
};

/// The checksum counts before the version, so that damage does not pass for a newer format.
/// @par Errors  truncated, bad_magic, checksum_mismatch, unsupported_version.
inline sealed_bytes unseal(std::span<std::byte const> bytes, std::string_view magic,
                           std::uint16_t major_version, error_code& ec)
{
    ec = {};
    if (bytes.size() < magic.size() + 8)
        ec = errc::truncated;
    else if (as_text(bytes.first(magic.size())) != magic)
        ec = errc::bad_magic;
    else if (byte_reader(bytes.last(4)).u32() != crc32c(bytes.first(bytes.size() - 4)))
        ec = errc::checksum_mismatch;
    else if (byte_reader(bytes.subspan(magic.size())).u16() != major_version)
        ec = errc::unsupported_version;
    if (ec)
        return {};
    return {byte_reader(bytes.subspan(magic.size() + 2)).u16(),
            bytes.subspan(magic.size() + 4, bytes.size() - magic.size() - 8)};
}

} // namespace perdure::detail

#endif

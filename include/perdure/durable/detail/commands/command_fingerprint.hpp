// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_FINGERPRINT_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_FINGERPRINT_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>

#include <cstddef>
#include <cstdint>
#include <new>
#include <optional>
#include <span>
#include <vector>

/* A fingerprint tells apart the commands that come with one idempotency key:
 *
 *     32 bits scheme, not 0 | 32 bits CRC-32C
 *
 * An upgrade may change the bytes of a command, and its retry must not be refused for that. So the
 * scheme stands for the versions that made the bytes, and only fingerprints of one scheme can differ.
 */
namespace perdure::detail {

/// The scheme of the bytes from State::fingerprint.
inline constexpr std::uint32_t own_scheme = 1;
/// A client sends it for a command that the member must not compare: see later_attempt.
inline constexpr std::uint64_t spared_fingerprint = std::uint64_t{2} << 32;

/// Does not depend on the order of the classes, nor on those that were never raised.
inline std::uint32_t sum_of_versions(class_versions const& classes)
{
    std::uint32_t sum = 0;
    for (auto const& c : classes)
        sum += (crc32c(as_bytes(c.name)) | 1) * c.version;
    return sum;
}

/// The scheme of an encoded command. @param classes  see sum_of_versions
inline std::uint32_t scheme_of(std::uint16_t command_version, std::uint32_t classes) noexcept
{
    return (classes + command_version) | 0x8000'0000;
}

inline std::uint64_t make_fingerprint(std::uint32_t scheme, std::span<std::byte const> bytes)
{
    return std::uint64_t{scheme} << 32 | crc32c(bytes);
}

/// The bytes to compare if the value holds an unordered container, whose order may differ in a retry.
/// result_hash cannot serve here, because it leaves out reals, pointers and the order of a vector.
/// @param readers  see portable_oarchive::write_for
/// @param always   gives the bytes of any other value too
template <class T>
std::optional<std::vector<std::byte>>
sorted_bytes(T const& value, class_versions const* readers = nullptr, bool always = false)
{
    memory_sink sink;
    context_of(sink) = {.readers = readers, .sorts_unordered = true};
    try {
        portable_codec{}.encode(value, sink);
    } catch (std::bad_alloc const&) {
        throw;
    } catch (
        ...) { // An element cannot be saved alone, as in a cycle. All such values count as equal.
        return std::vector<std::byte>();
    }
    return always || context_of(sink).has_unordered ? std::optional(sink.release()) : std::nullopt;
}

/// Whether they are surely of different commands. 0 means no fingerprint.
inline bool fingerprints_differ(std::uint64_t a, std::uint64_t b) noexcept
{
    return a != b && a >> 32 == b >> 32;
}

} // namespace perdure::detail

#endif

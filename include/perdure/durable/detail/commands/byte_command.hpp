// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_BYTE_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_BYTE_COMMAND_HPP

#include <perdure/bytes/codec.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

/* Commands that are just bytes. They have the portable archive's form: a count of 8 bytes, and the
 * bytes. Making an archive for each would cost more than copying a few hundred bytes.
 */
namespace perdure::detail {

template <class T>
concept byte_command =
    std::same_as<T, std::string> || std::same_as<T, std::vector<std::byte>> ||
    std::same_as<T, std::vector<char>> || std::same_as<T, std::vector<unsigned char>>;

template <byte_command Command>
void append_byte_command(std::vector<std::byte>& record, Command const& command)
{
    std::byte count[sizeof(std::uint64_t)];
    store_little(count, std::uint64_t{command.size()});
    auto const* const bytes = reinterpret_cast<std::byte const*>(command.data());
    record.insert(record.end(), count, count + sizeof count);
    record.insert(record.end(), bytes, bytes + command.size());
}

/// Whether append_byte_command() makes these bytes of the command.
template <byte_command Command>
bool is_byte_command(std::span<std::byte const> encoded, Command const& command)
{
    byte_reader reader(encoded);
    return reader.u64() == command.size() &&
           std::ranges::equal(reader.bytes(reader.remaining()), std::as_bytes(std::span(command)));
}

/// Reads into `to`, and reuses its memory unless that is far too large. Leaves it empty if the count
/// is not that of the bytes after it.
template <byte_command Command>
void read_byte_command(std::span<std::byte const> encoded, std::optional<Command>& to)
{
    byte_reader reader(encoded);
    auto const count = reader.u64();
    if (!reader.ok() || count != reader.remaining())
        return to.reset();
    auto const rest = encoded.subspan(sizeof count);
    auto const* const bytes = reinterpret_cast<typename Command::value_type const*>(rest.data());
    if (!to || to->capacity() > 2 * rest.size() + 4096)
        to.emplace();
    to->assign(bytes, bytes + rest.size());
}

} // namespace perdure::detail

#endif

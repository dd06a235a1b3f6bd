// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_GROUP_SETTINGS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_GROUP_SETTINGS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/detail/protocol_level.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/written_versions.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/replicated/detail/group/versions/group_classes.hpp>
#include <perdure/replicated/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

// The schema versions and limits of a group, and their bytes: docs/formats/replicated.md.

namespace perdure::detail {

/// The limits that concern other members than the one that submits a command.
struct group_limits {
    std::uint32_t clients = 1;  ///< See session_options.
    std::uint32_t keys = 1;     ///< See session_options.
    std::uint64_t keys_for = 1; ///< In milliseconds.
    /// The longest command that can be received.
    std::uint64_t command_bytes = (std::numeric_limits<std::uint64_t>::max)();
    protocol_level level = protocol_level::v0_7; ///< Its bytes follow all others.

    bool is_valid() const noexcept
    {
        return clients != 0 && keys != 0 && keys_for != 0 && keys_for >> 63 == 0;
    }
    static void fields(auto& io, auto& l) { io(l.clients, l.keys, l.keys_for, l.command_bytes); }
    friend bool operator==(group_limits const&, group_limits const&) = default;
};

/// The limits that keep the promises of both: nothing is forgotten early, and every command arrives.
inline group_limits safe_for_both(group_limits const& a, group_limits const& b) noexcept
{
    return {(std::max)(a.clients, b.clients), (std::max)(a.keys, b.keys),
            (std::max)(a.keys_for, b.keys_for), (std::min)(a.command_bytes, b.command_bytes),
            (std::min)(a.level, b.level)};
}

/// The bytes that end settings and announcements. Stored settings may end before each of them.
inline void put_level(byte_writer& out, protocol_level level)
{
    if (level == protocol_level::v0_7)
        return;
    out.u8(1);
    out.u8(static_cast<std::uint8_t>(level));
}

inline protocol_level get_level(byte_reader& in)
{
    return in.remaining() >= 2 && in.u8() == 1 ? static_cast<protocol_level>(in.u8())
                                               : protocol_level::v0_7;
}

/// How a group writes its commands: the value of configuration::settings. For a single member, the
/// schema versions that it reads and the limits that it needs.
struct group_settings {
    command_forms versions{};
    group_limits limits{};
    group_classes classes{}; ///< They follow the level, so settings without one have none.

    friend bool operator==(group_settings const&, group_settings const&) = default;
};

/// @param o  after checked()
inline group_limits limits_of(replicated_options const& o)
{
    // A message has `message_bytes` of entries, and one more: see adjust_limits().
    std::size_t const message = o.network.message_bytes_max;
    auto const others = (std::min)(message, o.consensus.message_bytes) + 4096;
    auto const& s = o.storage.sessions;
    return {s.clients, s.keys, static_cast<std::uint64_t>(s.keys_for.count()),
            (std::max)(o.consensus.command_bytes_max, message - (std::min)(message, others)),
            protocol_level::own};
}

/** The schema versions that a group writes next, given all programs of its members.
 *
 *  A version rises when all programs read it, and falls only when none does. So one member that is
 *  started with an old program by mistake does not change the effect of everybody's commands.
 *
 *  @param programs  not empty
 *  @param current   null if the group has none yet
 */
inline command_forms next_versions(std::vector<command_forms const*> const& programs,
                                   command_forms const* current)
{
    auto const lists = [](command_forms const& f, class_version const& c) {
        return std::ranges::find(f.classes, c.name, &class_version::name) != f.classes.end();
    };
    std::optional<command_forms> next;
    // Each program has its own names for its classes, so each adds its own view.
    for (auto const* const program : programs) {
        auto view = *program;
        for (auto const* const other : programs)
            if (other != program)
                restrict_to(view, *other);
        if (current && programs.size() > 1) {
            auto kept = *program;
            restrict_to(kept, *current);
            std::erase_if(kept.classes, [&](auto const& c) { return !lists(*current, c); });
            raise_to(view, kept);
        }
        if (!next) {
            next = std::move(view);
            continue;
        }
        raise_to(*next, view);
        for (auto const& c : view.classes)
            if (!lists(*next, c))
                next->classes.push_back(c);
    }
    return std::move(next).value();
}

inline std::vector<std::byte> encode(group_settings const& s)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    out.u8(1);
    put_fields(out, s.limits);
    out.sized_bytes(encode(s.versions));
    put_level(out, s.limits.level);
    if (s.limits.level != protocol_level::v0_7 && !s.classes.empty())
        s.classes.encode(out);
    return bytes;
}

/// Nothing if the bytes are empty, malformed, or of a newer major version.
inline std::optional<group_settings> decode_group_settings(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    auto const major = in.u8();
    auto limits = get_fields<group_limits>(in);
    auto versions = decode_command_forms(in.sized_bytes(in.remaining()));
    limits.level = get_level(in);
    bool const has_classes = limits.level != protocol_level::v0_7 && in.remaining() != 0;
    auto classes = has_classes ? group_classes::decode(in) : group_classes();
    if (!in.ok() || major != 1 || !limits.is_valid() || !versions)
        return std::nullopt;
    return group_settings{std::move(*versions), limits, std::move(classes)};
}

/// Stands for the types that the states' `apply` returns. It is not 0, and compilers may differ in it.
inline std::uint32_t result_types_of(durable_types const& types)
{
    auto sum = crc32c(as_bytes(std::string_view(types.result->name())));
    if (types.beside)
        for (auto const& [name, its] : *types.beside)
            sum += result_types_of(its) * (crc32c(as_bytes(name)) | 1);
    return sum | 1;
}

/// The first message on each connection between members.
struct announcement {
    command_forms reads{};
    command_forms writes{}; ///< See unrecorded_versions.
    std::uint64_t group = 0;
    group_limits limits{};
    bool has_proof = true;          ///< The sender knows that the group uses `writes`.
    std::uint32_t result_types = 0; ///< See result_types_of. perdure 0.8 sends none.
    group_classes classes{};        ///< Only with `result_types`.
};

/// The bytes after the message's kind.
inline std::vector<std::byte> encode(announcement const& a)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    out.sized_bytes(encode(a.reads));
    out.sized_bytes(encode(a.writes));
    out.u64(a.group);
    put_fields(out, a.limits);
    out.u8(a.has_proof ? 1 : 0);
    put_level(out, a.limits.level);
    if (a.limits.level != protocol_level::v0_7 && a.result_types != 0) {
        out.u32(a.result_types);
        a.classes.encode(out);
    }
    return bytes;
}

/// Nothing if the bytes are malformed.
inline std::optional<announcement> decode_announcement(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    auto reads = decode_command_forms(in.sized_bytes(in.remaining()));
    auto writes = decode_command_forms(in.sized_bytes(in.remaining()));
    if (!reads || !writes)
        return std::nullopt;
    announcement a{.reads = std::move(*reads), .writes = std::move(*writes)};
    a.group = in.u64();
    a.limits = get_fields<group_limits>(in);
    a.has_proof = in.boolean();
    a.limits.level = get_level(in);
    if (a.limits.level != protocol_level::v0_7 && in.remaining() != 0) {
        a.result_types = in.u32();
        a.classes = group_classes::decode(in);
    }
    if (!in.ok() || !a.limits.is_valid())
        return std::nullopt;
    return a;
}

} // namespace perdure::detail

#endif

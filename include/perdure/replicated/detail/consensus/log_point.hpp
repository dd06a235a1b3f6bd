// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_POINT_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_POINT_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

/// The last applied command of one member, for deduplication; part of every snapshot.
struct applied_commands {
    /// The disk of the submitting member; see configured_member.
    std::uint64_t disk = 0;
    /// The start of its process that submitted them.
    std::uint32_t boot = 0;
    /// The number of the last applied command.
    std::uint64_t number = 0;

    /// Lists the stored fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& a) { io(a.disk, a.boot, a.number); }
    friend bool operator==(applied_commands const&, applied_commands const&) = default;
};

/** A state's position in the log. It is stored with each snapshot, and passed to the replica that
 *  starts from that snapshot.
 */
struct log_point {
    /// The applied index: the last entry that the state holds; 0: none.
    log_index index = 0;
    ballot proposed{}; ///< The ballot of that entry.
    /// The configuration after that entry.
    configuration members{};
    /// One for each disk that has submitted commands.
    std::vector<applied_commands> applied{};

    /** Deduplicates the next command of the log. @returns whether it takes effect.
     *
     *  Only a member's commands take effect, and each only after its predecessor. So no command
     *  takes effect twice, and none that was lost in transit is skipped.
     */
    bool take(command_source const& from)
    {
        // Plain loops: the lists are short, and the unrolled algorithms take twice the instructions.
        auto m = members.members.begin();
        while (m != members.members.end() && m->disk != from.disk)
            ++m;
        if (m == members.members.end())
            return false;
        auto a = applied.begin();
        while (a != applied.end() && a->disk != from.disk)
            ++a;
        if (a == applied.end())
            a = applied.insert(a, {.disk = from.disk});
        if (from.boot > a->boot)
            *a = {.disk = from.disk, .boot = from.boot, .number = 0};
        if (from.boot != a->boot || from.number != a->number + 1)
            return false;
        ++a->number;
        return true;
    }

    friend bool operator==(log_point const&, log_point const&) = default;
};

/// The bytes to store with a snapshot: 1 major version (1), 1 minor version (0), 8 index, 12
/// ballot, 4 size of the configuration and the configuration, 4 number of disks whose commands were
/// applied, and the fields of each.
inline std::vector<std::byte> encode(log_point const& p)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    out.u8(1);
    out.u8(0);
    out.u64(p.index);
    out.u64(p.proposed.round);
    out.u32(p.proposed.member);
    out.sized_bytes(encode(p.members));
    out.u32(static_cast<std::uint32_t>(p.applied.size()));
    for (auto const& a : p.applied)
        detail::put_fields(out, a);
    return bytes;
}

/// @param ec  success, unsupported_version or malformed.
inline log_point decode_log_point(std::span<std::byte const> bytes, error_code& ec)
{
    byte_reader in(bytes);
    auto const major = in.u8();
    in.u8();
    log_point p;
    p.index = in.u64();
    p.proposed.round = in.u64();
    p.proposed.member = in.u32();
    p.members = decode_configuration(in.sized_bytes(in.remaining()), ec);
    for (auto n = in.u32(); n != 0 && in.ok(); --n)
        p.applied.push_back(detail::get_fields<applied_commands>(in));
    if (!in.ok() || p.index < p.members.index)
        ec = errc::malformed;
    if (major > 1)
        ec = errc::unsupported_version;
    return ec ? log_point{} : p;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_RELEASED_MEMBERS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_RELEASED_MEMBERS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The ways in which a member's release may differ from this one. The cores ask only for these.
struct member_abilities {
    bool keeps_settings = true;       ///< In the configurations and snapshots that it writes.
    bool backs_off = true;            ///< It expects fewer heartbeats under overload.
    bool renews_configuration = true; ///< As a leader, it commits the same members again.
    bool reads_tombstones = true;     ///< Without this, it would never turn them off as a leader.
};

/// perdure 0.2 announces nothing, 0.3 no limits, and 0.4 no tombstones.
inline member_abilities abilities_of(std::optional<announcement> const& a)
{
    bool const since_0_4 = a && a->limits;
    return {since_0_4, since_0_4, since_0_4, since_0_4 && a->limits->tombstones};
}

/// Whether the release that responds to a damaged member overlooks configurations in holes.
/// perdure 0.3 reports no stored commit index, and 0.4 only one configuration.
inline bool overlooks_holes(message const& response)
{
    return response.first == 0 || response.entries.size() == 1;
}

/* The schema versions of a group whose log has no settings, because it has, or just had, members
 * of perdure 0.2 or 0.3.
 *
 * These releases skip the settings, and leave them out of the configurations and snapshots that they
 * write. perdure 0.3 announces what it reads and writes, and keeps the latter in the file `forms`.
 * Without that file it refuses keys and named states at first, so all members keep it for a way
 * back. perdure 0.2 announces nothing.
 */
class released_members {
public:
    static constexpr char const* file_name = "/forms";

    /// The file of perdure 0.3: 4 CRC-32C of the rest, and the versions. A damaged one is ignored.
    void read_file(std::span<std::byte const> bytes)
    {
        byte_reader in(bytes);
        auto const sum = in.u32();
        if (auto const rest = in.bytes(in.remaining()); crc32c(rest) == sum)
            proven_ = in_file_ = decode_command_forms(rest);
    }
    /// The file's new bytes, once for each change of proven(). Otherwise it is empty.
    std::vector<std::byte> take_file()
    {
        if (!std::exchange(has_new_proof_, false) || in_file_ == proven_)
            return {};
        in_file_ = proven_;
        auto const versions = encode(proven_.value_or(command_forms()));
        return encode_fields(crc32c(versions), std::span<std::byte const>(versions));
    }
    /// This member has started without a group.
    void on_new_disk() noexcept { is_new_disk_ = true; }
    /// The log had these versions, or all members have announced them.
    void prove(command_forms const& versions)
    {
        proven_ = versions;
        has_new_proof_ = true;
    }
    /// Null if this member has no proof of any.
    command_forms const* proven() const noexcept { return proven_ ? &*proven_ : nullptr; }

    /// Fills in the versions that this member writes. A member of 0.3 without its file restricts
    /// itself to them, so a new disk, which knows of no older member, claims no restriction.
    void complete(announcement& a) const
    {
        a.has_proof = proven_.has_value();
        a.writes = proven_ ? *proven_ : is_new_disk_ ? a.reads : oldest(a.reads);
        if (!proven_)
            a.writes.apply = 1;
    }

    /// The latest announcements of the other members.
    struct evidence {
        std::vector<announcement const*> announcements{};
        bool has_0_2 = false; ///< A member has sent a heartbeat without an announcement.

        void add(std::optional<announcement> const& a)
        {
            has_0_2 = has_0_2 || !a;
            if (a)
                announcements.push_back(&*a);
        }
        bool any_has_proof() const
        {
            return std::ranges::any_of(announcements, &announcement::has_proof);
        }
    };
    /// If not, writable() has only the oldest versions.
    bool suffices(evidence const& e) const { return proven_ || e.has_0_2 || e.any_has_proof(); }

    /// The versions that a program may write.
    command_forms writable(command_forms const& own, evidence const& e) const
    {
        auto const& others = e.announcements;
        auto common = proven_ || (e.any_has_proof() && !e.has_0_2) ? own : oldest(own);
        if (proven_)
            restrict_to(common, *proven_);
        // No release writes an apply_version without proof, so one announcement is enough.
        auto apply = proven_ ? common.apply : std::uint8_t{1};
        for (auto const* const a : others) {
            apply = (std::max)(apply, (std::min)(a->writes.apply, own.apply));
            if (!proven_)
                restrict_to(common, a->has_proof ? a->writes : a->reads);
        }
        common.apply = apply;
        // perdure 0.2 reads numbered commands, so they are held back only with a reason.
        if (proven_)
            restrict_numbers(common, own, *proven_);
        for (auto const* const a : others)
            restrict_numbers(common, own, a->reads);
        return common;
    }

private:
    /// The versions that perdure 0.2 reads, if it runs the same program.
    static command_forms oldest(command_forms f)
    {
        f.apply = 1;
        f.keys = f.fingerprints = f.stamps = false;
        f.beside.clear();
        return f;
    }

    std::optional<command_forms> proven_;
    std::optional<command_forms> in_file_;
    bool has_new_proof_ = false;
    bool is_new_disk_ = false;
};

} // namespace perdure::detail

#endif

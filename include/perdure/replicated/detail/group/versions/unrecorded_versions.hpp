// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_UNRECORDED_VERSIONS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_UNRECORDED_VERSIONS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/* The schema versions of a group whose log has no settings, until its leader records them.
 *
 * perdure 0.2 and 0.3 stored such logs. 0.3 kept the versions in the file `forms`. A member
 * without that file relies on the members that announce a proof, or writes the oldest versions.
 */
class unrecorded_versions {
public:
    static constexpr char const* file_name = "/forms";

    /// The file has 4 CRC-32C of the rest, and the versions. A damaged one is ignored.
    void read_file(std::span<std::byte const> bytes)
    {
        byte_reader in(bytes);
        auto const sum = in.u32();
        if (auto const rest = in.bytes(in.remaining()); crc32c(rest) == sum)
            proven_ = decode_command_forms(rest);
    }
    /// The log had these versions.
    void prove(command_forms const& versions) { proven_ = versions; }
    /// Null if this member has no proof of any.
    command_forms const* proven() const noexcept { return proven_ ? &*proven_ : nullptr; }

    /// The latest announcements of the other members.
    using announcements = std::vector<announcement const*>;

    /// If not, writable() has only the oldest versions.
    bool has_proof(announcements const& others) const
    {
        return proven_ || std::ranges::any_of(others, &announcement::has_proof);
    }

    /// The versions that a program may write.
    command_forms writable(command_forms const& own, announcements const& others) const
    {
        auto common = has_proof(others) ? own : oldest(own);
        if (proven_)
            restrict_to(common, *proven_);
        // No member writes an apply_version without proof, so one announcement is enough.
        auto apply = proven_ ? common.apply : std::uint8_t{1};
        for (auto const* const a : others) {
            apply = (std::max)(apply, (std::min)(a->writes.apply, own.apply));
            if (!proven_)
                restrict_to(common, a->has_proof ? a->writes : a->reads);
        }
        common.apply = apply;
        // Every group has had numbered commands, so they are held back only with a reason.
        if (proven_)
            restrict_numbers(common, own, *proven_);
        for (auto const* const a : others)
            restrict_numbers(common, own, a->reads);
        return common;
    }

private:
    /// The versions that perdure 0.2 stored for the same program.
    static command_forms oldest(command_forms f)
    {
        f.apply = 1;
        f.keys = f.fingerprints = f.stamps = false;
        f.beside.clear();
        return f;
    }

    std::optional<command_forms> proven_;
};

} // namespace perdure::detail

#endif

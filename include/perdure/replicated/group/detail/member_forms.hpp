// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_FORMS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_FORMS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/durable/detail/command_forms.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/configuration.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The schema versions that a program reads, for all states in a log.
inline command_forms forms_in(durable_types const& types)
{
    auto all = types.forms();
    if (types.beside)
        for (auto const& [name, t] : *types.beside) {
            all.beside.push_back(t.forms());
            all.beside.back().name = name;
            all.beside.back().classes.clear(); // They are in `all`.
        }
    return all;
}

/* Negotiates the schema versions (forms) in which commands are written. All members must read them,
 * because a member stops at a command that it cannot read.
 *
 * The group moves to a newer version once all members are connected and read it. Until then, a
 * member that is down may return with an older program. A file keeps the versions in use for the
 * next start. A disk without that file adopts the versions that the others use.
 */
class member_forms {
public:
    member_forms(member_id self, command_forms own) : self_(self), own_(std::move(own))
    {
        use(first_forms());
    }

    /// The disk has no group. The group is probably new, so all members will have the same states.
    void begin_new()
    {
        auto all = used_;
        all.beside = own_.beside;
        all.keys = own_.keys;
        all.fingerprints = own_.fingerprints;
        if (!kept_)
            use(std::move(all));
    }

    /// The message that this member sends when it connects: the versions that it reads, then those
    /// that it uses, each after 4 bytes of size.
    std::vector<std::byte> said() const
    {
        std::vector<std::byte> all;
        byte_writer out(all);
        out.sized_bytes(encode(own_));
        out.sized_bytes(encode(used_));
        return all;
    }
    /// Handles another member's said().
    void hear(member_id from, std::span<std::byte const> bytes)
    {
        byte_reader in(bytes);
        auto reads = decode_command_forms(in.sized_bytes(in.remaining()));
        auto const uses = decode_command_forms(in.sized_bytes(in.remaining()));
        if (!reads || !uses)
            return;
        connected_[from] = std::move(*reads);
        if (in.remaining() != 0) // Its group follows.
            recent_.insert(from);
        if (silent_member_)
            return;
        // A member uses an apply_version only once all members know it. So one witness is enough.
        auto common = used_;
        auto const apply = (std::max)(used_.apply, (std::min)(uses->apply, own_.apply));
        if (kept_) {
            common.apply = apply;
            return use(std::move(common));
        }
        common.keys = own_.keys;
        common.fingerprints = own_.fingerprints;
        for (auto const& state : own_.beside)
            if (!find_forms(common.beside, state.name))
                common.beside.push_back(state); // Kept below only if the sender uses it.
        restrict_to(common, *uses);
        common.apply = apply;
        for (auto const& [id, forms] : connected_)
            restrict_to(common, forms);
        use(std::move(common));
    }
    /// The negotiation is incomplete, so used() may include versions that others cannot read.
    bool guesses() const noexcept { return !kept_; }
    bool has_heard(member_id who) const { return connected_.contains(who); }
    std::uint8_t apply_version() const noexcept { return used_.apply; }
    /// During the negotiation, a member began with another message, so it runs perdure 0.2.
    void hear_nothing()
    {
        silent_member_ = true;
        use(first_forms());
    }
    void disconnected(member_id who)
    {
        connected_.erase(who);
        recent_.erase(who);
    }
    /// Whether a connected member runs a release after 0.3.
    bool is_recent(member_id who) const { return recent_.contains(who); }

    /// Negotiates with `members`, which is the whole group. @returns whether the file is outdated.
    bool look(std::vector<configured_member> const& members)
    {
        auto common = own_;
        for (auto const& m : members)
            if (auto const c = connected_.find(m.id); c != connected_.end())
                restrict_to(common, c->second);
            else if (m.id != self_)
                return false;
        if (kept_) {
            auto const known = std::move(common);
            common = used_;
            raise_to(common, known);
        }
        bool const outdated = kept_ != common || !written_;
        kept_ = common;
        use(std::move(common));
        written_ = true;
        return outdated;
    }

    /// The file could not be written. The next look() asks for it again.
    void not_written() { written_ = false; }

    /// The versions in which to write commands; null means this program's own.
    command_forms const* used() const noexcept { return as_own_ ? nullptr : &writable_; }

    /// Whether a member's program does not read all that this one could write.
    bool is_older(member_id who) const
    {
        auto const c = connected_.find(who);
        if (c == connected_.end())
            return false;
        auto common = own_;
        restrict_to(common, c->second);
        return common != own_;
    }

    /// The file: 4 crc32c of the rest, and the forms that are used.
    std::vector<std::byte> file() const
    {
        auto const forms = encode(used_);
        std::vector<std::byte> all;
        byte_writer out(all);
        out.u32(crc32c(forms));
        out.bytes(forms);
        return all;
    }
    /// Treats a damaged file as missing.
    void read_file(std::span<std::byte const> bytes)
    {
        byte_reader in(bytes);
        auto const sum = in.u32();
        auto const rest = in.bytes(in.remaining());
        kept_ = crc32c(rest) == sum ? decode_command_forms(rest) : std::nullopt;
        if (!kept_)
            return;
        auto common = own_;
        restrict_to(common, *kept_);
        use(std::move(common));
    }

private:
    /// The oldest versions, because a member may run a release that never negotiates.
    command_forms first_forms() const
    {
        auto first = own_;
        first.apply = 1;
        first.keys = first.fingerprints = false;
        first.beside.clear();
        return first;
    }

    void use(command_forms forms)
    {
        used_ = std::move(forms);
        writable_ = used_;
        as_own_ = used_ == own_; // That includes `keys`.
        if (kept_)
            restrict_numbers(*kept_);
        for (auto const& [id, forms] : connected_)
            restrict_numbers(forms);
    }

    /// Release 0.2 reads numbered commands without announcing it. So they are withheld only from a
    /// program that has announced that it lacks exactly_once.
    void restrict_numbers(command_forms const& reads)
    {
        writable_.numbers = writable_.numbers && (reads.keys || !own_.keys);
        for (auto& state : writable_.beside)
            if (auto const* const theirs = find_forms(reads.beside, state.name))
                state.numbers = state.numbers && theirs->keys;
    }

    member_id self_;
    command_forms own_;
    command_forms used_;
    command_forms writable_;            ///< used_, and whether numbered commands are read.
    bool as_own_ = false;               ///< used_ equals own_. Each command asks for it.
    std::optional<command_forms> kept_; ///< The file's versions, once they are negotiated.
    bool written_ = true;
    bool silent_member_ = false;                   ///< See hear_nothing().
    std::map<member_id, command_forms> connected_; ///< The versions that each member reads.
    std::set<member_id> recent_;
};

} // namespace perdure::detail

#endif

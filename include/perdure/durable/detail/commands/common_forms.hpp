// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMON_FORMS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMON_FORMS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

// How programs exchange their command_forms, and find those that all of them read.

namespace perdure::detail {

/// Null if there are none of this name.
template <class All>
auto* find_forms(All& all, std::string const& name)
{
    auto const at = std::find_if(all.begin(), all.end(),
                                 [&name](command_forms const& b) { return b.name == name; });
    return at == all.end() ? nullptr : &*at;
}

/// Finds `name` in `some`, which is a list of `whole`, and adds the classes of `whole`. Empty if it
/// is not found.
inline std::optional<command_forms> forms_named(command_forms const& whole,
                                                std::vector<command_forms> const& some,
                                                std::string const& name)
{
    auto const* const known = find_forms(some, name);
    if (!known)
        return std::nullopt;
    auto forms = *known;
    forms.classes = whole.classes;
    return forms;
}

/// Restricts `common` to the forms that `other` reads too.
inline void restrict_to(command_forms& common, command_forms const& other)
{
    common.apply = (std::min)(common.apply, other.apply);
    common.keys = common.keys && other.keys;
    common.fingerprints = common.fingerprints && other.fingerprints;
    common.stamps = common.stamps && other.stamps;
    if (other.version < common.version) {
        common.version = other.version;
        common.alternatives = other.alternatives;
    } else if (other.version == common.version) {
        common.alternatives = (std::min)(common.alternatives, other.alternatives);
    }
    auto const lower = [&other](class_version& c, std::string const& name) {
        auto const known = std::find_if(other.classes.begin(), other.classes.end(),
                                        [&name](class_version const& o) { return o.name == name; });
        if (known != other.classes.end())
            c.version = (std::min)(c.version, known->version);
        else if (name.starts_with(field_mark))
            c.version = 0;
        return known != other.classes.end();
    };
    // A class that `other` does not know is new, or was renamed.
    for (auto& c : common.classes) {
        auto const at = static_cast<std::size_t>(
            std::find(common.names.begin(), common.names.end(), c.name) - common.names.begin());
        if (!lower(c, c.name) && at < common.names.size() && at < other.names.size())
            lower(c, other.names[at]);
    }
    for (auto const some : {&command_forms::beside, &command_forms::inside})
        std::erase_if(common.*some, [&](command_forms& b) {
            auto const* const known = find_forms(other.*some, b.name);
            if (known)
                restrict_to(b, *known);
            return !known;
        });
}

/// Holds numbered commands back from the states that have exactly_once in `own`, and not in `other`.
inline void restrict_numbers(command_forms& common, command_forms const& own,
                             command_forms const& other)
{
    common.numbers = common.numbers && (other.keys || !own.keys);
    for (auto& state : common.beside) {
        auto const* const ours = find_forms(own.beside, state.name);
        if (auto const* const theirs = find_forms(other.beside, state.name); ours && theirs)
            restrict_numbers(state, *ours, *theirs);
    }
}

/// Extends `forms` to all that `other` reads.
inline void raise_to(command_forms& forms, command_forms const& other)
{
    forms.apply = (std::max)(forms.apply, other.apply);
    forms.keys = forms.keys || other.keys;
    forms.fingerprints = forms.fingerprints || other.fingerprints;
    if (other.version > forms.version) {
        forms.version = other.version;
        forms.alternatives = other.alternatives;
    } else if (other.version == forms.version) {
        forms.alternatives = (std::max)(forms.alternatives, other.alternatives);
    }
    for (auto& c : forms.classes)
        for (auto const& o : other.classes)
            if (o.name == c.name)
                c.version = (std::max)(c.version, o.version);
    for (auto const some : {&command_forms::beside, &command_forms::inside})
        for (auto const& o : other.*some)
            if (auto* const known = find_forms(forms.*some, o.name))
                raise_to(*known, o);
            else
                (forms.*some).push_back(o);
}

/* Its bytes: 1 apply, 2 version, 4 alternatives, 4 number of names, and these, 4 number of
 *  classes, and of each its name and 4 version. Then, unless all of it would be 0: for the forms
 *  beside it and for those inside it 4 their number, and of each its name, 4 size of its forms, and
 *  these; a byte each for keys, fingerprints and stamps, without the last zeros. A name is 4 size and
 *  as many bytes. Bytes that a newer program appends are skipped.
 */
inline std::vector<std::byte> encode(command_forms const& f)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    out.u8(f.apply);
    out.u16(f.version);
    out.u32(f.alternatives);
    out.u32(static_cast<std::uint32_t>(f.names.size()));
    for (auto const& name : f.names)
        out.sized_text(name);
    out.u32(static_cast<std::uint32_t>(f.classes.size()));
    for (auto const& c : f.classes) {
        out.sized_text(c.name);
        out.u32(c.version);
    }
    if (f.beside.empty() && f.inside.empty() && !f.keys && !f.stamps)
        return bytes;
    for (auto const* const some : {&f.beside, &f.inside}) {
        out.u32(static_cast<std::uint32_t>(some->size()));
        for (auto const& b : *some) {
            out.sized_text(b.name);
            out.sized_bytes(encode(b));
        }
    }
    bool const compares = f.keys && f.fingerprints;
    if (f.keys || f.stamps)
        out.u8(f.keys ? 1 : 0);
    if (compares || f.stamps)
        out.u8(compares ? 1 : 0);
    if (f.stamps)
        out.u8(1);
    return bytes;
}

/// Empty if the bytes are malformed. `depth` limits the nesting of `beside` and `inside`.
inline std::optional<command_forms> decode_command_forms(std::span<std::byte const> bytes,
                                                         int depth = 2)
{
    constexpr std::size_t name_max = 65536; // Names of templates are long.
    byte_reader in(bytes);
    command_forms f;
    f.apply = in.u8();
    f.version = in.u16();
    f.alternatives = in.u32();
    for (auto count = in.u32(); count != 0 && in.ok(); --count)
        f.names.emplace_back(in.sized_text(name_max));
    for (auto count = in.u32(); count != 0 && in.ok(); --count) {
        std::string name(in.sized_text(name_max));
        f.classes.push_back({std::move(name), in.u32()});
    }
    if (depth != 0 && in.remaining() != 0) {
        for (auto* const some : {&f.beside, &f.inside})
            for (auto count = in.u32(); count != 0 && in.ok(); --count) {
                std::string name(in.sized_text(name_max));
                auto forms = decode_command_forms(in.sized_bytes(in.remaining()), depth - 1);
                if (!forms)
                    return std::nullopt;
                some->emplace_back(std::move(*forms)).name = std::move(name);
            }
        f.keys = in.remaining() != 0 && in.u8() != 0;
        f.fingerprints = in.remaining() != 0 && in.u8() != 0 && f.keys;
        f.stamps = in.remaining() != 0 && in.u8() == 1;
    }
    return in.ok() && f.apply != 0 && f.version != 0 ? std::optional(std::move(f)) : std::nullopt;
}

} // namespace perdure::detail

#endif

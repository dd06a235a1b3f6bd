// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMAND_FORMS_HPP
#define PERDURE_DURABLE_DETAIL_COMMAND_FORMS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/snapshot/archive_io.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace perdure::detail {

struct named_forms;

/* The newest forms of a command that a program reads. It reads all older ones, too, so several programs have the lowest of each in common. */
struct command_forms {
    std::uint8_t apply = 1;         ///< See apply_version.
    std::uint16_t version = 1;      ///< See version_of.
    std::uint32_t alternatives = 1; ///< Of a std::variant.
    /// Those of the alternatives, or of the command itself. Another program may have others in the same places.
    std::vector<std::string> names{};
    class_versions classes{}; ///< All of the program.
    /// Of the states that stand beside the one with these commands; without `classes`.
    std::vector<named_forms> beside{};

    friend bool operator==(command_forms const&, command_forms const&) = default;
};
struct named_forms {
    std::string name;
    command_forms forms;
    friend bool operator==(named_forms const&, named_forms const&) = default;
};

/// Null if there is no such state.
template <class Forms>
auto* forms_beside(Forms& f, std::string const& name)
{
    auto const at = std::find_if(f.beside.begin(), f.beside.end(),
                                 [&name](named_forms const& b) { return b.name == name; });
    return at == f.beside.end() ? nullptr : &at->forms;
}

template <class T>
inline constexpr bool is_variant = false;
template <class... Alternatives>
inline constexpr bool is_variant<std::variant<Alternatives...>> = true;

/// Leaves of `common` what `other` reads as well.
inline void restrict_to(command_forms& common, command_forms const& other)
{
    common.apply = (std::min)(common.apply, other.apply);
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
        return known != other.classes.end();
    };
    // One that is not known there is new, or has another name.
    for (auto& c : common.classes) {
        auto const at = static_cast<std::size_t>(
            std::find(common.names.begin(), common.names.end(), c.name) - common.names.begin());
        if (!lower(c, c.name) && at < common.names.size() && at < other.names.size())
            lower(c, other.names[at]);
    }
    std::erase_if(common.beside, [&other](named_forms& b) {
        auto const* const known = forms_beside(other, b.name);
        if (known)
            restrict_to(b.forms, *known);
        return !known;
    });
}

/// Adds to `forms` what `other` reads beyond them.
inline void raise_to(command_forms& forms, command_forms const& other)
{
    forms.apply = (std::max)(forms.apply, other.apply);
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
    for (auto const& o : other.beside)
        if (auto* const known = forms_beside(forms, o.name))
            raise_to(*known, o.forms);
        else
            forms.beside.push_back(o);
}

/* Its bytes: 1 apply, 2 version, 4 alternatives, 4 number of names, and these, 4 number of classes, and of each its name and 4 version. If
 * there are states beside it, 4 their number, and of each its name, 4 size of its forms, and these. A name is 4 size and as many bytes. What
 * a newer program adds behind them is skipped.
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
    if (!f.beside.empty())
        out.u32(static_cast<std::uint32_t>(f.beside.size()));
    for (auto const& b : f.beside) {
        out.sized_text(b.name);
        out.sized_bytes(encode(b.forms));
    }
    return bytes;
}

/// Nothing if the bytes are none. `beside`: of a state that stands beside another one, which has none beside itself.
inline std::optional<command_forms> decode_forms(std::span<std::byte const> bytes, bool beside)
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
    for (auto count = beside || in.remaining() == 0 ? 0 : in.u32(); count != 0 && in.ok();
         --count) {
        std::string name(in.sized_text(name_max));
        auto forms = decode_forms(in.sized_bytes(in.remaining()), true);
        if (!forms)
            return std::nullopt;
        f.beside.push_back({std::move(name), std::move(*forms)});
    }
    return in.ok() && f.apply != 0 && f.version != 0 ? std::optional(std::move(f)) : std::nullopt;
}
inline std::optional<command_forms> decode_command_forms(std::span<std::byte const> bytes)
{
    return decode_forms(bytes, false);
}

} // namespace perdure::detail

#endif

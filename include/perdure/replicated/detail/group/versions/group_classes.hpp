// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_GROUP_CLASSES_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_VERSIONS_GROUP_CLASSES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/snapshot/detail/store/state_class.hpp>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The classes that the states of a group have had. By them, a client tells its service from another
/// one that has got the address: docs/formats/replicated.md#classes.
class group_classes {
public:
    /// Those of this program.
    static group_classes of(durable_types const& types)
    {
        group_classes all;
        all.add({}, class_of(types));
        if (types.beside)
            for (auto const& [name, its] : *types.beside)
                all.add(name, class_of(its));
        return all;
    }

    bool empty() const noexcept { return all_.empty(); }

    /// @param state  its name; empty for the first one
    void add(std::string const& state, state_class const& c)
    {
        // They are sorted, so that all members compute the same settings.
        entry added{state, c.version, c.name, c.argument};
        auto const at = std::ranges::lower_bound(all_, added);
        if (!c.name.empty() && (at == all_.end() || *at != added))
            all_.insert(at, std::move(added));
    }
    void add(group_classes const& other)
    {
        for (auto const& [state, version, name, argument] : other.all_)
            add(state, {name, argument, version});
    }

    /// The class that proves `own` to be of another service. Empty if there is no such proof.
    /// @param alias  another name of `own`
    std::string conflict_with(std::string const& of_state, state_class const& own,
                              std::string_view alias) const
    {
        std::string found;
        for (auto const& [state, version, name, argument] : all_) {
            if (state != of_state)
                continue;
            if (name == alias || !own.differs_from({name, argument, own.version}))
                return {};
            if (version == own.version)
                found = name;
        }
        return found;
    }

    void encode(byte_writer& out) const
    {
        out.u32(static_cast<std::uint32_t>(all_.size()));
        for (auto const& [state, version, name, argument] : all_) {
            out.sized_text(state);
            out.u16(version);
            out.sized_text(name);
            out.sized_text(argument);
        }
    }
    /// Fails the reader if the bytes are malformed.
    static group_classes decode(byte_reader& in)
    {
        group_classes found;
        auto const text = [&in] { return std::string(in.sized_text(in.remaining())); };
        for (auto count = in.u32(); count != 0 && in.ok(); --count) {
            entry next{text(), in.u16(), text(), text()};
            if (!found.empty() && next <= found.all_.back())
                in.fail();
            found.all_.push_back(std::move(next));
        }
        return found;
    }

    friend bool operator==(group_classes const&, group_classes const&) = default;

private:
    struct entry {
        std::string state;
        std::uint16_t version;
        std::string name, argument;

        friend auto operator<=>(entry const&, entry const&) = default;
    };
    std::vector<entry> all_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_LISTING_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_LISTING_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/snapshot/backend.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The objects of a store, by id; docs/formats/snapshot.md defines their names.
struct snapshot_listing {
    struct entry {
        bool exists = false;
        std::set<std::uint64_t> marks; ///< One for each load that was interrupted.
    };

    /// Greater ids are ignored, so that a foreign file cannot use up the ids.
    static constexpr std::uint64_t id_max = std::uint64_t{1} << 62;

    id_map<std::uint64_t, entry> ids;
    id_map<std::uint64_t, std::uint64_t> packs; ///< With their sizes.
    std::uint32_t aside = 0;
    std::uint64_t newest_aside = 0;
    std::uint64_t newest = 0; ///< The greatest id of any object.

    snapshot_listing() = default;
    explicit snapshot_listing(std::vector<stored_object> const& objects)
    {
        for (auto const& object : objects)
            add(object);
    }

    bool has(std::uint64_t id) const
    {
        auto const at = ids.find(id);
        return at != ids.end() && at->second.exists;
    }
    /// Oldest first.
    std::vector<std::uint64_t> snapshots() const
    {
        std::vector<std::uint64_t> result;
        for (auto const& [id, state] : ids)
            if (state.exists)
                result.push_back(id);
        return result;
    }

    static std::string name_of(std::uint64_t id) { return stem_of(id) + ".snap"; }
    static std::string pack_of(std::uint64_t id) { return stem_of(id) + ".pack"; }
    static std::string mark_of(std::uint64_t id, std::uint64_t attempt)
    {
        return stem_of(id) + ".attempt-" + std::to_string(attempt);
    }

private:
    static constexpr std::string_view prefix = "snapshot-";

    static std::string stem_of(std::uint64_t id)
    {
        std::string const digits = std::to_string(id);
        return std::string(prefix) + std::string(20 - digits.size(), '0') + digits;
    }

    void add(stored_object const& object)
    {
        std::string_view const name = object.name;
        if (!name.starts_with(prefix) || name.size() < prefix.size() + 20)
            return;
        std::uint64_t id = 0;
        char const* const digits = name.data() + prefix.size();
        auto const [end, error] = std::from_chars(digits, digits + 20, id);
        if (error != std::errc() || end != digits + 20 || id > id_max)
            return;
        auto const suffix = name.substr(prefix.size() + 20);
        if (suffix == ".snap" && object.put_aside) {
            ++aside;
            newest_aside = (std::max)(newest_aside, id);
        } else if (suffix == ".snap") {
            ids[id].exists = true;
        } else if (suffix == ".pack") {
            packs[id] = object.size;
        } else if (auto const n = attempt_of(suffix); n != 0 && !object.put_aside) {
            ids[id].marks.insert(n);
        } else {
            return;
        }
        newest = (std::max)(newest, id);
    }

    /// The n of ".attempt-<n>", if mark_of() spells it so; else 0.
    static std::uint32_t attempt_of(std::string_view suffix)
    {
        constexpr std::string_view mark = ".attempt-";
        if (!suffix.starts_with(mark))
            return 0;
        suffix.remove_prefix(mark.size());
        std::uint32_t n = 0;
        auto const [end, error] = std::from_chars(suffix.data(), suffix.data() + suffix.size(), n);
        bool const whole = error == std::errc() && end == suffix.data() + suffix.size();
        return whole && suffix[0] != '0' ? n : 0;
    }
};

} // namespace perdure::detail

#endif

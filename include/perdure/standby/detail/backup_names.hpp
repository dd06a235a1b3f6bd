// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_NAMES_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_NAMES_HPP

#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/format.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// The names of objects that only a group's backup has: docs/formats/backup.md.

namespace perdure::detail::backup_names {

/// `perdure-ctl backup` stores this object first, and removes it last.
inline constexpr std::string_view unfinished = "unfinished";
inline constexpr std::string_view group_owner_prefix = "owner-group-";

inline std::string group_owner(wal_format::log_id const& group)
{
    return std::string(group_owner_prefix) + std::to_string(group.high);
}

inline bool any_starts_with(std::vector<stored_object> const& objects, std::string_view prefix)
{
    return std::ranges::any_of(objects, [&](auto const& o) { return o.name.starts_with(prefix); });
}
inline bool is_unfinished(std::vector<stored_object> const& objects)
{
    return std::ranges::any_of(objects, [](auto const& o) { return o.name == unfinished; });
}
inline bool is_of_group(std::vector<stored_object> const& objects)
{
    return any_starts_with(objects, group_owner_prefix);
}

/// Each member numbers its own snapshots and packs. So each sender puts a new series before their
/// names, and later series sort after earlier ones.
inline std::string series(std::uint64_t number)
{
    auto const digits = std::to_string(number);
    return "series-" + std::string(20 - digits.size(), '0') + digits + '-';
}
/// Empty for the file of a durable state.
inline std::string series_of(std::string const& name)
{
    return name.starts_with("series-") ? name.substr(0, series(0).size()) : std::string();
}
/// 0 if the name has none.
inline std::uint64_t number_of_series(std::string const& name)
{
    std::uint64_t number = 0;
    if (auto const s = series_of(name); !s.empty())
        std::from_chars(s.data() + s.find('-') + 1, s.data() + s.size(), number);
    return number;
}
/// The name that a snapshot or pack has in a directory.
inline std::string local(std::string const& name)
{
    return name.substr(series_of(name).size());
}

} // namespace perdure::detail::backup_names

#endif

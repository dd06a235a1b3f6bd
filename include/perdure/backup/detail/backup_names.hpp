// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_NAMES_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_NAMES_HPP

#include <perdure/backup/detail/history_name.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/wal/format.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The names of objects in a backup: docs/formats/backup.md.

namespace perdure::detail::backup_names {

/// `perdure-ctl backup` stores this object first, and removes it last.
inline constexpr std::string_view unfinished = "unfinished";
inline constexpr std::string_view group_owner_prefix = "owner-group-";
/// The owner of a history that a directory has begun by itself, beside the one before it.
inline constexpr std::string_view fork_owner_prefix = "owner-fork-";

/// perdure 0.5 to 0.7 append it to the first history's owner once a newer history has begun.
inline constexpr std::string_view ended_suffix = "-ended";

/// Splits a storage's objects into their histories, and undoes in_history().
inline std::map<std::uint32_t, std::vector<stored_object>>
by_history(std::vector<stored_object> const& objects)
{
    std::map<std::uint32_t, std::vector<stored_object>> all;
    for (auto o : objects) {
        std::uint32_t n = 1;
        if (o.name.starts_with(history_prefix) && o.name.ends_with(history_suffix)) {
            std::from_chars(o.name.data() + history_prefix.size(), o.name.data() + o.name.size(),
                            n);
            auto name = o.name.substr(0, o.name.size() - history_suffix.size());
            name.erase(0, name.find('-', history_prefix.size()) + 1);
            if (n > 1 && in_history(n, name) == o.name)
                o.name = std::move(name);
            else
                n = 1;
        }
        all[n].push_back(std::move(o));
    }
    return all;
}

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

inline bool is_fork(std::vector<stored_object> const& objects)
{
    return any_starts_with(objects, fork_owner_prefix);
}

/// The histories that have not ended, in rising order: the newest that is no fork, and all after it.
inline std::vector<std::uint32_t>
current_histories(std::map<std::uint32_t, std::vector<stored_object>> const& all)
{
    std::vector<std::uint32_t> current;
    for (auto const& [history, objects] : all) {
        if (!is_fork(objects))
            current.clear();
        current.push_back(history);
    }
    return current;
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

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_HISTORY_NAME_HPP
#define PERDURE_BACKUP_DETAIL_HISTORY_NAME_HPP

#include <perdure/config.hpp>

#include <cstdint>
#include <string>
#include <string_view>

namespace perdure::detail::backup_names {

inline constexpr std::string_view history_prefix = "history-";
inline constexpr std::string_view history_suffix = ".object";

/// The name in the storage for an object of a history.
inline std::string in_history(std::uint32_t history, std::string const& name)
{
    return history == 1 ? name
                        : std::string(history_prefix) + std::to_string(history) + '-' + name +
                              std::string(history_suffix);
}

} // namespace perdure::detail::backup_names

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_LOG_KEYS_HPP
#define PERDURE_WAL_DETAIL_READ_LOG_KEYS_HPP

#include <perdure/repair/copy.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

/// Positions as keys of a copy: eight bytes, the highest first, so that they have the same order.
namespace perdure::detail::log_keys {

inline std::string of(position p)
{
    std::string key(8, '\0');
    for (std::size_t i = 8; i-- != 0; p >>= 8)
        key[i] = static_cast<char>(p);
    return key;
}

/// The first position whose key is not before that one.
inline position at_or_behind(std::string_view key)
{
    position p = 0;
    for (std::size_t i = 0; i != 8; ++i)
        p = (p << 8) | (i < key.size() ? static_cast<unsigned char>(key[i]) : 0u);
    return key.size() > 8 && p != ~position{} ? p + 1 : p;
}

inline std::vector<position_range> positions(std::span<key_range const> ranges)
{
    std::vector<position_range> out;
    for (auto const& r : ranges) {
        auto const from = at_or_behind(r.from),
                   to = r.to.empty() ? ~position{} : at_or_behind(r.to);
        if (from < to)
            out.push_back({from, to - 1});
    }
    return out;
}

} // namespace perdure::detail::log_keys

#endif

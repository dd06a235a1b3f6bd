// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_ENCODED_DESCRIPTION_HPP
#define PERDURE_DETECTOR_DETAIL_ENCODED_DESCRIPTION_HPP

#include <perdure/detector/description.hpp>
#include <perdure/detector/detail/require.hpp>

#include <cstddef>
#include <string>
#include <string_view>

// Messages and tables keep a description as one string: the name's size in a byte, the name, and the
// data. A node without a description has an empty string.
namespace perdure::detail {

inline constexpr std::size_t encoded_description_max =
    1 + node_description::name_max + node_description::data_max;

/// @throws std::invalid_argument if a part is too long.
inline std::string encode_description(node_description const& d)
{
    require_option(d.name.size() <= node_description::name_max,
                   "the size of node_description::name", d.name.size(), "at most 255 bytes");
    require_option(d.data.size() <= node_description::data_max,
                   "the size of node_description::data", d.data.size(), "at most 512 bytes");
    return d == node_description() ? "" : static_cast<char>(d.name.size()) + d.name + d.data;
}

inline bool is_description(std::string_view encoded)
{
    if (encoded.empty())
        return true;
    std::size_t const name_end = 1 + static_cast<unsigned char>(encoded[0]);
    return name_end <= encoded.size() && encoded.size() - name_end <= node_description::data_max;
}

/// Precondition: is_description(encoded).
inline node_description decode_description(std::string_view encoded)
{
    if (encoded.empty())
        return {};
    std::size_t const name_size = static_cast<unsigned char>(encoded[0]);
    return {std::string(encoded.substr(1, name_size)), std::string(encoded.substr(1 + name_size))};
}

} // namespace perdure::detail

#endif

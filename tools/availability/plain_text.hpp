// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PLAIN_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_PLAIN_TEXT_HPP

#include <perdure/detail/valid_text.hpp>

#include <string>
#include <string_view>

namespace tool::detail {

/// Replaces the characters that a terminal must not get.
inline std::string plain(std::string_view text)
{
    std::string out;
    for (char const c : perdure::detail::valid_text(text)) {
        out += static_cast<unsigned char>(c) < 32 || c == 127 ? '?' : c;
    }
    return out;
}

} // namespace tool::detail

#endif

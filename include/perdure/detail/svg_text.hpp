// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_SVG_TEXT_HPP
#define PERDURE_DETAIL_SVG_TEXT_HPP

#include <cstdio>
#include <string>
#include <utility>

namespace perdure::detail {

/// Escapes text for use in an attribute or between tags.
inline std::string escaped(std::string const& text)
{
    std::string out;
    for (char c : text)
        switch (c) {
        case '&':
            out += "&amp;";
            break;
        case '<':
            out += "&lt;";
            break;
        case '>':
            out += "&gt;";
            break;
        case '"':
            out += "&quot;";
            break;
        default:
            out += static_cast<unsigned char>(c) < 0x20 ? '?' : c;
        }
    return out;
}

/// Collects a picture, line by line, as printf formats them.
class svg_text {
public:
    template <class... Values>
    void operator()(char const* format, Values... values)
    {
        if constexpr (sizeof...(values) == 0) {
            text_ += format;
        } else {
            char line[512];
            std::snprintf(line, sizeof line, format, values...);
            text_ += line;
        }
    }
    void raw(std::string const& text) { text_ += text; }
    std::string take() { return std::move(text_); }

private:
    std::string text_;
};

} // namespace perdure::detail

#endif

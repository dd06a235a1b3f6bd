// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_COMMON_PLAIN_TEXT_HPP
#define PERDURE_TOOLS_COMMON_PLAIN_TEXT_HPP

#include <perdure/detail/valid_text.hpp>

#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>

#include <charconv>
#include <cstddef>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

namespace tool::detail {

namespace json = boost::json;

/// Nothing unless the whole text is such a number.
template <class Number>
std::optional<Number> number_in(std::string_view text)
{
    Number x{};
    auto const [end, error] = std::from_chars(text.data(), text.data() + text.size(), x);
    return error == std::errc{} && end == text.data() + text.size() ? std::optional(x)
                                                                    : std::nullopt;
}

inline std::string short_number(double x, char const* format = "%.4g")
{
    char text[64];
    std::snprintf(text, sizeof text, format, x);
    return text;
}

/// Replaces each character that controls a terminal or the direction of text by `with(code)`.
inline std::string replace_controls(std::string_view utf8, auto const& with)
{
    std::string out;
    for (std::size_t at = 0, length = 0; at != utf8.size(); at += length) {
        length = perdure::detail::utf8_length(utf8, at);
        unsigned c = static_cast<unsigned char>(utf8[at]) & (length == 1 ? 0x7fU : 0x7fU >> length);
        for (char const next : utf8.substr(at + 1, length - 1)) {
            c = c << 6 | (static_cast<unsigned char>(next) & 0x3fU);
        }
        bool const controls = c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x61c || c == 0x200e ||
                              c == 0x200f || (c >= 0x2028 && c <= 0x202e) ||
                              (c >= 0x2066 && c <= 0x2069);
        out += controls ? with(c) : std::string(utf8.substr(at, length));
    }
    return out;
}

/// Any bytes as text that is safe for a terminal.
inline std::string plain(std::string_view text)
{
    return replace_controls(perdure::detail::valid_text(text), [](unsigned) { return "?"; });
}

/// The character as JSON escapes it.
inline std::string escape_of(unsigned c)
{
    using perdure::detail::hex_digits_of;
    return "\\u" + hex_digits_of(static_cast<char>(c >> 8)) + hex_digits_of(static_cast<char>(c));
}

/// One line of JSON, which is safe for a terminal too.
inline std::string json_line(json::value const& value)
{
    return replace_controls(perdure::detail::valid_text(json::serialize(value)), escape_of);
}

} // namespace tool::detail

#endif

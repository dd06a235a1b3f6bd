// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_VALID_TEXT_HPP
#define PERDURE_DETAIL_VALID_TEXT_HPP

#include <perdure/config.hpp>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

// Names and messages are any bytes, but Prometheus, JSON and XML accept only UTF-8.
namespace perdure::detail {

/// The number of bytes of the UTF-8 character at `at`; 0 if there is none (RFC 3629).
inline std::size_t utf8_length(std::string_view text, std::size_t at)
{
    auto const byte = [&](std::size_t i) {
        return at + i < text.size() ? static_cast<unsigned char>(text[at + i]) : 0U;
    };
    auto const first = byte(0);
    if (first < 0x80)
        return 1;
    if (first < 0xc2 || first > 0xf4)
        return 0;
    std::size_t const length = 2U + (first >= 0xe0 ? 1U : 0U) + (first >= 0xf0 ? 1U : 0U);
    for (std::size_t i = 1; i != length; ++i)
        if ((byte(i) & 0xc0U) != 0x80)
            return 0;
    bool const forbidden = (first == 0xe0 && byte(1) < 0xa0) ||
                           (first == 0xed && byte(1) >= 0xa0) ||
                           (first == 0xf0 && byte(1) < 0x90) || (first == 0xf4 && byte(1) >= 0x90);
    return forbidden ? 0 : length;
}

/// At most `most` bytes of the text, without a part of a character.
inline std::string_view first_bytes(std::string_view text, std::size_t most)
{
    std::size_t end = 0;
    while (end != text.size()) {
        auto const next = end + (std::max)(utf8_length(text, end), std::size_t{1});
        if (next > most)
            break;
        end = next;
    }
    return text.substr(0, end);
}

inline std::string hex_digits_of(char c)
{
    constexpr std::string_view digits = "0123456789abcdef";
    auto const byte = static_cast<unsigned char>(c);
    return {digits[byte / 16U], digits[byte % 16U]};
}

/** The text as UTF-8 that every format accepts. A stray byte becomes U+FFFD and two hexadecimal digits.
 *
 *  Different texts stay different, because two labels that become equal would spoil a scrape too.
 */
inline std::string valid_text(std::string_view text)
{
    constexpr std::string_view mark = "\xef\xbf\xbd";
    auto const looks_replaced = [mark](std::string_view rest) {
        return rest.starts_with(mark) && rest.size() >= 5 &&
               rest.substr(3, 2).find_first_not_of("0123456789abcdef") == std::string_view::npos;
    };
    std::string out;
    out.reserve(text.size());
    while (!text.empty()) {
        auto const length = utf8_length(text, 0);
        // XML forbids U+FFFE and U+FFFF.
        bool const stray = length == 0 || looks_replaced(text) ||
                           text.starts_with("\xef\xbf\xbe") || text.starts_with("\xef\xbf\xbf");
        if (stray)
            out.append(mark).append(hex_digits_of(text.front()));
        else
            out.append(text.substr(0, length));
        text.remove_prefix(stray ? 1 : length);
    }
    return out;
}

/// The text for an attribute of XML, or for the place between two tags.
inline std::string xml_text(std::string_view text)
{
    std::string out;
    for (char const c : valid_text(text))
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
            out += static_cast<unsigned char>(c) < 0x20 || c == 0x7f ? '?' : c;
        }
    return out;
}

/// The text as a string of JSON, with its quotes.
inline std::string json_text(std::string_view text)
{
    std::string out = "\"";
    for (char const c : valid_text(text))
        if (c == '"' || c == '\\')
            out.append(1, '\\').append(1, c);
        else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f)
            out.append("\\u00").append(hex_digits_of(c));
        else
            out += c;
    return out + '"';
}

} // namespace perdure::detail

#endif

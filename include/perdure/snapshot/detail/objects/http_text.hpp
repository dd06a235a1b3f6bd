// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_TEXT_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_TEXT_HPP

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>

// The text formats of HTTP (RFC 9110): targets, tags, ranges and dates.

namespace perdure::detail {

/* `text` as a URL's path carries it; characters of `also` stay as they are.
 *
 * Existing escapes stay, so %20 means a space.
 */
inline std::string escaped_path(std::string_view text, std::string_view also = {})
{
    constexpr std::string_view hex = "0123456789ABCDEFabcdef";
    constexpr std::string_view plain =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
        "-._~!$&'()*,;=:@/"; // Not '+': some servers read it as a space.
    std::string result;
    for (std::size_t i = 0; i != text.size(); ++i) {
        char const c = text[i];
        bool const escape = c == '%' && i + 2 < text.size() && hex.find(text[i + 1]) != hex.npos &&
                            hex.find(text[i + 2]) != hex.npos;
        if (escape || plain.find(c) != plain.npos || also.find(c) != also.npos) {
            result += c;
        } else {
            auto const byte = static_cast<unsigned char>(c);
            result += {'%', hex[byte >> 4], hex[byte & 15]};
        }
    }
    return result;
}

/* A tag as If-Match compares it: strong and in quotes.
 *
 * Proxies that compress or change answers make the tags of the store weak (W/"..."), and some leave the quotes out.
 */
inline std::string strong_tag(std::string_view tag)
{
    if (tag.starts_with("W/"))
        tag.remove_prefix(2);
    return tag.starts_with('"') ? std::string(tag) : '"' + std::string(tag) + '"';
}

// Returns the offset of an answer's bytes in the object: 500 for "bytes 500-999/1234". Returns the
// maximum if the text is malformed.
inline std::uint64_t parse_content_range(std::string_view text)
{
    constexpr std::string_view unit = "bytes ";
    std::uint64_t first = 0;
    bool const understood =
        text.starts_with(unit) &&
        std::from_chars(text.data() + unit.size(), text.data() + text.size(), first).ec ==
            std::errc();
    return understood ? first : std::uint64_t(-1);
}

// "Sun, 06 Nov 1994 08:49:37 GMT"
inline std::optional<std::chrono::sys_seconds> parse_http_date(std::string const& text)
{
    namespace chrono = std::chrono;
    constexpr std::string_view months = "JanFebMarAprMayJunJulAugSepOctNovDec";
    unsigned d = 0, h = 0, m = 0, s = 0;
    int y = 0;
    char name[4] = "";
    if (std::sscanf(text.c_str(), "%*3s, %2u %3s %4d %2u:%2u:%2u GMT", &d, name, &y, &h, &m, &s) !=
        6)
        return std::nullopt;
    auto const at = months.find(name); // npos also gives an invalid month.
    chrono::year_month_day const day{
        chrono::year(y), chrono::month(static_cast<unsigned>(at / 3 + 1)), chrono::day(d)};
    if (at % 3 != 0 || !day.ok())
        return std::nullopt;
    return chrono::sys_days(day) + chrono::hours(h) + chrono::minutes(m) + chrono::seconds(s);
}

/* How long Retry-After asks to wait: seconds, or until a date.
 *
 * The date is by the server's clock, which Date shows.
 */
inline std::optional<std::chrono::seconds> parse_retry_after(std::string const& text,
                                                             std::string const& date)
{
    std::uint32_t seconds = 0;
    auto const end = text.data() + text.size();
    if (auto const [stop, error] = std::from_chars(text.data(), end, seconds);
        error == std::errc() && stop == end)
        return std::chrono::seconds(seconds);
    auto const until = parse_http_date(text);
    if (!until)
        return std::nullopt;
    auto const now = parse_http_date(date).value_or(
        std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now()));
    return (std::max)(*until - now, std::chrono::seconds::zero());
}

} // namespace perdure::detail

#endif

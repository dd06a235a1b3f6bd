// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_SVG_TEXT_HPP
#define PERDURE_DETAIL_SVG_TEXT_HPP

#include <perdure/detail/valid_text.hpp>

#include <cstddef>
#include <cstdio>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/// Escapes text for use in an attribute or between tags.
inline std::string escaped(std::string const& text)
{
    return xml_text(text);
}

/// Collects a picture, line by line, as printf formats them in the "C" locale.
class svg_text {
public:
    template <class... Values>
    void operator()(char const* format, Values... values)
    {
        if constexpr (sizeof...(values) == 0) {
            text_ += format;
        } else {
            std::string_view rest = format;
            (put(rest, values), ...);
            copy_plain(rest);
        }
    }
    void raw(std::string const& text) { text_ += text; }
    std::string take() { return std::move(text_); }

private:
    // Takes the text before the next conversion.
    void copy_plain(std::string_view& format)
    {
        while (!format.empty() && (format.front() != '%' || format.starts_with("%%"))) {
            text_ += format.front();
            format.remove_prefix(format.front() == '%' ? 2 : 1);
        }
    }

    template <class Value>
    void put(std::string_view& format, Value value)
    {
        copy_plain(format);
        std::string const conversion(format.substr(0, format.find_first_of("cdefgisux") + 1));
        format.remove_prefix(conversion.size());
        auto const size = std::snprintf(nullptr, 0, conversion.c_str(), value);
        std::string part(static_cast<std::size_t>(size), '\0');
        std::snprintf(part.data(), part.size() + 1, conversion.c_str(), value);
        if constexpr (std::is_floating_point_v<Value>) {
            // The program's locale may have a decimal comma, which separates numbers in SVG.
            constexpr char const* plain = "0123456789+- aefin";
            if (auto const point = part.find_first_not_of(plain); point != std::string::npos)
                part.replace(point, part.find_first_of(plain, point) - point, 1, '.');
        }
        text_ += part;
    }

    std::string text_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_TEXT_ERROR_HPP
#define PERDURE_TOOLS_AVAILABILITY_TEXT_ERROR_HPP

#include "../common/plain_text.hpp"

#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

namespace tool {

namespace detail {

/// A zero byte would end a message, and other controls would act on the terminal.
inline std::string escaped(std::string_view text)
{
    return replace_controls(perdure::detail::valid_text(text), escape_of);
}
inline std::string in_quotes(std::string_view cell)
{
    return "'" + escaped(perdure::detail::first_bytes(cell, 40)) + "'";
}

} // namespace detail

/// A text that does not say what it should, with the line.
class text_error : public std::invalid_argument {
public:
    text_error(std::size_t line, std::string const& what)
        : std::invalid_argument("line " + std::to_string(line) + ": " + detail::escaped(what))
    {
    }
};

} // namespace tool

#endif

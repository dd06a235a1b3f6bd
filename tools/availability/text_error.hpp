// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_TEXT_ERROR_HPP
#define PERDURE_TOOLS_AVAILABILITY_TEXT_ERROR_HPP

#include <cstddef>
#include <stdexcept>
#include <string>

namespace tool {

/// A text that does not say what it should, with the line.
class text_error : public std::invalid_argument {
public:
    text_error(std::size_t line, std::string const& what)
        : std::invalid_argument("line " + std::to_string(line) + ": " + what)
    {
    }
};

} // namespace tool

#endif

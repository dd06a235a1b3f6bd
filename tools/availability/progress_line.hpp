// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PROGRESS_LINE_HPP
#define PERDURE_TOOLS_AVAILABILITY_PROGRESS_LINE_HPP

#include <cstddef>
#include <cstdio>
#include <iostream>
#include <string>
#include <string_view>
#if defined(_WIN32)
#include <io.h>
#else
#include <unistd.h>
#endif

namespace tool {

/// Names the running step on standard error, if that is a terminal, and erases the line afterwards.
class progress_line {
public:
    explicit progress_line(std::string_view step) : width_(is_terminal() ? step.size() + 4 : 0)
    {
        if (width_ != 0)
            std::cerr << step << " ..." << std::flush;
    }
    ~progress_line()
    {
        if (width_ != 0)
            std::fprintf(stderr, "\r%*s\r", static_cast<int>(width_), "");
    }
    progress_line(progress_line const&) = delete;
    progress_line& operator=(progress_line const&) = delete;

private:
    static bool is_terminal()
    {
#if defined(_WIN32)
        return _isatty(2) != 0;
#else
        return isatty(STDERR_FILENO) != 0;
#endif
    }

    std::size_t width_;
};

} // namespace tool

#endif

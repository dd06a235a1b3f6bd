// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_OUTPUT_FILE_HPP
#define PERDURE_TOOLS_AVAILABILITY_OUTPUT_FILE_HPP

#include <filesystem>
#include <fstream>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

namespace tool {

/// Whether both names stand for one file, also by links; "-" is standard input.
inline bool same_file(std::string const& input, std::string const& output)
{
    std::error_code none; // a file that is not there yet is no other one
    return std::filesystem::equivalent(input == "-" ? "/dev/stdin" : input, output, none);
}

/** Writes what is complete: whoever calls has it all, so a file is not emptied for nothing.
 *  @param path     empty: standard output
 *  @throws std::runtime_error if not all could be written
 */
inline void write_output(std::string const& path, std::string_view text)
{
    std::ofstream file;
    if (!path.empty()) {
        file.open(path, std::ios::binary);
    }
    std::ostream& out = path.empty() ? std::cout : file;
    out.write(text.data(), static_cast<std::streamsize>(text.size()));
    if (!out.flush()) {
        throw std::runtime_error(path.empty() ? "cannot write to standard output"
                                              : "cannot write '" + path + "'");
    }
}

} // namespace tool

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_DATA_HPP
#define PERDURE_TESTS_RELEASED_DATA_DATA_HPP

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <vector>

/// A source of this folder defines `write` and `read`. It is built against the last release's
/// headers and against today's. One build writes, and the other one compares every value.
/// `read` also gets the stored data of each release, so the values never change.
/// A line such as "// Until 0.7.0." names the last release that can write the program's data. Once
/// a later release exists, such a source defines only `read`.
struct data_program {
    /// Writes what `read` expects into an empty directory.
    void (*write)(std::string const& directory);
    /// Throws if anything is not as `write` left it.
    void (*read)(std::string const& directory);
};
/// By the names of their sources. CMakeLists.txt writes this table.
extern std::map<std::string, data_program> const data_programs;

/// @throws std::runtime_error that says `what`
void expect(bool holds, std::string const& what);

void write_file(std::string const& path, std::span<std::byte const> bytes);
std::vector<std::byte> read_file(std::string const& path);
std::string read_text(std::string const& path);

/// Of a program whose name ends in `_members`: see members.hpp.
struct member_process {
    unsigned self = 0; ///< 1, 2 or 3.
    std::string host;  ///< An address of this machine that is theirs alone.
};
/// Which one this is.
member_process const& this_member();

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"

#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <stdexcept>
#include <string_view>

void expect(bool holds, std::string const& what)
{
    if (!holds)
        throw std::runtime_error(what);
}

void write_file(std::string const& path, std::span<std::byte const> bytes)
{
    std::ofstream file(path, std::ios::binary);
    file.write(reinterpret_cast<char const*>(bytes.data()),
               static_cast<std::streamsize>(bytes.size()));
    expect(!file.flush().fail(), "cannot write " + path);
}

std::string read_text(std::string const& path)
{
    std::ifstream file(path, std::ios::binary);
    expect(file.is_open(), "cannot read " + path);
    return {std::istreambuf_iterator<char>(file), {}};
}

std::vector<std::byte> read_file(std::string const& path)
{
    auto const text = read_text(path);
    auto const bytes = std::as_bytes(std::span(text));
    return {bytes.begin(), bytes.end()};
}

namespace {
member_process member;
} // namespace

member_process const& this_member()
{
    return member;
}

int main(int argc, char** argv)
{
    std::string_view const what = argc == 4 || argc == 6 ? argv[2] : "";
    if ((what != "write" && what != "read") || !data_programs.contains(argv[1])) {
        std::cerr << "usage: " << argv[0] << " PROGRAM write|read DIRECTORY [MEMBER HOST]\n";
        return 2;
    }
    if (argc == 6)
        member = {static_cast<unsigned>(std::stoul(argv[4])), argv[5]};
    try {
        std::filesystem::create_directories(argv[3]);
        auto const& program = data_programs.at(argv[1]);
        auto* const action = what == "write" ? program.write : program.read;
        expect(action != nullptr, "only an earlier release has written this data");
        action(argv[3]);
    } catch (std::exception const& e) {
        std::cerr << "cannot " << what << ": " << e.what() << '\n';
        return 1;
    }
}

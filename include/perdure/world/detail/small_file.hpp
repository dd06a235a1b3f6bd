// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SMALL_FILE_HPP
#define PERDURE_WORLD_DETAIL_SMALL_FILE_HPP

#include <perdure/error.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

/* Files that are read and replaced as a whole, for file jobs. */
namespace perdure::detail {

/// At most a mebibyte.
template <class Files>
std::vector<std::byte> read_small_file(Files& files, std::string const& path, error_code& ec)
{
    std::vector<std::byte> bytes;
    auto file = files.open(path, open_mode::read, ec);
    if (!ec)
        bytes.resize(static_cast<std::size_t>((std::min)(file.size(ec), std::uint64_t{1} << 20)));
    if (!ec)
        bytes.resize(file.read_at(0, bytes, ec));
    if (ec)
        bytes.clear();
    return bytes;
}

/// After a crash there are the old bytes or the new ones. Without `syncs`, a power cut may leave any.
template <class Files>
void write_small_file(Files& files, std::string const& directory, std::string const& name,
                      std::span<std::byte const> bytes, error_code& ec, bool syncs = true)
{
    auto const path = directory + '/' + name;
    auto file = files.open(path + ".new", open_mode::create, ec);
    // A copy of the directory may share the file that a crash has left.
    if constexpr (requires { file.has_hard_links(); })
        if (!ec && file.has_hard_links()) {
            files.remove(path + ".new", ec);
            if (!ec)
                file = files.open(path + ".new", open_mode::create_new, ec);
        }
    if (!ec)
        file.truncate(0, ec);
    if (!ec)
        file.write_at(0, bytes, ec);
    if (!ec && syncs)
        file.sync(sync_mode::all, ec);
    if (!ec)
        files.rename(path + ".new", path, rename_mode::replace, ec);
    if (!ec && syncs)
        files.sync_directory(directory, ec);
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_OWN_LOCK_FILE_HPP
#define PERDURE_WORLD_DETAIL_OWN_LOCK_FILE_HPP

#include <perdure/error.hpp>
#include <perdure/world/files.hpp>

#include <array>
#include <cstddef>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* Replaces a lock file that has hard links, as after `cp -al`, by a copy that has none. Otherwise
 * two directories would share their lock, and the notes in it.
 *
 * `locked` is the file `name` in `directory`, and has its lock. That stays true, even after an error.
 * Only the first page is copied. A crash may leave `temporary`, which the next call replaces.
 */
template <class Files>
void own_lock_file(Files& files, typename Files::file& locked, std::string const& directory,
                   std::string const& name, std::string const& temporary, error_code& ec)
{
    ec = {};
    if constexpr (requires { locked.has_hard_links(); }) {
        if (!locked.has_hard_links())
            return;
        auto const path = directory + '/' + temporary;
        error_code ignored;
        files.remove(path, ignored);
        std::array<std::byte, 4096> page{};
        auto const size = locked.read_at(0, page, ec);
        typename Files::file copy;
        if (!ec)
            copy = files.open(path, open_mode::create_new, ec);
        if (!ec)
            copy.lock(ec);
        if (!ec)
            copy.write_at(0, std::span<std::byte const>(page).first(size), ec);
        if (!ec)
            copy.sync(sync_mode::all, ec);
        if (!ec)
            files.rename(path, directory + '/' + name, rename_mode::replace, ec);
        if (ec)
            return files.remove(path, ignored);
        locked = std::move(copy);
        files.sync_directory(directory, ec);
    }
}

} // namespace perdure::detail

#endif

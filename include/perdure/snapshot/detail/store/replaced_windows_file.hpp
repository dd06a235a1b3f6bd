// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_REPLACED_WINDOWS_FILE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_REPLACED_WINDOWS_FILE_HPP

#if defined(_WIN32)

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/world/posix_files.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string>
#include <utility>

namespace perdure::detail {

/* The Windows version of replaced_file. A new file has the rights that its directory gives, and so
 * has the one that replaces another.
 */
class replaced_file {
public:
    replaced_file(std::string const& path, error_code& ec) : path_(slashes(path))
    {
        ec = {};
        if (posix_calls{}.is_directory(path_.c_str()) == 1)
            ec = make_error_code(boost::system::errc::is_a_directory);
    }

    std::string const& path() const noexcept { return path_; }

    // The lock distinguishes a successor from the leftover of a process that ended.
    std::string make_successor(error_code& ec)
    {
        for (int n = 1;;) {
            std::string name = path_ + ".tmp-" + std::to_string(n);
            lock_ = files_.open(name, open_mode::create_new, ec);
            if (!ec) {
                // Another process may hold the lock briefly, to check whether the file is a
                // leftover.
                do
                    lock_.lock(ec);
                while (ec == errc::locked);
                return name;
            }
            if (ec != boost::system::errc::file_exists)
                return {};
            if (!remove_leftover(name))
                ++n;
        }
    }

    void take_over_rights() const noexcept {}

private:
    // Removes only files that begin like a snapshot.
    bool remove_leftover(std::string const& path)
    {
        error_code ec;
        auto found = files_.open(path, open_mode::read_write, ec);
        if (ec)
            return ec == boost::system::errc::no_such_file_or_directory;
        found.lock(ec);
        if (ec)
            return false;
        std::array<std::byte, snapshot_format::header_magic.size()> front{};
        found.read_at(0, front, ec);
        if (ec || !std::equal(front.begin(), front.end(), snapshot_format::header_magic.begin(),
                              [](std::byte a, auto b) { return a == std::byte{b}; }))
            return false;
        files_.remove(path, ec);
        return !ec;
    }

    posix_files<> files_;
    std::string path_;
    posix_file<> lock_; // of the successor
};

} // namespace perdure::detail

#endif

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_PLACE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_PLACE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <optional>
#include <string>

namespace perdure::detail {

/* Where a member's records are. In its directory, `log` is either a directory with its own log, or
 * a file that binds it to a stream of a shared log. Programs that know no shared logs fail on that
 * file, so they do not take the log for lost.
 *
 * The functions that take `files` block, so call them in file jobs.
 */
struct log_place {
    std::string directory{}; ///< The member's, as an absolute path.
    bool has_own_log = false;
    std::optional<log_binding> binding{};

    /// @par Errors  those of reading, and of decode_log_binding.
    template <class Files>
    static log_place find(Files& files, std::string const& directory, error_code& ec)
    {
        log_place place{absolute_path(files, directory)};
        auto const entries = files.list(directory, ec);
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        for (auto const& e : entries) {
            if (e.name != "log")
                continue;
            place.has_own_log = e.is_directory;
            if (e.is_directory)
                break;
            if (auto const bytes = read_small_file(files, directory + "/log", ec); !ec)
                place.binding = decode_log_binding(bytes, ec);
        }
        return place;
    }

    /// @par Errors  the system's, and locked if another member has taken a new directory first.
    template <class Files>
    void bind(Files& files, log_binding const& to, error_code& ec) const
    {
        // No lock guards a new directory, so each writer has its own temporary file.
        auto const draft = directory + "/log." + std::to_string(to.stream);
        files.create_directories(directory, ec);
        if (ec)
            return;
        auto file = files.open(draft, open_mode::create_new, ec);
        if (!ec)
            file.write_at(0, encode(to), ec);
        if (!ec)
            file.sync(sync_mode::all, ec);
        if (!ec)
            files.rename(draft, directory + "/log",
                         binding ? rename_mode::replace : rename_mode::no_replace, ec);
        if (!ec)
            return files.sync_directory(directory, ec);
        error_code ignored;
        files.remove(draft, ignored);
        if (ec == boost::system::errc::file_exists)
            ec = errc::locked;
    }
};

} // namespace perdure::detail

#endif

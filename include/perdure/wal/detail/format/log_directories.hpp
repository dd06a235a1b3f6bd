// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_LOG_DIRECTORIES_HPP
#define PERDURE_WAL_DETAIL_FORMAT_LOG_DIRECTORIES_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace perdure::detail {

/** Where a log's segments are: in its directory, and in a second one if it had to continue there.
 *  A sequence number stands in one of them only.
 */
struct log_directories {
    std::string first;
    std::string second; ///< Empty if there is none.

    log_directories(std::string one, std::string other = {})
        : first(std::move(one)), second(std::move(other))
    {
    }

    static std::string path(std::string const& directory, std::uint64_t sequence,
                            std::string_view suffix = wal_format::segment_suffix)
    {
        return directory + '/' + wal_format::segment_name(sequence, suffix);
    }

    template <class Files>
    typename Files::file open(Files& fs, std::uint64_t sequence, open_mode mode,
                              error_code& ec) const
    {
        typename Files::file f;
        in_either(ec, [&](std::string const& in) { f = fs.open(path(in, sequence), mode, ec); });
        return f;
    }

    /// Returns the directory that had the segment.
    template <class Files>
    std::string const& remove(Files& fs, std::uint64_t sequence, error_code& ec) const
    {
        return in_either(ec, [&](std::string const& in) { fs.remove(path(in, sequence), ec); });
    }

    /// Renames a segment in its directory, unless the name is taken.
    template <class Files>
    void rename(Files& fs, std::uint64_t sequence, std::string const& name, error_code& ec) const
    {
        in_either(ec, [&](std::string const& in) {
            fs.rename(path(in, sequence), in + '/' + name, rename_mode::no_replace, ec);
        });
    }

    template <class Files>
    void sync(Files& fs, error_code& ec) const
    {
        fs.sync_directory(first, ec);
        error_code later;
        if (!second.empty())
            fs.sync_directory(second, ec ? later : ec);
    }

private:
    // Calls `act`, which sets `ec`, for the directory that has the file, and returns that directory.
    // A failed first disk may answer with any error, even for a file that it does not have.
    template <class Act>
    std::string const& in_either(error_code& ec, Act act) const
    {
        act(first);
        if (!ec || second.empty())
            return first;
        auto const first_error = ec;
        act(second);
        if (ec != boost::system::errc::no_such_file_or_directory)
            return second;
        ec = first_error;
        return first;
    }
};

} // namespace perdure::detail

#endif

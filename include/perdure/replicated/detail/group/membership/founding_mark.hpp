// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_FOUNDING_MARK_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_FOUNDING_MARK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <string>
#include <utility>

namespace perdure::detail {

/** The file `founding`, which async_found_group writes before any other, and removes last.
 *
 *  The first record of the log commits a founding. If the log is empty, the mark shows that the
 *  founding was interrupted. Without it, the directory would open as a new group that lacks the
 *  state.
 *
 *  The functions that take `files` block, so call them in file jobs.
 */
class founding_mark {
public:
    explicit founding_mark(std::string directory) : directory_(std::move(directory)) {}

    /// Marks a directory that is new. One that has a log may belong to a running member.
    void set_if_new(auto& files, error_code& ec) const
    {
        auto const place = log_place::find(files, directory_, ec);
        if (place.binding)
            ec = make_error_code(boost::system::errc::file_exists);
        if (ec || place.has_own_log)
            return;
        files.create_directories(directory_, ec);
        if (!ec)
            write_small_file(files, directory_, name, {}, ec);
    }
    bool is_set(auto& files, error_code& ec) const
    {
        read_small_file(files, directory_ + '/' + name, ec);
        if (ec != boost::system::errc::no_such_file_or_directory)
            return !ec;
        ec = {};
        return false;
    }
    /// The log has records, so the founding has finished, even if it crashed before remove().
    void remove_if_set(auto& files) const
    {
        if (error_code ignored; is_set(files, ignored))
            remove(files);
    }
    /// If this fails, the member's next opening tries again.
    void remove(auto& files) const
    {
        error_code ignored;
        files.remove(directory_ + '/' + name, ignored);
        files.sync_directory(directory_, ignored);
    }

    static error_code refusal(std::string& detail)
    {
        detail = "async_found_group did not finish in this directory, so it lacks the state; call "
                 "it again. If the group has run before, this member has lost its log instead: "
                 "delete the directory, and let it join";
        return explained(asio::error::in_progress, "a founding that was interrupted");
    }

private:
    static constexpr char const* name = "founding";

    std::string directory_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_FOLLOWER_ERRORS_HPP
#define PERDURE_WAL_DETAIL_READ_FOLLOWER_ERRORS_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/explained.hpp>

#include <string>

// The errors of both kinds of followers, with the positions in their what().
namespace perdure::detail {

inline constexpr char const* how_to_continue =
    ". To continue, choose a position with resume_at(), or for a consumer with "
    "'perdure-inspect consumers DIR --move NAME'";

inline error_code trimmed_error(std::string const& directory, position wanted, position first)
{
    return explained(errc::position_out_of_range,
                     '\'' + directory + "': the positions " + std::to_string(wanted) + " to " +
                         std::to_string(first - 1) + " were trimmed; the log begins at " +
                         std::to_string(first) + how_to_continue);
}

inline error_code beyond_end_error(std::string const& directory, position wanted, position next)
{
    return explained(errc::position_out_of_range,
                     '\'' + directory + "': position " + std::to_string(wanted) +
                         " is beyond the end; the log's next position is " + std::to_string(next) +
                         how_to_continue);
}

inline error_code truncated_error(std::string const& directory, position cut_at, position read)
{
    return explained(errc::log_truncated,
                     '\'' + directory + "': the positions " + std::to_string(cut_at + 1) + " to " +
                         std::to_string(read) +
                         " were read, and then cut off, or lost with a restore" + how_to_continue);
}

inline error_code replaced_error(std::string const& directory, position read, bool is_another_log)
{
    return explained(errc::wrong_log,
                     '\'' + directory + "': position " + std::to_string(read) + " was read in " +
                         (is_another_log ? "another log, which this one has replaced"
                                         : "another history, so this log is a restored copy") +
                         how_to_continue);
}

} // namespace perdure::detail

#endif

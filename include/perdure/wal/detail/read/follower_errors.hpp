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

inline error_code trimmed_error(std::string const& directory, position wanted, position first)
{
    return explained(errc::position_out_of_range,
                     '\'' + directory + "': the positions " + std::to_string(wanted) + " to " +
                         std::to_string(first - 1) + " were trimmed; the log begins at " +
                         std::to_string(first));
}

inline error_code beyond_end_error(std::string const& directory, position wanted, position next)
{
    return explained(errc::position_out_of_range,
                     '\'' + directory + "': position " + std::to_string(wanted) +
                         " is beyond the end; the log's next position is " + std::to_string(next));
}

inline error_code truncated_error(std::string const& directory, position cut_at, position read)
{
    return explained(errc::log_truncated,
                     '\'' + directory + "': the positions " + std::to_string(cut_at + 1) + " to " +
                         std::to_string(read) + " were read, and then cut off");
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_SHORTAGE_HPP
#define PERDURE_SNAPSHOT_DETAIL_SHORTAGE_HPP

#include <perdure/error.hpp>

#include <boost/system/errc.hpp>

#include <system_error>

namespace perdure::detail {

/// Whether the process is short of descriptors or memory. That says nothing about a snapshot.
inline bool is_shortage(std::error_code const& ec) noexcept
{
    return ec == std::errc::too_many_files_open || ec == std::errc::too_many_files_open_in_system ||
           ec == std::errc::not_enough_memory;
}
inline bool is_shortage(error_code const& ec) noexcept
{
    return ec == boost::system::errc::too_many_files_open ||
           ec == boost::system::errc::too_many_files_open_in_system ||
           ec == boost::system::errc::not_enough_memory;
}

} // namespace perdure::detail

#endif

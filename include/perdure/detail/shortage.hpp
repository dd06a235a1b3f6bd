// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_SHORTAGE_HPP
#define PERDURE_DETAIL_SHORTAGE_HPP

#include <perdure/config.hpp>
#include <perdure/error.hpp>

#include <boost/system/errc.hpp>

#include <system_error>

namespace perdure::detail {

/// Whether the process or the system has no free file descriptor. Such a call has done nothing.
PERDURE_DECL bool lacks_descriptors(error_code const&) noexcept;

/// Whether a file could not be opened or made for want of space, quota, descriptors or memory. That
/// passes, and proves nothing about the disk. Never ask this about the sync of a file in use.
PERDURE_DECL bool is_shortage(error_code const&) noexcept;
PERDURE_DECL bool is_shortage(std::error_code const&) noexcept;

#if PERDURE_BODIES

PERDURE_DECL bool lacks_descriptors(error_code const& ec) noexcept
{
    return ec == boost::system::errc::too_many_files_open ||
           ec == boost::system::errc::too_many_files_open_in_system;
}

PERDURE_DECL bool is_shortage(error_code const& ec) noexcept
{
    namespace system = boost::system::errc;
    return ec && (ec == system::no_space_on_device || lacks_descriptors(ec) ||
                  ec == system::not_enough_memory || ec == system::no_buffer_space);
}
PERDURE_DECL bool is_shortage(std::error_code const& ec) noexcept
{
    return is_shortage(error_code(ec));
}

#endif

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_SERVICE_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_SERVICE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/coordination_lease.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

namespace perdure::detail {

/// Returns invalid_argument if a time to live is out of range.
inline error_code check_lease_time(std::chrono::nanoseconds ttl)
{
    if (ttl >= std::chrono::milliseconds(100) && ttl <= std::chrono::hours(24))
        return {};
    return explained(asio::error::invalid_argument,
                     "the time of a lease, lock or election, which must be from 100 ms to a day");
}

/// The engine behind any_coordination. The functions there have the same names, and document these.
class coordination_service : public lease_keeper {
public:
    virtual asio::any_io_executor executor() const = 0;
    virtual void get(std::string key, waiting<coordinated_value>) = 0;
    virtual void elected(std::string office, waiting<coordinated_value>) = 0;
    /// Writes or erases.
    virtual void change(coordination_command, waiting<std::uint64_t>) = 0;
    virtual void watch(std::string prefix, std::uint64_t after, waiting<coordinated_values>) = 0;
    /// Grants a lease. With a lock's `queue`, completes when the lease is first in it.
    virtual void lease(std::string queue, std::string value, std::chrono::nanoseconds ttl,
                       waiting<coordination_lease>) = 0;
    /// The public object was destroyed. Aborts all pending operations.
    virtual void abandon() = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

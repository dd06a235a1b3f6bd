// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_FORKS_HPP
#define PERDURE_WORLD_DETAIL_FORKS_HPP

#include <boost/config.hpp>

#include <atomic>

namespace perdure::detail {

/** The number of execution contexts that were notified before a fork, but not yet after it.
 *
 *  A parent that forks a daemon never sends the second notification. Its child continues, and needs
 *  the locks that the exiting parent holds.
 */
BOOST_SYMBOL_VISIBLE inline std::atomic<int>& forks_under_way() noexcept
{
    static std::atomic<int> count{0};
    return count;
}

/// Whether perdure has used the threads of asio::system_executor, which a fork does not copy.
BOOST_SYMBOL_VISIBLE inline std::atomic<bool>& has_used_system_threads() noexcept
{
    static std::atomic<bool> flag{false};
    return flag;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_MEMORY_BUDGET_HPP
#define PERDURE_REPLICATED_MEMORY_BUDGET_HPP

#include <perdure/detail/bad_value.hpp>

#include <cstddef>
#include <vector>

namespace perdure {

namespace detail {
class memory_share;
}

/** One limit for the memory that several groups of a process use for commands.
 *
 *      auto const budget = std::make_shared<perdure::memory_budget>(256 << 20);
 *      perdure::replicated<shard, change> first(io, {.directory = "0", .self = 1, .members = all, .memory = budget});
 *
 *  The logs in memory get three quarters. Beyond that, the groups with the longest logs drop the
 *  entries that are on their disks, and read them again for members that lag. The logs exceed their
 *  part by the last batch of each group, and by entries that arrive while a snapshot is written.
 *
 *  Commands that wait for their commit get the last quarter, and each counts 512 bytes more than
 *  its size. Beyond that, groups refuse more with errc::overloaded, but each may still have one
 *  command, or its equal part of a further 16th. So a group without a quorum stops no other. The
 *  limits of each group's own options apply too. States and the queues of connections do not count.
 *
 *  @par Thread safety  Distinct objects: safe. One object: its groups must run on one executor, and
 *                      you must use it there.
 */
class memory_budget {
public:
    /// @throws std::invalid_argument if `bytes` is below 4096.
    explicit memory_budget(std::size_t bytes) : limit_(bytes)
    {
        if (bytes < 4096)
            detail::throw_bad_value("memory_budget's bytes", bytes, "at least 4096");
    }
    memory_budget(memory_budget const&) = delete;
    memory_budget& operator=(memory_budget const&) = delete;
    ~memory_budget() = default;

    /// The bytes that its open groups use. Logs count as for replica_options::bytes_kept.
    std::size_t used() const noexcept { return logs_ + waiting_; }

private:
    friend detail::memory_share;

    std::size_t limit_;
    std::size_t logs_ = 0, waiting_ = 0;
    std::size_t reclaiming_ = 0; ///< The part of `logs_` that groups were asked to free.
    std::vector<detail::memory_share*> shares_;
};

} // namespace perdure

#endif

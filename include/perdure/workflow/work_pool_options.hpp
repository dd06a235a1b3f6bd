// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORK_POOL_OPTIONS_HPP
#define PERDURE_WORKFLOW_WORK_POOL_OPTIONS_HPP

#include <perdure/replicated/peer_link_options.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <ostream>
#include <stdexcept>
#include <string>
#include <vector>

namespace perdure {

/// A work_pool's address, and its limits for retrying tasks.
struct work_pool_options {
    /// Where workers connect: an address of this machine with a port; port 0 lets the system choose.
    std::string listen{};
    /// A worker that is silent for this long is lost, and another one gets its task. Give workers
    /// about the same value.
    /// Too high: the task of a lost worker waits long.
    /// Too low: the task of a worker that pauses runs twice.
    std::chrono::milliseconds silence_max{5000};
    /// The attempts of a task whose step has no retry(). They follow without pauses. At least 1.
    /// Too high: a hopeless task occupies workers. Too low: brief failures fail the step.
    std::uint32_t failures_max = 4;
    /// A task also fails for good after this many workers were lost while they ran it, because it
    /// may be killing them. At least 1.
    /// Too high: a task that crashes workers ends many.
    /// Too low: restarts of workers fail a long task.
    std::uint32_t losses_max = 16;
    /// As peer_link_options::security, and the same in the workers. A `listen` beyond loopback needs it.
    std::shared_ptr<stream_security const> security{};
    /// Tells this service's pools from those of others, which may get their addresses one day. Only
    /// workers with the same name can connect. At most 200 bytes.
    std::string name{};
};

/// Options of a worker's connection to its pool.
struct worker_options {
    std::string pool{}; ///< Where the work_pool listens: host:port.
    /// After this much silence from the pool, the worker reconnects.
    /// Too high: a dead connection is replaced late.
    /// Too low: a pause of the pool breaks the connection.
    std::chrono::milliseconds silence_max{5000};
    std::shared_ptr<stream_security const> security{}; ///< See work_pool_options.
    /// The pools of the other members of a group. The worker serves all, so it follows the leader.
    /// If two addresses lead to one pool, it connects again every few seconds, between tasks.
    std::vector<std::string> other_pools{};
    /// The work_pool_options::name of its pools. It takes no task from a pool with another name.
    std::string name{};
};

/// The status of a work_pool.
struct work_pool_status {
    std::size_t workers = 0;    ///< Workers that are connected.
    std::size_t tasks = 0;      ///< Tasks that have not ended.
    std::size_t waiting = 0;    ///< Those of them that no worker runs now.
    std::uint64_t repeated = 0; ///< See work_pool::repeated.
    /// Functions that no connected worker has added, and how many tasks wait for each.
    std::map<std::string, std::size_t> unknown{};
    /// For people: why the pool last refused a worker. Empty if it has refused none.
    std::string refusal{};
    /// During changing_secret(): the connected workers that have not proved the new secret.
    std::vector<peer_link_status> unproved_peers{};

    /// On one line: "2 workers, 5 tasks, 3 waiting; no worker knows 'count' (3 tasks)".
    friend std::ostream& operator<<(std::ostream& out, work_pool_status const& s)
    {
        out << s.workers << " workers, " << s.tasks << " tasks, " << s.waiting << " waiting";
        for (auto const& [function, tasks] : s.unknown)
            out << "; no worker knows '" << function << "' (" << tasks << " tasks)";
        detail::print_unproved(out, s.unproved_peers);
        return s.refusal.empty() ? out : out << "; " << s.refusal;
    }
};

namespace detail {

/// @throws std::invalid_argument
inline void validate_pool_name(std::string const& field, std::string const& name)
{
    if (name.size() > 200)
        throw_bad_value(field + ".size()", name.size(), "at most 200");
}

} // namespace detail

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(work_pool_options const& o)
{
    detail::validate_address("work_pool_options::listen", o.listen);
    detail::validate_pool_name("work_pool_options::name", o.name);
    if (o.failures_max == 0 || o.losses_max == 0)
        throw std::invalid_argument("work_pool_options::failures_max and losses_max are " +
                                    std::to_string(o.failures_max) + " and " +
                                    std::to_string(o.losses_max) + "; at least 1 each");
}

} // namespace perdure

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_CENSUS_HPP
#define PERDURE_TESTS_MONTH_CENSUS_HPP

#include "search/heap.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/seed_search.hpp>

#include <algorithm>
#include <cstdint>
#include <string>

/// Counts the resources of all simulated machines.
struct perdure::simulation::detail::census {
    static std::uint64_t disk_bytes(cluster const& c)
    {
        std::uint64_t sum = 0;
        for (auto const& p : c.processes_)
            sum += p->disk.taken();
        return sum;
    }

    static std::uint64_t descriptors(cluster const& c)
    {
        std::uint64_t sum = c.network_.ports_.size() + c.network_.listeners_.size();
        for (auto const& connection : c.network_.connections_)
            sum += connection.expired() ? 0U : 1U;
        for (auto const& p : c.processes_)
            for (auto const& [id, file] : p->disk.files_)
                sum += static_cast<std::uint64_t>(file.opened);
        return sum;
    }

    /// The highest number in the name of a snapshot.
    static std::uint64_t snapshots(cluster const& c)
    {
        std::uint64_t most = 0;
        for (auto const& p : c.processes_)
            for (auto const& path : p->disk.paths())
                if (path.ends_with(".snap"))
                    most = std::max<std::uint64_t>(most,
                                                   std::stoull(path.substr(path.rfind('-') + 1)));
        return most;
    }

    /// The disks are on the heap too, so a copy of this process frees them before it counts.
    static std::uint64_t memory_bytes(cluster& c)
    {
        return std::stoull(failure_in_child([&] {
            for (auto const& p : c.processes_)
                p->disk = disk();
            return std::to_string(search::heap_bytes());
        }));
    }
};

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_KILL_AFTER_HPP
#define PERDURE_TESTS_SUPPORT_KILL_AFTER_HPP

#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <string>
#include <vector>

namespace test {

/// Calls `begin`, and kills the process once it has changed its disk so often.
/// @returns false if it has made fewer changes within 200 ms.
inline bool kill_after(perdure::simulation::cluster& cluster, std::string const& machine,
                       std::size_t changes, std::function<void()> const& begin)
{
    std::vector<perdure::simulation::duration> ends; // A job plans all its changes when it begins.
    cluster.disk(machine).watch([&](auto const&, auto when) { ends.push_back(when.end); });
    begin();
    auto const is_due = [&] {
        return ends.size() >= changes && cluster.now() >= ends[changes - 1];
    };
    for (int step = 0; step != 4000 && !is_due(); ++step)
        cluster.run_for(std::chrono::microseconds(50));
    cluster.disk(machine).watch({});
    cluster.kill(machine);
    return is_due();
}

} // namespace test

#endif

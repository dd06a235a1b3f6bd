// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_UNSTEADY_LINK_HPP
#define PERDURE_TESTS_SUPPORT_UNSTEADY_LINK_HPP

#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>

/// A simulated network on which one machine loses its connections at regular intervals.
struct unsteady_link {
    std::uint64_t bytes_per_second = 0;
    std::chrono::milliseconds round_trip{}, up{}, down{};

    /// Even a short outage breaks a connection, as a reset does.
    perdure::simulation::options options() const
    {
        perdure::simulation::options o;
        o.network.bytes_per_second = bytes_per_second;
        o.network.delay_min = round_trip / 2;
        o.network.stream_window = 4 << 20;
        o.network.retransmit_after = std::chrono::milliseconds(10);
        o.network.stream_timeout = round_trip;
        return o;
    }

    /// Runs a transfer. @returns the share of the link's time up that `bytes` need; 0 if it is tiny.
    double share(perdure::simulation::cluster& machines, std::string const& receiver,
                 std::uint64_t bytes, std::function<bool()> const& has_arrived) const
    {
        std::chrono::duration<double> const needed(static_cast<double>(bytes) /
                                                   static_cast<double>(bytes_per_second));
        auto const began = machines.now();
        for (int outages = 0; outages * up < 5 * needed; ++outages) {
            if (machines.run_until(has_arrived, up))
                return needed / (machines.now() - began - outages * down);
            machines.isolate(receiver);
            machines.run_for(down);
            machines.heal();
        }
        return 0;
    }
};

#endif

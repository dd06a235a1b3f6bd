// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_OPTIONS_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_OPTIONS_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include "search/storage_options.hpp"
#include <perdure/workflow/options.hpp>
#include <perdure/workflow/work_pool_options.hpp>

#include <cstdint>
#include <limits>

namespace search {

inline void draw(run const& r, cluster& c, perdure::workflow_options& o)
{
    // Not drawn: directory, on_event, because the service sets them.
    // Not drawn: record_waits, because the promise for wrong programs needs it.
    // Not drawn: parks_at_newer_signals, because these signals have no class versions.
    constexpr auto most = std::numeric_limits<std::uint64_t>::max();
    r.draw("results_kept", o.results_kept, {1, 1, 10}, 5);
    r.draw("results_kept.huge", o.results_kept, {most, most - 4090}, 0.1);
    r.draw("ids_kept", o.ids_kept, {0, 10, most});
    r.draw("check_replay", o.check_replay, {true});
    r.draw("running_max", o.running_max, {1, 3}, 2);
    r.draw("unique_keys", o.unique_keys, {true});
    r.draw("stop_timeout", o.stop_timeout, {5s, 10s}, 3); // Longer than any drawn attempt.
    o.wall_clock = [&c] { return c.unix_time(); };
    draw(r, c, o.storage);
    // The search of durable states tries these.
    o.storage.log.retention = {};
    o.storage.log.mode = perdure::recovery_mode::tail;
}

inline void draw(run const& r, cluster&, perdure::work_pool_options& o)
{
    // Not drawn: listen, because the service sets it.
    // Not drawn: security, because the keys of TLS do not follow from the seed.
    r.draw("pool.silence_max", o.silence_max, {500ms, 10s});
    if (r.has("pool.name"))
        o.name = "scripts";
    r.draw("pool.failures_max", o.failures_max, {1, 2, 1000}, 3);
    r.draw("pool.losses_max", o.losses_max, {1, 2, 1000, 1000}, 4);
}

inline void draw(run const& r, cluster&, perdure::worker_options& o)
{
    // Not drawn: pool, other_pools, because the service sets them.
    // Not drawn: security, because the keys of TLS do not follow from the seed.
    if (r.has("pool.name"))
        o.name = "scripts";
    r.draw("pool.silence_max", o.silence_max,
           {500ms, 10s}); // The manual asks for the pool's value.
}

} // namespace search

#endif

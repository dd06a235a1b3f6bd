// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHECKED_OPTIONS_HPP
#define PERDURE_DURABLE_DETAIL_CHECKED_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/durable/options.hpp>

#include <algorithm>
#include <limits>
#include <string>

namespace perdure::detail {

// Throws std::invalid_argument naming field, value and rule. Log and snapshots check their own.
inline durable_options checked(durable_options o)
{
    option_check const require{"session_options::"};
    if (o.directory.empty())
        throw_bad_value("durable_options::directory", "empty", "name a directory for the state");
    require(o.sessions.clients != 0, "clients", 0,
            "at least 1 must be remembered, or no command is done only once");
    require(o.sessions.keys != 0, "keys", 0, "at least 1");
    require(o.sessions.keys_for.count() >= 1, "keys_for", o.sessions.keys_for, "at least 1 ms");
    auto const mtbf = o.mean_time_between_failures.count();
    if (!(mtbf >= 0 && mtbf <= (std::numeric_limits<double>::max)()))
        throw_bad_value("durable_options::mean_time_between_failures", std::to_string(mtbf) + " s",
                        "it must be finite and not below 0");
    check(o.slices);
    o.log.retention = {};
    with_keys_of(o.log.packing, o.snapshots);
    if (o.encrypts_copies && o.snapshots.keys && !o.snapshots.encrypts.has_value())
        o.snapshots.encrypts = true;
    // Both limit the same archive, and loading must accept all that saving does.
    if (o.slices.archive.depth_max > (std::max)(o.archive.depth_max, archive_limits().depth_max))
        o.archive = o.slices.archive;
    o.slices.archive = o.archive;
    // Programs also give it to the snapshots or to the log alone.
    if (o.snapshots.type.empty())
        o.snapshots.type = o.type;
    if (o.log.type.empty())
        o.log.type = o.snapshots.type;
    return o;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_WAIT_FOR_SPACE_HPP
#define PERDURE_DURABLE_DETAIL_LOG_WAIT_FOR_SPACE_HPP

#include <perdure/durable/event.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/event.hpp>

namespace perdure::detail {

/// For a state whose commands must not fail because the disk is full. Its owner gets an event when
/// they begin to wait.
inline void wait_for_space(durable_options& o, char const* what_waits)
{
    o.log.waits_for_space = true;
    if (o.on_event)
        o.log.on_event = [hears = o.log.on_event, tell = o.on_event,
                          what_waits](wal_event const& e) {
            if (hears)
                hears(e);
            if (e.kind == wal_event_kind::no_space)
                tell({durable_event_kind::no_space, 0, errc::no_space, what_waits, nullptr});
        };
}

} // namespace perdure::detail

#endif

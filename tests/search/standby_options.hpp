// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_STANDBY_OPTIONS_HPP
#define PERDURE_TESTS_SEARCH_STANDBY_OPTIONS_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include "search/storage_options.hpp"
#include <perdure/standby/options.hpp>

#include <cstdint>

namespace search {

inline void draw(run const& r, cluster&, perdure::primary_options& o)
{
    // Not drawn: self, listen, standbys, because each machine sets them.
    // Not drawn: lease, because it needs a coordination. Here the operator promotes.
    // Not drawn: flaw, because it has no effect.
    using enum perdure::standbys;
    r.draw("cluster", o.cluster, {"pair"});
    r.draw("primary.wait_for", o.wait_for, {none, all}, 3);
    r.draw("primary.refuse_after", o.refuse_after, {0s, 300ms, 2s});
    r.draw("primary.beat", o.beat, {20ms, 120ms});
    r.draw("primary.sent_bytes_max", o.sent_bytes_max, {1, 5'000});
    r.draw("primary.kept_bytes_max", o.kept_bytes_max, {0, 1'000}, 2);
    r.draw("primary.network.waiting_bytes_max", o.network.waiting_bytes_max, {4096});
    r.draw("link.silence_max", o.network.silence_max, {300ms, 20s});
}

inline void draw(run const& r, cluster& c, perdure::standby_options& o)
{
    // Not drawn: directory, primary, primary_id, self, because each machine sets them.
    // Not drawn: flaw, because it has no effect.
    r.draw("cluster", o.cluster, {"pair"});
    r.draw("standby.patience", o.patience, {1ms, 300ms}, 3);
    r.draw("standby.silence_max", o.silence_max, {150ms, 10s});
    r.draw("standby.network.retry_max", o.network.retry_max, {50ms});
    r.draw("link.silence_max", o.network.silence_max, {300ms, 20s});
    draw(r, c, o.storage);
}

} // namespace search

#endif

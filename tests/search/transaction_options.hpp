// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_TRANSACTION_OPTIONS_HPP
#define PERDURE_TESTS_SEARCH_TRANSACTION_OPTIONS_HPP

#include "search/cluster.hpp"
#include "search/run.hpp"
#include "search/storage_options.hpp"
#include <perdure/transaction/options.hpp>

namespace search {

inline void draw(run const& r, cluster& c, perdure::transaction_options& o)
{
    // Not drawn: directory, because the service sets it.
    // Not drawn: on_contradiction, restored, because no operator decides by hand.
    r.draw("transactions.silence_max", o.silence_max, {200ms, 1s, 2s}, 8);
    r.draw("transactions.ids_kept", o.ids_kept, {1, 5}, 0.5);
    draw(r, c, o.storage);
}

} // namespace search

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_FOUND_RECORDS_HPP
#define PERDURE_WAL_DETAIL_FORMAT_FOUND_RECORDS_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <functional>
#include <span>
#include <vector>

namespace perdure::detail {

/** Records that a log lost and that came back from another copy. A recovery in mode salvage writes
 *  them where it would write gaps, and after the log's end.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class found_records {
public:
    virtual ~found_records() = default;
    /// The highest position; 0 if there is none.
    virtual position last() const = 0;
    /// Returns the parts of `wanted` that are missing here.
    virtual std::vector<position_range> missing_from(position_range wanted) const = 0;
    /// Calls `f` for each record of `wanted` that is here, in order.
    virtual void read(position_range wanted,
                      std::function<void(position, std::span<std::byte const>)> const& f,
                      error_code& ec) = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_ENTRY_SCAN_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_ENTRY_SCAN_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/ballot_runs.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

class record_pass;

/* One pass over a member's records, which finds committed entries in their order. While a read is in
 * flight, only its file job uses this object.
 *
 * The records also have entries that were replaced later. The scan takes an entry only if it has the
 * ballot of the committed one, so a wrong start or a missing record never yields a wrong entry.
 */
struct entry_scan {
    std::uint64_t disk = 0; ///< Records with another id are from before a forced restart.
    position from = 0;      ///< The first record.
    log_index next = 0;     ///< The entry to find next.
    /// The first entry that came too early, for example in a rewrite. It needs another pass.
    log_index passed = ~log_index(0);
    ballot_runs committed{};
    std::vector<log_entry> found{};        ///< They end before `next`.
    std::shared_ptr<record_pass> reader{}; ///< The runner's.

    bool can_find(log_index entry) const noexcept { return entry == next && next < passed; }

    void take(std::span<std::byte const> record)
    {
        error_code ec; // A restored log begins with other records.
        auto r = decode_log_record(record, ec);
        if (ec || r.disk != disk)
            return;
        for (auto i = (std::max)(r.first, next); i < r.first + r.entries.size(); ++i) {
            auto& e = r.entries[static_cast<std::size_t>(i - r.first)];
            bool const is_known = i <= committed.last();
            if (is_known && e.proposed != committed.of(i))
                return;
            if (!is_known || i != next) {
                passed = (std::min)(passed, i);
                return;
            }
            found.push_back(std::move(e));
            ++next;
        }
    }
};

} // namespace perdure::detail

#endif

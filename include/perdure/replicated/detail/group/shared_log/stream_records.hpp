// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_RECORDS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_RECORDS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <map>
#include <span>
#include <vector>

namespace perdure::detail {

/// The records of one stream in memory, from the reading of a shared log until its member's replay.
/// It sorts the batches, and drops duplicates and trimmed ones.
class stream_records {
public:
    /// Takes the stream's batches in the order of the log.
    void add(stream_batch const& b)
    {
        if (!b.is_mark())
            batches_.try_emplace(b.end(), batch{b.at, {b.records.begin(), b.records.end()}});
        batches_.erase(batches_.begin(), batches_.upper_bound(b.first));
    }

    bool empty() const noexcept { return batches_.empty(); }

    /// The positions from `first` to before `next` that have no record.
    std::vector<position_range> lost(position first, position next) const
    {
        std::vector<position_range> gaps;
        for (auto const& [end, b] : batches_) {
            if (first < b.at)
                gaps.push_back({first, b.at - 1});
            first = end;
        }
        if (first < next)
            gaps.push_back({first, next - 1});
        return gaps;
    }

    /// Removes the oldest batch, and calls `f(position, bytes)` for its records. Returns its size.
    template <class F>
    std::size_t take_oldest(F const& f)
    {
        auto const oldest = batches_.extract(batches_.begin());
        auto const& b = oldest.mapped();
        byte_reader in(b.records);
        for (auto at = b.at; at != oldest.key(); ++at)
            f(at, in.sized_bytes(in.remaining()));
        return b.records.size();
    }

private:
    struct batch {
        position at;
        std::vector<std::byte> records;
    };
    std::map<position, batch> batches_; ///< By the position after the last record.
};

} // namespace perdure::detail

#endif

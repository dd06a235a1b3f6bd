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

    /// Calls `f(position, bytes)` for the records of the batch that has `from`, or of the next one.
    /// Returns the position after that batch; 0 if there is none.
    template <class F>
    position visit(position from, F const& f) const
    {
        auto const found = batches_.upper_bound(from);
        if (found == batches_.end())
            return 0;
        byte_reader in(found->second.records);
        for (auto at = found->second.at; at != found->first; ++at)
            f(at, in.sized_bytes(in.remaining()));
        return found->first;
    }

    /// The same for the oldest batch, which it removes first.
    template <class F>
    void take_oldest(F const& f)
    {
        stream_records oldest;
        oldest.batches_.insert(batches_.extract(batches_.begin()));
        oldest.visit(0, f);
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

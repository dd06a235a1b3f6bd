// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_PASS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_PASS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_index.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One pass over the records of a stream, in their order, wherever the shared log has them now.
 *
 * Under load, pieces and writes take turns. So a piece is twice as long as the stream's growth since
 * the last one. While a piece is read, only its file job uses this object.
 */
class stream_pass {
public:
    explicit stream_pass(position from) : next_(from) {}

    /// The positions in the shared log to read next; none at the end.
    /// @param written  the bytes that the stream has got so far
    std::vector<position> next_piece(stream_index::stream const& s, std::uint64_t written)
    {
        if (std::exchange(changes_, s.changes) != s.changes || plan_.empty() ||
            plan_.back().end <= next_)
            plan_ = stream_index::appends_from(s, next_);
        auto const growth = written - std::exchange(written_, written).value_or(written);
        auto const limit = std::clamp(2 * growth, piece_bytes_min, piece_bytes_max);
        std::vector<position> piece;
        std::uint64_t bytes = 0;
        for (auto e = std::ranges::upper_bound(plan_, next_, {}, &stream_index::extent::end);
             e != plan_.end() && bytes < limit; ++e) {
            piece.push_back(e->at);
            bytes += e->size;
        }
        return piece;
    }

    /// Takes a record of the piece, and calls `visit(position, bytes)` for the stream's records in it.
    void take(std::span<std::byte const> record, auto const& visit)
    {
        error_code ec; // The opening has decoded this record, or this process has written it.
        auto const batch = decode_stream_batch(record, ec);
        byte_reader in(batch.records);
        for (auto at = batch.at; at != batch.end(); ++at)
            if (auto const bytes = in.sized_bytes(in.remaining()); at >= next_)
                visit(at, bytes);
        next_ = (std::max)(next_, batch.end());
    }

private:
    static constexpr std::uint64_t piece_bytes_min = 256 << 10, piece_bytes_max = 16 << 20;

    position next_;
    std::vector<stream_index::extent> plan_;
    std::uint64_t changes_ = 0; ///< Of the stream, when the plan was made.
    std::optional<std::uint64_t> written_;
};

} // namespace perdure::detail

#endif

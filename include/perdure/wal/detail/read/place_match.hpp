// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_PLACE_MATCH_HPP
#define PERDURE_WAL_DETAIL_READ_PLACE_MATCH_HPP

#include <perdure/wal/consumer_status.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/detail/read/consumer_file.hpp>
#include <perdure/wal/reader_place.hpp>

#include <algorithm>
#include <cstdint>
#include <span>

namespace perdure::detail {

/// The result of comparing a place with a log's headers and links.
struct place_match {
    /// wrong_log: it is of another log or history. log_truncated: the log has lost it.
    error_code error{};
    /// Up to here, the log has the very groups that the reader has read. Without an error, an
    /// opening or a truncation may have written the others again.
    position common = 0;
};

/// Precondition: the chain is not empty, and ends with the newest segment.
inline place_match match_place(reader_place const& place, std::span<chain_segment const> chain)
{
    auto const& mark = place.history;
    auto const& head = chain.back().header;
    if ((place.log != wal_format::log_id() && place.log != head.log) ||
        head.sequence < mark.segment)
        return {errc::wrong_log};
    place_match match{{}, place.last};
    if (mark.segment == 0)
        return match;
    for (auto const& s : chain) {
        // A restored copy uses the sequences again, but not their salts.
        if ((s.header.sequence == mark.segment && s.header.salt != mark.salt) ||
            (s.link.sequence < mark.segment && s.link.last >= place.last))
            return {errc::wrong_log};
        if (s.header.sequence <= mark.segment || s.link.last >= place.last)
            continue;
        match.common = (std::min)(match.common, s.link.last);
        // An opening writes only those records again that no seal proves, and none after a close.
        if (s.link.last < mark.sealed || s.link.reason == wal_format::link_reason::opened)
            match.error = errc::log_truncated;
    }
    return match;
}

/// A consumer's status without its times.
inline consumer_status status_of(stored_consumer const& consumer,
                                 std::span<chain_segment const> chain, position durable)
{
    consumer_status status{consumer.name, consumer.place.last};
    auto const match =
        consumer.error ? place_match{consumer.error} : match_place(consumer.place, chain);
    auto const before = chain.front().link.last;
    auto done = match.error ? match.common : status.committed;
    status.error = !match.error && done < before ? errc::position_out_of_range : match.error;
    done = (std::max)(done, before);
    status.lag_records = durable - (std::min)(done, durable);
    for (auto const& s : chain) {
        if (s.positions.last <= (std::max)(done, s.link.last))
            continue;
        auto const unread = s.positions.last - (std::max)(done, s.link.last);
        auto const share =
            static_cast<double>(unread) / static_cast<double>(s.positions.last - s.link.last);
        status.lag_bytes += static_cast<std::uint64_t>(
            share * static_cast<double>(s.used_bytes - wal_format::page_bytes));
    }
    return status;
}

} // namespace perdure::detail

#endif

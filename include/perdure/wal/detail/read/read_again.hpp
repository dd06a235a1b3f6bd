// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_READ_AGAIN_HPP
#define PERDURE_WAL_DETAIL_READ_READ_AGAIN_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>

namespace perdure::detail {

/// Calls `f` with each unpacked group between two marks of a segment. Fails with checksum_mismatch
/// if the segment now has other groups there, and with malformed if one cannot be unpacked.
template <class Source, class F>
void read_again(Source& source, wal_format::segment_header const& segment, log_mark const& from,
                log_mark const& to, group_unpacker& unpacker, F f, error_code& ec)
{
    auto scanner = from.offset == wal_format::page_bytes
                       ? segment_scanner(segment)
                       : segment_scanner(segment, from.offset, from.last, from.digest);
    segment_window<Source> window(source, segment.sequence, to.offset);
    while (scanner.offset() < to.offset) {
        auto const bytes = window.at(scanner.offset(), scanner.wanted(), ec);
        if (ec)
            return;
        auto const status = scanner.next(bytes, window.at_end());
        if (status == segment_scanner::status::more)
            continue;
        if (status != segment_scanner::status::group)
            return void(ec = errc::checksum_mismatch);
        auto group = scanner.group();
        unpacker.forget();
        if (!unpacker.unpack(segment, group))
            return void(ec = errc::malformed);
        f(group);
    }
    if (scanner.digest() != to.digest)
        ec = errc::checksum_mismatch;
}

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_EARLIER_DAMAGE_HPP
#define PERDURE_WAL_DETAIL_READ_EARLIER_DAMAGE_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/readable_pages.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/read/read_again.hpp>

#include <boost/system/errc.hpp>

namespace perdure::detail {

/// Whether an error of reading a log will stay.
inline bool is_unreadable(error_code const& ec) noexcept
{
    return ec == errc::acknowledged_data_lost || ec == boost::system::errc::io_error ||
           ec == boost::system::errc::no_such_file_or_directory;
}

/// A reader begins at a segment's start. Without this, damage there would block all later records of
/// that segment, even those that have yet to be written.
struct earlier_damage {
    /// As log_reader::advance, but it passes over damage before the first wanted record.
    template <segment_source Source>
    static bool advance(log_reader& reader, Source& source, error_code& ec)
    {
        return reader.advance(source, ec) ||
               (is_unreadable(ec) && skip(reader, source) && reader.advance(source, ec));
    }

private:
    template <class Source>
    static bool skip(log_reader& reader, Source& source)
    {
        auto const& segment = reader.chain_[reader.at_];
        readable_pages<Source> pages{source};
        segment_window window(pages, segment.header.sequence, segment.used_bytes);
        wreck_scanner frames(segment.header, reader.scanner_->offset());
        log_mark mark{0};
        error_code ec;
        while (find_frame(frames, window, ec) && frames.header().at < reader.next_)
            if (is_seal(frames.header()))
                mark = {frames.offset(), frames.header().at,
                        wal_format::decode_seal(frames.payload()).digest};
        if (ec || mark.offset == 0)
            return false;
        // A record may contain what looks like a seal. A true one leads to the segment's known end.
        read_again(
            source, segment.header, mark,
            {segment.used_bytes, segment.positions.last, segment.digest}, reader.unpacker_,
            [](group_view const&) {}, ec);
        if (ec)
            return false;
        reader.scanner_.emplace(segment.header, mark.offset, mark.last, mark.digest);
        reader.buffered_ = 0;
        return true;
    }
};

} // namespace perdure::detail

#endif

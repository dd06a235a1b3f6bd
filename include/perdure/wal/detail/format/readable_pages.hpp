// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_READABLE_PAGES_HPP
#define PERDURE_WAL_DETAIL_FORMAT_READABLE_PAGES_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/format/segment_scanner.hpp>
#include <perdure/wal/detail/format/segment_source.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

// Reads a segment past its damage.
namespace perdure::detail {

/// A source for one segment. It returns zeros for the pages that the disk cannot read.
template <segment_source Source>
struct readable_pages {
    Source& source;
    error_code hidden{};              ///< The error that zeros or a second read have replaced.
    std::uint64_t unreadable_end = 0; ///< The offset after the last unreadable page.

    std::vector<stored_segment> const& segments() const { return source.segments(); }

    std::size_t read(std::uint64_t sequence, std::uint64_t at, std::span<std::byte> to,
                     error_code& ec)
    {
        using wal_format::page_bytes;
        auto done = source.read(sequence, at, to, ec);
        if (ec != boost::system::errc::io_error)
            return done;
        hidden = ec;
        for (done = 0; done != to.size();) {
            auto const rest = page_bytes - static_cast<std::size_t>((at + done) % page_bytes);
            auto const page = to.subspan(done, (std::min)(rest, to.size() - done));
            ec = {};
            auto const n = source.read(sequence, at + done, page, ec);
            if (ec == boost::system::errc::io_error) {
                ec = {};
                std::fill(page.begin(), page.end(), std::byte{});
                unreadable_end = (std::max)(unreadable_end, at + done + page.size());
            } else if (ec || n != page.size()) {
                return done + n;
            }
            done += page.size();
        }
        return done;
    }
};

/// Moves the scanner past the next intact frame. Returns false at the end, and after an error.
template <class Source>
bool find_frame(wreck_scanner& scanner, segment_window<Source>& window, error_code& ec)
{
    auto status = wreck_scanner::status::more;
    while (status == wreck_scanner::status::more) {
        auto const bytes =
            window.at(scanner.offset(), std::max<std::size_t>(scanner.wanted(), 1), ec);
        if (ec)
            return false;
        status = scanner.next(bytes, window.at_end());
    }
    return status == wreck_scanner::status::frame;
}

inline bool is_seal(wal_format::frame_header const& h) noexcept
{
    return h.type == wal_format::frame_type::seal && h.size >= wal_format::seal_bytes;
}

} // namespace perdure::detail

#endif

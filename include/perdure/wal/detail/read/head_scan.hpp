// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_HEAD_SCAN_HPP
#define PERDURE_WAL_DETAIL_READ_HEAD_SCAN_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/wal/detail/format/last_seal.hpp>
#include <perdure/wal/detail/format/segment_scanner.hpp>
#include <perdure/wal/detail/format/segment_source.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/read/scanned_groups.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

namespace perdure::detail {

/// Which records of the newest segment are read. Only a tool that watches a log wants unsynced ones.
enum class tail_records : std::uint8_t { durable, written };

/* Finds how far the newest segment of a log is durable, while another process writes to it.
 *
 * Being readable proves nothing: a group may be in the system's cache only, and after a failed write
 * another one may take its place. A group counts once the end note, a later seal or the footer calls
 * it durable. Bad bytes at the end are a write in progress, or the remains of one, so they only stop the scan.
 *
 * With tail_records::written, each intact group counts at once. If such a group is replaced, the scan
 * reports acknowledged_data_lost for good.
 *
 * Invariants:
 *   1. proven() only moves forward, and only to the end of a group that brought positions;
 *   2. the groups after proven() are read again if the last of them has changed.
 */
class head_scan {
public:
    static constexpr std::size_t usual_piece = std::size_t{256} * 1024;

    head_scan(wal_format::segment_header const& header, wal_format::link const& link,
              tail_records records)
        : header_(header),
          records_(records),
          proven_{wal_format::page_bytes, link.last, link.digest},
          end_(proven_)
    {
    }

    wal_format::segment_header const& header() const noexcept { return header_; }
    log_mark const& proven() const noexcept { return proven_; }
    /// The groups that the last scan has proven, or the last of them. The next scan invalidates them.
    std::span<group_view const> proven_groups() const noexcept
    {
        return scanned_.until(proven_.offset);
    }
    /// The last position of the intact groups, durable or not.
    position last() const noexcept { return end_.last; }
    /// Whether the last scan has seen all that there was.
    bool is_at_end() const noexcept { return is_at_end_; }
    /// Whether the last scan has met a footer that names another segment.
    bool has_successor() const noexcept { return has_successor_; }

    /** Reads on, until there is nothing more, or `piece_bytes` more are proven, and `wanted` too.
     *
     *  If nothing was written, this is one small read. Bad bytes that stay are read again only with
     *  `is_thorough`, because a crash may have left megabytes of them.
     *
     *  `note` must be of this log, and must have been read before this call.
     */
    template <segment_source Source>
    void scan(Source& source, position wanted, end_note const& note, bool is_thorough,
              error_code& ec, std::size_t piece_bytes = usual_piece)
    {
        // A reader that keeps up finds few bytes, and one with a backlog needs large reads.
        auto const read_bytes = std::exchange(is_at_end_, true) ? piece_bytes / 32 : piece_bytes;
        has_successor_ = false;
        bool const has_more = has_news(source, ec);
        scanned_.keep(proven_.offset, end_.offset);
        if (ec)
            return;
        position const noted = note.sequence == header_.sequence ? note.durable : 0;
        prove(noted);
        if (!has_more || (bad_scans_ >= 3 && !is_thorough))
            return;
        auto const begin = end_.offset;
        auto const enough = proven_.offset + piece_bytes;
        auto scanner = begin == wal_format::page_bytes
                           ? segment_scanner(header_)
                           : segment_scanner(header_, begin, end_.last, end_.digest);
        bool is_file_end = false;
        using enum segment_scanner::status;
        auto status = more;
        while (status == more || status == group) {
            if (status == more && proven_.offset >= enough && proven_.last >= wanted) {
                is_at_end_ = false;
                break;
            }
            if (auto const has = scanned_.unverified().size(); status == more) {
                auto const lacks = scanner.wanted() - (std::min)(has, scanner.wanted());
                auto const room =
                    scanned_.room(lacks + (std::max)(has, read_bytes), wanted, 2 * piece_bytes);
                auto const n = source.read(header_.sequence, scanner.offset() + has, room, ec);
                if (ec)
                    return;
                scanned_.grow(n);
                is_file_end = n < room.size();
            }
            status = scanner.next(scanned_.unverified(), is_file_end);
            if (status == group) {
                add(scanner.group());
                prove(noted);
            }
        }
        if (status == footer) {
            prove(scanner.footer().durable);
            has_successor_ = scanner.footer().next_sequence != 0;
        }
        if (status == unknown)
            ec = errc::unsupported_version;
        bad_scans_ = status == damaged && end_.offset == begin ? bad_scans_ + 1 : 0;
    }

private:
    // Reads the last seal and the frame header after it.
    template <class Source>
    bool has_news(Source& source, error_code& ec)
    {
        std::array<std::byte, seal_frame_bytes + wal_format::frame_bytes> bytes{};
        source.read(header_.sequence, end_.offset - seal_frame_bytes, bytes, ec);
        auto const seal = seal_in(std::span(bytes).template first<seal_frame_bytes>(), header_);
        bool const is_replaced = !ec && (!seal || seal->digest != end_.digest);
        if (is_replaced && end_.offset != proven_.offset) {
            end_ = proven_;
            unproven_.clear();
            return true;
        }
        if (is_replaced && records_ == tail_records::written &&
            end_.offset != wal_format::page_bytes)
            ec = errc::acknowledged_data_lost;
        return !all_zero(std::span(bytes).subspan(seal_frame_bytes));
    }

    void add(group_view const& group)
    {
        scanned_.add(group);
        bool const brings_positions = group.last != end_.last;
        end_ = {group.end(), group.last, group.seal.digest};
        if (brings_positions)
            unproven_.push_back(end_);
        prove(records_ == tail_records::written ? group.last : group.seal.durable);
    }
    void prove(position durable)
    {
        for (; !unproven_.empty() && unproven_.front().last <= durable; unproven_.pop_front())
            proven_ = unproven_.front();
    }

    wal_format::segment_header header_;
    tail_records records_;
    log_mark proven_;
    log_mark end_;
    fifo<log_mark> unproven_;
    scanned_groups scanned_;      // They end at end_.
    std::uint64_t bad_scans_ = 0; // In a row, at end_.
    bool is_at_end_ = false;
    bool has_successor_ = false;
};

} // namespace perdure::detail

#endif

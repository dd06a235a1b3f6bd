// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOST_LINK_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOST_LINK_HPP

#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/recover/wreck.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace perdure::detail {

/// The part of a segment that counts, although the link to it is unreadable.
struct segment_bound {
    std::uint64_t limit = 0;  ///< The bytes that count.
    position_range uncertain; ///< A cut may have removed these positions.
    position given = 0;       ///< The highest dropped position that may have been acknowledged.
};

/* Finds the end of a segment whose successor has no readable first group.
 *
 * Only a link excludes a torn tail, or the records that a cut has removed. Without a bound they
 * would count again, in place of the acknowledged records that have got their positions since.
 *
 * Errors of the source are noted in the survey.
 */
template <segment_source Source>
class lost_link {
public:
    /// All outlive this object.
    lost_link(Source& source, segment_survey<Source>& survey, group_unpacker& unpacker) noexcept
        : source_(&source), survey_(&survey), unpacker_(&unpacker)
    {
    }

    /// `next` is the successor of `s`, with the number `next_sequence`. Null if it is missing.
    segment_bound bound(surveyed_segment const& s, surveyed_segment const* next,
                        std::uint64_t next_sequence)
    {
        BOOST_ASSERT(s.link);
        auto const whole = survey_->scan(s, s.file.size, false);
        if (whole.footer && whole.footer->next_sequence == next_sequence)
            return {s.file.size, {}, 0};

        auto const left = next ? remains_of(*next) : remains{};
        bool const has_header = next && next->damage == wal_damage::none;
        bool const follows = has_header && next->header.after == s.file.sequence;
        if (left.last && *left.last >= s.link->last) {
            auto const limit = offset_after(s, *left.last);
            if (left.link ? left.link->sequence == s.file.sequence
                          : follows || continues(*left.seal, survey_->scan(s, limit, false).end))
                return {limit, {}, 0};
        }

        // A torn tail has no later seal that calls it durable.
        wreck_findings found;
        error_code ec;
        search_wreck(*source_, s.header, whole.end.offset,
                     survey_->data_end(s.file, whole.end.offset), *unpacker_, found, ec,
                     [](position, std::span<std::byte const>) {});
        survey_->note(ec);
        auto last = (std::max)(whole.end.last, found.durable);
        if (has_header && left.last) // Otherwise the frames may be those of another file.
            last = std::clamp(*left.last, s.link->last, last);
        segment_bound out{offset_after(s, last), {}, (std::max)(found.sealed, found.highest)};
        // The segment after a cut is born with its link.
        if (!follows || next->header.optional_flags & wal_format::born_linked)
            out.uncertain = {s.link->last + 1, last};
        return out;
    }

private:
    /// The intact frames of a damaged first group.
    struct remains {
        std::optional<wal_format::link> link;
        std::optional<wal_format::seal> seal;
        std::optional<position> last; ///< Before the segment. Each of the two frames has it.
    };

    remains remains_of(surveyed_segment const& s)
    {
        using namespace wal_format;
        constexpr auto seal_at = page_bytes + frame_bytes + link_bytes;
        remains out;
        if (s.damage != wal_damage::none && !s.guessed)
            return out;
        auto const take = [&](std::uint64_t at, frame_header const& h,
                              std::span<std::byte const> payload) {
            if (at == page_bytes && h.type == frame_type::link && h.size == link_bytes)
                out.link = decode_link(payload);
            else if (at == seal_at && h.type == frame_type::seal && h.size == seal_bytes)
                out.seal = decode_seal(payload);
            else
                return false;
            out.last = h.at;
            return false;
        };
        find_frame(s, (std::min<std::uint64_t>)(s.file.size, seal_at + frame_bytes + seal_bytes),
                   take);
        return out;
    }

    /// Whether that seal of a first group was written for a log that ended at `end`.
    static bool continues(wal_format::seal const& seal, log_mark const& end) noexcept
    {
        return seal.digest == wal_format::chain_digest(end.digest, seal.headers_crc, end.last);
    }

    /// The offset of the first intact frame with a position after `last`, or the file's size.
    std::uint64_t offset_after(surveyed_segment const& s, position last)
    {
        auto const is_later = [last](std::uint64_t, wal_format::frame_header const& h,
                                     std::span<std::byte const>) { return h.at > last; };
        return find_frame(s, s.file.size, is_later).value_or(s.file.size);
    }

    /// The offset of the first intact frame before `end` that `f(offset, header, payload)` accepts.
    template <class F>
    std::optional<std::uint64_t> find_frame(surveyed_segment const& s, std::uint64_t end, F f)
    {
        segment_window<Source> window(*source_, s.file.sequence, end);
        wreck_scanner scanner(s.header, wal_format::page_bytes);
        for (;;) {
            error_code ec;
            auto const bytes =
                window.at(scanner.offset(), std::max<std::size_t>(scanner.wanted(), 1), ec);
            survey_->note(ec);
            if (ec)
                return std::nullopt;
            auto const status = scanner.next(bytes, window.at_end());
            if (status == wreck_scanner::status::end)
                return std::nullopt;
            if (status == wreck_scanner::status::more)
                continue;
            auto const at = scanner.offset() - scanner.header().frame_size();
            if (f(at, scanner.header(), scanner.payload()))
                return at;
        }
    }

    Source* source_;
    segment_survey<Source>* survey_;
    group_unpacker* unpacker_;
};

} // namespace perdure::detail

#endif

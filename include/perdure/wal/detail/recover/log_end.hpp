// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOG_END_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOG_END_HPP

#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/format/readable_pages.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/recover/last_write.hpp>
#include <perdure/wal/detail/recover/log_path.hpp>
#include <perdure/wal/detail/recover/wreck.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace perdure::detail {

/// What stands where a log ends.
struct end_verdict {
    log_damage damage;            ///< Without proof: a crash explains it.
    std::uint64_t used_bytes = 0; ///< That stand behind the log's last good group.
    position front = 1;           ///< The highest that anything behind it says is wanted.
};

/** Judges whether a crash explains what stands at the end of a log.
 *
 *  It does not if anything that was written later says that the lost positions were durable, or if
 *  a file lacks what was durable before it was used: its length, its header, its name.
 *
 *  Errors of the source are noted in the survey.
 */
template <segment_source Source>
class log_end {
public:
    /// All outlive this object.
    log_end(Source& source, segment_survey<Source>& survey, group_unpacker& unpacker,
            end_note const& noted) noexcept
        : source_(&source), survey_(&survey), unpacker_(&unpacker), noted_(noted)
    {
    }

    /// Behind the good groups of the newest segment, at `head` in the survey, which `s` tells of.
    end_verdict judge(std::size_t head, segment_scan const& s)
    {
        auto const& items = survey_->all();
        auto const& newest = items[head];
        auto const& file = newest.file;
        bool const clean = s.footer && s.footer->next_sequence == 0;
        wreck_findings found;
        if (!clean)
            search(newest,
                   s.footer ? s.end.offset + wal_format::frame_bytes + wal_format::footer_bytes
                            : s.end.offset,
                   found);
        log_damage damage{s.damage, recovery_proof::none, file.sequence, s.end.offset};
        if (damage.reason == wal_damage::none && found.used_bytes != 0 && !s.footer)
            damage.reason = wal_damage::blank;

        bool const is_short = file.size < newest.header.allocated_bytes;
        if (!s.footer && wal_format::has_ended_length(newest.header, file.size) &&
            (is_short || had_footer(s, file.size))) {
            if (damage.reason == wal_damage::none)
                damage.reason = is_short ? wal_damage::shortened : wal_damage::blank;
            damage.proof = is_short ? recovery_proof::short_file : recovery_proof::later_seal;
        }
        if (s.footer && s.footer->next_sequence != 0 && !exists(s.footer->next_sequence)) {
            damage.reason = wal_damage::missing;
            damage.proof = recovery_proof::lost_file;
            damage.sequence = s.footer->next_sequence;
            damage.offset = 0;
        }
        for (std::size_t i = head + 1; i != items.size(); ++i) {
            auto const& later = items[i];
            auto accuse = [&](wal_damage d, recovery_proof p, std::uint64_t sequence) {
                if (damage.proof != recovery_proof::none)
                    return;
                damage.reason = d;
                damage.proof = p;
                damage.sequence = sequence;
                damage.offset = d == wal_damage::missing || d == wal_damage::segment_header
                                    ? 0
                                    : wal_format::page_bytes;
            };
            if (later.damage != wal_damage::none) {
                if (!later.blank || was_used(i))
                    accuse(later.damage, recovery_proof::lost_header, later.file.sequence);
                continue;
            }
            if (later.file.size < later.header.allocated_bytes)
                accuse(wal_damage::shortened, recovery_proof::short_file, later.file.sequence);
            if (later.header.optional_flags & wal_format::born_linked)
                accuse(survey_->first_group_damage(later), recovery_proof::later_seal,
                       later.file.sequence);
            if (later.header.after > file.sequence && !exists(later.header.after))
                accuse(wal_damage::missing, recovery_proof::lost_file, later.header.after);
            if (clean)
                continue;
            auto const used_before = found.used_bytes;
            search(later, wal_format::page_bytes, found);
            if (found.used_bytes != used_before && damage.reason == wal_damage::none) {
                // The first group behind a full segment, torn.
                damage.reason = survey_->first_group_damage(later);
                damage.sequence = later.file.sequence;
                damage.offset = wal_format::page_bytes;
            }
        }
        if (noted_.sequence > file.sequence && damage.proof == recovery_proof::none &&
            found.durable <= s.end.last)
            damage = loss_of(noted_.sequence);
        // A copy may lack the last writes, or a part of one, but copying damages none.
        if (noted_.sequence == file.sequence && damage.proof == recovery_proof::none &&
            (!noted_.is_copied || examine(damage) != tail_damage::none))
            found.claim(noted_.durable, file.sequence);
        if (found.durable > s.end.last) {
            damage.proof = recovery_proof::later_seal;
            if (damage.reason == wal_damage::none)
                damage.reason = wal_damage::blank;
        }
        return {damage, found.used_bytes, found.front};
    }

    /// Examines the bad write at the end, which judge() has found without a proof of a loss.
    tail_damage examine(log_damage const& end)
    {
        if (end.reason == wal_damage::none || end.reason == wal_damage::blank ||
            end.reason == wal_damage::ends_inside)
            return tail_damage::none;
        auto const& segment = survey_->all()[survey_->index_of(end.sequence)];
        error_code ec;
        auto const verdict = examine_last_write(*source_, segment, end.offset,
                                                survey_->data_end(segment.file, end.offset), ec);
        note(ec);
        return verdict;
    }

    /// Reports what follows the last intact seal or footer, whatever damage comes before that.
    void judge_after_damage(std::size_t head, segment_scan s, recovery_report& report)
    {
        auto const end = after_last_seal(head, s);
        report.end_reason = has_failed_ ? wal_damage::unreadable : end.reason;
        if (has_failed_ || end.proof != recovery_proof::none)
            return;
        report.tail = examine(end);
        if (end.reason != wal_damage::none) {
            report.end_segment = wal_format::segment_name(end.sequence);
            report.end_offset = end.offset;
        }
    }

    /// Whether records may have followed `last`, where salvage ends. It also saves the segments
    /// after the head, which have lost their links.
    tail_damage after_salvage(position last)
    {
        auto const& items = survey_->all();
        auto i = items.size() - 1;
        while (i != 0 && survey_->is_blank(items[i]))
            --i;
        auto const& newest = items[i];
        if ((newest.damage != wal_damage::none && !newest.guessed) || survey_->is_blank(newest) ||
            noted_.sequence > newest.file.sequence)
            return tail_damage::unknown;
        segment_scan s;
        s.end.last = last;
        auto const end = after_last_seal(i, s);
        if (has_failed_)
            return tail_damage::unknown;
        if (end.proof == recovery_proof::none)
            return examine(end);
        auto const footer_end = s.end.offset + wal_format::frame_bytes + wal_format::footer_bytes;
        bool const is_only_footer =
            (s.damage == wal_damage::frame_header || s.damage == wal_damage::payload) &&
            newest.file.size == wal_format::ended_length(newest.header, footer_end);
        return is_only_footer ? tail_damage::none : tail_damage::unknown;
    }

    /// No segment has a readable link, though the first one was made with it.
    end_verdict judge_headless()
    {
        wreck_findings found;
        log_damage damage{wal_damage::none, recovery_proof::lost_header, 0, 0};
        for (auto const& i : survey_->all()) {
            auto d = i.damage;
            if (d == wal_damage::none) {
                search(i, wal_format::page_bytes, found);
                if (i.header.optional_flags & wal_format::born_linked) {
                    d = wal_damage::blank;
                    damage.proof = recovery_proof::later_seal;
                } else if (i.header.after != 0 && !exists(i.header.after)) {
                    d = wal_damage::missing;
                    damage.proof = recovery_proof::lost_file;
                }
            } else if (i.blank) {
                d = wal_damage::none;
            }
            if (damage.reason == wal_damage::none && d != wal_damage::none) {
                damage.reason = d;
                damage.sequence = d == wal_damage::missing ? i.header.after : i.file.sequence;
            }
        }
        if (damage.reason == wal_damage::none)
            damage = {wal_damage::blank, recovery_proof::later_seal,
                      survey_->all().front().file.sequence, 0};
        return {damage, found.used_bytes, found.front};
    }

private:
    /// A write that was cut short may leave the length of an ended file, too. But then its group goes on behind the file's end, or
    /// there is less than a footer of it.
    static bool had_footer(segment_scan const& s, std::uint64_t length) noexcept
    {
        return s.damage != wal_damage::ends_inside &&
               length > s.end.offset + wal_format::frame_bytes + wal_format::footer_bytes;
    }

    /// Whether a newer segment was made while this one was in use, so that it is no spare.
    bool was_used(std::size_t index) const
    {
        auto const& items = survey_->all();
        for (auto i = index + 1; i != items.size(); ++i)
            if (items[i].header.after == items[index].file.sequence)
                return true;
        return false;
    }

    /// The damage of a segment whose link was durable, and cannot be read.
    log_damage loss_of(std::uint64_t sequence)
    {
        if (!exists(sequence))
            return {wal_damage::missing, recovery_proof::lost_file, sequence, 0};
        auto const& segment = survey_->all()[survey_->index_of(sequence)];
        if (segment.damage != wal_damage::none)
            return {segment.damage, recovery_proof::lost_header, sequence, 0};
        return {survey_->first_group_damage(segment), recovery_proof::later_seal, sequence,
                wal_format::page_bytes};
    }

    log_damage after_last_seal(std::size_t index, segment_scan& s)
    {
        auto const& segment = survey_->all()[index];
        if (!s.footer)
            skip_to_last_seal(segment, s);
        if (!s.footer)
            s.damage = damage_at(segment, s.end);
        return judge(index, s).damage;
    }

    /// Continues a scan as if all groups up to the last intact seal or footer were good.
    void skip_to_last_seal(surveyed_segment const& segment, segment_scan& s)
    {
        using namespace wal_format;
        readable_pages<Source> pages{*source_};
        segment_window window(pages, segment.file.sequence,
                              survey_->data_end(segment.file, s.end.offset));
        wreck_scanner scanner(segment.header, s.end.offset);
        error_code ec;
        while (!s.footer && find_frame(scanner, window, ec)) {
            auto const& h = scanner.header();
            if (h.type == frame_type::footer && h.size >= wal_format::footer_bytes) {
                auto const footer = decode_footer(scanner.payload());
                if (footer.durable != h.at) // Salvage keeps only what a footer calls durable.
                    continue;
                s.footer = footer;
                s.end = {footer.used_bytes, h.at};
            } else if (is_seal(h)) {
                s.end = {scanner.offset(), h.at, decode_seal(scanner.payload()).digest};
            } else {
                continue;
            }
            s.damage = wal_damage::none;
        }
        note(ec);
    }

    /// Why no good group begins at `end`. None if zeros or a footer follow.
    wal_damage damage_at(surveyed_segment const& segment, log_mark const& end)
    {
        using status = segment_scanner::status;
        segment_window<Source> window(*source_, segment.file.sequence, segment.file.size);
        for (segment_scanner scanner(segment.header, end.offset, end.last, end.digest);;) {
            error_code ec;
            auto const bytes =
                window.at(scanner.offset(), std::max<std::size_t>(scanner.wanted(), 1), ec);
            note(ec);
            if (ec)
                return wal_damage::unreadable;
            auto const found = scanner.next(bytes, window.at_end());
            if (found != status::more)
                return found == status::unknown ? wal_damage::order : scanner.damage();
        }
    }

    void note(error_code const& ec)
    {
        has_failed_ = has_failed_ || ec;
        survey_->note(ec);
    }

    bool exists(std::uint64_t sequence) const
    {
        return survey_->index_of(sequence) != segment_survey<Source>::npos;
    }

    void search(surveyed_segment const& s, std::uint64_t offset, wreck_findings& found)
    {
        error_code ec;
        search_wreck(*source_, s.header, offset, survey_->data_end(s.file, offset), *unpacker_,
                     found, ec, [](position, std::span<std::byte const>) {});
        note(ec);
    }

    Source* source_;
    segment_survey<Source>* survey_;
    group_unpacker* unpacker_;
    end_note noted_;
    bool has_failed_ = false; ///< Some bytes could not be read.
};

} // namespace perdure::detail

#endif

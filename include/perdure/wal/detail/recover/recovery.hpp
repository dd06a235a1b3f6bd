// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_RECOVERY_HPP
#define PERDURE_WAL_DETAIL_RECOVER_RECOVERY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/read/read_again.hpp>
#include <perdure/wal/detail/recover/log_end.hpp>
#include <perdure/wal/detail/recover/log_path.hpp>
#include <perdure/wal/detail/recover/log_rewriting.hpp>
#include <perdure/wal/detail/recover/lost_link.hpp>
#include <perdure/wal/detail/recover/recovered_log.hpp>
#include <perdure/wal/detail/recover/wreck.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

template <class Files>
class log_reading;

/** Decides what a log consists of, from its segments as they are.
 *
 *  The newest segment whose link can be read decides: from it the links lead back, and say how many
 *  bytes of each segment count. The newest segment is read to its end, and there it is judged
 *  whether a crash explains what stands there. It does not if anything that was written later says
 *  that the lost positions were durable, or if a file lacks what was durable before it was used:
 *  its length, its header, its name. Then acknowledged data is lost, and the mode decides.
 *
 *  Positions up to the proven durable one stay where they are; the few behind it, which were
 *  perhaps never on disk though they can be read now, are to be written again (for_each_rewritten).
 *
 *  Sans-I/O but for the source. Files must have been synced before they are read.
 *
 *  @par Invariants  1. No segment of the chain is obsolete.
 *                   2. A log that is refused has nothing to remove or to set aside.
 *                   3. No record after the log's last position is readable.
 *  @par Complexity  reads the newest segment, or only its footer after a clean close; everything if
 *                   asked to or if there is damage. Memory: two windows, and 100 bytes a segment.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <segment_source Source>
class log_recovery {
public:
    /// The source outlives this object.
    log_recovery(Source& source, recovery_options const& options)
        : source_(&source), survey_(source), options_(options), unpacker_(options.packing)
    {
    }

    /// Reads and decides. Once.
    recovered_log run()
    {
        out_.report.mode = options_.mode;
        decide();
        if (options_.found && options_.mode == recovery_mode::salvage && !out_.error)
            detail::count_found(*options_.found, out_);
        // What could not be read is not known to be lost.
        if (survey_.io_error() && options_.mode != recovery_mode::salvage)
            out_.error = survey_.io_error();
        if (out_.error) {
            out_.report.outcome = recovery_outcome::refused;
            if (survey_.io_error())
                out_.report.detail = survey_.io_error().message();
            out_.chain.clear();
            out_.obsolete.clear();
            out_.aside.clear();
            out_.damaged.reset();
        }
        BOOST_ASSERT(out_.readable.empty() || out_.readable.back().positions.last <= out_.last);
        return out_;
    }

    /** What the new segment holds behind its link: `record(position, bytes)` and
     *  `gap(position_range)`, without a hole from next_link.last to last. After run().
     *
     *  `ec`: checksum_mismatch if what run() has read is not there any more, as after a failed sync, when only
     *  the system's cache held it. Then another recovery has to decide anew.
     */
    template <class Record, class Gap>
    void for_each_rewritten(Record&& record, Gap&& gap, error_code& ec)
    {
        for_each_rewritten({1, out_.last}, record, gap, ec);
    }
    /// The same for those positions only, without reading segments that have none of them.
    template <class Record, class Gap>
    void for_each_rewritten(position_range wanted, Record&& record, Gap&& gap, error_code& ec)
    {
        ec = {};
        wanted.first = (std::max)(wanted.first, out_.next_link.last + 1);
        wanted.last = (std::min)(wanted.last, out_.last);
        if (wanted.empty() && out_.next_link.last < out_.last)
            return;
        detail::gap_filler<Record, Gap> out{record, gap, options_.found, wanted.first};
        auto emit = [&](position p, std::span<std::byte const> bytes) {
            if (p <= (std::min)(rewrite_last_, wanted.last) && !dropped_.contains(p))
                out.add(p, bytes);
        };
        auto const emit_group = [&](auto const& group) {
            written_ms_ = group.seal.written_ms;
            for_each_record(group, emit);
        };
        if (rewrite_begin_ < rewrite_end_)
            detail::read_again(*source_, head().header,
                               {rewrite_begin_, out_.next_link.last, out_.next_link.digest},
                               head_scan_.end, unpacker_, emit_group, ec);
        written_ms_ = 0;
        if (salvage_ && !ec)
            search(salvage_step_, salvage_offset_, nullptr, emit, ec, wanted);
        if (!ec)
            out.skip_to(wanted.last + 1);
        if (!ec)
            ec = out.ec;
    }
    /// While for_each_rewritten passes a record: its wal_format::seal::written_ms, 0 if unknown.
    std::uint64_t written_ms() const { return written_ms_; }

private:
    template <class Files>
    friend class detail::log_reading; // It reads path_.

    using item = surveyed_segment;
    using mark = log_mark;
    std::vector<item> const& items() const { return survey_.all(); }
    bool has_head() const { return head_ != npos; }
    item const& head() const
    {
        BOOST_ASSERT(head_ < items().size());
        return items()[head_];
    }
    detail::log_end<Source> end_of_log() { return {*source_, survey_, unpacker_, options_.end}; }
    static std::string name_of(std::uint64_t sequence)
    {
        return wal_format::segment_name(sequence);
    }

    void decide()
    {
        survey_.load(options_.log, out_.error);
        if (out_.error) {
            out_.report.segment = name_of(items().back().file.sequence);
            return;
        }
        for (item const& i : items())
            if (i.damage == wal_damage::none && !out_.error)
                check_header(i);
        if (out_.error)
            return;
        out_.report.segments = items().size();
        for (item const& i : items()) {
            out_.report.bytes += i.file.size;
            out_.sequence_max = i.file.sequence;
            if (i.damage == wal_damage::none)
                out_.record_bytes_max = (std::max)(out_.record_bytes_max, i.header.record_bytes_max);
        }
        // A lost segment's number is not used again, so that a stale note cannot name the new one.
        out_.sequence_max = (std::max)(out_.sequence_max, options_.end.sequence);
        if (options_.log)
            out_.log = *options_.log;
        if (items().empty()) {
            if (!options_.log) {
                out_.report.outcome = recovery_outcome::created;
                return;
            }
            out_.report.reason = wal_damage::missing;
            out_.report.proof = recovery_proof::lost_file;
            settle_without_chain(1);
            return;
        }
        for (head_ = survey_.newest_linked(); has_head(); head_ = survey_.newest_linked()) {
            scan_head();
            if (head_scan_.end.offset >= head().first_group_end || survey_.io_error())
                break;
            survey_.forget_link(head_);
        }
        if (!has_head()) {
            judge_headless();
            return;
        }
        if (head_scan_.unknown) {
            out_.error = errc::unsupported_version;
            return;
        }
        out_.front = head_scan_.front;
        path_ = detail::path_to(survey_, head_, out_.front);
        if (detail::skip_removed(path_, options_.removed_before, out_.front))
            path_ = detail::path_to(survey_, head_, out_.front);
        follow_hidden_trim();
        for (std::size_t i = 0; i + 1 < path_.size(); ++i)
            if (!path_[i].next)
                end_before_lost_link(path_[i], path_[i + 1].of, path_[i + 1].sequence);
        verify_path();
        if (out_.error)
            return;
        if (damage_step_ == path_.size())
            judge_end();
        if (damage_step_ != path_.size())
            end_head();
        settle();
    }

    void check_header(item const& i)
    {
        out_.error = unpacker_.check(i.header);
        std::string why = ": " + out_.error.message();
        if (out_.error == errc::wrong_key)
            why = " needs key " + std::to_string(i.header.key_id) + why;
        auto const type = i.header.type();
        if (!out_.error && !type.empty() && !options_.type.empty() && type != options_.type) {
            out_.error = errc::wrong_type;
            why = " holds '" + std::string(type) + "', not '" + options_.type + "'";
        }
        if (!out_.error)
            return;
        out_.report.segment = name_of(i.file.sequence);
        out_.report.detail = out_.report.segment + why;
    }

    void scan_head()
    {
        head_scan_ = {};
        if (options_.mode == recovery_mode::tail && !options_.verify_everything)
            if (auto const f = survey_.clean_footer(head())) {
                head_scan_.end = head_scan_.cut = head_scan_.filled = {f->used_bytes, f->last, f->digest};
                head_scan_.durable = f->durable;
                head_scan_.front = f->front;
                head_scan_.footer = f;
                return;
            }
        head_scan_ = survey_.scan(head(), head().file.size, false);
    }

    // The seal of a trim may stand after damage in the head. No digest vouches for it there, so it
    // only explains segments that are missing.
    void follow_hidden_trim()
    {
        if (std::all_of(path_.begin(), path_.end(), [](auto const& s) { return s.of != nullptr; }))
            return;
        wreck_findings found;
        error_code ec;
        auto ignore = ignore_record;
        search(path_.size() - 1, head_scan_.end.offset, &found, ignore, ec);
        has_hidden_trim_ = detail::skip_removed(path_, found.front, out_.front);
        if (has_hidden_trim_)
            path_ = detail::path_to(survey_, head_, out_.front);
    }

    void verify_path()
    {
        BOOST_ASSERT(!path_.empty() && path_.back().of == &head());
        auto verdict =
            detail::verify(survey_, path_, head_scan_, out_.front,
                           options_.verify_everything || options_.mode != recovery_mode::tail);
        if (verdict.unknown) {
            out_.error = errc::unsupported_version;
            return;
        }
        out_.chain = std::move(verdict.chain);
        damage_at_ = verdict.at;
        damage_step_ = verdict.step;
        if (damage_step_ != path_.size())
            blame(verdict.damage);
    }

    void judge_end()
    {
        BOOST_ASSERT(out_.chain.size() == path_.size());
        auto verdict = end_of_log().judge(head_, head_scan_);
        // A trim removes segments only after its seal is durable, so no earlier write is torn.
        if (has_hidden_trim_ && verdict.damage.proof == recovery_proof::none)
            verdict.damage.proof = recovery_proof::later_seal;
        damage_at_ = head_scan_.end;
        bool const clean = head_scan_.footer && head_scan_.footer->next_sequence == 0;
        // Bytes that cannot be read look like no bytes, or like a torn write.
        if (options_.mode == recovery_mode::salvage && survey_.io_error() && !clean &&
            verdict.damage.proof == recovery_proof::none) {
            error_code ec;
            auto ignore = ignore_record;
            search(path_.size() - 1, damage_at_.offset, nullptr, ignore, ec);
            if (is_end_unreadable_ || verdict.damage.reason != wal_damage::none) {
                is_end_unreadable_ = true;
                blame({wal_damage::unreadable, recovery_proof::none, verdict.damage.sequence,
                       verdict.damage.offset});
                damage_step_ = path_.size() - 1;
                return;
            }
        }
        if (verdict.damage.reason == wal_damage::none) {
            out_.report.outcome = clean ? recovery_outcome::clean : recovery_outcome::recovered;
            return;
        }
        blame(verdict.damage);
        if (verdict.damage.proof == recovery_proof::none) {
            out_.report.outcome = recovery_outcome::torn_tail;
            out_.report.bytes_lost = verdict.used_bytes;
            out_.report.tail = end_of_log().examine(verdict.damage);
        } else {
            damage_step_ = path_.size() - 1;
        }
    }

    void judge_headless()
    {
        auto const verdict = end_of_log().judge_headless();
        blame(verdict.damage);
        for (item const& i : items())
            path_.push_back({&i, i.file.sequence, i.file.size, std::nullopt});
        damage_step_ = 0;
        if (written_from(0).size() > 1)
            doubt({1, ~position{}});
        out_.front = verdict.front;
        damage_at_ = {wal_format::page_bytes, verdict.front - 1, 0};
        settle();
    }

    // What the mode makes of it.
    void settle()
    {
        BOOST_ASSERT(!out_.error && damage_step_ <= path_.size());
        auto& report = out_.report;
        auto const mode = options_.mode;
        bool const proven = damage_step_ != path_.size();
        if (!proven && report.reason != wal_damage::none && mode == recovery_mode::strict) {
            out_.error = to_error(report.reason);
            report.lost = {};
            return;
        }
        if (!proven) {
            keep_up_to(head_scan_.cut, head_scan_.end);
            return;
        }

        if (options_.drops_uncertain && mode == recovery_mode::salvage && !uncertain_.empty())
            drop_uncertain();
        wreck_findings found;
        error_code ec;
        auto ignore = ignore_record;
        search(damage_step_, damage_at_.offset, &found, ignore, ec);
        survey_.note(ec);
        found.sealed = (std::max)(found.sealed, given_);
        found.highest = (std::max)(found.highest, given_);
        position const expected = (std::max)(damage_at_.last + 1, out_.front);
        if (has_head())
            found.claim(head_scan_.durable, head().file.sequence);
        auto const noted = options_.end.durable_with(has_head() ? head().file.sequence : 0);
        auto const witness = noted > found.durable ? std::string(wal_format::lock_name)
                                                   : name_of(found.durable_sequence);
        if (mode != recovery_mode::salvage || options_.lists_noted_loss)
            found.claim(noted, options_.end.sequence);
        report.durable = found.durable;
        if (auto const claimed = (std::max)(found.durable, noted); claimed >= expected) {
            report.proof_durable = claimed;
            report.proof_segment = witness;
        }
        report.bytes_lost = found.used_bytes - (std::min)(found.used_bytes, found.intact_bytes);
        if (mode == recovery_mode::strict || mode == recovery_mode::tail) {
            report.lost = found.readable.missing_from({expected, found.durable});
            report.recovered = {out_.front, expected - 1};
            out_.error = !report.lost.empty() || found.durable >= expected
                             ? make_error_code(errc::acknowledged_data_lost)
                             : to_error(report.reason);
            if (report.reason == wal_damage::missing)
                out_.error = errc::segment_missing;
            return;
        }

        report.outcome = recovery_outcome::damaged;
        report.end_reason = report.reason;
        report.tail = tail_damage::unknown;
        if (mode == recovery_mode::salvage && has_head())
            end_of_log().judge_after_damage(head_, head_scan_, report);
        bool const in_head = has_head() && damage_step_ + 1 == path_.size() &&
                             (dropped_.empty() || out_.chain.size() == path_.size());
        if (in_head)
            keep_up_to(cut_at(found.durable), head_scan_.end);
        else
            keep_chain();
        position const known = (std::max)(found.durable, expected - 1);
        if (mode == recovery_mode::point_in_time) {
            out_.last = (std::max)(known, found.highest);
            report.lost = position_range{expected, out_.last}.empty()
                              ? std::vector<position_range>{}
                              : std::vector<position_range>{{expected, out_.last}};
            report.bytes_lost = found.used_bytes;
        } else {
            // A record counts if something written behind it vouches for it.
            rewrite_last_ = (std::max)(known, found.sealed);
            out_.last = rewrite_last_;
            report.lost = found.readable.missing_from({expected, out_.last});
            // Nothing says how many records an unreadable end had, so one position stands for them.
            if (is_end_unreadable_) {
                ++out_.last;
                detail::add_range(report.lost, {out_.last, out_.last});
                report.tail = tail_damage::unknown;
            } else if (detail::lacks_end(report)) {
                report.tail = end_of_log().after_salvage(out_.last);
            }
            salvage_ = true;
            salvage_step_ = damage_step_;
            salvage_offset_ = damage_at_.offset;
        }
        report.recovered = {out_.front, mode == recovery_mode::salvage ? out_.last : expected - 1};
        report.uncertain = {(std::max)(uncertain_.first, report.recovered.first),
                            (std::min)(uncertain_.last, report.recovered.last)};
        out_.uncertain = !report.uncertain.empty();
        if (out_.uncertain && !dropped_.empty())
            detail::add_range(report.lost, report.uncertain);
        if (in_chain(path_[damage_step_].sequence))
            out_.damaged = path_[damage_step_].sequence;
        for (std::size_t i = damage_step_; i != path_.size(); ++i)
            if (path_[i].of && !in_chain(path_[i].sequence))
                out_.aside.push_back(path_[i].sequence);
        if (has_head())
            for (std::size_t i = head_ + 1; i != items().size(); ++i)
                if (items()[i].damage != wal_damage::none || !survey_.is_blank(items()[i]))
                    out_.aside.push_back(items()[i].file.sequence);
        collect_leftovers();
    }

    // The link that says where `step` ends is unreadable. `next` has it, or is null.
    void end_before_lost_link(detail::path_step& step, item const* next, std::uint64_t sequence)
    {
        auto const bound =
            detail::lost_link<Source>(*source_, survey_, unpacker_).bound(*step.of, next, sequence);
        step.limit = bound.limit;
        given_ = (std::max)(given_, bound.given);
        doubt(bound.uncertain);
    }

    // In a damaged log, a newer segment than the head may have lost its link.
    void end_head()
    {
        auto const newer = written_from(head_ + 1);
        if (newer.empty())
            return;
        if (newer.size() > 1)
            doubt({head().link->last + 1, ~position{}});
        auto& step = path_.back();
        end_before_lost_link(step, newer.front(), newer.front()->file.sequence);
        if (step.limit >= head_scan_.end.offset)
            return;
        head_scan_ = survey_.scan(head(), step.limit, false);
        if (damage_step_ + 1 == path_.size())
            damage_at_ = head_scan_.end;
    }

    // The segments from that index on, without the spare ones.
    detail::fifo<item const*> written_from(std::size_t first)
    {
        detail::fifo<item const*> out;
        for (auto i = first; i != items().size(); ++i)
            if (!survey_.is_blank(items()[i]))
                out.push_back(&items()[i]);
        return out;
    }

    void doubt(position_range r)
    {
        if (uncertain_.empty())
            uncertain_ = r;
        else if (!r.empty())
            uncertain_ = {(std::min)(uncertain_.first, r.first),
                          (std::max)(uncertain_.last, r.last)};
    }

    // Moves the damage back to the first segment that has uncertain records, so that none stays.
    void drop_uncertain()
    {
        dropped_ = uncertain_;
        given_ = (std::max)(given_, damage_at_.last);
        auto kept = out_.chain.begin();
        while (kept != out_.chain.end() && kept->positions.last < dropped_.first)
            ++kept;
        if (kept == out_.chain.end())
            return;
        damage_step_ = static_cast<std::size_t>(kept - out_.chain.begin());
        damage_at_ = {wal_format::page_bytes, kept->link.last, kept->link.digest};
        out_.chain.erase(kept, out_.chain.end());
    }

    // In the damaged newest segment, the last group that is durable for certain.
    mark cut_at(position durable) const
    {
        if (durable == head_scan_.end.last)
            return head_scan_.filled;
        return durable > head_scan_.end.last ? head_scan_.end : head_scan_.cut;
    }

    // Keeps the newest segment up to `cut`, and has the rest up to `end` written again.
    void keep_up_to(mark const& cut, mark const& end)
    {
        BOOST_ASSERT(has_head() && !out_.chain.empty());
        auto& newest = out_.chain.back();
        auto const end_newest_at = [&newest](mark const& m) {
            newest.positions.last = m.last;
            newest.used_bytes = m.offset;
            newest.digest = m.digest;
        };
        end_newest_at(end); // The chain may still have records that end_head() has cut off.
        out_.readable = out_.chain;
        end_newest_at(cut);
        out_.proven = cut;
        rewrite_begin_ = cut.offset;
        rewrite_end_ = end.offset;
        rewrite_last_ = out_.last = end.last;
        auto const reason = out_.report.outcome == recovery_outcome::clean
                                ? wal_format::link_reason::opened
                                : wal_format::link_reason::recovered;
        if (cut.offset <= wal_format::page_bytes) {
            // Not even its link is proven: all of it is written again, and its link continues.
            out_.next_link = newest.link;
            out_.next_link.reason = reason;
            out_.chain.pop_back();
        } else {
            out_.next_link = {newest.header.sequence, newest.used_bytes, cut.last, cut.digest,
                              reason};
        }
        if (out_.report.outcome != recovery_outcome::damaged) {
            out_.report.durable = (std::max)(cut.last, head_scan_.durable);
            out_.report.recovered = {out_.front, end.last};
            collect_leftovers();
        }
        drop_trimmed();
    }

    // Keeps the chain as far as it was verified, before a damage in an older segment.
    void keep_chain()
    {
        if (!out_.chain.empty() && out_.chain.back().used_bytes <= wal_format::page_bytes)
            out_.chain.pop_back();
        out_.last = damage_at_.last;
        out_.next_link.last = damage_at_.last;
        out_.next_link.reason = wal_format::link_reason::recovered;
        if (!out_.chain.empty()) {
            auto const& newest = out_.chain.back();
            out_.next_link.sequence = newest.header.sequence;
            out_.next_link.used_bytes = newest.used_bytes;
            out_.next_link.digest = newest.digest;
            out_.proven = {newest.used_bytes, newest.positions.last, newest.digest};
        }
        out_.readable = out_.chain;
        drop_trimmed();
    }

    void settle_without_chain(position expected)
    {
        auto& report = out_.report;
        report.recovered = {expected, expected - 1};
        if (options_.mode == recovery_mode::strict || options_.mode == recovery_mode::tail) {
            out_.error = errc::segment_missing;
            return;
        }
        report.outcome = recovery_outcome::damaged;
        report.end_reason = report.reason;
        report.tail = tail_damage::unknown;
        out_.next_link.reason = wal_format::link_reason::recovered;
        if (!options_.lists_noted_loss || options_.end.durable < expected)
            return;
        out_.last = report.durable = options_.end.durable;
        report.lost = {{expected, out_.last}};
        if (options_.mode == recovery_mode::salvage)
            report.recovered.last = out_.last;
    }

    void drop_trimmed()
    {
        std::erase_if(out_.chain, [&](chain_segment const& c) {
            return c.positions.last < out_.front && c.header.sequence != out_.next_link.sequence;
        });
    }

    bool in_chain(std::uint64_t sequence) const
    {
        return std::any_of(out_.chain.begin(), out_.chain.end(),
                           [&](chain_segment const& c) { return c.header.sequence == sequence; });
    }

    void collect_leftovers()
    {
        BOOST_ASSERT(!out_.error && out_.obsolete.empty());
        for (item const& i : items()) {
            auto const sequence = i.file.sequence;
            if (!in_chain(sequence) &&
                std::find(out_.aside.begin(), out_.aside.end(), sequence) == out_.aside.end())
                out_.obsolete.push_back(sequence);
        }
    }

    // Searches from a place of the path to its end, and what is newer than the path.
    template <class F>
    void search(std::size_t from_step, std::uint64_t from_offset, wreck_findings* findings, F& f,
                error_code& ec, position_range wanted = {0, ~position{}})
    {
        BOOST_ASSERT(from_step < path_.size());
        wreck_findings own;
        wreck_findings& found = findings ? *findings : own;
        ec = {};
        auto look = [&](item const& i, std::uint64_t offset, std::uint64_t end) {
            if (i.damage != wal_damage::none && !i.guessed)
                found.used_bytes += i.blank ? 0 : i.file.size;
            else
                search_wreck(*source_, i.header,
                             std::max<std::uint64_t>(offset, wal_format::page_bytes),
                             (std::min)(end, survey_.data_end(i.file, offset)), unpacker_, found, ec, f);
            survey_.note(ec);
            is_end_unreadable_ |= ec && found.is_end_unreadable && has_head() &&
                                  i.file.sequence >= head().file.sequence;
            if (options_.mode == recovery_mode::salvage)
                ec = {};
        };
        for (std::size_t i = from_step; i != path_.size() && !ec; ++i) {
            if (path_[i].next)
                found.claim(path_[i].next->last, i + 1 != path_.size() ? path_[i + 1].sequence : 0);
            if ((path_[i].next && path_[i].next->last < wanted.first) ||
                (i != 0 && path_[i - 1].next && path_[i - 1].next->last >= wanted.last))
                continue;
            if (path_[i].of)
                look(*path_[i].of, i == from_step ? from_offset : 0, path_[i].limit);
        }
        if (has_head())
            for (std::size_t i = head_ + 1; i != items().size() && !ec; ++i)
                look(items()[i], 0, items()[i].file.size);
    }

    void blame(detail::log_damage const& damage)
    {
        out_.report.reason = damage.reason;
        out_.report.segment = name_of(damage.sequence);
        out_.report.offset = damage.offset;
        out_.report.proof = damage.proof;
    }

    static void ignore_record(position, std::span<std::byte const>) {}

    static constexpr std::size_t npos = segment_survey<Source>::npos;

    Source* source_;
    segment_survey<Source> survey_;
    recovery_options options_;
    group_unpacker unpacker_;
    recovered_log out_;
    std::size_t head_ = npos;
    segment_scan head_scan_;
    std::vector<detail::path_step> path_;
    std::size_t damage_step_ = 0; ///< path_.size() while there is no proven damage.
    mark damage_at_;
    position_range uncertain_; ///< Of all segments before a lost link; see segment_bound.
    position given_ = 0;       ///< Likewise.
    position_range dropped_;   ///< See recovery_options::drops_uncertain.
    std::uint64_t rewrite_begin_ = 0;
    std::uint64_t rewrite_end_ = 0;
    position rewrite_last_ = 0;
    bool salvage_ = false;
    bool is_end_unreadable_ = false; ///< A search of the newest segments has met an error.
    bool has_hidden_trim_ = false;   ///< Only frames after the damage explain a missing segment.
    std::size_t salvage_step_ = 0;
    std::uint64_t salvage_offset_ = 0;
    std::uint64_t written_ms_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

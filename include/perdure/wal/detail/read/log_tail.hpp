// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_LOG_TAIL_HPP
#define PERDURE_WAL_DETAIL_READ_LOG_TAIL_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/read/earlier_damage.hpp>
#include <perdure/wal/detail/read/follower_errors.hpp>
#include <perdure/wal/detail/read/head_scan.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/read/place_match.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A segment with its link, and no positions yet. Nothing if it is unused, or its beginning is damaged.
template <segment_source Source>
std::optional<chain_segment> read_beginning(Source& source, std::uint64_t sequence, error_code& ec)
{
    std::array<std::byte, wal_format::page_bytes + 1024> bytes{};
    source.read(sequence, 0, bytes, ec);
    if (ec)
        return std::nullopt;
    bool is_damaged = false;
    error_code bad;
    auto const header = wal_format::decode_header(bytes, is_damaged, bad, sequence);
    if (bad == errc::unsupported_version)
        ec = bad;
    segment_scanner scanner(header);
    if (bad || header.sequence != sequence ||
        scanner.next(std::span(bytes).subspan(wal_format::page_bytes), true) !=
            segment_scanner::status::group ||
        !scanner.group().link)
        return std::nullopt;
    auto const link = *scanner.group().link;
    return chain_segment{
        header, link, {link.last + 1, link.last}, wal_format::page_bytes, link.digest};
}

inline void end_at(chain_segment& s, log_mark const& end) noexcept
{
    s.positions.last = end.last;
    s.used_bytes = end.offset;
    s.digest = end.digest;
}

/* The blocking half of a basic_log_tailer. It reads a log's files, and takes no lock.
 *
 * As in a recovery, the newest segment with a link decides what the log consists of: its link, and
 * those before, say how much of each older segment counts. A head_scan says that for the newest one.
 * A log_reader then reads this chain. Where it has caught up, it takes the groups from that scan.
 *
 * If a new segment links to a place before the last passed record, that record is found again, or the
 * truncation is reported. No file stays open between two calls, so trims free their space.
 *
 * Invariants (check_invariants), after each read that has found records:
 *   1. they are proven durable, unless tail_records::written is chosen;
 *   2. they continue the position at which the read began, and the place is that of the last one;
 *   3. they are of the log that was read before, and of its newest chain.
 */
class log_tail {
public:
    /// Without `from`, it begins with the oldest segment.
    log_tail(std::string directory, log_packing packing, std::string type,
             std::optional<position> from, tail_records records = tail_records::durable)
        : directory_(std::move(directory)),
          packing_(std::move(packing)),
          type_(std::move(type)),
          records_(records)
    {
        if (from)
            resume_at(*from);
    }

    /// Reads the next records, and returns whether there are any. With `is_thorough`, it also lists
    /// the directory, because a writer's notes in the lock file are optional.
    template <class Files>
    bool advance(Files& files, bool is_thorough, error_code& ec)
    {
        has_records_ = false;
        // The directory changes while it is read, so a fault counts only if fresh looks repeat it.
        for (int attempt = 0; attempt != 8; ++attempt) {
            ec = {};
            read(files, is_thorough || attempt != 0, ec);
            PERDURE_COSTLY_ASSERT(ec || !has_records_ || check_invariants() == 0);
            if (!ec)
                return has_records_;
            is_outdated_ = true;
            reader_ = log_reader({}, next_position(), packing_);
        }
        is_refused_ = ec == errc::wrong_log;
        ec = explain(ec);
        return false;
    }

    /// Calls `f(position, bytes, group_view const&)` for the records that advance() has read.
    template <class F>
    void visit(F&& f) const
    {
        if (has_records_)
            reader_.visit_groups([&](position p, std::span<std::byte const> bytes, auto const& g) {
                if (p >= first_new_)
                    f(p, bytes, g);
            });
    }
    /// The place after a record of visit().
    reader_place place_after(position p, std::span<std::byte const> bytes,
                             group_view const& g) const
    {
        auto const& segment = reader_.segment();
        // Places are stored in the clear, and a checksum would reveal a short record.
        bool const is_secret = segment.encryption != wal_format::encryption_kind::none;
        auto const checksum = is_secret ? 0 : std::uint64_t{1} << 32 | crc32c(bytes);
        return {p, segment.log, {segment.sequence, segment.salt, g.seal.durable, checksum}};
    }
    /// After the last record that was read.
    reader_place place() const
    {
        return {place_.last, log_.value_or(wal_format::log_id()), place_.history};
    }
    /// The place before the oldest record in the files; the default if there is no log yet.
    template <class Files>
    reader_place oldest_place(Files& files, error_code& ec) const
    {
        log_tail other(directory_, packing_, type_, std::nullopt);
        other.advance(files, true, ec);
        return {other.first_ - 1, other.place().log};
    }

    /// The number of groups that advance() has read.
    std::size_t groups() const noexcept { return has_records_ ? reader_.groups().size() : 0; }
    /// Whether advance() has read all that was proven when it last looked.
    bool is_at_end() const noexcept
    {
        return head_ && head_->is_at_end() && next_position() > head_->proven().last;
    }
    /// After an advance() without an error: whether the log has the place, and has proven it durable.
    bool is_place_confirmed() const noexcept
    {
        return head_ && place_.last <= head_->proven().last;
    }
    /// Lets advance() read eight times as much. A slow consumer would commit too seldom with that.
    void set_large_reads(bool on) noexcept { piece_bytes_ = (on ? 8 : 1) * head_scan::usual_piece; }

    std::string const& directory() const noexcept { return directory_; }
    log_packing const& packing() const noexcept { return packing_; }
    position next_position() const noexcept { return reader_.next_position(); }
    position first_position() const noexcept { return first_; }
    position cut_at() const noexcept { return cut_at_; }

    void resume_at(position p)
    {
        reader_ = log_reader({}, p, packing_);
        // Another truncation may cut deeper before any new record is passed.
        auto const head = std::exchange(cut_found_in_, 0);
        passed_ =
            head != 0 && p == cut_at_ + 1 ? passed_record{cut_at_, {}, head} : passed_record();
        place_ = {p - 1};
        if (std::exchange(is_refused_, false))
            log_.reset();
        has_records_ = is_resumed_ = false;
        has_start_ = is_outdated_ = true;
    }
    /// Sets place() until the first read, which begins with the oldest record that it finds.
    void expect(reader_place const& oldest)
    {
        place_ = oldest;
        log_ = oldest.log;
    }
    /// The next reads compare the place with the log.
    void resume_after(reader_place const& place)
    {
        resume_at(place.last + 1);
        place_ = place;
        if (place.log != wal_format::log_id())
            log_ = place.log;
        is_resumed_ = place.history.segment != 0;
        if (is_resumed_)
            passed_ = {place.last, std::nullopt, place.history.segment};
        if (is_resumed_ && place.history.checksum != 0)
            passed_.checksum = static_cast<std::uint32_t>(place.history.checksum);
    }

private:
    /// The last record that was passed.
    struct passed_record {
        position at = 0; ///< 0: none.
        std::optional<std::uint32_t> checksum;
        std::uint64_t head = 0; ///< The record is part of the log that ends with this segment.
    };

    template <class Files>
    void read(Files& files, bool is_thorough, error_code& ec)
    {
        // The writer notes its facts afterwards, so the note is read first.
        auto const notes = log_lock<Files>::peek(files, directory_);
        directory_source<Files> source(files, directory_);
        source.follow(notes.end.sequence);
        is_outdated_ = is_outdated_ || !head_ || head_->has_successor() ||
                       notes.end.sequence != noted_ || (notes.log && notes.log != log_);
        noted_ = notes.end.sequence;
        if (is_outdated_ || is_thorough) {
            source.list(ec);
            is_outdated_ = is_outdated_ || source.segments() != listed_;
        }
        if (!ec && is_outdated_)
            survey(source, ec);
        if (ec || !head_)
            return;
        is_outdated_ = false;

        if (!needs_scan_ && pass(source, ec))
            return;
        if (!ec)
            head_->scan(source, next_position(), notes.log == log_ ? notes.end : end_note(),
                        is_thorough, ec, piece_bytes_);
        if (!ec)
            follow_scan(source, ec);
        if (!ec && !pass(source, ec, head_->proven_groups()) && !ec && head_->is_at_end())
            ec = judge_end(notes);
    }

    // Finds the chain from the next position, or from the last passed record, to the newest segment.
    template <class Source>
    void survey(Source& source, error_code& ec)
    {
        listed_ = source.segments();
        std::vector<chain_segment> chain;
        for (auto s = listed_.rbegin(); s != listed_.rend() && chain.empty() && !ec; ++s)
            if (auto const found = beginning_of(source, s->sequence, ec))
                chain.push_back(*found);
        if (!ec && chain.empty() && log_)
            ec = errc::segment_missing;
        if (ec || chain.empty())
            return;
        log_ = chain.back().header.log;
        for (auto link = chain.back().link; needs_segment_before(link); link = chain.back().link) {
            if (std::ranges::find(listed_, link.sequence, &stored_segment::sequence) ==
                listed_.end())
                break;
            auto found = beginning_of(source, link.sequence, ec);
            if (!found && !ec && has_start_ && link.last >= next_position())
                ec = errc::acknowledged_data_lost;
            if (ec)
                return;
            if (!found)
                break;
            end_at(*found, {link.used_bytes, link.last, link.digest});
            chain.push_back(*found);
        }
        std::ranges::reverse(chain);
        first_ = chain.front().link.last + 1;
        if (!has_start_)
            resume_at(first_);
        chain_ = std::move(chain);
        if (!head_ || head_->header() != chain_.back().header)
            head_.emplace(chain_.back().header, chain_.back().link, records_);
        needs_scan_ = true;
        auto const match = is_resumed_ ? match_place(place_, chain_) : place_match();
        ec = match.error;
        if (ec == errc::log_truncated) {
            cut_at_ = match.common;
            cut_found_in_ = head_->header().sequence;
        } else if (!ec && next_position() < first_) {
            ec = errc::position_out_of_range;
        }
    }

    bool needs_segment_before(wal_format::link const& link) const noexcept
    {
        return link.sequence != 0 && (!has_start_ || link.last >= next_position() ||
                                      (is_resumed_ && link.sequence >= place_.history.segment) ||
                                      (passed_.at != 0 && link.sequence > passed_.head));
    }

    // Of a segment without a beginning, judge_end() decides whether it is unused or damaged.
    template <class Source>
    std::optional<chain_segment> beginning_of(Source& source, std::uint64_t sequence,
                                              error_code& ec)
    {
        auto found = read_beginning(source, sequence, ec);
        if (!found)
            return found;
        auto const& header = found->header;
        is_another_log_ = log_ && header.log != *log_;
        if (is_another_log_)
            ec = errc::wrong_log;
        else if (!type_.empty() && !header.type().empty() && header.type() != type_)
            ec = errc::wrong_type;
        else
            ec = group_unpacker(packing_).check(header);
        return found;
    }

    // Gives the reader what the scan has proven.
    template <class Source>
    void follow_scan(Source& source, error_code& ec)
    {
        end_at(chain_.back(), head_->proven());
        if (passed_.at != 0 && passed_.head != head_->header().sequence)
            find_passed_record(source, ec);
        if (ec)
            return;
        passed_.head = head_->header().sequence;
        needs_scan_ = false;
        if (!reader_.extend(chain_))
            reader_ = log_reader(chain_, next_position(), packing_);
    }

    // An opening writes the last records again, and a truncation does so up to its cut.
    template <class Source>
    void find_passed_record(Source& source, error_code& ec)
    {
        position common = passed_.at, kept_max = passed_.at;
        for (auto const& s : chain_) {
            if (s.header.sequence <= passed_.head || s.link.last >= passed_.at)
                continue;
            common = (std::min)(common, s.link.last);
            kept_max = (std::min)(kept_max, s.positions.last);
        }
        position kept = common;
        bool is_same = true;
        log_reader again(chain_, common + 1, packing_);
        while (kept < kept_max && again.next_position() == kept + 1 && again.advance(source, ec))
            again.visit([&](position p, std::span<std::byte const> record) {
                if (p != kept + 1 || p > kept_max)
                    return;
                kept = p;
                is_same =
                    p != passed_.at || !passed_.checksum || crc32c(record) == passed_.checksum;
            });
        if (ec || (kept == passed_.at && is_same))
            return;
        cut_at_ = is_same ? kept : common;
        cut_found_in_ = head_->header().sequence;
        ec = errc::log_truncated;
    }

    template <class Source>
    bool pass(Source& source, error_code& ec, std::span<group_view const> scanned = {})
    {
        first_new_ = next_position();
        reader_.set_window(2 * piece_bytes_);
        has_records_ = reader_.take(scanned) && reader_.has_records();
        reader_.seek(source);
        while (!has_records_ && earlier_damage::advance(reader_, source, ec))
            has_records_ = reader_.has_records();
        if (!has_records_)
            return false;
        std::span<std::byte const> last;
        group_view const* group = nullptr;
        visit([&](position p, std::span<std::byte const> record, group_view const& g) {
            passed_.at = p;
            last = record;
            group = &g;
        });
        BOOST_ASSERT(group);
        passed_.checksum = crc32c(last);
        place_ = place_after(passed_.at, last, *group);
        is_resumed_ = false;
        return true;
    }

    // Everything that can be read was read. Should there be more?
    error_code judge_end(lock_notes const& notes) const
    {
        auto const head = head_->header().sequence;
        if (notes.log == log_ &&
            (notes.end.sequence > head ||
             (!notes.end.is_copied && notes.end.durable_with(head) > head_->last())))
            return errc::acknowledged_data_lost;
        return next_position() > head_->last() + 1 ? errc::position_out_of_range : error_code();
    }

    error_code explain(error_code const& ec) const
    {
        if (ec == errc::wrong_log)
            return replaced_error(directory_, place_.last, is_another_log_);
        if (ec == errc::log_truncated)
            return truncated_error(directory_, cut_at_, passed_.at);
        if (ec == errc::position_out_of_range && next_position() < first_)
            return trimmed_error(directory_, next_position(), first_);
        if (ec == errc::position_out_of_range)
            return beyond_end_error(directory_, next_position(), head_->last() + 1);
        if (ec == errc::acknowledged_data_lost)
            return explained(ec, '\'' + directory_ + "': the log cannot be read from position " +
                                     std::to_string(next_position()) + " on");
        return explained(ec, '\'' + directory_ + '\'');
    }

    // The number of the first invariant that does not hold, 0 if all do.
    int check_invariants() const
    {
        if (place_.last > chain_.back().positions.last || place_.last > head_->proven().last)
            return 1;
        if (place_.last < first_new_ || place_.last >= next_position() || place_.last != passed_.at)
            return 2;
        return place_.log == log_ && passed_.head == chain_.back().header.sequence ? 0 : 3;
    }

    std::string directory_;
    log_packing packing_;
    std::string type_;
    tail_records records_;
    std::optional<wal_format::log_id> log_;

    std::vector<stored_segment> listed_; // At the last survey, as the next two.
    std::vector<chain_segment> chain_;
    position first_ = 1;
    std::uint64_t noted_ = 0; // The segment that the lock file has named last.
    std::optional<head_scan> head_;
    bool is_outdated_ = true; // The next read needs a survey.
    bool needs_scan_ = true;  // The reader has not got the chain of the last survey yet.

    log_reader reader_{{}, 1};
    std::size_t piece_bytes_ = head_scan::usual_piece;
    bool has_start_ = false;
    bool has_records_ = false;
    position first_new_ = 1;
    passed_record passed_;
    reader_place place_;
    bool is_resumed_ = false; // The place is from an earlier reader, and no record has followed it.
    bool is_refused_ = false; // The last read has failed with wrong_log.
    bool is_another_log_ = false;
    position cut_at_ = 0;
    std::uint64_t cut_found_in_ = 0; // The newest segment then; 0 after resume_at().
};

} // namespace perdure::detail

#endif

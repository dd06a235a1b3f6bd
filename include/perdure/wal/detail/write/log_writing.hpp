// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_WRITING_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_WRITING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/recover/segment_frames.hpp>
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The group that is being written.
struct group_in_flight {
    group_builder group;
    bool sync = false;
    std::uint64_t digest = 0;
    position claimed = 0; ///< As durable, in the seal.
    position front = 1;
    position first = 1;
    position last = 0;
    std::uint32_t records = 0;
    std::uint64_t size = 0; ///< Of all that is written to the segment.
    std::uint64_t wants = 0; ///< How much space it needs that was not taken before.
    std::size_t trims = 0;  ///< How many trims it will have done.
    std::optional<chain_segment> next; ///< If the segment is full, or ends early.
    bool ends_early = false;           ///< The group would have fitted into the one before.
    std::uint64_t now_ms = 0;          ///< The time in its seal.
};

/** What of a log is written, what of that is on disk, and what the next group does to both. No input or
 *  output, and no lock: the owner has one.
 *
 *      [plan_beginning() --> a job --> begin()]
 *      plan() --> a job --> take_back() --> [enter_next(), if it changed the segment] --> accept()
 *
 * Invariants (check_invariants):
 *   1. proven <= durable <= written, once there is a segment to write to;
 *   2. the durable end is at the durable position, within the segment in use;
 *   3. the segment in use ends at the written position;
 *   4. a segment without its link is empty;
 *   5. each group follows the one before, and each segment links to the end of the one before.
 */
class log_writing {
public:
    explicit log_writing(wal_options const& options) : options_(&options) {}

    /// The log was read, and nothing is written yet. The chain may be empty.
    void read(opened_log const& log)
    {
        log_ = log.log;
        chain_ = log.chain;
    }
    /// The log was opened.
    void open(opened_log& log)
    {
        BOOST_ASSERT(written_ == 0);
        log_ = log.log;
        sequence_max_ = log.sequence_max;
        go_on_with(std::move(log.chain));
        lacks_ = log.lacks;
        if (lacks_ != 0) {
            durable_ = log.proven.last;
            durable_end_ = log.proven;
        }
    }
    /// It has got the segment for which there was no space when it was opened.
    void begin(std::vector<chain_segment> chain)
    {
        BOOST_ASSERT(!is_begun() && !chain.empty());
        BOOST_ASSERT(chain.back().positions.last == written_);
        lacks_ = 0;
        sequence_max_ = chain.back().header.sequence;
        go_on_with(std::move(chain));
    }
    /// The log is another one from now on: all of it is on disk.
    void go_on_with(std::vector<chain_segment> chain)
    {
        BOOST_ASSERT(!chain.empty());
        chain_ = std::move(chain);
        digest_ = chain_.back().digest;
        written_ = chain_.back().positions.last;
        proven_ = chain_.back().link.last;
        linked_ = true;
        mark_durable(written_);
    }

    // -- queries

    wal_format::log_id const& id() const noexcept { return log_; }
    group_in_flight& in_flight() noexcept { return in_flight_; }
    group_in_flight const& in_flight() const noexcept { return in_flight_; }
    std::vector<chain_segment> const& chain() const noexcept { return chain_; }
    chain_segment const& active() const noexcept { return chain_.back(); }
    wal_format::segment_header const& next_header() const noexcept { return next_header_; }
    /// Whether the segment in use has its link, or anything.
    bool is_linked() const noexcept { return linked_; }
    /// Whether that link is durable. Until then the segment before it must stay.
    bool is_linked_durably() const noexcept { return durable_end_.offset > wal_format::page_bytes; }
    /// Whether there is a segment to write to.
    bool is_begun() const noexcept { return lacks_ == 0; }
    position written() const noexcept { return written_; }
    position durable() const noexcept { return durable_; }
    /// In the segment in use.
    log_mark const& durable_end() const noexcept { return durable_end_; }
    /// What the last durable seal says is durable.
    position proven() const noexcept { return proven_; }
    wal_counters const& counters() const noexcept { return counters_; }

    /// What is on disk of the log, from the segment with `from` on.
    std::vector<chain_segment> durable_chain(position from) const
    {
        auto first = chain_.begin();
        while (first != chain_.end() && first->positions.last < from)
            ++first;
        std::vector<chain_segment> out(first, chain_.end());
        if (!out.empty()) {
            auto& newest = out.back();
            newest.positions.last = (std::min)(newest.positions.last, durable_end_.last);
            newest.used_bytes = durable_end_.offset;
            newest.digest = durable_end_.digest;
        }
        return out;
    }

    /// Of the segment in use.
    footer_bytes footer(std::uint64_t next_sequence, position front, std::uint64_t now_ms) const
    {
        return footer_of(chain_.back(), durable_, next_sequence, front, now_ms);
    }

    // -- a group

    /// What is to be done before in_flight().group can be planned, unless is_begun().
    group_plan plan_beginning(position front, std::uint64_t now_ms)
    {
        BOOST_ASSERT(!is_begun());
        BOOST_ASSERT(in_flight_.group.first() == written_ + 1);
        in_flight_.ends_early = false;
        in_flight_.next.reset();
        in_flight_.first = in_flight_.group.first();
        in_flight_.wants = lacks_;
        group_plan j;
        j.begins = true;
        j.seal.front = in_flight_.front = front;
        j.seal.now_ms = now_ms;
        j.group = std::move(in_flight_.group);
        return j;
    }

    /** What is to be written of in_flight().group: in a new segment if the one in use is full.
     *
     *  `front`: the first position that is wanted; the next segment must have been named.
     *  `ends_segment`: a segment with positions ends even if it is not full.
     */
    group_plan plan(position front, std::uint64_t now_ms, bool ends_segment)
    {
        BOOST_ASSERT(is_begun());
        BOOST_ASSERT(in_flight_.group.first() == written_ + 1);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        chain_segment& active = chain_.back();
        in_flight_.first = in_flight_.group.first();
        in_flight_.last = in_flight_.group.last();
        in_flight_.records = in_flight_.group.records();
        in_flight_.front = front;
        in_flight_.claimed = durable_;
        in_flight_.next.reset();
        std::uint64_t digest = digest_;
        std::uint64_t const size = in_flight_.group.size() + group_builder::seal_size +
                                   (options_->packing.empty() ? 0 : group_packer::overhead_max);
        group_plan j;
        j.at = j.used = active.used_bytes;
        j.sync = in_flight_.sync;
        bool const is_full = in_flight_.records != 0 && active.used_bytes + size + j.footer.size() >
                                                         active.header.allocated_bytes;
        bool const rotate = linked_ && !active.positions.empty() && (is_full || ends_segment);
        in_flight_.ends_early = rotate && !is_full;
        in_flight_.now_ms = now_ms;
        in_flight_.wants = rotate ? next_header_.allocated_bytes : size;
        j.synced = durable_end_;
        j.written = {active.used_bytes, active.positions.last, active.digest};
        if (rotate) {
            j.next = next_header_;
            j.footer = footer(next_header_.sequence, front, now_ms);
            j.at = wal_format::page_bytes;
            begin_next({active.header.sequence, active.used_bytes, active.positions.last,
                        active.digest, wal_format::link_reason::rotated},
                       now_ms);
            in_flight_.claimed = active.positions.last; // The segment before is synced first.
        }
        if (rotate || !linked_) {
            chain_segment const& fresh = rotate ? *in_flight_.next : active;
            j.link.begin(fresh.header, fresh.link.last + 1);
            j.link.add_link(fresh.link);
            digest = j.link.finish(fresh.link.digest, fresh.link.last, front, now_ms);
        }
        in_flight_.size = j.link.size();
        j.seal = {rotate ? next_header_ : active.header, digest, in_flight_.claimed, front, now_ms,
                  !options_->packing.empty()};
        j.group = std::move(in_flight_.group);
        return j;
    }

    /// The group is back from its job: takes it out of `r`.
    void take_back(write_result& r)
    {
        in_flight_.group = std::move(r.group);
        in_flight_.digest = r.digest;
        in_flight_.size += r.size;
    }

    /// A segment was begun: see group_in_flight::next.
    void enter_next()
    {
        BOOST_ASSERT(in_flight_.next);
        BOOST_ASSERT(in_flight_.next->link.last == chain_.back().positions.last);
        BOOST_ASSERT(in_flight_.next->link.last >= durable_);
        chain_.push_back(*in_flight_.next);
        linked_ = false;
        digest_ = chain_.back().digest;
        ++counters_.segments;
        mark_durable((std::max)(durable_, chain_.back().link.last));
    }

    /// Whether the group that is back follows the log's end, and was synced if it had to be.
    bool may_accept(bool synced) const noexcept
    {
        return in_flight_.first == written_ + 1 && in_flight_.last == written_ + in_flight_.records &&
               (synced || !in_flight_.sync);
    }

    /// The group was written.
    void accept(bool synced)
    {
        BOOST_ASSERT(in_flight_.claimed <= written_);
        chain_segment& active = chain_.back();
        active.used_bytes += in_flight_.size;
        if (in_flight_.last != active.positions.last && options_->retention.age_max.count() != 0)
            active.written_ms = (std::max)(active.written_ms, in_flight_.now_ms);
        active.positions.last = in_flight_.last;
        active.digest = digest_ = in_flight_.digest;
        linked_ = true;
        written_ = in_flight_.last;
        counters_.records += in_flight_.records;
        counters_.groups += 1;
        counters_.bytes += in_flight_.size;
        if (synced) {
            ++counters_.syncs;
            mark_durable(written_);
            proven_ = (std::max)(proven_, in_flight_.claimed);
        }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    // -- segments

    /// Names the segment that follows the one in use, to be made. The records from `front` on are kept.
    void name_next(position front, bool is_busy, std::uint64_t salt, std::uint64_t now_ms,
                   std::uint64_t bytes_max = any_segment_size)
    {
        kept_records const kept(chain_, front);
        auto const before = (std::max)(active().header.allocated_bytes, is_busy ? kept.bytes : 0);
        next_header_ = header_of_next(active().header.sequence, salt, now_ms, before,
                                      (std::min)(segment_limit(options_->retention, kept, is_busy), bytes_max));
    }
    /// Names a segment of that size in place of the next one.
    void shrink_next(std::uint64_t bytes, std::uint64_t salt, std::uint64_t now_ms)
    {
        BOOST_ASSERT(bytes < next_header_.allocated_bytes);
        next_header_ = header_of_next(active().header.sequence, salt, now_ms, 0);
        next_header_.allocated_bytes = bytes;
    }
    /// The header of a segment that follows `after`, in which `used` bytes count.
    wal_format::segment_header header_of_next(std::uint64_t after, std::uint64_t salt,
                                              std::uint64_t now_ms, std::uint64_t used,
                                              std::uint64_t bytes_max = any_segment_size)
    {
        auto place = place_after(chain_.back().header, ++sequence_max_, salt, used);
        place.after = after;
        place.bytes_max = bytes_max;
        return header_for(*options_, log_, now_ms, place);
    }

    /// Forgets the first `n` segments.
    void drop_front(std::ptrdiff_t n)
    {
        BOOST_ASSERT(n >= 0 && static_cast<std::size_t>(n) < chain_.size());
        chain_.erase(chain_.begin(), chain_.begin() + n);
    }
    void count_segment() noexcept { ++counters_.segments; }

private:
    // The number of the first invariant that does not hold between two groups, 0 if all do.
    int check_invariants() const
    {
        if (proven_ > durable_ || durable_ > written_)
            return 1;
        if (durable_end_.last != durable_ || durable_end_.offset > active().used_bytes)
            return 2;
        if (active().positions.last != written_ || active().digest != digest_)
            return 3;
        return linked_ || active().used_bytes == wal_format::page_bytes ? 0 : 4;
    }

    // The segment that was named follows with this link.
    void begin_next(wal_format::link const& link, std::uint64_t now_ms)
    {
        in_flight_.next = chain_segment{next_header_,
                                     link,
                                     {link.last + 1, link.last},
                                     wal_format::page_bytes,
                                     link.digest,
                                     now_ms};
    }

    void mark_durable(position p)
    {
        BOOST_ASSERT(p <= written_);
        durable_ = p;
        auto const& newest = chain_.back();
        if (newest.positions.last <= p)
            durable_end_ = {newest.used_bytes, newest.positions.last, newest.digest};
    }

    wal_options const* options_;
    wal_format::log_id log_;
    std::vector<chain_segment> chain_; // The last one takes the appends.
    wal_format::segment_header next_header_;
    std::uint64_t sequence_max_ = 0;
    std::uint64_t lacks_ = 0; // See opened_log.
    std::uint64_t digest_ = 0;
    bool linked_ = true; // The link of the segment in use was written.
    log_mark durable_end_; // In the segment in use.
    position written_ = 0;
    position durable_ = 0;
    position proven_ = 0;
    group_in_flight in_flight_;
    wal_counters counters_;
};

} // namespace perdure::detail

#endif

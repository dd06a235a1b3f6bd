// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_INDEX_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_STREAM_INDEX_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/* The core of a shared log. It knows which records each stream needs, and decides what is written,
 * moved and trimmed. A shared_log_runner does its I/O.
 *
 * Every record states the extent of its stream, so a stream's newest record is all that recovery
 * must believe, and the order of its batches in the log does not matter. Old batches are therefore
 * moved by appending copies, which is safe at any point of a crash.
 *
 * Lost records may have been the last ones of any stream that has no later record. Such a stream
 * skips a position, so that its member finds a gap at the end of its log. All later records of the
 * stream state that extent, so the gap outlives the damage. From time to time all streams get a
 * mark, which keeps earlier losses from casting doubt on them.
 *
 * A removal frees the stream's records at once, because a full disk has no space for its mark. The
 * log is trimmed from the front, so a crash leaves nothing of the stream, or its newest records.
 * These state its extent, and its member would find the rest lost.
 *
 * Invariants:
 *   1. each stream keeps its newest record, until it is removed;
 *   2. until then, a record is given up only once its copy, or the trim that frees it, is on disk;
 *   3. the live bytes are the sum of all extents.
 *
 * Source: the rewrite of TiKV's raft-engine. This one moves records, not whole streams.
 */
class stream_index {
public:
    /// A needed record of the log.
    struct extent {
        position at;          ///< In the shared log.
        position end;         ///< In the stream: after its last record. 0 for a mark.
        std::uint64_t offset; ///< The bytes that the log had before it.
        std::uint32_t size;
        std::uint32_t count; ///< Of the stream's records.
    };
    struct stream {
        // As of the last record that was submitted.
        std::string group;
        position first = 1, next = 1;
        bool has_damaged_tail = false, is_removed = false;
        std::size_t in_flight = 0;
        // As of the last record on disk.
        position stored_first = 1;
        std::deque<extent> extents; ///< In the order of the log.
        std::uint64_t bytes = 0;    ///< Of the extents.
        std::uint64_t changes = 0;  ///< It grows when records are moved or trimmed.
    };
    /// Records of a member that have reached the disk. Empty for marks and copies.
    struct stored_append {
        stream_id stream;
        position at;
        std::size_t count;
        std::uint64_t bytes;
    };

    explicit stream_index(std::uint64_t segment_bytes) : slack_(2 * segment_bytes) {}

    std::map<stream_id, stream> const& streams() const noexcept { return streams_; }
    /// Null if there is no such stream.
    stream const* find(stream_id id) const
    {
        auto const at = streams_.find(id);
        return at == streams_.end() ? nullptr : &at->second;
    }
    /// The bytes that were read and written so far.
    std::uint64_t bytes() const noexcept { return bytes_; }
    /// The dead bytes that the log may hold in any case.
    std::uint64_t slack() const noexcept { return slack_; }
    void set_segment_bytes(std::uint64_t bytes) noexcept { slack_ = 2 * bytes; }
    std::uint64_t live_bytes() const noexcept { return live_bytes_; }

    // -- reading. Each is linear in the stream's records, or sorts them.

    /// The stream's appends that end after `from`, in the order of the stream.
    static std::vector<extent> appends_from(stream const& s, position from)
    {
        std::vector<extent> found;
        for (auto const& e : s.extents)
            if (e.end > from)
                found.push_back(e);
        if (!std::ranges::is_sorted(found, {}, &extent::end)) // Some were moved.
            std::ranges::sort(found, {}, &extent::end);
        return found;
    }
    static std::uint64_t bytes_from(stream const& s, position from)
    {
        std::uint64_t bytes = 0;
        for (auto const& e : s.extents)
            bytes += e.end > from ? e.size : 0;
        return bytes;
    }
    /// The stream's positions that have no record.
    static std::vector<position_range> lost(stream const& s)
    {
        std::vector<position_range> gaps;
        auto first = s.first;
        for (auto const& e : appends_from(s, first)) {
            if (first < e.end - e.count)
                gaps.push_back({first, e.end - e.count - 1});
            first = e.end;
        }
        if (first < s.next)
            gaps.push_back({first, s.next - 1});
        return gaps;
    }

    // -- opening

    /// @param damaged_tail  A damaged tail was last dropped at this position. 0: never.
    void begin_recovery(position first, position damaged_tail)
    {
        next_ = first;
        damaged_tail_ = damaged_tail;
    }
    /// Takes the records of the log in their order.
    void recover(position at, stream_batch batch, std::size_t size)
    {
        skip_to(at);
        batch.has_damaged_tail =
            damaged_tail_ != 0 && (batch.has_damaged_tail || at < damaged_tail_);
        submit(batch, size);
        on_stored();
    }
    void end_recovery(position next)
    {
        skip_to(next);
        for (auto& [id, s] : streams_)
            if (s.extents.back().at < last_lost_)
                ++s.next;
        unmarked_bytes_ = 0;
    }

    // -- records to write. Their text views the index, or the argument.

    /// Restates a stream.
    stream_batch mark(stream_id id) const
    {
        auto const& s = streams_.at(id);
        return {.has_damaged_tail = s.has_damaged_tail,
                .stream = id,
                .first = s.first,
                .next = s.next,
                .group = s.group};
    }
    stream_batch append(stream_id id, std::size_t count, std::string_view group) const
    {
        auto batch = mark(id);
        batch.at = batch.next;
        batch.count = static_cast<std::uint32_t>(count);
        batch.next += count;
        batch.group = group;
        return batch;
    }
    /// The copy of the log's record at `at`. Nothing if no stream needs it.
    std::optional<stream_batch> copy(position at, stream_batch const& original) const
    {
        auto const* const s = find(original.stream);
        if (!s || s->is_removed || locate(*s, at) == s->extents.end() ||
            (!original.is_mark() && original.end() <= s->first))
            return std::nullopt;
        auto batch = mark(original.stream);
        batch.at = original.at;
        batch.count = original.count;
        batch.records = original.records;
        batch.replaces = at;
        return batch;
    }

    // -- writing

    /// The log has accepted this record, which has `size` bytes.
    void submit(stream_batch batch, std::size_t size)
    {
        auto& s = streams_[batch.stream];
        if (s.group != batch.group)
            s.group = batch.group;
        s.first = batch.first;
        s.next = batch.next;
        s.has_damaged_tail = batch.has_damaged_tail;
        s.is_removed = batch.is_removed;
        ++s.in_flight;
        if (batch.is_removed)
            drop_superseded(s, batch);
        size = wal_format::frame_bytes + wal_format::padded(size);
        if (batch.replaces != 0)
            moving_bytes_ += size;
        else if (!batch.is_mark())
            unmarked_bytes_ += size;
        batch.group = {};
        batch.records = {};
        in_flight_.push_back({batch, size});
    }
    /// The oldest record in flight is on disk, at next().
    stored_append on_stored()
    {
        auto const [batch, size] = in_flight_.front();
        in_flight_.pop_front();
        auto& s = streams_.at(batch.stream);
        --s.in_flight;
        if (batch.replaces != 0)
            moving_bytes_ -= size;
        drop_superseded(s, batch);
        if (batch.is_removed) {
            streams_.erase(batch.stream);
        } else {
            s.extents.push_back(
                {next_, batch.end(), bytes_, static_cast<std::uint32_t>(size), batch.count});
            s.bytes += size;
            live_bytes_ += size;
        }
        ++next_;
        bytes_ += size;
        return {batch.stream, batch.at, batch.replaces == 0 ? batch.count : 0, size};
    }
    /// The log has sealed a group of records.
    void on_sealed() noexcept { bytes_ += wal_format::frame_bytes + wal_format::seal_bytes; }
    /// The position in the log of the oldest record in flight.
    position next() const noexcept { return next_; }
    std::size_t in_flight() const noexcept { return in_flight_.size(); }

    /// Whether all streams must get a mark now. Marks take about a 32nd of the log at most.
    bool take_marks_due(bool closes)
    {
        auto const interval = (std::max<std::uint64_t>)(slack_ / 32, streams_.size() * 32 * 100);
        if (unmarked_bytes_ < (closes ? 1 : interval))
            return false;
        unmarked_bytes_ = 0;
        return true;
    }

    // -- freeing space

    /// The first position of the log that a stream needs.
    position first_needed() { return oldest().at; }

    /// The part of the log whose needed records must be moved now. Empty unless more than half of
    /// the log is dead, so that all moves together write less than the members do.
    position_range to_move()
    {
        if (moving_bytes_ != 0 || bytes_ - oldest().offset <= 2 * live_bytes_ + slack_)
            return {};
        auto const limit = bytes_ - (3 * live_bytes_ + slack_) / 2;
        position_range range{oldest().at, 0};
        for (auto const& [id, s] : streams_) {
            auto const young =
                std::partition_point(s.extents.begin(), s.extents.end(),
                                     [&](auto const& e) { return e.offset < limit; });
            if (young != s.extents.begin())
                range.last = (std::max)(range.last, young[-1].at);
        }
        return range;
    }
    /// Whether so many copies wait for the disk that no more should be made.
    bool is_congested() const noexcept
    {
        return moving_bytes_ >= (std::min)(moving_bytes_max, slack_ / 2);
    }

    /// The number of the first invariant that does not hold, or 0. Linear in the needed records.
    int check_invariants() const
    {
        std::uint64_t live = 0;
        for (auto const& [id, s] : streams_) {
            if (s.extents.empty() && s.in_flight == 0)
                return 1;
            for (auto const& e : s.extents)
                live += e.size;
        }
        return live == live_bytes_ ? 0 : 3;
    }

private:
    struct pending {
        stream_batch batch;
        std::uint64_t size;
    };
    static constexpr std::uint64_t moving_bytes_max = 8U << 20;

    static std::deque<extent>::const_iterator locate(stream const& s, position at)
    {
        auto const found = std::partition_point(s.extents.begin(), s.extents.end(),
                                                [at](extent const& e) { return e.at < at; });
        return found != s.extents.end() && found->at == at ? found : s.extents.end();
    }

    void skip_to(position at)
    {
        if (at != next_)
            last_lost_ = at - 1;
        next_ = at;
    }

    void drop_superseded(stream& s, stream_batch const& by)
    {
        auto& all = s.extents;
        if (!all.empty() && all.back().end == 0) {
            release(s, all.back());
            all.pop_back();
        }
        if (by.replaces != 0)
            if (auto const original = locate(s, by.replaces); original != all.end()) {
                release(s, *original);
                all.erase(original);
            }
        if (by.first == s.stored_first && !by.is_removed)
            return;
        s.stored_first = by.first;
        auto const is_dead = [&](extent const& e) { return by.is_removed || e.end <= by.first; };
        for (auto const& e : all)
            if (is_dead(e))
                release(s, e);
        std::erase_if(all, is_dead);
    }

    void release(stream& s, extent const& e)
    {
        BOOST_ASSERT(live_bytes_ >= e.size);
        live_bytes_ -= e.size;
        s.bytes -= e.size;
        s.changes += e.end != 0 ? 1 : 0;
        if (oldest_ && oldest_->at == e.at)
            oldest_.reset();
    }

    /// The end of the log if no record is needed.
    extent oldest()
    {
        if (!oldest_)
            for (auto const& [id, s] : streams_)
                if (!s.extents.empty() && (!oldest_ || s.extents.front().at < oldest_->at))
                    oldest_ = s.extents.front();
        return oldest_.value_or(extent{next_, 0, bytes_, 0, 0});
    }

    std::uint64_t slack_;
    std::map<stream_id, stream> streams_;
    fifo<pending> in_flight_;
    std::optional<extent> oldest_; ///< Nothing if it must be searched.
    position next_ = 1;
    std::uint64_t bytes_ = 0, live_bytes_ = 0;
    std::uint64_t moving_bytes_ = 0;   ///< Of the copies in flight.
    std::uint64_t unmarked_bytes_ = 0; ///< Appended since all streams got a mark.

    position damaged_tail_ = 0, last_lost_ = 0; // Of the recovery.
};

} // namespace perdure::detail

#endif

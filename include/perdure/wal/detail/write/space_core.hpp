// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_SPACE_CORE_HPP
#define PERDURE_WAL_DETAIL_WRITE_SPACE_CORE_HPP

#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/detail/recover/segment_sizes.hpp>
#include <perdure/wal/detail/write/saved_snapshots.hpp>
#include <perdure/wal/options.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>

namespace perdure::detail {

/// The facts about a group that found no space.
struct shortage_facts {
    bool has_freed = false;  ///< The job has removed segments, or the next job can.
    bool lacks_next = false; ///< The next segment did not fit.
    std::uint64_t next_bytes = 0;
    std::optional<std::uint64_t> next_max{}; ///< Set if only the volume_share has refused it.
    std::size_t segments = 1;
    bool ends_early = false;    ///< The group would fit into the segment in use.
    bool seal_may_free = false; ///< A seal ahead of the group would let trimmed segments go.
    bool may_count = false;     ///< The group may be whole on the disk.
};

/// A log's answers to a shortage, in the order of preference.
enum class space_answer : std::uint8_t {
    retry,      ///< Write the group again, perhaps into the segment in use.
    shrink,     ///< The same, with a next segment of space_core::smaller_size().
    seal_first, ///< Write a seal alone, remove the trimmed segments, and then write the group.
    refuse,     ///< Fail the group's appends with no_space. The log stays usable.
    wait,       ///< Try again after a pause.
    fail,       ///< The group can neither be refused nor wait, so the log fails.
};

constexpr bool writes_at_once(space_answer answer) noexcept
{
    return answer == space_answer::retry || answer == space_answer::shrink ||
           answer == space_answer::seal_first;
}

/** Decides what a log does on a full disk. No input or output, clock or lock.
 *
 * Invariants:
 *   1. a group that may be whole on the disk is never refused, because it could come back;
 *   2. the log fails only if it may not wait any more;
 *   3. the last space is used only during a shortage.
 */
class space_core {
public:
    explicit space_core(wal_options const& options) : options_(&options) {}

    // -- the owner's wishes

    /// The owner needs a snapshot before it can trim. So a smaller segment leaves the remaining
    /// space to that, unless the log has only one segment, which no trim can remove.
    void keep_last_space() noexcept { keeps_last_space_ = true; }
    /// Allows the smallest segment in any case, until the present shortage ends.
    void use_last_space() noexcept { uses_last_space_ = cause_.failed(); }
    /// See log_engine::share_volume.
    void share_volume(std::optional<saved_snapshots> const& saved) noexcept { saved_ = saved; }
    /// The log closes, or its owner is in a hurry.
    void stop_waiting() noexcept { may_wait_ = false; }

    // -- queries

    bool may_wait() const noexcept { return may_wait_; }
    /// Whether the group in flight waits for space.
    bool is_waiting() const noexcept { return is_waiting_; }
    /// Why the last write found no space, until one like it succeeds.
    error_code const& cause() const noexcept { return cause_; }
    /// How many bytes that write needed.
    std::uint64_t lacked() const noexcept { return lacked_; }
    /// Whether a shortage has lately kept the segment in use from ending early.
    bool keeps_segment(time_point now) const noexcept { return now < keeps_segment_until_; }
    /// After the answer `shrink`: the size for the next segment.
    std::uint64_t smaller_size() const noexcept { return smaller_size_; }
    std::uint64_t segment_max() const noexcept
    {
        return saved_ ? saved_->segment_max : any_segment_size;
    }
    /// Limits the segment after `chain`, unless the log may fill the volume or the user has chosen the size.
    std::optional<volume_share> share(std::span<chain_segment const> chain,
                                      std::uint64_t waiting) const noexcept
    {
        if (!saved_ || !has_default_segments(*options_))
            return std::nullopt;
        volume_share out{chain.back().header.allocated_bytes, saved_->bytes, waiting, true,
                         uses_last_space_ ? 0 : saved_->reserve};
        for (auto const& s : chain.first(chain.size() - 1)) {
            bool const is_recent = s.positions.last >= saved_->next;
            (is_recent ? out.recent : out.others) += s.used_bytes;
            out.is_one_segment = out.is_one_segment && !is_recent;
        }
        return out;
    }

    // -- a group

    space_answer answer(shortage_facts const& facts, time_point now)
    {
        BOOST_ASSERT(!uses_last_space_ || cause_);
        may_count_ = may_count_ || facts.may_count;
        if (facts.has_freed)
            return space_answer::retry;
        if (shrinks(facts))
            return space_answer::shrink;
        if (facts.ends_early) {
            keeps_segment_until_ = after(now, std::chrono::seconds(10));
            return space_answer::retry;
        }
        if (facts.seal_may_free)
            return space_answer::seal_first;
        if (may_count_ || (may_wait_ && options_->waits_for_space))
            return answer_without_refusal();
        return space_answer::refuse;
    }
    /// Replaces `refuse` if an append to memory has already got one of the group's positions.
    space_answer answer_without_refusal() const noexcept
    {
        return may_wait_ ? space_answer::wait : space_answer::fail;
    }

    /// The group was refused, or waits. Returns whether that is news for the log's owner.
    bool not_written(space_answer answer, error_code const& cause, std::uint64_t bytes,
                     bool has_records)
    {
        BOOST_ASSERT(answer == space_answer::wait ? may_wait_
                                                  : answer == space_answer::refuse && !may_count_);
        bool const waits = answer == space_answer::wait;
        if (std::exchange(is_waiting_, waits) && waits)
            return false;
        lacks_space_for_records_ = lacks_space_for_records_ || has_records;
        lack(cause, bytes);
        return true;
    }
    /// Begins a shortage. An opening calls it if it found no space for its segment.
    void lack(error_code const& cause, std::uint64_t bytes)
    {
        BOOST_ASSERT(cause);
        cause_ = cause;
        lacked_ = bytes;
    }
    /// A write has succeeded. A seal alone may fit where records do not.
    void written(bool has_records) noexcept
    {
        if (!has_records && lacks_space_for_records_)
            return;
        cause_ = {};
        lacks_space_for_records_ = uses_last_space_ = false;
    }
    /// The group in flight was written, or the log has ended.
    void end_group() noexcept { is_waiting_ = may_count_ = false; }

private:
    bool shrinks(shortage_facts const& facts)
    {
        if (facts.next_max) { // A margin, because the free space changes before the next try.
            auto const pages = *facts.next_max / 4 * 3 / wal_format::page_bytes;
            smaller_size_ = (std::max)(pages * wal_format::page_bytes, segment_bytes_min);
            return *facts.next_max != 0;
        }
        // A size that the user chose may never fit, so the last space takes the smallest one.
        smaller_size_ = uses_last_space_ ? segment_bytes_min : segment_size(*options_, 0);
        return facts.lacks_next && facts.next_bytes > smaller_size_ &&
               (uses_last_space_ || !keeps_last_space_ || facts.segments == 1);
    }

    wal_options const* options_;
    error_code cause_;
    std::uint64_t lacked_ = 0;
    std::uint64_t smaller_size_ = 0;
    std::optional<saved_snapshots> saved_;
    time_point keeps_segment_until_ = (time_point::min)();
    bool lacks_space_for_records_ = false;
    bool keeps_last_space_ = false;
    bool uses_last_space_ = false;
    bool may_wait_ = true;
    bool is_waiting_ = false;
    bool may_count_ = false; ///< After any attempt at the group in flight.
};

} // namespace perdure::detail

#endif

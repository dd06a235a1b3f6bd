// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_RECORD_CACHE_HPP
#define PERDURE_STANDBY_DETAIL_RECORD_CACHE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/standby/detail/record_batch.hpp>
#include <perdure/wal/position.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/* A primary's newest records, from their proposal until its standbys have got them.
 *
 * The records lie in blocks, in the form that a message has. So a block, and not a record, is the
 * unit of allocating, sending and evicting.
 *
 * Invariants:
 *   1. the logged records have consecutive positions;
 *   2. a logged block is at least half full, and only the last proposed block may be empty.
 */
class record_cache {
public:
    /// Copies a record that has no position yet.
    void propose(std::span<std::byte const> record)
    {
        auto const size = record_batch::size_of(record.size());
        if (proposed_.empty() || proposed_.back().capacity - proposed_.back().size < size)
            begin_block(size);
        auto& b = proposed_.back();
        auto* const to = b.bytes.get() + b.size;
        store_little(to, static_cast<std::uint32_t>(record.size()));
        std::copy(record.begin(), record.end(), to + sizeof(std::uint32_t));
        b.size += size;
        ++b.count;
    }

    /// Gives the oldest `count` proposed records their positions.
    void on_logged(position first, std::size_t count)
    {
        BOOST_ASSERT(logged_.empty() || first == next());
        for (auto const end = first + count; first != end; first = next()) {
            auto& b = logged_.emplace_back(take(static_cast<std::size_t>(end - first)));
            b.first = first;
            memory_ += b.memory();
        }
    }
    /// Drops the oldest `count` proposed records.
    void on_failed(std::size_t count)
    {
        while (count != 0)
            count -= take(count).count;
    }

    /// The position after the last logged record; 0 if it has none.
    position next() const noexcept { return logged_.empty() ? 0 : logged_.back().next(); }
    bool has(position at) const noexcept { return at < next() && at >= logged_.front().first; }

    /// The records from `first` on, up to the block in which they reach `bytes`.
    record_batch read(position first, std::size_t bytes) const
    {
        BOOST_ASSERT(has(first));
        auto const from = std::partition_point(logged_.begin(), logged_.end(),
                                               [&](block const& b) { return b.next() <= first; });
        auto const skipped = static_cast<std::size_t>(first - from->first);
        auto const head = from->records().subspan(from->offset_of(skipped));
        auto size = head.size();
        auto to = from + 1;
        for (; to != logged_.end() && size < bytes; ++to)
            size += to->size;
        record_batch batch(first, size);
        batch.add_encoded(head, from->count - skipped);
        for (auto b = from + 1; b != to; ++b)
            batch.add_encoded(b->records(), b->count);
        return batch;
    }

    /// Drops the logged blocks before `wanted`, and more while they take more than `memory_max`.
    void evict(position wanted, std::size_t memory_max) noexcept
    {
        for (; !logged_.empty() && (logged_.front().next() <= wanted || memory_ > memory_max);
             logged_.pop_front())
            memory_ -= logged_.front().memory();
    }

private:
    static constexpr std::size_t block_bytes = std::size_t{32} << 10;

    struct block {
        explicit block(std::size_t room)
            : bytes(std::make_unique_for_overwrite<std::byte[]>(room)), capacity(room)
        {
        }

        position next() const noexcept { return first + count; }
        std::size_t memory() const noexcept { return sizeof(block) + capacity; }
        std::span<std::byte const> records() const noexcept { return {bytes.get(), size}; }
        std::size_t offset_of(std::size_t record) const noexcept
        {
            if (record == count)
                return size;
            std::size_t offset = 0;
            for (; record != 0; --record)
                offset += record_batch::size_of(load_little<std::uint32_t>(bytes.get() + offset));
            return offset;
        }

        std::unique_ptr<std::byte[]> bytes;
        std::size_t capacity;
        std::size_t size = 0, count = 0;
        position first = 0; ///< Once it is logged.
    };

    void begin_block(std::size_t needed)
    {
        if (!proposed_.empty() && proposed_.back().count == 0)
            proposed_.pop_back();
        proposed_.emplace_back((std::max)(needed, block_bytes));
    }

    /// Removes the oldest proposed records: at least one, and at most `count`.
    block take(std::size_t count)
    {
        BOOST_ASSERT(count != 0 && !proposed_.empty() && proposed_.front().count != 0);
        auto& oldest = proposed_.front();
        if (count >= oldest.count && oldest.size >= oldest.capacity / 2) {
            auto whole = std::move(oldest);
            proposed_.pop_front();
            return whole;
        }
        // A few records must not keep a whole block, which the next ones can use instead.
        count = (std::min)(count, oldest.count);
        block head(oldest.offset_of(count));
        head.size = head.capacity;
        head.count = count;
        auto* const bytes = oldest.bytes.get();
        std::copy(bytes, bytes + head.size, head.bytes.get());
        std::copy(bytes + head.size, bytes + oldest.size, bytes);
        oldest.size -= head.size;
        oldest.count -= count;
        if (oldest.count == 0 && proposed_.size() != 1)
            proposed_.pop_front();
        return head;
    }

    std::deque<block> proposed_, logged_;
    std::size_t memory_ = 0; ///< Of the logged blocks.
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_STORE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_ENTRY_STORE_HPP

#include <perdure/detail/entry_memory.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/consensus/byte_arena.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/* The entries of a log in memory, as a sequence that begins at 0.
 *
 * They are kept encoded, one after the other, so a batch of them is one or a few spans. The store
 * counts the entries in each block itself: a shared_ptr for each would cost atomic operations.
 *
 * Invariant: a block is held as long as an entry lies in it, and no longer.
 */
class entry_store {
public:
    std::size_t size() const noexcept { return size_; }
    /// The bytes of all commands and configurations, without their headers.
    std::size_t bytes() const noexcept { return bytes_; }
    /// The memory that limits count.
    std::size_t memory() const noexcept
    {
        static_assert(sizeof(slot) + entry_overhead <= memory_per_entry);
        return static_cast<std::size_t>(memory_of_entries(size(), bytes_));
    }
    /// How many of the first entries must go, but at most `most`, to bring memory() down to `limit`.
    std::size_t surplus(std::size_t limit, std::size_t most) const noexcept
    {
        std::size_t count = 0;
        auto left = bytes_;
        for (auto s = slots_.begin();
             count != most && memory_of_entries(size() - count, left) > limit; ++s, ++count)
            left -= s->is_lost() ? 0 : s->size - entry_overhead;
        return count;
    }

    /// Valid until that entry is removed or replaced.
    encoded_entry operator[](std::size_t i) const { return slots_[i].entry; }
    log_entry decoded(std::size_t i) const
    {
        auto const& s = slots_[i];
        return s.is_lost() ? log_entry{.kind = entry_kind::lost}
                           : s.entry.decoded(share(s, s.size));
    }

    /// At most `count` entries. They end before a lost one, or once they have `size` bytes.
    entry_batch batch(std::size_t first, std::size_t count, std::size_t size) const
    {
        entry_batch b;
        if (count == 0)
            return b;
        BOOST_ASSERT(first + count <= slots_.size());
        auto next = slots_.begin() + static_cast<std::ptrdiff_t>(first);
        while (b.count != count && b.bytes < size && !next->is_lost()) {
            auto const& begin = *next;
            std::size_t part = 0;
            do {
                part += next->size;
                ++next;
            } while (++b.count != count && b.bytes + part < size && next->block == begin.block &&
                     next->data() == begin.data() + part && !next->is_lost());
            b.parts.push_back(share(begin, part));
            b.bytes += part;
        }
        return b;
    }

    void push_back(log_entry const& e) { push_slot(encode(e)); }
    /// Copies whole encoded entries, many at a time.
    void append(std::span<std::byte const> all)
    {
        while (!all.empty()) {
            auto const size_at = [&](std::size_t at) {
                return encoded_entry(&all[at]).encoded().size();
            };
            auto size = size_at(0);
            while (size != all.size() && size + size_at(size) <= copied_at_once)
                size += size_at(size);
            auto* const to = allocate(size);
            std::memcpy(to, all.data(), size);
            for (std::size_t at = 0; at != size; at += size_at(at))
                push_slot(slot_at(to + at, size_at(at)));
            all = all.subspan(size);
        }
    }
    void replace(std::size_t i, log_entry const& e)
    {
        auto const s = encode(e);
        retain(s);
        release(std::exchange(slots_[i], s));
    }

    void push_back_lost()
    {
        slots_.emplace_back();
        ++size_;
    }
    void push_front_lost(std::size_t count)
    {
        for (std::size_t i = 0; i < count; ++i)
            slots_.emplace_front();
        size_ += count;
    }
    void mark_lost(std::size_t i) { release(std::exchange(slots_[i], slot())); }

    void pop_front()
    {
        release(slots_.front());
        slots_.pop_front();
        --size_;
    }
    void pop_back()
    {
        release(slots_.back());
        slots_.pop_back();
        --size_;
    }
    void clear()
    {
        slots_.clear();
        blocks_.clear();
        size_ = bytes_ = 0;
    }

    /// See byte_arena::shrink.
    void shrink(bool is_idle) { arena_.shrink(is_idle); }
    std::size_t spare_memory() const noexcept { return arena_.spare(); }

private:
    // It repeats the entry's size, so that a batch or a removal need not touch the cold entry.
    struct slot {
        encoded_entry entry;
        std::uint32_t size = 0;  // with its header; 0 if it is lost
        std::uint32_t block = 0; // counts the blocks, and may wrap around

        bool is_lost() const noexcept { return size == 0; }
        std::byte const* data() const noexcept { return entry.data(); }
    };
    struct block {
        std::shared_ptr<std::byte const> memory;
        std::size_t entries = 0;
    };

    // Long copies are faster, and short ones leave less of a block unused.
    static constexpr std::size_t copied_at_once = std::size_t{32} << 10;

    /// Room in the last block.
    std::byte* allocate(std::size_t size)
    {
        return arena_.allocate(size, [&](std::shared_ptr<std::byte> const& memory, std::byte* to) {
            if (blocks_.empty() || blocks_.back().memory != memory) {
                blocks_.push_back({memory});
                ++last_block_;
            }
            return to;
        });
    }
    slot slot_at(std::byte const* entry, std::size_t size) const noexcept
    {
        BOOST_ASSERT(size <= UINT32_MAX); // The format has no larger entries.
        return {encoded_entry(entry), static_cast<std::uint32_t>(size), last_block_};
    }
    slot encode(log_entry const& e)
    {
        auto const size = entry_overhead + e.bytes.size();
        auto* const to = allocate(size);
        unchecked_writer out{to};
        encode_entry(e, out);
        return slot_at(to, size);
    }
    void push_slot(slot s)
    {
        slots_.emplace_back() = s;
        ++size_;
        retain(s);
    }

    /// Precondition: `s` was added last.
    void retain(slot const& s) noexcept
    {
        ++blocks_.back().entries;
        bytes_ += s.size - entry_overhead;
    }
    void release(slot const& s) noexcept
    {
        if (s.is_lost())
            return;
        bytes_ -= s.size - entry_overhead;
        auto& b = blocks_[index_of(s)];
        if (--b.entries != 0)
            return;
        b.memory = nullptr;
        while (!blocks_.empty() && blocks_.front().entries == 0)
            blocks_.pop_front();
        for (; !blocks_.empty() && blocks_.back().entries == 0; --last_block_)
            blocks_.pop_back();
    }

    std::size_t index_of(slot const& s) const noexcept
    {
        std::uint32_t const later = last_block_ - s.block;
        BOOST_ASSERT(later < blocks_.size());
        return blocks_.size() - 1 - later;
    }
    shared_bytes share(slot const& first, std::size_t size) const
    {
        return shared_bytes_access::own({blocks_[index_of(first)].memory, first.data()}, size);
    }

    byte_arena arena_;
    std::deque<slot> slots_;
    std::deque<block> blocks_;
    std::uint32_t last_block_ = 0;
    std::size_t size_ = 0; // A deque computes its size slowly.
    std::size_t bytes_ = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_BYTE_ARENA_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_BYTE_ARENA_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/prefetch.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstring>
#include <memory>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Memory for copies that end in about the order in which they began, such as the entries of a log.
 *
 * Consecutive copies share a block, which lives as long as one of them does. A block is at most an
 * eighth of the arena, or 4 KiB, and a copy that would take more than an eighth of a block gets its
 * own. So little memory is unused, in a small arena as in a large one.
 *
 * A busy arena reuses its free blocks. A snapshot frees most of a log at once. The allocator would
 * return that memory to the system, and page faults would then cost more than the copying.
 *
 * The copies may outlive the arena, and may end on any thread.
 */
class byte_arena {
public:
    byte_arena() = default;
    /// Begins empty, because two arenas must not fill one block.
    byte_arena(byte_arena const&) noexcept {}
    byte_arena(byte_arena&& other) noexcept { swap(other); }
    byte_arena& operator=(byte_arena other) noexcept
    {
        swap(other);
        return *this;
    }
    ~byte_arena() = default;

    /// Returns `use(block, at)`. The `size` bytes at `at` last as long as a copy of `block` does.
    template <class Use>
    auto allocate(std::size_t size, Use const& use)
    {
        demand_ += size;
        if (size > room_.size() && !begin_block(size)) {
            auto const own = blocks::take(blocks_, size);
            return use(own, own.get());
        }
        prefetch(size);
        return use(current_, std::exchange(room_, room_.subspan(size)).data());
    }

    shared_bytes copy(std::span<std::byte const> bytes)
    {
        if (bytes.empty())
            return {};
        return allocate(bytes.size(), [&](std::shared_ptr<std::byte> const& block, std::byte* to) {
            std::memcpy(to, bytes.data(), bytes.size());
            return shared_bytes_access::own({block, to}, bytes.size());
        });
    }

    /// Call it at regular intervals. Frees the spare blocks that the recent demand does not justify:
    /// all of them after some hundreds of calls without a copy, or at once if `is_idle`.
    void shrink(bool is_idle = false)
    {
        demand_ = is_idle ? 0 : demand_ / 64 * 63;
        if (demand_ < block_bytes_min && current_.use_count() == 1) {
            current_ = nullptr;
            room_ = {};
        }
        if (blocks_)
            blocks_->keep_spare(demand_ < block_bytes_min ? 0 : 2 * demand_);
    }

    /// The bytes that shrink(true) would free. It takes no lock.
    std::size_t spare() const noexcept
    {
        return (blocks_ ? blocks_->spare() : 0) + (current_.use_count() == 1 ? current_bytes_ : 0);
    }
    /// The bytes of all blocks, in use or spare.
    std::size_t memory() const { return blocks_ ? blocks_->total() : 0; }

private:
    static constexpr std::size_t block_bytes_min = 4096, block_bytes_max = std::size_t{1} << 20;

    class blocks {
    public:
        /// A block of at least `size` bytes, which comes back when its last copy has ended.
        static std::shared_ptr<std::byte> take(std::shared_ptr<blocks> const& from,
                                               std::size_t size)
        {
            auto b = from->reuse_or_allocate(size);
            return {b.bytes.release(), [to = std::weak_ptr(from), size = b.size](std::byte* bytes) {
                        block unused{std::unique_ptr<std::byte[]>(bytes), size};
                        if (auto const all = to.lock())
                            all->give_back(std::move(unused));
                    }};
        }
        void keep_spare(std::size_t bytes)
        {
            std::lock_guard const lock(mutex_);
            free_down_to(bytes);
        }
        std::size_t spare() const noexcept { return spare_bytes_.load(std::memory_order_relaxed); }
        std::size_t total() const
        {
            std::lock_guard const lock(mutex_);
            return used_bytes_ + spare();
        }

    private:
        struct block {
            std::unique_ptr<std::byte[]> bytes;
            std::size_t size = 0;
        };

        block reuse_or_allocate(std::size_t size)
        {
            std::lock_guard const lock(mutex_);
            block b;
            if (!spare_.empty() && size <= spare_.back().size &&
                spare_.back().size <= size + size / 8) {
                b = pop();
            } else {
                free_down_to(spare() - (std::min)(spare(), size)); // No new peak.
                if (spare_.capacity() <= used_ + spare_.size())    // give_back() must not allocate.
                    spare_.reserve(2 * spare_.capacity() + 1);
                b = {std::make_unique_for_overwrite<std::byte[]>(size), size};
            }
            ++used_;
            used_bytes_ += b.size;
            return b;
        }
        void give_back(block b) noexcept
        {
            std::lock_guard const lock(mutex_);
            --used_;
            used_bytes_ -= b.size;
            spare_bytes_.store(spare() + b.size, std::memory_order_relaxed);
            spare_.push_back(std::move(b));
        }
        void free_down_to(std::size_t bytes)
        {
            while (spare() > bytes)
                pop();
        }
        block pop()
        {
            auto b = std::move(spare_.back());
            spare_.pop_back();
            spare_bytes_.store(spare() - b.size, std::memory_order_relaxed);
            return b;
        }

        mutable std::mutex mutex_;
        std::vector<block> spare_;
        std::size_t used_ = 0, used_bytes_ = 0;
        std::atomic<std::size_t> spare_bytes_ = 0; ///< It changes only under the lock.
    };

    /// Returns false if a copy of this size should get its own block.
    bool begin_block(std::size_t needed)
    {
        if (!blocks_)
            blocks_ = new_shared<blocks>();
        auto const total = blocks_->total();
        auto const size = std::clamp(std::bit_floor(total / 8), block_bytes_min, block_bytes_max);
        if (total < block_bytes_min || needed > size / 8)
            return false;
        current_ = blocks::take(blocks_, size);
        current_bytes_ = size;
        room_ = {current_.get(), size};
        return true;
    }

    // A log is larger than the cache, so small copies would mostly wait for their memory.
    void prefetch(std::size_t size) const noexcept
    {
        constexpr std::size_t distance = 1024, line = 64;
        auto const end = (std::min)(distance + (std::min)(size, distance), room_.size());
        for (auto at = distance; at < end; at += line)
            detail::prefetch_for_write(&room_[at]);
    }

    void swap(byte_arena& other) noexcept
    {
        std::swap(blocks_, other.blocks_);
        std::swap(current_, other.current_);
        std::swap(current_bytes_, other.current_bytes_);
        std::swap(room_, other.room_);
        std::swap(demand_, other.demand_);
    }

    std::shared_ptr<blocks> blocks_;
    std::shared_ptr<std::byte> current_;
    std::size_t current_bytes_ = 0;
    std::span<std::byte> room_; ///< The unused rest of `current_`.
    std::size_t demand_ = 0;    ///< The bytes copied. Each shrink() forgets a 64th.
};

} // namespace perdure::detail

#endif

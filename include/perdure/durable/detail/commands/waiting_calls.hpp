// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_WAITING_CALLS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_WAITING_CALLS_HPP

#include <perdure/detail/entry_memory.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Limits the memory of calls that wait. Each counts its bytes, and memory_per_waiting_command.
 *
 * Several shards can share one limit. A dead shard fills all that it may take, so:
 * - a quarter of the limit is reserved, in equal parts;
 * - a shard takes at most twice as much of the rest as it leaves free (a dynamic threshold). So a
 *   busy shard gets half the limit, and the next one still gets a sixth;
 * - one call of each shard may always wait, however long it is.
 *
 * Invariant: apart from those single calls, the tickets together have at most the limit.
 */
class waiting_calls : public std::enable_shared_from_this<waiting_calls> {
public:
    /// A call counts while its ticket exists. An empty one means that the call is refused.
    class ticket {
    public:
        ticket() = default;
        ticket(ticket&&) noexcept = default;
        ticket& operator=(ticket other) noexcept
        {
            std::swap(owner_, other.owner_);
            std::swap(shard_, other.shard_);
            std::swap(bytes_, other.bytes_);
            return *this;
        }
        ticket(ticket const&) = delete;
        ~ticket()
        {
            if (!owner_)
                return;
            owner_->by_shard_[shard_] -= bytes_;
            owner_->total_ -= bytes_;
            owner_->busy_shards_ -= owner_->by_shard_[shard_] == 0 ? 1U : 0U;
        }

        explicit operator bool() const noexcept { return owner_ != nullptr; }

    private:
        friend waiting_calls;

        std::shared_ptr<waiting_calls> owner_;
        std::size_t shard_ = 0, bytes_ = 0;
    };

    explicit waiting_calls(std::size_t limit) : limit_(limit) {}

    /// The number of shards only grows. Earlier tickets stay those of shard 0.
    void divide(std::size_t shards) { by_shard_.resize((std::max)(shards, by_shard_.size())); }

    ticket admit(std::size_t bytes, std::size_t shard = 0)
    {
        ticket t;
        bytes += memory_per_waiting_command;
        if (!has_room(by_shard_[shard], bytes))
            return t;
        t.owner_ = shared_from_this();
        t.shard_ = shard;
        t.bytes_ = bytes;
        busy_shards_ += by_shard_[shard] == 0 ? 1U : 0U;
        by_shard_[shard] += bytes;
        total_ += bytes;
        return t;
    }

    /// The number of shards for which a call waits.
    std::size_t busy_shards() const noexcept { return busy_shards_; }

private:
    bool has_room(std::size_t own, std::size_t bytes) const noexcept
    {
        if (own == 0)
            return true;
        if (by_shard_.size() == 1)
            return own + bytes <= limit_;
        auto const reserved = limit_ / 4;
        return own + bytes <= reserved / by_shard_.size() ||
               total_ + bytes + (own + bytes) / 2 <= limit_ - reserved;
    }

    std::size_t limit_, total_ = 0, busy_shards_ = 0;
    std::vector<std::size_t> by_shard_ = {0};
};

} // namespace perdure::detail

#endif

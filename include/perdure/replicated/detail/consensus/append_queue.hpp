// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_APPEND_QUEUE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_APPEND_QUEUE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/replica_options.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The commands that wait for a place in a leader's log, and the limits of both (etcd:
 * `MaxUncommittedEntriesSize`).
 *
 * An entry is pending until it is committed, and on the leader's own disk. One message must carry
 * all uncommitted entries after an election, so commands wait here while too many are pending. A
 * full queue drops commands, and their members send them again.
 *
 * Invariant: the pending entries and the filtered commands exceed their limits by one entry at
 * most, apart from entries that the leader has inherited.
 */
class append_queue {
public:
    /// Without this call there are no limits.
    void set_limits(replica_options const& o)
    {
        // Five members may use their whole share. adjust_limits allows messages of twice that size.
        pending_max_ = 5 * std::clamp<std::size_t>(
                               (std::max)(o.bytes_under_way, o.command_bytes_max), 1, share_max);
        queued_max_ = (std::max)(pending_max_, o.bytes_waiting_max);
    }

    bool empty() const { return queued_.empty(); }
    void push(std::vector<log_entry> commands)
    {
        if (queued_.empty())
            queued_ = std::move(commands);
        else
            queued_.insert(queued_.end(), std::make_move_iterator(commands.begin()),
                           std::make_move_iterator(commands.end()));
    }

    /// Drops the new commands that exceed the limit, or would have no effect after those in the log
    /// and the queue. Members resend their commands while nothing commits.
    void filter(log_point const& applied, replicated_log const& log)
    {
        if (filtered_ == queued_.size())
            return;
        if (!end_) {
            end_ = applied;
            for (auto i = applied.index; i++ < log.length();)
                takes_effect(log.at(i).kind(), log.at(i).from(), log.at(i).bytes());
        }
        auto const is_dropped = [this](log_entry const& e) {
            if (filtered_bytes_ >= queued_max_ || !takes_effect(e.kind, e.from, e.bytes.view()))
                return true;
            filtered_bytes_ += size_of(e);
            return false;
        };
        auto const first = queued_.begin() + static_cast<std::ptrdiff_t>(filtered_);
        queued_.erase(std::remove_if(first, queued_.end(), is_dropped), queued_.end());
        filtered_ = queued_.size();
    }
    /// The members have changed, so the next filter() judges all commands again.
    void forget_filtered()
    {
        end_.reset();
        filtered_ = filtered_bytes_ = 0;
    }

    /// Calls `append(entry)` for the oldest commands, as far as the log has room.
    /// @returns their size.
    template <class F>
    std::size_t drain(replicated_log const& log, F const& append)
    {
        std::size_t bytes = 0, count = 0;
        for (; count != queued_.size() && pending_bytes_ + bytes < pending_max_; ++count) {
            bytes += size_of(queued_[count]);
            append(queued_[count]);
        }
        queued_.erase(queued_.begin(), queued_.begin() + static_cast<std::ptrdiff_t>(count));
        if (queued_.empty())
            queued_ = std::vector<log_entry>(); // A burst may have made it large.
        filtered_ -= (std::min)(filtered_, count);
        filtered_bytes_ -= (std::min)(filtered_bytes_, bytes);
        add_pending(log.length(), bytes);
        return bytes;
    }

    /// Counts the uncommitted entries with which a leader begins.
    void inherit(replicated_log const& log)
    {
        std::size_t bytes = 0;
        for (auto i = log.chosen(); i++ < log.length();)
            bytes += log.at(i).encoded().size();
        add_pending(log.length(), bytes);
    }
    /// The entries up to `last` are no longer pending.
    void release(log_index last)
    {
        auto b = pending_.begin();
        for (; b != pending_.end() && b->last <= last; ++b)
            pending_bytes_ -= b->bytes;
        pending_.erase(pending_.begin(), b);
    }

private:
    struct batch {
        log_index last;
        std::size_t bytes;
    };
    static constexpr std::size_t share_max = 100'000'000; // No message exceeds 1 GiB.

    static std::size_t size_of(log_entry const& e) { return entry_overhead + e.bytes.size(); }

    void add_pending(log_index last, std::size_t bytes)
    {
        if (bytes != 0)
            pending_.push_back({last, bytes});
        pending_bytes_ += bytes;
    }

    // Advances end_ by an entry.
    bool takes_effect(entry_kind kind, command_source const& from, std::span<std::byte const> bytes)
    {
        if (kind == entry_kind::command)
            return end_->take(from);
        error_code ec;
        if (auto members = decode_configuration(bytes, ec); !ec)
            end_->members = std::move(members);
        return !ec;
    }

    std::vector<log_entry> queued_;
    std::size_t filtered_ = 0, filtered_bytes_ = 0; // the first commands, which filter() has kept
    std::optional<log_point> end_; // the applied point after the whole log and those commands
    std::vector<batch> pending_;
    std::size_t pending_bytes_ = 0;
    std::size_t pending_max_ = ~std::size_t(0), queued_max_ = ~std::size_t(0);
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_COMMAND_QUEUE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_COMMAND_QUEUE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/prefetch.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Pending proposals: the commands that were submitted to one member, until they are applied.
 *
 *  A command gets its number when it is first sent. After a change of leader, all commands that are
 *  not applied are sent again, in order. A command is applied only after its predecessor, so each
 *  takes effect once.
 *
 *  Invariants:
 *  1. Commands that were sent have numbers, and stay until they are applied.
 *  2. The counts of bytes are those of the commands.
 *  3. Tickets grow along the queue.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class command_queue {
public:
    /// Adds a command. @returns its ticket, higher than all before.
    std::uint64_t push(shared_bytes bytes)
    {
        bytes_ += bytes.size();
        auto& c = commands_.emplace_back();
        c.ticket = ++last_ticket_;
        c.bytes = std::move(bytes);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return last_ticket_;
    }

    /// Cancels a command. @returns false if it was already sent: its outcome is unknown, and it
    /// may still take effect.
    bool withdraw(std::uint64_t ticket)
    {
        auto const at =
            std::lower_bound(commands_.begin(), commands_.end(), ticket,
                             [](command const& c, std::uint64_t t) { return c.ticket < t; });
        if (at == commands_.end() || at->ticket != ticket)
            return false;
        at->withdrawn = true;
        if (static_cast<std::size_t>(at - commands_.begin()) < in_flight_)
            return false;
        bytes_ -= at->bytes.size();
        commands_.erase(at);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return true;
    }

    /// Marks a withdrawn command in flight as expired, so that resending it stops soon. Further
    /// commands wait until it is applied, or until drop_expired() succeeds.
    void expire(std::uint64_t ticket) { expired_ = (std::max)(expired_, ticket); }
    /// Drops the commands in flight, if one has expired and all are withdrawn.
    /// @returns whether it did. Numbers then begin at 1 again, so the caller needs a new boot.
    bool drop_expired()
    {
        auto const end = commands_.begin() + static_cast<std::ptrdiff_t>(in_flight_);
        if (!has_expired() ||
            !std::all_of(commands_.begin(), end, std::mem_fn(&command::withdrawn)))
            return false;
        commands_.erase(commands_.begin(), end);
        bytes_ -= std::exchange(in_flight_bytes_, 0);
        in_flight_ = sent_ = applied_ = 0;
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return true;
    }

    /// Makes take() resend all commands in flight.
    void rewind() { sent_ = 0; }

    /** Appends the next batch to send, of about `size` bytes, to `to`.
     *
     *  @param most, most_bytes  how many commands may be in flight; one always may.
     */
    void take(std::size_t size, std::size_t most, std::size_t most_bytes, std::uint64_t disk,
              std::uint32_t boot, std::vector<log_entry>& to)
    {
        for (std::size_t taken = 0; sent_ != commands_.size() && taken < size; ++sent_) {
            auto const& c = commands_[sent_];
            if (sent_ == in_flight_) {
                if (in_flight_ != 0 &&
                    (in_flight_ >= most || in_flight_bytes_ + c.bytes.size() > most_bytes ||
                     has_expired()))
                    return;
                ++in_flight_;
                in_flight_bytes_ += c.bytes.size();
            }
            BOOST_ASSERT(sent_ < in_flight_);
            taken += c.bytes.size() + detail::entry_overhead;
            if (to.empty())
                to.reserve((std::min)(commands_.size() - sent_, 1 + size / taken));
            auto& e = to.emplace_back();
            e.from = {.disk = disk, .number = applied_ + 1 + sent_, .boot = boot};
            e.bytes = c.bytes;
        }
    }

    /// Removes the first command, because it was applied. @returns its ticket.
    std::uint64_t applied()
    {
        BOOST_ASSERT(in_flight_ != 0);
        auto const ticket = commands_.front().ticket;
        bytes_ -= commands_.front().bytes.size();
        in_flight_bytes_ -= commands_.front().bytes.size();
        commands_.pop_front();
        if (--in_flight_ > prefetch_distance)
            detail::prefetch_for_read(&commands_[prefetch_distance]);
        sent_ -= sent_ != 0;
        ++applied_;
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return ticket;
    }
    /// The number of the last applied command.
    std::uint64_t last_applied() const { return applied_; }

    /// The size of the commands that are not applied.
    std::size_t bytes() const { return bytes_; }
    /// The number of the commands that are not applied.
    std::size_t size() const { return commands_.size(); }
    /// The number of commands in flight: sent and not applied.
    std::size_t under_way() const { return in_flight_; }
    bool empty() const { return commands_.empty(); }

    /// Withdraws the first command. Precondition: none is in flight. @returns its ticket.
    std::uint64_t drop()
    {
        BOOST_ASSERT(in_flight_ == 0 && !commands_.empty());
        auto const ticket = commands_.front().ticket;
        bytes_ -= commands_.front().bytes.size();
        commands_.pop_front();
        return ticket;
    }

private:
    struct command {
        std::uint64_t ticket = 0;
        shared_bytes bytes{};
        bool withdrawn = false;
    };

    static constexpr std::size_t prefetch_distance = 16; // A large batch has left the cache.

    bool has_expired() const { return in_flight_ != 0 && commands_.front().ticket <= expired_; }

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (sent_ > in_flight_ || in_flight_ > commands_.size())
            return 1;
        if (in_flight_bytes_ > bytes_ || (in_flight_ == 0 && in_flight_bytes_ != 0) ||
            (in_flight_ == commands_.size() && in_flight_bytes_ != bytes_))
            return 2;
        if (commands_.size() > 1 && commands_.front().ticket >= commands_.back().ticket)
            return 3;
        return 0;
    }

    // The first `in_flight_` of them have the numbers from `applied_ + 1` on.
    std::deque<command> commands_;
    std::size_t in_flight_ = 0;
    std::size_t sent_ = 0; // to the present leader
    std::size_t bytes_ = 0;
    std::size_t in_flight_bytes_ = 0;
    std::uint64_t applied_ = 0;
    std::uint64_t last_ticket_ = 0;
    std::uint64_t expired_ = 0; // the ticket of the last command that has expired
};

} // namespace perdure::detail

#endif

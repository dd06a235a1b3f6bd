// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_TRANSIT_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_TRANSIT_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/burst.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The entries that are on their way over the connection to one member.
 *
 * A connection loses nothing while it lasts, so a copy would only delay newer messages. It also
 * keeps the order of its bytes. So a message has left all queues, even those of routers, once the
 * member has responded to a heartbeat that entered the socket later.
 *
 * The class also tells a burst from a load that the link has just carried without delay.
 *
 * Safety never depends on this class, because it only postpones repetitions.
 */
class transit {
public:
    // -- outgoing

    /// The send queue has taken a sync, or another message with entries.
    /// @param end  the position of its end among the bytes of its channel
    void on_queued(message const& m, std::uint64_t end)
    {
        sent_.push_back({m.kind, m.attempt, m.first, entry_count(m), bytes_of(m), end});
        sent_bytes_ += sent_.back().bytes;
    }
    /// Whether this message, which is about to be queued, begins a burst or doubles it.
    bool swells_burst(message const& m)
    {
        auto const bytes = sent_bytes_ + bytes_of(m);
        if (!is_unusual(bytes, (std::max)(load_bytes_min, 2 * announced_)))
            return false;
        announced_ = bytes;
        return true;
    }
    /// The socket has the channel's bytes up to `end`, before heartbeat round `next` begins.
    void on_written(std::uint64_t end, std::uint64_t next)
    {
        // Other groups may share the channel.
        traffic_out_ += std::min<std::uint64_t>(end - std::exchange(written_, end), sent_bytes_);
        for (auto& s : sent_)
            if (s.end <= end && !s.proving_round)
                s.proving_round = next;
    }

    /// Whether such a message may still be on its way.
    bool carries(message_kind kind, ballot attempt) const
    {
        return std::ranges::any_of(
            sent_, [&](sent const& s) { return s.kind == kind && s.attempt == attempt; });
    }
    /// The same for an entry of the member's log.
    bool carries(log_index i, ballot attempt) const
    {
        return std::ranges::any_of(sent_, [&](sent const& s) {
            return s.kind != message_kind::submit && s.kind != message_kind::promise &&
                   s.attempt == attempt && s.first <= i && i - s.first < s.count;
        });
    }

    // -- incoming

    void on_received(message const& m, time_point now)
    {
        heard_at_ = now;
        auto const bytes = bytes_of(m);
        received_ += bytes;
        traffic_in_ += bytes + message_overhead;
    }
    /// The member announces a burst, before heartbeat round `next` begins.
    void on_burst(std::uint64_t next) { round_after_burst_ = next; }
    /// Whether no response has been prompt since then.
    bool expects_burst() const noexcept { return round_after_burst_.has_value(); }
    /// So many bytes of an incomplete message have arrived.
    void on_arriving(std::size_t bytes, time_point now)
    {
        if (std::exchange(arriving_, bytes) != bytes && bytes != 0)
            heard_at_ = now;
    }
    bool is_arriving() const noexcept { return arriving_ != 0; }

    /// The bytes in the busier direction since the last call, including parts of messages.
    std::uint64_t take_traffic()
    {
        auto const in = std::exchange(traffic_in_, 0) + arriving_;
        auto const counted = std::exchange(counted_arriving_, arriving_);
        return (std::max)(in - (std::min)(in, counted), std::exchange(traffic_out_, 0));
    }

    // -- heartbeats

    void on_heartbeat(time_point now)
    {
        prompt_intervals_ = asked_at_ ? 0 : prompt_intervals_ + 1;
        carried_ -= carried_ / 32;
        delivered_ = 0;
        if (!asked_at_) {
            asked_at_ = now;
            sent_before_asking_ = sent_bytes_;
        }
    }
    void on_response(std::uint64_t round, bool is_prompt = true)
    {
        asked_at_.reset();
        if (!is_prompt)
            prompt_intervals_ = 0;
        else if (round_after_burst_ <= round)
            round_after_burst_.reset();
        delivered_ += std::exchange(received_, 0);
        auto s = sent_.begin();
        for (; s != sent_.end() && s->proving_round && *s->proving_round <= round; ++s) {
            sent_bytes_ -= s->bytes;
            delivered_ += s->bytes;
        }
        sent_.erase(sent_.begin(), s);
        // A long message counts only at its end, so the intervals before that must be prompt too.
        if (prompt_intervals_ >= 4)
            carried_ = (std::max)(carried_, delivered_);
        announced_ = (std::min)(announced_, sent_bytes_);
        if (sent_.empty())
            sent_ = std::vector<sent>(); // A process may have many idle groups.
    }
    /// How long a response has been waiting behind entries, if the member has shown life since the
    /// last call. At the start of a load, the response itself would come after the timeout.
    std::optional<std::chrono::nanoseconds> take_wait()
    {
        auto const heard_at = std::exchange(heard_at_, std::nullopt);
        if (!asked_at_ || heard_at <= asked_at_ || !has_entries())
            return std::nullopt;
        return *heard_at - *asked_at_;
    }
    /// Whether enough entries were on their way to delay the next response.
    bool has_entries() const { return load(sent_bytes_) >= load_bytes_min; }
    /// The same, unless the link has just carried as much without delay.
    bool is_loaded() const
    {
        return round_after_burst_ || is_unusual(load(sent_bytes_), load_bytes_min);
    }
    /// Whether a heartbeat has no response yet, while a burst is on its way in either direction.
    /// Entries that left after that heartbeat cannot have caused the silence.
    /// @param announces  the member announces its bursts, so its complete messages suggest none
    bool waits_behind_burst(bool announces) const
    {
        auto const bytes =
            announces && !is_arriving() ? sent_before_asking_ : load(sent_before_asking_);
        auto const least = is_arriving() ? 1 : announced_ != 0 ? load_bytes_min : burst_bytes;
        return asked_at_ && (round_after_burst_ || is_unusual(bytes, least));
    }

private:
    /// Fewer bytes explain no wait. The link is more likely cut in one direction.
    static constexpr std::size_t load_bytes_min = std::size_t{8} << 10;
    /// About the headers of a message, of TLS and of TCP. They outweigh small entries.
    static constexpr std::size_t message_overhead = 200;

    struct sent {
        message_kind kind = message_kind::accept;
        ballot attempt{};
        log_index first = 0;
        std::size_t count = 0, bytes = 0;
        std::uint64_t end = 0;
        std::optional<std::uint64_t> proving_round{};
    };

    std::size_t load(std::size_t outgoing) const { return outgoing + received_ + arriving_; }
    bool is_unusual(std::size_t bytes, std::size_t least) const
    {
        return bytes >= least && bytes > 2 * carried_;
    }
    static std::size_t bytes_of(message const& m)
    {
        auto bytes = m.batch.bytes;
        for (auto const& e : m.entries)
            bytes += entry_overhead + e.bytes.size();
        return bytes;
    }

    std::vector<sent> sent_;
    std::size_t sent_bytes_ = 0;         ///< Of `sent_`.
    std::size_t sent_before_asking_ = 0; ///< That number at `asked_at_`.
    std::optional<time_point> asked_at_; ///< The first heartbeat since the last response.
    std::optional<time_point> heard_at_;
    std::size_t received_ = 0; ///< The bytes of entries since the last response.
    std::size_t arriving_ = 0;
    std::size_t delivered_ = 0;          ///< In both directions, in this heartbeat interval.
    std::size_t carried_ = 0;            ///< The most in a recent interval without delay.
    std::uint64_t prompt_intervals_ = 0; ///< In a row.
    std::size_t announced_ = 0; ///< The part of `sent_bytes_` that swells_burst() has seen.
    /// The first heartbeat round after an announced burst, until a response to it is prompt.
    std::optional<std::uint64_t> round_after_burst_;
    std::uint64_t written_ = 0;
    std::uint64_t traffic_in_ = 0, traffic_out_ = 0; ///< Since take_traffic().
    std::uint64_t counted_arriving_ = 0;             ///< `arriving_` at that time.
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_PEER_OUTBOX_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_PEER_OUTBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/link/detail/channel_progress.hpp>
#include <perdure/replicated/link/detail/peer_format.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/** The send queue of one connection.
 *
 *  Messages are framed into blocks, with one row of blocks for each channel. The channels take
 *  turns, one block each. If the network takes only a part of a block, that turn ends with the
 *  present frame. So on a slow link a message waits for about one frame of every other channel,
 *  besides the bytes that the network already holds.
 *
 *  Invariants:
 *  1. A frame lies within one block.
 *  2. Only bytes that wait are written, each once.
 */
class peer_outbox {
public:
    static constexpr std::size_t block_bytes = std::size_t(32) * 1024;
    using bytes = std::span<std::byte const>;

    /// Smaller messages are not worth splitting.
    static constexpr std::size_t small = 4096;

    /// @param waiting_bytes_max  for each channel
    /// @param frame_bytes        the size of the parts of a long message, from `small` to a block
    explicit peer_outbox(std::size_t waiting_bytes_max, std::size_t frame_bytes = block_bytes)
        : waiting_bytes_max_(waiting_bytes_max), frame_bytes_(frame_bytes)
    {
    }

    /// Whether a message may be put there. A channel where nothing waits takes any.
    bool has_room(std::uint8_t channel, std::size_t size) const noexcept
    {
        auto const waiting = rows_[channel].waiting;
        return waiting == 0 || waiting + size <= waiting_bytes_max_;
    }
    /// Bytes that wait, with their frames.
    std::size_t waiting() const noexcept
    {
        std::size_t sum = 0;
        for (auto const& r : rows_)
            sum += r.waiting;
        return sum;
    }

    /// The channel's position in the bytes of this connection.
    channel_progress progress(std::uint8_t channel) const noexcept
    {
        auto const& r = rows_[channel];
        return {.queued = r.written + r.waiting, .written = r.written};
    }

    void put_beat(std::uint64_t identity = 0)
    {
        std::array<std::byte, sizeof identity> payload{};
        store_little(payload.data(), identity);
        put(0, peer_format::kind::beat, {}, identity == 0 ? bytes() : bytes(payload));
    }
    /// The greeting, which comes before all frames.
    void put_greeting(peer_format::greeting const& g)
    {
        BOOST_ASSERT(waiting() == 0);
        auto const to = room(0, peer_format::greeting_bytes_max);
        added(0, encode(g, to).size());
        rows_[0].blocks.back().frame_end = rows_[0].blocks.back().end;
    }
    /// Copies the message.
    void put_message(std::uint8_t channel, bytes message)
    {
        using peer_format::kind;
        if (message.size() <= small ||
            message.size() + peer_format::frame_header <= (std::min)(left(channel), frame_bytes_))
            return put(channel, kind::message, {}, message);
        std::array<std::byte, 4> size;
        store_little(size.data(), static_cast<std::uint32_t>(message.size()));
        bytes prefix(size);
        for (auto k = kind::first; !message.empty(); k = kind::more, prefix = {}) {
            auto const available =
                (std::min)(left(channel) < small ? block_bytes : left(channel), frame_bytes_);
            auto const n =
                (std::min)(message.size(), available - peer_format::frame_header - prefix.size());
            put(channel, k, prefix, message.first(n));
            message = message.subspan(n);
        }
    }

    /// Fills `to` with the next spans to write, and returns their number. They stay valid until
    /// written(), even if messages are added.
    std::size_t gather(std::span<bytes> to)
    {
        planned_.clear();
        std::array<std::size_t, peer_format::channels> taken{};
        std::array<std::size_t, peer_format::channels> skipped{}; // Bytes of the next block.
        auto const plan = [&](std::uint8_t channel, bytes part) {
            to[planned_.size()] = part;
            planned_.push_back({channel, part.size()});
        };
        auto const take = [&](std::uint8_t channel) {
            auto const& row = rows_[channel].blocks;
            bytes part;
            while (part.empty() && taken[channel] != row.size())
                part =
                    row[taken[channel]++].unwritten().subspan(std::exchange(skipped[channel], 0));
            if (!part.empty())
                plan(channel, part);
            return !part.empty();
        };
        if (cut_) { // A frame must continue where it was cut.
            auto const& front = rows_[turn_].blocks.front();
            skipped[turn_] = front.frame_end - front.begin;
            plan(turn_, front.unwritten().first(skipped[turn_]));
        }
        auto channel = turn_;
        for (std::size_t idle = 0; planned_.size() != to.size() && idle != rows_.size();) {
            channel = static_cast<std::uint8_t>((channel + 1) % rows_.size());
            idle = take(channel) ? 0 : idle + 1;
        }
        return planned_.size();
    }

    /// Reports that `n` of the gathered bytes were written.
    void written(std::size_t n)
    {
        for (auto const& [channel, size] : planned_) {
            if (n == 0)
                return;
            auto const part = (std::min)(n, size);
            n -= part;
            auto& row = rows_[channel];
            BOOST_ASSERT(part <= row.waiting && part <= row.blocks.front().unwritten().size());
            row.waiting -= part;
            row.written += part;
            auto& front = row.blocks.front();
            front.begin += part;
            turn_ = channel;
            if (part == size)
                front.frame_end = front.begin;
            while (front.frame_end < front.begin)
                front.frame_end += peer_format::frame_size(front.bytes.get() + front.frame_end);
            cut_ = front.frame_end != front.begin;
            if (front.unwritten().empty())
                row.pop();
        }
    }

private:
    struct block {
        std::unique_ptr<std::byte[]> bytes =
            std::make_unique_for_overwrite<std::byte[]>(block_bytes);
        std::size_t begin = 0; ///< Before it, all is written.
        std::size_t end = 0;
        std::size_t frame_end = 0; ///< The first boundary between frames from `begin` on.

        std::span<std::byte const> unwritten() const { return {bytes.get() + begin, end - begin}; }
    };
    struct row {
        std::deque<block> blocks;
        std::size_t waiting = 0;
        std::uint64_t written = 0;

        void pop()
        {
            BOOST_ASSERT((blocks.size() == 1) == (waiting == 0));
            // The last block is kept for later messages.
            if (blocks.size() == 1)
                blocks.front().begin = blocks.front().end = blocks.front().frame_end = 0;
            else
                blocks.pop_front();
        }
    };
    struct part {
        std::uint8_t channel;
        std::size_t size;
    };

    /// The free bytes in the channel's last block.
    std::size_t left(std::uint8_t channel) const
    {
        auto const& blocks = rows_[channel].blocks;
        return blocks.empty() ? 0 : block_bytes - blocks.back().end;
    }
    std::span<std::byte> room(std::uint8_t channel, std::size_t size)
    {
        auto& blocks = rows_[channel].blocks;
        if (left(channel) < size)
            blocks.emplace_back();
        return {blocks.back().bytes.get() + blocks.back().end, size};
    }
    void added(std::uint8_t channel, std::size_t size)
    {
        rows_[channel].blocks.back().end += size;
        BOOST_ASSERT(rows_[channel].blocks.back().end <= block_bytes);
        rows_[channel].waiting += size;
    }
    void put(std::uint8_t channel, peer_format::kind k, bytes prefix, bytes rest)
    {
        auto const size = prefix.size() + rest.size();
        auto const to = room(channel, peer_format::frame_header + size);
        auto* const payload = to.data() + peer_format::frame_header;
        std::copy(prefix.begin(), prefix.end(), payload);
        std::copy(rest.begin(), rest.end(), payload + prefix.size());
        peer_format::put_header(to.data(), k, channel, size);
        added(channel, to.size());
    }

    std::size_t waiting_bytes_max_;
    std::size_t frame_bytes_;
    std::array<row, peer_format::channels> rows_{};
    std::vector<part> planned_; ///< The blocks being written, in order.
    std::uint8_t turn_ = 0;     ///< The channel whose turn was last.
    bool cut_ = false;          ///< One of its frames was written in part.
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_OUTBOX_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_OUTBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/link/channel_progress.hpp>
#include <perdure/replicated/detail/link/framing.hpp>
#include <perdure/replicated/detail/link/message_parts.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>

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
 *  Messages are framed into blocks, with one queue of blocks for each channel. The channels are
 *  served round-robin, one block each. If the socket accepts only a part of a block, the next
 *  channel follows after the current frame. So on a slow link a message waits for about one frame
 *  of every other channel, plus the bytes that are already in the network.
 *
 *  A long message need not be copied while the queue is empty; see write_through().
 *
 *  Invariants:
 *  1. A frame lies within one block.
 *  2. Only queued bytes are written, each once.
 */
class peer_outbox {
public:
    static constexpr std::size_t block_bytes = std::size_t(32) * 1024;
    using bytes = std::span<std::byte const>;

    /// Smaller messages are not worth splitting.
    static constexpr std::size_t short_bytes = 4096;

    /// @param waiting_bytes_max  for each channel
    /// @param frame_bytes        the size of the parts of a long message, from `short_bytes` to a block
    explicit peer_outbox(std::size_t waiting_bytes_max, std::size_t frame_bytes = block_bytes)
        : waiting_bytes_max_(waiting_bytes_max), frame_bytes_(frame_bytes)
    {
    }

    /// Whether the channel has room for a message. An empty channel accepts any size.
    bool has_room(std::uint8_t channel, std::size_t size) const noexcept
    {
        auto const waiting = channels_[channel].waiting;
        return waiting == 0 || waiting + size <= waiting_bytes_max_;
    }
    /// The queued bytes of all channels, including frame headers.
    std::size_t waiting() const noexcept
    {
        std::size_t sum = 0;
        for (auto const& r : channels_)
            sum += r.waiting;
        return sum;
    }

    /// The channel's position in the bytes of this connection.
    channel_progress progress(std::uint8_t channel) const noexcept
    {
        auto const& r = channels_[channel];
        return {.queued = r.written + r.waiting, .written = r.written};
    }

    /// An idle connection gets heartbeats, so this also frees the spare blocks.
    void put_heartbeat(std::uint64_t identity = 0)
    {
        spare_.clear();
        std::array<std::byte, sizeof identity> payload{};
        store_little(payload.data(), identity);
        auto const size = identity == 0 ? 0 : payload.size();
        auto const to = prepare(0, peer_format::frame_header + size);
        std::copy_n(payload.data(), size, to.data() + peer_format::frame_header);
        peer_format::put_header(to.data(), peer_format::kind::heartbeat, 0, size);
        commit(0, to.size());
    }
    /// The greeting, which comes before all frames.
    void put_greeting(peer_format::greeting const& g)
    {
        BOOST_ASSERT(waiting() == 0);
        auto const to = prepare(0, peer_format::greeting_bytes_max);
        commit(0, encode(g, to).size());
        channels_[0].blocks.back().frame_end = channels_[0].blocks.back().end;
    }
    /// Copies the message.
    void put_message(std::uint8_t channel, bytes message) { put_parts(channel, {&message, 1}); }
    void put_parts(std::uint8_t channel, message_parts message)
    {
        unframed_message m(message);
        if (m.left() <= short_bytes ||
            m.left() + peer_format::frame_header <= (std::min)(free_bytes(channel), frame_bytes_))
            return put_frame(channel, m, m.left());
        put_rest(channel, m);
    }

    /** As put_parts(), but first offers the message to the socket, from where it lies. Only the
     *  bytes that the socket does not take are copied. Precondition: nothing waits.
     *
     *  @param write  takes at most frames_in_place::spans_max spans, and returns how many of their
     *                bytes it has written.
     */
    template <class Write>
    void write_through(std::uint8_t channel, message_parts message, Write const& write)
    {
        BOOST_ASSERT(waiting() == 0 && !is_mid_frame_);
        for (unframed_message m(message); m.left() != 0;) {
            frames_in_place const frames(m, channel, block_bytes);
            std::size_t taken = write(frames.spans());
            for (auto const [size, count] : frames.sizes()) {
                if (taken < size) {
                    if (taken != 0)
                        put_begun(channel, m, count, taken);
                    return put_rest(channel, m);
                }
                m.take(count, [](bytes) {});
                channels_[channel].written += size;
                taken -= size;
            }
        }
    }

    /// Fills `to` with the next spans to write, and returns their number. They stay valid until
    /// written(), even if messages are added.
    std::size_t gather(std::span<bytes> to)
    {
        gathered_.clear();
        std::array<std::size_t, peer_format::channels> taken{};
        std::array<std::size_t, peer_format::channels> skipped{}; // Bytes of the next block.
        auto const add = [&](std::uint8_t channel, bytes part) {
            to[gathered_.size()] = part;
            gathered_.push_back({channel, part.size()});
        };
        auto const take = [&](std::uint8_t channel) {
            auto const& queue = channels_[channel].blocks;
            bytes part;
            while (part.empty() && taken[channel] != queue.size())
                part =
                    queue[taken[channel]++].unwritten().subspan(std::exchange(skipped[channel], 0));
            if (!part.empty())
                add(channel, part);
            return !part.empty();
        };
        if (is_mid_frame_) { // A partly written frame must be finished first.
            auto const& front = channels_[last_channel_].blocks.front();
            skipped[last_channel_] = front.frame_end - front.begin;
            add(last_channel_, front.unwritten().first(skipped[last_channel_]));
        }
        auto channel = last_channel_;
        for (std::size_t idle = 0; gathered_.size() != to.size() && idle != channels_.size();) {
            channel = static_cast<std::uint8_t>((channel + 1) % channels_.size());
            idle = channels_[channel].waiting != 0 && take(channel) ? 0 : idle + 1;
        }
        return gathered_.size();
    }

    /// Reports that `n` of the gathered bytes were written.
    void written(std::size_t n)
    {
        for (auto const& [channel, size] : gathered_) {
            if (n == 0)
                return;
            auto const part = (std::min)(n, size);
            n -= part;
            auto& queue = channels_[channel];
            BOOST_ASSERT(part <= queue.waiting && part <= queue.blocks.front().unwritten().size());
            queue.waiting -= part;
            queue.written += part;
            auto& front = queue.blocks.front();
            front.begin += part;
            last_channel_ = channel;
            if (part == size)
                front.frame_end = front.begin;
            while (front.frame_end < front.begin)
                front.frame_end += peer_format::frame_size(front.bytes.get() + front.frame_end);
            is_mid_frame_ = front.frame_end != front.begin;
            if (front.unwritten().empty())
                pop(queue);
        }
    }

private:
    struct block {
        std::unique_ptr<std::byte[]> bytes;
        std::size_t begin = 0; ///< The first byte that is not written yet.
        std::size_t end = 0;
        std::size_t frame_end = 0; ///< The first boundary between frames from `begin` on.

        std::span<std::byte const> unwritten() const { return {bytes.get() + begin, end - begin}; }
    };
    struct channel_queue {
        std::deque<block> blocks;
        std::size_t waiting = 0;
        std::uint64_t written = 0;
    };
    struct part {
        std::uint8_t channel;
        std::size_t size;
    };

    static constexpr std::size_t spare_max = 64;

    /// Keeps the written block for later messages. Fresh memory would cost page faults.
    void pop(channel_queue& queue)
    {
        BOOST_ASSERT((queue.blocks.size() == 1) == (queue.waiting == 0));
        auto& front = queue.blocks.front();
        front.begin = front.end = front.frame_end = 0;
        if (queue.blocks.size() == 1)
            return;
        if (spare_.size() < spare_max)
            spare_.push_back(std::move(front));
        queue.blocks.pop_front();
    }
    block take_block()
    {
        spare_.reserve(spare_max); // pop() must not throw.
        if (spare_.empty())
            return {.bytes = std::make_unique_for_overwrite<std::byte[]>(block_bytes)};
        auto b = std::move(spare_.back());
        spare_.pop_back();
        return b;
    }

    /// The free bytes in the channel's last block.
    std::size_t free_bytes(std::uint8_t channel) const
    {
        auto const& blocks = channels_[channel].blocks;
        return blocks.empty() ? 0 : block_bytes - blocks.back().end;
    }
    std::span<std::byte> prepare(std::uint8_t channel, std::size_t size)
    {
        auto& blocks = channels_[channel].blocks;
        if (free_bytes(channel) < size)
            blocks.push_back(take_block());
        return {blocks.back().bytes.get() + blocks.back().end, size};
    }
    void commit(std::uint8_t channel, std::size_t size)
    {
        channels_[channel].blocks.back().end += size;
        BOOST_ASSERT(channels_[channel].blocks.back().end <= block_bytes);
        channels_[channel].waiting += size;
    }
    /// Queues a frame with the next `count` bytes of the message.
    void put_frame(std::uint8_t channel, unframed_message& m, std::size_t count)
    {
        auto const k = m.kind(count);
        auto const prefix = m.prefix(count);
        auto const size = prefix.size() + count;
        auto const to = prepare(channel, peer_format::frame_header + size);
        auto* next = to.data() + peer_format::frame_header;
        auto const copy = [&next](bytes some) { next = std::copy(some.begin(), some.end(), next); };
        copy(prefix);
        m.take(count, copy);
        peer_format::put_header(to.data(), k, channel, size);
        commit(channel, to.size());
    }
    void put_rest(std::uint8_t channel, unframed_message& m)
    {
        while (m.left() != 0) {
            auto const available =
                (std::min)(free_bytes(channel) < short_bytes ? block_bytes : free_bytes(channel),
                           frame_bytes_);
            put_frame(channel, m, m.fitting(available));
        }
    }
    /// Queues a frame of which the socket already has `taken` bytes.
    void put_begun(std::uint8_t channel, unframed_message& m, std::size_t count, std::size_t taken)
    {
        put_frame(channel, m, count);
        bytes frame;
        gather({&frame, 1});
        written(taken);
    }

    std::size_t waiting_bytes_max_;
    std::size_t frame_bytes_;
    std::array<channel_queue, peer_format::channels> channels_{};
    std::vector<block> spare_;
    std::vector<part> gathered_;    ///< The blocks being written, in order.
    std::uint8_t last_channel_ = 0; ///< The channel that was written last.
    bool is_mid_frame_ = false;     ///< That write ended inside a frame.
};

} // namespace perdure::detail

#endif

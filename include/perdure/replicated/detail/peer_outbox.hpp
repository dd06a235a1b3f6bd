// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_PEER_OUTBOX_HPP
#define PERDURE_REPLICATED_DETAIL_PEER_OUTBOX_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/peer_format.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <memory>
#include <span>
#include <vector>

namespace perdure::detail {

/** The send queue of one connection.
 *
 *  Messages are framed into blocks, with one row of blocks for each channel. The channels take
 *  turns, one block each. So a message waits for at most one block of every other channel, besides
 *  the bytes that the network already holds. A partly written block comes first, because a frame
 *  must continue where it was cut.
 *
 *  Invariants:
 *  1. A frame lies within one block.
 *  2. Only bytes that wait are written, each once.
 */
class peer_outbox {
public:
    static constexpr std::size_t block_bytes = std::size_t(32) * 1024;
    using bytes = std::span<std::byte const>;

    /// @param waiting_bytes_max  for each channel
    explicit peer_outbox(std::size_t waiting_bytes_max) : waiting_bytes_max_(waiting_bytes_max) {}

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
    }
    /// Copies the message.
    void put_message(std::uint8_t channel, bytes message)
    {
        using peer_format::kind;
        if (message.size() <= small || message.size() + peer_format::frame_header <= left(channel))
            return put(channel, kind::message, {}, message);
        std::array<std::byte, 4> size;
        store_little(size.data(), static_cast<std::uint32_t>(message.size()));
        bytes prefix(size);
        for (auto k = kind::first; !message.empty(); k = kind::more, prefix = {}) {
            auto const available = left(channel) < small ? block_bytes : left(channel);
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
        auto const take = [&](std::uint8_t channel) {
            auto const& row = rows_[channel].blocks;
            if (taken[channel] == row.size() || row[taken[channel]].unwritten().empty())
                return false;
            to[planned_.size()] = row[taken[channel]++].unwritten();
            planned_.push_back({channel, to[planned_.size()].size()});
            return true;
        };
        if (cut_)
            take(turn_);
        for (std::size_t idle = 0; planned_.size() != to.size() && idle != rows_.size();) {
            turn_ = static_cast<std::uint8_t>((turn_ + 1) % rows_.size());
            idle = take(turn_) ? 0 : idle + 1;
        }
        return planned_.size();
    }

    /// Reports that `n` of the gathered bytes were written.
    void written(std::size_t n)
    {
        for (auto const& [channel, size] : planned_) {
            auto const part = (std::min)(n, size);
            n -= part;
            auto& row = rows_[channel];
            BOOST_ASSERT(part <= row.waiting && part <= row.blocks.front().unwritten().size());
            row.waiting -= part;
            row.blocks.front().begin += part;
            turn_ = channel;
            cut_ = part != size;
            if (cut_)
                return;
            if (row.blocks.front().unwritten().empty())
                row.pop();
        }
    }

private:
    /// Smaller messages are not worth splitting.
    static constexpr std::size_t small = 4096;

    struct block {
        std::unique_ptr<std::byte[]> bytes =
            std::make_unique_for_overwrite<std::byte[]>(block_bytes);
        std::size_t begin = 0; ///< Before it, all is written.
        std::size_t end = 0;

        std::span<std::byte const> unwritten() const { return {bytes.get() + begin, end - begin}; }
    };
    struct row {
        std::deque<block> blocks;
        std::size_t waiting = 0;

        void pop()
        {
            BOOST_ASSERT((blocks.size() == 1) == (waiting == 0));
            // The last block is kept for later messages.
            if (blocks.size() == 1)
                blocks.front().begin = blocks.front().end = 0;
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
    std::array<row, peer_format::channels> rows_{};
    std::vector<part> planned_; ///< The blocks being written, in order.
    std::uint8_t turn_ = 0;     ///< The channel whose turn was last.
    bool cut_ = false;          ///< Its first block was written in part.
};

} // namespace perdure::detail

#endif

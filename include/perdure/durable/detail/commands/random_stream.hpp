// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RANDOM_STREAM_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RANDOM_STREAM_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/commands/command_stamp.hpp>

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>

namespace perdure::detail {

/// The key stream of ChaCha20, so that published values reveal no others. The key is the seed and 16
/// zeros, and the nonce is 0. Replays depend on these bytes, so they must never change.
class random_stream {
public:
    explicit random_stream(random_seed const& seed) noexcept : seed_(seed) {}

    void fill(std::span<std::byte> out) noexcept
    {
        for (auto& byte : out) {
            auto const at = static_cast<std::size_t>(used_ % block_.size());
            if (at == 0)
                make_block(used_ / block_.size());
            byte = block_[at];
            ++used_;
        }
    }

private:
    using words = std::array<std::uint32_t, 16>;

    static void quarter_round(std::uint32_t& a, std::uint32_t& b, std::uint32_t& c,
                              std::uint32_t& d) noexcept
    {
        d = std::rotl(d ^ (a += b), 16);
        b = std::rotl(b ^ (c += d), 12);
        d = std::rotl(d ^ (a += b), 8);
        b = std::rotl(b ^ (c += d), 7);
    }

    void make_block(std::uint64_t number) noexcept
    {
        words first{0x61707865, 0x3320646e, 0x79622d32, 0x6b206574};
        for (std::size_t i = 0; i != 4; ++i)
            first[4 + i] = load_little<std::uint32_t>(&seed_[4 * i]);
        first[12] = static_cast<std::uint32_t>(number);
        first[13] = static_cast<std::uint32_t>(number >> 32);
        auto x = first;
        for (int round = 0; round != 10; ++round) {
            for (std::size_t i = 0; i != 4; ++i)
                quarter_round(x[i], x[4 + i], x[8 + i], x[12 + i]);
            for (std::size_t i = 0; i != 4; ++i)
                quarter_round(x[i], x[4 + (i + 1) % 4], x[8 + (i + 2) % 4], x[12 + (i + 3) % 4]);
        }
        for (std::size_t i = 0; i != x.size(); ++i)
            store_little(&block_[4 * i], x[i] + first[i]);
    }

    random_seed seed_;
    std::uint64_t used_ = 0;
    std::array<std::byte, 64> block_{};
};

} // namespace perdure::detail

#endif

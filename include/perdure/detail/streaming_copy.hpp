// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_STREAMING_COPY_HPP
#define PERDURE_DETAIL_STREAMING_COPY_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/config.hpp>
#include <perdure/detail/prefetch.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace perdure::detail {

/** Copies bytes that only a device will read, and returns `crc32c(from, crc)`.
 *
 *  An ordinary copy first fetches each line of its destination. On x86-64 this one bypasses the
 *  cache instead, and computes the checksum while its stores drain.
 */
PERDURE_DECL std::uint32_t streaming_copy(std::span<std::byte const> from, std::byte* to,
                                          std::uint32_t crc) noexcept;

#if PERDURE_BODIES

#if (defined(__GNUC__) || defined(__clang__)) && defined(__x86_64__)

namespace streaming {

inline constexpr std::size_t line = 64, lane = 1024, stride = 4 * lane;

// Works on the raw register, as crc::hardware does. Precondition: `to` begins a line.
__attribute__((target("sse4.2,crc32,pclmul"))) inline std::uint32_t
copy_strides(std::uint32_t state, std::byte const* from, std::byte* to, std::size_t size) noexcept
{
    for (; size != 0; size -= stride, from += stride, to += stride) {
        std::uint64_t a = state, b = 0, c = 0, d = 0;
        // The processor's own prefetcher cannot follow four lanes in one page.
        auto const* const ahead = size == stride ? from : from + stride;
        for (std::size_t at = 0; at != lane; at += line / 4) {
            detail::prefetch_for_read(ahead + 4 * at);
            for (auto const* const p : {from + at, from + at + 8}) {
                a = _mm_crc32_u64(a, load_little<std::uint64_t>(p));
                b = _mm_crc32_u64(b, load_little<std::uint64_t>(p + lane));
                c = _mm_crc32_u64(c, load_little<std::uint64_t>(p + 2 * lane));
                d = _mm_crc32_u64(d, load_little<std::uint64_t>(p + 3 * lane));
            }
            auto const* const source = reinterpret_cast<__m128i const*>(from + 4 * at);
            auto* const target = reinterpret_cast<__m128i*>(to + 4 * at);
            _mm_stream_si128(target, _mm_loadu_si128(source));
            _mm_stream_si128(target + 1, _mm_loadu_si128(source + 1));
            _mm_stream_si128(target + 2, _mm_loadu_si128(source + 2));
            _mm_stream_si128(target + 3, _mm_loadu_si128(source + 3));
        }
        state = crc::shift<3 * lane>(static_cast<std::uint32_t>(a)) ^
                crc::shift<2 * lane>(static_cast<std::uint32_t>(b)) ^
                crc::shift<lane>(static_cast<std::uint32_t>(c)) ^ static_cast<std::uint32_t>(d);
    }
    _mm_sfence(); // A lock does not order such stores for the thread that writes the file.
    return state;
}

} // namespace streaming

#endif

PERDURE_DECL std::uint32_t streaming_copy(std::span<std::byte const> from, std::byte* to,
                                          std::uint32_t crc) noexcept
{
    auto const copy = [&](std::size_t size) {
        to = std::copy_n(from.data(), size, to);
        crc = crc32c(from.first(size), crc);
        from = from.subspan(size);
    };
#if (defined(__GNUC__) || defined(__clang__)) && defined(__x86_64__)
    using streaming::line, streaming::stride;
    if (crc::use_hardware && from.size() >= line + stride) {
        copy((line - reinterpret_cast<std::uintptr_t>(to) % line) % line);
        auto const size = from.size() / stride * stride;
        crc = ~streaming::copy_strides(~crc, from.data(), to, size);
        from = from.subspan(size);
        to += size;
    }
#endif
    copy(from.size());
    return crc;
}

#endif // PERDURE_BODIES

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_DIRECT_IO_HPP
#define PERDURE_DETAIL_DIRECT_IO_HPP

#include <perdure/error.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>

namespace perdure::detail {

/** Writes that bypass the system's cache (O_DIRECT), for files that have `write_direct`.
 *
 *  A class that only inherits that function does not count, because its own write_at() must see
 *  every write.
 */
struct direct_io {
    using parts = std::span<std::span<std::byte const> const>;

    static constexpr std::size_t block = 4096;

    /** As `file.write_at()`, and it needs a sync too. Precondition: is_aligned().
     *
     *  Returns false, without an error, if the file or its file system refuses such writes. Some of
     *  the bytes may have been written even then.
     */
    template <class File>
    static bool write(File& file, std::uint64_t offset, parts bytes, error_code& ec)
    {
        using own_function = bool (File::*)(std::uint64_t, parts, error_code&);
        ec = {};
        if constexpr (requires {
                          requires std::same_as<decltype(&File::write_direct), own_function>;
                      })
            return file.write_direct(offset, bytes, ec);
        else
            return false;
    }

    /// An aligned block of zeros, always at the same address.
    static std::span<std::byte const> zeros() noexcept
    {
        static constexpr std::array<std::byte, 2 * block> memory{};
        return {memory.data() + distance(memory.data()), block};
    }

    /// Whether the offset, and the address and size of each part, are multiples of `block`.
    static bool is_aligned(std::uint64_t offset, parts bytes) noexcept
    {
        return offset % block == 0 && std::all_of(bytes.begin(), bytes.end(), [](auto part) {
                   return part.size() % block == 0 && distance(part.data()) == 0;
               });
    }

    /// The distance from `memory` to the first aligned address.
    static std::size_t distance(std::byte const* memory) noexcept
    {
        return (block - std::bit_cast<std::uintptr_t>(memory) % block) % block;
    }
};

} // namespace perdure::detail

#endif

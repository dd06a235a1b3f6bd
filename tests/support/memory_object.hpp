// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_MEMORY_OBJECT_HPP
#define PERDURE_TESTS_SUPPORT_MEMORY_OBJECT_HPP

#include <perdure/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

/// An object for read_snapshot over bytes in memory.
class memory_object {
public:
    /// `bytes` outlive it.
    explicit memory_object(std::span<std::byte const> bytes) noexcept : bytes_(bytes) {}

    std::uint64_t size(perdure::error_code& ec) const noexcept
    {
        ec = {};
        return bytes_.size();
    }
    /// As object of a snapshot_backend.
    std::size_t read_at(std::uint64_t offset, std::span<std::byte> out,
                        perdure::error_code& ec) const noexcept
    {
        ec = {};
        if (offset >= bytes_.size())
            return 0;
        auto const n =
            std::min<std::size_t>(out.size(), bytes_.size() - static_cast<std::size_t>(offset));
        std::copy_n(bytes_.begin() + static_cast<std::ptrdiff_t>(offset), n, out.begin());
        return n;
    }

private:
    std::span<std::byte const> bytes_;
};

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_ENTRY_MEMORY_HPP
#define PERDURE_DETAIL_ENTRY_MEMORY_HPP

#include <cstddef>
#include <cstdint>

namespace perdure::detail {

/// The memory that a log entry of a group takes besides its command, at most: its header, its
/// place in the log's index, and unused room. It is the same on all platforms, so that a
/// seed of the simulator is too.
inline constexpr std::uint64_t memory_per_entry = 128;

/// The same for a command that waits for its commit: its caller's operation, and its places in the
/// queues of the state and the member.
inline constexpr std::size_t memory_per_waiting_command = 512;

/// The memory that limits count for `count` entries whose commands have `bytes` together. The
/// overhead of the first 1024 entries is free, so a small limit is a plain count of bytes.
constexpr std::uint64_t memory_of_entries(std::uint64_t count, std::uint64_t bytes)
{
    constexpr std::uint64_t free_entries = 1024;
    return bytes + (count > free_entries ? count - free_entries : 0) * memory_per_entry;
}

} // namespace perdure::detail

#endif

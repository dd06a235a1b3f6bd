// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DECIDED_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DECIDED_COMMAND_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <span>

namespace perdure::detail {

/// One run of a member's process.
struct process_run {
    std::uint32_t disk = 0; ///< The low half of its id.
    std::uint32_t boot = 0;

    friend auto operator<=>(process_run const&, process_run const&) = default;
};

/// A log's decision about one command.
struct decided_command {
    position at = 0; ///< The same in all copies.
    /// Its bytes. If they are empty, an awaited command is applied as it was read back (see
    /// any_command::becomes_decoded), and any other position is skipped.
    std::span<std::byte const> record{};
    bool awaited = false; ///< It is the oldest undecided command that was proposed here.
    error_code ec{};      ///< Why it is not applied.
    bool is_own = false;  ///< It was proposed here, although no caller may await it.
    process_run origin{}; ///< Only in a group: where it was proposed.
};

} // namespace perdure::detail

#endif

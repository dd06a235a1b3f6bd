// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DECIDED_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DECIDED_COMMAND_HPP

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <span>

namespace perdure::detail {

/// A log's decision about one command.
struct decided_command {
    position at = 0; ///< The same in all copies.
    /// Its bytes. If they are empty, an awaited command is applied as it was read back (see
    /// any_command::becomes_decoded), and any other position is skipped.
    std::span<std::byte const> record{};
    bool awaited = false; ///< It is the oldest undecided command that was proposed here.
    error_code ec{};      ///< Why it is not applied.
    bool is_own = false;  ///< A group: it was proposed here, even if its caller has timed out.
};

} // namespace perdure::detail

#endif

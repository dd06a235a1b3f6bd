// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_COMMAND_READER_HPP
#define PERDURE_DURABLE_DETAIL_LOG_COMMAND_READER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <cstddef>
#include <span>

namespace perdure::detail {

/// Reads the committed commands of an open log again, a piece at a time, for a snapshot_replay.
/// Calls of prepare() and read() take turns. A reader may outlive its log, but only read() may be
/// called then.
class command_reader {
public:
    /// The record is empty if its position holds no command that takes effect.
    using visitor = shared_function<void(position, std::span<std::byte const>)>;

    virtual ~command_reader() = default;
    /// Chooses the next piece, on the loop. Returns false if the caller must wait for the log to wake it.
    /// @param ec  operation_aborted if the log allows no snapshot any more, or why it has no piece
    virtual bool prepare(error_code& ec) = 0;
    /// Visits that piece, in a file job. A piece may be empty.
    virtual void read(any_files&, visitor const&, error_code&) = 0;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_COMMITTED_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_COMMITTED_LOG_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

// The interface between a log and its backups: docs/formats/backup.md.

namespace perdure::detail {

/// The first byte of a record in a group's backup, and in the log that a restore makes of it.
inline constexpr std::byte backup_entry_tag{0xfe};
/// The record that ends such a log.
inline constexpr std::byte backup_end_tag{0xff};

/// Reads committed entries in order. The log keeps a limited number of bytes for it.
class committed_reader {
public:
    using visitor = shared_function<void(position, std::span<std::byte const>)>;

    virtual ~committed_reader() = default;
    /// Visits the next entries as records of a backup, until they have about this size.
    /// @returns their number; nothing if the log no longer has the next one.
    virtual std::optional<std::size_t> read(std::size_t bytes, visitor const&) = 0;
    /// Returns once why a read has found no entries. The next read tries again.
    virtual error_code take_error() { return {}; }
};

/// The committed entries of a log. They have the same positions on all members of a group. A member
/// that has left its group still gives those in its memory, until its state is destroyed.
class committed_log {
public:
    /// Names the group or the log in its backups.
    virtual wal_format::log_id id() const = 0;
    virtual log_extent entries() const = 0;
    /// Later entries are probes, which change nothing.
    virtual position last_change() const { return entries().next - 1; }
    /// Whether this member leads, and has all entries of earlier leaders.
    virtual bool leads(time_point now) const = 0;
    /// Whether another member leads, as far as this one knows.
    virtual bool follows(time_point /*now*/) const { return false; }
    /// Why this member's state must not be backed up. No error if it may.
    virtual error_code refusal() const = 0;
    /// Whether another member fetches the state from here. A new copy of a database would end that.
    virtual bool sends_state() const { return false; }
    /// A reader returns no entries while it waits for the disk. `wake` is called on the loop afterwards.
    virtual std::shared_ptr<committed_reader> follow(position from,
                                                     shared_function<void()> wake) = 0;
    /// Earlier leaders may have committed the entries up to here, without this member's knowledge.
    virtual position last_inherited() const { return 0; }

protected:
    ~committed_log() = default;
};

} // namespace perdure::detail

#endif

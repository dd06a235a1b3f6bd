// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_DURABLE_SNAPSHOTS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_DURABLE_SNAPSHOTS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/report.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

/// The snapshots of a durable state. Functions are called on the loop.
class durable_snapshots {
public:
    /// `image`: null if none was loaded.
    using loaded_function = shared_function<void(error_code, durable_image* image,
                                                 snapshot_info const&, snapshot_report const&)>;
    using saved_function = shared_function<void(error_code, snapshot_info)>;
    using settled_function = shared_function<void(error_code, snapshot_report)>;
    using read_function = snapshot_read_function;

    virtual ~durable_snapshots() = default;
    /// Before load(): the lowest position, as in the headers, from which the log can continue. An
    /// older snapshot then never replaces one whose loads were merely interrupted.
    virtual void log_starts_at(std::uint64_t position) = 0;
    /// Renames and removes no snapshot.
    virtual void load(loaded_function) = 0;
    /// After the state was recovered: puts the snapshots aside that the last load proved damaged,
    /// and gives the final report. One that cannot be renamed stays, which is no error.
    virtual void settle(settled_function) = 0;
    /// The positions, as in the headers, of the usable snapshots after the last load or save, oldest
    /// first. Nothing if they are unknown.
    virtual std::optional<std::vector<std::uint64_t>> kept() const = 0;
    /// How those are encrypted.
    virtual kept_keys const& keys() const = 0;
    /// Verifies the newest snapshot, and then removes the others. `done` gets whether it is intact.
    virtual void drop_older(shared_function<void(bool)> done) = 0;
    /// Cancels all operations. Calls back when no job runs any more and the lock is released.
    virtual void close(shared_function<void()>) = 0;
    /// Encodes the image before it returns.
    virtual void save(durable_image const&, saved_function) = 0;
    /// See snapshot_engine.
    virtual void share_nothing() = 0;
    /// Encodes a state into the file, off the loop. It must not change until `encoded` is called, or
    /// the save ends. `encoded` keeps it alive.
    virtual void save_apart(durable_image const&, shared_function<void()> const& encoded,
                            saved_function const&) = 0;
    /// Reads snapshots for a snapshot_replay.
    virtual read_function reader() const = 0;
    /// Saves the bytes that a function makes off the loop. `next` is the first position that they lack.
    virtual void save_encoded(position next, shared_function<void(byte_sink&)> const&,
                              saved_function const&) = 0;
    /// `elsewhere` is where the slices are made; empty: on the loop.
    virtual void save(durable_slices, std::uint64_t position, slice_options const&,
                      asio::any_io_executor const& elsewhere, saved_function) = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

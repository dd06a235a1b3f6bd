// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_ENGINE_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_ENGINE_HPP

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/recover/log_witness.hpp>
#include <perdure/wal/detail/write/log_holds.hpp>
#include <perdure/wal/detail/write/saved_snapshots.hpp>
#include <perdure/wal/detail/write/waiters.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

using record_list = std::span<std::span<std::byte const> const>;

/// Receives the records of a log during a replay.
struct record_visitor {
    virtual ~record_visitor() = default;
    /// Returns whether to continue.
    virtual bool visit(position, std::span<std::byte const>) = 0;
    /// Whether a replay off the loop must read another piece.
    virtual bool wants_more() const { return true; }
};

/// `F` may be a reference.
template <class F>
struct record_visitor_of final : record_visitor {
    explicit record_visitor_of(F f) : function(std::forward<F>(f)) {}
    bool visit(position p, std::span<std::byte const> record) override
    {
        if constexpr (std::is_same_v<std::invoke_result_t<F&, position, std::span<std::byte const>>,
                                     bool>)
            return function(p, record);
        else
            return function(p, record), true;
    }
    F function;
};

template <class F>
std::unique_ptr<record_visitor> new_visitor(F f)
{
    return std::unique_ptr<record_visitor>(new record_visitor_of<F>(std::move(f)));
}

/** Receives the outcome of appended records, once per group. The listener must be the only one that
 *  appends to that log.
 *
 *  Called on the log's executor, and never inside a call of the log.
 */
class log_listener {
public:
    /// The next `count` records are on disk, starting at position `first`. After an error, these
    /// and all later records will never be.
    virtual void written(error_code, position first, std::size_t count) = 0;
    /// The records wait for a shortage to end. This is called after each attempt.
    virtual void postponed() = 0;

protected:
    ~log_listener() = default;
};

/* The engine behind the templates of basic_wal. The functions of the same names there document
 * these. Handlers are type-erased, and each comes with its executor.
 */
class log_engine {
public:
    using plain_handler = erased_handler<void(error_code)>;
    using open_handler = erased_handler<void(error_code, recovery_report)>;
    using position_handler = erased_handler<void(error_code, position)>;

    virtual ~log_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual std::string const& directory() const noexcept = 0;

    /** Splits the opening into two steps. Call it before open().
     *
     *  open() then only takes the lock and reads. It may create the directory and the lock file, and
     *  changes no existing file. Its report, id(), front(), next(), replay() and holds are as after
     *  a whole opening, in every mode, except for recovery_options::lists_noted_loss.
     *  The log accepts nothing else yet, and is_open() is false.
     *  Closing or destroying it now changes nothing, and releases the lock.
     */
    virtual void defer_writing() = 0;
    /// See recovery_options::drops_uncertain. Call it before open().
    virtual void drop_uncertain() = 0;
    virtual void open(open_handler, asio::any_io_executor) = 0;
    /** The second step makes all changes, and completes with the final report. No replay may be
     *  under way. After an error the log is closed, unchanged and unlocked.
     *
     *  Errors: those of open(); checksum_mismatch if the records of the first step are not there any
     *  more; closed or already_open if the log is not between the steps.
     */
    virtual void begin_writing(open_handler, asio::any_io_executor) = 0;
    virtual void close(plain_handler, asio::any_io_executor) = 0;
    /// The log's owner is gone. All waiting operations are aborted.
    virtual void abandon() = 0;

    /// Sets the listener for records that are appended without a waiter.
    virtual void listen(std::weak_ptr<log_listener>) = 0;
    /// Call it before the first append.
    virtual void set_witness(std::shared_ptr<log_witness>) = 0;
    /// Appends all of the records or none. `ec` reports why they were refused.
    virtual void append(record_list, error_code& ec) = 0;
    /// The same with one copy less, if the log can take the records now. Else it returns false.
    virtual bool append_in_place(record_source const&) = 0;
    /// Whether the log is waiting for disk space.
    virtual bool is_full() const = 0;
    /// The event that still holds, if any: `failed`, `no_space` or `disk_stalled`.
    virtual std::optional<wal_event> trouble() const = 0;
    /// Their names, as of the last look.
    virtual std::vector<std::string> stuck_consumers() const = 0;
    /// Frees the space of the segment that was made in advance. No thread may be in a blocking append.
    virtual void release_spare() = 0;
    /// The owner trims only after a snapshot, so the log leaves the last space of a disk to that.
    virtual void keep_last_space() = 0;
    /// The owner has its snapshot, so a small segment may take the space that was left for that.
    virtual void use_last_space() = 0;
    /// Stops waiting for disk space, now and in future.
    virtual void stop_waiting_for_space() = 0;

    virtual void replay(position from, std::unique_ptr<record_visitor>, position_handler,
                        asio::any_io_executor) = 0;

    /// The handler gets the system's error if files stay. The next trim tries them again.
    virtual void trim(position up_to, plain_handler, asio::any_io_executor) = 0;
    virtual log_holds::id hold(position from, std::string who, error_code&) = 0;
    virtual void move_hold(log_holds::id, position from) = 0;
    virtual void release(log_holds::id) = 0;
    virtual position trim_wanted() const = 0;

    virtual bool is_open() const = 0;
    virtual wal_format::log_id id() const = 0;
    virtual position front() const = 0;
    virtual position next() const = 0;
    virtual position durable() const = 0;
    /// The sequence of the newest segment that can be read in place; 0 if there is none.
    virtual std::uint64_t newest_segment() const = 0;
    virtual wal_counters counters() const = 0;
    virtual latency_histogram sync_times() const = 0;
    /// The keys of its segments, and of the one that is made in advance.
    virtual std::set<std::uint32_t> needed_keys() const = 0;
    virtual error_code failure() const = 0;

    /// Leaves room for the owner's next snapshot: see volume_share. Nothing: the log may fill the volume.
    virtual void share_volume(std::optional<saved_snapshots> const&) = 0;
    /// Writes the end note only for a new segment and when idle. A group's log has no readers in
    /// other processes, and the group itself decides what a damaged last write means.
    virtual void note_rarely() = 0;
};

/// The functions of a log_engine that a durable state does not need. They are not virtual, so only
/// programs that call them compile them.
template <class World>
struct log_calls {
    log_engine& engine;

    recovery_report open(error_code&) const;
    void append(record_list, log_waiter&&) const;
    void wait_durable(log_waiter&&) const;
    position append_blocking(record_list, durability, error_code&) const;
    void wait_durable_blocking(position, error_code&) const;
    position replay(position from, record_visitor&, error_code&) const;
    position replay_backward(position from, record_visitor&, error_code&) const;
    void truncate(position last, log_engine::plain_handler, asio::any_io_executor) const;
    /// As log_engine::trim, but it first looks for consumers that the log does not know yet.
    void trim(position up_to, log_engine::plain_handler, asio::any_io_executor) const;
    std::vector<hold_info> holds() const;
    std::vector<consumer_status> consumers() const;
    /// Describes the failed action and the log's directory, for an error message.
    std::string describe(std::string const& what, error_code const&) const;
};

/// The options must have been validated.
template <class World>
std::shared_ptr<log_engine> make_log_engine(World, wal_options);

} // namespace perdure::detail

#endif

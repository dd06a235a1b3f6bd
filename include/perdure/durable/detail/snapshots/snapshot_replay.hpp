// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_REPLAY_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_REPLAY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/command_reader.hpp>
#include <perdure/durable/detail/snapshots/durable_snapshots.hpp>
#include <perdure/durable/detail/snapshots/replay_rules.hpp>
#include <perdure/durable/detail/snapshots/second_state.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Makes a snapshot from the disk, as the checkpoint node of HDFS does: it loads the last snapshot
 * into a second state, replays the log up to a target, and saves that state. The live state is never
 * read, so its commands continue. Each step is a file job that delays no other job:
 *
 *     load -> piece ... piece -> on_ready -> save()
 *       |_______|_________|____> on_failed
 *
 * The log needs no hold, because only a later snapshot lets it drop these records. If some are gone
 * all the same, the replay fails, and its owner saves the live state.
 *
 * Invariants:
 *   1. one job runs at a time, and only that job touches the second state and reads the piece;
 *   2. on_ready means that the second state has the target's position and digest;
 *   3. the second state is destroyed before on_failed, so that a trial load has its memory.
 */
template <class Types>
class snapshot_replay : public std::enable_shared_from_this<snapshot_replay<Types>> {
public:
    /// All are called on the loop, and none from inside a function of this class.
    struct calls {
        /// Gets the first position to read, the log's metadata in the loaded snapshot, and a function
        /// that wakes this replay.
        shared_function<std::unique_ptr<command_reader>(position, std::vector<std::byte> const&,
                                                        shared_function<void()>)>
            read_log{};
        /// While there is no target: a piece has brought the second state to this position.
        shared_function<void(position)> on_progress{};
        shared_function<void()> on_ready{};
        /// The cause is operation_aborted if no snapshot must follow.
        shared_function<void(replay_obstacle)> on_failed{};
    };

    snapshot_replay(any_world const& world, durable_codec codec, session_options limits, calls c)
        : jobs_(world.apart()),
          second_(new_shared<second_state<Types>>(std::move(codec), limits)),
          calls_(std::move(c))
    {
    }

    void start(durable_snapshots::read_function const& read, replay_base base)
    {
        run([this, read, base](any_files& files) {
            second_->begin();
            if (base.id != 0)
                load(read, base, files);
        });
    }

    /// Sets the target. Call it once: before start(), or in on_progress.
    /// @param image   has all but the state and its sessions; `complete` is the target's next position
    /// @param digest  of the live state at that position
    void aim(durable_image image, std::uint64_t digest)
    {
        target_ = std::move(image);
        digest_ = digest;
    }

    /// Ends the replay soon, with on_failed. An abort replaces an earlier obstacle.
    void stop(replay_obstacle why)
    {
        if (!stopped_by_ || why.cause == asio::error::operation_aborted)
            stopped_by_ = std::move(why);
        second_->stop();
        wake();
    }
    /// The owner is gone, so nothing is called any more.
    void abandon()
    {
        second_->stop();
        calls_ = {};
    }

    /// Call it in on_ready.
    void save(durable_snapshots& to, durable_snapshots::saved_function const& done)
    {
        to.save_encoded(
            target_->complete,
            [second = second_, image = *target_](byte_sink& sink) { second->encode(image, sink); },
            [second = second_, jobs = jobs_, done](error_code ec, snapshot_info const& info) {
                if (ec) // A large state is slow to destroy.
                    jobs.file_job([second](any_files&, error_code&) { second->discard(); },
                                  [](error_code) {});
                done(ec, info);
            });
    }

private:
    // -- on the loop

    void run(shared_function<void(any_files&)> step)
    {
        jobs_.file_job(
            [this, step = std::move(step)](any_files& files, error_code&) { perform(step, files); },
            [self = this->shared_from_this()](error_code) { self->job_ended(); });
    }

    void job_ended()
    {
        if (!calls_.on_failed)
            return;
        if (failure_)
            return std::exchange(calls_, {}).on_failed(stopped_by_.value_or(*failure_));
        if (!stopped_by_ && !reader_)
            reader_ = calls_.read_log(reached() + 1, resume_, [weak = this->weak_from_this()] {
                if (auto const self = weak.lock())
                    self->wake();
            });
        if (!stopped_by_ && !target_)
            calls_.on_progress(reached());
        if (next_piece())
            std::exchange(calls_, {}).on_ready();
    }

    void wake()
    {
        if (std::exchange(is_waiting_, false) && calls_.on_failed)
            run(nullptr);
    }

    /// Starts the next job, or waits for the log. Returns true instead if the state is ready.
    bool next_piece()
    {
        error_code ec;
        bool const has_piece = !stopped_by_ && reader_->prepare(ec);
        if (ec)
            stop(unreadable_log(ec));
        if (!stopped_by_ && is_checked_)
            return true;
        if (stopped_by_ || has_reached_target())
            run(nullptr);
        else if (has_piece)
            run([this](any_files& files) { apply_piece(files); });
        else
            is_waiting_ = true;
        return false;
    }

    position reached() const noexcept { return second_->state().reached(); }
    bool has_reached_target() const noexcept
    {
        return target_ && reached() + 1 == target_->complete;
    }

    replay_obstacle unreadable_log(error_code ec) const
    {
        return {ec, "the log cannot be read from position " + std::to_string(reached() + 1)};
    }

    // -- in a job

    void perform(shared_function<void(any_files&)> const& step, any_files& files)
    {
        try {
            if (step && !second_->is_stopped())
                step(files);
            if (!failure_ && !second_->is_stopped() && has_reached_target())
                check_digest();
        } catch (...) {
            failure_ = {code_of(std::current_exception(), errc::cannot_decode),
                        "the replay has failed: " + text_of(std::current_exception())};
        }
        if (failure_ && failure_->cause == boost::system::errc::not_enough_memory)
            failure_ = {failure_->cause, "the process has too little memory for a second state"};
        if (!failure_ && second_->is_stopped())
            failure_ = {asio::error::operation_aborted};
        if (failure_)
            second_->discard();
    }

    void load(durable_snapshots::read_function const& read, replay_base base, any_files& files)
    {
        error_code ec;
        auto const why = read(
            base.id,
            [&](byte_source& source) { resume_ = second_->load(source, base.next, files); }, ec);
        if (ec)
            failure_ = {ec, "snapshot " + std::to_string(base.id) + " cannot be loaded: " + why,
                        true};
    }

    void apply_piece(any_files& files)
    {
        error_code refused, unread;
        std::string why;
        auto const visit = [&](position at, std::span<std::byte const> record) {
            if (!refused && !has_reached_target())
                second_->apply(at, record, files, why, refused);
        };
        reader_->read(files, visit, unread);
        if (refused)
            failure_ = {refused, std::move(why)};
        else if (unread && !has_reached_target())
            failure_ = unreadable_log(unread);
    }

    void check_digest()
    {
        is_checked_ = second_->state().whole() && second_->state().digest() == digest_;
        if (!is_checked_)
            failure_ = {error_code(),
                        "the replay gives another state_digest, and a restart would too; make "
                        "apply deterministic, and serialize all that it depends on"};
    }

    any_world jobs_;
    std::shared_ptr<second_state<Types>> second_;
    calls calls_; ///< Empty after the last call.
    std::unique_ptr<command_reader> reader_;
    std::optional<durable_image> target_;
    std::uint64_t digest_ = 0;
    std::optional<replay_obstacle> stopped_by_;
    bool is_waiting_ = false; ///< For the log. No job runs.

    // A running job owns these members.
    std::vector<std::byte> resume_;
    std::optional<replay_obstacle> failure_;
    bool is_checked_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

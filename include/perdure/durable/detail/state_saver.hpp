// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_SAVER_HPP
#define PERDURE_DURABLE_DETAIL_STATE_SAVER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/detail/snapshot_schedule.hpp>
#include <perdure/durable/detail/snapshots/closing_snapshot.hpp>
#include <perdure/durable/detail/snapshots/durable_snapshots.hpp>
#include <perdure/durable/detail/snapshots/overdue_snapshot.hpp>
#include <perdure/durable/detail/snapshots/replay_rules.hpp>
#include <perdure/durable/detail/snapshots/saving_status.hpp>
#include <perdure/durable/detail/snapshots/snapshot_replay.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_opening.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/error.hpp>
#include <boost/core/demangle.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Begins the snapshots of a state, and reports their outcomes. This object is a member of `Runner`.
template <class Runner, class World>
class state_saver {
public:
    state_saver(World& world, state_parts<durable_types>& parts, state_core& core)
        : world_(world),
          parts_(parts),
          core_(core),
          schedule_(parts.options),
          callers_(world.get_executor())
    {
    }
    void attach(std::weak_ptr<Runner> runner)
    {
        runner_ = std::move(runner);
        callers_.complete_through(parts_.gate);
    }

    snapshot_schedule const& schedule() const noexcept { return schedule_; }
    /// Of the last snapshot, or of the trim after it.
    error_code const& error() const noexcept { return error_; }
    proven_snapshot proven() const noexcept { return proven_; }
    /// Whether one of the snapshots is a full copy of a database.
    bool keeps_copy() const noexcept { return checkpoints_owed_ != 0; }

    void opened(state_opening<World> const& opening)
    {
        auto const& report = opening.report();
        auto const outcome = report.log.outcome;
        note(report.loaded, parts_.state.loaded_complete(), false, {});
        share_volume(report.loaded.size);
        schedule_.opened(world_.now(), opening.history(),
                         outcome != recovery_outcome::created && outcome != recovery_outcome::clean,
                         report.log.segments, report.log.bytes);
        schedule_.replayed(opening.replayed_bytes(), opening.replay_time());
        holds_commands_ = parts_.rules().holds_commands;
        schedule_.held(holds_commands_ ? opening.replayed_count() : 0);
        if (outcome != recovery_outcome::created)
            stored_versions_ = opening.stored_versions();
        replay_rules_.on_opened(parts_.codec.types, report);
        auto const& o = parts_.options;
        if (o.snapshots.encrypts == true && o.snapshot_every_bytes != 0 && !o.log.read_only)
            replacements_left_ = o.snapshots.generations;
    }
    /// Whether the opening must wait for take_overdue(): see overdue_snapshot.hpp. Call opened() first.
    bool is_overdue(state_opening<World> const& opening) const
    {
        auto* const disk = parts_.log->disk();
        auto const& loaded = opening.report().loaded;
        // The program may run its snapshot_executor only after the opening.
        if (!schedule_.exceeds_log_bound() || !disk || takes(kind::checkpoint) ||
            (takes(kind::view) && parts_.options.snapshot_executor) ||
            loaded.raw_size > overdue_snapshot_bytes_max)
            return false;
        if (!schedule_.are_too_many(segments_from(disk->older_segments(), loaded.position)) &&
            !has_many_runs(parts_.manifest, disk->records().first_position()))
            return false;
        try {
            return suits_opening(parts_.codec, image(), opening.stored_versions());
        } catch (...) { // The snapshot after the opening reports it.
            return false;
        }
    }
    /// Calls `done` after the trim, which an exit would cancel too. A failure is only an event.
    void take_overdue(shared_function<void()> const& done)
    {
        is_taking_overdue_ = true;
        forbid_replay({{}, "the opening waits for this small snapshot"});
        take(true, [this, done](error_code) {
            is_taking_overdue_ = false;
            parts_.log->disk()->when_trimmed([runner = runner_.lock(), done](error_code) {
                if (!runner->has_ended())
                    done();
            });
        });
    }

    /// A quiet state takes no snapshots by itself, so it would keep its plain ones for ever.
    void replace_plain()
    {
        if (!replaces_plain() || core_.is_saving())
            return;
        schedule_.repeat_at(world_.now()); // A member saves when it is its turn.
        if (!parts_.member && core_.may_save())
            take(true);
    }
    /// Returns whether the caller gets the snapshot after the one in flight. A program that saves at
    /// its start must not fail because of replace_plain().
    bool defer_if_replacing(arriving<snapshot_info>& caller)
    {
        if (!core_.is_saving() || !replaces_plain() || !callers_.empty())
            return false;
        defer(caller);
        callers_need_next_ = true;
        return true;
    }

    void logged(std::uint64_t bytes) noexcept
    {
        schedule_.logged(bytes);
        schedule_.held(holds_commands_ ? 1 : 0);
    }

    void take_if_due()
    {
        measure_log();
        watch_space();
        if (!schedule_.due(world_.now()))
            return;
        if (!needs_turn())
            return take(true);
        awaits_turn_ = true;
    }

    /// Whether a snapshot is in flight, or waits for a moment at which the inbox is empty.
    bool needs_state()
    {
        measure_log();
        return core_.is_saving() || awaits_turn_ || awaits_place_ ||
               (is_requested_ && !schedule_.retry_at()) || schedule_.due(world_.now());
    }

    /// See member_state::needs_snapshot.
    void request() noexcept { is_requested_ = parts_.options.snapshot_every_bytes != 0; }
    /// The snapshot that waits for a place will not begin.
    void stop_waiting(error_code const& why)
    {
        if (std::exchange(awaits_place_, false))
            callers_.complete_all(why, snapshot_info());
    }

    /// Call it after each batch. The log must not outgrow its bound for a replay.
    void watch_replay()
    {
        if (!replay_)
            return;
        measure_log();
        watch_space();
        if (schedule_.exceeds_log_bound())
            replay_->stop(
                {{},
                 "the replay has fallen behind the commands, and the log must not grow further"});
    }
    /// A close waits for the snapshot in flight, and the live state gives that much sooner.
    void on_closing()
    {
        stop_waiting(errc::closed);
        replay_rules_.on_closing();
        if (replay_)
            replay_->stop(*replay_rules_.obstacle());
    }

    /// The files will be cut or replaced after the close, so take_last() must not displace a snapshot.
    void skip_last() noexcept { skips_last_ = true; }
    /// Takes the snapshot of a close, if closing_snapshot.hpp allows it, and then calls `done`.
    /// Precondition: no command is in flight, and none will come. @param resume  see durable_image
    void take_last(std::vector<std::byte> resume, shared_function<void()> done)
    {
        if (!wants_last())
            return done();
        after_last_ = std::move(done);
        auto const deadline = world_.now() + snapshot_schedule::close_time;
        auto const keeps = [this] {
            return !stored_versions_ ||
                   keeps_versions(parts_.codec, parts_.state.value(), *stored_versions_);
        };
        bool const is_apart = is_large(); // As in memory_storage::save.
        if (!is_apart && !keeps())
            return end_last();
        (is_apart ? world_.apart() : world_)
            .file_job(
                [keeps, is_apart, directory = state_directory(parts_.options.directory),
                 needed = schedule_.space_for_close()](auto& files, error_code&) {
                    return directory.free_space(files) >= needed && (!is_apart || keeps());
                },
                [this, runner = runner_.lock(), resume = std::move(resume),
                 deadline](error_code ec, bool may_save) mutable {
                    if (ec || !may_save || runner->has_ended() || world_.now() >= deadline)
                        return end_last();
                    save_last(std::move(resume), deadline);
                });
    }

    /// The log is full, so no command makes a snapshot due.
    void make_room()
    {
        if (replay_)
            return forbid_replay(full_log());
        if (!core_.may_save())
            return;
        measure_log();
        if (may_drop_older())
            return drop_older([this] {
                schedule_.repeat_at(world_.now());
                make_room();
            });
        if (schedule_.may_free_log(world_.now())) {
            forbid_replay(full_log());
            if (parts_.member) // Its log asks again if it stays full.
                return take(true);
            return take(true, [this](error_code ec) {
                if (!ec)
                    make_room();
            });
        }
        // A kill may have prevented the removals after the last snapshot. A save removes surplus
        // snapshots even if it finds no space.
        if (std::exchange(has_freed_leftovers_, true))
            return;
        auto const kept = parts_.snapshots->kept();
        if (!kept || kept->size() <= parts_.options.snapshots.generations)
            return shrink_log();
        forbid_replay(full_log());
        take(true);
    }

    /// The room is for another member's snapshot, so no own one follows.
    void make_room_to_fetch()
    {
        if (core_.may_save() && shares_volume() && !has_tried_to_drop_)
            drop_older([] {});
    }

    saving_status status() const
    {
        auto const retry = schedule_.retry_at();
        // Commands arrive more slowly than a state is encoded, unless the encoding hangs.
        auto const backlog_max =
            (std::max)(snapshot_schedule::default_bytes, schedule_.next_bytes());
        bool const is_overloaded = parts_.storage->is_overloaded() || core_.backlog() > backlog_max;
        bool const is_requested = is_requested_ && !retry; // A failed snapshot keeps its backoff.
        bool const is_due =
            awaits_turn_ || (retry && world_.now() >= *retry) || (is_requested && needs_turn());
        // A lent state still serves its clients. But its group must keep stepping until it can save.
        bool const lags = core_.lags() && (!core_.is_lent() || is_requested);
        return {.is_due = is_due && core_.may_save(),
                .will_pause = takes(kind::paused) && !replay_rules_.allows_replay(),
                .will_retry = retry.has_value(),
                .is_saving = core_.is_saving() && !replay_, // A replay needs no turn.
                .is_paused = core_.is_paused(),
                .lags = lags || is_overloaded,
                .is_overloaded = is_overloaded,
                .is_ready = (awaits_place_ || (is_requested && !needs_turn())) && core_.may_save(),
                .uses_place = core_.is_saving(),
                .bytes = schedule_.next_bytes()};
    }
    void take(arriving<snapshot_info>& caller, bool may_be_ahead = true)
    {
        callers_.push_made(caller);
        take(may_be_ahead);
    }

    /// The caller gets the next snapshot.
    void defer(arriving<snapshot_info>& caller) { callers_.push_made(caller); }
    void take_deferred(error_code const& halted)
    {
        if (halted)
            callers_.complete_all(halted, snapshot_info());
        else if (!core_.is_saving() && !callers_.empty())
            take(true);
    }

    /// Does nothing if the log wants no snapshot now. A member may have to wait for a place.
    /// @param may_be_ahead  see log_owner::save
    /// @param then          only for a snapshot of the live state
    void take(bool may_be_ahead, shared_function<void(error_code)> then = nullptr)
    {
        may_be_ahead = may_be_ahead && !(awaits_place_ && awaits_whole_);
        awaits_place_ = !then && parts_.member && core_.life().is(life_cycle::phase::open) &&
                        !parts_.member->take_place(schedule_.next_bytes());
        awaits_whole_ = !may_be_ahead;
        if (awaits_place_)
            return;
        auto resume = parts_.log->begin_snapshot();
        if (!resume)
            return callers_.complete_all(errc::overloaded, snapshot_info());
        parts_.state.shapes().record_again();
        core_.on_save_begun();
        awaits_turn_ = false;
        schedule_.begun(world_.now());
        BOOST_ASSERT(!then || !replay_rules_.allows_replay());
        if (replay_rules_.allows_replay())
            return begin_replay(std::move(*resume), may_be_ahead);
        if (auto const* const why = replay_rules_.obstacle())
            runner_.lock()->tell({durable_event_kind::replay_skipped,
                                  parts_.state.reached() + 1,
                                  why->cause,
                                  why->text,
                                  {}});
        bool const whole = !may_be_ahead || takes(kind::paused) || takes(kind::view);
        save_to(*parts_.snapshots, std::move(*resume), may_be_ahead,
                when_saved(whole, std::move(then)));
    }

    void save_to(durable_snapshots& to, std::vector<std::byte> resume, bool may_be_ahead,
                 durable_snapshots::saved_function const& done)
    {
        try {
            auto saved = image();
            saved.resume = std::move(resume);
            parts_.storage->save(to, std::move(saved), may_be_ahead, is_large(), done);
        } catch (...) { // From view() or slices(), so no save has begun.
            done(code_of(std::current_exception(), errc::cannot_encode), {});
        }
    }

    /// The live state was saved or loaded, so the next replay can start from that snapshot.
    void set_replay_base(snapshot_info const& s)
    {
        replay_rules_.set_base({s.id, s.id != 0 ? parts_.codec.next_position(s.position) : 1});
    }

    /// The snapshot from which the log leads to the live state.
    replay_base base() const noexcept { return replay_rules_.base(); }

    void on_rebuilt() { schedule_.rebuilt(world_.now()); }
    /// A snapshot_replay does not look ahead for skips.
    void on_skipped() { forbid_replay({{}, "the log has a command that is skipped"}); }

    /// Another member's snapshot replaces the state.
    void state_replaced(replay_base fetched)
    {
        cancel();
        replay_rules_.set_base(fetched);
        schedule_.measured(large_bytes); // As far as is known.
        if (has_dropped_older_)
            error_ = {};
        share_volume(newest_bytes_);
        if (takes(kind::checkpoint))
            displace_copy({});
    }
    /// The snapshot in flight ends with operation_aborted, and is not published.
    void cancel()
    {
        if (replay_)
            cancel_replay();
        else if (core_.is_saving())
            parts_.snapshots = parts_.make_snapshots(parts_.options);
    }
    void cancel_replay()
    {
        if (replay_)
            replay_->stop({asio::error::operation_aborted});
    }
    void abandon()
    {
        callers_.cancel_all();
        after_last_ = nullptr;
        last_alarm_.reset();
        if (replay_)
            std::exchange(replay_, nullptr)->abandon();
    }

    void not_trimmed(error_code const& ec)
    {
        error_ = ec;
        if (core_.life().is(life_cycle::phase::open) && !core_.is_saving()) {
            schedule_.not_trimmed(world_.now());
            tell_member_of_failure(); // An idle member has no next step.
        }
        runner_.lock()->tell({durable_event_kind::trim_failed,
                              parts_.state.reached() + 1,
                              ec,
                              parts_.options.directory + "/log",
                              {}});
    }

private:
    using kind = state_storage::snapshot_kind;
    using replay = snapshot_replay<durable_types>;
    static constexpr std::uint64_t large_bytes = 4 << 20;
    /// The time that others get to open a copy of a database.
    static constexpr std::chrono::seconds copy_time{60};

    bool takes(kind k) const noexcept { return parts_.storage->usual_snapshot() == k; }
    bool replaces_plain() const
    {
        return replacements_left_ != 0 && parts_.snapshots && parts_.snapshots->keys().has_plain;
    }
    bool is_large() const noexcept { return schedule_.next_bytes() >= large_bytes; }
    bool needs_turn() const noexcept
    {
        return parts_.member && !takes(kind::checkpoint) && is_large() &&
               !replay_rules_.allows_replay();
    }

    /// The image of the present position, without the state and its sessions.
    durable_image present_image(std::vector<std::byte> resume) const
    {
        durable_image image;
        image.resume = std::move(resume);
        image.history = schedule_.history(world_.now());
        image.complete = parts_.state.reached() + 1;
        return image;
    }

    durable_snapshots::saved_function when_saved(bool whole, shared_function<void(error_code)> then)
    {
        return [this, runner = runner_.lock(), whole, then = std::move(then)](error_code ec,
                                                                              snapshot_info info) {
            if (runner->has_ended())
                return;
            taken(ec, std::move(info), whole);
            if (then)
                then(ec);
            if (std::exchange(callers_need_next_, false) && !runner->has_ended())
                take_deferred(core_.read_refusal());
            if (!ec && !runner->has_ended())
                replace_plain();
            runner->run();
        };
    }

    // -- the snapshot of a close

    bool wants_last() const
    {
        return !skips_last_ && core_.is_running() && !core_.halted() && parts_.state.whole() &&
               !takes(kind::checkpoint) && !parts_.options.log.read_only &&
               !parts_.log->records().has_failed() && schedule_.suits_close();
    }

    void save_last(std::vector<std::byte> resume, time_point deadline)
    {
        // The close then goes on to the store, which cancels the save.
        last_alarm_.emplace(world_).set(deadline, [this, runner = runner_] {
            auto const alive = runner.lock();
            end_last();
        });
        parts_.options.snapshot_executor = asio::any_io_executor(); // Its pool may have ended.
        save_to(*parts_.snapshots, std::move(resume), false,
                [this, runner = runner_.lock()](error_code ec, snapshot_info info) {
                    if (ec && after_last_)
                        report_failure(ec, info);
                    end_last();
                });
    }

    void end_last()
    {
        if (last_alarm_)
            last_alarm_->cancel();
        if (auto const done = std::exchange(after_last_, nullptr))
            done();
    }

    // -- snapshots by replay

    static replay_obstacle full_log() { return {errc::no_space, "the log is full"}; }

    /// Holds until the live state is saved.
    void forbid_replay(replay_obstacle const& why)
    {
        replay_rules_.forbid(why);
        if (replay_)
            replay_->stop(why);
    }

    void begin_replay(std::vector<std::byte> resume, bool may_be_ahead)
    {
        replay_ = new_shared<replay>(
            world_, parts_.codec, parts_.options.sessions,
            typename replay::calls{
                .read_log =
                    [this](position from, std::vector<std::byte> const& metadata,
                           shared_function<void()> wake) {
                        return parts_.log->read_commands(from, metadata, std::move(wake));
                    },
                .on_progress =
                    [this, goal = parts_.state.reached()](position reached) mutable {
                        if (reached >= std::exchange(goal, parts_.state.reached()))
                            aim_late();
                    },
                .on_ready =
                    [this] {
                        std::exchange(replay_, nullptr)
                            ->save(*parts_.snapshots, when_saved(true, nullptr));
                    },
                .on_failed =
                    [this, may_be_ahead](replay_obstacle const& why) {
                        replay_failed(why, may_be_ahead);
                    }});
        // A member keeps all entries after its snapshot's position in memory until that is saved,
        // and then writes them again. So its position is chosen when the replay has caught up.
        if (holds_commands_ && callers_.empty())
            tell_member_of_failure();
        else
            replay_->aim(present_image(std::move(resume)), parts_.state.digest());
        replay_->start(parts_.snapshots->reader(), replay_rules_.base());
    }

    void aim_late()
    {
        if (core_.lags() && !core_.halted())
            return;
        auto resume = core_.halted() ? std::nullopt : parts_.log->begin_snapshot();
        if (!resume)
            return cancel_replay();
        parts_.state.shapes().record_again();
        replay_->aim(present_image(std::move(*resume)), parts_.state.digest());
    }

    void replay_failed(replay_obstacle const& why, bool may_be_ahead)
    {
        auto const runner = runner_.lock();
        replay_ = nullptr;
        if (why.cause == asio::error::operation_aborted || core_.halted())
            return when_saved(true, nullptr)(asio::error::operation_aborted, {});
        replay_rules_.forbid(why);
        if (why.doubts_base)
            parts_.snapshots->share_nothing();
        core_.on_save_ended();
        tell_member_of_failure();
        bool const is_urgent = !callers_.empty() || core_.life().is(life_cycle::phase::closing);
        awaits_turn_ = parts_.member && (core_.lags() || (needs_turn() && !is_urgent));
        if (awaits_turn_)
            callers_.complete_all(errc::overloaded, snapshot_info());
        else
            take(may_be_ahead);
        runner->run();
    }

    void tell_member_of_failure()
    {
        if (parts_.member)
            parts_.member->snapshot_failed();
    }

    // -- a small volume: see volume_share

    bool shares_volume() const
    {
        auto const& o = parts_.options;
        return !takes(kind::checkpoint) && o.snapshot_every_bytes != 0 &&
               o.log.segment_bytes == wal_options::segments_that_grow;
    }
    /// The log has heard of a new snapshot with this size.
    void share_volume(std::uint64_t bytes)
    {
        auto const older_bytes = std::exchange(newest_bytes_, bytes);
        has_tried_to_drop_ = has_dropped_older_ = is_requested_ = false;
        parts_.log->share_volume(sizes_with(older_bytes));
    }
    snapshot_sizes sizes_with(std::uint64_t older_bytes) const
    {
        return {newest_bytes_, newest_bytes_ + older_bytes,
                parts_.options.snapshot_every_bytes != 0, shares_volume()};
    }
    /// Only a snapshot lets the log shrink, so the log gives way to one that has found no space.
    /// A kill may have prevented the trim after the last snapshot. It waits until space is short,
    /// because standbys and backups renew their holds only after the opening.
    void shrink_log()
    {
        parts_.log->records().release_spare();
        if (auto const kept = parts_.snapshots->kept(); kept && kept->size() > 1)
            parts_.log->trim_to(*kept, nullptr);
    }
    void snapshot_not_taken(error_code const& ec)
    {
        has_tried_to_drop_ = has_dropped_older_; // A read may have failed only once.
        if (has_dropped_older_)
            error_ = explained(ec, dropped_text);
        // Room cannot help such a snapshot, so commands may have it.
        if (ec != boost::system::errc::no_space_on_device)
            parts_.log->share_volume({});
    }

    /// The last resort, when neither the log nor a snapshot has room.
    bool may_drop_older() const
    {
        auto const retry = schedule_.retry_at();
        return error_ == boost::system::errc::no_space_on_device && !has_tried_to_drop_ &&
               shares_volume() && retry && schedule_.may_free_log(*retry);
    }
    /// Calls `then` once the log has given up the records of that snapshot too.
    void drop_older(shared_function<void()> const& then)
    {
        has_tried_to_drop_ = true;
        parts_.snapshots->drop_older(
            guarded(runner_, [this, then, newest = base().id](bool is_done) {
                auto const kept = parts_.snapshots ? parts_.snapshots->kept() : std::nullopt;
                if (!is_done || !kept || !core_.is_running() || newest != base().id)
                    return;
                has_dropped_older_ = true;
                parts_.log->share_volume(sizes_with(0));
                parts_.log->trim_to(*kept, guarded(runner_, [this, then](error_code) {
                    if (has_dropped_older_)
                        then();
                }));
                error_ = explained(errc::no_space, dropped_text);
                runner_.lock()->tell({durable_event_kind::snapshot_failed,
                                      parts_.state.reached() + 1,
                                      errc::no_space,
                                      dropped_text,
                                      {}});
            }));
    }
    static constexpr char const* dropped_text =
        "for lack of room, only the newest snapshot and the log after it are left";

    // -- outcomes

    durable_image image() const
    {
        auto image = present_image({});
        image.saved = &parts_.state.value();
        image.sessions = client_sessions(parts_.state.sessions());
        return image;
    }

    /// A snapshot was loaded or saved: see proven_snapshot.
    void note(snapshot_info const& s, position complete, bool is_scheduled,
              std::chrono::seconds pause)
    {
        set_replay_base(s);
        bool const is_checkpoint = takes(kind::checkpoint) && s.codec_version == checkpoint_version;
        if (!is_checkpoint)
            proven_ = {s.id, s.position, complete, is_scheduled, s.raw_size};
        if (takes(kind::checkpoint) && !is_checkpoint && s.id != 0)
            return displace_copy(pause);
        schedule_.measured(s.raw_size);
        if (keeps_copy() && --checkpoints_owed_ != 0)
            schedule_.repeat_at(world_.now() + copy_time);
    }
    /// A copy takes as much space as its database, and an opening reads the whole newest snapshot.
    void displace_copy(std::chrono::seconds pause)
    {
        checkpoints_owed_ = parts_.options.snapshots.generations;
        schedule_.repeat_at(world_.now() + pause);
    }

    void measure_log() { schedule_.log_has_written(parts_.log->records().written_bytes()); }

    void watch_space()
    {
        if (!schedule_.asks_for_space() || parts_.log->records().asks_for_snapshots())
            return;
        world_.file_job([directory = state_directory(parts_.options.directory)](
                            auto& files, error_code&) { return directory.free_space(files); },
                        guarded(runner_, [this](error_code ec, std::uint64_t bytes) {
                            if (!ec)
                                schedule_.has_space(bytes);
                        }));
    }

    void report_failure(error_code const& ec, snapshot_info& info)
    {
        info.detail = "state " + boost::core::demangle(parts_.codec.types.state->name()) +
                      (info.detail.empty() ? "" : ": ") + info.detail;
        bool const is_refused = ec == errc::cannot_decode;
        error_ = is_refused ? explained(ec, info.detail) : ec; // The problem then names the class.
        runner_.lock()->tell({is_refused ? durable_event_kind::snapshot_refused
                                         : durable_event_kind::snapshot_failed,
                              parts_.state.reached() + 1,
                              ec,
                              info.detail,
                              {}});
    }

    void taken(error_code ec, snapshot_info info, bool whole)
    {
        core_.on_save_ended();
        if (auto const& failure = core_.life().failure(); ec && failure)
            ec = failure;
        error_ = ec;
        if (ec != asio::error::operation_aborted)
            schedule_.ended(world_.now(), !ec);
        if (!ec && replacements_left_ != 0)
            --replacements_left_;
        if (!ec)
            stored_versions_.reset();
        if (!ec)
            note(info, whole ? 0 : parts_.state.reached() + 1, callers_.empty(), copy_time);
        if (!ec && !core_.life().failure())
            parts_.log->snapshot_taken(info.position, whole, parts_.snapshots->kept());
        else
            tell_member_of_failure();
        if (!ec)
            share_volume(info.size);
        if (ec == boost::system::errc::no_space_on_device && !core_.life().failure())
            shrink_log();
        if (ec && ec != asio::error::operation_aborted &&
            (core_.is_running() || is_taking_overdue_))
            report_failure(ec, info);
        if (!ec)
            parts_.trials->unproven = info.detail;
        if (auto why = parts_.trials->take_skipped(); !ec && !why.empty())
            runner_.lock()->tell({durable_event_kind::trial_skipped,
                                  parts_.codec.next_position(info.position),
                                  make_error_code(boost::system::errc::not_enough_memory),
                                  std::move(why),
                                  {}});
        if (ec && ec != asio::error::operation_aborted && core_.is_running())
            snapshot_not_taken(ec);
        if (!callers_need_next_)
            callers_.complete_all(ec, info);
    }

    World& world_;
    state_parts<durable_types>& parts_;
    state_core& core_;
    std::weak_ptr<Runner> runner_;
    snapshot_schedule schedule_;
    bool holds_commands_ = false; ///< See log_rules::holds_commands.
    bool awaits_turn_ = false;    ///< The members of a group save large states one after the other.
    bool awaits_place_ = false;   ///< See save_places.
    bool awaits_whole_ = false;   ///< That snapshot must not be fuzzy.
    bool is_requested_ = false;   ///< By the log.
    bool is_taking_overdue_ = false;
    bool has_freed_leftovers_ = false;
    std::uint64_t newest_bytes_ = 0; ///< The size of the newest snapshot's file.
    bool has_tried_to_drop_ = false; ///< These two: since the newest snapshot.
    bool has_dropped_older_ = false;
    bool callers_need_next_ = false;     ///< They came after the snapshot in flight had begun.
    std::uint32_t checkpoints_owed_ = 0; ///< Until the store drops the newest copy.
    std::uint32_t replacements_left_ =
        0; ///< A plain snapshot that cannot be removed ends them too.
    error_code error_;
    proven_snapshot proven_;
    /// Those of the loaded snapshot. Unset once this program has created the state, or saved it.
    std::optional<class_versions> stored_versions_;
    bool skips_last_ = false;
    shared_function<void()> after_last_; ///< Set while a close waits for its snapshot.
    std::optional<alarm<World>> last_alarm_;
    replay_rules replay_rules_;
    std::shared_ptr<replay> replay_; ///< Until it fails, or its save begins.
    waiter_queue<void(error_code, snapshot_info)> callers_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHECKPOINT_ENGINE_HPP
#define PERDURE_DURABLE_DETAIL_CHECKPOINT_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/checkpoints/checkpoint_bytes.hpp>
#include <perdure/durable/detail/checkpoints/first_checkpoint.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A portable_codec that notes whether the loaded value has pointers to its own members.
template <class State>
struct pointer_noting_codec : portable_codec {
    bool* points_into_itself = nullptr;
    State* place = nullptr; ///< If set, it gets the value instead of the store's object.

    void decode(byte_source& source, State& fresh) const
    {
        if (place != nullptr)
            *place = State{};
        State& value = place != nullptr ? *place : fresh;
        portable_iarchive ar(source, limits);
        ar >> value;
        if (ar.remaining() != 0)
            throw_archive_error(errc::malformed, "bytes are left over behind the value");
        *points_into_itself = has_pointer_into(ar, std::addressof(value), sizeof value);
    }
};

/// Implements checkpointer, whose comments describe these functions.
///
/// Invariants:
///   1. one checkpoint is under way at a time;
///   2. each snapshot is at least as new as the one before (checked in every build);
///   3. the log reaches back to the oldest snapshot that is kept;
///   4. a checkpoint that leaves the whole log succeeds only once a first_checkpoint is durable.
template <class State>
class checkpoint_engine : public std::enable_shared_from_this<checkpoint_engine<State>> {
public:
    using waiters = waiter_queue<void(error_code, snapshot_info)>;

    checkpoint_engine(std::shared_ptr<log_engine> const& log, std::string directory,
                      snapshot_options options)
        : world_(log_view<any_world>{*log}.world()),
          executor_(log->executor()),
          log_(log),
          directory_(std::move(directory)),
          options_(std::move(options))
    {
        auto const& packing = log_view<any_world>{*log}.options().packing;
        with_keys_of(packing, options_);
        options_.encrypts = options_.encrypts.value_or(packing.encryption != nullptr);
        check(options_);
        if (!log_view<any_world>{*log}.options().retention.empty())
            throw std::invalid_argument(
                "wal_options::retention is set; a log with a checkpointer allows none, "
                "because it would remove records that snapshots need");
        log->keep_last_space();
        // The trim removes the only other copy, and a type may save what it cannot load.
        auto const strictly = [](std::function<void(byte_source&)> load) {
            return [load = std::move(load)](byte_source& source) {
                load(source);
                context_of(source).original->refuse_forgotten();
            };
        };
        if (options_.trial_load)
            options_.trial_load = strictly(options_.trial_load);
        else
            options_.trial_load = [trials = trials_, load = strictly(trial_load_of<State>()),
                                   files = world_.blocking_files()](byte_source& source) {
                trials->run_load(load, source, files);
            };
    }

    checkpoint_bytes encode(State const& state) const
    {
        auto bytes = encode(state, store_ ? store_->written_versions() : nullptr);
        bytes.try_if_urgent(options_.trial_load, *trials_);
        return bytes;
    }
    checkpoint_bytes encode(State const& state, class_versions const* written) const
    {
        return checkpoint_bytes(state, world_.blocking_files(), place_,
                                options_.encrypts == true ? options_.keys.get() : nullptr, written);
    }

    asio::any_io_executor const& executor() const noexcept { return executor_; }

    void abandon()
    {
        store_ = {};
        caller_.reset();
    }

    snapshot_report recover(State& state, record_visitor& visitor)
    {
        auto const log = log_.lock();
        if (store_)
            refuse(errc::already_open, "the state was recovered before");
        if (!log || !log->is_open())
            refuse(errc::closed, "open the log first");

        options_.log_id = hash128{log->id().high, log->id().low};
        auto files = world_.blocking_files();
        place_ = absolute_path(files, directory_);
        // A snapshot is written in one long job, for which the syncs of the log must not wait.
        owned_engine store(make_snapshot_engine(world_.apart(), directory_, options_));
        error_code ec;
        bool points_into_itself = false;
        pointer_noting_codec<State> codec{{}, &points_into_itself};
        auto loaded = load(*store, codec, ec);
        // The log alone may still have everything. But an empty one cannot be the log that these snapshots were taken of.
        if (ec == errc::no_good_snapshot && log->next() == 1)
            refuse(errc::acknowledged_data_lost, "no snapshot can be loaded, and the log is empty");
        if (ec && ec != errc::no_snapshot && ec != errc::no_good_snapshot)
            refuse(ec, loaded.info.detail.empty() ? "the newest snapshot cannot be loaded"
                                                  : loaded.info.detail);

        bool const has_loaded = loaded.value.has_value();
        position const from = has_loaded ? loaded.info.position : 1;
        if (!reaches_end(from, {log->front(), log->next()}))
            refuse_gap(*log, from, loaded.report);
        if (loaded.value && points_into_itself) {
            // A move would not correct the pointers, and a copy would need the memory twice.
            loaded.value.reset();
            codec.place = std::addressof(state);
            if (load(*store, codec, ec).info.id != loaded.info.id)
                refuse(ec ? ec
                          : make_error_code(boost::system::errc::resource_unavailable_try_again),
                       "the snapshot cannot be loaded a second time");
        } else if (loaded.value) {
            state = std::move(*loaded.value);
        }

        std::optional<first_checkpoint> first, unnoted;
        if (log->front() == 1) {
            first = first_checkpoint::read(files, place_, log->id(), ec);
            if (ec)
                refuse(ec, "the directory cannot be listed");
            // A crash has prevented the note, or the snapshot is not from this version's checkpointer.
            if (!first && has_loaded && !log_view<any_world>{*log}.options().read_only)
                unnoted = measure(state, from, *store);
        }
        replay(*log, from, visitor, has_loaded ? std::nullopt : first,
               [&] { check_replayed(state, *first, loaded.report, log->id(), *store); });
        if (unnoted) // After an error, the next checkpoint tries again.
            unnoted->write(files, place_, log->id(), ec);
        has_note_ = first || (unnoted && !ec);

        kept_ = {from};
        store_ = std::move(store);
        return std::move(loaded.report);
    }

    void save(checkpoint_bytes state, position last, std::unique_ptr<waiters> caller)
    {
        auto const log = log_.lock();
        if (!log || !store_)
            return caller->complete_all(errc::closed, snapshot_info());
        BOOST_ASSERT(!kept_.empty());
        // Concurrent saves could finish in any order, and the trim relies on theirs.
        if (caller_)
            return caller->complete_all(errc::overloaded, snapshot_info());
        if (last >= log->next() || last + 1 < kept_.back())
            return caller->complete_all(errc::position_out_of_range, snapshot_info());
        if (state.error)
            return caller->complete_all(state.error, snapshot_info{.detail = state.reason});

        log_waiter durable;
        durable.at = last;
        durable.handler = [self = this->shared_from_this(),
                           bytes = std::make_shared<checkpoint_bytes>(std::move(state)),
                           last](error_code ec, position) { self->write(ec, bytes, last + 1); };
        log_calls<any_world>{*log}.wait_durable(std::move(durable));
        caller_ = std::move(caller);
    }

private:
    static loaded_snapshot<State> load(snapshot_engine& store,
                                       pointer_noting_codec<State> const& codec, error_code& ec)
    {
        loaded_snapshot<State> result;
        value_loader<State, pointer_noting_codec<State>> loader(codec, result.value);
        result.info = store.load_newest(loader, result.report, ec);
        return result;
    }

    /// Nothing if the state cannot be encoded.
    std::optional<first_checkpoint> measure(State const& state, position next,
                                            snapshot_engine const& store) const
    {
        auto const bytes = encode(state, store.written_versions());
        return bytes.error ? std::nullopt : std::optional(first_checkpoint::of(bytes, next));
    }

    void check_replayed(State const& state, first_checkpoint const& first,
                        snapshot_report const& report, wal_format::log_id const& log,
                        snapshot_engine const& store) const
    {
        auto const* const rejected = rejected_snapshot(report);
        auto const replayed = measure(state, first.next, store);
        if (!replayed || !first.had_more_than(*replayed, rejected != nullptr))
            return;
        refuse(rejected ? errc::cannot_decode : errc::acknowledged_data_lost,
               (rejected ? rejected->detail : "no snapshot can be loaded") +
                   ", and the first checkpoint may have held data that is not in the log" +
                   first.remedy(log));
    }

    /// The newest intact snapshot that State cannot read; null if there is none.
    static passed_over const* rejected_snapshot(snapshot_report const& report)
    {
        for (auto const& snapshot : report.passed)
            if (!snapshot.detail.empty())
                return &snapshot;
        return nullptr;
    }

    /// Only the opening that finds damage reports the positions that it gave up. A later replay must not skip them unasked.
    /// Calls `check()` if the state has all records of `first`, and no later one.
    template <class Check>
    void replay(log_engine& log, position from, record_visitor& visitor,
                std::optional<first_checkpoint> const& first, Check const& check) const
    {
        position checked_at = first ? first->next : 0;
        auto const mode = log_view<any_world>{log}.options().mode;
        bool const may_skip =
            mode == recovery_mode::point_in_time || mode == recovery_mode::salvage;
        position expected = from;
        auto const reach = [&](position at) {
            if (at != expected && !may_skip)
                refuse(errc::acknowledged_data_lost,
                       "the log lacks " + counted(position_range{expected, at - 1}));
            if (at != expected && expected < checked_at)
                checked_at = 0; // The program has given up data.
            if (expected == checked_at)
                check();
            expected = at + 1;
        };
        record_visitor_of checked([&](position at, std::span<std::byte const> record) {
            reach(at);
            visitor.visit(at, record);
        });
        error_code ec;
        auto const next = log_calls<any_world>{log}.replay(from, checked, ec);
        if (ec)
            refuse(ec, "the replay stopped at position " + std::to_string(next));
        reach(log.next());
        if (checked_at > log.next() && !may_skip)
            refuse(errc::acknowledged_data_lost,
                   "no snapshot can be loaded, and the log lacks " +
                       counted(position_range{log.next(), checked_at - 1}) +
                       first->remedy(log.id()));
    }

    void write(error_code ec, std::shared_ptr<checkpoint_bytes> const& bytes, position next)
    {
        if (ec || !store_)
            return finish(ec, {});
        BOOST_ASSERT(caller_);
        BOOST_ASSERT(next >= kept_.back());
        auto const op = store_->stream([bytes](byte_sink& sink) { bytes->move_to(sink); }, [] {});
        op->owner = class_of_value<State, portable_codec>();
        op->waiting.push(
            [self = this->shared_from_this(), bytes](error_code ec, snapshot_info const& info) {
                self->note(ec, info, *bytes);
            });
        op->start(next, portable_codec::id(), portable_codec::version());
    }

    void note(error_code ec, snapshot_info const& info, checkpoint_bytes const& bytes)
    {
        auto const log = log_.lock();
        if (ec || !store_ || has_note_ || !log || log->front() != 1)
            return trim(ec, info);
        world_.file_job([first = first_checkpoint::of(bytes, info.position), place = place_,
                         id = log->id()](any_files& files,
                                         error_code& ec) { first.write(files, place, id, ec); },
                        [self = this->shared_from_this(), info](error_code ec) {
                            self->has_note_ = !ec;
                            self->trim(ec, info);
                        });
    }

    void trim(error_code ec, snapshot_info const& info)
    {
        if (ec || !store_)
            return finish(ec, info);
        if (info.position < kept_.back())
            return stop(info);
        // A save that failed may have left a snapshot too. Not counting it only keeps more records.
        kept_.push_back(info.position);
        if (kept_.size() > options_.generations)
            kept_.erase(kept_.begin());
        auto const log = log_.lock();
        if (!log || kept_.size() < options_.generations)
            return finish({}, info);
        BOOST_ASSERT(kept_.size() == options_.generations);
        PERDURE_COSTLY_ASSERT(std::ranges::is_sorted(kept_));
        auto const first =
            first_needed(info.position, kept_.front(), kept_, {log->front(), log->next()});
        if (!first)
            return stop(info);
        log_calls<any_world>{*log}.trim(
            *first - 1,
            [self = this->shared_from_this(), info](error_code ec) { self->finish(ec, info); },
            executor_);
    }

    void stop(snapshot_info const& info)
    {
        store_ = {};
        finish(PERDURE_BROKEN_INVARIANT, info);
    }

    void finish(error_code ec, snapshot_info const& info)
    {
        if (auto const caller = std::move(caller_))
            caller->complete_all(ec, info);
    }

    [[noreturn]] void refuse_gap(log_engine& log, position from,
                                 snapshot_report const& report) const
    {
        // Nothing is lost if another program can read a newer snapshot.
        if (auto const* const rejected = rejected_snapshot(report); rejected && from < log.front())
            refuse(errc::cannot_decode, rejected->detail);
        refuse(errc::acknowledged_data_lost, "the replay must start at position " +
                                                 std::to_string(from) + ", but the log starts at " +
                                                 std::to_string(log.front()) + " and ends before " +
                                                 std::to_string(log.next()));
    }

    [[noreturn]] void refuse(error_code ec, std::string const& why) const
    {
        throw boost::system::system_error(ec, "recovery from " + directory_ + ": " + why);
    }

    any_world world_;
    asio::any_io_executor executor_;
    std::weak_ptr<log_engine> log_;
    std::string directory_;
    std::string place_ = directory_; ///< Absolute from the recovery on.
    snapshot_options options_;
    std::shared_ptr<snapshot_trials> trials_ = new_shared<snapshot_trials>();
    owned_engine<snapshot_engine> store_; ///< Set by a successful recovery.
    bool has_note_ = false;               ///< See first_checkpoint.
    /// Where the replay starts for each of the newest snapshots, oldest first. Position 1 stands for the initial state.
    std::vector<position> kept_;
    std::unique_ptr<waiters> caller_; ///< Of the checkpoint that is under way.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_OPENING_HPP
#define PERDURE_DURABLE_DETAIL_STATE_OPENING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/directory/failure_history.hpp>
#include <perdure/durable/detail/directory/history_witness.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/state_recovery.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <chrono>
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

/* Recovers a state. It decides first, and changes files afterwards:
 *
 *     read:   lock and scan the log -> read the manifest -> load a snapshot -> replay
 *     write:  repair the log -> write the manifest -> put damaged snapshots aside -> start the log
 *
 * So an opening that refuses the data has changed none of it.
 *
 * This object is a member of its runner. The program's code may destroy the runner's owner, which
 * takes the log from the parts. Each step checks for that, and keeps the runner alive.
 */
template <class World>
class state_opening {
public:
    using done_function = shared_function<void(error_code)>;

    state_opening(World& world, state_parts<durable_types>& parts, log_owner& owner)
        : world_(world), parts_(parts), owner_(owner)
    {
    }

    durable_report const& report() const noexcept { return report_; }
    failure_history const& history() const noexcept { return history_; }
    std::uint64_t replayed_bytes() const noexcept { return replayed_bytes_; }
    std::uint64_t replayed_count() const noexcept { return replayed_count_; }
    std::chrono::nanoseconds replay_time() const noexcept { return replay_time_; }
    /// Whether a group continues this state.
    bool has_moved() const noexcept { return stored_.has_moved; }
    /// Whether the disk had no space for the manifest, and the log will not save it either.
    bool manifest_is_unsaved() const noexcept { return manifest_is_unsaved_; }

    /// @param follows  the state takes only records of a primary, until a promotion begins an epoch
    void begin(std::shared_ptr<void> const& runner, bool follows, done_function done)
    {
        BOOST_ASSERT(!done_);
        runner_ = runner;
        follows_ = follows;
        done_ = std::move(done);
        since_ = world_.now();
        auto places = world_.blocking_files();
        parts_.options.directory = absolute_path(places, parts_.options.directory);
        if (auto const& second = parts_.options.log.second_directory; !second.empty())
            parts_.manifest.second_directory = absolute_path(places, second);
        if (parts_.database)
            return parts_.database->prepare(report_, follows, then(&state_opening::open_log));
        open_log();
    }

    /// Returns false if the program has destroyed the state.
    bool progress(durable_progress::stage at, position next, position until)
    {
        until_ = until;
        if (parts_.log && parts_.options.on_progress)
            parts_.options.on_progress({at, next, until});
        return parts_.log != nullptr;
    }

    /// Returns why the state cannot be opened.
    error_code replay(std::span<decided_command const> batch)
    {
        error_code ec;
        for (auto c = batch.begin(); c != batch.end() && !ec && parts_.log; ++c)
            replay(*c, ec);
        return ec;
    }

    /// See log_owner::apply_early.
    error_code apply_early(decided_command const& c)
    {
        auto const& state = parts_.state;
        if (!parts_.log || state.broken())
            return {};
        error_code refused;
        replay(c, refused);
        if (refused && !state.broken())
            return refused;
        if (state.thrown())
            thrown_.emplace_back(c.at, state.thrown());
        if (refused) { // The opening continues, and the state stops after it.
            report_.detail.clear();
            report_.refused = 0;
        }
        return {};
    }
    /// The exceptions that apply_early() has met, with the positions of their commands.
    auto take_thrown() noexcept { return std::exchange(thrown_, {}); }

    /// See log_owner::pass_over.
    void pass_over(position at)
    {
        if (parts_.state.broken())
            return;
        bool const was_whole = parts_.state.whole();
        parts_.state.skip(at);
        if (!was_whole && parts_.log)
            parts_.log->arrived(at, parts_.state.digest());
    }

    /// Completes the report. `in` is the subdirectory that an error of the system is about.
    void conclude(error_code const& ec, char const* in)
    {
        if (ec && in != nullptr && ec.category() != perdure::category() && report_.detail.empty())
            report_.detail = parts_.options.directory + in + ": " + ec.message();
        if (auto const* const rejected = rejected_snapshot();
            rejected && ec == condition::corruption)
            report_.detail =
                rejected->detail + (report_.detail.empty() ? "" : "; ") + report_.detail;
        report_.took = world_.now() - since_;
    }

    /// The newest intact snapshot that the state's type could not read; null if there is none.
    passed_over const* rejected_snapshot() const noexcept
    {
        for (auto const& snapshot : report_.snapshots.passed)
            if (snapshot.reason == errc::cannot_decode && !snapshot.detail.empty())
                return &snapshot;
        return nullptr;
    }

    /// Calls `done(error_code)` on the loop.
    void save_manifest(done_function done)
    {
        world_.file_job(manifest_job(),
                        [this, runner = runner_.lock(), done = std::move(done)](error_code ec) {
                            manifest_is_unsaved_ = ec.failed();
                            if (parts_.log)
                                done(ec);
                        });
        manifest_is_unsaved_ = false;
    }

private:
    state_directory directory() const { return state_directory(parts_.options.directory); }

    history_witness::save_function manifest_job() const
    {
        return [directory = directory(), opened = parts_.manifest, follows = follows_,
                skipped = skipped_,
                with_commands = commands_changed_](any_files& files, error_code& ec) {
            auto m = opened;
            if (m.of == manifest::kind::alone) {
                // On a full disk, this job may run after a primary has begun its epoch.
                m.epochs = directory.read_epochs(files, ec);
                if (!follows)
                    m.begin_life();
                // Without sound epochs, a state works but gets no standbys.
                if (!ec || ec == condition::corruption)
                    directory.copy_epochs(files, m.epochs, ec);
            }
            if (!ec && skipped)
                write_small_file(files, directory.root(), skipped_commands::name, *skipped, ec);
            if (!ec)
                directory.write_manifest(files, m, with_commands, ec);
            // A program's own log and store need no directory.
            if (ec == boost::system::errc::no_such_file_or_directory)
                ec = {};
        };
    }

    /// A handler that continues with `next()`, or ends the opening with its error.
    template <class F>
    done_function then(char const* in, F next)
    {
        return [this, runner = runner_.lock(), in, next](error_code ec) {
            if (!parts_.log)
                return;
            if (ec)
                return end(ec, in);
            next();
        };
    }

    done_function then(void (state_opening::*next)())
    {
        return then(nullptr, [this, next] { (this->*next)(); });
    }

    void end(error_code ec, char const* in = nullptr)
    {
        conclude(ec, in);
        std::exchange(done_, nullptr)(ec);
    }

    // -- reading

    void open_log()
    {
        if (progress(durable_progress::stage::opening_log, 0, 0))
            parts_.log->open(report_, then("/log", [this] { read_manifest(); }));
    }

    void read_manifest()
    {
        world_.file_job(
            [directory = directory()](auto& files, error_code& ec) {
                return directory.read_identity(files, ec);
            },
            [this, next = then("/manifest", [this] { check_commands(); })](
                error_code ec, state_directory::identity found) {
                stored_ = std::move(found);
                if (ec == errc::unsupported_version)
                    report_.detail = "a newer program has written the manifest";
                next(ec);
            });
    }

    void check_commands()
    {
        auto& commands = parts_.manifest.commands = stored_.commands;
        if (auto const ec = recovery_.check_commands(commands))
            return end(ec);
        commands_changed_ = !stored_.has_commands_file || commands != stored_.commands;
        if (auto file = recovery_.choose_skipped(stored_.manifest, stored_.skipped);
            file != stored_.skipped && !file.empty())
            skipped_ = std::move(file);
        if (parts_.database)
            return parts_.database->inspect(stored_.manifest.has_value(),
                                            then(&state_opening::load_snapshot));
        load_snapshot();
    }

    void load_snapshot()
    {
        if (!progress(durable_progress::stage::loading_snapshot, 1, 0))
            return;
        auto const log = parts_.log->id();
        parts_.options.snapshots.log_id = {log.high, log.low};
        parts_.snapshots = parts_.make_snapshots(parts_.options);
        choose_snapshot(parts_.log->oldest_usable_snapshot());
    }

    void choose_snapshot(std::uint64_t log_start)
    {
        parts_.snapshots->log_starts_at(log_start);
        parts_.snapshots->load([this, runner = runner_.lock(),
                                log_start](error_code ec, durable_image* image,
                                           snapshot_info const& info, snapshot_report found) {
            if (!parts_.log)
                return;
            report_.snapshots = std::move(found);
            // Without a good snapshot, the log may still reach back to the beginning.
            if (ec && ec != errc::no_good_snapshot && ec != errc::no_snapshot)
                return refuse_snapshots(ec, info.detail);
            // A standby gets lost commands from its primary.
            if (image && !follows_ && info.position >= log_start && has_passed_suspect())
                return confirm_fallback(new_shared<durable_image>(std::move(*image)), info);
            resume_from(image, info);
        });
    }

    bool has_passed_suspect() const
    {
        return std::ranges::any_of(report_.snapshots.passed, [](passed_over const& p) {
            return p.crashed_before && !p.put_aside;
        });
    }

    /// Interrupted loads prove nothing against a snapshot. So an older one may only replace it if
    /// the log has all later commands, and the first scan has not read them.
    void confirm_fallback(std::shared_ptr<durable_image> const& image, snapshot_info const& info)
    {
        parts_.log->find_gap(parts_.codec.next_position(info.position),
                             [this, runner = runner_.lock(), image, info](bool has_gap) {
                                 if (!parts_.log)
                                     return;
                                 if (!has_gap)
                                     return resume_from(image.get(), info);
                                 image->loaded = nullptr; // Two states may not fit into memory.
                                 choose_snapshot(info.position + 1);
                             });
    }

    void refuse_snapshots(error_code ec, std::string const& why)
    {
        if (!why.empty())
            report_.detail = why;
        if (ec == errc::wrong_log) {
            report_.detail =
                "the snapshots in " + directory().snapshots() + " belong to another log";
            if (report_.log.outcome == recovery_outcome::created)
                ec = errc::acknowledged_data_lost; // That log is gone.
        }
        end(ec, "/snapshots");
    }

    void resume_from(durable_image* image, snapshot_info const& info)
    {
        if (image) {
            history_ = image->history;
            resume_ = std::move(image->resume);
            report_.loaded = info;
            parts_.trials->loaded(info.raw_size);
        }
        if (parts_.database)
            return parts_.database->resume(image,
                                           image ? parts_.codec.next_position(info.position) : 1,
                                           then(&state_opening::replay_log));
        if (image)
            recovery_.load(std::move(*image), info);
        replay_log();
    }

    void replay_log()
    {
        auto const next = parts_.state.reached() + 1;
        parts_.log->arrived(next - 1, parts_.state.digest());
        replay_since_ = world_.now();
        parts_.log->replay(owner_, report_, next, resume_, then("/log", [this] { identify(); }));
    }

    void replay(decided_command const& c, error_code& ec)
    {
        if (recovery_.skip(c.at))
            return;
        if (parts_.database)
            ec = parts_.database->replay(c);
        else
            apply(c, ec);
        replayed_bytes_ += c.record.size();
        ++replayed_count_;
        if (!ec && replayed_count_ % 4096 == 0)
            progress(durable_progress::stage::replaying, c.at + 1, until_);
    }

    void apply(decided_command const& c, error_code& ec)
    {
        auto& command = parts_.command_for(c.record);
        bool const was_whole = parts_.state.whole();
        auto const result = recovery_.replay(command, c.at, c.record, ec);
        if (!ec && parts_.log && !parts_.log->disk()) // Only a group compares results.
            parts_.report_result(c.at, command, was_whole ? result : errc::result_forgotten, true);
    }

    void identify()
    {
        if (auto const ec = parts_.database ? parts_.database->end_replay() : error_code())
            return end(ec);
        replay_time_ = world_.now() - replay_since_;
        auto& m = parts_.manifest;
        m.type = parts_.options.log.type;
        if (m.type.empty() && stored_.manifest)
            m.type = stored_.manifest->type;
        if (auto const ec = parts_.log->identify(stored_.manifest, m, report_))
            return end(ec);
        if (parts_.options.log.read_only)
            return start();
        parts_.log->begin_writing(report_, then("/log", [this] { write_manifest(); }));
    }

    // -- writing

    /// The manifest follows the log, because a manifest without a log means that the log is lost.
    void write_manifest()
    {
        if (stored_.manifest == parts_.manifest &&
            (!commands_changed_ || parts_.manifest.commands.empty()))
            return settle_snapshots();
        save_manifest([next = then("/manifest", [this] { settle_snapshots(); })](error_code ec) {
            // A state stays readable on a full disk. See set_witness().
            bool const full = ec == errc::no_space || ec == boost::system::errc::no_space_on_device;
            next(full ? error_code() : ec);
        });
    }

    /// The log then saves the manifest before its first record. If it cannot, the runner tries later.
    void set_witness()
    {
        // A member has no marks, so its records need not wait.
        bool const waits = manifest_is_unsaved_ && parts_.manifest.of == manifest::kind::alone;
        auto unsaved = waits ? manifest_job() : history_witness::save_function();
        if (parts_.log->set_witness(new_shared<history_witness>(directory(), std::move(unsaved))) &&
            waits)
            manifest_is_unsaved_ = false;
    }

    void settle_snapshots()
    {
        set_witness();
        parts_.snapshots->settle([this, next = then("/snapshots", [this] { start(); })](
                                     error_code ec, snapshot_report found) {
            if (!ec)
                report_.snapshots = std::move(found);
            next(ec);
        });
    }

    void start()
    {
        parts_.log->start(report_, then("/log", [this] { end({}); }));
    }

    World& world_;
    state_parts<durable_types>& parts_;
    log_owner& owner_;
    std::weak_ptr<void> runner_;
    done_function done_;

    state_recovery<durable_types> recovery_{parts_.options, parts_.codec, parts_.state};
    durable_report& report_ = recovery_.report;
    state_directory::identity stored_;
    bool follows_ = false;
    std::optional<std::vector<std::byte>> skipped_; ///< That file, if it must be written.
    bool commands_changed_ = false;
    bool manifest_is_unsaved_ = false;
    failure_history history_;
    std::vector<std::byte> resume_; ///< See durable_image.
    time_point since_{}, replay_since_{};
    std::chrono::nanoseconds replay_time_{};
    position until_ = 0;
    std::uint64_t replayed_bytes_ = 0;
    std::uint64_t replayed_count_ = 0;
    std::vector<std::pair<position, std::exception_ptr>> thrown_;
};

} // namespace perdure::detail

#endif

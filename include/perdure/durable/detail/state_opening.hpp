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

/* Recovers a state by the steps that advance() lists. It decides first, and changes files
 * afterwards, so an opening that refuses the data has changed none of it.
 *
 * This object is a member of its runner. The program's code may destroy the runner's owner, which
 * takes the log from the parts. No step begins after that.
 */
template <class World>
class state_opening final : private replay_target {
public:
    using done_function = replay_target::done_function;
    /// Saves the state with this metadata of its log.
    using save_function = shared_function<void(std::vector<std::byte>, done_function)>;

    state_opening(World& world, state_parts<durable_types>& parts, save_function save)
        : world_(world), parts_(parts), save_(std::move(save))
    {
    }

    durable_report const& report() const noexcept { return report_; }
    failure_history const& history() const noexcept { return history_; }
    /// Those of the loaded snapshot: see durable_image::versions.
    class_versions const& stored_versions() const noexcept { return stored_versions_; }
    std::uint64_t replayed_bytes() const noexcept { return replayed_bytes_; }
    std::uint64_t replayed_count() const noexcept { return replayed_count_; }
    std::chrono::nanoseconds replay_time() const noexcept { return replay_time_; }
    /// Whether the log has digests that a replay may have to check.
    bool has_digests() const noexcept { return has_digests_; }
    /// Whether a group continues this state.
    bool has_moved() const noexcept { return stored_.has_moved; }
    /// Whether the disk had no space for the manifest, and the log will not save it either.
    bool manifest_is_unsaved() const noexcept { return manifest_is_unsaved_; }

    /// @param follows  the state takes only records of a primary, until a promotion begins an epoch
    void begin(bool follows, done_function done)
    {
        BOOST_ASSERT(!done_);
        opener_ = parts_.log->open({parts_.lifetime, *this, report_});
        follows_ = follows;
        done_ = std::move(done);
        since_ = world_.now();
        auto places = world_.blocking_files();
        parts_.options.directory = absolute_path(places, parts_.options.directory);
        advance();
    }

    /// The exceptions that apply_early() has met, with the positions of their commands.
    auto take_thrown() noexcept { return std::exchange(thrown_, {}); }

    /// The last records, from the one that threw. A standby's primary may have their skips. Any
    /// other state has proof that none was answered, so it logs the skips itself.
    auto take_unapplied() noexcept { return std::exchange(unapplied_, {}); }
    bool has_unapplied() const noexcept { return !unapplied_.empty(); }
    /// Whether a later opening could take the last commands for unanswered, until another follows.
    bool ends_unanswered() const { return is_unanswered(last_command_); }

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
        world_.file_job(manifest_job(), guard([this, done = std::move(done)](error_code ec) {
                            manifest_is_unsaved_ = ec.failed();
                            done(ec);
                        }));
        manifest_is_unsaved_ = false;
    }

private:
    struct step {
        void (state_opening::*run)() = nullptr;
        char const* in = nullptr; ///< See conclude().
        bool writes = false;
    };

    /// Ends the present step, and begins the next one. An error ends the opening.
    void advance(error_code ec = {})
    {
        static constexpr step steps[] = {
            {&state_opening::prepare_storage},
            {&state_opening::open_log, "/log"},
            {&state_opening::read_manifest, "/manifest"},
            {&state_opening::check_owner},
            {&state_opening::check_commands},
            {&state_opening::inspect_storage},
            {&state_opening::load_snapshot, "/snapshots"},
            {&state_opening::resume_storage},
            {&state_opening::replay_log, "/log"},
            {&state_opening::identify},
            {&state_opening::repair_log, "/log", true},
            {&state_opening::write_manifest, "/manifest", true},
            {&state_opening::settle_snapshots, "/snapshots", true},
            {&state_opening::start_log, "/log"},
        };
        if (ec || steps_begun_ == std::size(steps)) {
            conclude(ec, steps[steps_begun_ - 1].in);
            opener_ = nullptr;
            return std::exchange(done_, nullptr)(ec);
        }
        auto const& next = steps[steps_begun_++];
        if (next.writes && parts_.options.log.read_only)
            return advance();
        (this->*next.run)();
    }

    template <class F>
    auto guard(F f) const
    {
        return guarded(parts_.lifetime, std::move(f));
    }
    done_function next_step()
    {
        return guard([this](error_code ec) { advance(ec); });
    }

    state_directory directory() const { return state_directory(parts_.options.directory); }

    history_witness::save_function manifest_job() const
    {
        return [directory = directory(), opened = parts_.manifest, follows = follows_,
                skipped = skipped_](any_files& files, error_code& ec) {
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
                directory.write_manifest(files, m, ec);
        };
    }

    // -- reading

    void prepare_storage() { parts_.storage->prepare(follows_, next_step()); }

    void open_log()
    {
        if (report_progress(durable_progress::stage::opening_log, 0, 0))
            opener_->scan(next_step());
    }

    void read_manifest()
    {
        world_.file_job(
            [directory = directory()](auto& files, error_code& ec) {
                return directory.read_identity(files, ec);
            },
            guard([this](error_code ec, state_directory::identity found) {
                stored_ = std::move(found);
                if (ec == errc::unsupported_version)
                    report_.detail = "a newer program has written the manifest";
                advance(ec);
            }));
    }

    void check_owner() { advance(parts_.recovery.check_owner(stored_.manifest)); }

    void check_commands()
    {
        auto& commands = parts_.manifest.commands = stored_.commands;
        if (auto const ec = parts_.recovery.check_commands(commands))
            return advance(ec);
        parts_.recovery.load_shapes(std::exchange(stored_.shapes, {}));
        if (auto file = parts_.recovery.choose_skipped(stored_.manifest, stored_.skipped);
            file != stored_.skipped && !file.empty())
            skipped_ = std::move(file);
        advance();
    }

    void inspect_storage()
    {
        parts_.storage->inspect(opener_->scanned(), stored_.manifest.has_value(), next_step());
    }

    void load_snapshot()
    {
        if (!report_progress(durable_progress::stage::loading_snapshot, 1, 0))
            return;
        auto const log = opener_->scanned();
        parts_.options.snapshots.log_id = {log.id_in_snapshots.high, log.id_in_snapshots.low};
        parts_.snapshots = parts_.make_snapshots(parts_.options);
        load_step_ = steps_begun_;
        choose_snapshot(log.oldest_usable_snapshot);
    }

    void choose_snapshot(std::uint64_t log_start)
    {
        parts_.snapshots->log_starts_at(log_start);
        parts_.snapshots->load(
            guard([this, log_start](error_code ec, durable_image* image, snapshot_info const& info,
                                    snapshot_report found) {
                report_.snapshots = std::move(found);
                // Without a good snapshot, the log may still reach back to the beginning.
                if (ec && ec != errc::no_good_snapshot && ec != errc::no_snapshot)
                    return refuse_snapshots(ec, info.detail);
                if (!image)
                    return advance();
                chosen_.emplace(std::move(*image), info);
                // A standby gets lost commands from its primary.
                if (!follows_ && info.position >= log_start && has_passed_suspect())
                    return confirm_fallback(info.position);
                advance();
            }));
    }

    bool has_passed_suspect() const
    {
        return std::ranges::any_of(report_.snapshots.passed, [](passed_over const& p) {
            return p.crashed_before && !p.put_aside;
        });
    }

    /// Interrupted loads prove nothing against a snapshot. So an older one may only replace it if
    /// the log has all later commands, and the first scan has not read them.
    void confirm_fallback(position at)
    {
        auto const decide = [this, at](bool has_gap) {
            if (!has_gap)
                return advance();
            chosen_.reset(); // Two states may not fit into memory.
            choose_snapshot(at + 1);
        };
        opener_->find_gap(parts_.codec.next_position(at), guard(decide));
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
        advance(ec);
    }

    void resume_storage()
    {
        if (!chosen_)
            return parts_.storage->resume(nullptr, 1, next_step());
        auto [image, info] = *std::exchange(chosen_, std::nullopt);
        history_ = image.history;
        stored_versions_ = std::move(image.versions);
        resume_ = std::move(image.resume);
        report_.loaded = info;
        parts_.storage->resume(&image, parts_.codec.next_position(info.position), next_step());
    }

    void replay_log()
    {
        auto const next = parts_.state.reached() + 1;
        parts_.restart_comparison(next - 1);
        replay_since_ = world_.now();
        opener_->replay(next, resume_, guard([this](error_code ec) { replayed(ec); }));
    }

    /// Whether this command and all later ones lie beyond the last mark of the process that took
    /// them: see marked_answers.
    bool is_unanswered(position at) const
    {
        auto const took = [this](position command) {
            return mark_writer(stored_.manifest->mark_at(command)) == last_mark_->member;
        };
        return !parts_.member && last_mark_ && stored_.manifest && at > last_mark_->at &&
               took(at) && took(last_command_);
    }

    /// A skip follows its command, so the first replay meets it too late. The second one knows all.
    void replayed(error_code ec)
    {
        if (!ec || report_.refused == 0)
            return advance(ec);
        if (!std::exchange(has_late_skip_, false)) {
            bool const logs_skip = is_unanswered(report_.refused) && !parts_.options.log.read_only;
            if (!(follows_ || logs_skip) || !parts_.state.may_skip() || unapplied_from_ != 0)
                return advance(ec);
            unapplied_from_ = report_.refused;
        }
        report_.detail.clear();
        report_.loaded = {};
        report_.refused = report_.commands_replayed = 0;
        report_.commands_skipped = report_.commands_fetched = 0;
        replayed_bytes_ = replayed_count_ = 0;
        resume_.clear();
        unapplied_.clear();
        parts_.state.clear(true);
        steps_begun_ = load_step_;
        choose_snapshot(opener_->scanned().oldest_usable_snapshot);
    }

    void identify()
    {
        if (auto const ec = parts_.storage->end_replay())
            return advance(ec);
        replay_time_ = world_.now() - replay_since_;
        auto& m = parts_.manifest;
        m.type = parts_.options.log.type;
        if (m.type.empty() && stored_.manifest)
            m.type = stored_.manifest->type;
        m.owner = class_of(parts_.codec.types);
        advance(opener_->identify(stored_.manifest, m));
    }

    // -- writing

    void repair_log()
    {
        // The log writes to the report, even if the program destroys the state meanwhile.
        opener_->repair(
            [alive = parts_.lifetime.lock(), done = next_step()](error_code ec) { done(ec); });
    }

    /// The manifest follows the log, because a manifest without a log means that the log is lost.
    void write_manifest()
    {
        if (stored_.manifest == parts_.manifest && !stored_.has_commands_file)
            return advance();
        save_manifest([this](error_code ec) {
            // A state stays readable on a full disk. See set_witness().
            bool const full = ec == errc::no_space || ec == boost::system::errc::no_space_on_device;
            advance(full ? error_code() : ec);
        });
    }

    /// The log then saves the manifest before its first record. If it cannot, the runner tries later.
    void set_witness()
    {
        // A member has no marks, so its records need not wait.
        bool const waits = manifest_is_unsaved_ && parts_.manifest.of == manifest::kind::alone;
        auto unsaved = waits ? manifest_job() : history_witness::save_function();
        if (opener_->set_witness(new_shared<history_witness>(directory(), std::move(unsaved))) &&
            waits)
            manifest_is_unsaved_ = false;
    }

    void settle_snapshots()
    {
        set_witness();
        parts_.snapshots->settle(guard([this](error_code ec, snapshot_report found) {
            if (!ec)
                report_.snapshots = std::move(found);
            advance(ec);
        }));
    }

    void start_log()
    {
        if (!parts_.checks_results()) // A member has read that only after its first pass.
            parts_.state.results().check_up_to(0, 0);
        opener_->start(next_step());
    }

    // -- the opener's calls

    bool progress(durable_progress::stage at, position until) override
    {
        return report_progress(at, parts_.state.reached() + 1, until);
    }
    bool report_progress(durable_progress::stage at, position next, position until)
    {
        until_ = until;
        if (parts_.log && parts_.options.on_progress)
            parts_.options.on_progress({at, next, until});
        return parts_.log != nullptr;
    }

    void look_ahead(position at, std::span<std::byte const> record) override
    {
        has_late_skip_ = parts_.recovery.look_ahead(record) || has_late_skip_;
        if (auto const r = skip_record_of(record); !r)
            last_command_ = at;
        else if (r->what == skip_record::step::mark)
            last_mark_ = r;
        has_digests_ = has_digests_ || digest_in(record);
        parts_.state.results().check_up_to(parts_.checks_results() ? at : 0, parts_.author());
    }

    error_code replay(decided_command const& c) override
    {
        if (unapplied_from_ != 0 && c.at >= unapplied_from_) {
            unapplied_.emplace_back(c.at, std::vector(c.record.begin(), c.record.end()));
            return {};
        }
        if (!parts_.log || parts_.recovery.skip(c.at))
            return {};
        auto const ec = parts_.storage->replay(c);
        replayed_bytes_ += c.record.size();
        ++replayed_count_;
        if (!ec && replayed_count_ % 4096 == 0)
            report_progress(durable_progress::stage::replaying, c.at + 1, until_);
        return ec;
    }
    bool is_consistent() const noexcept override { return parts_.state.whole(); }

    void examine(std::span<std::byte const> record, std::string& reason, error_code& ec) override
    {
        reason = parts_.examine(record, ec);
    }
    error_code apply_early(decided_command const& c) override
    {
        auto const& state = parts_.state;
        if (!parts_.log || state.broken())
            return {};
        auto const refused = replay(c);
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
    void pass_over(position at) override
    {
        if (parts_.state.broken())
            return;
        bool const was_consistent = is_consistent();
        parts_.state.skip(at);
        if (!was_consistent)
            parts_.restart_comparison(at);
    }
    void advance_after_restore(position at, std::vector<std::byte> log_metadata,
                               done_function done) override
    {
        parts_.state.leap(at);
        parts_.restart_comparison(at);
        save_(std::move(log_metadata), std::move(done));
    }

    World& world_;
    state_parts<durable_types>& parts_;
    save_function save_;
    std::unique_ptr<log_opener> opener_; ///< Only during the opening.
    done_function done_;
    std::size_t steps_begun_ = 0;
    std::size_t load_step_ = 0; ///< steps_begun_ while the snapshot is loaded.
    bool has_late_skip_ = false;
    bool has_digests_ = false;
    std::optional<skip_record> last_mark_;
    position last_command_ = 0;
    position unapplied_from_ = 0;
    std::vector<std::pair<position, std::vector<std::byte>>> unapplied_;

    durable_report& report_ = parts_.recovery.report;
    std::optional<std::pair<durable_image, snapshot_info>> chosen_; ///< Until the storage has it.
    state_directory::identity stored_;
    bool follows_ = false;
    std::optional<std::vector<std::byte>> skipped_; ///< That file, if it must be written.
    bool manifest_is_unsaved_ = false;
    failure_history history_;
    class_versions stored_versions_;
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

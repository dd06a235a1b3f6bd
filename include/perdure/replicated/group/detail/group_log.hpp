// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_GROUP_LOG_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_GROUP_LOG_HPP

#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/directory/state_directory.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/group/detail/group_runner.hpp>
#include <perdure/replicated/group/detail/ignored_options.hpp>
#include <perdure/replicated/group/detail/log/backup_feed.hpp>
#include <perdure/replicated/group/detail/log/damaged_tail.hpp>
#include <perdure/replicated/group/detail/log/log_place.hpp>
#include <perdure/replicated/group/detail/member_parts.hpp>
#include <perdure/replicated/group/detail/membership/founding_mark.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A member of a group as the command_log of its state. It has the steps of the opening, and passes
/// everything else on to the group_core.
template <class World>
class group_log final : public command_log, public std::enable_shared_from_this<group_log<World>> {
public:
    group_log(std::shared_ptr<group_runner<World>> runner, ignored_options ignored)
        : runner_(std::move(runner)), ignored_(std::move(ignored))
    {
    }

    // -- opening

    void open(durable_report& report, done_function done) override
    {
        file_job([path = parts_.options.directory + released_members::file_name](
                     auto& files, error_code& ec) { return read_small_file(files, path, ec); },
                 [this, &report, done](error_code, std::vector<std::byte> const& forms_file) {
                     core_.on_program(forms_in(parts_.codec.types), forms_file);
                     choose_log(report, done);
                 });
    }

    /// Records that this disk has lost are no error, because other members have them.
    void replay(log_owner& owner, durable_report& report, position,
                std::vector<std::byte> const& resume, done_function done) override
    {
        parts_.owner = &owner;
        auto const first = parts_.log->first_position();
        if (auto const ec = parts_.replay.begin(resume, first, *parts_.codec.types.state, report))
            return done(ec);
        if (parts_.reads_entries())
            parts_.replay.limit_memory(parts_.options.consensus.bytes_kept);
        if (parts_.codec.types.database)
            parts_.replay.keep_indexes();
        auto replayed = unless_stopped([this, done](error_code ec, position) {
            done(
                ec ? ec
                   : parts_.replay.end(parts_.log->next_position(), *parts_.owner, parts_.options));
        });
        if (first == parts_.log->next_position())
            return replayed(error_code(), first);
        parts_.log->replay(first,
                           unless_stopped([this](position at, std::span<std::byte const> record) {
                               parts_.replay.take(at, record, *parts_.owner);
                               core_.on_record(at, record.size());
                           }),
                           std::move(replayed));
    }

    error_code identify(std::optional<manifest> const& stored, manifest& m,
                        durable_report& report) override
    {
        // A shared log has no type for each member.
        if (stored && !parts_.log->wal() && !stored->type.empty() && stored->type != m.type) {
            report.detail = "it holds '" + stored->type + "', not '" + m.type + "'";
            return errc::wrong_type;
        }
        // The manifest is written after the log.
        has_lost_log_ = stored && report.log.outcome == recovery_outcome::created;
        m.of = manifest::kind::member;
        m.log = parts_.log->id();
        if (auto* const own = parts_.log->wal(); own && stored && stored->log == m.log) {
            auto const newest = log_access::engine(*own)->newest_segment();
            auto const last = parts_.log->next_position() - 1;
            has_lost_log_ = has_lost_log_ || stored->is_ahead_of(newest, last);
            m.end = stored->end_within(newest, last);
        }
        return {};
    }

    bool set_witness(std::shared_ptr<log_witness> const& witness) override
    {
        auto* const own = parts_.log->wal();
        if (own)
            log_access::engine(*own)->set_witness(witness);
        return own != nullptr;
    }

    void begin_writing(durable_report& report, done_function done) override
    {
        parts_.log->on_trim_failure =
            unless_stopped([this](error_code ec) { parts_.owner->not_trimmed(ec); });
        auto const& last = core_.consensus().log();
        file_job(
            [directory = parts_.options.directory, found = report.log, disk = last.disk(),
             boot = last.boot(), is_known = has_lost_log_ || parts_.log->has_damaged_tail()](
                auto& files, error_code& ec) {
                founding_mark(directory).remove_if_set(files);
                return note_damaged_tail(files, directory, found, disk, boot, is_known, ec);
            },
            [this, &report, done](error_code ec, tail_damage damage) {
                if (ec)
                    return done(ec);
                if (damage == tail_damage::one_write && has_only_started())
                    damage = tail_damage::none;
                bool const is_damaged = damage != tail_damage::none;
                auto const* const restored = parts_.replay.restored();
                if (restored && !restored->alone() && (is_damaged || ends_with_gap(report.log)))
                    return done(restored_log::refusal_of_lost_end(report.detail));
                replay_again(is_damaged, [this, &report, done, damage](error_code failed) {
                    if (failed)
                        return done(failed);
                    if (damage != tail_damage::none)
                        core_.on_damaged_tail(damage == tail_damage::one_write);
                    parts_.log->begin_writing(report.log, done);
                });
            });
    }

    void start(durable_report& report, done_function done) override
    {
        if (parts_.replay.restored() && core_.identity() == 0)
            return found_restored(report, done);
        auto const runner = runner_; // The program may destroy the owner.
        auto const ec = runner->listen();
        if (ec) {
            report.detail = "listening at " + parts_.options.network.listen;
            if (parts_.options.connections)
                report.detail += ", where groups need different names and one executor";
        }
        done(ec);
        if (!ec)
            runner->run();
    }

    // -- commands and reads

    bool holds_commands_in_memory() const override { return true; }
    bool reads_from_disk() const override { return parts_.reads_entries(); }
    command_forms const* readers() const override { return core_.settings().versions(); }
    session_options sessions(session_options const& own) const override
    {
        return core_.settings().sessions(own);
    }
    void correct_times(command_key& key) override { core_.correct_times(key, parts_.now()); }
    void propose(std::span<std::byte const> record, error_code& ec) override
    {
        auto const inside = runner_->enter();
        if (core_.is_resuming() || runner_->memory().admits(record.size()))
            core_.propose(record, parts_.now(), ec);
        else
            ec = overloaded_by(command_limit::memory_budget);
        runner_->run_later(); // The step also corrects the budget, if the core has refused.
    }
    bool waits_for_others() const override { return true; }
    /// The command takes effect on the other members, so its outcome is unknown here.
    error_code unapplied(error_code) const override { return errc::timed_out; }
    std::uint64_t read_index() override
    {
        runner_->run_later();
        return core_.read(parts_.now());
    }
    void applied(position at, std::uint64_t result, std::uint64_t state) override
    {
        core_.results().applied(at, result, state);
    }
    void arrived(position at, std::uint64_t state) override { core_.results().begin(at, state); }
    void hashed(position at, std::uint64_t hash, bool is_first) override
    {
        auto& hashes = core_.results().hashes();
        if (!hashes.has_news() && core_.takes_part()) // An idle member has no next step.
            runner_->run_later();
        hashes.add(at, hash, is_first);
    }

    // -- snapshots

    std::optional<std::vector<std::byte>> resume_point() override
    {
        return runner_->may_save() ? std::optional(core_.begin_saving()) : std::nullopt;
    }
    void snapshot_taken(position, bool whole, kept_snapshots const& kept) override
    {
        feed_.keep_unread();
        runner_->on_saved(whole, kept ? std::span(*kept) : std::span<log_index const>());
    }
    void make_room(kept_snapshots const& kept) override
    {
        parts_.log->release_spare();
        if (kept)
            runner_->make_room(*kept);
    }
    void snapshot_failed() override
    {
        core_.on_not_saved();
        runner_->run_later(); // Its turn has ended.
    }

    // -- the end

    void hurry() override { core_.hurry(); }
    void close(done_function done) override { runner_->close(std::move(done)); }
    void stop() override { runner_->abandon(); }

    // -- observers

    /// Empty, because snapshots belong to the group, not to one member's log.
    wal_format::log_id id() const override { return {}; }
    wal_format::log_id local_id() const override { return parts_.log->id(); }
    /// A database that is ahead of its log could not continue alone. But a full disk needs a snapshot.
    position stored() const override
    {
        return parts_.disk_is_full() ? ~position(0) : core_.stored();
    }
    committed_log* committed() noexcept override
    {
        core_.refresh(parts_.now());
        return core_.takes_part() ? &feed_ : nullptr;
    }
    wal_counters counters() const override { return parts_.log->counters(); }
    latency_histogram sync_times() const override { return parts_.log->sync_times(); }
    bool is_full() const override { return parts_.disk_is_full(); }
    health_findings health() override { return runner_->health().findings(); }

private:
    /// A handler that does nothing once the owner is gone.
    template <class F>
    auto unless_stopped(F f)
    {
        return [weak = this->weak_from_this(), f = std::move(f)](auto&&... results) {
            if (auto const self = weak.lock(); self && self->parts_.log)
                f(results...);
        };
    }
    template <class Job, class F>
    void file_job(Job job, F f)
    {
        parts_.world.file_job(std::move(job), unless_stopped(std::move(f)));
    }

    /// A directory keeps the kind of log that it has. Only a new one follows the options.
    void choose_log(durable_report& report, done_function const& done)
    {
        file_job([directory = parts_.options.directory](
                     auto& files, error_code& ec) { return log_place::find(files, directory, ec); },
                 [this, &report, done](error_code ec, log_place const& place) {
                     if (ec && place.binding)
                         report.detail = "the file 'log', which names its shared log, is unusable";
                     if (!ec && place.binding && !parts_.options.log) {
                         ec = errc::wrong_log;
                         report.detail = "its records are in a shared log; set "
                                         "replicated_options::log";
                     }
                     if (ec)
                         return done(ec);
                     if (parts_.options.log && !place.has_own_log)
                         runner_->share_log(place);
                     report_ignored_options();
                     open_log(report, done);
                 });
    }

    /// Each event has its own handler, because the program may destroy the owner in it.
    void report_ignored_options()
    {
        auto const& o = parts_.options;
        if (!o.storage.on_event)
            return;
        auto ignored = ignored_;
        if (!parts_.log->wal())
            ignored.on_shared_log(o.storage.log, log_share<World>::options_of(*o.log));
        for (auto const& text : ignored.texts())
            run_on(parts_.world.get_executor(), unless_stopped([this, text] {
                       parts_.options.storage.on_event(
                           {.kind = durable_event_kind::option_ignored, .detail = text});
                   }));
    }

    void open_log(durable_report& report, done_function const& done)
    {
        parts_.log->open(runner_, unless_stopped([this, &report, done](
                                                     error_code ec, recovery_report const& found) {
                             report.log = found;
                             if (ec || parts_.log->next_position() != 1)
                                 return done(ec);
                             check_founding(report, done);
                         }));
    }

    /// An empty log may be all that an interrupted async_found_group has left.
    void check_founding(durable_report& report, done_function const& done)
    {
        file_job([mark = founding_mark(parts_.options.directory)](
                     auto& files, error_code& ec) { return mark.is_set(files, ec); },
                 [&report, done](error_code ec, bool is_set) {
                     done(is_set ? founding_mark::refusal(report.detail) : ec);
                 });
    }

    /// Whether the disk has neither a record nor a snapshot. A member's first write only counts its
    /// start, and the member is silent until then. So the loss of that write does no harm.
    bool has_only_started() const
    {
        return parts_.log->next_position() == 1 && parts_.replay.loaded() == 0;
    }

    /// See group_replay::repeats.
    void replay_again(bool has_damaged_tail, done_function const& done)
    {
        auto const first = parts_.log->first_position();
        if (!parts_.replay.repeats(first, has_damaged_tail))
            return done({});
        parts_.log->replay(first,
                           unless_stopped([this](position at, std::span<std::byte const> record) {
                               parts_.replay.take(at, record, *parts_.owner);
                           }),
                           unless_stopped([this, done](error_code ec, position) {
                               done(ec ? ec
                                       : parts_.replay.end(parts_.log->next_position(),
                                                           *parts_.owner, parts_.options));
                           }));
    }

    /// See restored_log.
    void found_restored(durable_report& report, done_function const& done)
    {
        auto const& restored = *parts_.replay.restored();
        auto const& point = core_.found_restored(restored.first(), restored.alone());
        parts_.owner->leap(point.index, encode(point),
                           unless_stopped([this, &report, done](error_code ec) {
                               if (ec)
                                   return done(ec);
                               start(report, done);
                           }));
    }

    std::shared_ptr<group_runner<World>> runner_;
    ignored_options ignored_;
    member_parts<World>& parts_ = runner_->parts();
    group_core& core_ = parts_.core;
    bool has_lost_log_ = false; ///< The manifest proves that the log or its end is gone.
    backup_feed feed_{core_.shared_consensus(),
                      core_.results(),
                      core_.requests(),
                      core_.older(),
                      parts_.options.consensus.bytes_waiting_max,
                      [this] { runner_->run_later(); },
                      [this] { return runner_->sends_state(); }};
};

} // namespace perdure::detail

#endif

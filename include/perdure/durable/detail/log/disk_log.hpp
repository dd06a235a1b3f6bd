// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DISK_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DISK_LOG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/durable/detail/directory/recoverable.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/replay_gaps.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/detail/earlier_damage.hpp>
#include <perdure/wal/detail/log_view.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Delays the commit of a command that is on the local disk until other machines have it too.
class log_copier {
public:
    /// Why commands are refused now.
    virtual error_code refusal() const = 0;
    /// Whether the other machines can read records with tombstones.
    virtual bool allows_tombstones() const noexcept { return false; }
    /// The same for a command_stamp.
    virtual bool allows_stamps() const noexcept { return false; }
    /// A command is on its way to the disk.
    virtual void proposed(std::span<std::byte const> record) = 0;
    /// The next `count` commands are on disk, or have failed. disk_log::settle() commits them.
    virtual void logged(error_code, position first, std::size_t count) = 0;
    /// The log is gone.
    virtual void log_ended() = 0;
    /// It has never passed a command on, and never will. So another copier may replace it.
    virtual bool is_vacant() const noexcept { return false; }

protected:
    ~log_copier() = default;
};

/* The log of a state that commits a command when the local disk has it.
 *
 * A standby receives its primary's records through take(), and proposes none.
 *
 * Invariants:
 *   1. the owner hears of each record once, in order (checked in every build);
 *   2. own records never mix with another state's;
 *   3. the log is trimmed only as first_needed() allows (checked in every build).
 */
template <class World>
class disk_log final : public command_log,
                       public log_listener,
                       public std::enable_shared_from_this<disk_log<World>> {
public:
    using done_function = command_log::done_function;
    using taken_function = shared_function<void(error_code, position)>;

    using log_factory = shared_function<std::unique_ptr<durable_log>(wal_options)>;

    disk_log(World const& world, log_factory make, wal_options options, range_source lost_ranges)
        : executor_(world.get_executor()),
          make_records_(std::move(make)),
          options_(std::move(options)),
          records_(make_records_(options_)),
          mark_(world.entropy() | 1),
          lost_ranges_(std::move(lost_ranges))
    {
    }

    durable_log& records() noexcept { return *records_; }
    /// Null if they lie in a log of the program's own.
    basic_wal<any_world>* wal() noexcept { return records_ ? records_->wal() : nullptr; }
    /// Its file jobs take turns with the witness's, so they may change the manifest.
    any_world const& world_of_wal()
    {
        log_view<any_world> const view{*log_access::engine(*wal())};
        return view.world();
    }
    /// All segments of wal() but the one in use, which no trim deletes.
    std::vector<chain_segment> older_segments()
    {
        auto all = log_view<any_world>{*log_access::engine(*wal())}.chain();
        if (!all.empty())
            all.pop_back();
        return all;
    }
    disk_log<any_world>* disk() noexcept override { return this; }
    wal_format::log_id id() const override { return records_->id(); }
    wal_counters counters() const override { return records_->counters(); }
    latency_histogram sync_times() const override { return records_->sync_times(); }
    bool is_full() const override { return records_->is_full(); }
    bool has_failed() const override { return records_->has_failed(); }
    health_findings health() override
    {
        health_findings found;
        if (auto const trouble = records_->trouble())
            found.problems.push_back(disk_problem(*trouble));
        return found;
    }

    // -- opening

    void open(durable_report& report, done_function done) override
    {
        // If they stayed in the repaired log, the next opening would take them for certain.
        records_->drop_uncertain();
        records_->open(this->weak_from_this(),
                       [self = this->shared_from_this(), &report,
                        done = std::move(done)](error_code ec, recovery_report const& found) {
                           if (!self->stopped_)
                               self->scanned(ec, found, report, done);
                       });
    }
    std::uint64_t oldest_usable_snapshot() const override
    {
        return lost_ranges_ ? 0 : records_->first_position();
    }
    void find_gap(position next, shared_function<void(bool)> const& done) override
    {
        auto const all = extent();
        if (lost_ranges_ || !wal() || next < all.first || next >= all.next)
            return done(false);
        auto const missing = new_shared<position>(all.next - next);
        records_->replay(
            next, [missing](position, std::span<std::byte const>) { --*missing; },
            [self = this->shared_from_this(), missing, done](error_code ec, position) {
                if (!self->stopped_)
                    done(*missing != 0 && !is_shortage(ec));
            });
    }

    void replay(log_owner& owner, durable_report& report, position next,
                std::vector<std::byte> const&, done_function done) override
    {
        BOOST_ASSERT(!owner_);
        owner_ = &owner;
        report_ = &report;
        started_ = std::move(done);
        newest_snapshot_ = next;
        replay_after_snapshot();
    }

    error_code identify(std::optional<manifest> const& stored, manifest& m,
                        durable_report& report) override
    {
        if (stored && report.log.outcome == recovery_outcome::created && wal()) {
            report.detail = "the manifest names a log, but " + options_.directory +
                            " has none: mount it, or remove the manifest to begin anew";
            return errc::acknowledged_data_lost;
        }
        m.of = manifest::kind::alone;
        m.log = id();
        // A released version may have replaced the log, and left the manifest.
        if (stored && stored->log == m.log)
            if (auto const ec = continue_history(*stored, m, report))
                return ec;
        m.fork({opened_at_, mark_});
        return {};
    }

    void begin_writing(durable_report& report, done_function done) override
    {
        records_->on_trim_failure = [weak = this->weak_from_this()](error_code ec) {
            if (auto const self = weak.lock(); self && self->owner_)
                self->owner_->not_trimmed(ec);
        };
        records_->begin_writing(report.log, std::move(done));
    }

    bool set_witness(std::shared_ptr<log_witness> const& witness) override
    {
        if (wal())
            log_access::engine(*wal())->set_witness(witness);
        return wal() != nullptr;
    }

    // -- commands

    bool allows_stamps() const override
    {
        return copier_ ? copier_->allows_stamps() : !had_primary_;
    }
    session_options sessions(session_options const& own) const override
    {
        auto limits = own;
        limits.tombstones = own.tombstones && (!copier_ || copier_->allows_tombstones());
        return limits;
    }
    void propose(std::span<std::byte const> record, error_code& ec) override
    {
        BOOST_ASSERT(owner_);
        BOOST_ASSERT(taken_.empty());
        if (copier_)
            ec = copier_->refusal();
        if (ec)
            return;
        records_->append({&record, 1}, ec);
        if (ec)
            return;
        ++under_way_;
        if (copier_)
            copier_->proposed(record);
    }
    bool waits_for_others() const override { return copier_ != nullptr; }

    void written(error_code ec, position first, std::size_t count) override
    {
        if (stopped_)
            return;
        if (ec == errc::no_space && owner_)
            owner_->lacks_space();
        if (ec && count == 0)
            count = under_way_;
        if (count == 0)
            return; // The log has failed, and the next append reports that.
        BOOST_ASSERT(count <= under_way_);
        under_way_ -= count;
        if (copier_)
            copier_->logged(ec, first, count);
        else
            settle(ec, first, count);
    }

    void postponed() override
    {
        if (owner_)
            owner_->lacks_space();
    }

    /// Commits the next `count` records, or fails them.
    void settle(error_code ec, position first, std::size_t count)
    {
        BOOST_ASSERT(count != 0);
        settled_.push_back({ec, first, count});
        if (settled_.size() == 1)
            decide();
    }

    // -- records from a primary

    /** Logs the primary's records from position `first` on, whose bytes `owner` keeps alive.
     * Applies them once they are durable, and then calls `done` with the last position. After an
     * error some were not applied, and no later one will be until the next opening, unless the disk
     * was merely full.
     */
    void take(position first, std::vector<std::span<std::byte const>> records,
              std::shared_ptr<void const> owner, taken_function done)
    {
        error_code ec;
        if (under_way_ == 0)
            next_ = records_->next_position();
        if (first != next_)
            ec = errc::position_out_of_range;
        else
            records_->append(records, ec);
        if (ec)
            return run_on(executor_, [self = this->shared_from_this(), done = std::move(done), ec] {
                if (!self->stopped_)
                    done(ec, 0);
            });
        under_way_ += records.size();
        next_ += records.size();
        taken_.push_back({std::move(records), std::move(owner), std::move(done)});
    }

    /// From now on the copier decides when commands commit. No command may be in flight.
    void attach(std::shared_ptr<log_copier> copier) { copier_ = std::move(copier); }
    bool is_copied() const noexcept { return copier_ && !copier_->is_vacant(); }
    /// The first position that was not in the log when it was opened.
    position opened_at() const noexcept { return opened_at_; }

    /// Returns whether a read for another machine has failed for good, and then tells the program.
    bool report_unreadable(position at, error_code ec)
    {
        if (!owner_ || !is_unreadable(ec))
            return false;
        owner_->not_read(at, ec);
        return true;
    }

    // -- snapshots

    std::optional<std::vector<std::byte>> resume_point() override
    {
        if (options_.read_only)
            return std::nullopt;
        return std::vector<std::byte>();
    }
    void snapshot_taken(position next, bool, kept_snapshots const& kept) override
    {
        if (!trim(next, std::exchange(newest_snapshot_, next),
                  kept ? *kept : std::span<position const>()))
            stop_for_bug(PERDURE_BROKEN_INVARIANT);
    }
    /// A kill may have prevented the trim after the last snapshot. It waits until space is short,
    /// because standbys and backups renew their holds only after the opening.
    void make_room(kept_snapshots const& kept) override
    {
        records_->release_spare();
        if (kept && kept->size() > 1)
            trim(newest_snapshot_, newest_snapshot_, *kept);
    }

    // -- the end

    void hurry() override { records_->stop_waiting_for_space(); }
    void close(done_function done) override
    {
        BOOST_ASSERT(!closing_);
        if (under_way_ != 0 || !settled_.empty()) {
            closing_ = std::move(done);
            return;
        }
        records_->close([self = this->shared_from_this(), done = std::move(done)](error_code ec) {
            if (!self->stopped_)
                done(ec);
        });
    }
    void stop() override
    {
        stopped_ = true;
        owner_ = nullptr;
        started_ = nullptr;
        closing_ = nullptr;
        fetching_ = nullptr;
        if (auto const c = std::exchange(copier_, nullptr))
            c->log_ended();
        records_.reset();
        settled_.clear();
        taken_.clear();
    }

private:
    using gaps = replay_gaps<std::vector<std::byte>>;
    using fetched_records = std::vector<gaps::bytes>;

    /// A large batch that still lets the loop do its other work.
    static constexpr std::size_t commands_a_turn = 2048;

    struct settled {
        error_code ec;
        position first;
        std::size_t count;
    };
    struct taken {
        std::vector<std::span<std::byte const>> records;
        std::shared_ptr<void const> owner;
        taken_function done;
    };

    log_extent extent() const { return {records_->first_position(), records_->next_position()}; }

    /// The only place that deletes records. Returns false if first_needed() refuses.
    bool trim(position newest, position previous, std::span<position const> kept)
    {
        auto const first = first_needed(newest, previous, kept, extent());
        if (first && *first > records_->first_position())
            records_->trim(*first - 1);
        return first.has_value();
    }

    void stop_for_bug(error_code ec)
    {
        newest_snapshot_ = 1; // No snapshot so far justifies a trim.
        run_on(executor_, [self = this->shared_from_this(), ec] {
            if (self->owner_)
                self->owner_->stopped(ec, ec.what());
        });
    }

    void decide()
    {
        for (std::size_t n = 0; n < commands_a_turn && !settled_.empty();) {
            auto& s = settled_.front();
            if (!s.ec && s.first < undecided_) {
                s.ec = PERDURE_BROKEN_INVARIANT;
                owner_->stopped(s.ec, s.ec.what());
                continue; // The program may have destroyed the state.
            }
            n += taken_.empty() ? decide_own(s) : decide_taken(s);
            if (!settled_.empty() && settled_.front().count == 0)
                settled_.pop_front();
        }
        if (!settled_.empty())
            return run_on(executor_, [self = this->shared_from_this()] { self->decide(); });
        if (under_way_ == 0 && closing_)
            close(std::exchange(closing_, nullptr));
    }

    void advance(settled& s, std::size_t count)
    {
        s.first += count;
        s.count -= count;
        if (!s.ec)
            undecided_ = s.first;
    }

    std::size_t decide_own(settled& s)
    {
        BOOST_ASSERT(owner_);
        BOOST_ASSERT(s.count != 0);
        auto const n = (std::min)(s.count, commands_a_turn);
        decided_.clear();
        for (std::size_t i = 0; i != n; ++i)
            decided_.push_back({s.ec ? 0 : s.first + i, {}, true, s.ec});
        advance(s, n);
        owner_->decided(decided_);
        return n;
    }

    std::size_t decide_taken(settled& s)
    {
        auto const t = std::move(taken_.front());
        taken_.pop_front();
        auto const n = t.records.size();
        BOOST_ASSERT(n <= s.count); // A group is written whole.
        auto const last = s.first + n - 1;
        auto const ec = s.ec;
        decided_.clear();
        if (!ec && !missed_)
            for (auto at = s.first; auto const record : t.records)
                decided_.push_back({at++, record});
        advance(s, n);
        if (!decided_.empty())
            missed_ = owner_->decided(decided_);
        if (owner_)
            owner_->then(
                [self = this->shared_from_this(), done = t.done, ec, last](error_code late) {
                    if (late)
                        self->missed_ = late;
                    auto const why = ec ? ec : self->missed_; // Its own error says more.
                    done(why, why ? 0 : last);
                });
        return n;
    }

    // -- opening

    /// A snapshot may cover the damage. Only salvage shows which records are affected.
    void scanned(error_code ec, recovery_report const& found, durable_report& report,
                 done_function const& done)
    {
        report.log = found;
        bool const is_damaged =
            ec ? ec == errc::acknowledged_data_lost : found.outcome == recovery_outcome::damaged;
        if (is_damaged && may_scan_again())
            return scan_again(ec, report, done);
        done(ec ? blame_first_scan(ec, report) : ec);
    }

    bool may_scan_again()
    {
        return !is_second_scan_ && !options_.read_only && wal() &&
               (options_.mode == recovery_mode::tail ||
                options_.mode == recovery_mode::point_in_time);
    }

    void scan_again(error_code ec, durable_report& report, done_function const& done)
    {
        is_second_scan_ = true;
        first_error_ = ec;
        first_report_ = report.log;
        records_->close([self = this->shared_from_this(), &report, done](error_code) {
            if (self->stopped_)
                return;
            auto salvaging = self->options_;
            salvaging.mode = recovery_mode::salvage;
            self->records_ = self->make_records_(std::move(salvaging));
            self->open(report, done);
        });
    }

    /// The program has not asked for salvage, so it gets the verdict of its own mode.
    error_code blame_first_scan(error_code ec, durable_report& report) const
    {
        if (!is_second_scan_)
            return ec;
        report.log = first_report_;
        return first_error_ ? first_error_ : ec;
    }

    void replay_after_snapshot()
    {
        auto& report = *report_;
        auto const next = newest_snapshot_;
        // Another copy can give lost records, but the log must not give their positions out anew.
        if (!reaches_end(next, {lost_ranges_ ? 1 : records_->first_position(), extent().next})) {
            report.detail =
                "the state needs the log from position " + std::to_string(next) + ", and it has " +
                counted(position_range{records_->first_position(), records_->next_position() - 1});
            return started(report.snapshots.candidates != 0 && !report.loaded.id
                               ? errc::no_good_snapshot
                               : errc::acknowledged_data_lost);
        }
        auto const& uncertain = report.log.uncertain;
        if (!uncertain.empty() && !lost_ranges_ && (is_second_scan_ || uncertain.last >= next)) {
            report.detail = "damage hides where a segment ends, so commands that were cut off "
                            "could count again: restore a backup";
            return started(errc::acknowledged_data_lost);
        }
        if (is_second_scan_ && !report.log.lost.empty() && report.log.lost.back().last >= next)
            return refuse_gap();
        // The lost commands cannot be counted, so neither a snapshot nor lost_ranges can replace them.
        // Only the program knows whether there were any, so its own salvage may give them up.
        bool const gives_up_second = lacks_second_directory(report.log) && !lost_ranges_ &&
                                     options_.mode == recovery_mode::salvage &&
                                     records_->next_position() != 1;
        if (lacks_second_directory(report.log) && !gives_up_second) {
            report.detail = report.log.detail;
            return started(errc::segment_missing);
        }
        if (lacks_end(report.log) && !gives_up_second) {
            report.detail = "the end of the log is lost, and a state skips no commands in any "
                            "mode: restore a backup";
            return started(errc::acknowledged_data_lost);
        }
        gaps_.begin(next);
        auto const first = (std::max)(next, records_->first_position());
        if (first == records_->next_position())
            return replayed({}, first);
        if (!owner_->progress(durable_progress::stage::replaying, records_->next_position()))
            return;
        // The records come on the loop, a piece at a time, so that it gets to its other work.
        records_->replay(
            first,
            [self = this->shared_from_this()](position at, std::span<std::byte const> record) {
                // A log of the program's own may have kept its uncertain records.
                if (self->owner_ && !self->report_->log.uncertain.contains(at) &&
                    self->gaps_.accept(at, record))
                    self->pass_on(at, record);
            },
            [self = this->shared_from_this()](error_code ec, position next) {
                self->replayed(ec, next);
            });
    }

    error_code continue_history(manifest const& stored, manifest& m, durable_report& report)
    {
        m.history = stored.history;
        had_primary_ = !stored.epochs.empty();
        m.standbys_read_tombstones = stored.standbys_read_tombstones;
        if (!wal())
            return {};
        auto const newest = log_access::engine(*wal())->newest_segment();
        if (stored.is_ahead_of(newest, opened_at_ - 1)) {
            report.detail = "the manifest says that position " +
                            std::to_string(stored.end.durable) + " was durable in " +
                            wal_format::segment_name(stored.end.sequence) +
                            ", but the log ends before it: restore a backup, or remove the "
                            "manifest to give up the lost commands";
            return errc::acknowledged_data_lost;
        }
        m.end = stored.end_within(newest, opened_at_ - 1);
        return {};
    }

    void refuse_gap()
    {
        report_->detail = "no snapshot has the lost commands, and a state skips none in any mode: "
                          "restore a backup, or set durable_options::lost_ranges";
        started(errc::acknowledged_data_lost);
    }

    void started(error_code ec)
    {
        if (!owner_)
            return;
        opened_at_ = undecided_ = records_->next_position();
        if (!ec && !owner_->whole())
            ec = errc::acknowledged_data_lost; // The snapshot is ahead of the log.
        if (ec == errc::acknowledged_data_lost || ec == errc::no_good_snapshot)
            ec = blame_first_scan(ec, *report_);
        std::exchange(started_, nullptr)(ec);
    }

    void pass_on(position at, std::span<std::byte const> record)
    {
        decided_command const one{at, record};
        if (owner_ && !missed_) // on_progress may have destroyed the state.
            missed_ = owner_->decided({&one, 1});
    }

    void replayed(error_code ec, position next)
    {
        if (!owner_)
            return;
        // The first scan does not read all records, so the replay may be the first to meet damage.
        if (ec == errc::acknowledged_data_lost && newest_snapshot_ != 1 &&
            gaps_.stands_at(newest_snapshot_) && may_scan_again())
            return scan_again(ec, *report_, [self = this->shared_from_this()](error_code failed) {
                failed ? self->started(failed) : self->replay_after_snapshot();
            });
        if (ec == errc::acknowledged_data_lost && report_->detail.empty())
            report_->detail = "the log is damaged after position " + std::to_string(next - 1) +
                              "; the mode salvage opens it if no needed command is lost";
        if (ec)
            return started(ec);
        gaps_.finish(records_->next_position());
        if (gaps_.whole())
            return end_replay();
        if (!lost_ranges_)
            return refuse_gap();
        fetch();
    }

    void fetch()
    {
        if (!owner_->progress(durable_progress::stage::fetching, records_->next_position()))
            return;
        // The source may keep its callback: it must not keep us, nor reach us when we are gone or called twice.
        fetching_ = new_shared<bool>();
        lost_ranges_(gaps_.first_gap(),
                     [this, wanted = std::weak_ptr(fetching_)](error_code ec, fetched_records r) {
                         if (!wanted.expired())
                             fetched(ec, std::move(r));
                     });
    }

    void fetched(error_code ec, fetched_records found)
    {
        auto const self = this->shared_from_this();
        fetching_ = nullptr;
        auto const count = found.size();
        if (!ec && !gaps_.fill_first(std::move(found)))
            ec = errc::acknowledged_data_lost;
        if (ec)
            return started(ec);
        report_->commands_fetched += count;
        if (!gaps_.whole())
            return fetch();
        end_replay();
    }

    void end_replay()
    {
        gaps_.drain(
            [this](position at, std::span<std::byte const> record) { pass_on(at, record); });
        started(std::exchange(missed_, {}));
    }

    asio::any_io_executor executor_;
    log_factory make_records_;
    wal_options options_;
    std::unique_ptr<durable_log> records_;
    std::uint64_t mark_; ///< Of this opening; see manifest.
    std::shared_ptr<log_copier> copier_;
    log_owner* owner_ = nullptr; ///< From replay() on, and null again when it is gone.
    bool stopped_ = false;

    std::size_t under_way_ = 0; ///< Records in flight to the disk.
    position next_ = 1;         ///< The position after the last record from take().
    fifo<settled> settled_;     ///< Not yet reported to the owner.
    fifo<taken> taken_;         ///< A primary's records, not yet reported to the owner.
    std::vector<decided_command> decided_;
    error_code
        missed_; ///< Why a record failed to apply. No later one is applied, or snapshots would lack it.
    position newest_snapshot_ = 1;
    position opened_at_ = 1;
    bool had_primary_ = false; ///< Before this opening, so standbys may exist.
    position undecided_ = 1;   ///< The first position that the owner has not heard of.
    done_function closing_;

    // While it starts.
    bool is_second_scan_ = false; ///< See scanned().
    error_code first_error_;
    recovery_report first_report_;
    range_source lost_ranges_;
    durable_report* report_ = nullptr;
    done_function started_;
    gaps gaps_;
    std::shared_ptr<bool> fetching_; ///< A new flag for each fetch.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

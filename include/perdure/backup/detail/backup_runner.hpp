// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_RUNNER_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/backup/detail/backup_archive.hpp>
#include <perdure/backup/detail/backup_closing.hpp>
#include <perdure/backup/detail/backup_core.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/backup/detail/backup_lock.hpp>
#include <perdure/backup/detail/commit_times.hpp>
#include <perdure/backup/detail/disk_feed.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/backup/detail/watch_backup.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/durable/detail/directory/manifest.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/background_alarm.hpp>
#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/runner.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs a backup: a backup_core and a backup_archive for each term, which is a time in which this
 * process leads and has the storage's lock. After a fault, a new term begins. Only a durable state
 * gives up, if its original or another history has its storage.
 *
 * A former leader may take the lock before it notices that it was replaced. That does no harm,
 * because it too sends only committed entries, and the leader then begins a new term. For the same
 * reason, a closing member may send its last entries after it has handed over.
 */
template <class World>
class backup_runner final : public backup_engine,
                            public close_listener,
                            public runner<backup_runner<World>, World> {
    using base = runner<backup_runner, World>;
    using base::executor_, base::run, base::world_;
    using phase = life_cycle::phase;

public:
    /// A durable state has one `storage`, and a member calls `connect` for each term.
    backup_runner(World world, std::shared_ptr<state_engine> const& state,
                  std::shared_ptr<backup_storage> storage, storage_factory connect,
                  backup_options options, World const* jobs = nullptr)
        : base(std::move(world)),
          apart_(jobs ? *jobs : world_.apart()),
          state_(state->host().first_state()),
          disk_(connect ? nullptr : std::make_unique<disk_feed<World>>(*state_)),
          storage_(std::move(storage)),
          connect_(std::move(connect)),
          options_(std::move(options))
    {
        if (storage_)
            storage_->obey(cancellation_);
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string const& directory() const noexcept override { return state_->options().directory; }

    backup_status status() const override
    {
        auto s = earlier_;
        if (is_sending()) {
            s = term_->core.status();
            s.bytes += earlier_.bytes;
            s.failures += earlier_.failures;
            s.shortened += earlier_.shortened;
            if (!s.cause && term_->lacks_snapshot)
                s.cause = snapshot_error_;
        }
        auto const now = world_.now();
        s.age = now - missing_since(now);
        return s;
    }

    void read_runs_from(run_source source) override { read_runs_ = std::move(source); }

    std::optional<backup_tail> take_tail(bool may_hold) override
    {
        if (is_sending() && log() != nullptr) {
            term_->core.allow_holding(may_hold);
            if (may_hold && term_->core.next_read() <= last_needed()) {
                term_->core.read_to(last_needed());
                run();
            }
        }
        if (!is_sending() || term_->core.stored() == 0 || log() == nullptr ||
            !log()->leads(world_.now_with_suspend()))
            return std::nullopt;
        auto& core = term_->core;
        backup_tail tail{core.history(), log()->id().high, core.stored(), core.status().last};
        if (auto* const held = core.held()) {
            auto const& o = state_->options();
            tail.last = held->positions.last;
            tail.fresh = held->cut();
            tail.keys = o.encrypts_copies ? o.log.packing.encryption : nullptr;
            tail.held_bytes = held->bytes.size();
            tail.held_since = times_.of(held->positions.first).began;
            // A restore needs a new key from now on, but needed_keys has only those of the storage.
            if (auto const& needed = core.status().needed_keys;
                tail.keys && needed && !needed->contains(tail.keys->key_id()))
                send_held();
        }
        // The present millisecond may still get commands.
        auto const now = world_.now();
        auto const age = (now - missing_since(now, tail.last)) / std::chrono::milliseconds(1) + 1;
        tail.unix_ms = options_.unix_time_ms();
        tail.unix_ms -= (std::min)(tail.unix_ms, static_cast<std::uint64_t>(age));
        return tail;
    }

    void on_journaled(position_range records) override
    {
        if (is_sending())
            term_->core.on_journaled(records);
    }

    void send_held() override
    {
        if (!is_sending())
            return;
        term_->core.want(term_->core.next_read() - 1);
        this->run_later();
    }

    void open(waiting<> who) override
    {
        error_code ec;
        if (life_.is(phase::initial) && log() == nullptr)
            ec = errc::closed;
        if (!ec)
            ec = life_.begin_opening();
        if (ec)
            return who->complete_all(ec);
        loop_.emplace(executor_, true);
        times_.begin(committed(), world_.now(), options_.unix_time_ms());
        times_.doubt(log()->last_inherited());
        undated_since_ = world_.now();
        state_->source().after_batches([weak = this->weak_from_this()] {
            auto const self = weak.lock();
            if (!self || self->has_ended())
                return false;
            self->note_commit(self->state_->status().applied);
            // Commands may fill a disk between two steps.
            if (self->has_hold() && self->disk_->needs_look(self->held_bytes_max()))
                self->run_later();
            return true;
        });
        state_->source().add_close_listener(this->weak_from_this());
        opening_ = std::move(who);
        watch_backup(*state_, this->weak_from_this(), options_.every);
        if (disk_)
            return begin_term();
        opened(); // A member may never lead, so it does not wait for the storage.
        this->run_later();
    }

    void reach(position at, waiting<> who) override
    {
        if (auto const refused = life_.refusal())
            return who->complete_all(closing_.is_complete() && at <= earlier_.last ? error_code()
                                                                                   : refused);
        reaching_.emplace(at, std::move(who));
        if (is_sending())
            term_->core.want(at);
        this->run_later();
    }

    void abandon() override
    {
        life_.closed();
        is_abandoned_ = true;
        cancellation_.cancel();
        bool const has_loop = loop_ && loop_->get();
        if (!has_loop)
            closing_.drop();
        if (storage_ && has_loop && storage_->leave())
            release(std::move(storage_));
        term_ = nullptr;
        storage_ = nullptr;
        finish(asio::error::operation_aborted);
    }

    void closing() override
    {
        // Without a leader, nobody else would send the commands that this member has.
        if (is_abandoned_ || log() == nullptr || log()->follows(world_.now_with_suspend()))
            return;
        closing_.begin(log());
        retry_at_ = (time_point::min)();
        this->run_later();
    }

    void finish_closing(done_function done) override
    {
        if (is_abandoned_ || !closing_.log())
            return done(std::nullopt);
        closing_.wait(std::move(done), this->on_loop([this] {
            conclude(explained(errc::timed_out, "the backup's storage is slow or silent"));
        }));
        if (has_ended()) // The opening was refused.
            return conclude(earlier_.cause);
        this->run_later();
    }

    bool waits_for_lock() const noexcept { return waits_for_lock_; }
    bool has_gap() const noexcept { return has_gap_; }
    std::uint32_t last_fork() const noexcept { return last_fork_; }
    bool has_ended() const noexcept { return life_.is(phase::closed); }
    bool is_abandoned() const noexcept { return is_abandoned_; }
    bool is_unfenced() const noexcept { return term_ && term_->is_unfenced; }
    bool is_shortened(backup_status const& s) const
    {
        if (s.shortened == 0 || s.last == 0)
            return false;
        auto const now = (std::max)(options_.unix_time_ms(), s.first_unix_ms);
        return std::cmp_less((now - s.first_unix_ms) / 1000, options_.keep_for.count());
    }

    bool step()
    {
        step_close();
        bool const wants_step = advance();
        step_close();
        return wants_step;
    }

private:
    bool advance()
    {
        state_->check_health();
        if (life_.failure())
            return false;
        if (log() == nullptr) {
            fail(errc::closed);
            return false;
        }
        auto const now = world_.now();
        this->run_at(after(now, pause()));
        note_commit(committed());
        if (disk_)
            limit_hold();
        if (!closing_.log() && !log()->leads(world_.now_with_suspend())) {
            end_term({});
            if (log()->follows(world_.now_with_suspend()))
                outage_ = {};
            unknown_since_.reset();
            answer_all(explained(errc::unavailable,
                                 "the backup on a member that does not lead; ask the leader"));
            return false;
        }
        if (!unknown_since_ && !(term_ && term_->core.knows_storage()))
            unknown_since_ = now;
        if (auto const refusal = log()->refusal()) {
            if (term_ || disk_)
                term_failed(refusal);
            answer_all(earlier_.cause = refusal);
        } else if (!term_ && now >= retry_at_ && !(closing_.log() && has_sent_rest())) {
            begin_term();
        }
        bool const wants_step = term_ && step_term(now);
        if (disk_ && !term_ && !life_.failure() && reaching_.empty())
            pause_without_work();
        return wants_step;
    }

    struct term {
        explicit term(backup_options const& o) : core(o) {}

        backup_core core;
        std::shared_ptr<backup_archive> archive;  ///< Only jobs use it.
        std::shared_ptr<manifest const> state;    ///< A copy for jobs, which run on another thread.
        std::shared_ptr<committed_reader> reader; ///< Null after give_up_held().
        shared_function<void()> renewer;          ///< See backup_storage.
        position closes_at = 0;                   ///< The last record that a close has asked for.
        bool wants_read = false, lacks_snapshot = false, is_unfenced = false, has_lease = false;
    };

    /// Null before the state has opened, and once it has stopped.
    committed_log* log() const
    {
        if (disk_)
            return disk_->has_log() ? disk_.get() : nullptr;
        return state_->source().log() && closing_.log() ? closing_.log()
                                                        : committed_entries(state_->source().log());
    }
    bool is_sending() const { return term_ && term_->core.life().is(phase::open); }
    std::chrono::nanoseconds pause() const
    {
        std::chrono::milliseconds const longest(closing_.log() ? 100 : 1000);
        return (std::min<std::chrono::nanoseconds>)(options_.every, longest);
    }

    /// Replaces the alarm, so that a program can still end after its backup has failed to open.
    void pause_without_work()
    {
        if (!world_.lets_threads_wait())
            return;
        this->cancel_alarm();
        run_on(executor_, this->on_loop([this] { // A step may run outside a handler.
            next_attempt_.set(pause(), false, this->on_loop([this] { this->run(); }));
        }));
    }

    /// Empty if the World has no names.
    std::string host() const
    {
        auto const name = world_.process_name();
        auto const on = name.find(" on ");
        return on == name.npos ? name : name.substr(on + 4);
    }

    // -- positions and times

    /// A state's own log also has the commands in flight.
    position committed() const
    {
        return disk_ ? state_->status().applied : log()->entries().next - 1;
    }
    /// The last record that a restore should reach. Probes get no upload unless a caller waits.
    position last_needed() const
    {
        return reaching_.empty() ? log()->last_change() : log()->entries().next - 1;
    }
    /// The last record whose effects the newest snapshot may hold.
    position last_in_snapshot() const
    {
        auto const s = state_->source().newest_snapshot();
        return (std::max)({s.at + (disk_ ? 0 : 1), s.complete, position{1}}) - 1;
    }

    void note_commit(position at)
    {
        // After a restart, the first leader commits entries that may have been acknowledged long ago.
        if (auto const* const l = has_seen_leader_ ? nullptr : log()) {
            bool const follows = l->follows(world_.now_with_suspend());
            has_seen_leader_ = follows || l->leads(world_.now_with_suspend());
            if (!follows)
                times_.doubt(l->last_inherited());
        }
        if (at > times_.last())
            times_.committed(at, world_.now(), options_.unix_time_ms());
    }

    /// When the oldest command that a restore may lack was committed. Now if there is none.
    /// @param promised  counts as stored, with all records before it
    time_point missing_since(time_point now, position promised = 0) const
    {
        bool const knows = term_ && term_->core.knows_storage();
        if (!knows && (term_ || !disk_))
            return unknown_since_.value_or(now);
        auto const next = (std::max)((knows ? term_->core.status() : earlier_).last, promised) + 1;
        if (next > times_.last() || (log() && next > last_needed()))
            return now;
        return times_.is_undated(next) ? undated_since_ : times_.of(next).began;
    }

    backup_archive::moment moment()
    {
        auto const& m = state_->source().manifest();
        if (!term_->state || (disk_ && *term_->state != m)) {
            auto copy = std::make_shared<manifest>(m);
            copy->log = log()->id();
            term_->state = std::move(copy);
        }
        note_commit(last_in_snapshot());
        auto const& o = state_->options().snapshots;
        return {term_->state,
                state_->source().newest_snapshot(),
                times_.of(last_in_snapshot()).unix_ms,
                options_.unix_time_ms(),
                world_.entropy(),
                world_.now(),
                o.encrypts == true ? std::optional(o.keys->key_id()) : std::nullopt,
                committed()};
    }

    // -- a term

    /// Runs `work(archive, files, moment, ec)` apart from the state's own jobs, and then
    /// `f(ec, result)`, unless the term has ended.
    template <class Work, class F>
    void job(Work work, F f)
    {
        apart_.file_job([a = term_->archive, now = moment(), work = std::move(work)](
                            any_files& files, error_code& ec) { return work(*a, files, now, ec); },
                        [weak = this->weak_from_this(), of = std::weak_ptr(term_),
                         f](error_code ec, auto... result) {
                            auto const self = weak.lock();
                            if (!self || of.expired())
                                return;
                            if (self->log() != nullptr)
                                f(ec, std::move(result)...);
                            self->run();
                        });
    }

    /// The storage must end before it. The next leader may have sent more than a closing member has.
    position next_position() const
    {
        return closing_.log() && !disk_ ? ~position{0} : log()->entries().next;
    }

    void begin_term()
    {
        term_ = std::make_shared<term>(options_);
        auto const& o = state_->options();
        auto const& keys = o.log.packing.encryption;
        backup_archive::source const from{state_directory(o.directory),
                                          keys,
                                          o.encrypts_copies && keys,
                                          !disk_,
                                          state_->host().types().database != nullptr,
                                          o.log.read_only,
                                          host(),
                                          o.snapshot_every_bytes == 0,
                                          o.snapshots.keys,
                                          lacks_last_records_,
                                          has_lost_lock_,
                                          static_cast<bool>(read_runs_)};
        try {
            if (!storage_) {
                storage_ = connect_();
                storage_->obey(cancellation_);
            }
            term_->archive = std::make_shared<backup_archive>(storage_, lock_, from, options_);
        } catch (...) {
            return term_failed(code_of(std::current_exception(), errc::unavailable));
        }
        auto refused = term_->core.open();
        if (!refused && disk_)
            refused = disk_->hold_all();
        if (refused)
            return term_failed(refused);
        job([next = next_position()](backup_archive& a, any_files& files, auto const& now,
                                     error_code& ec) { return a.inspect(files, now, next, ec); },
            [this](error_code ec, backup_archive::inspection found) {
                if (ec)
                    return term_failed(ec);
                if (found.waits)
                    return wait_for_lock(found.waits);
                if (read_runs_)
                    return read_journals(std::move(found.end));
                continue_after(std::move(found.end));
            });
    }

    /// The log may have dropped the records that an earlier leader held, or may lack their times.
    void read_journals(backup_end end)
    {
        read_runs_(this->on_loop([this, of = std::weak_ptr(term_), end = std::move(end)](
                                     error_code unread, std::vector<backup_run> runs) {
            if (of.expired() || log() == nullptr)
                return;
            if (unread) {
                term_failed(unread);
                return run();
            }
            job([end, runs = std::move(runs), next = next_position()](
                    backup_archive& a, any_files&, auto const& now,
                    error_code& ec) { return a.adopt(end, runs, now, next, ec); },
                [this](error_code ec, backup_end adopted) {
                    if (ec)
                        return term_failed(ec);
                    continue_after(std::move(adopted));
                });
        }));
    }

    void continue_after(backup_end end)
    {
        auto const next = (std::max)(end.next, end.journaled.positions.last + 1);
        if (closing_.log() && !disk_ && next > last_needed()) {
            closing_.on_successor(next - 1);
            return end_term({});
        }
        // Undated records that the storage lacks count as being as old as its last part.
        if (auto const ms = options_.unix_time_ms(),
            end_ms = (std::max)(end.unix_ms, end.journaled.last_group.unix_ms);
            times_.is_undated(end.next) && end_ms != 0 && end_ms < ms)
            unknown_since_ = undated_since_ = world_.now() - std::chrono::milliseconds(ms - end_ms);
        if (next < log()->entries().first)
            note_gap();
        term_->core.on_inspected(std::move(end), log()->entries());
        follow();
    }

    void follow()
    {
        term_->reader =
            log()->follow(term_->core.next_read(), this->on_loop([this] { this->run_later(); }));
    }

    /// Returns whether it wants another step at once.
    bool step_term(time_point now)
    {
        auto& core = term_->core;
        while (!reaching_.empty() && core.has(reaching_.begin()->first))
            reaching_.extract(reaching_.begin()).mapped()->complete_all({});
        if (closing_.log() && is_sending() && term_->closes_at < last_needed())
            core.want(term_->closes_at = last_needed());
        auto e = core.step(now, (std::max)(last_needed(), last_in_snapshot()));
        if (auto const ec = core.life().failure()) {
            if (disk_ && ec == errc::wrong_log && !std::exchange(lacks_last_records_, true))
                begin_term(); // It may fork.
            else
                term_failed(ec);
            return false;
        }
        if (e.claim)
            claim();
        if (e.round)
            send(std::move(*e.round));
        if (e.renew)
            renew_beside();
        if (e.wake_at)
            this->run_at(*e.wake_at);
        if (term_->lacks_snapshot && now >= snapshot_at_) {
            snapshot_at_ = (time_point::max)();
            this->call_last([this] { take_snapshot(); });
        }
        term_->wants_read = term_->wants_read || e.read;
        return term_->wants_read && read();
    }

    void claim()
    {
        job([](backup_archive& a, any_files& files, auto const& now,
               error_code& ec) { return a.claim(files, now, ec); },
            [this](error_code ec, backup_archive::claim_result r) {
                if (ec)
                    return term_failed(ec);
                if (r.last_fork != 0)
                    last_fork_ = r.last_fork;
                if (r.waits)
                    return wait_for_lock(r.waits);
                if (r.has_changed)
                    return begin_term();
                has_claimed_ = true;
                lacks_last_records_ = false;
                last_fork_ = r.last_fork;
                waits_for_lock_ = false;
                outage_ = {};
                term_->has_lease = r.has_lease;
                term_->renewer = std::move(r.renewer);
                term_->core.on_claimed(r.has_lease);
                if (!reaching_.empty())
                    term_->core.want(reaching_.rbegin()->first);
                if (opening_)
                    opened();
            });
    }

    /// The service must not wait for the lock, so the opening completes. Callers hear only of `locked`.
    void wait_for_lock(error_code const& why)
    {
        end_term(why);
        outage_ = why; // A close must not wait either.
        waits_for_lock_ = true;
        retry_at_ = after(world_.now(), backup_lease::watched_every);
        auto const refusal = why == errc::locked ? why : error_code();
        if (opening_)
            opened(refusal);
        if (refusal)
            answer_all(refusal);
    }

    /// The new holder may be a copy of the directory, so a later term looks for a fork. The pause
    /// is that holder's turn.
    void yield_lock()
    {
        has_lost_lock_ = true;
        wait_for_lock(errc::locked);
        retry_at_ = after(world_.now(), backup_lease::renewed_every);
    }

    void renew_beside()
    {
        if (!term_->renewer || std::exchange(is_renewing_, true))
            return;
        if (!renewing_)
            renewing_.emplace(world_.apart());
        renewing_->file_job([renew = term_->renewer](any_files&, error_code&) { renew(); },
                            this->on_loop([this](error_code) { is_renewing_ = false; }));
    }

    /// @param fault  of the first attempt. The backup runs all the same
    void opened(error_code const& fault = {})
    {
        life_.opened();
        std::exchange(opening_, nullptr)->complete_all(fault);
    }

    /// Returns whether the read has ended.
    bool read()
    {
        if (!term_->reader && term_->core.next_read() < log()->entries().first) {
            note_gap();
            term_->wants_read = false;
            skip();
            return true;
        }
        if (!term_->reader)
            follow();
        if (!term_->reader) // The log is closed.
            return false;
        auto const count = term_->reader->read(
            options_.part_bytes, [this](position at, std::span<std::byte const> record) {
                note_commit(at);
                term_->core.on_record(at, record, times_);
            });
        auto const ec = term_->reader->take_error();
        if (count == std::size_t{0} && !ec)
            return false;
        term_->wants_read = false;
        if (count)
            term_->core.on_read(ec);
        else
            skip();
        return true;
    }

    /// The next record is trimmed or damaged. Continues where a snapshot can close the gap.
    void skip()
    {
        auto const lost = term_->core.next_read();
        auto const kept = log()->entries();
        auto const covered = state_->source().newest_snapshot().at + (disk_ ? 0 : 1);
        auto const next = kept.first > lost ? kept.first
                          : covered > lost  ? covered
                                            : committed() + 1;
        term_->core.on_skipped((std::min)(next, kept.next));
        follow();
    }

    void send(backup_round round)
    {
        job([round = std::move(round)](backup_archive& a, any_files& files, auto const& now,
                                       error_code& ec) { return a.run(files, round, now, ec); },
            [this, offered = state_->source().newest_snapshot().id](error_code ec,
                                                                    backup_round::result const& r) {
                if (ec == errc::locked || r.trouble == errc::locked)
                    return term_->has_lease ? yield_lock() : term_failed(errc::locked);
                if (r.was_emptied)
                    return begin_anew();
                outage_ = ec;
                auto& core = term_->core;
                core.on_round(ec, r);
                term_->is_unfenced = r.is_unfenced;
                unknown_since_.reset();
                bool const has_newer = offered != state_->source().newest_snapshot().id;
                term_->lacks_snapshot = r.lacks_snapshot && !has_newer;
                if (core.has(core.first_needed() - 1))
                    snapshot_pause_ =
                        ec || r.lacks_snapshot ? snapshot_pause_ : std::chrono::nanoseconds();
                else if (!ec && has_newer)
                    core.want(last_in_snapshot());
                else // The snapshot that closes the gap must not wait for the next interval.
                    core.read_to(last_in_snapshot());
                if (disk_)
                    disk_->hold_from(core.first_needed());
                if (r.distrusts)
                    state_->source().distrust_snapshots();
            });
    }

    /// The next term finds a new storage, as after a restart.
    void begin_anew()
    {
        end_term(explained(make_error_code(boost::system::errc::no_such_file_or_directory),
                           "the backup's storage was emptied, so the backup begins again"));
        earlier_.first = earlier_.last = earlier_.first_unix_ms = 0;
        outage_ = {};
    }

    /// A database has one frozen copy at a time. A backup that can restore all its records can wait.
    bool yields_to_member() const
    {
        return state_->host().types().database && is_sending() && log() && log()->sends_state() &&
               term_->core.has(term_->core.first_needed() - 1);
    }
    /// Snapshots are costly, so the pause doubles while they do not help.
    void take_snapshot()
    {
        if (yields_to_member())
            return snapshot_taken(errc::overloaded);
        auto taken = [weak = this->weak_from_this()](error_code ec, snapshot_info const&) {
            if (auto const self = weak.lock(); self && !self->has_ended())
                self->snapshot_taken(ec);
        };
        state_->source().group_snapshot(make_arriving<snapshot_info>(std::move(taken), executor_),
                                        !state_->host().types().database);
    }
    void snapshot_taken(error_code const& ec)
    {
        if (ec != errc::overloaded) {
            snapshot_error_ = ec;
            snapshot_pause_ = std::clamp<std::chrono::nanoseconds>(2 * snapshot_pause_, pause(),
                                                                   std::chrono::seconds(30));
        }
        snapshot_at_ = after(world_.now(), (std::max)(snapshot_pause_, pause()));
        if (!ec && is_sending()) {
            term_->lacks_snapshot = false;
            term_->core.want(last_in_snapshot());
        }
        run();
    }

    // -- the hold on a durable state's log. A group limits its own: see older_entries.

    /// A backup that has never opened may never do so.
    std::uint64_t held_bytes_max() const
    {
        return has_claimed_ ? ~std::uint64_t{0} : options_.keep_bytes;
    }
    bool has_hold() const { return disk_ && !life_.failure() && log() != nullptr; }

    void limit_hold()
    {
        if (disk_->must_give_up(held_bytes_max()))
            return give_up_held();
        // Not apart, because a silent storage blocks those jobs.
        disk_->measure_space(world_, this->on_loop([this](error_code ec, std::uint64_t free) {
            disk_->on_measured();
            if (ec || !has_hold() || !disk_->crowds_state(free))
                return;
            if (keeps_up() && disk_->fits_snapshots(free))
                term_->core.want(committed()); // run_later() would measure again without a pause.
            else
                give_up_held();
        }));
    }
    /// A backup that keeps up frees its hold by sending. A small disk is always short of space, and
    /// a burst must not cause a gap there.
    bool keeps_up() const
    {
        constexpr std::chrono::seconds upload_time(10);
        return is_sending() && !outage_ && status().age - upload_time < options_.every;
    }

    void give_up_held()
    {
        disk_->give_up_held();
        has_given_up_ = true;
        if (term_ && std::exchange(term_->reader, nullptr))
            this->run_later(); // It may have been reading.
    }
    /// The log no longer has a record that the storage lacks.
    void note_gap()
    {
        if (!std::exchange(has_given_up_, false))
            return;
        has_gap_ = true;
        ++earlier_.shortened;
    }

    // -- the state's close

    position last_stored() const { return is_sending() ? term_->core.stored() : earlier_.last; }
    bool has_sent_rest() const { return closing_.stored(last_stored()) >= last_needed(); }

    /// Ends the backup once the close has nothing more to wait for.
    void step_close()
    {
        if (!closing_.is_waiting() || closing_.has_concluded())
            return;
        if (log() == nullptr || has_sent_rest())
            conclude({});
        else if (auto const why = life_.failure() ? life_.failure() : outage_)
            conclude(why);
    }

    void conclude(error_code const& why)
    {
        auto const s = status();
        closing_.conclude(s.last, log() ? last_needed() : 0, why);
        bool const awaits_release = !why && !s.cause && storage_;
        cancellation_.cancel();
        if (!life_.failure() && !has_ended()) {
            while (!reaching_.empty() && reaching_.begin()->first <= s.last)
                reaching_.extract(reaching_.begin()).mapped()->complete_all({});
            fail(errc::closed);
            earlier_.cause = why;
            earlier_.failures = s.failures + (why ? 1 : 0);
        }
        if (!awaits_release)
            closing_.resume();
    }

    // -- endings

    void term_failed(error_code const& why)
    {
        if (disk_ && (why == errc::locked || why == errc::wrong_log || why == errc::closed ||
                      disk_->refusal()))
            return fail(why);
        end_term(why);
        if (opening_)
            opened(why);
        if (disk_) // The storage may never open.
            answer_all(why);
    }

    void end_term(error_code const& why)
    {
        auto const s = status();
        waits_for_lock_ = false;
        if (why) // Members take the lock from each other, so that is worth another attempt.
            outage_ = why == errc::locked ? error_code() : why;
        unknown_since_ = missing_since(world_.now());
        // Another member may change a group's storage from now on.
        earlier_ = disk_ ? s : backup_status{.bytes = s.bytes, .shortened = s.shortened};
        earlier_.cause = why;
        earlier_.failures = s.failures + (why ? 1 : 0);
        if (term_)
            retry_at_ = after(world_.now(), pause());
        // A durable state's next term needs the same back end.
        auto storage = disk_ && !life_.failure() ? nullptr : std::exchange(storage_, nullptr);
        if (term_ || storage)
            release(std::move(storage));
        term_ = nullptr;
    }

    /// Releasing the lock blocks. A refused opening completes afterwards.
    void release(std::shared_ptr<backup_storage> storage)
    {
        apart_.file_job(
            [a = term_ ? term_->archive : nullptr,
             storage = std::move(storage)](any_files&, error_code&) mutable {
                if (a)
                    a->release();
                storage = nullptr;
            },
            [weak = this->weak_from_this(), why = life_.failure()](error_code) {
                auto const self = weak.lock();
                if (self && self->closing_.has_concluded() && why)
                    self->closing_.resume();
                if (self && self->opening_) {
                    self->life_.not_opened();
                    self->finish(why);
                }
            });
    }

    void fail(error_code const& why)
    {
        life_.fail(why);
        end_term(why);
        unknown_since_.reset();
        if (!opening_)
            finish(why);
        state_->check_health();
    }

    /// Releases the log, and answers all callers.
    void finish(error_code const& why)
    {
        this->cancel_alarm();
        next_attempt_.cancel();
        if (closing_.is_waiting() && has_ended()) // It was refused or destroyed during the close.
            conclude(why);
        connect_ = nullptr;
        if (disk_)
            disk_->release();
        if (auto const who = std::exchange(opening_, nullptr))
            who->complete_all(why);
        answer_all(why);
    }

    void answer_all(error_code const& why)
    {
        for (auto const& [at, who] : std::exchange(reaching_, {}))
            who->complete_all(why);
    }

    World apart_;
    std::optional<World> renewing_; ///< Its jobs do not wait for those of apart_.
    call_cancellation cancellation_ = call_cancellation::make();
    std::shared_ptr<backup_lock> lock_ = std::make_shared<backup_lock>(); ///< Only jobs use it.
    std::shared_ptr<state_engine> state_;
    std::unique_ptr<disk_feed<World>> disk_; ///< Null for a group.
    std::shared_ptr<backup_storage> storage_;
    storage_factory connect_;
    run_source read_runs_; ///< Empty unless it is a shard's.
    backup_options options_;
    life_cycle life_;
    bool is_abandoned_ = false;
    std::optional<attached<bool>> loop_; ///< Shows whether the loop still exists.
    background_alarm next_attempt_{world_};
    commit_times times_;
    bool has_seen_leader_ = false;
    std::shared_ptr<term> term_; ///< Null between two terms.
    backup_status earlier_;      ///< The sums of earlier terms, and why the last one ended.
    time_point retry_at_ = (time_point::min)(), snapshot_at_ = (time_point::min)();
    std::chrono::nanoseconds snapshot_pause_{};
    error_code snapshot_error_;  ///< Of the last snapshot that the backup has asked for.
    time_point undated_since_{}; ///< Stands in for the time of the records from before the opening.
    /// While this leader does not know the storage: commands may be missing from this time on.
    std::optional<time_point> unknown_since_;
    error_code outage_; ///< Why the storage has failed in the last attempt.
    bool has_claimed_ = false, waits_for_lock_ = false, is_renewing_ = false;
    bool lacks_last_records_ = false, has_lost_lock_ = false; ///< See backup_archive::source.
    std::uint32_t last_fork_ = 0;                             ///< See backup_archive::claim_result.

    bool has_given_up_ = false; ///< Some held records, which the backup may need.
    bool has_gap_ = false;      ///< It did need them.
    backup_closing<World> closing_{world_};
    waiting<> opening_;
    std::multimap<position, waiting<>> reaching_;
};

template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const& world, std::shared_ptr<state_engine> const& state,
                   std::unique_ptr<backup_storage>& storage, backup_options& options)
{
    return std::make_shared<backup_runner<World>>(world, state, std::move(storage), nullptr,
                                                  checked(std::move(options)));
}

template <class World>
std::shared_ptr<backup_engine>
make_backup_engine(World const& world, std::shared_ptr<state_engine> const& state,
                   storage_factory& connect, backup_options& options, World const* jobs)
{
    return std::make_shared<backup_runner<World>>(world, state, nullptr, std::move(connect),
                                                  checked(std::move(options)), jobs);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_RUNNER_HPP
#define PERDURE_DURABLE_DETAIL_STATE_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/command_callers.hpp>
#include <perdure/durable/detail/commands/command_times.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/committed_log.hpp>
#include <perdure/durable/detail/memory_storage.hpp>
#include <perdure/durable/detail/skips/state_skipper.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_health.hpp>
#include <perdure/durable/detail/state_opening.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/state_saver.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/wal/detail/recover/opening_error.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/runner.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs a state_core: passes the calls of the program and of the log to it, and performs its effects.
 *
 *     execute() -> log -> decided() -> storage -> core -> apply() -> the caller
 */
template <class World>
class state_runner final : public state_engine,
                           private state_host,
                           private state_source,
                           private member_state,
                           public runner<state_runner<World>, World> {
    using phase = life_cycle::phase;
    using callback = shared_function<void(error_code)>;
    using state_runner::runner::executor_;
    using state_runner::runner::world_;

public:
    state_runner(World world, durable_options options, durable_codec codec,
                 std::shared_ptr<command_log> log, snapshot_factory make_snapshots,
                 std::shared_ptr<snapshot_trials> trials, std::shared_ptr<state_storage> storage)
        : state_runner::runner(std::move(world)),
          parts_(std::move(options), std::move(codec), std::move(log), std::move(make_snapshots),
                 std::move(trials))
    {
        state_ = &parts_.state.value();
        host_ = this;
        source_ = this;
        parts_.gate = handlers_;
        gate_ = handlers_;
        openers_.complete_through(gate_);
        parts_.storage = storage ? std::move(storage) : new_shared<memory_storage<durable_types>>();
        parts_.storage->host = {&parts_, &core_, this, [this] { this->run(); },
                                [this](durable_event e) { tell(std::move(e)); }};
    }

    /// Completes the construction, which cannot refer to the shared pointer.
    void attach()
    {
        auto const self = this->shared_from_this();
        parts_.lifetime = std::shared_ptr<log_owner>(self, static_cast<log_owner*>(this));
        saver_.attach(self);
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    durable_options const& options() const noexcept override { return parts_.options; }
    durable_types const& types() const noexcept override { return parts_.codec.types; }
    std::shared_ptr<command_log> const& log() const noexcept override { return parts_.log; }
    disk_log<any_world>* disk() const noexcept override { return log() ? log()->disk() : nullptr; }
    detail::manifest const& manifest() const noexcept override { return parts_.manifest; }
    state_status status() const noexcept override
    {
        return {applied(),
                core_.requests() + answers_.size(),
                parts_.storage->clients(),
                saver_.error(),
                core_.is_rebuilding(),
                saver_.schedule().next_bytes(),
                core_.is_lent()};
    }
    std::uint64_t agreed_time() const override { return parts_.agreed_time(); }
    state_metrics metrics() const override
    {
        return {log() ? log()->records().status() : log_status(), times_.histogram(),
                parts_.refusals, saver_.schedule().interval(world_.now())};
    }
    std::optional<std::set<std::uint32_t>> needed_keys() const override
    {
        if (!core_.life().is(phase::open) || !log() || !parts_.snapshots->kept())
            return std::nullopt;
        auto ids = log()->records().needed_keys();
        ids.merge(std::set(parts_.snapshots->keys().ids));
        return ids;
    }
    std::vector<health_problem> check_health() const override
    {
        return health_.update(health_.of_log());
    }
    void add_problem_source(problem_source s) override { health_.add_source(std::move(s)); }
    void report_stop(std::optional<health_problem> const& stop) override
    {
        health_.on_standby_stop(stop);
        check_health();
    }
    proven_snapshot newest_snapshot() const override { return saver_.proven(); }
    void skip_last_snapshot() override
    {
        if (core_.is_running())
            saver_.skip_last();
    }
    void after_batches(shared_function<bool()> const& f) override { batch_listeners_.push_back(f); }
    void add_close_listener(std::weak_ptr<close_listener> const& listener) override
    {
        std::erase_if(close_listeners_, [](auto const& other) { return other.expired(); });
        close_listeners_.push_back(listener);
    }
    std::uint64_t space_needed() const override { return saver_.schedule().space_needed(); }
    bool follow(bool yes) override
    {
        return std::exchange(following_, yes) || opening_.has_moved();
    }
    void distrust_snapshots() override
    {
        if (core_.is_running())
            parts_.snapshots->share_nothing();
    }

    state_news news() override
    {
        if (has_ended())
            return {.end = asio::error::operation_aborted};
        return {core_.may_be_shown() && parts_.state.whole(), parts_.state.value().changed_at,
                visible_position(),
                core_.end_of_changes(core_.is_running() && log()->records().has_failed())};
    }

    // -- the life cycle

    void open(arriving<durable_report>& who) override
    {
        if (!core_.life().is(phase::closed) && std::exchange(asked_to_open_, true))
            return refuse(who, errc::already_open, opening_.report());
        join(who);
    }
    void join(arriving<durable_report>& who) override
    {
        if (!core_.life().is(phase::initial) && !core_.life().is(phase::opening))
            return refuse(who, core_.life().refusal(), opening_.report());
        openers_.push_made(who);
        if (core_.life().begin_opening())
            return;
        auto const self = this->shared_from_this();
        if (parts_.member)
            parts_.member->attach(*this);
        opening_.begin(following_, [this](error_code ec) { recovered(ec); });
    }

    void close(arriving<>& who) override
    {
        auto const self = this->shared_from_this();
        if (core_.life().is(phase::open) || core_.life().is(phase::failed)) {
            log()->prepare_close();
            tell_change(errc::closed); // A listener may submit a last command.
        }
        if (auto const ec = core_.life().begin_closing())
            return refuse(who, ec);
        closers_.push_made(who);
        skipper_.release_answers();
        saver_.on_closing();
        this->run();
    }

    void delay_close() override { core_.on_job_begun(); }
    void resume_close() override
    {
        core_.on_job_ended();
        if (core_.life().is(phase::closing))
            this->run();
    }

    bool has_ended() const noexcept override { return !log(); }
    void abandon() override
    {
        if (parts_.lender)
            parts_.lender->abandon();
        core_.abandon();
        skipper_.cancel();
        handlers_->open();
        parts_.member = nullptr;
        if (auto const l = std::exchange(parts_.log, nullptr)) {
            parts_.storage->abandon();
            l->stop();
        }
        parts_.snapshots.reset();
        barriers_.clear();
        for (auto const& f : reads_.take_all())
            f(asio::error::operation_aborted);
        openers_.cancel_all();
        skipper_.release_answers(true);
        answers_.abort_all();
        callers_.abort_all();
        saver_.abandon();
        closers_.cancel_all();
        for (auto const& f : flushes_.take_all())
            f({});
        tell_beside(asio::error::operation_aborted);
        tell_watchers();
    }

    // -- commands that throw

    void rebuild_now() override
    {
        auto const self = this->shared_from_this();
        if (has_ended() || !skipper_.rebuild_now())
            throw boost::system::system_error(
                explained(errc::apply_threw,
                          "state(), which a command has left half changed; async_query waits "
                          "for its rebuild, and problems() shows if it has stopped"));
    }
    error_code order_skip(position at) override
    {
        return core_.life().refusal() ? core_.life().refusal() : skipper_.order(at);
    }
    error_code confirm_skips(position at) override
    {
        return core_.life().refusal() ? core_.life().refusal() : skipper_.confirm(at);
    }
    std::map<position, std::string> const& unconfirmed_skips() const noexcept override
    {
        return parts_.state.unconfirmed_skips();
    }

    // -- named states

    std::shared_ptr<state_engine> first_state() override { return this->shared_from_this(); }
    void forward_changes(std::weak_ptr<state_engine> to) override
    {
        beside_.push_back(std::move(to));
    }
    state_parts<durable_types>* unopened_parts() override
    {
        return core_.life().is(phase::initial) ? &parts_ : nullptr;
    }
    void leave(named_types const& type) override
    {
        skipper_.release_answers();
        answers_.fail_if(asio::error::operation_aborted,
                         [&type](any_command const& c, auto...) { return c.state == &type; });
        handlers_->post(answers_.take_ready());
        callers_.abort(type);
    }

    // -- commands, reads and snapshots

    void execute(waiting_operation& who, any_command& command, client_command const* from) override
    {
        execute(who, command, from, core_.life().refusal());
    }
    void execute_last(waiting_operation& who, any_command& command) override
    {
        execute(who, command, nullptr, core_.read_refusal());
    }
    /// @param ec  why the life cycle refuses the command
    void execute(waiting_operation& who, any_command& command, client_command const* from,
                 error_code ec)
    {
        auto const inside = this->enter();
        if (!callers_.can_complete())
            return who.destroy();
        state_request request{&command, from ? std::optional(*from) : std::nullopt};
        if (!ec && following_)
            ec = errc::read_only;
        if (!ec && opening_.has_moved())
            ec = explained(errc::read_only,
                           "a state that async_found_group has moved to a group; use the group, or "
                           "give it up, delete the state's file `moved` and open the state again");
        if (!ec && from && from->sequence == 0)
            ec = explained(
                asio::error::invalid_argument,
                "client_command::sequence, which is 0; number a client's commands from 1");
        if (!ec && parts_.awaited_skip)
            ec = explained(errc::unavailable,
                           "this member, which waits at a command that threw; see problems()");
        if (!ec && parts_.storage->is_overloaded())
            ec = overloaded_by(command_limit::database_backlog);
        // A repeated command is logged again if others may lack the first one. A request in flight
        // may be the client's first command, so it forbids the shortcut too. So does a log that
        // shows the first one as unanswered.
        bool const is_known = !ec && from && core_.requests() == 0 && answers_.size() == 0 &&
                              !ends_unanswered_ && !parts_.rules().waits_for_others &&
                              parts_.storage->recall(command, *from, ec);
        if (parts_.rebuilds.is_spent())
            parts_.rebuilds.advance(world_.now());
        if (!ec && !is_known)
            parts_.propose(request, core_.requests(), ec);
        request.refused = ec || is_known;
        if (request.refused) {
            command.conclude(ec);
            parts_.refusals.count(ec);
            // Callers complete in order, unless earlier ones wait for other machines.
            if (core_.requests() + answers_.size() == 0 || parts_.rules().waits_for_others) {
                waiting_list refused;
                refused.push_back(who);
                post(refused);
                return tell_watchers(); // The log may have failed while it was idle.
            }
        }
        ends_unanswered_ = ends_unanswered_ && request.refused;
        callers_.submit(who, request);
        times_.submitted(world_);
        save_shapes(); // Now, because the program may end as soon as the command is acknowledged.
    }

    void when_current(callback f) override
    {
        auto const ec = core_.read_refusal();
        if (ec || core_.read(parts_.member ? parts_.member->begin_read() : 0, is_applying_))
            return f(ec ? ec : copier_refusal());
        reads_.push_back(std::move(f));
    }

    void query_database(shared_function<void(any_state const&)> const& read, callback const& done,
                        shared_function<bool()> const& is_wanted) override
    {
        when_current([this, read, done, is_wanted](error_code ec) {
            ec ? done(ec)
               : static_cast<database_driver&>(*parts_.storage).query(read, done, is_wanted);
        });
    }

    void when_answered(callback f) override
    {
        if (has_ended())
            return f({});
        flushes_.push_back(std::move(f));
        core_.flush();
        this->run();
    }

    void snapshot(arriving<snapshot_info>& who) override
    {
        auto const self = this->shared_from_this();
        auto const inside = this->enter();
        catch_up();
        if (!core_.read_refusal() && saver_.defer_if_replacing(who))
            return;
        if (auto const ec = core_.is_saving() ? errc::overloaded : core_.read_refusal())
            return refuse(who, ec, snapshot_info());
        if (options().log.read_only)
            return refuse(who, errc::read_only, snapshot_info());
        if (!is_applying_ && !skipper_.is_active())
            return saver_.take(who);
        // The snapshot would have the command's position, but not all its effects, nor its key.
        saver_.defer(who);
        when_applied([this](error_code halted) { saver_.take_deferred(halted); });
    }
    void group_snapshot(arriving<snapshot_info>& who, bool may_be_ahead) override
    {
        catch_up();
        if (core_.may_save())
            return saver_.take(who, may_be_ahead);
        auto const ec = core_.read_refusal();
        refuse(who, ec ? ec : errc::overloaded, snapshot_info());
    }
    void save_to(durable_snapshots& to, std::vector<std::byte> resume,
                 shared_function<void(error_code, snapshot_info)> done) override
    {
        saver_.save_to(to, std::move(resume), true, done);
    }

private:
    friend runner<state_runner, World>;
    friend state_saver<state_runner, World>;
    friend state_skipper<state_runner, World>;

    position applied() const noexcept { return parts_.state.reached(); }

    template <class... Results>
    void refuse(arriving<Results...>& who, error_code why, Results const&... results)
    {
        waiter_queue<void(error_code, Results...)> refused(executor_);
        refused.push_made(who);
        refused.complete_all(why, results...);
    }

    template <class F>
    auto guard(F f) const
    {
        return guarded(parts_.lifetime, std::move(f));
    }

    /// Events are posted, so that they follow the completion of the command that caused them.
    void tell(durable_event event)
    {
        health_.on_event(event);
        if (options().on_event)
            handlers_->post(guard([this, event = std::move(event)] { options().on_event(event); }));
    }

    // -- opening and closing

    void recovered(error_code ec)
    {
        if (ec)
            return not_opened(ec);
        saver_.opened(opening_);
        if (options().log.read_only)
            return opened();
        if (opening_.report().commands_fetched == 0) {
            if (following_ || opening_.has_unapplied() || !saver_.is_overdue(opening_))
                return opened();
            return saver_.take_overdue([this] {
                opening_.conclude({}, nullptr);
                opened();
            });
        }
        // Fetched records are durable here only with a snapshot.
        saver_.take(true, [this](error_code failed) {
            opening_.conclude(failed, "/snapshots");
            failed ? not_opened(failed) : opened();
        });
    }

    void opened()
    {
        auto const self = this->shared_from_this();
        auto const& report = opening_.report();
        core_.on_opened(applied(), parts_.state.whole());
        parts_.storage->opened();
        ends_unanswered_ = opening_.ends_unanswered();
        bool const logs_skips = opening_.has_unapplied() && !following_;
        if (parts_.member && opening_.has_digests())
            run_on(executor_, guard([this] { confirm_opening(); }));
        else if (!logs_skips)
            openers_.complete_all({}, report);
        if (types().has_unused_slices && !types().snapshots_by_replay)
            tell({.kind = durable_event_kind::option_ignored,
                  .detail = "the state's slices() are never used, because it does not declare "
                            "replay_is_idempotent; declare snapshots_by_replay instead, which "
                            "needs no slices"});
        for (auto const& [at, thrown] : opening_.take_thrown())
            threw(at, thrown);
        for (auto const& change : report.snapshots.changed_types)
            tell({durable_event_kind::type_changed,
                  parts_.codec.next_position(report.loaded.position),
                  {},
                  change,
                  {}});
        // Shapes would reveal the sizes of values in an encrypted log.
        if (!options().log.read_only && !options().log.packing.encryption && !types().database)
            parts_.state.shapes().record();
        if (!logs_skips) // A snapshot would hide the mark from the next opening.
            save_after_opening();
        if (core_.life().is(phase::closing))
            log()->prepare_close();
        this->call_last([this] { tell_change(core_.life().refusal()); });
        this->run();
        auto const unapplied = opening_.take_unapplied();
        std::vector<decided_command> batch;
        batch.reserve(unapplied.size());
        for (auto const& [at, record] : unapplied)
            batch.push_back({at, record});
        if (batch.empty() || has_ended())
            return;
        if (logs_skips)
            skipper_.take_as_unanswered(batch.back().at);
        decided(batch);
        if (!logs_skips || has_ended())
            return;
        auto const commands = std::ranges::count_if(
            batch, [](decided_command const& c) { return !skip_record_of(c.record); });
        parts_.recovery.report.commands_replayed += static_cast<std::uint64_t>(commands);
        when_applied([this](error_code halted) { finish_replay(halted); });
    }

    /// The commands that no caller has a result of are applied or skipped.
    void finish_replay(error_code const& halted)
    {
        auto& report = parts_.recovery.report;
        report.commands_skipped += skipped_count_;
        report.commands_replayed -= skipped_count_;
        if (halted) {
            core_.fail(halted);
            parts_.recovery.refuse(parts_.state.broken() ? applied() : applied() + 1,
                                   "can be neither applied nor skipped: " + health_.why_stopped());
        } else {
            save_after_opening();
        }
        confirm_opening();
    }

    /// The next opening would meet a skipped command again, and a fallback would meet the gap.
    void save_after_opening()
    {
        auto const& report = opening_.report();
        if (core_.may_save() &&
            (saver_.schedule().exceeds_log_bound() || report.commands_skipped != 0 ||
             (options().accepts_changed_results && report.commands_replayed != 0) ||
             !report.log.lost.empty() || saver_.keeps_copy()))
            saver_.take(true);
        saver_.replace_plain();
    }

    /// A member replays its log in its first step. Other results then fail its opening too.
    void confirm_opening()
    {
        if (opening_.report().refused == 0 || !core_.life().is(phase::failed))
            return openers_.complete_all({}, opening_.report());
        log()->prepare_close();
        [[maybe_unused]] auto const ec = core_.life().begin_closing();
        this->run();
    }
    void answer_openers(error_code const& ec)
    {
        auto const& report = opening_.report();
        bool const is_intact = ec == errc::no_good_snapshot && opening_.rejected_snapshot();
        openers_.complete_all(
            opening_error(ec, options().directory, report.log, report.detail, is_intact), report);
    }

    void save_restored(std::vector<std::byte> log_metadata, callback const& done)
    {
        saver_.opened(opening_);
        save_to(*parts_.snapshots, std::move(log_metadata),
                [self = this->shared_from_this(), done](error_code ec, snapshot_info const& info) {
                    if (!ec)
                        self->saver_.set_replay_base(info);
                    done(ec);
                });
    }

    void not_opened(error_code ec)
    {
        parts_.state.clear();
        release([this, ec](error_code) {
            core_.life().not_opened();
            answer_openers(ec);
            tell_watchers();
            closers_.complete_all(errc::closed);
            tell_change(errc::closed);
        });
    }

    /// Nothing is in flight. See close_listener for the order.
    void shut_down()
    {
        for (auto const& weak : close_listeners_)
            if (auto const listener = weak.lock())
                listener->closing();
        auto const closed = [this](error_code ec) {
            core_.life().closed();
            if (!openers_.empty())
                answer_openers(core_.life().failure());
            tell_watchers();
            closers_.complete_all(ec);
        };
        auto const* const of_group = parts_.member ? parts_.member->committed() : nullptr;
        if (!parts_.member) // A member first leaves its group, and then calls save_last().
            await_listeners(
                [this, closed] { saver_.take_last({}, [this, closed] { release(closed); }); });
        else if (!of_group || !of_group->leads(world_.now_with_suspend()))
            await_listeners([this, closed] { release(closed); });
        else
            release(
                [this, closed](error_code ec) { await_listeners([closed, ec] { closed(ec); }); });
    }
    /// The listeners work concurrently, so their waits do not add up.
    void await_listeners(shared_function<void()> const& then)
    {
        auto const listeners = std::exchange(close_listeners_, {});
        close_listener::done_function const done =
            [self = this->shared_from_this(), left = new_shared<std::size_t>(listeners.size() + 1),
             then](std::optional<durable_event> failure) {
                if (failure && !self->has_ended())
                    self->tell(std::move(*failure));
                if (--*left == 0 && !self->has_ended())
                    then();
            };
        for (auto const& weak : listeners)
            if (auto const listener = weak.lock())
                listener->finish_closing(done);
            else
                done(std::nullopt);
        done(std::nullopt);
    }

    /// Closes all files, and then calls `done` with the log's result.
    void release(callback const& done)
    {
        auto const close_snapshots = [this, done](error_code ec) {
            parts_.snapshots->close(guard([done, ec] { done(ec); }));
        };
        parts_.storage->close(
            guard([this, close_snapshots](error_code) { log()->close(guard(close_snapshots)); }));
    }

    // -- the log's reports

    position visible_position() const noexcept override { return parts_.state.shown(); }

    void propose_again(std::size_t count, shared_function<void()> const& before_each) override
    {
        core_.for_newest(count, [&](state_request& request) {
            before_each();
            parts_.propose_again(request, core_.requests());
        });
        this->run_later(); // Some may be refused now.
    }

    error_code decided(std::span<decided_command const> batch) override
    {
        auto const self = this->shared_from_this();
        auto const inside = this->enter();
        if (core_.is_lent())
            parts_.lender->before(batch);
        if (parts_.member || following_ || skipper_.is_active() || answers_.is_active())
            skipper_.look_ahead(batch);
        parts_.storage->decided(batch);
        return core_.halted();
    }
    void when_applied(callback f) override
    {
        barriers_.push_back(std::move(f));
        core_.on_barrier();
        this->run();
    }
    bool on_reads_confirmed(std::uint64_t index, error_code ec) override
    {
        auto const self = this->shared_from_this();
        core_.on_read_index(index, ec);
        this->run();
        return !core_.has_reads_up_to(index);
    }
    void install(durable_image&& image, position at) override
    {
        auto const self = this->shared_from_this();
        ++installations_;
        skipper_.on_installing();
        replay_base const fetched{image.fetched_id, at + 1};
        parts_.storage->install(std::move(image), at,
                                [this, fetched] { saver_.state_replaced(fetched); });
        when_applied([this](error_code) {
            --installations_;
            skipper_.end_if_replaced();
        });
    }
    saving_status saving() const override
    {
        auto status = saver_.status();
        status.is_lent = core_.is_lent();
        status.is_installing = installations_ != 0;
        status.is_overloaded = status.is_overloaded && !skipper_.awaits_skip(); // It needs entries.
        status.is_skipping = !parts_.awaited_skip &&
                             (skipper_.is_active() || (answers_.is_active() && core_.lags()));
        return status;
    }
    void save_last(std::vector<std::byte> metadata, shared_function<void()> done) override
    {
        when_applied([this, metadata = std::move(metadata), done = std::move(done)](error_code) {
            saver_.take_last(metadata, done);
        });
    }
    void save(bool may_be_ahead) override
    {
        catch_up();
        if (core_.may_save())
            saver_.take(may_be_ahead);
    }

    void stopped(error_code ec, std::string detail) override
    {
        // The log's own error only says that it has failed.
        auto const found = health_.of_log();
        if (auto const* const p = find_problem(found.problems, problem_kind::disk_failed);
            p && !detail.empty())
            detail += ' ' + p->text;
        core_.fail(ec);
        saver_.cancel_replay();
        saver_.stop_waiting(ec);
        if (!detail.empty())
            tell({durable_event_kind::stopped, applied(), ec, std::move(detail), {}});
        this->call_last([this, ec] { tell_change(ec); });
        this->run();
    }
    void differs(position at, std::string detail) override
    {
        tell({durable_event_kind::differs, at, {}, std::move(detail), {}});
    }
    void not_read(position at, error_code ec) override
    {
        tell({durable_event_kind::read_failed, at, ec, options().directory + "/log", {}});
    }
    std::vector<health_problem> update_health(health_findings found) override
    {
        return health_.update(std::move(found));
    }
    void needs_snapshot() override { saver_.request(); }
    void lacks_space() override
    {
        catch_up();
        saver_.make_room();
    }
    void lacks_space_to_fetch() override
    {
        catch_up();
        saver_.make_room_to_fetch();
    }
    void not_trimmed(error_code ec) override
    {
        saver_.not_trimmed(ec);
        check_health();
    }

    error_code copier_refusal() const
    {
        auto const* const own = disk();
        return own ? own->read_refusal() : error_code();
    }

    // -- another thread

    /// The loop keeps the state for all that is rare: openings, skips, snapshots and closes.
    bool may_lend()
    {
        return core_.life().is(phase::open) && !core_.halted() && !skipper_.is_active() &&
               !answers_.is_active() && !holds_answers_ && !saver_.needs_state();
    }

    /// Applies all decided commands now. Under load, a lent state never gets there by itself.
    void catch_up()
    {
        if (!parts_.lender || !core_.lags() || core_.is_saving() || has_ended())
            return;
        parts_.lender->recall();
        core_.hurry(true);
        this->run();
        core_.hurry(false);
    }

    // -- effects

    bool step()
    {
        using kind = state_effect::kind;
        waiting_list completed; // They share posts.
        state_effect e;
        while (!has_ended() && (e = core_.step()).what != kind::none) {
            if (e.what == kind::apply) {
                is_applying_ = true;
                apply(core_.decision(), core_.request(), completed);
                is_applying_ = false;
                if (completed.size() == waiters_per_post) // They are still in the cache.
                    post(completed);
            } else if (e.what == kind::reject || e.what == kind::drop || e.what == kind::complete) {
                complete(e, completed);
            } else {
                post(completed);
                perform(e);
            }
        }
        post(completed);
        times_.completed(core_.requests(), world_);
        if (parts_.lender)
            parts_.lender->on_step();
        while (auto const* const change =
                   core_.is_lent() ? nullptr : parts_.state.shapes().next_change())
            tell({durable_event_kind::type_changed, change->first, {}, change->second, {}});
        saver_.watch_replay();
        if (!batch_listeners_.empty())
            std::erase_if(batch_listeners_, [](auto const& f) { return !f(); });
        if (parts_.state.results().review_suspicion(saver_.base().next) || health_.is_outdated())
            check_health();
        tell_watchers();
        PERDURE_COSTLY_ASSERT(core_.check_invariants() == 0);
        if (has_ended())
            return false;
        // A mark goes first, so that whoever finds a later record of the skipper finds it too.
        bool const has_answered = (answers_.is_active() || holds_answers_) && advance_answers();
        return (skipper_.is_active() && skipper_.advance()) || has_answered;
    }

    /// Leaves the list empty.
    void post(waiting_list& completed)
    {
        if (!completed.empty())
            handlers_->post(std::move(completed));
    }

    /// @param at  of its command; 0 if that has no effect
    void answer(waiting_operation& who, any_command& command, position at, waiting_list& completed)
    {
        if (!answers_.is_active() && answers_.size() == 0)
            return completed.push_back(who);
        answers_.add(who, command, answers_.is_active() ? at : 0, skipper_.deadline());
        core_.on_answers_held(holds_answers_ = true);
        if (has_ended()) // `apply` has destroyed the owner, so no mark will come.
            answers_.abort_all();
    }

    /// Returns true if the last of the held answers has left.
    bool advance_answers()
    {
        skipper_.log_mark();
        handlers_->post(answers_.take_ready());
        if (answers_.size() != 0 || !holds_answers_)
            return false;
        core_.on_answers_held(holds_answers_ = false);
        return true;
    }

    void complete(state_effect const& e, waiting_list& completed)
    {
        auto const& request = core_.request();
        auto* const who = callers_.take(request);
        if (!who)
            return;
        // A dropped command takes effect on the other members, so its outcome is unknown here.
        if (e.ec)
            request.command->conclude(
                e.what == state_effect::kind::drop && parts_.member ? errc::timed_out : e.ec);
        answer(*who, *request.command, 0, completed);
    }

    void apply(decided_command const& c, state_request const& request, waiting_list& completed)
    {
        auto* const who = callers_.take(request);
        if (!who && c.record.empty() && c.awaited)
            return core_.halt(asio::error::operation_aborted); // The loop has shut down.
        if (auto const r = skip_record_of(c.record); r && skipper_.must_rebuild_before(*r, c.at))
            return core_.hold(false);
        auto const bytes = (std::max)(who ? request.bytes : 0, c.record.size());
        auto* const own = who ? request.command : nullptr;
        auto const thrown =
            parts_.lender ? parts_.lender->apply(c, own) : parts_.storage->apply(c, own);
        if (thrown && !has_ended() && skipper_.on_thrown(c, own, thrown)) {
            if (who)
                callers_.put_back(*who);
            return core_.hold(following_);
        }
        // It is not skipped, so it takes effect once the members have a program that can apply it.
        if (own && thrown && parts_.member && parts_.state.broken())
            own->conclude(errc::timed_out);
        saver_.logged(bytes);
        save_shapes();
        core_.on_progress(applied(), parts_.state.whole());
        if (who && !request.command->key.text.empty()) // The table of keys may be full.
            parts_.refusals.count(request.command->outcome());
        if (parts_.state.is_skipped() && (own || !c.record.empty()) && !has_ended())
            return skipped(c.at, who, own, completed);
        if (own && parts_.member && skipper_.is_claimed(c.at))
            own->conclude(errc::timed_out);
        if (who)
            answer(*who, *own, parts_.state.broken() || core_.halted() ? 0 : c.at, completed);
        if (!thrown)
            return;
        post(completed);
        threw(c.at, thrown);
    }

    void skipped(position at, waiting_operation* who, any_command* own, waiting_list& completed)
    {
        saver_.on_skipped();
        ++skipped_count_;
        auto const thrown = skipper_.take_thrown(at);
        if (own && thrown)
            own->conclude(code_of(thrown, errc::apply_threw));
        if (who && !(thrown && skipper_.delay_answer(*who)))
            answer(*who, *own, 0, completed);
        if (!thrown)
            return;
        post(completed);
        threw(at, thrown);
    }

    void threw(position at, std::exception_ptr const& thrown)
    {
        bool const stops = parts_.state.broken() && at == applied();
        tell({stops ? durable_event_kind::stopped : durable_event_kind::command_threw, at,
              code_of(thrown, errc::apply_threw), text_of(thrown), thrown});
        if (!stops)
            return;
        core_.fail(errc::apply_threw);
        saver_.cancel(); // A snapshot of the half-changed state must never be published.
    }

    static void call_oldest(fifo<callback>& queue, error_code const& ec)
    {
        auto const f = std::move(queue.front());
        queue.pop_front();
        f(ec);
    }

    void perform(state_effect const& e)
    {
        using kind = state_effect::kind;
        switch (e.what) {
        case kind::offer:
            if (!may_lend())
                return;
            tell_change({}); // Under load, the state is lent again before the inbox is empty.
            return parts_.lender->lend();
        case kind::read:
            return call_oldest(reads_, e.ec ? e.ec : copier_refusal());
        case kind::flushed:
            skipper_.release_answers();
            return call_oldest(flushes_, e.ec);
        case kind::barrier:
            return call_oldest(barriers_, e.ec);
        case kind::changed:
            forget_replaced();
            return tell_change({});
        case kind::may_save:
            if (e.moved && opening_.manifest_is_unsaved())
                save_manifest();
            return saver_.take_if_due();
        case kind::yield:
            if (std::exchange(has_yielded_, true))
                return;
            return run_on(executor_, [self = this->shared_from_this()] {
                self->has_yielded_ = false;
                self->core_.on_turn();
                self->run();
            });
        case kind::close:
            return shut_down();
        default:
            BOOST_ASSERT_MSG(false, "step() performs the other effects");
        }
    }

    /// A large state is slow to destroy, so that happens beside the loop.
    void forget_replaced()
    {
        if (auto old = parts_.state.release_replaced())
            world_.apart().file_job(
                [old = std::move(old)](auto&, error_code&) mutable { old = nullptr; },
                [](error_code) {});
    }

    void save_manifest()
    {
        core_.on_job_begun();
        opening_.save_manifest([this](error_code) {
            core_.on_job_ended();
            this->run();
        });
    }

    /// An error is ignored, because the state works without that file.
    void save_shapes()
    {
        if (core_.is_lent() || !parts_.state.shapes().is_unsaved() || is_saving_shapes_ ||
            has_ended())
            return;
        is_saving_shapes_ = true;
        core_.on_job_begun();
        world_.file_job(
            [root = options().directory, file = parts_.state.shapes().take_file()](auto& files,
                                                                                   error_code& ec) {
                write_small_file(files, root, command_shapes::name, file, ec, false);
            },
            [this, self = this->shared_from_this()](error_code) {
                is_saving_shapes_ = false;
                core_.on_job_ended();
                save_shapes(); // Before a close can release the directory.
                this->run();
            });
    }

    std::shared_ptr<handler_gate> const handlers_ = new_shared<handler_gate>(executor_);
    marked_answers answers_{executor_};
    state_core core_;
    state_parts<durable_types> parts_;
    state_opening<World> opening_{
        world_, parts_, [this](std::vector<std::byte> log_metadata, callback const& done) {
            save_restored(std::move(log_metadata), done);
        }};
    state_saver<state_runner, World> saver_{world_, parts_, core_};
    state_skipper<state_runner, World> skipper_{*this, world_, parts_, core_, answers_};
    mutable state_health<World> health_{world_, parts_, core_, saver_.error()};
    std::vector<shared_function<bool()>> batch_listeners_;
    std::vector<std::weak_ptr<close_listener>> close_listeners_;
    command_times times_;
    bool asked_to_open_ = false; ///< By open(). Named states only join.
    bool following_ = false;
    bool ends_unanswered_ = false; ///< See state_opening::ends_unanswered.
    bool holds_answers_ = false;   ///< As the core knows it.
    std::uint64_t skipped_count_ = 0;
    bool is_applying_ = false;
    bool is_saving_shapes_ = false;
    bool has_yielded_ = false; ///< A later turn of the loop is posted.

    command_callers callers_{executor_, core_, handlers_};
    fifo<callback> reads_, flushes_, barriers_;
    std::size_t installations_ = 0; ///< Unfinished ones.
    waiter_queue<void(error_code, durable_report)> openers_{executor_};
    waiter_queue<void(error_code)> closers_{executor_};
};

template <class World>
std::shared_ptr<state_engine>
make_state_engine(World const& world, durable_options options, durable_codec codec,
                  std::shared_ptr<command_log> log, snapshot_factory make_snapshots,
                  std::shared_ptr<snapshot_trials> trials,
                  std::shared_ptr<database_driver> database)
{
    auto made = new_shared<state_runner<World>>(world, std::move(options), std::move(codec),
                                                std::move(log), std::move(make_snapshots),
                                                std::move(trials), std::move(database));
    made->attach();
    return made;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_RUNNER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/detail/wall_time.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/snapshot_schedule.hpp>
#include <perdure/durable/detail/snapshots/usual_snapshots.hpp>
#include <perdure/replicated/detail/clients/client_service.hpp>
#include <perdure/replicated/detail/group/admin/admin_service.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/group_operations.hpp>
#include <perdure/replicated/detail/group/health/member_health.hpp>
#include <perdure/replicated/detail/group/log/entry_scan.hpp>
#include <perdure/replicated/detail/group/log/memory_share.hpp>
#include <perdure/replicated/detail/group/member_parts.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/network/member_links.hpp>
#include <perdure/replicated/detail/group/network/read_link.hpp>
#include <perdure/replicated/detail/group/snapshots/snapshot_exchange.hpp>
#include <perdure/replicated/detail/group/snapshots/snapshot_turns.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/snapshot/detail/store/exchanged_snapshots.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/runner.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs a group_core: passes it the events of the network and the disk, and performs its effects.
 *
 * It also runs the services that need I/O, and routes their messages: the transfer of snapshots,
 * clients, and perdure-ctl.
 */
template <class World>
class group_runner final : public runner<group_runner<World>, World>,
                           public log_listener,
                           private peer_listener,
                           private read_listener {
    using kind = group_message::kind;
    using bytes = std::span<std::byte const>;
    using base = typename group_runner::runner;

public:
    group_runner(World world, replicated_options options, durable_codec codec)
        : base(world),
          parts_(world, std::move(options), std::move(codec), *this),
          store_(new_shared<exchanged_snapshots<World>>(
              world, parts_.options.directory + "/snapshots", parts_.options.storage.snapshots)),
          linger_(world)
    {
    }

    member_parts<World>& parts() noexcept { return parts_; }
    memory_share& memory() noexcept { return memory_; }
    member_health<World>& health() noexcept { return health_; }
    bool has_ended() const noexcept { return core_.life().is(life_cycle::phase::closed); }
    /// Inputs of one turn of the loop share a step.
    using base::enter;
    using base::run;
    using base::run_later;

    std::unique_ptr<durable_snapshots> make_snapshots()
    {
        return std::make_unique<usual_snapshots<durable_codec>>(store_, parts_.codec);
    }

    /// Replaces the member's own log, before it is opened. The shared log guards the directory, so
    /// the snapshots need no lock, which would cost each group a file descriptor.
    void share_log(log_place const& place)
    {
        auto const make_share = log_share<World>::contents_of(*parts_.options.log).make_share;
        parts_.log = make_share(parts_.world, parts_.options, place,
                                this->on_loop([this](shared_log_news what) { hear(what); }));
        store_->do_without_lock();
    }

    /// Connects the services to the state that runs on this member. @returns the state's group.
    std::shared_ptr<replicated_group> serve(std::weak_ptr<state_engine> const& state,
                                            std::weak_ptr<database_driver> const& database)
    {
        database_ = database;
        operations_.attach(this->weak_from_this(), state);
        admin_ = new_shared<admin_service>(operations_, core_.consensus(), core_.voters(), state,
                                           parts_.peers);
        clients_ = new_shared<client_service<World>>(parts_.world, state, core_.shared_consensus(),
                                                     core_.settings(), parts_.peers);
        return {this->shared_from_this(), &operations_};
    }

    /// Ends the opening. The first step is left to the caller.
    error_code listen()
    {
        begin_exchanging();
        core_.older().enable();
        core_.on_recovered(parts_.now(), parts_.replay.newest_members(), parts_.replay.applied());
        first_recent_ = core_.beginnings()
                            .record_of(core_.snapshots().newest())
                            .value_or(parts_.log->next_position());
        first_needed_ = keeps_older() ? parts_.log->first_position() : first_recent_;
        peers_.set_identity(parts_.stand_in != 0 ? parts_.stand_in : parts_.options.joins);
        error_code ec;
        peers_.open(ec);
        if (ec)
            return ec;
        if (auto const* const tail = core_.beginning().tail())
            connect_members(peers_, tail->members(), parts_.options);
        auto heartbeats = peers_.share_heartbeats(parts_.options.consensus.election_timeout);
        if (heartbeats)
            read_link_ = peers_.share_reads(*this);
        core_.on_listening(std::move(heartbeats));
        return {};
    }

    /// See member_log::begin_read.
    std::uint64_t begin_read()
    {
        if (!read_link_ || !core_.can_share_reads()) {
            run_later();
            return core_.read(parts_.now());
        }
        auto const deadline = after(parts_.now(), parts_.options.patience);
        if (!steps_by(deadline) && !this->is_posted())
            step_at(deadline);
        read_link_->request_round();
        return core_.read_shared(deadline);
    }

    /// A snapshot that begins during a fetch would be older than the fetched one.
    bool may_save() const { return core_.may_save() && !exchange_->fetching(); }
    bool sends_state() const { return exchange_ && exchange_->has_readers(); }
    /// See member_log::take_place.
    bool take_place(std::uint64_t state_bytes)
    {
        bool const has_place = parts_.log->take_place(state_bytes);
        if (!has_place && !std::exchange(awaits_place_, true))
            run_later();
        return has_place;
    }
    /// See command_log::snapshot_taken.
    void on_saved(bool whole, std::span<log_index const> kept)
    {
        exchange_->stored(whole);
        core_.on_saved(kept);
        on_new_snapshot();
        run_later();
    }

    /// These two as in command_log.
    void share_volume(snapshot_sizes const& sizes)
    {
        if (!parts_.log)
            return;
        parts_.log->share_volume(first_recent_, first_needed_, sizes);
        if (!sizes.limits_log)
            return;
        snapshot_bytes_ = sizes.kept;
        volume_bytes_ = 0;
        measure_volume();
    }
    void trim_to(std::span<log_index const> kept, command_log::done_function const& done)
    {
        core_.trim_to(kept);
        if (done)
            trimmed_ = done;
        run_later();
    }

    void close(command_log::done_function done)
    {
        closed_ = std::move(done);
        if (core_.has_opened()) {
            may_save_last_ = may_save();
            core_.close(parts_.now());
            return run_later();
        }
        end_services(errc::closed);
        peers_.stop();
        close_log();
    }

    /// The owner is gone.
    void abandon()
    {
        core_.on_closed();
        parts_.owner = nullptr;
        closed_ = nullptr;
        operations_.abandon();
        release_snapshots();
        end_services(asio::error::operation_aborted);
        linger_.cancel();
        peers_.stop();
        parts_.log.reset();
    }

private:
    friend base;

    /// The time that a stopped member's last messages get.
    static constexpr std::chrono::milliseconds linger_time{50};

    // -- effects

    bool step()
    {
        if (!core_.has_opened())
            return false;
        auto const now = parts_.now();
        if (core_.takes_part()) {
            if (core_.owes_wall_time(now))
                core_.send_wall_time(wall_milliseconds(parts_.options.storage), now);
            if (exchange_->is_busy() || admin_->is_busy()) {
                core_.refresh(now);
                watch_transfers(now);
                admin_->step(now);
            }
            recall_commit();
            if (core_.consensus().is_heartbeat_due(now))
                report_progress(now);
            if (now >= next_volume_check_)
                measure_volume();
        }
        auto const is_full = parts_.disk_is_full();
        if (is_full)
            core_.on_durable(parts_.log->durable_position());
        auto const& todo = core_.step(now, is_full);
        bool const was_running = core_.takes_part();
        send(todo);
        write(todo);
        if (todo.members_changed)
            follow_members();
        if (todo.fetch != 0)
            exchange_->fetch(todo.fetch_from, todo.fetch);
        else if (todo.refetch && !exchange_->fetching())
            exchange_->fetch(todo.refetch->first, todo.refetch->second);
        clients_->refuse(core_.verdict().refuses());
        operations_.complete(todo, now);
        health_.step(now);
        for (auto const& [at, member, text] : todo.differences)
            parts_.owner->differs(at, "member " + std::to_string(member) + text);
        if (todo.failed)
            stop(*todo.failed);
        if (todo.closes)
            begin_closing();
        memory_.update(core_.consensus().log().memory(), core_.waiting_bytes());
        deliver(todo);
        if (is_full && !awaits_retry_ && core_.takes_part() && may_save())
            parts_.owner->lacks_space();
        if (core_.takes_part())
            take_turn(now);
        if (core_.takes_part())
            schedule_step(!todo.decided.empty());
        return was_running && !core_.takes_part(); // An effect has failed.
    }

    /// After a restart a database may be ahead of the stored commit index, and then makes no copy.
    /// A leader cannot wait for a quorum to commit those entries, because that quorum may need
    /// a copy first. The comparison keeps a database with another history from committing anything.
    void recall_commit()
    {
        auto const database = core_.consensus().lead().leading() ? database_.lock() : nullptr;
        auto const last = database ? database->ahead_until() : 0;
        if (last != 0 && database->is_ahead_by(core_.inherited_commands(last)))
            core_.on_applied_earlier(last);
    }

    /// Setting a timer costs a system call. Callers that were just answered often give their next
    /// commands at once, which makes the deadline obsolete. So it is set after their handlers.
    void schedule_step(bool has_answered)
    {
        bool const has_services = exchange_->is_busy() || admin_->is_busy() || turns_.is_busy() ||
                                  awaits_place_ || is_state_lent_;
        auto const deadline = (std::min)(core_.deadline(has_services), health_.deadline());
        health_.expect_step(deadline);
        if (steps_by(deadline))
            return;
        if (this->is_posted())
            return;
        if (!has_answered)
            return step_at(deadline);
        run_on(this->executor_, this->on_loop([this] {
            if (core_.takes_part())
                schedule_step(false);
        }));
    }
    bool steps_by(time_point deadline) const
    {
        return this->has_alarm() && alarm_deadline_ <= deadline;
    }
    void step_at(time_point deadline)
    {
        alarm_deadline_ = deadline;
        this->run_at(timer_time(parts_.world, deadline));
    }

    void report_progress(time_point now)
    {
        constexpr auto channel = group_message::log_channel;
        for (auto const& r : core_.consensus().others().reports())
            core_.on_progress(r.id, peers_.progress(r.id, channel).written,
                              peers_.arriving(r.id, channel).size(), now);
    }

    void send(group_effects const& todo)
    {
        if (todo.idle)
            peers_.set_idle(*todo.idle);
        for (auto const& m : todo.control)
            if (!peers_.send(m.to, 0, m.bytes) && m.is_urgent)
                peers_.flush_to(m.to);
        sender_.send(todo.consensus, core_);
    }

    void write(group_effects const& todo)
    {
        if (todo.trim != 0)
            parts_.log->trim(todo.trim);
        // A trim follows the log's new beginning, which may still wait for space.
        if (trimmed_ && core_.beginnings().oldest() >= core_.snapshots().needed())
            parts_.log->when_trimmed(std::exchange(trimmed_, nullptr));
        if (!todo.records.empty()) {
            error_code ec;
            parts_.log->append_from(todo.records, ec);
            if (ec)
                core_.on_written(ec, 0, 0);
        }
        for (auto const& scan : todo.reads)
            read(scan);
        if (todo.verdict_file)
            store_verdict(*todo.verdict_file);
    }

    /// The log will begin anew after the records that it has got so far.
    void on_new_snapshot()
    {
        auto const previous = std::exchange(first_recent_, parts_.log->next_position());
        first_needed_ = keeps_older() ? previous : first_recent_;
        if (!parts_.disk_is_full())
            return;
        parts_.log->use_last_space(); // It must write that beginning before it can be trimmed.
        awaits_retry_ = true;
    }
    /// A lone voter keeps the records since its older snapshot.
    bool keeps_older() const { return core_.snapshots().needed() < core_.snapshots().newest(); }

    void hear(shared_log_news what)
    {
        if (what == shared_log_news::has_place && awaits_last_place_)
            return static_cast<void>(linger_.cancel());
        if (parts_.owner && (what == shared_log_news::needs_snapshot ||
                             (what == shared_log_news::cannot_read && core_.on_unreadable())))
            parts_.owner->needs_snapshot();
        run_later();
    }

    /// Others may have filled the volume only for a moment, so a small one is measured repeatedly.
    void measure_volume()
    {
        next_volume_check_ = (time_point::max)();
        parts_.log->measure_volume(this->on_loop([this](volume const& v) {
            volume_bytes_ = (std::max)(volume_bytes_, v.room() + snapshot_bytes_);
            core_.on_volume({volume_bytes_});
            if (core_.has_small_volume())
                next_volume_check_ = parts_.now() + std::chrono::seconds(1);
        }));
    }

    void store_verdict(std::vector<std::byte> const& file)
    {
        parts_.world.file_job(
            [file, directory = parts_.options.directory](any_files& files, error_code& ec) {
                std::string const name = majority_verdict::file_name;
                if (!file.empty())
                    return write_small_file(files, directory, name, file, ec);
                files.remove(directory + '/' + name, ec); // If it stays, a restart costs a fetch.
                files.sync_directory(directory, ec);
            },
            this->on_loop([this, is_removal = file.empty()](error_code ec) {
                core_.verdict().on_stored(ec, is_removal);
            }));
    }

    void read(std::shared_ptr<entry_scan> const& scan)
    {
        if (!scan->reader) {
            scan->from = (std::max)(scan->from, parts_.log->first_position());
            scan->reader = parts_.log->reader(scan->from);
        }
        scan->reader->read([scan](position, bytes record) { scan->take(record); },
                           this->on_loop([this, scan](error_code ec) {
                               auto const [wake, failed] =
                                   core_.older().on_read(*scan, ec, parts_.log->first_position());
                               if (failed != 0)
                                   parts_.owner->not_read(failed, ec);
                               if (wake)
                                   wake();
                               run();
                           }));
    }

    void follow_members()
    {
        parts_.announce_identity();
        connect_members(peers_, core_.consensus().members(), parts_.options);
        clients_->members_changed();
    }

    /// Calls the program, which may close or destroy this member.
    void deliver(group_effects const& todo)
    {
        if (auto const count = core_.resumable()) {
            parts_.owner->propose_again(count, [this] { core_.resume_next(); });
            core_.on_resumed();
        }
        clients_->decided(todo.decided);
        if (auto const ec = parts_.owner->decided(todo.decided))
            core_.fail({ec});
        if (todo.overdue_reads != 0 && parts_.owner)
            parts_.owner->on_reads_confirmed(todo.overdue_reads, core_.verdict().refuses()
                                                                     ? majority_verdict::refusal()
                                                                     : errc::unavailable);
        run_reads(todo.confirmed_reads);
    }
    void run_reads(std::uint64_t up_to)
    {
        if (up_to != 0 && core_.takes_part() && parts_.owner->on_reads_confirmed(up_to, {}))
            core_.on_reads_done(up_to);
    }

    /// Follows deliver(), because commands make snapshots due.
    void take_turn(time_point now)
    {
        auto const& r = core_.consensus();
        auto state = parts_.owner->saving();
        core_.on_state_load(state.is_overloaded);
        core_.on_installing(state.is_installing);
        core_.on_skipping(state.is_skipping);
        is_state_lent_ = state.is_lent;
        if (!state.lags)
            parts_.state_as_of = r.as_of();
        // The place comes before the turn, so no member holds up its group while it waits for one.
        bool const wants_place = (state.is_due || state.is_ready) && may_save();
        bool const has_place = wants_place && parts_.log->take_place(state.bytes);
        awaits_place_ = wants_place && !has_place;
        if (!wants_place && !state.uses_place)
            parts_.log->leave_place();
        state.is_due = state.is_due && has_place;
        auto const todo =
            turns_.step({state, r.point().index, clients_->has_calls(), r.others().reports()}, now);
        for (auto const& [to, m] : todo.messages)
            peers_.send(to, 0, group_message::encode(m));
        clients_->on_leader(r.leader(now));
        clients_->redirect(todo.redirects_clients);
        if (todo.saves || (state.is_ready && has_place))
            parts_.owner->save(true);
    }

    // -- the end

    void stop(group_effects::failure const& f)
    {
        end_services(f.ec);
        parts_.log->leave_place();
        if (f.lingers) {
            linger_.expires_after(linger_time);
            linger_.wait([peers = parts_.peers](error_code) { peers->stop(); });
        } else {
            peers_.stop();
        }
        this->call_last([this, f] { parts_.owner->stopped(f.ec, f.detail); });
    }

    void end_services(error_code why)
    {
        this->cancel_alarm();
        memory_.leave();
        if (exchange_)
            exchange_->stop_fetching();
        operations_.end(why);
    }

    void begin_closing()
    {
        may_save_last_ = may_save_last_ && !exchange_->fetching();
        end_services(errc::closed);
        linger_.cancel();
        if (core_.life().failure())
            close_log(); // The connections have ended with the failure.
        else
            peers_.close();
    }
    /// The group no longer waits for this member, and its state gets no further entries.
    void peers_closed() override
    {
        if (!may_save_last_)
            return close_log();
        // The present step may not have delivered its entries yet.
        run_on(parts_.world.get_executor(), this->on_loop([this] { save_last(); }));
    }
    void save_last()
    {
        if (parts_.log->take_place(parts_.owner->saving().bytes))
            return parts_.owner->save_last(core_.begin_saving(),
                                           this->on_loop([this] { close_log(); }));
        if (std::exchange(awaits_last_place_, true))
            return close_log();
        linger_.expires_after(snapshot_schedule::close_time);
        linger_.wait(this->on_loop([this](error_code) { save_last(); }));
    }

    void close_log()
    {
        BOOST_ASSERT(!core_.takes_part()); // It would write to a closed log.
        parts_.log->close(this->on_loop([this](error_code ec) {
            core_.on_closed();
            release_snapshots();
            std::exchange(closed_, nullptr)(ec);
        }));
    }

    /// Their directory has its own lock.
    void release_snapshots()
    {
        exchange_ = nullptr;
        store_ = nullptr;
    }

    // -- snapshots in transfer

    void watch_transfers(time_point now)
    {
        bool has_other_sender = false;
        if (auto const source = exchange_->source()) {
            exchange_->on_arriving(peers_.arriving(source, group_message::bulk_channel), now);
            for (auto const& r : core_.consensus().others().reports())
                has_other_sender |= r.id != source && core_.voters().answers(r.id, now);
        }
        exchange_->expire(now, has_other_sender);
    }

    void begin_exchanging()
    {
        typename snapshot_exchange<World>::calls c;
        c.send = this->on_loop([this](member_id to, std::vector<std::byte> const& message) {
            // A request may have waited for a snapshot from after its sender's removal.
            if (static_cast<kind>(message.front()) == kind::snapshot_ask ||
                (core_.consensus().admits(to) && !core_.verdict().refuses()))
                peers_.send(to, group_message::bulk_channel, message);
        });
        c.fetched = this->on_loop([this](std::shared_ptr<durable_image> const& image) {
            if (auto const ec = exchange_ ? exchange_->take_failure() : error_code()) {
                core_.on_unusable_snapshot(ec, parts_.now());
                if (ec == boost::system::errc::no_space_on_device && core_.takes_part())
                    parts_.owner->lacks_space_to_fetch();
            } else if (auto const at = core_.on_fetched(image ? bytes(image->resume) : bytes())) {
                on_new_snapshot();
                parts_.owner->install(std::move(*image), at);
            }
            run_later();
        });
        c.wanted = this->on_loop([this](group_message::snapshot_ask const& a) {
            if (!core_.takes_part() || core_.consensus().point().index < a.reaching)
                return;
            if (auto const database = database_.lock())
                database->save_for_member();
            else
                parts_.owner->save(true);
        });
        c.database = database_;
        auto const timeout = (std::max)(10 * parts_.options.consensus.election_timeout,
                                        std::chrono::nanoseconds(std::chrono::seconds(1)));
        exchange_ = new_shared<snapshot_exchange<World>>(parts_.world, store_, parts_.codec,
                                                         timeout, std::move(c));
    }

    // -- inputs

    void written(error_code ec, position first, std::size_t count) override
    {
        auto const self = this->shared_from_this();
        auto const inside = enter();
        core_.on_written(ec, first, count);
        ec ? run() : run_for_input();
    }
    void postponed() override
    {
        awaits_retry_ = false;
        run_later();
    }

    /// These ask for a step if they need one. An overloaded process gets the most of them.
    static bool needs_step(kind what)
    {
        return what != kind::query && what != kind::hello && what != kind::probe;
    }
    void message_received(member_id from, bytes all) override
    {
        if (all.empty())
            return;
        auto const self = this->shared_from_this(); // A query may destroy the owner.
        auto const inside = enter();
        auto const what = static_cast<kind>(all.front());
        has_input_ = has_input_ || needs_step(what);
        if (!core_.receive(from, what, all.subspan(1), parts_.now()))
            route(from, what, all.subspan(1));
    }

    void route(member_id from, kind what, bytes body)
    {
        if (what == kind::snapshot_ask) {
            if (auto a = group_message::decode_ask(body); a && !core_.verdict().refuses()) {
                a->reaching = (std::max)(a->reaching, core_.snapshots().lowest_to_send());
                core_.older().on_fetch(from, a->reaching, parts_.now());
                exchange_->serve(from, *a);
            }
        } else if (what == kind::checked_part) {
            if (auto const p = group_message::decode_checked_part(body))
                exchange_->on_part(from, *p);
        } else if (what == kind::snapshot_turn) {
            if (auto const t = group_message::decode_turn(body))
                turns_.receive(from, *t, parts_.now());
        } else if (what == kind::admin_request) {
            admin_->received(from, false, body, parts_.now());
        } else if (client_message::is_from_client(what)) {
            auto const timed_out_at = clients_->timed_out_at();
            clients_->received(from, what, body);
            has_input_ = has_input_ || clients_->timed_out_at() != timed_out_at;
            health_.on_client_timeout(clients_->timed_out_at());
        }
    }

    bool serves_clients() const override { return true; }
    void request_received(member_id from, peer_rights rights, bytes all) override
    {
        if (all.empty() || !core_.takes_part())
            return;
        auto const what = static_cast<kind>(all.front());
        core_.refresh(parts_.now());
        has_input_ = has_input_ || needs_step(what);
        if (what == kind::admin_request)
            admin_->received(from, rights == peer_rights::client, all.subspan(1), parts_.now());
        else if (client_message::is_from_client(what))
            message_received(from, all);
    }
    void messages_end() override
    {
        if (std::exchange(has_input_, false) || this->is_posted())
            run_for_input();
    }
    /// Among many groups, each batch of a connection or of the disk has little for one of them. So
    /// the batches that are ready together share a step.
    void run_for_input() { read_link_ ? run_later() : run(); }

    void begin_read_round() override
    {
        core_.begin_shared_round(parts_.now(), [this](member_id to, read_request const& r) {
            read_link_->add_request(to, r);
        });
        if (core_.has_confirmed_reads())
            run_shared_reads();
    }
    std::optional<read_response> read_requested(member_id from, read_request const& r) override
    {
        auto const response = core_.respond(from, r, parts_.now());
        if (response && core_.hurry_followers())
            run_later();
        return response;
    }
    void read_responded(read_response const& r) override
    {
        if (!core_.consensus().has_unconfirmed_reads()) // An earlier response was enough.
            return;
        core_.receive(r);
        run_shared_reads();
    }
    void run_shared_reads()
    {
        auto const& replica = core_.consensus();
        if (replica.point().index < replica.log().chosen())
            run_later();
        // That step confirms them. It also finishes an earlier one that the program's exception
        // has left, after which the state may lack entries.
        if (this->is_posted() || !core_.requests().has_reads(~std::uint64_t{0}))
            return;
        auto const self = this->shared_from_this(); // A query may destroy the owner.
        auto const inside = enter();
        run_reads(core_.confirm_reads(parts_.now()));
    }
    /// A member with such reads stays awake, and its heartbeats serve them.
    void check_reads() override
    {
        if (core_.consensus().has_unconfirmed_reads())
            wake();
    }

    void peer_connected(member_id who, std::uint64_t boot) override
    {
        core_.verdict().on_connected(who, boot);
        core_.on_connected(who, parts_.now());
        if (exchange_)
            exchange_->on_connected(who);
        run_later();
    }
    void peer_disconnected(member_id who) override
    {
        core_.on_disconnected(who, parts_.now());
        clients_->disconnected(who);
        if (exchange_)
            exchange_->on_disconnected(who);
        wake();
    }
    void peer_unreachable(member_id who) override
    {
        if (core_.on_unreachable(who, parts_.now()))
            run_later();
    }
    void peer_silent(member_id) override { wake(); }
    void peer_idle(member_id who, idle_point at) override
    {
        core_.on_idle(who, at, parts_.now());
        wake();
    }
    void peer_written(member_id who) override { clients_->written(who); }
    /// For events that an active member notices at its next tick.
    void wake()
    {
        if (core_.is_quiescent())
            run_later();
    }

    member_parts<World> parts_;
    group_core& core_ = parts_.core;
    peer_engine& peers_ = *parts_.peers;
    member_sender<> sender_{peers_};
    memory_share memory_{parts_.options.memory, this->executor_, [this] {
                             core_.reclaim_log();
                             run_later();
                         }};
    member_health<World> health_{parts_};
    group_operations<World> operations_{parts_, health_, [this] { run_later(); }};

    snapshot_turns turns_{parts_.options.self, 2 * parts_.options.consensus.election_timeout};
    std::shared_ptr<exchanged_snapshots<World>> store_;
    std::shared_ptr<snapshot_exchange<World>> exchange_; ///< From listen() until the close.
    std::weak_ptr<database_driver> database_;
    std::shared_ptr<admin_service> admin_;
    std::shared_ptr<client_service<World>> clients_;

    read_link* read_link_ = nullptr; ///< Only on shared connections.
    bool has_input_ = false;         ///< A message of this batch needs a step.

    time_point alarm_deadline_{};  ///< On the core's clock.
    typename World::timer linger_; ///< No alarm, because it also acts when it is cancelled.
    command_log::done_function closed_;
    command_log::done_function trimmed_; ///< See trim_to().
    std::uint64_t snapshot_bytes_ = 0;   ///< See share_volume().
    std::uint64_t volume_bytes_ = 0;     ///< The most since then, because the log takes room too.
    time_point next_volume_check_ = (time_point::max)();
    position first_recent_ = 1; ///< The newest snapshot replaces the records before this one.
    position first_needed_ = 1; ///< The records from here on stay until a further snapshot.
    bool awaits_place_ = false, awaits_last_place_ = false; ///< See durable_log::take_place.
    bool awaits_retry_ = false; ///< The log was full before that snapshot, and has not tried since.
    bool may_save_last_ = false; ///< may_save() held until the member left its group.
    bool is_state_lent_ = false; ///< Only a step notices its results, a halt, or a due snapshot.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif

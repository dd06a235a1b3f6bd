// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_GROUP_LOG_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_GROUP_LOG_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_log.hpp>
#include <perdure/durable/detail/snapshot_trials.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/clients/detail/client_service.hpp>
#include <perdure/replicated/consensus/message_codec.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/admin_service.hpp>
#include <perdure/replicated/group/detail/backup_feed.hpp>
#include <perdure/replicated/group/detail/damaged_tail.hpp>
#include <perdure/replicated/group/detail/forms_file.hpp>
#include <perdure/replicated/group/detail/founding_mark.hpp>
#include <perdure/replicated/group/detail/founding_point.hpp>
#include <perdure/replicated/group/detail/group_beginning.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/detail/group_replay.hpp>
#include <perdure/replicated/group/detail/group_snapshots.hpp>
#include <perdure/replicated/group/detail/group_status.hpp>
#include <perdure/replicated/group/detail/link_share.hpp>
#include <perdure/replicated/group/detail/member_forms.hpp>
#include <perdure/replicated/group/detail/member_links.hpp>
#include <perdure/replicated/group/detail/member_wishes.hpp>
#include <perdure/replicated/group/detail/own_requests.hpp>
#include <perdure/replicated/group/detail/peer_identities.hpp>
#include <perdure/replicated/group/detail/replica_writer.hpp>
#include <perdure/replicated/group/detail/replicated_engine.hpp>
#include <perdure/replicated/group/detail/result_exchange.hpp>
#include <perdure/replicated/group/detail/snapshot_exchange.hpp>
#include <perdure/replicated/group/detail/working_voters.hpp>
#include <perdure/replicated/link/detail/peer_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/bind_executor.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The log of a replicated state: a replica over a log on this disk, and the connections to the other members.
 *
 * Every event is passed to the replica; turn() then steps it, and carries out its effects. Commands and reads that arrive in one
 * round of the loop share one turn, and thus its messages and syncs.
 *
 * Invariants:
 * 1. An open member has its owner and its log.
 * 2. A member that has stopped knows why.
 * 3. A member that is ending takes no part any more.
 */
template <class World>
class group_log final : public command_log,
                        public replicated_group,
                        public log_listener,
                        private peer_listener,
                        public std::enable_shared_from_this<group_log<World>> {

public:
    using done_function = command_log::done_function;

    group_log(World world, replicated_options options, durable_codec codec,
              std::shared_ptr<snapshot_trials> trials)
        : world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(std::move(options)),
          codec_(std::move(codec)),
          replica_(std::make_shared<replica>(options_.consensus, random_)),
          log_(std::make_unique<durable_log_of<basic_wal<World>>>(world_,
                                                                  member_log_options(options_))),
          snapshots_(world_, options_, *replica_, std::move(trials)),
          peers_(make_group_peers(world_, options_, *this)),
          wishes_(executor_, replica_, options_.self, options_.consensus.election_timeout),
          forms_file_(std::make_shared<forms_file<World>>(
              world_, options_.directory, member_forms(options_.self, forms_in(codec_.types)))),
          timer_(world_),
          last_words_(world_)
    {
    }

    std::unique_ptr<durable_snapshots> make_snapshots() { return snapshots_.for_state(codec_); }
    /// Answers clients from the state that runs on this log.
    void serve_clients(std::weak_ptr<state_engine> state)
    {
        state_ = state;
        admin_ = std::make_shared<admin_service>(*this, *replica_, voters_, state, peers_);
        clients_ =
            std::make_shared<client_service<World>>(world_, std::move(state), replica_, peers_);
    }
    /// Empty, because snapshots belong to the group, not to one member's log.
    wal_format::log_id id() const override { return {}; }
    committed_log* committed() noexcept override
    {
        return phase_ == phase::open ? &feed_ : nullptr;
    }
    wal_counters counters() const override { return log_->counters(); }
    latency_histogram sync_times() const override { return log_->sync_times(); }
    bool is_full() const override { return log_ && log_->is_full(); }

    // -- requests of members and operators

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string address() const override { return peers_->address(); }
    std::uint64_t identity() const override { return replica_->members().group; }
    log_index newest_snapshot() const override { return snapshots_.newest(); }
    replicated_options const& options() const noexcept override { return options_; }
    any_world const& world() const noexcept override { return world_; }

    void open(state_engine& state, arriving<replicated_report>& who) override
    {
        state.open(make_arriving<durable_report>(
            [self = this->shared_from_this(),
             waits = as_waiting(who, executor_)](error_code ec, durable_report const& r) {
                waits->complete_all(ec, self->report_of(r));
            },
            executor_));
    }

    void change(member_wish wish, arriving<>& who) override
    {
        error_code ec;
        if (phase_ != phase::open || leaving_)
            ec = phase_ == phase::stopped ? stopped_by_ : error_code(errc::closed);
        else if (wish.who == 0 && wish.what != member_wish::kind::remove)
            ec = explained(asio::error::invalid_argument, "a member's id, which must not be 0");
        else if (!wish.address.empty() && !host_port().parse(wish.address))
            ec = explained(asio::error::invalid_argument,
                           "a member's address, which must be host:port, such as 10.0.0.2:7001");
        if (ec)
            return as_waiting(who, executor_)->complete_all(ec);
        auto const now = world_.now_with_suspend();
        wishes_.add(std::move(wish), who, now, after(now, options_.patience));
        wake();
    }

    void snapshot(arriving<snapshot_info>& who) override
    {
        auto const state = state_.lock();
        error_code ec = state ? error_code() : errc::closed;
        if (phase_ == phase::open && (!beginning_.begun() || replica_->point().index == 0))
            ec = explained(errc::unavailable,
                           "this member, which takes no part in a group yet; see status()");
        if (ec)
            return as_waiting(who, executor_)->complete_all(ec, snapshot_info());
        state->group_snapshot(who, true);
    }

    leader_watch& leaders() override
    {
        if (phase_ == phase::open)
            leaders_.update(replica_->leader(world_.now_with_suspend()),
                            replica_->log().accepted());
        return leaders_;
    }

    replicated_status status() const override
    {
        auto s = status_of(*replica_, options_.consensus, world_.now_with_suspend(),
                           phase_ == phase::stopped ? "stopped: " + stopped_by_.message()
                           : phase_ != phase::open  ? "not open"
                                                    : beginning_.why_it_waits());
        if (owner_)
            s.applied = owner_->shown();
        for (auto& m : s.members) {
            if (auto const d = results_.differing().find(m.id); d != results_.differing().end())
                m.differs = d->second;
            m.older = m.id != options_.self && forms_.is_older(m.id);
            m.caught_up = s.leader != 0 && !voters_.fault_of(m.id, world_.now_with_suspend());
            m.can_stop = s.leader != 0 &&
                         voters_.are_quorum(replica_->members(), m.id, world_.now_with_suspend());
        }
        s.no_space = is_full();
        return s;
    }

    bool is_recent(member_id who) const override { return forms_.is_recent(who); }

    // -- opening

    void open(durable_report& report, done_function done) override
    {
        forms_ = member_forms(options_.self, forms_in(codec_.types)); // States were added.
        forms_file_->read(
            [self = this->shared_from_this(), &report, done = std::move(done)]() mutable {
                if (self->log_)
                    self->open_log(report, std::move(done));
            });
    }

    void open_log(durable_report& report, done_function done)
    {
        log_->open(this->weak_from_this(),
                   [self = this->shared_from_this(), &report,
                    done = std::move(done)](error_code ec, recovery_report const& found) {
                       if (!self->log_)
                           return;
                       report.log = found;
                       if (!ec && self->log_->next_position() == 1)
                           return self->check_founding(report, done);
                       done(ec);
                   });
    }

    void check_founding(durable_report& report, done_function done)
    {
        world_.async_file_job(
            [mark = founding_mark(options_.directory)](auto& files, error_code& ec) {
                return mark.is_set(files, ec);
            },
            asio::bind_executor(executor_, [self = this->shared_from_this(), &report,
                                            done = std::move(done)](error_code ec, bool is_set) {
                if (self->log_)
                    done(is_set ? founding_mark::refusal(report.detail) : ec);
            }));
    }

    /// Records that this disk has lost are no error, because other members have them.
    void replay(log_owner& owner, durable_report& report, position,
                std::vector<std::byte> const& resume, done_function done) override
    {
        owner_ = &owner;
        report_ = &report;
        started_ = std::move(done);
        auto const first = log_->first_position();
        if (auto const ec = replay_.begin(resume, first, *codec_.types.state, report))
            return started(ec);
        requests_.skip_to(replay_.loaded());
        if (first == log_->next_position())
            return replayed({});
        log_->replay(
            first,
            [self = this->shared_from_this()](position at, std::span<std::byte const> record) {
                if (self->owner_)
                    self->replay_.take(at, record, *self->owner_);
            },
            [self = this->shared_from_this()](error_code ec, position) { self->replayed(ec); });
    }

    error_code identify(std::optional<manifest> const&, manifest& m, durable_report&) override
    {
        m.of = manifest::kind::member;
        m.log = log_->id();
        return {};
    }

    void begin_writing(durable_report& report, done_function done) override
    {
        log_->on_trim_failure = [weak = this->weak_from_this()](error_code ec) {
            if (auto const self = weak.lock(); self && self->owner_)
                self->owner_->not_trimmed(ec);
        };
        auto const& last = replica_->log();
        world_.async_file_job(
            [directory = options_.directory, found = report.log, disk = last.disk(),
             boot = last.boot()](auto& files, error_code& ec) {
                founding_mark(directory).remove_if_set(files);
                return note_damaged_tail(files, directory, found, disk, boot, ec);
            },
            asio::bind_executor(executor_,
                                [self = this->shared_from_this(), &report,
                                 done = std::move(done)](error_code ec, bool is_damaged) mutable {
                                    if (!self->log_)
                                        return;
                                    if (ec)
                                        return done(ec);
                                    if (is_damaged)
                                        self->beginning_.lost_tail(self->replay_.newest_members(),
                                                                   self->world_.now_with_suspend());
                                    self->log_->begin_writing(report.log, std::move(done));
                                }));
    }

    void start(durable_report& report, done_function done) override
    {
        if (replay_.restored() && identity() == 0)
            return found_restored(report, std::move(done));
        auto const self = this->shared_from_this(); // The program may destroy the owner.
        error_code ec;
        take_part(ec);
        done(ec);
        has_started_ = !ec;
        if (!ec)
            turn();
    }

    // -- commands

    command_forms const* readers() const override { return forms_.used(); }
    void propose(std::span<std::byte const> record, error_code& ec) override
    {
        if (phase_ != phase::open)
            ec = phase_ == phase::stopped ? stopped_by_ : error_code(errc::closed);
        auto const ticket = ec ? 0 : replica_->execute(record, ec);
        if (ec)
            return;
        // Farewells only spare others a wait, and must not hold up the last member that closes.
        auto const patience =
            leaving_ ? (std::min)(options_.patience, 2 * options_.consensus.election_timeout)
                     : options_.patience;
        auto const r = decode_durable_record(record);
        bool const has_key = r && !r->key.text.empty();
        requests_.add_command(ticket, after(world_.now_with_suspend(), patience), has_key);
        if (forms_.guesses() && r && (has_key || !r->state.empty()))
            last_guess_ = ticket;
        last_proposed_ = ticket;
        wake();
    }
    bool waits_for_others() const override { return true; }
    /// The command takes effect on the other members, so its outcome is unknown here.
    error_code unapplied(error_code) const override { return errc::timed_out; }
    std::uint64_t read_index() override
    {
        auto const ticket = replica_->read();
        requests_.add_question(ticket, after(world_.now_with_suspend(), options_.patience));
        wake();
        return ticket;
    }

    void applied(position at, std::uint64_t result, std::uint64_t state) override
    {
        results_.applied(at, result, state);
    }
    void arrived(position at, std::uint64_t state) override { results_.begin(at, state); }

    // -- snapshots

    std::optional<std::vector<std::byte>> resume_point() override
    {
        return phase_ == phase::open && has_started_ ? snapshots_.resume_point() : std::nullopt;
    }

    void snapshot_taken(position, bool whole, kept_snapshots const& kept) override
    {
        feed_.keep_unread();
        if (snapshots_.taken(whole, kept && !kept->empty() ? kept->front() : ~log_index(0)))
            wake();
    }

    // -- the end

    void hurry() override { leaving_ = true; }
    void close(done_function done) override
    {
        closing_ = std::move(done);
        if (phase_ == phase::initial) { // The opening has failed.
            leaders_.end(errc::closed);
            forms_file_->stop();
            peers_->stop();
            return close_log();
        }
        closing_since_ = world_.now_with_suspend();
        wake();
    }
    void stop() override
    {
        phase_ = phase::closed;
        forms_file_->stop();
        owner_ = nullptr;
        started_ = closing_ = nullptr;
        timer_.cancel();
        last_words_.cancel();
        peers_->stop();
        log_.reset();
        snapshots_.stop();
        wishes_.abandon();
        leaders_.end(asio::error::operation_aborted);
    }

private:
    enum class phase : std::uint8_t {
        initial,
        open,
        stopped, // This member takes no part until it is opened again.
        closed,
    };

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (phase_ == phase::open && (!owner_ || !log_))
            return 1;
        if (phase_ == phase::stopped && !stopped_by_)
            return 2;
        if (ending_ && phase_ == phase::open)
            return 3;
        return 0;
    }

    /// The callbacks hold weak pointers, because this object may be destroyed before they run.
    void open_snapshots()
    {
        auto const weak = this->weak_from_this();
        typename snapshot_exchange<World>::calls c;
        c.send = [weak](member_id to, std::vector<std::byte> const& message) {
            if (auto const self = weak.lock())
                self->peers_->send(to, group_message::bulk_channel, message);
        };
        c.fetched = [weak](std::shared_ptr<durable_image> const& image) {
            if (auto const self = weak.lock())
                self->install(image);
        };
        c.wanted = [weak](group_message::snapshot_ask const& a) {
            auto const self = weak.lock();
            if (self && self->phase_ == phase::open && self->replica_->point().index >= a.reaching)
                self->owner_->save(a.may_be_ahead);
        };
        snapshots_.open(world_, codec_, std::move(c));
    }

    /// @param found  on this disk.
    replicated_report report_of(durable_report const& found) const
    {
        replicated_report r;
        r.log = found.log;
        r.snapshots = found.snapshots;
        r.loaded = replay_.loaded();
        r.length = replica_->log().length();
        r.incomplete = replay_.incomplete() || (phase_ == phase::open && !replica_->log().whole());
        r.detail = found.detail;
        return r;
    }

    void started(error_code ec)
    {
        if (started_)
            std::exchange(started_, nullptr)(ec);
    }

    void replayed(error_code ec)
    {
        if (owner_)
            started(ec ? ec : replay_.end(log_->next_position(), *owner_, options_));
    }

    // -- the beginning

    /// See restored_log.
    void found_restored(durable_report& report, done_function done)
    {
        auto const point =
            founding_point(options_.consensus, random_ | 1, replay_.restored()->first());
        replica_->restore(point);
        requests_.skip_to(point.index);
        forms_.look({*point.members.find(options_.self)}); // The others may take long to come.
        owner_->leap(
            point.index, encode(point),
            [self = this->shared_from_this(), &report, done = std::move(done)](error_code ec) {
                if (ec || !self->owner_)
                    return done(ec);
                self->forms_file_->write();
                self->start(report, done);
            });
    }

    /// Its snapshot names no other member and nothing follows it, as after async_found_group.
    bool is_surely_alone() const
    {
        auto const& all = replica_->members().members;
        return all.size() == 1 && all.front().id == options_.self && !replay_.incomplete() &&
               replica_->log().length() == replica_->point().index;
    }

    void take_part(error_code& ec)
    {
        if (replica_->members().index == 0 && replica_->log().length() == 0)
            forms_.begin_new();
        else if (is_surely_alone() && forms_.look(replica_->members().members))
            forms_file_->write();
        auto const now = world_.now_with_suspend();
        open_snapshots();
        writer_.note_state();
        beginning_.open(now, replay_.incomplete());
        peers_->set_identity(options_.joins);
        peers_->open(ec);
        if (ec) {
            report_->detail = "listening at " + options_.network.listen;
            if (options_.connections)
                report_->detail += ", where groups need different names and one executor";
            return;
        }
        if (auto const* const tail = beginning_.tail())
            call_members(*peers_, tail->members(), options_);
        phase_ = phase::open;
        snapshots_.begin_at(replica_->point());
    }

    // -- the turn

    void wake()
    {
        if (std::exchange(awake_, true))
            return;
        run_on(executor_, [self = this->shared_from_this()] {
            self->awake_ = false;
            self->turn();
        });
    }

    void turn()
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        if (phase_ != phase::open)
            return end_closing();
        auto const now = world_.now_with_suspend();
        give_up(now);
        if (phase_ != phase::open)
            return; // A read's handler has closed this member.
        snapshots_.exchange().give_up(now);
        admin_->step(now);
        wishes_.fulfil(now, [this](member_id leader, group_message::numbered_wish const& w) {
            peers_->send(leader, 0, group_message::encode(w));
        });
        beginning_.begin_if_due(now);
        if (!beginning_.begun()) {
            announce_damage(now);
            prepare_closing(now);
            if (phase_ == phase::open)
                sleep(
                    (std::min)(beginning_.begins_at(), now + options_.consensus.election_timeout));
            return;
        }
        bool const knew_all = replica_->has_caught_up();
        auto const& todo = replica_->step(now);
        if (auto const ec = writer_.check(todo, snapshots_.newest()))
            return fail(ec, "the records of this member");
        if (auto const ec = requests_.check(todo))
            return fail(ec, "the entries that this member has decided");
        voters_.look(now, is_full());
        leaders_.update(replica_->leader(now), replica_->log().accepted());
        if (!knew_all)
            look_at_forms();
        // First, so that other disks begin to work before this one.
        for (auto const& m : todo.messages)
            sender_.send(m);
        if (!todo.records.empty())
            write(todo);
        if (todo.members_changed) {
            look_at_forms();
            peers_->set_identity(identity() != 0 ? identity() : options_.joins);
            call_members(*peers_, replica_->members(), options_);
            clients_->members_changed();
        }
        if (todo.fetch != 0)
            snapshots_.exchange().fetch(todo.fetch_from, todo.fetch);
        if (wishes_.confirmed(todo.reads))
            wake();
        // Call the program last, because it may close or destroy this member.
        auto const reads = todo.reads;
        auto const until = todo.deadline;
        if (auto const ec = owner_->decided(requests_.decide(todo)))
            fail(ec, {});
        if (phase_ == phase::open && requests_.has_questions(reads) && owner_->confirmed(reads, {}))
            requests_.end_questions(reads);
        if (phase_ == phase::open)
            compare_logs();
        if (phase_ == phase::open)
            prepare_closing(now);
        if (phase_ == phase::open)
            sleep(results_.tell(now, until));
    }

    // One timer for everything. It may wake us early, which costs a turn and changes nothing.
    void sleep(time_point until)
    {
        until = timer_time(world_, requests_.next_deadline(until));
        if (!timer_.rings_by(until))
            timer_.set(until, [self = this->shared_from_this()] { self->turn(); });
    }

    void give_up(time_point now)
    {
        auto& overdue = requests_.end_overdue_commands(now);
        auto const unanswered = requests_.end_overdue_questions(now);
        if (!overdue.empty())
            owner_->decided(overdue);
        if (unanswered != 0 && owner_)
            owner_->confirmed(unanswered, errc::unavailable);
    }

    /// Stops this member; the others continue. Its connections linger for `last_words`, so that its last messages arrive.
    void fail(error_code ec, std::string detail, std::chrono::milliseconds last_words = {})
    {
        if (phase_ != phase::open)
            return;
        BOOST_ASSERT(ec && owner_);
        phase_ = phase::stopped;
        forms_file_->stop();
        stopped_by_ = ec;
        timer_.cancel();
        last_words_.expires_after(last_words);
        if (last_words == last_words.zero())
            peers_->stop();
        else
            last_words_.async_wait(
                asio::bind_executor(executor_, [peers = peers_](error_code) { peers->stop(); }));
        snapshots_.exchange().stop_fetching();
        wishes_.end_all(errc::timed_out);
        leaders_.end(ec);
        owner_->decided(requests_.end_all_commands());
        if (owner_)
            owner_->stopped(ec, std::move(detail));
        end_closing();
    }

    // -- the log

    void write(replica_effects const& todo)
    {
        BOOST_ASSERT(beginning_.begun() && todo.change != 0);
        if (auto const ec = writer_.write(todo, *log_))
            return run_on(executor_, [self = this->shared_from_this(), ec] {
                self->fail(ec, "the log of this member");
            });
        // A disk that is full or stalls would leave all that the others send in memory.
        auto const now = world_.now_with_suspend();
        writing_since_ = (std::min)(writing_since_, now);
        if (writer_.unwritten_bytes() >= options_.consensus.bytes_waiting_max &&
            (log_->is_full() || now - writing_since_ > 4 * options_.consensus.election_timeout))
            peers_->set_reading(false);
    }

    void written(error_code ec, position first, std::size_t count) override
    {
        if (phase_ != phase::open)
            return;
        if (!ec)
            ec = writer_.written(first, count, *log_);
        if (ec)
            return fail(ec, "the log of this member");
        writing_since_ =
            writer_.unwritten_bytes() == 0 ? (time_point::max)() : world_.now_with_suspend();
        peers_->set_reading(true);
        turn();
    }

    // -- the others

    void compare_results(member_id with, std::span<std::byte const> theirs)
    {
        auto const differs = results_.hear(with, theirs);
        if (differs == 0)
            return;
        bool const stops = options_.stops_when_different && results_.is_outvoted();
        owner_->differs(differs, "member " + std::to_string(with) +
                                     " came to another result; do both have the same program?");
        if (stops)
            fail(errc::wrong_type, "the results of this member differ from those of a majority",
                 std::chrono::milliseconds(50));
    }

    void announce_damage(time_point now)
    {
        if (auto const m = beginning_.heartbeat(now))
            for (auto const& peer : peers_->status()) // The leader may be unknown to its log.
                sender_.send({peer.peer, *m});
    }

    void compare_logs()
    {
        if (is_majority(replica_->members(), [this](member_id id) {
                auto const* const r = replica_->others().find(id);
                return r && r->diverged != 0;
            }))
            fail(explained(errc::acknowledged_data_lost,
                           "the log of this member, which differs from that of a majority"),
                 "a majority has chosen other entries than this member, so a member's disk was "
                 "restored from a copy; keep this directory for its commands, and start this "
                 "member with an empty one",
                 std::chrono::milliseconds(50));
    }

    void install(std::shared_ptr<durable_image> const& image)
    {
        if (phase_ != phase::open)
            return;
        if (auto const at = snapshots_.install(image.get())) {
            requests_.skip_to(at);
            owner_->install(std::move(*image), at);
        }
        wake();
    }

    /// Negotiates the schema versions again, because the members or their versions may have changed.
    void look_at_forms()
    {
        auto const before = forms_.apply_version();
        if (replica_->has_caught_up() && identity() != 0 &&
            forms_.look(replica_->members().members))
            forms_file_->write();
        if (forms_.apply_version() != before) // Others may not be connected to all members.
            for (auto const& m : replica_->members().members)
                if (m.id != options_.self)
                    send_forms(m.id);
    }

    void send_forms(member_id to)
    {
        auto forms = group_message::begin(group_message::kind::forms);
        byte_writer out(forms);
        out.bytes(forms_.said());
        out.u64(identity());
        peers_->send(to, 0, forms);
    }

    /// Commands that were written for the forms that a new disk has guessed must not reach members that read less.
    void correct_guess(auto hear)
    {
        if (last_guess_ == 0 || !forms_.guesses())
            return hear();
        auto const before = forms_.said();
        hear();
        if (forms_.said() == before)
            return;
        requests_.give_up_commands(std::exchange(last_guess_, 0));
        give_up(world_.now_with_suspend());
    }

    void message_received(member_id from, std::span<std::byte const> all) override
    {
        auto const self = this->shared_from_this(); // A query may destroy the owner.
        if (all.empty() || phase_ != phase::open)
            return;
        auto const bytes = all.subspan(1);
        auto const kind = static_cast<group_message::kind>(all.front());
        if (kind == group_message::kind::forms)
            identities_.set_group(from, group_message::decode_group(bytes));
        if (kind != group_message::kind::consensus && is_of_other_group(from))
            return;
        switch (kind) {
        case group_message::kind::consensus:
            return consensus_received(from, bytes);
        case group_message::kind::snapshot_ask:
            return snapshots_.give(from, bytes);
        case group_message::kind::snapshot_part:
            if (auto const p = group_message::decode_part(bytes))
                snapshots_.exchange().take(from, *p);
            return;
        case group_message::kind::checked_part:
            if (auto const p = group_message::decode_checked_part(bytes))
                snapshots_.exchange().take(from, *p);
            return;
        case group_message::kind::wish:
            if (auto const w = group_message::decode_wish(bytes);
                w && !wishes_.grant(w->wish, world_.now_with_suspend()))
                peers_->send(from, 0, group_message::encode_refusal(w->number));
            return;
        case group_message::kind::refusal:
            return wishes_.refused(byte_reader(bytes).u64());
        case group_message::kind::results:
            return compare_results(from, bytes);
        case group_message::kind::results_ask:
            return results_.answer(from, bytes);
        case group_message::kind::forms:
            return forms_received(from, bytes);
        case group_message::kind::hello:
        case group_message::kind::command:
        case group_message::kind::query:
            return clients_->received(from, kind, bytes);
        case group_message::kind::admin_request:
            return admin_->received(from, false, bytes, world_.now_with_suspend());
        case group_message::kind::admin_answer:
        case group_message::kind::welcome:
        case group_message::kind::answer:
            return;
        }
    }
    bool serves_clients() const override { return true; }
    void request_received(member_id from, peer_rights rights,
                          std::span<std::byte const> all) override
    {
        if (all.empty() || phase_ != phase::open)
            return;
        auto const kind = static_cast<group_message::kind>(all.front());
        if (kind == group_message::kind::admin_request)
            admin_->received(from, rights == peer_rights::client, all.subspan(1),
                             world_.now_with_suspend());
        else if (client_message::is_from_client(kind))
            message_received(from, all);
    }
    void forms_received(member_id from, std::span<std::byte const> bytes)
    {
        bool const is_new_here =
            forms_.guesses() && !forms_.has_heard(from) && !replica_->has_caught_up();
        auto const version = forms_.apply_version();
        correct_guess([&] { forms_.hear(from, bytes); });
        if (phase_ == phase::open && is_new_here && forms_.apply_version() != version) {
            // The waiting commands would have an effect that the group has left behind.
            requests_.give_up_commands(last_proposed_);
            give_up(world_.now_with_suspend());
        }
        if (phase_ == phase::open)
            look_at_forms();
    }
    bool is_of_other_group(member_id peer) const
    {
        return replica_->is_other_group(identities_.group_of(peer));
    }
    void consensus_received(member_id from, std::span<std::byte const> bytes)
    {
        error_code ec;
        auto m = decode_message(shared_bytes::copy(bytes), ec);
        if (ec || m.from != from)
            return;
        identities_.set_group(from, m.group);
        if (is_of_other_group(from))
            return;
        if (identities_.set_disk(from, m.disk))
            results_.forget(from);
        if (forms_.guesses() && !forms_.has_heard(from)) {
            if (group_message::channel_of(m.kind) == 0) // Its forms would have come first.
                correct_guess([this] { forms_.hear_nothing(); });
            else if (last_guess_ != 0)
                return; // They may still come. It is sent again.
            if (phase_ != phase::open)
                return;
        }
        if (beginning_.begun())
            replica_->receive(std::move(m), world_.now_with_suspend());
        else
            beginning_.hear(m, world_.now_with_suspend());
    }
    void messages_end() override
    {
        auto const self = this->shared_from_this();
        turn();
    }
    void peer_connected(member_id who, std::uint64_t /*boot*/) override
    {
        sender_.forget(who);
        send_forms(who);
        reachable(who, true);
    }
    void peer_disconnected(member_id who) override
    {
        sender_.forget(who);
        forms_.disconnected(who);
        identities_.disconnected(who);
        clients_->disconnected(who);
    }
    void peer_written(member_id who) override { clients_->written(who); }
    void peer_unreachable(member_id who) override { reachable(who, false); }
    void reachable(member_id who, bool yes)
    {
        if (!beginning_.begun())
            return;
        replica_->reachable(who, yes, world_.now_with_suspend());
        wake();
    }
    void peers_closed() override { close_log(); }

    void close_log()
    {
        // Nothing may be written in the directory once it is closed.
        forms_file_->when_idle([weak = this->weak_from_this()] {
            if (auto const self = weak.lock(); self && self->log_)
                self->close_log_now();
        });
    }
    void close_log_now()
    {
        BOOST_ASSERT(phase_ != phase::open); // An open member would write to a closed log.
        log_->close([self = this->shared_from_this()](error_code ec) {
            self->phase_ = phase::closed;
            self->snapshots_.stop(); // Their directory has its own lock.
            if (self->closing_)
                std::exchange(self->closing_, nullptr)(ec);
        });
    }

    // -- the end

    void prepare_closing(time_point now)
    {
        if (!closing_ || !wishes_.empty())
            return;
        // perdure 0.2 would take entries for lost that are not written again yet.
        if (replica_->log().rewrites() && now < closing_since_ + options_.patience)
            return;
        // A leader first hands over, so that the others need not detect that it is gone.
        if (replica_->leader(now) == options_.self &&
            now < closing_since_ + options_.consensus.election_timeout)
            for (auto const& r : replica_->others().reports())
                if (r.asked >= now - options_.consensus.election_timeout / 2 &&
                    replica_->hand_over(r.id, now))
                    return;
        phase_ = phase::stopped;
        forms_file_->stop();
        stopped_by_ = errc::closed;
        leaders_.end(stopped_by_);
        end_closing();
    }

    void end_closing()
    {
        if (phase_ != phase::stopped || !closing_ || std::exchange(ending_, true))
            return;
        timer_.cancel();
        last_words_.cancel();
        snapshots_.exchange().stop_fetching();
        if (stopped_by_ == errc::closed)
            peers_->close();
        else
            close_log(); // The peers are gone since the failure.
    }

    World world_;
    asio::any_io_executor executor_;
    replicated_options options_;
    durable_codec codec_;
    log_owner* owner_ = nullptr;              ///< From replay() on, and null again when it is gone.
    std::uint64_t random_ = world_.entropy(); ///< Names the disk if it is new.
    std::shared_ptr<replica> replica_;
    std::unique_ptr<durable_log> log_;
    group_snapshots<World> snapshots_;
    std::shared_ptr<peer_engine> peers_;
    std::weak_ptr<state_engine> state_;
    std::shared_ptr<admin_service> admin_;
    std::shared_ptr<client_service<World>> clients_;
    group_replay replay_{*replica_};
    group_beginning beginning_{*replica_, options_};
    replica_writer writer_{*replica_};
    own_requests requests_{*replica_};
    result_exchange results_{options_.self, *replica_, *peers_};
    working_voters voters_{*replica_, options_.consensus};
    leader_watch leaders_{executor_};
    backup_feed feed_{replica_, results_, options_.consensus.bytes_waiting_max};
    member_sender sender_{*peers_};
    member_wishes wishes_;
    peer_identities identities_;
    std::shared_ptr<forms_file<World>> forms_file_;
    member_forms& forms_ = forms_file_->forms;
    std::uint64_t last_guess_ = 0;    ///< The ticket of a command; see correct_guess().
    std::uint64_t last_proposed_ = 0; ///< The ticket of the newest command.

    phase phase_ = phase::initial;
    error_code stopped_by_;
    bool awake_ = false;                             ///< A turn was posted.
    time_point writing_since_ = (time_point::max)(); ///< The disk has not answered since then.
    alarm<World> timer_;
    typename World::timer last_words_; ///< No alarm, because it also acts when it is cancelled.

    // While it starts.
    bool has_started_ =
        false; ///< Until then the state lacks the log's entries, so a snapshot gains nothing.
    done_function started_;
    durable_report* report_ = nullptr;

    bool leaving_ = false; ///< The owner is about to close it.
    bool ending_ = false;
    time_point closing_since_{};
    done_function closing_;
};

} // namespace perdure::detail

#endif

// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_CORE_HPP
#define PERDURE_DURABLE_DETAIL_STATE_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/command_log.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_snapshots.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/save_state.hpp>
#include <perdure/durable/detail/snapshot_schedule.hpp>
#include <perdure/durable/detail/snapshot_trials.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_opening.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/event.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/durable/sessions.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/wal/detail/opening_error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/files.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/error.hpp>
#include <boost/core/demangle.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Runs a state on its log: the only place that applies commands, answers, and takes snapshots.
 *
 *     execute() --> log --> decided() --> the state --> whoever waits
 *
 * Commands that were given here wait in `pending_`, in their order in the log, and those who wait for them in `waiting_`.
 *
 * Invariants:
 *   1. commands wait in the order in which they were given, and none waits without a log;
 *   2. a state that has stopped knows why;
 *   3. a state that was healed opens only after its snapshot;
 *   4. each decision answers the oldest command that waits;
 *   5. a disk never decides a position twice (checked in every build);
 *   6. one snapshot is taken at a time, and it is not ahead of the state;
 *   7. no command is applied while the state is encoded.
 */
template <class World>
class state_core final : public state_engine,
                         private log_owner,
                         public std::enable_shared_from_this<state_core<World>> {
public:
    /// @param codec  of the snapshots that `make_snapshots` gives access to. `trials`: see try_snapshots
    state_core(World world, durable_options options, durable_codec codec,
               std::shared_ptr<command_log> log,
               typename state_opening<World>::make_snapshots make_snapshots,
               std::shared_ptr<snapshot_trials> trials)
        : world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(std::move(options)),
          codec_(std::move(codec)),
          log_(std::move(log)),
          trials_(std::move(trials)),
          applied_(codec_.types, options_.sessions),
          schedule_(options_),
          waiting_(std::make_shared<waiting_state>(executor_)),
          opening_for_(executor_),
          snapshotting_for_(executor_),
          closing_for_(executor_)
    {
        state_ = &applied_.value();
        opening_ = new_shared<state_opening<World>>(world_, std::move(make_snapshots));
        snapshots_ = opening_->snapshots(options_); // Checks their options.
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    durable_options const& options() const noexcept override { return options_; }
    durable_types const& types() const noexcept override { return codec_.types; }
    std::shared_ptr<command_log> const& log() const noexcept override { return log_; }
    disk_log<any_world>* disk() const noexcept override { return log_ ? log_->disk() : nullptr; }
    detail::manifest const& manifest() const noexcept override { return opening_->identity; }
    position applied() const noexcept override { return applied_.reached(); }
    std::size_t under_way() const noexcept override { return pending_.size(); }
    std::size_t clients() const noexcept override { return applied_.sessions().size(); }
    error_code snapshot_error() const noexcept override { return snapshot_error_; }
    wal_counters log_counters() const override { return log_ ? log_->counters() : wal_counters(); }
    bool log_is_full() const override { return log_ && log_->is_full(); }
    std::optional<std::chrono::duration<double>> snapshot_interval() const override
    {
        return schedule_.interval(world_.now());
    }
    void follow(bool yes) override { following_ = yes; }
    void distrust_snapshots() override
    {
        if (snapshots_)
            snapshots_->share_nothing();
    }

    void open(arriving<durable_report>& who) override
    {
        if (phase_ != phase::closed && std::exchange(asked_to_open_, true))
            return refuse(who, errc::already_open, opening_->report());
        join(who);
    }
    void join(arriving<durable_report>& who) override
    {
        if (phase_ != phase::initial && phase_ != phase::opening)
            return refuse(who, refusal(), opening_->report());
        opening_for_.push_made(who);
        if (phase_ == phase::opening)
            return;
        phase_ = phase::opening;
        auto places = world_.blocking_files();
        options_.directory = absolute_path(places, options_.directory);
        opening_->begin(options_, codec_.types, log_,
                        [self = this->shared_from_this()](error_code ec, char const* in) {
                            if (self->phase_ != phase::opening)
                                return;
                            if (ec)
                                self->opened(ec, in);
                            else
                                self->load();
                        });
    }

    named_types const& add(std::string const& name, durable_types const& types,
                           std::weak_ptr<state_engine> who) override
    {
        auto& all = codec_.types.beside;
        auto const refuse = [&name](char const* why) {
            throw std::invalid_argument("the state '" + name + "' " + why);
        };
        if (!all)
            refuse("cannot stand beside this one");
        if (phase_ != phase::initial)
            refuse("was added after the group was opened; construct all states before");
        if (name.empty() || name.size() > 255)
            refuse("needs a name of 1 to 255 bytes");
        auto const [type, is_new] = all->emplace(name, types);
        if (!is_new)
            refuse("was added before; each needs a name of its own");
        applied_.add(*type);
        this->beside_.push_back(std::move(who));
        return *type;
    }
    any_state const& beside(std::string const& name) const override
    {
        return *applied_.value().beside.at(name);
    }

    void leave(named_types const& type) override
    {
        waiting_list aborted;
        auto* who = waiting_->waiters.front();
        for (auto p = pending_.begin(); p != pending_.end() && who; ++p) {
            if (p->left)
                continue;
            auto* const next = waiting_->waiters.next(*who);
            if (p->command && p->command->state == &type) {
                p->left = true;
                p->command = nullptr;
                waiting_->waiters.remove(*who);
                who->abort();
                aborted.push_back(*who);
            }
            who = next;
        }
        post(aborted);
    }

    void execute(waiting_operation& who, any_command& command, client_command const* from) override
    {
        if (!waiting_->attached())
            return who.destroy(); // Nothing can complete any more.
        pending one{&command, false, from ? std::optional(*from) : std::nullopt, ++last_number_, 0};
        error_code ec = refusal();
        if (!ec && following_)
            ec = errc::read_only;
        if (!ec && from && from->sequence == 0)
            ec = asio::error::invalid_argument; // In the log it would be no record.
        // What a known one comes to counts already, unless others have to have it, too: then it is logged again, and its answer waits for
        // them. Those under way decide as well: its client's first may be among them.
        bool const known = !ec && from && pending_.empty() && log_->decides_alone() &&
                           applied_.sessions().judge(*from) != client_sessions::verdict::apply;
        if (known) {
            applied_.apply(command, one.from, 0, ec);
        } else if (!ec) {
            if (!command.key.text.empty())
                command.key = stamped(command.key.text);
            auto record = encode_command(codec_.types, command, one.from, options_.sessions.clients,
                                         log_->readers(), ec);
            one.bytes = record.size();
            if (!ec)
                log_->propose(std::move(record), ec);
            else if (ec == errc::unsupported_version && log_->readers())
                ec = explained(ec, "a member of the group that may have an older program, which "
                                   "cannot read this command; upgrade and start all members");
        }
        if (ec || known) {
            command.conclude(ec);
            // In the order in which they were given, unless those before it wait for other machines.
            if (pending_.empty() || !log_->decides_alone())
                return post_waiter(who);
            one.command = nullptr;
        }
        waiting_->waiters.push_back(who);
        pending_.push_back(one);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    void when_current(std::function<void(error_code)> f) override
    {
        if (phase_ != phase::open || closing_)
            return f(refusal());
        question q{log_->ask(), last_number_, std::move(f)};
        if (may_answer(q))
            return q.f({});
        questions_.push_back(std::move(q));
    }

    void when_answered(std::function<void(error_code)> f) override
    {
        after_commands_.push_back({0, last_number_, std::move(f)});
        close_when_idle();
    }

    void snapshot(arriving<snapshot_info>& who) override
    {
        if (phase_ != phase::open || snapshotting_)
            return refuse(who, phase_ != phase::open ? refusal() : error_code(errc::overloaded),
                          snapshot_info());
        snapshotting_for_.push_made(who);
        take_snapshot(true);
    }

    void save_to(durable_snapshots& to, std::vector<std::byte> resume,
                 std::function<void(error_code, snapshot_info)> done) override
    {
        save_to(to, std::move(resume), codec_.types, std::move(done));
    }

    void close(arriving<>& who) override
    {
        if (phase_ != phase::open && phase_ != phase::stopped)
            return refuse(who, errc::closed);
        if (log_)
            log_->hurry();
        if (closing_for_.empty())
            this->tell_change(errc::closed); // Who hears it may give a last command.
        closing_for_.push_made(who);
        close_when_idle();
    }

    void abandon() override
    {
        phase_ = phase::closed;
        opening_->abandon();
        if (auto const l = std::exchange(log_, nullptr))
            l->stop();
        snapshots_.reset();
        held_.clear();
        pending_.clear();
        for (auto& q : std::exchange(questions_, {}))
            q.f(asio::error::operation_aborted);
        opening_for_.cancel_all();
        waiting_->abort_all();
        snapshotting_for_.cancel_all();
        closing_for_.cancel_all();
        close_when_idle();
        this->tell_beside(asio::error::operation_aborted);
    }

private:
    enum class phase : std::uint8_t {
        initial,
        opening,
        open,
        stopped, ///< It takes no more, and the log can be closed.
        closed,
    };

    /// A command that was given here.
    struct pending {
        any_command* command = nullptr; ///< Belongs to who waits for it; null if it has its answer.
        bool left = false;              ///< Nobody waits for it any more.
        std::optional<client_command> from;
        std::uint64_t number = 0;
        std::size_t bytes = 0;
    };
    struct question {
        std::uint64_t number; ///< See command_log::ask.
        std::uint64_t behind; ///< The last command that was given here before.
        std::function<void(error_code)> f;
    };

    template <class... Results>
    void refuse(arriving<Results...>& who, error_code why, Results const&... results)
    {
        waiter_queue<void(error_code, Results...)> refused(executor_);
        refused.push_made(who);
        refused.complete_all(why, results...);
    }

    error_code refusal() const
    {
        if (phase_ == phase::stopped)
            return stopped_by_;
        return phase_ == phase::open && closing_for_.empty() ? error_code()
                                                             : error_code(errc::closed);
    }

    command_key stamped(std::string_view key) const
    {
        using namespace std::chrono;
        auto const now = options_.wall_clock ? nanoseconds(options_.wall_clock())
                                             : system_clock::now().time_since_epoch();
        auto const number = [](milliseconds t) {
            return static_cast<std::uint64_t>((std::max)(t, milliseconds(0)).count());
        };
        return {key, number(duration_cast<milliseconds>(now)), number(options_.sessions.keys_for),
                options_.sessions.keys};
    }

    /// Not from here, where the program might destroy us.
    void tell(durable_event event)
    {
        if (options_.on_event)
            run_on(executor_, [self = this->shared_from_this(), event = std::move(event)] {
                if (self->log_) // Else we are gone for the program.
                    self->options_.on_event(event);
            });
    }

    // -- opening

    void load()
    {
        BOOST_ASSERT(phase_ == phase::opening);
        if (!opening_->progress(durable_progress::stage::loading_snapshot, 1, 0))
            return;
        snapshots_ = opening_->snapshots(options_); // Of this log.
        snapshots_->load([self = this->shared_from_this()](error_code ec, durable_image* image,
                                                           snapshot_info const& info,
                                                           snapshot_report const& report) {
            if (self->phase_ == phase::opening)
                self->loaded(ec, image, info, report);
        });
    }

    void loaded(error_code ec, durable_image* image, snapshot_info const& info,
                snapshot_report const& snapshots)
    {
        auto const& report = opening_->loaded(info, snapshots, image != nullptr, ec);
        if (ec)
            return opened(ec, "/snapshots");
        position next = 1;
        failure_history history;
        std::vector<std::byte> resume;
        if (image) {
            next = codec_.of_group ? info.position + 1 : info.position;
            history = image->history;
            resume = image->resume;
            applied_.load(std::move(*image), next);
            trials_->loaded(snapshot_bytes_ = info.raw_size);
        }
        log_->arrived(next - 1, applied_.digest());
        auto const outcome = report.log.outcome;
        schedule_.opened(world_.now(), history,
                         outcome != recovery_outcome::created && outcome != recovery_outcome::clean,
                         report.log.segments * options_.log.segment_bytes);
        opening_->start(*log_, *this, next, resume,
                        [self = this->shared_from_this()](error_code failed) {
                            if (self->phase_ == phase::opening)
                                self->started(failed);
                        });
    }

    void started(error_code ec)
    {
        auto const& report = opening_->report();
        schedule_.replayed(opening_->replayed_bytes(), opening_->replaying_for());
        if (!ec && log_->decides_alone() && !applied_.whole())
            ec = errc::acknowledged_data_lost; // The snapshot is ahead of the log.
        // What was fetched is durable here with a snapshot.
        healing_ = !ec && report.commands_fetched != 0;
        if (healing_)
            return take_snapshot(true);
        opened(ec, "/log");
        // A command that was skipped would be met again. A group's member has applied nothing yet.
        if (log_ && log_->decides_alone() && may_take_snapshot() &&
            (schedule_.log_is_long() || report.commands_skipped != 0))
            take_snapshot(true);
    }

    void opened(error_code ec, char const* in)
    {
        BOOST_ASSERT(phase_ == phase::opening);
        BOOST_ASSERT(pending_.empty());
        phase_ = ec ? phase::closed : phase::open;
        if (ec)
            applied_.clear();
        auto const& report = opening_->conclude(ec, in);
        opening_for_.complete_all(opening_error(ec, options_.directory, report.log, report.detail),
                                  report);
        this->tell_change(ec ? errc::closed : error_code());
    }

    bool progress(durable_progress::stage at, position until) override
    {
        return opening_->progress(at, applied_.reached() + 1, until);
    }

    void examine(std::span<std::byte const> record, std::string& reason, error_code& ec) override
    {
        durable_record ignored;
        char const* text = "";
        decode_command(codec_.types, others_(codec_.types, record), record, ignored, text, ec);
        reason = text;
    }

    /// @returns why the state cannot be opened.
    error_code replay(decided_command const& c)
    {
        BOOST_ASSERT(codec_.of_group || c.at > applied_.reached());
        error_code ec;
        if (opening_->skips(c.at)) {
            applied_.skip(c.at);
            return ec;
        }
        std::string reason;
        applied_.replay(others_(codec_.types, c.record), c.at, c.record, reason, ec);
        opening_->replayed(c.at, c.record.size(), reason, ec);
        return ec;
    }

    // -- commands

    error_code decided(std::span<decided_command const> all) override
    {
        BOOST_ASSERT(phase_ != phase::initial);
        error_code why = refused_late_;
        if (phase_ == phase::opening) {
            for (auto c = all.begin(); c != all.end() && !why; ++c)
                why = replay(*c);
            return why;
        }
        auto const self = this->shared_from_this(); // Whoever is told may let go of us.
        if (all.empty())
            return why;
        if (stands_still()) {
            hold(all);
            return why;
        }
        auto const before = applied_.reached();
        waiting_list told;
        for (std::size_t i = 0; i != all.size(); ++i) {
            // In a group, the commands' bytes would not survive what a question may do.
            if (!codec_.of_group)
                answer(told);
            if (encodings_ != 0) { // Who was answered had the state saved.
                hold(all.subspan(i));
                break;
            }
            settle(all[i], told, why);
            for (; !pending_.empty() && !pending_.front().command && !pending_.front().left;
                 pending_.pop_front())
                if (auto* const who = waiting_->waiters.pop_front())
                    told.push_back(*who);
        }
        answer(told);
        post(told);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        bool const moved = applied_.reached() != before;
        if (moved && phase_ == phase::open)
            this->tell_change({});
        forget_replaced();
        // After a refused command, a snapshot would claim entries that the state lacks.
        if (!why && may_take_snapshot() &&
            (schedule_.due(world_.now()) || (moved && schedule_.log_is_long())))
            take_snapshot(true);
        close_when_idle();
        return why;
    }

    /// `why` the state takes no more.
    void settle(decided_command const& c, waiting_list& told, error_code& why)
    {
        BOOST_ASSERT(encodings_ == 0);
        pending mine;
        waiting_operation* who = nullptr;
        if (c.awaited) {
            BOOST_ASSERT(!pending_.empty() || !log_);
            if (pending_.empty())
                return; // We were let go of.
            mine = pending_.front();
            who = mine.left ? nullptr : waiting_->waiters.pop_front();
            BOOST_ASSERT(!who || mine.command); // It has no answer yet.
            if (!who && !mine.left)
                return; // The loop has shut down.
            pending_.pop_front();
        }
        auto ec = c.ec;
        if (!ec && (why || phase_ != phase::open)) // In a group it has its effect all the same.
            ec = codec_.of_group         ? error_code(errc::timed_out)
                 : phase_ == phase::open ? why
                                         : refusal();
        if (!ec && !codec_.of_group && c.at <= applied_.reached())
            ec = why = stop_for_bug(PERDURE_BROKEN_INVARIANT);
        error_code refused;
        bool const was_whole = applied_.whole();
        bool const applies = !ec && (who || !c.record.empty());
        if (applies) {
            std::string reason;
            any_command& command = who ? *mine.command : others_(codec_.types, c.record);
            schedule_.logged((std::max)(mine.bytes, c.record.size()));
            if (c.record.empty()) {
                BOOST_ASSERT(codec_.of_group || applied_.whole());
                applied_.apply(command, mine.from, c.at, ec);
            } else {
                applied_.apply_record(command, c.at, c.record, ec, reason, refused);
                if (!refused && was_whole)
                    log_->applied(c.at, ec ? ~std::uint64_t(0) : command.plain().digest(),
                                  applied_.digest());
            }
            if (refused)
                tell({durable_event_kind::stopped, c.at, refused, "the command " + reason, {}});
        } else if (!ec) {
            applied_.skip(c.at);
        }
        if (!was_whole && log_)
            log_->arrived(applied_.reached(), applied_.digest());
        if (who) {
            mine.command->conclude(refused ? refused : ec);
            told.push_back(*who);
        }
        if (refused)
            why = refused;
        if (!applies || refused || !applied_.thrown())
            return;
        post(told); // Who gave it learns of it first.
        threw(ec, why);
    }

    void threw(error_code ec, error_code& why)
    {
        bool const stops = applied_.broken();
        tell({stops ? durable_event_kind::stopped : durable_event_kind::command_threw,
              applied_.reached(), ec, text_of(applied_.thrown()), applied_.thrown()});
        if (!stops)
            return;
        phase_ = phase::stopped;
        why = stopped_by_ = errc::apply_threw;
        snapshots_.reset(); // One that is being taken of the changing state is never published.
    }

    error_code stop_for_bug(error_code ec)
    {
        tell({durable_event_kind::stopped, applied_.reached(), ec, ec.what(), {}});
        phase_ = phase::stopped;
        return stopped_by_ = ec;
    }

    void stopped(error_code ec, std::string detail) override
    {
        BOOST_ASSERT(ec);
        auto const self = this->shared_from_this();
        phase_ = phase::stopped;
        stopped_by_ = ec;
        if (!detail.empty())
            tell({durable_event_kind::stopped, applied_.reached(), ec, std::move(detail), {}});
        for (auto const& q : std::exchange(questions_, {}))
            q.f(ec);
        this->tell_change(ec);
        close_when_idle();
    }

    /// Whoever waits there is told, and the list is empty.
    static void post(waiting_list& told) { post_waiters(std::move(told)); }

    // -- while the state stands still

    /// What is heard then follows in the same order, a part in each turn of the loop.
    bool stands_still() const noexcept { return encodings_ != 0 || (!held_.empty() && !going_on_); }

    void hold(std::span<decided_command const> all)
    {
        BOOST_ASSERT(!all.empty());
        // Own commands have no bytes, and those of others do not outlive this call.
        struct held_commands {
            std::vector<decided_command> all;
            std::vector<std::vector<std::byte>> records;
        };
        held_commands kept;
        kept.records.reserve(all.size());
        for (auto c : all) {
            c.record = kept.records.emplace_back(c.record.begin(), c.record.end());
            kept.all.push_back(c);
        }
        plain_function decide = [this, kept = std::move(kept)] {
            refused_late_ = decided(kept.all);
        };
        if (going_on_) // They belong to what is told just now.
            held_.push_front(std::move(decide));
        else
            held_.push_back(std::move(decide));
    }

    void then(std::function<void(error_code)> f) override
    {
        if (!stands_still())
            return f(refused_late_);
        held_.push_back([this, f = std::move(f)] { f(refused_late_); });
    }

    void encoded(bool& ended)
    {
        if (std::exchange(ended, true))
            return;
        BOOST_ASSERT(encodings_ != 0);
        --encodings_;
        go_on();
    }

    void go_on()
    {
        if (encodings_ != 0 || held_.empty())
            return;
        auto next = std::move(held_.front());
        held_.pop_front();
        going_on_ = true;
        next();
        going_on_ = false;
        close_when_idle();
        if (!held_.empty())
            run_on(executor_, [self = this->shared_from_this()] { self->go_on(); });
    }

    // -- questions

    bool may_answer(question const& q) const
    {
        if (q.number != 0)
            return q.number <= confirmed_ && applied_.whole();
        return pending_.empty() || q.behind < pending_.front().number;
    }

    /// Whoever asked behind what is applied by now, and before the rest.
    void answer(waiting_list& told)
    {
        while (!questions_.empty() && may_answer(questions_.front())) {
            post(told); // These were given before.
            auto const f = std::move(questions_.front().f);
            questions_.pop_front();
            f(phase_ == phase::open ? error_code() : refusal());
        }
    }

    bool confirmed(std::uint64_t number, error_code ec) override
    {
        auto const self = this->shared_from_this();
        if (!ec && stands_still()) {
            held_.push_back([this, number] { confirmed(number, {}); });
            return false;
        }
        while (ec && !questions_.empty() && questions_.front().number <= number) {
            auto const f = std::move(questions_.front().f);
            questions_.pop_front();
            f(ec);
        }
        confirmed_ = (std::max)(confirmed_, number);
        waiting_list none;
        answer(none);
        close_when_idle();
        return questions_.empty() || questions_.front().number > number;
    }

    // -- snapshots

    bool may_take_snapshot() const
    {
        return phase_ == phase::open && !snapshotting_ && closing_for_.empty() &&
               applied_.whole() && held_.empty() && !refused_late_;
    }

    void save(bool may_be_ahead) override
    {
        if (may_take_snapshot())
            take_snapshot(may_be_ahead);
    }

    void save_to(durable_snapshots& to, std::vector<std::byte> resume, durable_types const& types,
                 std::function<void(error_code, snapshot_info)> done)
    {
        durable_image image;
        image.resume = std::move(resume);
        image.history = schedule_.history(world_.now());
        auto const self = this->shared_from_this();
        if (types.new_slices || !to.saves_apart() ||
            snapshot_bytes_ + schedule_.logged() < large_bytes)
            return save_state(to, applied_, types, options_, std::move(image), self,
                              std::move(done));
        // A large state that is saved whole stands still meanwhile. The loop does not.
        ++encodings_;
        auto const ended = new_shared<bool>(false);
        save_state(
            to, applied_, types, options_, std::move(image), self,
            [self, ended, done = std::move(done)](error_code ec, snapshot_info const& info) {
                self->encoded(*ended); // Its type threw, if it was not told before.
                done(ec, info);
            },
            [weak = this->weak_from_this(), home = executor_, ended] {
                run_on(home, [weak, ended] {
                    if (auto const still = weak.lock())
                        still->encoded(*ended);
                });
            });
    }

    /// @param may_be_ahead  see log_owner::save.
    void take_snapshot(bool may_be_ahead)
    {
        BOOST_ASSERT(!snapshotting_);
        auto resume = log_->resume_point();
        if (!resume)
            return;
        snapshotting_ = true;
        auto types = codec_.types;
        if (!may_be_ahead && !types.slices_own_a_view)
            types.new_slices = nullptr;
        bool const whole = !types.new_slices || types.slices_own_a_view;
        save_to(*snapshots_, std::move(*resume), types,
                [self = this->shared_from_this(), whole](error_code ec, snapshot_info info) {
                    self->snapshot_taken(ec, std::move(info), whole);
                });
        schedule_.begun(world_.now());
    }

    void snapshot_taken(error_code ec, snapshot_info info, bool whole)
    {
        BOOST_ASSERT(snapshotting_);
        BOOST_ASSERT(ec || codec_.of_group || info.position <= applied_.reached() + 1);
        snapshotting_ = false;
        if (!ec)
            snapshot_bytes_ = info.raw_size;
        if (phase_ == phase::stopped && ec)
            ec = refusal();
        snapshot_error_ = ec;
        schedule_.ended(world_.now(), !ec);
        if (!ec && log_ && (phase_ == phase::open || healing_))
            log_->snapshot_taken(info.position, whole);
        // It was aborted if another state took the place of the one that was saved.
        if (ec && ec != asio::error::operation_aborted && phase_ == phase::open) {
            info.detail = "state " + boost::core::demangle(codec_.types.state->name()) +
                          (info.detail.empty() ? "" : ": ") + info.detail;
            tell({ec == errc::cannot_decode ? durable_event_kind::snapshot_refused
                                            : durable_event_kind::snapshot_failed,
                  applied_.reached() + 1,
                  ec,
                  info.detail,
                  {}});
        }
        if (std::exchange(healing_, false) && phase_ == phase::opening)
            opened(ec, "/snapshots");
        snapshotting_for_.complete_all(ec, info);
        close_when_idle();
    }

    void install(durable_image&& image, position at) override
    {
        auto const self = this->shared_from_this();
        if (stands_still())
            return held_.push_back(
                [this, kept = std::move(image), at]() mutable { install(std::move(kept), at); });
        if (snapshotting_) // Of the state that is replaced.
            snapshots_ = opening_->snapshots(options_);
        BOOST_ASSERT(codec_.of_group);
        applied_.load(std::move(image), at + 1);
        log_->arrived(at, applied_.digest());
        snapshot_bytes_ = large_bytes; // As far as is known.
        forget_replaced();
        this->tell_change({});
        waiting_list none;
        answer(none);
    }

    /// It may take long to destroy.
    void forget_replaced()
    {
        if (auto old = applied_.release_replaced())
            world_.apart().file_job(
                [old = std::move(old)](auto&, error_code&) mutable { old = nullptr; },
                [](error_code) {});
    }
    position shown() const noexcept override { return applied_.shown(); }
    void differs(position at, std::string detail) override
    {
        tell({durable_event_kind::differs, at, {}, std::move(detail), {}});
    }

    // -- the end

    void close_when_idle()
    {
        for (; !after_commands_.empty() && may_answer(after_commands_.front());
             after_commands_.pop_front())
            after_commands_.front().f({});
        if (closing_for_.empty() || closing_ || phase_ == phase::closed || !pending_.empty() ||
            !questions_.empty() || snapshotting_ || !held_.empty())
            return;
        BOOST_ASSERT(log_);
        closing_ = true;
        log_->close([self = this->shared_from_this()](error_code ec) {
            if (self->phase_ == phase::closed)
                return;
            self->phase_ = phase::closed;
            self->snapshots_.reset(); // Their directory has its own lock.
            self->closing_for_.complete_all(ec);
        });
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (!pending_.empty() && (!log_ || pending_.front().number > pending_.back().number))
            return 1;
        if (phase_ == phase::stopped && !stopped_by_)
            return 2;
        return healing_ && !snapshotting_ ? 3 : 0;
    }

    World world_;
    asio::any_io_executor executor_;
    durable_options options_;
    durable_codec codec_;
    std::shared_ptr<command_log> log_; ///< Null once abandoned.
    std::shared_ptr<snapshot_trials>
        trials_; ///< Touched by the store's file jobs, and before they begin.
    std::unique_ptr<durable_snapshots> snapshots_;
    applied_state<durable_types> applied_;
    other_commands<durable_types> others_;

    phase phase_ = phase::initial;
    bool asked_to_open_ = false; ///< By open().
    error_code stopped_by_;
    std::shared_ptr<state_opening<World>> opening_;

    std::deque<pending> pending_;
    std::uint64_t last_number_ = 0;
    bool following_ = false;
    std::deque<question> questions_;
    std::deque<question> after_commands_; ///< See when_answered.
    std::uint64_t confirmed_ = 0;         ///< Up to this number the log allows answers.

    snapshot_schedule schedule_;
    bool snapshotting_ = false;
    bool healing_ = false; ///< The snapshot under way ends the opening.
    static constexpr std::uint64_t large_bytes = 4 << 20;
    std::uint64_t snapshot_bytes_ = 0; ///< Of the last one, encoded.
    unsigned encodings_ = 0;           ///< While there are any, the state must not change.
    std::deque<plain_function> held_;  ///< What was heard meanwhile.
    bool going_on_ = false;            ///< One of them is told.
    error_code refused_late_;          ///< What one of them came to.
    error_code snapshot_error_;
    bool closing_ = false;

    std::shared_ptr<waiting_state> waiting_; ///< One for each command.
    waiter_queue<void(error_code, durable_report)> opening_for_;
    waiter_queue<void(error_code, snapshot_info)> snapshotting_for_;
    waiter_queue<void(error_code)> closing_for_;
};

} // namespace perdure::detail

#endif

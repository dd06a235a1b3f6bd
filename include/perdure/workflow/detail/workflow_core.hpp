// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_CORE_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/retry/backoff.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/journal_driver.hpp>
#include <perdure/workflow/detail/running_attempts.hpp>
#include <perdure/workflow/detail/suspects.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <set>
#include <utility>

namespace perdure::detail {

/* Runs workflows by their journals. What happens to one becomes a command of the journals first; when that is on disk, its coroutine
 * hears of it.
 *
 * Invariants:
 *   1. each time that this process leads, its epoch is a higher one;
 *   2. only a workflow whose coroutine has ended gets an end in its journal;
 *   3. only a step that has work gets an attempt.
 */
template <class World>
class workflow_core final : public journal_driver<World> {
    using base = journal_driver<World>;
    using typename base::kind;
    using event = workflow_event_kind;
    using run_ptr = std::shared_ptr<workflow_run>;
    using base::deliver, base::entry, base::execute, base::has_ended, base::journal_of,
        base::nothing, base::on_loop, base::state, base::wall_clock, base::write;
    using base::ended_ids_, base::home_, base::journals_, base::observer_, base::options_,
        base::program_, base::runs_here_, base::world_;

public:
    template <class... Args>
    explicit workflow_core(World world, Args&&... args)
        : base(std::move(world), std::forward<Args>(args)...),
          waking_(world_),
          look_(world_),
          turn_(world_)
    {
    }

    void open(waiting<workflow_report> who) override
    {
        if (!journals_)
            return who->complete_all(errc::closed, {});
        if (!journals_->alone())
            journals_->on_change(
                on_loop([this](error_code ec) { ec ? this->stop(ec) : changed(); }));
        journals_->open(
            [this, self = this->shared_from_this(), who](error_code ec, workflow_report r) {
                if (ec && ec != errc::already_open && !has_ended() && !this->stopped_by_)
                    this->stop(errc::closed);
                if (ec || !journals_)
                    return who->complete_all(ec, r);
                seen_ = state().revision();
                this->tell_replayed_results();
                if (auto const* const ids = journal_of(ended_ids::journal_id()))
                    ended_ids_.read(*ids);
                if (journals_->alone()) {
                    lead([this, who, r](error_code failed) { tell_opened(failed, r, who); });
                } else {
                    see_who_leads();
                    tell_opened({}, r, who);
                }
            });
    }

    std::vector<workflow_status> list() const override
    {
        std::vector<workflow_status> all;
        if (!runs_here_ || !journals_)
            return all;
        for (auto const& [id, journal] : state().living())
            if (id == ended_ids::journal_id())
                continue;
            else if (auto const run = runs_.find(id); run != runs_.end())
                all.push_back(status(*run->second, journal));
            else
                all.push_back(status(*program_->replayed(id, journal), journal));
        return all;
    }

private:
    workflow_status status(workflow_run const& run, workflow_journal const& j) const
    {
        auto const since = j.entries.empty() ? j.begun : j.entries.back().time;
        workflow_status s{.id = run.id(),
                          .function = j.function,
                          .version = j.version,
                          .since = std::chrono::nanoseconds(since),
                          .waits_for = run.waits_for(),
                          .parked = run.parked(),
                          .obstacles = running_.obstacles(run.id())};
        for (auto const& tried : j.attempts)
            if (!tried.error.empty())
                s.failing.push_back({tried.name, tried.begun, tried.error});
        for (auto const& [name, count] : run.misfits())
            s.failing.push_back({name, count, "a signal of another type came"});
        return s;
    }

    void tell_opened(error_code ec, workflow_report r, waiting<workflow_report> const& who) const
    {
        if (!ec && journals_) {
            for (auto const& [id, run] : runs_)
                if (auto const* const j = journal_of(id); j && !run->parked().empty())
                    r.parked.push_back(status(*run, *j));
            r.going_on = state().living().size() - r.parked.size() -
                         (journal_of(ended_ids::journal_id()) != nullptr);
        }
        who->complete_all(ec, r);
    }

    /// Workflows hear of what is new in their journals.
    void changed() override
    {
        if (!journals_ || has_ended() || std::exchange(hearing_, true))
            return;
        while (journals_ && seen_ != state().revision()) {
            if (auto const* const id = state().change(seen_ + 1)) {
                ++seen_;
                changed(std::string(*id));
                continue;
            }
            std::set<std::string> ids;
            auto const add = [&](auto const& some) {
                for (auto const& [id, unused] : some)
                    ids.insert(id);
            };
            add(state().living());
            add(runs_);
            add(this->results_);
            seen_ = state().revision();
            for (auto const& id : ids)
                if (journals_) // A step may have let go of us.
                    changed(id);
        }
        BOOST_ASSERT(hearing_);
        hearing_ = false;
        if (journals_ && state().alone().empty())
            end_turn();
    }

    void changed(std::string const& id)
    {
        auto const* const j = journal_of(id);
        if (!j) {
            runs_.erase(id);
            return this->tell_result(id);
        }
        if (id == ended_ids::journal_id())
            return ended_ids_.read(*j);
        if (!runs_here_)
            return;
        auto const run = runs_.find(id);
        bool const goes_on = run != runs_.end() && run->second->was_begun() &&
                             run->second->round() == j->round &&
                             // Else a snapshot of the group has replaced all journals.
                             &run->second->journal() == j;
        return goes_on ? go_on(run->second) : revive(id);
    }

    // -- who runs them

    /// f(error_code), when this process runs the workflows.
    template <class F>
    void lead(F f)
    {
        execute({.what = kind::lead, .time = wall_clock()},
                [this, f](error_code ec, workflow_applied const& a) {
                    if (!ec && !has_ended() && !this->stopped_by_)
                        run_all(a.taken);
                    f(ec);
                });
    }

    void run_all(std::uint64_t epoch)
    {
        BOOST_ASSERT(epoch > home_->epoch);
        BOOST_ASSERT(epoch <= state().epoch());
        home_->epoch = epoch;
        runs_here_ = true;
        std::vector<std::string> ids;
        for (auto const& [id, journal] : state().living())
            ids.push_back(id);
        // A workflow may destroy or close this object.
        for (auto const& id : ids)
            if (!has_ended() && id != ended_ids::journal_id())
                revive(id);
    }

    /// Looks now and then whether this member leads. It runs the workflows once the journals say so.
    void see_who_leads()
    {
        if (!journals_ || this->stopped_by_)
            return;
        bool const leads = journals_->leads();
        if (!leads || state().epoch() != home_->epoch) // Another one may have led meanwhile.
            stop_running();
        if (leads && !runs_here_ && !std::exchange(asks_to_lead_, true))
            lead([this](error_code) { asks_to_lead_ = false; });
        this->set(look_, std::chrono::milliseconds(50), [this] { see_who_leads(); });
    }

    void stop_running() override
    {
        runs_here_ = false;
        runs_.clear();
        sleeps_.clear();
        suspects_ = {};
        turn_.cancel();
        waking_.cancel();
        if (has_ended() || this->stopped_by_)
            look_.cancel();
    }

    // -- one workflow

    void revive(std::string const& id)
    {
        auto const& journal = state().living().at(id);
        std::chrono::nanoseconds const pause = suspects::pause(journal);
        if (pause == pause.zero())
            return begin(id, journal);
        auto const run = runs_[id] = std::make_shared<workflow_run>(id, journal, home_);
        run->park("the process died each time that its steps began; they begin again " +
                  std::to_string(pause / std::chrono::seconds(1)) +
                  " s after that, or at a signal");
        sleep({(std::min)(journal.last_death, wall_clock()) + pause.count(), id, journal.round});
    }

    void begin(std::string const& id, workflow_journal const& journal)
    {
        auto const run = runs_[id] = std::make_shared<workflow_run>(id, journal, home_);
        run->begin(program_->maker_for(journal));
        go_on(run);
    }

    void go_on(run_ptr const run) // A copy: steps may do anything with us.
    {
        run->catch_up();
        if (options_.check_replay && run->parked().empty())
            check(*run);
        if (may_begin_steps(run->id(), *run)) {
            run->begin_steps([&](asked_step& s) { begin(run, s); });
            if (auto e = journals_ ? run->hand_over() : std::nullopt) // A step may let go of us.
                hand_over(run, std::move(*e));
        }
        if (run->fails())
            end_pauses(run);
        if (run->tells_end())
            end(run);
        else if (journals_ && run->rests() && run->journal().entries.size() < replayed_max)
            runs_.erase(run->id());
    }
    /// One that waits for time or a signal needs no coroutine meanwhile, if replaying its journal takes some microseconds.
    static constexpr std::size_t replayed_max = 100;

    /// The entry is longer than its signal, which may just have fitted. Only older programs need the value in it.
    void hand_over(run_ptr const& run, workflow_entry e)
    {
        workflow_entry const bare{.name = e.name, .number = e.number};
        write(entry(run->id(), run->round(), std::move(e)), nothing,
              for_run(run, [this, bare](run_ptr const& r) {
                  write(entry(r->id(), r->round(), bare), nothing, for_run(r, &park_for_name));
              }));
    }

    /// Whether the journal leads to the same steps again.
    void check(workflow_run& run)
    {
        auto const again = program_->replayed(run.id(), state().living().at(run.id()));
        if (!again->parked().empty() || again->waits_for() != run.waits_for() ||
            again->has_ended() != run.has_ended())
            run.park("replayed from its journal it does something else: " +
                     (again->parked().empty() ? run.difference(*again) : again->parked()));
    }

    void end(run_ptr const& run)
    {
        BOOST_ASSERT(run->has_ended());
        auto const& next = run->next();
        if (!next)
            return end(run, *run->outcome());
        auto journal = this->new_journal(next->function, next->arguments);
        if (!journal)
            return run->park("it begins again as a function that was not added");
        workflow_command c{.what = kind::again, .id = run->id(), .round = run->round()};
        c.journal = std::move(*journal);
        c.journal.entries = run->untaken(c.heard);
        for (auto& e : c.journal.entries)
            e.time = (std::max)(e.time, c.journal.begun);
        this->write_end(std::move(c), nothing,
                        for_run(run, [this](run_ptr const& r) { fail(r, next_too_large); }));
    }

    void end(run_ptr const& run, workflow_outcome const& o)
    {
        this->write_end(
            {.what = kind::end, .id = run->id(), .outcome = o, .round = run->round()},
            [this, e = observer_.prepare(*run, home_->epoch), failed = o.failed, error = o.error] {
                this->report(e, failed ? event::failed : event::completed, error);
            },
            for_run(run, [this, last = o.error == error_too_large](run_ptr const& r) {
                if (!r->fails())
                    return fail(r, too_large);
                last ? park_for_name(r) : end(r, {.failed = true, .error = error_too_large});
            }));
    }

    /// Its end does not fit the journal. The journal must say so before the undos begin, because a replay cannot know it.
    void fail(run_ptr const& run, char const* why)
    {
        write(entry(run->id(), run->round(), workflow_run::failure(why)), nothing,
              for_run(run, &park_for_name));
    }

    // -- one step

    void begin(run_ptr const& run, asked_step const& s)
    {
        if (!journals_)
            return; // The step before let go of us.
        if (auto const until = run->sleeps_until(s))
            return sleep({*until, run->id(), run->round(), *s.name, s.number});
        if (!s.work)
            return;
        if (s.work->change)
            return make_change(run, s);
        if (s.work->comes_last && running_.has(s.work->undoes))
            return running_.after(s.work->undoes, for_run(run, [this, &s](run_ptr const& r) {
                                      if (r->parked().empty())
                                          begin(r, s);
                                  }));
        auto const* const tried = attempts_of(*run, s);
        if (s.work->once && tried)
            return note_result(
                run, s,
                {.failed = true,
                 .error = "the process died while it ran, and it is to be done once"});
        if (s.work->once)
            return note_attempt(run, s, {}, wall_clock());
        if (tried && tried->next > wall_clock()) {
            if (run->needs(s))
                return sleep({tried->next, run->id(), run->round(), *s.name, s.number});
            return note_result(run, s,
                               {.failed = true, .error = tried->error}); // What it did last.
        }
        // Even if nobody needs it any more: a process that died may have begun this attempt, and its effect is to be undone.
        attempt(run, s, tried ? tried->begun + 1 : 1);
    }

    /// Looked up anew: what a run has read may be gone when one of its steps ends.
    workflow_attempts const* attempts_of(workflow_run const& run, asked_step const& s) const
    {
        auto const* const j = journal_of(run.id());
        return j ? j->attempts_of(*s.name, s.number) : nullptr;
    }

    void attempt(run_ptr const& run, asked_step const& s, std::uint32_t number)
    {
        BOOST_ASSERT(s.work);
        auto const a = std::make_shared<step_attempt>();
        a->work = s.work;
        a->info = {run->key_of(s), home_->epoch, home_, a, s.work->undoes, run->context()};
        a->number = number;
        auto started = observer_.prepare(*run, home_->epoch, s, number);
        this->report(started, event::step_started);
        if (!journals_)
            return; // The listener let go of us.
        a->returned = on_loop([this, at = running_.add(a)] { running_.remove(at); });
        a->ended = on_loop([this, asker = std::weak_ptr(run), &s, &attempt = *a,
                            started = std::move(started)](workflow_entry e) {
            this->report(started, e.failed ? event::step_failed : event::step_succeeded, e.error);
            auto const r = asker.lock();
            if (!r || !s.work)
                return; // The step is done again; or somebody gave it up.
            if (!attempt.parked.empty())
                return r->park("step '" + *s.name + "' cannot be done: " + attempt.parked);
            ended(r, s, std::move(e));
        });
        if (s.work->retry.silence_max.count() != 0)
            watch(a, s.work->retry.silence_max);
        a->work->begin(a);
    }

    /// Ends an attempt that shows no sign of life.
    void watch(attempt_ptr const& a, std::chrono::nanoseconds limit)
    {
        auto const timer = std::make_shared<alarm<World>>(world_);
        a->watcher = timer;
        this->set(*timer, limit, [this, attempt = std::weak_ptr(a), limit, signs = a->signs] {
            auto const x = attempt.lock();
            if (!x || !x->ended)
                return;
            if (x->signs != signs)
                return watch(x, limit);
            x->settle({.failed = true,
                       .error = "no sign of life for " +
                                std::to_string(std::chrono::duration<double>(limit).count()) +
                                " s"});
            x->stop.emit(asio::cancellation_type::terminal);
        });
    }

    void ended(run_ptr const& run, asked_step const& s, workflow_entry e)
    {
        BOOST_ASSERT(s.work);
        if (e.failed && !s.work->once && s.work->retry.attempts > 1 && run->needs(s) && journals_) {
            auto const* const tried = attempts_of(*run, s);
            auto const failed = 1 + (tried ? tried->begun : 0);
            if (failed < s.work->retry.attempts)
                return note_attempt(run, s, e.error,
                                    wall_clock() + backoff(s.work->retry.backoff, verdict::harmless,
                                                           failed + 1, world_.entropy())
                                                       .count());
        }
        note_result(run, s, std::move(e));
    }

    /// An attempt failed, and the next one begins at `next`; or it is the only one, which begins when this is on disk.
    void note_attempt(run_ptr const& run, asked_step const& s, std::string const& error,
                      std::int64_t next)
    {
        write(
            {.what = kind::attempt,
             .id = run->id(),
             .entry = {.name = *s.name, .number = s.number, .time = next, .error = error},
             .round = run->round()},
            [this, weak = std::weak_ptr(run), &s](workflow_applied const& a) {
                auto const r = weak.lock();
                if (a.taken == 0 || !r || !s.work)
                    return; // Somebody may have given the step up meanwhile.
                s.work->once ? attempt(r, s, 1) : begin(r, s);
            },
            for_run(run, [this, &s, next, last = error == error_too_large](run_ptr const& r) {
                last ? park_for_name(r) : note_attempt(r, s, error_too_large, next);
            }));
    }

    /// A workflow that is undone does not wait for steps that pause before another attempt.
    void end_pauses(run_ptr const& run)
    {
        if (!journals_)
            return;
        auto const tried = run->journal().attempts; // A copy: beginning one may change them.
        for (auto const& t : tried)
            if (auto const* const s = run->find(t.name, t.number);
                s && !run->needs(*s) &&
                sleeps_.erase({t.next, run->id(), run->round(), t.name, t.number}) != 0)
                begin(run, *s);
    }

    void make_change(run_ptr const& run, asked_step const& s)
    {
        BOOST_ASSERT(s.work && s.work->change);
        auto c = entry(run->id(), run->round(), {.name = *s.name, .number = s.number});
        c.what = kind::change;
        c.change = *s.work->change;
        auto started = observer_.prepare(*run, home_->epoch, s, 1);
        this->report(started, event::step_started);
        deliver(std::move(c), [this, weak = std::weak_ptr(run), &s, started = std::move(started)](
                                  error_code ec, workflow_applied const& a) {
            if (a.taken != 0)
                this->report(started, event::step_succeeded);
            else if (!has_ended())
                this->report(started, event::step_failed,
                             ec ? ec.message() : "another process runs the workflow");
            auto const r = weak.lock();
            if (ec == errc::unsupported_version) {
                if (r) // It had no effect, and waits until all members of the group read it.
                    sleep({wall_clock() + 1'000'000'000, r->id(), r->round(), *s.name, s.number});
            } else if (ec) {
                this->not_written(ec, [&] {
                    if (r)
                        note_result(
                            r, s,
                            {.failed = true, .error = "its command is too large for the journal"});
                });
            }
        });
    }

    /// What a step came to.
    void note_result(run_ptr const& run, asked_step const& s, workflow_entry e)
    {
        e.name = *s.name;
        e.number = s.number;
        bool const last = e.error == too_large;
        write(entry(run->id(), run->round(), std::move(e)), nothing,
              for_run(run, [this, &s, last](run_ptr const& r) {
                  last ? park_for_name(r) : note_result(r, s, {.failed = true, .error = too_large});
              }));
    }
    static constexpr char const* too_large = "its result is too large for the journal";
    static constexpr char const* error_too_large = "its error is too large for the journal";
    static constexpr char const* next_too_large = "its next round is too large for the journal";

    /// Not even an entry without a value fits, so trying again would never end.
    static void park_for_name(run_ptr const& run)
    {
        run->park("its id and the name of a step or signal are too large for the journal");
    }

    /// f(run), if that is still there.
    template <class F>
    static auto for_run(run_ptr const& run, F f)
    {
        return [weak = std::weak_ptr(run), f] {
            if (auto const r = weak.lock())
                f(r);
        };
    }

    // -- workflows that kill their process

    bool may_begin_steps(std::string const& id, workflow_run const& run)
    {
        if (id == state().alone() || !suspects_.is_one(id, state().living().at(id), run.has_work()))
            return true;
        if (suspects_.add(id))
            next_suspect();
        return false;
    }

    void next_suspect()
    {
        auto const id = suspects_.next();
        write(
            {.what = kind::alone, .id = id},
            [this, id](workflow_applied const& a) {
                if (a.taken == 0 || id.empty())
                    return;
                if (auto const run = runs_.find(id); run != runs_.end())
                    go_on(run->second);
                suspects_.begin_turn();
                this->set(turn_, suspects::turn, [this] { end_turn(); });
            },
            nothing);
    }
    /// Its time is over, or one of its steps has ended.
    void end_turn()
    {
        if (!suspects_.end_turn())
            return;
        turn_.cancel();
        next_suspect();
    }

    // -- time

    /// A step that waits; or a workflow that killed its process, and begins then.
    struct sleeper {
        std::int64_t until;
        std::string id;
        std::uint32_t round;
        std::string name{};
        std::uint32_t number = ~std::uint32_t{}; ///< No step has this one.
        auto operator<=>(sleeper const&) const = default;
    };

    void sleep(sleeper s)
    {
        auto const at = sleeps_.insert(std::move(s)).first;
        if (at == sleeps_.begin())
            set_timer();
    }

    void set_timer()
    {
        if (!sleeps_.empty())
            this->set(waking_,
                      std::chrono::nanoseconds(std::clamp<std::int64_t>(
                          sleeps_.begin()->until - wall_clock(), 0, 60'000'000'000)),
                      [this] { wake(); });
    }

    void wake()
    {
        // A command is applied before its handler runs. A replay in between would take the steps that follow from it for begun.
        changed();
        auto const now = wall_clock();
        while (!sleeps_.empty() && sleeps_.begin()->until <= now)
            wake(std::move(sleeps_.extract(sleeps_.begin()).value()));
        set_timer();
    }

    void wake(sleeper s)
    {
        auto const* const journal = journal_of(s.id);
        if (!journal || journal->round != s.round)
            return;
        auto& kept = runs_[s.id];
        if (kept && !kept->was_begun())
            return begin(s.id, *journal);
        if (!kept) {
            kept = program_->replayed(s.id, *journal);
            kept->begin_steps([](asked_step const&) {}); // They had begun.
        }
        auto const run = kept;
        auto* const asked = run->find(s.name, s.number);
        if (!asked)
            return;
        if (asked->work) // Another attempt.
            return begin(run, *asked);
        asked->work = std::make_shared<step_work>(); // It rests no more, while this is on its way.
        write(entry(std::move(s.id), s.round, {.name = std::move(s.name), .number = s.number}),
              nothing, nothing);
    }

    std::map<std::string, run_ptr> runs_;
    std::set<sleeper> sleeps_;
    suspects suspects_;
    running_attempts running_;
    alarm<World> waking_, look_, turn_;
    std::uint64_t seen_ = 0; ///< The revision up to which workflows have heard.
    bool asks_to_lead_ = false;
    bool hearing_ = false;
};

} // namespace perdure::detail

#endif

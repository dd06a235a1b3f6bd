// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_SETTLER_HPP
#define PERDURE_TRANSACTION_DETAIL_SETTLER_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_notes.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/participant_links.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/background_alarm.hpp>
#include <perdure/world/detail/driver.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A coordinator's recovery: resolves the prepared changes whose transaction is not running here,
 * and forgets the decisions that all participants have heard.
 *
 * It also settles in the background. That must not keep run() from returning, so its timers do not
 * count as work, and it pauses between questions. A group needs neither, because it runs until it
 * is closed.
 *
 * Invariants:
 *   1. a decision is forgotten only after an answer from each of its participants;
 *   2. in a group, the log records a release before a participant hears of it;
 *   3. a settlement finishes only when it waits for no participant;
 *   4. an abort is never presumed for a key that is newer than the log.
 */
class settler : public driver<settler, any_world> {
public:
    using report_function = std::function<void(error_code, transaction_report const&)>;
    /// Gets the decision, and whether the participant agreed.
    using told_function = std::function<void(error_code, bool commit, bool agreed)>;

    /// `runs(key)`: whether this coordinator is still working on that try.
    settler(any_world world, transaction_options const& options,
            std::shared_ptr<participant_links> participants,
            std::function<bool(std::string const&)> runs)
        : driver(std::move(world)),
          silence_max_(options.silence_max),
          ids_kept_(options.ids_kept),
          participants_(std::move(participants)),
          runs_(std::move(runs)),
          silence_(world_),
          again_(world_),
          ends_due_(world_)
    {
    }

    bool has_ended() const noexcept { return !log_; }

    void start(decision_store& log)
    {
        log_ = &log;
        log.engine()->host().add_problem_source(
            [weak = weak_from_this()](std::vector<health_problem>& out) {
                auto const self = weak.lock();
                return self && self->report_absent(out);
            });
        settle_after(period());
    }
    void stop(error_code why)
    {
        log_ = nullptr;
        again_.cancel();
        ends_due_.cancel();
        if (settling_)
            complete(why);
    }

    /// Starts a settlement, or waits for that of another caller.
    void settle(report_function done)
    {
        if (settling_ && !settling_->callers.empty())
            return settling_->callers.push_back(std::move(done));
        if (settling_) { // It may have asked before a participant was back.
            settling_->waits_for.clear();
            doubts_.merge(settling_->before);
        }
        begin({std::move(done)});
    }

    /// The same for a report that the program sees, which therefore takes the contradictions.
    void settle_and_report(report_function done)
    {
        is_report_due_ = true;
        settle(std::move(done));
    }

    /// Whether a participant holds a try of this id whose decision may be lost.
    bool is_lost(std::string const& id) const { return lost_ids_.contains(id); }

    /// Whether the log has the ids of all changes that this participant has made alone, and
    /// is_lost() knows its tries.
    bool has_heard(std::string const& name) const { return heard_.contains(name); }
    /// The participant may have made a change alone, and the log does not know.
    void lose_track(std::string const& name)
    {
        heard_.erase(name);
        if (settling_)
            settling_->heard.erase(name);
    }
    /// Whether a participant may hold a reservation for a try that has ended here.
    bool has_leftovers() const noexcept { return leftovers_; }
    void expect_leftovers()
    {
        leftovers_ = true;
        if (log_ && pause_ > period())
            settle_after(period());
        if (settling_)
            settling_->leftovers = true;
    }
    /// A participant has missed a decision, and may hold locks until it hears it. One that has
    /// failed a settlement too does not shorten the pauses again, so an outage gets few questions.
    void hurry(std::string const& name)
    {
        if (log_ && pause_ > pause_min && !absent_.contains(name))
            settle_after(pause_min);
    }

    /// Whether the outcome of a try that does not run here is final.
    bool is_over(std::string const& key) const
    {
        return !log_->is_shared() || decisions().decided_to_commit(key) ||
               !decisions().may_be_committed(key);
    }

    /// Makes the outcome of a try that does not run here final, and sends it to a participant.
    /// acknowledged_data_lost: the try is newer than the log, and stays in doubt.
    void resolve(std::string const& name, std::string const& key, told_function done)
    {
        using kind = commit_command::kind;
        if (decisions().decided_to_commit(key))
            return tell(name, key, true, std::move(done));
        if (commit_log::is_single(key))
            return write({kind::commit, key, {name}, commit_log::alone},
                         [this, name, key, done](error_code ec, commit_answer const& a) {
                             ec ? done(ec, false, true) : tell(name, key, a.committed, done);
                         });
        if (decision_notes::is_lost(decisions(), key)) // This member may only lag.
            return log_->catch_up([self = shared_from_this(), name, key, done](error_code ec) {
                if (!self->log_)
                    return;
                if (!ec && decision_notes::is_lost(self->decisions(), key))
                    ec = errc::acknowledged_data_lost;
                ec ? done(ec, false, true) : self->resolve(name, key, done);
            });
        if (is_over(key))
            return release(name, key, std::move(done));
        write({kind::fence, key, {}, 0},
              [this, name, key, done](error_code ec, commit_answer const& a) {
                  if (ec == errc::too_large)
                      return fence_without_id(name, key, done);
                  if (ec)
                      return done(ec, false, true);
                  a.committed ? tell(name, key, true, done) : release(name, key, done);
              });
    }

    /// Records that all participants know. No caller waits for it, because without it they are only
    /// asked once more.
    void forget(std::string const& key)
    {
        if (begin_ending(key))
            write_ends();
    }
    /// The same, but the record waits briefly to share the next decision's sync. A sync of its own
    /// would delay that decision, while its participants hold their locks.
    void forget_soon(std::string const& key)
    {
        if (begin_ending(key) && !ends_due_.is_set())
            set(ends_due_, end_delay_max, [this] { write_ends(); });
    }
    void write_ends()
    {
        if (!log_)
            return;
        ends_due_.cancel();
        for (auto const& key : std::exchange(unwritten_ends_, {}))
            write(decision_notes::finishing(commit_command::kind::end, key, ids_kept_),
                  [this, key](error_code, commit_answer const&) { ending_.erase(key); });
    }
    /// Whether all participants have confirmed, and that is not on disk yet.
    bool is_ending(std::string const& key) const { return ending_.contains(key); }

private:
    static constexpr std::chrono::nanoseconds period_max = std::chrono::seconds(10);
    static constexpr std::chrono::milliseconds pause_min{100}, end_delay_max{20};
    /// After this time, a question without an answer counts as lost.
    static constexpr std::chrono::minutes question_age_max{5};

    struct settlement {
        std::vector<std::string> untold;          // keys, from before the participants were asked
        std::multiset<std::string> waits_for;     // once for each call that has no answer
        std::set<std::string> heard;              // participants whose answers are complete
        std::set<std::string> asked;              // participants that did not rest
        std::set<std::string> lost;               // see transaction_report
        std::map<std::string, time_point> before; // see doubts_
        bool leftovers = false;                   // A try has left some since it began.
        transaction_report report{};
        std::vector<report_function> callers; // none in the background
    };

    commit_log const& decisions() const { return log_->decisions(); }

    /// Calls `f`, which may use this object, unless it has stopped.
    void write(commit_command c, std::function<void(error_code, commit_answer const&)> f)
    {
        log_->write(std::move(c), [self = shared_from_this(),
                                   f = std::move(f)](error_code ec, commit_answer const& a) {
            if (self->log_)
                f(ec, a);
        });
    }

    bool begin_ending(std::string const& key)
    {
        if (!decisions().decided_to_commit(key) || !ending_.insert(key).second)
            return false;
        unwritten_ends_.push_back(key);
        return true;
    }

    std::chrono::nanoseconds period() const { return (std::min)(silence_max_, period_max); }

    /// Other members may leave something at any time. Without members or leftovers, only a prepare
    /// that was sent long ago can still arrive, so the pauses double beyond period().
    void settle_after(std::chrono::nanoseconds pause)
    {
        pause_ = pause;
        // Without jitter, two coordinators' questions could alternate and keep run() from returning.
        if (!log_->is_shared() && leftovers_)
            pause += pause / 32 * static_cast<int>(world_.entropy() % 16);
        again_.set(pause, log_->is_shared(), on_loop([this] {
                       bool const is_limited = log_->is_shared() || leftovers_;
                       settle_after(is_limited ? (std::min)(2 * pause_, period()) : 2 * pause_);
                       if (!settling_)
                           begin({});
                   }));
    }

    void begin(std::vector<report_function> callers)
    {
        write_ends();
        auto const s = settling_ = std::make_shared<settlement>();
        s->callers = std::move(callers);
        s->before = std::exchange(doubts_, {});
        // A transaction that is committed from here on may be missing from the participants'
        // answers.
        for (auto const& [key, unused] : decisions().untold())
            if (!runs_(key))
                s->untold.push_back(key);
        auto const names = participants_->names();
        s->waits_for.insert(names.begin(), names.end());
        s->heard.insert(names.begin(), names.end());
        if (names.empty())
            return end(*s);
        bool const is_work = log_->is_shared() || !s->callers.empty();
        silence_.set(silence_max_, is_work, on_loop([this, s] {
                         for (auto const& name : std::exchange(s->waits_for, {}))
                             s->report.silent.push_back({name, errc::timed_out});
                         end(*s);
                     }));
        for (auto const& name : names)
            if (is_work || world_.now() >= rests_until_[name])
                ask(s, name);
            else
                settled(*s, name, errc::timed_out);
    }

    /// Afterwards, the participant rests for as long as its answer took.
    void ask(std::shared_ptr<settlement> const& s, std::string const& name)
    {
        auto const asked = world_.now();
        s->asked.insert(name);
        rests_until_[name] = asked + question_age_max;
        participants_->in_doubt(name, [self = shared_from_this(), s, name,
                                       asked](error_code ec, std::vector<std::string> const& keys) {
            auto const now = self->world_.now();
            self->rests_until_[name] = (std::min)(after(now, now - asked), after(now, period_max));
            if (!ec && s == self->settling_)
                self->resolve_all(s, name, keys);
            self->settled(*s, name, ec);
        });
    }

    /// Whether to resolve a prepared change: no coordinator counts its votes, or one has done so
    /// for too long.
    bool due(settlement const& s, std::string const& key)
    {
        if (is_over(key) || decision_notes::precedes_restore(decisions(), key))
            return true;
        auto const before = s.before.find(key);
        auto const since = before == s.before.end() ? world_.now() : before->second;
        doubts_.emplace(key, since);
        return world_.now() - since >= silence_max_;
    }

    void resolve_all(std::shared_ptr<settlement> const& s, std::string const& name,
                     std::vector<std::string> const& keys)
    {
        for (auto const& key : keys) {
            if (!decisions().owns(key) || runs_(key))
                continue;
            if (!due(*s, key)) {
                ++s->report.under_way;
                continue;
            }
            resolve_once(s, name, key);
        }
    }

    /// Takes over from an earlier settlement that still waits for the log. Repeated writes would
    /// slow the log further, until none of them finished in time.
    void resolve_once(std::shared_ptr<settlement> const& s, std::string const& name,
                      std::string const& key)
    {
        auto& entry = awaiting_log_[{name, key}];
        if (entry) {
            if (std::exchange(*entry, s) != s)
                s->waits_for.insert(name);
            return;
        }
        s->waits_for.insert(name);
        auto const latest = entry = std::make_shared<std::shared_ptr<settlement>>(s);
        resolve(name, key, [this, latest, name, key](error_code ec, bool commit, bool agreed) {
            // A participant's late answer may find the entry of a later call.
            if (auto const at = awaiting_log_.find({name, key});
                at != awaiting_log_.end() && at->second == latest)
                awaiting_log_.erase(at);
            auto& owner = **latest;
            if (ec == errc::acknowledged_data_lost && decision_notes::is_lost(decisions(), key)) {
                owner.lost.insert(key);
                return settled(owner, name, {});
            }
            if (!ec && agreed)
                ++(commit ? owner.report.committed : owner.report.aborted);
            settled(owner, name, ec);
        });
    }

    /// An id that is too large for the group would stay prepared for ever. A fence needs only the
    /// key's prefix.
    void fence_without_id(std::string const& name, std::string const& key,
                          told_function const& done)
    {
        write({commit_command::kind::fence, key.substr(0, key.find('/') + 1), {}, 0},
              [this, name, key, done](error_code ec, commit_answer const&) {
                  ec ? done(ec, false, true)
                     : tell(name, key, decisions().decided_to_commit(key), done);
              });
    }

    /// The note lets another try of the id see that this one may have caused its refusal.
    void release(std::string const& name, std::string const& key, told_function done)
    {
        if (!log_->is_shared())
            return tell(name, key, false, std::move(done));
        write(decision_notes::release(commit_log::id_of(key), ids_kept_),
              [this, name, key, done](error_code ec, commit_answer const&) {
                  if (ec && ec != errc::too_large)
                      return done(ec, false, true);
                  tell(name, key, false, done);
              });
    }

    void tell(std::string const& name, std::string const& key, bool commit, told_function done)
    {
        awaiting_log_.erase({name, key}); // A participant may never answer, so it is told again.
        participants_->decide(name, key, commit,
                              [self = shared_from_this(), key, commit,
                               done = std::move(done)](error_code ec, bool agreed) {
                                  if (!ec && commit_log::is_single(key))
                                      self->forget(key);
                                  done(ec, commit, agreed);
                              });
    }

    void settled(settlement& s, std::string const& name, error_code ec)
    {
        auto const call = s.waits_for.find(name);
        if (!log_ || call == s.waits_for.end())
            return; // Too late.
        s.waits_for.erase(call);
        if (ec)
            s.report.silent.push_back({name, ec});
        if (s.waits_for.empty())
            end(s);
    }

    void end(settlement& s)
    {
        BOOST_ASSERT(s.waits_for.empty());
        std::set<std::string> silent;
        for (auto const& other : s.report.silent)
            silent.insert(other.participant);
        auto const knows = [&](std::string const& name) {
            return participants_->contains(name) && !silent.contains(name);
        };
        for (auto const& key : s.untold) {
            auto const at = decisions().untold().find(key);
            if (at == decisions().untold().end())
                continue;
            if (std::all_of(at->second.begin(), at->second.end(), knows))
                forget(key);
            else
                ++s.report.untold;
        }
        for (auto const& name : s.heard)
            if (knows(name))
                heard_.insert(name);
        leftovers_ = false;
        if (s.leftovers || !silent.empty())
            expect_leftovers();
        else if (pause_ < period())
            settle_after(period());
        if (silent.empty())
            lost_ids_.clear();
        for (auto const& key : s.lost)
            lost_ids_.emplace(commit_log::id_of(key));
        s.report.lost.assign(s.lost.begin(), s.lost.end());
        note_absent(s);
        complete({});
    }

    void note_absent(settlement const& s)
    {
        auto const before = absent_;
        for (auto const& name : s.asked)
            absent_.erase(name);
        for (auto const& [name, reason] : s.report.silent)
            if (s.asked.contains(name))
                absent_.emplace(name, reason);
        if (log_ && absent_ != before)
            log_->engine()->check_health();
    }

    /// The problem has no `cause`, because the list would then keep its first text and names.
    bool report_absent(std::vector<health_problem>& out) const
    {
        std::string names;
        for (auto const& [name, reason] : absent_)
            names += (names.empty() ? "'" : ", '") + name + "' (" + participant_error(reason) + ')';
        if (log_ && !names.empty())
            out.push_back(make_problem(problem_kind::participant_away,
                                       "cannot finish transactions with " + names,
                                       "check these participants, and it continues"));
        return log_ != nullptr;
    }

    void complete(error_code ec)
    {
        silence_.cancel();
        auto const s = std::exchange(settling_, nullptr);
        if (std::exchange(is_report_due_, false))
            s->report.contradicted = participants_->take_unreported();
        for (auto const& done : std::exchange(s->callers, {}))
            done(ec, s->report);
    }

    std::chrono::nanoseconds silence_max_;
    std::uint64_t ids_kept_;
    decision_store* log_ = nullptr; // between start() and stop()
    std::shared_ptr<participant_links> participants_;
    std::function<bool(std::string const&)> runs_;
    std::shared_ptr<settlement> settling_;
    std::set<std::string> heard_, ending_, lost_ids_;
    std::vector<std::string> unwritten_ends_;  // a part of ending_
    std::map<std::string, error_code> absent_; // participants that failed their last settlement
    bool is_report_due_ = false;
    bool leftovers_ = true;
    /// Prepared changes of other members' transactions, with the time when each was first seen.
    std::map<std::string, time_point> doubts_;
    /// By participant and key: the latest settlement that waits for the log to resolve that change.
    std::map<std::pair<std::string, std::string>, std::shared_ptr<std::shared_ptr<settlement>>>
        awaiting_log_;
    std::map<std::string, time_point> rests_until_; // by participant
    std::chrono::nanoseconds pause_{};              // of again_
    background_alarm silence_, again_;
    alarm<any_world> ends_due_;
};

} // namespace perdure::detail

#endif
